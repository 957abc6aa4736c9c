"""Reads the events ``extent``, which say what a queue held at some time before the final read."""

from __future__ import annotations

from typing import Final

import msgspec

from checkers.facts.restarts import recorded_values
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
    index: int = 0  # of the event; like its time, this is no part of the recorded value
    time: int = 0


def extents_by_queue(history: History) -> dict[str, list[RecordedExtent]]:
    """Return the extents of each queue in the order of time, by the queue's name. Of two readings that overlap, only
    the first counts, since the other may show an older state."""
    by_queue: dict[str, list[RecordedExtent]] = {}
    for extent in recorded_values(history, EXTENT, RecordedExtent):
        earlier = by_queue.setdefault(extent.queue, [])
        if not earlier or earlier[-1].time <= extent.t_asked:
            earlier.append(extent)
    return by_queue
