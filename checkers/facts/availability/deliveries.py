"""The timelines of deliveries: when messages waited for a consumer group, and when reads failed or got a new message.

A consumer that is dead, paused or left without a partition records no failure. So the waiting messages are taken as
the requests. Reads show an outage more exactly, but only if consumers read all the time and record their failures.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np

from checkers.facts.availability.sends import producers_choose_queues
from checkers.facts.availability.timeline import Requests, Timeline
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.idle_time import IdleTime
from checkers.facts.queues.bound_queues import delivering_queues
from checkers.facts.queues.group_deliveries import RECEIVERS, deliveries_to, occurrences, reads_of
from checkers.facts.queues.held_messages import ready_times
from checkers.facts.queues.subscriptions import is_nearly_idle, member_threads, subscribed_sends
from checkers.facts.send_answers import PROMISED, answers_of
from checkers.facts.service.client_absences import absent_hosts
from checkers.history.columns import (
    FAIL,
    HANDLE,
    INFO,
    MODE_SUBSCRIBE,
    NEVER,
    OK,
    POLL,
    READ,
    History,
    Int,
    Mask,
    mask_of,
)
from checkers.history.gaps import gaps_around


def _uses_grpc(facts: Facts) -> bool:
    """Tell whether the consumers use gRPC. Only those record the event `receive`."""
    return bool(facts.history.lab("receive"))


def consumer_groups(facts: Facts) -> Sequence[str]:
    """Return the names of the consumer groups. All gRPC consumers count as the one group `RECEIVERS`."""
    return [RECEIVERS] if _uses_grpc(facts) else facts.history.meta.consumer_groups


def reads_show_outages(facts: Facts) -> bool:
    """Tell whether consumers read all the time and record their failures, so that their reads show outages."""
    meta = facts.history.meta
    if _uses_grpc(facts) or len(meta.consumer_groups) > 1:  # one group's reads would hide another's outage
        return False
    if not meta.consumer_groups:
        return True
    # A consumer that is busy or stopped does not read, and so records no failure.
    always_reads = meta.handling_ns is None and not _are_clients_ever_stopped(facts)
    return meta.abilities.consumers_read_in_order and always_reads and not _has_push_consumers(facts)


def _has_push_consumers(facts: Facts) -> bool:
    """Tell whether a library pulls by itself and calls a handler. Its failed pulls are not recorded."""
    reads = facts.history.reads
    return bool((reads.mode == MODE_SUBSCRIBE).any() and (reads.kind == HANDLE).any())


def _are_clients_ever_stopped(facts: Facts) -> bool:
    """Tell whether any fault takes a client's host away, or changes which consumers run."""
    return any(absent_hosts(facts.history, fault) or fault.has(Effect.CHANGES_CONSUMERS) for fault in facts.faults)


def waiting_timelines(facts: Facts) -> list[Timeline]:
    """Return when messages waited for each consumer group: in all queues together, and in each queue."""
    groups = list(dict.fromkeys(consumer_groups(facts)))
    if not groups:
        return []
    ready_at = ready_times(facts.history)  # for each send, when its message became deliverable
    timelines = [one for group in groups for one in _waits_of_consumer_group(facts, group, ready_at)]
    idle = _idle_without_backlog(facts, [one for one in timelines if not one.place])
    return [replace(one, idle=idle) for one in timelines]


def _waits_of_consumer_group(facts: Facts, group: str, ready_at: Int) -> Iterator[Timeline]:
    """Yield the timelines of one consumer group. `ready_at` has for each send when its message became deliverable."""
    meta = facts.history.meta
    queue_by_send = delivering_queues(facts.history, facts.send_queue, group)
    consumption = _consumption_of_group(facts, group, ready_at)
    may_queues_run_empty = producers_choose_queues(facts) or meta.traits.routes is not None
    for queue, is_expected in _expected_sends_by_queue(facts, group, queue_by_send, ready_at).items():
        yield replace(
            _waits_in_queue(facts, consumption, queue, is_expected),
            is_sparse=bool(queue) and may_queues_run_empty,
            members=member_threads(meta, group, _topics_of(facts, queue_by_send[is_expected])),
            consumer_group=group,
        )


def _topics_of(facts: Facts, queues: Int) -> set[str]:
    """Return the names of the topics that these queues belong to."""
    return {split_queue(facts.queue_name(queue)).topic for queue in _known_queues(queues)}


