"""Carries out the simulated runs of a suite, each in a process that is forked from one that has imported everything."""

import multiprocessing
import os
import signal
import traceback
from collections.abc import Callable
from concurrent.futures import Future
from importlib import import_module
from multiprocessing.connection import Connection, wait
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import Final, Self

from lab.batch.executors import Examine, unchanged
from lab.batch.process import ERROR_CHARS, outcome_of
from lab.batch.simulated_runs import prepare_forks
from lab.errors import ExitCode, LabBugError, LabError
from lab.plans.plan import Plan
from lab.run.runner import RunResult
from lab.stored.outcome import Outcome

REPORTING: Final = ("lab.run.judging", "lab.stored.index_page")
"""Modules that a run with a report imports late."""


class ForkingExecutor:
    """Runs simulated plans with `carry_out`. At the end of a ``with``, runs that still go on are killed.

    A process that forks must have no threads, so futures get their results only in `collect`.
    """

    def __init__(
        self, jobs: int, out: Path, carry_out: Callable[[Plan, Path], RunResult], examine: Examine = unchanged
    ) -> None:
        self.slots = jobs
        self._out = out
        self._carry_out = carry_out
        self._examine = examine
        self._running: dict[Connection, tuple[BaseProcess, Future[Outcome]]] = {}
        for module in REPORTING:
            import_module(module)
        prepare_forks()

    def submit(self, plan: Plan, name: str) -> "Future[Outcome]":
        """Start a run."""
        context = multiprocessing.get_context("fork")
        reader, writer = context.Pipe(duplex=False)
        child = context.Process(target=self._child, args=(plan, writer), daemon=True)
        child.start()
        writer.close()
        future: Future[Outcome] = Future()
        self._running[reader] = child, future
        return future

    def collect(self) -> None:
        """Wait until a run has ended, and complete the futures of all that have."""
        ready = wait(list(self._running))
        for reader in [reader for reader in self._running if reader in ready]:
            child, future = self._running[reader]
            try:
                result: Outcome | Exception | None = reader.recv()
            except EOFError:
                result = None
            child.join()
            del self._running[reader]
            reader.close()
            if result is None:
                result = Outcome(why=(f"the process of the run ended with {child.exitcode} and no result",))
            if isinstance(result, Exception):
                future.set_exception(result)
            else:
                future.set_result(result)

    def _child(self, plan: Plan, writer: Connection) -> None:
        os.setpgid(0, 0)  # Ctrl-C reaches only the parent, which then ends this process
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        result: Outcome | Exception
        try:
            result = self._examine(outcome_of(self._carry_out(plan, self._out).folder))
        except LabError as error:
            result = Outcome(why=(str(error),)) if error.exit_code is ExitCode.SETUP_FAILED else error
        except Exception:
            result = LabBugError(f"a run ended with an error: {traceback.format_exc().strip()[-ERROR_CHARS:]}")
        writer.send(result)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for reader, (child, _future) in self._running.items():
            child.kill()
            child.join()
            reader.close()
        self._running.clear()
