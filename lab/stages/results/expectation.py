"""Decides whether runs have reached the verdict that their test plan expects, and which exit code follows from that."""

from collections.abc import Iterable, Sequence
from enum import Enum

from checkers.declarations.check_names import code_of, name_of
from checkers.results.figure_names import NAMES_OF_LOSSES, PLANTED_FLAW, UNKNOWN, WEAK_ACKNOWLEDGEMENT
from checkers.results.summary import Cause
from checkers.text.formatting import joined
from lab.errors import ExitCode
from lab.plan.judge_table import LOST, VERDICTS
from lab.stages.results.outcome import SURVIVAL, Outcome


class State(Enum):
    """The result of all runs of one plan."""

    EXPECTED = "as expected"
    OTHERWISE = "not as expected"
    OPEN = "inconclusive"
    REFUSED = "not started"  # inconclusive, and the cluster of some run did not start
    DECIDED = "decided"  # valid or invalid, where no verdict was expected
    NOT_TRIED = "cannot be tried"

    @property
    def is_open(self) -> bool:
        """Whether the runs prove nothing."""
        return self in (State.OPEN, State.REFUSED)


def state_of(outcomes: Sequence[Outcome], expect: str | None, *, harm_may_stay_away: bool = False) -> State:
    """Return the result of a plan's runs, given its value of judge.expect.

    Every run must have an expected verdict, and an unknown run never passes. An expected harm must show in one run,
    since a fault does not meet a message at risk in every run. If it shows in none, that contradicts the plan, unless
    the caller says that the `harm_may_stay_away`. If `expect` is None, the runs are there to find the verdict out.
    """
    verdicts = [outcome.verdict for outcome in outcomes]
    if expect is None:
        if "invalid" in verdicts or (is_mostly_valid(outcomes) and not _suggest_failure(outcomes)):
            return State.DECIDED
    elif _are_expected(outcomes, expect):
        return State.EXPECTED
    elif _contradict(outcomes, expect) and (expect in VERDICTS or "invalid" in verdicts or not harm_may_stay_away):
        return State.OTHERWISE
    return State.OPEN if all(outcome.ran for outcome in outcomes) else State.REFUSED


def exit_code_of(states: Iterable[State]) -> ExitCode:
    """Return the exit code of a batch by the worst result of its plans."""
    states = set(states)
    if State.OTHERWISE in states:
        return ExitCode.INVALID
    if State.REFUSED in states:
        return ExitCode.SETUP_FAILED
    return ExitCode.UNKNOWN if State.OPEN in states else ExitCode.VALID


def worst_verdict_code(verdicts: Iterable[str]) -> ExitCode:
    """Return the exit code of runs that should all be valid, whatever their plans expect. It is 3 without any run."""
    return exit_code_of([state_of([Outcome(verdict=verdict) for verdict in set(verdicts)], "valid")])


def is_mostly_valid(outcomes: Sequence[Outcome]) -> bool:
    """Return whether there are runs, and at least half of them are valid."""
    valid = sum(outcome.verdict == "valid" for outcome in outcomes)
    return 0 < valid >= len(outcomes) - valid


def _are_expected(outcomes: Sequence[Outcome], expect: str) -> bool:
    if expect in VERDICTS:
        return expect != "unknown" and {outcome.verdict for outcome in outcomes} == {expect}
    of_invalid = [is_expected(outcome, expect) for outcome in outcomes if outcome.verdict == "invalid"]
    return bool(of_invalid) and all(of_invalid) and not _suggest_failure(outcomes)


def _suggest_failure(outcomes: Sequence[Outcome]) -> bool:
    return any(outcome.suggests_failure for outcome in outcomes)


def _contradict(outcomes: Sequence[Outcome], expect: str) -> bool:
    """Return whether some run of a plan has a wrong result. Valid runs do not count once another has the harm."""
    if any(_has_harm(outcome, expect) for outcome in outcomes):
        outcomes = [outcome for outcome in outcomes if outcome.verdict != "valid"]
    return not all(is_expected(outcome, expect) or is_undecided(outcome, expect) for outcome in outcomes)


def is_expected(outcome: Outcome, expect: str) -> bool:
    """Return whether a run has what a value of judge.expect names: a verdict, or a harm and no other violation."""
    if expect in VERDICTS:
        return outcome.verdict == expect
    return _has_harm(outcome, expect) and not further_failures(outcome, expect)


def further_failures(outcome: Outcome, expect: str) -> tuple[str, ...]:
    """Return the checks and defects that fail a run although it has the expected harm."""
    if not _has_harm(outcome, expect):
        return ()
    further = outcome.failures_beside({name_of(expect)})
    return tuple(dict.fromkeys((*further, name_of(SURVIVAL)))) if _unattributed_losses(outcome, expect) else further


def _unattributed_losses(outcome: Outcome, expect: str) -> int:
    """Count the lost messages that an expected loss does not cover: the result attributes them to no fault, setting or
    known defect, so a bug of the broker may have cost them."""
    if name_of(expect) not in NAMES_OF_LOSSES:
        return 0
    return sum(
        cause.messages for cause in outcome.causes if cause.outcome == LOST and not _is_attributed(outcome, cause)
    )


def _is_attributed(outcome: Outcome, cause: Cause) -> bool:
    if cause.faults or cause.settings:
        return True
    if cause.name == WEAK_ACKNOWLEDGEMENT:  # such a program may lose messages by any fault
        return bool(outcome.faults)
    return bool(outcome.known_losses) and cause.name not in (UNKNOWN, PLANTED_FLAW)


def unmet_text(outcome: Outcome, expect: str) -> str:
    """Return the end of a sentence about an expectation, if the run has that harm and fails for more."""
    further = further_failures(outcome, expect)
    if further and (count := _unattributed_losses(outcome, expect)):
        return f", but no fault explains {count:,} of the lost messages"
    if failed := _further_violations(outcome, expect):
        return f", but the run also fails for {joined(failed, len(failed))}"
    return f", but the run leaves {joined(further, len(further))} undecided" if further else ""


def is_undecided(outcome: Outcome, expect: str) -> bool:
    """Return whether a run neither meets nor contradicts an expectation: it is unknown, has no verdict, or has the
    expected harm beside checks that could not decide."""
    if not outcome.ran or outcome.verdict == "unknown":
        return True
    return bool(further_failures(outcome, expect)) and not _further_violations(outcome, expect)


def _further_violations(outcome: Outcome, expect: str) -> list[str]:
    """Return the `further_failures` without the checks that are only undecided."""
    further = further_failures(outcome, expect)
    if _unattributed_losses(outcome, expect):
        return list(further)
    return [name for name in further if name in outcome.known_losses or outcome.check(code_of(name)).valid is False]


def _has_harm(outcome: Outcome, expect: str) -> bool:
    if outcome.verdict != "invalid":
        return False
    if expect == LOST:  # under whichever finding: whether a reader had seen a lost message is chance
        return bool(outcome.lost or (outcome.operations and outcome.operations.lost_keys))
    failed_checks = [check for check in outcome.records if check.valid is False]
    has_finding = any(check.checker == code_of(expect) or check.counts.get(expect) for check in failed_checks)
    return has_finding or expect in outcome.known_losses