def _expected_sends_by_queue(facts: Facts, group: str, queue_by_send: Int, deliverable_at: Int) -> dict[str, Mask]:
    """Mark for each queue the sends whose messages a consumer group should get during the load. The entry "" has
    those of all queues, except in topics that rarely get a message."""
    history = facts.history
    is_expected = (
        facts.is_acknowledged_by_send & history.sends.is_from_workload & (deliverable_at <= facts.span.load_end)
    )
    if _uses_grpc(facts):  # such consumers know no queues
        return {"": is_expected}
    is_expected &= subscribed_sends(history, group)
    by_queue = {"": is_expected.copy()}
    for queue in _known_queues(queue_by_send[is_expected]):
        name = facts.queue_name(queue)
        by_queue[name] = is_expected & (queue_by_send == queue)
        if is_nearly_idle(history.meta, name):
            by_queue[""] &= queue_by_send != queue
    return by_queue


class _Consumption(NamedTuple):
    """What a consumer group did with the messages. Each array has an element for each send."""

    group: str
    ready_at: Int  # from when the message could be delivered
    taken_at: Int  # when the group first accepted or rejected it, or NEVER
    is_stored: Mask  # the group or the final read has got it, or nothing suggests that it is gone
    is_expired: Mask

    def wait_ends(self, is_in_scope: Mask) -> Int:
        """Return for each send when its message stopped waiting: when a consumer accepted or rejected it (`taken_at`).

        An expired message would wait forever. Its wait ends when consumers next took any message in scope (such as one
        queue), which shows that they worked.
        """
        _, next_taken_by_send = gaps_around(np.sort(self.taken_at[is_in_scope & self.is_stored]), self.ready_at - 1)
        return np.where(self.is_expired, next_taken_by_send, self.taken_at)


def _consumption_of_group(facts: Facts, group: str, deliverable_at: Int) -> _Consumption:
    """Find when a consumer group first took the message of each send, and which messages expired unread."""
    message_id_by_send = facts.history.sends.value
    taken_at = _first_taken_times(facts, group)[message_id_by_send]
    # A message was provably stored if a consumer or the lab's final read got it.
    is_stored = (taken_at < NEVER) | facts.logs.in_final_read_by_value[message_id_by_send]
    unread = facts.lost.undecided  # of these, no fault can have lost those that were sent after all faults
    healed_at = max((fault.heal_end for fault in facts.cluster_faults), default=-1)
    sent_at = facts.history.events.time[facts.history.sends.invoked[unread]]
    is_stored[unread] |= (sent_at > healed_at) & ~facts.retention.doubtful[message_id_by_send[unread]]
    is_past_retention = facts.retention.too_late[message_id_by_send]
    return _Consumption(group, deliverable_at, taken_at, is_stored, is_expired=is_past_retention & ~is_stored)


def _first_taken_times(facts: Facts, group: str) -> Int:
    """Return for each message when a consumer group first accepted or rejected it, or NEVER. A successful HANDLE event
    accepts a message; for gRPC consumers, receiving it does."""
    history = facts.history
    accepted = deliveries_to(history, group) if _uses_grpc(facts) else occurrences(history, group, HANDLE)
    rejected = occurrences(history, group, HANDLE, FAIL)  # these count, since the wait for a retry is no outage
    taken_at: Int = np.minimum(accepted.first_times(history), rejected.first_times(history))
    return taken_at


def _waits_in_queue(facts: Facts, consumption: _Consumption, queue: str, is_in_scope: Mask) -> Timeline:
    """Return from when until when the messages of the marked sends (`is_in_scope`) waited for a consumer group.

    A wait normally ends when the message has been handled. In a topic with few messages it ends at the delivery, since
    the handling of a single message would look like an outage there.
    """
    wait_end = consumption.wait_ends(is_in_scope)
    if is_nearly_idle(facts.history.meta, queue):
        wait_end = np.minimum(wait_end, _delivery_time_by_send(facts, consumption.group))
    has_waited = is_in_scope & (consumption.is_stored | consumption.is_expired)  # a lost message does not wait
    return _message_waits(queue, ready=consumption.ready_at[has_waited], done=wait_end[has_waited])


def _delivery_time_by_send(facts: Facts, group: str) -> Int:
    """Return for each send when its message was first delivered to a consumer group, or NEVER."""
    time_by_message = deliveries_to(facts.history, group).first_times(facts.history)
    return time_by_message[facts.history.sends.value]


def _known_queues(queues: Int) -> list[int]:
    """Return the distinct queue numbers in ascending order, without the negative one that means "unknown"."""
    return [int(queue) for queue in np.unique(queues) if queue >= 0]


