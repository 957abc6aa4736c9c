"""`lab suite`: runs the test plans that ship with the lab, each of which must reach its expected verdict."""

import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import click

from lab.batch.attempts import digest_with_files
from lab.batch.drills.catalogue import ENGLISH, Drill, drills_named
from lab.batch.drills.figures import FILE, Column, figures_of, store_column
from lab.batch.drills.rendering import column_title, render_figures
from lab.batch.plan_demand import plan_demand
from lab.batch.suite import Execution, TableRuns
from lab.batch.suite_cells import VALID, Cell, cell_of_plan
from lab.batch.table.documents import render_markdown, render_screen, write_documents
from lab.batch.table.result import BatchResult, CellResult
from lab.cli.batches.scenario_catalogue import read_scenarios, select_cells
from lab.cli.options.plan_with_options import plan_of
from lab.cli.run_and_judge import carry_out
from lab.errors import ExitCode, PlanError, SetupError
from lab.plan.plan import Plan
from lab.plan.system_names import ENTRIES, system_named
from lab.recording.phases import Phase
from lab.show import progress_display
from lab.stages.checking.checked_plan import check_plan
from lab.stages.checking.options import RunOptions
from lab.stages.foreign_programs import needs_own_machine, render_foreign_programs
from lab.stages.results.index_page import DRILLS, SUITE, write_index


@dataclass(frozen=True, slots=True)
class SuiteRequest:
    """The options of `lab suite`."""

    out: Path
    only: Sequence[str] = ()
    of_drills: bool = False
    as_markdown: bool = False
    jobs: int | None = None
    repeat: int | None = None
    system: str | None = None
    version: str | None = None
    simulated: bool = False
    scheduler: str | None = None
    fresh: bool = False

    @property
    def options(self) -> RunOptions:
        """What it lays over every plan. On Apache's servers, drills have the Java client of the default release, since
        older ones lack settings that they use."""
        options = RunOptions(system=self.system, version=self.version, simulated=self.simulated)
        entry = ENTRIES.get(system_named(self.system or "")) if self.of_drills else None
        if entry is None or not entry.default_release:
            return options
        return replace(options, client="java", client_version=entry.default_release)

    @property
    def page(self) -> Path:
        """The page of its result. The other files have the same stem."""
        return self.out / (DRILLS if self.of_drills else SUITE)


def run_suite(request: SuiteRequest) -> tuple[ExitCode, str]:
    """Return the exit code and the text for stdout. Raises PlanError and SetupError."""
    result = _drills(request) if request.of_drills else _scenarios(request)
    write_documents(result, request.page)
    write_index(request.out)
    text = render_markdown(result, request.out).rstrip() if request.as_markdown else render_screen(result, request.page)
    return result.exit_code, text


def _scenarios(request: SuiteRequest) -> BatchResult:
    scenarios = read_scenarios()
    cells = _carry_out(
        select_cells(scenarios, request.only, request.options),
        lambda cell, options: scenarios.plan(scenarios.scenario(cell.scenario), cell.configuration, options),
        lambda cell: ("lab", "scenario", "run", cell.scenario, "--config", cell.configuration),
        # a simulated cell in which an expected loss does not happen is run again all the same
        replace(request, repeat=request.repeat or (1 if request.simulated else None)),
    )
    return BatchResult("Results of all scenarios", cells, "scenario", "lab suite")


