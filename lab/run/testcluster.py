"""The cluster under test: hosts, nodes, network and disks, which are started and taken down together.

Judged runs and clusters that are started by hand both use a `TestCluster`. The constructor makes what must exist before
client workers are forked (the hosts); `open` makes everything that needs an event loop.
"""

import asyncio
import random
from collections.abc import Awaitable, Callable, Collection, Mapping
from pathlib import Path
from typing import Final

from lab.errors import LabBugError, SetupError
from lab.infrastructure import Clock, Hosts, Infrastructure, Network, NodeExit, NodeNotReadyError, NodeProcesses
from lab.plan_checks.checked_plan import CheckedPlan
from lab.plan_checks.simulation import refuse_simulated
from lab.plans.plan import CONTROLLER, DLEDGER, ROCKETMQ
from lab.plans.topology import NAMESRV_PORT, PROXY_PORT, site_latencies
from lab.recording.randomness import random_stream
from lab.recording.rundir import RunDir
from lab.run.guarantees import SendGuarantees
from lab.run.local_infrastructure import LocalInfrastructure
from lab.run.members import Members
from lab.run.operator_actions import Operator
from lab.run.roles import Roles
from lab.run.startup import ClusterStartup
from lab.systems import system_of
from lab.systems.elections import ElectionFeed
from lab.systems.proxies import APACHE_STARTS, await_proxy, prepare_proxy
from lab.systems.system import MemberCalls, ReadsStores, SystemUnderTest
from nemesis.active_faults import ActiveFaults
from nemesis.impairment import UNIMPAIRED, Impairment, render_deviations
from nemesis.world import LeverError, Pair, World

ZONES: Final = "sites"
"""Replaces the id of a fault for the delays between data centres, which exist from the beginning."""
ZONE_CHECKS: Final = 5


