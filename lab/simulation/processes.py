"""The nodes of a simulated run: brokerlab's own name servers and brokers, each in an event loop of its own."""

import asyncio
import contextlib
import traceback
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from signal import Signals
from typing import Any, Final

from lab.hosts.processes.node_table import NodeTable
from lab.infrastructure import NodeExit, NodeNotReadyError, NodeSpec
from lab.permissions import follow_private_parent
from lab.plan.plan import Simulation
from lab.simulation.disk import DiskEvent, Folder, ProcessDisk
from lab.simulation.hosts import SimulatedHosts
from lab.simulation.invariants.broker_watch import Invariants
from lab.simulation.scheduler import PAUSED
from lab.simulation.tcp import HostLoop, Socket
from nemesis.world import InjectorError, NodeState, PortState
from nodes.broker.broker import Broker
from nodes.commands.run_node import EXIT_DEFECT, EXIT_MACHINE, EXIT_OK
from nodes.config import load_broker, load_namesrv
from nodes.log import EventLog
from nodes.namesrv.service import NameServer
from nodes.remoting.server import ListenError
from nodes.store.errors import StoreCorrupt, StoreFailed, StoreRefused

STORE: Final = "/store"
"""The folder of every node's store on its disk. Messages that name a file are then the same in every run."""
START_S: Final = (0.2, 0.5)
"""The shortest and the longest time from the start of a program until it opens its store."""
SIGNAL_S: Final = 0.002
"""How long the lab waits for the effect of a signal."""
READY_POLL_S: Final = 0.02
COMMIT_KNOWN_S: Final = 0.3
DELETION_S: Final = 0.5
"""The times that followers get to learn what is committed, and that brokers get to delete files."""
FIRST_PID: Final = 1001
STDERR_TAIL: Final = 2000


@dataclass(slots=True)
class _Process:
    """One incarnation of a node."""

    pid: int
    incarnation: int
    loop: HostLoop
    log: EventLog
    stop: asyncio.Event = field(default_factory=asyncio.Event)
    exited: asyncio.Event = field(default_factory=asyncio.Event)
    is_end_expected: bool = False
    fault: str | None = None
    broker: Broker | None = None  # once it serves


class _Ping(asyncio.Protocol):
    """Sends a request, and waits for the first byte of its answer."""

    def __init__(self, request: bytes) -> None:
        self._request = request
        self.result: asyncio.Future[PortState] = asyncio.get_running_loop().create_future()

    def connection_made(self, transport: Any) -> None:
        transport.write(self._request)

    def data_received(self, data: bytes) -> None:
        if not self.result.done():
            self.result.set_result(PortState.ANSWERS)

    def connection_lost(self, exc: Exception | None) -> None:
        if not self.result.done():
            self.result.set_result(PortState.REFUSES)


