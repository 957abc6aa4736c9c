"""Writes a plan that can be attached to a bug report: without its defaults, and without absolute paths."""

import filecmp
import os
from collections.abc import Collection
from pathlib import Path
from typing import Any

from checkers.safe_files import replace_file
from checkers.text.passwords import has_secret
from lab.plan.other_system import is_for_same_system
from lab.plan.plan import Plan
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.planfile import short_tables, short_text
from lab.plan.system_names import is_system_file
from lab.plan.user_paths import with_builds_relative_to, with_own_files_at
from lab.stages.checking.checked_plan import with_fitted_load, with_needs


def own_files(plan: Plan) -> list[Path]:
    """Return the user's Python files that a plan needs: those of its system, its workload, its faults and checks."""
    system = [plan.cluster.system] if is_system_file(plan.cluster.system) else []
    workload = [plan.load.workload] if plan.load.has_workload_file else []
    return [*dict.fromkeys(map(Path, (*system, *workload, *plan.files)))]


def store_portable(path: Path, plan: Plan, *, heading: str = "", is_named: bool = False) -> None:
    """Write the plan, and copy its `own_files` into the same folder. No other file there is replaced: the plan then
    names its original. `is_named` is as for `replace_file`. Raises WriteError."""
    is_elsewhere = path.exists() and (path.is_symlink() or not path.is_file())  # such as /dev/stdout
    files = [] if is_elsewhere else own_files(plan)
    beside = [file for file in files if _is_copied(file, path.parent / file.name, makes_folder=not is_named)]
    text = heading + portable_text(plan, path.parent, beside)
    replace_file(path, text.encode(), is_named=is_named, is_private=has_secret(text), makes_folder=not is_named)


def _is_copied(original: Path, copy: Path, *, makes_folder: bool) -> bool:
    """Copy a file unless that name is taken, and return whether the copy has its content."""
    try:
        if not os.path.lexists(copy):
            replace_file(copy, original.read_bytes(), makes_folder=makes_folder)
        return filecmp.cmp(original, copy, shallow=False)
    except OSError:
        return False


def portable_text(plan: Plan, folder: Path, beside: Collection[Path]) -> str:
    """Return the text of the plan for a file in this folder, which has copies of the files `beside`. Other paths are
    relative to the folder: a compose file, for example, needs its own folder and may hold passwords."""

    def relative(path: str) -> str:
        return Path(path).name if Path(path) in beside else os.path.relpath(path, folder)

    tables = with_own_files_at(with_builds_relative_to(_fewest_keys(plan), folder), plan, relative)
    return short_text(tables | {"caveats": None})


def _fewest_keys(plan: Plan) -> dict[str, Any]:
    """Return the tables of a plan without each key for which a run would choose the same value."""
    tables = short_tables(plan)
    as_run = _as_run(plan)
    for name in ("cluster", "load", "drain"):
        for key in [*tables.get(name, ())]:
            fewer = tables | {name: {other: value for other, value in tables[name].items() if other != key}}
            read, mistakes = plan_from_tables(fewer)
            if not mistakes and is_for_same_system(read, plan) and _as_run(read) == as_run:
                tables = fewer
    return tables


def _as_run(plan: Plan) -> Plan:
    return with_fitted_load(with_needs(plan))[0]
