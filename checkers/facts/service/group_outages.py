"""Tells a group that is down from a cluster that is down, where groups have no node in common.

Producers that retry at another group notice nothing of the first kind, while ordered sends to that group stop.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

import msgspec
import numpy as np

from checkers.declarations.drain_rules import DrainRule
from checkers.facts.facts import Facts
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.service.outages import FaultPeriod, ScopeOperations
from checkers.facts.service.serving_conditions import Span
from checkers.history.columns import DRAIN, FAIL, OK

MIN_SILENCE_NS: Final = 3_000_000_000
MIN_ACKS_PER_OTHER_GROUP: Final = 20
"""A group is down if it is silent for `MIN_SILENCE_NS`, and each other group on average acknowledges so many sends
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
    """Return the outages of single broker groups during which producers switched to other groups.

    That is assumed if a group was down for over twice as long as the producers. `rto` is the verdict's record of one
    fault, and its field "rto" is the producers' downtime.
    """
    outages = msgspec.convert(rto.get("groups_down", ()), list[GroupOutage])
    if not outages:
        return []
    producer_downtime_s = rto["rto"][0]  # the lower of two bounds
    return [outage for outage in outages if outage.seconds > 2 * producer_downtime_s]


def group_outages(
    all_sends: ScopeOperations,
    by_group: Mapping[str, ScopeOperations],
    in_service: Mapping[str, Span],
    fault: RecordedFault,
    period: FaultPeriod,
    last_send: int,
) -> list[GroupOutage]:
    """Return the outages of single replica groups during a fault, while other groups went on acknowledging sends.

    `by_group` has the sends to each group, and `in_service` the span from its addition to its removal. `last_send` is
    when the load's last send ended. A group's longest silence in the fault's `period` is an outage if it is too long
    for chance.
    """
    return [
        _group_outage(all_sends, group, fault, begin, end)
        for group, (begin, end) in _longest_silences(by_group, in_service, period, last_send)
        if _is_too_long_for_chance(all_sends, begin, end, group_count=len(by_group))
        and _has_cluster_served(all_sends, begin, end, period, last_send)
    ]


def _longest_silences(
    sends_by_group: Mapping[str, ScopeOperations], in_service: Mapping[str, Span], period: FaultPeriod, last_send: int
) -> Iterator[tuple[str, Span]]:
    """Yield each group that was in service during a fault's `period`, with its longest span without an
    acknowledgement."""
    for group, sends in sends_by_group.items():
        added_at, removed_at = in_service[group]
        if added_at <= period.end and period.begin < removed_at:
            since = max(period.begin, added_at)
            until = min(period.end, removed_at)
            yield group, sends.longest_gap(since, until, last_send=min(last_send, removed_at))


def _is_too_long_for_chance(all_sends: ScopeOperations, begin: int, end: int, group_count: int) -> bool:
    """Tell whether one broker group's silence from `begin` to `end` is long enough to be an outage.

    The other groups must have acknowledged many sends meanwhile. A few sends may all have missed this group by chance.
    """
    other_group_count = max(1, group_count - 1)
    is_long = all_sends.idle.non_idle_ns(begin, end) >= MIN_SILENCE_NS
    return is_long and _acknowledged_between(all_sends, begin, end) >= MIN_ACKS_PER_OTHER_GROUP * other_group_count


def _acknowledged_between(sends: ScopeOperations, begin: int, end: int) -> int:
    """Count the sends that were acknowledged after `begin` and before `end`."""
    sorted_times = sends.done
    return int(np.searchsorted(sorted_times, end) - np.searchsorted(sorted_times, begin, side="right"))


def _group_outage(all_sends: ScopeOperations, group: str, fault: RecordedFault, begin: int, end: int) -> GroupOutage:
    """Return the record of a group that acknowledged nothing from `begin` to `end`. Idle time does not count."""
    includes_healing = fault.heal_seen and begin < fault.heal_begin < end
    was_idle_at_healing = all_sends.idle.covers(fault.heal_begin)  # then the group may have recovered unnoticed
    return GroupOutage(
        group=group,
        seconds=round(all_sends.idle.non_idle_ns(begin, end) / 1e9, 3),
        acknowledged_by_others=_acknowledged_between(all_sends, begin, end),
        until_healed=includes_healing and not was_idle_at_healing,
        since_s=round(begin / 1e9, 3),
    )


def _has_cluster_served(all_sends: ScopeOperations, begin: int, end: int, period: FaultPeriod, last_send: int) -> bool:
    """Tell whether the cluster went on acknowledging sends while one group was silent from `begin` to `end`.

    The cluster's longest silence must be short compared with the group's. The producers' planned pauses (`idle`) count
    in neither. `last_send` is when the load's last send ended.
    """
    idle = all_sends.idle
    until = min(end, _comparison_end(all_sends, begin, period))  # usually no further than the fault's `period`
    cluster_silence = all_sends.longest_gap(begin, until, last_send, is_cut=True)  # cut off at `until`
    return idle.non_idle_ns(*cluster_silence) < CLUSTER_SHARE * idle.non_idle_ns(begin, until)


def _comparison_end(sends: ScopeOperations, begin: int, period: FaultPeriod) -> int:
    """Return the end of a fault's period, extended if needed to include `MIN_SILENCE_NS` of load from `begin` on."""
    return max(period.end, sends.idle.after_load(begin, loaded_ns=MIN_SILENCE_NS))


# --- Finds the groups that refused to serve until a run ended, for which more time is not known to help.


LASTING_NS: Final = 5_000_000_000
"""For a shorter time, a ready group may refuse requests only because its clients still have an old route."""


def groups_without_service(facts: Facts) -> list[str]:
    """Return the groups that were healed and ready, and yet kept refusing the end markers of the drain."""
    queues = (queue for queue in facts.drain.doubts if DrainRule.END_MARKER in facts.drain.broken_rules(queue))
    return list(dict.fromkeys(facts.group_of(queue) for queue in queues if lasting_refusal(facts, queue)))


def lasting_refusal(facts: Facts, queue: int) -> str:
    """Return the error with which a healed and ready group kept refusing a queue's end marker, or else its final read.

    It is empty if the attempts timed out, made progress, or were given little time.
    """
    history = facts.history
    broken = facts.drain.broken_rules(queue)
    if DrainRule.HEALED in broken or DrainRule.READY in broken:
        return ""
    sends, reads = history.sends, history.reads
    if DrainRule.END_MARKER in broken:
        rows = np.flatnonzero((sends.sentinel == 1) & ((sends.queue == queue) | (sends.queue < 0)))
        types, invoked = sends.type[rows], sends.invoked[rows]
        errors = [history.errors[number] for number in sends.error[rows][types == FAIL].tolist() if number >= 0]
    else:
        rows = np.flatnonzero((reads.kind == DRAIN) & (reads.queue == queue))
        types, invoked, errors = reads.type[rows], reads.invoked[rows], []
    refused_at = history.events.time[invoked[types == FAIL]]
    if (types == OK).any() or 2 * len(refused_at) <= len(rows) or np.ptp(refused_at) < LASTING_NS:
        return ""
    return errors[-1] if errors else "an error"