def _drills(request: SuiteRequest) -> BatchResult:
    """Run the drills on one system, and add their figures to the file from which the manual's are published."""
    options = request.options
    drills = {drill.name: drill for drill in drills_named(request.only)}
    plans = possible_plans(list(drills.values()), options)
    version = next(iter(plans.values())).cluster.version
    column = Column(version=version, simulated=options.simulated, java_client=options.client_version or "", figures={})
    system = column_title(column)
    ended = _carry_out(
        {
            cell_of_plan(name, drills[name].texts[ENGLISH].question, system, plan.judge.expect or VALID, plan): plan
            for name, plan in plans.items()
        },
        lambda cell, with_seed: plan_of(drills[cell.scenario].plan, with_seed),
        lambda cell: drills[cell.scenario].command(simulated=options.simulated).split(),
        replace(request, repeat=request.repeat or 1),
    )
    cells = []
    for cell in ended:
        if cell.worst.outcome.ran:
            column.figures[cell.row] = figures_of(cell.worst.outcome, cell.worst.origin)
        happened = render_figures(column.figures.get(cell.row), extra=drills[cell.row].shows)
        cells.append(replace(cell, column="", facts={"what happened": happened}))
    store_column(request.out / FILE, column)
    left_out = ", ".join(name for name in drills if name not in plans)
    limits = [f"Left out, since they need a real cluster: {left_out}."] if left_out else []
    return BatchResult(f"Results of the drills: {system}", cells, "drill", "lab suite --drills", limits=limits)


def possible_plans(drills: Sequence[Drill], options: RunOptions) -> dict[str, Plan]:
    """Return the plans of these drills by their names.

    A refused plan raises PlanError. In a simulation it is skipped instead, provided that at least one drill remains.
    """
    plans = {}
    refusals = []
    for drill in drills:
        try:
            plans[drill.name] = plan_of(drill.plan, options)
        except PlanError as error:
            refusals.append(error)
    if refusals and not (options.simulated and plans):
        raise refusals[0]
    return plans


def _carry_out(
    plans: Mapping[Cell, Plan],
    plan_with: Callable[[Cell, RunOptions], Plan],
    command_of: Callable[[Cell], Sequence[str]],
    request: SuiteRequest,
) -> list[CellResult]:
    """Carry out the runs that an interrupted call has left, until Ctrl-C. `command_of` returns what runs a cell,
    without the options. Raises PlanError and SetupError."""
    execution = Execution(request.jobs, request.scheduler, request.fresh, carry_out if request.simulated else None)
    execution.refuse_shared_cores()
    cells = [
        replace(with_demand(cell, plan) if execution.is_admitted else cell, fingerprint=digest_with_files(plan))
        for cell, plan in plans.items()
    ]
    options, show = request.options, progress_display()
    for line in dict.fromkeys(line for plan in plans.values() for line in render_foreign_programs(plan)):
        show.line(line)
    chosen = {"--system": options.system, "--version": options.version}
    chosen |= {"--client": options.client, "--client-version": options.client_version}
    words = [word for pair in chosen.items() if pair[1] for word in map(str, pair)] + [
        "--simulated"
    ] * options.simulated

    def plan_of_cell(cell: Cell, seed: int, rate: int) -> Plan:
        return plan_with(cell, replace(options, seed=seed, rate=rate))

    def result_of(cell: Cell) -> CellResult:
        result = runs.result(cell)
        shown = next((run for run in runs.of(cell) if run.seed == result.worst.seed), cell)
        command = (*command_of(cell), "--seed", str(shown.seed), "--rate", str(shown.rate), *words)
        return replace(result, command=shlex.join(command))

    batch = {"cells": [cell.key for cell in cells], "repeat": request.repeat, "options": words}
    with TableRuns(request.page.with_suffix(".jsonl"), batch, request.out, execution, show) as runs:
        runs.carry_out(cells, plan_of_cell, repeat=request.repeat)
        runs.finish()
    if runs.interrupted:
        click.echo("lab: interrupted; the same command continues from here", err=True)
    return [*map(result_of, cells)]


def with_demand(cell: Cell, plan: Plan) -> Cell:
    """Return the cell with what its runs need of the machine. If its plan is refused, its run reports that."""
    if needs_own_machine(plan):
        cell = replace(cell, is_alone=True, alone_through=Phase.JUDGING)
    try:
        return replace(cell, demand=plan_demand(check_plan(plan)))
    except PlanError, SetupError:
        return cell
