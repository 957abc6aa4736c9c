"""Decides which missing messages the topic's own limits have removed, or a command that may. Those are not lost.

With `max_msgs=100`, the final read of 400 messages may lack the first 300. If it lacks 350, then 50 are lost, and so is
one that it lacks between two others. A message counts as removed only if no older one has stayed, and if a limit was
reached for it before anything showed that it was gone.

A message is undecided if its removal depends on sends without an answer, or on a fault of a clock that made it look old
enough. So is one that RocketMQ's cleanup may have taken, since a disk had a fault or came within 5 points of
`diskSpaceCleanForciblyRatio`. Any other missing message is lost, including the beginning of a log which a replica
started empty and never copied.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.claims import Limit
from checkers.facts.client_absences import cluster_faults, hits_only_clients
from checkers.facts.clock_errors import largest_clock_error_ns
from checkers.facts.commands import removing_commands
from checkers.facts.deliveries_under_way import hits_consumer, under_way
from checkers.facts.drain import Drain
from checkers.facts.extents import extents_by_queue
from checkers.facts.fault_effects import Effect
from checkers.facts.fault_windows import Window
from checkers.facts.queue_logs import QueueLogs
from checkers.facts.removals import QueueRemovals, Removals, rivals_of_limits
from checkers.facts.sightings import Sightings, sightings_of
from checkers.facts.stored_messages import StoredMessages
from checkers.history.columns import NEVER, OK, History, Int, Mask, mask_of

LONGEST_NS: Final = int(NEVER) // 2


@dataclass(frozen=True, slots=True, eq=False)
class Retention:
    """What the limits did. Everything is indexed by value number.

    `due` is the time from which a limit allows the removal of a message (or NEVER), and `limit` the number of that
    limit in the claims. `perhaps_gone` is the same time if all sends with an unknown outcome were stored and the nodes'
    clocks were wrong; it is NEVER for a message that the last read has found.

    `removed` marks the missing messages that a limit explains, and `doubtful` those that it may or may not explain.
    `too_late` marks those for which a consumer group came too late, as opposed to those that it went past, and
    `perhaps_too_late` those that no consumer received and for which the history allows both.

    A command that may remove a message counts like a limit; `by_commands` has its part alone. The
    `contested` messages are doubtful because something else may have lost them. `rivals` has their values by the
    id of each such step.
    """

    due: Int
    limit: Int
    perhaps_gone: Int
    removed: Mask
    doubtful: Mask
    too_late: Mask
    perhaps_too_late: Mask
    by_commands: Removals
    contested: Mask
    rivals: dict[str, Int]
    sightings: list[tuple[Int, Sightings]]  # of each queue, with the values of their rows

    def events_showing(self, covered: Mask) -> list[int]:
        """Return the event indices of the queue snapshots which show when the messages in a mask left their queues."""
        events = []
        for values, sightings in self.sightings:
            events += sightings.events_showing(covered[values])
        return sorted(events)

    def last_sighting(self, wanted: Int) -> int:
        """Return until when one of these values is known to have been in its queue; -1 if none is."""
        last_seen_by_queue = []
        for queue_values, sightings in self.sightings:
            is_wanted = np.isin(queue_values, wanted)
            last_seen_by_queue.append(sightings.known_present_until[is_wanted].max(initial=-1))
        return int(max(last_seen_by_queue, default=-1))

    def beyond_limits(self, values: Int) -> Mask:
        """Mark the values of which it is certain that no limit explains their absence from the final read."""
        result: Mask = ~(self.removed | self.doubtful)[values]
        return result

    def settings(self, history: History, values: Int) -> list[str]:
        """Return the settings that removed these values, or may have."""
        limits = history.meta.claims.limits
        return [limits[number].setting for number in np.unique(self.limit[values]).tolist() if number >= 0]


def judge_retention(history: History, windows: Sequence[Window], drain: Drain, logs: QueueLogs) -> Retention:
    """Return which missing messages were deleted by a retention limit or by an operator's command, and so are not
    lost."""
    result = _empty_retention(len(history.values))
    extents = extents_by_queue(history)
    faults = cluster_faults(history, windows)
    for queue in _queues_to_judge(history, windows, drain, logs):
        snapshots = extents.get(history.queues[queue.number], ())
        sightings = sightings_of(queue, snapshots, faults, queue.earliest_expiry())
        result.sightings.append((queue.values, sightings))
        if history.meta.claims.limits:
            queue.judge(result, sightings)
        if removing_commands(windows):
            _judge_commands(result, queue, sightings)
        _contest_expired(result, queue, sightings)
    np.minimum(result.due, result.by_commands.allowed_from, out=result.due)
    _record_hidden_losses(result)
    return result


def _record_hidden_losses(result: Retention) -> None:
    """Record for each fault or command the messages that it may have lost unnoticed, because an operator's command was
    allowed to delete them. `result.rivals` has all the messages that each may have lost."""
    is_explained_by_command = result.by_commands.command >= 0
    for step_id, possibly_lost in result.rivals.items():
        is_possibly_lost = mask_of(possibly_lost, len(is_explained_by_command))
        result.by_commands.hidden[step_id] = is_possibly_lost & is_explained_by_command


def _empty_retention(count: int) -> Retention:
    """Return the result for a run with `count` messages of which no limit and no command has deleted any."""
    return Retention(
        due=np.full(count, NEVER, dtype=np.int64),
        limit=np.full(count, -1, dtype=np.int64),
        perhaps_gone=np.full(count, NEVER, dtype=np.int64),
        removed=np.zeros(count, dtype=bool),
        doubtful=np.zeros(count, dtype=bool),
        too_late=np.zeros(count, dtype=bool),
        perhaps_too_late=np.zeros(count, dtype=bool),
        by_commands=Removals.none(count),
        contested=np.zeros(count, dtype=bool),
        rivals={},
        sightings=[],
    )


def _queues_to_judge(history: History, windows: Sequence[Window], drain: Drain, logs: QueueLogs) -> list[_Queue]:
    """Return the queues that stored messages, except retry queues and the like; none if nothing may delete any."""
    may_delete = history.meta.claims.limits or removing_commands(windows)
    if not may_delete or history.meta.traits.from_programs:  # a test's topic is read whole or not at all
        return []
    queues = [
        _Queue(history, windows, drain, logs, number)
        for number in np.flatnonzero(~logs.holds_duplicates_by_queue).tolist()
    ]
    return [queue for queue in queues if len(queue.values)]


def _contest_expired(result: Retention, queue: StoredMessages, sightings: Sightings) -> None:
    """Mark as undecided the consumed messages that seem to have expired, if a fault may have lost them earlier."""
    is_removed_by_limit = result.removed & ~result.by_commands.excused
    is_expired = is_removed_by_limit[queue.values]
    if is_expired.any():
        is_expired &= queue.consumed < NEVER  # a limit is no excuse for the others in any case
        expiry_times = result.due[queue.values]
        suspected_faults = rivals_of_limits(queue, sightings, expiry_times)
        _contest(result, queue, is_expired, suspected_faults)


def _judge_commands(result: Retention, queue: StoredMessages, sightings: Sightings) -> None:
    """Record in `result` which missing messages of a queue an operator's command has deleted. Those that something else
    may have lost become undecided."""
    removals = QueueRemovals(queue, sightings)
    is_deleted = removals.explained(expired=result.removed[queue.values])
    deleted = queue.values[is_deleted]
    result.perhaps_gone[deleted] = np.minimum(result.perhaps_gone[deleted], removals.allowed_from[is_deleted])
    result.removed[deleted] = True
    result.doubtful[deleted] = False

    suspected_faults = removals.rivals()
    _contest(result, queue, is_deleted, suspected_faults)
    may_be_lost_earlier = is_deleted & removals.uncounted_before()
    _mark_undecided(result, queue.values[may_be_lost_earlier])
    removals.fill(result.by_commands, is_deleted, result.contested[queue.values])


def _contest(result: Retention, queue: StoredMessages, covered: Mask, rivals: Iterable[tuple[Window, Mask]]) -> None:
    """Mark as undecided the messages that seem rightly deleted (`covered`), but that a fault or command may have lost.
    `rivals` has each such step with a mask of the messages that it may have lost."""
    for step, may_have_lost in rivals:
        values = queue.values[covered & may_have_lost]
        if len(values):
            result.rivals[step.id] = np.union1d(result.rivals.get(step.id, values), values)
            _mark_undecided(result, values)


def _mark_undecided(result: Retention, values: Int) -> None:
    """Change these messages from rightly deleted to undecided, since something else may have lost them."""
    result.contested[values] = True
    result.doubtful[values] = True
    result.removed[values] = False


def _times_at(times: Int, indices: Int) -> Int:
    """Return `times[indices]`, with NEVER for an index past the end."""
    selected: Int = np.append(times, NEVER)[np.minimum(indices, len(times))]
    return selected


@dataclass(frozen=True, slots=True, eq=False)
class _Expiry:
    """From when on some limit certainly allows the removal of each message of a queue, and from when on one may."""

    certainly_at: Int
    possibly_at: Int
    possible_by_limit: Int  # with a row for each limit


class _Queue(StoredMessages):
    """The messages of one queue, compared with the limits of its topic."""

    def judge(self, result: Retention, sightings: Sightings) -> None:
        """Record in `result` when retention limits may delete each message of this queue, and which ones they did."""
        expiry = self._record_expiry(result)
        run_end = self.history.events.time[-1]
        if expiry.possibly_at.min() > run_end:
            return
        final_reads = self._complete_final_reads()
        if len(final_reads):
            self._judge_missing(result, sightings, final_reads, expiry)
        else:  # the replicas may still show what is missing
            is_missing = ~self.logs.in_final_read_by_value[self.values]
            result.doubtful[self.values] = is_missing & (expiry.possibly_at <= run_end)

    def _record_expiry(self, result: Retention) -> _Expiry:
        """Return when each message certainly and possibly expires under the first retention limit that it reaches.
        Record these times and the number of that limit in `result`."""
        expiries = [self._expiry_under(limit) for limit in self.history.meta.claims.limits]
        certain_by_limit, possible_by_limit = np.array(expiries).swapaxes(0, 1)  # each indexed by [limit, message]
        certain = certain_by_limit.min(axis=0)
        possible = possible_by_limit.min(axis=0)
        first_limit = np.where(certain < NEVER, certain_by_limit.argmin(axis=0), possible_by_limit.argmin(axis=0))
        result.due[self.values] = certain
        result.perhaps_gone[self.values] = possible
        result.limit[self.values] = first_limit
        return _Expiry(certain, possible, possible_by_limit)

    def _complete_final_reads(self) -> Int:
        """Return the rows of the successful reads of this whole queue at the end of the run."""
        reads = self.history.reads
        is_complete = (reads.complete == 1) & (reads.type == OK)
        return np.flatnonzero(self.drain.is_final_by_read & (reads.queue == self.number) & is_complete)

    def _judge_missing(self, result: Retention, sightings: Sightings, final_reads: Int, expiry: _Expiry) -> None:
        """Record which messages that the last read lacks were deleted by a retention limit, and which may have been.

        A limit has deleted a message if no older one has stayed, and it had expired by the time it was gone.
        """
        has_stayed = self._is_in_last_read(final_reads)
        result.perhaps_gone[self.values[has_stayed]] = NEVER
        gone_ns = self._missed_by_final_reads(final_reads)
        overtaken_ns = self._earliest_among_newer(self.received)
        requeued = np.zeros(len(self.values), dtype=bool)
        missing = ~has_stayed
        if self.history.meta.claims.consuming_removes:
            # Only what waits counts towards a limit, and the group takes the oldest first.
            requeued = missing & self._may_drop_requeued(expiry.possible_by_limit <= gone_ns, self.received, has_stayed)
            missing &= self.received == NEVER
            gone_ns = np.minimum(gone_ns, overtaken_ns)

        has_expired, may_have_expired = self._expired_before_gone(sightings, expiry, gone_ns)
        precedes_survivors = self.place <= self.last_place[has_stayed].min(initial=NEVER)
        removed = missing & precedes_survivors & has_expired & ~self._may_be_overwritten()
        may_be_removed = (precedes_survivors & may_have_expired) | requeued
        result.removed[self.values] = removed
        result.doubtful[self.values] = missing & may_be_removed & ~removed
        self._judge_consumers(result, expiry, overtaken_ns, removed=removed, requeued=requeued)

    def _missed_by_final_reads(self, final_reads: Int) -> Int:
        """Return for each message by when it was gone, provided that the last of the final reads lacks it: the end of
        that read if an earlier one still found the message, and otherwise the end of the first."""
        read_ends = self.history.events.time[self.history.reads.returned[final_reads]]
        was_found = self.logs.in_final_read_by_value[self.values]
        gone_by: Int = np.where(was_found, read_ends.max(), read_ends.min())
        return gone_by

    def _expired_before_gone(self, sightings: Sightings, expiry: _Expiry, gone_ns: Int) -> tuple[Mask, Mask]:
        """Mark the messages that had certainly expired by the time they were gone, and those that possibly had.

        That time is `gone_ns`, unless a reader skipped the message earlier, or a snapshot of the queue (`sightings`)
        lacked it before it could expire. A message count that fell too early leaves only "possibly".
        """
        earliest_expiry = self.earliest_expiry()
        gone_ns = np.minimum(gone_ns, self.missed_by_readers())
        gone_ns = np.where(sightings.gone_by < earliest_expiry, sightings.gone_by, gone_ns)
        first_command = min((command.inject_begin for command in removing_commands(self.windows)), default=NEVER)
        count_fell_early = sightings.count_fell_at < np.minimum(earliest_expiry, first_command)
        return (expiry.certainly_at <= gone_ns) & ~count_fell_early, expiry.possibly_at <= gone_ns

    def _is_in_last_read(self, read_rows: Int) -> Mask:
        """Mark the messages that were returned by the one of these reads that ended last."""
        reads = self.history.reads
        last = read_rows[reads.returned[read_rows].argmax()]
        return np.isin(self.values, self.history.entries.value[reads.start[last] : reads.stop[last]])

    def _judge_consumers(
        self, result: Retention, expiry: _Expiry, overtaken_ns: Int, *, removed: Mask, requeued: Mask
    ) -> None:
        """Record which messages expired before the consumers came to them, as opposed to being skipped by them.

        `overtaken_ns` is when a consumer first got a newer message. `removed` marks what a limit has deleted, and
        `requeued` what it may have deleted after a fault had returned it to the queue.
        """
        is_received = self.received < NEVER
        is_removed_unread = removed & ~is_received
        too_late = is_removed_unread & (expiry.certainly_at <= overtaken_ns)
        is_unclear = is_removed_unread & ~too_late
        result.perhaps_too_late[self.values] = is_unclear & (expiry.possibly_at <= overtaken_ns)
        redelivers_after_faults = not self.history.meta.claims.to_acknowledge_late
        if redelivers_after_faults:
            expired_before_redelivery = expiry.possibly_at <= np.maximum(overtaken_ns, self._redelivered_by())
            too_late |= is_received & ((removed & expired_before_redelivery) | requeued)
            result.perhaps_too_late[self.values[is_unclear]] |= self._in_delivery_during_fault(self.rows[is_unclear])
        result.too_late[self.values] = too_late

    def earliest_expiry(self) -> Int:
        """Return from when on a limit may remove each message if no clock is wrong. A wrong clock may explain an
        earlier removal, but is no evidence for it."""
        earliest = np.full_like(self.sent, NEVER)
        for limit in self.history.meta.claims.limits:
            certain, possible = self._expiry_under(limit)
            is_age_limit = limit.messages is None  # only a wrong clock makes its two times differ
            earliest = np.minimum(earliest, certain if is_age_limit else possible)
        return earliest

    def _expiry_under(self, limit: Limit) -> tuple[Int, Int]:
        """Return from when on a limit certainly allows the removal of each message, and from when on it may."""
        if limit.messages is None:
            return self._expiry_by_age(limit.age_s)
        max_messages = min(limit.messages, LONGEST_NS)  # capped, so that sums do not overflow
        if self.has_positions:
            certain, possible = self._displaced_by_position(max_messages)
        else:
            certain, possible = self._displaced_by_time(max_messages)
        return np.maximum(certain, self.sent), np.maximum(possible, self.sent)

    def _expiry_by_age(self, age_s: float | None) -> tuple[Int, Int]:
        """Return when each message reaches an age, and the earliest time at which a shifted clock may say so."""
        max_age_ns = LONGEST_NS if age_s is None else int(min(LONGEST_NS, age_s * 1e9))
        expiry = self.sent + max_age_ns
        shifts = (fault.inject_begin for fault in self.windows if fault.has(Effect.SHIFTS_CLOCK))
        first_shift = min(shifts, default=NEVER)
        by_wrong_clock = np.maximum(expiry - largest_clock_error_ns(self.windows), np.maximum(self.sent, first_shift))
        return expiry, np.minimum(expiry, by_wrong_clock)

    def _displaced_by_time(self, max_messages: int) -> tuple[Int, Int]:
        """Return when each message had `max_messages` newer ones, going by the times of the sends: first counting only
        those known to be stored, and then also those with an unknown outcome."""
        send_times = np.sort(self.sent)
        older_count = np.searchsorted(np.sort(self.answered), self.sent)  # acknowledged before each was sent
        needed_beside_unknown = max(0, max_messages - self.unknown_sends)
        certain = _times_at(send_times, older_count + max_messages)
        possible = _times_at(send_times, older_count + needed_beside_unknown)
        return certain, possible

    def _displaced_by_position(self, max_messages: int) -> tuple[Int, Int]:
        """Return when each message had `max_messages` newer ones, going by their positions in the log: first counting
        only those known to be stored, and then also those with an unknown outcome."""
        positions, rank = np.unique(self.place, return_inverse=True)
        filled_at = self._fill_times(rank, len(positions))
        certain = _times_at(filled_at, rank + max_messages)
        rank_if_unknown_stored = rank + max(0, max_messages - self.unknown_sends)
        if self.logs.may_be_truncated_by_queue[self.number]:  # positions may be of two logs, so times count too
            _, possible_by_time = self._displaced_by_time(max_messages)
            return certain, np.minimum(_times_at(filled_at, rank_if_unknown_stored), possible_by_time)
        needed_position = self.place + max_messages  # each unknown message needs a free position
        needed_rank = np.searchsorted(positions, needed_position, side="right") - 1
        possible = _times_at(filled_at, np.maximum(rank_if_unknown_stored, needed_rank))
        return certain, np.where(needed_position > positions[-1], NEVER, possible)

    def _fill_times(self, position_by_message: Int, position_count: int) -> Int:
        """Return for each position of the log, numbered from 0 without gaps, the earliest time at which it can have
        been filled: when messages had been sent for it and for all positions before it."""
        first_sent = np.full(position_count, NEVER, dtype=np.int64)
        np.minimum.at(first_sent, position_by_message, self.sent)
        filled_at: Int = np.maximum.accumulate(first_sent)
        return filled_at

    def _may_be_overwritten(self) -> Mask:
        """Mark the messages that may have been overwritten: their offset was promised to another message, or it is
        shared with one and no read returned them there."""
        logs = self.logs
        rows = self.log_rows
        if not self.has_positions:
            return np.zeros(len(self.values), dtype=bool)
        _, offset_rank = np.unique(logs.offset[rows], return_inverse=True)
        is_promised = logs.is_acknowledged_by_row[rows]
        messages_at_offset = np.bincount(offset_rank)[offset_rank]
        other_promises_at_offset = np.bincount(offset_rank, weights=is_promised)[offset_rank] - is_promised
        is_shared_and_unread = (messages_at_offset > 1) & ~logs.observed[rows]
        is_contested = (other_promises_at_offset > 0) | is_shared_and_unread
        return np.isin(self.values, logs.value[rows[is_contested]])

    def _may_drop_requeued(self, is_due: Mask, received: Int, has_stayed: Mask) -> Mask:
        """Mark the messages that a fault may have returned from a consumer to a queue whose limit then dropped them.

        `is_due[limit, message]` says whether the message may have expired under that limit. A length limit also needs a
        backlog of that length at some later time.
        """
        longest_backlog = self._longest_later_backlog(received, has_stayed)
        max_lengths = np.array([min(limit.messages or 0, LONGEST_NS) for limit in self.history.meta.claims.limits])
        was_queue_full = longest_backlog >= max_lengths[:, np.newaxis]
        is_limit_reached = (is_due & was_queue_full).any(axis=0)
        last_healing = max((window.heal_end for window in self.windows), default=-1)
        may_be_dropped: Mask = is_limit_reached & (self.sent <= last_healing)
        return may_be_dropped

    def _longest_later_backlog(self, received: Int, has_stayed: Mask) -> Int:
        """Return for each message the greatest length that the queue had from its send on. Only those messages count
        that a consumer got (at the times `received`), or that stayed to the end."""
        is_counted = (received < NEVER) | has_stayed
        send_times = np.sort(self.sent[is_counted])
        taken_counts = np.searchsorted(np.sort(received[is_counted]), send_times)
        backlog_at_send = np.arange(1, len(send_times) + 1) - taken_counts
        suffix_maximum = np.append(np.maximum.accumulate(backlog_at_send[::-1])[::-1], 0)
        longest: Int = suffix_maximum[np.searchsorted(send_times, self.sent)]
        return longest

    def _in_delivery_during_fault(self, rows: Int) -> Mask:
        """Mark the sends whose messages a fault may have caught on their way to a consumer."""
        history = self.history
        caught = np.zeros(len(rows), dtype=bool)
        if not len(rows):
            return caught
        faults = [
            fault for fault in self.windows if hits_consumer(history, fault) or not hits_only_clients(history, fault)
        ]
        for caught_by_fault in under_way(history, faults, self.send_queue, rows):
            caught |= caught_by_fault
        return caught

    def _redelivered_by(self) -> Int:
        """Return by when each message would be redelivered if a fault hit the consumer that held it; 0 without one."""
        meta = self.history.meta
        deadlines = np.zeros(len(self.values), dtype=np.int64)
        for fault in self.windows:
            if fault.touches(meta.clients):
                redelivery = fault.heal_end + int((meta.claims.redelivery_s or 0) * 1e9)
                deadlines = np.where(self.sent <= fault.heal_end, np.maximum(deadlines, redelivery), deadlines)
        return deadlines
