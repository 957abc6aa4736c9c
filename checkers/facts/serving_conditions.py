"""Decides when a group had to serve: which nodes were down, and which hosts could not reach each other, at which times.

There are two views, each on its safe side. *Surely* broken is what a proven fault kept broken between the end of its
injection and the beginning of its healing. *Perhaps* broken is everything between the request for a fault and the end
of its healing, proven or not. A check that calls something impossible relies on what was surely broken. One that
demands progress does so only while nothing relevant is perhaps broken.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import combinations, pairwise
from operator import attrgetter
from typing import Final

from checkers.facts.facts import Facts
from checkers.facts.fault_disproofs import answers_across_cut as answers_across_cut
from checkers.facts.fault_disproofs import answers_to_clients as answers_to_clients
from checkers.facts.fault_disproofs import answers_while_down as answers_while_down
from checkers.facts.fault_effects import DEGRADES, STOPS_WORK, Effect
from checkers.facts.fault_windows import Proof, Window
from checkers.facts.group_changes import added_at
from checkers.facts.observations import Status
from checkers.history.columns import NEVER

MAX_VOTERS: Final = 13
"""Larger groups are not judged, since all their quorums would have to be tried."""

Span = tuple[int, int]

_REQUEST_TIME: Final = attrgetter("asked_at")


def merge_spans(spans: Iterable[Span]) -> list[Span]:
    """Join overlapping spans."""
    merged: list[Span] = []
    for begin, end in sorted(spans):
        if merged and begin <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(merged[-1][1], end))
        elif begin < end:
            merged.append((begin, end))
    return merged


def is_process_fault(window: Window) -> bool:
    """Tell whether a fault acts on processes."""
    return window.has(*STOPS_WORK)


def has_unknown_cut(window: Window) -> bool:
    """Tell whether a network fault does not record which hosts it separated."""
    return window.has(Effect.CUTS_NETWORK) and window.cut is None


def _has_unknown_targets(window: Window) -> bool:
    """Tell whether the record of a fault (`window`) fails to say what it hit.

    A fault that stops or slows nodes must list them in `targets`. Any other fault must list the pairs of hosts that it
    disconnected in `cut`, or else its effect counts as unknown.
    """
    acts_on_nodes = is_process_fault(window) or window.has(*DEGRADES)
    if acts_on_nodes:
        return not window.targets
    return not window.cut


def surely_down(facts: Facts, node: str) -> list[Span]:
    """Return the spans in which a node certainly did not run. Each begins with a proven fault that stopped it, and ends
    when any such fault of the node is healed or the node answers again."""
    node_faults = [fault for fault in facts.windows if is_process_fault(fault) and node in fault.targets]
    healing_times = [fault.heal_begin for fault in node_faults if fault.heal_seen]
    return merge_spans(
        (fault.inject_end, _surely_down_until(facts, node, fault, healing_times))
        for fault in node_faults
        if _keeps_node_down(fault)
    )


def _keeps_node_down(fault: Window) -> bool:
    """Tell whether a process fault is proven to have stopped its node until the healing. A plain restart starts the
    node at once, but a step of a rolling restart does not."""
    restarts_at_once = fault.has(Effect.RESTARTS_PROCESS) and not fault.roll
    return fault.is_injection_proven and not restarts_at_once


def _surely_down_until(facts: Facts, node: str, fault: Window, healing_times: Sequence[int]) -> int:
    """Return until when a fault certainly kept a node down: the next healing, or an earlier answered status poll.

    `healing_times` are those of all faults that stopped this node, since healing any of them may start it again.
    """
    later_healings = [time for time in healing_times if time >= fault.inject_end]
    healed_at = min([fault.heal_begin, *later_healings])
    if not facts.observed.statuses:  # polls are used only in systems whose nodes report Raft terms
        return healed_at
    answered_polls = facts.answers.statuses(node, fault.inject_end, healed_at)
    return answered_polls[0].asked_at if answered_polls else healed_at


def surely_disconnected(facts: Facts, node: str, peer: str) -> list[Span]:
    """Return when two nodes certainly could not exchange a question and its answer, because packets were lost in at
    least one direction."""
    a = facts.history.meta.host_of(node)
    b = facts.history.meta.host_of(peer)
    return merge_spans(
        (window.inject_end, window.heal_begin)
        for window in facts.windows
        if window.is_injection_proven and window.cut and ((a, b) in window.cut or (b, a) in window.cut)
    )


def surely_unreachable(facts: Facts, node: str, replica: str) -> list[Span]:
    """Return when a node certainly could not get an acknowledgement from a replica."""
    return merge_spans([*surely_down(facts, replica), *surely_disconnected(facts, node, replica)])


def last_effect(window: Window) -> int:
    """Return the last instant at which a fault may have an effect: the end of its healing, or the end of a one-time
    action such as a promotion. Any other fault lasts for ever (`NEVER`)."""
    if window.heal_seen:  # a healing was recorded
        return window.heal_end
    needs_no_healing = window.permanent  # `permanent`: the lab never undoes it
    is_one_time_action = needs_no_healing and not is_process_fault(window)  # a destroyed node stays down
    return window.inject_end if is_one_time_action else int(NEVER)


@dataclass(frozen=True, slots=True)
class FaultState:
    """What may be broken during one span of time: nodes that may be down, and ordered pairs of hosts that may be cut.

    `degraded` are nodes that may work badly: nobody can rely on them, and while one of them leads, nothing replaces it.
    A stall that only they explain needs an excuse (`checkers.checks.service.degradation_excuses`).
    `unclear` has the ids of faults whose effect is not known, such as a cut that is not recorded: while they last,
    nothing can be demanded of a group.
    """

    begin: int
    end: int
    down: frozenset[str]
    cut: frozenset[tuple[str, str]]
    unclear: tuple[str, ...]
    degraded: frozenset[str] = frozenset()

    def connected(self, a: str, b: str) -> bool:
        """Tell whether two hosts certainly reach each other in both directions."""
        return a == b or ((a, b) not in self.cut and (b, a) not in self.cut)


def exits(facts: Facts) -> list[tuple[str, int, int]]:
    """Return the nodes that exited, each with the time of the exit and the time at which it was ready again."""
    found = []
    for event in facts.history.lab("node-exit"):
        node = event.value.get("node") if isinstance(event.value, dict) else None
        if isinstance(node, str):
            found.append((node, event.time, _ready_after_exit(facts, node, event.time)))
    return found


def _ready_after_exit(facts: Facts, node: str, exited_at: int) -> int:
    """Return when a node was ready again after its process exited; NEVER if it never answered a status poll again.

    A node that answers but stays unready counts as ready after the time allowed for a start (`start_s`), so that a hang
    does not excuse an outage.
    """
    polls = (status for status in facts.observed.statuses if status.node == node)
    answers = [poll for poll in polls if poll.answered and poll.asked_at > exited_at]
    if not answers:
        return int(NEVER)
    deadline = min(answer.time for answer in answers) + round(facts.history.meta.start_s * 1e9)
    return _ready_in_all_groups_at(answers, deadline)


def _ready_without_polls(facts: Facts, node: str, exited_at: int) -> int:
    """Return when a node that reports no status, such as a name server, was ready again after its exit, or NEVER.

    A name server is ready once it lists all leaders, or they had time to register. For any other node, the time for a
    start must have passed since a proven healing.
    """
    meta = facts.history.meta
    routes = (route for route in facts.observed.routes if route.name_server == node)
    if answers := [route for route in routes if route.answered and route.asked_at > exited_at]:
        complete = (one for one in answers if sum(bool(it.leader) for it in one.groups.values()) >= len(meta.groups))
        return min([answers[0].time + round(meta.routing.up_s * 1e9), *(route.time for route in complete)])
    healed = (fault for fault in facts.windows if node in fault.targets and fault.healed is Proof.TRUE)
    ends = [fault.heal_end for fault in healed if fault.covers(exited_at) and is_process_fault(fault)]
    return max(ends) + round(meta.start_s * 1e9) if ends else int(NEVER)


def _ready_in_all_groups_at(statuses: Iterable[Status], deadline: int) -> int:
    """Return by when a node had reported itself ready in all its groups; `deadline` if it had not by then."""
    answers = [status for status in statuses if status.answered]
    groups = {answer.group for answer in answers}
    ready_in_all_at = max((_first_ready_at(answers, group) for group in groups), default=deadline)
    return min(ready_in_all_at, deadline)


def _first_ready_at(answers: Iterable[Status], group: str) -> int:
    """Return when a node first answered that it was ready in a group, or NEVER."""
    return min((answer.time for answer in answers if answer.ready and answer.group == group), default=int(NEVER))


def restarts(facts: Facts) -> list[tuple[str, int, int]]:
    """Return (node, started, ready) for each node that the healing of a fault started and that needed time to get
    ready. That time is capped by `Meta.start_s`."""
    polls = _polls_by_node(facts)
    starting = []
    for fault in facts.windows:
        for node in _nodes_started_by_healing(fault):
            ready_at = _restart_ready_at(facts, fault, polls.get(node, []))
            if ready_at is not None and ready_at > fault.heal_end:
                starting.append((node, fault.heal_end, ready_at))
    return starting


def _nodes_started_by_healing(fault: Window) -> Sequence[str]:
    """Return the nodes whose processes were started when a fault was healed: those that the fault had stopped, or that
    had given up, as over a failed disk. A frozen process is only resumed."""
    if not fault.heal_seen or fault.has(Effect.FREEZES_PROCESS):
        return ()
    return fault.targets if is_process_fault(fault) else _nodes_that_gave_up(fault)


def _restart_ready_at(facts: Facts, fault: Window, polls: Sequence[Status]) -> int | None:
    """Return when a node that a fault's healing started was ready, by its status `polls`; None if nothing tells."""
    # Ignore answers of the old process. If the fault did not stop it, it may answer until the healing ends.
    old_process_gone_at = fault.heal_begin if is_process_fault(fault) else fault.heal_end
    # Once it is able to rejoin, a node is given `start_s` seconds to become ready.
    deadline = _earliest_join_time(facts, fault.heal_end) + round(facts.history.meta.start_s * 1e9)
    return _ready_time_from_polls(facts, fault, polls, since=old_process_gone_at, latest=deadline)


