"""The times of a run in which a group owes progress, because its clients can reach enough of its nodes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from itertools import pairwise

from checkers.facts.bound_queues import groups_sharing_sends
from checkers.facts.client_absences import absent_hosts, runs_on
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import Effect
from checkers.facts.fault_windows import Window
from checkers.facts.serving_conditions import (
    FaultState,
    Participants,
    Span,
    after_restarts,
    fault_states,
    leadership_spans,
    merge_spans,
    must_serve,
    restarts,
    spans_without_leader,
    stuck_voters,
)
from checkers.facts.spans import clip_spans, subtract_spans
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
    election_quorum = configured.votes
    for change in sorted(facts.observed.memberships, key=lambda membership: membership.time):
        if change.group == group and change.time <= at:
            voters = change.voters
            election_quorum = change.quorum
    # (nodes, how many must be up) for each other role that the group depends on, such as controllers.
    needed_roles = tuple((tuple(meta.roles.get(role, ())), count) for role, count in configured.needed_roles.items())
    return Participants(
        voters=voters,
        quorum=_voters_needed_for_send(meta, group, len(voters), election_quorum),
        clients=tuple(meta.clients),
        name_servers=tuple(meta.entry_nodes()),
        needed_roles=needed_roles,
    )


def _voters_needed_for_send(meta: Meta, group: str, voter_count: int, election_quorum: int) -> int:
    """Return how many of a group's current voters must be up for a send to be acknowledged."""
    declared = _configured_min_replicas(meta, group, voter_count)
    if declared is not None:
        return min(declared, voter_count)
    if meta.abilities.commits_by_majority:
        return election_quorum
    copies_per_message = meta.groups[group].copies  # an acknowledgement may need more nodes than an election
    return min(max(election_quorum, copies_per_message), voter_count)


def _configured_min_replicas(meta: Meta, group: str, voter_count: int) -> int | None:
    """Return how many replicas a send needs: the setting `needed_replicas`, plus one per voter added since the start.

    Returns None, for "use the current quorum", if the setting is absent or equals the initial quorum. A group with an
    in-sync replica set that has gained voters uses the setting even if it equals that quorum.
    """
    configured = meta.groups[group]
    if configured.needed_replicas is None:
        return None
    added_voters = max(0, voter_count - len(configured.electors))
    is_just_initial_quorum = configured.needed_replicas == configured.votes
    has_grown_in_sync_set = meta.elects(group) == "in-sync" and added_voters > 0
    if is_just_initial_quorum and not has_grown_in_sync_set:
        return None
    return configured.needed_replicas + added_voters  # so the number of tolerated failures stays the same


def obligations(facts: Facts, group: str, *, every_client: bool = False) -> list[Obligation]:
    """Return the time spans in which a replica group must serve, because enough of its nodes are reachable.

    By default the spans are for sends, which must succeed while any one client host reaches the group. With
    `every_client` they are for deliveries, which are required only while all client hosts reach it.
    """
    client_faults = [fault for fault in facts.windows if absent_hosts(facts.history, fault)]
    if not client_faults:
        return _obligations_to_hosts(facts, group, tuple(facts.history.meta.clients), for_deliveries=every_client)
    if every_client:
        spans = _must_deliver_spans(facts, group, client_faults)
    else:
        spans = _must_acknowledge_spans(facts, group)
    return [Obligation(group, *span) for span in spans]


def _must_deliver_spans(facts: Facts, group: str, client_faults: list[Window]) -> list[tuple[int, int]]:
    """Return the time spans in which a replica group must deliver messages. Excluded are the faults that stop or
    isolate a client, and the time allowed for redeliveries after each."""
    meta = facts.history.meta
    redelivery_ns = round((meta.claims.redelivery_s or 0) * 1e9)
    excused = merge_spans((fault.inject_begin, fault.heal_end + redelivery_ns) for fault in client_faults)
    spans: list[tuple[int, int]] = []
    for must_serve_span in _obligations_to_hosts(facts, group, tuple(meta.clients), for_deliveries=True):
        spans += subtract_spans(excused, must_serve_span.begin, must_serve_span.end)  # the parts that are not excused
    return spans


