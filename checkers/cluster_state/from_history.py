"""Computes from a history how the nodes and network links changed state, for the report's picture of the cluster."""

from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby, pairwise
from operator import attrgetter, itemgetter
from typing import Final

from checkers.cluster_state.state import CHANGING, LEADER, ClusterState, Condition, Cuts, Links, NodeState, Role
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.observations import MAX_STATUS_GAP_NS, SIDE_CHANNEL, Status, as_integer
from checkers.facts.service.client_absences import hit_user_program
from checkers.history.columns import NEVER
from checkers.history.meta import Meta

type Changes[Value] = Sequence[tuple[int, Value]]
"""Values in the order of time, each with the time at which it began."""


@dataclass(frozen=True, slots=True)
class ClusterHistory:
    """How a cluster changed during a run, with times in nanoseconds.

    `groups` has the replicas of each group, and `helpers` the other nodes by their role, such as the name servers.
    `nodes` has the states of all these and of the client hosts. `log_ends` has the reported ends of each replica's log;
    for a node in several groups their sum.
    """

    groups: Mapping[str, Sequence[str]]
    helpers: Mapping[str, Sequence[str]]
    clients: Sequence[str]
    nodes: Mapping[str, Changes[NodeState]]
    links: Changes[Links]
    log_ends: Mapping[str, Changes[int]]

    @property
    def servers(self) -> list[str]:
        """Return all nodes, without the client hosts."""
        return [node for node in self.nodes if node not in self.clients]

    def change_times(self) -> list[int]:
        """Return the times at which a node or a link changed, in order. The first is 0."""
        node_times = {time for changes in self.nodes.values() for time, _ in changes}
        return sorted(node_times | {time for time, _ in self.links})

    def at(self, time: int) -> ClusterState:
        """Return the state at an instant."""
        nodes = {node: _value_at(changes, time) for node, changes in self.nodes.items()}
        return ClusterState(nodes, _value_at(self.links, time))


def cluster_history(facts: Facts) -> ClusterHistory:
    """Return how the state of each node and network link changed during a run, for the report's picture of the cluster.

    Roles are what each node said of itself, and only proven faults count. What was not recorded is `Condition.UNKNOWN`,
    or `Links.has_unknown`.
    """
    meta = facts.history.meta
    statuses = facts.observed.statuses or facts.observed.appointed
    groups = _replicas_by_group(meta, statuses)
    replicas = list(dict.fromkeys(node for nodes in groups.values() for node in nodes))
    helpers = _helpers_by_role(meta, replicas)
    names = list(dict.fromkeys([*replicas, *(node for nodes in helpers.values() for node in nodes), *meta.clients]))
    answers = _answers_by_node(facts, statuses)
    exits = _exit_times_by_node(facts)
    faults = [fault for fault in facts.faults if not hit_user_program(fault)]
    nodes = {}
    for node in names:
        is_added_later = node in replicas and meta.group_of_node(node) is None
        first_condition = Condition.ABSENT if is_added_later else Condition.UNKNOWN
        node_faults = [fault for fault in faults if node in fault.targets]
        nodes[node] = _node_changes(first_condition, answers.get(node, ()), exits.get(node, ()), node_faults)
    return ClusterHistory(
        groups=groups,
        helpers=helpers,
        clients=meta.clients,
        nodes=nodes,
        links=list(_link_changes(facts.faults, {name: meta.host_of(name) for name in names})),
        log_ends=_log_ends(facts, statuses),
    )


def _value_at[Value](changes: Changes[Value], time: int) -> Value:
    """Return the value that was in force at a time: that of the last change until then, or else the first."""
    return changes[max(bisect_right(changes, time, key=itemgetter(0)) - 1, 0)][1]


