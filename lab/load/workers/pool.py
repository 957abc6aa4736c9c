"""Manages the load-generating client processes: forks them early, talks to them over pipes, notices when one dies."""

import asyncio
import atexit
import contextlib
import gc
import multiprocessing
import os
import signal
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from multiprocessing.connection import Connection
from multiprocessing.process import BaseProcess

from lab.errors import LabBugError, SetupError
from lab.infrastructure import MACHINE_CLOCK, Clock
from lab.load.workers.fork_server import ForkServer, serve_forks
from lab.load.workers.messages import (
    Answer,
    Begin,
    Command,
    Crashed,
    ExpectFault,
    Guarantees,
    OrderMembers,
    Ping,
    Progress,
    Prolong,
    Quit,
    Ready,
    SetIdle,
    StopLoad,
)
from lab.load.workers.process_tree import ProcessTree, WorkerProcess
from lab.load.workers.worker import Restart, WorkerSpec, worker_main
from lab.plan.plan import Plan
from nemesis.world import NodeState, PortState

QUIT_S = 3.0


class WorkerPool:
    """All client workers of a run. Fork them before the lab has an event loop or a long-lived thread."""

    def __init__(self, clock: Clock = MACHINE_CLOCK) -> None:
        self.clock = clock
        self._pipes: dict[str, Connection] = {}
        self.specs: dict[str, WorkerSpec] = {}
        self.processes: dict[str, WorkerProcess] = {}  # the newest worker of each host
        self.paused: set[str] = set()  # by a fault
        self._killed: set[str] = set()  # by a fault
        self._starting: set[str] = set()  # started again, and not Ready yet
        self._begin: Begin | None = None  # what a worker that is started again must be told
        self._pings: dict[int, asyncio.Future[None]] = {}
        self._pings_sent = 0
        self._children: list[BaseProcess] = []
        self._fork_server: ForkServer | None = None
        self._inbox: dict[str, list[Answer]] = {}
        self._answered = asyncio.Event()
        self._gone: list[str] = []
        self.progress: dict[str, Progress] = {}
        self.on_progress: Callable[[], None] | None = None
        self.on_answer: Callable[[str, Answer], None] | None = None
        self.on_trouble: Callable[[], None] | None = None  # called when a worker has died or failed

    def fork(self, specs: Sequence[WorkerSpec], *, may_restart: bool = False) -> None:
        """Fork one worker for each spec; returns at once. `start_again` needs ``may_restart``."""
        self._keep(specs)
        for spec in specs:
            self._pipes[spec.host], pid = self._fork(partial(worker_main, spec))
            self.processes[spec.host] = ProcessTree(pid)
            self._inbox[spec.host] = []
        if may_restart:
            self._start_fork_server()

    def prepare(self, specs: Sequence[WorkerSpec]) -> None:
        """Do what must precede the event loop, so that `fork_prepared` can start these workers at any later time."""
        self._keep(specs)
        self._start_fork_server()

    async def fork_prepared(self, plan: Plan, start_ns: int) -> None:
        """Start the prepared workers with this plan and this beginning of the history, and receive their answers."""
        for host, spec in self.specs.items():
            self.specs[host] = replace(spec, plan=plan, start_ns=start_ns)
            self._inbox[host] = []
            await self._start(host, None)

    def _keep(self, specs: Sequence[WorkerSpec]) -> None:
        atexit.register(self.close)  # runs before multiprocessing's handler, which would wait for the workers for ever
        self.specs = {spec.host: spec for spec in specs}

    def _start_fork_server(self) -> None:
        self._fork_server = ForkServer(self._fork(partial(serve_forks, self.specs))[0])

    def _fork(self, main: Callable[[Connection, int], None]) -> tuple[Connection, int]:
        """Run ``main`` in a child process; return the pipe to it and its process id."""
        context = multiprocessing.get_context("fork")
        lab_end, child_end = context.Pipe(duplex=True)
        process = context.Process(
            target=_child, args=(main, child_end, [*self._pipes.values(), lab_end], os.getpid()), daemon=True
        )
        process.start()
        child_end.close()
        self._children.append(process)
        return lab_end, process.pid or 0

    @property
    def hosts(self) -> tuple[str, ...]:
        """The client hosts with a worker."""
        return tuple(self._pipes)

    def listen(self) -> None:
        """Receive answers from now on; call this in the lab's event loop."""
        loop = asyncio.get_running_loop()
        for host, pipe in self._pipes.items():
            loop.add_reader(pipe.fileno(), self._receive, host, pipe)

    def is_idle(self) -> bool:
        """Return whether the producers' last order was to send nothing."""
        return self._begin is not None and self._begin.is_idle

    def send(self, command: Command, hosts: Sequence[str] | None = None) -> None:
        """Send a command to all workers, or to some. One that a fault has killed gets none."""
        if isinstance(command, Begin):
            self._begin = command
        elif self._begin is not None and isinstance(command, Guarantees):
            self._begin = replace(self._begin, guarantees=command.of)
        elif self._begin is not None and isinstance(command, StopLoad):
            self._begin = replace(self._begin, is_load_stopped=True)
        elif self._begin is not None and isinstance(command, Prolong):
            self._begin = replace(self._begin, prolonged_ns=command.by_ns)
        elif self._begin is not None and isinstance(command, SetIdle):
            self._begin = replace(self._begin, is_idle=command.is_idle)
        elif self._begin is not None and isinstance(command, ExpectFault):
            self._begin = replace(self._begin, expected_faults=(*self._begin.expected_faults, command.spec))
        elif self._begin is not None and isinstance(command, OrderMembers):
            self._begin = replace(self._begin, member_orders=command.orders)
        for host in hosts or self._pipes:
            if host in self._killed or host in self._starting:
                continue
            try:
                self._pipes[host].send(command)
            except OSError:
                self._lost(host)

    async def collect[Kind](
        self,
        kind: type[Kind],
        timeout_s: float,
        on_read: Callable[[int], None] = lambda _count: None,
        stalled_s: Callable[[], float] = lambda: 0.0,
    ) -> list[Kind]:
        """Wait for one answer of this kind from every worker that no fault keeps from answering; return them.

        Whenever a final read gets a batch, the timeout begins anew, and ``on_read`` gets the number of its messages.
        It also does after a stall of the machine, which shows as a rise of ``stalled_s``.
        Raises LabBugError if a worker died, SetupError if the machine made it fail, and TimeoutError.
        """
        deadline = self.clock.monotonic() + timeout_s
        last_batch_ns = self._last_batch_ns()
        stalled_before_s = stalled_s()
        answers: dict[str, Kind] = {}
        expected = [host for host in self._pipes if host not in (*self._killed, *self._starting, *self.paused)]
        while True:
            for host, inbox in self._inbox.items():
                for answer in list(inbox):
                    if isinstance(answer, Crashed):
                        if answer.machine:
                            raise SetupError(f"the client worker on {answer.host}: {answer.text}")
                        raise LabBugError(f"the client worker on {answer.host} failed: {answer.text}")
                    if isinstance(answer, kind) and host not in answers:
                        answers[host] = answer
                        inbox.remove(answer)
            if all(host in answers for host in expected):
                return list(answers.values())
            if self._gone:
                raise self._death(self._gone[0])
            if last_batch_ns < self._last_batch_ns():
                last_batch_ns = self._last_batch_ns()
                deadline = self.clock.monotonic() + timeout_s
                on_read(sum(worker.read_back for worker in self.progress.values()))
            self._answered.clear()
            try:
                async with asyncio.timeout(max(0.0, deadline - self.clock.monotonic())):
                    await self._answered.wait()
            except TimeoutError:
                if stalled_before_s < stalled_s():
                    stalled_before_s = stalled_s()
                    deadline = self.clock.monotonic() + timeout_s
                    continue
                missing = ", ".join(host for host in expected if host not in answers)
                raise TimeoutError(f"the client worker on {missing} did not answer within {timeout_s:.0f} s") from None

    def close(self) -> None:
        """End all workers: by a command, then by SIGKILL of exactly these processes. May be called twice."""
        self.send(Quit())
        deadline = self.clock.monotonic() + QUIT_S
        for host, process in self.processes.items():
            assert isinstance(process, ProcessTree)
            if host not in (*self.paused, *self._starting):
                process.wait(deadline - self.clock.monotonic())
            if not process.is_gone():
                process.kill()
                process.wait(QUIT_S)
        if self._fork_server is not None:
            self._fork_server.pipe.close()
        for child in self._children:
            child.join(QUIT_S)
            if child.is_alive():
                child.kill()
        for pipe in self._pipes.values():
            with contextlib.suppress(RuntimeError, OSError):  # the event loop has ended
                asyncio.get_running_loop().remove_reader(pipe.fileno())  # answers may still be waiting in the pipe
            pipe.close()
        self._pipes.clear()
        self.processes.clear()
        self._children.clear()
        atexit.unregister(self.close)

    def pids(self) -> dict[str, int]:
        """Return the process id of each worker, for sampling."""
        return {host: process.pid for host, process in self.processes.items() if host not in self._killed}

    # --- for faults

    def state(self, host: str) -> NodeState:
        """Return what faults have done to the worker of a host."""
        if host in self._killed:
            return NodeState.DEAD
        return NodeState.PAUSED if host in self.paused else NodeState.RUNNING

    def received_on(self, host: str) -> int:
        """Return how many messages the consumers of a host have got, by the newest report of each worker."""
        return sum(sum(worker.received.values()) for worker in self.progress.values() if worker.host == host)

    def expect_end(self, host: str) -> None:
        """Note that a fault is about to kill this worker, so that its end is no error."""
        self._killed.add(host)
        self._starting.discard(host)
        self.paused.discard(host)

    async def start_again(self, host: str, restart: Restart) -> None:
        """Start the successor of a killed worker; it joins the load when it is ready. Raises OSError or EOFError."""
        await self._start(host, restart)
        self._inbox[host] = [answer for answer in self._inbox[host] if isinstance(answer, Crashed)]
        self._killed.remove(host)
        self._starting.add(host)

    async def ping(self, host: str, timeout_s: float) -> PortState:
        """Ask a worker for an answer, whatever faults are thought to have done to it."""
        self._pings_sent = number = self._pings_sent + 1
        answered = self._pings[number] = asyncio.get_running_loop().create_future()
        try:
            self._pipes[host].send(Ping(number))
            async with asyncio.timeout(timeout_s):
                await answered
        except TimeoutError:
            return PortState.SILENT
        except OSError:
            return PortState.REFUSES
        finally:
            del self._pings[number]
        return PortState.REFUSES if host in self._starting else PortState.ANSWERS

    async def _start(self, host: str, restart: Restart | None) -> None:
        """Start a worker through the fork server. It gets a new pipe, since the last message of a killed worker may be
        incomplete."""
        if self._fork_server is None:
            raise OSError("the plan kills no client")
        loop = asyncio.get_running_loop()
        lab_end, worker_end = multiprocessing.Pipe(duplex=True)
        with worker_end:
            pid = await asyncio.to_thread(
                self._fork_server.fork, replace(self.specs[host], restart=restart), worker_end
            )
        if host in self._pipes:
            loop.remove_reader(self._pipes[host].fileno())
            self._pipes[host].close()
        self.processes[host] = ProcessTree(pid)
        self._pipes[host] = lab_end
        loop.add_reader(lab_end.fileno(), self._receive, host, lab_end)

    # --- inside

    def _last_batch_ns(self) -> int:
        return max((worker.last_batch_ns for worker in self.progress.values()), default=0)

    def _receive(self, host: str, pipe: Connection) -> None:
        try:
            while pipe.poll():
                answer: Answer = pipe.recv()
                if isinstance(answer, Progress):
                    self.progress[host] = answer
                    if self.on_progress is not None:
                        self.on_progress()
                    continue
                if isinstance(answer, Ping):
                    if (answered := self._pings.get(answer.number)) is not None and not answered.done():
                        answered.set_result(None)
                    continue
                if isinstance(answer, Ready) and host in self._starting and self._begin is not None:
                    self._starting.remove(host)
                    self.send(self._begin, [host])
                    continue
                self._inbox[host].append(answer)
                if isinstance(answer, Crashed):
                    self._trouble()
                if self.on_answer is not None:
                    self.on_answer(host, answer)
        except EOFError, OSError:
            self._lost(host)
        self._answered.set()

    def _death(self, host: str) -> Exception:
        """Return the error for a worker that has died without a fault, so that a SIGKILL came from outside."""
        process = self.processes[host]
        assert isinstance(process, ProcessTree)
        process.wait(QUIT_S)
        if (code := process.exit_code()) == -signal.SIGKILL:
            return SetupError(
                f"the client worker on {host} was killed from outside (SIGKILL; out of memory?); nothing was judged: "
                "run again, with more memory or less load"
            )
        return LabBugError(f"the client worker on {host} died (exit code {code})")

    def _trouble(self) -> None:
        if self.on_trouble is not None:
            self.on_trouble()

    def _lost(self, host: str) -> None:
        if host not in self._gone and host not in self._killed:
            self._gone.append(host)
            self._trouble()
        try:
            asyncio.get_running_loop().remove_reader(self._pipes[host].fileno())
        except RuntimeError, OSError:
            return  # the event loop has ended, or the pipe is closed already


def _child(
    main: Callable[[Connection, int], None], pipe: Connection, inherited: list[Connection], lab_pid: int
) -> None:
    for lab_end in inherited:
        lab_end.close()  # or other workers would not notice that the lab has ended
    gc.freeze()  # no collection needs to search the objects that the worker has inherited
    main(pipe, lab_pid)
