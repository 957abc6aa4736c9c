"""Reads the lab's samples of each queue's size and offset range during a run (the history's `extent` events)."""

from collections.abc import Iterable
from typing import Final

import msgspec

from checkers.facts.faults.restarts import recorded_values
from checkers.history.columns import History

EXTENT: Final = "extent"


class RecordedExtent(msgspec.Struct, frozen=True, kw_only=True):
    """At an instant between `t_asked` and `time`, a queue held `count` messages, at positions from `first` to before
    `end`. What the system does not tell is None. All three are 0 if the topic did not exist."""

    queue: str
    t_asked: int
    first: int | None = None
    end: int | None = None
    count: int | None = None
    values: list[str] | None = None  # of the load's messages in the queue
    asleep_since: dict[str, int] = {}  # by step id: since when a command has neither run nor had a socket
    index: int = 0  # of the event; like its time, this is no part of the recorded value
    time: int = 0


def extents_by_queue(history: History) -> dict[str, list[RecordedExtent]]:
    """Return by queue name the readings of its size and offset range (extents), in the order of time. Of two concurrent
    readings, the second may show the older state."""
    by_queue: dict[str, list[RecordedExtent]] = {}
    for extent in recorded_values(history, EXTENT, RecordedExtent):
        by_queue.setdefault(extent.queue, []).append(extent)
    return by_queue


def without_overlaps(extents: Iterable[RecordedExtent]) -> list[RecordedExtent]:
    """Return the readings of a queue's size, without those that were requested before the previous one was answered.
    Each of the remaining ones certainly shows a later state than the one before."""
    consecutive: list[RecordedExtent] = []
    for extent in extents:
        if not consecutive or consecutive[-1].time <= extent.t_asked:
            consecutive.append(extent)
    return consecutive