def _must_acknowledge_spans(facts: Facts, group: str) -> list[tuple[int, int]]:
    """Return the merged time spans in which a replica group must serve at least one of the producers' hosts."""
    spans: list[tuple[int, int]] = []
    for host in _producer_hosts(facts):  # each by itself, so that a fault of one host excuses no outage for the others
        spans += [(obligation.begin, obligation.end) for obligation in _obligations_to_hosts(facts, group, (host,))]
    return merge_spans(spans)


def _producer_hosts(facts: Facts) -> list[str]:
    """Return the client hosts that send the load; all client hosts if the history does not show which do."""
    history = facts.history
    producers = history.sends.process[history.sends.is_from_workload]
    hosts = [host for host in history.meta.clients if runs_on(history, producers, [host]).any()]
    return hosts or list(history.meta.clients)


def send_obligations(facts: Facts, group: str) -> list[Obligation]:
    """Return the time spans in which sends to a replica group must be acknowledged: both this group and all groups that
    get copies of its messages must be able to serve."""
    return _while_bound_groups_serve(facts, group, [(owed.begin, owed.end) for owed in obligations(facts, group)])


def _while_bound_groups_serve(facts: Facts, group: str, spans: list[Span]) -> list[Obligation]:
    """Return the parts of these spans in which all groups that get copies of a group's messages must serve."""
    for other in groups_sharing_sends(facts.history, group):
        common = []
        for owed in obligations(facts, other):
            common += clip_spans(spans, owed.begin, owed.end)
        spans = common
    return [Obligation(group, *span) for span in spans]


def _obligations_to_hosts(
    facts: Facts, group: str, clients: tuple[str, ...], *, for_deliveries: bool = False
) -> list[Obligation]:
    """Return the spans in which a replica group must serve these client hosts. Each begins a grace period after the
    group became able to serve them, and ends when faults or members change."""
    spans = list(_spans_able_to_serve(facts, group, clients, for_deliveries=for_deliveries))
    if not for_deliveries:
        spans += _spans_owing_election(facts, group, clients)
    after_grace = ((_end_of_grace(facts, since, for_deliveries=for_deliveries), until) for since, until in spans)
    return [Obligation(group, *span) for span in merge_spans(span for span in after_grace if span[0] < span[1])]


def _spans_owing_election(facts: Facts, group: str, clients: tuple[str, ...]) -> Iterator[tuple[int, int]]:
    """Yield the spans in which a group had a quorum and was seen to have no leader, whatever happened to the name
    servers. They take no part in an election, so their faults do not excuse its absence."""
    meta = facts.history.meta
    if meta.elects(group) != "majority" or not any(fault.touches(meta.name_servers) for fault in facts.windows):
        return
    for period in _membership_periods(facts, group, for_deliveries=False):
        members = participants(facts, group, at=period[0])
        members = replace(members, clients=clients, name_servers=members.voters)
        for part in _subperiods_with_quorum(facts, members, period, restarts(facts), every_client=False):
            leaderless = spans_without_leader(facts, group, frozenset(members.voters) - part.down)
            yield from clip_spans(leaderless, part.begin, part.end)


def unbroken_obligations(facts: Facts, group: str, changes: Iterable[Span]) -> list[Obligation]:
    """Return when a group must acknowledge sends if its grace period starts again only after these `changes`, and
    after times in which it could not serve."""
    able = merge_spans(_spans_able_to_serve(facts, group, tuple(facts.history.meta.clients), for_deliveries=False))
    breaks = merge_spans(changes)
    parts = (part for span in able for part in subtract_spans(breaks, *span))
    after_grace = ((_end_of_grace(facts, since, for_deliveries=False), until) for since, until in parts)
    return _while_bound_groups_serve(facts, group, merge_spans(span for span in after_grace if span[0] < span[1]))


def _end_of_grace(facts: Facts, changed_at: int, *, for_deliveries: bool) -> int:
    """Return when the grace period after a change ends, for deliveries or else for sends."""
    grace_ns = round(facts.history.meta.progress.grace_s * 1e9)
    if for_deliveries:  # once the load has begun, consumers poll also during its pauses
        return max(changed_at, facts.idle.first_load) + grace_ns
    # Producers may learn of a change only by sending, so pauses of the load extend their grace period.
    return facts.idle.after_load(changed_at, grace_ns)


