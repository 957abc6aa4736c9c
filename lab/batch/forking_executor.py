"""Carries out the simulated runs of a suite, each in a process that is forked from one that has imported everything."""

import sys
import traceback
from collections.abc import Callable
from concurrent.futures import Future
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Final, Self

from lab.batch.executors import Examine, unchanged
from lab.batch.forked_children import ChildEndedError, ForkedChildren
from lab.batch.process import ERROR_CHARS, outcome_of
from lab.batch.simulated_runs import prepare_forks
from lab.errors import ExitCode, LabBugError, LabError
from lab.finished_runs.outcome import Outcome
from lab.plans.plan import Plan
from lab.run.runner import RunResult

REPORTING: Final = ("lab.finished_runs.judging", "lab.run.verdict.judging", "lab.finished_runs.index_page")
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
        self._children: ForkedChildren[Future[Outcome], Outcome | Exception] = ForkedChildren()
        for module in REPORTING:
            import_module(module)
        prepare_forks()

    def submit(self, plan: Plan, name: str) -> "Future[Outcome]":
        """Start a run."""
        future: Future[Outcome] = Future()
        self._children.start(future, partial(self._result, plan))
        return future

    def collect(self, timeout_s: float | None = None) -> None:
        """Wait until a run has ended or the time is over, and complete the futures of all that have ended."""
        for future, result in self._children.ended(timeout_s):
            if isinstance(result, ChildEndedError):
                future.set_result(Outcome(why=(str(result),)))
            elif isinstance(result, Exception):
                future.set_exception(result)
            else:
                future.set_result(result)

    def _result(self, plan: Plan) -> Outcome | Exception:
        sys.argv = [""]  # advice must repeat this run's plan, and not the command of the whole batch
        try:
            return self._examine(outcome_of(self._carry_out(plan, self._out).folder))
        except LabError as error:
            return Outcome(why=(str(error),)) if error.exit_code is ExitCode.SETUP_FAILED else error
        except Exception:
            return LabBugError(f"a run ended with an error: {traceback.format_exc().strip()[-ERROR_CHARS:]}")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._children.__exit__()
