"""The dependency graph of transactions, and its cycles (Adya 1999; Kingsbury & Alvaro 2020).

The kinds of dependency of a later transaction on an earlier one are: `ww`, it overwrote the earlier one's value; `wr`,
it read that value; `rw` (anti-dependency), it overwrote what the earlier one had read; `rt`, it was called after the
earlier one had returned. Each isolation level forbids some cycles.
"""

from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from operator import itemgetter
from typing import Any, Final

import rustworkx

WW, WR, RW, RT, THROUGH = "ww", "wr", "rw", "rt", "on"
"""Kinds of dependency. `on` leads out of a helping node, and is of the kind that led there."""

CYCLE_KINDS: Final = {
    "read-committed": (WW, WR, THROUGH),
    "snapshot-isolation": (WW, WR, RW, THROUGH),
    "serializable": (WW, WR, RW, THROUGH),
    "strict-serializable": (WW, WR, RW, RT, THROUGH),
}
"""The kinds of edges whose cycles a level forbids. Snapshot isolation allows cycles with two `rw` in a row."""

STARTS_MAX: Final = 64
"""From how many nodes a shortest cycle is searched."""

Edge = tuple[int, int, str, Any]
"""From, to, kind, and the (key, value) that the dependency is about."""
_ENDS: Final = itemgetter(0, 1)


@dataclass(slots=True)
class Graph:
    """The dependencies of the transactions 0 … `count` - 1; higher numbers are auxiliary nodes."""

    count: int
    edges: list[Edge] = field(default_factory=list)
    size: int = 0

    def __post_init__(self) -> None:
        self.size = self.count

    def node(self) -> int:
        """Return a new auxiliary node."""
        self.size += 1
        return self.size - 1

    def add(self, earlier: int, later: int, kind: str, about: Any = None) -> None:
        """Add a dependency of a later transaction on an earlier one."""
        if earlier != later:
            self.edges.append((earlier, later, kind, about))

    def add_between(self, earlier: Sequence[int], later: Sequence[int], kind: str, about: Any) -> None:
        """Add a dependency of each of some transactions on each of others, through an auxiliary node to keep the number
        linear.

        A transaction on both sides gets direct edges, since through the node it would depend on itself. Two such
        transactions depend on each other, which is a cycle.
        """
        if not earlier or not later:
            return
        later_rows = set(later)
        on_both_sides = sorted(later_rows.intersection(earlier))
        node = self.node()
        for row in later_rows:
            self.add(node, row, THROUGH)
        for row in set(earlier) - later_rows:
            self.add(row, node, kind, about)
        for first, second in zip(on_both_sides, on_both_sides[1:] + on_both_sides[:1], strict=True):
            self.add(first, second, kind, about)
        for second in sorted(later_rows) if on_both_sides else ():
            self.add(on_both_sides[0], second, kind, about)

    def add_real_time(self, call: Sequence[int], returned: Sequence[int | None]) -> None:
        """Add the real-time dependencies: a chain of auxiliary nodes, one a return, keeps their number linear."""
        rows = sorted((row for row, end in enumerate(returned) if end is not None), key=lambda row: returned[row] or 0)
        ends = [returned[row] or 0 for row in rows]
        first_link = self.size
        linked = 0
        edges = self.edges
        for row in sorted(range(len(call)), key=call.__getitem__):
            while linked < len(rows) and ends[linked] < call[row]:
                link = first_link + linked
                edges.append((rows[linked], link, RT, None))
                if linked:
                    edges.append((link - 1, link, RT, None))
                linked += 1
            if linked:
                edges.append((first_link + linked - 1, row, RT, None))
        self.size += linked

    def cycle(self, level: str) -> list[Edge] | None:
        """Return a short cycle that the level forbids, None if there is none.

        It is one that the weakest possible level forbids.
        """
        allowed = CYCLE_KINDS[level]
        on_cycles = _edges_on_cycles(self.size, [edge for edge in self.edges if edge[2] in allowed])
        if not on_cycles:
            return None
        for weaker, kinds in CYCLE_KINDS.items():
            considered = [edge for edge in on_cycles if edge[2] in kinds]
            cycle = (
                _cycle_without_adjacent_rw(considered)
                if weaker == "snapshot-isolation"
                else _shortest_cycle(_edges_on_cycles(self.size, considered))
            )
            if cycle is not None or weaker == level:
                return cycle
        return None

    def order(self) -> list[int]:
        """Return the transactions in an order that keeps all dependencies; the graph must have no cycle."""
        graph = _directed_graph(self.size, map(_ENDS, self.edges))
        return [node for node in rustworkx.topological_sort(graph) if node < self.count]


