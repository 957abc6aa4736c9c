"""Finds the acknowledged messages that only one node can hold, for the HTML report's picture of the cluster.

A message counts if it was sent and acknowledged while every other replica had no process, was cut off from the node, or
called itself the leader. A replica that lags or is paused may have the message, at least in a buffer of its kernel, so
the count is a lower bound.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.cluster_state.from_history import ClusterHistory
from checkers.cluster_state.state import ClusterState, Condition
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import TAKES_COPIES
from checkers.facts.send_answers import sends_to
from checkers.history.columns import NEVER, Mask, mask_of

CUTTING_NS: Final = 1_000_000_000
"""For how long a cut may already work before the lab has proven it."""

type _State = tuple[int, ClusterState, dict[str, list[str]]]
"""When a state began, the state, and its leaders by group."""


@dataclass(frozen=True, slots=True)
class SoleCopies:
    """Messages that no other replica can have copied from `node` before `until`. `acknowledged` has the sorted times of
    their acknowledgements."""

    node: str
    acknowledged: Sequence[int]
    until: int


def sole_copies(facts: Facts, cluster: ClusterHistory) -> list[SoleCopies]:
    """Return the series of acknowledged messages that only one node can hold, since no other replica could copy them.

    A group of one node has none, since nobody expects a second copy there.
    """
    history = facts.history
    sends = history.sends
    time = history.events.time
    states = [(begin, state := cluster.at(begin), state.leaders()) for begin in cluster.change_times()]
    found = []
    for group, replicas in cluster.groups.items():
        if len(replicas) <= 1:
            continue
        for node in replicas:
            others = [other for other in replicas if other != node]
            for begin, end, are_others_down in _spans_without_copying(states, group, node, others):
                rows = facts.is_acknowledged_by_send & sends_to(facts, group) & (time[sends.invoked] >= begin)
                rows &= time[sends.returned] < end
                if not are_others_down:
                    rows &= _sends_answered_by(facts, node)
                if end == NEVER and states[-1][1].nodes[node].condition is Condition.DESTROYED:
                    # The kernel of a killed node goes on sending, so these have reached another one after a cut.
                    rows &= ~facts.logs.in_final_read_by_value[sends.value]
                if rows.any():
                    rows |= _lost_just_before(facts, group, node, begin)
                    found.append(SoleCopies(node, np.sort(time[sends.returned[rows]]).tolist(), end))
    return found


def _lost_just_before(facts: Facts, group: str, node: str, begin: int) -> Mask:
    """Mark the messages that the node acknowledged while the cut at `begin` was being made, and that are lost although
    no other replica lost any data. Their loss shows that they had not been copied yet."""
    history = facts.history
    is_lost = mask_of(
        np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends]), len(history.sends)
    )
    others = set(history.meta.groups[group].nodes) - {node}
    if any(fault.has(*TAKES_COPIES) and fault.touches(others) for fault in facts.faults):
        return np.zeros(len(is_lost), dtype=bool)
    sent = history.events.time[history.sends.invoked]
    is_recent: Mask = (begin - CUTTING_NS <= sent) & (sent < begin)
    return is_lost & is_recent & sends_to(facts, group) & _sends_answered_by(facts, node)


def _sends_answered_by(facts: Facts, node: str) -> Mask:
    """Return a mask of the sends that this node has answered."""
    history = facts.history
    numbers = [number for number, name in enumerate(history.nodes) if history.meta.node_at(name) == node]
    return np.isin(history.sends.node, numbers)


def _spans_without_copying(
    states: Sequence[_State], group: str, node: str, others: Sequence[str]
) -> Iterator[tuple[int, int, bool]]:
    """Yield the spans in which no other replica could copy from a node: begin, end, and whether the others were down
    throughout.

    A span begins while the node runs, and goes on while it is down. It ends with a new start, since the node may have
    lost the messages.
    """
    begin = None
    are_others_down = True
    was_ended = False
    for time, state, leaders in states:
        is_down = state.nodes[node].condition.is_down
        running = [other for other in others if not state.nodes[other].condition.is_down]
        receiving = [other for other in others if not _has_ended(state, other)]
        is_alone = all((node, other) in state.links.cuts or other in leaders.get(group, ()) for other in receiving)
        if begin is not None and not _has_ended(state, node) and (was_ended or not is_alone):
            yield begin, time, are_others_down
            begin = None
        if begin is None and is_alone and not is_down:
            begin = time
            are_others_down = True
        was_ended = _has_ended(state, node)
        are_others_down = are_others_down and not running
    if begin is not None:
        yield begin, int(NEVER), are_others_down


def _has_ended(state: ClusterState, node: str) -> bool:
    """Tell whether a node has no process. The connections of a paused one go on sending and receiving."""
    condition = state.nodes[node].condition
    return condition.is_down and condition is not Condition.PAUSED
