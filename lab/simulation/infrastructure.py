"""Assembles the simulated hosts, processes, network, disks and clients into the `lab.infrastructure` of one run."""

import logging
from collections.abc import Callable, Coroutine, Mapping
from pathlib import Path
from typing import Any

from lab.infrastructure import NodeExit
from lab.plan.plan import Plan
from lab.plan.topology import Topology
from lab.recording.rundir import RunDir
from lab.simulation.clocks import SimulatedClocks
from lab.simulation.disk import Folder
from lab.simulation.disk_faults import SimulatedCorruption, SimulatedFailingDisks, SimulatedPower
from lab.simulation.hosts import SimulatedHosts
from lab.simulation.processes import STORE, SimulatedProcesses
from lab.simulation.scheduler import Scheduler
from lab.simulation.workers import SimulatedWorkers
from nemesis.timing.write_orders import WriteGate
from nemesis.world import InjectorError

_log = logging.getLogger("lab.simulation")


class SimulatedInfrastructure:
    """Hosts, processes, network, disks and client workers of one run, all in this process and in virtual time."""

    limits = None
    files = None

    def __init__(self, plan: Plan, topology: Topology, folder: RunDir, seed: int) -> None:
        self.writes_stores = True
        self._folder = folder
        self._deletes_first_files = plan.simulation.delete_first_files
        self.clock = Scheduler(seed)
        self.hosts = hosts = SimulatedHosts(self.clock, topology.hosts, plan.cluster.lines, _log_unhandled)
        self.network = self.interfaces = hosts.network
        for volume in hosts.volumes.values():
            volume.slow_share = plan.simulation.slow_syncs
        self.processes = SimulatedProcesses(hosts, plan.simulation)
        self.power = SimulatedPower(hosts, self.processes)
        self.failing_disks = SimulatedFailingDisks(hosts)
        self.corruption = SimulatedCorruption(hosts)
        self.clocks = SimulatedClocks(hosts.clocks.__getitem__, self.processes.runs)
        self._lab = hosts.new_process("", _log_unhandled)  # on no host: it takes sockets from `socket_factory`
        self.workers = SimulatedWorkers(hosts, self._lab, _log_unhandled)

    def run(self, main: Coroutine[Any, Any, None]) -> None:
        """Run the simulation until `main` has ended in the lab's own process."""
        self.clock.run(self._lab, main)

    async def open(self, on_exit: Callable[[NodeExit], None]) -> None:
        """See `lab.infrastructure.Infrastructure`."""
        self.processes.on_exit = on_exit

    async def connected(self) -> None:
        """See `lab.infrastructure.Infrastructure`."""

    async def write_gate(self) -> WriteGate:
        """Raise InjectorError, since a simulation runs no programs."""
        raise InjectorError("a simulation has no system calls")

    async def settle(self) -> None:
        """See `lab.infrastructure.Infrastructure`."""
        if self._deletes_first_files:
            await self.processes.delete_full_files()
        for volume in self.hosts.volumes.values():
            volume.sync_all()

    def store_of(self, node: str) -> Path | None:
        """See `lab.infrastructure.Infrastructure`. The stores are in the run's folder only after `close`."""
        return None

    def begin_sampling(
        self, running: Callable[[], Mapping[str, int]], extras: Callable[[str], Mapping[str, object]]
    ) -> None:
        """Take no samples: simulated processes have no memory, files or threads of their own."""

    async def write_file_operations(self) -> None:
        """Do nothing: the file operations of simulated nodes are not watched."""

    async def end_sampling(self) -> None:
        """See `begin_sampling`."""

    async def close(self) -> None:
        """End all nodes, and write their stores to the run's folder, unless `writes_stores` was reset."""
        self.processes.stop()
        for node in self.processes.nodes() if self.writes_stores else ():
            store = self.hosts.volumes[node].find(STORE)
            if isinstance(store, Folder):
                _write_folder(store, self._folder.node(node) / "store")

    def abandon(self) -> None:
        """See `lab.infrastructure.Infrastructure`."""
        self.processes.stop()
        self.hosts.close()


def _write_folder(folder: Folder, target: Path) -> None:
    target.mkdir(exist_ok=True)
    for name, entry in folder.seen.items():
        if isinstance(entry, Folder):
            _write_folder(entry, target / name)
        else:
            (target / name).write_bytes(entry.seen)


def _log_unhandled(context: dict[str, Any]) -> None:
    _log.error("%s", context["message"], exc_info=context.get("exception"))