def _edges_on_cycles(size: int, edges: Sequence[Edge]) -> list[Edge]:
    """Return the edges that lie on cycles."""
    if not (found := components(size, map(_ENDS, edges))):
        return []
    component = [0] * size
    for number, members in enumerate(found, 1):
        for node in members:
            component[node] = number
    return [edge for edge in edges if component[edge[0]] and component[edge[0]] == component[edge[1]]]


def _cycle_without_adjacent_rw(edges: Iterable[Edge]) -> list[Edge] | None:
    """Return a cycle without two `rw` in a row. For that each node is doubled, by whether an `rw` edge led to it."""
    split: list[Edge] = []
    for source, target, kind, about in edges:
        if kind == RW:
            split.append((2 * source, 2 * target + 1, kind, about))
        else:
            split += [
                (2 * source + after_rw, 2 * target + (after_rw if kind == THROUGH else 0), kind, about)
                for after_rw in (0, 1)
            ]
    size = max((max(edge[:2]) for edge in split), default=-1) + 1
    cycle = _shortest_cycle(_edges_on_cycles(size, split))
    return None if cycle is None else [(source // 2, target // 2, kind, about) for source, target, kind, about in cycle]


def _shortest_cycle(edges: Sequence[Edge]) -> list[Edge] | None:
    """Return the shortest cycle through one of the first `STARTS_MAX` nodes."""
    edges_from: dict[int, list[Edge]] = {}
    for edge in edges:
        edges_from.setdefault(edge[0], []).append(edge)
    best: list[Edge] | None = None
    for start in list(edges_from)[:STARTS_MAX]:
        reached_by: dict[int, Edge] = {}
        queue = deque([start])
        while queue and start not in reached_by:
            for edge in edges_from.get(queue.popleft(), ()):
                if edge[1] not in reached_by:
                    reached_by[edge[1]] = edge
                    queue.append(edge[1])
        if start not in reached_by:
            continue
        path = [reached_by[start]]
        while path[-1][0] != start:
            path.append(reached_by[path[-1][0]])
        if best is None or len(path) < len(best):
            best = path[::-1]
    return best


def anomaly_of(cycle: Iterable[Edge]) -> str:
    """Return the anomaly that a cycle is: G0, G1c, G-single, G-nonadjacent or G2, with `-realtime` if it has real-time
    edges.

    Only G2 has two anti-dependencies in a row, so it is the one that snapshot isolation allows.
    """
    kinds = [edge[2] for edge in cycle if edge[2] != THROUGH]
    if RW not in kinds:
        name = "G1c" if WR in kinds else "G0"
    elif kinds.count(RW) == 1:
        name = "G-single"
    else:
        name = "G2" if (RW, RW) in pairwise([*kinds, kinds[0]]) else "G-nonadjacent"
    if RT not in kinds:
        return name
    return f"{name}-realtime" if set(kinds) != {RT} else "realtime"


def common_name_of(cycle: Iterable[Edge]) -> str:
    """Return the name that a cycle has beside that of its class, `write skew` or `long fork`; else an empty text."""
    kinds = [edge[2] for edge in cycle if edge[2] != THROUGH]
    if set(kinds) == {RW}:
        return "write skew"
    return (
        "long fork" if kinds in ([WR, RW] * (len(kinds) // 2), [RW, WR] * (len(kinds) // 2)) and len(kinds) > 2 else ""
    )


def components(size: int, edges: Iterable[tuple[int, int]]) -> list[list[int]]:
    """Return the strongly connected components with more than one node, of a graph with the nodes 0 … `size` - 1."""
    graph = _directed_graph(size, edges)
    if rustworkx.is_directed_acyclic_graph(graph):  # the usual case, which this tells in a fraction of the time
        return []
    return [members for members in rustworkx.strongly_connected_components(graph) if len(members) > 1]


def _directed_graph(size: int, edges: Iterable[tuple[int, int]]) -> rustworkx.PyDiGraph[int, None]:
    graph: rustworkx.PyDiGraph[int, None] = rustworkx.PyDiGraph()
    graph.add_nodes_from(range(size))
    graph.add_edges_from_no_data(list(edges))
    return graph
