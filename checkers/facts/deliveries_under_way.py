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
    threads = max(history.meta.threads, 1)
    busy = np.concatenate([history.sends.process, reads.process]) % threads
    members = np.concatenate([reads.process[reads.group >= 0], np.setdiff1d(np.arange(threads), busy)])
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
    passed = passed_by_consumers(history, queue, rows, group)
    sent, read = receipts(history, group)
    received = time[reads.returned[read]]
    process = reads.process[read]
    patience = UNDER_WAY_NS + (history.meta.handling_ns or 0)
    masks = []
    for fault in faults:
        begin = fault.inject_begin
        is_hit = hit_processes(history, fault, process) | (not set(fault.targets) & set(history.meta.clients))
        caught = passed >= begin
        for member in np.unique(process[is_hit & (received <= begin)]).tolist():
            own = (process == member) & (received <= begin)
            is_behind = first_of_later(history, queue, rows, sent[own], received[own]) >= begin
            is_working = np.isin(queue[rows], queue[sent[own & (received >= begin - patience)]])
            is_sharing = np.isin(queue[rows], queue[sent[own]])
            caught |= is_behind & (is_working | (is_sharing & (passed >= begin - UNDER_WAY_NS)))
        caught &= time[history.sends.invoked[rows]] <= _catches_until(history, fault)
        masks.append(caught & fault.injected.holds)
    return masks


def _catches_until(history: History, fault: Window) -> int:
    """Return until when a fault can catch messages. A clean stop costs only what a server has sent ahead to a member
    that leaves."""
    if not fault.has(Effect.CHANGES_CONSUMERS):
        return fault.heal_end
    leaves = (change.time for change in member_changes(history) if not change.consumes and fault.covers(change.time))
    return -1 if history.meta.claims.pops_singly else max(leaves, default=-1)


def caught_by_fault_of_consumer(history: History, faults: Sequence[Window], queue: Int, rows: Int) -> Mask:
    """Mark the sends in `rows` whose messages a fault of a consumer's host may have caught on their way, and which no
    fault of the cluster can have taken. A command, or a step that disturbs no node, counts only for the messages that
    the group had not gone past, since the others had left the queue."""
    passed = passed_by_consumers(history, queue, rows, None)
    clients = set(history.meta.clients)
    caught = np.zeros(len(rows), dtype=bool)
    exposed = np.zeros(len(rows), dtype=bool)
    for fault, mask in zip(faults, under_way(history, faults, queue, rows), strict=True):
        if not set(fault.targets or ["*"]) <= clients:
            breaks_connections = not fault.has_only(Effect.RUNS_COMMAND, Effect.ADDS_PARTITIONS, *TOLERATED)
            exposed |= mask & (breaks_connections | (passed >= fault.inject_begin))
        elif hits_consumer(history, fault):
            caught |= mask
    return caught & ~exposed
