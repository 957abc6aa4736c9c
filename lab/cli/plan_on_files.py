"""Gives a plan the cluster of a user's configuration files: `lab run PLAN FOLDER`, or the plan's key cluster.files.

The files decide the nodes and their settings. The plan keeps its faults, its load and its checks.
"""

import re
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final

from checkers.text.escaping import printable
from lab.advice.assessment.weakest_topic import with_weakest_topic
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.discovery.listing import is_stream
from lab.advice.discovery.reading import read_configuration
from lab.advice.discovery.unread import shell_argument
from lab.advice.events.catalogue import EVENTS
from lab.advice.findings.forecast import Failure
from lab.cli.plan_of_files import RUN, add_defaults, elects_leaders, runnable_configuration
from lab.errors import PlanError
from lab.plan.key_overrides import is_declared_key
from lab.plan.mistakes import SYSTEM, Mistake, ParsedToml, refusal, value_at
from lab.plan.other_system import ALIKE
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.plan_keys import property_table
from lab.plan.planfile import ROCKETMQ_KEYS, stands_for_default_plan
from lab.plan.promotions import without_promotions
from lab.plan.settings.assignments import (
    NODES,
    ROLE_TABLES,
    SETTING_TABLES,
    Assignment,
    Layer,
    Origin,
    assignments_in,
    key_of,
)
from lab.plan.settings.declared import Declarations
from lab.plan.shipped_plans import find_plan
from lab.plan.spellings import as_meant
from lab.plan.system_names import OWN_NODES
from lab.plan.toml_reader import read_source
from lab.stages.checking.differing_nodes import refuse_incomparable_groups, usual_aim, weakest_group
from lab.stages.checking.options import RunOptions, apply_options, parse_properties
from lab.systems.interface.plan_settings import origins_in
from lab.systems.registry import driver_named

FILES: Final = ("cluster", "files")
_CHOICES: Final = {"system": str, "version": str, "mode": str, "replicas": int}
"""The keys of [cluster] that say how to read the plan's folder, as the options of the same names do."""
_DECIDED_BY_FILES: Final = (*_CHOICES, "files", "groups", "sizes", "namesrvs", "roles", "ephemeral", "node_values")
_ONLY_GROUP: Final = re.compile(r"\bbroker-a\b")
_FURTHER_GROUP: Final = re.compile(r"\bbroker-[b-z]\b")
_NAMING_NODES: Final = ("fault", "nemesis", "sites")


def options_for_files(path: Path, options: RunOptions) -> RunOptions:
    """Return the options with which the user's files are read for a plan; their `files` is None if there are none.

    A plan that names its folder is written for it, so its own values overrule the files. Raises PlanError.
    """
    if stands_for_default_plan(path):
        return options
    source = read_source(find_plan(path))
    settings = tuple(text for text in options.settings if not is_declared_key(text.partition("=")[0].strip()))
    options = replace(options, settings=settings, simulated=options.simulated or source.tables.get("simulated") is True)
    if (folder := value_at(source.tables, FILES)) is None:
        return options
    cluster = source.tables["cluster"]
    for key, kind in {"files": str, **_CHOICES}.items():
        if key in cluster and not (type(cluster[key]) is kind and cluster[key]):
            expected = "a number above 0" if kind is int else "a text that is not empty"
            raise refusal([Mistake(f"cluster.{key}: {expected} is expected here", ("cluster", key))], source)
    files = options.files or Path(source.name).parent / folder
    if options.files is None and not files.exists():
        raise refusal(
            [Mistake(f"cluster.files: {files} does not exist; the path is relative to the plan", FILES)], source
        )
    chosen = {key: getattr(options, key) or cluster.get(key) for key in _CHOICES}
    of_plan = (f"{_option_key(one)}={one.text}" for one in assignments_in(source.tables))
    return replace(options, files=files, settings=(*of_plan, *settings), **chosen)


def _option_key(one: Assignment) -> str:
    """Return the key with which --set gives a setting to the same nodes as its table in a plan."""
    assert one.slot is not None
    table, key = one.slot
    return f"{table}.{key}" if table in ROLE_TABLES and property_table(key) != table else key_of(one.slot)


