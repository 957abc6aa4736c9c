"""Removes the manual failovers (``promote:``) from a test plan, for a cluster that elects its leader."""

import copy
from collections.abc import Mapping
from typing import Any

from lab.plan.duration import Duration
from lab.plan.fault_tables import ELECTION, FaultStep
from lab.plan.plan_from_tables import plan_from_tables
from nemesis.effects import Need
from nemesis.vocabulary import effects_of


def without_promotions(tables: Mapping[str, Any]) -> dict[str, Any]:
    """Return a plan's tables without its promotions. The other faults keep their ids and their times."""
    plan, mistakes = plan_from_tables(tables)
    result = copy.deepcopy(dict(tables))
    if mistakes:
        return result
    if any(map(is_promotion, plan.nemesis.faults)):
        result["nemesis"]["faults"] = [text for text in plan.nemesis.faults if not is_promotion(text)]
    ids = [step.id or f"f{number}" for number, step in enumerate(plan.fault, 1)]
    promotions = {name: step for name, step in zip(ids, plan.fault, strict=True) if is_promotion(step.kind)}
    if promotions:
        steps = [table | {"id": name} for name, table in zip(ids, result["fault"], strict=True)]
        result["fault"] = [_detached(table, promotions) for table in steps if table["id"] not in promotions]
    return result


def is_promotion(text: str) -> bool:
    """Return whether a fault, as plans write it, is the promotion of a follower by an operator."""
    return effects_of(text).has(Need.PROMOTION)


def _detached(table: dict[str, Any], promotions: dict[str, FaultStep]) -> dict[str, Any]:
    """Return a fault that counts from what its promotion counted from, and that ends with an election in its place."""
    for name, promotion in reversed(promotions.items()):
        if name in (table.get("after"), table.get("during")):
            at = Duration(Duration.parse(table.get("at", "0s")).ns + promotion.at.ns)
            table = table | {"at": str(at), "after": promotion.after, "during": promotion.during}
    return table | {"until": ELECTION} if table.get("until") in promotions else table
