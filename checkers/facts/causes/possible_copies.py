"""Computes how many replicas can have received a message in a time span, given the nodes and links that were down.

The count is an upper bound. So an acknowledgement that guarantees more copies was certainly false, even if no message
is lost.

Only a fault that lasted for the whole span takes a replica away. If an answer names no node, the best node that may
have led counts.
"""

from collections.abc import Sequence
from itertools import combinations, groupby
from typing import Final, NamedTuple

import numpy as np

from checkers.facts.causes.weaker_promises import find_drop_in_majority_size
from checkers.facts.facts import Facts
from checkers.facts.faults.changed_settings import periods_with_fewer_copies
from checkers.facts.faults.fault_effects import STOPS_WORK, Effect
from checkers.facts.faults.fault_sizes import blocks_replication
from checkers.facts.faults.operator_actions import Action, operator_actions
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.observations import possible_members
from checkers.facts.service.serving_conditions import Span, merge_spans, surely_disconnected, surely_down
from checkers.facts.serving.leaders import spans_without_leader
from checkers.history.columns import NEVER, Int, Mask

LISTING_DELAY_NS: Final = 2_000_000_000
"""Controllers may list a follower as in sync for so long after its leader has asked them to drop it."""


class Intervals(NamedTuple):
    """Spans of time, as parallel arrays."""

    begin: Int
    end: Int

    def lie_within(self, spans: Sequence[tuple[int, int]]) -> Mask:
        """Mark the intervals that lie wholly inside one of the (disjoint, sorted) spans."""
        if not spans:
            return np.zeros(len(self.begin), dtype=bool)
        span_begins, span_ends = np.array(spans, dtype=np.int64).T
        last_begun = np.searchsorted(span_begins, self.begin, side="right") - 1
        last_ends = span_ends[np.maximum(last_begun, 0)]
        inside: Mask = (last_begun >= 0) & (self.end <= last_ends)
        return inside


def promised_copies(facts: Facts, group: str) -> int:
    """Return how many copies a group promises. If its members changed, the smallest quorum counts."""
    configured = facts.history.meta.groups[group]
    copies = max(configured.copies, configured.votes if facts.history.meta.abilities.commits_by_majority else 1)
    changes = [change for change in facts.observed.memberships if change.group == group]
    if any(change.voters for change in changes):
        return min(copies, *(change.quorum for change in changes))
    smaller = find_drop_in_majority_size(facts, group)
    return copies if smaller is None else min(copies, smaller.copies)


def is_promise_dropped(facts: Facts, group: str, intervals: Intervals) -> Mask:
    """Mark the intervals in which an operator's step had made a node of a group wait for fewer copies. The result's
    promise says so."""
    is_dropped = np.zeros(len(intervals.begin), dtype=bool)
    for node, since, until in periods_with_fewer_copies(facts.history, facts.observed, facts.faults):
        if node in replicas(facts, group):
            is_dropped |= (intervals.end >= since) & (intervals.begin <= until)
    return is_dropped


def possible_copies(facts: Facts, group: str, leader: str | None, intervals: Intervals) -> Int:
    """Return for each interval how many replicas a message that the `leader` got in it can have reached by its end.

    The count includes the leader. It is 0 if that node was down throughout, which contradicts the fault and not the
    promise. With None, the best node that may have led counts, and replicas may pass a message on to each other.
    """
    meta = facts.history.meta
    members = replicas(facts, group)
    is_up = np.array([~intervals.lie_within(surely_down(facts, node)) for node in members])
    is_spare = np.array([node not in (*meta.groups[group].nodes, *meta.groups[group].voters) for node in members])
    is_up[is_spare] &= intervals.end >= _first_chance_to_join(facts, group)
    if meta.elects(group) == "leaderless":  # a client may write to each replica itself
        running: Int = is_up.sum(axis=0)
        return running
    is_linked = {
        (a, b): is_up[a] & is_up[b] & ~intervals.lie_within(_surely_apart(facts, members[a], members[b]))
        for a, b in combinations(range(len(members)), 2)
    }
    if leader in members:
        number = members.index(leader)
        links = (is_intact for pair, is_intact in is_linked.items() if number in pair)
        reached: Int = sum(links, start=is_up[number].astype(np.int64))
        return reached
    sizes = _component_sizes(is_linked, is_up)
    may_lead = is_up & ~np.array([_surely_follows(facts, group, node, intervals) for node in members])
    most: Int = np.where(may_lead.any(axis=0), (sizes * may_lead).max(axis=0), sizes.max(axis=0))
    return most


