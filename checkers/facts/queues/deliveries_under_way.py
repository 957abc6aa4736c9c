"""Finds the faults that may have struck while a message was on its way from the broker to a consumer.

The history cannot show what the network or a client library held, but it shows when they can have held a message no
longer.
"""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import numpy as np

from checkers.facts.faults.deployments import member_changes
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.queues.message_order import first_of_later, passed_by_consumers, receipts
from checkers.facts.service.client_absences import EVENT as CLIENT_THREADS_EVENT
from checkers.facts.service.client_absences import hit_only_user_program, runs_on
from checkers.history.columns import History, Int, Mask

UNDER_WAY_NS: Final = 1_000_000_000
"""How long a message may take to a member that waits for one."""


def hit_processes(history: History, fault: RecordedFault, processes: Int) -> Mask:
    """Mark the client `processes` that ran on a host that a fault hit.

    If their hosts are not recorded, a fault of any client host marks all. A fault that hit only a user's own program
    marks none.
    """
    if hit_only_user_program(history, fault):  # the lab's own client processes ran on
        return np.zeros(len(processes), dtype=bool)
    hit_hosts = [host for host in fault.targets if host in history.meta.clients]
    if _is_placement_recorded(history):
        return runs_on(history, processes, hit_hosts)
    return np.full(len(processes), fill_value=len(hit_hosts) > 0)


def _is_placement_recorded(history: History) -> bool:
    """Tell whether the history says on which host each client thread ran."""
    return bool(history.lab(CLIENT_THREADS_EVENT))


def hits_consumer(history: History, fault: RecordedFault) -> bool:
    """Tell whether a fault hit a host on which a member of a consumer group may have run."""
    if not _is_placement_recorded(history):  # a member may be on any client host
        return any(host in history.meta.clients for host in fault.targets)
    is_by_member = history.reads.group >= 0
    # A process without operations may be a member that never got a message.
    possible_members = np.concatenate([history.reads.process[is_by_member], _processes_without_operations(history)])
    return bool(hit_processes(history, fault, possible_members).any())


def _processes_without_operations(history: History) -> Int:
    """Return the first process of each client thread that never sent or read anything.

    As in Jepsen, thread t runs the processes t, t + thread_count, and so on.
    """
    thread_count = max(history.meta.threads, 1)
    active_threads = np.concatenate([history.sends.process, history.reads.process]) % thread_count
    return np.setdiff1d(np.arange(thread_count), active_threads)


def under_way(
    history: History, faults: Sequence[RecordedFault], queue: Int, rows: Int, group: str | None = None
) -> list[Mask]:
    """Mark for each fault the sends in `rows` whose messages may have been on their way to a consumer while it lasted.

    The array `queue` has every send's queue. `group` is a consumer group, or None for all.
    """
    # `overtaken_at` is when a consumer first got a later message of the queue. By then this one had left the queue.
    messages = _Messages(history, queue, rows, overtaken_at=passed_by_consumers(history, queue, rows, group))
    received = _group_receipts(history, group)
    return [_under_way_during(fault, messages, received) for fault in faults]


class _Messages(NamedTuple):
    """Some `rows` of a history's sends. `overtaken_at` has for each when a consumer first got a later message."""

    history: History
    queue_by_send: Int
    rows: Int
    overtaken_at: Int

    def shares_queue_with(self, other_sends: Int) -> Mask:
        """Mark the messages that are in the same queue as one of the other sends."""
        return np.isin(self.queue_by_send[self.rows], self.queue_by_send[other_sends])

    def is_not_overtaken(self, received: _Receipts, instant: int) -> Mask:
        """Mark the messages for which no later one of their queue was `received` before an instant."""
        # For each message (`rows`), the earliest time at which a later one arrived.
        later_received_at = first_of_later(
            self.history, self.queue_by_send, self.rows, others=received.send, times=received.time
        )
        return later_received_at >= instant


def _under_way_during(fault: RecordedFault, messages: _Messages, received: _Receipts) -> Mask:
    """Mark the messages whose delivery a fault may have interrupted; none if its injection is not proven.

    Such a message was sent before the fault ended. When the fault began, it had not yet left its queue or the prefetch
    buffer of an affected consumer.
    """
    history = messages.history
    # A message has left its queue at the latest when a consumer gets a later one (`overtaken_at`).
    is_pending: Mask = messages.overtaken_at >= fault.inject_begin
    for consumer_deliveries in _deliveries_per_affected_consumer(history, fault, received):
        is_pending |= _may_be_in_buffer(messages, consumer_deliveries, instant=fault.inject_begin)
    sent_at = history.events.time[history.sends.invoked[messages.rows]]
    was_sent: Mask = sent_at <= _last_affected_send_time(history, fault)
    return is_pending & was_sent & fault.is_injection_proven


class _Receipts(NamedTuple):
    """For each time that a consumer got a message: the row of its send, the time, and the consumer's process."""

    send: Int
    time: Int
    process: Int


