"""Runs a matrix of tests in parallel, and stores each result at once, so that an interrupted command can continue.

A *cell* of the matrix is one test plan in one configuration.

Suites, comparisons, the partition matrix, `lab defects`, `lab bisect` and assessments all run their cells like this:

    with TableRuns(out / FILE, batch, out, Execution(jobs=2), show) as runs:
        runs.carry_out(cells, plan_of_cell)
        runs.finish()
    result = BatchResult(title, [runs.result(cell) for cell in cells])
"""

import time
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from concurrent.futures import Future
from contextlib import ExitStack
from dataclasses import dataclass
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Protocol, Self
from urllib.parse import quote

import msgspec

from checkers.results.result_warnings import WarningKind
from checkers.text.formatting import many
from lab.batch.admission import Admission, Demand, simulations_at_once
from lab.batch.executors import (
    DaskExecutor,
    Examine,
    Executor,
    LocalExecutor,
    SharesMachine,
    cores,
    run_on_worker,
    unchanged,
)
from lab.batch.forking_executor import ForkingExecutor
from lab.batch.loop import Batch, Job
from lab.batch.origin import Origin, OriginMeter, present_origin
from lab.batch.process import outcome_of
from lab.batch.result_file import ResultFile
from lab.batch.suite_cells import INVALID, Cell, CellRun, expected_demand, next_run, render_outcome, state
from lab.batch.table.figures import Run
from lab.batch.table.result import CellResult
from lab.errors import PlanError
from lab.interrupts import Terminated
from lab.plan.plan import Plan
from lab.recording.phases import Phase
from lab.show import Live, Show
from lab.stages.results.outcome import Outcome

if TYPE_CHECKING:
    from lab.run import RunResult

FILE: Final = "suite.jsonl"
LIVE_PROGRESS_S: Final = 1.0
LOGGED_PROGRESS_S: Final = 30.0
MOST_ADMITTED: Final = 32
FINISHING_S: Final = 20.0
"""After Ctrl-C, simulations that have begun get so long to finish. Most need a few seconds."""
CellPlan = Callable[[Cell, int, int], Plan]
"""Returns the plan of a cell for a seed and a rate. If it raises PlanError, that run counts as not run."""
Describe = Callable[[Cell, Outcome], str]
"""Returns the line that is shown when a run of a cell has ended. A caller that passes none shows the runs itself."""
Progress = Callable[[Sequence[Cell]], str]
"""Returns the progress line while these cells run."""


class Agenda(Protocol):
    """Cells that depend on the results of others."""

    def cells(self) -> Sequence[Cell]:
        """Return the cells that may lack runs, the most urgent first. It is called again whenever runs have ended."""

    def note_running(self, running: Sequence[Cell]) -> None:
        """Take note of the cells whose runs go on. It is called at every change, and a few times a second."""


@dataclass(frozen=True, slots=True)
class Execution:
    """How the runs of a table are carried out: the options --jobs, --scheduler and --fresh."""

    jobs: int | None = 1
    """None: as many as the machine has CPU time and memory for."""
    scheduler: str | None = None
    fresh: bool = False
    simulate: Callable[[Plan, Path], RunResult] | None = None
    """Only if all plans are simulated: carries one out in a forked process, which starts sooner than a new one."""
    keeps_other_code: bool = False
    """The runs of an earlier call count even if the lab's code has changed since."""

    @property
    def is_admitted(self) -> bool:
        """Whether the load of this machine decides how many runs go on."""
        return self.jobs is None and self.scheduler is None and self.simulate is None

    def refuse_shared_cores(self) -> None:
        """Raise PlanError if real runs would have to share a core of this machine."""
        if self.scheduler is None and self.simulate is None and (self.jobs or 1) > cores():
            raise PlanError(
                f"--jobs {self.jobs}: this machine has only {cores()} cores, and runs that share a core prove nothing"
            )


def _described(cell: Cell, outcome: Outcome) -> str:
    return f"{cell.scenario} {cell.configuration}: {render_outcome(outcome)}"


