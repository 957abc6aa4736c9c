"""Carries out the runs of a search on real servers, and stores each result at once."""

import shutil
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from dataclasses import replace
from pathlib import Path
from typing import Final

import msgspec

from lab.batch.attempts import REFUSALS, plan_digest
from lab.batch.executors import Executor
from lab.batch.real_search.examined_run import ExaminedRun, not_run
from lab.batch.result_file import ResultFile
from lab.errors import LabBugError, LabError
from lab.finished_runs.outcome import Outcome
from lab.generator.admin_operations import operations_among
from lab.plans.plan import Plan

PROGRESS_S: Final = 30.0
KEPT: Final = 5
"""How many folders stay of the runs with one symptom, and of the unknown runs."""


class SearchRun(msgspec.Struct, frozen=True, kw_only=True):
    """One stored run of a search."""

    search: str  # the name of the search's folder
    plan: str  # the digest from `plan_digest`
    seed: int
    is_repetition: bool  # it repeats or shrinks a finding, and is no sample of what the search draws
    ended_s: float  # since the search began, without the time for which it was interrupted
    took_s: float
    outcome: ExaminedRun
    operations: tuple[str, ...] = ()  # the names of those that were proven


class SearchRuns:
    """All runs of one search. `made` is called with each new one, and `waiting` now and then while runs go on."""

    def __init__(
        self,
        name: str,
        results: ResultFile[SearchRun],
        executor: Executor,
        *,
        made: Callable[[SearchRun], None],
        waiting: Callable[[], None],
    ) -> None:
        self.all: Sequence[SearchRun] = results.results
        self.slots = executor.slots
        self._name = name
        self._results = results
        self._executor = executor
        self._made = made
        self._waiting = waiting
        self._began = time.monotonic() - max((run.ended_s for run in self.all), default=0.0)
        self._usual_lines = {kind for run in self.all if run.outcome.passed for kind in run.outcome.log_lines}
        self._refused = 0
        self._submitted = len(self.all)

    @property
    def elapsed_s(self) -> float:
        """How long the search has taken so far, earlier calls included."""
        return time.monotonic() - self._began

    @property
    def is_refused(self) -> bool:
        """Whether so many runs in a row had no verdict that further ones are of no use."""
        return self._refused >= REFUSALS

    def carry_out(self, plans: Iterator[Plan], *, is_repetition: bool) -> None:
        """Run the plans, as many at a time as there are slots. A plan is asked for only when it can start."""
        running: dict[Future[Outcome], tuple[Plan, float]] = {}
        while True:
            while len(running) < self.slots and not self.is_refused and (plan := next(plans, None)) is not None:
                self._submitted += 1
                began_s = self.elapsed_s
                running[self._executor.submit(plan, f"seed-{plan.seed}-run-{self._submitted}")] = plan, began_s
            if not running:
                return
            self._waiting()
            for future in wait(running, PROGRESS_S, FIRST_COMPLETED).done:
                self._store(*running.pop(future), _examined(future), is_repetition=is_repetition)

    def _store(self, plan: Plan, began_s: float, outcome: ExaminedRun, *, is_repetition: bool) -> None:
        self._refused = 0 if outcome.ran else self._refused + 1
        lines = {kind: line for kind, line in outcome.log_lines.items() if kind not in self._usual_lines}
        if outcome.passed:
            self._usual_lines.update(lines)
        outcome = replace(outcome, log_lines=lines)
        if self._has_enough_like(plan, outcome, is_repetition=is_repetition):
            outcome = _without_folder(outcome)
        run = SearchRun(
            search=self._name,
            plan=plan_digest(plan),
            seed=plan.seed or 0,
            is_repetition=is_repetition,
            ended_s=round(self.elapsed_s, 1),
            took_s=round(self.elapsed_s - began_s, 1),
            outcome=outcome,
            operations=tuple(one.name for one in operations_among(outcome.proven, plan.cluster.returns)),
        )
        self._results.add(run)
        self._made(run)

    def _has_enough_like(self, plan: Plan, outcome: ExaminedRun, *, is_repetition: bool) -> bool:
        """Whether the folders of earlier runs show as much as this one: one for each repeated plan, else `KEPT`."""
        alike = [run for run in self.all if run.outcome.folder and run.outcome.symptom == outcome.symptom]
        if is_repetition:
            digest = plan_digest(plan)
            return outcome.symptom is None or any(run.plan == digest for run in alike)
        return sum(not run.is_repetition for run in alike) >= KEPT


def _examined(future: "Future[Outcome]") -> ExaminedRun:
    """Return the result of a run. An error costs only this run, and the result of the search names it."""
    try:
        outcome = future.result()
    except (LabError, LabBugError) as error:
        return not_run(str(error))
    assert isinstance(outcome, ExaminedRun)
    return not_run("the run was interrupted") if outcome.interrupted and outcome.symptom is None else outcome


def _without_folder(outcome: ExaminedRun) -> ExaminedRun:
    if outcome.folder is None or not Path(outcome.folder).is_absolute():  # HOST:PATH is on a Dask worker
        return outcome
    shutil.rmtree(outcome.folder, ignore_errors=True)
    return replace(outcome, folder=None, report=None)


def remove_other_runs(folder: Path, kept: Iterable[str | None]) -> None:
    """Remove the run folders below `folder` except the `kept` ones; also those of interrupted and of refused runs."""
    recorded = {Path(path).parts[-2:] for path in kept if path}
    for plan_folder in folder.glob("*/"):
        if plan_folder.is_dir() and not plan_folder.is_symlink():
            for path in plan_folder.iterdir():
                if path.parts[-2:] not in recorded:
                    shutil.rmtree(path, ignore_errors=True)
