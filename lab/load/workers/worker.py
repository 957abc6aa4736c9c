"""One client worker: a forked process in the network namespace of its host, with an event loop of its own.

The worker receives commands from a pipe and runs its logical clients as tasks. It ends with the lab: through the death
signal of its parent thread, or when the pipe closes.
"""

import asyncio
import contextlib
import ctypes
import logging
import os
import signal
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from multiprocessing.connection import Connection
from typing import Any, Final

lazy import uvloop

from lab.errors import SetupError, storage_refusal
from lab.infrastructure import MACHINE_CLOCK, Clock
from lab.load.workers.messages import (
    Answer,
    Begin,
    Command,
    Consumed,
    ConsumeUntil,
    Crashed,
    Drained,
    DrainQueues,
    ExpectFault,
    Guarantees,
    Joined,
    JoinGroup,
    JournalSize,
    LoadEnded,
    MemberOrder,
    OrderMembers,
    Ping,
    PlaceSentinels,
    Progress,
    Prolong,
    Quit,
    Ready,
    ReportJournalSize,
    ResumeConsumers,
    SentinelsPlaced,
    SetIdle,
    StopLoad,
    SuspendConsumers,
    Suspended,
)
from lab.load.workers.running_member import RunningMember
from lab.load.workloads.client_process import ClientProcess, ReadProgress, Tally, WorkerContext
from lab.load.workloads.clients import ClientsFactory, Clocks, Host
from lab.load.workloads.draining import drain_queues, place_sentinel
from lab.load.workloads.final_read_types import FinalReads
from lab.load.workloads.load_clock import LoadClock
from lab.plan.plan import Plan
from lab.plan.schedules.operations import schedule_end_ns
from lab.plan.schedules.threads import Kind, Threads
from lab.plan.topology import has_effect
from lab.recording.journal import Journal
from lab.recording.rundir import RunDir
from nemesis.catalogue import parse
from nemesis.effects import Effect

PR_SET_PDEATHSIG: Final = 1
PROGRESS_S: Final = 0.25
CLOSE_S: Final = 1.0
MAX_PROLONGATION_NS: Final = 24 * 3600 * 10**9
_log = logging.getLogger("lab.worker")


@dataclass(frozen=True, slots=True)
class Restart:
    """What a worker takes over from the killed worker before it."""

    first_process: int  # a multiple of the number of threads, above all process numbers that the host has used
    tally: Tally


@dataclass(frozen=True, slots=True)
class WorkerSpec:
    """Everything that a worker needs to know; it is inherited through the fork."""

    host: str
    address: str
    plan: Plan
    run: str
    seed: int
    start_ns: int  # the run's zero on the monotonic clock
    threads: Threads
    name_servers: tuple[str, ...]
    folder: RunDir
    enter: Callable[[], None]  # moves the calling thread into the host
    clients: ClientsFactory
    clock: Clock = MACHINE_CLOCK
    client_clock: Any = None  # the wall clock of a simulated host; None: that of the machine
    restart: Restart | None = None
    overtime_ns: int = 0  # how long the schedules go on after the time limit


def worker_main(spec: WorkerSpec, pipe: Connection, lab_pid: int) -> None:
    """Run the worker in the forked process; this never returns to the lab's code."""
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    if os.getppid() != lab_pid:
        os._exit(0)  # the lab died before the death signal was set
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(
            number, signal.SIG_IGN
        )  # Ctrl-C reaches the whole process group, but only the lab must react to it
    try:
        spec.enter()
        uvloop.run(Worker(spec, pipe).run())
    except SetupError as error:
        with contextlib.suppress(OSError):
            pipe.send(Crashed(spec.host, str(error), machine=True))
        os._exit(1)
    except BaseException as error:
        _log.exception("worker on %s failed", spec.host)
        try:
            pipe.send(Crashed(spec.host, f"{type(error).__name__}: {error}"))
        except OSError:
            os._exit(1)
        os._exit(1)


