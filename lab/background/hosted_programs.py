"""Starts, monitors and ends users' programs on the hosts of a background cluster. The cluster's supervisor runs them
like nodes, so that none outlives the cluster."""

import asyncio
import signal
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from lab.background.program_connections import ProgramConnections, relevant_texts
from lab.background.program_faults import ProgramFault
from lab.background.program_targets import PROCESS_SPECS
from lab.infrastructure import NodeSpec
from lab.run.testcluster import TestCluster
from nemesis.world import NodeState

GRACE_S: Final = 5.0
ALIVE: Final = (NodeState.RUNNING, NodeState.PAUSED)


class HostedPrograms:
    """The programs that were started in this cluster, each with a unique name."""

    def __init__(self, cluster: TestCluster) -> None:
        self._cluster = cluster
        self._known: set[str] = set()
        self._retired: set[str] = set()  # ended by the test, so that no healing starts them again
        self.connections = ProgramConnections()

    async def start(self, command: Mapping[str, Any]) -> dict[str, Any]:
        """Run ``argv`` on a host with exactly the environment ``env``. Raises LeverError."""
        name, host = str(command["name"]), str(command["host"])
        if host not in self._cluster.topology.clients:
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
        )
        if self._cluster.system.abilities.habits is not None:
            self.connections.watch(host, self._cluster.hosts.fd(host))
        pid = await self._cluster.supervisor.spawn(spec)
        self._known.add(name)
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
        """Return whether a program is running, and otherwise how it ended."""
        supervisor, name = self._cluster.supervisor, self._named(command)
        running = supervisor.state(name) in ALIVE
        ended = None if running else next((ended for ended in reversed(supervisor.exits) if ended.node == name), None)
        return {
            "running": running,
            "pid": supervisor.pid(name),
            "code": None if ended is None else ended.code,
            "signal": None if ended is None else ended.signal,
            "t_ns": None if ended is None else ended.t_ns,
        }

    async def habits(self, command: Mapping[str, Any]) -> dict[str, Any]:
        """Return, by kind, what the programs' connections show about the ``topics`` and the acknowledged ``keys``."""
        habits_of, beginnings = self._cluster.system.abilities.habits, self.connections.beginnings()
        habits = (habit for sent, received in beginnings if habits_of for habit in habits_of(sent, received))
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

    def _named(self, command: Mapping[str, Any]) -> str:
        name = str(command["name"])
        if name not in self._known:
            raise ValueError(f"no program is called {name}")
        return name
