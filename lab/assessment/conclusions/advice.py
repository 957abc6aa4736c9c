"""How far the search for advice has come for a candidate, and what the table with all the advice has shown."""

from dataclasses import dataclass
from enum import Enum, auto

from checkers.remedy import Remedy, combined
from lab.assessment.conclusions.table import Table
from lab.assessment.result import NOT_TRIED, Candidate, Row


class AdviceState(Enum):
    """Whether a candidate has advice, and why not."""

    FOUND = auto()
    UNAVOIDABLE = auto()
    INTERRUPTED = auto()
    NEEDS_EDIT = auto()  # of the user's files, which the lab never changes
    UNCONFIRMED = auto()
    NOT_SOUGHT = auto()
    NO_LOSS_TO_AVOID = auto()  # rows have failed in other ways
    INCOMPLETE = auto()  # no row has failed, but some have no result
    ONLY_AT_RISK = auto()  # no row has failed, but sends were acknowledged too early
    NOT_NEEDED = auto()


@dataclass(frozen=True, slots=True)
class AdviceEffect:
    """What all the advice together has achieved."""

    valid: list[Row]
    still_losing: list[Row]
    unconfirmed: list[Row]  # the user's rows whose events were run again, and are in neither of these lists
    worse: list[Row]
    only_needed_for: Row | None  # if confirmed advice against the vendor's view serves a single event: its row
    skipped: list[Row]  # not run with the advice


def advice_state(candidate: Candidate, *, is_interrupted: bool = False) -> AdviceState:
    """Return the state of a candidate in an assessment that may have been interrupted."""
    if candidate.changes:
        return AdviceState.FOUND
    if needing := [row for row in candidate.rows if row.needs_advice]:
        return _why_none_is_found(needing, is_interrupted)
    table = Table(candidate.rows)
    if table.failures or table.too_slow:
        return AdviceState.NO_LOSS_TO_AVOID
    if table.at_risk:
        return AdviceState.ONLY_AT_RISK
    return AdviceState.NOT_NEEDED if table.has_survived else AdviceState.INCOMPLETE


def remedy_of_rows(candidate: Candidate) -> Remedy:
    """Return what the rows advise, whether it was tried or not."""
    return combined(row.advice.remedy for row in candidate.rows if row.advice)


def effect_of_advice(candidate: Candidate) -> AdviceEffect:
    """Compare the table with all the advice with that of the user's settings."""
    advised = Table(candidate.advised_rows)
    shown = {row.event for row in (*advised.valid, *advised.losing, *advised.skipped)}
    unconfirmed = [row for row in candidate.rows if row.verdict != NOT_TRIED and row.event not in shown]
    worse = [row for row in candidate.rows if row.event in candidate.worsenings]
    is_disputed = any(change.vendor for change in candidate.changes)
    only = _only_unsafe_row(candidate) if is_disputed and not advised.losing and not unconfirmed else None
    return AdviceEffect(advised.valid, advised.losing, unconfirmed, worse, only, advised.skipped)


def _why_none_is_found(needing: list[Row], is_interrupted: bool) -> AdviceState:
    if all(row.advice and row.advice.is_unavoidable for row in needing):
        return AdviceState.UNAVOIDABLE
    if is_interrupted:
        return AdviceState.INTERRUPTED
    sought = [row.advice for row in needing if row.advice]
    if any(change.edit for advice in sought for change in advice.changes):
        return AdviceState.NEEDS_EDIT
    return AdviceState.UNCONFIRMED if sought else AdviceState.NOT_SOUGHT


def _only_unsafe_row(candidate: Candidate) -> Row | None:
    helped = [row for row in candidate.rows if row.needs_advice]
    others = [row for row in candidate.rows if row.is_applicable and not row.needs_advice]
    return helped[0] if len(helped) == 1 and others and all(row.is_promised for row in others) else None
