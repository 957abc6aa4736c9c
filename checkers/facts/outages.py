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
from collections.abc import Sequence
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

HOLD_NS: Final = 5_000_000_000
"""The service is back once no operation fails for this long."""

WAIT_NS: Final = 500_000_000
"""A send that waits this long while nothing is acknowledged shows an outage, even if it succeeds in the end."""


@dataclass(frozen=True, eq=False)
class Scope:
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
        """Mark the operations that failed. A weaker answer that is the only failure in its gap does not count."""
        failures = np.bincount(self.gap_number[~self.good], minlength=len(self.done) + 1)
        failed: Mask = ~self.good & ~((self.answer == WEAKER) & (failures[self.gap_number] == 1))
        return failed

    def success_before(self, instant: int) -> int:
        """Return the last success up to an instant; without one, the instant itself."""
        count = int(np.searchsorted(self.done, instant, side="right"))
        return int(self.done[count - 1]) if count else instant

    def longest_gap(self, since: int, until: int, last_send: int, *, is_cut: bool = False) -> Span:
        """Return the longest time without a success that begins by `until`, counted from `since` on. It ends with the
        next success or else at `last_send`, and with `is_cut` at `until` at the latest."""
        until = max(since, until)
        first, last = np.searchsorted(self.done, [since, until], side="right").tolist()
        end = int(self.done[last]) if last < len(self.done) else last_send
        edges = np.concatenate([[since], self.done[first:last], [min(end, until) if is_cut else end]])
        edges = np.maximum.accumulate(edges)
        longest = int(np.argmax(np.diff(self.idle.load_times(edges))))
        return int(edges[longest]), int(edges[longest + 1])


@dataclass(frozen=True, slots=True)
class Outage:
    """A time in which the service was down: during `certain` at least, and during `possible` at most, which ends at
    NEVER if nothing succeeded afterwards. `noticed` is when the first operation showed it."""

    certain: Span
    possible: Span
    noticed: int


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
    return window.inject_end + WAIT_NS if window.permanent and not window.heal_seen else window.heal_end


def fault_periods(windows: Sequence[Window], load_end: int) -> list[FaultPeriod]:
    """Return the period of each fault."""
    faults = disruptions(windows)
    events = sorted([*(fault.inject_begin for fault in faults), *(fault.heal_begin for fault in faults), int(NEVER)])
    periods = []
    for window in windows:
        end = _fault_end(window)
        next_event = events[bisect_left(events, end + 1)]
        if window.is_command:
            next_event = min(next_event, end + AFTERMATH_NS)
        periods.append(FaultPeriod(window.inject_begin, min(end, load_end), min(next_event, load_end + 1)))
    return periods


def outages(scope: Scope, windows: Sequence[Window], load: Span) -> list[Outage]:
    """Return the outages of a scope in the order of time. `load` has the begin and the end of the load."""
    faults = disruptions(windows)
    scope = _without_risk_windows(scope, faults)
    injections = np.array([fault.inject_begin for fault in faults], dtype=np.int64)
    edges = np.concatenate([[min(load[0], int(scope.begin.min(initial=NEVER)))], scope.done, [NEVER]])
    gap = scope.gap_number
    wait_end = np.minimum(np.minimum(scope.end, edges[gap + 1]), load[1])
    waited = (wait_end - scope.begin >= WAIT_NS) & (not scope.may_wait)
    unserved_until = np.where(waited, wait_end, scope.begin)
    # A fault or the end of the load may fail an operation that began while the service was there.
    failed = scope.failed & (scope.end <= load[1]) & ~_any_within(injections, scope.begin, scope.end)
    rows = np.flatnonzero((failed | waited) & ~_is_lone_last(scope, faults))
    if not len(rows):
        return []
    rows = rows[np.argsort(scope.begin[rows], kind="stable")]
    begin = scope.begin[rows]
    gap = gap[rows]
    failed = failed[rows]
    firsts = _first_rows(begin, gap, failed, edges[gap + 1], injections)
    lasting_until = list(accumulate(map(_fault_end, faults), max, initial=-1))
    result = []
    for first, first_gap, last_gap, end, noticed in zip(
        begin[firsts].tolist(),
        gap[firsts].tolist(),
        np.maximum.reduceat(gap, firsts).tolist(),
        np.maximum.reduceat(unserved_until[rows], firsts).tolist(),
        np.minimum.reduceat(np.where(failed, begin, begin + WAIT_NS), firsts).tolist(),
        strict=True,
    ):
        last_success = int(edges[first_gap])
        earlier, until_first = np.searchsorted(injections, [last_success, first + 1]).tolist()
        struck = [fault for fault in faults[earlier:until_first] if fault.id not in scope.harmless]
        certain = min(first, scope.idle.next_load(struck[-1].inject_end)) if struck and not scope.is_complete else first
        is_only_cause = struck and lasting_until[earlier] < last_success
        possible = struck[0].inject_begin if is_only_cause else last_success
        result.append(Outage((certain, end), (possible, int(edges[last_gap + 1])), noticed))
    return result