def _group_receipts(history: History, group: str | None) -> _Receipts:
    """Return which messages the consumers of a group (None: of any group) got, when, and in which process."""
    send_rows, read_rows = receipts(history, group)
    received_at = history.events.time[history.reads.returned[read_rows]]
    return _Receipts(send_rows, received_at, history.reads.process[read_rows])


def _deliveries_per_affected_consumer(
    history: History, fault: RecordedFault, received: _Receipts
) -> Iterator[_Receipts]:
    """Yield for each consumer that a fault hit what it had received before. A fault of the cluster hits them all."""
    hits_cluster = set(fault.targets).isdisjoint(history.meta.clients)  # no target is a client host
    is_hit = hit_processes(history, fault, received.process) | hits_cluster
    is_before_fault = received.time <= fault.inject_begin
    for consumer_process in np.unique(received.process[is_hit & is_before_fault]).tolist():
        is_own = (received.process == consumer_process) & is_before_fault
        yield _Receipts(received.send[is_own], received.time[is_own], received.process[is_own])


def _may_be_in_buffer(messages: _Messages, received: _Receipts, instant: int) -> Mask:
    """Mark the messages that may have been in one consumer's prefetch buffer at an instant.

    This consumer must not have `received` a later message of the queue (`is_not_overtaken`). In addition, it was still
    handling a message of that queue, or it reads the queue and the message may still have been in transit.
    """
    is_busy_with_queue = messages.shares_queue_with(_sends_being_handled(messages.history, received, instant))
    reads_queue = messages.shares_queue_with(received.send)
    # `overtaken_at` is when any consumer first got a later message. A delivery takes up to `UNDER_WAY_NS`.
    may_be_in_transit = messages.overtaken_at >= instant - UNDER_WAY_NS
    return messages.is_not_overtaken(received, instant) & (is_busy_with_queue | (reads_queue & may_be_in_transit))


def _sends_being_handled(history: History, received: _Receipts, instant: int) -> Int:
    """Return the rows of the sends whose messages a consumer may still be handling at an instant.

    `received` has only its deliveries up to that instant. `UNDER_WAY_NS` allows for the time in transit.
    """
    busy_ns = (history.meta.handling_ns or 0) + UNDER_WAY_NS
    return received.send[received.time >= instant - busy_ns]


def _last_affected_send_time(history: History, fault: RecordedFault) -> int:
    """Return a cutoff time: a fault cannot have interrupted the delivery of messages sent after it. -1 excludes all.

    Usually that is the fault's end. A clean stop of consumers affects only prefetched messages, so there it is when the
    last consumer left.
    """
    stops_consumers_cleanly = fault.has(Effect.CHANGES_CONSUMERS)  # a deployment of consumers
    if not stops_consumers_cleanly:
        return fault.heal_end
    if history.meta.claims.pops_singly:  # consumers take one message at a time, without prefetch
        return -1
    leave_times = [change.time for change in member_changes(history) if not change.consumes]
    return max(filter(fault.covers, leave_times), default=-1)


def caught_by_fault_of_consumer(history: History, faults: Sequence[RecordedFault], queue: Int, rows: Int) -> Mask:
    """Mark the sends in `rows` whose delivery only a fault of a consumer can have interrupted.

    Sends that a fault of the cluster may also have hit are left out. The array `queue` has the queue of each send.
    """
    latest_dequeue_times = passed_by_consumers(history, queue, rows)  # when a consumer first got a later message
    is_hit_by_consumer_fault = np.zeros(len(rows), dtype=bool)
    is_hit_by_cluster_fault = np.zeros(len(rows), dtype=bool)
    for fault, is_in_delivery in zip(faults, under_way(history, faults, queue, rows), strict=True):
        if _hits_cluster(history, fault):
            # Once a message has left its queue, it is exposed only to faults that break connections.
            is_hit_by_cluster_fault |= is_in_delivery & _is_exposed_to(fault, latest_dequeue_times)
        elif hits_consumer(history, fault):
            is_hit_by_consumer_fault |= is_in_delivery
    return is_hit_by_consumer_fault & ~is_hit_by_cluster_fault


def _hits_cluster(history: History, fault: RecordedFault) -> bool:
    """Tell whether a fault hits anything but client hosts. One without named targets hits everything."""
    return not fault.targets or any(target not in history.meta.clients for target in fault.targets)


def _is_exposed_to(fault: RecordedFault, overtaken_at: Int) -> Mask:
    """Mark the messages that a fault of the cluster can affect: all if it breaks connections, else those in the queue.

    `overtaken_at` has for each message when a consumer got a later one. By then it had left the queue.
    """
    breaks_connections = fault.may_disturb_service(ignoring=[Effect.RUNS_COMMAND, Effect.ADDS_PARTITIONS])
    may_be_in_queue = overtaken_at >= fault.inject_begin
    return may_be_in_queue | breaks_connections