def _polls_by_node(facts: Facts) -> dict[str, list[Status]]:
    """Return all status polls of each node, in the order of their requests."""
    polls: dict[str, list[Status]] = {}
    for status in sorted(facts.observed.all_statuses, key=_REQUEST_TIME):
        polls.setdefault(status.node, []).append(status)
    return polls


def _ready_time_from_polls(facts: Facts, fault: Window, polls: Sequence[Status], since: int, latest: int) -> int | None:
    """Return when a node's status `polls` after `since` first showed it ready, capped at `latest`.

    Without such polls, use the time of the fault's healing if the lab verified it (`Proof.TRUE`), or else None.
    """
    first_poll = bisect_right(polls, since, key=_REQUEST_TIME)
    if first_poll < len(polls):
        return _ready_in_all_groups_at(polls[first_poll : bisect_right(polls, latest, key=_REQUEST_TIME)], latest)
    if fault.healed is Proof.TRUE:
        healing_event = fault.ops[-1]
        return min(latest, facts.history.time_of(healing_event))
    return None


def _earliest_join_time(facts: Facts, started_at: int) -> int:
    """Return from when a restarted node can be expected to rejoin, which is normally at once.

    In some systems it needs a leader to rejoin. It may then have to wait until no node is down or cut off.
    """
    if not facts.history.meta.claims.restarted_need_leader:
        return started_at
    for begin, end in _disrupted_spans(facts):
        if begin <= started_at < end:
            return end
    return started_at


