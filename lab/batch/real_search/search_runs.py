"""Carries out the test runs of `lab search` on real servers, and stores each result at once."""

import contextlib
import shutil
import time
from collections.abc import Callable, Collection, Iterable, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, replace
from enum import StrEnum
from pathlib import Path
from typing import Final

import msgspec

from lab.batch.admission import USABLE_SHARE, Admission, Demand
from lab.batch.attempts import REFUSALS, plan_digest
from lab.batch.executors import Executor, SharesMachine
from lab.batch.loop import Batch, Job
from lab.batch.machine_load import machine_load
from lab.batch.real_search.examined_run import ExaminedRun, examine, not_run
from lab.batch.result_file import ResultFile
from lab.errors import LabBugError, LabError
from lab.interrupts import interrupts_ignored
from lab.plan.plan import Plan
from lab.plan.schedules.admin_operations import operations_among
from lab.plan.schedules.search_plans import MESSAGE_BYTES
from lab.stages.results.outcome import Outcome

PROGRESS_S: Final = 30.0
KEPT: Final = 5
"""How many folders stay of the runs with one symptom, and of the unknown runs."""
VALID_REPORT: Final = "valid-run.html"


class Purpose(StrEnum):
    """Why a search has drawn a run."""

    MISSING_SITUATIONS = "missing-situations"
    RARE_SITUATIONS = "rare-situations"
    RANDOM_FAULTS = "random-faults"
    OTHER_WORKLOAD = "other-workload"


class Choice(msgspec.Struct, frozen=True, kw_only=True):
    """What a search has chosen for one run. Later choices depend on it."""

    purpose: Purpose | None = None
    situations: tuple[str, ...] = ()
    turn: int | None = None  # runs with random faults have consecutive ones, by which faults and operations alternate
    workload: str = ""
    has_consumers: bool = False
    has_retries: bool = False
    drawn_bytes: int = 0  # the size of its messages, unless the user has set that


@dataclass(frozen=True, slots=True)
class DrawnRun:
    """A run that is about to start."""

    plan: Plan
    choice: Choice


NextRun = Callable[[Sequence[DrawnRun]], DrawnRun | None]
"""Takes the runs that go on, and returns another one; None if none is due at present."""


@dataclass(kw_only=True)
class _DrawnJob(Job):
    drawn: DrawnRun
    is_repetition: bool
    began_s: float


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
    choice: Choice = Choice()

    @property
    def needs_smaller_messages(self) -> bool:
        """Whether no send succeeded, which may be due to the size that the search drew. Its seed then runs again."""
        symptom = self.outcome.symptom
        has_finding = symptom is not None and symptom.ends_search
        return self.outcome.acknowledged == 0 and self.choice.drawn_bytes > min(MESSAGE_BYTES) and not has_finding


