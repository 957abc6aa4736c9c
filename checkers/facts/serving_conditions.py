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
from typing import Final, NamedTuple

from checkers.facts.facts import Facts
from checkers.facts.fault_effects import DEGRADES, SILENCES, STOPS_WORK, Effect
from checkers.facts.fault_windows import Proof, Window
from checkers.facts.group_changes import added_at
from checkers.facts.observations import SIDE_CHANNEL, Route, Status, parse_integer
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
    """Tell whether it is not known which nodes a fault keeps from working."""
    if is_process_fault(window) or window.has(*DEGRADES):
        return not window.targets
    return has_unknown_cut(window) or not window.cut


def surely_down(facts: Facts, node: str) -> list[Span]:
    """Return the spans in which a node certainly did not run. Each begins with a proven fault that stopped it, and ends
    when any such fault of the node is healed or the node answers again."""
    node_faults = [fault for fault in facts.windows if is_process_fault(fault) and node in fault.targets]
    healings = [fault.heal_begin for fault in node_faults if fault.heal_seen]
    spans = []
    for fault in node_faults:
        restarts_at_once = fault.has(Effect.RESTARTS_PROCESS) and not fault.roll
        if not fault.is_injection_proven or restarts_at_once:
            continue
        later_healings = [healing for healing in healings if healing >= fault.inject_end]
        first_healing = min([fault.heal_begin, *later_healings])
        answers = facts.answers.statuses(node, fault.inject_end, first_healing) if facts.observed.statuses else []
        spans.append((fault.inject_end, answers[0].asked_at if answers else first_healing))
    return merge_spans(spans)


def answers_while_down(facts: Facts, window: Window) -> list[Status]:
    """Return the status answers that disprove a kill, destruction or pause (`window`): the very process that it hit
    gave them, between the injection and any healing."""
    if not window.has(*SILENCES):
        return []
    impossible: list[Status] = []
    for node in window.targets:
        healed_at = _healed_at(facts, window, node)
        polls = facts.answers.statuses(node, window.inject_end, healed_at)
        answers = [status for status in polls if status.time < healed_at]
        if not answers:
            continue
        hit_incarnation = _incarnation_at(facts, node, window.inject_begin)
        if hit_incarnation is not None:
            impossible += [status for status in answers if status.incarnation == hit_incarnation]
    return impossible


def _incarnation_at(facts: Facts, node: str, instant: int) -> str | None:
    """Return the incarnation that a node last reported up to an instant, or None if it had reported none."""
    asked_before = facts.answers.statuses(node, -int(NEVER), instant + 1)
    answers = [status for status in asked_before if status.time <= instant and status.incarnation is not None]
    if not answers:
        return None
    return max(answers, key=lambda status: status.time).incarnation


def answers_to_clients(facts: Facts, window: Window) -> list[tuple[int, int, str]]:
    """Return the client operations that disprove a kill, destruction or pause (`window`), since its target answered
    them between the injection and any healing. Each is (invocation event, completion event, node).

    Nodes that may have restarted meanwhile are left out, since clients do not learn which process answers. So are
    messages pushed to consumers, which have no request time.
    """
    if not window.has(*SILENCES):
        return []
    impossible: list[tuple[int, int, str]] = []
    for node in window.targets:
        healed_at = _healed_at(facts, window, node)
        operations = facts.answers.operations(node, window.inject_end, healed_at)
        if operations and _started_once(facts, window, node, healed_at):
            impossible += [(invoked, returned, node) for invoked, returned in operations]
    return sorted(impossible)


def _healed_at(facts: Facts, fault: Window, node: str) -> int:
    """Return the earliest time at which a node that a fault has stopped may run again. Any fault's healing may start
    it."""
    healings = (other.heal_begin for other in facts.windows if other.heal_seen and node in other.targets)
    return min((fault.heal_begin, *(begin for begin in healings if begin >= fault.inject_end)))


class _Sighting(NamedTuple):
    """The incarnation that a node reported in one status answer, with the times of the question and the answer."""

    asked_at: int
    answered: int
    incarnation: int | None


def _sightings(facts: Facts, node: str) -> list[_Sighting]:
    """Return which incarnation of a node gave each of its status answers, in the order of the answers."""
    statuses = (*facts.observed.statuses, *facts.observed.appointed)
    answers = [status for status in statuses if status.node == node and status.answered]
    return [_Sighting(answer.asked_at, answer.time, parse_integer(answer.incarnation)) for answer in answers]