def _without_risk_windows(scope: Scope, faults: Sequence[Window]) -> Scope:
    """Return a scope in which the lab's windows before faults are no downtime.

    An operation that such a window has delayed counts from the window's end on, and not at all if it failed before.
    One that had waited long enough to show an outage before the window stays as it is.
    """
    spans: list[Span] = []
    for fault in faults:
        if (window := fault.risk_window) is not None:
            spans += [*window.earlier, (window.begin, fault.inject_begin)]
    if not spans:
        return scope
    begin = scope.begin.copy()
    counts = np.ones(len(scope), dtype=bool)
    for opened, closed in spans:
        is_delayed = (begin > opened - WAIT_NS) & (begin < closed) & (scope.end > opened)
        begin[is_delayed] = np.minimum(scope.end[is_delayed], closed)
        counts &= ~(is_delayed & ~scope.good & (scope.end <= closed))
    due = None if scope.due is None else scope.due[counts]
    return replace(scope, begin=begin[counts], end=scope.end[counts], answer=scope.answer[counts], due=due)


def _is_lone_last(scope: Scope, faults: Sequence[Window]) -> Mask:
    """Mark the last operation if it alone follows a success that came after all faults. No other one shows whether the
    service was down, or had only failed this one. The sends of one transaction or batch count as one operation."""
    is_last: Mask = scope.gap_number == len(scope.done)
    is_back = len(scope.done) > 0 and all(_fault_end(fault) < scope.done[-1] for fault in faults)
    due = set() if scope.due is None else set(scope.due[is_last].tolist())
    is_lone = int(is_last.sum()) == 1 or (len(due) == 1 and min(due) >= 0)
    return is_last & (is_back and not scope.is_complete and is_lone)


def _any_within(instants: Int, after: Int, until: Int) -> Mask:
    """Mark the spans `(after, until]` that contain one of the sorted instants."""
    within: Mask = np.searchsorted(instants, until, side="right") > np.searchsorted(instants, after, side="right")
    return within


def _first_rows(begin: Int, gap: Int, failed: Mask, gap_end: Int, injections: Int) -> Int:
    """Return the rows with which outages begin, among the operations that failed or waited, in the order of `begin`.

    Each gap begins an outage, unless it lies between two failures that follow each other within HOLD_NS of service and
    without a new fault.
    """
    failures = np.flatnonzero(failed)
    earlier = failures[:-1]
    later = failures[1:]
    back = gap_end[earlier]
    is_relapse = (begin[later] - back < HOLD_NS) & ~_any_within(injections, back - 1, begin[later])
    joined = np.zeros(len(begin) + 1, dtype=np.int64)
    joined[earlier[is_relapse] + 1] += 1
    joined[later[is_relapse] + 1] -= 1
    return np.flatnonzero((np.diff(gap, prepend=-1) > 0) & (np.cumsum(joined[:-1]) == 0))


def outages_of(period: FaultPeriod, found: Sequence[Outage]) -> list[Outage]:
    """Return the outages that belong to a fault: those that overlap it, and those that are noticed before the next
    event. `found` is from `outages`."""
    first = bisect_left(found, period.begin, key=lambda outage: outage.certain[1])
    last = bisect_left(found, period.next_event, key=lambda outage: outage.certain[0])
    return [
        outage for outage in found[first:last] if outage.certain[0] <= period.end or outage.noticed < period.next_event
    ]