def _replicas_by_group(meta: Meta, statuses: Sequence[Status]) -> dict[str, list[str]]:
    """Return the replicas of each group: those with which the run began, and those that were started later."""
    groups = {name: dict.fromkeys((*group.nodes, *group.learners)) for name, group in meta.groups.items()}
    for status in statuses:
        if _is_replica_status(meta, status):
            groups.setdefault(status.group, {})[status.node] = None
    return {name: list(nodes) for name, nodes in groups.items()}


def _is_replica_status(meta: Meta, status: Status) -> bool:
    """Tell whether a status is that of a replica. Any other node has the name of its role in place of a group."""
    return status.group in meta.groups or status.group not in ("", meta.role_of(status.node))


def _helpers_by_role(meta: Meta, replicas: Sequence[str]) -> dict[str, list[str]]:
    """Return by role the nodes that are no replicas. Spare brokers that were never started are left out."""
    roles = meta.roles or {"namesrv": meta.name_servers}
    return {role: nodes for role, nodes in roles.items() if nodes and set(nodes).isdisjoint(replicas)}


def _answers_by_node(facts: Facts, statuses: Sequence[Status]) -> dict[str, list[Answer]]:
    """Return for each node how it answered the lab's polls, with the role that it reported.

    Only polls over the side channel count, which no fault of the network can have disturbed. A name server reports no
    status, so its answers to requests for routes are used.
    """
    meta = facts.history.meta
    answers: dict[str, list[Answer]] = {}
    for status in statuses:
        has_role = status.answered and _is_replica_status(meta, status) and meta.elects(status.group) != "leaderless"
        role = Role(status.group, status.role, status.term) if has_role else None
        asked = status.asked_at or status.time
        node_answers = answers.setdefault(status.node, [])
        is_same_poll = bool(node_answers) and node_answers[-1].asked_at == asked  # one answer, several groups
        time = node_answers[-1].time if is_same_poll else status.time
        answer = Answer(
            asked_at=asked, time=time, is_answered=status.answered, incarnation=status.incarnation, role=role
        )
        node_answers.append(answer)
    nodes_with_status = set(answers)
    for route in facts.observed.routes:
        if route.source == SIDE_CHANNEL and route.name_server not in nodes_with_status:
            asked = route.asked_at or route.time
            answers.setdefault(route.name_server, []).append(
                Answer(asked, route.time, route.answered, route.incarnation)
            )
    return answers


def _exit_times_by_node(facts: Facts) -> dict[str, list[int]]:
    """Return for each node the times at which its process exited."""
    exits: dict[str, list[int]] = {}
    for event in facts.history.lab("node-exit"):
        if isinstance(event.value, Mapping):
            exits.setdefault(str(event.value.get("node")), []).append(event.time)
    return exits


def _link_changes(all_faults: Sequence[RecordedFault], hosts: Mapping[str, str]) -> Iterator[tuple[int, Links]]:
    """Yield each time at which the set of cut links changed, with the new state of the links.

    `hosts` has the host of each node, since faults cut hosts apart.
    """
    faults = [step for step in all_faults if step.loses_packets]
    times = {0, *(time for fault in faults for time in (fault.inject_end, fault.heal_end))}
    previous = None
    for time in sorted(times):
        begun = [fault for fault in faults if fault.inject_end <= time]
        active = [fault for fault in begun if time < (fault.heal_end if fault.heal_seen else NEVER)]
        proven = [_cut_pairs(fault) for fault in active if fault.is_injection_proven and fault.cut is not None]
        pairs = frozenset[tuple[str, str]]().union(*proven)
        cuts = frozenset(
            (sender, receiver) for sender in hosts for receiver in hosts if (hosts[sender], hosts[receiver]) in pairs
        )
        has_unproven_healing = any(fault.heal_end <= time and not fault.is_healing_proven for fault in begun)
        links = Links(cuts, has_unknown=len(proven) < len(active) or has_unproven_healing)
        if links != previous:
            yield time, links
        previous = links


