"""Lays the changes of a remedy over the tables of a plan: first the topology, and then the settings."""

from collections.abc import Mapping
from typing import Any

from checkers.remedy import GROUPS, MODE, REPLICAS, Remedy
from lab.errors import PlanError
from lab.plan_checks.options import RunOptions, apply_options
from lab.plans.plan_from_tables import plan_from_tables


def with_changes(tables: Mapping[str, Any], changes: Mapping[str, str]) -> dict[str, Any]:
    """Return new tables with changes in the flat form of a `Remedy`. Raises PlanError."""
    remedy = Remedy.from_table(changes)
    if remedy.topology:
        tables = _with_topology(tables, remedy)
    return apply_options(tables, RunOptions(settings=tuple(f"{key}={text}" for key, text in remedy.settings.items())))


def _with_topology(tables: Mapping[str, Any], remedy: Remedy) -> Mapping[str, Any]:
    plan, _ = plan_from_tables(tables)
    if plan.cluster.names_compose_file:
        raise PlanError("the lab runs a compose file as it is, so it cannot add nodes or change the mode")
    if (mode := remedy.topology.get(MODE, plan.cluster.mode)) != plan.cluster.mode:
        tables = apply_options(tables, RunOptions(mode=mode))
    cluster = dict(tables["cluster"])
    if remedy.counts.keys() & {REPLICAS, GROUPS} and (sizes := cluster.pop("sizes", ())):
        cluster |= {REPLICAS: max(sizes), GROUPS: len(sizes)}
    if remedy.roles:
        cluster["roles"] = {**cluster.get("roles", {}), **remedy.roles}
    return {**tables, "cluster": cluster | remedy.counts}
