"""Marks the writes of a register, lock or similar workload that show that the cluster was serving.

Each client stays with one node, so some clients fail while the cluster as a whole serves. Reads do not count, since an
isolated node may answer them.
"""

from typing import Final

import numpy as np

from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.run_facts import Facts
from checkers.history.calls import CALL, is_rejection
from checkers.history.columns import NEVER, History, Int, Mask

MIN_OUTAGE_GAP_NS: Final = 500_000_000
"""The cluster is down if no node serves a write for this long."""

BRIEF_SERVICE_NS: Final = 2_000_000_000
COUNTED_RECOVERY_NS: Final = 5_000_000_000
"""If nodes answered for at most BRIEF_SERVICE_NS of a fault, this much service after the fault counts too."""


def rejected_writes(history: History) -> Mask:
    """Mark the writes that a server has processed and rejected, such as a compare-and-set that did not match."""
    failures = (event for event in history.lab(CALL) if event.type == "fail")
    return np.isin(history.sends.returned, [event.index for event in failures if is_rejection(event)])


def served_writes(facts: Facts) -> Mask:
    """Mark the writes that show a working cluster: successes, and regular rejections such as a compare-and-set
    mismatch.

    An isolated node may reject from stale state. So on one node, the rejections in "timeout, rejected, rejected,
    timeout" do not count, while the one in "ok, rejected, timeout" does.
    """
    served = facts.is_acknowledged_by_send.copy()
    is_rejected = rejected_writes(facts.history)
    node_by_write = facts.history.sends.node
    for node in np.unique(node_by_write[is_rejected]):
        rejections = np.flatnonzero(is_rejected & (node_by_write == node))
        other_writes = np.flatnonzero(~is_rejected & (node_by_write == node))
        served[rejections] = _has_successful_neighbour(rejections, other_writes, facts.is_acknowledged_by_send)
    return served


def _has_successful_neighbour(rejections: Int, other_writes: Int, has_succeeded: Mask) -> Mask:
    """Mark each rejected write, such as a failed compare-and-set, whose previous or next non-rejected write succeeded.

    `rejections` and `other_writes` hold sorted indices into `has_succeeded`.
    """
    if not len(other_writes):  # no failure suggests that the node was broken
        return np.ones(len(rejections), dtype=bool)
    earlier_count = np.searchsorted(other_writes, rejections)
    # At either end, the only neighbour stands for both.
    previous_write = other_writes[np.maximum(earlier_count - 1, 0)]
    next_write = other_writes[np.minimum(earlier_count, len(other_writes) - 1)]
    has_neighbour: Mask = has_succeeded[previous_write] | has_succeeded[next_write]
    return has_neighbour


class FaultSuccesses:
    """Counts the writes that succeeded during each fault."""

    def __init__(self, facts: Facts) -> None:
        """Sort the times at which writes succeeded, and those at which they either succeeded or were rejected."""
        writes = facts.history.sends  # a history keeps writes in its table of sends
        ended_at = facts.history.events.time[writes.returned]
        self._succeeded_at = np.sort(ended_at[facts.is_acknowledged_by_send])
        self._answered_at = np.sort(ended_at[facts.is_acknowledged_by_send | rejected_writes(facts.history)])

    def during(self, fault: RecordedFault) -> int:
        """Return how many writes succeeded during a fault.

        A brief fault, or one that keeps the cluster down, leaves hardly any time to write (at most `BRIEF_SERVICE_NS`).
        The writes during the recovery after it then count too.
        """
        was_hardly_serving = self._serving_ns(fault) <= BRIEF_SERVICE_NS
        end = self._recovery_end(fault) if was_hardly_serving else fault.heal_begin
        successes_before, successes_by_end = np.searchsorted(self._succeeded_at, [fault.inject_end, end]).tolist()
        return int(successes_by_end - successes_before)

    def _serving_ns(self, fault: RecordedFault) -> int:
        """Return for how long nodes answered during a fault: the total length of the time slots that have an answer."""
        slot_ns = MIN_OUTAGE_GAP_NS
        first, stop = np.searchsorted(self._answered_at, [fault.inject_end, fault.heal_begin]).tolist()
        slots = (self._answered_at[first:stop] - fault.inject_end) // slot_ns
        return len(np.unique(slots)) * slot_ns

    def _recovery_end(self, fault: RecordedFault) -> int:
        """Return the time `COUNTED_RECOVERY_NS` after the first answer since a fault's healing began, or NEVER."""
        first = int(np.searchsorted(self._answered_at, fault.heal_begin))
        return int(self._answered_at[first]) + COUNTED_RECOVERY_NS if first < len(self._answered_at) else int(NEVER)
