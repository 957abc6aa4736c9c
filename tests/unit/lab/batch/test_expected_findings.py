"""A plan that names a finding passes only with that finding, in a pipeline as in a suite."""

import tomllib
from dataclasses import replace

import pytest

from checkers.declarations.check_names import CheckCode
from lab.batch.ci import pipeline_result, plan_result
from lab.batch.suite_cells import Cell, CellRun, state
from lab.batch.table.junit import render_junit
from lab.plan.judge_table import expected_verdict
from lab.plan.plan import Judge, Plan
from lab.plan.shipped_plans import SHIPPED
from lab.stages.checking.values import unknown_words
from lab.stages.results.expectation import State
from lab.stages.results.outcome import Check, Outcome

VALID = Outcome(verdict="valid")
LOSS = Outcome(verdict="invalid", lost=3, records=(Check(CheckCode.ACKNOWLEDGED_SURVIVE, False, {"vanished": 3}),))
SKIPPED_FAULT = Check(CheckCode.FAULTS_PROVEN, True, {"skipped": 1})
SLOW = Outcome(verdict="invalid", records=(Check(CheckCode.RECOVERY_TIME, False, {"rto-exceeded": 1}), SKIPPED_FAULT))
LOSS = replace(LOSS, other_failures={"lost": ()})
SLOW = replace(SLOW, other_failures={"rto-exceeded": (), "recovery-time": ()})
BOTH = replace(
    LOSS,
    records=(*LOSS.records, *SLOW.records),
    other_failures={"lost": ("recovery-time",), "rto-exceeded": ("acknowledged-survive",)},
)


@pytest.mark.parametrize(
    ("expect", "outcomes", "passes"),
    [
        ("lost", [LOSS], True),
        ("lost", [VALID, LOSS, VALID], True),
        ("lost", [VALID, SLOW], False),
        ("lost", [replace(LOSS, verdict="unknown")], False),
        ("rto-exceeded", [SLOW], True),
        ("rto-exceeded", [LOSS], False),
        ("rto-exceeded", [BOTH], False),
        ("rto-exceeded", [SLOW, LOSS], False),
        ("lost", [BOTH], False),
        ("valid", [VALID, VALID], True),
        ("valid", [VALID, Outcome(verdict="unknown")], False),
        ("valid", [Outcome(), VALID, VALID], False),
        ("unknown", [Outcome(verdict="unknown")], False),
        ("recovery-time", [SLOW], True),
        ("C14", [SLOW], True),
        ("faults-proven", [SLOW], False),
        ("skipped", [SLOW], False),
        ("nats-catch-up", [replace(LOSS, known_losses=("nats-catch-up",))], True),
        ("nats-catch-up", [LOSS], False),
    ],
)
def test_a_pipeline_and_a_suite_agree(expect, outcomes, passes):
    result = plan_result(Plan(judge=Judge(expect=expect)), outcomes)
    assert result.is_settled is passes
    assert result.worst.outcome.verdict == expected_verdict(expect) or not passes
    runs = [CellRun(scenario="S", configuration="c", seed=1, rate=1, outcome=outcome) for outcome in outcomes]
    assert (state(Cell("S", "", "c", expect, 1, 1), runs) is State.EXPECTED) is passes


@pytest.mark.parametrize(("other", "is_wrong"), [(VALID, False), (SLOW, False), (LOSS, True), (BOTH, True)])
def test_an_undecided_demand_beside_the_harm_is_inconclusive_unless_another_run_fails(other, is_wrong):
    outcomes = [replace(SLOW, other_failures={"rto-exceeded": ("loss-per-fault",)}), other]
    result = plan_result(Plan(judge=Judge(expect="rto-exceeded")), outcomes)
    assert (b"<failure" if is_wrong else b"<error") in render_junit(pipeline_result([result]), "")
    assert result.worst.outcome is (other if is_wrong else outcomes[0])
    runs = [CellRun(scenario="S", configuration="c", seed=1, rate=1, outcome=outcome) for outcome in outcomes]
    cell = Cell("S", "", "c", "rto-exceeded", 1, 1)
    assert state(cell, runs) is (State.OTHERWISE if is_wrong else State.OPEN)


@pytest.mark.parametrize(("outcome", "expected"), [(LOSS, State.EXPECTED), (BOTH, State.OTHERWISE)])
def test_a_cell_that_names_no_finding_expects_a_loss_and_no_other_violation(outcome, expected):
    runs = [CellRun(scenario="S", configuration="c", seed=1, rate=1, outcome=outcome)]
    assert state(Cell("S", "", "c", "invalid", 1, 1), runs) is expected


def mistakes(expect):
    return list(unknown_words(Plan(judge=Judge(expect=expect))))


@pytest.mark.parametrize("expect", ["losst", "supervised-exit", "unproven-injection"])
def test_what_makes_no_run_invalid_cannot_be_expected(expect):
    assert mistakes(expect)


def test_shipped_plans_say_why_they_are_invalid():
    for path in SHIPPED.rglob("*.toml"):
        expect = tomllib.loads(path.read_text()).get("judge", {}).get("expect", "")
        assert expect != "invalid", path
        assert not mistakes(expect), path
