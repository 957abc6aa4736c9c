"""`lab suite --drills`: runs the drills on one system, and writes their table."""

import hashlib
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import click

from checkers.safe_files import replace_file
from lab.assessment.trials.costs import plan_demand
from lab.batch.drills.catalogue import ENGLISH, Drill, drills_named
from lab.batch.drills.figures import FILE, Column, figures_of, store_column
from lab.batch.drills.rendering import column_title, render_figures, render_table
from lab.batch.suite import Execution, Suite, TableRuns
from lab.batch.suite_cells import VALID, Cell, CellRun, worst_run
from lab.batch.suite_table import Labels, Table, build_table, render_outcome, write_page
from lab.commands.run_and_judge import carry_out, plan_of
from lab.commands.suite_run import option_words, render_result, table_exit_code
from lab.errors import ExitCode, PlanError, SetupError
from lab.finished_runs.outcome import Outcome
from lab.plan_checks.checked_plan import check_plan
from lab.plan_checks.options import RunOptions
from lab.plans.plan import Plan
from lab.plans.planfile import write_plan
from lab.show import progress_display
from lab.systems.fetching import fetch_missing
from nodes.compiled import digest

LABELS: Final = Labels(title="Results of the drills", rows="drill", command="lab suite --drills", file="drills.html")
RUNS_FILE: Final = "drills.jsonl"


def fetch_servers(only: Sequence[str], options: RunOptions) -> None:
    """Download the servers for the drills, which all need the same. Raises PlanError and SetupError."""
    fetch_missing(plan_of(drills_named(only)[0].plan, options))


def run_drills(
    out: Path,
    *,
    only: Sequence[str],
    jobs: int | None,
    repeat: int | None,
    scheduler: str | None,
    fresh: bool,
    as_markdown: bool,
    **of_system: Any,
) -> tuple[ExitCode, str]:
    """Run the drills that an interrupted call has not run yet; return the exit code and the results as text.

    `of_system` has the `RunOptions` system, version and simulated. Raises PlanError and SetupError.
    """
    options = RunOptions(**of_system)
    execution = Execution(jobs, scheduler, fresh, carry_out if options.simulated else None)
    execution.refuse_shared_cores()
    drills = {drill.name: drill for drill in drills_named(only)}
    plans = _possible_plans(list(drills.values()), options)
    version = next(iter(plans.values())).cluster.version
    column = Column(version=version, simulated=options.simulated, figures={})
    cells = [_cell(drills[name], plan, column_title(column), execution) for name, plan in plans.items()]
    show = progress_display()
    if left_out := [name for name in drills if name not in plans]:
        show.line(f"left out, since they need a real cluster: {', '.join(left_out)}")

    def plan_of_cell(cell: Cell, seed: int, rate: int) -> Plan:
        return plan_of(drills[cell.scenario].plan, replace(options, seed=seed, rate=rate))

    def command(cell: Cell, run: CellRun | None) -> Sequence[str]:
        """Return the command line that repeats a cell's run with the same seed and rate."""
        argv = drills[cell.scenario].command(simulated=options.simulated).split()
        settings = run or cell
        return (*argv, "--seed", str(settings.seed), "--rate", str(settings.rate), *option_words(options))

    suite = Suite(cells=tuple(cell.key for cell in cells), repeat=repeat, options=option_words(options), nodes=digest())
    with TableRuns(out / RUNS_FILE, suite, out, execution, show) as runs:
        runs.carry_out(cells, plan_of_cell, repeat=repeat or 1, describe=_progress_line)
        runs.finish()
    if runs.interrupted:
        click.echo("lab: interrupted; the same command continues from here", err=True)
    outcomes = {cell.scenario: worst_run(runs.of(cell)).outcome for cell in cells if runs.of(cell)}
    column.figures.update((name, figures_of(outcome)) for name, outcome in outcomes.items() if outcome.ran)
    table = build_table(cells, runs.of, command, simulated=options.simulated, render=_outcome_text)
    markdown, page = _write_results(table, column, out)
    code = table_exit_code(table, refused=not all(outcome.ran for outcome in outcomes.values()))
    return code, markdown if as_markdown else f"{render_result(table, page)}\ntable: {page.with_suffix('.md')}"


def _write_results(table: Table, column: Column, out: Path) -> tuple[str, Path]:
    """Store one system's figures (`column`) in `out`, and write the results as HTML and Markdown. Return the Markdown
    and the path of the HTML page. Raises SetupError."""
    try:
        markdown = render_table(store_column(out / FILE, column))
        page = write_page(table, out, LABELS)
        replace_file(page.with_suffix(".md"), f"{markdown}\n".encode())
    except OSError as error:
        raise SetupError(f"cannot write the table of the drills: {error.strerror}") from None
    return markdown, page


def _possible_plans(drills: Sequence[Drill], options: RunOptions) -> dict[str, Plan]:
    """Return the plans by the names of their drills. A simulation leaves out those that it refuses, unless that is all
    of them. Raises PlanError."""
    plans = {}
    refusals = []
    for drill in drills:
        try:
            plans[drill.name] = plan_of(drill.plan, options)
        except PlanError as error:
            refusals.append(error)
    may_leave_out = options.simulated and bool(plans)
    if refusals and not may_leave_out:
        raise refusals[0]
    return plans


def _cell(drill: Drill, plan: Plan, system: str, execution: Execution) -> Cell:
    """Return the cell of the result table for one drill on one system, with its resource demand if scheduling needs
    it."""
    cell = Cell(
        scenario=drill.name,
        text=drill.texts[ENGLISH].question,
        configuration=system,
        expected=plan.judge.expect or VALID,
        seed=plan.seed or 1,
        rate=plan.load.rate,
        fingerprint=hashlib.sha256(write_plan(plan).encode()).hexdigest(),
    )
    return replace(cell, demand=plan_demand(check_plan(plan))) if execution.is_admitted else cell


def _outcome_text(outcome: Outcome) -> str:
    return render_figures(figures_of(outcome)) if outcome.ran else render_outcome(outcome)


def _progress_line(cell: Cell, outcome: Outcome) -> str:
    return f"{cell.scenario}: {_outcome_text(outcome)}"
