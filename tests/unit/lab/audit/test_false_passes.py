"""One cluster or finding does not hide another."""

import pytest

from lab.assessment.audit_sources import Choices, audit_of_source
from lab.audit.baseline import regressions
from lab.audit.finding import Finding, Severity
from lab.audit.result import Audit
from lab.sources.choice import NoSingleCluster


def test_rocketmq_does_not_hide_another_system(tmp_path):
    (tmp_path / "broker.conf").write_text("brokerClusterName=c\nbrokerName=a\nbrokerId=0\n")
    (tmp_path / "valkey.conf").write_text("port 6379\nappendonly no\n")
    with pytest.raises(NoSingleCluster):
        audit_of_source(tmp_path, Choices())
    assert audit_of_source(tmp_path, Choices(system="rocketmq"))[1] is not None


def test_a_second_setting_that_is_left_out_is_a_regression():
    both = tuple(Finding("left-out", Severity.DOUBT, key, "file", "", "") for key in "ab")
    assert [one.problem for one in regressions(Audit(both), Audit(both[:1]))] == ["b"]
    assert not regressions(Audit(both[:1]), Audit(both))