def _running_text(running: Sequence[Cell]) -> str:
    return f"running: {', '.join(map(_name, running))}"


class TableRuns:
    """The runs of one table, in a file from which a later call with an equal `batch` continues.

    Ctrl-C ends the runs that go on and the ``with`` block, and sets `interrupted`; `of` still answers afterwards.
    The folders of the runs go below `out`. `examine` must be a function of a module, since workers import it.
    Raises PlanError and SetupError.
    """

    def __init__(
        self, path: Path, batch: Any, out: Path, execution: Execution, show: Show, examine: Examine = unchanged
    ) -> None:
        self.interrupted = False
        self._out = out
        self._execution = execution
        self._show = show
        self._examine = examine
        self._resources = ExitStack()
        results = ResultFile(
            path, batch, CellRun, show, fresh=execution.fresh, keeps_other_code=execution.keeps_other_code
        )
        self._results = self._resources.enter_context(results)
        # what the machine refused or Ctrl-C ended in an earlier call says nothing about its cell, and is tried again
        self._results.results = [run for run in self._results.results if run.outcome.ran or run.outcome.refusal]
        self._earlier = tuple(self._results.results)
        if self._earlier:
            show.line(f"continuing an earlier call with {len(self._earlier)} finished runs (--fresh starts over)")

    @property
    def machine(self) -> str:
        """Where the runs take place, as a phrase."""
        return "the scheduler's workers" if self._execution.scheduler else "this machine"

    @property
    def jobs(self) -> int:
        """How many runs go on at a time at most. The first call starts the executor."""
        return self._executor.slots

    def carry_out(
        self,
        cells: Sequence[Cell] | Agenda,
        plan_of_cell: CellPlan,
        *,
        repeat: int | None = None,
        describe: Describe | None = _described,
        in_turns: bool = False,
        progress: Progress = _running_text,
    ) -> None:
        """Carry out the runs that these cells lack, in their order. Further calls may add cells with other keys.

        With `in_turns`, the cell with the fewest runs is next, so that a machine that gets busier slows all alike.
        """
        earlier_keys = {run.key for run in self._earlier}
        first = cells if isinstance(cells, Sequence) else cells.cells()
        if outdated := [cell.scenario for cell in first if cell.key in earlier_keys and not self.of(cell)]:
            self._show.line(f"the plan or the servers' programs have changed; running again: {', '.join(outdated)}")
        admission = Admission() if self._execution.is_admitted else None
        CellBatch(
            cells,
            self._results,
            self._executor,
            plan_of_cell,
            repeat=repeat,
            show=self._show,
            describe=describe,
            admission=admission,
            in_turns=in_turns,
            progress=progress,
        ).carry_out()

    @property
    def ended(self) -> Sequence[CellRun]:
        """The runs of all cells that have ended, in their order."""
        return self._results.results

    def of(self, cell: Cell) -> Sequence[CellRun]:
        """Return the runs of a cell that have ended, in their order."""
        return runs_of(cell, self._results)

    def result(self, cell: Cell, **described: Any) -> CellResult:
        """Return a cell with its runs in the order of their seeds. `described` sets further fields of the result."""
        stored = sorted(self.of(cell), key=lambda run: run.seed)  # parallel runs end in any order
        own: dict[str, Any] = {
            "row": cell.scenario,
            "column": cell.configuration,
            "text": cell.text,
            "runs": [Run(run.seed, run.shown_outcome, self.is_earlier(run), run.origin) for run in stored],
            "expected": cell.harm or cell.expected or "",
            "state": state(cell, stored) if cell.expected else None,
        }
        return CellResult(**own | described)

    def earlier_scenarios(self) -> list[str]:
        """Return the scenarios of which an earlier call has left runs."""
        return list(dict.fromkeys(run.scenario for run in self._earlier))

    def is_earlier(self, run: CellRun) -> bool:
        """Return whether an earlier call has carried out this run."""
        return any(run is earlier for earlier in self._earlier)

    def lacks(self, cell: Cell) -> bool:
        """Return whether a cell needs another run than those that have ended."""
        return next_run(cell, self.of(cell), None) is not None

    def finish(self) -> None:
        """Mark the table as complete, so that the next call starts over."""
        self._results.finish()

    def finish_if_all_ran(self) -> None:
        """Do so only if every cluster has started. Otherwise the next call tries only the others again."""
        if all(run.outcome.ran for run in self.ended):
            self.finish()

    @cached_property
    def _executor(self) -> Executor:
        execution = self._execution
        out = self._out.absolute()
        enter = self._resources.enter_context
        if execution.scheduler:
            return enter(DaskExecutor(execution.scheduler, self._out, partial(run_on_worker, examine=self._examine)))
        if (simulate := execution.simulate) is not None:
            jobs = execution.jobs or simulations_at_once()
            return enter(ForkingExecutor(jobs, lambda plan: self._examine(outcome_of(simulate(plan, out).folder))))
        return enter(LocalExecutor(execution.jobs or MOST_ADMITTED, out, self._examine))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> bool:
        self.interrupted = kind is not None and issubclass(kind, KeyboardInterrupt)
        try:
            self._resources.close()
        except KeyboardInterrupt:  # pressed again while the runs end
            self.interrupted = True
        finally:
            self._show.close()
        return self.interrupted


