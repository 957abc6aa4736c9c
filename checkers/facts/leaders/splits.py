"""Finds the times of split brain: two nodes called themselves leader, or a fault and the broker's design allowed it."""

from collections.abc import Iterator
from itertools import combinations
from typing import Final, NamedTuple

from checkers.facts.causes.loss_causes import GRACE_NS
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.leaderships import leaderships
from checkers.facts.service.serving_conditions import last_effect

LATE_ANSWERS_NS: Final = 2_000_000_000
"""For so long after a split, clients may still get answers from the side that is discarded."""
SPLITTING: Final = (Effect.CUTS_NETWORK, Effect.FREEZES_PROCESS)


class Overlap(NamedTuple):
    """Two nodes both called themselves the leader from `begin` on, and one had stopped by `end`."""

    nodes: tuple[str, str]
    begin: int
    end: int


def possible_splits(facts: Facts, group: str) -> list[tuple[int, int]]:
    """Return the (begin, end) of each period in which a fault may have given a group two leaders. The result is empty
    unless the system is declared to allow split brain (`may_split`)."""
    nodes = set(facts.history.meta.groups[group].nodes)
    if not facts.history.meta.claims.may_split or len(nodes) < 2:
        return []
    spans = (_split_span(facts, group, fault) for fault in facts.faults if _hinders_communication(fault, nodes))
    return [span for span in spans if span is not None]


def _hinders_communication(fault: RecordedFault, nodes: set[str]) -> bool:
    """Tell whether a proven fault froze one of these nodes, or cut or degraded its network."""
    return fault.is_injection_proven and fault.has(*SPLITTING, Effect.DEGRADES_NETWORK) and fault.touches(nodes)


def _split_span(facts: Facts, group: str, fault: RecordedFault) -> tuple[int, int] | None:
    """Return (begin, end) of the time in which a fault may have given a group two leaders (split brain), or None.

    Either two leaders were observed (an overlap) by `GRACE_NS` after the fault, or the fault separated the replicas.
    The span includes `LATE_ANSWERS_NS`, in which the deposed side may still answer clients.
    """
    fault_end = last_effect(fault)
    overlap_ends = _ends_of_overlaps(facts, group, since=fault.inject_begin, until=fault_end + GRACE_NS)
    if not overlap_ends and not _separates(fault, set(facts.history.meta.groups[group].nodes)):
        return None
    return fault.inject_begin, max([fault_end, *overlap_ends]) + LATE_ANSWERS_NS


def _separates(fault: RecordedFault, nodes: set[str]) -> bool:
    """Tell whether a fault keeps some of these nodes from hearing each other: it cuts a link between two of them, or
    freezes a process. The caller passes only faults of these nodes. `fault.cut` has the disconnected pairs."""
    return any(nodes.issuperset(link) for link in fault.cut or ()) or fault.has(Effect.FREEZES_PROCESS)


def _ends_of_overlaps(facts: Facts, group: str, since: int, until: int) -> list[int]:
    """Return the end of each period with two leaders in a group that began between `since` and `until`."""
    return [overlap.end for overlap in leader_overlaps(facts, group) if since <= overlap.begin <= until]


def leader_overlaps(facts: Facts, group: str) -> Iterator[Overlap]:
    """Yield the spans in which two nodes both reported that they led a group.

    A leadership was reported from the time `first` to `last`; an overlap of these reports proves two leaders. It may
    have lasted beyond the last report, up to the time `before`.
    """
    for earlier, later in combinations(leaderships(facts, group), 2):
        if earlier.node != later.node and later.first <= earlier.last:
            one_had_stopped_by = min(earlier.before, later.before)
            yield Overlap((earlier.node, later.node), begin=later.first, end=one_had_stopped_by)
