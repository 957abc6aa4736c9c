"""The model broker on a machine that stalls."""

from dataclasses import replace

import pytest

from checkers.history.lab_events import StallKind
from checkers.results.result_warnings import Figure, WarningKind
from tests.model.exemptions import judged_run
from tests.model.machine import Stall, machine_of, stalled_run
from tests.model.power_cut import POWER_CUT
from tests.model.scenario import STALL, Defect

SYNCED = POWER_CUT.with_settings({"sync": "true"})


@pytest.mark.parametrize("seed", [*range(3), *(pytest.param(n, marks=pytest.mark.thorough) for n in range(3, 150))])
def test_a_stall_leads_to_no_wrong_statement(seed):
    assert machine_of(seed).wrong == ()


@pytest.mark.parametrize(
    ("scenario", "stall", "verdict"),
    [
        (SYNCED, Stall(StallKind.DISK, 10.05, 40), "valid"),
        (POWER_CUT, Stall(StallKind.DISK, 10.05, 40), "invalid"),
    ],
)
def test_the_messages_are_read_back_after_a_stall_in_the_drain(scenario, stall, verdict):
    run = stalled_run(scenario, stall)
    assert (run.verdict, list(run.wrong_statements())) == (verdict, [])


def test_a_pause_in_the_drain_is_not_taken_for_a_hung_worker():
    assert machine_of(108).wrong == ()


@pytest.mark.parametrize(("defects", "verdict"), [((), "valid"), ((Defect(STALL, 6, 12),), "unknown")])
def test_a_stalled_disk_excuses_no_broker_that_has_served_without_it(defects, verdict):
    scenario = replace(POWER_CUT, faults=(), defects=defects)
    assert stalled_run(scenario, Stall(StallKind.DISK, 1, 20)).verdict == verdict


@pytest.mark.parametrize(("at_s", "is_marked"), [(5.5, True), (9.5, False)])
def test_only_a_pause_in_an_outage_marks_the_downtime(at_s, is_marked):
    warnings = stalled_run(SYNCED, Stall(StallKind.PAUSE, at_s, 1)).answer.summary.remarks
    assert [Figure.DOWNTIME in one.figures for one in warnings if one.kind is WarningKind.MACHINE] == [is_marked]


def test_the_sends_that_a_pause_skips_are_not_blamed_on_busy_clients():
    kinds = {warning.kind for warning in stalled_run(SYNCED, Stall(StallKind.PAUSE, 8, 8)).answer.summary.remarks}
    assert kinds & {WarningKind.MACHINE, WarningKind.LOAD} == {WarningKind.MACHINE}


def test_a_pause_does_not_use_up_the_time_for_a_restart():
    calm = judged_run(SYNCED).truth.record
    starting_s = calm.hits[-1].until_s - calm.load.begin_s - 0.05
    assert stalled_run(SYNCED, Stall(StallKind.PAUSE, starting_s, 100)).verdict == "valid"
