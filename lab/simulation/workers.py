"""Runs the clients of a simulation: the `Worker` of real runs, in an event loop instead of a forked process."""

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from itertools import count
from multiprocessing.connection import Connection
from typing import Final, cast

from lab.load.workers.pool import WorkerPool
from lab.load.workers.worker import Restart, Worker, WorkerSpec
from lab.simulation.hosts import Report, SimulatedHosts
from lab.simulation.scheduler import PAUSED, ProcessLoop

PIPE_S: Final = 50e-6
FIRST_PID: Final = 1_000_001
"""Above the process ids of all simulated nodes."""


class _Pipe:
    """One end of a pipe between the lab and a worker; objects are handed over as they are."""

    other: _Pipe

    def __init__(self, loop: ProcessLoop) -> None:
        self.on_readable: Callable[[], None] = lambda: None
        self._loop = loop
        self._inbox: deque[object] = deque()

    def send(self, message: object) -> None:
        if self.other._loop.dead:
            raise BrokenPipeError
        if self.other._loop.stopped_by:  # a paused worker finds the message as soon as it goes on
            self.other._inbox.append(message)
            self.other._loop.call_soon(self.other.on_readable)
        else:
            self.other._loop.call_later(PIPE_S, self.other._arrive, message)

    def poll(self) -> bool:
        return bool(self._inbox)

    def recv(self) -> object:
        return self._inbox.popleft()

    def _arrive(self, message: object) -> None:
        self._inbox.append(message)
        self.on_readable()


class _Process:
    """Implements ``lab.load.workers.process_tree.WorkerProcess``."""

    def __init__(self, pid: int, loop: ProcessLoop, worker: Worker) -> None:
        self.pid = pid
        self._loop = loop
        self._worker = worker

    def kill(self) -> None:
        self._loop.kill()
        self._worker.close_journal()

    def pause(self) -> None:
        self._loop.suspend(PAUSED)

    def resume(self) -> None:
        self._loop.resume(PAUSED)

    def is_gone(self) -> bool:
        return self._loop.dead

    def is_stopped(self) -> bool:
        return self._loop.stopped_by == {PAUSED}


class SimulatedWorkers(WorkerPool):
    """All client workers of a simulated run. `lab` is the event loop of the lab's own process."""

    def __init__(self, hosts: SimulatedHosts, lab: ProcessLoop, report: Report) -> None:
        super().__init__(hosts.scheduler)
        self._hosts = hosts
        self._lab = lab
        self._report = report
        self._pids = count(FIRST_PID)

    def fork(self, specs: Sequence[WorkerSpec], *, may_restart: bool = False) -> None:
        """Start one worker for each spec."""
        self.specs = {spec.host: spec for spec in specs}
        for spec in specs:
            self._inbox[spec.host] = []
            self._run(spec)

    def prepare(self, specs: Sequence[WorkerSpec]) -> None:
        """Keep the specs: a simulated worker can start at any time."""
        self.specs = {spec.host: spec for spec in specs}

    def listen(self) -> None:
        """Do nothing: the pipes deliver answers from the beginning."""

    def pids(self) -> dict[str, int]:
        """Return nothing: simulated workers are not sampled."""
        return {}

    def close(self) -> None:
        """End all workers. May be called twice."""
        for process in self.processes.values():
            process.kill()
        self.processes.clear()
        self._pipes.clear()

    async def _start(self, host: str, restart: Restart | None) -> None:
        self._run(replace(self.specs[host], restart=restart))

    def _run(self, spec: WorkerSpec) -> None:
        loop = self._hosts.new_process(spec.host, self._report)
        lab_end = _Pipe(self._lab)
        worker_end = _Pipe(loop)
        lab_end.other, worker_end.other = worker_end, lab_end
        pipe = self._pipes[spec.host] = cast(Connection, lab_end)
        worker = Worker(replace(spec, client_clock=self._hosts.clocks[spec.host]), cast(Connection, worker_end))
        lab_end.on_readable = partial(self._receive, spec.host, pipe)
        worker_end.on_readable = worker.receive
        self.processes[spec.host] = _Process(next(self._pids), loop, worker)
        loop.create_task(worker.serve())
