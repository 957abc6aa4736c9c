"""Resolves a partition that lists single links, such as ``links:leader>follower-a``, to pairs of hosts. Pure."""

import random
import re
from collections.abc import Mapping, Sequence
from typing import Final

from nemesis.fault import FaultError
from nemesis.network import grudge
from nemesis.network.cut_text import render_hosts
from nemesis.parsing.shape_parsing import FOLLOWER_LETTERS, Link
from nemesis.recorded_choices import recorded_choices, with_targets
from nemesis.targets import TargetError, resolve
from nemesis.world import Pair, RoleReport

_LETTERED: Final = re.compile(rf"(.*follower)-[{FOLLOWER_LETTERS}]")


def ends_of(links: Sequence[Link]) -> list[str]:
    """Return the words at the ends of some links, each once."""
    return list(dict.fromkeys(word for link in links for word in (link.left, link.right)))


def target_of(word: str) -> str:
    """Return the target that a word of a partition stands for: ``follower`` for ``follower-a``, and else the word."""
    lettered = _LETTERED.fullmatch(word)
    return lettered[1] if lettered else word


class CutWords:
    """Finds the hosts that the words of one partition stand for. Followers with different letters are different
    nodes, and one letter is the same node wherever it stands."""

    def __init__(self, hosts: Sequence[str], roles: Mapping[str, RoleReport]) -> None:
        self._hosts = hosts
        self._roles = roles
        self._lettered: dict[str, tuple[str, ...]] = {}

    def hosts_of(self, word: str, rng: random.Random) -> tuple[str, ...]:
        """Return the hosts of a name or a role. Raises FaultError."""
        if word in self._hosts:
            return (word,)
        nodes = resolve(word, self._roles, rng) if target_of(word) == word else self._follower(word, rng)
        return tuple(self._roles[node].host for node in nodes)

    def _follower(self, word: str, rng: random.Random) -> tuple[str, ...]:
        if word not in self._lettered:
            taken = {node for nodes in self._lettered.values() for node in nodes}
            free_roles = {node: report for node, report in self._roles.items() if node not in taken}
            try:
                self._lettered[word] = resolve(target_of(word), free_roles, rng)
            except TargetError:
                if not taken:
                    raise
                raise FaultError(f"there is no further follower for {word}") from None
        return self._lettered[word]


def hosts_of_ends(
    links: Sequence[Link], hosts: Sequence[str], roles: Mapping[str, RoleReport], rng: random.Random
) -> dict[str, tuple[str, ...]]:
    """Return the hosts of each word in the links. A word means the same hosts in all links. Raises FaultError."""
    recorded_sides = dict(enumerate(recorded_choices(rng).sides))
    words = CutWords(hosts, roles)
    ends: dict[str, tuple[str, ...]] = {}
    for number, word in enumerate(ends_of(links)):
        ends[word] = words.hosts_of(word, with_targets(rng, recorded_sides.get(number, ())))
    return ends


def lost_pairs(links: Sequence[Link], ends: Mapping[str, Sequence[str]]) -> frozenset[Pair]:
    """Return the ordered pairs of hosts whose packets these links lose. `ends` is the result of `hosts_of_ends`."""
    return frozenset(
        pair
        for link in links
        for source, destination in link.directions
        for pair in grudge.one_way(ends[source], ends[destination])
    )


def render_links(links: Sequence[Link], sides: Sequence[Sequence[str]]) -> str:
    """Describe the links, as in "a cut off from b; nothing from b reaches c". `sides` has the hosts of `ends_of`."""
    names = dict(zip(ends_of(links), map(render_hosts, sides), strict=True))
    clauses = []
    for link in links:
        source, destination = (names[word] for word in link.directions[0])
        is_two_way = len(link.directions) == 2
        clauses.append(
            f"{source} cut off from {destination}" if is_two_way else f"nothing from {source} reaches {destination}"
        )
    return "; ".join(clauses)
