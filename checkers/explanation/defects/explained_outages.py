"""Decides for each outage of a run whether a known defect of the broker explains it."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import takewhile
from typing import Any, Final, NamedTuple

import numpy as np

from checkers.checks.service.never_recovered import NEVER_RECOVERED
from checkers.checks.service.progress_with_quorum import PROVEN_OUTAGES
from checkers.checks.service.recovery_time import SLOW_DELIVERIES
from checkers.declarations.check_names import CheckCode
from checkers.facts.availability.timeline import Direction
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_groups import has_independent_groups
from checkers.facts.faults.restarts import FAILED_START
from checkers.history.columns import NEVER
from checkers.history.gaps import gap_around
from checkers.node_logs.traces import AFTER_CRASH, REGRESSED, STALLED, UNREACHABLE, LossTrace, Matches
from checkers.results.verdict import Anomaly, Record, Severity

VANISHED_TOPIC: Final = "vanished-topic"
NO_END: Final = int(NEVER)
"""The end of an outage that lasted to the end of the run."""


class _Span(NamedTuple):
    """A time in nanoseconds in which a group did not serve. An empty `group` stands for any."""

    group: str
    begin: float
    end: float

    def overlaps(self, other: _Span) -> bool:
        is_same_group = self.group == other.group or not (self.group and other.group)
        return is_same_group and self.begin <= other.end and other.begin <= self.end


class ExplainedOutages:
    """The times in which known defects kept groups from serving."""

    def __init__(self, facts: Facts, matches: Matches) -> None:
        self._meta = facts.history.meta
        self._event_times = facts.history.events.time
        self._spans: list[_Span] = []
        self._without_topic: list[_Span] = []
        for trace, defects in matches:
            spans = list(_outages_of(facts, trace)) if defects else []
            self._spans += spans
            if trace.is_topic_gone or trace.cause == VANISHED_TOPIC or any(one.removes_topic for one in defects):
                self._without_topic += spans
        # A finding that the user has only named has no lines. An outage outlasts a registration, so none follows.
        proven = (trace for trace, defects in matches if any(defect.lines for defect in defects))
        self._misrouted = [_wrong_route(trace) for trace in proven if trace.outcome == REGRESSED and trace.routes]
        self._unmatched = [trace for trace, defects in matches if not defects]

    def explain(self, record: Record) -> bool:
        """Return whether each outage that fails a check of progress or downtime lies in such a time."""
        if record.checker == CheckCode.PROGRESS_WITH_QUORUM:
            return _all_overlap(_outages_and_hangs(record), self._spans)
        if any(map(self._exceeds_bound_anyway, _downtimes_of_failed_faults(record))):
            return False
        downtimes = list(long_downtimes(record))
        stalls = list(self._unmatched_outages())  # a bound may be exceeded because of any outage
        if downtimes and not stalls:
            return _all_overlap(downtimes, [*self._spans, *self._misrouted])
        return _all_overlap([*downtimes, *stalls], self._spans)

    def last_to_the_end(self, group: str) -> bool:
        """Return whether a defect kept a group from serving until the run ended."""
        return any(map(_Span(group, NO_END, NO_END).overlaps, self._spans))

    def explain_missing_route(self, violation: Anomaly) -> bool:
        """Return whether a violation is about the route of a topic that a defect had removed by then."""
        if violation.type != "missing-topic" or not violation.ops:
            return False
        time = int(self._event_times[max(violation.ops)])
        return any(map(_Span(violation.scope, time, time).overlaps, self._without_topic))

    def _exceeds_bound_anyway(self, downtime: Mapping[str, Any]) -> bool:
        """Tell whether a downtime is too long even without the times in which defects kept its group from serving."""
        operation, _, name = downtime["scope"].partition(" ")
        allowed_s = self._meta.bounds.consumer_rto_s if operation == Direction.DELIVERY else self._meta.bounds.rto_s
        if allowed_s is None:
            return False
        group = split_queue(name).group if "/" in name else name
        begin_s, end_s = downtime["certain"]
        groups = (
            list(self._meta.groups) if downtime["scope"] == Direction.DELIVERY else [group]
        )  # any may have kept them waiting
        covered_ns = min(
            _covered_ns(_Span(one, begin_s * 1e9, end_s * 1e9), [*self._spans, *self._misrouted])
            for one in (groups if has_independent_groups(self._meta) else [""])
        )
        return bool(downtime["rto"][0] - covered_ns / 1e9 > allowed_s)

    def _unmatched_outages(self) -> Iterator[_Span]:
        for trace in self._unmatched:
            if trace.outcome == STALLED:
                yield _middle(trace.group, trace.first_sent, trace.last_ack)
            elif trace.outcome == UNREACHABLE:
                yield _Span(trace.group, NO_END, NO_END)


def outage_around(facts: Facts, group: str, time: int) -> tuple[int, int]:
    """Return when a group's last acknowledged send before a time began, and its first after it (NO_END: none).
    The lab's restart of a cluster that hung ends no outage."""
    facts = facts.before_restart or facts
    queues = [queue for queue in range(len(facts.history.queues)) if group in ("", facts.group_of(queue))]
    is_served = facts.is_acknowledged_by_send & np.isin(facts.send_queue, queues)
    sent_at = facts.history.events.time[facts.history.sends.invoked[is_served]]
    return gap_around(np.sort(sent_at), time)


