"""Decides whether runs have ended as their plan expects, for `lab run`, `lab ci`, `lab scenario` and `lab suite`."""

from collections.abc import Sequence

from checkers.check_names import code_of
from checkers.verdict import Verdict
from lab.finished_runs.outcome import Outcome, decode_outcome
from lab.plans.judge_table import LOST, VERDICTS


def is_expected(outcome: Outcome, expect: str) -> bool:
    """Return whether a run has what a value of judge.expect names: a verdict, or the reason of an invalid one."""
    if expect in VERDICTS:
        return outcome.verdict == expect
    if outcome.verdict != "invalid":
        return False
    if expect == LOST:  # under whichever finding: whether a reader had seen a lost message is chance
        return bool(outcome.lost)
    failed_checks = [check for check in outcome.records if check.valid is False]
    has_finding = any(check.checker == code_of(expect) or check.counts.get(expect) for check in failed_checks)
    return has_finding or expect in outcome.known_losses


def is_expected_verdict(verdict: Verdict, expect: str) -> bool:
    """Like `is_expected`, for a run that has just been judged."""
    return is_expected(decode_outcome(verdict.encode()), expect)


def are_expected(outcomes: Sequence[Outcome], expect: str) -> bool:
    """Return whether all runs of a plan have the expected verdict, or one has the expected finding. One is enough,
    since a fault does not meet a message at risk in every run."""
    matches = [is_expected(outcome, expect) for outcome in outcomes]
    return all(matches) if expect in VERDICTS else any(matches)
