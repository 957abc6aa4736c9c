"""Tells which replica groups a fault can have disturbed directly, in a cluster whose groups share no node."""

from collections.abc import Iterable, Mapping

from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.history.meta import Meta


def has_independent_groups(meta: Meta) -> bool:
    """Return whether there are several groups, and no node belongs to two of them."""
    nodes = [node for group in meta.groups.values() for node in group.nodes]
    return len(meta.groups) > 1 and len(nodes) == len(set(nodes))


def groups_hit(meta: Meta, fault: RecordedFault) -> frozenset[str]:
    """Return the replica groups that a fault can have disturbed directly: those of its targets and of its cut links.

    If that cannot be narrowed down, all groups are returned.
    """
    cut_links = fault.cut  # empty if the fault cuts nothing, None if its links are unknown
    if cut_links is None or not _targets_only_independent_groups(meta, fault):
        return frozenset(meta.groups)
    group_by_target = _group_by_target(meta)
    targeted = {group_by_target[target] for target in fault.targets}
    group_by_host = {meta.host_of(target): group for target, group in group_by_target.items()}
    return frozenset(targeted | _groups_with_cut_links(cut_links, group_by_host))


def _group_by_target(meta: Meta) -> dict[str, str]:
    """Return the replica group for each name that a fault can target: the group's own, and those of its nodes."""
    return {target: name for name, group in meta.groups.items() for target in (name, *group.nodes)}


def _targets_only_independent_groups(meta: Meta, fault: RecordedFault) -> bool:
    """Tell whether every target of a fault belongs to a replica group, and the groups share no node."""
    if fault.is_command or not fault.targets:  # it may have hit anything
        return False
    return has_independent_groups(meta) and set(fault.targets).issubset(_group_by_target(meta))


def _groups_with_cut_links(cut_links: Iterable[tuple[str, str]], group_by_host: Mapping[str, str]) -> set[str]:
    """Return the groups that have a cut link between their own hosts, or to a host of no group, such as a client. A
    link between two different groups does not count, since neither needs it."""
    affected: set[str] = set()
    for link in cut_links:
        groups_at_ends = {group_by_host[host] for host in link if host in group_by_host}
        if len(groups_at_ends) == 1:
            affected |= groups_at_ends
    return affected
