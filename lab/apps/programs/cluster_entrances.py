"""Keeps addresses such as localhost:9092 pointed at running brokers for a user's applications.

It works as a Kubernetes Service does, also for the names of --alias, and runs in the background process.
"""

import asyncio
import contextlib
from collections.abc import Sequence
from typing import Final

from lab.apps.programs.addresses import LOCALHOST, Alias
from lab.hosts.networking.libnftables import Nft
from lab.hosts.networking.reached_ports import ReachedPorts
from lab.hosts.networking.socket_tables import LISTENING, tcp_sockets
from lab.hosts.networking.usual_addresses import LATE_SYSCTLS, SYSCTLS, Address, usual_address_rules
from lab.stages.tested_cluster.local_infrastructure import LocalInfrastructure
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems.interface.programs import Entrance
from nemesis.network.nft_socket import NftError
from nemesis.world import InjectorError, NodeState

POLL_S: Final = 0.2


class ClusterEntrances:
    """The rules and the names of the hosts on which programs have started."""

    def __init__(self, cluster: TestCluster, reached: ReachedPorts) -> None:
        self._cluster = cluster
        self._reached = reached
        self.aliases: Sequence[Alias] = ()
        self.obstacle = ""
        """Why the machine cannot offer the usual addresses."""
        self._rules: dict[str, tuple[Nft, str]] = {}  # by host
        self._entrances: Sequence[Entrance] = ()
        self._listening: set[tuple[str, int]] = set()  # the nodes, each with its incarnation
        self._leader = ""
        self._followers: set[str] = set()
        self._polling: asyncio.Task[None] | None = None

    async def open(self, host: str) -> None:
        """Offer the addresses on a host, before a program starts there. Raises InjectorError if an alias cannot be."""
        infrastructure = self._cluster.infrastructure
        if not isinstance(infrastructure, LocalInfrastructure):
            return
        names = [alias.name for alias in self.aliases if not alias.is_address]
        try:
            if infrastructure.machines is not None:
                await infrastructure.machines.name_localhost(host, names)
            elif names:
                raise OSError("the hosts have no files of their own; see `lab doctor`")
            if host not in self._rules:
                self._entrances = self._entrances or self._declared_entrances()
                infrastructure.hosts.set_sysctls(host, SYSCTLS)
                self._rules[host] = Nft(infrastructure.hosts.fd(host)), ""
            await self._find_leader()
            self._update()
        except (OSError, NftError) as error:
            self.obstacle = str(error)
            if self.aliases:
                raise InjectorError(f"the programs cannot get their aliases: {error}") from None
            return
        with contextlib.suppress(OSError):
            infrastructure.hosts.set_sysctls(host, LATE_SYSCTLS)
        self._polling = self._polling or asyncio.create_task(self._poll())

    def offered(self) -> dict[Address, Entrance]:
        """Return the addresses that lead to the cluster. An alias with a further port leads to the first entrance."""
        by_port = {entrance.port: entrance for entrance in self._entrances}
        offered = {(LOCALHOST, port): entrance for port, entrance in by_port.items()}
        for alias in self.aliases if by_port else ():
            for port in by_port if alias.port is None else [alias.port]:
                offered[alias.address, port] = by_port.get(port, self._entrances[0])
        reached = self._reached.ports
        return {(at, port): one for (at, port), one in offered.items() if at != LOCALHOST or port not in reached}

    def close(self) -> None:
        """Follow the nodes no longer."""
        if self._polling is not None:
            self._polling.cancel()
        while self._rules:
            self._rules.popitem()[1][0].close()

    def _declared_entrances(self) -> Sequence[Entrance]:
        """A system that declares none is entered at the port of its brokers."""
        cluster = self._cluster
        guide = cluster.system.abilities.guide
        declared = [one for one in (guide().entrances if guide else ()) if self._nodes_of(one)]
        return declared or [Entrance(cluster.supervisor.spec(node).port) for node in cluster.topology.brokers[:1]]

    def _nodes_of(self, entrance: Entrance) -> Sequence[str]:
        topology = self._cluster.topology
        return topology.roles.get(entrance.role, ()) if entrance.role else (*topology.brokers, *topology.spares)

    async def _poll(self) -> None:
        while True:
            await asyncio.sleep(POLL_S)
            await self._find_leader()
            with contextlib.suppress(NftError):  # the next round tries again
                self._update()

    def _update(self) -> None:
        hosts = self._cluster.hosts
        targets = {address: self._targets(entrance) for address, entrance in self.offered().items()}
        for host, (nft, applied) in self._rules.items():
            taken = self._listening_ports(host)  # by a program, as 8081 often is
            free = {(at, port): nodes for (at, port), nodes in targets.items() if at != LOCALHOST or port not in taken}
            if (rules := usual_address_rules(free, hosts.address(host))) != applied:
                nft.run(rules)
                self._rules[host] = nft, rules

    def _targets(self, entrance: Entrance) -> list[Address]:
        cluster = self._cluster
        nodes = [node for node in self._nodes_of(entrance) if self._is_ready(node)]
        nodes = [node for node in nodes if node == self._leader or not entrance.only_leader]
        return [(cluster.hosts.address(node), cluster.supervisor.spec(node).port) for node in nodes]

    def _is_ready(self, node: str) -> bool:
        supervisor = self._cluster.supervisor
        if supervisor.state(node) is not NodeState.RUNNING or node in self._cluster.roles.left:
            return False
        spec, process = supervisor.spec(node), (node, supervisor.incarnation(node))
        if process not in self._listening and spec.port in self._listening_ports(spec.host):
            self._listening.add(process)
        return process in self._listening

    def _listening_ports(self, host: str) -> set[int]:
        return {one.local[1] for one in tcp_sockets(self._cluster.hosts, host) if one.state == LISTENING}

    async def _find_leader(self) -> None:
        """Of several nodes that claim to lead, the one counts that was promoted last. A former leader claims it, too,
        while it is cut off and just after its restart."""
        cluster = self._cluster
        nodes = [node for one in self._entrances if one.only_leader for node in self._nodes_of(one)]
        nodes = list(filter(self._is_ready, nodes))
        answers = await asyncio.gather(*(cluster.system.observe(node, cluster.roles.topic) for node in nodes))
        leads = {
            node: any(view.leads for view in views.values())
            for node, views in zip(nodes, answers, strict=True)
            if views
        }
        leaders = [node for node in leads if leads[node]]
        staying = [self._leader] if leads.get(self._leader, self._leader in nodes) else []
        self._leader = next(iter([*(node for node in leaders if node in self._followers), *staying, *leaders]), "")
        self._followers = {*self._followers, *leads}.difference(leaders)
