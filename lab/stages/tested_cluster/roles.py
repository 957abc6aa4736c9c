"""The roles in a running cluster: the members of each group, its leader, and its free spares."""

import asyncio
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from lab.plan.schedules.threads import client_reports
from lab.plan.topology import NAMESRV, PROXY, Group, controller_parts, groups_of_faults
from lab.stages.tested_cluster.readiness import RoutedLeaders, reasons_not_ready
from lab.stages.tested_cluster.replica_progress import ReplicaProgress
from lab.systems.interface.contract import View, Views
from nemesis.effects import Effect
from nemesis.targets import NON_LEADER
from nemesis.world import NodeState, Part, Role, RoleReport
lazy from lab.stages.tested_cluster.running_cluster import RunningCluster

GENERIC_ROLE_BY_NAME = {NAMESRV: Role.NAME_SERVER, PROXY: Role.PROXY}
"""The roles beside the brokers for which faults have words of their own."""


@dataclass(frozen=True, slots=True)
class _Survey:
    """The results of one round of questions to all nodes."""

    answers: Mapping[str, Views]  # by node
    controllers: Mapping[str, tuple[Part, ...]]  # by name server: its role among the controllers
    coordinators: Collection[str]  # the brokers that coordinate the consumers
    running: Collection[str]  # the nodes that still ran after the last answer


