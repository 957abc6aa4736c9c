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

from checkers.checks.service.consumer_standstill import STALL_THRESHOLD_NS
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
        """The members of the consumer group that read these topics, with the times in which they were busy. Empty for
        readers outside a group, and for consumers that read their queues in order."""
        has_members = self.consumer_group and not self.history.meta.abilities.consumers_read_in_order
        if not has_members:
            return Members()
        topics = {split_queue(self.history.queues[queue]).topic for queue in np.unique(self.queue).tolist()}
        return members_of(self.history, member_threads(self.history.meta, self.consumer_group, topics))

    def waited(self, low: int, high: int, window: int) -> tuple[int, int]:
        """Return since when a reader waited in vain (`high` if none did), and how many messages were due.

        `low` and `high` are the begin and the end of a time without any delivery. `window` is the longest acceptable
        wait.
        """
        delivered_at = self.first  # for each message
        ready_at = self.acked
        requests = self.asked
        undelivered = delivered_at >= high
        if not undelivered.any():
            return high, 0
        backlog = int(np.count_nonzero(ready_at[undelivered] < high))
        if requests is not None:
            available_since = self._available_since(requests.queue, undelivered, low)
            return _first_request_in_vain(requests, available_since, high, window), backlog
        # Without recorded requests, the wait begins with the oldest undelivered message.
        oldest_ready = int(ready_at[undelivered].min())
        begin = min(max(low, oldest_ready), high)
        if self._have_all_members_waited(begin, high, window):
            return begin, backlog
        return high, backlog

    def _have_all_members_waited(self, begin: int, end: int, allowed_ns: int) -> bool:
        """Tell whether every member asked for longer than `allowed_ns`, without a break or repeatedly in vain. All must
        have, since the waiting messages may be meant for any one of them."""
        asking_ns = min(self._members.asking_ns(begin, end))
        in_vain_ns = min(self._members.in_vain_ns(begin, end))
        return asking_ns > allowed_ns or (asking_ns >= STALL_THRESHOLD_NS and in_vain_ns > allowed_ns)

    def _available_since(self, queues: Int, undelivered: Mask, earliest: int) -> Int:
        """Return for each of `queues` since when, from `earliest` on, it held an undelivered message; else NEVER."""
        last_queue = max(int(self.queue.max()), int(queues.max(initial=0)))
        since = np.full(last_queue + 1, NEVER, dtype=np.int64)
        np.minimum.at(since, self.queue[undelivered], np.maximum(self.acked[undelivered], earliest))
        return since[queues]


def _first_request_in_vain(requests: Questions, available_since: Int, until: int, allowed_ns: int) -> int:
    """Return when a request first waited in vain for a message that was available; `until` if none did.

    A request counts if it waited for longer than `allowed_ns`, or if requests kept returning nothing for a while.
    """
    waiting_since = np.maximum(requests.begin, available_since)
    is_in_vain = (requests.end - waiting_since > allowed_ns) & (available_since < until)
    got_nothing = (requests.begin >= available_since) & (requests.end < until)
    begins = requests.begin[got_nothing]
    kept_getting_nothing = len(begins) > 0 and int(begins.max() - begins.min()) >= AGAIN * allowed_ns
    if kept_getting_nothing:
        is_in_vain |= got_nothing
    return int(waiting_since[is_in_vain].min(initial=until))


def readers_of(facts: Facts, of_group: Mask) -> list[Readers]:
    """Return the readers of one broker group, whose queues `of_group` marks: one item for each consumer group, and one
    for all other readers together."""
    history = facts.history
    reads = facts.history.reads
    other_reads = np.ones(len(reads), dtype=bool)
    result = []
    for consumer_group in history.meta.consumer_groups:
        group_reads = reads_of(history, consumer_group)
        result.append(_readers(facts, of_group, group_reads, consumer_group))
        other_reads &= ~group_reads
    # An open transaction may block the other readers for as long as its producer likes, so they are not judged then.
    has_transactions = bool(history.lab("transaction"))
    if not has_transactions and (other_reads & reads_under_load(facts) & of_group[reads.queue]).any():
        result.append(_readers(facts, of_group, other_reads, consumer_group=""))
    return result


def reads_under_load(facts: Facts) -> Mask:
    """Mark the polls, reads and handlings that began before the load ended."""
    reads = facts.history.reads
    is_early = facts.history.events.time[reads.invoked] <= facts.span.load_end
    ordinary: Mask = ((reads.kind == POLL) | (reads.kind == READ) | (reads.kind == HANDLE)) & is_early
    return ordinary


def _may_still_exist(facts: Facts) -> Mask:
    """Mark the sends whose messages are neither lost, nor missing after a fault that may have taken them."""
    lost = facts.lost
    sends = facts.history.sends
    last_fault = max((window.heal_end for window in facts.cluster_windows), default=-1)
    may_exist = np.ones(len(sends), dtype=bool)
    may_exist[lost.never_read_sends] = may_exist[lost.read_then_lost_sends] = False
    possibly_lost = lost.undecided
    sent_at = facts.history.events.time[sends.invoked[possibly_lost]]
    may_exist[possibly_lost] = sent_at > last_fault
    return may_exist


