"""Finds the outages in a sequence of operations, and tells which of them belong to a fault.

The outages are found without regard to the faults' ends, so that one outage has one length, however many faults
overlap it. All times are nanoseconds. docs/reference/verdicts.md publishes these rules:

* A send is *unserved* if it is refused or gets no answer, or if it waits for half a second while nothing is
  acknowledged.
* An *outage* is a gap between two acknowledgements in which an unserved send began. Healing the fault does not end it.
  Outages are found for each queue, and for all sends together.
* Its length is an interval. The lower end runs from the first unserved send to the last one, including that send's
  wait. The upper end runs from acknowledgement to acknowledgement.
* An outage belongs to each fault that it overlaps, and to a fault that it follows before the next injection or healing;
  after a command, within 30 s. A fault that is never healed, such as `destroy`, lasts half a second here.
* Where groups share no node, a fault does not get the outage of a group that only another fault has hit. A fault of a
  name server or a client counts as hitting every group.
* The downtime of a fault is its longest outage. The upper end also covers the longest time without any acknowledgement
  during the fault. The bound `rto_s` is exceeded if the lower end is above it, and undecided if only the upper end is.
* If sends fail, one is acknowledged, and another fails within five seconds, that is one outage, unless a new fault came
  in between.
* If a fault hits the cluster between the last acknowledgement and the first unserved send, the lower end counts from
  that fault. So does the upper end, if no other fault was active.
* A send with a status that promises nothing, such as `FLUSH_SLAVE_TIMEOUT`, counts as failed only next to another
  failed send.
* If a send is in flight when a fault is injected or the load ends, its waiting time counts, but its failure does not.
* If only the last send or transaction fails, after the recovery from all faults, it does not count.
* The wait of a send in the window before a fault counts from that fault.
* The outage of a nearly idle topic ends half a second after its last unserved send, and not with its next message.
* For consumers, a read with a new message takes the place of an acknowledgement, and a read that waits is not unserved.
* With a system file, with `load.handling` and with faults of clients, consumers instead count as stalled if a message
  waits for half a second while nothing in its queue is handled. With gRPC, all queues count as one. Such a stall
  belongs to a fault only if it began with that fault.
* If all faults are over and the newest message is handled in the last second of the load, an older one that is
  delivered during the drain shows no stall, if it was delivered before or was on its way during a fault.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import accumulate
from typing import Final

import numpy as np

from checkers.facts.commands import AFTERMATH_NS
from checkers.facts.fault_effects import Effect
from checkers.facts.fault_windows import Window
from checkers.facts.idle_time import IdleTime
from checkers.facts.send_answers import PROMISED, WEAKER
from checkers.facts.serving_conditions import Span
from checkers.history.columns import NEVER, Int, Mask

STABLE_SERVICE_NS: Final = 5_000_000_000
"""The service is back once no operation fails for this long."""

MIN_OUTAGE_NS: Final = 500_000_000
"""A send that waits this long while nothing is acknowledged shows an outage, even if it succeeds in the end."""


@dataclass(frozen=True, eq=False)
class ScopeOperations:
    """The operations of one scope, such as the sends to a queue, in any order. `answer` has the kind of each answer
    (`send_answers.py`). `may_wait` is set for reads, which wait for messages without an outage. `is_complete` is set if
    the operations show all need for the service, so that there is no outage while none is under way. `due` has
    the time for which each operation was planned, or -1; the sends of one transaction or batch share it. `harmless` has
    the ids of the faults that cannot begin an outage of this scope. `idle` is the time in which nobody asked for the
    service, which is no part of any length. `members` has the threads of the consumers that serve it, unless all do."""

    name: str
    begin: Int
    end: Int
    answer: Int
    may_wait: bool = False
    is_complete: bool = False
    due: Int | None = None
    harmless: frozenset[str] = frozenset()
    idle: IdleTime = field(default_factory=IdleTime)
    members: frozenset[int] | None = None

    def __len__(self) -> int:
        return len(self.begin)

    @cached_property
    def good(self) -> Mask:
        """Mark the operations that succeeded: sends that were answered with a promise."""
        good: Mask = self.answer == PROMISED
        return good

    @cached_property
    def done(self) -> Int:
        """Return the sorted times at which successes were answered."""
        done: Int = np.sort(self.end[self.good & (self.end < NEVER)])
        return done

    @cached_property
    def gap_number(self) -> Int:
        """Return for each operation the gap between successes in which it began: the number of successes before it."""
        return np.searchsorted(self.done, self.begin, side="right")

    @cached_property
    def failed(self) -> Mask:
        """Mark the operations that failed. A status that promises nothing, such as FLUSH_SLAVE_TIMEOUT, is no failure
        if it is the only one between two successes."""
        failures_by_gap = np.bincount(self.gap_number[~self.good], minlength=len(self.done) + 1)
        is_only_failure_in_gap = failures_by_gap[self.gap_number] == 1
        is_tolerated = (self.answer == WEAKER) & is_only_failure_in_gap
        failed: Mask = ~self.good & ~is_tolerated
        return failed

    def success_before(self, instant: int) -> int:
        """Return the last success up to an instant; without one, the instant itself."""
        count = int(np.searchsorted(self.done, instant, side="right"))
        return int(self.done[count - 1]) if count else instant

    def longest_gap(self, since: int, until: int, last_send: int, *, is_cut: bool = False) -> Span:
        """Return the beginning and end of the longest time without a success from `since` to `until`, less idle time.

        The last gap runs on past `until` to the next success, or else to `last_send`. With `is_cut` it stops at
        `until`.
        """
        until = max(since, until)
        success_times = self.done
        first, stop = np.searchsorted(success_times, [since, until], side="right").tolist()
        last_gap_end = int(success_times[stop]) if stop < len(success_times) else last_send
        if is_cut:
            last_gap_end = min(last_gap_end, until)
        edges = np.concatenate([[since], success_times[first:stop], [last_gap_end]])
        edges = np.maximum.accumulate(edges)  # so that the last gap cannot end before it begins
        gap_lengths = np.diff(self.idle.load_times(edges))
        longest = int(np.argmax(gap_lengths))
        return int(edges[longest]), int(edges[longest + 1])


@dataclass(frozen=True, slots=True)
class Outage:
    """A time in which the service was down: during `certain_span` at least, and during `possible_span` at most, which
    ends at NEVER if nothing succeeded afterwards. `noticed` is when the first operation showed it."""

    certain_span: Span
    possible_span: Span
    noticed: int

    @property
    def certain_begin(self) -> int:
        """From when on the service was certainly down."""
        return self.certain_span[0]

    @property
    def certain_end(self) -> int:
        """Until when the service was certainly down."""
        return self.certain_span[1]

    @property
    def possible_begin(self) -> int:
        """From when on the service may have been down."""
        return self.possible_span[0]

    @property
    def possible_end(self) -> int:
        """Until when the service may have been down."""
        return self.possible_span[1]


@dataclass(frozen=True, slots=True)
class FaultPeriod:
    """A fault lasts from `begin` to `end`. At `next_event` after that, another fault is injected or healed."""

    begin: int
    end: int
    next_event: int


def disruptions(windows: Sequence[Window]) -> list[Window]:
    """Return the faults without the promotions, which are a part of a recovery, in the order of their injection."""
    return [window for window in windows if not window.has_only(Effect.PROMOTES)]


def _fault_end(window: Window) -> int:
    """Return until when a fault lasts. One that nothing heals lasts until it can have been noticed."""
    return window.inject_end + MIN_OUTAGE_NS if window.permanent and not window.heal_seen else window.heal_end


def fault_periods(windows: Sequence[Window], load_end: int) -> list[FaultPeriod]:
    """Return for each fault when it began and ended, and when the next injection or healing followed. Outages in that
    period are attributed to the fault. It stops with the load, and `AFTERMATH_NS` after a command."""
    faults = disruptions(windows)
    injections = [fault.inject_begin for fault in faults]
    healings = [fault.heal_begin for fault in faults]
    event_times = sorted([*injections, *healings, int(NEVER)])
    periods = []
    for window in windows:
        end = _fault_end(window)
        next_event = event_times[bisect_left(event_times, end + 1)]
        if window.is_command:
            next_event = min(next_event, end + AFTERMATH_NS)
        periods.append(FaultPeriod(window.inject_begin, min(end, load_end), min(next_event, load_end + 1)))
    return periods


def outages(scope: ScopeOperations, windows: Sequence[Window], load: Span) -> list[Outage]:
    """Return the outages that some operations (`scope`) show, in the order of time.

    If a fault came between the last success and the first unserved operation, the outage counts from that fault. `load`
    has the beginning and the end of the load.
    """
    faults = disruptions(windows)
    scope = _without_risk_windows(scope, faults)
    injections = np.array([fault.inject_begin for fault in faults], dtype=np.int64)
    unserved = _unserved_operations(scope, faults, injections, load)
    return _backdated_to_faults(_observed_outages(unserved, injections), scope, faults, injections)


def _backdated_to_faults(
    observed: Iterator[Outage], scope: ScopeOperations, faults: Sequence[Window], injection_times: Int
) -> list[Outage]:
    """Return the outages, each counted from the faults that were injected between the last success before it and its
    first failed or waiting operation. An outage without such a fault is unchanged."""
    end_of_faults_before = list(accumulate(map(_fault_end, faults), max, initial=-1))  # by the index of a fault
    backdated = []
    for outage in observed:
        last_success, _ = outage.possible_span
        first_failure, _ = outage.certain_span
        first, stop = np.searchsorted(injection_times, [last_success, first_failure + 1]).tolist()
        causes = [fault for fault in faults[first:stop] if fault.id not in scope.harmless]
        if causes:
            are_earlier_faults_over = end_of_faults_before[first] < last_success
            outage = _counted_from_faults(outage, scope, causes, are_only_causes=are_earlier_faults_over)
        backdated.append(outage)
    return backdated


@dataclass(frozen=True, slots=True, eq=False)
class _Unserved:
    """The operations that failed or waited, in the order of their beginning."""

    begin: Int
    until: Int  # the end of its wait; `begin` if it failed without waiting
    failed: Mask
    gap: Int  # the number of the gap between two successes in which it began
    gap_begin: Int
    gap_end: Int


def _unserved_operations(scope: ScopeOperations, faults: Sequence[Window], injections: Int, load: Span) -> _Unserved:
    """Return the operations that show an outage: they failed, or waited for `MIN_OUTAGE_NS` while nothing succeeded."""
    load_begin, load_end = load
    previous_success, next_success = _surrounding_successes(scope, load_begin)
    wait_end = np.minimum(np.minimum(scope.end, next_success), load_end)
    waited = (wait_end - scope.begin >= MIN_OUTAGE_NS) & (not scope.may_wait)

    # A fault or the end of the load may fail an operation that began while the service was there.
    is_interrupted = (scope.end > load_end) | _any_within(injections, scope.begin, scope.end)
    failed = scope.failed & ~is_interrupted

    rows = np.flatnonzero((failed | waited) & ~_is_lone_final_failure(scope, faults))
    rows = rows[np.argsort(scope.begin[rows], kind="stable")]
    return _Unserved(
        begin=scope.begin[rows],
        until=np.where(waited, wait_end, scope.begin)[rows],
        failed=failed[rows],
        gap=scope.gap_number[rows],
        gap_begin=previous_success[rows],
        gap_end=next_success[rows],
    )


def _surrounding_successes(scope: ScopeOperations, load_begin: int) -> tuple[Int, Int]:
    """Return for each operation the time of the last success before it began, and that of the next success. Without
    one, these are the beginning of the load and NEVER."""
    first_instant = min(load_begin, int(scope.begin.min(initial=NEVER)))
    success_times = np.concatenate([[first_instant], scope.done, [NEVER]])
    earlier_success_count = scope.gap_number
    return success_times[earlier_success_count], success_times[earlier_success_count + 1]


def _observed_outages(unserved: _Unserved, injections: Int) -> Iterator[Outage]:
    """Group unserved operations into outages. Each certainly lasts from its first operation to its last, and possibly
    from the success before them to the one after."""
    if not len(unserved.begin):
        return
    start_rows = _outage_start_rows(unserved.begin, unserved.gap, unserved.failed, unserved.gap_end, injections)
    evident_at = np.where(unserved.failed, unserved.begin, unserved.begin + MIN_OUTAGE_NS)
    # Each `reduceat` gives one value for each outage, from the rows of its operations.
    certain_ends = np.maximum.reduceat(unserved.until, start_rows).tolist()
    possible_ends = np.maximum.reduceat(unserved.gap_end, start_rows).tolist()
    noticed = np.minimum.reduceat(evident_at, start_rows).tolist()
    for number, start_row in enumerate(start_rows.tolist()):
        certain = (int(unserved.begin[start_row]), certain_ends[number])
        possible = (int(unserved.gap_begin[start_row]), possible_ends[number])
        yield Outage(certain, possible, noticed[number])


def _counted_from_faults(
    outage: Outage, scope: ScopeOperations, causes: Sequence[Window], *, are_only_causes: bool
) -> Outage:
    """Move the beginning of an outage to its `causes`: the faults between the last success and the first unserved
    operation. With `are_only_causes` no earlier fault was active, so the outage cannot have begun before them."""
    certain_begin, certain_end = outage.certain_span
    possible_begin, possible_end = outage.possible_span
    if not scope.is_complete:  # the operations only sample the service, which was down before one of them showed it
        first_load_after_faults = scope.idle.next_load(causes[-1].inject_end)
        certain_begin = min(certain_begin, first_load_after_faults)
    if are_only_causes:
        possible_begin = causes[0].inject_begin
    return Outage((certain_begin, certain_end), (possible_begin, possible_end), outage.noticed)


def _without_risk_windows(scope: ScopeOperations, faults: Sequence[Window]) -> ScopeOperations:
    """Return the operations without the delays that the lab caused by blocking replication or fsync before a fault.

    A delayed operation begins at the end of the blocking, and is dropped if it failed before. One that had already
    waited long enough to show an outage stays as it is.
    """
    spans = _blocked_spans(faults)
    if not spans:
        return scope
    begin = scope.begin.copy()
    is_kept = np.ones(len(scope), dtype=bool)
    for blocked_from, blocked_until in spans:
        is_delayed = (begin > blocked_from - MIN_OUTAGE_NS) & (begin < blocked_until) & (scope.end > blocked_from)
        begin[is_delayed] = np.minimum(scope.end[is_delayed], blocked_until)
        failed_while_blocked = is_delayed & ~scope.good & (scope.end <= blocked_until)
        is_kept &= ~failed_while_blocked
    due = None if scope.due is None else scope.due[is_kept]
    return replace(scope, begin=begin[is_kept], end=scope.end[is_kept], answer=scope.answer[is_kept], due=due)


def _blocked_spans(faults: Sequence[Window]) -> list[Span]:
    """Return the (begin, end) of each time in which the lab blocked replication or fsync to prepare a fault, including
    its earlier attempts."""
    spans: list[Span] = []
    for fault in faults:
        blocking = fault.risk_window
        if blocking is not None:
            spans += [*blocking.earlier, (blocking.begin, fault.inject_begin)]
    return spans


def _is_lone_final_failure(scope: ScopeOperations, faults: Sequence[Window]) -> Mask:
    """Mark the last operation if it is the only one after the last success, and all faults were over by that success.

    Its failure is no outage, since no other operation shows whether the service was down.
    """
    nothing = np.zeros(len(scope), dtype=bool)
    if scope.is_complete or not len(scope.done):
        return nothing
    last_success = scope.done[-1]
    if any(_fault_end(fault) >= last_success for fault in faults):
        return nothing
    is_after_last_success: Mask = scope.gap_number == len(scope.done)
    return is_after_last_success if _is_one_operation(scope, is_after_last_success) else nothing


def _is_one_operation(scope: ScopeOperations, marked: Mask) -> bool:
    """Tell whether the marked rows are one operation. The sends of a transaction or batch count as one, and are
    recognised by their common scheduled time (`due`, which is -1 if unknown)."""
    if np.count_nonzero(marked) == 1:
        return True
    if scope.due is None:
        return False
    due_times: set[int] = set(scope.due[marked].tolist())
    return len(due_times) == 1 and min(due_times) >= 0


def _any_within(instants: Int, after: Int, until: Int) -> Mask:
    """Mark the spans `(after, until]` that contain one of the sorted instants."""
    within: Mask = np.searchsorted(instants, until, side="right") > np.searchsorted(instants, after, side="right")
    return within


def _outage_start_rows(begin: Int, gap: Int, failed: Mask, gap_end: Int, injections: Int) -> Int:
    """Return the index of the first operation of each outage, given the failed or waiting operations in time order.

    Each `gap` between two successes is a new outage, unless failures resume within `STABLE_SERVICE_NS` and without a
    new fault.
    """
    failed_rows = np.flatnonzero(failed)
    failure = failed_rows[:-1]
    next_failure = failed_rows[1:]
    recovered_at = gap_end[failure]
    has_new_fault = _any_within(injections, recovered_at - 1, begin[next_failure])
    is_relapse = (begin[next_failure] - recovered_at < STABLE_SERVICE_NS) & ~has_new_fault
    continues_outage = _mask_of_ranges(failure[is_relapse] + 1, next_failure[is_relapse] + 1, len(begin))
    begins_gap = np.diff(gap, prepend=-1) > 0
    return np.flatnonzero(begins_gap & ~continues_outage)


def _mask_of_ranges(starts: Int, stops: Int, length: int) -> Mask:
    """Return a mask that is set in each of the disjoint slices `start:stop`, by a running sum of +1 and -1."""
    steps = np.zeros(length + 1, dtype=np.int64)
    steps[starts] += 1
    steps[stops] -= 1
    is_inside: Mask = np.cumsum(steps[:-1]) != 0
    return is_inside


def outages_of(period: FaultPeriod, found: Sequence[Outage]) -> list[Outage]:
    """Return the outages that belong to a fault: those that overlap its `period`, and those that are noticed before the
    next injection or healing. `found` has all outages in time order."""
    first = bisect_left(found, period.begin, key=lambda outage: outage.certain_end)
    stop = bisect_left(found, period.next_event, key=lambda outage: outage.certain_begin)
    candidates = found[first:stop]
    return [outage for outage in candidates if outage.certain_begin <= period.end or outage.noticed < period.next_event]