class TestCluster:
    """One cluster on its hosts. ``on_exit`` is called at the end of each node's process.

    ``roles`` knows the masters, ``guarantees`` what SEND_OK guarantees at present, and ``operator`` changes both.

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
        self.plan = plan = checked.plan
        self.topology = topology = checked.topology
        self.folder = folder
        if infrastructure is None:
            refuse_simulated(plan)
        self.infrastructure: Infrastructure = infrastructure or LocalInfrastructure(plan, topology, folder, may)
        self.clock: Clock = self.infrastructure.clock
        self.hosts: Hosts = self.infrastructure.hosts
        self.system: SystemUnderTest = system_of(plan, topology, folder, self.hosts)
        self.on_exit: Callable[[NodeExit], None] | None = None
        self.at_close: list[Callable[[], Awaitable[None]]] = []  # end other programs on the cluster's hosts
        self.client_pids: Callable[[], Mapping[str, int]] = dict  # the client workers' process ids, by client host
        self.roles = Roles(self)
        self.guarantees = SendGuarantees(self)
        self.members = self._make_members()
        """Membership operations for groups that elect their leader or have a controller; None if the plan appoints
        masters."""
        self.operator = Operator(self, self.roles, self.guarantees, self.members)
        self._rng: random.Random = random_stream(checked.seed, "nemesis")
        self._starting_proxies: set[str] = set()
        self._closed = False

    # --- parts

    @property
    def supervisor(self) -> NodeProcesses:
        """The nodes' processes; available after `open`."""
        return self.infrastructure.processes

    @property
    def network(self) -> Network:
        """The network; available after `open`."""
        return self.infrastructure.network

    @property
    def endpoints(self) -> str:
        """The addresses of all proxies, as gRPC clients take them; empty without a proxy."""
        return ";".join(f"{self.hosts.address(node)}:{PROXY_PORT}" for node in self.topology.proxies)

    def world(self, now_ns: Callable[[], int]) -> World:
        """Return what the nemesis acts on; ``now_ns`` is the clock of the history."""
        infrastructure, active_faults = self.infrastructure, ActiveFaults()
        active_faults.worsen(ZONES, self._zone_links())
        return World(
            ledger=active_faults,
            network=self.network,
            processes=self.supervisor,
            endings=self.supervisor,
            roles=self.operator,
            rng=self._rng,
            now_ns=now_ns,
            patience=self.system.patience,
            members=self.members,
            disks=infrastructure.power,
            lines=self.network.lines,
            corruption=infrastructure.corruption,
            clocks=infrastructure.clocks,
            limits=infrastructure.limits,
            failing=infrastructure.failing_disks,
            cables=infrastructure.interfaces,
            elections=None if self.members is None else ElectionFeed(self.topology.groups, self._log_of),
        )

    def _zone_links(self) -> dict[Pair, Impairment]:
        """Return the links between hosts in different data centres, with their delays."""
        return {pair: Impairment(delay_s=seconds) for pair, seconds in site_latencies(self.plan, self.topology).items()}

    async def _delay_zone_links(self) -> None:
        """Delay packets between data centres as the plan says, and check the delays. Raises SetupError."""
        links = self._zone_links()
        if not links:
            return
        await self.network.lines.worsen(ZONES, links)
        differences: list[str] = []
        for _ in range(ZONE_CHECKS):  # a busy machine may deliver some probes late
            crossed = await self.network.lines.cross(links, UNIMPAIRED)
            differences = [
                difference
                for pair, crossing in crossed.items()
                for difference in render_deviations(links[pair], [crossing])
            ]
            if not differences:
                return
        raise SetupError(f"the delay between data centres is not what the plan says: {differences[0]}")

    def _log_of(self, node: str) -> Path:
        return self.folder.node(node) / "log.jsonl"

    # --- life

    async def open(self) -> None:
        """Start all nodes at once, wait until they serve and slaves follow, and create the topic. Raises SetupError."""
        infrastructure = self.infrastructure
        await infrastructure.open(lambda ended: self._exited(ended))
        if isinstance(self.system, ReadsStores):
            self.system.store_of = self._store_of
        nodes, processes = (*self.topology.namesrvs, *self.topology.brokers), infrastructure.processes
        try:
            for node in nodes:
                await processes.spawn(self.system.prepare(node))
            for node in self.topology.spares:
                processes.declare(self.system.prepare(node))
            needs_brokers = self.plan.cluster.system == ROCKETMQ  # Apache's proxy ends if it cannot create its topic
            if not needs_brokers:
                await self._spawn_proxies()
            limit = max(self.plan.cluster.ready_within.s, self.system.ready_s)
            await asyncio.gather(infrastructure.connected(), *(processes.ready(node, limit) for node in nodes))
            await self._delay_zone_links()
            await ClusterStartup(self, self.roles).begin(self.clock.monotonic() + limit)
            if needs_brokers:
                await self._spawn_proxies()
            await self._await_proxies(limit, APACHE_STARTS if needs_brokers else 1)
            await infrastructure.settle()
        except (NodeNotReadyError, LeverError, OSError) as error:
            raise SetupError(str(error)) from None
        infrastructure.begin_sampling(
            lambda: {**self.supervisor.running_pids(), **self.client_pids()}, self._sample_extras
        )

    async def close(self) -> None:
        """Take everything down. May be called twice, and after a failed `open`."""
        if self._closed:
            return
        self._closed = True
        for stop in self.at_close:
            await stop()
        await self.infrastructure.end_sampling()
        await self.system.close()
        await self.infrastructure.close()

    # --- inside

    async def _spawn_proxies(self) -> None:
        address = self.hosts.address
        name_servers = [f"{address(node)}:{NAMESRV_PORT}" for node in self.topology.namesrvs]
        for node in self.topology.proxies:
            spec = prepare_proxy(self.plan, node, self.folder.node(node), address(node), name_servers)
            self._starting_proxies.add(node)
            await self.supervisor.spawn(spec)

    async def _await_proxies(self, timeout_s: float, starts: int) -> None:
        """Wait until all proxies answer. An exit before that is not passed to ``on_exit``, where it would count as a
        crash: either the proxy is started again, or the cluster's start fails."""

        async def await_one(node: str) -> None:
            await await_proxy(self.supervisor, node, timeout_s, starts)
            self._starting_proxies.remove(node)

        await asyncio.gather(*map(await_one, self.topology.proxies))

    def _sample_extras(self, node: str) -> Mapping[str, object]:
        """Return the values in a node's samples that are not measured at its process."""
        incarnation = {"incarnation": self.supervisor.incarnation(node)}
        requests = None if (last := self.roles.last.get(node)) is None else last.raw.get("requests")
        return incarnation if requests is None else {**incarnation, "requests": requests}

    def _store_of(self, node: str) -> Path:
        return self.infrastructure.store_of(node) or self.folder.node(node) / "store"

    def _exited(self, ended: NodeExit) -> None:
        if self.on_exit is not None and ended.node not in self._starting_proxies:
            self.on_exit(ended)

    def _make_members(self) -> Members | None:
        if self.plan.cluster.mode not in (DLEDGER, CONTROLLER):
            return None
        if not isinstance(self.system, MemberCalls):
            raise LabBugError(f"the system {self.system.name} has no groups that elect")
        return Members(self, self.roles, self.guarantees, self.system)
