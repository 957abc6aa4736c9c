"""`lab run --vary` and `--seeds`: validates each configuration, carries out the missing runs, and renders the table."""

import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

import click

from checkers.results.result_warnings import ResultWarning, WarningKind
from checkers.text.escaping import visible_line
from checkers.text.formatting import listed, many
from checkers.text.passwords import masked_command
from lab.batch.admission import Demand, simulations_at_once
from lab.batch.attempts import plan_digest, short_digest
from lab.batch.comparison.combinations import Combination
from lab.batch.comparison.equal_faults import have_equal_faults
from lab.batch.comparison.fitting import Draft
from lab.batch.comparison.guarantee import Guarantee
from lab.batch.comparison.stored_results import StoredCell, stored_results
from lab.batch.plan_demand import plan_demand
from lab.batch.suite import Execution, TableRuns
from lab.batch.suite_cells import Cell, render_outcome
from lab.batch.table.data import publish, render_csv, render_json
from lab.batch.table.documents import render_screen
from lab.batch.table.result import BatchResult, CellResult
from lab.cli.batches.comparison_cells import cell_drafts, errors_of, is_changed, settings_in_force, stored_cells
from lab.cli.console import enter_namespace
from lab.cli.options.compared_by_plan import varied_by_plan
from lab.cli.options.comparison_options import ComparisonOptions
from lab.cli.run_and_judge import carry_out
from lab.errors import ExitCode, NotSurveyedError, PlanError, SetupError
from lab.hosts.privileges.sudo_user import lab_command
from lab.interrupts import sigterm_as_interrupt
from lab.plan.plan import Plan
from lab.plan.settings.resolved import Resolved
from lab.plan.shipped_plans import find_plan
from lab.plan.system_names import release_text
from lab.show import progress_display
from lab.stages.checking.checked_plan import CheckedPlan, check_tables, plan_to_show
from lab.stages.checking.machine import refuse_lacking
from lab.stages.checking.options import RunOptions
from lab.stages.checking.reachable_gates import refuse_unreachable_gates
from lab.stages.foreign_programs import needs_own_machine, render_foreign_programs
from lab.stages.results.outcome import Outcome
from lab.stages.results.stored_comparisons import COMPARED
from lab.stages.run_size import JUDGING_BYTES, MB, run_size
from lab.systems.registry import driver_of

_UNEQUAL_FAULTS: Final = (
    "The cells meet different faults, since adaptive faults stay within what each cell promises to survive. "
    "To rank the cells, write the same faults for all as [[fault]]."
)