class SearchRuns(Batch[_DrawnJob]):
    """All runs of one search. `made` is called with each new one, and `waiting` now and then while runs go on.

    With the `demand` of one run, the machine's load decides how many go on at a time. `accepted` has ids of defects.
    """

    def __init__(
        self,
        name: str,
        results: ResultFile[SearchRun],
        executor: Executor,
        *,
        made: Callable[[SearchRun], None],
        waiting: Callable[[], None],
        demand: Demand | None = None,
        accepted: Collection[str] = (),
    ) -> None:
        super().__init__(executor)
        self.all: Sequence[SearchRun] = results.results
        self.slots = executor.slots
        if demand is not None:
            self.slots = min(self.slots, max(1, int(USABLE_SHARE * machine_load().cpus / demand.cpus)))
        self._demand = demand
        self._accepted = accepted
        self._name = name
        self._results = results
        self._made = made
        self._waiting = waiting
        self._began = time.monotonic() - max((run.ended_s for run in self.all), default=0.0)
        self._usual_lines = {kind for run in self.all if run.outcome.passed for kind in run.outcome.log_lines}
        self._refused = 0
        self._submitted = len(self.all)
        self._progress_due_s = 0.0
        self._next_run: NextRun = lambda _: None
        self._is_repetition = False
        self._is_over: Callable[[], bool] = lambda: False

    @property
    def elapsed_s(self) -> float:
        """How long the search has taken so far, earlier calls included."""
        return time.monotonic() - self._began

    @property
    def is_refused(self) -> bool:
        """Whether so many runs in a row had no verdict that further ones are of no use."""
        return self._refused >= REFUSALS

    def repeat(self, plans: Iterable[Plan]) -> None:
        """Run these plans as repetitions of a finding."""
        due = (DrawnRun(plan, Choice()) for plan in plans)
        self.draw_and_run(lambda _: next(due, None), is_repetition=True)

    def draw_and_run(
        self, next_run: NextRun, *, is_repetition: bool, is_over: Callable[[], bool] = lambda: False
    ) -> None:
        """Carry out runs until none is due. A run is asked for only when it can start.

        Once the search `is_over`, the runs that go on are interrupted, and so they are by KeyboardInterrupt or an
        error. `_examined` says which interrupted runs count.
        """
        self._next_run, self._is_repetition, self._is_over = next_run, is_repetition, is_over
        if self._demand is not None and isinstance(self.executor, SharesMachine):
            self.admission = Admission()
        try:
            self.carry_out()
        except BaseException:
            with interrupts_ignored():  # Ctrl-C may be pressed again
                for job, result in self.interrupt_running():
                    if (outcome := _examined(result, self._accepted)).symptom:
                        self._store(job, outcome)
            raise

    def next_job(self) -> _DrawnJob | None:
        """See `Batch`."""
        if self.is_refused or not self.admits(self._usual_demand()):
            return None
        if (drawn := self._next_run([job.drawn for job in self.running.values()])) is None:
            return None
        self._submitted += 1
        return _DrawnJob(
            name=f"seed-{drawn.plan.seed}-run-{self._submitted}",
            make_plan=lambda: drawn.plan,
            demand=self._demand or Demand(),
            drawn=drawn,
            is_repetition=self._is_repetition,
            began_s=self.elapsed_s,
        )

    def expected_demand(self, job: _DrawnJob) -> Demand:
        """See `Batch`."""
        return self._usual_demand()

    def _usual_demand(self) -> Demand:
        return (self._demand or Demand()).after([run.outcome.phases for run in self.all])

    def is_over(self) -> bool:
        """See `Batch`."""
        return self._is_over()

    def note_running(self) -> None:
        """Let the progress be shown after each run, and from time to time."""
        if self.running and not self.is_over() and self.elapsed_s >= self._progress_due_s:
            self._waiting()
            self._progress_due_s = self.elapsed_s + PROGRESS_S

    def note_end(self, job: _DrawnJob, result: Future[Outcome]) -> None:
        """Store the run, unless the end of the search has left it without a verdict."""
        outcome = _examined(result, self._accepted)
        if not self.is_over() or outcome.ran:
            self._store(job, outcome)
        self._progress_due_s = 0.0

    def _store(self, ended: _DrawnJob, outcome: ExaminedRun) -> None:
        plan, is_repetition = ended.drawn.plan, ended.is_repetition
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
            took_s=round(self.elapsed_s - ended.began_s, 1),
            outcome=outcome,
            operations=tuple(one.name for one in operations_among(outcome.proven, plan.cluster.returns)),
            choice=ended.drawn.choice,
        )
        if not run.needs_smaller_messages:
            self._refused = 0 if outcome.ran else self._refused + 1
        self._results.add(run)
        self._made(run)

    def _has_enough_like(self, plan: Plan, outcome: ExaminedRun, *, is_repetition: bool) -> bool:
        """Whether the folders of earlier runs show as much as this one: one for each repeated plan, else `KEPT`."""
        alike = [run for run in self.all if run.outcome.folder and run.outcome.symptom == outcome.symptom]
        if is_repetition:
            digest = plan_digest(plan)
            return outcome.symptom is None or any(run.plan == digest for run in alike)
        return sum(not run.is_repetition for run in alike) >= KEPT


def examine_keeping_report(search_folder: Path, outcome: Outcome) -> Outcome:
    """`examine` a run, which removes a valid one. Its report first replaces the example in the search's folder."""
    if outcome.passed and outcome.report:
        with contextlib.suppress(OSError):
            Path(outcome.report).replace(search_folder / VALID_REPORT)
    return examine(outcome)


def _examined(future: Future[Outcome], accepted: Collection[str]) -> ExaminedRun:
    """Return the result of a run, given the ids of the `accepted` defects. An error costs only this run, and the result
    of the search names it.

    An interrupted run counts only if it has proven a violation. With accepted defects, it must also have decided what
    was lost, since otherwise the lab cannot tell whether one of them caused the violation.
    """
    try:
        outcome = future.result()
    except (LabError, LabBugError) as error:
        return not_run(str(error))
    assert isinstance(outcome, ExaminedRun)
    if outcome.interrupted and (outcome.symptom is None or (accepted and outcome.undecided)):
        return not_run("the run was interrupted")
    return outcome.accepting(accepted)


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
