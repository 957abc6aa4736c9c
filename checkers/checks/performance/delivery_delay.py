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
    """The messages of one node. `asked` is since when their reader waited for them, `sent` the event of their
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


def _asked_since(history: History, polls: Int, available: Int) -> Int:
    """Return for each poll the event since which its reader waited for a message that was `available` from an event on.

    A reader with assigned queues polls when it likes, so it waits only from its next poll on. Others always wait.
    """
    reads = history.reads
    assigned_polls = np.flatnonzero((reads.kind == POLL) & (reads.mode == MODE_ASSIGN))
    if not len(assigned_polls):
        return available
    poll_keys = np.sort(_sort_keys(history, assigned_polls, reads.invoked[assigned_polls]))
    next_poll = np.searchsorted(poll_keys, _sort_keys(history, polls, available))
    next_poll_event = poll_keys[np.minimum(next_poll, len(poll_keys) - 1)] % len(history)  # unpacks the event
    asked_later = (reads.mode[polls] == MODE_ASSIGN) & (reads.invoked[polls] > available)
    since: Int = np.where(asked_later, next_poll_event, available)
    return since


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
    result = []
    for node in np.unique(waits.node).tolist():
        rows = np.flatnonzero(waits.node == node)
        rows = rows[np.argsort(waits.since[rows], kind="stable")]
        name = history.meta.node_at(history.nodes[node]) or history.nodes[node]
        result.append(
            Delivered(name, KIND, waits.since[rows], waits.received_at[rows], waits.host[rows], sent=waits.sent[rows])
        )
    return result


def _waits_of_group(facts: Facts, is_undisturbed: Mask, is_poll_of_group: Mask) -> _Waits:
    """Return how long a group's readers waited for messages under load. A wait begins when the message is acknowledged,
    and the same reader has the previous message and asks for more."""
    history = facts.history
    sends = history.sends
    reads = history.reads
    rows, polls, previous_polls = _sends_with_polls(history, is_poll_of_group)
    available = np.maximum(sends.returned[rows], reads.returned[previous_polls])
    since = history.events.time[_asked_since(history, polls, available)]
    received_at = history.events.time[reads.returned[polls]]
    has_waited = (reads.process[polls] == reads.process[previous_polls]) & (received_at > since)
    is_measured = has_waited & is_undisturbed[sends.invoked[rows]] & (received_at <= facts.span.load_end)
    return _Waits(
        node=sends.node[rows][is_measured],
        since=since[is_measured],
        received_at=received_at[is_measured],
        host=client_hosts(history, reads.process[polls])[is_measured],
        sent=sends.invoked[rows][is_measured],
    )


def _sends_with_polls(history: History, is_poll_of_group: Mask) -> tuple[Int, Int, Int]:
    """Return the rows of successful sends, the group's first poll of each one's message, and its first poll of the
    message at the offset before. Sends are left out if one of these polls or their node is unknown."""
    sends = history.sends
    stored = np.flatnonzero((sends.type == OK) & (sends.sentinel == 0) & (sends.queue >= 0) & (sends.offset >= 0))
    stored = stored[np.lexsort((sends.offset[stored], sends.queue[stored]))]
    previous = stored[:-1]
    rows = stored[1:]
    is_adjacent = (sends.queue[previous] == sends.queue[rows]) & (sends.offset[previous] + 1 == sends.offset[rows])
    first_poll = _first_polls(history, is_poll_of_group)
    polls = first_poll[sends.value[rows]]
    previous_polls = first_poll[sends.value[previous]]
    is_known = is_adjacent & (polls >= 0) & (previous_polls >= 0) & (sends.node[rows] >= 0)
    return rows[is_known], polls[is_known], previous_polls[is_known]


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
        is_late = messages.answered - messages.asked >= HELD_NS
        for row in np.flatnonzero(is_late).tolist():
            begin = int(messages.asked[row])
            end = int(messages.answered[row])
            if served_meanwhile(sends_by_node[messages.node], int(messages.host[row]), begin, end):
                send_event = int(messages.sent[row])
                held_back.append(UnansweredRequest(messages.node, "a message for its reader", send_event, begin, end))
    return sorted(held_back, key=lambda request: (request.asked, request.index))
