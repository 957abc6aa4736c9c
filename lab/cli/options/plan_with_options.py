"""Reads the test plan that a command names, and applies the options of the command line to it."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from lab.errors import PlanError
from lab.plan.mistakes import OPTIONS, ParsedToml, value_at
from lab.plan.shipped_plans import find_plan
from lab.plan.toml_reader import read_source
from lab.recording.rundir import RunDir
lazy from lab.cli.options.files_as_plan import refuse_users_files
lazy from lab.cli.plan_on_files import tables_with_files, with_weakest_group
lazy from lab.plan.other_system import for_system, with_default_release
lazy from lab.plan.plan import Plan
lazy from lab.plan.planfile import stands_for_default_plan
lazy from lab.plan.user_paths import with_located_builds
lazy from lab.stages.checking.checked_plan import plan_of_tables
lazy from lab.stages.checking.options import RunOptions, apply_options, default_tables, option_origins
lazy from lab.stages.checking.upgrade import with_upgrade
lazy from lab.stages.results.unplanned import refuse_unplanned
lazy from lab.systems.interface.plan_settings import added_by_lab

CHOICE_WITHOUT_FILES: Final = "--cluster and --topic choose among your files, as in: lab run demo conf/ --topic orders"


def tables_of(path: Path | None, options: RunOptions, *, is_trusted: bool = True) -> tuple[dict[str, Any], ParsedToml]:
    """Read the tables of a plan and lay the options over them. `path` is a file or the name of a shipped plan.

    Without a path the plan is empty; a compose file in its place is the system of the default plan. The returned source
    locates mistakes in the plan. Only if the plan `is_trusted` is the folder that it names read, and does a path as its
    version count as --version, since that program is executed. Raises PlanError.
    """
    if path is not None and stands_for_default_plan(path):
        if options.system or options.files:
            surplus = "--system" if options.system else options.files
            raise PlanError(f"{path} is a compose file, and so the system; leave out {surplus}")
        return tables_to_run(None, replace(options, system=str(path)))
    if path is not None and is_trusted:
        refuse_users_files(path)
    source = ParsedToml(OPTIONS) if path is None else read_source(find_plan(path))
    if path is not None and is_trusted and (options.files or value_at(source.tables, ("cluster", "files")) is not None):
        return _with_options(*tables_with_files(path, options))
    if options.cluster_of_files or options.topic_of_files:
        raise PlanError(CHOICE_WITHOUT_FILES)
    source = for_system(source, options.system)
    if path is not None and is_trusted:
        source = with_weakest_group(with_located_builds(source), options)
    if is_trusted and options.version is None:
        options = replace(options, version=_path_of_build(source.tables))
    return _with_options(source.tables, source, options)


def _path_of_build(tables: Mapping[str, Any]) -> str | None:
    """Return a plan's version if it is a path, and otherwise None."""
    cluster = tables.get("cluster")
    version = cluster.get("version") if isinstance(cluster, Mapping) else None
    return version if isinstance(version, str) and "/" in version else None


def _with_options(
    tables: Mapping[str, Any], source: ParsedToml, options: RunOptions
) -> tuple[dict[str, Any], ParsedToml]:
    """Lay the options over the tables of a source, or over default ones. The returned source has the origins of the
    settings that this adds. Raises PlanError."""
    merged = apply_options(tables, options)
    source = replace(source, origins={**source.origins, **option_origins(merged, options)})
    if options.upgrade_to is None:
        return merged, source
    upgraded = with_upgrade(merged, source, options.upgrade_to, apply_options(source.tables, options))
    return upgraded, replace(source, origins={**source.origins, **added_by_lab(merged, upgraded)})


def tables_to_run(path: Path | None, options: RunOptions) -> tuple[dict[str, Any], ParsedToml]:
    """The same for `lab run` and `lab try`, which use the default plan without a path. Raises PlanError."""
    if path is not None:
        return tables_of(path, options)
    if options.cluster_of_files or options.topic_of_files:
        raise PlanError(CHOICE_WITHOUT_FILES)
    tables = with_default_release(default_tables(options), options.system)
    return _with_options(tables, ParsedToml(OPTIONS), options)


def plan_of(path: Path | None, options: RunOptions) -> Plan:
    """Return the plan of a file or name, or an empty one, with the options laid over it. Raises PlanError."""
    return plan_of_tables(*tables_of(path, options))


def tables_to_replay(path: Path) -> tuple[Mapping[str, Any], ParsedToml]:
    """Read the tables of the plan that is stored in a run's folder, or of a plan's file. Raises PlanError."""
    if path.is_dir():
        refuse_unplanned(RunDir(path))
        source = read_source(RunDir(path).plan, folder=path)
    else:
        source = with_located_builds(read_source(find_plan(path)))
    return source.tables, source
