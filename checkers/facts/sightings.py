"""Narrows down when each message left its queue, by the extents that the lab has recorded and by the clients' reads.

An extent with positions or values shows which messages are gone. A count shows only whether all the messages that are
missing in the end were still there, or none of them.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.facts.extents import RecordedExtent
from checkers.facts.fault_windows import Window
from checkers.facts.rivals import faults_during
from checkers.facts.stored_messages import StoredMessages
from checkers.history.columns import NEVER, Int, Mask

ACKNOWLEDGING_NS: Final = 20_000_000
"""A work queue may still count a message for so long after a consumer has handled it."""


@dataclass(frozen=True, slots=True, eq=False)
class Sightings:
    """When the messages of one queue were there. The arrays have the rows of its `StoredMessages`."""

    extents: Sequence[RecordedExtent]
    known_present_until: Int  # the message was not lost before this time; -1 if nothing shows that
    gone_by: Int  # when an extent first lacked it, or NEVER
    count_fell_at: Int  # when a count first showed that it or another message between the ends was gone, or NEVER

    def events_showing(self, rows: Mask) -> list[int]:
        """Return the event indices of the last queue snapshots with the marked messages, and of the first without
        them."""
        with_them = set(np.unique(self.known_present_until[rows]).tolist())
        without_them = set(np.unique(self.gone_by[rows]).tolist())
        return [extent.index for extent in self.extents if extent.t_asked in with_them or extent.time in without_them]

    def left_during_sleep_of(self, command: Window) -> Mask:
        """Mark the messages that a command cannot have deleted, since its process was asleep from when they were last
        seen until they were gone. Each snapshot of the queue (extent) records since when it had slept."""
        asleep = [extent for extent in self.extents if command.id in extent.asleep_since]
        end_by_begin = {extent.asleep_since[command.id]: extent.time for extent in asleep}
        has_left = np.zeros(len(self.gone_by), dtype=bool)
        for sleep_begin, sleep_end in end_by_begin.items():
            has_left |= (sleep_begin <= self.known_present_until) & (self.gone_by <= sleep_end)
        return has_left


def sightings_of(
    queue: StoredMessages, extents: Sequence[RecordedExtent], faults: Sequence[Window], expiry: Int
) -> Sightings:
    """Return for each message of a queue until when it was certainly there, and by when it was gone.

    The evidence is the lab's snapshots of the queue (`extents`) and the clients' reads. `faults` are those of the
    cluster, and `expiry` says from when on a retention limit may delete each message.
    """
    comparison = _Comparison(queue, extents, faults, expiry)
    for extent in extents:
        comparison.add(extent, is_fault_free=not faults_during(faults, extent.t_asked, extent.time))
    sightings = comparison.sightings
    # A consumer's library may deliver from its buffer what the queue no longer has, so extents are preferred.
    read_at = queue.last_reads(with_consumers=not extents)
    read_before_gone_at = np.where(read_at < sightings.gone_by, read_at, -1)
    np.maximum(sightings.known_present_until, read_before_gone_at, out=sightings.known_present_until)
    return sightings


def _overlapped_by_later(extents: Sequence[RecordedExtent]) -> set[int]:
    """Return the event indices of the queue snapshots that ended after a later one had already been requested."""
    overlapped = set()
    next_request_time = int(NEVER)
    for extent in reversed(extents):
        if next_request_time < extent.time:
            overlapped.add(extent.index)
        next_request_time = min(next_request_time, extent.t_asked)
    return overlapped


def _initial_sightings(queue: StoredMessages, extents: Sequence[RecordedExtent]) -> Sightings:
    """Return sightings in which no message is gone. Nothing is lost before it is stored, so each message counts as
    intact until the last snapshot of the queue (extent) before that, or until -1 without one."""
    snapshot_times = np.array([-1, *sorted(extent.t_asked for extent in extents)], dtype=np.int64)
    stored_at = np.where(queue.answered < NEVER, queue.answered, queue.sent)
    previous_snapshot = np.searchsorted(snapshot_times, stored_at) - 1
    return Sightings(
        extents=extents,
        known_present_until=snapshot_times[previous_snapshot],
        gone_by=np.full_like(stored_at, NEVER),
        count_fell_at=np.full_like(stored_at, NEVER),
    )


class _Comparison:
    """Fills in `sightings` from one extent after the other. Each costs time for the messages that the queue held."""

    def __init__(
        self, queue: StoredMessages, extents: Sequence[RecordedExtent], faults: Sequence[Window], expiry: Int
    ) -> None:
        """Prepare to compare a queue's messages with its snapshots (`extents`). At first no message counts as gone."""
        self._queue = queue
        self._expiry = expiry
        self.sightings = _initial_sightings(queue, extents)
        self._overwritten_at = queue.replaced_at()
        self._truncated_at = queue.rewound_at()
        self._offsets_jumped_at = queue.jumped_at(faults)
        self._consumed_from, self._consumed_by = queue.consumption_span()
        self._is_finally_missing = ~queue.logs.in_final_read_by_value[queue.values] & (self._consumed_by == NEVER)
        self._queued_rows = np.zeros(0, dtype=np.int64)  # of the messages that are sent, and not known to be trimmed
        self._sent_count = 0
        self._overlapped = _overlapped_by_later(extents)
        self._fault_free_extents: list[RecordedExtent] = []  # the extents with positions that no fault has met

    def add(self, extent: RecordedExtent, *, is_fault_free: bool) -> None:
        """Note which messages the next snapshot of the queue shows as present or gone, by its offsets, values or count.

        During a fault it may come from a node that is behind the others, so a low end or count proves nothing then.
        """
        self._enqueue_sent_before(extent.time)
        if self._queue.has_positions and extent.first is not None and extent.end is not None:
            rows = self._between_ends(extent, extent.first, extent.end, is_fault_free=is_fault_free)
            count_shows_holes = extent.count is not None and extent.count != extent.end - extent.first
            if not count_shows_holes:
                self._note_present(self._proven_by_offsets(rows, extent), extent)
                return
        else:
            self._forget_expired(extent.time)
            rows = self._queued_rows
        if extent.values is not None:
            self._compare_values(rows, extent, extent.values, is_fault_free=is_fault_free)
        elif extent.count is not None:
            not_yet_gone = rows[self.sightings.gone_by[rows] > extent.t_asked]
            self._compare_count(not_yet_gone, extent, extent.count, is_fault_free=is_fault_free)

    def _enqueue_sent_before(self, time: int) -> None:
        """Add the messages that were sent since the last call and before `time` to those that the queue may hold."""
        sent_count = int(np.searchsorted(self._queue.sent, time))
        self._queued_rows = np.append(self._queued_rows, np.arange(self._sent_count, sent_count))
        self._sent_count = sent_count

    def _forget_expired(self, time: int) -> None:
        """Stop tracking the messages that may have expired by `time`. A queue from which consuming removes messages
        keeps them all, since an expiry depends on the backlog there."""
        if not self._queue.history.meta.claims.consuming_removes:
            is_unexpired = self._expiry[self._queued_rows] > time
            self._queued_rows = self._queued_rows[is_unexpired]

    def _proven_by_offsets(self, rows: Int, snapshot: RecordedExtent) -> Int:
        """Of the messages between a snapshot's first and last offset (`rows`), return those that were certainly there.

        One that is missing in the end is left out if the log had been truncated below it, or may have had a hole there.
        """
        may_be_gone = self._truncated_at[rows] <= snapshot.time
        if snapshot.count is None:  # only a count rules out holes
            may_be_in_hole = self._queue.follows_survivor[rows] | (self._offsets_jumped_at[rows] <= snapshot.time)
            may_be_gone |= may_be_in_hole
        is_doubtful = self._is_finally_missing[rows] & may_be_gone
        present: Int = rows[~is_doubtful]
        return present

    def _between_ends(
        self, snapshot: RecordedExtent, first_offset: int, end_offset: int, *, is_fault_free: bool
    ) -> Int:
        """Note the messages that are gone from either end of the queue, and return the rows of those in between.

        The end may lag behind the acknowledgements, so it shows a removal only if it has moved back. If the
        beginning moves back, messages have become visible, for example those of a transaction that was open.
        """
        queue = self._queue
        previous = self._previous_fault_free(snapshot)
        if is_fault_free and first_offset < (previous.first or 0):
            self._queued_rows = np.arange(self._sent_count)
        rows = self._trim_below(first_offset, snapshot)
        is_inside = (queue.place[rows] < end_offset) & (self._overwritten_at[rows] > snapshot.time)
        if is_fault_free and end_offset < (previous.end or 0):
            was_acknowledged = queue.answered[rows] < snapshot.t_asked
            self._note_gone(rows[was_acknowledged & ~is_inside], snapshot)
        if is_fault_free:
            self._fault_free_extents.append(snapshot)
        inside: Int = rows[is_inside]
        return inside

    def _previous_fault_free(self, snapshot: RecordedExtent) -> RecordedExtent:
        """Return the last fault-free snapshot that was answered before this one was requested, or else this one."""
        earlier = (other for other in reversed(self._fault_free_extents) if other.time <= snapshot.t_asked)
        return next(earlier, snapshot)

    def _trim_below(self, first_offset: int, snapshot: RecordedExtent) -> Int:
        """Note the messages below a snapshot's first offset as gone, and return the rows of the others."""
        is_trimmed = self._queue.place[self._queued_rows] < first_offset
        self._note_gone(self._queued_rows[is_trimmed], snapshot)
        remaining: Int = self._queued_rows[~is_trimmed]
        if snapshot.index not in self._overlapped:  # a concurrent snapshot may still count the trimmed messages
            self._queued_rows = self._queued_rows[~is_trimmed]
        return remaining

    def _compare_values(
        self, rows: Int, snapshot: RecordedExtent, values: Sequence[str], *, is_fault_free: bool
    ) -> None:
        """Note the messages in `rows` as present if a snapshot of the queue lists them in `values`. If no fault was
        active, note the others as gone, provided that they were acknowledged before and are missing in the end."""
        queue = self._queue
        is_listed = np.isin(queue.values[rows], [queue.history.value_numbers.get(value, -1) for value in values])
        self._note_present(rows[is_listed], snapshot)
        if is_fault_free:
            is_acknowledged_and_missing = self._is_finally_missing[rows] & (queue.answered[rows] < snapshot.t_asked)
            self._note_gone(rows[is_acknowledged_and_missing & ~is_listed], snapshot)

    def _compare_count(self, rows: Int, snapshot: RecordedExtent, count: int, *, is_fault_free: bool) -> None:
        """Note what the message `count` in a snapshot of the queue proves about the messages in `rows`.

        A full count shows that all were present. Without a fault, a count that leaves no room for those missing in the
        end shows that they were gone, and one in between only that some message was.
        """
        unconsumed = rows[self._consumed_by[rows] >= snapshot.t_asked - ACKNOWLEDGING_NS]
        if count >= len(unconsumed):
            self._note_present(unconsumed, snapshot)
        elif is_fault_free:
            expected = self._expected_in(snapshot, rows)
            is_missing = self._is_finally_missing[expected]
            is_acknowledged = self._queue.logs.is_acknowledged_by_value[self._queue.values[expected]]
            if count <= np.count_nonzero(~is_missing):
                self._note_gone(expected[is_missing], snapshot)
            elif count < np.count_nonzero(is_acknowledged):
                np.minimum.at(self.sightings.count_fell_at, expected, snapshot.time)

    def _expected_in(self, snapshot: RecordedExtent, rows: Int) -> Int:
        """Return those of the messages in `rows` that a snapshot of the queue should count: acknowledged before it, and
        not yet consumed. Those that may have expired while a consumer was handling them are left out."""
        queue = self._queue
        waiting = rows[(queue.answered[rows] < snapshot.t_asked) & (self._consumed_from[rows] > snapshot.time)]
        may_have_expired_in_handling = np.maximum(self._expiry[waiting], queue.received[waiting]) <= snapshot.time
        is_never_consumed = self._consumed_by[waiting] == NEVER
        expected: Int = waiting[is_never_consumed | ~may_have_expired_in_handling]
        return expected

    def _note_present(self, rows: Int, extent: RecordedExtent) -> None:
        """Note that a snapshot of the queue had these messages, which refutes earlier signs that they were gone."""
        np.maximum.at(self.sightings.known_present_until, rows, extent.t_asked)
        for missed_at in (self.sightings.gone_by, self.sightings.count_fell_at):
            is_refuted = missed_at[rows] <= extent.t_asked
            missed_at[rows[is_refuted]] = NEVER

    def _note_gone(self, rows: Int, extent: RecordedExtent) -> None:
        """Note that these messages were gone by the time of a snapshot of the queue, unless an earlier time is
        known."""
        np.minimum.at(self.sightings.gone_by, rows, extent.time)