def _readers(facts: Facts, is_group_queue: Mask, own_reads: Mask, consumer_group: str) -> Readers:
    """Collect which messages some readers should get from one broker group, when they asked, and when they got them.

    `own_reads` marks their rows of `history.reads`, and `is_group_queue` is indexed by queue. An entry is one message
    that a read has returned.
    """
    history = facts.history
    reads = history.reads
    entries = history.entries
    under_load = own_reads & reads_under_load(facts)
    queue_of_entry = _entry_queues(history, consumer_group)
    is_delivery = own_reads[entries.read] & (entries.value >= 0) & is_group_queue[queue_of_entry]
    first_under_load = first_delivery_times(history, is_delivery & under_load[entries.read])
    first_ever = first_delivery_times(history, is_delivery)
    was_delivered = first_ever < NEVER

    requests = under_load & is_group_queue[reads.queue]
    # A read by offset is progress even if others have read its messages before.
    by_offset = requests & (reads.kind == READ) & (reads.type == OK) & (reads.stop > reads.start)
    progress_times = [first_under_load[first_under_load < NEVER], history.events.time[reads.returned[by_offset]]]

    queue_of_send = delivering_queues(history, facts.send_queue, consumer_group)
    was_send_delivered = was_delivered[history.sends.value]
    expected_sends = _owed_sends(facts, is_group_queue, consumer_group, queue_of_send, was_send_delivered)
    return Readers(
        history,
        consumer_group,
        got=distinct(np.concatenate(progress_times)),
        last_got=int(first_ever[was_delivered].max(initial=-1)),
        queue=queue_of_send[expected_sends],
        acked=ready_times(history)[expected_sends],
        first=first_under_load[history.sends.value[expected_sends]],
        asked=_recorded_requests(facts, requests & (reads.kind != HANDLE)),
        usual_ns=_usual_read_ns(history, by_offset),
    )


def _entry_queues(history: History, consumer_group: str) -> Int:
    """Return the queue of each delivered message. Its send decides, since a delivery need not name its queue."""
    sends = history.sends
    queue_of_value = np.full(len(history.values) + 1, -1, dtype=np.int64)  # the last element serves the value -1
    queue_of_value[sends.value] = delivering_queues(history, sends.queue.astype(np.int64), consumer_group)
    sent_to = queue_of_value[history.entries.value]
    return np.where(sent_to >= 0, sent_to, history.reads.queue[history.entries.read])


def first_delivery_times(history: History, marked: Mask) -> Int:
    """Return for each value when one of the marked entries first delivered it, or NEVER."""
    entries = history.entries
    delivered_ns = history.events.time[history.reads.returned[entries.read[marked]]]
    times = np.full(len(history.values), NEVER, dtype=np.int64)
    np.minimum.at(times, entries.value[marked], delivered_ns)
    return times


def _owed_sends(
    facts: Facts, is_group_queue: Mask, consumer_group: str, queue_of_send: Int, was_delivered: Mask
) -> Int:
    """Return the rows of the acknowledged sends to a broker group for whose messages readers may have waited.

    Lost messages are left out, and so are those that a consumer group has skipped: other checks report both.
    """
    history = facts.history
    was_stored = facts.is_acknowledged_by_send & (_may_still_exist(facts) | was_delivered)
    rows = np.flatnonzero(was_stored & is_group_queue[queue_of_send] & history.sends.is_from_workload)
    if consumer_group:
        rows = rows[subscribed_sends(history, consumer_group)[rows]]
        was_passed = passed_by_consumers(history, queue_of_send, rows, consumer_group) < NEVER
        rows = rows[~was_passed | was_delivered[rows]]
    return rows


def _usual_read_ns(history: History, marked: Mask) -> int:
    """Return the median duration of the marked reads; 0 in a system whose reads block until there is a message."""
    if history.meta.abilities.reads_wait_for_messages or not marked.any():
        return 0
    time = history.events.time
    durations = time[history.reads.returned[marked]] - time[history.reads.invoked[marked]]
    return int(np.median(durations))


def _recorded_requests(facts: Facts, polls: Mask) -> Questions | None:
    """Return the queue, the begin and the end of the marked polls, and of all requests for a stored offset. None if
    there are no polls, or if consumers subscribe, since their requests are not recorded."""
    history = facts.history
    reads = facts.history.reads
    time = facts.history.events.time
    if not bool(polls.any()) or bool((reads.mode[polls] == MODE_SUBSCRIBE).any()):
        return None
    offset_requests = []
    for fetch in operations_of(history, "fetch-offset"):
        name = fetch.field("queue")
        if isinstance(name, str) and name in history.queue_numbers:
            answered_at = int(NEVER) if fetch.returned is None else fetch.returned.time
            offset_requests.append((history.queue_numbers[name], fetch.invoked.time, answered_at))
    queue, begin, end = np.array(offset_requests, dtype=np.int64).reshape(-1, 3).T
    return Questions(
        np.concatenate([reads.queue[polls], queue]),
        np.concatenate([time[reads.invoked[polls]], begin]),
        np.concatenate([time[reads.returned[polls]], end]),
    )
