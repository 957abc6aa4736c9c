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
    intact_until: Int  # the message was not lost before this time; -1 if nothing shows that
    gone_by: Int  # when an extent first lacked it, or NEVER
    uncounted_by: Int  # when a count first showed that it or another message between the ends was gone, or NEVER

    def events_showing(self, rows: Mask) -> list[int]:
        """Return the event indices of the last queue snapshots with the marked messages, and of the first without
        them."""
        with_them = set(np.unique(self.intact_until[rows]).tolist())
        without_them = set(np.unique(self.gone_by[rows]).tolist())
        return [extent.index for extent in self.extents if extent.t_asked in with_them or extent.time in without_them]

    def left_during_sleep_of(self, command: Window) -> Mask:
        """Mark the messages that left the queue while a command was asleep all the time."""
        asleep = [extent for extent in self.extents if command.id in extent.asleep_since]
        end_by_begin = {extent.asleep_since[command.id]: extent.time for extent in asleep}
        has_left = np.zeros(len(self.gone_by), dtype=bool)
        for begin, end in end_by_begin.items():
            has_left |= (begin <= self.intact_until) & (self.gone_by <= end)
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
    np.maximum(sightings.intact_until, np.where(read_at < sightings.gone_by, read_at, -1), out=sightings.intact_until)
    return sightings


def _overlapped_by_later(extents: Sequence[RecordedExtent]) -> set[int]:
    """Return the event indices of the queue snapshots that ended after a later one had already been requested."""
    overlapped = set()
    next_asked = int(NEVER)
    for extent in reversed(extents):
        if next_asked < extent.time:
            overlapped.add(extent.index)
        next_asked = min(next_asked, extent.t_asked)
    return overlapped