def _spans_able_to_serve(
    facts: Facts, group: str, clients: tuple[str, ...], *, for_deliveries: bool
) -> Iterator[tuple[int, int]]:
    """Yield the spans with unchanged members and faults in which a group has a quorum and a healthy leader. For
    deliveries, all these `clients` must reach the group; for sends, one is enough."""
    node_restarts = restarts(facts)
    for period in _membership_periods(facts, group, for_deliveries=for_deliveries):
        begin, _ = period
        members = replace(participants(facts, group, at=begin), clients=clients)
        for quorum_span in _subperiods_with_quorum(facts, members, period, node_restarts, every_client=for_deliveries):
            yield from _spans_with_healthy_leader(facts, group, quorum_span, members)


def _subperiods_with_quorum(
    facts: Facts,
    members: Participants,
    period: tuple[int, int],
    node_restarts: list[tuple[str, int, int]],
    *,
    every_client: bool,
) -> Iterator[FaultState]:
    """Split a period wherever the active faults change, and yield the parts in which one client (or `every_client`)
    reaches a quorum. Each part begins only when restarted nodes have finished starting."""
    for part in fault_states(facts, members.names, *period):
        if must_serve(facts, part, members, every_client=every_client):
            # Each restart is (node, begin, end).
            yield after_restarts(facts, part, members, node_restarts, every_client=every_client)


def _membership_periods(facts: Facts, group: str, *, for_deliveries: bool) -> list[tuple[int, int]]:
    """Split the load into (begin, end) periods at each change of a replica group's members.

    The last period ends when consumers (`for_deliveries`) or producers stop making requests. It ends earlier at a
    manual promotion that may cost the group its quorum, since the old leader may never rejoin.
    """
    begin = facts.span.load_begin
    end = min([_end_of_requests(facts, for_deliveries=for_deliveries), *_promotions_that_risk_quorum(facts, group)])
    memberships = facts.observed.memberships
    changes = sorted({change.time for change in memberships if change.group == group and begin < change.time < end})
    return list(pairwise([begin, *changes, end]))


def _end_of_requests(facts: Facts, *, for_deliveries: bool) -> int:
    """Return until when clients needed service: until the last send. If the load ends with a pause, consumers keep
    polling, so for deliveries it is then the end of the load."""
    load_end = facts.span.load_end
    ends_with_pause = facts.idle.covers(load_end - 1)
    return load_end if for_deliveries and ends_with_pause else last_send(facts)


def _promotions_that_risk_quorum(facts: Facts, group: str) -> list[int]:
    """Return when an operator promoted a follower to leader; empty if the group can serve with a single node.

    The old leader may never rejoin as a follower, so after a promotion the group may lack the nodes for its quorum.
    """
    needs_follower = participants(facts, group, at=facts.span.load_begin).quorum > 1
    return [promotion.inject_begin for promotion in promotions(facts, group)] if needs_follower else []


def _spans_with_healthy_leader(
    facts: Facts, group: str, period: FaultState, members: Participants
) -> list[tuple[int, int]]:
    """Return the parts of a period with unchanged faults in which the replica group's leader was able to serve.

    Some faults disable a voter without causing an election (`stuck`). Then only the times count in which another voter
    is known to have led. Where a majority elects, it is enough that the disabled voters are known not to have led.
    """
    elects = facts.history.meta.elects(group)
    if not (stuck := stuck_voters(facts, period, members, elects)):
        return [(period.begin, period.end)]
    spans = leadership_spans(facts, group, [node for node in members.voters if node not in stuck])
    if elects == "majority":
        spans += spans_without_leader(facts, group, stuck)
    return merge_spans((max(begin, period.begin), min(end, period.end)) for begin, end in merge_spans(spans))


def promotions(facts: Facts, group: str) -> list[Window]:
    """Return the promotions of a group's nodes by an operator."""
    nodes = facts.history.meta.groups[group].nodes
    return [window for window in facts.windows if window.has(Effect.PROMOTES) and window.touches(nodes)]


def last_send(facts: Facts) -> int:
    """Return when the load's last send began; the end of the load if it had no sends."""
    sends = facts.history.sends
    send_events = sends.invoked[sends.is_from_workload]
    sent_at = facts.history.events.time[send_events]
    during_load = sent_at[sent_at <= facts.span.load_end]
    return int(during_load.max()) if len(during_load) else facts.span.load_end
