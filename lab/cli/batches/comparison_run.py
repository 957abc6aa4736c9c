"""`lab run --vary` and `--seeds`: checks all cells, carries out the runs that they lack, and renders the table."""

import shutil
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

import click

from checkers.text.escaping import visible_line
from checkers.text.formatting import many
from checkers.text.passwords import masked_command
from lab.batch.admission import Demand, simulations_at_once
from lab.batch.attempts import plan_digest, short_digest
from lab.batch.comparison.combinations import Combination
from lab.batch.comparison.data import render_csv, render_json
from lab.batch.comparison.equal_faults import have_equal_faults
from lab.batch.comparison.figures import CellResult, Comparison, Run
from lab.batch.comparison.fitting import Draft
from lab.batch.comparison.guarantee import Guarantee
from lab.batch.comparison.notes import footnotes
from lab.batch.comparison.page import write_files
from lab.batch.comparison.screen import render_text
from lab.batch.comparison.stored_results import StoredCell, stored_results
from lab.batch.comparison.table import title
from lab.batch.plan_demand import plan_demand
from lab.batch.suite import Execution, TableRuns
from lab.batch.suite_cells import Cell
from lab.batch.suite_table import render_outcome
from lab.cli.batches.comparison_cells import cell_drafts, errors_of, stored_cells
from lab.cli.console import enter_namespace
from lab.cli.options.compared_by_plan import varied_by_plan
from lab.cli.options.comparison_options import ComparisonOptions
from lab.cli.run_and_judge import carry_out
from lab.errors import ExitCode, NotSurveyedError, PlanError, SetupError
from lab.hosts.privileges.sudo_user import lab_command
from lab.interrupts import sigterm_as_interrupt
from lab.plan.plan import Plan
from lab.plan.settings.sentences import shown_settings
from lab.plan.shipped_plans import find_plan
from lab.plan.system_names import release_text
from lab.show import progress_display
from lab.stages.checking.checked_plan import CheckedPlan, check_tables, plan_to_show
from lab.stages.checking.machine import refuse_lacking
from lab.stages.checking.options import RunOptions
from lab.stages.checking.reachable_gates import refuse_unreachable_gates
from lab.stages.foreign_programs import needs_own_machine, render_foreign_programs
from lab.stages.results.expectation import worst_verdict_code
from lab.stages.results.last_screen import COLUMNS
from lab.stages.results.outcome import Outcome
from lab.stages.results.stored_comparisons import COMPARED
from lab.stages.run_size import JUDGING_BYTES, MB, run_size
from lab.systems.registry import driver_of


@dataclass(frozen=True, slots=True)
class _CheckedCell:
    """A combination with its plan for each seed. `fingerprint` also covers the servers and the files of the plan."""

    combination: Combination
    plans: dict[int, Plan]
    fingerprint: str
    remarks: Sequence[str]
    notices: Sequence[str]  # about the programs that the plan runs
    settings: dict[str, str] = field(default_factory=dict)
    demand: Demand = field(default_factory=Demand)
    guarantee: Guarantee | None = None
    ignored_keys: Sequence[str] = ()
    stored: StoredCell | None = None

    @property
    def first_plan(self) -> Plan:
        return next(iter(self.plans.values()))

    def result(self, runs: Sequence[Run] = ()) -> CellResult:
        cluster = self.first_plan.cluster
        system = release_text(cluster.system, cluster.version or "")
        system += " (simulated)" if self.first_plan.simulated else ""
        by_seed = tuple(sorted(runs, key=lambda run: run.seed))
        return CellResult(
            self.combination.shown_values,
            system,
            by_seed,
            notes=self.remarks,
            replicas=max(cluster.nodes, default=None),
            guarantee=self.guarantee,
            stored=self.stored,
            name=self.combination.name,
            own_keys=self.combination.own_values.keys(),
            ignored_keys=self.ignored_keys,
        )


