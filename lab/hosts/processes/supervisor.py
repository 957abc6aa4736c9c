"""Starts, monitors, pauses and ends the nodes' processes.

Every node runs in its host's network namespace, in its own session, and in its own cgroup if the machine has cgroup
version 2. Its stdin closes when the lab ends, and it gets a death signal if the lab is killed; a separate cleanup
process then kills its children. The end of a process is noticed through its pidfd. Expected exits belong to a fault or
to the end of the run; all others are findings (check processes-healthy).

The class implements ``nemesis.world.Processes``, and `NodeProcesses` and `RunsContainers` of `lab.infrastructure`.
"""

import asyncio
import contextlib
import ctypes
import functools
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, contextmanager
from pathlib import Path
from typing import Final

from checkers.node_logs.json_lines import readable_line
from lab.container_spec import Completed
from lab.hosts.cleanup_process import CleanupProcess
from lab.hosts.kernel.cgroups import Cgroup, find_root
from lab.hosts.kernel.death_signal import with_death_signal
from lab.hosts.kernel.parent_thread import ParentThread
from lab.hosts.manifest import Manifest, start_ticks
from lab.hosts.networking.hosts import Hosts
from lab.hosts.networking.port_probe import listening_ports, probe_port
from lab.hosts.processes import other_user
from lab.hosts.processes.log_causes import cause_text
from lab.hosts.processes.node_cgroups import NodeCgroups
from lab.hosts.processes.node_process import NodeProcess
from lab.hosts.processes.node_table import NodeTable
from lab.infrastructure import NodeExit, NodeNotReadyError, NodeSpec
from lab.permissions import follow_private_parent, read_file
from nemesis.world import InjectorError, NodeState, PortState
lazy from lab.hosts.containers.bundle import stop_signal_of
lazy from lab.hosts.containers.runtime import Containers, Launch
lazy from lab.hosts.file_calls.gate import FileGate
lazy from lab.hosts.processes.machines import Machines

PAUSED_ROUND_S = 5.0  # a poll that overruns its time limit by so much was paused with the lab
READY_POLL_S = 0.01
SLOWEST_READY_POLL_S = 0.15
SESSION_POLL_S = 0.05
READY_POLL_GROWTH = 1.1  # a node that starts slowly is asked less and less often, since it needs the CPU
EXIT_WAIT_S = 10.0
STOPPED_WAIT_S = 2.0
STDERR_TAIL = 2000


