"""Which fault may have caught a message on its way to a consumer? The history cannot show what the network or a client
library held, but it shows when they can have held a message no longer."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import numpy as np

from checkers.facts.client_absences import EVENT, runs_on, spares_load
from checkers.facts.deployments import member_changes
from checkers.facts.fault_effects import TOLERATED, Effect
from checkers.facts.fault_windows import Window
from checkers.facts.message_order import first_of_later, passed_by_consumers, receipts
from checkers.history.columns import History, Int, Mask

UNDER_WAY_NS: Final = 1_000_000_000
"""How long a message may take to a member that waits for one."""


def hit_processes(history: History, fault: Window, processes: Int) -> Mask:
    """Mark the processes on the client hosts that a fault hit; all if the history does not say where they run."""
    hosts = [host for host in fault.targets if host in history.meta.clients and not spares_load(history, fault)]
    return runs_on(history, processes, hosts) if history.lab(EVENT) else np.full(len(processes), bool(hosts))


def hits_consumer(history: History, fault: Window) -> bool:
    """Tell whether a fault hit the host of a member of a consumer group. A thread without any operation may be a member
    that never got a message."""
    if not history.lab(EVENT):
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

    Such a message was sent before the healing, and the group had not gone on past it when the fault began. If other
    members had, it may still have waited at one that the fault hit: for a moment, or for as long as that member worked
    on older messages. A fault of the cluster hits the connections of all members.
    """
    time = history.events.time
    reads = history.reads
    overtaken_at = passed_by_consumers(history, queue, rows, group)
    sent, read = receipts(history, group)
    received_at = time[reads.returned[read]]
    process = reads.process[read]
    handling_ns = UNDER_WAY_NS + (history.meta.handling_ns or 0)
    masks = []
    for fault in faults:
        begin = fault.inject_begin
        hits_cluster = set(fault.targets).isdisjoint(history.meta.clients)
        is_hit = hit_processes(history, fault, process) | hits_cluster
        caught = overtaken_at >= begin
        for member in np.unique(process[is_hit & (received_at <= begin)]).tolist():
            own_receipts = (process == member) & (received_at <= begin)
            is_behind = first_of_later(history, queue, rows, sent[own_receipts], received_at[own_receipts]) >= begin
            is_working = np.isin(queue[rows], queue[sent[own_receipts & (received_at >= begin - handling_ns)]])
            is_sharing = np.isin(queue[rows], queue[sent[own_receipts]])
            caught |= is_behind & (is_working | (is_sharing & (overtaken_at >= begin - UNDER_WAY_NS)))
        caught &= time[history.sends.invoked[rows]] <= _catches_until(history, fault)
        masks.append(caught & fault.injected.holds)
    return masks


def _catches_until(history: History, fault: Window) -> int:
    """Return the latest time of a send whose delivery a fault can have interrupted; -1 if it can have interrupted none.

    A clean stop of consumers affects only messages that the server has sent ahead (prefetch) to a member that leaves.
    """
    if not fault.has(Effect.CHANGES_CONSUMERS):
        return fault.heal_end
    leaves = (change.time for change in member_changes(history) if not change.consumes and fault.covers(change.time))
    return -1 if history.meta.claims.pops_singly else max(leaves, default=-1)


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
            breaks_connections = not fault.has_only(Effect.RUNS_COMMAND, Effect.ADDS_PARTITIONS, *TOLERATED)
            by_cluster_fault |= is_under_way & (breaks_connections | (overtaken_at >= fault.inject_begin))
        elif hits_consumer(history, fault):
            by_consumer_fault |= is_under_way
    return by_consumer_fault & ~by_cluster_fault
