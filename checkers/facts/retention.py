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
        times = [seen.intact_until[np.isin(values, wanted)].max(initial=-1) for values, seen in self.sightings]
        return int(max(times, default=-1))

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
    count = len(history.values)
    result = _empty_retention(count)
    extents = extents_by_queue(history)
    faults = cluster_faults(history, windows)
    for queue in _queues_to_judge(history, windows, drain, logs):
        sightings = sightings_of(queue, extents.get(history.queues[queue.number], ()), faults, queue.earliest_expiry())
        result.sightings.append((queue.values, sightings))
        if history.meta.claims.limits:
            queue.judge(result, sightings)
        if removing_commands(windows):
            _judge_commands(result, queue, sightings)
        _contest_expired(result, queue, sightings)
    np.minimum(result.due, result.by_commands.allowed_from, out=result.due)
    for step, at_stake in result.rivals.items():
        result.by_commands.hidden[step] = mask_of(at_stake, count) & (result.by_commands.command >= 0)
    return result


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
    queues = [_Queue(history, windows, drain, logs, number) for number in np.flatnonzero(~logs.alias).tolist()]
    return [queue for queue in queues if len(queue.values)]


def _contest_expired(result: Retention, queue: StoredMessages, sightings: Sightings) -> None:
    """Mark as undecided the consumed messages that seem to have expired, if a fault may have lost them earlier."""
    is_expired = (result.removed & ~result.by_commands.excused)[queue.values]
    if is_expired.any():
        is_expired &= queue.consumed < NEVER  # a limit is no excuse for the others in any case
        _contest(result, queue, is_expired, rivals_of_limits(queue, sightings, result.due[queue.values]))


def _judge_commands(result: Retention, queue: StoredMessages, sightings: Sightings) -> None:
    """Record in `result` which missing messages of a queue an operator's command has deleted. Those that something else
    may have lost become undecided."""
    removals = QueueRemovals(queue, sightings)
    is_explained = removals.explained(expired=result.removed[queue.values])
    values = queue.values[is_explained]
    result.perhaps_gone[values] = np.minimum(result.perhaps_gone[values], removals.allowed_from[is_explained])
    result.removed[values] = True
    result.doubtful[values] = False
    _contest(result, queue, is_explained, removals.rivals())
    _withdraw_excuse(result, queue.values[is_explained & removals.uncounted_before()])
    removals.fill(result.by_commands, is_explained, result.contested[queue.values])


def _contest(result: Retention, queue: StoredMessages, covered: Mask, rivals: Iterable[tuple[Window, Mask]]) -> None:
    """Mark as undecided the messages that seem rightly deleted (`covered`), but that a fault or command may have lost.
    `rivals` has each such step with a mask of the messages that it may have lost."""
    for step, at_stake in rivals:
        values = queue.values[covered & at_stake]
        if len(values):
            result.rivals[step.id] = np.union1d(result.rivals.get(step.id, values), values)
            _withdraw_excuse(result, values)


def _withdraw_excuse(result: Retention, values: Int) -> None:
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

    certain: Int
    possible: Int
    possible_by_limit: Int  # with a row for each limit


