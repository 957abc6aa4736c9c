"""Indexes each node's responses by the time of the request, so that checks can look up those during a fault.

It has the responses to the lab and to clients. Without it, checks would read the whole run once for every fault.
"""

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
        """Return a node's answers to the status requests that were sent between two times, sorted by request time."""
        if node not in self._statuses:
            statuses = (*self._observed.statuses, *self._observed.appointed)  # Raft members; masters and slaves
            self._statuses[node] = sorted((s for s in statuses if s.node == node and s.answered), key=_REQUEST_TIME)
        ordered = self._statuses[node]
        start = bisect_right(ordered, after, key=_REQUEST_TIME)
        stop = bisect_left(ordered, before, key=_REQUEST_TIME)
        return ordered[start:stop]

    def operations(self, node: str, after: int, before: int) -> list[tuple[int, int]]:
        """Return (request event, answer event) for each successful send or read that a node served entirely between two
        times. Events are given by their indices."""
        if node not in self._operations:
            self._operations[node] = self._sorted_operations(node)
        start_times, request_events, answer_events = self._operations[node]
        # Select the operations that began strictly between the two times, and keep those that also ended in time.
        rows = np.arange(np.searchsorted(start_times, after, side="right"), np.searchsorted(start_times, before))
        rows = rows[self._history.events.time[answer_events[rows]] < before]
        return list(zip(request_events[rows].tolist(), answer_events[rows].tolist(), strict=True))

    def _sorted_operations(self, node: str) -> tuple[Int, Int, Int]:
        """Return the sends and reads that a node answered ok, sorted by start time, as three parallel arrays: (start
        times, indices of the request events, indices of the answer events)."""
        history = self._history
        sends = history.sends
        reads = history.reads
        addresses = [number for number, name in enumerate(history.nodes) if history.meta.node_at(name) == node]
        is_its_send = (sends.type == OK) & np.isin(sends.node, addresses) & (sends.returned >= 0)
        is_its_read = (reads.type == OK) & np.isin(reads.node, addresses) & (reads.returned >= 0)
        # For messages that a subscribed consumer received or handled, the time of the request is not known.
        is_its_read &= (reads.kind != HANDLE) & (reads.mode != MODE_SUBSCRIBE)
        request_events = np.concatenate([sends.invoked[is_its_send], reads.invoked[is_its_read]])
        answer_events = np.concatenate([sends.returned[is_its_send], reads.returned[is_its_read]])
        order = np.argsort(history.events.time[request_events], kind="stable")
        return history.events.time[request_events[order]], request_events[order], answer_events[order]
