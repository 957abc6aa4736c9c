"""How checks are composed into a verdict, and falsified histories that no script in tests/scripts/checks can tell."""

import pytest

from checkers.check_budget import Budget
from checkers.facts.facts import gather
from checkers.judging.judgement import CHECKERS, Checker, judge, run_checker
from checkers.results.verdict import Record, Validity
from tests.unit.checkers.planted import c1, two
from tests.unit.checkers.story import NODES, QUEUE, Story, value


def test_a_fault_was_done_before_that_was_recorded() -> None:
    story = two("").fault("k", "kill", targets=[NODES[0]])
    recorded = story.now
    story.events[-1].value["t_done"] = recorded + 10**10
    story.now += 10**9
    story.fault("k", "kill", "heal", targets=[NODES[0]])
    (fault,) = gather(story.drain("[a,b]").history()).faults
    assert fault.inject_end == recorded


def test_a_crashed_checker_is_unknown_and_hurts_no_other() -> None:
    def crash(_: object) -> Record:
        raise ZeroDivisionError("planted")

    facts = gather(two("").drain("[a,b]").history())
    record = run_checker(Checker("C5", "order", crash), facts, Budget())
    assert record.valid is Validity.UNKNOWN
    assert "planted" in record.reasons[0]


def test_a_passed_budget_is_unknown() -> None:
    facts = gather(two("").drain("[a,b]").history())
    record = run_checker(CHECKERS[0], facts, Budget(wall_ms=0.0))
    assert record.valid is Validity.UNKNOWN


def test_a_required_checker_that_did_not_run_makes_the_verdict_unknown() -> None:
    verdict = judge(two("").drain("[a,b]").events, only=["C1"])
    assert verdict.valid is Validity.UNKNOWN
    assert "log-follows-time is required and did not run" in verdict.why
    with pytest.raises(KeyError, match="there is no checker C99"):
        judge(two("").events, only=["C99"])
    verdict = judge(Story(required=["C8"]).tell("0>s(a) 0<s(a)@0").drain("[a]").events)
    assert verdict.valid is Validity.UNKNOWN


def test_a_checker_that_is_left_out_brings_no_other_in() -> None:
    verdict = judge(two("").drain("[a,b]").events, without=["C17"])
    assert verdict.valid is Validity.VALID
    assert verdict.record("C17") is None
    assert judge(two("").drain("[a,b]").events, without=["C5"]).valid is Validity.UNKNOWN
    with pytest.raises(KeyError, match="there is no checker C99"):
        judge(two("").events, without=["C99"])


def test_facts_that_cannot_be_worked_out_are_unknown(monkeypatch: pytest.MonkeyPatch) -> None:
    def crash(*_: object) -> None:
        raise ZeroDivisionError("planted")

    monkeypatch.setattr("checkers.judging.judgement.gather", crash)
    verdict = judge(two("").drain("[a,b]").events)
    assert verdict.valid is Validity.UNKNOWN
    assert "planted" in verdict.why[0]


def test_a_sentinel_nobody_saw_decides_nothing() -> None:
    story = two("").drain("[a]", complete=False)
    assert c1(story).valid is Validity.UNKNOWN
    story = two("").drain("[a]")
    for event in story.events:
        if event.f == "drain" and event.type == "ok":
            event.value = {QUEUE: [[0, value("a")]]}
    assert c1(story).valid is Validity.UNKNOWN
