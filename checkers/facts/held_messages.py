"""Which delayed or committed messages a healthy broker never released to their topic."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.history.columns import Int

STILL_HELD: Final = "still-held"
"""The event that a group was healthy in the drain, and reported waiting messages for longer than its timers allow."""


@dataclass(frozen=True, slots=True, eq=False)
class StuckMessages:
    """The sends of one group whose messages are in its logs, but not in their queues."""

    group: str
    rows: Int
    waited_s: float
    event: int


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
