"""The table of faults has only the columns of the checks that have run."""

from dataclasses import replace

import pytest

from checkers.declarations.check_names import CheckCode
from checkers.judging.judgement import judge
from checkers.report.terminal import render_check
from tests.unit.checkers.partitioned import failover


@pytest.mark.parametrize(
    ("others", "columns"),
    [
        ((), []),
        ((CheckCode.RECOVERY_TIME,), ["downtime"]),
        ((CheckCode.RECOVERY_TIME, CheckCode.LOSS_PER_FAULT), ["downtime", "lost"]),
    ],
)
def test_one_check_does_not_call_the_figures_of_others_unmeasured(others, columns):
    verdict = judge(failover().end().history())
    records = tuple(record for record in verdict.records if record.checker in (CheckCode.FAULTS_PROVEN, *others))
    text = render_check(replace(verdict, records=records), verdict.record(CheckCode.FAULTS_PROVEN), {})
    lines = text.splitlines()
    assert lines[lines.index("Faults") + 1].split() == ["fault", "on", "when", "proof", *columns]
