"""The fault hold in whole simulated runs: it counts only if a request was given up, and its injector works."""

import pytest

from lab.batch.simulated_runs import judge_simulated
from lab.plan.planfile import build_plan
from nemesis.catalogue import CatalogueError, parse
from tests.simulated import SMALL

LONG = {"kind": "hold", "at": "3s", "for": "2s"}
SHORT = {"kind": "hold", "at": "3s", "for": "500ms"}


def judged(*faults, **tables):
    return judge_simulated(build_plan({**SMALL, "simulated": True, "fault": list(faults), **tables}, "test"))


@pytest.mark.slow
def test_requests_that_arrive_late_are_no_violation():
    verdict = judged(LONG)
    assert verdict, verdict.why
    assert verdict.faults[0]["evidence"]["heal"]["abandoned"] > 0


@pytest.mark.slow
def test_a_hold_in_which_no_timeout_ran_out_is_not_survived():
    verdict = judged(SHORT)
    assert verdict.valid.word == "unknown"
    assert "tested nothing: no client gave up a request" in " ".join(verdict.why)


@pytest.mark.thorough
def test_where_faults_may_be_skipped_such_a_hold_is_not_counted():
    skipping = {"nemesis": {"skip_missed": True}, "judge": {"gates": {"attempts_per_fault": 1}}}
    assert judged(SHORT, **skipping).valid.word == "unknown"
    verdict = judged(SHORT, LONG | {"at": "6s"}, **skipping)
    assert verdict, verdict.why
    assert verdict.record("faults-proven").counts["injections proven"] == 1


@pytest.mark.thorough
@pytest.mark.parametrize(("flaw", "half"), [("no-cut", "injection proven"), ("no-restore", "healing proven")])
def test_an_injector_that_only_reports_its_work_is_noticed(flaw, half):
    verdict = judged(LONG, lever_flaws=[flaw])
    assert (verdict.valid.word, verdict.faults[0][half]) == ("unknown", "false")


@pytest.mark.parametrize("text", ["hold:elected", "hold:leader,to=voter", "hold:leader,to="])
def test_a_hold_needs_targets_that_exist_at_once(text):
    with pytest.raises(CatalogueError):
        parse(text)
