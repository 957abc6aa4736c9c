"""Decides which missing messages are not lost, since a retention limit or a permitted operator's command deleted them.

With `max_msgs=100`, the final read of 400 messages may lack the first 300. If it lacks 350, then 50 are lost, and so is
one that it lacks between two others. A message counts as removed only if no older one has stayed, and if a limit was
reached for it before anything showed that it was gone.

A message is undecided if its removal depends on sends without an answer, or on a fault of a clock that made it look old
enough. So is one that RocketMQ's cleanup may have taken, since a disk had a fault or came within 5 points of
`diskSpaceCleanForciblyRatio`. Any other missing message is lost, including the beginning of a log which a replica
started empty and never copied.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property

import numpy as np

from checkers.facts.array_search import suffix_maxima
from checkers.facts.causes.expiry import MAX_LIMIT, Expiry, earliest_expiry, expiry_under
from checkers.facts.causes.extents import extents_by_queue
from checkers.facts.causes.removals import QueueRemovals, Removals, losses_hidden_by_limits
from checkers.facts.causes.sightings import Sightings, sightings_of
from checkers.facts.drain import Drain
from checkers.facts.faults.commands import removing_commands
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.queues.deliveries_under_way import hits_consumer, under_way
from checkers.facts.queues.queue_logs import QueueLogs
from checkers.facts.queues.stored_messages import StoredMessages
from checkers.facts.service.client_absences import hits_only_clients, without_client_faults
from checkers.history.columns import NEVER, OK, History, Int, Mask, mask_of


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
    `contested` messages are doubtful because something else may have lost them. `confounders` has their values by the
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
    confounders: dict[str, Int]
    sightings: list[tuple[Int, Sightings]]  # of each queue, with the values of their rows

    def events_showing(self, covered: Mask) -> list[int]:
        """Return the event indices of the queue snapshots which show when some messages left their queues. `covered`
        marks these messages among all of the run."""
        events = []
        for message_indices, queue_sightings in self.sightings:  # one pair for each queue
            is_wanted_in_queue = covered[message_indices]
            events += queue_sightings.events_showing(is_wanted_in_queue)
        return sorted(events)

    def last_sighting(self, wanted: Int) -> int:
        """Return the last time at which any of the `wanted` messages (value numbers) was seen in its queue, or -1."""
        last_seen_by_queue = []
        for queue_values, sightings in self.sightings:
            is_wanted = np.isin(queue_values, wanted)
            last_seen_by_queue.append(sightings.known_present_until[is_wanted].max(initial=-1))
        return int(max(last_seen_by_queue, default=-1))

    def beyond_limits(self, values: Int) -> Mask:
        """Mark the messages (`values`) that retention cannot have deleted. `removed` marks the certain deletions, and
        `doubtful` the possible ones."""
        result: Mask = ~(self.removed | self.doubtful)[values]
        return result

    def settings(self, history: History, values: Int) -> list[str]:
        """Return the names of the retention settings that deleted these messages (`values`), or may have."""
        limits = history.meta.claims.limits
        return [limits[number].setting for number in np.unique(self.limit[values]).tolist() if number >= 0]


def judge_retention(history: History, all_faults: Sequence[RecordedFault], drain: Drain, logs: QueueLogs) -> Retention:
    """Return which missing messages were deleted by a retention limit or an operator's command, and so are not lost.

    `all_faults` are the run's faults and commands, and `drain` is its final read.
    """
    result = _empty_retention(len(history.values))
    snapshots_by_queue = extents_by_queue(history)
    faults = without_client_faults(history, all_faults)
    for queue in _queues_to_judge(history, all_faults, drain, logs):
        snapshots = snapshots_by_queue.get(history.queues[queue.queue_number], ())
        # This marks the deleted messages in `result`. Sightings say when each message was last there and first gone.
        _record_deletions_in_queue(result, queue, sightings_of(queue, snapshots, faults, earliest_expiry(queue)))
    # A message is due for deletion as soon as either a limit or a command allows it.
    result.due[:] = np.minimum(result.due, result.by_commands.allowed_from)
    result.by_commands.hidden.update(_losses_hidden_by_commands(result))  # losses that a deletion may have covered up
    return result


def _record_deletions_in_queue(result: Retention, queue: _QueueWithLimits, sightings: Sightings) -> None:
    """Record in `result` what retention limits and operators' commands deleted from one queue. `sightings` says when
    each of its messages was there."""
    result.sightings.append((queue.values, sightings))  # kept to cite snapshots as evidence later
    if queue.history.meta.claims.limits:  # the topic has retention limits
        queue.judge_limits(result, sightings)
    if removing_commands(queue.faults):
        _record_deletions_by_commands(result, queue, sightings)
    _mark_expiries_that_may_hide_losses(result, queue, sightings)  # an expiry may hide an earlier loss by a fault


def _losses_hidden_by_commands(retention: Retention) -> dict[str, Mask]:
    """Return {id of a fault or command: mask of the messages that it may have lost unnoticed}.

    `retention.confounders` has each step's possible losses. A loss is hidden if an operator's command was allowed to
    delete the same message.
    """
    has_deleting_command = retention.by_commands.command >= 0  # -1 stands for none
    return {
        step_id: mask_of(possibly_lost, len(has_deleting_command)) & has_deleting_command
        for step_id, possibly_lost in retention.confounders.items()
    }


def _empty_retention(count: int) -> Retention:
    """Return the result for a run with `count` messages of which no limit and no command has deleted any. Arrays are by
    message."""
    return Retention(
        due=np.full(count, NEVER, dtype=np.int64),  # when its deletion is certainly allowed
        limit=np.full(count, -1, dtype=np.int64),  # the index of the limit that allows it
        perhaps_gone=np.full(count, NEVER, dtype=np.int64),  # when its deletion is possibly allowed
        removed=np.zeros(count, dtype=bool),
        doubtful=np.zeros(count, dtype=bool),  # either deleted or lost
        too_late=np.zeros(count, dtype=bool),  # deleted before consumers could get it
        perhaps_too_late=np.zeros(count, dtype=bool),
        by_commands=Removals.none(count),
        contested=np.zeros(count, dtype=bool),  # deleted, unless a fault or another command lost it first
        confounders={},  # the contested messages, by the id of that fault or command
        sightings=[],  # by queue: when each message was seen
    )


def _queues_to_judge(
    history: History, faults: Sequence[RecordedFault], drain: Drain, logs: QueueLogs
) -> Iterable[_QueueWithLimits]:
    """Return the non-empty queues to examine for deletions by retention limits or by commands (among `faults`).

    Queues in which the broker keeps copies, such as retry queues, are left out. Runs of a user's own program are not
    examined.
    """
    if history.meta.traits.from_programs:
        return []
    retention_limits = history.meta.claims.limits
    if not retention_limits and not removing_commands(faults):
        return []
    numbers = np.flatnonzero(~logs.holds_duplicates_by_queue).tolist()
    queues = (_QueueWithLimits(history, faults, drain, logs, number) for number in numbers)
    return (queue for queue in queues if len(queue.values))  # one at a time, since each caches large arrays


def _mark_expiries_that_may_hide_losses(result: Retention, queue: StoredMessages, sightings: Sightings) -> None:
    """Change expired messages in `result` to undecided if a fault may have lost them before they expired.

    That is possible if nobody looked at the queue after the fault. `result.due` has the time at which a retention limit
    may delete each message.
    """
    is_deleted_by_command = result.by_commands.excused[queue.values]
    is_expired = result.removed[queue.values] & ~is_deleted_by_command
    if not is_expired.any():
        return
    was_consumed = queue.consumed_at < NEVER  # expiry never excuses an unconsumed message anyway
    for fault, may_have_lost in losses_hidden_by_limits(queue, sightings, due=result.due[queue.values]):
        _record_possible_loss(result, fault, queue.values[is_expired & was_consumed & may_have_lost])


def _record_deletions_by_commands(result: Retention, queue: StoredMessages, sightings: Sightings) -> None:
    """Record in `result` which missing messages of a queue an operator's command has deleted."""
    removals = QueueRemovals(queue, sightings)
    is_deleted = removals.explained(expired=result.removed[queue.values])  # so far, `removed` means by retention
    _mark_deleted(result, queue.values[is_deleted], since=removals.allowed_from[is_deleted])
    # A deletion becomes undecided (`contested`) if a fault or another command may have lost the message instead,
    for step, may_have_lost in removals.possible_losses():
        _record_possible_loss(result, step, queue.values[is_deleted & may_have_lost])
    # or if the queue's message count was already too low before the first command.
    _mark_undecided(result, queue.values[is_deleted & removals.count_fell_before_commands()])
    removals.fill(result.by_commands, explained=is_deleted, contested=result.contested[queue.values])