def tables_with_files(path: Path, options: RunOptions) -> tuple[dict[str, Any], ParsedToml, RunOptions]:
    """Return the tables of a plan with the cluster of the user's files, their source, and the options that are still to
    be laid over them. Raises PlanError."""
    source = read_source(find_plan(path))
    configuration = configuration_with_files(path, options)
    of_plan = tuple(text for text in options.settings if is_declared_key(text.partition("=")[0].strip()))
    others = replace(options, system=None, version=None, mode=None, replicas=None, settings=of_plan)
    tables = _aimed(as_meant(configuration.tables), others, source)
    source = replace(
        source,
        tables=tables,
        lines={place: line for place, line in source.lines.items() if place[0] not in SETTING_TABLES},
        advice=printable(f"The plan runs on the cluster of {configuration.named.source}."),
        origins=configuration.value_origins,
        system_word="",
        caveats=tuple(configuration.conditions),
    )
    return tables, source, others


def configuration_with_files(path: Path, options: RunOptions) -> Configuration:
    """Return the cluster of the user's files, with all else that a plan says, such as its faults. Raises PlanError."""
    source = read_source(find_plan(path))
    names_folder = value_at(source.tables, FILES) is not None
    read = _read_files(path, options_for_files(path, options))
    system = read.tables["cluster"]["system"]
    systems = {system, str(value_at(source.tables, SYSTEM) or OWN_NODES)}
    is_same_product = names_folder or len(systems) == 1 or systems <= ALIKE
    if names_folder:
        read = _with_origins_in_plan(read, source, options)
    else:
        read = _with_harmless_settings(read, source, is_same_product=is_same_product)

    dropped = (*_DECIDED_BY_FILES, *(() if is_same_product else ROCKETMQ_KEYS))
    of_plan = {name: table for name, table in source.tables.items() if name not in SETTING_TABLES}
    of_plan["cluster"] = {key: value for key, value in _table(source, "cluster").items() if key not in dropped}
    shared = {
        name: add_defaults(read.tables.get(name, {}), table)
        for name, table in (
            ("cluster", of_plan["cluster"]),
            *((name, _table(source, name)) for name in ("load", "drain")),
        )
    }
    runnable = runnable_configuration(replace(read, tables={**read.tables, **shared}))
    tables = of_plan | {name: table for name, table in runnable.tables.items() if name not in ("fault", *RUN)}
    if not names_folder:  # its description and its expected verdict are about its own cluster
        tables.pop("text", None)
        tables["judge"] = {key: value for key, value in _table(source, "judge").items() if key != "expect"}
    if elects_leaders(runnable):
        tables = without_promotions(tables)
    return replace(runnable, tables=tables)


def _read_files(path: Path, options: RunOptions) -> Configuration:
    """Unless the options name a topic, the cluster has the one that cuts harm most."""
    if options.files is not None and not (is_stream(options.files) or options.files.exists()):
        raise PlanError(printable(f"{options.files} does not exist; after the plan, name your configuration files"))
    read_files = partial(
        read_configuration,
        options.files,
        system=options.system,
        version=options.version,
        settings=options.settings,
        topic=options.topic_of_files,
        cluster=options.cluster_of_files,
        replicas=options.replicas,
        mode=options.mode,
        simulated=options.simulated,
        for_run=True,
        program=f"lab run {shell_argument(path)}",
    )
    if options.topic_of_files:
        return read_files()
    cuts = [event.name for event in EVENTS if Failure.LEADER_ALONE in event.failures]
    return with_weakest_topic(read_files(), read_files, cuts)


def _table(source: ParsedToml, name: str) -> Mapping[str, Any]:
    """Return a table of a plan. Raises PlanError if its key has another value."""
    if not isinstance(table := source.tables.get(name, {}), Mapping):
        raise refusal([Mistake(f"{name}: a table of keys is expected here", (name,))], source)
    return table


