"""Adapts a test plan to another broker, as in ``lab run PLAN --system kafka``, or says what to type instead."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from lab.errors import PlanError
from lab.plan.mistakes import SYSTEM, ParsedToml, value_at
from lab.plan.plan import ROCKETMQ, Plan
from lab.plan.plan_from_tables import CUTS
from lab.plan.settings.assignments import SETTING_TABLES
from lab.plan.shipped_plans import SHIPPED, plans_by_system
from lab.plan.system_names import ENTRIES, OWN_NODES, system_named

ALIKE: Final = {OWN_NODES, ROCKETMQ}
"""They have the same settings and shapes."""
NAMES_SHOWN: Final = 4


def for_system(source: ParsedToml, system: str | None) -> ParsedToml:
    """Return the source of a plan that is to run on ``system``: without the version, the expected verdict and the
    shipped description of its own system, and with advice for any mistake. Raises PlanError for a shipped plan with the
    other system's settings. A plan without a version runs on the default release of Apache RocketMQ."""
    own = str(value_at(source.tables, SYSTEM) or OWN_NODES)
    system = system_named(system or "")
    if own in ALIKE and (system or own) == ROCKETMQ:
        return replace(source, tables=with_default_release(source.tables, ROCKETMQ))
    if system in ("", own) or {own, system} <= ALIKE or not source.lines:
        return source
    is_shipped = Path(source.name).is_relative_to(SHIPPED)
    name = Path(source.name).relative_to(SHIPPED).with_suffix("").as_posix() if is_shipped else source.name
    if is_shipped and CUTS not in source.tables:  # a partition matrix fits every system
        source = replace(source, advice=f"{name} is a plan for {own}. {_ways_out(name, system)}")
    if system not in ENTRIES or own not in ENTRIES:  # a system file may be a copy of the shipped one
        return source
    settings = [key for table in SETTING_TABLES for key in _table(source.tables, table)]
    if is_shipped and settings:
        raise PlanError(f"{name} sets {', '.join(settings[:NAMES_SHOWN])} for {own}. {_ways_out(name, system)}")
    tables = {key: value for key, value in source.tables.items() if not (is_shipped and key == "text")}
    for table, key in (("cluster", "version"), ("judge", "expect")):
        if key in _table(tables, table):
            tables[table] = {other: value for other, value in tables[table].items() if other != key}
    return replace(source, tables=tables)


def with_default_release(tables: Mapping[str, Any], system: str | None) -> dict[str, Any]:
    """Return the tables of a plan for ``system``, with the default release if that is Apache RocketMQ and they
    name none. The other systems get theirs when the plan is checked, since it may depend on the mode."""
    cluster = tables.get("cluster", {})
    if system_named(system or "") != ROCKETMQ or not isinstance(cluster, Mapping) or cluster.get("version"):
        return dict(tables)
    return {**tables, "cluster": {**cluster, "version": ENTRIES[ROCKETMQ].default_release}}


def _ways_out(name: str, system: str) -> str:
    plans = [*plans_by_system().get(system, ())][:NAMES_SHOWN]
    fitting = f", or one of its plans: {', '.join(plans)} (`lab new --list`)" if plans else ""
    return f"Type `lab run --system {system}`{fitting}. To adapt this one: lab new mine.toml --from {name}"


def _table(tables: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    return table if isinstance(table := tables.get(name), Mapping) else {}


def is_for_same_system(plan: Plan, other: Plan) -> bool:
    """Return whether two plans name the same system, so that their other keys can be compared."""
    return plan.cluster.system == other.cluster.system
