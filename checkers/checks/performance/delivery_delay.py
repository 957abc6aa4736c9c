"""Measures how long each message took to reach a consumer that was already waiting for it.

Push consumers do not record how long a pull took, since a pull lasts until there is a message. The check
nodes-stay-steady uses these delays instead.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Final, NamedTuple

import numpy as np

from checkers.checks.performance.response_times import SENT, ResponseTimes, UnansweredRequest, served_meanwhile
from checkers.facts.facts import Facts
from checkers.facts.service.node_samples import client_hosts
from checkers.history.columns import MODE_ASSIGN, OK, POLL, History, Int, Mask

MIN_HELD_BACK_NS: Final = 500_000_000
"""A message counts as held back after this wait. A waiting reader normally gets it much sooner."""

DELIVERY_DELAY_LABEL: Final = "messages for readers that waited"


@dataclass(frozen=True, slots=True, eq=False)
class Delivered(ResponseTimes):
    """The messages of one node. `asked_at` is since when their reader waited for them, `sent` the event of their
    sending."""

    sent: Int = field(default_factory=lambda: np.array([], dtype=np.int64))


class _Waits(NamedTuple):
    """For each message: the number of its node, from when until when a reader waited for it, that reader's host, and
    the event of its sending."""

    node: Int
    since: Int
    received_at: Int
    host: Int
    sent: Int


def _wait_begin_events(history: History, polls: Int, ready_events: Int) -> Int:
    """Return for each message the index of the event at which its consumer began to wait for it.

    Message i became available at `ready_events[i]`, and `polls[i]` returned it. The wait normally begins at once. But a
    consumer with assigned queues polls when it likes, so it waits only from its first poll after that event.
    """
    is_assigned = history.reads.mode[polls] == MODE_ASSIGN
    polled_later = is_assigned & (history.reads.invoked[polls] > ready_events)
    if not polled_later.any():
        return ready_events
    return np.where(polled_later, _next_poll_events(history, polls, ready_events), ready_events)


def _next_poll_events(history: History, polls: Int, from_events: Int) -> Int:
    """Return for each i when the process of `polls[i]` first polled the same queue at or after `from_events[i]`.

    Times are indices of events, and only polls of assigned queues count. The caller must ignore the elements for which
    there is no such poll.
    """
    # A key is `process_and_queue * event_count + event`, so one binary search serves all processes and queues.
    all_poll_keys = _sorted_keys_of_assigned_polls(history)
    next_index = np.searchsorted(all_poll_keys, _packed_poll_keys(history, polls, from_events))
    next_keys: Int = all_poll_keys.take(next_index, mode="clip")  # the index may lie past the end
    event_count = len(history)
    return next_keys % event_count  # unpacks the event


def _sorted_keys_of_assigned_polls(history: History) -> Int:
    """Return a sorted search index of all polls by consumers with assigned queues.

    Each key is one integer that packs the poll's process, queue and start event.
    """
    reads = history.reads
    polls = np.flatnonzero((reads.kind == POLL) & (reads.mode == MODE_ASSIGN))
    return np.sort(_packed_poll_keys(history, polls, reads.invoked[polls]))


def _packed_poll_keys(history: History, polls: Int, events: Int) -> Int:
    """Pack the process and the queue of each poll, and an event, into one number that sorts in that order."""
    reads = history.reads
    process_and_queue = reads.process[polls].astype(np.int64) * len(history.queues) + reads.queue[polls]
    keys: Int = process_and_queue * len(history) + events
    return keys


def deliveries(facts: Facts, calm: Mask) -> list[Delivered]:
    """Return for each node how long its messages took to reach a consumer that was waiting for them.

    `calm` is a mask by event that is True outside of faults. Only sends that began then count.
    """
    waits_by_group = [_waits_of_group(facts, calm, is_poll) for is_poll in _polls_of_each_group(facts.history)]
    if not waits_by_group:
        return []
    waits = _concatenate(waits_by_group)
    return [_deliveries_of_node(facts.history, waits, node) for node in np.unique(waits.node).tolist()]


def _polls_of_each_group(history: History) -> Iterator[Mask]:
    """Yield for each consumer group a mask of its successful polls among all reads."""
    reads = history.reads
    is_successful_poll = (reads.kind == POLL) & (reads.type == OK)
    has_group = reads.group >= 0
    for group in np.unique(reads.group[is_successful_poll & has_group]).tolist():
        yield is_successful_poll & (reads.group == group)


def _concatenate(tables: list[_Waits]) -> _Waits:
    """Join tables of waits, column by column."""
    columns = [np.concatenate(parts, dtype=np.int64) for parts in zip(*tables, strict=True)]
    return _Waits(*columns)


def _deliveries_of_node(history: History, waits: _Waits, node: int) -> Delivered:
    """Return the delivery delays of one node's messages, sorted by when the consumer began to wait (`since`).

    `waits` is a table of parallel arrays, with a row for each message of any node.
    """
    rows = np.flatnonzero(waits.node == node)
    rows = rows[np.argsort(waits.since[rows], kind="stable")]
    address = history.nodes[node]
    name = history.meta.node_at(address) or address
    return Delivered(
        name, DELIVERY_DELAY_LABEL, waits.since[rows], waits.received_at[rows], waits.host[rows], sent=waits.sent[rows]
    )


def _waits_of_group(facts: Facts, is_undisturbed: Mask, is_poll_of_group: Mask) -> _Waits:
    """Return how long a consumer group waited for each message, during the load and for sends outside of faults.

    A message counts only if the same consumer got its predecessor, and so was ready for it. `is_undisturbed` is a mask
    by event, and `is_poll_of_group` one by read.
    """
    process_by_read = facts.history.reads.process
    # For each message: its send, the poll that returned it, and the poll that returned its predecessor.
    send_rows, polls, previous_polls = _sends_with_polls(facts.history, is_poll_of_group)
    waits = _waits_for_sends(facts.history, send_rows, polls, previous_polls)
    is_same_reader = process_by_read[polls] == process_by_read[previous_polls]
    has_waited_under_load = (waits.since < waits.received_at) & (waits.received_at <= facts.span.load_end)
    is_measured = is_same_reader & has_waited_under_load & is_undisturbed[waits.sent]  # `sent` is an event
    return _Waits(*(column[is_measured] for column in waits))  # keeps only the measured rows of the table


def _waits_for_sends(history: History, send_rows: Int, polls: Int, previous_polls: Int) -> _Waits:
    """Return a table of when a consumer began to wait for each message, and when it got it.

    The arrays are parallel: a message's send, the poll that returned it, and the poll that returned its predecessor.
    """
    time_by_event = history.events.time
    # A message is ready once it is acknowledged and its predecessor is received. The later event has the higher index.
    ready_events = np.maximum(history.sends.returned[send_rows], history.reads.returned[previous_polls])
    return _Waits(
        node=history.sends.node[send_rows],
        since=time_by_event[_wait_begin_events(history, polls, ready_events)],  # later if it was not polling yet
        received_at=time_by_event[history.reads.returned[polls]],
        host=client_hosts(history, history.reads.process[polls]),
        sent=history.sends.invoked[send_rows],  # an event index, not a time
    )


def _sends_with_polls(history: History, is_poll_of_group: Mask) -> tuple[Int, Int, Int]:
    """Return three parallel arrays of row numbers: (successful sends, polls, previous polls).

    For a send at offset 5, these are the consumer group's first poll of offset 5 and its first poll of offset 4. A send
    is left out if either poll or its node is unknown (-1).
    """
    sends = history.sends
    previous_sends, send_rows = _sends_at_adjacent_offsets(history)
    first_poll_by_value = _first_polls(history, is_poll_of_group)
    polls = first_poll_by_value[sends.value[send_rows]]
    previous_polls = first_poll_by_value[sends.value[previous_sends]]
    is_known = (polls >= 0) & (previous_polls >= 0) & (sends.node[send_rows] >= 0)
    return send_rows[is_known], polls[is_known], previous_polls[is_known]


def _sends_at_adjacent_offsets(history: History) -> tuple[Int, Int]:
    """Pair the successful sends at the offsets n and n + 1 of a queue, except end markers (sentinels). Returns the
    rows of the lower and of the higher ones."""
    sends = history.sends
    has_place = (sends.queue >= 0) & (sends.offset >= 0)
    stored = np.flatnonzero((sends.type == OK) & sends.is_from_workload & has_place)
    in_log_order = stored[np.lexsort((sends.offset[stored], sends.queue[stored]))]
    lower = in_log_order[:-1]
    higher = in_log_order[1:]
    is_adjacent = (sends.queue[lower] == sends.queue[higher]) & (sends.offset[lower] + 1 == sends.offset[higher])
    return lower[is_adjacent], higher[is_adjacent]


def _first_polls(history: History, is_poll_of_group: Mask) -> Int:
    """Return for each value the row of the group's first poll that returned it, or -1."""
    values, polls = _received_in_order(history, is_poll_of_group)
    first_poll = np.full(len(history.values), -1, dtype=np.int64)
    first_poll[values[::-1]] = polls[::-1]  # of several writes to one value the last stays, so write backwards
    return first_poll


