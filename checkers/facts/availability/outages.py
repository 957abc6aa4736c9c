"""Finds the outages in a series of requests: the gaps between two successes in which a request failed or waited."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Final

import numpy as np

from checkers.facts.availability.timeline import Requests, Timeline
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.columns import NEVER, Int, Mask
from checkers.history.gaps import Span, gaps_around
from checkers.results.summary import Interval

STABLE_SERVICE_NS: Final = 5_000_000_000
"""The service is back once no request fails for this long."""

MIN_OUTAGE_NS: Final = 500_000_000
"""A request that waits this long while nothing succeeds shows an outage, even if it succeeds in the end."""

NOTABLE_NS: Final = 1_000_000_000
"""A shorter outage gets no line of its own in a result, and cannot be told from a fault that follows it."""


@dataclass(frozen=True, slots=True, eq=False)
class Outage:
    """A time in which a timeline was asked for service, and gave none.

    It `certain`ly lasted from the first request that failed or waited to the last one, and `possible` reaches from the
    success before to the success after, or NEVER. `noticed` is when the first request had failed or waited too long.
    """

    timeline: Timeline
    certain: Span
    possible: Span
    noticed: int
    queues: frozenset[int] = frozenset()  # of those requests; -1 stands for an unknown one
    groups: frozenset[str] = frozenset()  # that may have been down
    fault: RecordedFault | None = None  # after whose injection or healing it began
    other_faults: tuple[RecordedFault, ...] = ()  # that hit its groups together with that one, or while it lasted

    @property
    def follows_healing(self) -> bool:
        """Whether it began only after the healing of its fault, and something had succeeded since the injection."""
        fault = self.fault
        if fault is None or not fault.heal_seen:
            return False
        return self.certain[0] >= fault.heal_begin and self.possible[0] > fault.inject_end

    def began_during(self, span: Span) -> bool:
        """Tell whether its timeline still served well after the beginning of another outage's certain `span`."""
        return self.possible[0] - span[0] >= NOTABLE_NS

    @property
    def interval(self) -> Interval:
        """The least and the most seconds that it lasted. The second is None if the service did not return."""
        least_s, most_s = map(self.timeline.idle.non_idle_seconds, (self.certain, self.possible))
        return round(least_s, 3), None if self.possible[1] == NEVER else round(most_s, 3)


def disruptions(faults: Sequence[RecordedFault]) -> list[RecordedFault]:
    """Return the faults except promotions of a follower, which end an outage rather than cause one."""
    return [fault for fault in faults if not fault.has_only(Effect.PROMOTES)]


def fault_end(fault: RecordedFault) -> int:
    """Return when a fault ended. One that is never healed, such as the destruction of a node, counts as lasting
    `MIN_OUTAGE_NS`, which is long enough for clients to notice it."""
    return fault.inject_end + MIN_OUTAGE_NS if fault.permanent and not fault.heal_seen else fault.heal_end


def find_outages(timeline: Timeline, faults: Sequence[RecordedFault], load: Span) -> Iterator[Outage]:
    """Yield the outages of a timeline in the order of time, not yet attributed to the `faults`."""
    faults = disruptions(faults)
    injections = np.array([fault.inject_begin for fault in faults], dtype=np.int64)
    counted = _without_lab_delays(timeline, faults)
    start = min(load[0], int(counted.begin.min(initial=NEVER)))
    before, after = gaps_around(counted.given, counted.begin, (start, int(NEVER)))

    wait_end = np.minimum(np.minimum(counted.end, after), load[1])
    has_waited = (wait_end - counted.begin >= MIN_OUTAGE_NS) & (timeline.requests is not Requests.READS)
    # A request that a fault or the end of the load has cut off may have begun while the service was up.
    is_cut_off = (counted.end > load[1]) | _contain_any(injections, counted.begin, counted.end)
    has_failed = counted.failed & ~is_cut_off
    rows = np.flatnonzero(has_failed | has_waited)
    rows = rows[np.argsort(counted.begin[rows], kind="stable")]

    until = np.where(has_waited, wait_end, counted.begin).astype(np.int64)
    noticed = np.where(has_failed, counted.begin, counted.begin + MIN_OUTAGE_NS)
    is_lone = _is_lone_last_request(counted, faults)
    after = np.where(is_lone, np.minimum(counted.end[is_lone].max(initial=0), load[1]), after)
    starts = _outage_starts(counted.begin[rows], until[rows], after[rows], (has_failed & ~is_lone)[rows], injections)
    for first, stop in pairwise([*starts.tolist(), len(rows)]):
        own = rows[first:stop]
        yield Outage(
            timeline,
            certain=(int(counted.begin[own[0]]), int(until[own].max())),
            possible=(int(before[own[0]]), int(after[own[-1]])),
            noticed=int(noticed[own].min()),
            queues=frozenset([-1] if counted.queue is None else np.unique(counted.queue[own]).tolist()),
        )


