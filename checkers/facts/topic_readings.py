"""Decides which messages of an application are lost, by the readings of its topics.

The history of a user's own program has no drain. Whenever its test asked which keys are lost, the lab read the whole
topic from its masters, and checked before and after that these masters serve, that all name servers know them, and that
they have indexed everything. So a key is lost if it was acknowledged before such a reading began and no message has it.
A key that was acknowledged later is undecided.
"""

from __future__ import annotations

import numpy as np

from checkers.drain_rules import DrainRule
from checkers.facts.drain import Doubt, Drain, read_steps, split_queue
from checkers.history.columns import DRAIN, OK, History, Int


def judge_readings(history: History) -> Drain:
    """Return for each queue of a user's program what the lab read from it, and whether a message that is missing there
    is proven lost. If not, `doubts` says why. The result has the form of a run's final read."""
    reads = history.reads
    steps = read_steps(history)
    is_reading = reads.kind == DRAIN
    complete = np.flatnonzero(is_reading & (reads.complete == 1) & (reads.type == OK))
    topics = [split_queue(name)[0] for name in history.queues]
    rows_by_topic: dict[str, list[int]] = {}
    for row in complete.tolist():
        rows_by_topic.setdefault(topics[reads.queue[row]], []).append(row)
    count = len(history.queues)
    decided = np.zeros(count, dtype=bool)
    first_reading = np.full(count, -1, dtype=np.int64)
    entries: dict[int, Int] = {}
    doubts: dict[int, tuple[Doubt, ...]] = {}
    for queue, topic in enumerate(topics):
        step = steps.get((DrainRule.READ_BACK, topic))
        if step is None or topic not in rows_by_topic:
            doubts[queue] = (Doubt(None, f"the test did not look for lost messages in {topic}"),)
        elif not step.ok:
            doubts[queue] = (Doubt(None, step.detail),)
        else:
            decided[queue] = True
        rows = rows_by_topic.get(topic, [])
        first_reading[queue] = min((int(reads.invoked[row]) for row in rows), default=-1)
        entry_rows = [np.arange(reads.start[row], reads.stop[row]) for row in rows if reads.queue[row] == queue]
        entries[queue] = np.concatenate(entry_rows) if entry_rows else np.zeros(0, dtype=np.int64)
    no_end_markers = np.full(count, -1, dtype=np.int64)
    return Drain(
        steps=steps,
        decided=decided,
        doubts=doubts,
        entries=entries,
        sentinel=no_end_markers,
        asked=first_reading,
        unstable=(),
        excluded=frozenset(),
        final=is_reading,
    )
