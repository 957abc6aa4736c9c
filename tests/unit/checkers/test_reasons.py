"""Reasons and sentences have a kind, and their wording decides nothing."""

from dataclasses import replace
from pathlib import Path

import pytest

from checkers.check_budget import Budget
from checkers.declarations.drain_rules import DrainRule
from checkers.facts.facts import gather
from checkers.history.builder import load_history
from checkers.judging.judgement import CHECKERS, Checker, compose, judge, run_checker
from checkers.judging.server_evidence import with_server_evidence
from checkers.results.reasons import Reason, ReasonKind, SentenceKind, texts_of
from checkers.results.verdict import Record, Validity
from tests.unit.checkers.story import Story

GOLDEN = Path(__file__).parents[2] / "golden" / "histories"
NOT_VALID = sorted([*GOLDEN.glob("invalid/*.jsonl"), *GOLDEN.glob("unknown/*.jsonl")])


def missing_one(*broken_rules):
    story = Story().tell("0>s(a) 0<s(a) 0>s(b) 0<s(b) 1>poll 1<poll=[0:a]")
    return story.drain("[a]", rules=dict.fromkeys(broken_rules, False)).history()


def kinds(record):
    return [(reason.kind, reason.finding) for reason in record.typed_reasons]


def reworded(record):
    reasons = tuple(replace(reason, text=f"reason {number}") for number, reason in enumerate(record.typed_reasons))
    anomalies = tuple(replace(anomaly, text="an anomaly") for anomaly in record.anomalies)
    return replace(record, reasons=texts_of(reasons), typed_reasons=reasons, anomalies=anomalies)


def decisions(verdict):
    return verdict.valid, verdict.undecided_checks, [(one.kind, one.check, one.finding) for one in verdict.sentences]


@pytest.mark.parametrize("path", NOT_VALID, ids=lambda path: path.stem)
def test_rewording_the_checks_changes_no_decision(path):
    history = load_history(path)
    verdict = judge(history)
    facts = gather(history)
    composed = compose(facts, [reworded(record) for record in verdict.records])
    assert decisions(with_server_evidence(composed, facts, folder=None, recognize=None)) == decisions(verdict)


def test_a_proven_loss_is_a_violation_with_its_finding():
    verdict = judge(missing_one())
    assert kinds(verdict.record("acknowledged-survive")) == [(ReasonKind.VIOLATION, "lost")]
    assert [sentence.kind for sentence in verdict.sentences[:2]] == [SentenceKind.RESULT, SentenceKind.LOSS]
    assert "acknowledged-survive" not in verdict.undecided_checks


@pytest.mark.parametrize("rule", [DrainRule.HEALED, DrainRule.READY, DrainRule.RETAINED])
def test_a_broken_rule_of_the_drain_leaves_the_loss_undecided(rule):
    history = missing_one(rule)
    drain = gather(history).drain
    verdict = judge(history)
    assert drain.broken_rules(0) == {rule}
    assert drain.why == {0: (f"{rule}: {drain.doubts[0][0].detail}",)}, "as released"
    assert "acknowledged-survive" in verdict.undecided_checks
    assert kinds(verdict.record("loss-per-fault")) == [(ReasonKind.NOT_READ_BACK, "")]
    assert bool(verdict.summary.sentences_of(SentenceKind.NOT_RECOVERED)) is (rule == DrainRule.READY)


def test_a_check_that_does_not_finish_says_why():
    facts = gather(missing_one())
    assert kinds(run_checker(Checker("X1", "", lambda facts: 1 / 0), facts, Budget())) == [(ReasonKind.CRASHED, "")]
    assert kinds(run_checker(CHECKERS[0], facts, Budget(wall_ms=0.0))) == [(ReasonKind.OVER_BUDGET, "")]


@pytest.mark.parametrize(
    ("valid", "kind"), [(Validity.INVALID, ReasonKind.VIOLATION), (Validity.UNKNOWN, ReasonKind.UNDECIDED)]
)
def test_a_users_check_may_give_and_replace_plain_reasons(valid, kind):
    record = Record("X1", "my own", valid, ("first",))
    assert record.typed_reasons == (Reason(kind, "first"),)
    assert replace(record, reasons=("second",)).typed_reasons == (Reason(kind, "second"),)
