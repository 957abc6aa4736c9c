"""For `lab assess`: classifies the tests of safer settings as data: what each set of changes did, and what remains."""

from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from checkers.declarations.remedy import Remedy, combined
from lab.advice.assessment.conclusions.table import Table
from lab.advice.assessment.event_result import CONSUMERS, INVALID, NOT_TRIED, Row
from lab.advice.assessment.result import AdviceStep, Candidate, Goal
from lab.advice.findings.forecast import Failure, Scope, scope_of

_DISK_EVENTS: Final = ("disk-full", "slow-disk")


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


@dataclass(frozen=True, slots=True, kw_only=True)
class AdviceEffect:
    """What a step of the advice has achieved."""

    valid: list[Row]
    still_losing: list[Row]
    unconfirmed: list[Row]  # the user's rows whose events were run again, and are in neither of these lists
    worse: list[Row]
    only_needed_for: Row | None  # if confirmed advice against the vendor's view serves a single event: its row
    skipped: list[Row]  # not run with the advice
    resumed_within_s: float | None  # the longest downtime of producers, if it always ended while the one node was down


class RemainingProblem(Enum):
    """What an event still costs after a step, and why."""

    UNAVOIDABLE_LOSS = auto()
    FAILURE = auto()  # any other invalid row
    NO_SPARE_REPLICA = auto()  # this and the following ones are stalls until the end of the fault
    TOO_FEW_REPLICAS = auto()
    NO_FAILOVER = auto()
    OLD_LEADER = auto()
    UNEXPLAINED_STALL = auto()


def advice_steps(candidate: Candidate) -> tuple[AdviceStep, ...]:
    """Return the steps of the advice for a cluster. A step is a set of changes with one purpose, such as surviving a
    power cut. A `Candidate` that a program has built with `changes` but without `steps` counts as having one step."""
    if candidate.steps or not candidate.changes:
        return candidate.steps
    only_step = AdviceStep(
        Goal.ONE_NODE,
        candidate.changes,
        rows=candidate.advised_rows,
        worsenings=candidate.worsenings,
        latency_cost=candidate.latency_cost,
    )
    return (only_step,)


def advice_state(candidate: Candidate, *, is_interrupted: bool = False) -> AdviceState:
    """Return whether the assessment has found advice for a cluster, or else why it has none."""
    if candidate.changes or candidate.topology:
        return AdviceState.FOUND
    if candidate.steps:
        return AdviceState.NEEDS_EDIT
    if losing_rows := [row for row in candidate.rows if row.needs_advice]:
        return _why_no_advice(losing_rows, is_interrupted)
    table = Table(candidate.rows)
    if table.failures or table.too_slow:
        return AdviceState.NO_LOSS_TO_AVOID
    if table.at_risk:
        return AdviceState.ONLY_AT_RISK
    return AdviceState.NOT_NEEDED if table.has_survived else AdviceState.INCOMPLETE


def combined_remedy(candidate: Candidate) -> Remedy:
    """Return the advice against the losses of all events as one remedy, whether or not a run has tried it."""
    return combined(row.advice.remedy for row in candidate.rows if row.advice)


def step_effect(candidate: Candidate, step: AdviceStep) -> AdviceEffect:
    """Return what a step of the advice has achieved: the events that pass with it, still lose messages, got worse or
    have no result, compared with the user's settings."""
    advised = Table(step.rows)
    tried_events = {row.event for row in (*candidate.rows, *step.rows) if row.verdict != NOT_TRIED}
    settled_events = {row.event for row in (*advised.valid, *advised.losing, *advised.skipped)}
    unconfirmed = [row for row in candidate.rows if row.event in tried_events - settled_events]
    is_against_vendor = any(change.vendor for change in step.changes)
    is_confirmed = not advised.losing and not unconfirmed
    return AdviceEffect(
        valid=advised.valid,
        still_losing=advised.losing,
        unconfirmed=unconfirmed,
        worse=[row for row in candidate.rows if row.event in step.worsenings],
        only_needed_for=_only_unsafe_row(candidate) if is_against_vendor and is_confirmed else None,
        skipped=advised.skipped,
        resumed_within_s=_longest_failover_s(step),
    )