def _with_origins_in_plan(read: Configuration, source: ParsedToml, options: RunOptions) -> Configuration:
    """Return a cluster in which the plan's settings, which were read like options, have their lines in the plan."""
    of_options = parse_properties(options.settings)
    lines = {key_of(slot): origin for slot, origin in origins_in(source, source.tables).items()}
    origins = {
        slot: lines.get(key_of(slot), origin)
        if origin.layer is Layer.OPTION and key_of(slot) not in of_options
        else origin
        for slot, origin in read.value_origins.items()
    }
    return replace(read, value_origins=origins)


def _with_harmless_settings(read: Configuration, source: ParsedToml, *, is_same_product: bool) -> Configuration:
    """Return the user's cluster with those settings of a plan that only prepare its experiment, such as small files.
    One that decides a loss, or that the files have, stays as the user has it. A sentence names both kinds."""
    system = read.tables["cluster"]["system"]
    declared = [driver_named(one).declared_settings() for one in (ALIKE if system in ALIKE else [system])]
    present = {declared[0].name_of(one.key) for one in assignments_in(read.tables)}
    tables = as_meant(read.tables)
    origins = dict(read.value_origins)
    kept: list[str] = []
    dropped: list[str] = []
    for one in assignments_in(source.tables):
        assert one.slot is not None
        is_harmless = not (one.node or declared[0].name_of(one.key) in present or _decides(one.key, declared))
        (kept if is_same_product and is_harmless else dropped).append(one.key)
        if is_same_product and is_harmless:
            tables.setdefault(one.slot[0], {})[one.slot[1]] = one.text
            origins[one.slot] = Origin(Layer.PLAN, Path(source.name).name, source.lines.get(one.slot, 0))
    sentences = [f"The plan sets {', '.join(kept)}, which your files do not."] if kept else []
    left_out = [f"The plan's own {', '.join(dropped)}: your files decide."] if dropped else []
    return replace(
        read,
        tables=tables,
        value_origins=origins,
        conditions=[*read.conditions, *map(printable, sentences)],
        left_out=[*read.left_out, *map(printable, left_out)],
    )


def _decides(key: str, declared: list[Declarations]) -> bool:
    return any(settings[key].deciding for settings in declared)


def with_weakest_group(source: ParsedToml, options: RunOptions) -> ParsedToml:
    """Return a plan without files, aimed in the same way if options make its nodes differ or choose a group."""
    if not any(key.startswith(f"{NODES}.") or key == "cluster.aim" for key in parse_properties(options.settings)):
        return source
    return replace(source, tables=_aimed(as_meant(source.tables), options, source))


def _aimed(tables: dict[str, Any], options: RunOptions, source: ParsedToml) -> dict[str, Any]:
    """Return the tables with faults that all aim at the weakest of several groups. In a plan for a single group,
    broker-a is no choice among the user's groups, so it means that group, too. Raises PlanError."""
    plan, _ = plan_from_tables(apply_options(tables, options))
    if len(plan.cluster.nodes) < 2:
        return tables
    naming = {name: tables[name] for name in _NAMING_NODES if name in tables}
    cluster = _table(source, "cluster")
    groups = cluster.get("groups", None if "files" in cluster else 1)
    is_for_one = groups == 1 and "sizes" not in cluster and not _FURTHER_GROUP.search(str(naming))
    aim = plan.cluster.aim or (weakest_group(plan) if is_for_one else usual_aim(plan))
    if not plan.cluster.aim and aim == weakest_group(plan):
        refuse_incomparable_groups(plan)
    tables["cluster"] = {**tables.get("cluster", {}), "aim": aim}
    return tables | {name: _renamed(table, aim) for name, table in naming.items() if is_for_one}


def _renamed(value: Any, group: str) -> Any:
    if isinstance(value, Mapping):
        return {key: _renamed(inner, group) for key, inner in value.items()}
    if isinstance(value, list):
        return [_renamed(inner, group) for inner in value]
    return _ONLY_GROUP.sub(lambda _: group, value) if isinstance(value, str) else value
