"""Tells which groups a fault can have disturbed directly, where groups have no node in common."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from checkers.facts.fault_windows import Window
from checkers.history.meta import Meta


def has_independent_groups(meta: Meta) -> bool:
    """Return whether there are several groups, and no node belongs to two of them."""
    nodes = [node for group in meta.groups.values() for node in group.nodes]
    return len(meta.groups) > 1 and len(nodes) == len(set(nodes))


def groups_hit(meta: Meta, fault: Window) -> frozenset[str]:
    """Return the names of the replica groups that a fault can have disturbed directly.

    They are the groups of its targets, and those whose nodes it cuts off from each other, from clients or from name
    servers. All groups are returned if they share nodes, if a target belongs to no group, or if the fault does not say
    what it hit.
    """
    group_by_name = {node: name for name, group in meta.groups.items() for node in (name, *group.nodes)}
    targets_only_groups = bool(fault.targets) and not fault.is_command and group_by_name.keys() >= set(fault.targets)
    if not has_independent_groups(meta) or not targets_only_groups or fault.cut is None:
        return frozenset(meta.groups)
    targeted = {group_by_name[target] for target in fault.targets}
    group_by_host = {meta.host_of(node): group for node, group in group_by_name.items()}
    return frozenset(targeted | _groups_with_cut_links(fault.cut, group_by_host))


def _groups_with_cut_links(cut_links: Iterable[tuple[str, str]], group_by_host: Mapping[str, str]) -> set[str]:
    """Return the groups that have a cut link between their own hosts, or to a host of no group, such as a client. A
    link between two different groups does not count, since neither needs it."""
    affected: set[str] = set()
    for link in cut_links:
        groups_at_ends = {group_by_host[host] for host in link if host in group_by_host}
        if len(groups_at_ends) == 1:
            affected |= groups_at_ends
    return affected
