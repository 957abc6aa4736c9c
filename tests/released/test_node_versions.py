"""A plan that names our own nodes by the number of an earlier release runs the installed ones, and says so."""

import re

import pytest

from lab.errors import PlanError
from lab.plan.planfile import build_plan
from lab.stages.checking.checked_plan import check_plan
from lab.systems import driver_of
from lab.version import ROOT, VERSION

RELEASES = re.findall(r"(?m)^## (\d+\.\d+\.\d+)", (ROOT / "CHANGELOG.md").read_text(encoding="utf-8"))
WITH_VERSIONS_OF_NODES = RELEASES[: RELEASES.index("0.3.0") + 1]


def checked(version, rolled_to=""):
    faults = [{"kind": f"roll:brokers,version={rolled_to}", "at": "3s"}] if rolled_to else []
    return check_plan(build_plan({"cluster": {"version": version}, "fault": faults}, "test"))


@pytest.mark.parametrize("version", WITH_VERSIONS_OF_NODES)
def test_the_run_names_the_version_that_the_nodes_really_have(version):
    result = checked(version)
    assert driver_of(result.plan).version(result.plan) == VERSION
    assert bool(result.remarks) == (version != VERSION)


def test_an_upgrade_from_a_checkout_may_name_an_earlier_number(tmp_path):
    (tmp_path / "nodes").mkdir()
    (tmp_path / "nodes/__main__.py").touch()
    (remark,) = checked(str(tmp_path), rolled_to="0.5.0").remarks
    assert VERSION in remark


@pytest.mark.parametrize(("before", "after"), [("0.5.0", VERSION), (VERSION, "0.5.0"), ("0.4.0", "0.5.0")])
def test_an_upgrade_that_would_not_change_the_code_is_refused(before, after):
    with pytest.raises(PlanError, match="both run the installed nodes"):
        checked(before, rolled_to=after)
