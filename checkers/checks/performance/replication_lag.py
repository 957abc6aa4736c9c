"""How long after its leader did each replica have what was written? A part of C22.

Clients ask only the leader, so a slow replica would go unseen. The lab's status questions show where the leader's log
ended at certain instants; in between it is taken to grow evenly.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

import numpy as np

from checkers.checks.performance.response_times import LAB, ResponseTimes
from checkers.facts.facts import Facts
from checkers.facts.observations import as_integer
from checkers.history.columns import Int, Mask

KIND: Final = "copies of what its leader wrote"
LEAST_MS: Final = 20.0
"""Smaller differences do not count, since the end of a log is not known between two questions."""
SHARES: Final = ((0.5, "medians"), (0.75, "the slowest quarters"))
"""The quantiles by which replicas are compared. A question that comes when nothing was written lately finds even a
slow replica up to date, so the slowest quarters are compared, too."""


@dataclass(slots=True)
class _GroupLogs:
    """The nodes that led a group, and the pairs (time, end of its log) that each of its nodes reported."""

    leaders: set[str] = field(default_factory=set)
    ends: dict[str, list[tuple[int, int]]] = field(default_factory=dict)


def replication_lags(facts: Facts, calm: Mask) -> list[ResponseTimes]:
    """Return how long each replica lagged behind its leader, at the events outside of faults that `calm` marks. Only
    groups count that had exactly one leader, whose log grew."""
    lags = []
    for group in _reported_logs(facts, calm):
        if len(group.leaders) != 1:
            continue
        (leader,) = group.leaders
        leader_times, leader_ends = _growth_points(group.ends[leader])
        for node, reports in group.ends.items():
            if node != leader and len(leader_ends) >= 2:
                lags.append(_replica_lag(node, reports, leader_times, leader_ends))
    return lags


def _reported_logs(facts: Facts, is_undisturbed: Mask) -> list[_GroupLogs]:
    """Collect each group's leaders and log ends from the status answers under load and outside of faults. The time of
    a status is the middle between its question and its answer."""
    groups: dict[str, _GroupLogs] = {}
    for event in facts.history.lab("status"):
        status: Mapping[str, Any] = event.value if isinstance(event.value, Mapping) else {}
        node = str(status.get("node"))
        role = str(status.get("role", "")).lower()
        log_end = as_integer(status.get("end", status.get("max")))
        requested_at = as_integer(status.get("t_asked"))
        if (
            log_end is None
            or requested_at is None
            or not is_undisturbed[event.index]
            or event.time > facts.span.load_end
        ):
            continue
        group = groups.setdefault(str(status.get("group")), _GroupLogs())
        group.ends.setdefault(node, []).append(((requested_at + event.time) // 2, log_end))
        if role == "leader" or role.endswith("master"):
            group.leaders.add(node)
    return list(groups.values())


def _replica_lag(node: str, reports: list[tuple[int, int]], leader_times: Int, leader_ends: Int) -> ResponseTimes:
    """Return a replica's lag at each of its `reports` (time, end of its log) as a response time: from when the leader's
    log had that end, by interpolation, until the report."""
    times, ends = np.array(reports, dtype=np.int64).T
    is_in_range = (ends > leader_ends[0]) & (ends < leader_ends[-1])
    written_at = np.interp(ends[is_in_range], leader_ends, leader_times).astype(np.int64)
    seen_at = np.maximum(times[is_in_range], written_at)
    hosts = np.full(len(written_at), LAB)
    return ResponseTimes(
        node,
        KIND,
        written_at,
        seen_at,
        hosts,
        min_difference_ms=LEAST_MS,
        min_clear_difference_ms=LEAST_MS,
        shares=SHARES,
    )


def _growth_points(reports: list[tuple[int, int]]) -> tuple[np.ndarray[Any, Any], np.ndarray[Any, Any]]:
    """From pairs (time, end of a log), return the times and the ends of the first and of each new maximum."""
    times, log_ends = np.array(sorted(reports), dtype=np.int64).T
    is_new_maximum = np.concatenate([[True], log_ends[1:] > np.maximum.accumulate(log_ends)[:-1]])
    return times[is_new_maximum], log_ends[is_new_maximum]
