"""Keeps the outage of one group out of the figures of a fault in another, where groups have no node in common."""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set
from dataclasses import replace

from checkers.checks.service.consumer_standstill import DELIVERY
from checkers.checks.service.recovery import Recovery
from checkers.facts.facts import Facts
from checkers.facts.fault_groups import groups_hit, has_independent_groups
from checkers.summary import RecoveryState


def drop_outages_of_other_groups(facts: Facts, measured: list[Recovery]) -> list[Recovery]:
    """Return the measured recovery times, without those that blame a fault for the outage of a replica group that it
    did not hit.

    The fault that did hit that group keeps a figure that is at least as long, so no outage escapes a bound.
    """
    meta = facts.history.meta
    if not has_independent_groups(meta):
        return measured
    groups_by_fault = {window.id: groups_hit(meta, window) for window in facts.windows}
    by_scope: dict[str, list[Recovery]] = {}
    by_fault: dict[str, list[Recovery]] = {}
    for row in measured:
        by_scope.setdefault(row.scope, []).append(row)
        by_fault.setdefault(row.window.id, []).append(row)

    kept = []
    for row in measured:
        is_cluster_wide = not row.group
        if not _is_caused_in_other_group(row, by_scope[row.scope], groups_by_fault):
            kept.append(row)
        elif is_cluster_wide:
            own_scopes = {f"{row.scope} {group}" for group in groups_by_fault[row.window.id]}
            own_group_rows = [other for other in by_fault[row.window.id] if other.scope in own_scopes]
            kept.append(_limit_to_own_groups(row, own_group_rows))
    return kept


def _is_caused_in_other_group(
    row: Recovery, same_scope: Sequence[Recovery], groups_by_fault: Mapping[str, Set[str]]
) -> bool:
    """Tell whether the outage measured for one fault (`row`) is explained by another fault, which hit a replica group
    that this one did not. `same_scope` has the outages of all faults among the same operations."""
    hit_by_own_fault = groups_by_fault[row.window.id]
    if row.group in hit_by_own_fault:
        return False
    covering_faults = (other.window for other in same_scope if _covers_outage(other, row))
    if row.group:
        return any(row.group in groups_by_fault[fault.id] for fault in covering_faults)
    # The row is about the whole cluster.
    return any(hit_by_own_fault.isdisjoint(groups_by_fault[fault.id]) for fault in covering_faults)


def _covers_outage(outer: Recovery, row: Recovery) -> bool:
    """Tell whether the outage in `outer` can explain the one in `row`: they overlap, and neither the lower nor the
    upper bound of its length is smaller."""
    overlaps = outer.possible_begin < row.possible_end and row.possible_begin < outer.possible_end
    return outer.has_outage and overlaps and outer.lower >= row.lower and outer.upper >= row.upper


def _limit_to_own_groups(whole: Recovery, own_group_rows: Sequence[Recovery]) -> Recovery:
    """Return a fault's cluster-wide recovery time (`whole`), reduced to the part that this fault can have caused.

    It is used when a fault in another replica group shares the outage. The time for sends is limited to the longest in
    `own_group_rows`, those of the groups that this fault hit. Consumers get no figure if they had stalled before the
    fault.
    """
    injected_at = whole.window.inject_begin
    if whole.scope != DELIVERY:
        longest = max(own_group_rows, key=lambda row: row.upper, default=whole)
        return replace(longest, scope=whole.scope) if longest.upper < whole.upper else whole
    stalled_before_fault = whole.has_outage and whole.certain_begin < injected_at
    if not stalled_before_fault:
        return whole
    empty_span = (injected_at, injected_at)
    since_fault = (injected_at, whole.possible_end)
    return replace(
        whole,
        state=RecoveryState.NO_DATA,
        certain_span=empty_span,
        possible_span=since_fault,
        gap=empty_span,
        began_before=True,
    )