class _Queue(StoredMessages):
    """The messages of one queue, compared with the limits of its topic."""

    def judge(self, result: Retention, sightings: Sightings) -> None:
        """Record in `result` when retention limits may delete each message of this queue, and which ones they did."""
        history = self.history
        values = self.values
        claims = self.history.meta.claims
        certain, possible = np.array([self._due(limit) for limit in claims.limits]).swapaxes(0, 1)
        due = certain.min(axis=0)
        earliest = possible.min(axis=0)
        result.due[values] = due
        result.perhaps_gone[values] = earliest
        result.limit[values] = np.where(due < NEVER, certain.argmin(axis=0), possible.argmin(axis=0))
        reads = history.reads
        final_reads = np.flatnonzero(self.drain.final & (reads.queue == self.number) & (reads.complete == 1))
        final_reads = final_reads[reads.type[final_reads] == OK]
        if earliest.min() > history.events.time[-1]:
            return
        if not len(final_reads):  # the replicas may still show what is missing
            result.doubtful[values] = (earliest <= history.events.time[-1]) & ~self.logs.drained[values]
            return
        self._judge_missing(result, sightings, final_reads, _Expiry(due, earliest, possible))

    def _judge_missing(self, result: Retention, sightings: Sightings, final_reads: Int, expiry: _Expiry) -> None:
        """Record which messages that the last read lacks were deleted by a retention limit, and which may have been.

        A limit has deleted a message if no older one has stayed, and it had expired by the time it was gone.
        """
        values = self.values
        has_stayed = self._is_in_last_read(final_reads)
        result.perhaps_gone[values[has_stayed]] = NEVER
        is_oldest = self.place <= self.last_place[has_stayed].min(initial=NEVER)
        read_ns = self.history.events.time[self.history.reads.returned[final_reads]]
        gone_ns = np.where(self.logs.drained[values], read_ns.max(), read_ns.min())
        overtaken_ns = self._first_of_newer(self.received)
        requeued = np.zeros(len(values), dtype=bool)
        missing = ~has_stayed
        if self.history.meta.claims.consuming_removes:
            # Only what waits counts towards a limit, and the group takes the oldest first.
            requeued = missing & self._may_drop_requeued(expiry.possible_by_limit <= gone_ns, self.received, has_stayed)
            missing &= self.received == NEVER
            gone_ns = np.minimum(gone_ns, overtaken_ns)
        gone_ns = np.minimum(gone_ns, self.missed_by_readers())
        expected_ns = self.earliest_expiry()
        gone_ns = np.where(sightings.gone_by < expected_ns, sightings.gone_by, gone_ns)
        first_command = min((command.inject_begin for command in removing_commands(self.windows)), default=NEVER)
        may_be_early = sightings.uncounted_by < np.minimum(expected_ns, first_command)
        removed = missing & is_oldest & (expiry.certain <= gone_ns) & ~self._shares_position() & ~may_be_early
        result.removed[values] = removed
        result.doubtful[values] = missing & ~removed & (is_oldest & (expiry.possible <= gone_ns) | requeued)
        self._judge_consumers(result, expiry, overtaken_ns, removed=removed, requeued=requeued)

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
        too_late = removed & ~is_received & (expiry.certain <= overtaken_ns)
        is_unclear = removed & ~is_received & ~too_late
        result.perhaps_too_late[self.values] = is_unclear & (expiry.possible <= overtaken_ns)
        if not self.history.meta.claims.to_acknowledge_late:
            # What a fault takes from a consumer comes again, unless it expires before.
            is_overdue = expiry.possible <= np.maximum(overtaken_ns, self._redelivered_by())
            too_late |= is_received & (removed & is_overdue | requeued)
            result.perhaps_too_late[self.values[is_unclear]] |= self._may_have_been_caught(self.rows[is_unclear])
        result.too_late[self.values] = too_late

    def earliest_expiry(self) -> Int:
        """Return from when on a limit may remove each message if no clock is wrong. A wrong clock may explain an
        earlier removal, but is no evidence for it."""
        earliest = np.full_like(self.sent, NEVER)
        for limit in self.history.meta.claims.limits:
            certain, possible = self._due(limit)
            earliest = np.minimum(earliest, certain if limit.messages is None else possible)
        return earliest

    def _due(self, limit: Limit) -> tuple[Int, Int]:
        """Return from when on a limit certainly allows the removal of each message, and from when on it may."""
        if limit.messages is None:
            return self._due_by_age(limit.age_s)
        max_messages = min(limit.messages, LONGEST_NS)  # capped, so that sums do not overflow
        if self.has_positions:
            certain, possible = self._displaced_by_position(max_messages)
        else:
            certain, possible = self._displaced_by_time(max_messages)
        return np.maximum(certain, self.sent), np.maximum(possible, self.sent)

    def _due_by_age(self, age_s: float | None) -> tuple[Int, Int]:
        """Return when each message reaches an age, and the earliest time at which a shifted clock may say so."""
        due = self.sent + int(min(LONGEST_NS, LONGEST_NS if age_s is None else age_s * 1e9))
        shifts = (window.inject_begin for window in self.windows if window.has(Effect.SHIFTS_CLOCK))
        first_shift = min(shifts, default=NEVER)
        by_wrong_clock = np.maximum(due - largest_clock_error_ns(self.windows), np.maximum(self.sent, first_shift))
        return due, np.minimum(due, by_wrong_clock)

    def _displaced_by_time(self, max_messages: int) -> tuple[Int, Int]:
        """Return when each message had `max_messages` newer ones, going by the times of the sends: first counting only
        those known to be stored, and then also those with an unknown outcome."""
        send_times = np.sort(self.sent)
        older_count = np.searchsorted(np.sort(self.answered), self.sent)
        fewest_known = max(0, max_messages - self.unknown_sends)
        return _times_at(send_times, older_count + max_messages), _times_at(send_times, older_count + fewest_known)

    def _displaced_by_position(self, max_messages: int) -> tuple[Int, Int]:
        """Return when each message had `max_messages` newer ones, going by their positions in the log: first counting
        only those known to be stored, and then also those with an unknown outcome."""
        positions, rank = np.unique(self.place, return_inverse=True)
        filled_at = np.full(len(positions), NEVER, dtype=np.int64)
        np.minimum.at(filled_at, rank, self.sent)
        filled_at = np.maximum.accumulate(filled_at)  # a position is filled after all earlier ones
        certain = _times_at(filled_at, rank + max_messages)
        lowest_rank = rank + max(0, max_messages - self.unknown_sends)
        if self.logs.rewound[self.number]:  # positions may be of two logs, so times count too
            _, possible_by_time = self._displaced_by_time(max_messages)
            return certain, np.minimum(_times_at(filled_at, lowest_rank), possible_by_time)
        needed_position = self.place + max_messages  # each unknown message needs a free position
        needed_rank = np.searchsorted(positions, needed_position, side="right") - 1
        possible = _times_at(filled_at, np.maximum(lowest_rank, needed_rank))
        return certain, np.where(needed_position > positions[-1], NEVER, possible)

    def _shares_position(self) -> Mask:
        """Mark the messages that may have been overwritten: their offset was promised to another message, or it is
        shared with one and no read returned them there."""
        logs = self.logs
        rows = self.log_rows
        if not self.has_positions:
            return np.zeros(len(self.values), dtype=bool)
        _, offset_rank = np.unique(logs.offset[rows], return_inverse=True)
        is_promised = logs.holds_promise[rows]
        messages_at_offset = np.bincount(offset_rank)[offset_rank]
        other_promises_at_offset = np.bincount(offset_rank, weights=is_promised)[offset_rank] - is_promised
        is_contested = (other_promises_at_offset > 0) | ((messages_at_offset > 1) & ~logs.observed[rows])
        return np.isin(self.values, logs.value[rows[is_contested]])

    def _may_drop_requeued(self, is_due: Mask, received: Int, has_stayed: Mask) -> Mask:
        """Mark the messages that a fault may have returned from a consumer to a queue whose limit then dropped them.

        `is_due` has a row for each limit. A limit of the length needs a backlog of that length at some later time.
        """
        longest_backlog = self._longest_later_backlog(received, has_stayed)
        max_lengths = np.array([min(limit.messages or 0, LONGEST_NS) for limit in self.history.meta.claims.limits])
        is_limit_reached = (is_due & (longest_backlog >= max_lengths[:, np.newaxis])).any(axis=0)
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

    def _may_have_been_caught(self, rows: Int) -> Mask:
        """Mark the sends whose messages a fault may have caught on their way to a consumer."""
        history = self.history
        caught = np.zeros(len(rows), dtype=bool)
        faults = [w for w in self.windows if hits_consumer(history, w) or not hits_only_clients(history, w)]
        for mask in under_way(history, faults, self.send_queue, rows) if len(rows) else ():
            caught |= mask
        return caught

    def _redelivered_by(self) -> Int:
        """Return by when each message would be redelivered if a fault hit the consumer that held it; 0 without one."""
        meta = self.history.meta
        until = np.zeros(len(self.values), dtype=np.int64)
        for window in self.windows:
            if window.touches(meta.clients):
                again = window.heal_end + int((meta.claims.redelivery_s or 0) * 1e9)
                until = np.where(self.sent <= window.heal_end, np.maximum(until, again), until)
        return until
