"""Selects the reads whose successes and failures show the outages of consumers. A part of C14."""

from __future__ import annotations

import numpy as np

from checkers.checks.service.consumer_standstill import (
    DELIVERY,
    idle_without_backlog,
    message_waits,
)
from checkers.checks.service.waiting_consumers import first_delivery_times, reads_under_load
from checkers.facts.facts import Facts
from checkers.facts.group_deliveries import reads_of
from checkers.facts.held_messages import ready_times
from checkers.facts.idle_time import IdleTime
from checkers.facts.outages import (
    ScopeOperations,
)
from checkers.facts.send_answers import (
    answers_of,
)
from checkers.history.columns import INFO, NEVER, OK, Mask, mask_of


def delivery_scope(facts: Facts) -> ScopeOperations:
    """Return the consumers' reads as a scope. A read with a new message is a success, and an empty one is left out.

    A failure is left out if the lab broke the read off, or if the load was idle and no message waited.
    """
    reads = facts.history.reads
    time = facts.history.events.time
    of_consumers = _reads_of_consumers(facts)
    deliveries = (facts.logs.row_by_entry >= 0) & of_consumers[facts.history.entries.read]
    idle = _idle_time_of_readers(facts, deliveries)
    is_excused = _is_broken_off(facts) | idle.is_idle_at(time[reads.invoked])
    is_counted = np.where(reads.type == OK, _has_new_message(facts, deliveries), ~is_excused)
    rows = np.flatnonzero(of_consumers & is_counted)
    _, first_of_each_call = np.unique(reads.invoked[rows], return_index=True)  # a call has a row for each queue
    rows = rows[np.sort(first_of_each_call)]
    begin = time[reads.invoked[rows]]
    end = time[reads.returned[rows]]
    return ScopeOperations(DELIVERY, begin, end, answers_of(reads.type[rows]), may_wait=True, idle=idle)


def _reads_of_consumers(facts: Facts) -> Mask:
    """Mark the reads under load. In a run with consumer groups only theirs count, so that others hide no outage."""
    marked = reads_under_load(facts)
    if groups := facts.history.meta.consumer_groups:
        marked &= np.any([reads_of(facts.history, group) for group in groups], axis=0)
    return marked


def _is_broken_off(facts: Facts) -> Mask:
    """Mark the unanswered reads that began after the last send, when the lab stops waiting for slow reads."""
    sends = facts.history.sends
    reads = facts.history.reads
    last_send = sends.invoked[sends.is_from_workload].max(initial=-1)
    marked: Mask = (reads.invoked > last_send) & (reads.type == INFO) & (last_send >= 0)
    return marked


def _has_new_message(facts: Facts, deliveries: Mask) -> Mask:
    """Mark the reads that were the first to return some message, among the entries that `deliveries` marks."""
    history = facts.history
    message_of_delivery = facts.logs.row_by_entry[deliveries]
    read_of_delivery = history.entries.read[deliveries]
    returned_at = history.events.position[history.reads.returned[read_of_delivery]]
    earliest_by_message = np.full(len(facts.logs.queue), NEVER, dtype=np.int64)
    np.minimum.at(earliest_by_message, message_of_delivery, returned_at)
    return mask_of(read_of_delivery[returned_at == earliest_by_message[message_of_delivery]], len(history.reads))


def _idle_time_of_readers(facts: Facts, deliveries: Mask) -> IdleTime:
    """Return the planned pauses of the load, without the times in which a message still waited for its delivery.
    `deliveries` marks the rows of `history.entries` (messages returned by reads) that the consumers got."""
    if not facts.idle.steps:
        return facts.idle
    history = facts.history
    sends = history.sends
    first_delivery_by_value = first_delivery_times(history, deliveries & (history.entries.value >= 0))
    delivered_at = first_delivery_by_value[sends.value]
    is_acknowledged_load = facts.is_acknowledged_by_send & sends.is_from_workload
    is_in_final_read = facts.logs.in_final_read_by_value[sends.value]
    has_waited = is_acknowledged_load & ((delivered_at < NEVER) | is_in_final_read)
    waits = message_waits(DELIVERY, ready_times(history)[has_waited], delivered_at[has_waited])
    return idle_without_backlog(facts, [waits])