def unreached_in_sync(facts: Facts, group: str, leader: str | None, intervals: Intervals) -> list[str]:
    """Return for each interval a follower that was in sync throughout, and that the `leader` could not reach; "" if
    none is known, or if the leader need not wait for all that are in sync."""
    unreached = np.full(len(intervals.begin), "", dtype=object)
    if leader is not None and facts.history.meta.claims.all_in_sync:
        for node in replicas(facts, group):
            is_apart = intervals.lie_within(_surely_apart(facts, leader, node))
            if is_apart.any():
                unreached[is_apart & intervals.lie_within(_surely_in_sync(facts, leader, node))] = node
    return list(unreached)


def _surely_in_sync(facts: Facts, leader: str, follower: str) -> list[Span]:
    """Return the spans in which each answer of a leader listed a follower as in sync."""
    answers = facts.answers.statuses(leader, -1, int(NEVER))
    by_listing = groupby(answers, lambda answer: (follower in answer.in_sync_nodes, answer.term))
    streaks = (list(streak) for (is_listed, _), streak in by_listing if is_listed)
    return merge_spans((streak[0].time, streak[-1].asked_at - LISTING_DELAY_NS) for streak in streaks)


def _surely_apart(facts: Facts, node: str, peer: str) -> list[Span]:
    """Return when neither of two nodes can have copied from the other: a link or the port for that was blocked."""
    hosts = {facts.history.meta.host_of(node), facts.history.meta.host_of(peer)}
    blocks = (fault for fault in facts.faults if _is_block(facts, fault) and len(hosts & set(fault.targets)) == 2)
    blocked = ((fault.inject_end, fault.heal_begin) for fault in blocks)
    return merge_spans([*surely_disconnected(facts, node, peer), *blocked])


def _is_block(facts: Facts, fault: RecordedFault) -> bool:
    """Tell whether a fault is proven to have blocked the port for replication among its targets."""
    is_network_fault = fault.has_only(Effect.DEGRADES_NETWORK) and fault.is_injection_proven
    return is_network_fault and blocks_replication(facts.history.meta, fault.asked)


def replicas(facts: Facts, group: str) -> list[str]:
    """Return the nodes that may have held a copy."""
    return sorted(possible_members(facts.history, facts.observed, group))


def _first_chance_to_join(facts: Facts, group: str) -> int:
    """Return when the first step began after which a further node may have joined a group; 0 if no step tells.

    The lab records a new slave of a RocketMQ master as soon as it has started the process, so that time is better.
    """
    meta = facts.history.meta
    replaced_at = [done.time for done in operator_actions(facts) if done.action is Action.REPLACED]
    if replaced_at and meta.elects(group) == "by-hand" and meta.abilities.has_name_servers:
        return replaced_at[0] - round(meta.progress.window_s * 1e9)
    effects = (Effect.LOSES_STORE, Effect.ADDS_MEMBER, Effect.RUNS_COMMAND, Effect.PROMOTES)
    return min((step.inject_begin for step in facts.faults if step.has(*effects)), default=0)


def _component_sizes(is_linked: dict[tuple[int, int], Mask], is_up: Mask) -> Int:
    """Return by node and interval how many running nodes it reaches, directly or through others, itself included."""
    component: Int = np.indices(is_up.shape)[0, ...]  # in the end, the smallest number of a node in it
    for _ in range(len(is_up) - 1):
        for (a, b), is_intact in is_linked.items():
            component[a, is_intact] = component[b, is_intact] = np.minimum(component[a], component[b])[is_intact]
    return np.array([((component == of_node) & is_up).sum(axis=0) for of_node in component], dtype=np.int64)


def _surely_follows(facts: Facts, group: str, node: str, intervals: Intervals) -> Mask:
    """Mark the intervals in which a node said that it did not lead. It must go on saying so for a while, since a
    status may show an election later than the clients see it."""
    delay_ns = round(facts.history.meta.progress.window_s * 1e9)
    extended = Intervals(intervals.begin, intervals.end + delay_ns)
    return extended.lie_within(spans_without_leader(facts, group, frozenset({node})))


def fault_and_events(facts: Facts, events: Sequence[int], time: int) -> tuple[str | None, tuple[int, ...]]:
    """Return the id of the first fault that kept a node down or cut off at a time (or None), and the events of its
    injection together with these."""
    for fault in facts.faults:
        is_active = fault.inject_end <= time <= fault.heal_begin
        if is_active and (fault.cut or fault.has(*STOPS_WORK) or _is_block(facts, fault)):
            injection = (index for index in fault.ops if facts.history.time_of(index) < fault.heal_begin)
            return fault.id, tuple(sorted((*events, *injection)))
    return None, tuple(sorted(events))
