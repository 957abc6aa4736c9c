"""Normalizes the parsed TOML of a test plan where people write one thing in several ways, such as v2.10 for 2.10."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from checkers.text.passwords import is_secret
from lab.plan.mistakes import Mistake, ParsedToml
from lab.plan.settings.assignments import SETTING_TABLES
from lab.plan.system_names import ENTRIES, OWN_NODES, SHIPPED_SYSTEMS, system_named


def as_meant(tables: Mapping[str, Any]) -> dict[str, Any]:
    """Return the tables with the lab's name of the system, versions without a v, settings with dots as one key, and
    true and false in lower case."""
    meant = {key: dict(value) if isinstance(value, Mapping) else value for key, value in tables.items()}
    for name in (name for name in SETTING_TABLES if isinstance(meant.get(name), dict)):
        meant[name] = dict(dotted(meant[name]))
    cluster, load = (table if isinstance(table := meant.get(name), dict) else {} for name in ("cluster", "load"))
    if isinstance(cluster.get("system"), str):
        cluster["system"] = system_named(cluster["system"])
    if str(cluster.get("system", OWN_NODES)) in ENTRIES:  # their servers read switches in any case
        for name in (name for name in SETTING_TABLES if isinstance(meant.get(name), dict)):
            meant[name] = {key: _switch(key, value) for key, value in meant[name].items()}
    for table, key in ((cluster, "version"), (load, "client_version")):
        if isinstance(version := table.get(key), str) and version != plain_version(version):
            may_be_folder = cluster.get("system") not in SHIPPED_SYSTEMS and Path(version).is_dir()
            table[key] = version if may_be_folder else plain_version(version)
    return meant


def source_as_meant(source: ParsedToml) -> ParsedToml:
    """Return the source of a plan with its tables `as_meant`, and a mistake for each setting that it then has twice."""
    lines = dict(source.lines)
    mistakes = list(source.mistakes)
    for place, line in source.lines.items():
        if len(place) > 2 and place[0] in SETTING_TABLES:
            lines.setdefault((place[0], ".".join(map(str, place[1:]))), line)
    for name in (name for name in SETTING_TABLES if isinstance(source.tables.get(name), Mapping)):
        counts = Counter(key for key, _ in dotted(source.tables[name]))
        twice = (key for key, count in counts.items() if count > 1)
        mistakes += (Mistake(f"{key} stands twice in [{name}]; keep one", (name, key)) for key in twice)
    cluster = source.tables.get("cluster")
    word = str(cluster.get("system", "")) if isinstance(cluster, Mapping) else ""
    return replace(source, tables=as_meant(source.tables), lines=lines, mistakes=tuple(mistakes), system_word=word)


def _switch(key: str, value: Any) -> Any:
    is_switch = isinstance(value, str) and value.lower() in ("true", "false") and not is_secret(key)
    return value.lower() if is_switch else value


def plain_version(version: str) -> str:
    """Return ``2.10.22`` for ``v2.10.22``, as NATS names its releases. Anything else is returned as it is."""
    return version.strip().lstrip("vV") if re.fullmatch(r"\s*[vV]?\d+(\.\d+)+\s*", version) else version


def dotted(table: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the settings of a table, with the keys of inner tables joined by dots. TOML reads ``retention.ms = -1`` as
    a table ``retention``."""
    for key, value in table.items():
        if isinstance(value, Mapping) and value:
            yield from dotted(value, f"{prefix}{key}.")
        else:
            yield f"{prefix}{key}", value
