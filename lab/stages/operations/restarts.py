"""Restarts a node for a rolling restart or upgrade, through the broker's driver. Implements `Restarts`."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from checkers.facts.faults.crashes import CRASH, Crash
from checkers.facts.faults.operator_actions import Action
from checkers.facts.faults.restarts import CLEAN_EXITS, FAILED_START, FailedStart
from checkers.text.passwords import masked_line, masked_text, secrets_in
from lab.errors import LabError
from lab.infrastructure import NodeExit
from lab.plan.load_routes import routes_of
from lab.plan.plan import Load, Plan
from lab.plan.planfile import plan_tables
from lab.plan.topology import Group, ephemeral_nodes
from lab.recording.rundir import RunDir
from lab.stages.faults.node_watch import USUAL_LOG_FILES
from lab.stages.observing.left_files import left_files
from lab.stages.starting.start_logs import cause_since, log_sizes
from lab.stages.tested_cluster.readiness import RoutedLeaders, reasons_not_level
from lab.stages.tested_cluster.roles import Roles
from lab.systems import driver_of
from lab.systems.interface.contract import Changes, Features, System, Views
from nemesis.effects import Need
from nemesis.injectors.planned_restarts import Change, Reported
from nemesis.vocabulary import kinds_with
from nemesis.world import InjectorError, NodeState, PortState
lazy from lab.stages.operations.members import Members
lazy from lab.stages.tested_cluster.running_cluster import RunningCluster

MIN_DOWNTIME_S: Final = 1.0
SENDS_WHILE_DOWN: Final = 30
"""More than the gate attempts_per_fault demands by default."""
MAX_DOWNTIME_S: Final = 10.0
HANDOVER_TIMEOUT_S: Final = 15.0  # until the cluster names another leader


class _LastCrash(NamedTuple):
    """The fault that has crashed a node, and the incarnation that it has ended."""

    fault_id: str
    incarnation: int


class _PendingChange(NamedTuple):
    """A change of version or settings with which a node has not yet run."""

    previous_version: str
    change: Change


_NO_CHANGE: Final = _PendingChange(previous_version="", change=Change())


class NodeRestarts:
    """Knows with which version and settings each node runs, and what it had logged before its last start.

    ``record`` writes an event of the lab to the history.
    """

    def __init__(
        self,
        cluster: RunningCluster,
        roles: Roles,
        members: Members | None,
        folder: RunDir,
        is_supervised: Callable[[str], bool],
    ) -> None:
        """Track each node's configuration (its own copy of the plan), its crashes and its failed starts.

        Events are dropped until the caller sets ``record``.
        """
        self._cluster = cluster
        self._roles = roles
        self._members = members  # None if the system cannot add or remove members
        self._folder = folder
        self._is_supervised = is_supervised  # whether a node is restarted automatically
        self.record: Callable[[str, object], object] = lambda event_name, value: None

        # Changes of versions and settings
        self.newest_plan = cluster.plan  # the plan of the node that was changed last
        self._plan_history: dict[str, list[Plan]] = {}  # by node, the present plan last
        self._pending_changes: dict[str, _PendingChange] = {}  # by node
        self._former_versions: set[str] = set()
        self._no_rollback_to: set[str] = set()  # versions from before a finalized upgrade

        # Crashes and failed starts
        self._last_crash_by_node: dict[str, _LastCrash] = {}  # only nodes that have kept their store
        self._log_sizes_at_start: dict[tuple[str, int], dict[Path, int]] = {}  # by node and number of its start
        self._failed_incarnations: dict[str, int] = {}  # by node: its last start that has failed
        self._unstartable_nodes: set[str] = set()
        self.awaiting_repair: set[str] = set()  # exited nodes that `NodeRepairs` is about to start

    @property
    def down_s(self) -> float:
        """The seconds that a restarted node stays down: long enough for `SENDS_WHILE_DOWN` sends, within bounds."""
        return min(max(MIN_DOWNTIME_S, SENDS_WHILE_DOWN / self._cluster.plan.load.rate), MAX_DOWNTIME_S)

    @property
    def recover_s(self) -> float:
        """How long the cluster may take to be healthy again after a restart."""
        return max(self._cluster.system.declaration.recover_s, self._cluster.plan.drain.recover_within.s)

    # --- versions and settings

    def version(self, node: str) -> str:
        """Return the version with which a node is started; empty if it has none."""
        changes = self._cluster.system.abilities.changes  # None if the system's nodes cannot change their version
        return changes.version_of(node) if changes and node in self._cluster.topology.nodes else ""

    def change(self, node: str, change: Change) -> None:
        """Give a stopped node another version or other settings for its next starts.

        If that fails, the former configuration is restored, and InjectorError is raised.
        """
        plans = self._plan_history.setdefault(node, [self._cluster.plan])  # its configurations, the present one last
        previous_version = self.version(node)
        try:
            plan = driver_of(plans[-1]).changed(plans[-1], change)  # the present configuration plus the change
            self._configure_next_start(node, plan)
        except LabError as error:
            self._configure_next_start(node, plans[-1])
            raise InjectorError(str(error)) from None
        plans.append(plan)
        self._former_versions.add(previous_version)  # `finalize` may rule out a rollback to it
        self._pending_changes[node] = _PendingChange(previous_version, change)  # until the node runs with it

    def undo(self, node: str) -> None:
        """Take back the last change of a stopped node's version or settings. Raises InjectorError."""
        failed_version = self.version(node)
        self._plan_history[node].pop()
        self._pending_changes.pop(node, None)
        try:
            self._configure_next_start(node, self._plan_history[node][-1])
        except LabError as error:
            raise InjectorError(f"{node} stays with {failed_version}: {error}") from None

    async def reported(self, node: str, change: Change) -> Reported:
        """Complete the change of a restarted node: ask it for its new version or settings, and return its report.

        The change is then no longer pending, and the unused spares of its group get it, too. Raises InjectorError.
        """
        node_report = await self._reconfiguration_api().reported(node, change)
        self._pending_changes.pop(node, None)
        self._copy_configuration_to_spares(node)
        return node_report

    def _copy_configuration_to_spares(self, node: str) -> None:
        """Give a node's present version and settings to those spares of its group that were never started."""
        group = self._cluster.topology.group_of(node)
        state = self._cluster.supervisor.state
        spares = group.spares if group else ()
        for spare in spares:
            if state(spare) is NodeState.ABSENT:
                present_plan = self._plan_history[node][-1]
                self._plan_history[spare] = [present_plan]
                self._reconfiguration_api().use(spare, present_plan)

    def why_unsupported(self, version: str, next_version: str) -> str:
        """Return why the vendor does not support going from one version to the other; empty if it does."""
        if next_version in self._no_rollback_to:
            return f"A rollback to {next_version} is not supported after {self.final_step}."
        return self._reconfiguration_api().why_unsupported(version, next_version)

    @property
    def final_step(self) -> str:
        """The step that completes an upgrade, such as "raising metadata.version"; empty if the system has none."""
        features = self._cluster.system.abilities.features
        return "" if features is None else features.final_step

    async def features(self, node: str) -> Mapping[str, str]:
        """Return the level of each feature that the cluster uses, as this broker reports it."""
        return await self._feature_levels_api().levels(node)

    async def finalize(self, node: str) -> Mapping[str, str]:
        """Complete an upgrade: have a broker raise the cluster's feature levels, and return the new levels.

        If a level has changed, rollbacks to versions that no node runs any more are unsupported from now on.
        """
        old_levels = await self.features(node)
        new_levels = await self._feature_levels_api().finalize(node)
        is_unchanged = new_levels.items() <= old_levels.items()  # every feature had this level before
        if not is_unchanged:
            running_versions = {self.version(node) for node in self._cluster.topology.nodes}
            self._no_rollback_to = self._former_versions - running_versions
        return new_levels

    def _feature_levels_api(self) -> Features:
        """Return the system's API for feature levels, such as Kafka's metadata.version. Raises InjectorError without
        one."""
        if (features := self._cluster.system.abilities.features) is None:
            raise InjectorError("an upgrade of this system has no final step")
        return features

    def _configure_next_start(self, node: str, plan: Plan) -> None:
        """Configure a node's next start with the version and the settings of this plan."""
        self._reconfiguration_api().use(node, plan)
        self.newest_plan = plan
        self._cluster.supervisor.declare(self._cluster.system.prepare(node))

    def _reconfiguration_api(self) -> Changes:
        """Return the system's API for changing a node's version or settings. Raises InjectorError without one."""
        if (changes := self._cluster.system.abilities.changes) is None:
            raise InjectorError("the nodes of this system cannot get another version or other settings")
        return changes

    # --- health and handover

    async def obstacles(self, goals: dict[str, int]) -> list[str]:
        """Return why no node should be stopped now; empty if all nodes answer and all replicas have caught up.

        Pass the same ``goals``, at first empty, to all calls of one wait: they store there the log end that each
        group's replicas must reach.
        """
        non_brokers = self._non_brokers()
        statuses_by_group, routed_leaders, port_states = await asyncio.gather(
            self._roles.ask_all(), self._roles.routed_leaders(), self._probe_ports(non_brokers)
        )
        reasons = [
            f"{node} does not answer"
            for node, state in zip(non_brokers, port_states, strict=True)
            if state is not PortState.ANSWERS
        ]
        for group in self._roles.used_groups():
            reasons += self._why_not_caught_up(group, statuses_by_group[group.name], routed_leaders, goals)
        return list(dict.fromkeys(reasons))

    def _non_brokers(self) -> list[str]:
        """Return the nodes that are neither brokers nor spares, such as name servers."""
        topology = self._cluster.topology
        return [node for node in topology.nodes if node not in (*topology.brokers, *topology.spares)]

    def _probe_ports(self, nodes: Sequence[str]) -> Awaitable[list[PortState]]:
        """Begin to probe the port of each node. Await the result for their states, in the order of the nodes."""
        supervisor = self._cluster.supervisor
        probes = [supervisor.port(node, supervisor.spec(node).ping_s) for node in nodes]
        return asyncio.gather(*probes)

    def _why_not_caught_up(
        self, group: Group, status_by_node: Views, routed_leaders: RoutedLeaders, goals: dict[str, int]
    ) -> tuple[str, ...]:
        """Return why a group's replicas have not caught up with (are not level with) their leader; () if they have.

        ``goals`` has by group the log end to reach. If this group has none yet, its leader's log end is stored there.
        """
        system = self._cluster.system
        return reasons_not_level(
            group,
            members=self._roles.members(group),
            views=status_by_node,
            routed=routed_leaders,
            goals=goals,
            words=system.declaration.words,
            has_leaders=system.has_leaders,
        )

    async def hand_over(self, node: str, successors: Sequence[str]) -> str:
        """Move a node's leadership to another node, preferably one of the `successors`, and return what was done.

        Return "" if no handover is needed or possible. Raises InjectorError if no other node takes over in time.
        """
        cluster = self._cluster
        group = cluster.topology.group_of(node)
        if group is None or not self._hands_over_on_request() or not await self._leads(node):
            return ""
        others = [other for other in self._roles.members(group) if other != node]
        running = [other for other in others if cluster.supervisor.state(other) is NodeState.RUNNING]
        if not running:
            return ""
        successor = next((other for other in running if other in successors), running[0])
        description = await self._request_handover(node, successor)
        if not await self._await_takeover(node, running):
            raise InjectorError(f"{description}, and no other node took over within {HANDOVER_TIMEOUT_S:g} s")
        return description

    def _hands_over_on_request(self) -> bool:
        """Return whether the lab should ask a leader to hand over before it is stopped.

        The system must have a call for that, and its leaders must not hand over by themselves when they exit.
        """
        system = self._cluster.system
        if system.declaration.hands_over_at_exit:
            return False
        can_step_down = system.abilities.step_down is not None
        return self._can_transfer_leadership() or can_step_down

    def _can_transfer_leadership(self) -> bool:
        """Return whether the system can transfer leadership to a chosen node.

        It must have an admin API for membership, and support every fault that uses such a transfer.
        """
        has_admin_calls = self._members is not None
        transfer_faults = kinds_with(Need.HAND_OVER)
        unsupported_faults = self._cluster.system.declaration.refused_faults
        return has_admin_calls and not any(fault in unsupported_faults for fault in transfer_faults)

    async def _request_handover(self, leader: str, successor: str) -> str:
        """Ask a leader to step down or, without such a call, for a transfer to ``successor``. Return what was done."""
        step_down = self._cluster.system.abilities.step_down
        if step_down is not None:
            return await step_down(leader)
        assert self._members is not None
        return await self._members.transfer(successor)

    async def _await_takeover(self, node: str, others: Sequence[str]) -> bool:
        """Wait until one of the `others` leads in place of `node`; return False after `HANDOVER_TIMEOUT_S`."""
        cluster = self._cluster
        deadline = cluster.clock.monotonic() + HANDOVER_TIMEOUT_S
        while not await self._has_handed_over(node, others):
            if cluster.clock.monotonic() >= deadline:
                return False
            await asyncio.sleep(cluster.system.declaration.poll_s)
        return True

    async def drain(self, node: str, grace_s: float | None, fault_id: str) -> str:
        """Stop a node with its vendor's signal for planned restarts, and return what was done; empty if there is no
        such signal. The node is killed after ``grace_s``, by default the longest time that it may need."""
        supervisor = self._cluster.supervisor
        spec = supervisor.spec(node)
        if spec.drain_signal is None:
            return ""
        if grace_s is None:
            grace_s = spec.drain_s + self._cluster.system.declaration.patience.end_s
        return await supervisor.terminate(node, grace_s, fault_id, by=spec.drain_signal)

    async def _has_handed_over(self, node: str, others: Sequence[str]) -> bool:
        """Return whether one of the `others` has taken over the leadership from `node`."""
        others_lead = [await self._leads(other) for other in others]
        if not any(others_lead):
            return False
        status_by_partition = await self._roles.ask(node)
        if status_by_partition is None or len(status_by_partition) <= 1:
            return True
        # With several partitions the others have led some before, so this node must lead none.
        return not await self._leads(node)

    async def _leads(self, node: str) -> bool:
        """Ask a node whether it leads any replica group; False if it does not answer."""
        return any(view.leads for view in (await self._roles.ask(node) or {}).values())

    # --- nodes that do not come back

    def is_ephemeral(self, node: str) -> bool:
        """Return whether a node loses its store in a planned restart, as a pod loses its emptyDir."""
        return node in ephemeral_nodes(self._cluster.plan, self._cluster.topology)

    async def delete_store(self, node: str) -> str:
        """Delete the store of a stopped node, and return what was done."""
        return await self._cluster.supervisor.delete_store(node)

    def leads_when_empty(self, node: str) -> bool:
        """Return whether a broker comes back from a restart as an empty leader: its store is ephemeral, and its
        configuration makes it the leader."""
        promotion = self._cluster.system.abilities.promotion
        is_broker = node in self._cluster.topology.brokers
        return promotion is not None and is_broker and self.is_ephemeral(node) and promotion.is_appointed(node)

    async def restore_topic(self, node: str) -> None:
        """Create the load's topics again on a leader that has started with an empty store.

        Retries for `recover_s` while the node refuses, and then gives up silently, since the run's sends will show it.
        """
        cluster = self._cluster
        deadline = cluster.clock.monotonic() + self.recover_s
        while True:
            refusal = await self._create_topics(node)
            if not refusal or cluster.clock.monotonic() >= deadline:
                return
            await asyncio.sleep(cluster.system.declaration.poll_s)

    async def restore_emptied_groups(self, nodes: Sequence[str]) -> None:
        """After ``nodes`` were stopped together, create the topics again in each replica group that has lost all data.

        That is a group whose members were all stopped, and all have ephemeral stores. Retries for `recover_s` in all.
        """
        cluster = self._cluster
        emptied = set(filter(self.is_ephemeral, nodes))
        deadline = cluster.clock.monotonic() + self.recover_s
        # Partitions may share their nodes.
        for members in dict.fromkeys(group.nodes for group in cluster.topology.groups):
            if emptied.issuperset(members):
                await self._recreate_topics(members, deadline)

    async def _recreate_topics(self, members: Sequence[str], deadline: float) -> None:
        """Create the load's topics at a group's leader, or else at its first member. Retry until the deadline."""
        cluster = self._cluster
        while cluster.clock.monotonic() < deadline:
            leaders = [node for node in members if await self._leads(node)]
            target = leaders[0] if leaders else members[0]
            refusal = await self._create_topics(target)
            if not refusal:
                return
            await asyncio.sleep(cluster.system.declaration.poll_s)

    async def _create_topics(self, node: str) -> str:
        """Create the load's topics on a node, and record that. Return its refusal, or "" after a success."""
        refusal = await create_load_topics(self._cluster.system, node, self._cluster.plan.load)
        if not refusal:
            self._cluster.record_action(Action.CREATED_TOPICS, node)
        return refusal

    def report_blocked_start(self, node: str, fault_id: str, awaited: Sequence[str]) -> None:
        """Record a failed start for a node that did not get ready until the ``awaited`` nodes were started, too.

        The event has the time from the node's last start to that of the first awaited node.
        """
        supervisor = self._cluster.supervisor
        started_ns = supervisor.starts[node][-1]
        awaited_started_ns = supervisor.starts[awaited[0]][-1]
        waited_s = round((awaited_started_ns - started_ns) / 1e9, 1)
        failure = FailedStart(node=node, fault=fault_id, waited_s=waited_s, awaited=tuple(awaited))
        self.record(FAILED_START, msgspec.to_builtins(failure))

    def is_supervised(self, node: str) -> bool:
        """Return whether a node is started again after its exit, by a supervisor or with a repair."""
        return self._is_supervised(node) or node in self.awaiting_repair

    def note_exit(self, ended: NodeExit) -> None:
        """Remember the sizes of an exited node's log files, to find later what its next start has logged.

        Starts are numbered by `incarnation`. Sizes are kept only for the start that has just ended, and for the next.
        """
        previous_start = (ended.node, ended.incarnation - 1)
        next_start = (ended.node, ended.incarnation + 1)
        self._log_sizes_at_start.pop(previous_start, None)  # no longer needed
        self._log_sizes_at_start[next_start] = log_sizes(self._folder.node(ended.node), self._log_patterns())

    def is_recovering(self, node: str) -> bool:
        """Return whether a crashed node has not answered a status request yet; False if it restarts automatically.

        An open port is not enough: Valkey, for example, opens it before it loads its store, which may still fail.
        """
        return not self._is_supervised(node) and self._is_silent_since_crash(node)

    def _is_silent_since_crash(self, node: str) -> bool:
        """Return whether a node has answered a status request before its last crash, but none since."""
        crash = self._last_crash_by_node.get(node)
        answered = self._roles.answered_incarnation.get(node)  # the number of its last start that answered
        return crash is not None and answered is not None and answered <= crash.incarnation

    def crash_before(self, ended: NodeExit) -> str:
        """If a node has exited with an error while recovering from a crash, return the id of the fault that crashed it.

        Return "" for any other exit. A node is recovering until it answers a status request.
        """
        if not self._is_silent_since_crash(ended.node) or ended.expected or ended.code in CLEAN_EXITS:
            return ""
        return self._last_crash_by_node[ended.node].fault_id

    def report_exit_during_recovery(self, ended: NodeExit) -> None:
        """Record a failed start if a node has exited with an error while it was recovering from a crash."""
        if self._is_supervised(ended.node):  # its supervisor tries again
            return
        has_failed_in_recovery = bool(self.crash_before(ended))  # a fault's id; "" for any other exit
        if has_failed_in_recovery:
            crash = self._last_crash_by_node[ended.node]
            # `incarnation` counts starts. The first one after a crash heals the fault; later ones have no fault ("").
            is_first_start = ended.incarnation == crash.incarnation + 1
            self.report_failed_start(ended.node, fault_id=crash.fault_id if is_first_start else "")

    def complaint(self, node: str) -> str:
        """Return the log line since a node's last start that best tells what is wrong, without passwords; or ""."""
        sizes_at_start = self._log_sizes_at_start.get((node, self._cluster.supervisor.incarnation(node)), {})
        has_exited = self._cluster.supervisor.state(node) is NodeState.DEAD
        cause = cause_since(self._folder.node(node), self._log_patterns(), sizes_at_start, has_exited=has_exited)
        return self.masked(node, cause)

    def masked(self, node: str, line: str) -> str:
        """Return a line of a node's output without passwords."""
        new_settings = self._pending_changes.get(node, _NO_CHANGE).change.settings
        known_secrets = secrets_in([plan_tables(self._cluster.plan), new_settings])
        without_known_secrets = masked_text(line, known_secrets)
        return masked_line(without_known_secrets)  # also hides whatever follows a name such as "password"

    def report_crash(self, node: str, fault_id: str, *, may_read_disk: bool, call: str = "", path: str = "") -> None:
        """Record that a fault has crashed a node. Call this just before the node's next start.

        With ``may_read_disk``, the event lists some files of its store. ``call`` and ``path`` name the file operation
        at which it was crashed, if any.
        """
        if node not in self._cluster.topology.nodes:  # a client
            return
        self._remember_crash(node, fault_id)
        files = left_files(self._cluster.system.store_of(node), near=path) if may_read_disk else ()
        crash = Crash(node=node, fault=fault_id, operation=f"{call} {path}".strip(), files=files)
        self.record(CRASH, msgspec.to_builtins(crash))

    def _remember_crash(self, node: str, fault_id: str) -> None:
        """Remember that a node must recover from a crash. A destroyed node starts empty, and has nothing to recover."""
        supervisor = self._cluster.supervisor
        if supervisor.state(node) is NodeState.DESTROYED:
            self._last_crash_by_node.pop(node, None)
        else:
            self._last_crash_by_node[node] = _LastCrash(fault_id, supervisor.incarnation(node))

    def has_crashed(self, node: str) -> bool:
        """Return whether the node was started after a crash, and no fault has destroyed its store since."""
        return node in self._last_crash_by_node

    def failed_after_crash(self) -> set[str]:
        """Return the nodes that have crashed, have failed to start since, and will not come back."""
        return set(filter(self.has_failed, self._last_crash_by_node))

    def report_failed_start(self, node: str, fault_id: str, *, is_final: bool = False) -> str:
        """Record that a node's last start has failed, and return a description that quotes its log.

        ``fault_id`` names the fault whose healing started the node; "" for other starts. ``is_final`` says that retries
        will not help.
        """
        if node not in self._cluster.topology.nodes:  # a client, which has no log to quote
            return f"{node} does not answer"
        failure = self._describe_failed_start(node, fault_id, is_final=is_final)
        if is_final and not fault_id:  # give up on the node; after a healing, the run's end would try again
            self._unstartable_nodes.add(node)
        self._record_once_per_start(failure)
        return f"{failure.sentence} {failure.quotation}"

    def _record_once_per_start(self, failure: FailedStart) -> None:
        """Record a failure, unless one is recorded already for the node's present start (incarnation)."""
        incarnation = self._cluster.supervisor.incarnation(failure.node)
        if self._failed_incarnations.get(failure.node) != incarnation:
            self._failed_incarnations[failure.node] = incarnation
            self.record(FAILED_START, msgspec.to_builtins(failure))

    def _describe_failed_start(self, node: str, fault_id: str, *, is_final: bool) -> FailedStart:
        """Return the event for a node's failed start: its new version or settings, how it ended, and what it logged."""
        cluster = self._cluster
        supervisor = cluster.supervisor
        previous_version, change = self._pending_changes.get(node, _NO_CHANGE)
        version = self.version(node)
        return FailedStart(
            node=node,
            pid=supervisor.pid(node),
            fault=fault_id,
            version=version,
            previous="" if previous_version == version else previous_version,
            settings=change.shown_settings,
            ending=supervisor.ending(node),
            waited_s=round((cluster.clock.monotonic_ns() - supervisor.starts[node][-1]) / 1e9, 1),
            is_final=is_final,
            line=self.complaint(node),
        )

    def has_failed(self, node: str) -> bool:
        """Return whether a node is down for good: its last start failed and nothing restarts it, or it is known to be
        unstartable."""
        supervisor = self._cluster.supervisor
        is_dead = supervisor.state(node) is NodeState.DEAD and not self.is_supervised(node)
        has_last_start_failed = is_dead and self._failed_incarnations.get(node) == supervisor.incarnation(node)
        return has_last_start_failed or node in self._unstartable_nodes

    def _log_patterns(self) -> Sequence[str]:
        """Return the glob patterns of the log files in a node's folder."""
        return self._cluster.system.declaration.log_files or USUAL_LOG_FILES


# --- Creates the topics of the load again on a cluster that has lost them.


async def create_load_topics(system: System, node: str, load: Load) -> str:
    """Create each topic through a node. Return the first refusal; empty if there is none."""
    refusals = [await system.create_topic(node, topic, load.queues) for topic in routes_of(load).topic_names]
    return next(filter(None, refusals), "")
