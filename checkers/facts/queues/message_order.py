"""Finds when a later message first overtook a missing one, to rule out the faults that began only after that."""

from collections.abc import Iterator
from typing import Final, NamedTuple

import numpy as np

from checkers.facts.array_search import least_above
from checkers.facts.queues.subscriptions import subscribed_sends
from checkers.history.columns import HANDLE, NEVER, OK, POLL, READ, History, Int, Mask

IN_FLIGHT_NS: Final = 1_000_000_000
"""An acknowledgement that was on its way when a fault struck reaches its client at most this much later."""


def first_of_later(history: History, queue: Int, rows: Int, others: Int, times: Int) -> Int:
    """Return for each send in `rows` when a later message of its queue first overtook it; NEVER if none did.

    Later means sent after its answer, or stored at a higher offset. The candidates are the sends `others`, and
    `others[i]` arrived (at a consumer, for example) at `times[i]`. `queue[send]` is a send's queue number.
    """
    overtaken_at = np.full(len(rows), NEVER, dtype=np.int64)
    for queue_number in np.unique(queue[rows]).tolist():
        is_row_in_queue = queue[rows] == queue_number
        is_other_in_queue = queue[others] == queue_number
        arrivals = _Arrivals(send=others[is_other_in_queue], time=times[is_other_in_queue])
        overtaken_at[is_row_in_queue] = _overtaken_at(history, rows[is_row_in_queue], arrivals)
    return overtaken_at


class _Arrivals(NamedTuple):
    """Messages of one queue, by the rows of their sends, and when each was delivered or acknowledged."""

    send: Int
    time: Int


def _overtaken_at(history: History, send_rows: Int, arrivals: _Arrivals) -> Int:
    """Return for each send when a later message first arrived, or NEVER. A message is later if it was sent after this
    send's answer, or has a higher offset."""
    answered_at = history.events.time[history.sends.returned[send_rows]]
    arrivals_sent_at = history.events.time[history.sends.invoked[arrivals.send]]
    # For each send: the earliest time among the arrivals that were sent after its answer.
    later_send_arrived_at = least_above(keys=arrivals_sent_at, values=arrivals.time, bounds=answered_at)
    earliest: Int = np.minimum(later_send_arrived_at, _higher_offset_arrived_at(history, send_rows, arrivals))
    return earliest


def _higher_offset_arrived_at(history: History, send_rows: Int, arrivals: _Arrivals) -> Int:
    """Return for each send when a message with a higher offset first arrived. The time is NEVER if none did, or if the
    send's own offset is unknown (-1) or was reused."""
    offsets = history.sends.offset
    # For each send: the earliest time among the arrivals whose offset exceeds the send's.
    arrived_at = least_above(keys=offsets[arrivals.send], values=arrivals.time, bounds=offsets[send_rows])
    sent_at = history.events.time[history.sends.invoked[send_rows]]
    # If offset 9 arrived before the send that got offset 7 began, the log was truncated in between.
    is_reused = arrived_at < sent_at
    return np.where((offsets[send_rows] < 0) | is_reused, NEVER, arrived_at)


def receipts(history: History, group: str | None = None) -> tuple[Int, Int]:
    """Return every delivery to a consumer group (None: any group) as two parallel arrays: (row of the message's send,
    row of the consumer's read). Handling a message counts as a delivery too."""
    entries = history.entries  # one for each message that a read returned
    send_by_entry = _send_by_value(history)[entries.value]
    is_wanted = _is_consumer_read(history, group)[entries.read] & (send_by_entry >= 0)
    return send_by_entry[is_wanted], entries.read[is_wanted]


def _is_consumer_read(history: History, group: str | None) -> Mask:
    """Mark the completed reads in which a consumer of a group (None: of any group) got or handled messages."""
    reads = history.reads
    group_numbers = [number for number, name in enumerate(history.groups) if group in (None, name)]
    return np.isin(reads.group, group_numbers) & np.isin(reads.kind, (POLL, HANDLE)) & (reads.returned >= 0)


def _send_by_value(history: History) -> Int:
    """Return for each message (by value number) its row in `history.sends`; -1 if nobody sent it."""
    send_rows = np.full(len(history.values) + 1, -1, dtype=np.int64)  # one more for the value -1 (unreadable)
    send_rows[history.sends.value] = np.arange(len(history.sends))
    return send_rows


def passed_by_consumers(history: History, queue: Int, rows: Int, group: str | None = None) -> Int:
    """Return for each send in `rows` the time at which consumers first got a later message of its queue, or NEVER.

    `group` is one consumer group, or None for any. The array `queue` has the queue number of every send.
    """
    routes = history.meta.traits.routes  # the groups' subscriptions; None if the load has no such plan
    if group is not None or routes is None:
        return _later_received_at(history, queue, rows, group)
    earliest = np.full(len(rows), NEVER, dtype=np.int64)
    # Take the earliest time over all groups. A group counts only for the messages that it subscribes to.
    for group_name in routes.groups:
        is_subscribed = subscribed_sends(history, group_name)[rows]
        earliest = np.minimum(
            earliest, np.where(is_subscribed, _later_received_at(history, queue, rows, group_name), NEVER)
        )
    return earliest


