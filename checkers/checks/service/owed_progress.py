"""The times of a run in which a group owes progress, because its clients can reach enough of its nodes."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import pairwise

from checkers.facts.bound_queues import groups_sharing_sends
from checkers.facts.client_absences import absent_hosts, runs_on
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import Effect
from checkers.facts.fault_windows import Window
from checkers.facts.machine_pauses import clip_spans, subtract_spans
from checkers.facts.serving_conditions import (
    FaultState,
    Participants,
    after_restarts,
    fault_states,
    leadership_spans,
    merge_spans,
    must_serve,
    restarts,
    stuck_voters,
)
from checkers.history.meta import Meta


@dataclass(frozen=True, slots=True)
class Obligation:
    """A span in which a group must make progress: from the end of the grace period until the conditions change."""

    group: str
    begin: int
    end: int


def participants(facts: Facts, group: str, at: int) -> Participants:
    """Return which nodes and clients a replica group needs to serve at the time `at`, and how many of its voters must
    be up.

    The voters are the configured nodes, or those of the last committed change of members.
    """
    meta = facts.history.meta
    configured = meta.groups[group]
    voters = tuple(configured.electors)
    quorum = configured.votes
    for change in sorted(facts.observed.memberships, key=lambda membership: membership.time):
        if change.group == group and change.time <= at:
            voters = change.voters
            quorum = change.quorum
    needed_roles = tuple((tuple(meta.roles.get(role, ())), count) for role, count in configured.needed_roles.items())
    return Participants(
        voters=voters,
        quorum=_voters_needed(meta, group, len(voters), quorum),
        clients=tuple(meta.clients),
        name_servers=tuple(meta.entry_nodes()),
        needed_roles=needed_roles,
    )


def _voters_needed(meta: Meta, group: str, voter_count: int, election_quorum: int) -> int:
    """Return how many of a group's current voters must be up for a send to be acknowledged."""
    configured = meta.groups[group]
    declared_minimum = configured.needed_replicas
    added_voters = max(0, voter_count - len(configured.electors))
    has_grown_in_sync_set = meta.elects(group) == "in-sync" and added_voters > 0
    differs_from_election_quorum = declared_minimum != configured.votes
    if declared_minimum is not None and (differs_from_election_quorum or has_grown_in_sync_set):
        return min(declared_minimum + added_voters, voter_count)  # more members need not tolerate more failures
    if not meta.abilities.commits_by_majority:  # acknowledgements may wait for more nodes than elections
        return min(max(election_quorum, configured.copies), voter_count)
    return election_quorum


def obligations(facts: Facts, group: str, *, every_client: bool = False) -> list[Obligation]:
    """Return the time spans in which a replica group must acknowledge sends, because enough of its nodes are reachable.
    With `every_client`, return those in which it must deliver messages.

    Where faults take clients away, each host that sends is judged by itself, so that the absence of another one starts
    no grace period. Deliveries may wait until the group has given the messages of an absent consumer to another one.
    """
    history = facts.history
    clients = tuple(facts.history.meta.clients)
    absences = [window for window in facts.windows if absent_hosts(history, window)]
    if not absences:
        return _obligations_to_hosts(facts, group, clients, every_client=every_client)
    if every_client:
        spans = _delivery_spans_outside_absences(facts, group, absences)
    else:
        spans = _spans_owed_to_any_producer(facts, group)
    return [Obligation(group, *span) for span in spans]


def _delivery_spans_outside_absences(facts: Facts, group: str, absences: list[Window]) -> list[tuple[int, int]]:
    """Return the spans in which a group must deliver messages, without the faults that take clients away and the time
    that a redelivery may need after each."""
    meta = facts.history.meta
    redelivery_ns = round((meta.claims.redelivery_s or 0) * 1e9)
    excused = merge_spans((fault.inject_begin, fault.heal_end + redelivery_ns) for fault in absences)
    spans: list[tuple[int, int]] = []
    for obligation in _obligations_to_hosts(facts, group, tuple(meta.clients), every_client=True):
        spans += subtract_spans(excused, obligation.begin, obligation.end)
    return spans


def _spans_owed_to_any_producer(facts: Facts, group: str) -> list[tuple[int, int]]:
    """Return the merged spans in which a group must serve at least one of the client hosts that send the load."""
    history = facts.history
    clients = tuple(history.meta.clients)
    producers = history.sends.process[history.sends.is_from_workload]
    producer_hosts = [host for host in clients if runs_on(history, producers, [host]).any()]
    spans: list[tuple[int, int]] = []
    for host in producer_hosts or clients:
        spans += [(obligation.begin, obligation.end) for obligation in _obligations_to_hosts(facts, group, (host,))]
    return merge_spans(spans)


