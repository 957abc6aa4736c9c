"""Which readers waited for messages of a group that were there, and got none? The readers' side of C15.

Each consumer group is judged by itself, and so are all other readers together: what one of them gets says nothing about
the others. Of a push consumer only what it got is recorded, and it asks all the time. A member that polls and handles
in turn asks while it is not busy (`checkers/facts/group_members.py`). A reader that was assigned its queues, or reads
by offset, asks when it likes. There the group hangs only if the reader asked in vain, and did so again some time later,
or if a single question lasted too long.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from typing import Final

import numpy as np

from checkers.checks.service.consumer_standstill import STANDSTILL_NS
from checkers.facts.bound_queues import delivering_queues
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.group_deliveries import reads_of
from checkers.facts.group_members import Members, members_of
from checkers.facts.held_messages import ready_times
from checkers.facts.message_order import passed_by_consumers
from checkers.facts.subscriptions import member_threads, subscribed_sends
from checkers.history.columns import HANDLE, MODE_SUBSCRIBE, NEVER, OK, POLL, READ, History, Int, Mask, distinct
from checkers.history.rare_operations import operations_of

AGAIN: Final = 0.5
"""The first and the last question in vain must be this share of a window apart, since at one moment many may come
too early."""


@dataclass(frozen=True, slots=True, eq=False)
class Questions:
    """The questions of readers: the queue of each, and the instants between which the reader waited for the answer."""

    queue: Int
    begin: Int
    end: Int


@dataclass(frozen=True, eq=False)
class Readers:
    """The members of a consumer group, or with an empty `consumer_group` the other readers, as one group serves them.

    `got` tells when they were given something during the load, in order, and `last_got` when they last got a new
    message, in the drain too. `queue`, `acked` and `first` have one value for each promised message: its queue, when it
    was acknowledged and due, and when it was first delivered.
    `asked` is None if it is not recorded when the readers asked. `usual_ns` is how long the read() of a system file
    usually takes, which may wait for a full batch.
    """

    history: History
    consumer_group: str
    got: Int
    last_got: int
    queue: Int
    acked: Int
    first: Int
    asked: Questions | None
    usual_ns: int = 0

    @cached_property
    def _members(self) -> Members:
        has_members = self.consumer_group and not self.history.meta.abilities.consumers_read_in_order
        if not has_members:
            return Members()
        topics = {split_queue(self.history.queues[queue])[0] for queue in np.unique(self.queue).tolist()}
        return members_of(self.history, member_threads(self.history.meta, self.consumer_group, topics))

    def waited(self, low: int, high: int, window: int) -> tuple[int, int]:
        """Return since when a reader waited in vain in a span without deliveries, and for how many messages; `high`
        if none did."""
        waiting = self.first >= high
        if not bool(waiting.any()):
            return high, 0
        count = int(np.count_nonzero(self.acked[waiting] < high))
        if self.asked is None:
            begin = min(max(low, int(self.acked[waiting].min())), high)
            # The messages may be meant for any one member, so all of them must have asked: for a whole window, or in
            # vain again and again between the messages of other queues.
            asking_ns = min(self._members.asking_ns(begin, high))
            in_vain_ns = min(self._members.in_vain_ns(begin, high))
            has_waited = asking_ns > window or (asking_ns >= STANDSTILL_NS and in_vain_ns > window)
            return (begin if has_waited else high), count
        since = np.full(max(int(self.queue.max()), int(self.asked.queue.max(initial=0))) + 1, NEVER, dtype=np.int64)
        np.minimum.at(since, self.queue[waiting], np.maximum(self.acked[waiting], low))
        available_since = since[self.asked.queue]
        too_long = (self.asked.end - np.maximum(self.asked.begin, available_since) > window) & (available_since < high)
        asked_again = (self.asked.begin >= available_since) & (self.asked.end < high)
        begun = self.asked.begin[asked_again]
        in_vain = (
            asked_again | too_long if len(begun) and int(begun.max() - begun.min()) >= AGAIN * window else too_long
        )
        return int(np.maximum(self.asked.begin, available_since)[in_vain].min(initial=high)), count


def readers_of(facts: Facts, of_group: Mask) -> list[Readers]:
    """Return each consumer group, even one that never got anything, and the other readers that a group has during the
    load. `of_group` marks the queues of the group."""
    history = facts.history
    reads = facts.history.reads
    others = np.ones(len(reads), dtype=bool)
    result = []
    for consumer_group in history.meta.consumer_groups:
        mine = reads_of(history, consumer_group)
        result.append(_readers(facts, of_group, mine, consumer_group))
        others &= ~mine
    may_be_held_up = bool(history.lab("transaction"))  # by any open transaction, for as long as its producer likes
    if not may_be_held_up and (others & _ordinary(facts) & of_group[reads.queue]).any():
        result.append(_readers(facts, of_group, others, ""))
    return result


def _ordinary(facts: Facts) -> Mask:
    """Mark the reads of the load."""
    reads = facts.history.reads
    is_early = facts.history.events.time[reads.invoked] <= facts.span.load_end
    ordinary: Mask = ((reads.kind == POLL) | (reads.kind == READ) | (reads.kind == HANDLE)) & is_early
    return ordinary


def _is_there(facts: Facts) -> Mask:
    """Mark the sends whose messages are neither lost, nor missing after a fault that may have taken them."""
    lost = facts.lost
    sends = facts.history.sends
    last_fault = max((window.heal_end for window in facts.cluster_windows), default=-1)
    is_there = np.ones(len(sends), dtype=bool)
    is_there[lost.lost] = is_there[lost.vanished] = False
    is_there[lost.undecided] = facts.history.events.time[sends.invoked[lost.undecided]] > last_fault
    return is_there


def _readers(facts: Facts, of_group: Mask, mine: Mask, consumer_group: str) -> Readers:
    """Return the readers that made the reads which `mine` marks."""
    history = facts.history
    time = facts.history.events.time
    reads = history.reads
    entries = history.entries
    sends = history.sends
    # A delivery need not name its queue, so the send says to which one a message belongs.
    sent_to = np.full(len(history.values) + 1, -1, dtype=np.int64)
    sent_to[sends.value] = delivering_queues(history, sends.queue.astype(np.int64), consumer_group)
    source = delivering_queues(history, facts.send_queue, consumer_group)
    queue = np.where(sent_to[entries.value] >= 0, sent_to[entries.value], reads.queue[entries.read])
    usable = mine[entries.read] & (entries.value >= 0) & of_group[queue]

    def first_times(marked: Mask) -> Int:
        times = np.full(len(history.values), NEVER, dtype=np.int64)
        np.minimum.at(times, entries.value[marked], time[reads.returned[entries.read[marked]]])
        return times

    ordinary = mine & _ordinary(facts)
    first = first_times(usable & ordinary[entries.read])
    first_ever = first_times(usable)
    ordinary &= of_group[reads.queue]
    # A reader that reads by offset may well read again what others have read.
    by_offset = ordinary & (reads.kind == READ) & (reads.type == OK) & (reads.stop > reads.start)
    has_waited = facts.promised & (_is_there(facts) | (first_ever[sends.value] < NEVER))
    rows = np.flatnonzero(has_waited & of_group[source] & (sends.sentinel == 0))
    if consumer_group:  # what a group has gone past for good waits no more; the check "delivery" judges that
        rows = rows[subscribed_sends(history, consumer_group)[rows]]
        is_skipped = passed_by_consumers(history, source, rows, consumer_group) < NEVER
        rows = rows[~is_skipped | (first_ever[sends.value[rows]] < NEVER)]
    timed = by_offset & (not history.meta.abilities.reads_wait_for_messages)
    took = (time[reads.returned] - time[reads.invoked])[timed]
    return Readers(
        history, consumer_group,
        got=distinct(np.concatenate([first[first < NEVER], time[reads.returned[by_offset]]])),
        last_got=int(first_ever[first_ever < NEVER].max(initial=-1)),
        queue=source[rows], acked=ready_times(history)[rows], first=first[sends.value[rows]],
        asked=_questions(facts, ordinary & (reads.kind != HANDLE)), usual_ns=int(np.median(took)) if len(took) else 0,
    )  # fmt: skip


def _questions(facts: Facts, polls: Mask) -> Questions | None:
    """Return when these readers asked, None if that is not recorded. A reader that has lost its position asks for
    that first."""
    history = facts.history
    reads = facts.history.reads
    time = facts.history.events.time
    if not bool(polls.any()) or bool((reads.mode[polls] == MODE_SUBSCRIBE).any()):
        return None
    places = []
    for fetch in operations_of(history, "fetch-offset"):
        name = fetch.field("queue")
        if isinstance(name, str) and name in history.queue_numbers:
            over = int(NEVER) if fetch.returned is None else fetch.returned.time
            places.append((history.queue_numbers[name], fetch.invoked.time, over))
    queue, begin, end = np.array(places, dtype=np.int64).reshape(-1, 3).T
    return Questions(
        np.concatenate([reads.queue[polls], queue]),
        np.concatenate([time[reads.invoked[polls]], begin]),
        np.concatenate([time[reads.returned[polls]], end]),
    )
