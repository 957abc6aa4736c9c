"""Shapes of partitions, as sets of ordered pairs of hosts whose packets are lost (Jepsen's word is grudge). Pure.

``components`` are lists of hosts that hear each other; a host in no component, or in several, is cut from nobody that
shares one with it. Shapes follow the vocabulary of Jepsen's nemesis package: halves, one isolated, bridge, majorities
ring, and one-way variants; clients and name servers are members like all others, or stay free.
"""

import itertools
import random
from collections.abc import Iterable, Sequence

from nemesis.world import Pair

Grudge = frozenset[Pair]


def both_ways(side: Sequence[str], other: Sequence[str]) -> Grudge:
    """Return the (source, destination) links between two sides, in both directions. A host on both sides is exempt."""
    return one_way(side, other) | one_way(other, side)


def one_way(sources: Sequence[str], destinations: Sequence[str]) -> Grudge:
    """Return the pairs from each source to each destination, except those of a host that is in both lists."""
    shared = set(sources) & set(destinations)
    return frozenset((a, b) for a in sources for b in destinations if not {a, b} & shared)


def split(components: Sequence[Sequence[str]]) -> Grudge:
    """Return the (source, destination) links to cut so that hosts reach only the members of their own components."""
    peers: dict[str, set[str]] = {}
    for component in components:
        for host in component:
            peers.setdefault(host, set()).update(component)
    return frozenset((a, b) for a, b in itertools.permutations(peers, 2) if b not in peers[a])


def isolate(hosts: Sequence[str], lonely: Sequence[str]) -> Grudge:
    """Return the links to cut so that the `lonely` hosts reach each other, but no other host."""
    return both_ways(lonely, [host for host in hosts if host not in lonely])


def isolate_each(hosts: Sequence[str], lonely: Sequence[str]) -> Grudge:
    """Return the links to cut so that each `lonely` host reaches no other host at all."""
    return frozenset(pair for host in lonely for pair in isolate(hosts, [host]))


def inward(hosts: Sequence[str], deaf: Sequence[str]) -> Grudge:
    """Return the links from all other hosts to the `deaf` ones, for a one-way partition."""
    return one_way([host for host in hosts if host not in deaf], deaf)


def outward(hosts: Sequence[str], mute: Sequence[str]) -> Grudge:
    """Return the links from the `mute` hosts to all others, for a one-way partition."""
    return one_way(mute, [host for host in hosts if host not in mute])


def halves(hosts: Sequence[str], rng: random.Random, groups: Sequence[Sequence[str]] = ()) -> list[list[str]]:
    """Split the hosts into two random halves. If their number is odd, the first half is the smaller one.

    At least one of the `groups` gets hosts in both halves, if any has two of the hosts. The numbers drawn from `rng`
    do not depend on that, so the later faults of a seed do not either.
    """
    shuffled = rng.sample(list(hosts), len(hosts))
    middle = len(shuffled) // 2
    divisible = [members for group in groups if len(members := set(group).intersection(hosts)) > 1]
    further_draws = random.Random(" ".join(shuffled))
    while divisible and not any(0 < len(group.intersection(shuffled[:middle])) < len(group) for group in divisible):
        further_draws.shuffle(shuffled)
    return [_in_order(hosts, shuffled[:middle]), _in_order(hosts, shuffled[middle:])]


def bridge(hosts: Sequence[str], rng: random.Random) -> list[list[str]]:
    """Split three or more hosts into two random sides of a partition. One host, the bridge, is on both sides."""
    shuffled = rng.sample(list(hosts), len(hosts))
    bridge_host = shuffled[0]
    rest = shuffled[1:]
    middle = len(rest) // 2
    return [_in_order(hosts, [*rest[:middle], bridge_host]), _in_order(hosts, [*rest[middle:], bridge_host])]


def majorities_ring(hosts: Sequence[str], rng: random.Random) -> Grudge:
    """Return the pairs to cut so that each host hears a different majority, counting itself. Needs three hosts.

    The hosts form a ring in random order, and each hears equally many neighbours on both sides. That can be one host
    more than a majority needs. In a ring of three, each host hears only the next one.
    """
    ring = rng.sample(list(hosts), len(hosts))
    if len(ring) == 3:
        first, second, third = ring
        return frozenset([(third, first), (first, second), (second, third)])
    majority = len(ring) // 2 + 1
    neighbours_per_side = majority // 2
    pairs = []
    for a, b in itertools.permutations(range(len(ring)), 2):
        steps = abs(a - b)
        distance = min(steps, len(ring) - steps)
        if distance > neighbours_per_side:
            pairs.append((ring[a], ring[b]))
    return frozenset(pairs)


def without(grudge: Iterable[Pair], free: Sequence[str]) -> Grudge:
    """Return the cut links (`grudge`), except those from or to a host in `free`."""
    return frozenset((a, b) for a, b in grudge if a not in free and b not in free)


def _in_order(hosts: Sequence[str], chosen: Sequence[str]) -> list[str]:
    """Return the `chosen` hosts in the order that they have in `hosts`."""
    return [host for host in hosts if host in chosen]