def _disrupted_spans(facts: Facts) -> list[Span]:
    """Return the disjoint spans of the run in which some node of the cluster may have been down or cut off."""
    faults = [fault for fault in facts.cluster_windows if is_process_fault(fault) or fault.loses_packets]
    run_end = facts.span.end
    return merge_spans((fault.inject_begin, min(last_effect(fault), run_end)) for fault in faults)


def _nodes_that_gave_up(window: Window) -> list[str]:
    """Return the nodes that the healing restarted because they had given up, for example over a failed disk."""
    evidence = window.evidence.get("heal")
    node_names = evidence.get("gave_up") if isinstance(evidence, dict) else None
    return [node for node in node_names if node in window.targets] if isinstance(node_names, list) else []


def fault_states(facts: Facts, names: Sequence[str], begin: int, end: int) -> list[FaultState]:
    """Divide a span of time wherever a fault of these nodes and hosts begins or ends. Return for each part which of
    them may be down, degraded or cut off."""
    wanted = set(names) | {facts.history.meta.host_of(name) for name in names}
    faults = [fault for fault in facts.windows if _may_disturb(fault, wanted)]
    absences = _node_absences(facts, wanted)  # (node, exited at, ready again at)
    states = []
    for since, until in pairwise(_instants_of_change(faults, absences, begin, end)):
        active = [fault for fault in faults if _may_act_between(fault, since, until)]
        exited_nodes = {node for node, exited_at, ready_at in absences if exited_at < until and ready_at > since}
        down = _stopped_nodes(active) | exited_nodes
        degraded = _degraded_names(facts, active, wanted) - down
        states.append(
            FaultState(since, until, down, _cut_pairs(active), _faults_with_unknown_targets(active), degraded)
        )
    return states


