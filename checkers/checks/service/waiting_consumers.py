"""Works out when consumers were asking a replica group for messages that it had stored, and got none.

Each consumer group is judged by itself, and so are all other readers together: what one of them gets says nothing about
the others. Of a push consumer only what it got is recorded, and it asks all the time. A member that polls and handles
in turn asks while it is not busy (`checkers/facts/queues/group_members.py`). A reader that was assigned its queues, or
reads by offset, asks when it likes. There the group hangs only if the reader asked in vain, and did so again some time
later, or if a single question lasted too long.
"""

from dataclasses import dataclass
from functools import cached_property
from typing import Final

import numpy as np

from checkers.facts.availability.deliveries import earliest_by_key, first_delivery_times, reads_under_load
from checkers.facts.availability.outages import NOTABLE_NS
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.queues.bound_queues import delivering_queues
from checkers.facts.queues.group_deliveries import reads_of
from checkers.facts.queues.group_members import Members, members_of
from checkers.facts.queues.held_messages import ready_times
from checkers.facts.queues.message_order import passed_by_consumers
from checkers.facts.queues.passed_over_queues import QueueOutage, was_passed_over
from checkers.facts.queues.subscriptions import member_threads, subscribed_sends
from checkers.history.columns import HANDLE, MODE_SUBSCRIBE, NEVER, OK, READ, History, Int, Mask, distinct
from checkers.history.rare_operations import operations_of

MIN_SPREAD_SHARE: Final = 0.5
"""Empty reads show an outage only if they span this share of the allowed wait. One burst may just come too early."""


@dataclass(frozen=True, slots=True, eq=False)
class Questions:
    """The questions of readers: the queue of each, and the instants between which the reader waited for the answer.
    One that `is_answered` asked for a stored offset and got it."""

    queue: Int
    begin: Int
    end: Int
    is_answered: Mask


@dataclass(frozen=True, eq=False)
class Readers:
    """The members of a consumer group, or with an empty `consumer_group` the other readers, as one group serves them.

    `got` tells when they were given something during the load, in order, and `last_got` when they last got a new
    message, in the drain too. `queue`, `acked` and `first` have one value for each promised message: its queue, when it
    was acknowledged and due, and when it was first delivered.
    `asked` is None if it is not recorded when the readers asked. `usual_ns` is how long the read() of a system file
    usually takes, which may wait for a full batch.
    """

    facts: Facts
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
        history = self.facts.history
        has_members = self.consumer_group and not history.meta.abilities.consumers_read_in_order
        if not has_members:
            return Members()
        # `self.queue` has the queue number of each expected message.
        topics = {split_queue(history.queues[queue]).topic for queue in np.unique(self.queue).tolist()}
        return members_of(history, member_threads(history.meta, self.consumer_group, topics))

    @property
    def may_be_busy_unseen(self) -> bool:
        """Whether handling takes time, and nothing records when these readers asked for more messages."""
        return bool(self.facts.history.meta.handling_ns) and self.asked is None and not self._members.occupied

    def waited(self, low: int, high: int, window: int) -> tuple[int, int]:
        """Return since when a reader waited in vain (`high` if none did), and how many messages were due.

        `low` and `high` are the begin and the end of a time without any delivery. `window` is the longest acceptable
        wait.
        """
        is_undelivered = self.first >= high  # `first` has each message's first delivery time
        if not is_undelivered.any():
            return high, 0
        due_count = int(np.count_nonzero(self.acked[is_undelivered] < high))
        return self._waiting_since(is_undelivered, begin=low, end=high, allowed_ns=window), due_count

    def due_since(self, begin: int, end: int) -> int:
        """Return from when on a message was due for subscribers in a span without deliveries; `end` if none was."""
        if self.asked is not None:
            return end
        return max(begin, int(self.acked[self.first >= end].min(initial=end)))

    def were_passed_over(self, begin: int, end: int, allowed_ns: int) -> bool:
        """Tell whether no backlog explains that messages waited during a span."""
        silence = QueueOutage(np.unique(self.queue).tolist(), begin, end, self.due_since(0, end))
        return was_passed_over(self.facts, self._members, silence, allowed_ns)

    def _waiting_since(self, is_undelivered: Mask, begin: int, end: int, allowed_ns: int) -> int:
        """Return when readers began an overlong wait for the undelivered messages; `end` if there was no such wait.

        Nothing was delivered from `begin` to `end`. That counts as a wait only while the readers asked for messages.
        """
        requests = self.asked  # the recorded read requests; None for consumers that subscribe
        if requests is not None:
            available_since = self._oldest_undelivered_times(requests.queue, is_undelivered, earliest=begin)
            return _start_of_fruitless_requests(requests, available_since, until=end, allowed_ns=allowed_ns)
        # Without recorded requests, the wait begins with the oldest undelivered message.
        oldest_due_at = int(self.acked[is_undelivered].min())  # `acked`: when each message became deliverable
        since = min(max(begin, oldest_due_at), end)
        return since if self._have_all_members_waited(since, end, allowed_ns) else end

    def _have_all_members_waited(self, begin: int, end: int, allowed_ns: int) -> bool:
        """Tell whether every consumer waited for longer than `allowed_ns` in a span. All must have, since a message may
        be meant for any one of them."""
        least_polling_ns = min(self._members.asking_ns(begin, end))
        least_empty_streak_ns = min(self._members.in_vain_ns(begin, end))  # from first to last empty poll
        if least_polling_ns > allowed_ns:
            return True
        # Repeated empty polls count as one wait, unless the consumer hardly polled at all.
        return least_empty_streak_ns > allowed_ns and least_polling_ns >= NOTABLE_NS

    def _oldest_undelivered_times(self, queues: Int, undelivered: Mask, earliest: int) -> Int:
        """Return for each of `queues` when its oldest undelivered message became available, but no time before
        `earliest`. A queue without such a message gets NEVER."""
        queue_by_message = self.queue
        available_at = np.maximum(self.acked[undelivered], earliest)  # `acked` has a time for each message
        queue_count = max(int(queue_by_message.max()), int(queues.max(initial=0))) + 1  # covers both arrays
        return earliest_by_key(available_at, keys=queue_by_message[undelivered], key_count=queue_count)[queues]


