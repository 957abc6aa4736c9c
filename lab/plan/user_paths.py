"""Finds and rewrites the paths by which a plan names a user's own builds and Python or compose files."""

import os
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from lab.plan.mistakes import ParsedToml, value_at
from lab.plan.plan import Plan, names_folder
from lab.plan.system_names import is_compose_file

_KEYS: Final = (("cluster", "version"), ("load", "client_version"))
_OF_ROLL: Final = re.compile(r"(?<=,version=)[^,]+")


def with_builds_relative_to(tables: Mapping[str, Any], folder: Path) -> dict[str, Any]:
    """Return the tables for a plan in this folder, from ones whose builds are absolute or in the current folder."""
    return _rewritten(tables, lambda text: _relative(text, folder) if names_folder(text) else text)


def with_own_files_at(tables: Mapping[str, Any], plan: Plan, moved: Callable[[str], str]) -> dict[str, Any]:
    """Return a plan's tables with the paths that `moved` gives for the files of its system, workload and checks."""
    changed = dict(tables)
    if plan.cluster.names_file:
        changed["cluster"] = {**tables["cluster"], "system": moved(plan.cluster.system)}
    if plan.load.has_workload_file:
        changed["load"] = {**tables["load"], "workload": moved(plan.load.workload)}
    changed["files"] = [path for path in map(moved, plan.files) if os.sep in path] or None  # others are found by name
    return changed


def with_located_builds(source: ParsedToml) -> ParsedToml:
    """Return a plan's source with its builds relative to the current folder. A relative path is looked up from the
    plan's folder first."""

    def located(text: str) -> str:
        beside = Path(source.name).parent / text
        is_beside = os.sep in text and beside != Path(text) and os.path.exists(beside)
        return _relative(beside, Path()) if is_beside else text

    return replace(source, tables=_rewritten(source.tables, located))


def _relative(path: str | Path, folder: Path) -> str:
    """The result has a slash, which tells a path from the name of a release."""
    text = os.path.relpath(os.path.realpath(path), os.path.realpath(folder))
    return text if os.sep in text else os.path.join(os.curdir, text)


def _rewritten(tables: Mapping[str, Any], rewrite: Callable[[str], str]) -> dict[str, Any]:
    """Return the tables with `rewrite` applied to each version, also in rolls. A compose file has images instead."""

    def in_rolls(value: Any) -> Any:
        if isinstance(value, Mapping):
            return {
                key: rewrite(inner) if key == "version" and isinstance(inner, str) else in_rolls(inner)
                for key, inner in value.items()
            }
        if isinstance(value, list | tuple):
            return type(value)(map(in_rolls, value))
        is_roll = isinstance(value, str) and value.startswith("roll")
        return _OF_ROLL.sub(lambda found: rewrite(found[0]), value) if is_roll else value

    changed = dict(tables)
    if is_compose_file(str(value_at(tables, ("cluster", "system")))):
        return changed
    for table, key in _KEYS:
        if isinstance(version := value_at(tables, (table, key)), str) and version:
            changed[table] = {**tables[table], key: rewrite(version)}
    return changed | {name: in_rolls(tables[name]) for name in ("fault", "nemesis") if name in tables}