def _cut_pairs(fault: RecordedFault) -> Cuts:
    """Return the pairs of hosts that a fault separates. A node without power is shown as down, and not as cut off."""
    stopped = set(fault.targets if fault.has(Effect.ENDS_PROCESS) else ())
    return frozenset(pair for pair in fault.cut or () if stopped.isdisjoint(pair))


def _log_ends(facts: Facts, statuses: Sequence[Status]) -> dict[str, list[tuple[int, int]]]:
    """Return for each node how the end of its log moved: the time and the new end, summed over its groups.

    Masters and slaves of RocketMQ report their end under the name `max`.
    """
    events = facts.history.lab("status")
    maxima = {event.index: as_integer(event.value.get("max")) for event in events if isinstance(event.value, Mapping)}
    last_ends: dict[tuple[str, str], int] = {}  # by node and group
    ends: dict[str, list[tuple[int, int]]] = {}
    for status in statuses:
        end = maxima.get(status.index) if status.end is None else status.end
        if end is None or end < 0:
            continue
        growth = end - last_ends.get((status.node, status.group), 0)
        last_ends[status.node, status.group] = end
        reported = ends.setdefault(status.node, [])
        if growth or not reported:
            reported.append((status.time, growth + (reported[-1][1] if reported else 0)))
    return ends


# --- Works out how the state of one node changed, from its answers, its exits and the faults that stopped it.
#
# An answer holds until the next one, unless the lab did not ask for longer than the checks allow. The node is not
# observed during such a gap. A leader that steps down is known to lead only until its last answer as one, so an orderly
# handover never looks like two leaders.

ANSWER_HOLDS_NS: Final = 500_000_000
"""For how long an answer counts if no other follows in time."""
_TIME: Final = attrgetter("time")


@dataclass(frozen=True, slots=True)
class Answer:
    """The outcome of one question of the lab to a node. `role` is None if the node is no replica, or did not answer."""

    asked_at: int
    time: int
    is_answered: bool
    incarnation: str | None = None
    role: Role | None = None


@dataclass(frozen=True, slots=True)
class _Stop:
    """A process ends or is frozen. `fault` is the id of the fault that did it, and empty for any other exit."""

    time: int
    condition: Condition
    fault: str = ""


@dataclass(frozen=True, slots=True)
class _Healing:
    """The fault with the id `fault` is healed."""

    time: int
    fault: str


@dataclass(frozen=True, slots=True)
class _Gap:
    """From `time` on, the lab does not observe the node."""

    time: int


def _node_changes(
    first: Condition, answers: Sequence[Answer], exits: Sequence[int], faults: Sequence[RecordedFault]
) -> list[tuple[int, NodeState]]:
    """Return the states of a node, each with the time at which it began. The first begins at 0, in the condition
    `first`. `answers` are in the order of time, and `faults` are those that have the node as a target."""
    tracker = _Tracker(first)
    changes = [(0, tracker.state())]
    events: list[Answer | _Stop | _Healing | _Gap] = [*answers, *_stop_events(exits, faults), *_gaps(answers, exits)]
    events += _resignations(answers)
    for time, simultaneous in groupby(sorted(events, key=_TIME), _TIME):
        for event in simultaneous:
            tracker.apply(event)
        if (state := tracker.state()) != changes[-1][1]:
            changes.append((time, state))
    return changes


def _condition_after(fault: RecordedFault) -> Condition | None:
    """Return the condition in which a fault leaves its targets; None if it is unproven, or lets them run."""
    if not fault.is_injection_proven:
        return None
    if not fault.has(Effect.ENDS_PROCESS):
        return Condition.PAUSED if fault.has(Effect.FREEZES_PROCESS) else None
    if fault.has(Effect.LOSES_STORE):
        return Condition.DESTROYED
    return Condition.NO_POWER if fault.has(Effect.LOSES_UNSYNCED) else Condition.KILLED


