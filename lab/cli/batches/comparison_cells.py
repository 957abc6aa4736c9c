"""Builds the test plan of each configuration that `lab run --vary` compares, from the plan file and the options."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from typing import Any, Final

import msgspec

from lab.batch.comparison.combinations import (
    Combination,
    FurtherCell,
    combinations,
    further_combinations,
    is_overruled,
    refuse_too_many,
    unchosen,
)
from lab.batch.comparison.fitting import Draft, fitted
from lab.batch.comparison.stored_results import StoredCell, StoredResults
from lab.cli.options.compared_by_plan import varied_by_plan
from lab.cli.options.plan_with_options import tables_to_run
from lab.errors import LabError, PlanError, SetupError
from lab.plan.mistakes import Mistake, refusal
from lab.plan.plan import Plan
from lab.plan.plan_from_tables import CUTS, FURTHER_CELL, VARY
from lab.plan.settings.assignments import slots_in
from lab.plan.settings.resolved import Resolved
from lab.plan.settings.sentences import shown_settings, shown_text
from lab.plan.shipped_plans import find_plan
from lab.plan.toml_reader import read_source
from lab.stages.checking.options import RunOptions, option_origins
from lab.systems.registry import driver_of

_LOAD_KEYS: Final = ("workload", "client", "rate", "clients", "operation_timeout")


def _further_cells(path: Path) -> list[FurtherCell]:
    """Return the cells that a plan adds to those of its key `vary`. Raises PlanError."""
    source = read_source(find_plan(path))
    try:
        cells = msgspec.convert(source.tables.get(FURTHER_CELL, []), list[FurtherCell])
    except msgspec.ValidationError:
        words = f'each [[{FURTHER_CELL}]] takes a name and a list such as set = ["groups=2"]'
        raise refusal([Mistake(words, (FURTHER_CELL,))], source) from None
    if len({cell.name for cell in cells}) < len(cells):
        raise refusal([Mistake(f"each [[{FURTHER_CELL}]] needs a name of its own", (FURTHER_CELL,))], source)
    return cells


def cell_drafts(
    path: Path | None, options: RunOptions, vary: Sequence[str], seed_count: int = 1
) -> tuple[list[Draft], list[str]]:
    """Return the cells, and sentences about what is left out. A single run is one cell. Raises PlanError."""
    of_plan = varied_by_plan(path)
    texts = [*unchosen(of_plan, vary, options), *vary]
    is_setting = cache(partial(_is_setting, path, options))
    combined = combinations(texts, options, seed_count, is_setting)
    further: list[Combination] = []
    for cell in _further_cells(path) if path and of_plan else ():
        if not is_overruled(cell, vary, options):
            further += further_combinations(cell, combined, options, is_setting)
            refuse_too_many(seed_count * (len(combined) + len(further)))
    drafts = [_draft(path, combination) for combination in (*combined, *further)]
    if not (vary or of_plan):
        return drafts, []
    if path is None and not (combined[0].varies("time_limit") or drafts[0].plan.fault):
        longest = max(draft.plan.time_limit for draft in drafts)  # each system has its default, which times the faults
        drafts = [
            replace(draft, tables=draft.tables | {"time_limit": str(longest)})
            if draft.plan.time_limit < longest
            else draft
            for draft in drafts
        ]
    cells, about_left_out = fitted(drafts)
    return cells, [*about_left_out, *_replaced_settings(path, options, drafts[0])]


def stored_cells(path: Path, drafts: Sequence[Draft], results: StoredResults) -> list[StoredCell | None]:
    """Return the stored result of each cell that has the tables of a cell of the unchanged plan, and else None."""
    unchanged, _ = cell_drafts(path, RunOptions(), ())
    labelled = [(_deciding_tables(draft), draft.combination.label) for draft in unchanged]
    labels = (next((label for tables, label in labelled if tables == _deciding_tables(one)), "") for one in drafts)
    return [results.cells.get(label) for label in labels]


def is_changed(path: Path, drafts: Sequence[Draft], options: RunOptions, name: str) -> bool:
    """Return whether options have changed more of the plan's further cell with this name than its programs."""
    programs = {key: getattr(options, key) for key in ("system", "version", "client", "client_version", "simulated")}
    unchanged, _ = cell_drafts(path, RunOptions(**programs), ())
    tables = [_deciding_tables(draft) for draft in unchanged if draft.combination.name == name]
    return any(_deciding_tables(draft) not in tables for draft in drafts if draft.combination.name == name)


def _deciding_tables(draft: Draft) -> dict[str, Any]:
    return {key: value for key, value in draft.tables.items() if key not in ("seed", "simulated")}


def _replaced_settings(path: Path | None, options: RunOptions, draft: Draft) -> Iterator[str]:
    """Yield a sentence for each --set that a varied setting replaces, as `brokerRole` does `master.brokerRole`."""
    if not options.settings:
        return
    unvaried, _ = tables_to_run(path, replace(draft.combination.options, settings=options.settings))
    replaced = set(slots_in(unvaried)) - set(slots_in(draft.tables))
    varied = draft.combination.options.settings[len(options.settings) :]
    replaced.update(option_origins(draft.tables, RunOptions(settings=varied)))
    for setting in options.settings:
        if not replaced.isdisjoint(option_origins(unvaried, RunOptions(settings=(setting,)))):
            yield f"Left out: --set {setting.partition('=')[0].strip()}, since the varied values replace it."


def settings_in_force(cells: Sequence[tuple[Plan, Resolved | None]]) -> list[dict[str, str]]:
    """Return for each cell its shape, its load, and its values of all settings that any cell lists, without secrets. A
    cell lacks the settings that have no effect in its system or mode."""
    listed = [shown_settings(settings) if settings else () for _, settings in cells]
    keys = dict.fromkeys((one.role, one.name) for shown in listed for one in shown)
    tables = []
    for plan, settings in cells:
        values = {f"cluster.{key}": getattr(plan.cluster, key) for key in ("mode", "groups", "replicas")}
        values |= {f"load.{key}": getattr(plan.load, key) for key in _LOAD_KEYS}
        for role, name in keys:
            has_role = settings and (not role or settings.context.roles.get(role))
            if settings and has_role and name in settings.declared and settings.applies(name):
                value = settings.in_force(name, role)
                text = shown_text(settings, value.key, value.text) if value else ""
                values[f"{role}.{name}".removeprefix(".")] = text or "not set"
        tables.append({key: str(value) for key, value in values.items() if value})
    return tables


@contextmanager
def errors_of(combination: Combination) -> Iterator[None]:
    """Let a PlanError or SetupError of the block name the combination."""
    try:
        yield
    except (PlanError, SetupError) as error:
        if combination.label:
            error.args = (f"with {combination.label}:\n{error}",)
        raise


def _draft(path: Path | None, combination: Combination) -> Draft:
    with errors_of(combination):
        tables, source = tables_to_run(path, combination.options)
    of_comparison = (CUTS, VARY, FURTHER_CELL) if VARY in tables else (CUTS,)
    return Draft(combination, {key: value for key, value in tables.items() if key not in of_comparison}, source)


def _is_setting(path: Path | None, options: RunOptions, key: str) -> bool:
    """Return whether the plan's system has a setting with this key."""
    try:
        plan = _draft(path, Combination({}, options)).plan
        values = driver_of(plan).resolved_settings(plan)
    except LabError:  # the checks of the cells report it
        return False
    return key in values.declared or values.value(key) is not None
