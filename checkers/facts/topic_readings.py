"""Decides which messages of a user's application are lost, from the times at which its test read the whole topic.

Such a run does not end with the lab's usual read of all queues. A message is known by its key, the id that the
application printed. Whenever its test asked which keys are lost, the lab read the whole topic from its masters, and
checked before and after that these masters serve, that all name servers know them, and that they have indexed
everything. So a key is lost if it was acknowledged before such a reading began and no message has it. A key that was
acknowledged later is undecided.
"""

import numpy as np

from checkers.declarations.drain_rules import DrainRule
from checkers.facts.drain import Doubt, Drain, read_steps, split_queue
from checkers.facts.run_facts import Facts as Facts
from checkers.history.columns import DRAIN, OK, History, Int


def judge_readings(history: History) -> Drain:
    """Build the final read (`Drain`) for a run in which a user's application made the load.

    The lab reads whole topics there, so each queue is given the reads of its topic.
    """
    topic_by_queue = [split_queue(name).topic for name in history.queues]
    reads_by_topic = _complete_reads_by_topic(history, topic_by_queue)
    reads_by_queue = [reads_by_topic.get(topic, []) for topic in topic_by_queue]
    # By queue, the reasons why a missing message is not proven lost.
    doubts = _doubts_by_queue(history, topic_by_queue, read_topics=set(reads_by_topic))
    return _as_final_read(history, reads_by_queue, doubts)


def _doubts_by_queue(
    history: History, topic_by_queue: list[str], read_topics: set[str]
) -> dict[int, tuple[Doubt, ...]]:
    """Return why a queue's missing messages are not proven lost: its topic was not read, or that reading failed."""
    steps = read_steps(history)
    doubts: dict[int, tuple[Doubt, ...]] = {}
    for queue, topic in enumerate(topic_by_queue):
        reading = steps.get((DrainRule.READ_BACK, topic))
        if reading is None or topic not in read_topics:
            doubts[queue] = (Doubt(rule=None, detail=f"the test did not look for lost messages in {topic}"),)
        elif not reading.ok:
            doubts[queue] = (Doubt(rule=None, detail=reading.detail),)
    return doubts


def _as_final_read(history: History, reads_by_queue: list[list[int]], doubts: dict[int, tuple[Doubt, ...]]) -> Drain:
    """Present the lab's reads of an application's topics as a `Drain`, the result of a run's final read.

    `doubts` says by queue why a missing message is not proven lost. A queue without doubts is `decided`.
    """
    queues = range(len(history.queues))
    return Drain(
        steps=read_steps(history),  # the conditions that the lab checked for these reads
        decided=np.array([queue not in doubts for queue in queues], dtype=bool),
        doubts=doubts,
        entries={queue: _entries_read_from(history, queue, reads_by_queue[queue]) for queue in queues},
        sentinel=np.full(len(queues), -1, dtype=np.int64),  # offsets of end markers; none were sent
        # By queue, the event with which reading began.
        asked=np.array([_first_invocation(history, rows) for rows in reads_by_queue], dtype=np.int64),
        unstable=(),
        excluded=frozenset(),
        final=history.reads.kind == DRAIN,  # marks the reads that are part of it
    )


def _first_invocation(history: History, read_rows: list[int]) -> int:
    """Return the index of the event with which the first of these reads began; -1 without reads."""
    return min((int(history.reads.invoked[row]) for row in read_rows), default=-1)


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