def _mark_deleted(result: Retention, values: Int, since: Int) -> None:
    """Record that these messages (`values` has their indices) were legitimately deleted, not before the times
    `since`."""
    result.perhaps_gone[values] = np.minimum(result.perhaps_gone[values], since)  # the earliest time of deletion
    result.removed[values] = True
    result.doubtful[values] = False  # no longer undecided between deleted and lost


def _record_possible_loss(result: Retention, step: RecordedFault, values: Int) -> None:
    """Add these messages to those that a fault or command may have lost (`result.confounders`), and mark them
    undecided."""
    if len(values):
        recorded = result.confounders.get(step.id, np.zeros(0, dtype=np.int64))
        result.confounders[step.id] = np.union1d(recorded, values)
        _mark_undecided(result, values)


def _mark_undecided(result: Retention, values: Int) -> None:
    """Change these messages from rightly deleted to undecided, since something else may have lost them."""
    result.contested[values] = True
    result.doubtful[values] = True
    result.removed[values] = False


def _has_disputed_offset(logs: QueueLogs, rows: Int) -> Mask:
    """Mark the `rows` of one queue's log whose message may have been overwritten by another at the same offset.

    That is assumed if the other message was acknowledged, or if no read ever returned (`observed`) this row.
    """
    offsets = logs.offset[rows]
    shares_with_acknowledged = _shares_offset(offsets, with_rows=logs.is_acknowledged_by_row[rows])
    shares_with_any = _shares_offset(offsets, with_rows=np.ones(len(rows), dtype=bool))  # with any other row
    return shares_with_acknowledged | (shares_with_any & ~logs.observed[rows])


