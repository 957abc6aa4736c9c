"""How far the search for advice has come for a candidate, and what each step of the advice has shown."""

from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from checkers.remedy import Remedy, combined
from lab.assessment.conclusions.table import Table
from lab.assessment.result import CONSUMERS, INVALID, NOT_TRIED, AdviceStep, Candidate, Goal, Row
from lab.findings.forecast import Failure, Scope, scope_of

_OF_DISK: Final = ("disk-full", "slow-disk")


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
    """What a step of the advice has achieved."""

    valid: list[Row]
    still_losing: list[Row]
    unconfirmed: list[Row]  # the user's rows whose events were run again, and are in neither of these lists
    worse: list[Row]
    only_needed_for: Row | None  # if confirmed advice against the vendor's view serves a single event: its row
    skipped: list[Row]  # not run with the advice
    resumed_within_s: float | None  # the longest downtime of producers, if it always ended while the one node was down


class Remainder(Enum):
    """What an event still costs after a step, and why."""

    UNAVOIDABLE_LOSS = auto()
    FAILURE = auto()  # any other invalid row
    NO_SPARE_REPLICA = auto()  # this and the following ones are stalls until the end of the fault
    TOO_FEW_REPLICAS = auto()
    NO_FAILOVER = auto()
    OLD_LEADER = auto()
    UNEXPLAINED_STALL = auto()


def steps_of(candidate: Candidate) -> tuple[AdviceStep, ...]:
    """Return the steps of the advice. A candidate that a program has built from `changes` alone has one."""
    if candidate.steps or not candidate.changes:
        return candidate.steps
    rows = candidate.advised_rows
    return (AdviceStep(Goal.ONE_NODE, candidate.changes, rows, candidate.worsenings, candidate.latency_cost),)


def advice_state(candidate: Candidate, *, is_interrupted: bool = False) -> AdviceState:
    """Return the state of a candidate in an assessment that may have been interrupted."""
    if candidate.changes or candidate.topology:
        return AdviceState.FOUND
    if candidate.steps:
        return AdviceState.NEEDS_EDIT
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


def effect_of_advice(candidate: Candidate, step: AdviceStep) -> AdviceEffect:
    """Compare the table of a step with that of the user's settings."""
    advised = Table(step.rows)
    shown = {row.event for row in (*advised.valid, *advised.losing, *advised.skipped)}
    tried = {row.event for row in (*candidate.rows, *step.rows) if row.verdict != NOT_TRIED}
    unconfirmed = [row for row in candidate.rows if row.event in tried - shown]
    worse = [row for row in candidate.rows if row.event in step.worsenings]
    is_disputed = any(change.vendor for change in step.changes)
    only = _only_unsafe_row(candidate) if is_disputed and not advised.losing and not unconfirmed else None
    return AdviceEffect(advised.valid, advised.losing, unconfirmed, worse, only, advised.skipped, _resumed_s(step))


def remainders_of(candidate: Candidate, step: AdviceStep) -> Iterator[tuple[Row, Remainder]]:
    """Yield each row of a step that is invalid, or in which clients stalled although brokers were running."""
    unavoidable = {row.event for row in candidate.rows if row.advice and row.advice.is_unavoidable}
    for row in step.rows:
        if row.verdict == INVALID:
            is_unavoidable = row.needs_advice and row.event in unavoidable
            yield row, Remainder.UNAVOIDABLE_LOSS if is_unavoidable else Remainder.FAILURE
        elif _stalled_with_running_brokers(row):
            yield row, _cause_of_stall(row, step)


def _stalled_with_running_brokers(row: Row) -> bool:
    if row.stalls and Failure.QUICK_RESTART not in _failures(row):
        return True
    return bool(row.waited_for_healing) and _is_one_node_down(row)


def _cause_of_stall(row: Row, step: AdviceStep) -> Remainder:
    if row.waited_for_healing == (CONSUMERS,):
        has_new_leader = Failure.LEADER_ALONE in _failures(row) and not row.needs_promotion
        return Remainder.OLD_LEADER if has_new_leader else Remainder.UNEXPLAINED_STALL
    if row.event in _OF_DISK:
        return Remainder.NO_FAILOVER
    if step.stops_sends:
        return Remainder.NO_SPARE_REPLICA
    return Remainder.TOO_FEW_REPLICAS if scope_of(_failures(row)) is Scope.TWO else Remainder.UNEXPLAINED_STALL


def _resumed_s(step: AdviceStep) -> float | None:
    rows = [row for row in step.rows if _is_one_node_down(row) and row.verdict != NOT_TRIED]
    by_themselves = [row for row in rows if not row.stalls and (row.groups_down or not row.needs_promotion)]
    ends = [row.producers_down_s[1] for row in by_themselves if row.producers_down_s]
    known = [seconds for seconds in ends if seconds is not None]
    return max(known) if rows and len(known) == len(rows) else None


def _is_one_node_down(row: Row) -> bool:
    failures = _failures(row)
    is_down = not failures.isdisjoint((Failure.BROKER_DOWN, Failure.FOLLOWER_DOWN))
    is_lasting = failures.isdisjoint((Failure.QUICK_RESTART, Failure.REPLACEMENT))
    return is_down and is_lasting and scope_of(failures) is Scope.ONE and row.event not in _OF_DISK


def _failures(row: Row) -> frozenset[Failure]:
    return row.forecast.failures if row.forecast else frozenset()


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
