"""How long did messages wait for a reader that had read all before them and asked for more? A part of C22.

Push consumers do not record how long a pull took, since a pull lasts until there is a message. These delays replace it.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final, NamedTuple

import numpy as np

from checkers.checks.performance.response_times import SENT, ResponseTimes, UnansweredRequest, served_meanwhile
from checkers.facts.facts import Facts
from checkers.facts.node_samples import client_hosts
from checkers.history.columns import MODE_ASSIGN, OK, POLL, History, Int, Mask

HELD_NS: Final = 500_000_000
"""A reader that waits gets a message much sooner."""

KIND: Final = "messages for readers that waited"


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


def _wait_begin_events(history: History, polls: Int, available: Int) -> Int:
    """Return for each poll the event since which its reader waited for a message that was `available` from an event on.

    A reader with assigned queues polls when it likes, so it waits only from its next poll on. Others always wait.
    """
    reads = history.reads
    assigned_polls = np.flatnonzero((reads.kind == POLL) & (reads.mode == MODE_ASSIGN))
    if not len(assigned_polls):
        return available
    next_poll_event = _next_poll_events(history, assigned_polls, polls, available)
    polled_later = (reads.mode[polls] == MODE_ASSIGN) & (reads.invoked[polls] > available)
    since: Int = np.where(polled_later, next_poll_event, available)
    return since


def _next_poll_events(history: History, candidates: Int, polls: Int, from_events: Int) -> Int:
    """Return for each poll the first event, at or after its element of `from_events`, at which its process began one
    of the `candidates` (also polls) on the same queue. The result has no meaning where there is none."""
    sorted_keys = np.sort(_sort_keys(history, candidates, history.reads.invoked[candidates]))
    next_index = np.searchsorted(sorted_keys, _sort_keys(history, polls, from_events))
    next_keys = sorted_keys[np.minimum(next_index, len(sorted_keys) - 1)]
    events: Int = next_keys % len(history)  # the event is the last part of a key
    return events


def _sort_keys(history: History, polls: Int, events: Int) -> Int:
    """Pack the process and the queue of each poll, and an event, into one number that sorts in that order."""
    reads = history.reads
    process_and_queue = reads.process[polls].astype(np.int64) * len(history.queues) + reads.queue[polls]
    keys: Int = process_and_queue * len(history) + events
    return keys


def deliveries(facts: Facts, calm: Mask) -> list[Delivered]:
    """Return for each node how long its messages took to reach a reader that already had the previous message. `calm`
    marks the events outside of faults, and only sends that began at those count."""
    history = facts.history
    reads = history.reads
    is_group_poll = (reads.kind == POLL) & (reads.type == OK) & (reads.group >= 0)
    groups = np.unique(reads.group[is_group_poll]).tolist()
    if not groups:
        return []
    by_group = [_waits_of_group(facts, calm, is_group_poll & (reads.group == group)) for group in groups]
    waits = _Waits(*np.concatenate(by_group, axis=1, dtype=np.int64))
    return [_deliveries_of_node(history, waits, node) for node in np.unique(waits.node).tolist()]


def _deliveries_of_node(history: History, waits: _Waits, node: int) -> Delivered:
    """Select the readers' waits for the messages that one node stored, in the order in which they began."""
    rows = np.flatnonzero(waits.node == node)
    rows = rows[np.argsort(waits.since[rows], kind="stable")]
    address = history.nodes[node]
    name = history.meta.node_at(address) or address
    return Delivered(name, KIND, waits.since[rows], waits.received_at[rows], waits.host[rows], sent=waits.sent[rows])


def _waits_of_group(facts: Facts, is_undisturbed: Mask, is_poll_of_group: Mask) -> _Waits:
    """Return how long a group's readers waited for messages under load. A wait begins when the message is acknowledged,
    and the same reader has the previous message and asks for more."""
    history = facts.history
    sends = history.sends
    reads = history.reads
    send_rows, polls, previous_polls = _sends_with_polls(history, is_poll_of_group)
    available = np.maximum(sends.returned[send_rows], reads.returned[previous_polls])
    waiting_since = history.events.time[_wait_begin_events(history, polls, available)]
    received_at = history.events.time[reads.returned[polls]]
    has_waited = (reads.process[polls] == reads.process[previous_polls]) & (received_at > waiting_since)
    is_measured = has_waited & is_undisturbed[sends.invoked[send_rows]] & (received_at <= facts.span.load_end)
    return _Waits(
        node=sends.node[send_rows][is_measured],
        since=waiting_since[is_measured],
        received_at=received_at[is_measured],
        host=client_hosts(history, reads.process[polls])[is_measured],
        sent=sends.invoked[send_rows][is_measured],
    )


def _sends_with_polls(history: History, is_poll_of_group: Mask) -> tuple[Int, Int, Int]:
    """Return the rows of successful sends, the group's first poll of each one's message, and its first poll of the
    message at the offset before. Sends are left out if one of these polls or their node is unknown."""
    sends = history.sends
    previous, rows = _sends_at_adjacent_offsets(history)
    first_poll = _first_polls(history, is_poll_of_group)
    polls = first_poll[sends.value[rows]]
    previous_polls = first_poll[sends.value[previous]]
    is_known = (polls >= 0) & (previous_polls >= 0) & (sends.node[rows] >= 0)
    return rows[is_known], polls[is_known], previous_polls[is_known]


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
    entries = history.entries
    received = np.flatnonzero(is_poll_of_group[entries.read] & (entries.value >= 0))
    received_at = history.events.time[history.reads.returned[entries.read[received]]]
    latest_first = received[np.argsort(received_at, kind="stable")[::-1]]
    first_poll = np.full(len(history.values), -1, dtype=np.int64)
    first_poll[entries.value[latest_first]] = entries.read[latest_first]  # the earliest is assigned last, and stays
    return first_poll


def held_back_messages(delivered: Iterable[Delivered], all_times: Iterable[ResponseTimes]) -> list[UnansweredRequest]:
    """Return the messages that their reader got long after they had been acknowledged, while the node that stored
    them answered others."""
    sends_by_node = {times.node: times for times in all_times if times.kind == SENT}
    held_back = []
    for messages in delivered:
        if messages.node not in sends_by_node:
            continue
        is_late = messages.answered_at - messages.asked_at >= HELD_NS
        for row in np.flatnonzero(is_late).tolist():
            waiting_since = int(messages.asked_at[row])
            received_at = int(messages.answered_at[row])
            if served_meanwhile(sends_by_node[messages.node], int(messages.host[row]), waiting_since, received_at):
                send_event = int(messages.sent[row])
                held_back.append(
                    UnansweredRequest(messages.node, "a message for its reader", send_event, waiting_since, received_at)
                )
    return sorted(held_back, key=lambda request: (request.asked_at, request.index))
