"""When delayed or committed messages were due in their topic, and which of them a healthy broker never released."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.group_deliveries import TIMER_PRECISION_NS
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
    """Return for each send the time from which its message can be delivered: its acknowledgement plus its delay, or, if
    later, when the producer first answered "commit" to the broker's query about its transaction."""
    delay_ns = history.meta.delay_ns
    longest_delay_ns = delay_ns + TIMER_PRECISION_NS if delay_ns else 0
    delay_ends_at: Int = history.events.time[history.sends.returned] + longest_delay_ns
    first_commit_by_value = np.zeros(len(history.values), dtype=np.int64)
    for event in reversed(history.lab("check-back")):
        number = history.value_numbers.get(event.value["value"], -1)
        if number >= 0 and event.value["answer"] == "commit":
            first_commit_by_value[number] = event.time
    return np.maximum(delay_ends_at, first_commit_by_value[history.sends.value])


def stuck_messages(facts: Facts) -> list[StuckMessages]:
    """Return for each broker group the delayed or transactional messages that it stored but never moved to their queue.
    Every replica log that was read completely must show that."""
    stuck = []
    last_event_by_group = {event.value["group"]: event for event in facts.history.lab(STILL_HELD)}
    for group, event in last_event_by_group.items():
        dumps = [dump for dump in facts.replicas.final.get(group, ()) if dump.complete]
        missing_sends = facts.lost.undecided
        for dump in dumps:
            missing_sends = _stored_outside_their_queues(facts, dump, missing_sends)
        if dumps and len(missing_sends):
            stuck.append(StuckMessages(group, missing_sends, event.value["waited_s"], event.index))
    return stuck


def _stored_outside_their_queues(facts: Facts, dump: Dump, send_rows: Int) -> Int:
    """Return those of the sends whose messages a replica's log has, but in none of the queues that they addressed."""
    values = facts.history.sends.value[send_rows]
    addressed_queues = facts.send_queue[send_rows]
    values_in_queues = dump.value[np.isin(dump.queue, addressed_queues)]
    unreleased: Int = send_rows[np.isin(values, dump.value) & ~np.isin(values, values_in_queues)]
    return unreleased
