"""Reconstructs how a queue's first offset and its length grew during a run.

The check consumer-offsets-kept uses them to tell whether a consumer's offset lay outside its queue.
"""

from collections.abc import Sequence
from itertools import accumulate

import numpy as np

from checkers.facts.facts import Facts
from checkers.history.columns import Int


def reported_begins(facts: Facts, queue: str) -> tuple[list[int], list[tuple[int, int]]]:
    """Return how a queue's start offset grew, according to the status reports of serving nodes.

    The result is two parallel lists: the sorted times, and (highest start offset so far, index of its report's event).
    """
    reports = []
    for status in facts.observed.statuses:
        if status.serving and queue in status.queues:
            start_offset, _ = status.queues[queue]
            reports.append((status.time, start_offset, status.index))
    reports.sort()
    times = [time for time, _, _ in reports]
    begins = [(start_offset, event) for _, start_offset, event in reports]
    return times, list(accumulate(begins, max))


def queue_lengths(facts: Facts, queue: str) -> tuple[Sequence[int], Sequence[int]] | None:
    """Return how a queue grew, as two parallel lists: (each send's position in the history, the length after it).

    The length is an upper bound: the highest offset of any message sent so far, plus 1. Returns None if the queue was
    not read to its end, or holds a message whose send is unknown.
    """
    log_rows = _log_rows_if_fully_read(facts, queue)  # one for each stored message
    if log_rows is None:
        return None
    send_rows = _sends_of_values(facts, facts.logs.value[log_rows])  # the send of each; -1 if unknown
    if (send_rows < 0).any():
        return None
    return _running_lengths(sent_at=facts.history.sends.begin[send_rows], offsets=facts.logs.offset[log_rows])


def _log_rows_if_fully_read(facts: Facts, queue: str) -> Int | None:
    """Return the rows of a queue's messages in `facts.logs`, except those that a failover was allowed to discard.

    Returns None if the queue is unknown, or if the final read (`drain`) may have missed messages.
    """
    number = facts.history.queue_numbers.get(queue, -1)
    if number < 0 or not facts.drain.is_conclusive_by_queue[number]:
        return None
    rows: Int = np.arange(*facts.logs.span(number))  # `span` is the queue's (start, stop) in the table
    if facts.logs.may_be_truncated_by_queue[number]:
        return rows[facts.logs.keeps_offset_by_row[rows]]  # the messages that were not discarded
    return rows


def _sends_of_values(facts: Facts, values: Int) -> Int:
    """Return the row of each value's send, or -1 if the value is unreadable (negative) or was never sent."""
    return np.where(values >= 0, facts.logs.send_by_value[np.maximum(values, 0)], -1)


def _running_lengths(sent_at: Int, offsets: Int) -> tuple[Sequence[int], Sequence[int]]:
    """Return `sent_at` sorted, and the queue's length after each of these sends: the highest offset so far plus 1."""
    send_order = np.argsort(sent_at, kind="stable")
    lengths = np.maximum.accumulate(offsets[send_order] + 1)
    return sent_at[send_order].tolist(), lengths.tolist()