def _started_once(facts: Facts, fault: Window, node: str, until: int) -> bool:
    """Tell whether a node's status answers show no restart during a fault, except by the healing at `until`. Each
    answer has an incarnation number, which grows with each start."""
    answers = _sightings(facts, node)
    before = [answer for answer in answers if answer.answered <= fault.inject_begin]
    during = [answer for answer in answers if answer.asked_at > fault.inject_end and answer.answered < until]
    after = [answer for answer in answers if answer.asked_at >= until]
    hit_incarnation = before[-1].incarnation if before else None
    if hit_incarnation is None:
        return False
    if any(answer.incarnation != hit_incarnation for answer in during):
        return False
    if not after:
        return True
    next_incarnation = min(after, key=lambda answer: (answer.asked_at, answer.answered)).incarnation
    starts_by_healing = 1 if fault.has(Effect.ENDS_PROCESS) else 0
    return next_incarnation is not None and next_incarnation <= hit_incarnation + starts_by_healing


def answers_across_cut(facts: Facts, window: Window) -> list[Route]:
    """Return the name servers' answers that disprove a network partition (`window`): a client's host asked and was
    answered while the link between the two should have been cut."""
    if not window.cut:
        return []
    return [
        route
        for route in facts.observed.routes
        if route.answered
        and route.source != SIDE_CHANNEL
        and window.inject_end < route.asked_at
        and route.time < window.heal_begin
        and not window.cut.isdisjoint(_both_directions(route.source, facts.history.meta.host_of(route.name_server)))
    ]


def _both_directions(a: str, b: str) -> tuple[tuple[str, str], tuple[str, str]]:
    return (a, b), (b, a)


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
    """Return the last instant at which a fault may have an effect: `NEVER` if nothing healed it, or if it took nodes
    away for good."""
    if window.heal_seen:  # even a permanent fault may be healed: a destroyed node may rejoin
        return window.heal_end
    is_one_time_action = window.permanent and not is_process_fault(window)  # such as a promotion
    return window.inject_end if is_one_time_action else int(NEVER)


@dataclass(frozen=True, slots=True)
class FaultState:
    """What may be broken during one span of time: nodes that may be down, and ordered pairs of hosts that may be cut.

    `degraded` are nodes that may work badly: nobody can rely on them, and while one of them leads, nothing replaces it.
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
    """Return when a node was ready again after an exit; NEVER if it never answered again. One that answers and does not
    get ready hangs, which excuses nothing, so it counts as ready after the time allowed for a start."""
    polls = (status for status in facts.observed.statuses if status.node == node)
    answers = [poll for poll in polls if poll.answered and poll.asked_at > exited_at]
    if not answers:
        return int(NEVER)
    deadline = min(answer.time for answer in answers) + round(facts.history.meta.start_s * 1e9)
    return _ready_at(answers, deadline)


def _ready_at(statuses: Iterable[Status], latest: int) -> int:
    """Return when a node's answers first showed it ready in each of its groups, or `latest` if that is earlier."""
    by_group: dict[str, int] = {}
    for status in statuses:
        if status.answered:
            ready_at = status.time if status.ready else latest
            by_group[status.group] = min(by_group.get(status.group, latest), ready_at)
    return max(by_group.values(), default=latest)


def restarts(facts: Facts) -> list[tuple[str, int, int]]:
    """Return (node, started, ready) for each node that the healing of a fault started and that needed time to get
    ready. That time is capped by `Meta.start_s`."""
    polls = _polls_by_node(facts)
    starting = []
    for fault in facts.windows:
        if not fault.heal_seen or fault.has_only(Effect.FREEZES_PROCESS):
            continue
        was_killed = is_process_fault(fault)
        # A node that had given up went on answering until the healing killed it.
        since = fault.heal_begin if was_killed else fault.heal_end
        deadline = _able_to_join(facts, fault.heal_end) + round(facts.history.meta.start_s * 1e9)
        restarted_nodes = fault.targets if was_killed else _gave_up(fault)
        for node in restarted_nodes:
            ready = _ready_after_healing(facts, fault, polls.get(node, []), since, deadline)
            if ready is not None and ready > fault.heal_end:
                starting.append((node, fault.heal_end, ready))
    return starting


def _polls_by_node(facts: Facts) -> dict[str, list[Status]]:
    """Return all status polls of each node, in the order of their requests."""
    polls: dict[str, list[Status]] = {}
    for status in sorted((*facts.observed.statuses, *facts.observed.appointed), key=_REQUEST_TIME):
        polls.setdefault(status.node, []).append(status)
    return polls


def _ready_after_healing(facts: Facts, fault: Window, polls: Sequence[Status], since: int, latest: int) -> int | None:
    """Return when a node's `polls` after `since` first showed it ready, but no later than `latest`.

    A node that was not polled any more is ready when the fault's healing is proven; without that proof, return None.
    """
    first = bisect_right(polls, since, key=_REQUEST_TIME)
    if first < len(polls):
        return _ready_at(polls[first : bisect_right(polls, latest, key=_REQUEST_TIME)], latest)
    if fault.healed is Proof.TRUE:
        healing_event = fault.ops[-1]
        return min(latest, facts.history.time_of(healing_event))
    return None