class SimulatedProcesses(NodeTable[_Process]):
    """Implements ``lab.infrastructure.NodeProcesses``, whose methods are documented there and in ``nemesis.world``."""

    def __init__(self, hosts: SimulatedHosts, settings: Simulation) -> None:
        super().__init__()
        self.invariants = Invariants(hosts, tries_crashes=settings.trial_crashes)
        self._checkpoint_every = settings.checkpoint_every
        self._slower_polls = settings.slower_polls
        self.on_exit: Callable[[NodeExit], None] = lambda _: None
        self._hosts = hosts
        self._scheduler = hosts.scheduler
        self._random = hosts.scheduler.random("starts")

    # --- starting

    async def start(self, node: str) -> str:
        """Start the node's next incarnation. Raises InjectorError if it runs already."""
        spec = self.spec(node)
        if self.runs(node):
            raise InjectorError(f"{node} runs already")
        pid = FIRST_PID + sum(map(len, self.starts.values()))
        self.starts.setdefault(node, []).append(self._scheduler.monotonic_ns())
        (spec.folder / "stderr").touch()
        loop = self._hosts.new_process(spec.host, lambda context: _write_unhandled(spec.folder / "stderr", context))
        log = EventLog(node, spec.folder / "log.jsonl", clock=self._hosts.clocks[spec.host])
        follow_private_parent(spec.folder)
        process = self._processes[node] = _Process(pid, len(self.starts[node]), loop, log)
        self._destroyed.pop(node, None)
        loop.create_task(self._main(spec, process))
        await asyncio.sleep(SIGNAL_S)
        return f"started {node}{' again' if process.incarnation > 1 else ''} (pid {pid})"

    async def _main(self, spec: NodeSpec, process: _Process) -> None:
        """Do what `python -m nodes` does with the arguments of the spec."""
        await asyncio.sleep(self._random.uniform(*START_S))
        code = EXIT_OK
        try:
            await self._serve(spec, process)
        except Exception as error:
            is_refusal = isinstance(error, OSError | ListenError | StoreCorrupt)  # ends a node without a traceback
            code = EXIT_MACHINE if is_refusal else EXIT_DEFECT
            process.log.error("machine-refused" if is_refusal else "defect", reason=str(error))
            process.loop.call_exception_handler({"message": str(error), **({} if is_refusal else {"exception": error})})
        self._end(spec.name, process, code)

    async def _serve(self, spec: NodeSpec, process: _Process) -> None:
        option = spec.argv.index("-c", spec.argv.index("--log") - 2)
        kind = spec.argv[option - 1]
        path = Path(spec.argv[option + 1])
        disk = ProcessDisk(self._hosts.volumes[spec.host], process.loop, self._hosts.kernel, path)
        if kind == "namesrv":
            server = NameServer(load_namesrv(path, {"rocketmqHome": STORE}).config, process.log, disk)
            await server.start()
            await process.stop.wait()
            await server.stop()
            return
        broker = Broker(
            load_broker(path, {"storePathRootDir": STORE}).config,
            process.log,
            config_path=str(path),
            disk=disk,
            clock=self._hosts.clocks[spec.host],
            rng=self._scheduler.random("node", spec.name, process.incarnation),
        )
        broker.verification_pause_s *= self._slower_polls
        self.invariants.watch(spec.name, broker, process.loop)
        await broker.open()
        process.broker = broker
        if self._checkpoint_every is not None:
            process.loop.create_task(_write_checkpoints(broker, self._checkpoint_every.s))
        await process.stop.wait()
        await broker.close()

    async def ready(self, node: str, timeout_s: float) -> None:
        """Wait until the node answers on its port. Raises NodeNotReadyError."""
        spec = self.spec(node)
        deadline = self._scheduler.now + timeout_s
        while await self.port(node, spec.ping_s) is not PortState.ANSWERS:
            if not self.runs(node) or self._scheduler.now >= deadline:
                problem = f"did not answer within {timeout_s:g} s" if self.runs(node) else "ended before it was ready"
                stderr = (spec.folder / "stderr").read_text(errors="replace").strip()[-STDERR_TAIL:]
                raise NodeNotReadyError(f"{node} {problem}; the end of its stderr: {stderr or 'empty'}")
            await asyncio.sleep(READY_POLL_S)

    async def delete_full_files(self) -> None:
        """Have all brokers delete the full files of their logs as expired ones. A member that comes later then needs a
        snapshot."""
        await asyncio.sleep(COMMIT_KNOWN_S)
        for process in self._processes.values():
            if process.broker is not None and not process.loop.dead:
                process.loop.create_task(_delete_full_files(process.broker))
        await asyncio.sleep(DELETION_S)

    # --- observations

    def runs(self, node: str) -> bool:
        """Return whether the node has a process, paused or not."""
        return node in self._processes and not self._processes[node].loop.dead

    def state(self, node: str) -> NodeState:
        """Return the node's state."""
        self.spec(node)
        if node not in self._processes:
            return NodeState.ABSENT
        if self.runs(node):
            return NodeState.PAUSED if PAUSED in self._processes[node].loop.stopped_by else NodeState.RUNNING
        return NodeState.DESTROYED if node in self._destroyed else NodeState.DEAD

    def ending(self, node: str) -> str:
        """Return what ended the last incarnation; empty if it runs."""
        ended = next((ended for ended in self.exits if ended.pid == self.pid(node)), None)
        return "" if ended is None else ended.signal or f"exit code {ended.code}"

    def starved_ns(self, node: str) -> int | None:
        """Return 0 for a running node: no process waits for a CPU."""
        return 0 if self.runs(node) else None

    def used_ns(self, node: str) -> int | None:
        """Return None: work takes no virtual time."""
        return None

    def running_pids(self) -> dict[str, int]:
        """Return the process ids of all nodes that run now."""
        return {node: process.pid for node, process in self._processes.items() if not process.loop.dead}

    async def gone(self, pid: int) -> bool:
        """Return whether the process has ended."""
        return pid not in self.running_pids().values()

    async def stopped(self, node: str) -> bool:
        """Return whether the node is paused."""
        return self.state(node) is NodeState.PAUSED

    async def port(self, node: str, timeout_s: float) -> PortState:
        """Send the node's ping request to its port, from inside its host."""
        spec = self.spec(node)
        loop = asyncio.get_running_loop()
        sock: Any = Socket(spec.host)
        try:
            async with asyncio.timeout(timeout_s):
                await loop.sock_connect(sock, (self._hosts.address(spec.host), spec.port))
                _, ping = await loop.create_connection(lambda: _Ping(spec.ping), sock=sock)
                return await ping.result
        except TimeoutError:
            return PortState.SILENT
        except OSError:
            return PortState.REFUSES
        finally:
            sock.close()

    async def store_gone(self, node: str) -> bool:
        """Return whether the node's store is missing or empty."""
        store = self._hosts.volumes[self.spec(node).host].find(STORE)
        return not isinstance(store, Folder) or not store.seen

    # --- injectors

    def kill_now(self, node: str, fault_id: str | None) -> str:
        """Kill the node at this instant. Raises InjectorError if it does not run."""
        process = self._running(node)
        process.is_end_expected = True
        process.fault = fault_id
        self._end(node, process, None)
        return f"SIGKILL {node} pid {process.pid}"

    async def kill(self, node: str, fault_id: str) -> str:
        """Kill the node. Raises InjectorError if it does not run."""
        description = self.kill_now(node, fault_id)
        await asyncio.sleep(SIGNAL_S)
        return description

    async def terminate(
        self, node: str, grace_s: float, fault_id: str | None = None, *, by: Signals = Signals.SIGTERM
    ) -> str:
        """Ask the node to end, and kill it after ``grace_s``."""
        process = self._running(node)
        process.is_end_expected = True
        process.fault = fault_id
        process.loop.call_soon(lambda: process.log.event("stop-asked", signal=by.name))
        process.loop.call_soon(process.stop.set)
        try:
            async with asyncio.timeout(grace_s):
                await process.exited.wait()
        except TimeoutError:
            self._end(node, process, None)
            return f"{by.name} {node} pid {process.pid}, SIGKILL after {grace_s:g} s"
        return f"{by.name} {node} pid {process.pid}"

    async def destroy(self, node: str, fault_id: str) -> str:
        """Kill the node if it runs, and delete its store. Raises InjectorError if there is none."""
        if self.state(node) is NodeState.DESTROYED:
            raise InjectorError(f"{node} is destroyed already")
        if await self.store_gone(node):
            raise InjectorError(f"{node} has no store that could be destroyed")
        steps = [self.kill_now(node, fault_id)] if self.runs(node) else []
        volume = self._hosts.volumes[self.spec(node).host]
        del volume.root.seen[STORE.lstrip("/")]
        volume.root.sync()
        volume.observer(DiskEvent.WIPED, STORE, 0)
        self._destroyed[node] = fault_id
        await asyncio.sleep(SIGNAL_S)
        return ", ".join([*steps, f"deleted the store of {node}"])

    async def pause(self, node: str) -> str:
        """Stop the node. Raises InjectorError if it does not run or is paused."""
        process = self._running(node)
        if PAUSED in process.loop.stopped_by:
            raise InjectorError(f"{node} is paused already")
        process.loop.suspend(PAUSED)
        return f"SIGSTOP {node} pid {process.pid}"

    async def resume(self, node: str) -> str:
        """Undo `pause`. Raises InjectorError if the node is dead or not paused."""
        process = self._running(node)
        if PAUSED not in process.loop.stopped_by:
            raise InjectorError(f"{node} is not paused")
        process.loop.resume(PAUSED)
        return f"SIGCONT {node} pid {process.pid}"

    def stop(self) -> None:
        """Kill all nodes."""
        for node in self.running_pids():
            self.kill_now(node, None)

    def _running(self, node: str) -> _Process:
        self.spec(node)
        if not self.runs(node):
            raise InjectorError(f"{node} is not running")
        return self._processes[node]

    def _end(self, node: str, process: _Process, code: int | None) -> None:
        """End a process with an exit code, or without one by SIGKILL."""
        if process.loop.dead:
            return
        process.loop.kill()
        process.log.close()
        by = "SIGKILL" if code is None else None
        now_ns = self._scheduler.monotonic_ns()
        ended = NodeExit(
            node, process.pid, process.incarnation, code, by, process.is_end_expected, process.fault, now_ns
        )
        self.exits.append(ended)
        process.exited.set()
        self.on_exit(ended)


async def _write_checkpoints(broker: Broker, every_s: float) -> None:
    """Have the store write checkpoints until it is closed or has failed. By itself it does so only every 64 MB."""
    with contextlib.suppress(StoreFailed, StoreRefused):
        while True:
            await asyncio.sleep(every_s)
            await broker.store.checkpoint()


async def _delete_full_files(broker: Broker) -> None:
    broker.store.delete_soon()
    await broker.roles.maintain(broker.store.now_ms() + broker.config.file_reserved_time * 3_600_000)


def _write_unhandled(stderr: Path, context: dict[str, Any]) -> None:
    """Write an error that a node did not handle as asyncio does; the check of the nodes' health finds it there."""
    with contextlib.suppress(OSError), stderr.open("a", encoding="utf-8") as file:
        print(context["message"], file=file)
        if "exception" in context:
            traceback.print_exception(context["exception"], file=file)