def send_obligations(facts: Facts, group: str) -> list[Obligation]:
    """Return the time spans in which sends to a replica group must be acknowledged: both this group and all groups that
    get copies of its messages must be able to serve."""
    spans = [(owed.begin, owed.end) for owed in obligations(facts, group)]
    for other in groups_sharing_sends(facts.history, group):
        common = []
        for owed in obligations(facts, other):
            common += clip_spans(spans, owed.begin, owed.end)
        spans = common
    return [Obligation(group, *span) for span in spans]


def _obligations_to_hosts(
    facts: Facts, group: str, clients: tuple[str, ...], *, every_client: bool = False
) -> list[Obligation]:
    """Return the spans in which a group must serve one of these client hosts, or every one. Each change that concerns
    the group or these hosts starts a new grace period.

    Producers may learn of a change only by sending, so their grace period counts under load. Consumers go on in idle
    time, also after the last send.
    """
    idle = facts.idle
    grace_ns = round(facts.history.meta.progress.grace_s * 1e9)
    result = []
    for since, until in _spans_able_to_serve(facts, group, clients, every_client=every_client):
        if every_client:
            grace_end = max(since, idle.first_load) + grace_ns
        else:
            grace_end = idle.after_load(since, grace_ns)
        if grace_end < until:
            result.append(Obligation(group, grace_end, until))
    return result


def _spans_able_to_serve(
    facts: Facts, group: str, clients: tuple[str, ...], *, every_client: bool
) -> Iterator[tuple[int, int]]:
    """Yield the spans with unchanged members and faults in which a group has all that it needs to serve these client
    hosts: enough reachable nodes that have finished starting, and a leader that works."""
    node_restarts = restarts(facts)
    for begin, end in _membership_periods(facts, group, every_client=every_client):
        roles = replace(participants(facts, group, begin), clients=clients)
        for state in fault_states(facts, roles.names, begin, end):
            if must_serve(facts, state, roles, every_client=every_client):
                once_started = after_restarts(facts, state, roles, node_restarts, every_client=every_client)
                yield from _spans_with_healthy_leader(facts, group, once_started, roles)


def _membership_periods(facts: Facts, group: str, *, every_client: bool) -> list[tuple[int, int]]:
    """Return the time of the load as (begin, end) periods, split at each change of a group's members.

    They end with the last send. For consumers (`every_client`) they include idle time at the end of the load.
    """
    load_end = facts.span.load_end
    begin = facts.span.load_begin
    end = load_end if every_client and facts.idle.covers(load_end - 1) else last_send(facts)
    if participants(facts, group, begin).quorum > 1:  # after a promotion, the old leader need not become a follower
        end = min([end, *(window.inject_begin for window in promotions(facts, group))])
    memberships = facts.observed.memberships
    changes = sorted({change.time for change in memberships if change.group == group and begin < change.time < end})
    return list(pairwise([begin, *changes, end]))


def _spans_with_healthy_leader(
    facts: Facts, group: str, state: FaultState, roles: Participants
) -> list[tuple[int, int]]:
    """Return the parts of a period with unchanged faults (`state`) in which the replica group's leader can have served.

    That is the whole state, unless a voter is stuck: it cannot serve, and would not be replaced if it led. Then only
    the times count in which another voter is known to have led.
    """
    if not (stuck := stuck_voters(facts, state, roles, facts.history.meta.elects(group))):
        return [(state.begin, state.end)]
    healthy = [node for node in roles.voters if node not in stuck]
    spans = [(max(begin, state.begin), min(end, state.end)) for begin, end in leadership_spans(facts, group, healthy)]
    return [(begin, end) for begin, end in spans if begin < end]


def promotions(facts: Facts, group: str) -> list[Window]:
    """Return the promotions of a group's nodes by an operator."""
    nodes = facts.history.meta.groups[group].nodes
    return [window for window in facts.windows if window.has(Effect.PROMOTES) and window.touches(nodes)]


def last_send(facts: Facts) -> int:
    """Return when the load sent its last message. After that it only waits for the last answers."""
    sends = facts.history.sends
    time = facts.history.events.time
    begun = time[sends.invoked[sends.is_from_workload]]
    begun = begun[begun <= facts.span.load_end]
    return int(begun.max()) if len(begun) else facts.span.load_end