def _able_to_join(facts: Facts, started: int) -> int:
    """Return from when on a node that was started at an instant can get ready. One that needs a leader for that may
    have to wait until no other node is down or cut off."""
    if facts.history.meta.claims.restarted_need_leader:
        for fault in sorted(facts.cluster_windows, key=attrgetter("inject_begin")):
            if fault.inject_begin <= started and (is_process_fault(fault) or fault.loses_packets):
                started = max(started, min(last_effect(fault), facts.span.end))
    return started


def _gave_up(window: Window) -> list[str]:
    """Return the nodes that the healing restarted because they had given up, for example over a failed disk."""
    evidence = window.evidence.get("heal")
    node_names = evidence.get("gave_up") if isinstance(evidence, dict) else None
    return [node for node in node_names if node in window.targets] if isinstance(node_names, list) else []


def fault_states(facts: Facts, names: Sequence[str], begin: int, end: int) -> list[FaultState]:
    """Divide a span of time wherever a fault of these nodes and hosts begins or ends. Return for each part which of
    them may be down, degraded or cut off."""
    wanted = set(names) | {facts.history.meta.host_of(name) for name in names}
    faults = [fault for fault in facts.windows if _may_disturb(fault, wanted)]
    absences = _node_absences(facts, wanted)
    states = []
    for since, until in pairwise(_instants_of_change(faults, absences, begin, end)):
        active = [fault for fault in faults if fault.inject_begin < until and last_effect(fault) > since]
        exited_nodes = {node for node, exited, ready in absences if exited < until and ready > since}
        down = _stopped_nodes(active) | exited_nodes
        degraded = _degraded_names(facts, active, wanted) - down
        states.append(FaultState(since, until, down, _cut_pairs(active), _unclear_faults(active), degraded))
    return states


def _node_absences(facts: Facts, nodes: set[str]) -> list[tuple[str, int, int]]:
    """Return (node, begin, end) for each time in which one of these nodes could not serve, because it had exited or its
    group had not yet been given the topic."""
    absences = [(node, exited, ready) for node, exited, ready in exits(facts) if node in nodes]
    for name, group in facts.history.meta.groups.items():
        topic_added_at = added_at(facts, name)
        if topic_added_at:
            absences += [(node, 0, topic_added_at) for node in group.nodes if node in nodes]
    return absences


def _may_disturb(fault: Window, names: set[str]) -> bool:
    """Tell whether a fault may keep some of these nodes and hosts from working or from reaching each other."""
    if not fault.may_disturb_service(ignoring=[Effect.PROMOTES, Effect.ADDS_PARTITIONS, Effect.CHANGES_CONSUMERS]):
        return False
    cut_pairs = fault.cut or frozenset()
    if any(names.issuperset(pair) for pair in cut_pairs):
        return True
    cuts_links = fault.has(Effect.CUTS_NETWORK) or bool(cut_pairs)
    if cuts_links and not is_process_fault(fault):
        return has_unknown_cut(fault)
    return fault.touches(names)


def _instants_of_change(
    windows: Iterable[Window], outages: Iterable[tuple[str, int, int]], begin: int, end: int
) -> list[int]:
    """Return in order `begin`, `end` and the instants between them at which an injection, a healing or the outage of a
    node that exited begins or ends."""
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


def _unclear_faults(windows: Iterable[Window]) -> tuple[str, ...]:
    """Return the ids of those faults of which it is not known which nodes they keep from working."""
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


def _connected_sets(facts: Facts, state: FaultState, nodes: Iterable[str], size: int) -> Iterator[tuple[str, ...]]:
    """Yield the sets of so many healthy nodes that all reach each other. Roles have a handful of nodes, so all
    combinations are tried."""
    host = facts.history.meta.host_of
    healthy = [node for node in nodes if node not in state.down | state.degraded]
    for chosen in combinations(healthy, max(size, 0)):
        if all(state.connected(host(a), host(b)) for a, b in combinations(chosen, 2)):
            yield chosen


def _reaches_needed_roles(facts: Facts, state: FaultState, participants: Participants, name: str) -> bool:
    """Tell whether a node or host reaches as many healthy and connected nodes of each other role as sends need."""
    host = facts.history.meta.host_of
    for nodes, needed_count in participants.needed_roles:
        reachable = [node for node in nodes if state.connected(host(name), host(node))]
        if not any(_connected_sets(facts, state, reachable, needed_count)):
            return False
    return True


