"""Carries out the runs of a partition matrix, and holds what its screen, its page and its JSON show."""

import dataclasses
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from statistics import mean
from typing import Final, NamedTuple

from msgspec.structs import replace

from checkers.results.result_warnings import Figure, WarningKind
from lab.batch.attempts import plan_digest
from lab.batch.executors import Examine
from lab.batch.origin import Origin
from lab.batch.partitions.cases import Case, Cluster
from lab.batch.partitions.figures import Figures, course_of, figures_of
from lab.batch.partitions.measured_cut import with_cut
from lab.batch.suite import Execution, TableRuns
from lab.batch.suite_cells import MORE_RUNS, Cell, CellRun, next_run
from lab.batch.suite_table import Table, TableCell, build_table, render_outcome
from lab.interrupts import sigterm_as_interrupt
from lab.plan.plan import Plan
from lab.plan.schedules.cuts import NamedCut
from lab.show import Show
from lab.stages.results.outcome import Outcome

USUAL_OVERHEAD_S: Final = 30.0
"""The start, the warm-up and the drain of a real run, until one has ended."""
_ANSWERED_BY_CELLS: Final = (WarningKind.NO_FAILOVER, WarningKind.NO_FAILOVER_NEEDED)

Key = tuple[str, str]


@dataclass(frozen=True)
class Matrix:
    """A matrix with the runs that have ended. `figures` has all cells in the order of the table, and `took_s` is the
    time of the last call."""

    table: Table
    figures: Mapping[Key, Figures]
    cuts: Mapping[str, NamedCut] = field(default_factory=dict)
    clusters: Mapping[str, Cluster] = field(default_factory=dict)
    notes: Sequence[str] = ()
    limits: Sequence[str] = ()  # notes that decide whether the result holds for the user
    took_s: float = 0.0
    is_interrupted: bool = False
    untested: Sequence[str] = ()  # sentences about what the audit of a user's files finds, and no run can refute

    @property
    def origins(self) -> list[Origin]:
        """Those of all runs."""
        return [run.origin for cell in self.table.cells for run in cell.runs if run.origin]

    @property
    def verdicts(self) -> list[str]:
        """The verdicts of all runs, and an unknown one for each unfinished cell and each untested harm."""
        cells = self.figures.values()
        unknown = sum(cell.is_unfinished for cell in cells) + len(self.untested)
        return [run.verdict for cell in cells for run in cell.runs] + ["unknown"] * unknown

    def heading(self, column: str) -> str:
        """Return the label of a column without its key, if all columns have that one key and the value is a name."""
        labels = self.table.configurations
        has_one_key = all(one.count("=") == 1 for one in labels) and len({one.split("=")[0] for one in labels}) == 1
        value = column.partition("=")[2]
        return value if has_one_key and value[:1].isalpha() and value not in ("true", "false") else column


def run_matrix(
    cases: Sequence[Case],
    file: Path,
    execution: Execution,
    show: Show,
    *,
    command: Callable[[Cell], Sequence[str]],
    clusters: Mapping[str, Cluster] | None = None,
    seed_count: int = 1,
    notes: Sequence[str] = (),
    limits: Sequence[str] = (),
    examine: Examine = with_cut,
) -> Matrix:
    """Carry out the runs that `file` lacks, until Ctrl-C, and return the matrix. The runs stay beside the file.

    Each cut runs alone first, which measures its outages. If it leaves acknowledged messages on a leader alone, its
    cell goes on with a run that loses this leader before the healing. `clusters` are those of the columns, and
    `command` returns what repeats a cell that has no run. Raises LabError.
    """
    clusters = {case.column: (clusters or {}).get(case.column, Cluster()) for case in cases}
    cells = {case.key: _cell(case) for case in cases}
    plans = {case.key: case.plan for case in cases}
    cuts = {case.cut.name: case.cut for case in cases}
    began_s = time.monotonic()

    def plan_of_cell(cell: Cell, seed: int, rate: int) -> Plan:
        plan = plans[cell.key]
        if cell.expected:  # a further run keeps its seed, since another one would cut other links
            return replace(plan, load=replace(plan.load, rate=rate))
        return replace(plan, seed=seed)

    def describe(cell: Cell, outcome: Outcome) -> str:
        figures = figures_of([outcome])
        return f"{_name(cell)}: {f'{outcome.verdict}, ' * outcome.ran}{figures.text}"

    def lacking_counts() -> dict[Key, int]:
        unfinished = (cell for cell in cells.values() if next_run(cell, runs.of(cell), seed_count))
        return {cell.key: max(seed_count - len(runs.of(cell)), 1) for cell in unfinished}

    def progress(running: Sequence[Cell]) -> str:
        lacking = lacking_counts()
        new_runs = [run for run in runs.ended if not runs.is_earlier(run) and run.key in plans]
        left_s = remaining_s(
            [plans[key] for key, count in lacking.items() for _ in range(count)],
            [plans[run.key] for run in new_runs],
            time.monotonic() - began_s,
            len(running),
        )
        names = ", ".join(map(_name, running))
        return f"{len(cells) - len(lacking)} of {len(cells)} cells, {_time_text(left_s)} left; running: {names}"

    def due_failovers() -> dict[Key, _Failover]:
        due = {key: _failover(cell, runs.of(cell), cuts[key[0]], clusters[key[1]]) for key, cell in cells.items()}
        return {key: failover for key, failover in due.items() if failover}

    def command_of(cell: Cell, run: CellRun | None) -> Sequence[str]:
        return ("lab", "replay", run.outcome.folder) if run and run.outcome.folder else command(cell)

    batch = [seed_count, *(cell.fingerprint for cell in cells.values())]
    with sigterm_as_interrupt(), TableRuns(file, batch, file.parent, execution, show, examine) as runs:
        runs.carry_out(list(cells.values()), plan_of_cell, repeat=seed_count, describe=describe, progress=progress)
        if plan_by_cell := dict(due_failovers().values()):
            runs.carry_out(
                list(plan_by_cell),
                lambda cell, seed, _: replace(plan_by_cell[cell](), seed=seed),
                describe=lambda cell, outcome: f"{_name(cell)}: {render_outcome(outcome)}",
                progress=lambda running: f"running: {', '.join(map(_name, running))}",
            )
        runs.finish_if_all_ran()
    failover_runs = {key: runs.of(failover.cell) for key, failover in due_failovers().items()}
    unfinished = {*lacking_counts(), *(key for key, ended in failover_runs.items() if not ended)}

    def shown_runs(cell: Cell) -> list[CellRun]:
        of_failover = (_without_warnings(run, of_outages=True) for run in failover_runs.get(cell.key, ()))
        return [*map(_without_warnings, runs.of(cell)), *of_failover]

    def figures(cell: TableCell) -> Figures:
        key = cell.cell.key
        if cell.cell.expected:  # its plan has its own failover, and its further runs replace an unknown one
            return dataclasses.replace(figures_of([cell.outcome] * bool(cell.runs)), single_copies=0)
        of_cut = [run.outcome for run in sorted(runs.of(cell.cell), key=lambda run: run.seed)]
        of_failover = next((run.outcome for run in failover_runs.get(key, ())), None)
        return figures_of(of_cut, of_failover, is_unfinished=key in unfinished)

    simulated = all(plan.simulated for plan in plans.values())
    table = build_table(list(cells.values()), shown_runs, command_of, simulated=simulated)
    by_key = {cell.cell.key: figures(cell) for cell in table.cells}
    return Matrix(table, by_key, cuts, clusters, notes, limits, time.monotonic() - began_s, runs.interrupted)