def remaining_problems(candidate: Candidate, step: AdviceStep) -> Iterator[tuple[Row, RemainingProblem]]:
    """Yield each event that still goes wrong with a step of the advice, as its result and the kind of problem. It
    either is invalid, or clients stalled although brokers were running."""
    unavoidable = {row.event for row in candidate.rows if row.advice and row.advice.is_unavoidable}
    for row in step.rows:
        if row.verdict == INVALID:
            is_unavoidable = row.needs_advice and row.event in unavoidable
            yield row, RemainingProblem.UNAVOIDABLE_LOSS if is_unavoidable else RemainingProblem.FAILURE
        elif _stalled_with_running_brokers(row):
            yield row, _diagnose_outage(row, step)


def _stalled_with_running_brokers(row: Row) -> bool:
    """Return whether clients waited for the end of a fault that left brokers which could have served them.

    A quick restart does not count, since it gives no time for a failover.
    """
    if row.measured.stalls and Failure.QUICK_RESTART not in _event_failures(row):
        return True
    return bool(row.measured.waited_for_healing) and _is_one_node_down(row)


def _diagnose_outage(row: Row, step: AdviceStep) -> RemainingProblem:
    """Return why clients stalled until the end of the fault in an event that was run with a step of the advice."""
    failures = _event_failures(row)
    if row.measured.waited_for_healing == (CONSUMERS,):  # sends went on
        has_new_leader = Failure.LEADER_ALONE in failures and not row.measured.needs_promotion
        return RemainingProblem.OLD_LEADER if has_new_leader else RemainingProblem.UNEXPLAINED_STALL
    if row.event in _DISK_EVENTS:
        return RemainingProblem.NO_FAILOVER
    if step.stops_sends:
        return RemainingProblem.NO_SPARE_REPLICA
    if scope_of(failures) is Scope.TWO:
        return RemainingProblem.TOO_FEW_REPLICAS
    return RemainingProblem.UNEXPLAINED_STALL


def _longest_failover_s(step: AdviceStep) -> float | None:
    """Return the longest downtime of producers in the events in which one node stays down, with a step of the advice.

    Return None if there is no such event, or if in any of them sends did not resume by themselves.
    """
    downtimes_s = []
    for row in step.rows:
        if not _is_one_node_down(row) or row.verdict == NOT_TRIED:
            continue
        needed_operator = row.measured.needs_promotion and not row.measured.groups_down
        _, upper_s = row.measured.producers_down_s or (0.0, None)
        if row.measured.stalls or needed_operator or upper_s is None:
            return None
        downtimes_s.append(upper_s)
    return max(downtimes_s, default=None)


def _is_one_node_down(row: Row) -> bool:
    """Return whether the row's event takes a single broker down and keeps it down. Quick restarts, replacements and
    faults of the disk do not count."""
    failures = _event_failures(row)
    is_down = not failures.isdisjoint((Failure.BROKER_DOWN, Failure.FOLLOWER_DOWN))
    is_lasting = failures.isdisjoint((Failure.QUICK_RESTART, Failure.REPLACEMENT))
    return is_down and is_lasting and scope_of(failures) is Scope.ONE and row.event not in _DISK_EVENTS


def _event_failures(row: Row) -> frozenset[Failure]:
    """Return the kinds of failure that an event consists of, such as a broker that is down. They are read from the
    audit's prediction for the event, so a result without one has none."""
    return row.judgement.forecast.failures if row.judgement.forecast else frozenset()


def _why_no_advice(losing_rows: list[Row], is_interrupted: bool) -> AdviceState:
    """Return why there is no confirmed advice, although the events of `losing_rows` have cost messages."""
    if all(row.advice and row.advice.is_unavoidable for row in losing_rows):
        return AdviceState.UNAVOIDABLE
    if is_interrupted:
        return AdviceState.INTERRUPTED
    sought = [row.advice for row in losing_rows if row.advice]
    if any(change.edit for advice in sought for change in advice.changes):
        return AdviceState.NEEDS_EDIT
    return AdviceState.UNCONFIRMED if sought else AdviceState.NOT_SOUGHT


def _only_unsafe_row(candidate: Candidate) -> Row | None:
    """Return the result of the only event that has cost messages, if the cluster survived all others as its settings
    guarantee; else None. Advice against the vendor's view is then needed for that event alone."""
    losing = [row for row in candidate.rows if row.needs_advice]
    others = [row for row in candidate.rows if row.policy.is_applicable and not row.needs_advice]
    return losing[0] if len(losing) == 1 and others and all(row.judgement.is_promised for row in others) else None
