"""Chooses the instant of a run that best shows the reason for its verdict, for the HTML report."""

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

import numpy as np

from checkers.cluster_state.from_history import ClusterHistory
from checkers.cluster_state.state import ClusterState
from checkers.facts.facts import Facts
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.results.summary import worst_recovery
from checkers.results.verdict import Severity, Verdict

AFTERMATH_NS: Final = 1_000_000_000
"""For how long the effect of a fault without a healing is looked for."""


def deciding_moment(verdict: Verdict, facts: Facts, cluster: ClusterHistory, drops_ns: Sequence[int] = ()) -> int:
    """Return the instant of a run that best shows the reason for its verdict.

    The first of these that exists is taken: the impossible answer of a counter-example, an instant during the faults
    that caused the loss, the last acknowledgement of a lost message, the first of the stops at which a user's consumer
    dropped keys (`drops_ns`), the first violation, an instant during the fault with the longest outage, and the middle
    of the load.
    """
    calls = verdict.summary.operations
    example = calls.example if calls else ()
    if impossible := next((one for one in example if one.is_impossible), None):
        return round((impossible.end_s or impossible.begin_s) * 1e9)
    history = facts.history
    lost = np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends])
    lost_times: list[int] = np.sort(history.events.time[history.sends.returned[lost]]).tolist()
    causes = sorted(verdict.summary.causes, key=lambda cause: -cause.messages)
    if faults := [step for step in facts.faults if causes and step.id in causes[0].faults]:
        return _worst_instant(cluster, faults, lost_times, facts.span.end)
    if lost_times:
        return lost_times[-1]
    if drops_ns:
        return min(drops_ns)
    anomalies = (anomaly for record in verdict.records for anomaly in record.anomalies)
    violations = [anomaly for anomaly in anomalies if anomaly.severity is Severity.VIOLATION]
    if violation := next((anomaly for anomaly in violations if anomaly.core or anomaly.ops), None):
        return history.time_of(max(violation.core or violation.ops))
    outages = {fault.id: (worst_recovery([fault.rto]) or (0.0, None))[0] for fault in verdict.fault_rows}
    if facts.faults:
        longest = max(facts.faults, key=lambda step: outages.get(step.id, 0.0))
        return _worst_instant(cluster, [longest], lost_times, facts.span.end)
    return (facts.span.load_begin + facts.span.load_end) // 2


def _worst_instant(
    cluster: ClusterHistory, faults: Sequence[RecordedFault], lost_times: Sequence[int], run_end: int
) -> int:
    """Return the instant to show for these faults: one within the period in which the cluster was most disturbed.

    It is the last time in that period at which a lost message was acknowledged (`lost_times`), or else the period's
    middle.
    """
    begin = min(fault.inject_end for fault in faults)
    end = max(fault.heal_begin if fault.heal_seen else fault.inject_end + AFTERMATH_NS for fault in faults)
    end = max(begin, min(end, run_end))
    edges = [begin, *(time for time in cluster.change_times() if begin < time < end), end]
    before = cluster.at(min(fault.inject_begin for fault in faults) - 1)

    def disturbance_and_length(span: tuple[int, int]) -> tuple[tuple[int, int, bool], int]:
        """Return the key that prefers the most disturbed span, and among equal ones the longest."""
        return _disturbance(cluster.at(span[0]), before), span[1] - span[0]

    since, until = max(pairwise(edges), key=disturbance_and_length)
    return max((time for time in lost_times if since <= time < until), default=(since + until) // 2)


def _disturbance(state: ClusterState, before: ClusterState) -> tuple[int, int, bool]:
    """Return a sort key for how much worse a state is than the state `before` the faults.

    Groups with rival leaders count most, then stopped nodes and cut links, then a change of the leader.
    """
    stopped = sum(node.condition.is_down and node != before.nodes[name] for name, node in state.nodes.items())
    earlier_leaders = before.leaders()
    has_new_leader = any(nodes != earlier_leaders.get(group) for group, nodes in state.leaders().items())
    return len(state.rivals()), stopped + bool(state.links.cuts), has_new_leader