class Supervisor(NodeTable[NodeProcess]):
    """The processes of all nodes of one lab. Use it in one event loop, and call ``await stop()`` at the end."""

    def __init__(
        self,
        hosts: Hosts,
        parent_thread: ParentThread,
        *,
        manifest: Manifest | None = None,
        on_exit: Callable[[NodeExit], None] | None = None,
        use_cgroups: bool = True,
        with_limits: bool = False,
    ) -> None:
        super().__init__()
        self.hosts = hosts
        self.parent_thread = parent_thread
        self.eased: Callable[[str], AbstractAsyncContextManager[None]] = lambda _: contextlib.nullcontext()
        """Returns a context in which the disk of a node works although a fault hangs it; otherwise a killed process
        could not end."""
        self.place: Callable[[str, int], None] = lambda node, pid: None
        """Called in the parent thread with each node and its process id, as soon as the process exists."""
        self.environment: Callable[[NodeSpec], Mapping[str, str]] = lambda _: {}
        """Returns further environment variables for a node; raises InjectorError if the node must not be started."""
        self.machines: Machines | None = None
        """Gives each host its own processes and folders; without it, a host has only its own network."""
        self.timer_slack_ns = INHERITED
        """That of the nodes' processes. Programs and containers keep the lab's own."""
        self.file_gate: FileGate | None = None
        """Starts the nodes with the filter for file operations."""
        self.program_gate: FileGate | None = None
        """Starts users' consumers with the filter for their writes."""
        self.sync_disk: Callable[[str], None] = lambda node: None
        """Makes all that is on the disk of a container durable, if it has one that can lose its power."""
        self._containers: Containers | None = None
        self._on_exit = on_exit
        self._starting: set[asyncio.Future[str]] = set()
        self._changing: dict[str, asyncio.Lock] = {}  # of each node: its process is started or ended by one at a time
        self.cgroups = NodeCgroups(manifest, with_limits=with_limits)
        if not use_cgroups:
            self.cgroups.close()
        self.cleanup = CleanupProcess(self.cgroups.folder)  # first, since the lab may be killed at any moment
        self.cgroups.open()

    @property
    def containers(self) -> Containers:
        """What runs the containers. It is imported and made when the first one is launched."""
        if self._containers is None:
            self._containers = Containers(self.hosts, self.parent_thread, lambda node: self.sync_disk(node))
        return self._containers

    def has_container(self, node: str) -> bool:
        """Return whether a node was launched in a container."""
        return self._containers is not None and node in self._containers

    # --- starting and watching

    def declare(self, spec: NodeSpec) -> None:
        """Register a node, or change how its next incarnation runs."""
        super().declare(spec)
        self._changing.setdefault(spec.name, asyncio.Lock())

    async def start(self, node: str) -> str:
        """Start the node's next incarnation. Raises InjectorError if it runs already or cannot be executed."""
        spec = self.spec(node)
        async with self._changing[node]:
            return await self._start(node, spec)

    async def _start(self, node: str, spec: NodeSpec) -> str:
        if self._running(node) is not None:
            raise InjectorError(f"{node} runs already")
        starting = asyncio.ensure_future(self._begin(node, spec))
        self._starting.add(starting)
        starting.add_done_callback(self._starting.discard)
        return await asyncio.shield(starting)  # if the caller is cancelled, the new process is registered all the same

    async def _begin(self, node: str, spec: NodeSpec) -> str:
        incarnation = self.incarnation(node) + 1
        began_ns = time.monotonic_ns()
        try:
            if spec.container is None:
                popen, cgroup = await self.parent_thread.run(self._spawn, spec)
                pid = popen.pid
            else:
                popen, cgroup, pid = await self._start_container(spec)
        except OSError as error:
            raise InjectorError(f"{node} cannot be started: {error}") from error
        self.cleanup.add(pid)
        process = NodeProcess(popen, pid, incarnation, cgroup, is_program=spec.is_program)
        self.starts.setdefault(node, []).append(began_ns)
        self._processes[node] = process
        self._destroyed.pop(node, None)
        asyncio.get_running_loop().add_reader(process.pidfd, self._reap, node, process)
        return f"started {node}{' again' if incarnation > 1 else ''} (pid {process.pid})"

    async def _start_container(self, spec: NodeSpec) -> tuple[subprocess.Popen[bytes], Cgroup | None, int]:
        async with self.eased(spec.name):  # an engine's own files are not on the disk that fails
            runtime, cgroup = await self.parent_thread.run(self._spawn, spec)
            try:
                pid = await self.containers.first_pid(spec.name, runtime)
            except OSError:
                runtime.kill()
                runtime.wait()
                raise
        if cgroup is not None and (own := find_root()) is not None:
            with contextlib.suppress(OSError):  # the runtime must outlive the container, to report its end
                Cgroup(own).add(runtime.pid)
        return runtime, cgroup, pid or runtime.pid

    async def run_in(self, node: str, argv: Sequence[str], timeout_s: float) -> Completed:
        """See `lab.infrastructure.RunsContainers`."""
        self._running_process(node)
        if not self.has_container(node):
            raise InjectorError(f"{node} is not a container")
        try:
            return await self.containers.run_in(node, argv, timeout_s)
        except OSError as error:
            raise InjectorError(f"no command can be run in {node}: {error}") from error

    def listening_ports(self, node: str) -> list[int]:
        """See `lab.infrastructure.RunsContainers`."""
        return listening_ports(self.hosts, self.spec(node).host)

    async def ready(self, node: str, timeout_s: float) -> None:
        """Wait until the node answers on its port. Raises NodeNotReadyError, at once if the node ends meanwhile."""
        deadline = time.monotonic() + timeout_s
        pause_s = READY_POLL_S
        polled_at = time.monotonic()
        while True:
            process = self._running(node)
            if process is None:
                raise NodeNotReadyError(f"{node} ended before it was ready{self._stderr_tail(node)}")
            state = await self.port(node, min(self.spec(node).ping_s, max(0.01, deadline - time.monotonic())))
            if state is PortState.ANSWERS:
                return
            round_s = time.monotonic() - polled_at
            polled_at += round_s
            if round_s > pause_s + self.spec(node).ping_s + PAUSED_ROUND_S:
                deadline += round_s
            if polled_at >= deadline:
                raise NodeNotReadyError(f"{node} did not answer within {timeout_s:g} s{self._stderr_tail(node)}")
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(pause_s):
                    await process.exited.wait()
            pause_s = min(pause_s * READY_POLL_GROWTH, SLOWEST_READY_POLL_S)

    def state(self, node: str) -> NodeState:
        """Return the node's state as the supervisor knows it."""
        self.spec(node)
        process = self._processes.get(node)
        if process is None:
            return NodeState.ABSENT
        if process.running:
            return NodeState.PAUSED if process.paused else NodeState.RUNNING
        return NodeState.DESTROYED if node in self._destroyed else NodeState.DEAD

    def ending(self, node: str) -> str:
        """See ``nemesis.world.GracefulTermination``."""
        process = self._processes.get(node)
        if process is None or process.running:
            return ""
        ended = next(exit_ for exit_ in reversed(self.exits) if exit_.node == node and exit_.pid == process.pid)
        return ended.signal or f"exit code {ended.code}"

    def starved_ns(self, node: str) -> int | None:
        """Return for how long the running incarnation was ready to run but had no CPU; None if that is unknown."""
        process = self._running(node)
        return None if process is None else process.starved_ns()

    def used_ns(self, node: str) -> int | None:
        """Return the CPU time of the running incarnation; None if that is unknown."""
        process = self._running(node)
        return None if process is None else process.used_ns()

    def running_pids(self) -> dict[str, int]:
        """Return the process ids of all nodes that run now, paused ones included."""
        return {node: process.pid for node, process in self._processes.items() if process.running}

    async def wait_exit(self, node: str, timeout_s: float) -> NodeExit:
        """Wait for the end of the node's current incarnation. Raises TimeoutError."""
        process = self._processes[node]
        async with asyncio.timeout(timeout_s):
            await process.exited.wait()
        return next(exit_ for exit_ in reversed(self.exits) if exit_.node == node and exit_.pid == process.pid)

    # --- injectors

    async def kill(self, node: str, fault_id: str) -> str:
        """SIGKILL the node and its children; return after the process was reaped. Raises InjectorError if it does not
        run."""
        self.spec(node)
        async with self._changing[node]:
            return await self._kill(node, fault_id)

    async def _kill(self, node: str, fault_id: str) -> str:
        process = self._running_process(node)
        process.ended_by = signal.SIGKILL
        process.fault = fault_id
        process.send(signal.SIGKILL)
        async with self.eased(node):
            await self._until_exit(node, process)
        return f"SIGKILL {node} pid {process.pid}"

    async def kill_between(
        self, node: str, fault_id: str, before: Callable[[], None], after: Callable[[], None]
    ) -> str:
        """Pause the node, call `before`, SIGKILL the node, and call `after`; both functions run in the parent thread.

        The node cannot be started before `after` has returned. Raises InjectorError if it does not run.
        """
        self.spec(node)
        async with self._changing[node]:
            if not self._running_process(node).paused:
                await self.pause(node)
            await self.stopped(node)
            await self.parent_thread.run(before)
            description = await self._kill(node, fault_id)
            if self.has_container(node):
                async with self.eased(node):
                    await self.parent_thread.run(self.containers.release, node)
            await self.parent_thread.run(after)
            return description

    async def terminate(
        self, node: str, grace_s: float, fault_id: str | None = None, *, by: signal.Signals = signal.SIGTERM
    ) -> str:
        """Ask the node to end with a signal, and SIGKILL it after ``grace_s``; this counts as an expected exit."""
        self.spec(node)
        async with self._changing[node]:
            return await self._terminate(node, grace_s, fault_id, by)

    async def _terminate(self, node: str, grace_s: float, fault_id: str | None, by: signal.Signals) -> str:
        process = self._running_process(node)
        process.ended_by = by
        process.fault = fault_id
        if process.is_program:
            process.ask_to_end()
        elif (container := self.spec(node).container) is None:
            process.send(by)
        else:  # as an engine does, to the first process alone
            with contextlib.suppress(ProcessLookupError):
                os.kill(process.pid, stop_signal_of(container))
        try:
            async with asyncio.timeout(grace_s):
                await process.exited.wait()
        except TimeoutError:
            process.send(signal.SIGKILL)
            async with self.eased(node):
                await self._until_exit(node, process)
            return f"{by.name} {node} pid {process.pid}, SIGKILL after {grace_s:g} s"
        return f"{by.name} {node} pid {process.pid}"

    async def destroy(self, node: str, fault_id: str) -> str:
        """SIGKILL the node if it runs, and delete its store folder. Raises InjectorError if the folder is already
        gone."""
        spec = self.spec(node)
        async with self._changing[node]:
            return await self._destroy(node, spec, fault_id)

    async def _destroy(self, node: str, spec: NodeSpec, fault_id: str) -> str:
        if spec.store is None:
            raise InjectorError(f"{node} has no store folder")
        if self.state(node) is NodeState.DESTROYED:
            raise InjectorError(f"{node} is destroyed already")
        if await self.store_gone(node):  # otherwise a store that never existed would count as destroyed
            raise InjectorError(f"{node} has no store at {spec.store} that could be destroyed")
        steps = []
        if self._running(node) is not None:
            steps.append(await self._kill(node, fault_id))
        async with self.eased(node):
            if self.has_container(node):
                await self.parent_thread.run(self.containers.release, node)
            await self.parent_thread.run(_delete, spec.store)
        self._destroyed[node] = fault_id
        return ", ".join([*steps, f"deleted {spec.store}"])

    async def pause(self, node: str) -> str:
        """Freeze the node's cgroup, or SIGSTOP its process group. Raises InjectorError if it does not run or is
        paused."""
        process = self._running_process(node)
        if process.paused:
            raise InjectorError(f"{node} is paused already")
        process.paused = True
        if process.cgroup is not None:
            process.cgroup.freeze(True)
            return f"froze cgroup of {node} pid {process.pid}"
        process.send(signal.SIGSTOP)
        return f"SIGSTOP {node} pid {process.pid}"

    async def resume(self, node: str) -> str:
        """Undo ``pause``. Raises InjectorError if the node is dead or not paused."""
        process = self._running_process(node)
        if not process.paused:
            raise InjectorError(f"{node} is not paused")
        process.paused = False
        if process.cgroup is not None:
            process.cgroup.freeze(False)
            return f"thawed cgroup of {node} pid {process.pid}"
        process.send(signal.SIGCONT)
        return f"SIGCONT {node} pid {process.pid}"

    # --- observations

    async def gone(self, pid: int) -> bool:
        """Return whether the process has ended; a later process with the same id does not count."""
        start_times = [process.start_ticks for process in self._processes.values() if process.pid == pid]
        return start_ticks(pid) not in start_times

    async def stopped(self, node: str) -> bool:
        """Return whether every thread of the node is stopped; wait briefly for the kernel to stop them."""
        deadline = time.monotonic() + STOPPED_WAIT_S
        while (process := self._running(node)) is not None:
            if process.is_stopped(is_held=self.file_gate is not None and self.file_gate.holds(node)):
                return True
            if time.monotonic() >= deadline:
                return False
            await asyncio.sleep(READY_POLL_S)
        return False

    async def port(self, node: str, timeout_s: float) -> PortState:
        """Send the node's ping request to its port, from inside its host, or ask `NodeSpec.answers` instead."""
        spec = self.spec(node)
        if spec.answers is None:
            return await probe_port(self.hosts, spec.host, spec.port, spec.ping, timeout_s)
        is_running = self.state(node) is NodeState.RUNNING
        if await spec.answers(max(timeout_s, spec.ping_s) if is_running else timeout_s):
            return PortState.ANSWERS
        if self.state(node) is NodeState.PAUSED:  # a standby may have no open port
            return PortState.SILENT
        connected = await probe_port(self.hosts, spec.host, spec.port, b"", timeout_s)
        return PortState.REFUSES if connected is PortState.REFUSES else PortState.SILENT

    async def store_gone(self, node: str) -> bool:
        """Return whether the store folder does not exist, or is an empty mount point."""
        store = self.spec(node).store
        return store is not None and _gone(self.parent_thread.view(store))

    # --- the end

    async def stop(self) -> None:
        """SIGKILL and reap all running nodes, and remove the cgroups; < 0.5 s. May be called twice."""
        if self._starting:
            await asyncio.wait(self._starting)
        running = [process for process in self._processes.values() if process.running]
        for process in running:
            process.ended_by = signal.SIGKILL
            process.send(signal.SIGKILL)
        if running:
            waiting = [asyncio.ensure_future(process.exited.wait()) for process in running]
            _, stuck = await asyncio.wait(
                waiting, timeout=EXIT_WAIT_S
            )  # a process that waits for a hung disk cannot end
            for task in stuck:
                task.cancel()
        if self._containers is not None:
            await self._containers.close()
        self.cleanup.close()
        self.cgroups.close()

    # --- inside

    def _spawn(self, spec: NodeSpec) -> tuple[subprocess.Popen[bytes], Cgroup | None]:
        """Start the process in its host and move it into its cgroup; runs in the parent thread."""
        spec.folder.mkdir(parents=True, exist_ok=True)
        cgroup = self.cgroups.for_processes(spec.name)
        if spec.container is None:
            popen = self._launch(spec)
        else:
            popen = self.containers.launch(spec, spec.container, functools.partial(self._filtered, spec))
        try:
            if cgroup is not None:
                cgroup.add(popen.pid)
            self.place(spec.name, popen.pid)
        except BaseException:  # the caller will not learn of this process, so it must not survive
            popen.kill()
            popen.wait()
            raise
        return popen, cgroup

    def _filtered(self, spec: NodeSpec, argv: list[str], env: dict[str, str]) -> Launch:
        """Return how to start a node's command under the filter for system calls, if it is watched."""
        if (gate := self.program_gate if spec.is_program else self.file_gate) is None:
            return argv, env, ()
        return gate.filtered_command(spec, self.incarnation(spec.name) + 1, argv, env)

    def _launch(self, spec: NodeSpec) -> subprocess.Popen[bytes]:
        argv = list(spec.argv)
        cwd = spec.cwd
        env = dict(spec.env) if spec.whole_env else {**os.environ, **spec.env, **self.environment(spec)}
        if spec.uid:
            argv, env = other_user.command(spec.uid, spec.folder, argv, env)
            cwd = Path("/")
        argv, env, descriptors = self._filtered(spec, argv, env)

        def start() -> subprocess.Popen[bytes]:
            with timer_slack_for_children(INHERITED if spec.is_program else self.timer_slack_ns):
                return subprocess.Popen(
                    with_death_signal(argv),
                    # A node can notice that this pipe closes when the lab ends.
                    stdin=subprocess.PIPE if spec.output_fd is None or output.isatty() else subprocess.DEVNULL,
                    stdout=output,
                    stderr=output,
                    start_new_session=True,
                    env=env,
                    cwd=cwd,
                    pass_fds=descriptors,
                    umask=umask,
                )

        with open(spec.folder / "stderr" if spec.output_fd is None else os.dup(spec.output_fd), "ab") as output:
            umask = -1 if spec.is_program else follow_private_parent(spec.folder)
            if spec.uid:
                other_user.hand_over(spec.folder, spec.uid, is_new=not self.incarnation(spec.name))
            if self.machines is not None:
                return self.machines.start(spec.host, spec.name, spec.argv, start)
            with self.hosts.run_inside(spec.host):
                return start()

    def _running(self, node: str) -> NodeProcess | None:
        process = self._processes.get(node)
        return process if process is not None and process.running else None

    def _running_process(self, node: str) -> NodeProcess:
        self.spec(node)
        process = self._running(node)
        if process is None:
            raise InjectorError(f"{node} is not running")
        return process

    async def _until_exit(self, node: str, process: NodeProcess) -> None:
        try:
            async with asyncio.timeout(EXIT_WAIT_S):
                await process.exited.wait()
        except TimeoutError:
            raise InjectorError(f"{node} pid {process.pid} did not end within {EXIT_WAIT_S:g} s of SIGKILL") from None

    def _reap(self, node: str, process: NodeProcess) -> None:
        loop = asyncio.get_running_loop()
        loop.remove_reader(process.pidfd)
        is_stopping = process.is_program and process.ended_by not in (None, signal.SIGKILL)
        if is_stopping and process.ask_to_end():  # behind a start script, the program outlives the first process
            loop.call_later(SESSION_POLL_S, self._reap, node, process)
            return
        os.close(process.pidfd)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(
                process.pid, signal.SIGKILL
            )  # children that the node left behind; the kernel does not reuse its id before `wait`
        status = process.popen.wait()  # returns at once, because the pidfd is readable
        if self.has_container(node):
            status = self.containers.status_of(node, status)
        if process.popen.stdin is not None:
            process.popen.stdin.close()
        self.cleanup.drop(process.pid)
        if process.cgroup is not None:
            with contextlib.suppress(OSError):
                process.cgroup.kill()  # also kills children that made a session of their own
                if (
                    process.paused
                ):  # if the folder cannot be removed in time, the next incarnation would start frozen in it
                    process.cgroup.freeze(False)
            self.cgroups.remove(process.cgroup, wait_s=0.05)
        if self._specs[node].uid:
            with contextlib.suppress(FileNotFoundError):
                other_user.take_back(self._specs[node].folder)
        exit_ = NodeExit(
            node,
            process.pid,
            process.incarnation,
            status if status >= 0 else None,
            signal.Signals(-status).name if status < 0 else None,
            is_explained(process.ended_by, status),
            process.fault,
            time.monotonic_ns(),
        )
        self.exits.append(exit_)
        process.exited.set()
        if self._on_exit is not None:
            self._on_exit(exit_)

    def _stderr_tail(self, node: str) -> str:
        try:
            text = read_file(self.spec(node).folder / "stderr").strip()
        except OSError:
            return ""
        text = "\n".join(map(readable_line, text.splitlines()))
        cause = cause_text(text, node) if len(text) > STDERR_TAIL else ""  # it may stand before a long stack trace
        beginning = f"; {cause}\n…" if cause else ""
        return f"{beginning}; the end of its stderr: {text[-STDERR_TAIL:]}" if text else "; its stderr is empty"


