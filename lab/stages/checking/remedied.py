"""Applies a recommended fix (other topology, then other settings) to a test plan, and lists the changes that it lacks.

The fix has the form of a `Remedy`.
"""

from collections.abc import Mapping
from typing import Any

from checkers.declarations.remedy import GROUPS, MODE, REPLICAS, ROLE, ZONES, Remedy, is_of_topology
from lab.errors import PlanError
from lab.plan.plan import Plan
from lab.plan.plan_from_tables import plan_from_tables
from lab.plan.settings.resolved import Resolved
from lab.stages.checking.options import RunOptions, apply_options
from lab.systems.registry import driver_of


def with_changes(tables: Mapping[str, Any], changes: Mapping[str, str]) -> dict[str, Any]:
    """Return new tables with changes in the flat form of a `Remedy`. Raises PlanError."""
    remedy = Remedy.from_table(changes)
    if remedy.topology.keys() - {ZONES}:
        tables = _with_topology(tables, remedy)
    return apply_options(tables, RunOptions(settings=tuple(f"{key}={text}" for key, text in remedy.settings.items())))


def _with_topology(tables: Mapping[str, Any], remedy: Remedy) -> Mapping[str, Any]:
    plan, _ = plan_from_tables(tables)
    if driver_of(plan).survey is not None:
        raise PlanError("the lab runs a compose file as it is, so it cannot add nodes or change the mode")
    if (mode := remedy.topology.get(MODE, plan.cluster.mode)) != plan.cluster.mode:
        tables = apply_options(tables, RunOptions(mode=mode))
    cluster = dict(tables["cluster"])
    if remedy.counts.keys() & {REPLICAS, GROUPS} and (sizes := cluster.pop("sizes", ())):
        cluster |= {REPLICAS: max(sizes), GROUPS: len(sizes)}
    if remedy.roles:
        cluster["roles"] = {**cluster.get("roles", {}), **remedy.roles}
    return {**tables, "cluster": cluster | remedy.counts}


def present_topology(plan: Plan) -> dict[str, str]:
    """Return the mode and the numbers of nodes of a plan, in the flat form of a `Remedy`."""
    cluster = plan.cluster
    mode = driver_of(plan).mode(plan)
    counts = {REPLICAS: min(cluster.nodes), GROUPS: len(cluster.nodes), "namesrvs": cluster.namesrvs}
    counts |= {f"{ROLE}{role}": count for role, count in cluster.roles.items()}
    topology = {key: str(count) for key, count in counts.items()} | {MODE: mode.name if mode else cluster.mode}
    return Remedy(topology=topology).changes


def lacking_changes(plan: Plan, values: Resolved, changes: Mapping[str, str]) -> dict[str, str]:
    """Return those of these changes that a plan with these values does not have yet, not even by default, each setting
    under the key that changes the value in force. Another mode has other defaults, so it keeps all of them."""
    remedy = Remedy.from_table(changes)
    present = present_topology(plan) if remedy.topology else {}
    topology = {key: value for key, value in changes.items() if is_of_topology(key) and present.get(key) != value}
    return remedy.changes if f"--{MODE}" in topology else topology | values.lacking(remedy.settings)