def _start_of_fruitless_requests(requests: Questions, available_since: Int, until: int, allowed_ns: int) -> int:
    """Return since when read requests failed to get an available message; `until` if they did not.

    Either one request hung for over `allowed_ns`, or several came back empty. Nothing was delivered before `until`.
    `available_since` has for each request the time from which its queue had a message.
    """
    waiting_since = np.maximum(requests.begin, available_since)
    has_hung = (requests.end - waiting_since > allowed_ns) & (available_since < until)
    came_back_empty = (requests.begin >= available_since) & (requests.end < until) & ~requests.is_answered
    # Empty answers count only if they are spread over time, since a single burst may just have come too early.
    stayed_empty = _are_spread_over_time(requests.begin[came_back_empty], allowed_ns)
    return int(waiting_since[has_hung | (came_back_empty & stayed_empty)].min(initial=until))


def _are_spread_over_time(request_times: Int, allowed_wait_ns: int) -> bool:
    """Tell whether requests are more than one burst: they span a large enough share of the allowed wait."""
    return (
        len(request_times) > 0 and int(request_times.max() - request_times.min()) >= MIN_SPREAD_SHARE * allowed_wait_ns
    )


def readers_of(facts: Facts, of_group: Mask) -> list[Readers]:
    """Return the readers of one broker group. `of_group` is a mask of its queues.

    Each consumer group is one item. All other readers together are one more, unless the run recorded transactions.
    """
    history = facts.history
    readers = [
        _collect_readers(facts, of_group, reads_of(history, name), consumer_group=name)
        for name in history.meta.consumer_groups
    ]
    if history.lab("transaction"):  # an open transaction may block the other readers for any time
        return readers
    return readers + _standalone_readers(facts, is_wanted_queue=of_group)


def _standalone_readers(facts: Facts, is_wanted_queue: Mask) -> list[Readers]:
    """Return one item for all readers outside consumer groups, if they read a wanted queue during the load."""
    is_standalone = _reads_outside_consumer_groups(facts.history)
    is_relevant = is_standalone & reads_under_load(facts) & is_wanted_queue[facts.history.reads.queue]
    return [_collect_readers(facts, is_wanted_queue, is_standalone, consumer_group="")] if is_relevant.any() else []