def _idle_without_backlog(facts: Facts, waits: Sequence[Timeline]) -> IdleTime:
    """Return the planned pauses of the load, without the times in which a message waited for a consumer."""
    idle = facts.idle
    for timeline in waits:
        idle = idle.subtract_waits(timeline.begin, timeline.end)
    return idle


def _message_waits(queue: str, ready: Int, done: Int) -> Timeline:
    """Return the timeline of the messages in a queue, or with an empty name in all.

    `ready` has when each message became deliverable, and `done` when it was delivered (or NEVER). All count as
    successful (`PROMISED`), so only their length shows an outage. Time spent behind earlier deliveries does not count.
    """
    order = _select_and_sort_by_delivery(ready, done)
    ready_at = ready[order]
    done_at = done[order]
    all_successful = np.full(len(order), PROMISED)
    return Timeline(Requests.MESSAGES, queue, _wait_begins(ready_at, done_at), done_at, all_successful, due=ready_at)


def _select_and_sort_by_delivery(ready_at: Int, delivered_at: Int) -> Int:
    """Return the indices of the messages whose wait may show an outage, sorted by delivery time. These are the
    delivered ones, and the undelivered ones (NEVER) that became deliverable after the last delivery of any message."""
    is_delivered = delivered_at < NEVER
    last_delivery = delivered_at[is_delivered].max(initial=-1)
    kept = np.flatnonzero(is_delivered | (ready_at > last_delivery))
    return kept[np.argsort(delivered_at[kept], kind="stable")]


def _wait_begins(ready_at: Int, delivered_at: Int) -> Int:
    """Return when the wait for each delivery began: once the previous delivery was done and some message was ready.

    The arrays are in delivery order. Messages ready at [1, 2, 9] and delivered at [5, 6, 10] give [1, 5, 9]. A message
    that was never delivered waits from when it was ready.
    """
    previous_delivery = np.concatenate([[0], delivered_at])[:-1]
    oldest_ready = _suffix_minimum(ready_at)  # among all still undelivered, since delivery may be out of order
    begin = np.minimum(np.maximum(oldest_ready, previous_delivery), delivered_at)  # no wait has a negative length
    return np.where(delivered_at < NEVER, begin, ready_at)


def _suffix_minimum(values: Int) -> Int:
    """Return for each element the minimum of it and all later ones: [3, 1, 4, 2] gives [1, 1, 2, 2]."""
    return np.minimum.accumulate(values[::-1])[::-1]


def reading_timeline(facts: Facts) -> Timeline:
    """Return the consumers' reads that got a new message or failed. An empty read shows nothing."""
    is_consumer_read = _reads_of_consumers(facts)
    is_delivered_entry = _entries_of(facts, is_consumer_read)
    load_pauses = _idle_time_of_readers(facts, is_delivered_entry)
    is_counted = is_consumer_read & _got_new_message_or_failed(facts, is_delivered_entry, load_pauses)
    rows = _one_row_per_call(facts, np.flatnonzero(is_counted))
    reads, time = facts.history.reads, facts.history.events.time
    begin, end, answer = (
        time[reads.invoked[rows]],
        time[reads.returned[rows]],
        answers_of(_delivery_outcomes(facts)[rows]),
    )
    return Timeline(Requests.READS, "", begin, end, answer, load_pauses, queue=reads.queue[rows].astype(np.int64))


def _delivery_outcomes(facts: Facts) -> Int:
    """Return the outcome of each read as a delivery. A message that a handler has rejected was delivered."""
    reads = facts.history.reads
    return np.where((reads.kind == HANDLE) & (reads.type == FAIL), OK, reads.type)


def _entries_of(facts: Facts, is_selected_read: Mask) -> Mask:
    """Mark the entries (messages that reads returned) of the selected reads, if their place in a queue is known."""
    has_known_place = facts.logs.row_by_entry >= 0
    marked: Mask = has_known_place & is_selected_read[facts.history.entries.read]
    return marked


def _got_new_message_or_failed(facts: Facts, is_delivered_entry: Mask, idle: IdleTime) -> Mask:
    """Mark the reads that show whether consumers were served: those that got a new message, and those that failed.

    A failure does not count if the lab cancelled the read at the end of the load, or the load was paused (`idle`).
    """
    reads = facts.history.reads
    is_ok = _delivery_outcomes(facts) == OK
    is_exempt = _was_cancelled_at_load_end(facts) | idle.is_idle_at(facts.history.events.time[reads.invoked])
    marked: Mask = (is_ok & _has_new_message(facts, is_delivered_entry)) | (~is_ok & ~is_exempt)
    return marked


