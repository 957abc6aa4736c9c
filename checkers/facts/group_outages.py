"""Tells a group that is down from a cluster that is down, where groups have no node in common.

Producers that retry at another group notice nothing of the first kind, while ordered sends to that group stop.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec
import numpy as np

from checkers.facts.fault_windows import Window
from checkers.facts.outages import FaultPeriod, ScopeOperations
from checkers.facts.serving_conditions import Span

SHORTEST_NS: Final = 3_000_000_000
SENDS_PER_GROUP: Final = 20
"""A group is down if it is silent for `SHORTEST_NS`, and each other group on average acknowledges so many sends
meanwhile. A shorter silence may be due to the producers' choice of queues."""
CLUSTER_SHARE: Final = 0.5
"""If no group at all acknowledges for this share of that time, the cluster was down."""


class GroupOutage(msgspec.Struct, frozen=True):
    """The longest time during a fault in which one group acknowledged nothing, while others did."""

    group: str
    seconds: float
    acknowledged_by_others: int
    until_healed: bool
    since_s: float = 0.0  # from the beginning of the run; 0 in older verdicts


def avoided_group_outages(rto: Mapping[str, Any]) -> list[GroupOutage]:
    """Return the outages of single broker groups that producers avoided by sending to other groups.

    `rto` is the verdict's record of one fault's downtime. Such an outage is over twice as long as that downtime's lower
    bound.
    """
    outages = msgspec.convert(rto.get("groups_down", ()), list[GroupOutage])
    return [outage for outage in outages if outage.seconds > 2 * rto["rto"][0]]


def group_outages(
    all_sends: ScopeOperations,
    by_group: Mapping[str, ScopeOperations],
    in_service: Mapping[str, Span],
    fault: Window,
    period: FaultPeriod,
    last_send: int,
) -> list[GroupOutage]:
    """Return the groups that were down during a fault while the cluster was not. `by_group` has the sends to each
    group, `in_service` the time in which it owed service, and `last_send` is when the load's last send ended."""
    found = []
    idle = all_sends.idle
    other_group_count = max(1, len(by_group) - 1)
    for group, sends in by_group.items():
        added_at, removed_at = in_service[group]
        if period.end < added_at or removed_at <= period.begin:
            continue
        search_from = max(period.begin, added_at)
        search_until = min(period.end, removed_at)
        begin, end = sends.longest_gap(search_from, search_until, min(last_send, removed_at))
        is_long = idle.non_idle_ns(begin, end) >= SHORTEST_NS
        were_others_busy = _acknowledged_between(all_sends, begin, end) >= SENDS_PER_GROUP * other_group_count
        if is_long and were_others_busy and _has_cluster_served(all_sends, begin, end, period, last_send):
            found.append(_outage(all_sends, group, fault, begin, end))
    return found


def _acknowledged_between(sends: ScopeOperations, begin: int, end: int) -> int:
    """Count the sends that were acknowledged after `begin` and before `end`."""
    sorted_times = sends.done
    return int(np.searchsorted(sorted_times, end) - np.searchsorted(sorted_times, begin, side="right"))


def _outage(all_sends: ScopeOperations, group: str, fault: Window, begin: int, end: int) -> GroupOutage:
    """Return the record of a group that acknowledged nothing from `begin` to `end`. Idle time does not count."""
    idle = all_sends.idle
    return GroupOutage(
        group=group,
        seconds=round(idle.non_idle_ns(begin, end) / 1e9, 3),
        acknowledged_by_others=_acknowledged_between(all_sends, begin, end),
        until_healed=fault.heal_seen and begin < fault.heal_begin < end and not idle.covers(fault.heal_begin),
        since_s=round(begin / 1e9, 3),
    )


def _has_cluster_served(all_sends: ScopeOperations, begin: int, end: int, period: FaultPeriod, last_send: int) -> bool:
    """Tell whether the cluster went on acknowledging sends while one group was silent from `begin` to `end`.

    It did if its own longest silence is below `CLUSTER_SHARE` of that time. Only the part up to the end of the fault's
    `period` is compared, but at least `SHORTEST_NS`.
    """
    idle = all_sends.idle
    compared_until = min(end, max(period.end, idle.after_load(begin, SHORTEST_NS)))
    silent_from, silent_until = all_sends.longest_gap(begin, compared_until, last_send, is_cut=True)
    return idle.non_idle_ns(silent_from, silent_until) < CLUSTER_SHARE * idle.non_idle_ns(begin, compared_until)