class Worker:
    """The logical clients of one host."""

    def __init__(self, spec: WorkerSpec, pipe: Connection) -> None:
        self._spec = spec
        self._pipe = pipe
        context = WorkerContext(
            plan=spec.plan,
            run=spec.run,
            seed=spec.seed,
            threads=len(spec.threads),
            name_servers=spec.name_servers,
            address=spec.address,
            journal=Journal(spec.folder.journal(spec.host), spec.start_ns, spec.clock),
            clock=spec.client_clock,
        )
        if spec.restart is not None:
            context.first_process = spec.restart.first_process
            context.tally = spec.restart.tally
        self._threads = spec.threads.on(spec.host)
        overtime_ns = spec.overtime_ns + MAX_PROLONGATION_NS
        host = Host(context, self._threads, spec.folder.client(spec.host), self._spawn, self._report_crash, overtime_ns)
        self._clients = spec.clients.make(host)
        self._context = self._clients.context
        self._load: list[asyncio.Task[None]] = []
        self._members: list[RunningMember] = []
        self._consuming: list[asyncio.Task[None]] = []
        self._background: set[asyncio.Task[None]] = set()
        self._drains: dict[str, ClientProcess] = {}
        self._load_clock = LoadClock(0, spec.clock)
        self._consume_clock = LoadClock(0, spec.clock)
        self._quit = asyncio.Event()

    async def run(self) -> None:
        """Handle the lab's commands until it sends Quit or closes its end of the pipe."""
        loop = asyncio.get_running_loop()
        loop.add_reader(self._pipe.fileno(), self.receive)
        await self.serve()
        loop.remove_reader(self._pipe.fileno())
        await self._end()

    async def serve(self) -> None:
        """Make the clients, and report progress until the worker is to end. Call `receive` when commands arrive."""
        await self._clients.start()
        for thread in self._threads:
            if thread.kind is Kind.DRAIN:
                self._drains[str(thread.queues[0])] = self._clients.process(thread)
        self._send(Ready(self._spec.host))
        progress = asyncio.get_running_loop().create_task(self._report())
        await self._quit.wait()
        progress.cancel()

    def close_journal(self) -> None:
        """Close the worker's journal."""
        self._context.journal.close()

    async def _end(self) -> None:
        self._load_clock.stopped.set()
        self._consume_clock.stopped.set()
        tasks = [*self._load, *self._consuming, *self._background]
        if tasks:
            _, late = await asyncio.wait(tasks, timeout=CLOSE_S)
            for task in late:
                task.cancel()
            if late:
                await asyncio.wait(late, timeout=CLOSE_S)
        await self._clients.close()
        self.close_journal()
        os._exit(0)  # the kernel closes the sockets; closing them one by one would only take time

    def _report_crash(self, reason: str) -> None:
        self._send(Crashed(self._spec.host, reason, machine=True))

    def receive(self) -> None:
        """Handle the commands that wait in the pipe."""
        try:
            while self._pipe.poll():
                self._handle_command(self._pipe.recv())
        except EOFError, OSError:
            self._quit.set()  # the lab has ended

    def _handle_command(self, command: Command) -> None:
        match command:
            case JoinGroup():
                self._start_consumers(Clocks(self._load_clock, self._consume_clock, 0))
                self._spawn(self._await_consumers(command.timeout_s))
            case Begin():
                self._handle_begin(command)
            case ExpectFault():
                self._expect_faults(command.spec)
            case Prolong():
                self._prolong(command.by_ns)
            case SetIdle():
                self._load_clock.is_idle = command.is_idle
            case OrderMembers():
                self._pass_orders(command.orders)
            case Guarantees():
                self._context.guarantees = dict(command.of)
            case StopLoad():
                self._stop_load()
            case ReportJournalSize():
                self._send(JournalSize(self._spec.host, self._context.journal.size))
            case Ping():
                self._send(command)
            case Quit():
                self._quit.set()
            case _:
                self._handle_drain_command(command)

    def _handle_drain_command(self, command: Command) -> None:
        match command:
            case PlaceSentinels():
                self._spawn(self._place(command))
            case DrainQueues():
                self._spawn(self._drain(command))
            case FinalReads():
                self._spawn(self._read_keys(command))
            case ConsumeUntil():
                self._spawn(self._consume_until(command))
            case SuspendConsumers():
                self._spawn(self._suspend_consumers(command))
            case ResumeConsumers():
                self._clients.resume_consumers()

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.get_running_loop().create_task(self._watched(work))
        self._background.add(task)
        task.add_done_callback(self._background.discard)

    async def _watched(self, work: Coroutine[Any, Any, None]) -> None:
        try:
            await work
        except SetupError as error:
            self._send(Crashed(self._spec.host, str(error), machine=True))
        except Exception as error:
            _log.exception("a task of the worker on %s failed", self._spec.host)
            refusal = storage_refusal(error, self._spec.folder.path) if isinstance(error, OSError) else None
            error_text = str(refusal) if refusal is not None else f"{type(error).__name__}: {error}"
            self._send(Crashed(self._spec.host, error_text, machine=refusal is not None))

    def _handle_begin(self, command: Begin) -> None:
        self._context.guarantees = dict(command.guarantees)
        self._begin(command.begin_ns)
        self._prolong(command.prolonged_ns)
        self._load_clock.is_idle = command.is_idle
        if command.is_load_stopped:
            self._stop_load()
        self._expect_faults(*command.expected_faults)
        self._pass_orders(command.member_orders)

    def _prolong(self, by_ns: int) -> None:
        self._load_clock.end_ns = schedule_end_ns(self._spec.plan, self._spec.overtime_ns + by_ns)

    def _stop_load(self) -> None:
        self._load_clock.stopped.set()
        self._context.is_load_stopped = True  # consumers that have joined before the load lack its clock

    def _pass_orders(self, orders: dict[int, MemberOrder]) -> None:
        for member in self._members:
            if order := orders.get(member.thread.number):
                member.take(order)

    def _expect_faults(self, *specs: str) -> None:
        for fault in map(parse, specs):
            if fault.effects.has(Effect.FREEZES_PROCESS):
                self._load_clock.when_late = self.receive
            if fault.effects.has(Effect.ADDS_GROUP, Effect.REMOVES_GROUP):
                self._clients.follow_routes(fault.names)

    def _begin(self, begin_ns: int) -> None:
        self._load_clock = LoadClock(begin_ns, self._spec.clock)
        if has_effect(self._spec.plan, Effect.FREEZES_PROCESS):
            self._load_clock.when_late = self.receive
        if self._spec.restart is not None:
            self._load_clock.joined_ns = self._load_clock.now()
        self._consume_clock.begin = begin_ns  # consumers that have joined before the load keep their clock
        clocks = Clocks(self._load_clock, self._consume_clock, begin_ns - self._spec.start_ns)
        loop = asyncio.get_running_loop()
        self._load = [loop.create_task(self._watched(work)) for work in self._clients.load(clocks)]
        if not self._members:
            self._start_consumers(clocks)
        self._spawn(self._end_of_load())

    def _start_consumers(self, clocks: Clocks) -> None:
        for work in self._clients.consumers(clocks):
            member = RunningMember(work, self._spec.threads.all[work.process.thread])
            self._members.append(member)
            self._consuming.append(asyncio.get_running_loop().create_task(self._watched(member.run(clocks.consuming))))

    async def _await_consumers(self, timeout_s: float) -> None:
        try:
            async with asyncio.timeout(timeout_s):
                await self._clients.await_consumers()
        except TimeoutError:
            self._send(Joined(ok=False))
        else:
            self._send(Joined(ok=True))

    async def _end_of_load(self) -> None:
        if self._load:
            await asyncio.wait(self._load)
        self._send(LoadEnded(self._spec.host))

    async def _place(self, command: PlaceSentinels) -> None:
        own_queues = [queue for queue in command.queues if str(queue) in self._drains]
        sentinels = await asyncio.gather(
            *(
                place_sentinel(self._drains[str(queue)], queue, command.deadline_ns, command.first_counter)
                for queue in own_queues
            )
        )
        self._send(SentinelsPlaced(tuple(sentinel for sentinel in sentinels if sentinel is not None)))

    async def _drain(self, command: DrainQueues) -> None:
        own_sentinels = [sentinel for sentinel in command.sentinels if str(sentinel.queue) in self._drains]
        processes = {sentinel: self._drains[str(sentinel.queue)] for sentinel in own_sentinels}
        self._begin_read(command.deadline_ns)
        complete = await drain_queues(processes, command.round, command.deadline_ns)
        self._send(Drained(command.round, complete))

    async def _read_keys(self, command: FinalReads) -> None:
        self._begin_read(command.deadline_ns)
        self._send(await self._clients.read_keys(command))

    def _begin_read(self, deadline_ns: int) -> None:
        """Begin a round of the final read. Each progress gives it again the time that it has now."""
        time_left_ns = max(0, deadline_ns - self._context.journal.monotonic())
        self._context.read_progress = ReadProgress(time_left_ns)

    async def _suspend_consumers(self, command: SuspendConsumers) -> None:
        try:
            async with asyncio.timeout((command.deadline_ns - self._context.journal.monotonic()) / 1e9):
                await self._clients.suspend_consumers()
        except TimeoutError:
            self._send(Suspended(ok=False))
        else:
            self._send(Suspended(ok=True))

    async def _consume_until(self, command: ConsumeUntil) -> None:
        loop = asyncio.get_running_loop()
        behind: dict[str, int] = {}
        consumers = [member.consumer for member in self._members if member.consumes]
        for consumer in consumers:
            consumer.aim(command.goal)
        deadline = loop.time() + max(0.0, (command.deadline_ns - self._context.journal.monotonic()) / 1e9)
        for consumer in consumers:
            try:
                async with asyncio.timeout_at(deadline):
                    await consumer.reached.wait()
            except TimeoutError:
                behind.update(consumer.behind())
        self._consume_clock.stopped.set()
        if self._consuming:
            await asyncio.wait(self._consuming, timeout=self._spec.plan.load.operation_timeout.s + 3)
        self._send(Consumed(behind))

    async def _report(self) -> None:
        while True:
            tally = self._context.tally
            self._send(
                Progress(
                    self._spec.host,
                    tally.ok,
                    tally.fail,
                    tally.info,
                    tally.weak,
                    tally.polled,
                    tally.skipped,
                    tally.first_ack_ns,
                    dict(tally.acknowledged),
                    dict(tally.received),
                    tally.refusals,
                    tally.rejected,
                    {member.thread.number: member.report() for member in self._members},
                    read_back=self._context.read_progress.count,
                    last_batch_ns=self._context.read_progress.last_batch_ns,
                )
            )
            await asyncio.sleep(PROGRESS_S)

    def _send(self, answer: Answer) -> None:
        try:
            self._pipe.send(answer)
        except OSError:
            self._quit.set()