def _reads_outside_consumer_groups(history: History) -> Mask:
    """Mark the reads that no member of a consumer group made."""
    is_by_member = np.zeros(len(history.reads), dtype=bool)
    for consumer_group in history.meta.consumer_groups:
        is_by_member |= reads_of(history, consumer_group)
    return ~is_by_member


def _may_still_exist(facts: Facts) -> Mask:
    """Mark the sends whose messages a broker may still have: all but the lost ones.

    A missing message whose loss is not proven is marked only if it was sent after all faults.
    """
    may_exist = np.ones(len(facts.history.sends), dtype=bool)
    for lost_rows in (facts.lost.never_read_sends, facts.lost.read_then_lost_sends):
        may_exist[lost_rows] = False
    missing_rows = facts.lost.undecided  # not found at the end, but not proven lost
    may_exist[missing_rows] = _began_after_all_faults(facts, missing_rows)
    return may_exist


def _began_after_all_faults(facts: Facts, send_rows: Int) -> Mask:
    """Tell for each of these sends whether it began after the last fault of the cluster was healed."""
    all_healed_at = max((fault.heal_end for fault in facts.cluster_faults), default=-1)
    sent_at: Int = facts.history.events.time[facts.history.sends.invoked[send_rows]]
    return sent_at > all_healed_at


def _collect_readers(facts: Facts, is_group_queue: Mask, own_reads: Mask, consumer_group: str) -> Readers:
    """Collect which messages some readers should get from one broker group, when they asked, and when they got them.

    `own_reads` marks their rows of `history.reads`, and `is_group_queue` is indexed by queue.
    """
    history = facts.history
    delivered_in_load_at, delivered_at = _first_deliveries(facts, is_group_queue, own_reads, consumer_group)
    was_delivered = delivered_at < NEVER  # by message, including the time after the load
    expected_sends, expected_queues = _sends_to_deliver(
        facts, is_group_queue, consumer_group, was_delivered[history.sends.value]
    )
    is_request = own_reads & reads_under_load(facts) & is_group_queue[history.reads.queue]
    is_read_by_offset = is_request & _nonempty_offset_reads(history)
    return Readers(
        facts,
        consumer_group,
        got=_progress_times(history, delivered_in_load_at, is_read_by_offset),  # the times of all deliveries
        last_got=int(delivered_at[was_delivered].max(initial=-1)),
        # For each message that they should get: its queue, when it became deliverable, and when it first arrived.
        queue=expected_queues,
        acked=ready_times(history)[expected_sends],
        first=delivered_in_load_at[history.sends.value[expected_sends]],
        asked=_recorded_requests(facts, polls=is_request & (history.reads.kind != HANDLE)),
        usual_ns=_usual_read_ns(history, is_read_by_offset),
    )


def _first_deliveries(
    facts: Facts, is_wanted_queue: Mask, is_wanted_read: Mask, consumer_group: str
) -> tuple[Int, Int]:
    """Return two arrays with each message's first delivery time, or NEVER: during the load, and in the whole run.

    Only the wanted reads and queues count.
    """
    history = facts.history
    entries = history.entries  # a row for each message that a read returned
    # `value` is the message number, or -1 if the message is unreadable.
    is_wanted_entry = (
        is_wanted_read[entries.read] & (entries.value >= 0) & is_wanted_queue[_entry_queues(history, consumer_group)]
    )
    is_under_load = reads_under_load(facts)[entries.read]
    return first_delivery_times(history, is_wanted_entry & is_under_load), first_delivery_times(
        history, is_wanted_entry
    )


def _nonempty_offset_reads(history: History) -> Mask:
    """Mark the successful reads by offset that returned a message."""
    reads = history.reads
    has_messages = reads.stop > reads.start
    is_nonempty: Mask = (reads.kind == READ) & (reads.type == OK) & has_messages
    return is_nonempty


def _progress_times(history: History, first_deliveries: Int, offset_reads: Mask) -> Int:
    """Return the sorted times at which a message was first delivered, or one of the marked reads returned."""
    read_times = history.events.time[history.reads.returned[offset_reads]]
    return distinct(np.concatenate([first_deliveries[first_deliveries < NEVER], read_times]))


