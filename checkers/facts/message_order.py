"""When did the cluster or a reader go on past a message? A fault that began only after that did not take it."""

from __future__ import annotations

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
    sends = history.sends
    time = history.events.time
    first = np.full(len(rows), NEVER, dtype=np.int64)
    for number in np.unique(queue[rows]).tolist():
        is_mine = queue[rows] == number
        is_theirs = queue[others] == number
        mine = rows[is_mine]
        theirs = others[is_theirs]
        by_time = _least_above(time[sends.invoked[theirs]], times[is_theirs], time[sends.returned[mine]])
        by_position = _least_above(sends.offset[theirs], times[is_theirs], sends.offset[mine])
        by_position[(sends.offset[mine] < 0) | (by_position < time[sends.invoked[mine]])] = NEVER
        first[is_mine] = np.minimum(by_time, by_position)
    return first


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
    received_entries = np.flatnonzero(is_receipt[entries.read] & (send_by_value[entries.value] >= 0))
    return send_by_value[entries.value[received_entries]], entries.read[received_entries]


def passed_by_consumers(history: History, queue: Int, rows: Int, group: str | None = None) -> Int:
    """Return for each send when a consumer group, or any, first got a later message of its queue; NEVER if never."""
    routes = history.meta.traits.routes
    if group is None and routes is not None:  # a group shows nothing about the messages that its filter rejects
        first = np.full(len(rows), NEVER, dtype=np.int64)
        for name in routes.groups:
            passed = passed_by_consumers(history, queue, rows, name)
            np.minimum(first, passed, out=first, where=subscribed_sends(history, name)[rows])
        return first
    sent, read = receipts(history, group)
    return first_of_later(history, queue, rows, sent, history.events.time[history.reads.returned[read]])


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
        offsets = sends.offset[rows[by_offset]]
        starts = np.searchsorted(offsets, gaps.offset_before, side="right")
        stops = np.searchsorted(offsets, gaps.offset_after)
        has_skipped_sends = (reads.queue[gaps.read] == number) & (starts < stops)
        for gap in np.flatnonzero(has_skipped_sends).tolist():
            skipped = by_offset[starts[gap] : stops[gap]]
            was_sent = sends.invoked[rows[skipped]] < reads.returned[gaps.read[gap]]
            first_read[skipped[was_sent & (first_read[skipped] < 0)]] = gaps.read[gap]
    return first_read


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
    entry = np.flatnonzero(must_be_gapless[entries.read])
    read = entries.read[entry]
    is_first_of_read = entry == reads.start[read]
    previous_offset = np.where(is_first_of_read, reads.requested_offset[read] - 1, entries.offset[entry - 1])
    is_known = np.where(is_first_of_read, reads.requested_offset[read], previous_offset) >= 0
    is_gap = is_known & (entries.offset[entry] > previous_offset + 1)
    return _OffsetGaps(read[is_gap], previous_offset[is_gap], entries.offset[entry[is_gap]])