def _one_row_per_call(facts: Facts, read_rows: Int) -> Int:
    """Keep only the first row of each read call. A call has a row for each queue that it read."""
    _, first_of_each_call = np.unique(facts.history.reads.invoked[read_rows], return_index=True)
    return read_rows[np.sort(first_of_each_call)]


def _reads_of_consumers(facts: Facts) -> Mask:
    """Mark the reads during the load. If the run has consumer groups, only their reads count, because the successes of
    other readers would hide a group's outage."""
    marked = reads_under_load(facts)
    if groups := facts.history.meta.consumer_groups:
        marked &= np.any([reads_of(facts.history, group) for group in groups], axis=0)
    return marked


def _was_cancelled_at_load_end(facts: Facts) -> Mask:
    """Mark the reads that began after the load's last send and got no answer (INFO). The lab stops waiting for slow
    reads at that point, so they show no outage."""
    sends = facts.history.sends
    reads = facts.history.reads
    last_send = sends.invoked[sends.is_from_workload].max(initial=-1)
    marked: Mask = (reads.invoked > last_send) & (reads.type == INFO) & (last_send >= 0)
    return marked


def _has_new_message(facts: Facts, deliveries: Mask) -> Mask:
    """Mark the reads that were the first to return some message. `history.entries` has a row for each message that a
    read returned, and `deliveries` marks the rows to consider."""
    history = facts.history
    message_of_delivery = facts.logs.row_by_entry[deliveries]  # `facts.logs` has a row for each stored message
    read_of_delivery = history.entries.read[deliveries]
    # The place in the history of the event that completed each delivery's read.
    completion_order = history.events.position[history.reads.returned[read_of_delivery]]
    first_order = earliest_by_key(completion_order, message_of_delivery, int(message_of_delivery.max(initial=0)) + 1)
    is_first_delivery = completion_order == first_order[message_of_delivery]
    return mask_of(read_of_delivery[is_first_delivery], len(history.reads))


def _idle_time_of_readers(facts: Facts, deliveries: Mask) -> IdleTime:
    """Return the planned pauses of the load, without the times in which a message still waited for its delivery.
    `deliveries` marks the rows of `history.entries` (messages returned by reads) that the consumers got."""
    if not facts.idle.steps:  # the plan never pauses the load
        return facts.idle
    history = facts.history
    # `value` is a message's id, or negative if unknown.
    first_delivery_by_id = first_delivery_times(history, deliveries & (history.entries.value >= 0))
    waits = _waits_for_delivery(facts, delivered_at=first_delivery_by_id[history.sends.value])
    return _idle_without_backlog(facts, [waits])


def _waits_for_delivery(facts: Facts, delivered_at: Int) -> Timeline:
    """Return the time span for which each acknowledged message of the load waited, between becoming deliverable
    (`ready`) and its delivery. `delivered_at` has a time for each send, or NEVER."""
    sends = facts.history.sends
    is_stored = (delivered_at < NEVER) | facts.logs.in_final_read_by_value[sends.value]  # a lost one does not wait
    has_waited = facts.is_acknowledged_by_send & sends.is_from_workload & is_stored
    return _message_waits("", ready=ready_times(facts.history)[has_waited], done=delivered_at[has_waited])


def reads_under_load(facts: Facts) -> Mask:
    """Mark the polls, reads and handlings that began before the load ended."""
    reads = facts.history.reads
    is_early = facts.history.events.time[reads.invoked] <= facts.span.load_end
    ordinary: Mask = ((reads.kind == POLL) | (reads.kind == READ) | (reads.kind == HANDLE)) & is_early
    return ordinary


def first_delivery_times(history: History, marked: Mask) -> Int:
    """Return for each message when it was first delivered, or NEVER. Only the `marked` deliveries count."""
    entries = history.entries  # a row for each message (`value`) that a read returned
    delivered_ns = history.events.time[history.reads.returned[entries.read[marked]]]
    return earliest_by_key(delivered_ns, keys=entries.value[marked], key_count=len(history.values))


def earliest_by_key(times: Int, keys: Int, key_count: int) -> Int:
    """Group `times` by their `keys`, and return the minimum for each key; NEVER for a key that does not occur."""
    earliest = np.full(key_count, NEVER, dtype=np.int64)
    np.minimum.at(earliest, keys, times)
    return earliest
