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

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from checkers.claims import Limit
from checkers.facts.client_absences import hits_only_clients
from checkers.facts.clock_errors import largest_clock_error_ns
from checkers.facts.commands import Removals, judge_removals, removing_commands
from checkers.facts.deliveries_under_way import hits_consumer, under_way
from checkers.facts.drain import Drain
from checkers.facts.fault_effects import Effect
from checkers.facts.fault_windows import Window
from checkers.facts.queue_logs import QueueLogs
from checkers.history.columns import FAIL, HANDLE, NEVER, OK, POLL, History, Int, Mask
from checkers.history.meta import APPLICATION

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

    A command that may remove a message counts like a limit; `by_commands` has its part alone.
    """

    due: Int
    limit: Int
    perhaps_gone: Int
    removed: Mask
    doubtful: Mask
    too_late: Mask
    perhaps_too_late: Mask
    by_commands: Removals

    def beyond_limits(self, values: Int) -> Mask:
        """Mark the values of which it is certain that no limit explains their absence from the final read."""
        result: Mask = ~(self.removed | self.doubtful)[values]
        return result

    def settings(self, history: History, values: Int) -> list[str]:
        """Return the settings that removed these values, or may have."""
        limits = history.meta.claims.limits
        return [limits[number].setting for number in np.unique(self.limit[values]).tolist() if number >= 0]


def judge_retention(history: History, windows: Sequence[Window], drain: Drain, logs: QueueLogs) -> Retention:
    """Compare what is missing from each queue with the limits that the system has declared."""
    count = len(history.values)
    never, nothing = np.full(count, NEVER, dtype=np.int64), np.zeros(count, dtype=bool)
    limits, has_commands = history.meta.claims.limits, bool(removing_commands(windows))
    queues = []
    if (limits or has_commands) and history.meta.workload != APPLICATION:  # a test's topic is read whole or not at all
        queues = [_Queue(history, windows, drain, logs, number) for number in np.flatnonzero(~logs.alias).tolist()]
        queues = [queue for queue in queues if len(queue.values)]
    result = Retention(
        due=never,
        limit=np.full(count, -1, dtype=np.int64),
        perhaps_gone=never.copy(),
        removed=nothing,
        doubtful=nothing.copy(),
        too_late=nothing.copy(),
        perhaps_too_late=nothing.copy(),
        by_commands=_removals(history, windows, logs, queues) if has_commands else Removals.none(count),
    )
    for queue in queues if limits else ():
        queue.judge(result)
    _add_removals(result)
    return result


def _removals(history: History, windows: Sequence[Window], logs: QueueLogs, queues: Sequence[_Queue]) -> Removals:
    gone_by, passed = np.full((2, len(history.values)), NEVER, dtype=np.int64)
    for queue in queues:
        gone_by[queue.values], passed[queue.values] = queue.missed_by_readers(), queue.skipped_by_consumers()
    if history.meta.claims.consuming_removes:  # such a queue delivers the oldest message first
        gone_by = np.minimum(gone_by, passed)
    return judge_removals(history, windows, ~logs.drained, gone_by, passed)


def _add_removals(result: Retention) -> None:
    """Let the commands' removals count like those of a limit."""
    removals = result.by_commands
    excused = removals.excused
    np.minimum(result.due, removals.allowed_from, out=result.due)
    result.perhaps_gone[excused] = np.minimum(result.perhaps_gone, removals.allowed_from)[excused]
    result.removed[excused] = True
    result.doubtful[excused] = False


