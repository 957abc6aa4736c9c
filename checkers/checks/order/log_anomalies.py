"""Finds the sends and reads of a run that no linearizable append-only log could have answered as the broker did.

A log is linearizable if an attempt of a send explains each stored message, each offset keeps one message, and no
operation contradicts an offset that a client had seen before it began. The engine of `lab check` decides the same over
all operations. This module works on the much smaller table of distinct (queue, offset, message), whose rows it names,
and tells the causes apart: once a message is gone, the reads that miss it do not also count as stale.

Times are indices of events.
"""

from dataclasses import dataclass

import numpy as np

from checkers.checks.order.log_follows_time import is_acknowledged_copy
from checkers.facts.array_search import suffix_minima
from checkers.facts.facts import Facts
from checkers.facts.queues.log_operations import (
    empty_reads,
    entries_read,
    rows_by_queue,
    skipped_by_drains,
    stored_by_attempts,
)
from checkers.history.columns import NEVER, Int, Mask, equals_next, mask_of


@dataclass(frozen=True, slots=True, eq=False)
class Sightings:
    """For each row of `facts.logs`: its `send` (-1: none), and when that `began` (-1), when the row was `acknowledged`,
    and when it was first `read` (both NEVER if it was not). `rows` are those that are judged, by their queue."""

    send: Int
    began: Int
    acknowledged: Int
    read: Int
    seen: Int  # the earlier of the two
    rows: dict[int, Int]


def _sightings(facts: Facts) -> Sightings:
    """Return what clients were told about each row. Retry queues, and what a command was allowed to delete, are not
    judged."""
    history = facts.history
    logs = facts.logs
    sends = history.sends
    send = np.where(logs.value >= 0, logs.send_by_value[logs.value], -1)
    sent = np.flatnonzero(send >= 0)
    began = np.full(len(send), -1, np.int64)
    began[sent] = sends.invoked[send[sent]]
    promised = sent[is_acknowledged_copy(facts, sent, send[sent]) & facts.is_acknowledged_by_send[send[sent]]]
    promised = promised[np.unique(send[promised], return_index=True)[1]]  # an answer stands for one copy
    acknowledged = np.full(len(send), NEVER, np.int64)
    acknowledged[promised] = sends.returned[send[promised]]
    entries = entries_read(history)
    entries = entries[logs.row_by_entry[entries] >= 0]
    read = np.full(len(send), NEVER, np.int64)
    answers = history.reads.returned.astype(np.int64)[history.entries.read[entries]]
    np.minimum.at(read, logs.row_by_entry[entries], answers)
    seen = np.minimum(acknowledged, read)
    is_deleted = facts.retention.by_commands.excused[logs.value]
    for recreation in logs.recreations:
        is_deleted |= (acknowledged == NEVER) & np.isin(logs.value, recreation.former_values)
    is_judged = (seen < NEVER) & (logs.value >= 0) & ~logs.holds_duplicates_by_queue[logs.queue] & ~is_deleted
    judged = np.flatnonzero(is_judged)
    rows: dict[int, Int] = {queue: judged[span] for queue, span in rows_by_queue(logs.queue[judged]).items()}
    return Sightings(send, began, acknowledged, read, seen, rows)


class LogAnomalies:
    """The anomalies of all queues, as arrays over the rows of `facts.logs`, and over the `empty` reads."""

    def __init__(self, facts: Facts) -> None:
        self.facts = facts
        self.sightings = _sightings(facts)
        self.empty = empty_reads(facts.history)
        self.lost_sends: Int = np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends])
        count = len(facts.logs.queue)
        self.is_lost: Mask = (self.sightings.acknowledged < NEVER) & np.isin(self.sightings.send, self.lost_sends)
        self.is_gone: Mask = self.is_lost.copy()
        """The message is no longer at its offset."""
        self.is_unwritten = np.zeros(count, dtype=bool)
        self.follows_acknowledgement = np.zeros(count, dtype=bool)
        """Its send began after a higher offset had been acknowledged."""
        self.follows_read = np.zeros(count, dtype=bool)
        """Its send began after its offset or a higher one had been read."""
        self.missed = np.full(len(self.empty.queue), NEVER, np.int64)
        """For each empty read, when a client first saw a message that the read does not show."""
        self._mark_unwritten()
        self._mark_skipped()
        empty_by_queue = rows_by_queue(self.empty.queue)
        for queue, rows in self.sightings.rows.items():
            self._mark_replaced(rows)
            self._mark_beyond_final_end(queue, rows)
            self._compare_with_time(rows[~self.is_gone[rows]], empty_by_queue.get(queue, rows[:0]))

    def _mark_unwritten(self) -> None:
        logs = self.facts.logs
        sightings = self.sightings
        is_acknowledged = sightings.acknowledged < NEVER
        rows = np.concatenate([np.zeros(0, np.int64), *sightings.rows.values()])
        rows = rows[~is_acknowledged[rows]]
        rows = rows[np.argsort(~logs.in_final_read_by_row[rows], kind="stable")]  # attempts explain these first
        has_place = mask_of(sightings.send[is_acknowledged], len(self.facts.history.sends))
        is_stored = stored_by_attempts(self.facts.history, sightings.send[rows], logs.queue[rows], has_place)
        self.is_unwritten[rows[~is_stored]] = True

    def _mark_skipped(self) -> None:
        history = self.facts.history
        positions = {queue: self.facts.logs.offset[rows] for queue, rows in self.sightings.rows.items()}
        for drain, skipped in skipped_by_drains(history, positions).items():
            if len(skipped):
                queue = int(history.reads.queue[drain])
                self.is_gone[self.sightings.rows[queue][np.isin(positions[queue], skipped)]] = True

    def _mark_replaced(self, rows: Int) -> None:
        """Of several messages at one offset, only that of the final read stays, or else the last to appear."""
        logs = self.facts.logs
        if equals_next(logs.offset[rows]).any():
            ordered = rows[np.lexsort((self.sightings.seen[rows], logs.in_final_read_by_row[rows], logs.offset[rows]))]
            self.is_gone[ordered[:-1][equals_next(logs.offset[ordered])]] = True

    def _mark_beyond_final_end(self, queue: int, rows: Int) -> None:
        """A message above the end of the final read is gone, if it was there before that end was written."""
        final = rows[self.facts.logs.in_final_read_by_row[rows]]
        if len(final) and self.facts.drain.is_conclusive_by_queue[queue]:
            above = rows[rows > final[-1]]
            final_began = self.sightings.began[final[-1]]
            self.is_gone[above[self.sightings.seen[above] < final_began]] = True

    def _compare_with_time(self, rows: Int, empty: Int) -> None:
        """Compare the remaining rows of a queue, which ascend by offset, with each other and with its empty reads."""
        sightings = self.sightings
        began = sightings.began[rows]
        self.follows_acknowledgement[rows] = suffix_minima(sightings.acknowledged[rows])[:-1] < began
        self.follows_read[rows] = suffix_minima(sightings.read[rows])[:-1] < began
        first_missed = np.searchsorted(self.facts.logs.offset[rows], self.empty.offset[empty])
        self.missed[empty] = suffix_minima(sightings.seen[rows])[first_missed]

    def first_seen_from(self, queue: int, offset: int) -> int:
        """Return the row that clients saw first among those of a queue that remain from an offset on."""
        rows = self.sightings.rows[queue]
        rows = rows[~self.is_gone[rows] & (self.facts.logs.offset[rows] >= offset)]
        return int(rows[self.sightings.seen[rows].argmin()])