def _may_act_between(fault: Window, since: int, until: int) -> bool:
    """Tell whether a fault may have an effect in a span. A new member has one only while it joins or leaves."""
    has_joined = fault.has_only(Effect.ADDS_MEMBER) and fault.inject_end <= since and until <= fault.heal_begin
    return fault.inject_begin < until and last_effect(fault) > since and not has_joined


def _node_absences(facts: Facts, nodes: set[str]) -> list[tuple[str, int, int]]:
    """Return (node, begin, end) for each time in which one of these nodes could not serve, because it had exited or its
    group had not yet been given the topic."""
    polled = {status.node for status in facts.observed.statuses}
    absences = [
        (node, exited, ready if node in polled else _ready_without_polls(facts, node, exited))
        for node, exited, ready in exits(facts)
        if node in nodes
    ]
    for name, group in facts.history.meta.groups.items():
        topic_added_at = added_at(facts, name)
        if topic_added_at:
            absences += [(node, 0, topic_added_at) for node in group.nodes if node in nodes]
    return absences


def _may_disturb(fault: Window, names: set[str]) -> bool:
    """Tell whether a fault may keep some of these nodes and hosts from working or from reaching each other."""
    # These three effects are administrative changes, which stop no node and cut no link.
    if not fault.may_disturb_service(ignoring=[Effect.PROMOTES, Effect.ADDS_PARTITIONS, Effect.CHANGES_CONSUMERS]):
        return False
    cuts_them_apart = any(names.issuperset(link) for link in fault.cut or ())  # `cut`: the disconnected pairs
    if _only_cuts_links(fault):
        return cuts_them_apart or has_unknown_cut(fault)  # unknown links may be theirs
    return cuts_them_apart or fault.touches(names)


def _only_cuts_links(fault: Window) -> bool:
    """Tell whether a fault cuts network links, by its kind or by its recorded `cut`, and leaves processes running."""
    return (fault.has(Effect.CUTS_NETWORK) or bool(fault.cut)) and not is_process_fault(fault)


def _instants_of_change(
    windows: Iterable[Window], outages: Iterable[tuple[str, int, int]], begin: int, end: int
) -> list[int]:
    """Return the sorted times from `begin` to `end` at which the cluster's state may change, including these two.

    `windows` are the faults, and `outages` has (node, exited at, ready again at).
    """
    instants = {begin, end}
    for window in windows:
        instants.update((window.inject_begin, window.inject_end, window.heal_begin, window.heal_end))
    for _, exited, ready in outages:
        instants.update((exited, ready))
    return sorted(instant for instant in instants if begin <= instant <= end)


def _stopped_nodes(windows: Iterable[Window]) -> frozenset[str]:
    """Return the nodes whose processes these faults keep from working."""
    return frozenset(node for window in windows if is_process_fault(window) for node in window.targets)


def _degraded_names(facts: Facts, windows: Iterable[Window], names: Iterable[str]) -> frozenset[str]:
    """Return those of the nodes and hosts that these faults make work badly, directly or through their host."""
    targets = {target for window in windows if window.has(*DEGRADES) for target in window.targets}
    return frozenset(name for name in names if name in targets or facts.history.meta.host_of(name) in targets)


def _cut_pairs(windows: Iterable[Window]) -> frozenset[tuple[str, str]]:
    """Return the ordered pairs of hosts between which these faults drop packets."""
    return frozenset(pair for window in windows for pair in window.cut or ())


