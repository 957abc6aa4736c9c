"""Which fault may have caught a message on its way to a consumer? The history cannot show what the network or a client
library held, but it shows when they can have held a message no longer."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import numpy as np

from checkers.facts.client_absences import EVENT as CLIENT_THREADS_EVENT
from checkers.facts.client_absences import hit_only_user_program, runs_on
from checkers.facts.deployments import member_changes
from checkers.facts.fault_effects import Effect
from checkers.facts.fault_windows import Window
from checkers.facts.message_order import first_of_later, passed_by_consumers, receipts
from checkers.history.columns import History, Int, Mask

UNDER_WAY_NS: Final = 1_000_000_000
"""How long a message may take to a member that waits for one."""


def hit_processes(history: History, fault: Window, processes: Int) -> Mask:
    """Mark the processes on the client hosts that a fault hit; all if the history does not say where they run."""
    hosts = [
        host for host in fault.targets if host in history.meta.clients and not hit_only_user_program(history, fault)
    ]
    if not history.lab(CLIENT_THREADS_EVENT):
        return np.full(len(processes), bool(hosts))
    return runs_on(history, processes, hosts)


def hits_consumer(history: History, fault: Window) -> bool:
    """Tell whether a fault hit the host of a member of a consumer group. A thread without any operation may be a member
    that never got a message."""
    if not history.lab(CLIENT_THREADS_EVENT):
        return not set(fault.targets).isdisjoint(history.meta.clients)
    reads = history.reads
    thread_count = max(history.meta.threads, 1)
    active_threads = np.concatenate([history.sends.process, reads.process]) % thread_count
    silent_threads = np.setdiff1d(np.arange(thread_count), active_threads)
    members = np.concatenate([reads.process[reads.group >= 0], silent_threads])
    return bool(hit_processes(history, fault, members).any())


def under_way(
    history: History, faults: Sequence[Window], queue: Int, rows: Int, group: str | None = None
) -> list[Mask]:
    """Mark for each fault the sends in `rows` whose messages may have been on their way to a consumer while it lasted.

    Such a message was sent before the healing. When the fault began, either no consumer of the `group` had got a later
    message (overtaken it), or it may have waited at a consumer that the fault hit. `queue` has every send's queue.
    """
    sent_at = history.events.time[history.sends.invoked[rows]]
    overtaken_at = passed_by_consumers(history, queue, rows, group)
    received = _group_receipts(history, group)
    masks = []
    for fault in faults:
        is_pending = overtaken_at >= fault.inject_begin
        for member_receipts in _receipts_of_hit_members(history, fault, received):
            is_pending |= _may_wait_at_member(history, queue, rows, overtaken_at, member_receipts, fault.inject_begin)
        was_sent = sent_at <= _catches_until(history, fault)
        masks.append(is_pending & was_sent & fault.is_injection_proven)
    return masks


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


def _receipts_of_hit_members(history: History, fault: Window, received: _Receipts) -> Iterator[_Receipts]:
    """Yield for each consumer that a fault hit what it had received before. A fault of the cluster hits them all."""
    hits_cluster = set(fault.targets).isdisjoint(history.meta.clients)
    is_hit = hit_processes(history, fault, received.process) | hits_cluster
    is_before_fault = received.time <= fault.inject_begin
    for member in np.unique(received.process[is_hit & is_before_fault]).tolist():
        is_own = (received.process == member) & is_before_fault
        yield _Receipts(received.send[is_own], received.time[is_own], received.process[is_own])


def _may_wait_at_member(
    history: History, queue: Int, rows: Int, overtaken_at: Int, received: _Receipts, instant: int
) -> Mask:
    """Mark the sends in `rows` whose messages may have been in one consumer's prefetch buffer at an instant.

    The consumer had `received` no later message of that queue. Either it was still handling an older one, or it reads
    that queue and the others had got a later message (at `overtaken_at`) only a moment ago.
    """
    handling_ns = UNDER_WAY_NS + (history.meta.handling_ns or 0)
    sends_being_handled = received.send[received.time >= instant - handling_ns]
    has_no_later_message = first_of_later(history, queue, rows, received.send, received.time) >= instant
    is_busy_with_queue = np.isin(queue[rows], queue[sends_being_handled])
    reads_queue = np.isin(queue[rows], queue[received.send])
    is_just_overtaken = overtaken_at >= instant - UNDER_WAY_NS
    may_wait: Mask = has_no_later_message & (is_busy_with_queue | (reads_queue & is_just_overtaken))
    return may_wait


def _catches_until(history: History, fault: Window) -> int:
    """Return the latest time of a send whose delivery a fault can have interrupted; -1 if it can have interrupted none.

    A clean stop of consumers affects only messages that the server has sent ahead (prefetch) to a member that leaves.
    """
    if not fault.has(Effect.CHANGES_CONSUMERS):
        return fault.heal_end
    has_prefetch = not history.meta.claims.pops_singly
    leave_times = [change.time for change in member_changes(history) if not change.consumes]
    last_leave = max((time for time in leave_times if fault.covers(time)), default=-1)
    return last_leave if has_prefetch else -1


def caught_by_fault_of_consumer(history: History, faults: Sequence[Window], queue: Int, rows: Int) -> Mask:
    """Mark the sends in `rows` whose delivery a fault of a consumer's host may have interrupted, and no other fault.

    A step that breaks no connection, such as a command, can affect only the messages that the consumers had not yet
    gone past, since the others had left the queue. `queue` has the queue of each send.
    """
    overtaken_at = passed_by_consumers(history, queue, rows, None)
    clients = set(history.meta.clients)
    by_consumer_fault = np.zeros(len(rows), dtype=bool)
    by_cluster_fault = np.zeros(len(rows), dtype=bool)
    for fault, is_under_way in zip(faults, under_way(history, faults, queue, rows), strict=True):
        hits_cluster = not fault.targets or not clients.issuperset(fault.targets)
        if hits_cluster:
            breaks_connections = fault.may_disturb_service(ignoring=[Effect.RUNS_COMMAND, Effect.ADDS_PARTITIONS])
            may_be_in_queue = overtaken_at >= fault.inject_begin
            by_cluster_fault |= is_under_way & (breaks_connections | may_be_in_queue)
        elif hits_consumer(history, fault):
            by_consumer_fault |= is_under_way
    return by_consumer_fault & ~by_cluster_fault
