"""Warns of overlapping faults that seem meant for one replica group, although each picks its group at random."""

import re
from collections.abc import Iterator, Sequence
from itertools import combinations, islice
from typing import Final

from lab.plan.plan import Plan
from lab.plan.schedules.faults import FaultPlan, fault_schedule
from lab.plan.topology import Topology, topology_of
from nemesis.catalogue import parse
from nemesis.effects import Effect

WARNINGS_SHOWN: Final = 3
_ROLE_IN_ANY_GROUP: Final = re.compile(r"(?:^|[:+\[,]|isolate-)(master|leader|slave|follower)(?![\w/-])")
DRAWN_GROUPS: Final = "Simultaneous faults may hit different groups, since not all of them name one."


def drawn_group_caveats(plan: Plan) -> list[str]:
    """Return a caveat for the result of a plan that aims at one of its unequal groups, or whose listed faults get
    `drawn_group_warnings`."""
    if plan.cluster.aim and (plan.nodes or plan.cluster.sizes):
        return [f"Faults that name no group aim at {plan.cluster.aim}; `--set cluster.aim=GROUP` tests another."]
    if len(plan.fault) < 2:
        return []
    return [DRAWN_GROUPS] if drawn_group_warnings(topology_of(plan), fault_schedule(plan, plan.seed or 0)) else []


def drawn_group_warnings(topology: Topology, faults: Sequence[FaultPlan]) -> list[str]:
    """Return warnings about overlapping faults that each draw their group at random, and so may hit different ones.

    Only the first few pairs are named. There are none unless the cluster has groups on separate nodes.
    """
    if topology.aim or len({group.nodes for group in topology.groups}) < 2:
        return []
    return list(islice(_overlap_warnings(topology, sorted(faults, key=lambda fault: fault.at_ns)), WARNINGS_SHOWN))


def _overlap_warnings(topology: Topology, faults: Sequence[FaultPlan]) -> Iterator[str]:
    """Yield a warning for each two overlapping faults of which one names a role without a group. `faults` are in the
    order of time."""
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
    """Return the group that a fault names, by itself or by one of its nodes; empty if it names none."""
    names = set(parse(fault.spec).names)
    return next((group.name for group in topology.groups if names & {group.name, *group.nodes}), "")


def _is_active(fault: FaultPlan, at_ns: int) -> bool:
    """Tell whether a fault that has begun still lasts at an instant. A promotion is over at once."""
    if fault.heal_ns is None:
        return not fault.effects.has(Effect.PROMOTES)
    return at_ns < fault.heal_ns
