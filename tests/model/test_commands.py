"""`lab assess`, `lab try` and runs with transactions give the right verdict in cases that can pass falsely, and the
comparison notices wrong statements that are planted in an assessment."""

from dataclasses import replace

import pytest

from tests.assessments import row_with
from tests.model.assessment import Order, assessed
from tests.model.assessment_truth import wrong_statements_of_assessment
from tests.model.commands import assessment_of, try_of
from tests.model.power_cut import POWER_CUT
from tests.model.trial import trial_of

ASSESSMENTS = {
    "a late sync": (4, "invalid"),
    "a late sync in a zone with two replicas": (47, "invalid"),
    "an absence beyond a limit": (5, "invalid"),
    "a full restart": (26, "valid"),
    "a late copy": (25, "invalid"),
    "a first run that cannot be read back": (319, "unknown"),
    "a standstill that begins before the fault": (60, "invalid"),
    "a hold that catches no send": (28, "unknown"),
    "a server that is rebuilt": (87, "invalid"),
    "a lost end marker": (790, "invalid"),
    "a loss within the plan's bound": (2, "invalid"),
    "a limit that removes unhandled messages": (35, "invalid"),
}
TRIES = {
    "a loss of messages with shared keys": (8, "unknown"),
    "unhandled messages with shared keys": (69, "unknown"),
    "batches that are handled twice": (106, "invalid"),
    "an empty queue": (30, "unknown"),
}
INVALID_RUNS = {"refused transactions": 7, "lost progress without atomicity": 331, "torn below a limit": 475}


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "verdict"), ASSESSMENTS.values(), ids=ASSESSMENTS)
def test_an_assessment_is_right(seed, verdict):
    trial = assessment_of(seed)
    assert (trial.verdict, trial.wrong) == (verdict, ())


@pytest.mark.parametrize(("seed", "verdict"), TRIES.values(), ids=TRIES)
def test_lab_try_is_right(seed, verdict):
    trial = try_of(seed)
    assert (trial.verdict, trial.wrong) == (verdict, ())


@pytest.mark.slow
def test_the_record_contradicts_no_statement_of_lab_try():
    assert {seed: trial.wrong[0] for seed in range(40) if (trial := try_of(seed)).wrong} == {}


@pytest.mark.parametrize("seed", INVALID_RUNS.values(), ids=INVALID_RUNS)
def test_a_run_with_broken_transactions_is_invalid(seed):
    trial = trial_of(seed)
    assert (trial.answer.summary.verdict, trial.wrong) == ("invalid", ())


@pytest.mark.slow
def test_wrong_statements_that_are_planted_in_a_right_assessment_are_noticed(tmp_path):
    order = Order(replace(POWER_CUT, faults=()), ("power-all",))
    assessment, runs = assessed(order, tmp_path)
    (candidate,) = assessment.candidates
    (row,) = assessment.rows

    def noticed(**changes):
        planted = replace(assessment, candidates=(replace(candidate, rows=(row_with(row, **changes),)),))
        return {kind for kind, _ in wrong_statements_of_assessment(order, planted, runs)}

    assert (noticed(), row.advice.remedy.settings, candidate.advised_rows[0].gate) == (set(), {"sync": "true"}, "valid")
    assert noticed(lost=1) == {"wrong loss in a row"}
    assert noticed(verdict="valid", lost=0, evidence=None) >= {"green for an unsafe broker", "green beside a worse run"}
    assert noticed(verdict="unknown", lost=0) >= {"false unknown row"}
    assert noticed(advice=replace(row.advice, changes=())) == {"advice does not help"}
    assert noticed(advice=replace(row.advice, is_unavoidable=True)) == {"avoidable loss"}


@pytest.mark.slow
def test_a_single_node_gets_replicas_first_and_wrong_steps_are_noticed(tmp_path):
    single = replace(POWER_CUT, faults=(), shape=replace(POWER_CUT.shape, replicas=1), may_grow=True)
    order = Order(single, ("power-leader", "power-all"))
    assessment, runs = assessed(order, tmp_path)
    (candidate,) = assessment.candidates
    first, second = candidate.steps

    def noticed(**changes):
        planted = replace(assessment, candidates=(replace(candidate, steps=(replace(first, **changes), second)),))
        return {kind for kind, _ in wrong_statements_of_assessment(order, planted, runs)}

    assert (noticed(), first.remedy.counts, second.remedy.changes) == (set(), {"replicas": 3}, {"sync": "true"})
    assert noticed(changes=first.changes[1:]) >= {"step is not safe"}
    assert noticed(changes=(*first.changes, *second.changes)) >= {"needless fsync"}
    assert noticed(stops_sends=True) == {"wrong service of a step"}