class Roles:
    """Asks the nodes for their roles, and remembers which nodes were removed from their group and which spares are
    used."""

    def __init__(self, cluster: RunningCluster) -> None:
        """Set up the record of who leads and who belongs to each replica group. No node has been asked yet."""
        self._cluster = cluster
        self.topic = cluster.plan.load.topic  # nodes are asked for their roles in this topic
        self.unplanned_faults: set[str] = set()  # faults that a program has requested beyond the plan

        # What the nodes have answered
        self.last: dict[str, Views] = {}  # by node: its newest status in each group, however old
        self.last_leader: dict[str, str] = {}  # by group
        self.has_answered: dict[str, bool] = {}  # by node: whether it answered its newest request
        self.answered_incarnation: dict[str, int] = {}  # by node: which of its starts gave the status in `last`
        self.progress = ReplicaProgress()  # which replicas lag

        # Membership
        self.left: list[str] = []  # nodes that were removed from their group and not added again
        # Groups that take no sends: a step of the plan will add them later, or has removed them.
        self.unused_groups = set(groups_of_faults(cluster.plan, Effect.ADDS_GROUP))
        self._taken_spares: set[str] = set()
        self._initial_replicas: dict[str, tuple[str, ...]] = {}  # by group
        # By group: its replicas after an operator has raised their number; None before such a request.
        self._grown_replicas: dict[str, tuple[str, ...]] | None = None

        # The load replaces these defaults by lookups in its client workers.
        self.client_state: Callable[[str], NodeState] = lambda host: NodeState.RUNNING
        self.client_received: Callable[[str], int] = lambda host: 0

    def used_groups(self) -> list[Group]:
        """Return the replica groups that take sends now, without those that the plan adds later or has removed."""
        return [group for group in self._cluster.topology.groups if group.name not in self.unused_groups]

    def replicas(self, group: Group) -> tuple[str, ...]:
        """Return the brokers that hold a replica of a group: those from the cluster's start, and those that were added
        when an operator raised the number of replicas."""
        initial = self._initial_replicas.get(group.name, group.nodes)
        grown = (self._grown_replicas or {}).get(group.name)
        if not grown:
            return initial
        return tuple(node for node in group.nodes if node in initial or node in grown)

    def expect_more_replicas(self) -> None:
        """Begin to track each group's replicas from its leader's status, after an operator has asked for more."""
        self._grown_replicas = self._grown_replicas or {}  # None means that they are not tracked

    def learn_replicas(self, group: Group, views: Views) -> None:
        """Store the voters that a group's leader reports as the group's initial replicas. ``views`` has each node's
        status. A partition may have replicas on only some of the brokers."""
        for status in views.values():
            if status.leads and status.voters:
                self._initial_replicas[group.name] = tuple(node for node in group.nodes if node in status.voters)

    def members(self, group: Group) -> tuple[str, ...]:
        """Return a replica group's present members: started at least once, and neither destroyed nor removed
        (`left`)."""
        gone = (NodeState.ABSENT, NodeState.DESTROYED)
        return tuple(
            node
            for node in (*self.replicas(group), *group.spares)
            if node not in self.left and self._cluster.supervisor.state(node) not in gone
        )

    def excluded(self) -> tuple[str, ...]:
        """Return the destroyed brokers and spares, and the initial brokers that have left their group.

        A spare that has joined and left again does not count, since the cluster is then as it began.
        """
        initial_brokers = self._cluster.topology.brokers
        removed = [node for node in initial_brokers if node in self.left]
        gone = {*removed, *self.destroyed()}
        return tuple(node for node in initial_brokers + self._cluster.topology.spares if node in gone)

    def destroyed(self) -> tuple[str, ...]:
        """Return the brokers that a fault destroyed."""
        topology = self._cluster.topology
        return tuple(node for node in topology.brokers + topology.spares if self._is_destroyed(node))

    def _is_destroyed(self, node: str) -> bool:
        return self._cluster.supervisor.state(node) is NodeState.DESTROYED

    def take_spare(self, group: Group) -> str | None:
        """Reserve and return a spare node of the group that was never started; None if none is left."""
        state = self._cluster.supervisor.state
        free = (node for node in group.spares if state(node) is NodeState.ABSENT and node not in self._taken_spares)
        spare = next(free, None)
        if spare is not None:
            self._taken_spares.add(spare)
        return spare

    async def ask(self, node: str) -> Views | None:
        """Ask a node for its status in each group, and return it; None if the node does not answer.

        The answer also updates what is known of the leaders, the replicas and their progress.
        """
        incarnation = self._cluster.supervisor.incarnation(node)
        views = await self._cluster.system.observe(node, self.topic)
        self.has_answered[node] = views is not None
        if views is not None:
            self._remember_answer(node, incarnation, views)
        return views

    def _remember_answer(self, node: str, incarnation: int, status_by_group: Views) -> None:
        """Store a node's status, and update from it the known leaders, replicas and replication progress."""
        self.last[node] = status_by_group
        self.answered_incarnation[node] = incarnation
        self.progress.note(node, incarnation, status_by_group, self._cluster.clock.monotonic())
        for group_name, status in status_by_group.items():
            if not status.leads:
                continue
            self.last_leader[group_name] = node
            if self._grown_replicas is not None and status.voters:  # tracked once an operator asks for more replicas
                self._grown_replicas[group_name] = status.voters

    async def ask_all(self) -> dict[str, dict[str, View]]:
        """Ask all running brokers, except removed ones (`left`); return the statuses by replica group and node."""
        running = self._cluster.supervisor.running_pids()
        brokers = [node for node in self._brokers() if node in running and node not in self.left]
        answers = await self._ask_concurrently(brokers)
        by_group = {}
        for group in self._cluster.topology.groups:
            by_group[group.name] = {node: views[group.name] for node, views in answers.items() if group.name in views}
        return by_group

    def _brokers(self) -> list[str]:
        """Return the nodes and spares of all groups, each once."""
        brokers: list[str] = []
        for group in self._cluster.topology.groups:
            brokers += [*group.nodes, *group.spares]
        return list(dict.fromkeys(brokers))

    async def routed_leaders(self) -> RoutedLeaders:
        """Return by name server the leader of each group (None: no answer); {} in a system without name servers."""
        routes = self._cluster.system.abilities.routes
        if routes is None:
            return {}
        name_servers = self._cluster.topology.namesrvs
        answers = await asyncio.gather(*map(routes.masters, name_servers))
        return dict(zip(name_servers, answers, strict=True))

    def reasons_not_ready(self, group: Group, views: Views, routed: RoutedLeaders) -> tuple[str, ...]:
        """Return why a replica group does not have one leader and equal replicas; () if it has.

        ``views`` has each node's status, and ``routed`` the leaders that each name server reports.
        """
        system = self._cluster.system
        words = system.declaration.words
        return reasons_not_ready(group, self.members(group), views, routed, words, has_leaders=system.has_leaders)

    async def reports(self) -> Mapping[str, RoleReport]:
        """Return every node and client host with its role, as the nodes themselves report it."""
        brokers = self._brokers()
        nodes = self._present_nodes(brokers)
        survey = await self._survey_nodes(nodes, brokers)  # one round of status requests
        reports: dict[str, RoleReport] = {}
        for node in nodes:
            if node in brokers:
                reports[node] = self._broker_report(node, survey)
            else:
                reports[node] = self._node_report(node, survey)
        for client in client_reports(self._cluster.plan, self._cluster.topology):
            reports[client.node] = self._with_client_state(client)
        return reports

    def _present_nodes(self, brokers: Sequence[str]) -> list[str]:
        """Return the name servers, brokers and other nodes, without brokers that were never started or were removed."""
        topology = self._cluster.topology
        state = self._cluster.supervisor.state
        absent = {node for node in brokers if state(node) is NodeState.ABSENT or node in self.left}
        others = [node for node in topology.nodes if node not in brokers and node not in topology.namesrvs]
        return [node for node in (*topology.namesrvs, *brokers, *others) if node not in absent]

    async def _survey_nodes(self, nodes: Sequence[str], brokers: Sequence[str]) -> _Survey:
        """Ask the nodes for their status, which one leads the controllers, and which brokers coordinate consumers."""
        awake = self._running_and_unpaused(nodes)
        answers = await self._ask_concurrently([node for node in awake if self._reports_status(node)])
        controller_roles = controller_parts(self._cluster.topology, await self._leading_controller(awake))
        coordinators = await self._coordinators([node for node in answers if node in brokers])
        still_running = self._cluster.supervisor.running_pids()  # a node may have exited meanwhile
        return _Survey(answers, controller_roles, coordinators, still_running)

    def _running_and_unpaused(self, nodes: Sequence[str]) -> list[str]:
        """Return those of the nodes that could answer a request."""
        supervisor = self._cluster.supervisor
        running = supervisor.running_pids()
        return [node for node in nodes if node in running and supervisor.state(node) is not NodeState.PAUSED]

    def _reports_status(self, node: str) -> bool:
        """Return whether the nodes of this node's role answer status questions."""
        role_name = self._cluster.topology.role_of(node)
        return any(role.is_observed for role in self._cluster.system.declaration.roles if role.name == role_name)

    def _node_report(self, node: str, survey: _Survey) -> RoleReport:
        """Return a node's role and liveness, by which faults choose their targets. Fields for brokers stay empty.

        A node is alive if it has answered the latest poll (``survey``). One without a status request only has to run.
        """
        topology = self._cluster.topology
        is_running = node in survey.running
        statuses = survey.answers.get(node, {}).values()
        return RoleReport(
            node=node,
            host=node,
            group="",
            role=self._generic_role(node),
            epoch=None,
            alive=node in survey.answers if self._reports_status(node) else is_running,
            running=is_running,
            gave_up=any(status.gave_up for status in statuses),  # it runs, but needs a restart to serve again
            site=topology.site_of(node),
            is_spared=(group := topology.group_of(node)) is not None and topology.aim not in ("", group.name),
            kind=topology.role_of(node),  # the system's own name for the role
            parts=survey.controllers.get(node) or self._roles_in_groups(node),  # where it leads or follows
            restarted_ns=self._last_restart_ns(node),
        )

    def _generic_role(self, node: str) -> Role:
        """Return whether a node is a name server, a proxy, or something else."""
        role_name = self._cluster.topology.role_of(node)
        is_system_specific = role_name in self._cluster.topology.others
        return Role.OTHER if is_system_specific else GENERIC_ROLE_BY_NAME.get(role_name, Role.OTHER)

    def _last_restart_ns(self, node: str) -> int | None:
        """Return when a node was last started; None if it was never restarted."""
        starts_ns = self._cluster.supervisor.starts.get(node, [])
        return starts_ns[-1] if len(starts_ns) > 1 else None

    def _broker_report(self, node: str, survey: _Survey) -> RoleReport:
        """Return a broker's role, epoch and log end, for choosing faults' targets. ``survey`` has the nodes'
        statuses."""
        report = self._node_report(node, survey)
        # A broker in several replica groups is listed under its kind of node, such as "broker".
        group_name = self._only_group_of(node) or report.kind
        status = survey.answers.get(node, {}).get(group_name)
        # Each part is its role and epoch in one group. A broker that leads any group counts as a leader.
        main_replica = _first_led_or_first(report.parts)
        # Whether it leads or follows in a second role that brokers host, such as Kafka's controller; or None.
        second_role = self._cluster.topology.hosted_part(leads=self.leads_hosted_role(node))
        is_consumer_coordinator = node in survey.coordinators
        return replace(
            report,
            group=group_name,
            role=main_replica.role,
            epoch=main_replica.epoch,
            end=status.end if status else None,
            coordinates=is_consumer_coordinator,
            hosted=second_role,
        )

    def _only_group_of(self, node: str) -> str | None:
        """Return the name of a broker's replica group of the main topic; None unless it has exactly one."""
        groups_of_main_topic = self._cluster.topology.aimed_groups
        names = [group.name for group in groups_of_main_topic if node in (*group.nodes, *group.spares)]
        return names[0] if len(names) == 1 else None

    def _with_client_state(self, client: RoleReport) -> RoleReport:
        """Return the report of a client host with the state of its process and the count of its received messages."""
        state = self.client_state(client.node)
        received = self.client_received(client.node)
        return replace(client, alive=state is NodeState.RUNNING, running=state is not NodeState.DEAD, received=received)

    def leads_hosted_role(self, node: str) -> bool:
        """Return whether a broker last reported that it leads its second role, as Kafka's active controller does."""
        return any(view.leads_hosted_role for view in self.last.get(node, {}).values())

    async def _leading_controller(self, running_nodes: Sequence[str]) -> str | None:
        """Return the leader of the controllers, which run in the name servers.

        The request is slow. Skip it and return None if the system has no controllers, or if no fault has a target such
        as "controller/ROLE".
        """
        ask_for_leader = self._cluster.system.abilities.leading_controller
        if ask_for_leader is None or not self._any_fault_may_match("(namesrv|controller)/"):
            return None
        return await ask_for_leader([node for node in running_nodes if node in self._cluster.topology.namesrvs])

    async def _coordinators(self, brokers: Sequence[str]) -> list[str]:
        """Return those of the brokers that coordinate a consumer group. Return none without asking if the system does
        not tell, or no fault of this run needs to know."""
        ask = self._cluster.system.abilities.coordinates
        if ask is None or not self._any_fault_may_match(NON_LEADER):  # only faults that aim at a non-leader need it
            return []
        answers = await asyncio.gather(*map(ask, brokers))
        return [node for node, is_coordinator in zip(brokers, answers, strict=True) if is_coordinator]

    def _any_fault_may_match(self, pattern: str) -> bool:
        """Return whether a fault of this run, written as "kind:target", may match a regular expression.

        Callers use this to skip slow requests whose answers no fault needs.
        """
        plan = self._cluster.plan
        # Fixed steps, and the faults from which random ones are drawn.
        planned = [*(f"{step.kind}:{step.target}" for step in plan.fault), *plan.nemesis.faults]
        has_planned_faults = bool(planned) or plan.nemesis.adaptive  # adaptive: drawn during the run
        if not has_planned_faults:  # faults then come on request, and may be of any kind
            return True
        # `unplanned_faults` are those that a program has requested during the run.
        return any(re.search(pattern, fault) for fault in (*planned, *self.unplanned_faults))

    def _roles_in_groups(self, node: str) -> tuple[Part, ...]:
        """Return the role that a node last reported in each of its groups, except those of additional topics.

        In a system without leaders every broker counts as a leader, since each accepts messages.
        """
        is_broker = self._cluster.topology.group_of(node) is not None
        counts_as_leader = is_broker and not self._cluster.system.has_leaders
        return tuple(
            Part(group_name, Role.MASTER if status.leads or counts_as_leader else Role.SLAVE, status.term)
            for group_name, status in self._status_in_own_groups(node).items()
        )

    def _status_in_own_groups(self, node: str) -> Views:
        """Return a node's last status by replica group. Groups in which it is neither a replica nor a spare are left
        out, and so are those of other topics than the main one (`further_topic`)."""
        ignored = {
            group.name
            for group in self._cluster.topology.groups
            if group.further_topic or node not in (*self.replicas(group), *group.spares)
        }
        status_by_group = self.last.get(node, {})
        return {name: status for name, status in status_by_group.items() if name not in ignored}

    async def _ask_concurrently(self, nodes: list[str]) -> dict[str, Views]:
        """Ask the nodes for their status at the same time; return the answers by node, without the silent nodes."""
        answers = await asyncio.gather(*map(self.ask, nodes))
        return {node: views for node, views in zip(nodes, answers, strict=True) if views is not None}


def _first_led_or_first(parts: Sequence[Part]) -> Part:
    """Pick one of a broker's roles in its replica groups (``parts``): a master role if it has one, or else the
    first."""
    for part in parts:
        if part.role is Role.MASTER:
            return part
    return parts[0] if parts else Part("", Role.UNKNOWN)
