"""How long did messages wait for a reader that had read all before them and asked for more? A part of C22.

Push consumers do not record how long a pull took, since a pull lasts until there is a message. These delays replace it.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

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


def _asked_since(history: History, reader: Int, stored: Int) -> Int:
    """Return for each poll that got a message the event since which its reader waited for the message. The message was
    there from the event `stored` on.

    A reader that was assigned its queues asks when it likes, and nobody held back what it had not asked for. It is not
    recorded when the other readers asked; they do it all the time.
    """
    reads = history.reads
    asking = np.flatnonzero((reads.kind == POLL) & (reads.mode == MODE_ASSIGN))
    if not len(asking):
        return stored

    def place(rows: Int, event: Int) -> Int:
        """Return a number that orders by reader, queue and event."""
        reader_queue = reads.process[rows].astype(np.int64) * len(history.queues) + reads.queue[rows]
        sort_keys: Int = reader_queue * len(history) + event
        return sort_keys

    asked = np.sort(place(asking, reads.invoked[asking]))
    following = asked[np.minimum(np.searchsorted(asked, place(reader, stored)), len(asked) - 1)] % len(history)
    since: Int = np.where((reads.mode[reader] == MODE_ASSIGN) & (reads.invoked[reader] > stored), following, stored)
    return since


def deliveries(facts: Facts, calm: Mask) -> list[Delivered]:
    """Return for each node how long its messages took to reach a reader that already had the previous message. Only
    sends whose invocation `calm` marks count."""
    history = facts.history
    sends = facts.history.sends
    reads = facts.history.reads
    entries = facts.history.entries
    time = history.events.time
    polled = (reads.kind == POLL) & (reads.type == OK) & (reads.group >= 0)
    parts = []
    for group in np.unique(reads.group[polled]).tolist():
        mine = polled & (reads.group == group)
        used = np.flatnonzero(mine[entries.read] & (entries.value >= 0))
        when = time[reads.returned[entries.read[used]]]
        order = used[np.argsort(when, kind="stable")[::-1]]  # the first read is assigned last, and stays
        first = np.full(len(history.values), -1, dtype=np.int64)
        first[entries.value[order]] = entries.read[order]
        rows = np.flatnonzero((sends.type == OK) & (sends.sentinel == 0) & (sends.queue >= 0) & (sends.offset >= 0))
        rows = rows[np.lexsort((sends.offset[rows], sends.queue[rows]))]
        before = rows[:-1]
        row = rows[1:]
        is_next = (sends.queue[before] == sends.queue[row]) & (sends.offset[before] + 1 == sends.offset[row])
        reader = first[sends.value[row]]
        earlier = first[sends.value[before]]
        known = is_next & (reader >= 0) & (earlier >= 0) & (sends.node[row] >= 0)
        row = row[known]
        reader = reader[known]
        earlier = earlier[known]
        since = time[_asked_since(history, reader, np.maximum(sends.returned[row], reads.returned[earlier]))]
        received_at = time[reads.returned[reader]]
        same = reads.process[reader] == reads.process[earlier]
        inside = same & (received_at > since) & calm[sends.invoked[row]] & (received_at <= facts.span.load_end)
        hosts = client_hosts(history, reads.process[reader])
        parts.append(
            np.array([sends.node[row], since, received_at, hosts, sends.invoked[row]], dtype=np.int64)[:, inside]
        )
    if not parts:
        return []
    node, since, received_at, hosts, sent = np.concatenate(parts, axis=1)
    result = []
    for number in np.unique(node).tolist():
        mine = np.flatnonzero(node == number)
        mine = mine[np.argsort(since[mine], kind="stable")]
        name = history.meta.node_at(history.nodes[number]) or history.nodes[number]
        result.append(Delivered(name, KIND, since[mine], received_at[mine], hosts[mine], sent=sent[mine]))
    return result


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
