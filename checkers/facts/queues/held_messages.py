"""Computes when each delayed or transactional message was due, and finds those that a healthy broker never released."""

from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.declarations.drain_rules import DrainRule
from checkers.facts.facts import Facts
from checkers.facts.queues.group_deliveries import TIMER_PRECISION_NS
from checkers.facts.replica_dumps import Dump
from checkers.history.columns import History, Int

STILL_HELD: Final = "still-held"
"""The event that a group was healthy in the drain, and reported waiting messages for longer than its timers allow."""


@dataclass(frozen=True, slots=True, eq=False)
class StuckMessages:
    """The sends of one group whose messages are in its logs, but not in their queues."""

    group: str
    rows: Int
    waited_s: float
    event: int


def ready_times(history: History) -> Int:
    """Return for each send the time from which its message must be deliverable.

    That is its acknowledgement plus any delivery delay. A transactional message may be due later: when the producer
    first answered "commit" to the broker's query (check-back).
    """
    delay_ns = history.meta.delay_ns
    longest_delay_ns = delay_ns + TIMER_PRECISION_NS if delay_ns else 0  # the broker's timer may fire late
    delay_ends_at: Int = history.events.time[history.sends.returned] + longest_delay_ns
    committed_at_by_message = np.zeros(len(history.values), dtype=np.int64)  # 0 without a check-back
    for event in reversed(history.lab("check-back")):  # newest first, so that the earliest commit is written last
        message = history.value_numbers.get(event.value["value"], -1)  # the payload's number; -1 if unknown
        if message >= 0 and event.value["answer"] == "commit":
            committed_at_by_message[message] = event.time
    return np.maximum(delay_ends_at, committed_at_by_message[history.sends.value])


def is_cluster_healed(facts: Facts) -> bool:
    """Tell whether all faults were healed and all nodes ran at the end of the run."""
    whole_run = ("*", "")  # the scopes of the steps that concern all nodes
    return all(facts.drain.step(rule, whole_run) for rule in (DrainRule.HEALED, DrainRule.ALL_RUNNING))


def stuck_messages(facts: Facts) -> list[StuckMessages]:
    """Return for each broker group the delayed or transactional messages that it stored but never moved to their
    queue."""
    overdue_reports = facts.history.lab(STILL_HELD)
    last_report_by_group = {report.value["group"]: report for report in overdue_reports}
    stuck = []
    for group, report in last_report_by_group.items():
        send_rows = _unreleased_on_all_replicas(facts, group)
        if len(send_rows):
            stuck.append(StuckMessages(group, send_rows, report.value["waited_s"], report.index))
    return stuck


def _unreleased_on_all_replicas(facts: Facts, group: str) -> Int:
    """Return the rows of the missing sends that all replicas of a group have stored, but not in the addressed queue.

    An example is a delayed message that is still in the broker's internal topic. Only completely read logs count.
    """
    dumps = [dump for dump in facts.replicas.final.get(group, ()) if dump.complete]
    if not dumps:
        return np.zeros(0, dtype=np.int64)
    candidates = facts.lost.undecided  # missing, but not proven lost
    for dump in dumps:  # each log narrows them down
        candidates = _stored_outside_their_queues(facts, dump, candidates)
    return candidates


def _stored_outside_their_queues(facts: Facts, dump: Dump, send_rows: Int) -> Int:
    """Return those of the sends whose messages a replica's log has, but in none of the queues that they addressed."""
    values = facts.history.sends.value[send_rows]
    addressed_queues = facts.send_queue[send_rows]
    values_in_queues = dump.value[np.isin(dump.queue, addressed_queues)]
    unreleased: Int = send_rows[np.isin(values, dump.value) & ~np.isin(values, values_in_queues)]
    return unreleased
