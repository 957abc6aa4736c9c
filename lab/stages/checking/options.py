"""Applies the options of `lab run` to a test plan's parsed TOML: an option overrides the key of the same name."""

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from checkers.text.passwords import masked_line
from lab.errors import PlanError
from lab.plan.key_overrides import place_in_plan, set_plan_key, typed_value
from lab.plan.plan import ClusterTable
from lab.plan.settings.assignments import (
    NODES,
    ROLE_TABLES,
    SETTING_TABLES,
    Layer,
    Origin,
    Slot,
    assignments_in,
    slot_of,
)
from lab.plan.spellings import as_meant
from lab.plan.system_names import system_named
from lab.systems.driver import Choices, Driver
from lab.systems.registry import driver_named
from nemesis.vocabulary import kind_of

_OPTION_OF_KEY: Final = {"cluster.system": "system", "cluster.version": "version", "cluster.mode": "mode"}
"""The options that do more than set their key: they also choose the default plan, or convert the given one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunOptions:
    """The options of `lab run` that change a plan. None or an empty tuple leaves the plan's value."""

    system: str | None = None
    version: str | None = None
    upgrade_to: str | None = None  # see `lab.stages.checking.upgrade`, which needs the rest of the plan
    mode: str | None = None
    replicas: int | None = None
    groups: int | None = None
    namesrvs: int | None = None
    roles: tuple[str, ...] = ()  # each is ROLE=N
    proxies: int | None = None
    client: str | None = None
    client_version: str | None = None
    route_poll: str | None = None
    latency: str | None = None
    settings: tuple[str, ...] = ()
    workload: str | None = None
    nemesis: tuple[str, ...] = ()
    interval: str | None = None
    checkers: tuple[str, ...] = ()
    rate: int | None = None
    clients: int | None = None
    time_limit: str | None = None
    aging: str | None = None
    seed: int | None = None
    flaws: tuple[str, ...] = ()
    lever_flaws: tuple[str, ...] = ()
    client_flaws: tuple[str, ...] = ()
    monitor: str | None = None
    monitor_alarm: str | None = None
    simulated: bool = False
    file_moments: bool = False
    disk: str | None = None
    prepare_for: tuple[str, ...] = ()
    files: Path | None = None  # the user's, which describe the cluster; see `lab.cli.plan_on_files`
    cluster_of_files: str | None = None
    topic_of_files: str | None = None

    def __post_init__(self) -> None:
        """Let ``--set cluster.mode=dledger`` mean ``--mode dledger``, and likewise for the system and its version."""
        settings = []
        for setting in self.settings:
            key, _, text = (part.strip() for part in setting.partition("="))
            if key in _OPTION_OF_KEY and text:
                object.__setattr__(self, _OPTION_OF_KEY[key], typed_value(tuple(key.split(".")), text))
            else:
                settings.append(setting)
        object.__setattr__(self, "settings", tuple(settings))


def default_tables(options: RunOptions) -> dict[str, Any]:
    """Return the tables of the default plan of the system that the options name."""
    keys = [setting.partition("=")[0].strip() for setting in options.settings]
    choices = Choices(system_named(options.system or ClusterTable().system), options.mode or "", keys, options.nemesis)
    return driver_named(choices.system).default_tables(choices)


def apply_options(tables: Mapping[str, Any], options: RunOptions) -> dict[str, Any]:
    """Return new tables: those of the plan with the options laid over them. Raises PlanError."""
    merged = as_meant(tables)
    if options.mode:
        driver = driver_named(options.system) if options.system else _driver_in(merged)
        driver.move_to_mode(merged, options.mode)
    for table, key, value in (
        ("cluster", "system", options.system),
        ("cluster", "version", options.version),
        ("cluster", "mode", options.mode),
        ("cluster", "replicas", options.replicas),
        ("cluster", "groups", options.groups),
        ("cluster", "namesrvs", options.namesrvs),
        ("cluster", "proxies", options.proxies),
        ("cluster", "file_moments", options.file_moments or None),
        ("cluster", "disk", options.disk),
        ("cluster", "prepare_for", list(options.prepare_for) or None),
        ("load", "client", options.client),
        ("load", "client_version", options.client_version),
        ("load", "route_poll", options.route_poll),
        ("sites", "latency", options.latency),
        ("load", "workload", options.workload),
        ("load", "rate", options.rate),
        ("load", "clients", options.clients),
        ("aging", "until", options.aging),
        ("monitor", "command", options.monitor),
        ("monitor", "alarm", options.monitor_alarm),
    ):
        if value is not None:
            _table(merged, table)[key] = value
    for text in options.roles:
        role, _, count = text.partition("=")
        if not count.isdecimal():
            raise PlanError(f"--role {text!r}: write ROLE=N, for example --role controller=3")
        cluster = _table(merged, "cluster")
        cluster["roles"] = {**_table(cluster, "roles"), role: int(count)}
    if options.time_limit is not None:
        merged["time_limit"] = options.time_limit
    if options.seed is not None:
        merged["seed"] = options.seed
    if options.simulated:
        merged["simulated"] = True
    if options.nemesis:
        _extend(_table(merged, "nemesis"), "faults", [*map(_with_explicit_folder, options.nemesis)])
    if options.interval is not None:
        _table(merged, "nemesis")["interval"] = options.interval
    if options.checkers:
        _extend(_table(merged, "judge"), "add", [*map(_with_explicit_folder, options.checkers)])
    _extend(merged, "flaws", options.flaws)
    _extend(merged, "lever_flaws", options.lever_flaws)
    _extend(merged, "client_flaws", options.client_flaws)
    for setting in options.settings:
        ((key, value),) = parse_properties([setting]).items()
        set_value(merged, key, value)
    _drop_replaced_pace(merged, options)
    merged = as_meant(merged)
    if options.version:
        cluster = merged["cluster"]
        cluster["version"] = version_named(str(cluster.get("system", ClusterTable().system)), cluster["version"])
    return merged


