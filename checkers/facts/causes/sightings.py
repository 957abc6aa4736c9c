"""Narrows down when each message left its queue, from the clients' reads and the lab's samples of the queue.

A sample with offsets or values shows which messages are gone. One with only a count shows whether all the messages that
are missing in the end were still there, or none of them.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

import numpy as np

from checkers.facts.causes.extents import RecordedExtent
from checkers.facts.faults.confounders import faults_during
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.queues.stored_messages import StoredMessages
from checkers.history.columns import NEVER, Int, Mask

MAX_CONSUMER_ACK_DELAY_NS: Final = 20_000_000
"""A work queue may still count a message for so long after a consumer has handled it."""


@dataclass(frozen=True, slots=True, eq=False)
class Sightings:
    """When the messages of one queue were there. The arrays have the rows of its `StoredMessages`."""

    extents: Sequence[RecordedExtent]
    known_present_until: Int  # the message was not lost before this time; -1 if nothing shows that
    gone_by: Int  # when an extent first lacked it, or NEVER
    count_fell_at: Int  # when a count first showed that it or another message between the ends was gone, or NEVER

    def events_showing(self, rows: Mask) -> list[int]:
        """Return the event indices of the queue snapshots (`extents`) that show when the messages in the mask `rows`
        vanished: for each, the last snapshot with it and the first without it."""
        # `known_present_until` was copied from a snapshot's request time, and `gone_by` from one's answer time.
        last_present_times = set(np.unique(self.known_present_until[rows]).tolist())
        first_absent_times = set(np.unique(self.gone_by[rows]).tolist())
        return [
            snapshot.index
            for snapshot in self.extents
            if snapshot.t_asked in last_present_times or snapshot.time in first_absent_times
        ]

    def vanished_while_idle(self, command: RecordedFault) -> Mask:
        """Mark the messages that vanished while the process of an operator's command was idle, so it did not delete
        them. A message vanished at some time between `known_present_until` and `gone_by`."""
        has_vanished = np.zeros(len(self.gone_by), dtype=bool)
        for idle_from, idle_until in self._idle_spans(command):
            has_vanished |= (idle_from <= self.known_present_until) & (self.gone_by <= idle_until)
        return has_vanished

    def _idle_spans(self, command: RecordedFault) -> list[tuple[int, int]]:
        """Return the (begin, end) of each span in which the process of an operator's command slept.

        With each snapshot of the queue (`extents`), the lab also records since when that process has been asleep.
        """
        end_by_begin = {}
        for snapshot in self.extents:
            if command.id in snapshot.asleep_since:
                end_by_begin[snapshot.asleep_since[command.id]] = snapshot.time  # a later snapshot extends the span
        return list(end_by_begin.items())


def sightings_of(
    queue: StoredMessages, extents: Sequence[RecordedExtent], faults: Sequence[RecordedFault], expiry: Int
) -> Sightings:
    """Return for each message of a queue until when it was certainly there, and by when it was gone.

    The evidence is the lab's snapshots of the queue (`extents`) and the clients' reads. `faults` are those of the
    cluster, and `expiry` says from when on a retention limit may delete each message.
    """
    comparison = _SnapshotComparison(queue, extents, faults, expiry)
    for snapshot in extents:
        active_faults = faults_during(faults, begin=snapshot.t_asked, end=snapshot.time)
        comparison.add(snapshot, is_fault_free=not active_faults)
    # A delivery is weak evidence: it may come from the consumer's buffer after the queue lost the message. So
    # deliveries are used only if there are no snapshots.
    return _extended_by_reads(comparison.sightings, read_at=queue.last_reads(with_consumers=not extents))


def _extended_by_reads(sightings: Sightings, read_at: Int) -> Sightings:
    """Return a copy of `sightings` in which each message's `known_present_until` is raised to the time of its last
    read.

    `read_at` is -1 for an unread message. If a snapshot showed the message gone before the read, the snapshot wins.
    """
    trusted_read_at = np.where(read_at < sightings.gone_by, read_at, -1)  # -1 loses in the maximum below
    return replace(sightings, known_present_until=np.maximum(sightings.known_present_until, trusted_read_at))


def _overlapped_by_later(extents: Sequence[RecordedExtent]) -> set[int]:
    """Return the event indices of the queue snapshots that ended after a later one had already been requested."""
    overlapped = set()
    next_request_time = int(NEVER)
    for extent in reversed(extents):
        if next_request_time < extent.time:
            overlapped.add(extent.index)
        next_request_time = min(next_request_time, extent.t_asked)
    return overlapped


def _initial_sightings(queue: StoredMessages, snapshots: Sequence[RecordedExtent]) -> Sightings:
    """Return the starting bounds on when each message left the queue, before any snapshot is compared."""
    return Sightings(
        extents=snapshots,
        known_present_until=_last_request_before(snapshots, queue.stored_at),  # it cannot vanish before it is stored
        gone_by=np.full(len(queue.values), NEVER, dtype=np.int64),  # not yet seen to be missing
        count_fell_at=np.full(len(queue.values), NEVER, dtype=np.int64),  # no snapshot has counted too few yet
    )


def _last_request_before(snapshots: Sequence[RecordedExtent], times: Int) -> Int:
    """Return for each of the `times` when the last snapshot before it was requested; -1 without one."""
    request_times = np.array([-1, *sorted(snapshot.t_asked for snapshot in snapshots)], dtype=np.int64)
    return request_times[np.searchsorted(request_times, times) - 1]


class _SnapshotComparison:
    """Fills in `sightings` from one extent after the other. Each costs time for the messages that the queue held."""

    def __init__(
        self, queue: StoredMessages, snapshots: Sequence[RecordedExtent], faults: Sequence[RecordedFault], expiry: Int
    ) -> None:
        """Prepare to compare a queue's messages with its snapshots. At first no message counts as gone."""
        self._queue = queue
        self._concurrent_snapshots = _overlapped_by_later(snapshots)

        # What the clients' operations show, with an element for each message:
        self._expiry = expiry  # from when a retention limit may delete it
        self._overwritten_at = queue.overwritten_at()  # when a later send got the same offset
        self._truncated_at = queue.truncated_at()  # when a later send got the same or a lower offset
        self._offsets_jumped_at = queue.jumped_at(faults)  # when later offsets jumped ahead during a fault
        self._earliest_consumed_at, self._latest_consumed_at = queue.consumption_span()
        self._is_missing_at_end = ~queue.is_in_final_read & (self._latest_consumed_at == NEVER)

        # What changes with each snapshot:
        self.sightings = _initial_sightings(queue, snapshots)
        self._tracked_rows: Int = np.zeros(0, dtype=np.int64)  # of sent messages that are not known to be trimmed
        self._sent_count = 0
        self._fault_free_snapshots: list[RecordedExtent] = []

    def add(self, snapshot: RecordedExtent, *, is_fault_free: bool) -> None:
        """Note which messages the next snapshot of the queue shows as present or gone.

        During a fault it may come from a node that is behind the others, so a low end or count proves nothing then.
        """
        self._track_messages_sent_before(snapshot.time)
        if self._queue.has_positions and snapshot.first is not None and snapshot.end is not None:
            self._compare_offsets(snapshot, range(snapshot.first, snapshot.end), is_fault_free=is_fault_free)
        else:  # no offsets show what retention has trimmed, so go by the expiry times
            self._stop_tracking_expired(snapshot.time)
            self._compare_content(self._tracked_rows, snapshot, is_fault_free=is_fault_free)

    def _compare_offsets(self, snapshot: RecordedExtent, offsets: range, *, is_fault_free: bool) -> None:
        """Record which messages are present or gone, given the range of `offsets` in a snapshot of the queue."""
        # Both calls return the messages from the first offset on. During a fault the snapshot may come from a lagging
        # node, so messages beyond its end are not recorded as gone then.
        untrimmed = (
            self._note_gone_at_both_ends(snapshot, offsets)
            if is_fault_free
            else self._note_gone_below(offsets.start, snapshot)
        )
        in_range = untrimmed[self._is_before_end(untrimmed, offsets.stop, snapshot.time)]
        has_holes = snapshot.count is not None and snapshot.count != offsets.stop - offsets.start
        if has_holes:  # messages are missing inside the range, so the offsets alone do not tell which are there
            self._compare_content(in_range, snapshot, is_fault_free=is_fault_free)
        else:
            self._note_present(self._certainly_present_in_range(in_range, snapshot), snapshot)

    def _compare_content(self, rows: Int, snapshot: RecordedExtent, *, is_fault_free: bool) -> None:
        """Record which messages in `rows` are present or gone, by a snapshot's list of messages or else by its count.

        Absence counts only if no fault was active (`is_fault_free`), since a lagging node may have answered.
        """
        if snapshot.values is not None:
            self._compare_listed_messages(rows, snapshot, snapshot.values, is_fault_free=is_fault_free)
        elif snapshot.count is not None:
            not_yet_gone = rows[self.sightings.gone_by[rows] > snapshot.t_asked]  # the count can include only these
            self._compare_count(not_yet_gone, snapshot, snapshot.count, is_fault_free=is_fault_free)

    def _track_messages_sent_before(self, time: int) -> None:
        """Add the messages that were sent since the last call and before `time` to those that the queue may hold."""
        sent_count = int(np.searchsorted(self._queue.sent_at, time))
        self._tracked_rows = np.append(self._tracked_rows, np.arange(self._sent_count, sent_count))
        self._sent_count = sent_count

    def _stop_tracking_expired(self, time: int) -> None:
        """Leave the messages that a retention limit may have deleted by `time` out of later comparisons with
        snapshots."""
        if self._queue.history.meta.claims.consuming_removes:  # a work queue
            return  # consumers make room in it, so a size limit may never be reached
        is_unexpired = self._expiry[self._tracked_rows] > time
        self._tracked_rows = self._tracked_rows[is_unexpired]

    def _certainly_present_in_range(self, rows: Int, snapshot: RecordedExtent) -> Int:
        """Of the messages within a snapshot's range of offsets (`rows`), return those that were certainly in the queue.

        A message that is missing at the end of the run is left out if its offset may have been reused after a
        truncation, or may have been an empty slot (a hole) in the range.
        """
        may_be_gone = self._truncated_at[rows] <= snapshot.time
        if snapshot.count is None:  # with a count, the caller has checked that it fills the range
            may_be_gone |= self._may_be_in_hole(rows, snapshot.time)
        is_doubtful = self._is_missing_at_end[rows] & may_be_gone  # the others were consumed or survived
        present: Int = rows[~is_doubtful]
        return present

    def _may_be_in_hole(self, rows: Int, time: int) -> Mask:
        """Mark the messages that may be missing from the middle of the queue (a hole) at `time`.

        There are two signs: an older message survived the run (`follows_survivor`), or by `time` the offsets of newer
        messages had jumped ahead during a fault.
        """
        may_be_in_hole: Mask = self._queue.follows_survivor[rows] | (self._offsets_jumped_at[rows] <= time)
        return may_be_in_hole

    def _note_gone_at_both_ends(self, snapshot: RecordedExtent, offsets: range) -> Int:
        """Record as gone the messages that left the queue's head or tail since the previous fault-free snapshot.

        Remember this snapshot for the next call, and return the rows of the messages from its first offset on.
        """
        previous = self._previous_fault_free_snapshot(snapshot)
        self._fault_free_snapshots.append(snapshot)
        if offsets.start < (previous.first or 0):  # the head moved back, so messages taken for trimmed may be there
            self._tracked_rows = np.arange(self._sent_count)  # makes `_note_gone_below` examine all sent messages again
        rows = self._note_gone_below(offsets.start, snapshot)
        if offsets.stop < (previous.end or 0):  # the tail moved back, so the log was truncated
            self._note_truncated(rows, offsets.stop, snapshot)
        return rows

    def _note_truncated(self, rows: Int, end_offset: int, snapshot: RecordedExtent) -> None:
        """Note as gone the messages that were acknowledged before a snapshot, and lie beyond its end."""
        was_acknowledged = self._queue.acknowledged_at[rows] < snapshot.t_asked
        is_cut_off = ~self._is_before_end(rows, end_offset, snapshot.time)
        self._note_gone(rows[was_acknowledged & is_cut_off], snapshot)

    def _is_before_end(self, rows: Int, end_offset: int, time: int) -> Mask:
        """Mark the messages whose offset is below `end_offset`, and was not given to another message by `time`."""
        is_inside: Mask = (self._queue.min_position[rows] < end_offset) & (self._overwritten_at[rows] > time)
        return is_inside

    def _previous_fault_free_snapshot(self, snapshot: RecordedExtent) -> RecordedExtent:
        """Return the last fault-free snapshot that was answered before this one was requested, or else this one."""
        earlier = (other for other in reversed(self._fault_free_snapshots) if other.time <= snapshot.t_asked)
        return next(earlier, snapshot)

    def _note_gone_below(self, first_offset: int, snapshot: RecordedExtent) -> Int:
        """Record the tracked messages below a snapshot's first offset as gone, and return the rows of the others.

        The gone ones are no longer tracked, unless a later snapshot overlaps this one in time and may still include
        them.
        """
        is_trimmed = self._queue.min_position[self._tracked_rows] < first_offset
        self._note_gone(self._tracked_rows[is_trimmed], snapshot)
        remaining: Int = self._tracked_rows[~is_trimmed]
        if snapshot.index not in self._concurrent_snapshots:
            self._tracked_rows = remaining
        return remaining

    def _compare_listed_messages(
        self, rows: Int, snapshot: RecordedExtent, values: Sequence[str], *, is_fault_free: bool
    ) -> None:
        """Record which messages in `rows` are present or gone, given the messages that a snapshot lists (`values`).

        An unlisted message is gone only if it was already acknowledged and is still missing at the end of the run.
        During a fault nothing is recorded as gone, since a lagging node may have answered.
        """
        queue = self._queue
        is_listed = np.isin(queue.values[rows], [queue.history.value_numbers.get(value, -1) for value in values])
        self._note_present(rows[is_listed], snapshot)
        if is_fault_free:
            is_acknowledged_and_missing = self._is_missing_at_end[rows] & (
                queue.acknowledged_at[rows] < snapshot.t_asked
            )
            self._note_gone(rows[is_acknowledged_and_missing & ~is_listed], snapshot)

    def _compare_count(self, rows: Int, snapshot: RecordedExtent, count: int, *, is_fault_free: bool) -> None:
        """Infer from a snapshot's message `count` whether the messages in `rows` were still in the queue.

        If the count covers all that may have been unconsumed, they are recorded as present. Otherwise it is compared
        with those that must have been there (`_expected_in`), to record which are gone.
        """
        # A message that was just consumed may still be counted.
        counted_since = snapshot.t_asked - MAX_CONSUMER_ACK_DELAY_NS
        maybe_unconsumed = rows[self._latest_consumed_at[rows] >= counted_since]  # includes those never consumed
        if count >= len(maybe_unconsumed):
            self._note_present(maybe_unconsumed, snapshot)
        elif is_fault_free:  # during a fault, a low count may come from a lagging node
            self._note_low_count(self._expected_in(snapshot, rows), snapshot, count)

    def _note_low_count(self, expected: Int, snapshot: RecordedExtent, count: int) -> None:
        """Record which messages are gone, given that a snapshot counted too few. `expected` has the rows of the
        messages that it should have counted.

        Suppose that 10 acknowledged messages are expected, and 3 of them are missing at the end of the run. A `count`
        of 7 shows that all 3 were gone. A count of 8 or 9 does not show which, so only its time is kept
        (`count_fell_at`).
        """
        is_missing_at_end = self._is_missing_at_end[expected]
        is_acknowledged = self._queue.logs.is_acknowledged_by_value[self._queue.values[expected]]
        if count <= np.count_nonzero(~is_missing_at_end):
            self._note_gone(expected[is_missing_at_end], snapshot)
        elif count < np.count_nonzero(is_acknowledged):  # an unacknowledged message need not have been stored
            np.minimum.at(self.sightings.count_fell_at, expected, snapshot.time)

    def _expected_in(self, snapshot: RecordedExtent, rows: Int) -> Int:
        """Return the messages in `rows` that a snapshot of the queue must count. They were acknowledged before it was
        requested, and were still unconsumed when it was answered. Those that may have expired at a consumer are left
        out."""
        was_acknowledged = self._queue.acknowledged_at[rows] < snapshot.t_asked
        waiting = rows[was_acknowledged & (self._earliest_consumed_at[rows] > snapshot.time)]
        expected: Int = waiting[~self._may_have_expired_at_consumer(waiting, snapshot.time)]
        return expected

    def _may_have_expired_at_consumer(self, rows: Int, time: int) -> Mask:
        """Mark the messages that may have expired in the queue while a consumer was processing them: they were received
        and had expired by `time`, and the consumer finished them at some point."""
        is_received_and_expired = (self._queue.received_at[rows] <= time) & (self._expiry[rows] <= time)
        may_have_expired: Mask = is_received_and_expired & (self._latest_consumed_at[rows] != NEVER)
        return may_have_expired

    def _note_present(self, rows: Int, snapshot: RecordedExtent) -> None:
        """Note that a snapshot of the queue had these messages, which refutes earlier signs that they were gone."""
        sightings = self.sightings
        present_at = snapshot.t_asked
        np.maximum.at(sightings.known_present_until, rows, present_at)
        seemed_gone = rows[sightings.gone_by[rows] <= present_at]  # an earlier snapshot lacked them
        sightings.gone_by[seemed_gone] = NEVER
        seemed_uncounted = rows[sightings.count_fell_at[rows] <= present_at]  # an earlier count was too low
        sightings.count_fell_at[seemed_uncounted] = NEVER

    def _note_gone(self, rows: Int, extent: RecordedExtent) -> None:
        """Note that these messages were gone by the time of a snapshot of the queue, unless an earlier time is
        known."""
        np.minimum.at(self.sightings.gone_by, rows, extent.time)
