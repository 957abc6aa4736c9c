"""The cluster under test: hosts, nodes, network and disks, which are started and taken down together.

Judged runs and clusters that are started by hand both use a `TestCluster`. The constructor makes what must exist before
client workers are forked (the hosts); `open` makes everything that needs an event loop.
"""

import asyncio
import contextlib
import random
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

import msgspec

from checkers.facts.faults.operator_actions import OPERATOR_ACTION, Action
from checkers.text.escaping import visible_line
from checkers.text.passwords import masked_line, masked_text, secrets_in
from lab.errors import SetupError
from lab.infrastructure import Clock, Hosts, Infrastructure, Network, NodeExit, NodeNotReadyError, NodeProcesses
from lab.plan.planfile import plan_tables
from lab.plan.schedules.randomness import random_stream
from lab.plan.topology import Group, site_latencies
from lab.recording.rundir import RunDir
from lab.stages.checking.checked_plan import CheckedPlan
from lab.stages.checking.simulation import refuse_simulated
from lab.stages.faults.node_watch import USUAL_LOG_FILES, NodeWatch
from lab.stages.operations.broker_groups import GroupOperator
from lab.stages.operations.host_commands import HostCommands
from lab.stages.operations.operator_actions import Operator
from lab.stages.operations.repairs import NodeRepairs
from lab.stages.operations.restarts import NodeRestarts
from lab.stages.operations.topic_operator import TopicOperator
from lab.stages.starting.start_logs import logged_lines, start_unless_refused
from lab.stages.starting.startup import ClusterStartup
from lab.stages.tested_cluster.guarantees import SendGuarantees
from lab.stages.tested_cluster.local_infrastructure import LocalInfrastructure
from lab.stages.tested_cluster.roles import Roles
from lab.systems import driver_of
from lab.systems.interface.contract import System, Views
from nemesis.active_faults import ZONES, ActiveFaults
from nemesis.injectors.custom_injectors import UserFaults
from nemesis.injectors.impairment import UNIMPAIRED, Impairment, render_deviations
from nemesis.injectors.network_injectors import DatabasePorts
from nemesis.world import InjectorError, NodeState, Pair, World
lazy from lab.stages.operations.members import Members

ZONE_DELAY_CHECK_ATTEMPTS: Final = 5
RESTART_S: Final = 1.0
"""How long after its exit a node is started again, if its role says so."""


