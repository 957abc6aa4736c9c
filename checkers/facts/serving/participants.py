"""Lists the nodes and clients that a replica group needs to serve at a given time, and the size of its quorum.

It also reads when members were replaced or promoted, and when the clients' requests ended.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from itertools import pairwise

from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.service.client_absences import runs_on
from checkers.facts.service.serving_conditions import Span
from checkers.history.columns import NEVER
from checkers.history.meta import Meta


@dataclass(frozen=True, slots=True)
class Participants:
    """Who takes part in serving one group: its voters and how many of them are a quorum, the client hosts, the name
    servers. `needed_roles` has the nodes of each other role that sends need, and how many of them."""

    voters: tuple[str, ...]
    quorum: int
    clients: tuple[str, ...]
    name_servers: tuple[str, ...]
    needed_roles: tuple[tuple[tuple[str, ...], int], ...] = ()

    @property
    def names(self) -> tuple[str, ...]:
        """Return all nodes and hosts that take part."""
        others = (node for nodes, _ in self.needed_roles for node in nodes)
        return (*self.voters, *self.clients, *self.name_servers, *others)

    def with_voters(self, further: Iterable[str]) -> Participants:
        """Return these participants with further voters, and the same quorum."""
        return replace(self, voters=tuple(dict.fromkeys((*self.voters, *further))))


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
    if meta.elects(group) == "in-sync" and meta.abilities.has_name_servers and not meta.abilities.owes_progress:
        needed_roles = ((tuple(meta.name_servers), len(meta.name_servers) // 2 + 1),)  # they host the controllers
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
    if not meta.abilities.owes_progress:  # its replicas do not vote
        return min(max(copies_per_message, meta.claims.min_in_sync), voter_count)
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


def producer_hosts(facts: Facts) -> list[str]:
    """Return the client hosts that send the load; all client hosts if the history does not show which do."""
    history = facts.history
    producers = history.sends.process[history.sends.is_from_workload]
    hosts = [host for host in history.meta.clients if runs_on(history, producers, [host]).any()]
    return hosts or list(history.meta.clients)


def membership_periods(facts: Facts, group: str, end: int) -> list[Span]:
    """Split the load up to `end` into periods, at each change of a replica group's members."""
    begin = facts.span.load_begin
    memberships = facts.observed.memberships
    changes = sorted({change.time for change in memberships if change.group == group and begin < change.time < end})
    return list(pairwise([begin, *changes, end]))


def end_of_requests(facts: Facts, *, for_deliveries: bool) -> int:
    """Return until when clients needed service: until the last send. If the load ends with a pause, consumers keep
    polling, so for deliveries it is then the end of the load."""
    load_end = facts.span.load_end
    ends_with_pause = facts.idle.covers(load_end - 1)
    return load_end if for_deliveries and ends_with_pause else last_send(facts)


def promotions(facts: Facts, group: str) -> list[RecordedFault]:
    """Return the promotions of a group's nodes by an operator."""
    nodes = (*facts.history.meta.groups[group].nodes, *replacements(facts, group))
    return [fault for fault in facts.faults if fault.has(Effect.PROMOTES) and fault.touches(nodes)]


def replacements(facts: Facts, group: str) -> dict[str, int]:
    """Return the nodes that replaced a destroyed master or slave, each with the time from which it had caught up.

    Such a group records no change of its members, so only the status polls show these nodes.
    """
    meta = facts.history.meta
    if meta.elects(group) != "by-hand":
        return {}
    caught_up_at: dict[str, int] = {}
    end_by_node: dict[str, int] = {}
    leader = ""
    for status in facts.observed.of_group(group):
        if status.node not in meta.groups[group].nodes:
            caught_up_at.setdefault(status.node, int(NEVER))
        if not status.answered:
            continue
        leader = status.node if status.role == "leader" else leader
        end = status.log_bounds[1] if status.log_bounds else 0
        if status.node in caught_up_at and (status.node == leader or end >= end_by_node.get(leader, 0)):
            caught_up_at[status.node] = min(status.time, caught_up_at[status.node])
        end_by_node[status.node] = end
    return caught_up_at


def last_send(facts: Facts) -> int:
    """Return when the load's last send began; the end of the load if it had no sends."""
    sends = facts.history.sends
    send_events = sends.invoked[sends.is_from_workload]
    sent_at = facts.history.events.time[send_events]
    during_load = sent_at[sent_at <= facts.span.load_end]
    return int(during_load.max()) if len(during_load) else facts.span.load_end