def _entry_queues(history: History, consumer_group: str) -> Int:
    """Return the queue of each delivered message (entry): where it was sent or, if unknown, where it was read."""
    send_queues = _queue_by_value(history, consumer_group)[history.entries.value]
    read_queues = history.reads.queue[history.entries.read]
    return np.where(send_queues >= 0, send_queues, read_queues)


def _queue_by_value(history: History, consumer_group: str) -> Int:
    """Return for each message, by value number, the queue from which a consumer group gets it; -1 if unknown."""
    sends = history.sends
    queues = np.full(len(history.values) + 1, -1, dtype=np.int64)  # unreadable messages index the extra element
    queues[sends.value] = delivering_queues(history, sends.queue.astype(np.int64), consumer_group)
    return queues


def _sends_to_deliver(facts: Facts, is_wanted_queue: Mask, consumer_group: str, was_delivered: Mask) -> tuple[Int, Int]:
    """Return the rows and the queues of the acknowledged sends that readers should get from the wanted queues.

    Lost and skipped messages are left out, since other checks report them.
    """
    history = facts.history
    queue_by_send = delivering_queues(history, facts.send_queue, consumer_group)
    is_acknowledged_and_kept = facts.is_acknowledged_by_send & (_may_still_exist(facts) | was_delivered)
    is_awaited = is_acknowledged_and_kept & is_wanted_queue[queue_by_send] & history.sends.is_from_workload
    rows: Int = np.flatnonzero(is_awaited)
    if consumer_group:  # "" stands for readers outside any group
        rows = _subscribed_and_not_skipped(history, consumer_group, rows, queue_by_send, was_delivered)
    return rows, queue_by_send[rows]


def _subscribed_and_not_skipped(
    history: History, consumer_group: str, send_rows: Int, queue_by_send: Int, was_delivered_by_send: Mask
) -> Int:
    """Filter `send_rows` to the messages that a consumer group subscribes to and has not skipped."""
    subscribed_rows: Int = send_rows[subscribed_sends(history, consumer_group)[send_rows]]
    # `passed_by_consumers` gives the time at which the group first got a later message of the same queue.
    got_later_message = passed_by_consumers(history, queue_by_send, subscribed_rows, consumer_group) < NEVER
    was_skipped: Mask = got_later_message & ~was_delivered_by_send[subscribed_rows]
    return subscribed_rows[~was_skipped]


def _usual_read_ns(history: History, marked: Mask) -> int:
    """Return the median duration of the marked reads; 0 in a system whose reads block until there is a message."""
    if history.meta.abilities.reads_wait_for_messages or not marked.any():
        return 0
    time = history.events.time
    durations = time[history.reads.returned[marked]] - time[history.reads.invoked[marked]]
    return int(np.median(durations))


def _recorded_requests(facts: Facts, polls: Mask) -> Questions | None:
    """Return the readers' requests (`Questions`): the marked polls, followed by all fetches of a stored offset.

    Return None if there are no polls, or if consumers subscribe, since their requests are then not recorded.
    """
    history = facts.history
    reads = facts.history.reads
    time = facts.history.events.time
    if not bool(polls.any()) or bool((reads.mode[polls] == MODE_SUBSCRIBE).any()):
        return None
    fetch_rows = []  # (queue number, begin, end, whether it succeeded)
    for fetch in operations_of(history, "fetch-offset"):
        queue_name = fetch.field("queue")
        if isinstance(queue_name, str) and queue_name in history.queue_numbers:
            answered_at = int(NEVER) if fetch.returned is None else fetch.returned.time
            fetch_rows.append((history.queue_numbers[queue_name], fetch.invoked.time, answered_at, fetch.type == "ok"))
    fetch_queues, fetch_begins, fetch_ends, is_ok = np.array(fetch_rows, dtype=np.int64).reshape(-1, 4).T
    return Questions(
        np.concatenate([reads.queue[polls], fetch_queues]),
        np.concatenate([time[reads.invoked[polls]], fetch_begins]),
        np.concatenate([time[reads.returned[polls]], fetch_ends]),
        np.concatenate([np.zeros(np.count_nonzero(polls), dtype=bool), is_ok > 0]),
    )
