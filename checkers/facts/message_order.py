"""When did the cluster or a reader go on past a message? A fault that began only after that did not take it."""

from __future__ import annotations

from typing import Final

import numpy as np

from checkers.facts.subscriptions import subscribed_sends
from checkers.history.columns import HANDLE, NEVER, OK, POLL, READ, History, Int

IN_FLIGHT_NS: Final = 1_000_000_000
"""An acknowledgement that was on its way when a fault struck reaches its client at most this much later."""


def first_of_later(history: History, queue: Int, rows: Int, others: Int, times: Int) -> Int:
    """Return for each send in `rows` the earliest of the `times` of those sends in `others` that follow it in its
    queue; NEVER if none does. `queue` has the queue of every send.

    A send follows another if it began after the other's answer, or has a higher position. Positions may be assigned
    twice, so they count only if none of the times that they give lies before the send.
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
    least = np.minimum.accumulate(np.append(values[order].astype(np.int64), NEVER)[::-1])[::-1]
    found: Int = least[np.searchsorted(keys[order], bounds, side="right")]
    return found


def receipts(history: History, group: str | None = None) -> tuple[Int, Int]:
    """Return a pair for each time that a member of a consumer group, or of any, got or handled a message: the row of
    its send, and the row in `Reads`."""
    sends = history.sends
    reads = history.reads
    entries = history.entries
    numbers = [number for number, name in enumerate(history.groups) if group in (None, name)]
    is_receipt = np.isin(reads.group, numbers) & np.isin(reads.kind, (POLL, HANDLE)) & (reads.returned >= 0)
    sender = np.full(len(history.values) + 1, -1, dtype=np.int64)  # the last is that of an unreadable body
    sender[sends.value] = np.arange(len(sends))
    mine = np.flatnonzero(is_receipt[entries.read] & (sender[entries.value] >= 0))
    return sender[entries.value[mine]], entries.read[mine]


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
    """Return for each send the first read under load that was given the positions around its own, and nothing at its
    own; -1 if there is none. Members of a consumer group do not count, since they may share a queue."""
    sends = history.sends
    reads = history.reads
    entries = history.entries
    follows = np.isin(reads.kind, (POLL, READ)) & (reads.group < 0) & (reads.type == OK) & (reads.gaps_allowed == 0)
    entry = np.flatnonzero(follows[entries.read])
    read = entries.read[entry]
    is_first = entry == reads.start[read]
    before = np.where(is_first, reads.requested_offset[read] - 1, entries.offset[entry - 1])
    is_known = np.where(is_first, reads.requested_offset[read], before) >= 0
    is_hole = is_known & (entries.offset[entry] > before + 1)
    read = read[is_hole]
    before = before[is_hole]
    after = entries.offset[entry[is_hole]]
    first = np.full(len(rows), -1, dtype=np.int64)
    for number in np.unique(queue[rows]).tolist():
        mine = np.flatnonzero(queue[rows] == number)
        mine = mine[np.argsort(sends.offset[rows[mine]], kind="stable")]
        positions = sends.offset[rows[mine]]
        low = np.searchsorted(positions, before, side="right")
        high = np.searchsorted(positions, after)
        for hole in np.flatnonzero((reads.queue[read] == number) & (low < high)).tolist():
            inside = mine[low[hole] : high[hole]]
            first[inside[(first[inside] < 0) & (sends.invoked[rows[inside]] < reads.returned[read[hole]])]] = read[hole]
    return first
