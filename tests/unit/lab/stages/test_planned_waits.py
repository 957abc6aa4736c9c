"""A planned run waits for what its gates need and for failovers, but keeps the times that its plan gives."""

import pytest

from checkers.history.lab_events import Awaited
from checkers.results.result_warnings import WarningKind
from checkers.results.verdict import Validity
from lab.batch.repeatable_plans import repeatable_plan
from lab.recording.recorded_waits import recorded_waits
from tests.simulated import SMALL, simulate

SLOW = {**SMALL, "load": {**SMALL["load"], "rate": 8}}
ONE_PAUSE = {"faults": ["pause:follower"], "count": 1, "lasting": "1s"}


def awaited(run):
    return {wait.awaited for wait in recorded_waits(run.folder)}


def warning_kinds(run):
    return {warning.kind for warning in run.verdict.remarks}


@pytest.fixture(scope="module")
def slow_run(tmp_path_factory):
    return simulate({**SLOW, "nemesis": {"faults": ["pause:follower"]}}, tmp_path_factory.mktemp("slow"))


def test_a_slow_load_goes_on_until_its_gates_are_met_and_says_so(slow_run):
    assert slow_run.verdict.valid is Validity.VALID
    assert awaited(slow_run) == {Awaited.WARM_UP, Awaited.ATTEMPTS}
    assert WarningKind.PROLONGED in warning_kinds(slow_run)


@pytest.mark.slow
@pytest.mark.parametrize("uneven", [{"burst_every": "10s"}, {"send_batch": 50}])
def test_a_fault_gets_its_sends_although_half_of_them_come_in_bursts(uneven, tmp_path):
    tables = {**SLOW, "load": {**SLOW["load"], **uneven}, "nemesis": {"faults": ["pause:follower"]}}
    assert simulate(tables, tmp_path).verdict.valid is Validity.VALID


@pytest.mark.slow
@pytest.mark.parametrize(
    ("times", "wait"), [({"at": "7s", "for": "2800ms"}, Awaited.SENDS), ({"at": "9800ms"}, Awaited.ATTEMPTS)]
)
def test_the_load_goes_on_after_a_late_written_fault(times, wait, tmp_path):
    run = simulate({**SMALL, "fault": [{"kind": "pause:follower", **times}]}, tmp_path)
    assert (run.verdict.valid, awaited(run)) == (Validity.VALID, {wait})


def test_the_listed_faults_of_a_run_that_has_waited_have_their_real_times(slow_run, tmp_path):
    again = simulate(repeatable_plan(slow_run.folder), tmp_path)
    assert again.verdict.valid is Validity.VALID
    assert awaited(again) <= {Awaited.SENDS}


def test_a_run_that_lacks_nothing_follows_its_schedule(tmp_path):
    run = simulate({**SMALL, "nemesis": ONE_PAUSE}, tmp_path)
    assert (run.verdict.valid, awaited(run)) == (Validity.VALID, set())
    assert WarningKind.PROLONGED not in warning_kinds(run)


@pytest.mark.slow
@pytest.mark.parametrize(("lasting", "fails_over"), [({}, True), ({"lasting": "1800ms"}, False)])
def test_a_fault_of_the_leader_lasts_until_the_failover_unless_the_plan_gives_its_length(lasting, fails_over, tmp_path):
    slow_elections = {"heartBeatTimeIntervalMs": 1500}
    run = simulate({**SMALL, "broker": slow_elections, "nemesis": {"faults": ["pause:leader"], **lasting}}, tmp_path)
    assert run.verdict.valid is Validity.VALID
    assert (Awaited.FAILOVER in awaited(run)) is fails_over
    assert (WarningKind.NO_FAILOVER in warning_kinds(run)) is not fails_over


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "is_awaited"),
    [("hold:leader", True), ("disk:leader,how=hung", True), ("disk:follower,how=hung", False), ("line:leader", False)],
)
def test_a_failover_is_awaited_if_a_fault_disables_the_running_leader(fault, is_awaited, tmp_path):
    nemesis = {"faults": [fault], "count": 1}
    run = simulate({**SMALL, "broker": {"heartBeatTimeIntervalMs": 1500}, "nemesis": nemesis}, tmp_path)
    assert run.verdict.valid is Validity.VALID
    assert (Awaited.FAILOVER in awaited(run)) is is_awaited
    assert (WarningKind.NO_FAILOVER in warning_kinds(run)) is not is_awaited


@pytest.mark.slow
def test_no_failover_is_awaited_where_only_an_operator_can_promote(tmp_path):
    run = simulate({**SMALL, "cluster": {"mode": "master-slave"}, "nemesis": {"faults": ["pause:master"]}}, tmp_path)
    assert Awaited.FAILOVER not in awaited(run)


def test_a_partition_that_cuts_nothing_stays_unknown(tmp_path):
    run = simulate({**SMALL, "lever_flaws": ["no-cut"], "nemesis": {"faults": ["partition:isolate-leader"]}}, tmp_path)
    assert (run.verdict.valid, run.verdict.advice) == (Validity.UNKNOWN, ())