def runs_of(cell: Cell, results: ResultFile[CellRun]) -> Sequence[CellRun]:
    """Return the stored runs of a cell, in their order."""
    return [run for run in results.results if run.key == cell.key and run.fingerprint == cell.fingerprint]


@dataclass(kw_only=True)
class _CellJob(Job):
    cell: Cell
    seed: int
    rate: int
    origin: Callable[[], Origin]  # is called when the run has ended

    @property
    def needs_machine(self) -> bool:
        """Whether no other run may start now."""
        return self.cell.is_alone and self.cell.alone_through not in self.ended_phases


class CellBatch(Batch[_CellJob]):
    """The runs that some cells lack in a file of results. The arguments are those of `TableRuns.carry_out`."""

    def __init__(
        self,
        cells: Sequence[Cell] | Agenda,
        results: ResultFile[CellRun],
        executor: Executor,
        plan_of_cell: CellPlan,
        *,
        repeat: int | None,
        show: Show,
        describe: Describe | None = _described,
        admission: Admission | None = None,
        in_turns: bool = False,
        progress: Progress = _running_text,
    ) -> None:
        super().__init__(executor, admission)
        self._agenda: Agenda | None = None if isinstance(cells, Sequence) else cells
        self._cells = cells if isinstance(cells, Sequence) else cells.cells()
        self._has_new_results = False
        self._results = results
        self._plan_of_cell = plan_of_cell
        self._repeat = repeat
        self._show = show
        self._describe = describe
        self._in_turns = in_turns
        self._progress = progress
        self._shown_s = time.monotonic()

    def carry_out(self) -> None:
        """At Ctrl-C, store the results of the simulations that end soon. With one on each core, they may be most of the
        work that has been done."""
        try:
            super().carry_out()
        except KeyboardInterrupt as interrupt:
            if self.running and isinstance(self.executor, ForkingExecutor) and not isinstance(interrupt, Terminated):
                count = many(len(self.running), "run")
                self._show.line(f"waiting up to {FINISHING_S:g} s for {count}; Ctrl-C again ends the wait")
                self.await_running(FINISHING_S)
            raise

    def next_job(self) -> _CellJob | None:
        """Return the first run that is due and may start now."""
        if self._agenda is not None and self._has_new_results:
            self._cells, self._has_new_results = self._agenda.cells(), False
        running = self.running.values()
        if any(job.needs_machine for job in running):
            return None
        cells = self._cells
        if self._in_turns:
            begun = Counter(run.key for run in self._results.results) + Counter(job.cell.key for job in running)
            cells = sorted(cells, key=lambda cell: begun[cell.key])
        for cell in cells:
            due = self._due(cell, running)
            if not due or (cell.is_alone and not _leave_machine_to(cell, running)):
                continue
            if self.admits(expected_demand(cell, self._results.results)):
                return self._job(cell, *due)
            if cell.is_alone:  # a later cell would take the machine from it
                return None
        return None

    def expected_demand(self, job: _CellJob) -> Demand:
        """See `Batch`."""
        return expected_demand(job.cell, self._results.results)

    def note_running(self) -> None:
        """Tell the agenda, and show the progress from time to time."""
        cells = [job.cell for job in self.running.values()]
        if self._agenda is not None:
            self._agenda.note_running(cells)
        every_s = LIVE_PROGRESS_S if isinstance(self._show, Live) else LOGGED_PROGRESS_S
        if cells and self._describe is not None and time.monotonic() >= self._shown_s + every_s:
            self._show.progress(self._progress(cells))
            self._shown_s = time.monotonic()

    def note_end(self, job: _CellJob, result: Future[Outcome]) -> None:
        """Store the run, and show its line."""
        outcome, origin = _outcome(result), job.origin()
        if origin.is_quiet and any(warning.kind is WarningKind.MACHINE for warning in outcome.remarks):
            origin = msgspec.structs.replace(origin, is_quiet=False)
        run = CellRun(
            scenario=job.cell.scenario,
            configuration=job.cell.configuration,
            seed=job.seed,
            rate=job.rate,
            outcome=outcome,
            fingerprint=job.cell.fingerprint,
            had_company=job.had_company and not isinstance(self.executor, DaskExecutor),
            cluster=job.cell.cluster,
            origin=origin,
        )
        self._results.add(run)
        self._has_new_results = True
        if self._describe is not None:
            self._show.line(self._describe(job.cell, run.outcome) + self._to_go_text())
        self._shown_s = time.monotonic()

    def _due(self, cell: Cell, running: Collection[_CellJob]) -> tuple[int, int] | None:
        seeds = [job.seed for job in running if job.cell.key == cell.key]
        return next_run(cell, runs_of(cell, self._results), self._repeat, seeds)

    def _job(self, cell: Cell, seed: int, rate: int) -> _CellJob:
        parts = (cell.scenario, cell.configuration, cell.fingerprint[:8], str(seed))
        return _CellJob(
            name=quote("-".join(filter(None, parts)), safe=""),
            make_plan=partial(self._plan_of_cell, cell, seed, rate),
            demand=cell.demand,
            cell=cell,
            seed=seed,
            rate=rate,
            origin=_origin_source(self.executor),
        )

    def _to_go_text(self) -> str:
        if self._agenda is not None or self._in_turns or len(self._cells) == 1:
            return ""
        return f"; {sum(1 for cell in self._cells if self._due(cell, ()))} of {len(self._cells)} cells to go"


