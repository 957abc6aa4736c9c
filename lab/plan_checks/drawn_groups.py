"""Warns of overlapping faults that seem to be meant for one group, although each draws its group by itself."""

import re
from collections.abc import Iterator, Sequence
from itertools import combinations, islice
from typing import Final

from lab.generator.faults import FaultPlan
from lab.plans.topology import Topology
from nemesis.catalogue import parse
from nemesis.effects import Effect

WARNINGS_SHOWN: Final = 3
_ROLE_IN_ANY_GROUP: Final = re.compile(r"(?:^|[:+\[,]|isolate-)(master|leader|slave|follower)(?![\w/-])")


def drawn_group_warnings(topology: Topology, faults: Sequence[FaultPlan]) -> list[str]:
    """Return a warning for each of the first pairs of such faults; none unless there are groups on separate nodes."""
    if len({group.nodes for group in topology.groups}) < 2:
        return []
    return list(islice(_warnings(topology, sorted(faults, key=lambda fault: fault.at_ns)), WARNINGS_SHOWN))


def _warnings(topology: Topology, faults: Sequence[FaultPlan]) -> Iterator[str]:
    roles = {fault.id: _drawn_role(fault) for fault in faults}
    groups = {fault.id: _named_group(topology, fault) for fault in faults}
    for first, second in combinations([fault for fault in faults if roles[fault.id] or groups[fault.id]], 2):
        role = roles[second.id] or roles[first.id]
        if role and _is_active(first, second.at_ns):
            group = groups[first.id] or groups[second.id] or topology.groups[0].name
            yield (
                f"Warning: {first.id} and {second.id} overlap, and may draw different groups. "
                f"To hit one group, name it in both, as in {group}/{role}."
            )


def _drawn_role(fault: FaultPlan) -> str:
    """Return the role that a fault aims at without naming a group; empty if there is none."""
    found = _ROLE_IN_ANY_GROUP.search(parse(fault.spec).asked)
    return found[1] if found else ""


def _named_group(topology: Topology, fault: FaultPlan) -> str:
    names = set(parse(fault.spec).names)
    return next((group.name for group in topology.groups if names & {group.name, *group.nodes}), "")


def _is_active(fault: FaultPlan, at_ns: int) -> bool:
    """Tell whether a fault that has begun still lasts at an instant. A promotion is over at once."""
    return not fault.effects.has(Effect.PROMOTES) if fault.heal_ns is None else at_ns < fault.heal_ns