class _Failover(NamedTuple):
    """The run with which a cell goes on."""

    cell: Cell
    plan: Callable[[], Plan]


def _failover(cell: Cell, ended: Sequence[CellRun], cut: NamedCut, cluster: Cluster) -> _Failover | None:
    """Return the loss of the leader that had the most single copies in the runs of a cut; None if none had any, if the
    cut alone has lost messages, or if no follower may take over."""
    courses = ((run.seed, course_of(run.outcome)) for run in ended)
    risks = [(count, seed, group) for seed, one in courses if one for group, count in one.single_copies.items()]
    if not risks or cluster.with_failover is None or any(run.outcome.lost for run in ended):
        return None
    _, seed, group = max(risks)
    further = dataclasses.replace(cell, scenario=f"{cell.scenario} and failover", text=cell.scenario, seed=seed)
    return _Failover(further, partial(cluster.with_failover, cut, group))


def _without_warnings(run: CellRun, *, of_outages: bool = False) -> CellRun:
    """Return a run without the warnings that its cell answers, and without those `of_outages` that it does not show."""
    kept = [one for one in run.outcome.remarks if one.kind not in _ANSWERED_BY_CELLS]
    if of_outages:
        kept = [
            one for one in kept if one.kind is not WarningKind.AFTER_ELECTION and Figure.DOWNTIME not in one.figures
        ]
    return replace(run, outcome=dataclasses.replace(run.outcome, remarks=tuple(kept)))


def _name(cell: Cell) -> str:
    return " ".join(filter(None, cell.key))


def _cell(case: Case) -> Cell:
    return Cell(
        scenario=case.cut.name,
        text=case.cut.text,
        configuration=case.column,
        expected=case.expect,
        seed=case.plan.seed or 0,
        rate=case.plan.load.rate,
        more_runs=MORE_RUNS if case.expect else 0,
        fingerprint=case.fingerprint or plan_digest(case.plan),
        demand=case.demand,
        cluster=case.column or "only",
    )


def remaining_s(lacking: Sequence[Plan], ended: Sequence[Plan], passed_s: float, parallel: int) -> float:
    """Return an estimate of the time for the `lacking` runs, of which `parallel` go on now. The `ended` ones and those
    have taken `passed_s` so far."""
    lacking_s = sum(map(_longest_s, lacking))
    if not ended:
        return max(0.0, lacking_s / max(parallel, 1) - passed_s)
    under_way_s = parallel * mean(map(_longest_s, lacking)) / 2 if lacking else 0.0  # about half of each
    return passed_s * max(0.0, lacking_s - under_way_s) / (sum(map(_longest_s, ended)) + under_way_s)


def _longest_s(plan: Plan) -> float:
    """Return how long a run takes if its cut lasts to its limit. A simulation needs a small part of that."""
    cut_s = max((step.lasting.s for step in plan.fault if step.lasting), default=0.0)
    return (cut_s + USUAL_OVERHEAD_S) / (20 if plan.simulated else 1)


def _time_text(seconds: float) -> str:
    return "less than a minute" if seconds < 60 else f"about {seconds / 60:.0f} min"
