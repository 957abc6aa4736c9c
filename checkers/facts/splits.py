"""Finds the times in which a group had two leaders, or may have had them by its claims."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import combinations
from typing import Final, NamedTuple

from checkers.facts.facts import Facts
from checkers.facts.fault_effects import Effect
from checkers.facts.leaderships import leaderships
from checkers.facts.loss_causes import GRACE_NS
from checkers.facts.serving_conditions import last_effect

SETTLING_NS: Final = 2_000_000_000
"""For so long after a split, clients may still get answers from the side that is discarded."""
SPLITTING: Final = (Effect.CUTS_NETWORK, Effect.FREEZES_PROCESS)


class Overlap(NamedTuple):
    """Two nodes both called themselves the leader from `begin` on, and one had stopped by `end`."""

    nodes: tuple[str, str]
    begin: int
    end: int


def possible_splits(facts: Facts, group: str) -> list[tuple[int, int]]:
    """Return the spans in which a group may have had two leaders, in a system that admits split brain: from a fault
    that keeps its replicas apart until shortly after that is over and only one leader is left."""
    meta = facts.history.meta
    nodes = set(meta.groups[group].nodes)
    if not meta.claims.may_split or len(nodes) < 2:
        return []
    spans = []
    for fault in facts.windows:
        may_split = (
            fault.is_injection_proven and fault.has(*SPLITTING, Effect.DEGRADES_NETWORK) and fault.touches(nodes)
        )
        if not may_split:
            continue
        fault_end = last_effect(fault)
        two_leaders_until = _ends_of_overlaps(facts, group, fault.inject_begin, fault_end + GRACE_NS)
        cuts_replicas_apart = any(nodes.issuperset(pair) for pair in fault.cut or ())
        if two_leaders_until or cuts_replicas_apart or fault.has(Effect.FREEZES_PROCESS):
            spans.append((fault.inject_begin, max([fault_end, *two_leaders_until]) + SETTLING_NS))
    return spans


def _ends_of_overlaps(facts: Facts, group: str, since: int, until: int) -> list[int]:
    """Return the end of each period with two leaders in a group that began between `since` and `until`."""
    return [overlap.end for overlap in leader_overlaps(facts, group) if since <= overlap.begin <= until]


def leader_overlaps(facts: Facts, group: str) -> Iterator[Overlap]:
    """Yield the times in which two nodes both reported that they led a group."""
    for earlier, later in combinations(leaderships(facts, group), 2):
        if earlier.node != later.node and later.first <= earlier.last:
            one_had_stopped_by = min(earlier.before, later.before)
            yield Overlap((earlier.node, later.node), begin=later.first, end=one_had_stopped_by)