def _origin_source(executor: Executor) -> Callable[[], Origin]:
    """Return what tells the origin of a run that begins now. The load matters only to real runs on this machine."""
    if isinstance(executor, DaskExecutor):
        return partial(msgspec.structs.replace, present_origin(), machine="a scheduler's workers")
    return OriginMeter().origin if isinstance(executor, SharesMachine) else present_origin


def _leave_machine_to(cell: Cell, running: Collection[_CellJob]) -> bool:
    """Return whether a cell that runs alone may start beside these runs, none of which `needs_machine`.

    If it is alone only during its faults, it may follow others of its kind. They have restarted their nodes, and just
    wait for timers.
    """
    cells = (cell, *(job.cell for job in running))
    return not running or all(each.is_alone and each.alone_through is Phase.FAULTS for each in cells)


def _name(cell: Cell) -> str:
    return f"{cell.scenario} {cell.configuration}" if cell.configuration else cell.text


def _outcome(result: Future[Outcome]) -> Outcome:
    """Return the outcome of a run.

    A run with a refused plan counts as not run, and so does a run that was interrupted before it lost a message.
    """
    try:
        outcome = result.result()
    except PlanError as error:
        return Outcome(why=(str(error),))
    undecided = outcome.interrupted and outcome.verdict != INVALID
    return Outcome(why=("the run was interrupted",), interrupted=True) if undecided else outcome
