"""When a cluster served the writes of a workload without messages.

Each client stays with one node, so some clients fail while the cluster as a whole serves. Reads do not count, since an
isolated node may answer them.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from checkers.facts.fault_windows import Window
from checkers.facts.run_facts import Facts
from checkers.history.calls import CALL, is_rejection
from checkers.history.columns import NEVER, History, Int, Mask

SILENCE_NS: Final = 500_000_000
"""The cluster is down if no node serves a write for this long."""

ANSWERING_NS: Final = 2_000_000_000
RECOVERY_NS: Final = 5_000_000_000
"""If nodes answered for no more than ANSWERING_NS of a fault, the first RECOVERY_NS of service after it count, too."""


def rejected_writes(history: History) -> Mask:
    """Mark the writes that a server has processed and rejected, such as a compare-and-set that did not match."""
    failures = (event for event in history.lab(CALL) if event.type == "fail")
    return np.isin(history.sends.returned, [event.index for event in failures if is_rejection(event)])


def served_writes(facts: Facts) -> Mask:
    """Mark the rows of `Sends` that show service: those that succeeded, and rejections by a node that could write.

    An isolated node may reject from its old state. So a rejection does not count if, rejections aside, the node's
    previous and next write have both failed.
    """
    served = facts.is_acknowledged_by_send.copy()
    is_rejected = rejected_writes(facts.history)
    nodes = facts.history.sends.node
    for node in np.unique(nodes[is_rejected]):
        rejections = np.flatnonzero(is_rejected & (nodes == node))
        others = np.flatnonzero(~is_rejected & (nodes == node))
        served[rejections] = _has_successful_neighbour(rejections, others, facts.is_acknowledged_by_send)
    return served


def _has_successful_neighbour(rejections: Int, other_writes: Int, has_succeeded: Mask) -> Mask:
    """Mark the rejections for which the previous or the next of the other writes succeeded; all if there are no others.
    Both arrays hold sorted indices into `has_succeeded`."""
    if not len(other_writes):
        return np.ones(len(rejections), dtype=bool)
    padded_successes = np.concatenate([[False], has_succeeded[other_writes], [False]])
    previous = np.searchsorted(other_writes, rejections)
    has_neighbour: Mask = padded_successes[previous] | padded_successes[previous + 1]
    return has_neighbour


def failed_beside_service(begin: Int, end: Int, is_served: Mask) -> Mask:
    """Mark the writes that failed although the cluster was up: they began in a gap of less than `SILENCE_NS` between
    served writes. `begin` and `end` are the times of all writes."""
    if not is_served.any():
        return np.zeros(len(begin), dtype=bool)
    served_at = np.sort(end[is_served])
    edges = np.concatenate([[begin.min()], served_at, [begin.max()]])
    gap_around_write = np.diff(edges)[np.searchsorted(served_at, begin, side="right")]
    is_beside: Mask = ~is_served & (gap_around_write < SILENCE_NS)
    return is_beside


class FaultSuccesses:
    """Counts the writes that succeeded during each fault."""

    def __init__(self, facts: Facts) -> None:
        history = facts.history
        ended = history.events.time[history.sends.returned]
        self._succeeded_at = np.sort(ended[facts.is_acknowledged_by_send])
        self._answered_at = np.sort(ended[facts.is_acknowledged_by_send | rejected_writes(history)])

    def during(self, fault: Window) -> int:
        """Return how many writes succeeded during a fault. If nodes answered for at most `ANSWERING_NS` of it, because
        it was brief or kept the cluster down, the first `RECOVERY_NS` of service after it count too."""
        end = fault.heal_begin
        first, stop = np.searchsorted(self._answered_at, [fault.inject_end, end]).tolist()
        slots_with_answers = np.unique((self._answered_at[first:stop] - fault.inject_end) // SILENCE_NS)
        answering_ns = len(slots_with_answers) * SILENCE_NS
        if answering_ns <= ANSWERING_NS:
            later_answers = self._answered_at[stop:]
            end = int(later_answers[0]) + RECOVERY_NS if len(later_answers) else int(NEVER)
        successes_before, successes_by_end = np.searchsorted(self._succeeded_at, [fault.inject_end, end]).tolist()
        return int(successes_by_end - successes_before)
