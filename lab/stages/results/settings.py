"""Flattens the plan of a run into settings, and compares them with those of another run or of the shipped plan."""

import shlex
import tomllib
from collections.abc import Iterator, Mapping
from functools import cache
from itertools import chain, count
from operator import itemgetter
from pathlib import Path
from typing import Any, Final

from checkers.safe_files import read_regular
from checkers.text.passwords import declare_secrets_of_plan, masked_tables
from lab.errors import PlanError
from lab.plan.plan import JAVA_CLIENT, ClusterTable, Plan
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.planfile import build_plan, plan_tables, read_plan, with_files_in
from lab.plan.shipped_plans import SHIPPED, SUFFIX
from lab.recording.rundir import RunDir

Settings = dict[str, str]
"""Values by the names that a user types; an empty value means that the setting is absent."""

PROPERTIES: Final = ("broker", "master", "slave", "namesrv")
"""Tables of RocketMQ's own settings, which `--set` names without their table."""
OPTION_TABLES: Final = ("cluster", "load")
"""Tables whose keys are options of `lab run`."""
FLAWS: Final = ("flaws", "lever_flaws", "client_flaws")
NOT_SETTINGS: Final = ("name", "text", "versions", "seed", "fault", "nemesis", "files", "origins", "caveats")
"""Keys of a plan that are no settings, or that are rendered separately."""
PLAN_BYTES: Final = 1 << 20


def read_tables(folder: RunDir) -> dict[str, Any]:
    """Read the tables of a run's plan without checking them. Raises OSError, and ValueError if the file is damaged."""
    tables = tomllib.loads(read_regular(folder.plan, folder.path, PLAN_BYTES).decode())
    declare_secrets_of_plan(tables)
    return tables


def stored_plan(folder: RunDir) -> Plan:
    """Read the plan of a run; it is empty if the file is missing. Raises PlanError."""
    if not folder.plan.exists():
        return Plan()
    try:
        return with_files_in(build_plan(read_plan(folder.plan, folder.path), str(folder.plan)), folder.path)
    except PlanError as error:
        raise PlanError(
            f"{error}; if another version wrote it: `lab check {shlex.quote(str(folder.path))}` needs no plan"
        ) from None


def settings_of(tables: Mapping[str, Any]) -> Settings:
    """Return all settings of a stored plan, the most important first: nodes' properties, flaws, faults, the others."""
    settings = _properties(tables)
    settings |= {key: _text(tables[key]) for key in FLAWS if key in tables}
    settings["faults"] = ", ".join(chain(_scheduled_faults(tables), _drawn_faults(tables)))
    for name, value in tables.items():
        if name in (*PROPERTIES, *FLAWS, *NOT_SETTINGS):
            continue
        if isinstance(value, Mapping):
            settings |= {key if name in OPTION_TABLES else f"{name}.{key}": _text(item) for key, item in value.items()}
        else:
            settings[name] = _text(value)
    settings.pop("masked_settings", None)
    settings.pop("judge.expect", None)  # the expected verdict does not influence the run
    return settings | {"seed": _text(tables.get("seed", ""))}


def changed_settings(tables: Mapping[str, Any]) -> Settings:
    """Return the settings that differ from the shipped plan of the same name, or from the defaults if there is none.
    Passwords are masked.

    The seed counts only if the shipped plan has one; otherwise every run draws its own.
    """
    cluster = tables.get("cluster")
    cluster_table = cluster if isinstance(cluster, Mapping) else {}
    reference = _reference_tables(
        _text(tables.get("name")), _text(cluster_table.get("system")), _text(cluster_table.get("mode"))
    )
    before = settings_of(reference)
    ran = settings_of(tables)
    if not before["seed"]:
        del ran["seed"]
    for key in ("broker_role", *(("services", "replicas", "roles") if ran.get("services") else ())):
        ran.pop(key, None)  # it comes from the system file or the compose file
    if ran.get("client") == "java" and not before["client_version"]:
        before["client_version"] = JAVA_CLIENT  # the default, which a run stores explicitly
    unset = {key: "" for key in _properties(reference) if key not in ran}
    return unset | {key: masked_tables(value, key) for key, value in ran.items() if value != before.get(key, "")}


def differences(first: Mapping[str, Any], second: Mapping[str, Any]) -> dict[str, tuple[str, str]]:
    """Return the settings and stored versions that differ between two plans, with both values."""
    first_settings = _settings_with_defaults(first)
    second_settings = _settings_with_defaults(second)
    order = dict(sorted(chain(zip(first_settings, count()), zip(second_settings, count())), key=itemgetter(1)))
    return {
        key: masked_tables(pair, key)
        for key in order
        if len(set(pair := (first_settings.get(key, ""), second_settings.get(key, "")))) > 1
    }


