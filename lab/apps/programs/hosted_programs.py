"""Starts, monitors and ends users' programs on the hosts of a background cluster. The cluster's supervisor runs them
like nodes, so that none outlives the cluster.
"""

import asyncio
import contextlib
import re
from collections.abc import Iterator, Sequence
from functools import lru_cache
from pathlib import Path
from typing import Final

from lab.apps.control.program_requests import (
    EndProgram,
    GetBehaviours,
    GetMissed,
    Missed,
    OfferAddresses,
    OrderWrites,
    Paused,
    PauseProgram,
    ProcessEnd,
    ProgramState,
    ProgramWrites,
    StartedProgram,
    StartProgram,
    Supervision,
)
from lab.apps.program_faults.program_faults import ProgramFault
from lab.apps.program_faults.program_targets import PROCESS_SPECS
from lab.apps.programs.addresses import LOCALHOST
from lab.apps.programs.cluster_entrances import ClusterEntrances
from lab.apps.programs.host_connections import local_ports_by_peer, peer_addresses, program_with_port, search_domains
from lab.apps.programs.program_connections import (
    CONNECTIONS_MAX,
    ProgramConnections,
    joins_topic,
    relevant_texts,
    with_program,
)
from lab.apps.programs.terminal import Terminal
from lab.hosts.networking.reached_ports import ReachedPorts
from lab.hosts.networking.socket_tables import ESTABLISHED, tcp_sockets
from lab.infrastructure import NodeExit, NodeSpec
from lab.stages.tested_cluster.local_infrastructure import LocalInfrastructure
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems.interface.programs import Habit
from nemesis.timing.write_orders import PassOne, Release, Report, WriteGate, WriteState
from nemesis.world import InjectorError, NodeState

RESTART_S: Final = 1.0
"""So long after its exit a supervised program is started again."""
POLL_S: Final = 0.1
BY_OPERATOR: Final = "operator-restart"
OPERATOR_GRACE_S: Final = 5.0
FIRST_POLL_S: Final = 0.001
SIGNALLED_S: Final = 1.5
"""The work of a consumer stays held for so long after its SIGTERM."""
ALIVE: Final = (NodeState.RUNNING, NodeState.PAUSED)


