"""The lab's answers about a model broker whose load is idle for a while, and wrong ones planted in them."""

from dataclasses import replace

import pytest

from tests.model.comparison import wrong_faults
from tests.model.downtime import wrong_downtimes
from tests.model.power_cut import POWER_CUT
from tests.model.scenario import HANG, Defect, Fault, scenario_of
from tests.model.trial import trial_with

EMPTY_TOPIC = replace(POWER_CUT, faults=(Fault("kill:leader", 1.0, 2.0),), idle=(Fault("idle", 0.0, 5.0),))


@pytest.mark.parametrize(("defects", "verdict"), [((), "valid"), ((Defect(HANG, 0.0, float("inf")),), "invalid")])
def test_a_broker_must_take_sends_after_a_fault_on_an_empty_topic(defects, verdict):
    trial = trial_with(replace(EMPTY_TOPIC, time_limit_s=20, defects=defects))
    assert (trial.answer.summary.verdict, trial.wrong) == (verdict, ())


@pytest.mark.parametrize(
    ("change", "kind"),
    [
        ({"rto": {"state": "none visible", "rto": [0.0, 0.1]}}, "uptime in idle time"),
        ({"rto": {"state": "recovered", "rto": [3.0, 3.1]}}, "downtime too long"),
        ({"kind": "idle"}, "false fault"),
    ],
)
def test_a_wrong_statement_about_idle_time_is_noticed(change, kind):
    trial = trial_with(EMPTY_TOPIC)
    answer = replace(trial.answer, faults=(trial.answer.faults[0] | change,))
    assert [name for name, _ in (*wrong_downtimes(trial.truth, answer), *wrong_faults(trial.truth, answer))] == [kind]


def test_the_first_seeds_draw_idle_time_at_the_start_around_a_fault_and_until_the_end():
    drawn = [(scenario, step) for scenario in map(scenario_of, range(300)) for step in scenario.idle]
    assert any(step.at_s == 0 for _, step in drawn)
    assert any(step.at_s + step.lasting_s > scenario.time_limit_s for scenario, step in drawn)
    assert any(0 < step.at_s < fault.at_s < step.at_s + step.lasting_s for one, step in drawn for fault in one.faults)