def settings_text(settings: Settings) -> str:
    """Render settings as one line. A list of runs cuts it, so the long faults and the absent settings come last."""
    ordered = sorted(settings.items(), key=lambda setting: (not setting[1], setting[0] == "faults"))
    return ", ".join(f"{key}={value}" if value else f"no {key}" for key, value in ordered)


def _settings_with_defaults(tables: Mapping[str, Any]) -> Settings:
    """Return all settings. Defaults are added for keys that the plan of an older release lacks."""
    filled = plan_tables(plan_from_tables(tables)[0])
    for name, value in tables.items():
        default = filled.get(name, {})
        are_tables = isinstance(value, Mapping) and isinstance(default, Mapping)
        filled[name] = {**default, **value} if are_tables else value
    versions = filled.get("versions")
    ran_on = _texts(versions) if isinstance(versions, Mapping) else {}
    plan = {"plan": _text(filled.get("name"))}
    return plan | settings_of(filled) | {f"versions.{name}": value for name, value in ran_on.items()}


@cache
def _reference_tables(name: str, system: str, mode: str) -> dict[str, Any]:
    """Return the tables of the shipped plan of this name, or of an empty plan of this mode, with all defaults."""
    if shipped := _shipped_tables(name, system):
        return plan_tables(plan_from_tables(shipped)[0])
    tables = plan_tables(plan_from_tables({"cluster": {"system": system, "mode": mode}})[0])
    default_mode = plan_from_tables({"cluster": {"system": system}})[0].cluster.mode
    tables["cluster"] |= {"system": ClusterTable().system, "mode": default_mode}  # so that both count as changes
    return tables


def _shipped_tables(name: str, system: str) -> dict[str, Any] | None:
    """Return the tables of the shipped plan with this name and system, since plans of two systems may have the same
    name. Return None if there is none."""
    for path in reversed(shipped_files()):
        text = path.read_text(encoding="utf-8")
        if f'name = "{name}"' not in text:  # parsing all plans would take longer than judging a short run
            continue
        tables = tomllib.loads(text)
        plans_system = tables.get("cluster", {}).get("system", ClusterTable().system)
        if tables.get("name") == name and plans_system == system:
            return tables
    return None


def shipped_files() -> list[Path]:
    """Return the files of the shipped plans, which `changed_settings` compares with."""
    return sorted(SHIPPED.rglob(f"*{SUFFIX}"))


def _properties(tables: Mapping[str, Any]) -> Settings:
    """Return RocketMQ's properties by name.

    If masters and slaves have different values, the name includes the table.
    """
    properties: Settings = {}
    for name in PROPERTIES:
        table = tables.get(name)
        for key, value in sorted(table.items()) if isinstance(table, Mapping) else ():
            text = _text(value)
            properties[key if properties.get(key, text) == text else f"{name}.{key}"] = text
    return properties


def _scheduled_faults(tables: Mapping[str, Any]) -> Iterator[str]:
    faults = tables.get("fault")
    for fault in faults if isinstance(faults, list | tuple) else ():
        if isinstance(fault, Mapping):
            specification = ":".join(filter(None, (_text(fault.get("kind")), _text(fault.get("target")))))
            times = (
                f"{word} {_text(fault[word])}" for word in ("after", "during", "at", "for", "every") if fault.get(word)
            )
            options = fault.get("options")
            yield " ".join((specification, *times, *([_text(options)] if options else [])))


def _drawn_faults(tables: Mapping[str, Any]) -> Iterator[str]:
    nemesis = tables.get("nemesis")
    if isinstance(nemesis, Mapping) and nemesis.get("faults"):
        parameters = {key: value for key, value in nemesis.items() if key != "faults" and value}
        yield f"drawn from {_text(nemesis['faults'])}" + (
            f" ({settings_text(_texts(parameters))})" if parameters else ""
        )


def _texts(table: Mapping[str, Any]) -> Settings:
    return {key: _text(value) for key, value in table.items()}


def _text(value: Any) -> str:
    """Render a value as users type it: text without quotes, lists with blanks, an empty value as empty text."""
    if value is None or value == [] or value == ():
        return ""
    if isinstance(value, str):
        return value
    if isinstance(value, list | tuple):
        return " ".join(map(_text, value))
    if isinstance(value, Mapping):
        return " ".join(f"{key}={_text(item)}" for key, item in value.items())
    return str(value).lower() if isinstance(value, bool) else str(value)