def _outage_starts(begin: Int, until: Int, next_success: Int, has_failed: Mask, injections: Int) -> Int:
    """Return which of the unserved requests, sorted by `begin`, start an outage: the first one after each success.

    A failure continues the outage of the failure before it if the service was back for less than `STABLE_SERVICE_NS`,
    and no fault was injected since a request last failed or waited (`until`). So do the requests that only waited
    between the two.
    """
    failures = np.flatnonzero(has_failed)
    earlier, later = failures[:-1], failures[1:]
    back_at = next_success[earlier]
    down_until = np.maximum.accumulate(until)[np.searchsorted(next_success, back_at, side="right") - 1]
    is_relapse = (begin[later] - back_at < STABLE_SERVICE_NS) & ~_contain_any(injections, down_until - 1, begin[later])
    steps = np.zeros(len(begin) + 1, dtype=np.int64)
    steps[earlier[is_relapse] + 1] += 1
    steps[later[is_relapse] + 1] -= 1
    follows_success = np.diff(next_success, prepend=-1) > 0
    return np.flatnonzero(follows_success & (np.cumsum(steps[:-1]) == 0))


def _contain_any(instants: Int, after: Int, until: Int) -> Mask:
    """Mark the spans `(after, until]` that contain one of the sorted instants."""
    within: Mask = np.searchsorted(instants, until, side="right") > np.searchsorted(instants, after, side="right")
    return within


def _without_lab_delays(timeline: Timeline, faults: Sequence[RecordedFault]) -> Timeline:
    """Return a timeline without the delays that the lab caused by blocking replication or fsync before a fault.

    A delayed request counts as begun when the block ended, and is dropped if it failed during the block. One that had
    already waited `MIN_OUTAGE_NS` before the block shows a real outage, and stays.
    """
    for fault in faults:
        block = fault.risk_window
        for since, until in [*block.earlier, (block.begin, fault.inject_begin)] if block else ():
            is_delayed = (since - MIN_OUTAGE_NS < timeline.begin) & (timeline.begin < until) & (timeline.end > since)
            begin = np.where(is_delayed, np.minimum(timeline.end, until), timeline.begin)
            is_kept = ~is_delayed | timeline.succeeded | (timeline.end > until)
            timeline = replace(timeline, begin=begin).selected(is_kept)
    return timeline


def _is_lone_last_request(timeline: Timeline, faults: Sequence[RecordedFault]) -> Mask:
    """Mark the last send, transaction or read if it is the only one after the last success, and all faults had ended
    before that success. That is too little evidence of an outage without an end, so this one ends with it."""
    given = timeline.given
    if timeline.requests is not Requests.MESSAGES and len(given) and all(fault_end(one) < given[-1] for one in faults):
        is_last: Mask = timeline.begin >= given[-1]
        due_times = {-1} if timeline.due is None else set(timeline.due[is_last].tolist())
        if np.count_nonzero(is_last) == 1 or (len(due_times) == 1 and min(due_times) >= 0):
            return is_last
    return np.zeros(len(timeline), dtype=bool)
