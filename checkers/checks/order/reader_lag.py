"""Measures how far readers lagged: for how long a message had been known to exist while a reader still lacked it.

The check read-as-written records the largest lag of each queue.
"""

from collections.abc import Iterator
from typing import Final

import numpy as np

from checkers.facts.array_search import suffix_minima
from checkers.facts.facts import Facts
from checkers.facts.queues.read_order import (
    read_times_ns,
)
from checkers.history.columns import (
    NEVER,
    OK,
    POLL,
    READ,
    Int,
    Reads,
)
from checkers.results.verdict import Findings

MAX_QUEUES_LISTED: Final = 64
"""The largest number of queues whose lag is listed one by one."""


def measure_lag(facts: Facts, findings: Findings) -> None:
    """Record the largest lag of a reader, overall and by queue.

    A reader's lag is the age of the oldest message that it has not read yet.
    """
    if not len(facts.logs.queue):
        return
    worst_ns = 0
    worst_at_ns = 0
    by_queue: dict[str, float] = {}
    for queue, lag_ns, at_ns in _largest_lags(facts):
        if len(by_queue) < MAX_QUEUES_LISTED:
            by_queue[facts.queue_name(queue)] = round(lag_ns / 1e9, 6)
        if lag_ns > worst_ns:
            worst_ns = lag_ns
            worst_at_ns = at_ns
    findings.metrics["largest lag s"] = round(worst_ns / 1e9, 6)
    if worst_ns:
        findings.metrics["largest lag at s"] = round(worst_at_ns / 1e9, 3)
        findings.details["lag by queue s"] = by_queue


def _largest_lags(facts: Facts) -> Iterator[tuple[int, int, int]]:
    """Yield (queue, largest lag in ns, time of that read). A read's lag is the age of the oldest unread message.

    A message's age counts from when any client first saw it, in an acknowledgement or a read.
    """
    first_seen_by_row = _first_seen_ns(facts)
    for queue, last_offsets, read_ns in _reader_progress_by_queue(facts):  # both arrays are by read
        log_rows = slice(*facts.logs.span(queue))  # this queue's part of the table of messages
        offsets = facts.logs.offset[log_rows]
        if len(offsets):
            oldest_unread_ns = _oldest_unread_ns(last_offsets, offsets=offsets, seen_ns=first_seen_by_row[log_rows])
            lags = read_ns - np.minimum(oldest_unread_ns, read_ns)  # by read; 0 if nothing was unread yet
            yield queue, int(lags.max()), int(read_ns[lags.argmax()])


def _reader_progress_by_queue(facts: Facts) -> Iterator[tuple[int, Int, Int]]:
    """Yield each queue with two arrays over its reads: the last offset that the reader has got, and the read's time."""
    reads = facts.history.reads
    highest_offset_by_read = _highest_offsets(facts)
    for queue, read_rows in _successful_reads_by_queue(reads):
        read_ns = facts.history.events.time[reads.invoked[read_rows]]
        yield queue, _reader_positions(reads, read_rows, highest_offset_by_read), read_ns


def _successful_reads_by_queue(reads: Reads) -> Iterator[tuple[int, Int]]:
    """Yield each queue with the rows of its successful reads and polls, in the order in which they returned."""
    is_read_or_poll = (reads.kind == POLL) | (reads.kind == READ)
    rows = np.flatnonzero(is_read_or_poll & (reads.type == OK))
    rows = rows[np.lexsort((reads.returned[rows], reads.queue[rows]))]
    sorted_queues = reads.queue[rows]
    for queue in np.unique(sorted_queues).tolist():
        start, stop = np.searchsorted(sorted_queues, [queue, queue + 1])
        yield queue, rows[start:stop]


def _oldest_unread_ns(last_read_offsets: Int, *, offsets: Int, seen_ns: Int) -> Int:
    """Return for each of a reader's positions (`last_read_offsets`) when its oldest unread message first appeared.

    `offsets` (sorted) and `seen_ns` describe the messages of one queue. The result is NEVER if nothing is unread, or if
    the position is unknown (-1).
    """
    first_unread = np.searchsorted(offsets, last_read_offsets, side="right")
    earliest_from_here = suffix_minima(seen_ns)
    return np.where(last_read_offsets >= 0, earliest_from_here[first_unread], NEVER)


def _first_seen_ns(facts: Facts) -> Int:
    """Return for each stored message (log row) when an acknowledgement or a read first showed it to a client.

    The time is NEVER for a message that a failover discarded.
    """
    first_seen = np.full(len(facts.logs.queue), NEVER, dtype=np.int64)
    for log_rows, times_ns in (_acked_log_rows_and_times(facts), _read_log_rows_and_times(facts)):
        np.minimum.at(first_seen, log_rows, times_ns)
    first_seen[~facts.logs.keeps_offset_by_row] = NEVER
    return first_seen


def _acked_log_rows_and_times(facts: Facts) -> tuple[Int, Int]:
    """Return two arrays over the sends that were answered with an offset: the message's row in `facts.logs`, and the
    time of the answer."""
    has_row = facts.logs.row_by_send >= 0
    answer_events = facts.history.sends.returned[has_row]
    return facts.logs.row_by_send[has_row], facts.history.events.time[answer_events]


def _read_log_rows_and_times(facts: Facts) -> tuple[Int, Int]:
    """Return two arrays over the delivered messages: each one's row in `facts.logs`, and when its reader got it."""
    entries = np.flatnonzero(facts.logs.row_by_entry >= 0)
    return facts.logs.row_by_entry[entries], read_times_ns(facts.history, entries)


def _highest_offsets(facts: Facts) -> Int:
    """Return for each read the highest offset that it returned, or -1."""
    entries = facts.history.entries
    is_in_logs = facts.logs.row_by_entry >= 0
    highest = np.full(len(facts.history.reads), -1, dtype=np.int64)
    np.maximum.at(highest, entries.read[is_in_logs], entries.offset[is_in_logs])
    return highest


def _reader_positions(reads: Reads, rows: Int, highest: Int) -> Int:
    """Return how far the reader had come after each read in `rows`: its highest offset since its last seek, or -1.

    `highest` is indexed by read, and has the highest offset that this read alone returned.
    """
    positions = []
    by_process: dict[int, int] = {}
    columns = zip(reads.process[rows].tolist(), highest[rows].tolist(), reads.clear[rows].tolist(), strict=True)
    for process, offset, follows_seek in columns:
        previous = -1 if follows_seek else by_process.get(process, -1)
        by_process[process] = max(offset, previous)
        positions.append(by_process[process])
    return np.array(positions, dtype=np.int64)