class TestCluster:
    """One cluster on its hosts. ``on_exit`` is called at the end of each node's process.

    ``roles`` knows the leaders, ``guarantees`` what an acknowledgement guarantees at present, and ``operator``
    changes both.

    It stands on ``infrastructure``, which is this machine unless another one is given. If faults will be requested
    later, ``may`` names the machine's abilities whose parts are made in advance.
    """

    __test__ = False
    """Tells pytest that this class is no test."""

    def __init__(
        self,
        checked: CheckedPlan,
        folder: RunDir,
        *,
        may: Collection[str] = (),
        infrastructure: Infrastructure | None = None,
    ) -> None:
        """Create the hosts of a checked plan, and the objects that observe and operate its nodes. `open` starts them.

        ``may`` names features of the machine to prepare for faults beyond the plan, such as "fuse".
        """
        self.plan = checked.plan
        self.seed = checked.seed
        self.settings = checked.settings
        self.caveats = checked.caveats
        self.topology = checked.topology
        self.folder = folder
        self.infrastructure: Infrastructure = infrastructure or self._local_infrastructure(may)
        self.clock: Clock = self.infrastructure.clock
        self.hosts: Hosts = self.infrastructure.hosts
        self.system: System = driver_of(self.plan).system(self.plan, self.topology, folder, self.hosts)

        # Hooks that the owner of the cluster may set
        self.on_exit: Callable[[NodeExit], None] | None = None
        self.at_close: list[Callable[[], Awaitable[None]]] = []  # end other programs on the cluster's hosts
        self.consumer_restarts: list[Callable[[], Awaitable[None]]] = []  # each restarts some of the consumers
        self.user_faults: UserFaults | None = None
        self.database: DatabasePorts | None = None  # the ports of this machine that users' programs reach
        self.client_pids: Callable[[], Mapping[str, int]] = dict  # returns the pids by client host; at first none

        # Parts that observe and operate the nodes; None where the system lacks the ability
        self.roles = Roles(self)  # who leads, and who is a member
        self.guarantees = SendGuarantees(self.system)  # what an acknowledgement promises now
        self._membership: Members | None = None
        if (membership := self.system.abilities.membership) is not None:
            self._membership = Members(self, self.roles, self.guarantees, membership)
        self.operator = Operator(self, self.roles, self.guarantees, self._membership)  # promotes and replaces nodes
        self.restarts = NodeRestarts(self, self.roles, self._membership, folder, self.is_supervised)
        self._repairs = NodeRepairs(self, self.restarts)
        topic_changes = self.system.abilities.topic_changes
        self._topics = None if topic_changes is None else TopicOperator(self, self.roles, topic_changes)
        self.commands: HostCommands | None = None  # None where no program can run on the hosts
        if isinstance(self.infrastructure, LocalInfrastructure):
            self.commands = HostCommands(self, self.infrastructure, folder.path / "tools")
        self.on_obstacles: Callable[[Sequence[str]], None] = lambda obstacles: None
        """Called with the reasons why nodes have not answered, while the lab waits for the cluster's start."""
        # Private state
        self._rng: random.Random = random_stream(checked.seed, "nemesis")
        self._active_faults = ActiveFaults()
        self._startup = ClusterStartup(self, self.roles)
        self._restart_tasks: set[asyncio.Task[None]] = set()
        self._is_supervising = False  # whether nodes that exit may be restarted
        self._closed = False

    def _local_infrastructure(self, extra_features: Collection[str]) -> LocalInfrastructure:
        """Create the hosts on this machine. A plan for a simulation is refused."""
        refuse_simulated(self.plan)
        return LocalInfrastructure(self.plan, self.topology, self.folder, extra_features, self._log_patterns)

    def _log_patterns(self) -> Sequence[str]:
        """Return the glob patterns of the log files in a node's folder."""
        return self.system.declaration.log_files or USUAL_LOG_FILES

    # --- parts

    @property
    def supervisor(self) -> NodeProcesses:
        """The nodes' processes; available after `open`."""
        return self.infrastructure.processes

    @property
    def network(self) -> Network:
        """The network; available after `open`."""
        return self.infrastructure.network

    def members(self, group: Group) -> tuple[str, ...]:
        """Return the nodes of a group that were started, and neither destroyed nor removed."""
        return self.roles.members(group)

    def last_views(self, group: Group) -> Views:
        """Return the last status that each member of a group has reported, by node."""
        last = self.roles.last
        return {node: last[node][group.name] for node in self.members(group) if group.name in last.get(node, ())}

    def is_lost(self, node: str) -> bool:
        """Return whether a fault has destroyed a node for good, so that only a spare can take its place."""
        return node in self._active_faults.lost_nodes

    async def restart_consumers(self) -> None:
        """Restart the running consumers, so that they forget the positions in their memory. Raises InjectorError."""
        for restart in self.consumer_restarts:
            await restart()

    def address_of(self, node: str) -> str:
        """Return the address ``ip:port`` at which a node serves; available after `open`."""
        return f"{self.hosts.address(node)}:{self.supervisor.spec(node).port}"

    def broker_addresses(self) -> dict[str, str]:
        """Return a mapping from "ip:port" to the name of each broker and spare.

        After an interrupted start, nodes that the supervisor does not know yet are left out.
        """
        brokers = (*self.topology.brokers, *self.topology.spares)
        return {self.address_of(node): node for node in brokers if node in self.supervisor.nodes()}

    def cuts(self) -> frozenset[tuple[str, str]]:
        """Return the ordered pairs of hosts whose packets the active faults drop."""
        return self._active_faults.cut_links()

    def world(self, now_ns: Callable[[], int]) -> World:
        """Bundle all means of injecting faults into this cluster as a `World`; an unavailable one is None.

        Also registers the permanent delays between zones. ``now_ns`` is the clock of the history.
        """
        infrastructure = self.infrastructure
        active_faults = self._active_faults
        election_logs = self.system.abilities.election_logs
        group_calls = self.system.abilities.group_calls
        timeouts = self.system.declaration.patience  # for verifying that a fault has taken effect
        active_faults.worsen(ZONES, self._zone_links())  # so that faults expect the lasting delays between zones
        return World(
            ledger=active_faults,
            network=self.network,
            processes=self.supervisor,
            endings=self.supervisor,  # graceful shutdowns
            roles=self.operator,  # reports roles, and promotes nodes
            rng=self._rng,
            now_ns=now_ns,
            patience=replace(timeouts, poll_s=timeouts.poll_s * self.plan.cluster.slower_polls),
            members=self._membership,
            disks=infrastructure.power,  # power cuts
            lines=self.network.lines,  # slow or lossy links
            ports=self.network.ports,
            holds=self.network.holds,  # stalls single TCP connections
            corruption=infrastructure.corruption,
            clocks=infrastructure.clocks,
            limits=infrastructure.limits,
            failing=infrastructure.failing_disks,
            cables=infrastructure.interfaces,
            elections=None if election_logs is None else election_logs.feed(),
            watch=NodeWatch(self, self.roles, self.folder.node),  # waits for an election, a lag or a log line
            restarts=self.restarts,
            broker_groups=None if group_calls is None else GroupOperator(self, self.roles, group_calls),
            commands=self.commands,
            user_faults=self.user_faults,
            files=infrastructure.files,
            topics=self._topics,
            database=self.database,
        )

    def _zone_links(self) -> dict[Pair, Impairment]:
        """Return the links between hosts in different zones, with their delays."""
        return {pair: Impairment(delay_s=seconds) for pair, seconds in site_latencies(self.plan, self.topology).items()}

    async def _delay_zone_links(self) -> None:
        """Delay packets between zones as the plan says, and check the delays. Raises SetupError."""
        links = self._zone_links()
        if not links:
            return
        await self.network.lines.worsen(ZONES, links)  # applies the delays, as a fault with the id `ZONES` would
        differences: list[str] = []
        for _ in range(ZONE_DELAY_CHECK_ATTEMPTS):  # a busy machine may deliver some probes late
            differences = await self._measure_deviations(links)
            if not differences:
                return
        raise SetupError(f"the delay between zones is not what the plan says: {differences[0]}")

    async def _measure_deviations(self, links: Mapping[Pair, Impairment]) -> list[str]:
        """Send probe packets across the links, and describe each deviation from their intended delays."""
        plain_probes = UNIMPAIRED  # without the extra packets that measure loss or bandwidth
        measurements = await self.network.lines.cross(links, plain_probes)
        return [
            deviation
            for pair, measurement in measurements.items()
            for deviation in render_deviations(links[pair], [measurement])
        ]

    # --- life

    async def open(self, on_started: Callable[[], None] = lambda: None) -> None:
        """Start all nodes, call `on_started`, create the topic, and wait until the cluster serves. Raises
        SetupError."""
        has_per_node_settings = bool(self.plan.cluster.node_values)
        if has_per_node_settings:  # fail as soon as a node logs that it refuses them, rather than at the time limit
            refusal_patterns = driver_of(self.plan).refusal_lines.at_start
            await start_unless_refused(self._open(on_started), self.folder.nodes, refusal_patterns)
        else:
            await self._open(on_started)

    async def _open(self, on_started: Callable[[], None]) -> None:
        """Set up the infrastructure, start the nodes, create the topics, and begin to supervise and sample the nodes.

        Raises SetupError, with the nodes' log lines that may explain the failure.
        """
        infrastructure = self.infrastructure
        startup = self._startup
        roles = self.system.declaration.roles
        early_roles = [role for role in roles if not role.after_topics]
        roles_after_topics = [role for role in roles if role.after_topics]
        await infrastructure.open(lambda ended: self._handle_exit(ended))
        self.system.store_of = self._store_of  # a store may lie on a disk that the infrastructure has mounted
        try:
            await startup.start_nodes(early_roles, self._prepare_spares_and_network)  # prepares while they start
            on_started()
            await self._delay_zone_links()  # adds the plan's network latency between zones
            await startup.set_up()  # creates the topics
            await startup.start_nodes(roles_after_topics)
            await infrastructure.settle()  # syncs what the nodes have written so far
        except (NodeNotReadyError, InjectorError, OSError) as error:
            raise SetupError(self.with_logged_lines(str(error))) from None
        except SetupError as error:  # changed in place, to keep its class and attributes
            error.args = (self.with_logged_lines(str(error)),)
            raise
        self._is_supervising = True
        infrastructure.begin_sampling(lambda: {**self.running_nodes(), **self.client_pids()}, self._sample_extras)

    def with_logged_lines(self, complaint: str) -> str:
        """Return the complaint that the cluster is not ready, followed by the nodes' log lines that may tell why."""
        quotes = [
            f"{node} logged: {self._safe_to_print(line)}"
            for node, line in self._telling_log_lines()
            if line not in complaint
        ]
        return "\n".join([complaint, *quotes])

    def _telling_log_lines(self) -> list[tuple[str, str]]:
        """Return pairs (node, log line) that may explain a failed start, without the passwords of a compose file."""
        system_file = driver_of(self.plan).system_file(self.plan)  # the user's definition of the system, if any
        folders = {node: self.folder.node(node) for node in self.topology.nodes}
        lines = logged_lines(folders, self._log_patterns())
        return lines if system_file is None else [(node, system_file.masked(line)) for node, line in lines]

    def _safe_to_print(self, line: str) -> str:
        """Return a log line without secrets, and with its control characters made visible."""
        without_plan_secrets = masked_text(line, secrets_in(plan_tables(self.plan)))
        without_secret_settings = masked_line(without_plan_secrets)  # whatever follows a name such as "password"
        return visible_line(without_secret_settings)

    def running_nodes(self) -> dict[str, int]:
        """Return the process ids of all nodes that run now, apart from the helpers of a compose file."""
        nodes = set(self.supervisor.nodes()).difference(self.topology.helpers)
        return {node: pid for node, pid in self.supervisor.running_pids().items() if node in nodes}

    def change_rate(self, rate: int) -> None:
        """Put another rate of sends into the plan, before the load begins. No node depends on it."""
        self.plan = msgspec.structs.replace(self.plan, load=msgspec.structs.replace(self.plan.load, rate=rate))

    def is_supervised(self, node: str) -> bool:
        """Return whether a node would now be restarted automatically after an unexpected exit."""
        role = self.topology.role_of(node) if node in self.topology.nodes else ""  # "": a user's own program
        return self._is_supervising and self.system.declaration.restarts(node, role)

    def record_action(self, action: Action, *nodes: str) -> None:
        """Record what was done to these nodes in an operator's place, so that the result names it."""
        self.restarts.record(OPERATOR_ACTION, {"action": action.value, "nodes": list(nodes)})

    def stop_supervising(self) -> None:
        """Turn off the automatic restart of exited nodes, and cancel pending restarts."""
        self._is_supervising = False
        for restart in self._restart_tasks:
            restart.cancel()

    async def close(self) -> None:
        """Take everything down. May be called twice, and after a failed `open`."""
        if self._closed:
            return
        self._closed = True
        self.stop_supervising()
        for stop in self.at_close:
            await stop()
        await self.infrastructure.end_sampling()
        await self.system.close()
        await self.infrastructure.close()

    # --- inside

    async def _prepare_spares_and_network(self) -> None:
        """Do the set-up that can overlap with the start of the first nodes."""
        for node in self.topology.spares:
            spec = self.system.prepare(node)  # writes its configuration
            self.supervisor.declare(spec)  # registers it without starting it
        await self.infrastructure.connected()  # records the network's present state as the one without faults

    def _sample_extras(self, node: str) -> Mapping[str, object]:
        """Return extra fields for a sample of a node's resource use: how often it was started (`incarnation`), and the
        number of waiting requests if its last status has one."""
        incarnation = {"incarnation": self.supervisor.incarnation(node)}
        requests = next((view.waiting_requests for view in self.roles.last.get(node, {}).values()), None)
        return incarnation if requests is None else {**incarnation, "requests": requests}

    def _store_of(self, node: str) -> Path:
        """Return the path of a node's data folder: on its mounted disk if it has one, or else in the run's folder."""
        return self.infrastructure.store_of(node) or self.folder.node(node) / "store"

    def _handle_exit(self, ended: NodeExit) -> None:
        """Handle the exit of a node's process: tell `on_exit`, record a failed crash recovery if it was one, and
        schedule any repair or restart. Exits of users' own programs are ignored."""
        if self.supervisor.spec(ended.node).is_program:
            return
        if not self._closed:
            self.restarts.note_exit(ended)  # marks where the log of its next start will begin
        self._notify_of_exit(ended)
        may_be_caused_by_lab = self._closed or self._has_active_fault(ended.node)  # by the teardown or a fault
        if not may_be_caused_by_lab:
            self.restarts.report_exit_during_recovery(ended)  # does nothing unless it was recovering from a crash
        self._schedule_restart(ended)  # does nothing once the cluster is closed

    def _notify_of_exit(self, ended: NodeExit) -> None:
        """Call the hook `on_exit`, unless the exit is harmless: the cluster's start will retry the node, or it is only
        a helper service of a docker-compose file."""
        is_harmless = ended.node in self._startup.retried or ended.node in self.topology.helpers
        if self.on_exit is not None and not is_harmless:
            self.on_exit(ended)

    def _schedule_restart(self, ended: NodeExit) -> None:
        """Start a background task that brings an exited node back, if it is to come back.

        The vendor's repair command is preferred if one applies. Otherwise a supervised node is restarted after an
        unexpected exit, as systemd would do it.
        """
        restart = self._repairs.begin(ended) if self._is_supervising else None
        if restart is None and self.is_supervised(ended.node) and not ended.expected:
            restart = asyncio.get_running_loop().create_task(self._restart(ended.node))
        if restart is not None:
            self._restart_tasks.add(restart)
            restart.add_done_callback(self._restart_tasks.discard)

    def _has_active_fault(self, node: str) -> bool:
        """Return whether a fault acts on this node now."""
        return bool(self._active_faults.later_faults(fault_id="", node=node))  # without an id, all faults count

    async def _restart(self, node: str) -> None:
        """Start an exited node again after a pause, as its supervisor would. First wait until all faults on the node
        are healed, which may start it already."""
        await asyncio.sleep(RESTART_S)
        while self._has_active_fault(node):  # noqa: ASYNC110 - the end of a fault has no event
            await asyncio.sleep(RESTART_S)
        if self.supervisor.state(node) is NodeState.DEAD and node not in self.roles.left:  # `left`: removed members
            with contextlib.suppress(InjectorError):  # the run's final phase has started it, or will report the failure
                await self.supervisor.start(node)
