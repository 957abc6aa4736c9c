"""Carries out simulated runs, each in a process that is forked from one that has imported everything."""

import multiprocessing
import os
import signal
import sys
import traceback
from collections.abc import Callable
from concurrent.futures import Future
from multiprocessing.connection import Connection, wait
from multiprocessing.process import BaseProcess
from typing import Final, Self

from lab.batch.fork_server import prepare_forks
from lab.batch.process import ERROR_CHARS, refused_outcome
from lab.errors import ExitCode, LabBugError, LabError
from lab.hosts.kernel.parent_thread import die_with_parent
from lab.interrupts import INTERRUPTS, interrupts_deferred
from lab.plan.plan import Plan
from lab.stages.results.outcome import Outcome
from nodes import compiled

MODULES_OF_SIMULATIONS: Final = (
    "lab.simulation.infrastructure",
    "lab.systems.rocketmq.clients.push_clients",
    "lab.systems.rocketmq.cluster",
    "lab.systems.rocketmq.built_in.own_nodes",
)
LARGE_BLOCK: Final = 30 << 20
"""Once a block of this size was freed, glibc keeps twice as much free memory instead of returning it to the kernel. The
copies of disks in trial crashes then cause no page faults."""


class ForkingExecutor:
    """Calls `simulate` for each plan in a child process. No child outlives the ``with`` block, or this process.

    A process that forks must have no threads, so futures get their results only in `collect`.
    """

    def __init__(self, jobs: int, simulate: Callable[[Plan], Outcome]) -> None:
        self.slots = jobs
        self._simulate = simulate
        self._running: dict[Connection, tuple[Future[Outcome], BaseProcess]] = {}
        prepare_forks(MODULES_OF_SIMULATIONS)
        compiled.are_in_use()  # reads all sources of the nodes, and remembers the answer
        bytes(LARGE_BLOCK)

    def submit(self, plan: Plan, name: str) -> Future[Outcome]:
        """Start a run."""
        future: Future[Outcome] = Future()
        context = multiprocessing.get_context("fork")
        reader, writer = context.Pipe(duplex=False)
        child = context.Process(target=self._send_result, args=(plan, writer, os.getpid()), daemon=True)
        with writer, interrupts_deferred():  # an interruption before the entry would leave a child that nobody ends
            child.start()
            self._running[reader] = future, child
        return future

    def collect(self, timeout_s: float | None = None) -> None:
        """Wait until a run has ended or the time is over, and complete the futures of all that have ended."""
        ready = wait(list(self._running), timeout_s)
        for reader in [reader for reader in self._running if reader in ready]:
            _, child = self._running[reader]
            try:
                result = reader.recv()
            except EOFError:
                child.join()
                result = Outcome(why=(f"the process of the run ended with {child.exitcode} and no result",))
            self._complete(reader, result)

    def end_running(self) -> None:
        """Kill the runs that go on. See `EndsRuns`."""
        with interrupts_deferred():
            for reader, (_, child) in list(self._running.items()):
                child.kill()
                self._complete(reader, Outcome(why=("the run was interrupted",), interrupted=True))

    def _complete(self, reader: Connection, result: Outcome | Exception) -> None:
        future, child = self._running[reader]
        child.join()
        del self._running[reader]
        reader.close()
        if isinstance(result, Exception):
            future.set_exception(result)
        else:
            future.set_result(result)

    def _send_result(self, plan: Plan, writer: Connection, parent_pid: int) -> None:
        """Do the work of a child."""
        if sys.platform == "linux":
            die_with_parent(parent_pid)
        os.setpgid(0, 0)  # Ctrl-C reaches only the parent, which then ends this process
        for number in INTERRUPTS:
            signal.signal(number, signal.SIG_DFL)
        sys.argv = [""]  # advice must repeat this run's plan, and not the command of the whole batch
        writer.send(self._result(plan))

    def _result(self, plan: Plan) -> Outcome | Exception:
        try:
            return self._simulate(plan)
        except LabError as error:
            return refused_outcome(error) if error.exit_code is ExitCode.SETUP_FAILED else error
        except Exception:
            return LabBugError(f"a run ended with an error: {traceback.format_exc().strip()[-ERROR_CHARS:]}")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.end_running()