def _received_in_order(history: History, is_selected_read: Mask) -> tuple[Int, Int]:
    """Return the readable values that the selected reads returned, and the row of each one's read, in order of time."""
    values, read_rows = history.entries.value, history.entries.read
    is_readable = values >= 0
    entries = np.flatnonzero(is_selected_read[read_rows] & is_readable)
    answer_events = history.reads.returned[read_rows[entries]]
    in_order = entries[np.argsort(history.events.time[answer_events], kind="stable")]
    return values[in_order], read_rows[in_order]


def held_back_messages(delivered: Iterable[Delivered], all_times: Iterable[ResponseTimes]) -> list[UnansweredRequest]:
    """Return the messages for which a consumer waited long although their node was answering sends, oldest first.

    `delivered` has one table of delivery delays for each node. Each long wait is returned as a request that the
    consumer made at `asked_at`.
    """
    sends_by_node = {times.node: times for times in all_times if times.kind == SENT}
    held_back: list[UnansweredRequest] = []
    for node_delays in delivered:
        if node_delays.node in sends_by_node:
            held_back += _held_back_by_node(node_delays, sends_by_node[node_delays.node])
    return sorted(held_back, key=lambda wait: (wait.asked_at, wait.index))


def _held_back_by_node(messages: Delivered, sends: ResponseTimes) -> Iterator[UnansweredRequest]:
    """Yield the messages that a node held back: a consumer waited long for them while the node answered `sends`.

    The wait is reported like a slow request: `asked_at` is when the consumer began to wait, and `answered_at` is when
    it got the message.
    """
    waited_ns = messages.answered_at - messages.asked_at
    for row in np.flatnonzero(waited_ns >= MIN_HELD_BACK_NS).tolist():
        begin_ns, end_ns = int(messages.asked_at[row]), int(messages.answered_at[row])
        if served_meanwhile(sends, int(messages.host[row]), begin_ns, end_ns):
            send_event = int(messages.sent[row])
            yield UnansweredRequest(
                node=messages.node, kind="a message for its reader", index=send_event, asked_at=begin_ns, ended=end_ns
            )
