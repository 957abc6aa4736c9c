"""Assembles real hosts (network namespaces), processes, network and disks into the `lab.infrastructure` of one run."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Callable, Collection, Coroutine, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from lab.errors import MachineError, SetupError
from lab.hosts.kernel.netns import NamespaceError
from lab.hosts.kernel.parent_thread import ParentThread
from lab.hosts.manifest import Kind, Manifest
from lab.hosts.networking.hosts import HostInterfaces, Hosts
from lab.hosts.networking.network import LabNetwork, LeverName
from lab.hosts.processes.supervisor import Supervisor
from lab.hosts.storage.corruption import Corruption
from lab.infrastructure import MACHINE_CLOCK, Clock, NodeExit
from lab.plan.plan import FAST_HEAL, Plan
from lab.plan.topology import Topology, disk_of, disks_fail, has_effect, needs_slow_links, watches_files
from lab.recording.rundir import RunDir
from lab.systems import driver_of
from nemesis import world
from nemesis.effects import Need
from nemesis.world import InjectorError
lazy from lab.hosts.clocks.host_clocks import Clocks, new_folder
lazy from lab.hosts.file_calls.gate import ENDED, FileGate
lazy from lab.hosts.file_calls.system_calls import SYNCFS, SYSTEM_CALLS, WITHOUT_WRITES, SystemCall
lazy from lab.hosts.file_calls.trial import obstacle_to_holding
lazy from lab.hosts.processes.limits import Limits
lazy from lab.hosts.processes.machines import Machines
lazy from lab.hosts.processes.sampling import INTERVAL_S, Sampler
lazy from lab.hosts.storage.disks import FileSystem
lazy from lab.recording.file_operations import write_file_operations
lazy from lab.stages.tested_cluster.store_disks import StoreDisks
lazy from nemesis.timing.write_orders import WriteGate

FUSE: Final = "fuse"
PRELOAD: Final = "preload"
LIMITS: Final = "limits"
MACHINES: Final = "machines"
"""Abilities of a machine, as `lab doctor` calls them, that only some faults or only background clusters need."""


class LocalInfrastructure:
    """Hosts, processes, network and disks of one run on this machine.

    Parts that only some faults need are imported and made if the plan has such faults, before any node starts. If
    faults will be requested later, ``may`` names the machine's abilities whose parts are made in advance.
    ``log_files`` returns the patterns of the logs in a node's folder.
    """

    def __init__(
        self,
        plan: Plan,
        topology: Topology,
        folder: RunDir,
        may: Collection[str] = (),
        log_files: Callable[[], Sequence[str]] = tuple,
    ) -> None:
        """Create a network namespace for each host. `open` makes the parts that are None here. Raises SetupError.

        ``may`` names abilities of the machine, such as "fuse", to prepare even if the plan does not need them.
        ``log_files`` returns the glob patterns of a node's logs; the default returns none.
        """
        self.clock: Clock = MACHINE_CLOCK
        self._plan = plan
        self._topology = topology
        self._folder = folder
        self._file_operations: Counter[str] = Counter()
        self._features_to_prepare = may
        self._log_files = log_files
        self._with_limits = LIMITS in may or has_effect(plan, Need.RESOURCE_LIMITS)  # on the nodes' resources
        self._manifest = Manifest(folder.manifest)  # lists what must be cleaned up
        self._manifest.will_create(Kind.FOLDER, folder.nodes)  # removed after a killed run; the recording stays
        self.hosts = self._create_hosts()
        # The means to inject faults
        self.interfaces: world.NetworkInterfaces = HostInterfaces(self.hosts)
        self.power: world.Disks | None = None  # cuts the disks' power
        self.failing_disks: world.FailingDisks | None = None
        self.clocks: Clocks | None = None
        self.limits: Limits | None = None
        self.machines: Machines | None = None
        self.files: FileGate | None = None  # holds a node at a chosen file operation
        self._syscall_watcher: FileGate | None = None  # `files`, or one that only watches for syncfs(2)
        self._parent_thread: ParentThread | None = None
        self._supervisor: Supervisor | None = None
        self._network: LabNetwork | None = None
        self._stores: StoreDisks | None = None  # None: the nodes store their data in the run's folder
        self._sampler: Sampler | None = None

    def _create_hosts(self) -> Hosts:
        """Create a network namespace for each host, with the plan's options for TCP and links. Raises SetupError."""
        options = self._plan.cluster
        try:
            return Hosts.build(self._topology.hosts, fast_heal=options.tcp == FAST_HEAL, lines=options.lines)
        except NamespaceError as error:
            self._manifest.finish()  # nothing is left to clean up
            raise MachineError(f"this machine cannot make hosts: {error}") from None

    @property
    def processes(self) -> Supervisor:
        """The nodes' processes; available after `open`."""
        if self._supervisor is None:
            raise SetupError("the cluster was not started")
        return self._supervisor

    @property
    def network(self) -> LabNetwork:
        """The network; available after `open`."""
        if self._network is None:
            raise SetupError("the cluster was not started")
        return self._network

    def run(self, main: Coroutine[Any, Any, None]) -> None:
        """Run ``main`` to its end in a new event loop."""
        asyncio.run(main)

    async def open(self, on_exit: Callable[[NodeExit], None]) -> None:
        """Set up what nodes need before they start: their supervisor, the network, and the means for the plan's faults.

        ``on_exit`` is called at the end of each node's process. Raises SetupError.
        """
        self._parent_thread = ParentThread()  # starts all nodes, and owns their mounts
        supervisor = self._open_supervisor(self._parent_thread, on_exit)
        self.corruption: world.Corruption = Corruption(supervisor)
        await self._open_network()
        self._prepare_for_faults(supervisor)
        await self._watch_file_operations()
        if MACHINES in self._features_to_prepare:  # each host gets its own processes and folders
            self.machines = self._make_machines(self._parent_thread)
            supervisor.machines = self.machines
        disk_kind = disk_of(self._plan)
        if disk_kind != "folder":  # a plain folder needs no set-up
            await self._open_disks(self._parent_thread, supervisor, disk_kind)

    def _open_supervisor(self, parent_thread: ParentThread, on_exit: Callable[[NodeExit], None]) -> Supervisor:
        """Create, keep and return the supervisor, which starts and ends the nodes' processes."""
        self._supervisor = Supervisor(
            self.hosts, parent_thread, manifest=self._manifest, on_exit=on_exit, with_limits=self._with_limits
        )
        timer_slack = self._plan.cluster.timer_slack
        if timer_slack is not None:
            self._supervisor.timer_slack_ns = timer_slack.ns
        return self._supervisor

    async def _watch_file_operations(self) -> None:
        """Intercept the nodes' system calls on files, if the plan needs that. The interceptor is kept in `files`.

        Writes are included if a planned fault needs them, or if manual faults may wait for any call (`file_moments`).
        """
        if watches_files(self._plan):
            with_writes = self._plan.cluster.file_moments or has_effect(self._plan, Need.WATCHED_WRITES)
            self.files = await self._open_syscall_watcher(SYSTEM_CALLS if with_writes else WITHOUT_WRITES)

    async def _open_network(self) -> None:
        """Set up the means to cut links and, if the plan needs that, to slow them down. Raises SetupError."""
        try:
            self._network = LabNetwork(self.hosts, injector=LeverName(self._plan.cluster.lever))  # `lever`: how to cut
        except InjectorError as error:
            raise MachineError(f"this machine cannot cut links: {error}") from None
        if needs_slow_links(self._plan):
            try:
                await self._network.lines.open()  # `lines` delays and degrades links
            except InjectorError as error:
                raise MachineError(f"line: this machine cannot degrade links: {error} (`lab doctor`)") from None

    async def _open_disks(self, parent_thread: ParentThread, supervisor: Supervisor, disk_kind: str) -> None:
        """Give each node a disk of its own for power cuts and, if needed, for disk failures. Raises SetupError.

        Failures are normally injected by a FUSE layer. A fault that really fills the disk needs that layer left out.
        """
        has_fill_fault = has_effect(self._plan, Need.DISK_WITHOUT_FUSE)
        may_fail = has_fill_fault or disks_fail(self._plan) or FUSE in self._features_to_prepare
        log_files = self._log_files if has_fill_fault else None  # without FUSE, only the logs show a full disk
        self._stores = StoreDisks(
            self._folder, parent_thread, supervisor, FileSystem(disk_kind), fails=may_fail, log_files=log_files
        )
        await self._stores.open(self._topology.nodes)
        self.power = self._stores.power
        self.failing_disks = self._stores.failing
        await self._watch_ignored_syncfs(self._stores)

    async def _watch_ignored_syncfs(self, disks: StoreDisks) -> None:
        """Intercept the nodes' syncfs(2) calls if a FUSE mount ignores them and the machine allows interception.

        A power cut is refused for a node that has made such a call, since it would lose data that the node has synced.
        Without interception, it is refused for all servers but those of the shipped systems, which make no such call.
        """
        disks.power.may_call_syncfs = driver_of(self._plan).may_call_syncfs(self._plan)
        ignores_syncfs = any(map(disks.power.ignores_syncfs, self._topology.nodes))
        is_intercepted = self._syscall_watcher is not None
        if ignores_syncfs and not is_intercepted and not await asyncio.to_thread(obstacle_to_holding):
            await self._open_syscall_watcher([SYNCFS])

    async def write_gate(self) -> WriteGate:
        """Return what holds the writes of users' programs; the first call starts its process. Raises InjectorError if
        this machine does not allow that."""
        if self.processes.program_gate is None:
            if obstacle := await asyncio.to_thread(obstacle_to_holding):
                raise InjectorError(obstacle)
            gate = FileGate({}, ())
            await gate.open(self.processes.parent_thread)
            self.processes.program_gate = gate
        return self.processes.program_gate

    async def connected(self) -> None:
        """Note the network's present state as the one without faults. Raises InjectorError."""
        await self.network.open()

    async def settle(self) -> None:
        """Sync what the nodes have stored during their first start, and forget the file operations of that start."""
        if self._syscall_watcher is not None:  # the sync below does the work of the nodes' earlier syncfs(2) calls
            self._syscall_watcher.syncfs_callers.clear()
        if self._stores is not None:
            await self._stores.settle()
        if self.files is not None:
            await self.files.take_counts()  # this resets the counts of file operations

    def store_of(self, node: str) -> Path | None:
        """Return a path through which the lab can read a node's mounted store; None if the store is an ordinary
        folder."""
        # Only the nodes see their mounts. `seen` and `view` return paths that lead into their mount namespace.
        if self._stores is not None:  # each node has its own disk
            return self._stores.seen(node)
        if self._supervisor is not None and self._supervisor.has_container(node):
            return self._supervisor.parent_thread.view(self._folder.node(node) / "store")
        return None

    def begin_sampling(
        self, running: Callable[[], Mapping[str, int]], extras: Callable[[str], Mapping[str, object]]
    ) -> None:
        """Start to write the resource use of processes to the run's folder periodically. ``running`` returns their pids
        by name, and ``extras`` further values for a node's sample."""
        interval_s = self._plan.poll_pause_s(INTERVAL_S)
        self._sampler = Sampler(running, self._folder.metrics, interval_s=interval_s, extras=extras)
        self._sampler.start()

    async def end_sampling(self) -> None:
        """Write the last samples of the processes' resource use, if sampling has begun."""
        if self._sampler is not None:
            await self._sampler.stop()

    async def write_file_operations(self) -> None:
        """Write to the run's folder how often the nodes have made each kind of file operation, if these are watched."""
        if self.files is not None:
            with contextlib.suppress(InjectorError):
                self._file_operations.update(await self.files.take_counts())
                write_file_operations(self._folder, self._file_operations, self.files.crashes)

    async def close(self) -> None:
        """End all processes and remove everything that was set up. May be called after a failed `open`.

        Raises SetupError if the process that watches file operations has died during the run.
        """
        await self._end_processes()  # first, since they use all other parts
        await self._close_components()
        self.abandon()  # removes the hosts
        gates = self._syscall_watcher, None if self._supervisor is None else self._supervisor.program_gate
        if any(gate is not None and gate.has_failed for gate in gates):
            raise SetupError(f"{ENDED} early, which made these operations fail; the run says nothing about the system")

    async def _end_processes(self) -> None:
        """End the nodes, and then the processes that watch their system calls."""
        if self._stores is not None and self._stores.failing is not None:
            await self._stores.failing.let_go()  # ends all disk faults: a node on a hung disk cannot be killed
        if self._supervisor is not None:
            await self._supervisor.stop()
            if self._supervisor.program_gate is not None:
                await self._supervisor.program_gate.close()
        if self._syscall_watcher is not None:
            await self.write_file_operations()
            await self._syscall_watcher.close()

    async def _close_components(self) -> None:
        """Close each part that `open` has made. The parent thread comes last, since it unmounts the disks."""
        for part in (self.machines, self.limits, self.clocks):
            if part is not None:
                part.close()
        if self._stores is not None:
            await self._stores.close()
        if self._network is not None:
            self._network.close()
        if self._parent_thread is not None:
            self._parent_thread.close()

    def abandon(self) -> None:
        """Remove the hosts, which needs no event loop. May be called after `close`."""
        self.hosts.close()
        self._manifest.finish()

    async def _open_syscall_watcher(self, calls: Collection[SystemCall]) -> FileGate:
        """Start and return the process (`FileGate`) that intercepts these system calls of nodes. Raises SetupError."""
        plan = self._plan
        topology = self._topology
        roles = {node: topology.role_of(node) for node in topology.nodes}
        try:
            watcher = FileGate(roles, calls, crashed_at=plan.nemesis.crashed_at)
            await watcher.open(self.processes.parent_thread)
        except (InjectorError, OSError) as error:
            raise SetupError(f"the nodes' file operations cannot be watched: {error}") from None
        self._syscall_watcher = self.processes.file_gate = watcher  # the supervisor starts nodes with it
        return watcher

    def _make_machines(self, parent_thread: ParentThread) -> Machines:
        """Give each host its own processes and folders. Raises SetupError."""
        topology = self._topology
        programs = {node: topology.role_of(node) for node in topology.nodes}
        try:
            return Machines(self.hosts, parent_thread, self._folder.path / "hosts", programs)
        except OSError as error:
            raise SetupError(f"the hosts cannot get their own processes and folders: {error}") from None

    def _prepare_for_faults(self, supervisor: Supervisor) -> None:
        """Set up adjustable clocks and resource limits if faults may need them, since nodes must have them from their
        start. Raises SetupError."""
        try:
            may_change_clocks = PRELOAD in self._features_to_prepare or has_effect(self._plan, Need.OWN_CLOCK)
            if may_change_clocks:
                self._prepare_clocks(supervisor)
            if self._with_limits:
                self.limits = Limits(supervisor, self._manifest)
                supervisor.place = self.limits.place  # puts each new process under its limits
        except (InjectorError, OSError) as error:
            raise SetupError(str(error)) from None

    def _prepare_clocks(self, supervisor: Supervisor) -> None:
        """Let nodes start with adjustable clocks, whose files lie in a temporary folder."""
        folder = new_folder()
        # Both calls only register the folder, for its removal after the lab has ended.
        self._manifest.will_create(Kind.FOLDER, folder)
        supervisor.cleanup.remove_temporary(folder)
        self.clocks = Clocks(supervisor, folder)
        supervisor.environment = self.clocks.environment