def is_explained(by: signal.Signals | None, status: int) -> bool:
    """Return whether the signal `by` that the lab sent explains the exit status; ``status`` is negative for a signal.

    A process that was already crashing when the signal was sent may have ended by itself.
    """
    if by is signal.SIGKILL:
        return status == -signal.SIGKILL
    return by is not None and (status >= 0 or status in (-by, -signal.SIGKILL))


def _delete(folder: Path) -> None:
    """Delete the folder; if it is a mount point, delete only its content."""
    if not folder.exists():
        return
    if not os.path.ismount(folder):
        shutil.rmtree(folder)
        return
    for entry in folder.iterdir():
        if entry.is_dir() and not entry.is_symlink():
            shutil.rmtree(entry)
        else:
            entry.unlink()


def _gone(folder: Path) -> bool:
    return not folder.exists() or next(folder.iterdir(), None) is None


# --- Timer slack: how much later than asked the kernel may wake a sleeping thread. A new process inherits it.


PR_SET_TIMERSLACK: Final = 29
INHERITED: Final = 0
"""Stands for the slack with which the thread began, usually 50 microseconds."""


def set_timer_slack(slack_ns: int) -> None:
    """Set the slack of the calling thread."""
    ctypes.CDLL(None).prctl(PR_SET_TIMERSLACK, ctypes.c_ulong(slack_ns), 0, 0, 0)


@contextmanager
def timer_slack_for_children(slack_ns: int) -> Iterator[None]:
    """Give this slack to the processes that the calling thread starts within the block."""
    set_timer_slack(slack_ns)
    try:
        yield
    finally:
        set_timer_slack(INHERITED)
