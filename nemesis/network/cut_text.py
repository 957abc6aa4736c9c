"""Renders the sides of a partition, and which hosts reach each other, as text."""

from collections.abc import Sequence

from nemesis.world import Pair

MAX_NAMED_HOSTS = 3
"""The most hosts that a description names; of more it gives the number."""


def render_sides(sides: Sequence[Sequence[str]]) -> str:
    """Describe the sides of a partition, as in "a and b cut off from c"."""
    first, *others = (render_hosts(side) for side in sides)
    listed_hosts = [host for side in sides for host in side]
    sides_overlap = len(set(listed_hosts)) < len(listed_hosts)
    if sides_overlap:
        return f"only these reach each other: {'; '.join((first, *others))}"
    return f"{first} cut off from {' and from '.join(others)}"


def render_bridge(left: Sequence[str], right: Sequence[str]) -> str:
    """Describe two sides that share one host, as in "a cut off from c; b hears both"."""
    (bridge_host,) = set(left) & set(right)
    only_left = [host for host in left if host != bridge_host]
    only_right = [host for host in right if host != bridge_host]
    return f"{render_hosts(only_left)} cut off from {render_hosts(only_right)}; {bridge_host} hears both"


def render_hosts(hosts: Sequence[str]) -> str:
    """Return "a, b and c", or "5 hosts" if there are too many to name."""
    if len(hosts) > MAX_NAMED_HOSTS:
        return f"{len(hosts)} hosts"
    if len(hosts) < 2:
        return "".join(hosts)
    *others, last = hosts
    return f"{', '.join(others)} and {last}"


def render_matrix(hosts: Sequence[str], passing: frozenset[Pair]) -> list[str]:
    """Return a row for each source with a character for each destination: 1 if packets pass, 0 if they are lost."""

    def cell(source: str, destination: str) -> str:
        if source == destination:
            return "-"
        return "1" if (source, destination) in passing else "0"

    def row(source: str) -> str:
        return "".join(cell(source, destination) for destination in hosts)

    return [row(source) for source in hosts]