@dataclass(frozen=True, slots=True)
class _CheckedCell:
    """A combination with its plan for each seed. `fingerprint` also covers the servers and the files of the plan."""

    combination: Combination
    plans: dict[int, Plan]
    fingerprint: str
    remarks: Sequence[str]
    notices: Sequence[str]  # about the programs that the plan runs
    settings: Resolved | None = None
    demand: Demand = field(default_factory=Demand)
    guarantee: Guarantee | None = None
    ignored_keys: Sequence[str] = ()
    stored: StoredCell | None = None

    @property
    def first_plan(self) -> Plan:
        return next(iter(self.plans.values()))

    def described(self, settings: dict[str, str]) -> CellResult:
        """Return what is known of it before its runs."""
        cluster = self.first_plan.cluster
        return CellResult(
            column=self.combination.short_label,
            missing_runs=len(self.plans),
            cluster=subject_of(self.first_plan),
            values=self.combination.shown_values,
            settings=settings,
            name=self.combination.name,
            notes=[ResultWarning(WarningKind.CAVEAT, text) for text in self.remarks],
            guarantee=self.guarantee,
            replicas=max(cluster.nodes, default=None),
            stored=self.stored,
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
    plan, seeds = cells[0].first_plan, list(cells[0].plans)
    systems = " and ".join(dict.fromkeys(system_of(cell.first_plan) for cell in cells))
    settings = settings_in_force([(cell.first_plan, cell.settings) for cell in cells])
    limits = [] if has_equal_faults else [_UNEQUAL_FAULTS]
    if ignored := dict.fromkeys(key for cell in cells for key in cell.ignored_keys):
        limits.append(f"These servers ignore {listed(ignored)}, so the table does not show the effect.")
    result = BatchResult(
        f"{plan.name} on {systems}, {f'seeds {seeds[0]} to {seeds[-1]}' if seeds[1:] else f'seed {seeds[0]}'}",
        [*map(_CheckedCell.described, cells, settings, strict=True)],
        command=masked_command(lab_command(*sys.argv[1:])),
        title_names_system=True,
        limits=limits,
        notes=[*[plan.text] * bool(plan.text and varied_by_plan(path)), *about_left_out],  # others describe one run
        has_equal_faults=has_equal_faults,
        stored_servers=shipped.servers if shipped else "",
        recommendation=shipped.recommendation if shipped else None,
        is_plan_changed=bool(path and shipped and is_changed(path, drafts, options, shipped.recommendation.cell)),
    )
    keys = {"plan": plan.name, "seeds": seeds}
    if dry_run:
        labels = [cell.combination.label for cell in cells]
        lines = [*_announcement(result, cells), *(f"  {label}" for label in labels if label)]
        return ExitCode.VALID, render_json(result, **keys) if as_json else "\n".join(map(visible_line, lines))
    digest = short_digest("".join(plan_digest(plan) for cell in cells for plan in cell.plans.values()))
    page = out / f"{plan.name}{COMPARED}{digest}.html"
    result = _with_runs(result, cells, execution, page.with_suffix(".jsonl"))
    return result.exit_code, published_text(result, page, keys, as_json=as_json, as_csv=asked.as_csv)


def published_text(result: BatchResult, page: Path, keys: dict[str, Any], *, as_json: bool, as_csv: bool) -> str:
    """Write the files of a comparison or a matrix, and return its text for stdout. `keys` join those of its JSON."""
    publish(result, page, **keys)
    if not as_csv:
        return render_json(result, **keys) if as_json else render_screen(result, page)
    for line in (*map(visible_line, result.limits), *result.footnotes.lines()):  # a CSV has no place for them
        click.echo(line, err=True)
    return render_csv(result)


def system_of(plan: Plan) -> str:
    """Return the servers of a plan with their release, and whether they are simulated."""
    return release_text(plan.cluster.system, plan.cluster.version or "") + " (simulated)" * plan.simulated


def subject_of(plan: Plan) -> str:
    """Return the servers of a plan with their mode and their planted flaws."""
    mode = [f"mode {plan.cluster.mode}"] if plan.cluster.mode and driver_of(plan).modes() else []
    return ", ".join([system_of(plan), *mode, *(f"flaw {flaw}" for flaw in plan.flaws)])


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
        checked.settings,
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


def _announcement(result: BatchResult, cells: Sequence[_CheckedCell]) -> Iterator[str]:
    yield from dict.fromkeys(notice for cell in cells for notice in cell.notices)
    yield from (*result.notes, *result.limits, *result.footnotes.lines(None))
    yield f"{result.title}: {many(result.missing_runs, 'run')}"


def _with_runs(result: BatchResult, cells: Sequence[_CheckedCell], execution: Execution, file: Path) -> BatchResult:
    """Carry out the runs that `file` lacks, until Ctrl-C. Return the result with all that have ended."""
    seeds = list(cells[0].plans)
    show = progress_display()
    for line in _announcement(result, cells):
        show.line(line)
    checked_of = {
        Cell(
            scenario=f"cell-{number}",
            text=checked.combination.label or checked.first_plan.name,
            configuration="",
            expected=None,
            seed=seeds[0],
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
        place = f"{len(runs.ended)} of {result.missing_runs}"
        return f"{place}: {cell.text}, seed {runs.ended[-1].seed}: {render_outcome(outcome)}"

    fingerprints = [cell.fingerprint for cell in cells]
    with sigterm_as_interrupt(), TableRuns(file, fingerprints, file.parent, execution, show) as runs:
        runs.carry_out(list(checked_of), plan_of_cell, repeat=len(seeds), describe=describe, in_turns=True)
        runs.finish_if_all_ran()
    ended = (runs.result(cell).runs for cell in checked_of)
    pairs = zip(result.cells, ended, strict=True)
    return replace(result, cells=[replace(cell, runs=own, missing_runs=len(seeds) - len(own)) for cell, own in pairs])