def _shares_offset(offsets: Int, with_rows: Mask) -> Mask:
    """Mark the rows that share their offset with another row that is marked in `with_rows`.

    The offsets [5, 5, 6] with [True, False, True] give [False, True, False].
    """
    _, offset_number = np.unique(offsets, return_inverse=True)
    marked_count_by_offset = np.bincount(offset_number, weights=with_rows)
    other_count = marked_count_by_offset[offset_number] - with_rows  # a row does not count itself
    is_shared: Mask = other_count > 0
    return is_shared


@dataclass(frozen=True, slots=True, eq=False)
class _ExpiryByLimit:
    """From when on a limit certainly allows a removal, and from when on it may. Indexed by [limit, message]."""

    certainly_at: Int
    possibly_at: Int

    def earliest(self) -> Expiry:
        """Return when each message expires under the first limit that it reaches."""
        return Expiry(self.certainly_at.min(axis=0), self.possibly_at.min(axis=0))

    def first_limit(self) -> Int:
        """Return for each message the number of the limit that it certainly, or else possibly, reaches first."""
        is_certain = self.certainly_at.min(axis=0) < NEVER
        limits: Int = np.where(is_certain, self.certainly_at.argmin(axis=0), self.possibly_at.argmin(axis=0))
        return limits


class _QueueWithLimits(StoredMessages):
    """The messages of one queue, compared with the limits of its topic."""

    def judge_limits(self, result: Retention, sightings: Sightings) -> None:
        """Record in `result` when retention limits may delete each message of this queue, and which ones they did.
        `sightings` says when each message was seen in the queue."""
        self._record_expiry(result)
        run_end = self.history.events.time[-1]
        may_have_expired = self._expiry.possibly_at <= run_end
        if not may_have_expired.any():
            return
        if len(self._complete_final_reads):
            self._record_deletions_by_limits(result, sightings)
        else:  # a partial read cannot show a deletion, so unread messages stay undecided (`doubtful`)
            result.doubtful[self.values] = may_have_expired & ~self.is_in_final_read

    @cached_property
    def _expiry_by_limit(self) -> _ExpiryByLimit:
        """When each message expires under each of the topic's retention limits."""
        expiries = [expiry_under(self, limit) for limit in self.history.meta.claims.limits]
        return _ExpiryByLimit(
            certainly_at=np.array([expiry.certainly_at for expiry in expiries]),
            possibly_at=np.array([expiry.possibly_at for expiry in expiries]),
        )

    @cached_property
    def _expiry(self) -> Expiry:
        """When each message expires under the first retention limit that it reaches."""
        return self._expiry_by_limit.earliest()

    @cached_property
    def _newer_delivered_at(self) -> Int:
        """For each message the time at which a consumer first got a newer one, or NEVER."""
        return self._earliest_among_newer(self.received_at)

    def _record_expiry(self, result: Retention) -> None:
        """Record in the run's `result` when each message of this queue expires, and under which retention limit.
        `self.values` has the messages' indices in the run's arrays."""
        result.due[self.values] = self._expiry.certainly_at  # the latest time of expiry
        result.perhaps_gone[self.values] = self._expiry.possibly_at  # the earliest time of expiry
        result.limit[self.values] = self._expiry_by_limit.first_limit()  # the index of the limit reached first

    @cached_property
    def _complete_final_reads(self) -> Int:
        """The rows of the successful reads of this whole queue at the end of the run."""
        reads = self.history.reads
        is_complete = (reads.complete == 1) & (reads.type == OK)
        return np.flatnonzero(self.drain.is_final_by_read & (reads.queue == self.queue_number) & is_complete)

    def _record_deletions_by_limits(self, result: Retention, sightings: Sightings) -> None:
        """Record in `result` which of the queue's missing messages a retention limit deleted, and whether it did so
        before consumers could get them (`too_late`). Each finding has a certain and an uncertain form."""
        is_deleted, may_be_deleted = self._deleted_by_limits(sightings)
        result.removed[self.values] = is_deleted
        result.doubtful[self.values] = may_be_deleted & ~is_deleted
        survivors = self.values[self._is_in_last_read]
        result.perhaps_gone[survivors] = NEVER  # resets the earliest time of deletion, since these are still there
        result.too_late[self.values] = self._expired_before_delivery(is_deleted)
        result.perhaps_too_late[self.values] = self._perhaps_expired_before_delivery(is_deleted)

    def _deleted_by_limits(self, sightings: Sightings) -> tuple[Mask, Mask]:
        """Return two masks of the missing messages: certainly deleted by a retention limit, and possibly deleted by
        one."""
        is_missing = self._is_missing()
        has_expired, may_have_expired = self._expired_before_vanishing(sightings)
        has_no_older_survivor = ~self.is_newer_than_any(self._is_in_last_read)  # a limit deletes the oldest first
        # If another message got the same offset, this one may have been overwritten instead.
        certainly = has_no_older_survivor & has_expired & ~self._may_be_overwritten()
        # A message that a consumer returned to a work queue may be dropped out of order.
        possibly = (has_no_older_survivor & may_have_expired) | self._may_be_dropped_after_requeue
        return is_missing & certainly, is_missing & possibly

    def _is_missing(self) -> Mask:
        """Mark the messages that the last read lacks, except those that a work queue has given to a consumer."""
        is_missing = ~self._is_in_last_read
        if self.history.meta.claims.consuming_removes:
            is_missing &= self.received_at == NEVER
        return is_missing

    def _found_missing_at(self) -> Int:
        """Return for each message when it was found missing, assuming that it is gone at the very end of the run.

        The queue may be read several times after the load. If any of these reads had the message (`is_in_final_read`),
        the time is the end of the last read; otherwise it is the end of the first.
        """
        completions = self.history.reads.returned[self._complete_final_reads]
        read_ends = self.history.events.time[completions]
        times: Int = np.where(self.is_in_final_read, read_ends.max(), read_ends.min())
        return times

    def _missed_by_clients_at(self) -> Int:
        """Return for each missing message when a client first found it absent: a final read lacked it, a sequential
        reader skipped it, or a work queue delivered a newer message (`_newer_delivered_at`)."""
        missed_at: Int = np.minimum(self._found_missing_at(), self.skipped_by_readers_at())
        if self.history.meta.claims.consuming_removes:  # a work queue, which delivers the oldest message first
            missed_at = np.minimum(missed_at, self._newer_delivered_at)
        return missed_at

    def _expired_before_vanishing(self, sightings: Sightings) -> tuple[Mask, Mask]:
        """Return two masks: the messages that had certainly expired by the time they were gone, and those that possibly
        had."""
        must_stay_until = earliest_expiry(self)  # before this time, no retention limit may delete the message
        # A snapshot that lacked the message (`gone_by`) before it could expire shows a loss, so that time is used.
        # Otherwise use the time at which clients found it missing.
        gone_at = np.where(sightings.gone_by < must_stay_until, sightings.gone_by, self._missed_by_clients_at())
        # A message count that fell too early hints at a loss, so expiry is then not certain.
        certainly = (self._expiry.certainly_at <= gone_at) & ~self._was_undercounted_early(sightings, must_stay_until)
        return certainly, self._expiry.possibly_at <= gone_at

    def _was_undercounted_early(self, sightings: Sightings, expires_at: Int) -> Mask:
        """Mark the messages that may have vanished before a retention limit or a command could delete them.

        `count_fell_at` has for each message when a snapshot that should have included it counted too few messages.
        """
        first_command_at = min((command.inject_begin for command in removing_commands(self.faults)), default=NEVER)
        fell_early: Mask = sightings.count_fell_at < np.minimum(expires_at, first_command_at)
        return fell_early

    @cached_property
    def _is_in_last_read(self) -> Mask:
        """Marks the messages in the very last complete read of the queue. The lab may read it several times after the
        load."""
        reads = self.history.reads
        read_rows = self._complete_final_reads
        last = read_rows[reads.returned[read_rows].argmax()]
        return np.isin(self.values, self.history.entries.value[reads.start[last] : reads.stop[last]])

    def _expired_before_delivery(self, is_deleted: Mask) -> Mask:
        """Mark the messages that a retention limit deleted before their delivery, or before their redelivery. Consumers
        are not to blame for missing these."""
        was_received = self.received_at < NEVER
        # A message that had expired before a newer one was delivered was not skipped.
        expired_undelivered = is_deleted & ~was_received & (self._expiry.certainly_at <= self._newer_delivered_at)
        if self.is_acknowledged_on_delivery:  # with auto-ack, nothing is redelivered
            return expired_undelivered
        return expired_undelivered | (was_received & self._expired_before_redelivery(is_deleted))

    def _expired_before_redelivery(self, is_deleted: Mask) -> Mask:
        """Mark the deleted messages that may have expired before the broker had to deliver them again. Also mark those
        that a consumer returned to a work queue that was at its limit."""
        # A redelivery is overdue only once a consumer has got a newer message and the redelivery timeout has passed.
        overdue_at: Int = np.maximum(self._newer_delivered_at, self._redelivery_deadline())
        return (is_deleted & (self._expiry.possibly_at <= overdue_at)) | self._may_be_dropped_after_requeue

    def _perhaps_expired_before_delivery(self, is_deleted: Mask) -> Mask:
        """Mark the deleted, undelivered messages that may have either expired in time or been skipped by consumers.

        A message expired between `possibly_at` and `certainly_at`. If a consumer first got a newer message
        (`_newer_delivered_at`) between these times, the order of the two events is unknown.
        """
        is_undelivered = is_deleted & (self.received_at == NEVER)
        seems_skipped = is_undelivered & (self._newer_delivered_at < self._expiry.certainly_at)
        is_undecided: Mask = seems_skipped & (self._expiry.possibly_at <= self._newer_delivered_at)
        # A fault may also have interrupted the delivery, and the message then expired while it awaited redelivery.
        if not self.is_acknowledged_on_delivery:  # with auto-ack, nothing is redelivered
            is_undecided[seems_skipped] |= self._in_delivery_during_fault(self.send_rows[seems_skipped])
        return is_undecided

    def _may_be_overwritten(self) -> Mask:
        """Mark the messages that another message at the same offset may have replaced."""
        if not self.has_positions:
            return np.zeros(len(self.values), dtype=bool)
        disputed_rows = self.log_rows[_has_disputed_offset(self.logs, self.log_rows)]
        return np.isin(self.values, self.logs.value[disputed_rows])

    @cached_property
    def _may_be_dropped_after_requeue(self) -> Mask:
        """Marks the missing messages that a work queue may have dropped when they were requeued: a fault took them back
        from a consumer, and the queue's age or length limit may have been reached."""
        if not self.history.meta.claims.consuming_removes:  # not a work queue
            return np.zeros(len(self.values), dtype=bool)
        last_healing = max((fault.heal_end for fault in self.faults), default=-1)
        may_be_requeued = self.sent_at <= last_healing
        return may_be_requeued & ~self._is_in_last_read & self._may_have_reached_limit()

    def _may_have_reached_limit(self) -> Mask:
        """Mark the messages of a work queue that may have hit a retention limit by the final read. A limit of N
        messages counts only if the queue's backlog reached N after the send."""
        gone_at_by_message = self._found_missing_at()
        backlog_by_message = self._longest_later_backlog()
        is_reached = np.zeros(len(self.values), dtype=bool)
        # `possibly_at` has one array for each retention limit, with each message's earliest expiry under it.
        for limit, expires_at in zip(self.history.meta.claims.limits, self._expiry_by_limit.possibly_at, strict=True):
            needed_backlog = min(limit.messages or 0, MAX_LIMIT)  # 0 for an age limit; the cap avoids overflow
            is_reached |= (expires_at <= gone_at_by_message) & (backlog_by_message >= needed_backlog)
        return is_reached

    def _longest_later_backlog(self) -> Int:
        """Return for each message the greatest length that the queue had from its send on."""
        send_times, backlogs = self._backlog_over_time()
        own_send = np.searchsorted(send_times, self.sent_at)
        return suffix_maxima(backlogs)[own_send]  # element i is the maximum of backlogs[i:]

    def _backlog_over_time(self) -> tuple[Int, Int]:
        """Return the sorted times of the sends, and the queue's length after each. Only those messages count that a
        consumer got, or that stayed to the end."""
        is_counted = (self.received_at < NEVER) | self._is_in_last_read
        send_times = np.sort(self.sent_at[is_counted])
        sent_so_far = np.arange(1, len(send_times) + 1)
        received_so_far = np.searchsorted(np.sort(self.received_at[is_counted]), send_times)
        return send_times, sent_so_far - received_so_far

    def _in_delivery_during_fault(self, rows: Int) -> Mask:
        """Mark the sends whose messages a fault may have caught on their way to a consumer. Faults of the cluster or of
        a consumer count, but not those that hit only other clients."""
        history = self.history
        caught = np.zeros(len(rows), dtype=bool)
        if not len(rows):
            return caught
        faults = [
            fault for fault in self.faults if hits_consumer(history, fault) or not hits_only_clients(history, fault)
        ]
        for caught_by_fault in under_way(history, faults, self.send_queue, rows):  # masks over `rows`
            caught |= caught_by_fault
        return caught

    def _redelivery_deadline(self) -> Int:
        """Return for each message the deadline for its redelivery after faults of clients: the last healing plus the
        system's redelivery timeout. It is 0 if no such fault ended after the send."""
        meta = self.history.meta
        deadlines = np.zeros(len(self.values), dtype=np.int64)
        for fault in self.faults:
            if fault.touches(meta.clients):
                redelivery = fault.heal_end + int((meta.claims.redelivery_s or 0) * 1e9)
                deadlines = np.where(self.sent_at <= fault.heal_end, np.maximum(deadlines, redelivery), deadlines)
        return deadlines
