"""Computes when a replica group must serve whichever node leads it, so that an outage violates its availability.

That takes a quorum of voters that runs and is pairwise connected, and a client host and a name server that reach every
node that could lead. An election is owed even without clients and name servers.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from checkers.facts.facts import Facts
from checkers.facts.queues.bound_queues import groups_sharing_sends
from checkers.facts.service.serving_conditions import Span, merge_spans
from checkers.facts.serving.fault_states import FaultState, fault_states
from checkers.facts.serving.grace import client_recoveries, end_of_grace
from checkers.facts.serving.leaders import leadership_spans, spans_without_leader
from checkers.facts.serving.node_starts import restarts
from checkers.facts.serving.participants import (
    Participants,
    end_of_requests,
    membership_periods,
    participants,
    producer_hosts,
    promotions,
)
from checkers.facts.serving.quorums import after_restarts, has_unclaimed_partial_cut, must_serve, stuck_voters
from checkers.facts.spans import clip_spans, subtract_spans


@dataclass(frozen=True, slots=True)
class Obligation:
    """A span in which a group must make progress: from the end of the grace period until the conditions change."""

    group: str
    begin: int
    end: int


def obligations(facts: Facts, group: str, *, every_client: bool = False) -> list[Obligation]:
    """Return the time spans in which a replica group must serve, because enough of its nodes are reachable.

    By default the spans are for sends, which must succeed while any one client host reaches the group. With
    `every_client` they are for deliveries, which are required only while all client hosts reach it.
    """
    if not client_recoveries(facts):
        return _obligations_to_hosts(facts, group, tuple(facts.history.meta.clients), for_deliveries=every_client)
    spans = _must_deliver_spans(facts, group) if every_client else _must_acknowledge_spans(facts, group)
    return [Obligation(group, *span) for span in spans]


def _must_deliver_spans(facts: Facts, group: str) -> list[tuple[int, int]]:
    """Return the time spans in which a replica group must deliver messages. Excluded are the faults that stop or
    isolate a client, and the time allowed for redeliveries after each."""
    excused = client_recoveries(facts)
    spans: list[tuple[int, int]] = []
    for must_serve_span in _obligations_to_hosts(facts, group, tuple(facts.history.meta.clients), for_deliveries=True):
        spans += subtract_spans(excused, must_serve_span.begin, must_serve_span.end)  # the parts that are not excused
    return spans


def _must_acknowledge_spans(facts: Facts, group: str) -> list[tuple[int, int]]:
    """Return the merged time spans in which a replica group must serve at least one of the producers' hosts."""
    spans: list[tuple[int, int]] = []
    for host in producer_hosts(facts):  # each by itself, so that a fault of one host excuses no outage for the others
        spans += [(obligation.begin, obligation.end) for obligation in _obligations_to_hosts(facts, group, (host,))]
    return merge_spans(spans)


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
        spans += _spans_owing_election(facts, group)
    after_grace = ((end_of_grace(facts, since, for_deliveries=for_deliveries), until) for since, until in spans)
    return [Obligation(group, *span) for span in merge_spans(span for span in after_grace if span[0] < span[1])]


def _spans_owing_election(facts: Facts, group: str) -> Iterator[tuple[int, int]]:
    """Yield the spans in which a group had a quorum and was seen to have no leader, whatever happened to the name
    servers and the clients. They take no part in an election, so their faults do not excuse its absence."""
    meta = facts.history.meta
    if meta.elects(group) != "majority" or not facts.faults or not facts.observed.statuses:
        return
    for period in _judged_periods(facts, group, for_deliveries=False):
        members = participants(facts, group, at=period[0])
        members = replace(members, clients=tuple(map(meta.host_of, members.voters)), name_servers=members.voters)
        for part in _subperiods_with_quorum(facts, group, members, period, restarts(facts), every_client=False):
            leaderless = spans_without_leader(facts, group, frozenset(members.voters) - part.down)
            yield from clip_spans(leaderless, part.begin, part.end)


def _spans_able_to_serve(
    facts: Facts, group: str, clients: tuple[str, ...], *, for_deliveries: bool
) -> Iterator[tuple[int, int]]:
    """Yield the spans with unchanged members and faults in which a group has a quorum and a healthy leader. For
    deliveries, all these `clients` must reach the group; for sends, one is enough."""
    node_restarts = restarts(facts)
    for period in _judged_periods(facts, group, for_deliveries=for_deliveries):
        begin, _ = period
        members = replace(participants(facts, group, at=begin), clients=clients)
        for quorum_span in _subperiods_with_quorum(
            facts, group, members, period, node_restarts, every_client=for_deliveries
        ):
            yield from _spans_with_healthy_leader(facts, group, quorum_span, members)


def _subperiods_with_quorum(
    facts: Facts,
    group: str,
    members: Participants,
    period: tuple[int, int],
    node_restarts: list[tuple[str, int, int]],
    *,
    every_client: bool,
) -> Iterator[FaultState]:
    """Split a period wherever the active faults change, and yield the parts in which one client (or `every_client`)
    reaches a quorum. Each part begins only when restarted nodes have finished starting."""
    elects = facts.history.meta.elects(group)
    for part in fault_states(facts, members.names, *period):
        if has_unclaimed_partial_cut(facts, part, members, elects):
            continue
        if must_serve(facts, part, members, every_client=every_client):
            # Each restart is (node, begin, end).
            yield after_restarts(facts, part, members, node_restarts, every_client=every_client)


def _judged_periods(facts: Facts, group: str, *, for_deliveries: bool) -> list[Span]:
    """Return the periods with unchanged members in which clients make requests, up to a promotion that may cost the
    group its quorum."""
    end = min([end_of_requests(facts, for_deliveries=for_deliveries), *_promotions_that_risk_quorum(facts, group)])
    return membership_periods(facts, group, end)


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
