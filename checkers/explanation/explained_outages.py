"""Decides for each single outage of a run whether a known defect explains it."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import NamedTuple

from checkers.check_names import CheckCode
from checkers.checks.service.progress_with_quorum import NEVER_RECOVERED, PROVEN_STALLS
from checkers.facts.facts import Facts
from checkers.node_logs.traces import STALLED, UNREACHABLE, LossTrace, Matches
from checkers.verdict import Anomaly, Record, Severity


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
        self._event_times = facts.history.events.time
        self._spans = [span for trace, defects in matches if defects and (span := _outage_of(trace))]
        self._topic_gone_since = {
            trace.group: trace.last_served
            for trace, defects in matches
            if trace.outcome == UNREACHABLE and any(defect.removes_topic for defect in defects)
        }
        self._unmatched = [trace for trace, defects in matches if not defects]

    def explain(self, record: Record) -> bool:
        """Return whether each outage that fails a check of progress, downtime or latency lies in such a time."""
        if record.checker == CheckCode.PROGRESS_WITH_QUORUM:
            outages = list(_stalls_and_hangs(record))
        else:  # a bound may be exceeded because of any stall
            outages = [*_long_downtimes(record), *self._unmatched_outages()]
        return bool(self._spans) and all(any(map(outage.overlaps, self._spans)) for outage in outages)

    def explain_missing_route(self, violation: Anomaly) -> bool:
        """Return whether a violation is about the route of a topic that a defect had removed by then."""
        if violation.type != "missing-topic" or not violation.ops:
            return False
        return bool(self._event_times[max(violation.ops)] >= self._topic_gone_since.get(violation.scope, math.inf))

    def _unmatched_outages(self) -> Iterator[_Span]:
        for trace in self._unmatched:
            if trace.outcome == STALLED:
                yield _middle(trace.group, trace.first_sent, trace.last_ack)
            elif trace.outcome == UNREACHABLE:
                yield _Span(trace.group, math.inf, math.inf)


def _outage_of(trace: LossTrace) -> _Span | None:
    """Return the outage that follows from a recognized trace; None if it shows none."""
    if trace.outcome == STALLED:
        return _Span(trace.group, trace.first_sent, trace.last_ack)
    if trace.outcome == UNREACHABLE:
        return _Span(trace.group, min(trace.first_sent, trace.last_served), math.inf)
    if trace.crash is not None or trace.is_topic_gone:
        return _Span("", trace.first_sent, math.inf)
    return None


def _middle(group: str, begin: int, end: int) -> _Span:
    """Return the middle of a stall. Consumers stall a little later than producers, so its edges need no explanation."""
    return _Span(group, (begin + end) / 2, (begin + end) / 2)


def _stalls_and_hangs(record: Record) -> Iterator[_Span]:
    for group, begin, end in record.details.get(PROVEN_STALLS, ()):
        yield _middle(group, begin, end)
    for anomaly in record.anomalies:
        if anomaly.type == NEVER_RECOVERED and anomaly.severity is Severity.VIOLATION:
            yield _Span(anomaly.scope, math.inf, math.inf)


def _long_downtimes(record: Record) -> Iterator[_Span]:
    """Yield each downtime that exceeds its bound."""
    exceeded = {(one.fault, one.scope) for one in record.anomalies if one.severity is Severity.VIOLATION}
    for recovery in record.details.get("recoveries", ()):
        if (recovery["fault"], recovery["scope"]) in exceeded:
            begin_s, end_s = recovery["possible"]
            yield _Span("", (begin_s or 0) * 1e9, math.inf if end_s is None else end_s * 1e9)