def _faults_with_unknown_targets(windows: Iterable[Window]) -> tuple[str, ...]:
    """Return the ids of the faults whose records do not say which nodes or links they hit."""
    return tuple(window.id for window in windows if _has_unknown_targets(window))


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


def _reaches_needed_roles(facts: Facts, state: FaultState, participants: Participants, name: str) -> bool:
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
    usable = [voter for voter in healthy if _reaches_needed_roles(facts, state, participants, voter)]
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
    if not _can_be_judged(state, participants):  # unknown fault effects or quorum, or too many nodes
        return False
    clients = _servable_clients(facts, state, participants)
    if every_client and len(clients) < len(participants.clients):
        return False
    return bool(clients)


def _can_be_judged(state: FaultState, participants: Participants) -> bool:
    """Tell whether the effects of all faults and the quorum are known, and the nodes few enough to try all quorums."""
    role_sizes = [len(nodes) for nodes, _ in participants.needed_roles]
    is_small = max([len(participants.voters), *role_sizes]) <= MAX_VOTERS
    return not state.unclear and participants.quorum >= 1 and is_small


def _servable_clients(facts: Facts, state: FaultState, participants: Participants) -> list[str]:
    """Return the client hosts that can send to a broker group despite the faults in `state`.

    Such a client is healthy, and reaches a name server, other needed services such as controllers, and every possible
    leader, since any of these may be elected.
    """
    host_of = facts.history.meta.host_of
    leader_hosts = [host_of(name) for name in possible_leaders(facts, state, participants)]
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
        if gets_routes and _reaches_needed_roles(facts, state, participants, client):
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


def leadership_spans(facts: Facts, group: str, nodes: Iterable[str]) -> list[Span]:
    """Return when one of these nodes certainly led its group, according to the status polls."""
    of_group = [status for status in facts.observed.statuses if status.group == group]
    answers = [status for status in of_group if status.answered and status.term is not None]
    term_begins = _term_begins(answers)
    return merge_spans(
        _proven_leadership_span(streak, term_begins) for streak in _leading_streaks(answers, frozenset(nodes))
    )


def spans_without_leader(facts: Facts, group: str, nodes: frozenset[str]) -> list[Span]:
    """Return when each of these nodes answered every status poll, and none of them said that it led its group."""
    spans = []
    following_since: dict[str, int] = {}
    last_asked_at: dict[str, int] = {}
    for status in facts.observed.statuses:
        if status.group != group or status.node not in nodes:
            continue
        last_asked_at[status.node] = status.asked_at
        if status.answered and status.role != "leader":
            following_since.setdefault(status.node, status.time)
        else:
            following_since.pop(status.node, None)
        if len(following_since) == len(nodes):
            spans.append((max(following_since.values()), min(last_asked_at.values())))
    return merge_spans(spans)


def _proven_leadership_span(streak: Sequence[Status], term_begins: dict[int, int]) -> Span:
    """Return (begin, end) of the time in which a node certainly was the leader. `streak` has consecutive status polls
    in which it led one term. The span ends early if a later term began."""
    led_term = streak[0].term or 0
    later_begins = [begin for term, begin in term_begins.items() if term > led_term]
    # A status was true at some instant of its poll, so only the time from first answer to last request is certain.
    return streak[0].time, min([streak[-1].asked_at, *later_begins])


def _term_begins(answers: Iterable[Status]) -> dict[int, int]:
    """Return for each leader's term when the first status poll that reported it was sent."""
    begins: dict[int, int] = {}
    for answer in answers:
        term = answer.term or 0
        begins[term] = min(answer.asked_at, begins.get(term, answer.asked_at))
    return begins


def _leading_streaks(answers: Iterable[Status], nodes: frozenset[str]) -> list[list[Status]]:
    """Group the answers in which one of `nodes` leads, by node and term.

    An answer in which the node does not lead ends its streak, since some systems have only one term.
    """
    streaks: dict[tuple[str, int | None, int], list[Status]] = {}
    interruptions: Counter[str] = Counter()
    for answer in answers:
        if not answer.leads:
            interruptions[answer.node] += 1
        elif answer.node in nodes:
            key = (answer.node, answer.term, interruptions[answer.node])
            streaks.setdefault(key, []).append(answer)
    return list(streaks.values())