class _Queue:
    """The messages that one queue is known to have stored. All arrays have a row for each of them.

    Message B is certainly newer than message A if `place[B] > last_place[A]`. These are positions, or in a system
    without positions the times at which a send began and ended.
    """

    def __init__(self, history: History, windows: Sequence[Window], drain: Drain, logs: QueueLogs, number: int) -> None:
        self.history, self.windows, self.drain, self.logs, self.number = history, windows, drain, logs, number
        sends, time = history.sends, history.events.time
        self.has_positions = history.meta.abilities.has_positions
        self.log_rows = np.arange(*logs.span(number))
        self.log_rows = self.log_rows[logs.value[self.log_rows] >= 0]
        offset = np.full(len(history.values), -1, dtype=np.int64)
        np.maximum.at(offset, logs.value[self.log_rows], logs.offset[self.log_rows])
        self.send_queue = np.where(sends.queue >= 0, sends.queue, sends.requested_queue).astype(np.int64)
        mine = (self.send_queue == number) & (sends.type != FAIL)
        is_stored = offset[sends.value] >= 0 if self.has_positions else (sends.type == OK) | logs.seen[sends.value]
        self.rows = rows = np.flatnonzero(mine & is_stored)
        self.unknown_sends = int(np.count_nonzero(mine & ~is_stored)) + self._further_copies()
        # Aborted messages, and the markers that end transactions, may count towards a limit as well.
        self.unknown_sends += sum(len(event.value["values"]) + 1 for event in history.lab("transaction"))
        self.values = sends.value[rows].astype(np.int64)
        self.sent = time[sends.invoked[rows]]
        self.answered = np.where(sends.type[rows] == OK, time[sends.returned[rows]], NEVER)
        self.place: Int = offset[self.values] if self.has_positions else self.sent
        self.last_place: Int = self.place if self.has_positions else self.answered

    def _further_copies(self) -> int:
        """Count the second and later copies of messages that the queue is known to have stored. A limit counts them."""
        reads, entries = self.history.reads, self.history.entries
        if self.has_positions:
            stored = [self.logs.value[self.log_rows]]
        else:
            final = np.flatnonzero(self.drain.final & (reads.queue == self.number)).tolist()
            stored = [entries.value[reads.start[read] : reads.stop[read]] for read in final]
        return max((len(values) - len(np.unique(values)) for values in stored), default=0)

    def judge(self, result: Retention) -> None:
        """Fill in the rows of this queue's messages."""
        history, values, claims = self.history, self.values, self.history.meta.claims
        certain, possible = np.array([self._due(limit) for limit in claims.limits]).swapaxes(0, 1)
        due, earliest = certain.min(axis=0), possible.min(axis=0)
        result.due[values], result.perhaps_gone[values] = due, earliest
        result.limit[values] = np.where(due < NEVER, certain.argmin(axis=0), possible.argmin(axis=0))
        reads = history.reads
        final = np.flatnonzero(self.drain.final & (reads.queue == self.number) & (reads.complete == 1))
        final = final[reads.type[final] == OK]
        if earliest.min() > history.events.time[-1]:
            return
        if not len(final):  # the replicas may still show what is missing
            result.doubtful[values] = (earliest <= history.events.time[-1]) & ~self.logs.drained[values]
            return
        last = final[reads.returned[final].argmax()]
        has_stayed = np.isin(values, history.entries.value[reads.start[last] : reads.stop[last]])
        result.perhaps_gone[values[has_stayed]] = NEVER
        is_oldest = self.place <= self.last_place[has_stayed].min(initial=NEVER)
        read_ns = history.events.time[reads.returned[final]]
        gone_ns = np.where(self.logs.drained[values], read_ns.max(), read_ns.min())

        received = self._first_reads((reads.group >= 0) & ((reads.kind == POLL) | (reads.kind == HANDLE)))
        passed = self._first_of_newer(received)
        requeued = np.zeros(len(values), dtype=bool)
        missing = ~has_stayed
        if claims.consuming_removes:  # only what waits counts towards a limit, and the group takes the oldest first
            requeued = missing & self._may_drop_requeued(possible <= gone_ns, received, has_stayed)
            missing &= received == NEVER
            gone_ns = np.minimum(gone_ns, passed)
        gone_ns = np.minimum(gone_ns, self.missed_by_readers())
        removed = missing & is_oldest & (due <= gone_ns) & ~self._shares_position()
        result.removed[values] = removed
        result.doubtful[values] = missing & ~removed & (is_oldest & (earliest <= gone_ns) | requeued)
        is_received = received < NEVER
        too_late = removed & ~is_received & (due <= passed)
        is_open = removed & ~is_received & ~too_late
        result.perhaps_too_late[values] = is_open & (earliest <= passed)
        if not claims.to_acknowledge_late:  # what a fault takes from a member comes again, unless it expires before
            is_overdue = earliest <= np.maximum(passed, self._redelivered_by(passed))
            too_late |= is_received & (removed & is_overdue | requeued)
            result.perhaps_too_late[values[is_open]] |= self._may_have_been_caught(self.rows[is_open])
        result.too_late[values] = too_late

    def _due(self, limit: Limit) -> tuple[Int, Int]:
        """Return from when on a limit certainly allows the removal of each message, and from when on it may."""
        if limit.messages is None:
            due = self.sent + int(min(LONGEST_NS, LONGEST_NS if limit.age_s is None else limit.age_s * 1e9))
            shifted = min((w.inject_begin for w in self.windows if w.has(Effect.SHIFTS_CLOCK)), default=NEVER)
            by_wrong_clock = np.maximum(due - largest_clock_error_ns(self.windows), np.maximum(self.sent, shifted))
            return due, np.minimum(due, by_wrong_clock)
        newer = min(limit.messages, LONGEST_NS)
        if self.has_positions:
            places, rank = np.unique(self.place, return_inverse=True)
            began = np.full(len(places), NEVER, dtype=np.int64)
            np.minimum.at(began, rank, self.sent)
            began = np.maximum.accumulate(began)  # a position is filled after all earlier ones
        else:
            began, rank = np.sort(self.sent), np.searchsorted(np.sort(self.last_place), self.place)
        least = rank + max(0, newer - self.unknown_sends)
        if self.has_positions and not self.logs.rewound[self.number]:  # each unknown message needs a free position
            by_position = np.searchsorted(places, self.place + newer, side="right") - 1
            least = np.where(self.place + newer > places[-1], len(began), np.maximum(least, by_position))
        began = np.append(began, NEVER)
        certain, possible = (began[np.minimum(ranks, len(began) - 1)] for ranks in (rank + newer, least))
        if self.has_positions and self.logs.rewound[self.number]:  # positions may be of two logs, so times count too
            older = np.searchsorted(np.sort(self.answered), self.sent)
            ranks = np.minimum(older + max(0, newer - self.unknown_sends), len(self.sent))
            possible = np.minimum(possible, np.append(np.sort(self.sent), NEVER)[ranks])
        return np.maximum(certain, self.sent), np.maximum(possible, self.sent)

    def _first_reads(self, reads: Mask) -> Int:
        """Return when one of these rows of `Reads` first returned each message; NEVER if none did. A delivery to a
        consumer need not name its queue."""
        history, entries = self.history, self.history.entries
        is_mine = (history.reads.queue == self.number) | (history.reads.group >= 0)
        rows = np.flatnonzero((reads & is_mine)[entries.read] & (entries.value >= 0))
        first = np.full(len(history.values), NEVER, dtype=np.int64)
        np.minimum.at(first, entries.value[rows], history.events.time[history.reads.returned[entries.read[rows]]])
        return first[self.values]

    def _first_of_newer(self, times: Int) -> Int:
        """Return for each message the earliest of these times among the messages that are certainly newer."""
        order = np.argsort(self.place, kind="stable")
        earliest = np.append(np.minimum.accumulate(times[order][::-1])[::-1], NEVER)
        return earliest[np.searchsorted(self.place[order], self.last_place, side="right")]

    def skipped_by_consumers(self) -> Int:
        """Return for each message that no consumer received when one got a newer message; NEVER for all others."""
        reads = self.history.reads
        received = self._first_reads((reads.group >= 0) & ((reads.kind == POLL) | (reads.kind == HANDLE)))
        return np.where(received == NEVER, self._first_of_newer(received), NEVER)

    def missed_by_readers(self) -> Int:
        """Return for each message that nobody ever read when the lab's own readers, which read in order and had begun
        before it, got a newer one. It is NEVER for all other messages."""
        reads = self.history.reads
        read = self._first_reads((reads.group < 0) & (reads.kind == POLL) & (reads.gaps_allowed == 0))
        is_missed = ~self.logs.seen[self.values] & (self.place > self.last_place[read < NEVER].min(initial=NEVER))
        passed = self._first_of_newer(read)  # it may precede the send, if a deposed leader had been further ahead
        return np.where(is_missed & (passed > self.sent), passed, NEVER)

    def _shares_position(self) -> Mask:
        """Mark the messages whose position another message may have taken from them."""
        logs, rows = self.logs, self.log_rows
        if not self.has_positions:
            return np.zeros(len(self.values), dtype=bool)
        slot = np.unique(logs.offset[rows], return_inverse=True)[1]
        promises = logs.holds_promise[rows]
        has_promised_rival = np.bincount(slot, weights=promises)[slot] > promises
        is_contested = has_promised_rival | (np.bincount(slot)[slot] > 1) & ~logs.observed[rows]
        return np.isin(self.values, logs.value[rows[is_contested]])

    def _may_drop_requeued(self, is_due: Mask, received: Int, has_stayed: Mask) -> Mask:
        """Mark the messages that a fault may have returned from a consumer to a queue whose limit then dropped them.

        `is_due` has a row for each limit. A limit of the length needs a backlog of that length at some later time.
        """
        waited = (received < NEVER) | has_stayed
        sent, taken = np.sort(self.sent[waited]), np.sort(received[waited])
        backlog = np.arange(1, len(sent) + 1) - np.searchsorted(taken, sent)
        longest = np.append(np.maximum.accumulate(backlog[::-1])[::-1], 0)[np.searchsorted(sent, self.sent)]
        lengths = np.array([min(limit.messages or 0, LONGEST_NS) for limit in self.history.meta.claims.limits])
        is_reached = (is_due & (longest >= lengths[:, np.newaxis])).any(axis=0)
        result: Mask = is_reached & (self.sent <= max((window.heal_end for window in self.windows), default=-1))
        return result

    def _may_have_been_caught(self, rows: Int) -> Mask:
        """Mark the sends whose messages a fault may have caught on their way to a consumer."""
        history, caught = self.history, np.zeros(len(rows), dtype=bool)
        faults = [w for w in self.windows if hits_consumer(history, w) or not hits_only_clients(history, w)]
        for mask in under_way(history, faults, self.send_queue, rows) if len(rows) else ():
            caught |= mask
        return caught

    def _redelivered_by(self, passed: Int) -> Int:
        """Return until when the group may have waited for each message, because a member that a fault hit held it."""
        meta, until = self.history.meta, np.zeros(len(passed), dtype=np.int64)
        for window in self.windows:
            if window.touches(meta.clients):
                again = window.heal_end + int((meta.claims.redelivery_s or 0) * 1e9)
                until = np.where(self.sent <= window.heal_end, np.maximum(until, again), until)
        return until