def down_until(facts: Facts, failed_start: LossTrace) -> int:
    """Return when a node answered again after it had failed to start; NO_END if not before its cluster hung."""
    answers = (facts.before_restart or facts).answers.statuses(failed_start.nodes[0], failed_start.last_ack, NO_END)
    return answers[0].asked_at if answers else NO_END


def _outages_of(facts: Facts, trace: LossTrace) -> Iterator[_Span]:
    """Yield the outages that follow from a recognized trace."""
    if trace.outcome == STALLED:
        yield _Span(trace.group, trace.first_sent, trace.last_ack)
    elif trace.outcome == UNREACHABLE:
        yield _Span(trace.group, min(trace.first_sent, trace.last_served), NO_END)
    elif trace.outcome == AFTER_CRASH or trace.is_topic_gone:
        groups = facts.history.meta.groups
        of_nodes = [name for name, group in groups.items() if not set(trace.nodes).isdisjoint(group.nodes)]
        for group in of_nodes or [""]:  # every group may depend on a name server or a controller
            yield from _outages_after_damage(facts, trace, group)


def _wrong_route(trace: LossTrace) -> _Span:
    """Return the time in which a name server was seen to name the same wrong leader, or none, as in its last answer."""
    last = trace.routes[-1]
    *_, first = takewhile(lambda route: route.leader == last.leader, reversed(trace.routes))
    return _Span(trace.group, first.time, last.time)


def _all_overlap(outages: Iterable[_Span], spans: Sequence[_Span]) -> bool:
    return bool(spans) and all(any(map(outage.overlaps, spans)) for outage in outages)


def _outages_after_damage(facts: Facts, trace: LossTrace, group: str) -> Iterator[_Span]:
    """Yield the outage of a group whose node did not start, or lacked a topic or a consumer group. It ends when that
    node is back and the group has served."""
    damaged_from = trace.last_ack if trace.is_topic_gone else trace.first_sent
    damaged_until = down_until(facts, trace) if trace.cause == FAILED_START else trace.last_ack
    begin, _ = outage_around(facts, group, damaged_from)
    _, end = outage_around(facts, group, damaged_until)
    yield _Span(group, damaged_from if trace.is_topic_gone else begin, end)
    if trace.cause == VANISHED_TOPIC and group and len(facts.history.meta.groups[group].nodes) > 1:
        yield _Span(group, NO_END, NO_END)  # the others serve, but the group is not ready without this replica


def _middle(group: str, begin: int, end: int) -> _Span:
    """Return the middle of an outage. Consumers stall a little later than producers, so its edges need no
    explanation."""
    return _Span(group, (begin + end) / 2, (begin + end) / 2)


def _outages_and_hangs(record: Record) -> Iterator[_Span]:
    for group, begin, end in record.details.get(PROVEN_OUTAGES, ()):
        yield _middle(group, begin, end)
    for anomaly in record.anomalies:
        if anomaly.type == NEVER_RECOVERED and anomaly.severity is Severity.VIOLATION:
            yield _Span(anomaly.scope, NO_END, NO_END)


def _covered_ns(outage: _Span, spans: Iterable[_Span]) -> float:
    """Return how much of an outage lies in some spans of its group."""
    covered_ns, counted_until = 0.0, outage.begin
    for span in sorted(filter(outage.overlaps, spans), key=lambda span: span.begin):
        end = max(counted_until, min(span.end, outage.end))
        covered_ns += end - max(span.begin, counted_until)
        counted_until = end
    return covered_ns


def _downtimes_of_failed_faults(record: Record) -> list[Mapping[str, Any]]:
    """Return the proven downtimes of the faults that exceed a bound, in all scopes. A finding names only the worst."""
    faults = {one.fault for one in record.anomalies if one.severity is Severity.VIOLATION}
    of_queues = record.details.get(SLOW_DELIVERIES, ())
    merged = {(one["fault"], Direction.DELIVERY.value) for one in of_queues}
    others = [one for one in record.details.get("recoveries", ()) if (one["fault"], one["scope"]) not in merged]
    return [one for one in (*others, *of_queues) if one["fault"] in faults and one.get("certain")]


def long_downtimes(record: Record) -> Iterator[_Span]:
    """Yield each downtime that exceeds its bound."""
    exceeded = {(one.fault, one.scope) for one in record.anomalies if one.severity is Severity.VIOLATION}
    for recovery in record.details.get("recoveries", ()):
        if (recovery["fault"], recovery["scope"]) in exceeded:
            begin_s, end_s = recovery["possible"]
            yield _Span("", (begin_s or 0) * 1e9, NO_END if end_s is None else end_s * 1e9)