class HostedPrograms:
    """The programs that were started in this cluster, each with a unique name."""

    def __init__(self, cluster: TestCluster) -> None:
        self._cluster = cluster
        self._known: dict[str, StartProgram] = {}
        self._supervising: list[asyncio.Task[None]] = []
        self._retired: set[str] = set()  # ended by the test, so that no healing starts them again
        self._terminals: dict[str, Terminal] = {}  # of the consumers that print their keys
        self._gates: dict[str, WriteGate] = {}  # of the programs that may consume
        self._gate_obstacle = ""
        self.played_kills: set[str] = set()
        """The ids of a plan's faults that are under way, whose healing gives any program a new process."""
        self.reached = cluster.database = ReachedPorts(cluster.hosts)
        self._entrances = ClusterEntrances(cluster, self.reached)
        self.connections = ProgramConnections(self._program_with_port)
        self._parse = lru_cache(CONNECTIONS_MAX)(self._behaviours_of)  # most connections are unchanged when asked again

    async def offer(self, request: OfferAddresses) -> None:
        """Replace the reached ports and the aliases. Raises InjectorError."""
        await self.reached.offer(request.addresses.reached, self._cluster.topology.clients, request.relay)
        self._entrances.aliases = request.addresses.aliases

    async def missed(self, request: GetMissed) -> Missed:
        """Return what the programs have tried to reach beside the cluster, each other and the offered addresses."""
        seen = self.connections.missed()
        reached = [(LOCALHOST, port) for port in self.reached.ports]
        tried = [one for one in seen.addresses() if one not in reached and not self._cluster.hosts.name_at(one[0])]
        others = [address for address in tried if address not in self._entrances.offered()]
        return Missed(others, seen.names(search_domains()), self._entrances.obstacle if others != tried else "")

    async def start(self, request: StartProgram) -> StartedProgram:
        """Start a program. Raises InjectorError, and ValueError for a wrong host or name."""
        name = request.name
        host = request.host
        if host not in self._cluster.topology.clients and request.step is None:
            clients = ", ".join(self._cluster.topology.clients)
            raise ValueError(f"programs run on the hosts of clients: {clients}; {host} is none")
        if name in self._known or name in self._cluster.hosts.names():
            raise ValueError(f"the name {name} is already in use: give the program another name")
        folder = self._cluster.folder.programs / name
        if request.handled is not None:
            self._terminals[name] = Terminal(folder / "stderr", re.compile(*request.handled))
        if request.step is None:
            await self._entrances.open(host)
        if request.may_consume:
            await self._filter_writes(name, folder / "stderr")
        spec = NodeSpec(
            name=name,
            host=host,
            argv=tuple(request.argv),
            port=0,
            folder=folder,
            env=dict(request.env),
            whole_env=True,
            cwd=Path(request.cwd),
            is_program=True,
            output_fd=self._terminals[name].fd if name in self._terminals else None,
        )
        if self._cluster.system.abilities.habits or isinstance(self._cluster.infrastructure, LocalInfrastructure):
            self.connections.watch(host, self._cluster.hosts.fd(host))
        pid = await self._cluster.supervisor.spawn(spec)
        self._known[name] = request
        if request.supervision is Supervision.EXITS or (self.reached.ports and request.step is None):
            self._supervising.append(asyncio.create_task(self._restart_after_exits(name)))
        return StartedProgram(pid, str(folder / "stderr"))

    async def end(self, request: EndProgram) -> ProgramState:
        """End a program for good, unless it has ended already, and return its state."""
        supervisor = self._cluster.supervisor
        name = self._known_name(request.name)
        self._retired.add(name)
        await self.order_writes(OrderWrites(name, Release()))
        if supervisor.state(name) in ALIVE:
            if request.grace_s is None:
                await supervisor.kill(name, "program")
            else:
                await supervisor.terminate(name, request.grace_s)
        return self.state(name)

    def state(self, name: str) -> ProgramState:
        """Return whether a program is running, and how its processes have ended."""
        supervisor = self._cluster.supervisor
        running = supervisor.state(self._known_name(name)) in ALIVE
        exits = [ended for ended in supervisor.exits if ended.node == name]
        last = exits[-1] if exits and not running else None
        supervision = self._known[name].supervision
        fault = None if last is None else last.fault
        is_held = fault is not None and (supervision is Supervision.FAULTS or fault in self.played_kills)
        if not running and name in self._terminals:
            self._terminals[name].drain()
            if name in self._retired:
                self._terminals.pop(name).close()
        return ProgramState(
            running=running,
            pid=supervisor.pid(name),
            code=None if last is None else last.code,
            signal=None if last is None else last.signal,
            returns=name not in self._retired and (is_held or self._is_restarted(name, last)),
            ends=[ProcessEnd(ended.t_ns, ended.code, ended.signal, is_own=not ended.expected) for ended in exits],
        )

    async def order_writes(self, request: OrderWrites) -> ProgramWrites:
        """Pass an order to the gate. Raises InjectorError."""
        name = self._known_name(request.name)
        if (gate := self._gates.get(name)) is None:
            return ProgramWrites(WriteState(), obstacle=self._gate_obstacle)
        clock = self._cluster.clock
        deadline = clock.monotonic() + request.wait_s
        first = state = await gate.order(name, request.order)
        pause_s = FIRST_POLL_S
        is_step = isinstance(request.order, PassOne)
        while not (state.arrivals > first.arrivals if is_step else state.held) and clock.monotonic() < deadline:
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, POLL_S / 10)
            state = await gate.order(name, Report())
        terminal = self._terminals.get(name)
        return ProgramWrites(state, terminal.count_key_lines() if terminal else 0)

    async def pause(self, request: PauseProgram) -> Paused:
        """Freeze a program, or let it go on."""
        supervisor = self._cluster.supervisor
        try:
            await (supervisor.pause if request.is_paused else supervisor.resume)(self._known_name(request.name))
        except InjectorError:
            return Paused(is_changed=False)
        return Paused(is_changed=True)

    async def _filter_writes(self, name: str, output: Path) -> None:
        """Have each start of a program pass the gate, or note why that cannot be."""
        cluster = self._cluster
        try:
            gate = self._gates[name] = await cluster.infrastructure.write_gate()
        except InjectorError as error:
            self._gate_obstacle = str(error)
            return
        guide = cluster.system.abilities.guide
        servers = [
            cluster.hosts.address(host) for host in cluster.hosts.names() if host not in cluster.topology.clients
        ]
        servers += (address for address, _ in self._entrances.offered() if address != LOCALHOST)
        gate.add_program(name, output, servers, guide().send_pattern if guide else "")

    async def _release_after_signal(self, name: str) -> None:
        """Let the work of a consumer go on when it has had time to act on its SIGTERM."""
        await asyncio.sleep(SIGNALLED_S)
        await self.order_writes(OrderWrites(name, Release()))

    async def end_sessions(self, stopped: Sequence[str]) -> None:
        """Have the brokers forget the members of the topic's groups, if a consumer was ``stopped``, and no other
        program that may be a member still runs."""
        cluster = self._cluster
        joins = {program for program, _ in await self.joins(cluster.roles.topic)}
        is_alone = all(name in stopped or (name and not self.state(name).running) for name in joins)
        if (end := cluster.system.abilities.end_sessions) and is_alone and not joins.isdisjoint(stopped):
            await end(cluster.roles.topic)

    async def stop_for_operator(self, names: Sequence[str]) -> list[str]:
        """Stop those of these programs that run, and return their names for a new start. Raises InjectorError."""
        supervisor = self._cluster.supervisor
        self.played_kills.add(BY_OPERATOR)
        running = [name for name in names if supervisor.state(name) in ALIVE]
        await asyncio.gather(*(supervisor.terminate(name, OPERATOR_GRACE_S, BY_OPERATOR) for name in running))
        return running

    async def habits(self, request: GetBehaviours) -> dict[str, list[str]]:
        """Return, by kind, what the programs' connections show about the ``topics`` and the acknowledged ``keys``.
        With ``programs``, those that are known to belong to others are left out."""
        wanted = {"", *(request.programs or self._known)}
        behaviours = (
            with_program(behaviour, program) for program, behaviour in self._behaviours() if program in wanted
        )
        return await asyncio.to_thread(relevant_texts, behaviours, request.topics, request.keys)

    async def joins(self, topic: str) -> list[tuple[str, Habit]]:
        """Return the behaviours that show a consumer group of a topic, each with its program if that is known."""
        joins = ((program, behaviour) for program, behaviour in self._behaviours() if joins_topic(behaviour, topic))
        return await asyncio.to_thread(list, joins)

    def fault(self, spec: str, names: Sequence[str]) -> ProgramFault:
        """Return a fault of the processes of these programs, which is not injected yet. Raises ValueError."""
        if spec not in PROCESS_SPECS:
            raise ValueError(f"{spec} is not a fault of a program's process")
        kind, _, signal_option = spec.partition(",")
        return ProgramFault(
            kind,
            [self._known_name(name) for name in names],
            self._cluster.supervisor,
            is_graceful=bool(signal_option),
            is_retired=self._retired.__contains__,
            release=self._release_after_signal,
        )

    def connected_brokers(self, name: str) -> list[str]:
        """Return the brokers to which a program is connected now."""
        cluster = self._cluster
        if (pid := cluster.supervisor.running_pids().get(name)) is None:
            return []
        addresses = peer_addresses(pid)
        own = cluster.hosts.address(self._known[name].host)
        offered = self._entrances.offered()
        by_peer = local_ports_by_peer(pid) if offered else {}
        redirected = {(own, port) for peer in offered for port in by_peer.get(peer, ())}  # only the brokers see where
        return [
            node
            for node in cluster.topology.brokers
            if cluster.hosts.address(node) in addresses
            or (
                redirected
                and any(
                    one.remote in redirected and one.state == ESTABLISHED for one in tcp_sockets(cluster.hosts, node)
                )
            )
        ]

    def close(self) -> None:
        """Start no program again, and watch no connection any more."""
        for task in self._supervising:
            task.cancel()
        self.connections.close()
        self._entrances.close()
        while self._terminals:
            self._terminals.popitem()[1].close()

    def _behaviours(self) -> Iterator[tuple[str, Habit]]:
        """Return the behaviours that the connections show until now, each with its program. They are parsed on
        demand."""
        beginnings = self.connections.beginnings()
        return (
            (program, behaviour) for program, sent, received in beginnings for behaviour in self._parse(sent, received)
        )

    def _behaviours_of(self, sent: bytes, received: bytes) -> Sequence[Habit]:
        behaviours_of = self._cluster.system.abilities.habits
        return () if behaviours_of is None else behaviours_of(sent, received)

    async def _restart_after_exits(self, name: str) -> None:
        """Start a program again whenever it has ended by itself, if it `_is_restarted`. After a fault, the healing does
        that."""
        supervisor = self._cluster.supervisor
        while name not in self._retired:
            await asyncio.sleep(POLL_S)
            if supervisor.state(name) in ALIVE:
                continue
            last = next(ended for ended in reversed(supervisor.exits) if ended.node == name)
            if not last.expected and self._is_restarted(name, last):
                await asyncio.sleep(RESTART_S)
                if name not in self._retired:
                    with contextlib.suppress(InjectorError):  # it then shows as a program that does not go on
                        await supervisor.start(name)

    def _is_restarted(self, name: str, last: NodeExit | None) -> bool:
        """Return whether a program is supervised, or has crashed at an outage of its database."""
        if self._known[name].supervision is Supervision.EXITS:
            return True
        if last is None or last.expected or last.code == 0:
            return False
        return self.reached.explains_exit(self._cluster.supervisor.starts[name][-1], last.t_ns)

    def _program_with_port(self, host: str, port: int) -> str:
        supervisor = self._cluster.supervisor
        names = [name for name in self._known if supervisor.spec(name).host == host]
        if len(names) == 1:  # it may have ended already
            return names[0]
        return program_with_port({name: pid for name, pid in supervisor.running_pids().items() if name in names}, port)

    def _known_name(self, name: str) -> str:
        if name not in self._known:
            raise ValueError(f"no program is called {name}")
        return name
