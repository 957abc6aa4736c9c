"""A model broker that acknowledges or shows messages without its majority is invalid, although it loses none."""

from dataclasses import replace
from math import inf

import pytest

from tests.model.power_cut import POWER_CUT
from tests.model.scenario import EARLY_READ, LATE_COPY, Defect, Fault
from tests.model.trial import trial_with

SOUND = replace(
    POWER_CUT.with_settings({"sync": "true", "copies": "majority"}),
    shape=replace(POWER_CUT.shape, replicas=3),
    behaviour=replace(POWER_CUT.behaviour, claims_committed_reads=True, replication_port=7001),
)
BLOCK = "block:brokers,port=7001"


def with_fault(kind, *defects):
    return replace(SOUND, faults=(Fault(kind, 2.0, 4.0),), defects=tuple(Defect(one, 0.0, inf) for one in defects))


@pytest.mark.parametrize("fault", ["kill:followers", "pause:followers", BLOCK])
@pytest.mark.parametrize(
    ("defect", "findings"), [(LATE_COPY, {"impossible-ack", "unconfirmed-read"}), (EARLY_READ, {"unconfirmed-read"})]
)
def test_an_answer_without_a_majority_is_a_violation(fault, defect, findings):
    trial = trial_with(with_fault(fault, defect))
    assert trial.wrong == ()
    assert trial.truth.why_invalid()
    assert ({violation.kind for violation in trial.answer.violations}, trial.answer.lost) == (findings, {})


@pytest.mark.parametrize(
    "fault",
    [
        *("kill:followers", "kill:leader", "power:all", "partition:isolate-leader,clients=split", "partition:bridge"),
        *(BLOCK, "block:brokers,port=7002"),
    ],
)
def test_a_broker_that_waits_for_its_majority_is_valid(fault):
    trial = trial_with(with_fault(fault))
    assert (trial.wrong, trial.answer.summary.verdict) == ((), "valid")


def test_the_record_contradicts_a_lab_without_impossible_ack(monkeypatch):
    check = "checkers.checks.messages.acknowledgement_levels_hold"
    monkeypatch.setattr(f"{check}.report_impossible_acknowledgements", lambda *_: None)
    scenario = replace(with_fault("kill:followers", LATE_COPY), behaviour=POWER_CUT.behaviour)
    assert ("false valid", "acknowledged without a majority") in trial_with(scenario).wrong
