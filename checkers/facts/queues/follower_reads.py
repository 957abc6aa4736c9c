"""Counts the messages that consumers got from followers while their leader was dead."""

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.leaderships import Leadership, leaderships
from checkers.history.columns import NEVER, OK, POLL


def follower_reads(facts: Facts) -> dict[str, int]:
    """Return by fault id how many different messages the other nodes of a group delivered while the fault left it
    without a leader. Faults without such deliveries are left out, and so are groups that elect their leader."""
    meta = facts.history.meta
    kills = [fault for fault in facts.faults if fault.has(Effect.ENDS_PROCESS)]
    counts: dict[str, int] = {}
    if not kills or meta.claims.successor != "by-hand":
        return counts
    for name, group in meta.groups.items():
        leaders = leaderships(facts, name)
        for fault in kills:
            followers = set(group.nodes).difference(fault.targets)
            if count := _delivered_count(facts, followers, fault.inject_end, _leaderless_until(fault, leaders)):
                counts[fault.id] = counts.get(fault.id, 0) + count
    return counts


def _leaderless_until(fault: RecordedFault, leaders: list[Leadership]) -> int:
    """Return the earliest time at which a group may have had a leader again; one before the fault if that hit none."""
    leading = {leader.node for leader in leaders if leader.first < fault.inject_begin < leader.before}
    if leading.isdisjoint(fault.targets):
        return 0
    return min((leader.after for leader in leaders if leader.last > fault.inject_end), default=int(NEVER))


def _delivered_count(facts: Facts, nodes: set[str], begin: int, end: int) -> int:
    history = facts.history
    reads = history.reads
    if end <= begin:
        return 0
    numbers = [number for number, node in enumerate(history.nodes) if history.meta.node_at(node) in nodes]
    is_counted = (reads.kind == POLL) & (reads.type == OK) & np.isin(reads.node, numbers)
    answered_at = history.events.time[reads.returned]
    is_counted &= (begin < answered_at) & (answered_at < end)
    return len(np.unique(history.entries.value[is_counted[history.entries.read]]))
