"""What follows from the rows of an assessment, before any of it is put into words."""

from dataclasses import replace

import pytest

from checkers.declarations.claims import Claims
from lab.advice.assessment.advised_changes import Advice
from lab.advice.assessment.conclusions.advice import AdviceState, advice_state, advice_steps, step_effect
from lab.advice.assessment.conclusions.downtime import Downtime, summarize_downtime
from lab.advice.assessment.conclusions.table import Harm, Result, Table, classify_harm, row_result
from lab.advice.assessment.conclusions.verdict import Standing, VerdictReason, candidate_standing, headline_facts
from lab.advice.assessment.event_result import PRODUCERS
from lab.advice.assessment.result import Change
from tests.assessments import (
    FLUSH,
    LOSING,
    LUCKY,
    SAFE,
    UNDECIDED,
    UNSYNCED,
    UNTRIED,
    assessment,
    candidate,
    cured,
    row_with,
)
from tests.unit.lab.advice.assessment.sample_rows import row
from tests.unit.lab.judged_outcomes import interrupted_run, judged, two_sends

QUORUM = Claims(replicas=3, copies=2, written=True, successor="majority")


@pytest.mark.parametrize(
    ("stored", "claims", "expected"),
    [
        ("[a,b]", QUORUM, (Result.PROMISED, Standing.SAFE, VerdictReason.VALID, AdviceState.NOT_NEEDED)),
        ("[a,b]", Claims(), (Result.UNPROMISED, Standing.LUCKY, VerdictReason.VALID, AdviceState.NOT_NEEDED)),
        ("[a]", QUORUM, (Result.LOSS, Standing.LOSES, VerdictReason.LOSS, AdviceState.NOT_SOUGHT)),
        (
            "[b,a]",
            QUORUM,
            (Result.FAILED_CHECK, Standing.FAILS, VerdictReason.FAILED_CHECK, AdviceState.NO_LOSS_TO_AVOID),
        ),
        (None, QUORUM, (Result.UNDECIDED, Standing.OPEN, VerdictReason.INCOMPLETE, AdviceState.INCOMPLETE)),
    ],
)
def test_all_conclusions_follow_the_verdict_of_the_checks(stored, claims, expected):
    story = two_sends().drain(stored) if stored else interrupted_run("unknown")
    one = candidate(row(outcome=judged(story), claims=claims))
    assert (
        row_result(one.rows[0]),
        candidate_standing(one),
        headline_facts(assessment(one)).reason,
        advice_state(one),
    ) == expected


def test_a_failed_check_beside_an_unfinished_drain_leaves_a_loss_open():
    story = two_sends().drain("[b,a]")
    story.step("D8", ok=False)
    assert classify_harm(row(outcome=judged(story))) is Harm.LOSS_UNDECIDED


@pytest.mark.parametrize(
    ("other", "is_safe", "is_unsafe"),
    [
        (row_with(UNTRIED, is_applicable=False), True, False),
        (UNTRIED, False, False),
        (UNDECIDED, False, False),
        (LUCKY, False, True),
        (row_with(LOSING, is_accepted=True), False, True),
    ],
)
def test_a_table_is_neither_safe_nor_unsafe_without_proof(other, is_safe, is_unsafe):
    table = Table([SAFE, other])
    assert (table.is_safe, table.is_unsafe) == (is_safe, is_unsafe)


def test_no_change_is_called_needless_if_no_event_applied():
    assert advice_state(candidate(row_with(UNTRIED, is_applicable=False))) is AdviceState.INCOMPLETE


@pytest.mark.parametrize(
    ("advice", "state"),
    [
        (Advice(is_unavoidable=True), AdviceState.UNAVOIDABLE),
        (Advice((Change("a", "b", edit="Add it."),)), AdviceState.NEEDS_EDIT),
        (Advice(client="java"), AdviceState.UNCONFIRMED),
    ],
)
def test_why_a_loss_has_no_tried_advice(advice, state):
    assert advice_state(candidate(replace(LOSING, advice=advice))) is state


@pytest.mark.parametrize(("other", "only"), [(SAFE, UNSYNCED), (LUCKY, None), (LOSING, None)])
def test_advice_serves_a_single_event_only_if_all_others_are_promised(other, only):
    one = candidate(other, UNSYNCED, changes=(FLUSH,), advised_rows=(cured(other), cured(UNSYNCED)))
    assert step_effect(one, *advice_steps(one)).only_needed_for == only
    assert step_effect(one, *advice_steps(replace(one, advised_rows=one.rows))).only_needed_for is None


def test_the_longest_downtime_is_one_that_ended_by_itself():
    endless = row_with(SAFE, producers_down_s=(70.0, None))
    healed = row_with(SAFE, producers_down_s=(60.0, 60.0), waited_for_healing=(PRODUCERS,))
    assert summarize_downtime([endless, healed, LUCKY, SAFE], PRODUCERS) == Downtime(
        True, [endless], [healed], (9.3, LUCKY)
    )