def run_comparison(
    path: Path | None, options: RunOptions, asked: ComparisonOptions, out: Path, *, as_json: bool, dry_run: bool
) -> tuple[ExitCode, str]:
    """Return the exit code of the worst run, and the text for stdout. Raises PlanError and SetupError."""
    drafts, about_left_out = cell_drafts(path, options, asked.vary, asked.seed_count)
    execution, runs_here = prepared_execution(asked, drafts, as_json=as_json, dry_run=dry_run)
    shipped = stored_results(find_plan(path)) if path and varied_by_plan(path) else None
    stored = stored_cells(path, drafts, shipped) if path and shipped else [None] * len(drafts)
    cells = _checked_cells(drafts, stored, asked.seed_count, runs_here=runs_here)
    plans_by_seed = ([(cell.combination, cell.plans[seed]) for cell in cells] for seed in cells[0].plans)
    has_equal_faults = all(map(have_equal_faults, plans_by_seed))
    if execution.is_admitted and any(needs_own_machine(cell.first_plan) for cell in cells):
        execution = replace(execution, jobs=1)
    elif execution.simulate and asked.jobs is None:
        execution = replace(execution, jobs=simulations_at_once(demands=[cell.demand for cell in cells]))
    description = cells[0].first_plan.text if varied_by_plan(path) else ""  # other plans describe a single run
    comparison = Comparison(
        plan=cells[0].first_plan.name,
        seeds=list(cells[0].plans),
        cells=[cell.result() for cell in cells],
        remarks=[*filter(None, [description]), *about_left_out],
        command=masked_command(lab_command(*sys.argv[1:])),
        fixed_settings=_fixed_settings(cells),
        has_equal_faults=has_equal_faults,
        stored_servers=shipped.servers if shipped else "",
        recommendation=shipped.recommendation if shipped else None,
    )
    if dry_run:
        labels = [cell.combination.label for cell in cells]
        lines = [*_announcement(comparison, cells), *(f"  {label}" for label in labels if label)]
        return ExitCode.VALID, render_json(comparison) if as_json else "\n".join(map(visible_line, lines))
    digest = short_digest("".join(plan_digest(plan) for cell in cells for plan in cell.plans.values()))
    page = out / f"{comparison.plan}{COMPARED}{digest}.html"
    comparison = _with_runs(comparison, cells, execution, page.with_suffix(".jsonl"))
    write_files(comparison, page)
    code = worst_verdict_code([run.outcome.verdict for run in comparison.runs] + ["unknown"] * comparison.missing_runs)
    if as_json:
        return code, render_json(comparison)
    if asked.as_csv:
        for line in footnotes(comparison).lines():  # a CSV has no place for what limits its figures
            click.echo(line, err=True)
        return code, render_csv(comparison)
    last_line = f"page: {page} (all figures and remarks)"
    return code, render_text(comparison, max(shutil.get_terminal_size().columns, COLUMNS), last_line)


def prepared_execution(
    asked: ComparisonOptions, drafts: Sequence[Draft], *, as_json: bool, dry_run: bool
) -> tuple[Execution, bool]:
    """Return how the runs of a comparison or a matrix are carried out, and whether that is on this machine. For real
    runs here, enter their namespace. Raises PlanError."""
    if as_json and asked.as_csv:
        raise PlanError("--json and --csv exclude each other; both files are written beside the page")
    is_simulated = all(draft.tables.get("simulated") for draft in drafts)
    execution = Execution(asked.jobs, asked.scheduler, asked.fresh, carry_out if is_simulated else None)
    execution.refuse_shared_cores()
    runs_here = not (dry_run or asked.scheduler)
    if runs_here and not is_simulated:
        enter_namespace()
    return execution, runs_here


def _checked_cells(
    drafts: Sequence[Draft], stored: Sequence[StoredCell | None], seed_count: int, *, runs_here: bool
) -> list[_CheckedCell]:
    """Check each cell with each seed, and keep one of those that are equal. Raises PlanError and SetupError."""
    first_seed = 1 if drafts[0].plan.seed is None else drafts[0].plan.seed
    seeds = range(first_seed, first_seed + seed_count)
    cells: dict[str, _CheckedCell] = {}
    for draft, stored_cell in zip(drafts, stored, strict=True):
        with errors_of(draft.combination):
            cell = replace(_checked_cell(draft, seeds, runs_here=runs_here), stored=stored_cell)
        equal = cells.setdefault(cell.fingerprint, cell)
        if equal.combination.values != cell.combination.values:
            note = f"{cell.combination.label} gives the same plan, which runs once."
            cells[cell.fingerprint] = replace(equal, remarks=(*equal.remarks, note))
    return list(cells.values())


def _checked_cell(draft: Draft, seeds: Sequence[int], *, runs_here: bool) -> _CheckedCell:
    combination, tables, source = draft.combination, draft.tables, draft.source
    plans = {seed: plan_to_show({**tables, "seed": seed}, source) for seed in seeds}  # each seed draws other faults
    for plan in plans.values():
        refuse_unreachable_gates(plan)
    first_plan = plans[seeds[0]]
    notices = render_foreign_programs(first_plan)
    try:
        checked = check_tables({**tables, "seed": seeds[0]}, source, may_start=runs_here)
    except (SetupError, NotSurveyedError) as error:
        if runs_here:
            raise
        notices += f"not checked in full on this machine: {error}".splitlines()
        return _CheckedCell(combination, plans, plan_digest(first_plan), draft.notes, notices)
    if runs_here:
        refuse_lacking(checked.plan)
    notices += checked.about_services
    return _CheckedCell(
        combination,
        plans,
        plan_digest(checked.plan) + (driver_of(checked.plan).programs_digest(checked.plan) if runs_here else ""),
        (*draft.notes, *checked.remarks),
        notices,
        _settings(checked),
        _demand(checked),
        _guarantee(checked),
        _ignored_keys(combination, checked),
    )