def possible_leaders(facts: Facts, state: FaultState, participants: Participants) -> list[str]:
    """Return the healthy voters that reach a quorum, themselves included, in both directions. Any of them may lead.

    The result is empty if there is no quorum whose voters all reach each other and the other roles that sends need.
    """
    host = facts.history.meta.host_of
    healthy = [voter for voter in participants.voters if voter not in state.down | state.degraded]
    usable = [voter for voter in healthy if _reaches_needed_roles(facts, state, participants, voter)]
    if not any(_connected_sets(facts, state, usable, participants.quorum)):
        return []
    votes = {voter: sum(state.connected(host(voter), host(peer)) for peer in usable) for voter in usable}
    return [voter for voter in usable if votes[voter] >= participants.quorum]


def stuck_voters(facts: Facts, state: FaultState, participants: Participants, elects: str) -> frozenset[str]:
    """Return the voters that cannot serve under the faults of `state`, and yet would not be replaced if they led.

    Without automatic elections (`elects`), these are all that cannot serve. Otherwise they are the slow ones, whose
    followers still hear them, and those that have lost their followers but still reach a controller.
    """
    host = facts.history.meta.host_of
    voters = frozenset(participants.voters)
    unable_to_lead = voters - set(possible_leaders(facts, state, participants))
    if elects in ("by-hand", "never"):
        return unable_to_lead
    controllers = [node for nodes, _ in participants.needed_roles for node in nodes if node not in state.down]
    stuck = voters & state.degraded
    for node in unable_to_lead - state.down:
        if any(state.connected(host(node), host(controller)) for controller in controllers):
            stuck |= {node}
    return stuck


def must_serve(facts: Facts, state: FaultState, participants: Participants, *, every_client: bool = False) -> bool:
    """Tell whether a group must make progress in a state.

    It must if a quorum is healthy and connected, and if a client host (or every one) reaches all possible leaders and a
    running name server that reaches them, too. A client that reaches a quorum but not the leader can demand nothing:
    the leader has its quorum, so nobody will replace it. While there are `stuck_voters`, a group must serve only
    as long as another one leads (`leadership_spans`).
    """
    role_sizes = [len(nodes) for nodes, _ in participants.needed_roles]
    is_too_large = max([len(participants.voters), *role_sizes]) > MAX_VOTERS
    if state.unclear or participants.quorum < 1 or is_too_large:
        return False
    clients = _servable_clients(facts, state, participants)
    if every_client and len(clients) < len(participants.clients):
        return False
    return bool(clients)


def _servable_clients(facts: Facts, state: FaultState, participants: Participants) -> list[str]:
    """Return the healthy clients that reach all possible leaders, a usable name server and the other needed roles."""
    host = facts.history.meta.host_of
    leaders = [host(name) for name in possible_leaders(facts, state, participants)]
    if not leaders:
        return []

    def reaches_leaders(source: str) -> bool:
        return all(state.connected(source, leader) for leader in leaders)

    unreliable = state.down | state.degraded
    healthy_servers = [host(name) for name in participants.name_servers if name not in unreliable]
    usable_servers = [server for server in healthy_servers if reaches_leaders(server)]
    clients = []
    for client in participants.clients:
        if client in unreliable or not reaches_leaders(client):
            continue
        gets_routes = any(state.connected(client, server) for server in usable_servers)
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
    """Return `state` with its beginning postponed until enough nodes have finished starting for the group to serve.

    `starting` has (node, started, ready) for each start. A node that the group does not need postpones nothing.
    """
    begin = state.begin
    waiting = sorted((ready, node) for node, started, ready in starting if started <= begin < ready)
    while waiting:
        without_waiting = replace(state, down=state.down.union(node for _, node in waiting))
        if must_serve(facts, without_waiting, participants, every_client=every_client):
            break
        begin, _ = waiting.pop(0)  # the next node gets ready
    return replace(state, begin=min(begin, state.end))


def leadership_spans(facts: Facts, group: str, nodes: Iterable[str]) -> list[Span]:
    """Return when one of these nodes certainly led its group.

    A span runs from the first to the last of consecutive answers in which a node leads one term. It ends earlier if any
    node has reported a later term by then.
    """
    of_group = [status for status in facts.observed.statuses if status.group == group]
    answers = [status for status in of_group if status.answered and status.term is not None]
    term_begins = _term_begins(answers)
    spans = []
    for streak in _leading_streaks(answers, frozenset(nodes)):
        led_term = streak[0].term or 0
        later_begins = [begin for term, begin in term_begins.items() if term > led_term]
        end = min([streak[-1].asked_at, *later_begins])
        spans.append((streak[0].time, end))
    return merge_spans(spans)


def _term_begins(answers: Iterable[Status]) -> dict[int, int]:
    """Return for each term the time of the earliest question whose answer reported it."""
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
