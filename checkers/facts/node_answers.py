"""What each node answered, to the lab and to clients, indexed by the time of the request. Checks ask for the answers
during each fault, and would otherwise read the whole run once for every fault."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from operator import attrgetter
from typing import Final

import numpy as np

from checkers.facts.observations import Observed, Status
from checkers.history.columns import HANDLE, MODE_SUBSCRIBE, OK, History, Int

_REQUEST_TIME: Final = attrgetter("asked_at")


class NodeAnswers:
    """The answers of all nodes. The index of a node is built when it is first needed."""

    def __init__(self, history: History, observed: Observed) -> None:
        self._history = history
        self._observed = observed
        self._statuses: dict[str, list[Status]] = {}
        self._operations: dict[str, tuple[Int, Int, Int]] = {}

    def statuses(self, node: str, after: int, before: int) -> list[Status]:
        """Return the node's answers to status requests that were sent between two instants, in that order."""
        if node not in self._statuses:
            statuses = (*self._observed.statuses, *self._observed.appointed)
            self._statuses[node] = sorted((s for s in statuses if s.node == node and s.answered), key=_REQUEST_TIME)
        ordered = self._statuses[node]
        start = bisect_right(ordered, after, key=_REQUEST_TIME)
        stop = bisect_left(ordered, before, key=_REQUEST_TIME)
        return ordered[start:stop]

    def operations(self, node: str, after: int, before: int) -> list[tuple[int, int]]:
        """Return the two events of each operation that began and was answered ok by the node between two instants.

        Messages that subscribed consumers received are left out, since the time of their request is not known.
        """
        if node not in self._operations:
            self._operations[node] = self._sorted_operations(node)
        begun, invoked, returned = self._operations[node]
        rows = np.arange(np.searchsorted(begun, after, side="right"), np.searchsorted(begun, before))
        rows = rows[self._history.events.time[returned[rows]] < before]
        return list(zip(invoked[rows].tolist(), returned[rows].tolist(), strict=True))

    def _sorted_operations(self, node: str) -> tuple[Int, Int, Int]:
        """Return the sends and reads that a node answered ok, sorted by their beginning, as three parallel arrays: the
        time of the invocation, its event index, and the event index of the answer."""
        history = self._history
        sends = history.sends
        reads = history.reads
        addresses = [number for number, name in enumerate(history.nodes) if history.meta.node_at(name) == node]
        is_its_send = (sends.type == OK) & np.isin(sends.node, addresses) & (sends.returned >= 0)
        is_its_read = (reads.type == OK) & np.isin(reads.node, addresses) & (reads.returned >= 0)
        is_its_read &= (reads.kind != HANDLE) & (reads.mode != MODE_SUBSCRIBE)
        invoked = np.concatenate([sends.invoked[is_its_send], reads.invoked[is_its_read]])
        returned = np.concatenate([sends.returned[is_its_send], reads.returned[is_its_read]])
        order = np.argsort(history.events.time[invoked], kind="stable")
        return history.events.time[invoked[order]], invoked[order], returned[order]
