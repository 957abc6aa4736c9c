"""Computes a lower and an upper bound of the downtime that each fault caused, from the outages of a run.

That is the fault's longest outage or, if it had none, the longest time in which one may have gone unseen.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

import numpy as np

from checkers.facts.availability.affected_groups import in_service
from checkers.facts.availability.attribution import began_before, has_taken_effect
from checkers.facts.availability.outages import (
    MIN_OUTAGE_NS,
    NOTABLE_NS,
    STABLE_SERVICE_NS,
    Outage,
    disruptions,
    fault_end,
)
from checkers.facts.availability.run_availability import availability_of
from checkers.facts.availability.timeline import Direction, Requests, Timeline
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.send_answers import REFUSED, UNANSWERED, WEAKER
from checkers.facts.service.serving_conditions import merge_spans
from checkers.facts.spans import subtract_spans
from checkers.history.columns import NEVER
from checkers.history.gaps import Span, gap_around
from checkers.results.fault_row import Proof
from checkers.results.summary import Interval, Onset, RecoveryState


@dataclass(frozen=True, slots=True)
class FaultDowntime:
    """The downtime of a fault in one timeline: the length of its `outage` at least, and that of `possible` at most."""

    fault: RecordedFault
    timeline: Timeline
    state: str
    possible: Span
    gap: Span  # the longest time without a success from the injection on
    answers: tuple[int, int, int]  # the requests until the next fault that were refused, weakly answered, unanswered
    outage: Outage | None = None  # the one that is proven to be the longest
    has_later_faults: bool = False
    cut_short: bool = False  # the load ended too soon to show a stable service
    began_before: bool = False  # the service was down already, so the fault has no figure
    unobserved_s: float = 0.0  # the load was idle for so long while the service may have been down

    @property
    def certain(self) -> Span:
        """When the service was certainly down; empty without an outage."""
        return self.outage.certain if self.outage else (self.fault.inject_begin, self.fault.inject_begin)

    @property
    def lower(self) -> float:
        """The seconds for which the service was certainly down."""
        return self.timeline.idle.non_idle_seconds(self.certain)

    @property
    def upper(self) -> float:
        """The seconds for which the service may have been down; infinite if it was not seen to return."""
        return self.timeline.idle.non_idle_seconds(self.possible)

    @property
    def interval(self) -> Interval:
        """Both bounds, rounded; the second is None if the end was not seen."""
        return round(self.lower, 3), None if self.possible[1] == NEVER else round(self.upper, 3)

    @property
    def is_of_other_fault(self) -> bool:
        """Whether the fault has only met the outage of another one."""
        return self.outage is not None and self.outage.fault is not self.fault

    def to_json(self) -> dict[str, Any]:
        """Return it as a verdict has it, with times in seconds."""
        refused, weaker, unanswered = self.answers
        idle = self.timeline.idle
        after_heal = (
            idle.non_idle_ns(self.fault.heal_end, self.certain[1]),
            idle.non_idle_ns(self.fault.heal_begin, self.possible[1]),
        )
        row: dict[str, Any] = {
            "fault": self.fault.id,
            "scope": self.timeline.name,
            "state": self.state,
            "rto": list(self.interval),
            "certain": span_seconds(self.certain) if self.outage else None,
            "possible": span_seconds(self.possible),
            "gap": round(idle.non_idle_seconds(self.gap), 3),
            "failing": sum(self.answers),
            "refused": refused,
            "weaker": weaker,
            "unanswered": unanswered,
            "after_heal": span_seconds(after_heal) if self.state == RecoveryState.AFTER_HEAL else None,
            "with_later_faults": list(self.interval) if self.has_later_faults else None,
            "cut_short": self.cut_short,
            "since": round(max(0, self.possible[0] - self.fault.inject_begin) / 1e9, 3) if self.outage else 0.0,
        }
        if self.outage:
            row["began_after"] = Onset.OTHER_FAULT if self.is_of_other_fault else onset_of(self.outage)
        if self.began_before:
            row["began_before"] = True
        if self.unobserved_s:
            row["idle_s"] = self.unobserved_s
        return row


def onset_of(outage: Outage) -> Onset:
    """Tell after what an outage began."""
    return Onset.NO_FAULT if outage.fault is None else Onset.HEALING if outage.follows_healing else Onset.INJECTION


def span_seconds(span: Span) -> list[float | None]:
    """Return both ends of a span in seconds, for JSON; an end that never came is None."""
    return [None if instant == NEVER else round(instant / 1e9, 3) for instant in span]


def fault_downtimes(facts: Facts, timelines: Iterable[Timeline]) -> dict[str, list[FaultDowntime]]:
    """Return by the id of each fault its downtime in each of these timelines that can show one."""
    by_fault: dict[str, list[FaultDowntime]] = {fault.id: [] for fault in facts.faults}
    for timeline in timelines:
        for downtime in _TimelineDowntimes(facts, timeline):
            by_fault[downtime.fault.id].append(downtime)
    return by_fault


def delivery_downtimes(facts: Facts) -> dict[str, list[FaultDowntime]]:
    """Return `fault_downtimes` for the consumers.

    Where reads show outages, a queue's waiting messages count only if they waited clearly longer. Reads miss a queue
    that delivers nothing while others do, and one that wrongly answers that it has no new message.
    """
    availability = availability_of(facts)
    by_fault = fault_downtimes(facts, availability.waits)
    if availability.reads is not None:
        for fault, (of_reads,) in fault_downtimes(facts, [availability.reads]).items():
            least_s = of_reads.upper + NOTABLE_NS / 1e9
            by_fault[fault] = [
                of_reads,
                *(one for one in by_fault[fault] if one.timeline.place and one.lower > least_s),
            ]
    return by_fault


def worst_downtime(downtimes: Sequence[FaultDowntime]) -> FaultDowntime | None:
    """Return the worst case of one fault's downtimes in the single queues and in the whole cluster, or None.

    Each bound is the highest one, and the upper one is at least the longest time without any success. Groups do not
    count: either their queues do, or producers may use another group.
    """
    of_cluster = [one for one in downtimes if not one.timeline.place]
    rows = [*(one for one in downtimes if one.timeline.queue_name), *of_cluster]
    rows = (
        [one for one in rows if one.outage]
        or [one for one in rows if one.began_before]
        or [one for one in rows if one.state != RecoveryState.NO_DATA]
        or rows
    )
    if not rows:
        return None
    worst = max(rows, key=lambda one: (one.upper, one.lower))
    return replace(
        worst,
        outage=max([worst, *rows], key=lambda one: one.lower).outage,
        possible=max([worst.possible, *(one.gap for one in of_cluster)], key=worst.timeline.idle.non_idle_seconds),
        unobserved_s=max(one.unobserved_s for one in rows),
    )


class _TimelineDowntimes:
    """Measures one fault after the other in a timeline."""

    def __init__(self, facts: Facts, timeline: Timeline) -> None:
        availability = availability_of(facts)
        self._facts = facts
        self._timeline = timeline
        self._idle = timeline.idle
        self._last_send = availability.last_send
        group = availability.by_group.get(timeline.group)
        self._in_service = in_service(facts, group) if group else (0, int(NEVER))
        self._outages = availability.by_timeline[timeline]
        self._certain = np.array([outage.certain for outage in self._outages], dtype=np.int64).reshape(-1, 2)
        self._met: defaultdict[str, list[Outage]] = defaultdict(list)
        for outage in self._outages:
            for fault in filter(None, (outage.fault, *outage.other_faults)):
                self._met[fault.id].append(outage)
        faults = disruptions(facts.faults)
        self._injections = [*(fault.inject_begin for fault in faults), int(NEVER)]
        self._events = sorted([*self._injections, *(fault.heal_begin for fault in faults)])
        answers = (REFUSED, WEAKER, UNANSWERED)
        self._failure_times = [np.sort(timeline.end[timeline.failed & (timeline.answer == one)]) for one in answers]

    def __iter__(self) -> Iterator[FaultDowntime]:
        """Yield the downtimes. A gap alone says nothing in a sparse timeline, or while a group is not in service."""
        added, removed = self._in_service
        for fault in self._facts.faults:
            downtime = self._measure(fault)
            is_in_service = added <= downtime.possible[0] and downtime.possible[1] <= removed
            if downtime.outage or downtime.began_before or (is_in_service and not self._timeline.is_sparse):
                yield replace(downtime, unobserved_s=self._unobserved_s(downtime))

    def _measure(self, fault: RecordedFault) -> FaultDowntime:
        timeline, begin = self._timeline, fault.inject_begin
        next_injection = self._injections[bisect_right(self._injections, begin)]
        refused, weaker, unanswered = (
            int(np.diff(np.searchsorted(times, [begin, next_injection], side="right"))[0])
            for times in self._failure_times
        )
        older = [outage for outage in self._met[fault.id] if self._hides(outage, fault)]
        counted = [outage for outage in self._met[fault.id] if outage not in older]
        gap = self._longest_gap(fault, begin, counted)
        unmeasured = FaultDowntime(
            fault, timeline, RecoveryState.NO_DATA, (begin, int(NEVER)), gap, (refused, weaker, unanswered)
        )
        if not has_taken_effect(fault) or (
            fault.injected is Proof.FALSE and all(o.fault is not fault for o in counted)
        ):
            return replace(unmeasured, possible=gap, gap=(begin, begin))
        if counted:
            return self._with_outages(unmeasured, counted, next_injection)
        if older:
            return replace(unmeasured, possible=(begin, older[-1].possible[1]), gap=(begin, begin), began_before=True)
        if timeline.asked[-1] < begin or self._idle.fills(fault.inject_end, fault.inject_end + 2 * MIN_OUTAGE_NS):
            return unmeasured
        # Before some faults, the lab itself blocks replication or fsync.
        since = begin if fault.risk_window else gap_around(timeline.given, begin, (begin, begin))[0]
        return replace(unmeasured, state=RecoveryState.NONE_VISIBLE, possible=self._longest_gap(fault, since, ()))

    def _hides(self, outage: Outage, fault: RecordedFault) -> bool:
        """Tell whether an older outage leaves a fault without a figure. A fault repeats the figure of an earlier one
        whose sends it finds down, and so does a promotion for deliveries."""
        if outage.fault is None or outage.fault is fault:
            return outage.fault is None
        is_repeated = self._timeline.direction is Direction.SEND or fault.has_only(Effect.PROMOTES)
        return not is_repeated and began_before(outage, fault, self._facts.history.meta)

    def _longest_gap(self, fault: RecordedFault, since: int, counted: Sequence[Outage]) -> Span:
        """Return the longest time without a success that began during a fault, apart from the outages that do not count
        for it. Reads may get nothing without failing, so for them the search goes on to the next injection or
        healing."""
        timeline, load_end = self._timeline, self._facts.span.load_end
        ended_at = max(since, min(fault_end(fault), load_end))
        _, until = gap_around(timeline.given, ended_at, (0, self._last_send))
        if timeline.requests is Requests.READS:
            ended_at = min(self._events[bisect_right(self._events, fault_end(fault))], load_end + 1)
            until = max(until, min(ended_at, gap_around(timeline.given, ended_at, (0, self._last_send))[1]))
        overlapping = np.flatnonzero((self._certain[:, 0] < until) & (self._certain[:, 1] > since)).tolist()
        others = merge_spans(self._outages[row].certain for row in overlapping if self._outages[row] not in counted)
        gaps = (timeline.longest_gap(part) for part in subtract_spans(others, since, until) if part[0] <= ended_at)
        return max(gaps, key=self._idle.non_idle_seconds, default=(since, since))

    def _with_outages(self, downtime: FaultDowntime, outages: Sequence[Outage], next_injection: int) -> FaultDowntime:
        """Return a downtime with the bounds of these outages, and the state of the one that may be the longest."""
        seconds = self._idle.non_idle_seconds
        longest = max(outages, key=lambda outage: seconds(outage.possible))
        begin, end = longest.possible
        return replace(
            downtime,
            state=self._state(longest, downtime.fault),
            outage=max(outages, key=lambda outage: seconds(outage.certain)),
            # A gap in one queue may be chance, since clients choose the queues.
            possible=longest.possible if self._timeline.place else max(longest.possible, downtime.gap, key=seconds),
            has_later_faults=begin < next_injection < end,
            cut_short=end < int(NEVER) and self._idle.non_idle_ns(end, self._facts.span.load_end) < STABLE_SERVICE_NS,
        )

    def _state(self, outage: Outage, fault: RecordedFault) -> str:
        """Tell whether the service never came back, came back only after the healing, or recovered by itself."""
        (begin, end), latest = outage.certain, outage.possible[1]
        if latest == NEVER:
            return RecoveryState.NEVER_BACK
        may_be_back_unseen = self._timeline.is_sparse or self._idle.idle_ns(end, latest)
        has_lasted = fault.heal_seen and begin < fault.heal_begin < (end if may_be_back_unseen else latest)
        return RecoveryState.AFTER_HEAL if has_lasted else RecoveryState.RECOVERED

    def _unobserved_s(self, downtime: FaultDowntime) -> float:
        """Return for how many seconds the load was idle while the service may have been down after a fault."""
        fault = downtime.fault
        until = min(fault_end(fault), self._facts.span.load_end)
        if downtime.outage:
            until = downtime.possible[1]
        elif downtime.state == RecoveryState.NO_DATA:  # an outage may have lasted unseen until the load ran again
            until = self._idle.next_load(max(until, fault.inject_end + MIN_OUTAGE_NS))
        idle_ns = self._idle.idle_ns(fault.inject_begin, until)
        return round(idle_ns / 1e9, 3) if idle_ns >= MIN_OUTAGE_NS else 0.0