def _drop_replaced_pace(tables: dict[str, Any], options: RunOptions) -> None:
    """Let an interval from the options replace the plan's count of faults, and a count the plan's interval."""
    given = {*parse_properties(options.settings), *(() if options.interval is None else ("nemesis.interval",))}
    for key, other in (("interval", "count"), ("count", "interval")):
        if f"nemesis.{key}" in given and f"nemesis.{other}" not in given:
            _table(tables, "nemesis").pop(other, None)


def _with_explicit_folder(text: str) -> str:
    """Return ``./quick.py`` for ``quick.py``, which could otherwise mean a file of that name in the plan's `files`."""
    return os.path.join(os.curdir, text) if kind_of(text).endswith(".py") else text


def version_named(system: str, text: str) -> str:
    """Return the version for the text of --version or --upgrade-to, which may be the path of the user's own server.
    Raises PlanError."""
    download = driver_named(system).download() if "/" in text else None
    return text if download is None else download.version_named(text)


def option_origins(tables: Mapping[str, Any], options: RunOptions) -> dict[Slot, Origin]:
    """Return the origins of the values that --set has given to these tables, even if the plan had the same ones."""
    driver = _driver_in(tables)
    origins = {}
    for key in parse_properties(options.settings):
        place = place_in_plan(tables, key) or _slot_of_setting(driver, key)
        if place[0] in SETTING_TABLES:
            origins[place[0], place[1]] = Origin(Layer.OPTION)
    return origins


def parse_properties(plan_options: Sequence[str]) -> dict[str, str]:
    """Parse ``key=value`` texts into a table. Raises PlanError."""
    properties = {}
    for text in plan_options:
        key, equals, value = text.partition("=")
        if not equals or not key.strip():
            raise PlanError(f"--set {masked_line(text)!r}: write key=value, for example --set brokerRole=SYNC_MASTER")
        properties[key.strip()] = value.strip()
    return properties


def set_value(tables: dict[str, Any], key: str, value: object) -> None:
    """Give a setting this value in the tables of a plan, in place of all its values there, whatever their spelling.
    `key` may also be a key of the plan itself, such as ``cluster.promote_as``."""
    if place := place_in_plan(tables, key):
        if place[0] in ("broker", *ROLE_TABLES):
            _drop_values_of_nodes(tables, place[0], place[-1])
        set_plan_key(tables, place, value)
        return
    driver = _driver_in(tables)
    for table, replaced_key in driver.declared_settings().replaced_slots(tables, key):
        del tables[table][replaced_key]
    table, own_key = _slot_of_setting(driver, key)
    _table(tables, table)[own_key] = value


def _drop_values_of_nodes(tables: dict[str, Any], table: str, key: str) -> None:
    """Remove a setting from [nodes] for all nodes that one of RocketMQ's tables configures."""
    name_of = _driver_in(tables).declared_settings().name_of
    for own in assignments_in({NODES: _table(tables, NODES)} if NODES in tables else {}):
        role = own.node.partition("-")[0]
        configuring = (role, "master" if own.node.endswith("-0") else "slave") if role == "broker" else (role,)
        if own.slot and table in configuring and name_of(own.key) == name_of(key):
            del tables[NODES][own.slot[1]]


def _slot_of_setting(driver: Driver, key: str) -> Slot:
    return slot if (slot := slot_of(key))[0] == NODES else (driver.table_of_setting(key), key)


def _driver_in(tables: Mapping[str, Any]) -> Driver:
    return driver_named(str(_table(dict(tables), "cluster").get("system")))


def _table(merged: dict[str, Any], name: str) -> dict[str, Any]:
    """Return the table of this name. If the key holds another value, the plan's checks report that with its line."""
    table = merged.setdefault(name, {})
    return table if isinstance(table, dict) else {}


def _extend(table: dict[str, Any], key: str, additions: Sequence[str]) -> None:
    values = table.get(key, ())
    if additions and isinstance(values, list | tuple):
        table[key] = [*values, *additions]
