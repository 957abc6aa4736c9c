"""Counts the acknowledged messages that were waiting for a consumer when each fault began.

Where consuming removes a message, only these are in the queue, so a fault without any cannot show a loss.

An empty queue can still lose its position, so the module also compares the offsets before and after a fault.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.queues.message_order import receipts
from checkers.history.columns import FAIL, NEVER, History, Int
from checkers.results.risk import UNDER_WAY_NS


def backlogs(facts: Facts) -> dict[str, int]:
    """Return by fault id how many acknowledged messages were waiting for a consumer when the fault began."""
    counts = backlogs_at(facts, [fault.inject_begin for fault in facts.faults])
    return {fault.id: int(count) for fault, count in zip(facts.faults, counts, strict=True)}


def backlogs_at(facts: Facts, instants: Sequence[int]) -> Int:
    """Return for each instant how many acknowledged messages no consumer had received, or were to come again after a
    rejection."""
    history = facts.history
    is_acknowledged = facts.is_acknowledged_by_send
    acknowledged_at = history.events.time[history.sends.returned[is_acknowledged]]
    entered_backlog_at = acknowledged_at + UNDER_WAY_NS  # until then it may be on its way to a consumer
    left_backlog_at = np.maximum(entered_backlog_at, _first_receipt_times(history)[is_acknowledged])
    entered_count = np.searchsorted(np.sort(entered_backlog_at), instants, side="right")
    left_count = np.searchsorted(np.sort(left_backlog_at), instants, side="right")
    return entered_count - left_count


def _first_receipt_times(history: History) -> Int:
    """Return for each send when a consumer first received its message after its last rejection; NEVER if none did."""
    send_rows, read_rows = receipts(history)
    received_at = history.events.time[history.reads.returned[read_rows]]
    first_received_at = np.full(len(history.sends), NEVER, dtype=np.int64)
    is_rejection = history.reads.type[read_rows] == FAIL
    rejected_at = np.full(len(history.sends), -1, dtype=np.int64)
    np.maximum.at(rejected_at, send_rows[is_rejection], received_at[is_rejection])
    is_later = received_at > rejected_at[send_rows]
    np.minimum.at(first_received_at, send_rows[is_later], received_at[is_later])
    return first_received_at


# --- Did a queue go on from its position after a fault? Even an empty work queue has that position to lose.


class PositionAcrossFault(NamedTuple):
    """What the acknowledgements of one queue show. A jump ahead, as of positions that are times, is neither case."""

    has_continued: bool
    reusing_sends: Int  # the rows of the later sends whose positions had been given out before the fault


def positions_across(facts: Facts, fault: RecordedFault) -> Iterator[PositionAcrossFault]:
    """Compare the last position before a fault with the next ones, for each queue that has a replica on its targets."""
    sends = facts.history.sends
    time = facts.history.events.time
    has_position = facts.is_acknowledged_by_send & (sends.offset >= 0) & (facts.send_queue >= 0)
    for queue in np.unique(facts.send_queue[has_position]).tolist():
        group = facts.history.meta.groups.get(facts.group_of(queue))
        rows = np.flatnonzero(has_position & (facts.send_queue == queue))
        before = rows[time[sends.returned[rows]] < fault.inject_end]
        after = rows[time[sends.invoked[rows]] > fault.inject_end]
        if not (len(before) and len(after)) or (group and not fault.touches(group.nodes)):
            continue
        last = before[sends.returned[before].argmax()]
        first = after[sends.returned[after].argmin()]
        step = int(sends.offset[first] - sends.offset[last])
        sends_between = np.count_nonzero(
            (sends.returned >= sends.invoked[last]) & (sends.invoked < sends.returned[first])
        )
        is_reused = np.isin(sends.offset[after], sends.offset[before]) & (step <= 0)
        yield PositionAcrossFault(bool(0 < step <= sends_between), after[is_reused])
