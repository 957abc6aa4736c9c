"""Decides for a set of dead nodes and cut links which replicas could lead, and whether clients could reach them."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import combinations, permutations
from typing import Final

from checkers.facts.facts import Facts
from checkers.facts.service.serving_conditions import Span
from checkers.facts.serving.fault_states import FaultState, fault_states
from checkers.facts.serving.participants import Participants, participants

MAX_VOTERS: Final = 13
"""Larger groups are not judged, since all their quorums would have to be tried."""


def _healthy_connected_sets(
    facts: Facts, state: FaultState, nodes: Iterable[str], size: int
) -> Iterator[tuple[str, ...]]:
    """Yield each set of `size` healthy nodes that all reach each other under the faults in `state`. The nodes are few,
    so all combinations are tried."""
    host = facts.history.meta.host_of
    healthy = [node for node in nodes if node not in state.down | state.degraded]
    for chosen in combinations(healthy, max(size, 0)):
        if all(state.connected(host(a), host(b)) for a, b in combinations(chosen, 2)):
            yield chosen


def reaches_needed_roles(facts: Facts, state: FaultState, participants: Participants, name: str) -> bool:
    """Tell whether a node or host reaches a working quorum of each role that sends need, such as the controllers."""
    for role_nodes, quorum_size in participants.needed_roles:
        reachable = _reachable_from(facts, state, name, among=role_nodes)
        healthy_quorums = _healthy_connected_sets(facts, state, nodes=reachable, size=quorum_size)
        if not any(healthy_quorums):
            return False
    return True


def _reachable_from(facts: Facts, state: FaultState, name: str, among: Iterable[str]) -> list[str]:
    """Return those nodes of `among` that the node or host `name` certainly reaches under the faults of `state`."""
    host_of = facts.history.meta.host_of
    return [node for node in among if state.connected(host_of(name), host_of(node))]


def possible_leaders(facts: Facts, state: FaultState, participants: Participants) -> list[str]:
    """Return the voters that may be the leader under the faults in `state`.

    A voter is usable if it is healthy and reaches the other needed services, such as controllers. Some quorum of usable
    voters must be fully connected, or the result is empty. Any usable voter that reaches a quorum may then be elected.
    """
    host = facts.history.meta.host_of
    healthy = [voter for voter in participants.voters if voter not in state.down | state.degraded]
    usable = [voter for voter in healthy if reaches_needed_roles(facts, state, participants, voter)]
    if not any(_healthy_connected_sets(facts, state, usable, participants.quorum)):
        return []
    # A voter counts itself too.
    votes = {voter: sum(state.connected(host(voter), host(peer)) for peer in usable) for voter in usable}
    return [voter for voter in usable if votes[voter] >= participants.quorum]


def stuck_voters(facts: Facts, state: FaultState, participants: Participants, elects: str) -> frozenset[str]:
    """Return the voters that would block their group if they were its leader: they cannot serve, yet no failover would
    replace them. `elects` says how the group gets a new leader."""
    voters = frozenset(participants.voters)
    unable_to_lead = voters - set(possible_leaders(facts, state, participants))  # down, slow or cut off
    if elects in ("by-hand", "never"):  # no automatic failover
        return unable_to_lead
    slow = voters & state.degraded  # followers still hear a slow leader, so they start no election
    running_but_unable = unable_to_lead - state.down
    # A controller does not replace a leader that it still hears from.
    return slow | {node for node in running_but_unable if _reaches_controller(facts, state, participants, node)}


def _reaches_controller(facts: Facts, state: FaultState, participants: Participants, node: str) -> bool:
    """Tell whether a node reaches at least one running controller, and so still counts as alive.

    `needed_roles` has (nodes, quorum size) for each service that sends need besides the brokers. All count as
    controllers here.
    """
    for controllers, _quorum_size in participants.needed_roles:
        if _reachable_from(facts, state, node, among=set(controllers) - state.down):
            return True
    return False


def must_serve(facts: Facts, state: FaultState, participants: Participants, *, every_client: bool = False) -> bool:
    """Tell whether a broker group is expected to serve despite the faults in `state`; False if that cannot be judged.

    It needs a healthy quorum, and one client (with `every_client`, each client) must reach every node that may be the
    leader. Whether a broken leader would be replaced is left to `stuck_voters`.
    """
    if not can_be_judged(state, participants):  # unknown fault effects or quorum, or too many nodes
        return False
    clients = clients_served_by(facts, state, participants, possible_leaders(facts, state, participants))
    if every_client and len(clients) < len(participants.clients):
        return False
    return bool(clients)


def can_be_judged(state: FaultState, participants: Participants) -> bool:
    """Tell whether the effects of all faults and the quorum are known, and the nodes few enough to try all quorums."""
    role_sizes = [len(nodes) for nodes, _ in participants.needed_roles]
    is_small = max([len(participants.voters), *role_sizes]) <= MAX_VOTERS
    return not state.unclear and participants.quorum >= 1 and is_small


def clients_served_by(facts: Facts, state: FaultState, participants: Participants, leaders: Sequence[str]) -> list[str]:
    """Return the client hosts that can send to a broker group despite the faults in `state`.

    Such a client is healthy, and reaches all of the `leaders` and a name server. In a system without name servers it
    must also reach the other needed services.
    """
    host_of = facts.history.meta.host_of
    leader_hosts = [host_of(name) for name in leaders]
    if not leader_hosts:
        return []

    def reaches_leaders(source: str) -> bool:
        return all(state.connected(source, leader) for leader in leader_hosts)

    unhealthy = state.down | state.degraded  # names of both nodes and hosts
    name_server_hosts = [host_of(name) for name in participants.name_servers if name not in unhealthy]
    # A name server knows the route only if the leader can register with it.
    hosts_with_route = [server for server in name_server_hosts if reaches_leaders(server)]
    clients = []
    for client in participants.clients:
        if client in unhealthy or not reaches_leaders(client):
            continue
        gets_routes = any(state.connected(client, server) for server in hosts_with_route)
        asks_only_for_routes = facts.history.meta.abilities.has_name_servers
        if gets_routes and (asks_only_for_routes or reaches_needed_roles(facts, state, participants, client)):
            clients.append(client)
    return clients


def after_restarts(
    facts: Facts,
    state: FaultState,
    participants: Participants,
    starting: Iterable[tuple[str, int, int]],
    *,
    every_client: bool = False,
) -> FaultState:
    """Return the period `state`, postponed to begin when enough restarted nodes are ready for the group to serve.

    `starting` has (node, started at, ready at) for each restart. With `every_client`, all clients must be servable.
    """
    unready = [(node, ready_at) for node, started_at, ready_at in starting if started_at <= state.begin < ready_at]
    begin = state.begin
    for next_ready_at in sorted({ready_at for _, ready_at in unready}):
        still_starting = {node for node, ready_at in unready if ready_at > begin}
        # Are enough nodes up at `begin`, if those that are still starting count as down?
        if must_serve(facts, replace(state, down=state.down | still_starting), participants, every_client=every_client):
            break
        begin = next_ready_at  # no: try again when the next node is ready
    return replace(state, begin=min(begin, state.end))


def has_unclaimed_partial_cut(facts: Facts, state: FaultState, participants: Participants, elects: str) -> bool:
    """Tell whether the running voters, or the controllers, have a one-way or partial cut among them, and the system
    does not claim to serve during such a cut. Nodes that elect nobody need no such claim."""
    meta = facts.history.meta
    if not state.cut or meta.claims.serves_during_partial_cuts or elects in ("by-hand", "never"):
        return False
    electorates = (participants.voters, *(nodes for nodes, _ in participants.needed_roles))
    running = ({meta.host_of(node) for node in nodes if node not in state.down} for nodes in electorates)
    return any(_is_cut_partially(state, hosts) for hosts in running)


def _is_cut_partially(state: FaultState, hosts: set[str]) -> bool:
    """Tell whether two hosts are cut in only one direction, or are cut although a third one reaches both."""
    return any(
        (b, a) not in state.cut or any(state.connected(a, third) and state.connected(third, b) for third in hosts)
        for a, b in permutations(hosts, 2)
        if (a, b) in state.cut
    )


# --- Tells whether a majority of a group could have served under some faults, whatever its system promises.


def majority_could_serve(facts: Facts, group: str, span: Span, *, every_client: bool = False) -> bool:
    """Tell whether throughout a span a majority of the voters, and as many as a send needs, reached each other in both
    directions, and one of them reached the other needed roles and a client, or else `every_client`. It need not have
    been the leader."""
    members = participants(facts, group, at=span[0])
    members = replace(members, quorum=max(members.quorum, len(members.voters) // 2 + 1))
    least_clients = len(members.clients) if every_client else 1

    def has_server(state: FaultState) -> bool:
        leaders = possible_leaders(facts, state, members) if can_be_judged(state, members) else []
        return any(len(clients_served_by(facts, state, members, [node])) >= least_clients for node in leaders)

    return span[0] < span[1] and all(map(has_server, fault_states(facts, members.names, *span)))
