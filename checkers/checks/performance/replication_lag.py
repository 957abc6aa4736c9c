"""Measures how far each follower lagged behind its leader over time, for the check nodes-stay-steady.

Clients ask only the leader, so a slow replica would go unseen. The lab's status polls show where the leader's log ended
at certain instants; in between it is taken to grow evenly.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

import numpy as np

from checkers.checks.performance.response_times import ResponseTimes
from checkers.facts.facts import Facts
from checkers.facts.observations import as_integer
from checkers.facts.service.node_samples import LAB
from checkers.history.columns import Int, Mask

REPLICATION_LAG_LABEL: Final = "copies of what its leader wrote"
MIN_LAG_DIFFERENCE_MS: Final = 20.0
"""Smaller differences do not count, since the end of a log is not known between two questions."""
COMPARED_QUANTILES: Final = ((0.5, "medians"), (0.75, "the slowest quarters"))
"""The quantiles by which replicas are compared. A question that comes when nothing was written lately finds even a
slow replica up to date, so the slowest quarters are compared, too."""


@dataclass(slots=True)
class _GroupLogs:
    """The nodes that led a group, and the pairs (time, end of its log) that each of its nodes reported."""

    leaders: set[str] = field(default_factory=set)
    ends: dict[str, list[tuple[int, int]]] = field(default_factory=dict)


def replication_lags(facts: Facts, calm: Mask) -> list[ResponseTimes]:
    """Return for each follower a time series of how far it lagged behind its leader.

    `calm` marks the events outside of faults, and only those are used. A replica group is skipped unless it had exactly
    one leader, and that leader's log grew.
    """
    lags = []
    for group in _reported_logs(facts, calm):
        if len(group.leaders) != 1:
            continue
        (leader,) = group.leaders
        leader_times, leader_ends = _growth_points(group.ends[leader])
        for node, reports in group.ends.items():  # reports: (time, log end offset)
            if node != leader and len(leader_ends) >= 2:
                lags.append(_replica_lag(node, reports, leader_times, leader_ends))
    return lags


def _reported_logs(facts: Facts, is_undisturbed: Mask) -> list[_GroupLogs]:
    """Collect each group's leaders and log ends from the status answers under load and outside of faults."""
    groups: dict[str, _GroupLogs] = {}
    for report in _log_reports(facts, is_undisturbed):
        group = groups.setdefault(report.group, _GroupLogs())
        group.ends.setdefault(report.node, []).append((report.time, report.log_end))
        if report.is_leader:
            group.leaders.add(report.node)
    return list(groups.values())


class _LogReport(NamedTuple):
    """Where a node's log ended at a time."""

    group: str
    node: str
    is_leader: bool
    time: int
    log_end: int


def _log_reports(facts: Facts, is_undisturbed: Mask) -> Iterator[_LogReport]:
    """Yield the log ends in the status events under load and outside of faults."""
    for event in facts.history.lab("status"):
        report = _parse_log_report(event.value, answered_at=event.time) if isinstance(event.value, Mapping) else None
        if report is not None and is_undisturbed[event.index] and event.time <= facts.span.load_end:
            yield report


def _parse_log_report(status: Mapping[str, Any], answered_at: int) -> _LogReport | None:
    """Return the log end in a status, dated midway between its request and its answer; None if either is missing."""
    log_end = as_integer(status.get("end", status.get("max")))  # systems differ in the name
    asked_at = as_integer(status.get("t_asked"))
    if log_end is None or asked_at is None:
        return None
    role = str(status.get("role", "")).lower()
    is_leader = role == "leader" or role.endswith("master")  # such as RocketMQ's SYNC_MASTER
    return _LogReport(
        str(status.get("group")), str(status.get("node")), is_leader, (asked_at + answered_at) // 2, log_end
    )


def _replica_lag(node: str, reports: list[tuple[int, int]], leader_times: Int, leader_ends: Int) -> ResponseTimes:
    """Return a follower's lag at each of its `reports` (time, log end offset).

    If the leader reached offset 100 at 5 s and the follower reports 100 at 7 s, the lag is 2 s. The leader's time is
    interpolated between its own reports (`leader_times`, `leader_ends`).
    """
    times, ends = np.array(reports, dtype=np.int64).T
    can_interpolate = (ends > leader_ends[0]) & (ends < leader_ends[-1])
    written_at = np.interp(ends[can_interpolate], leader_ends, leader_times).astype(np.int64)
    return _as_response_times(node, written_at, copied_at=np.maximum(times[can_interpolate], written_at))


def _as_response_times(replica: str, written_at: Int, copied_at: Int) -> ResponseTimes:
    """Treat the leader's writes as requests and a replica's copies as answers, so that lags compare like latencies."""
    return ResponseTimes(
        node=replica,
        kind=REPLICATION_LAG_LABEL,
        asked_at=written_at,
        answered_at=copied_at,
        host=np.full(len(written_at), LAB),  # measured by the lab, and not by a client
        min_difference_ms=MIN_LAG_DIFFERENCE_MS,
        min_clear_difference_ms=MIN_LAG_DIFFERENCE_MS,
        shares=COMPARED_QUANTILES,
    )


def _growth_points(reports: list[tuple[int, int]]) -> tuple[np.ndarray[Any, Any], np.ndarray[Any, Any]]:
    """Keep the reports (time, log end offset) at which a log was longer than ever before. Return (times, offsets)."""
    times, log_ends = np.array(sorted(reports), dtype=np.int64).T
    is_new_maximum = np.concatenate([[True], log_ends[1:] > np.maximum.accumulate(log_ends)[:-1]])
    return times[is_new_maximum], log_ends[is_new_maximum]