def _ignored_keys(combination: Combination, checked: CheckedPlan) -> list[str]:
    """Return the varied settings without an effect. A key may begin with a table, as ``broker.`` does."""
    ignored = set(checked.without_effect)
    return [key for key, value in combination.values.items() if value and {key, key.partition(".")[2]} & ignored]


def _guarantee(checked: CheckedPlan) -> Guarantee:
    groups = {frozenset((*group.nodes, *group.spares)) for group in checked.topology.groups}
    return Guarantee(driver_of(checked.plan).claims(checked.plan), tuple(groups))


def _demand(checked: CheckedPlan) -> Demand:
    """Return what a run needs at its end. It starts small, so no measurement shows that memory in time."""
    usual = plan_demand(checked)
    growth_bytes = run_size(checked.plan).memory_mb * MB - JUDGING_BYTES
    return replace(usual, memory_bytes=usual.memory_bytes + growth_bytes)


def _settings(checked: CheckedPlan) -> dict[str, str]:
    """Return the shape and the load of a cell, and the settings that a run's result lists, without secrets."""
    cluster, load = checked.plan.cluster, checked.plan.load
    values = {f"cluster.{key}": getattr(cluster, key) for key in ("mode", "groups", "replicas")}
    values |= {
        f"load.{key}": getattr(load, key) for key in ("workload", "client", "rate", "clients", "operation_timeout")
    }
    values |= {f"{one.role}.{one.name}".removeprefix("."): one.value for one in shown_settings(checked.settings)}
    return {key: str(value) for key, value in values.items() if value}


def _fixed_settings(cells: Sequence[_CheckedCell]) -> list[str]:
    """Return the settings on which all cells that have them agree."""
    values_of: dict[str, set[str]] = {key: {""} for key in cells[0].combination.values}  # masked values look equal
    for cell in cells:
        for key, value in cell.settings.items():
            values_of.setdefault(key, set()).add(value)
    return [f"{key}={value}" for key, (value, *others) in values_of.items() if value and not others]


def _announcement(comparison: Comparison, cells: Sequence[_CheckedCell]) -> Iterator[str]:
    yield from dict.fromkeys(notice for cell in cells for notice in cell.notices)
    yield from footnotes(comparison).lines(None)
    yield f"{title(comparison)}: {many(comparison.missing_runs, 'run')}"


def _with_runs(comparison: Comparison, cells: Sequence[_CheckedCell], execution: Execution, file: Path) -> Comparison:
    """Carry out the runs that `file` lacks, until Ctrl-C. Return the comparison with all that have ended."""
    show = progress_display()
    for line in _announcement(comparison, cells):
        show.line(line)
    checked_of = {
        Cell(
            scenario=f"cell-{number}",
            text=checked.combination.label or comparison.plan,
            configuration="",
            expected=None,
            seed=comparison.seeds[0],
            rate=checked.first_plan.load.rate,
            more_runs=0,  # a further seed would make the cells unequal
            fingerprint=checked.fingerprint,
            demand=checked.demand,
        ): checked
        for number, checked in enumerate(cells, 1)
    }

    def plan_of_cell(cell: Cell, seed: int, rate: int) -> Plan:
        return checked_of[cell].plans[seed]

    def describe(cell: Cell, outcome: Outcome) -> str:
        place = f"{len(runs.ended)} of {comparison.missing_runs}"
        return f"{place}: {cell.text}, seed {runs.ended[-1].seed}: {render_outcome(outcome)}"

    fingerprints = [cell.fingerprint for cell in cells]
    with sigterm_as_interrupt(), TableRuns(file, fingerprints, file.parent, execution, show) as runs:
        runs.carry_out(list(checked_of), plan_of_cell, repeat=len(comparison.seeds), describe=describe, in_turns=True)
        runs.finish_if_all_ran()
    results = [
        checked.result([Run(run.seed, run.shown_outcome, runs.is_earlier(run)) for run in runs.of(cell)])
        for cell, checked in checked_of.items()
    ]
    return replace(comparison, cells=results, origins=[run.origin for run in runs.ended if run.origin])
