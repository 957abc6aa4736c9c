"""Starts, monitors and ends users' programs on the hosts of a background cluster. The cluster's supervisor runs them
like nodes, so that none outlives the cluster."""

import asyncio
import contextlib
import signal
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from lab.infrastructure import NodeSpec
from lab.programs.host_connections import peer_addresses, program_with_port
from lab.programs.kill_at_work import KillAtWorkFault
from lab.programs.pending_messages import pending_answer
from lab.programs.program import Supervision
from lab.programs.program_connections import ProgramConnections, relevant_texts, with_program
from lab.programs.program_faults import ProgramFault
from lab.programs.program_targets import PROCESS_SPECS
from lab.run.testcluster import TestCluster
from nemesis.world import LeverError, NodeState

GRACE_S: Final = 5.0
RESTART_S: Final = 1.0
"""So long after its exit a supervised program is started again."""
POLL_S: Final = 0.1
ALIVE: Final = (NodeState.RUNNING, NodeState.PAUSED)


class HostedPrograms:
    """The programs that were started in this cluster, each with a unique name."""

    def __init__(self, cluster: TestCluster) -> None:
        self._cluster = cluster
        self._known: dict[str, Supervision] = {}
        self._supervising: list[asyncio.Task[None]] = []
        self._retired: set[str] = set()  # ended by the test, so that no healing starts them again
        self.connections = ProgramConnections(self._program_with_port)

    async def start(self, command: Mapping[str, Any]) -> dict[str, Any]:
        """Run ``argv`` on a host with exactly the environment ``env``. Only an operator's command (``is_command``) may
        run on the host of a node. Raises LeverError."""
        name, host = str(command["name"]), str(command["host"])
        if host not in self._cluster.topology.clients and not command.get("is_command"):
            clients = ", ".join(self._cluster.topology.clients)
            raise ValueError(f"programs run on the hosts of clients: {clients}; {host} is none")
        if name in self._known or name in self._cluster.hosts.names():
            raise ValueError(f"the name {name} is already in use: give the program another name")
        folder = self._cluster.folder.path / "programs" / name
        spec = NodeSpec(
            name=name,
            host=host,
            argv=tuple(command["argv"]),
            port=0,
            folder=folder,
            env=dict(command["env"]),
            whole_env=True,
            cwd=Path(command["cwd"]),
            is_program=True,
        )
        if self._cluster.system.abilities.habits is not None:
            self.connections.watch(host, self._cluster.hosts.fd(host))
        pid = await self._cluster.supervisor.spawn(spec)
        self._known[name] = Supervision(command.get("supervision", Supervision.NONE))
        if self._known[name] is Supervision.EXITS:
            self._supervising.append(asyncio.create_task(self._restart_after_exits(name)))
        return {"pid": pid, "output": str(folder / "stderr")}

    async def end(self, command: Mapping[str, Any]) -> dict[str, Any]:
        """End a program with SIGTERM, and with SIGKILL after the grace period; or with SIGKILL at once if ``signal``
        says so. Does nothing if it has ended already."""
        supervisor, name = self._cluster.supervisor, self._named(command)
        self._retired.add(name)
        if supervisor.state(name) in ALIVE:
            if command.get("signal") == signal.SIGKILL.name:
                await supervisor.kill(name, "program")
            else:
                await supervisor.terminate(name, float(command.get("grace", GRACE_S)))
        return await self.state(command)

    async def state(self, command: Mapping[str, Any]) -> dict[str, Any]:
        """Return whether a program is running, and otherwise how it ended. One that ``returns`` will get a new process,
        ``exits`` counts those that have ended by themselves, and ``ends`` lists all."""
        supervisor, name = self._cluster.supervisor, self._named(command)
        running = supervisor.state(name) in ALIVE
        ended = None if running else next((ended for ended in reversed(supervisor.exits) if ended.node == name), None)
        is_held = self._known[name] is Supervision.FAULTS and ended is not None and ended.fault is not None
        return {
            "running": running,
            "returns": name not in self._retired and (is_held or self._known[name] is Supervision.EXITS),
            "exits": sum(one.node == name and not one.expected for one in supervisor.exits),
            "ends": [
                {"t_ns": one.t_ns, "code": one.code, "signal": one.signal, "is_own": not one.expected}
                for one in supervisor.exits
                if one.node == name
            ],
            "pid": supervisor.pid(name),
            "code": None if ended is None else ended.code,
            "signal": None if ended is None else ended.signal,
            "t_ns": None if ended is None else ended.t_ns,
        }

    async def habits(self, command: Mapping[str, Any]) -> dict[str, Any]:
        """Return, by kind, what the programs' connections show about the ``topics`` and the acknowledged ``keys``.
        With ``programs``, those that are known to belong to others are left out."""
        habits_of, beginnings = self._cluster.system.abilities.habits, self.connections.beginnings()
        wanted = {"", *(command.get("programs") or self._known)}
        habits = (
            with_program(habit, program)
            for program, sent, received in beginnings
            if habits_of and program in wanted
            for habit in habits_of(sent, received)
        )
        return await asyncio.to_thread(relevant_texts, habits, command["topics"], command["keys"])

    def fault(self, spec: str, names: Sequence[str]) -> ProgramFault:
        """Return a fault of the processes of these programs, which is not injected yet. Raises ValueError."""
        if spec not in PROCESS_SPECS:
            raise ValueError(f"{spec} is not a fault of a program's process")
        kind, _, signal_option = spec.partition(",")
        return ProgramFault(
            kind,
            [self._named({"name": name}) for name in names],
            self._cluster.supervisor,
            is_graceful=bool(signal_option),
            is_retired=self._retired.__contains__,
        )

    def kill_at_work(self, name: str, attempt: int) -> KillAtWorkFault:
        """Return the kill of a frozen consumer, which is not injected yet. ``attempt`` counts such kills from 0."""
        return KillAtWorkFault(self._named({"name": name}), self._cluster, attempt, self._retired.__contains__)

    async def pending(self, command: Mapping[str, Any]) -> dict[str, Any]:
        """Return the result of `pending_answer` for a ``topic``."""
        return await pending_answer(self._cluster, str(command["topic"]))

    def connected_brokers(self, name: str) -> list[str]:
        """Return the brokers to which a program is connected now."""
        cluster, pid = self._cluster, self._cluster.supervisor.running_pids().get(name)
        addresses = set() if pid is None else peer_addresses(pid)
        return [node for node in cluster.topology.brokers if cluster.hosts.address(node) in addresses]

    def close(self) -> None:
        """Start no program again, and watch no connection any more."""
        for task in self._supervising:
            task.cancel()
        self.connections.close()

    async def _restart_after_exits(self, name: str) -> None:
        """Start a program again whenever it has ended by itself. After a fault, the healing does that."""
        supervisor = self._cluster.supervisor
        while name not in self._retired:
            await asyncio.sleep(POLL_S)
            if supervisor.state(name) in ALIVE:
                continue
            if not next(ended for ended in reversed(supervisor.exits) if ended.node == name).expected:
                await asyncio.sleep(RESTART_S)
                if name not in self._retired:
                    with contextlib.suppress(LeverError):  # it then shows as a program that does not go on
                        await supervisor.start(name)

    def _program_with_port(self, host: str, port: int) -> str:
        supervisor = self._cluster.supervisor
        names = [name for name in self._known if supervisor.spec(name).host == host]
        if len(names) == 1:  # it may have ended already
            return names[0]
        return program_with_port({name: pid for name, pid in supervisor.running_pids().items() if name in names}, port)

    def _named(self, command: Mapping[str, Any]) -> str:
        name = str(command["name"])
        if name not in self._known:
            raise ValueError(f"no program is called {name}")
        return name
