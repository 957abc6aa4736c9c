"""Schedules the runs that try to reproduce known broker bugs, and the control runs that must not show them.

In the track record, a defect's first try has timer slack, which saves most of the CPU time of idle JVMs. Slack may hide
a race, so further tries have none, and a control has it only if the defect has shown with it.
"""

import itertools
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from lab.batch.same_failure import Ending
from lab.batch.suite import Execution, TableRuns
from lab.batch.suite_cells import Cell
from lab.cli.batches.defect_runs.builds import Build
from lab.cli.batches.defect_runs.endings import ending_of_control, ending_of_try, ending_on_build
from lab.cli.batches.defect_runs.prepared_runs import PreparedRun, prepared_run, run_on_build
from lab.cli.batches.defect_runs.results import DefectResult, JudgedRun, Standing
from lab.plan.plan import Plan
from lab.show import Show
from lab.stages.results.outcome import Outcome
from lab.systems.interface.known_losses import KnownLoss

FILE: Final = "track-record.jsonl"
_BUILD_FILE: Final = "defects.jsonl"
_TRY: Final = "try"
_CONTROL: Final = "control"


def results_of(
    defects: Sequence[KnownLoss], out: Path, execution: Execution, show: Show, *, is_whole_table: bool = False
) -> list[DefectResult]:
    """Try to reproduce each known defect, and return the results, also after Ctrl-C. Runs stored in `out` by earlier
    calls are reused.

    The stored runs are marked as finished, so that the next call starts over, only if `defects` are all known ones
    (`is_whole_table`) and each was confirmed. Raises PlanError and SetupError.
    """
    runs = TableRuns(out / FILE, "track record", out / "runs", execution, show)
    agenda = _DefectRuns(defects, runs)
    with runs:
        agenda.carry_out()
        if is_whole_table and all(result.standing is Standing.HOLDS for result in agenda.results()):
            runs.finish()
    return agenda.results()


def results_on_build(
    defects: Sequence[KnownLoss], build: Build, out: Path, execution: Execution, show: Show
) -> list[DefectResult]:
    """Try each defect on a build, and return the results, also after Ctrl-C. Raises PlanError and SetupError."""
    runs = TableRuns(out / _BUILD_FILE, build, out, execution, show)
    agenda = _BuildRuns(defects, runs, build)
    with runs:
        agenda.carry_out()
    return agenda.results()