class _Comparison:
    """Fills in `sightings` from one extent after the other. Each costs time for the messages that the queue held."""

    def __init__(
        self, queue: StoredMessages, extents: Sequence[RecordedExtent], faults: Sequence[Window], expiry: Int
    ) -> None:
        """Prepare to compare a queue's messages with its snapshots (`extents`). At first no message counts as gone."""
        self._queue = queue
        self._expiry = expiry
        asked = np.array([-1, *sorted(extent.t_asked for extent in extents)], dtype=np.int64)
        stored = np.where(queue.answered < NEVER, queue.answered, queue.sent)
        self.sightings = Sightings(
            extents=extents,
            intact_until=asked[np.searchsorted(asked, stored) - 1],  # nothing is lost before its acknowledgement
            gone_by=np.full_like(stored, NEVER),
            uncounted_by=np.full_like(stored, NEVER),
        )
        self._replaced = queue.replaced_at()
        self._rewound = queue.rewound_at()
        self._jumped = queue.jumped_at(faults)
        self._leaves_from, self._leaves_by = queue.consumption_span()
        self._is_missing = ~queue.logs.drained[queue.values] & (self._leaves_by == NEVER)
        self._rows = np.zeros(0, dtype=np.int64)  # of the messages that are sent, and not known to be trimmed
        self._sent_count = 0
        self._overlapped = _overlapped_by_later(extents)
        self._fault_free_extents: list[RecordedExtent] = []  # the extents with positions that no fault has met

    def add(self, extent: RecordedExtent, *, is_fault_free: bool) -> None:
        """Note which messages the next snapshot of the queue shows as present or gone, by its offsets, values or count.

        During a fault it may come from a node that is behind the others, so a low end or count proves nothing then.
        """
        sent_count = int(np.searchsorted(self._queue.sent, extent.time))
        self._rows = np.append(self._rows, np.arange(self._sent_count, sent_count))
        self._sent_count = sent_count
        if self._queue.has_positions and extent.first is not None and extent.end is not None:
            rows = self._between_ends(extent, extent.first, extent.end, is_fault_free=is_fault_free)
            if extent.count is None:  # the ends do not show when a message has left from between them
                may_be_in_hole = self._queue.follows_survivor[rows] | (self._jumped[rows] <= extent.time)
                rows = rows[~(self._is_missing[rows] & may_be_in_hole)]
            if extent.count is None or extent.count == extent.end - extent.first:
                may_be_cut_off = self._is_missing[rows] & (self._rewound[rows] <= extent.time)
                self._note_present(rows[~may_be_cut_off], extent)
                return
        else:
            if not self._queue.history.meta.claims.consuming_removes:  # there, an expiry depends on the backlog
                self._rows = self._rows[self._expiry[self._rows] > extent.time]
            rows = self._rows
        if extent.values is not None:
            self._compare_values(rows, extent, extent.values, is_fault_free=is_fault_free)
        elif extent.count is not None:
            rows = rows[self.sightings.gone_by[rows] > extent.t_asked]
            self._compare_count(rows, extent, extent.count, is_fault_free=is_fault_free)

    def _between_ends(self, extent: RecordedExtent, first: int, end: int, *, is_fault_free: bool) -> Int:
        """Note the messages that are gone from either end of the queue, and return the rows of those in between.

        The end may lag behind the acknowledgements, so it shows a removal only if it has moved back. If the
        beginning moves back, messages have become visible, for example those of a transaction that was open.
        """
        queue = self._queue
        previous = next((other for other in reversed(self._fault_free_extents) if other.time <= extent.t_asked), extent)
        if is_fault_free and first < (previous.first or 0):
            self._rows = np.arange(self._sent_count)
        is_trimmed = queue.place[self._rows] < first
        self._note_gone(self._rows[is_trimmed], extent)
        rows = self._rows[~is_trimmed]
        # A reading that overlaps this one may still count the trimmed messages.
        self._rows = self._rows[~is_trimmed | (extent.index in self._overlapped)]
        is_inside = (queue.place[rows] < end) & (self._replaced[rows] > extent.time)
        if is_fault_free and end < (previous.end or 0):
            self._note_gone(rows[~is_inside & (queue.answered[rows] < extent.t_asked)], extent)
        if is_fault_free:
            self._fault_free_extents.append(extent)
        inside: Int = rows[is_inside]
        return inside

    def _compare_values(self, rows: Int, extent: RecordedExtent, values: Sequence[str], *, is_fault_free: bool) -> None:
        """Note the messages in `rows` as present if a snapshot of the queue lists them in `values`. If no fault was
        active, note the others as gone, provided that they were acknowledged before and are missing in the end."""
        queue = self._queue
        is_held = np.isin(queue.values[rows], [queue.history.value_numbers.get(value, -1) for value in values])
        self._note_present(rows[is_held], extent)
        if is_fault_free:
            is_owed = self._is_missing[rows] & (queue.answered[rows] < extent.t_asked)
            self._note_gone(rows[is_owed & ~is_held], extent)

    def _compare_count(self, rows: Int, extent: RecordedExtent, count: int, *, is_fault_free: bool) -> None:
        """Note what the message `count` in a snapshot of the queue proves about the messages in `rows`.

        A full count shows that all were present. Without a fault, a count that leaves no room for those missing in the
        end shows that they were gone, and one in between only that some message was.
        """
        queue = self._queue
        possible = rows[self._leaves_by[rows] >= extent.t_asked - ACKNOWLEDGING_NS]
        expected = rows[(queue.answered[rows] < extent.t_asked) & (self._leaves_from[rows] > extent.time)]
        # A limit may remove a message from a work queue while a consumer is handling it.
        may_have_expired = np.maximum(self._expiry[expected], queue.received[expected]) <= extent.time
        expected = expected[~may_have_expired | (self._leaves_by[expected] == NEVER)]
        if count >= len(possible):
            self._note_present(possible, extent)
        elif is_fault_free and count <= np.count_nonzero(~self._is_missing[expected]):
            self._note_gone(expected[self._is_missing[expected]], extent)
        elif is_fault_free and count < np.count_nonzero(queue.logs.promised[queue.values[expected]]):
            np.minimum.at(self.sightings.uncounted_by, expected, extent.time)

    def _note_present(self, rows: Int, extent: RecordedExtent) -> None:
        """Note that a snapshot of the queue had these messages, which refutes earlier signs that they were gone."""
        np.maximum.at(self.sightings.intact_until, rows, extent.t_asked)
        for missed_at in (self.sightings.gone_by, self.sightings.uncounted_by):
            is_refuted = missed_at[rows] <= extent.t_asked
            missed_at[rows[is_refuted]] = NEVER

    def _note_gone(self, rows: Int, extent: RecordedExtent) -> None:
        """Note that these messages were gone by the time of a snapshot of the queue, unless an earlier time is
        known."""
        np.minimum.at(self.sightings.gone_by, rows, extent.time)
