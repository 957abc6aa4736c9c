"""Keeps the outage of one group out of the figures of a fault in another, where groups have no node in common."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from checkers.checks.service.consumer_standstill import DELIVERY
from checkers.checks.service.recovery import Recovery
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.fault_groups import groups_hit
from checkers.facts.group_outages import has_independent_groups
from checkers.summary import RecoveryState


def without_outages_of_other_groups(facts: Facts, measured: list[Recovery]) -> list[Recovery]:
    """Return the rows without those that show a fault beside the outage of a group that only another fault has hit.

    That other fault keeps a figure that is at least as long, so no outage escapes a bound.
    """
    meta = facts.history.meta
    if not has_independent_groups(meta):
        return measured
    hit = {window.id: groups_hit(meta, window) for window in facts.windows}
    by_scope: dict[str, list[Recovery]] = {}
    by_fault: dict[str, list[Recovery]] = {}
    for row in measured:
        by_scope.setdefault(row.scope, []).append(row)
        by_fault.setdefault(row.window.id, []).append(row)

    def is_of_other_group(row: Recovery) -> bool:
        group, own_groups = _group_of_scope(row.scope), hit[row.window.id]
        if group in own_groups:
            return False
        owners = (other for other in by_scope[row.scope] if _includes(other, row))
        if group:
            return any(group in hit[owner.window.id] for owner in owners)
        return any(own_groups.isdisjoint(hit[owner.window.id]) for owner in owners)

    kept = []
    for row in measured:
        if not is_of_other_group(row):
            kept.append(row)
        elif not _group_of_scope(row.scope):
            own_scopes = {f"{row.scope} {group}" for group in hit[row.window.id]}
            kept.append(_own_share(row, [own for own in by_fault[row.window.id] if own.scope in own_scopes]))
    return kept


def _group_of_scope(scope: str) -> str:
    """Return the group of a scope such as `send broker-a` or `send lab/broker-a/0`; empty for a scope of all groups."""
    part = scope.partition(" ")[2]
    return split_queue(part)[1] if "/" in part else part


def _includes(outer: Recovery, row: Recovery) -> bool:
    """Tell whether `outer` has an outage that overlaps the figure of `row`, and is no shorter at either end."""
    overlaps = outer.possible[0] < row.possible[1] and row.possible[0] < outer.possible[1]
    return outer.has_outage and overlaps and outer.lower >= row.lower and outer.upper >= row.upper


def _own_share(whole: Recovery, of_own_groups: Sequence[Recovery]) -> Recovery:
    """Return a fault's row for all groups, when a fault in another group has the same outage. Its sends were unserved
    for no longer than those to its own groups. Its consumers have no figure if they had stalled before it."""
    begin = whole.window.inject_begin
    if whole.scope != DELIVERY:
        own = max(of_own_groups, key=lambda row: row.upper, default=whole)
        return replace(own, scope=whole.scope) if own.upper < whole.upper else whole
    if not whole.has_outage or whole.certain[0] >= begin:
        return whole
    nothing, rest = (begin, begin), (begin, whole.possible[1])
    return replace(whole, state=RecoveryState.NO_DATA, certain=nothing, possible=rest, gap=nothing, began_before=True)