def _later_received_at(history: History, queue_by_send: Int, send_rows: Int, group: str | None) -> Int:
    """Return for each send when a consumer group (None: any) first got a later message, whatever its filter."""
    received_sends, read_rows = receipts(history, group)
    received_at = history.events.time[history.reads.returned[read_rows]]
    return first_of_later(history, queue_by_send, send_rows, others=received_sends, times=received_at)


def skipping_reads(history: History, queue: Int, rows: Int) -> Int:
    """Return for each send in `rows` the first read that skipped its offset; -1 if none did.

    A read that returns the offsets 4 and 7 has skipped 5 and 6. The array `queue` has the queue number of every send.
    """
    gaps = _offset_gaps(history)
    # Indices into `rows`, sorted for bisection.
    indices_by_offset = np.argsort(history.sends.offset[rows], kind="stable")
    queues_in_order = queue[rows[indices_by_offset]]
    first_read = np.full(len(rows), -1, dtype=np.int64)
    for queue_number in np.unique(queues_in_order).tolist():
        indices_in_queue = indices_by_offset[queues_in_order == queue_number]  # still sorted by offset
        first_read[indices_in_queue] = _skipping_reads_in_queue(
            history, gaps, queue_number, send_rows=rows[indices_in_queue]
        )
    return first_read


def _skipping_reads_in_queue(history: History, gaps: _OffsetGaps, queue: int, send_rows: Int) -> Int:
    """Return for each send to one queue the first read that skipped its offset; -1 if none did.

    `send_rows` must be sorted by offset. A read that ended before the send began does not count. `gaps` has the ranges
    of offsets that each read skipped.
    """
    send_events = history.sends.invoked[send_rows]
    first_read = np.full(len(send_rows), -1, dtype=np.int64)
    # The reads come in recorded order. `skipped` is a slice of `send_rows`.
    for read, skipped in _skipped_offset_slices(history, gaps, queue, sorted_offsets=history.sends.offset[send_rows]):
        was_already_sent = send_events[skipped] < history.reads.returned[read]  # compares event indices
        is_first_skip = first_read[skipped] < 0
        first_read[skipped] = np.where(was_already_sent & is_first_skip, read, first_read[skipped])
    return first_read


def _skipped_offset_slices(
    history: History, gaps: _OffsetGaps, queue: int, sorted_offsets: Int
) -> Iterator[tuple[int, slice]]:
    """For each gap in a read of this queue that contains some of `sorted_offsets`, yield the row of the read and the
    slice of those offsets. A read that went from 4 to 7 has skipped the slice 1:3 of [2, 5, 6, 9]."""
    starts = np.searchsorted(sorted_offsets, gaps.offset_before, side="right")
    stops = np.searchsorted(sorted_offsets, gaps.offset_after)
    is_in_queue = history.reads.queue[gaps.read] == queue
    for gap in np.flatnonzero(is_in_queue & (starts < stops)).tolist():
        yield int(gaps.read[gap]), slice(starts[gap], stops[gap])


class _OffsetGaps(NamedTuple):
    """For each gap in the offsets that a read returned: the row of the read, and the offsets on both sides."""

    read: Int
    offset_before: Int
    offset_after: Int


def _offset_gaps(history: History) -> _OffsetGaps:
    """Return the gaps in reads that must deliver consecutive offsets. A read has a gap if it returned 4 and then 7, or
    asked for 5 and got 7."""
    entries = history.entries  # one for each message that a read returned
    entry_rows = np.flatnonzero(_must_be_gapless(history)[entries.read])  # `read`: the row of an entry's read
    expected = _expected_offsets(history, entry_rows)  # -1: unknown
    is_gap = (expected >= 0) & (entries.offset[entry_rows] > expected)
    entries_after_gap = entry_rows[is_gap]
    return _OffsetGaps(
        entries.read[entries_after_gap],
        offset_before=expected[is_gap] - 1,
        offset_after=entries.offset[entries_after_gap],
    )


def _must_be_gapless(history: History) -> Mask:
    """Mark the successful reads during the load that must return consecutive offsets. Reads of a consumer group need
    not, since its members may share a queue."""
    reads = history.reads
    is_under_load = np.isin(reads.kind, (POLL, READ))
    has_no_group = reads.group < 0
    must_be_gapless: Mask = is_under_load & has_no_group & (reads.type == OK) & (reads.gaps_allowed == 0)
    return must_be_gapless


def _expected_offsets(history: History, entry_rows: Int) -> Int:
    """Return the offset that each of these read messages should have: the requested one for the first of a read, and
    otherwise one more than the message before it. -1 stands for unknown."""
    read_rows = history.entries.read[entry_rows]
    is_first_of_read = entry_rows == history.reads.start[read_rows]
    previous = history.entries.offset[entry_rows - 1]
    following = np.where(previous >= 0, previous + 1, -1)
    return np.where(is_first_of_read, history.reads.requested_offset[read_rows], following)
