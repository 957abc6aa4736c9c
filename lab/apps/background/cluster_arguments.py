"""Turns the arguments of `brokerlab.cluster(…)` into a test plan as parsed TOML, and rejects those that do not fit."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from lab.errors import PlanError
from lab.plan.client_behaviour import (
    consumers_need_handling,
)
from lab.plan.mistakes import SYSTEM, ParsedToml, value_at
from lab.plan.other_system import with_default_release
from lab.plan.plan import Plan
from lab.plan.planfile import tables_to_check
from lab.plan.shipped_plans import find_plan
from lab.plan.system_names import OWN_NODES, stands_for_a_plan
from lab.plan.toml_reader import read_source
from lab.stages.checking.options import set_value
from lab.systems.driver import Driver
from lab.systems.registry import driver_named


def mode_of(plan: str | Path | None, mode: str | None, settings: Mapping[str, Any], system: object) -> str | None:
    """Return the replication mode of a cluster: the ``mode`` argument, or None if the plan is to decide. Without both
    it is the driver's default for these settings."""
    if mode is not None or plan is not None:
        return mode
    return driver_named(str(system or OWN_NODES)).background_mode(settings)


def with_proxy(tables: Mapping[str, Any]) -> dict[str, Any]:
    """Return a plan's tables with the driver's proxies for the user's gRPC clients, unless they name a number."""
    shape = tables.get("cluster", {})
    if not isinstance(shape, dict) or tables.get("simulated") or not (count := _driver(tables).default_proxies()):
        return dict(tables)
    return {**tables, "cluster": {"proxies": count, **shape}}


def _driver(tables: Mapping[str, Any]) -> Driver:
    return driver_named(str(tables.get("cluster", {}).get("system", OWN_NODES)))


def tables_with_workload(plan: Plan, workload: str) -> dict[str, Any]:
    """Return the tables of a plan with another workload, whose defaults replace those of the former one."""
    tables = tables_to_check(plan)
    tables["load"]["workload"] = workload
    if consumers_need_handling(plan) and plan.load.handling is None:
        del tables["load"]["handling"], tables["load"]["consumers"]
    return tables


def tables_of_arguments(
    plan: str | Path | None,
    mode: str | None,
    topics: Sequence[str],
    settings: Mapping[str, Any],
    options: Mapping[str, Any],
) -> tuple[dict[str, Any], ParsedToml]:
    """Return the plan's tables with the arguments laid over them, and the plan's source, which knows the line of each
    key.

    Raises PlanError for arguments that are misspelled or belong elsewhere.
    """
    if isinstance(topics, str):
        raise PlanError(f"topics={topics!r}: write a list, topics=[{topics!r}]")
    for key, value in options.items():
        if key == "topic":
            raise PlanError(f"topic={value!r}: write a list, topics={[value] if isinstance(value, str) else value!r}")
        if key == "alias":
            raise PlanError(f"alias={value!r}: write aliases={[value] if isinstance(value, str) else value!r}")
        if key != key.lower():  # RocketMQ's properties are in camelCase, keys of a plan in lower case
            raise PlanError(f"{key} is a property of RocketMQ's: settings={{{key!r}: {value!r}}}")
    if plan is not None and stands_for_a_plan(Path(plan)):
        options = {**options, "system": str(plan)}
        plan = None
    source = ParsedToml("cluster(…)") if plan is None else read_source(find_plan(Path(plan)))
    tables: dict[str, Any] = {
        key: dict(part) if isinstance(part, Mapping) else part for key, part in source.tables.items()
    }
    tables.pop("fault", None)  # the test injects its faults itself
    tables.pop("nemesis", None)
    mode = mode_of(plan, mode, settings, options.get("system"))
    cluster_keys = {**options, **({} if mode is None else {"mode": mode})}
    if (partitions := cluster_keys.pop("partitions", None)) is not None:
        tables["load"] = {**tables.get("load", {}), "queues": partitions}
    if (workload := cluster_keys.pop("workload", None)) is not None:
        tables["load"] = {**tables.get("load", {}), "workload": str(workload)}
    if cluster_keys:
        tables["cluster"] = {**tables.get("cluster", {}), **cluster_keys}
    tables = with_proxy(with_default_release(tables, str(value_at(tables, SYSTEM))))
    if topics:
        tables["load"] = {**tables.get("load", {}), "topic": topics[0]}
    for key, value in settings.items():
        set_value(tables, key, value)
    return tables, source
