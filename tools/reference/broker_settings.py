"""Generates the manual's tables of each supported broker's topologies and settings."""

from collections.abc import Iterator
from typing import Final

from lab.plan.settings.declared import ByVersion, Computed, Setting
from lab.plan.settings.resolved import Resolved
from lab.plan.system_names import ENTRIES
from lab.stages.checking.checked_plan import NOWHERE, plan_of_tables
from lab.stages.checking.options import RunOptions, apply_options, default_tables
from lab.systems.registry import driver_named
from tools.reference.table import Table, code, codes

HEAD: Final = ("setting, and its other spellings", "of the", "vendor's default", "remarks")


def tables() -> Iterator[Table]:
    """Yield the modes, and then a table for each broker that the lab downloads."""
    yield Table("Modes", ("system", "mode", "topology", "further nodes", "versions"), [*_mode_rows()])
    for name in ENTRIES:
        driver = driver_named(name)
        if (download := driver.download()) is None:
            continue
        options = RunOptions(system=name, version=download.default_version)
        settings = driver.resolved_settings(plan_of_tables(apply_options(default_tables(options), options), NOWHERE))
        rows = [_row(setting, settings) for setting in settings.declared if not setting.secret]
        if secrets := [key for setting in settings.declared if setting.secret for key in _keys(setting)]:
            rows.append((codes(secrets), "", "", "Their values are never shown."))
        yield Table(code(f"--system {name}"), HEAD, rows)


def _mode_rows() -> Iterator[tuple[str, ...]]:
    for name in ENTRIES:
        driver = driver_named(name)
        for mode in driver.modes() if driver.download() else ():
            nodes = ", ".join(f"{count} × `{role}`" for role, count in mode.roles.items() if count)
            bounds = {"from": mode.since, "before": mode.removed_in, "by default": mode.default_version}
            versions = ", ".join(f"{word} {version}" for word, version in bounds.items() if version)
            yield code(name), code(mode.name), mode.title, nodes, versions


def _keys(setting: Setting) -> list[str]:
    return list(dict.fromkeys((setting.name, *setting.keys)))


def _row(setting: Setting, settings: Resolved) -> tuple[str, ...]:
    default = "inherited" if setting.overrides and setting.default is None else _value_text(setting.default, settings)
    remarks = " ".join(_remarks(setting, settings))
    return codes(_keys(setting)), settings.declared.scope_of(setting.name), default, remarks


def _remarks(setting: Setting, settings: Resolved) -> Iterator[str]:
    if setting.lab is not None:
        unless = "" if setting.lab.with_files else "; not with your files"
        yield f"The lab's value: {_value_text(setting.lab.value, settings)}, {setting.lab.reason}{unless}."
    if setting.overrides:
        yield f"{'May override' if setting.prevails else 'Overrides'} {code(setting.overrides)}."
    if setting.note:
        yield setting.note
    elif isinstance(setting.role, str):
        yield f"The value of the {setting.role}s counts."


def _value_text(value: Computed, settings: Resolved) -> str:
    if isinstance(value, ByVersion):
        steps = ((".".join(map(str, version)), value.since[version]) for version in sorted(value.since))
        return "; ".join(_value_text(text, settings) + (f" from {first}" if first else "") for first, text in steps)
    if callable(value):
        return f"varies ({_value_text(value(settings), settings)} in the default cluster)"
    return "unset" if value is None else code(value) or "empty"
