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
    topics = [split_queue(name).topic for name in history.queues]
    reads_by_topic = _complete_reads_by_topic(history, topics)
    queue_count = len(history.queues)
    decided = np.zeros(queue_count, dtype=bool)
    first_reading = np.full(queue_count, -1, dtype=np.int64)
    entries: dict[int, Int] = {}
    doubts: dict[int, tuple[Doubt, ...]] = {}
    for queue, topic in enumerate(topics):
        read_back = steps.get((DrainRule.READ_BACK, topic))
        if read_back is None or topic not in reads_by_topic:
            doubts[queue] = (Doubt(None, f"the test did not look for lost messages in {topic}"),)
        elif not read_back.ok:
            doubts[queue] = (Doubt(None, read_back.detail),)
        else:
            decided[queue] = True
        read_rows = reads_by_topic.get(topic, [])
        first_reading[queue] = min((int(reads.invoked[row]) for row in read_rows), default=-1)
        entries[queue] = _entries_read_from(history, queue, read_rows)
    no_end_markers = np.full(queue_count, -1, dtype=np.int64)
    return Drain(
        steps=steps,
        decided=decided,
        doubts=doubts,
        entries=entries,
        sentinel=no_end_markers,
        asked=first_reading,
        unstable=(),
        excluded=frozenset(),
        final=reads.kind == DRAIN,
    )


def _complete_reads_by_topic(history: History, topic_by_queue: list[str]) -> dict[str, list[int]]:
    """Return for each topic the rows of the reads in which the lab has successfully read a whole queue of it."""
    reads = history.reads
    complete = np.flatnonzero((reads.kind == DRAIN) & (reads.complete == 1) & (reads.type == OK))
    rows_by_topic: dict[str, list[int]] = {}
    for row in complete.tolist():
        rows_by_topic.setdefault(topic_by_queue[reads.queue[row]], []).append(row)
    return rows_by_topic


def _entries_read_from(history: History, queue: int, read_rows: list[int]) -> Int:
    """Return the rows in `history.entries` of all messages that these reads returned from one queue."""
    reads = history.reads
    ranges = [np.arange(reads.start[row], reads.stop[row]) for row in read_rows if reads.queue[row] == queue]
    return np.concatenate(ranges) if ranges else np.zeros(0, dtype=np.int64)
