"""Runs the tests of `lab run partitions`: each partition alone, then with a failover where that can lose messages."""

import dataclasses
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from statistics import mean
from typing import Final, NamedTuple

from msgspec.structs import replace

from checkers.declarations.remedy import combined
from checkers.results.result_warnings import Figure, WarningKind
from checkers.text.formatting import listed
from lab.batch.attempts import plan_digest
from lab.batch.executors import Examine
from lab.batch.partitions.cases import Case, Cluster
from lab.batch.partitions.measured_cut import with_cut
from lab.batch.partitions.outages import course_of, effects_of
from lab.batch.suite import Execution, TableRuns
from lab.batch.suite_cells import MORE_RUNS, Cell, CellRun, next_run, render_outcome
from lab.batch.table.figures import Run
from lab.batch.table.layout import what_happened
from lab.batch.table.result import BatchResult, CellResult
from lab.interrupts import sigterm_as_interrupt
from lab.plan.plan import Plan
from lab.plan.schedules.cuts import NamedCut
from lab.show import Show
from lab.stages.results.outcome import Outcome

USUAL_OVERHEAD_S: Final = 30.0
"""The start, the warm-up and the drain of a real run, until one has ended."""
_ANSWERED_BY_CELLS: Final = (WarningKind.NO_FAILOVER, WarningKind.NO_FAILOVER_NEEDED)
_LINKS: Final = "In the name of a cut, L leads, and A and B follow. L>A loses the packets from L to A, and L<>A all."

Key = tuple[str, str]


def run_matrix(
    cases: Sequence[Case],
    file: Path,
    execution: Execution,
    show: Show,
    *,
    title: str,
    clusters: Mapping[str, Cluster] | None = None,
    seed_count: int = 1,
    examine: Examine = with_cut,
) -> BatchResult:
    """Carry out the runs that `file` lacks, until Ctrl-C, and return the matrix. The runs stay beside the file.

    Each cut runs alone first, which measures its outages. If it leaves acknowledged messages on a leader alone, its
    cell goes on with a run that loses this leader before the healing. `clusters` are those of the columns.
    Raises LabError.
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
        happened = what_happened(CellResult(runs=[Run(None, outcome)], cut=effects_of([outcome])))
        return f"{_name(cell)}: {f'{outcome.verdict}, {happened}' if outcome.ran else render_outcome(outcome)}"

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
    lacking, failovers = lacking_counts(), due_failovers()

    def result_of(cell: Cell) -> CellResult:
        cluster = clusters[cell.configuration]
        result = runs.result(cell, **cluster.described)
        of_cut = [*map(_without_warnings, result.runs)]
        if cell.expected:  # its plan has its own failover, and its further runs replace an unknown one
            effects = dataclasses.replace(effects_of([result.worst.outcome]), single_copies=0)
            return dataclasses.replace(result, runs=of_cut, cut=effects, missing_runs=lacking.get(cell.key, 0))
        due = failovers.get(cell.key)
        further = [_without_warnings(run, of_outages=True) for run in (runs.result(due.cell).runs if due else ())]
        result = dataclasses.replace(
            result,
            runs=[*of_cut, *further],
            missing_runs=lacking.get(cell.key, 0) + bool(due and not further),
            cut=effects_of([run.outcome for run in of_cut]),
            failover=next(iter(further), None),
        )
        if not (result.cut and result.cut.single_copies):
            return result
        remedy = replace(combined([cluster.to_copy, result.advice]), drawback=cluster.to_copy.drawback)
        return dataclasses.replace(result, remedy=remedy)

    results = [*map(result_of, cells.values())]
    limits = [*_limits(results, clusters), *[_LINKS] * any(cut.signs for cut in cuts.values())]
    return BatchResult(title, results, "cut", title_names_system=True, limits=limits)


def _limits(cells: Sequence[CellResult], clusters: Mapping[str, Cluster]) -> Iterator[str]:
    """Yield how many cuts were not chosen, and the lab's shortened timers if a failover or a pause shows them."""
    tried = {cell.row for cell in cells}
    if untried := {name for cluster in clusters.values() for name in cluster.untried} - tried:
        yield f"These are {len(tried)} of {len(tried) + len(untried)} cuts; --cuts roles has the others."
    effects = [cell.cut for cell in cells if cell.cut]
    has_takeover = any((course := course_of(cut.shown)) and course.takeover_s is not None for cut in effects)
    timers = dict.fromkeys(timer for cluster in clusters.values() for timer in cluster.shortened_timers)
    if timers and (has_takeover or any(not outage.stops for cut in effects for outage in cut.outages)):
        yield f"The times are those of the lab's shorter timers: {listed(timers)}."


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


def _without_warnings(run: Run, *, of_outages: bool = False) -> Run:
    """Return a run without the warnings that its cell answers, and without those `of_outages` that it does not show."""
    kept = [one for one in run.outcome.remarks if one.kind not in _ANSWERED_BY_CELLS]
    if of_outages:
        kept = [
            one for one in kept if one.kind is not WarningKind.AFTER_ELECTION and Figure.DOWNTIME not in one.figures
        ]
    return dataclasses.replace(run, outcome=dataclasses.replace(run.outcome, remarks=tuple(kept)))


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
