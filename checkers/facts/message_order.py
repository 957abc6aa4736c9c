"""When did the cluster or a reader go on past a message? A fault that began only after that did not take it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

import numpy as np

from checkers.facts.subscriptions import subscribed_sends
from checkers.history.columns import HANDLE, NEVER, OK, POLL, READ, History, Int

IN_FLIGHT_NS: Final = 1_000_000_000
"""An acknowledgement that was on its way when a fault struck reaches its client at most this much later."""


def first_of_later(history: History, queue: Int, rows: Int, others: Int, times: Int) -> Int:
    """Return for each send in `rows` when something, such as a delivery, first happened to a later message of its
    queue; NEVER if it did not. It happened to the sends `others` at `times`. `queue` has every send's queue.

    A send is later if it began after the other's answer, or has a higher offset. Offsets may be assigned twice, so they
    are ignored where they give a time before the send.
    """
    first = np.full(len(rows), NEVER, dtype=np.int64)
    for number in np.unique(queue[rows]).tolist():
        in_queue = queue[rows] == number
        other_in_queue = queue[others] == number
        first[in_queue] = _first_of_later_in_queue(
            history, rows[in_queue], others[other_in_queue], times[other_in_queue]
        )
    return first


def _first_of_later_in_queue(history: History, rows: Int, others: Int, times: Int) -> Int:
    """Given a time for each of the sends `others`, return for each send in `rows` the least time of a later one; NEVER
    without any. All went to one queue. A send is later if it began after the other's answer, or has a higher offset."""
    sends = history.sends
    event_time = history.events.time
    sent_at = event_time[sends.invoked[rows]]
    answered_at = event_time[sends.returned[rows]]
    others_sent_at = event_time[sends.invoked[others]]
    by_send_order = _least_above(keys=others_sent_at, values=times, bounds=answered_at)
    by_offset = _least_above(keys=sends.offset[others], values=times, bounds=sends.offset[rows])
    lacks_offset = sends.offset[rows] < 0
    is_offset_reused = by_offset < sent_at  # a higher offset existed before the send began
    by_offset[lacks_offset | is_offset_reused] = NEVER
    earliest: Int = np.minimum(by_send_order, by_offset)
    return earliest


def _least_above(keys: Int, values: Int, bounds: Int) -> Int:
    """Return for each bound the least of the values whose key is greater; NEVER if there is none."""
    order = np.argsort(keys, kind="stable")
    suffix_minimum = np.minimum.accumulate(np.append(values[order].astype(np.int64), NEVER)[::-1])[::-1]
    found: Int = suffix_minimum[np.searchsorted(keys[order], bounds, side="right")]
    return found


def receipts(history: History, group: str | None = None) -> tuple[Int, Int]:
    """Return two parallel arrays with an element for each time that a consumer of a group (None: of any group) got or
    handled a message: the row number of the message's send, and that of the consumer's read."""
    sends = history.sends
    reads = history.reads
    entries = history.entries
    group_numbers = [number for number, name in enumerate(history.groups) if group in (None, name)]
    is_receipt = np.isin(reads.group, group_numbers) & np.isin(reads.kind, (POLL, HANDLE)) & (reads.returned >= 0)
    send_by_value = np.full(len(history.values) + 1, -1, dtype=np.int64)  # one more for the value -1 (unreadable)
    send_by_value[sends.value] = np.arange(len(sends))
    send_of_entry = send_by_value[entries.value]  # an entry is one message that a read returned
    is_received = is_receipt[entries.read] & (send_of_entry >= 0)
    return send_of_entry[is_received], entries.read[is_received]


def passed_by_consumers(history: History, queue: Int, rows: Int, group: str | None = None) -> Int:
    """Return for each send when a consumer group, or any, first got a later message of its queue; NEVER if never."""
    routes = history.meta.traits.routes
    if group is None and routes is not None:  # a group shows nothing about the messages that its filter rejects
        first = np.full(len(rows), NEVER, dtype=np.int64)
        for name in routes.groups:
            passed = passed_by_consumers(history, queue, rows, name)
            np.minimum(first, passed, out=first, where=subscribed_sends(history, name)[rows])
        return first
    received_sends, read_rows = receipts(history, group)
    received_at = history.events.time[history.reads.returned[read_rows]]
    return first_of_later(history, queue, rows, received_sends, received_at)


def skipping_reads(history: History, queue: Int, rows: Int) -> Int:
    """Return for each send in `rows` the first read that skipped its offset; -1 if none did. `queue` has the queue of
    every send. A read that ended before the send began does not count."""
    sends = history.sends
    reads = history.reads
    gaps = _offset_gaps(history)
    first_read = np.full(len(rows), -1, dtype=np.int64)
    for number in np.unique(queue[rows]).tolist():
        in_queue = np.flatnonzero(queue[rows] == number)
        by_offset = in_queue[np.argsort(sends.offset[rows[in_queue]], kind="stable")]
        for read, skipped_part in _skipped_parts(history, gaps, number, sends.offset[rows[by_offset]]):
            skipped = by_offset[skipped_part]  # indices into `rows`
            was_sent = sends.invoked[rows[skipped]] < reads.returned[read]
            is_first_skip = first_read[skipped] < 0
            first_read[skipped[was_sent & is_first_skip]] = read
    return first_read


def _skipped_parts(history: History, gaps: _OffsetGaps, queue: int, sorted_offsets: Int) -> Iterator[tuple[int, slice]]:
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
    """Return where reads under load skipped offsets, as one that returned 4 and then 7, or asked for 5 and got 7.

    Members of a consumer group do not count, since they may share a queue.
    """
    reads = history.reads
    entries = history.entries
    is_successful = np.isin(reads.kind, (POLL, READ)) & (reads.type == OK)
    must_be_gapless = is_successful & (reads.group < 0) & (reads.gaps_allowed == 0)

    # From here on, each array has an element for each message (entry) that those reads returned.
    entry = np.flatnonzero(must_be_gapless[entries.read])
    read = entries.read[entry]
    offset = entries.offset[entry]
    requested_offset = reads.requested_offset[read]
    is_first_of_read = entry == reads.start[read]
    previous_offset = np.where(is_first_of_read, requested_offset - 1, entries.offset[entry - 1])
    is_previous_known = np.where(is_first_of_read, requested_offset >= 0, previous_offset >= 0)
    is_gap = is_previous_known & (offset > previous_offset + 1)
    return _OffsetGaps(read[is_gap], previous_offset[is_gap], offset[is_gap])