def _stop_events(exits: Sequence[int], faults: Sequence[RecordedFault]) -> Iterator[_Stop | _Healing]:
    """Yield the events at which a node stopped, by a fault or by any other exit, and those at which these faults were
    healed."""
    unexplained = set(exits)
    for fault in faults:
        if (condition := _condition_after(fault)) is None:
            continue
        latest = fault.inject_end + ANSWER_HOLDS_NS  # the lab may notice the exit after the fault has ended
        caused = {time for time in exits if fault.inject_begin <= time <= latest and condition is not Condition.PAUSED}
        unexplained -= caused
        yield _Stop(min([fault.inject_end, *caused]), condition, fault.id)
        if fault.heal_seen:
            yield _Healing(fault.heal_end, fault.id)
    yield from (_Stop(time, Condition.DOWN) for time in unexplained)


def _gaps(answers: Sequence[Answer], exits: Sequence[int]) -> Iterator[_Gap]:
    """Yield an event for each long pause between the polls of a node, from which on its state is unknown.

    A pause after an exit counts too, since the node may have been started again meanwhile.
    """
    for time, following in pairwise(sorted([*(answer.time for answer in answers), *exits, int(NEVER)])):
        if following - time > MAX_STATUS_GAP_NS:
            yield _Gap(time + ANSWER_HOLDS_NS)


def _resignations(answers: Sequence[Answer]) -> Iterator[Answer]:
    """Yield a made-up answer with the role CHANGING for each leader that stepped down between two polls.

    It is dated just after the node's last answer as leader, so that an orderly handover never looks like two leaders.
    """
    as_leader: dict[str, Answer] = {}  # by group
    for answer in answers:
        if answer.role is None:
            as_leader.clear()
        elif answer.role.name == LEADER:
            as_leader[answer.role.group] = answer
        elif (last := as_leader.pop(answer.role.group, None)) and last.incarnation == answer.incarnation:
            yield replace(last, time=last.time + 1, role=Role(answer.role.group, CHANGING))


class _Tracker:
    """The state of a node after the events so far. An answer to a later question overrules every stop."""

    def __init__(self, first: Condition) -> None:
        self._observed = first
        self._roles: dict[str, Role] = {}
        self._stops: dict[str, Condition] = {}  # by the id of the fault
        self._stopped_at = -1
        self._incarnation: str | None = None

    def state(self) -> NodeState:
        """Return the node's present state. A fault that stops it counts first, then another exit, then its last
        answer."""
        by_faults = [condition for fault, condition in self._stops.items() if fault]
        condition = by_faults[-1] if by_faults else self._stops.get("", self._observed)
        return NodeState(condition, tuple(self._roles[group] for group in sorted(self._roles)))

    def apply(self, event: Answer | _Stop | _Healing | _Gap) -> None:
        """Update the node's state by the next event. An answer to a question from before the last stop is ignored."""
        if isinstance(event, _Stop):
            self._stops[event.fault] = event.condition
            self._stopped_at = event.time
            self._observed = Condition.UNKNOWN
        elif isinstance(event, _Healing):
            self._stops.pop(event.fault, None)
        elif isinstance(event, _Gap):
            self._stops.pop("", None)
            self._observed = Condition.UNKNOWN
        elif event.asked_at >= self._stopped_at:
            self._apply_answer(event)

    def _apply_answer(self, answer: Answer) -> None:
        """Update the node's condition and role from the outcome of one poll.

        A new process ends an exit that no fault explains, and a poll that was answered ends every stop.
        """
        if answer.incarnation != self._incarnation:
            self._stops.pop("", None)
        self._incarnation = answer.incarnation
        if not answer.is_answered:
            self._observed = Condition.SILENT
            return
        if self._observed is not Condition.UP:  # its roles in other groups are from before the interruption
            self._roles.clear()
        self._observed = Condition.UP
        self._stops.clear()
        if answer.role is not None:
            self._roles[answer.role.group] = answer.role
