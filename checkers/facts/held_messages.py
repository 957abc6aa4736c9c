"""When delayed or committed messages were due in their topic, and which of them a healthy broker never released."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.group_deliveries import TIMER_PRECISION_NS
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
    """Return for each send from when on its message waits for a consumer: after its acknowledgement, its delay, and the
    first check-back that was answered with a commit."""
    delay_ns = history.meta.delay_ns
    ready: Int = history.events.time[history.sends.returned] + (delay_ns + TIMER_PRECISION_NS if delay_ns else 0)
    committed = np.zeros(len(history.values), dtype=np.int64)
    for event in reversed(history.lab("check-back")):
        number = history.value_numbers.get(event.value["value"], -1)
        if number >= 0 and event.value["answer"] == "commit":
            committed[number] = event.time
    return np.maximum(ready, committed[history.sends.value])


def stuck_messages(facts: Facts) -> list[StuckMessages]:
    """Return the stuck messages of each group that has some. Every log that was read must show them as such."""
    values = facts.history.sends.value
    stuck = []
    for group, event in {event.value["group"]: event for event in facts.history.lab(STILL_HELD)}.items():
        dumps = [dump for dump in facts.replicas.final.get(group, ()) if dump.complete]
        rows = facts.lost.undecided
        for dump in dumps:
            released = dump.value[np.isin(dump.queue, facts.send_queue[rows])]
            rows = rows[np.isin(values[rows], dump.value) & ~np.isin(values[rows], released)]
        if dumps and len(rows):
            stuck.append(StuckMessages(group, rows, event.value["waited_s"], event.index))
    return stuck