class _DefectRuns:
    """Decides which runs are still needed to confirm each defect, from the stored `runs` alone.

    Runs are stored by plan and not by defect, so that defects can share a control run, and a corrected symptom needs no
    new run.
    """

    def __init__(self, defects: Sequence[KnownLoss], runs: TableRuns) -> None:
        self._defects = defects
        self._runs = runs
        self._running: Sequence[Cell] = ()
        self._purposes: dict[tuple[str, str], tuple[KnownLoss, PreparedRun]] = {}  # by the key of each cell

    def carry_out(self) -> None:
        """Carry out runs until none is due. All downloads come first, since a build would disturb the runs."""
        for result in self._due():
            self._fetch(result.defect)
        self._runs.carry_out(self, self._plan_of, describe=self._described)

    def results(self) -> list[DefectResult]:
        """Return each defect with the runs that have ended."""
        return [self._result(defect) for defect in self._defects]

    def cells(self) -> Sequence[Cell]:
        """Return the runs that are in progress or due next, at most one for each plan.

        Defects that need many tries come first, since their runs cannot be parallel.
        """
        by_plan = {cell.fingerprint: cell for cell in self._running if not self._runs.of(cell)}
        for result in sorted(self._due(), key=lambda result: -result.defect.tries):
            prepared = self._next_run(result)
            if prepared.fingerprint not in by_plan:
                by_plan[prepared.fingerprint] = self._new_cell(result, prepared)
        return [*by_plan.values()]

    def note_running(self, running: Sequence[Cell]) -> None:
        """Remember which runs are in progress, so that `cells` starts no second run of their plans."""
        self._running = running

    def _due(self) -> list[DefectResult]:
        """Return the defects that need another run."""
        return [result for result in self.results() if result.needs_run]

    def _fetch(self, defect: KnownLoss) -> None:
        for arguments in filter(None, (defect.run, defect.control_run)):
            prepared_run(arguments, saves_cpu=False).fetch()

    def _ending_of_try(self, defect: KnownLoss, outcome: Outcome) -> Ending:
        return ending_of_try(defect, outcome)

    def _result(self, defect: KnownLoss) -> DefectResult:
        """Return a defect with its stored runs: its tries and, once one has shown it, the runs of its control."""
        plans = [prepared_run(defect.run, saves_cpu=saves_cpu) for saves_cpu in (True, False)]
        result = DefectResult(defect, self._judged(defect, plans, self._ending_of_try), ())
        if result.showing_try is None or not defect.control_run:
            return result
        return DefectResult(defect, result.tries, self._judged(defect, [self._next_run(result)], ending_of_control))

    def _judged(
        self, defect: KnownLoss, plans: Sequence[PreparedRun], ending_of: Callable[[KnownLoss, Outcome], Ending]
    ) -> list[JudgedRun]:
        """Return the stored runs of these plans in the order of their storage, each classified by `ending_of` as
        showing the defect or not."""
        by_fingerprint = {prepared.fingerprint: prepared for prepared in plans}
        return [
            JudgedRun(
                run.outcome,
                ending_of(defect, run.outcome),
                has_timer_slack=by_fingerprint[run.fingerprint].has_timer_slack,
                is_earlier=self._runs.is_earlier(run),
                origin=run.origin,
            )
            for run in self._runs.ended
            if run.fingerprint in by_fingerprint
        ]

    def _new_cell(self, result: DefectResult, prepared: PreparedRun) -> Cell:
        """Return the entry that schedules a defect's next run, under an unused name such as "try 2" or "control 1".

        Its seed and rate are placeholders, since every run has those of its plan.
        """
        name = result.defect.id
        kind = _TRY if result.showing_try is None else _CONTROL
        taken = {run.key for run in self._runs.ended if run.fingerprint == prepared.fingerprint}
        keys = ((name, f"{kind} {number}") for number in itertools.count(len(result.open_series) + 1))
        key = next(key for key in keys if key not in taken)
        self._purposes[key] = result.defect, prepared
        return Cell(
            name,
            name,
            key[1],
            None,
            seed=1,
            rate=0,
            more_runs=0,
            fingerprint=prepared.fingerprint,
            demand=prepared.demand,
        )

    def _plan_of(self, cell: Cell, _seed: int, _rate: int) -> Plan:
        """Return the plan of a scheduled run. The plan has its own seed and rate."""
        _, prepared = self._purposes[cell.key]
        return prepared.plan

    def _described(self, cell: Cell, outcome: Outcome) -> str:
        """Return the progress line for a finished run, such as "DEFECT try 1: shows the defect"."""
        defect, _ = self._purposes[cell.key]
        ending_of = self._ending_of_try if cell.configuration.startswith(_TRY) else ending_of_control
        return f"{defect.id} {cell.configuration}: {JudgedRun(outcome, ending_of(defect, outcome)).text}"

    def _next_run(self, result: DefectResult) -> PreparedRun:
        """Return the next run for a defect: its own plan until a run has shown it, and then the control, which must not
        show it."""
        defect = result.defect
        if (showing := result.showing_try) is not None:
            return prepared_run(defect.control_run, saves_cpu=showing.has_timer_slack)
        return prepared_run(defect.run, saves_cpu=not result.tries and defect.tries > 1)


class _BuildRuns(_DefectRuns):
    """Runs the plan of each defect on one build until it shows or its tries are used up. It runs no controls."""

    def __init__(self, defects: Sequence[KnownLoss], runs: TableRuns, build: Build) -> None:
        super().__init__(defects, runs)
        self._build = build

    def _due(self) -> list[DefectResult]:
        return [result for result in super()._due() if result.showing_try is None]

    def _fetch(self, defect: KnownLoss) -> None:
        run_on_build(defect, self._build).fetch()

    def _ending_of_try(self, defect: KnownLoss, outcome: Outcome) -> Ending:
        return ending_on_build(defect, outcome)

    def _result(self, defect: KnownLoss) -> DefectResult:
        return DefectResult(defect, self._judged(defect, [run_on_build(defect, self._build)], self._ending_of_try), ())

    def _next_run(self, result: DefectResult) -> PreparedRun:
        return run_on_build(result.defect, self._build)
