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
        """Return the indices of the extents which show when the marked values left their queues."""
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
    """Compare what is missing from each queue with the limits that the system has declared."""
    count = len(history.values)
    never = np.full(count, NEVER, dtype=np.int64)
    nothing = np.zeros(count, dtype=bool)
    limits = history.meta.claims.limits
    has_commands = bool(removing_commands(windows))
    queues = []
    if (limits or has_commands) and not history.meta.traits.from_programs:  # a test's topic is read whole or not at all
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
        by_commands=Removals.none(count),
        contested=nothing.copy(),
        rivals={},
        sightings=[],
    )
    extents = extents_by_queue(history)
    faults = cluster_faults(history, windows)
    for queue in queues:
        sightings = sightings_of(queue, extents.get(history.queues[queue.number], ()), faults, queue.earliest_expiry())
        result.sightings.append((queue.values, sightings))
        if limits:
            queue.judge(result, sightings)
        if has_commands:
            _judge_commands(result, queue, sightings)
        is_expired = (result.removed & ~result.by_commands.excused)[queue.values]
        if is_expired.any():
            is_expired &= queue.consumed < NEVER  # a limit is no excuse for the others in any case
            _contest(result, queue, is_expired, rivals_of_limits(queue, sightings, result.due[queue.values]))
    np.minimum(result.due, result.by_commands.allowed_from, out=result.due)
    for step, at_stake in result.rivals.items():
        result.by_commands.hidden[step] = mask_of(at_stake, count) & (result.by_commands.command >= 0)
    return result


def _judge_commands(result: Retention, queue: StoredMessages, sightings: Sightings) -> None:
    """Let what commands have removed from a queue count like the removals of a limit."""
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
    """Make those messages of a queue doubtful that an excuse covers, and that one of its rivals may have lost."""
    for step, at_stake in rivals:
        values = queue.values[covered & at_stake]
        if len(values):
            result.rivals[step.id] = np.union1d(result.rivals.get(step.id, values), values)
            _withdraw_excuse(result, values)


def _withdraw_excuse(result: Retention, values: Int) -> None:
    result.contested[values] = True
    result.doubtful[values] = True
    result.removed[values] = False


class _Queue(StoredMessages):
    """The messages of one queue, compared with the limits of its topic."""

    def judge(self, result: Retention, sightings: Sightings) -> None:
        """Fill in what the limits say about this queue's messages."""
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

        received = self.received
        passed = self._first_of_newer(received)
        requeued = np.zeros(len(values), dtype=bool)
        missing = ~has_stayed
        if claims.consuming_removes:  # only what waits counts towards a limit, and the group takes the oldest first
            requeued = missing & self._may_drop_requeued(possible <= gone_ns, received, has_stayed)
            missing &= received == NEVER
            gone_ns = np.minimum(gone_ns, passed)
        gone_ns = np.minimum(gone_ns, self.missed_by_readers())
        expected = self.earliest_expiry()
        gone_ns = np.where(sightings.gone_by < expected, sightings.gone_by, gone_ns)
        first_command = min((command.inject_begin for command in removing_commands(self.windows)), default=NEVER)
        may_be_early = sightings.uncounted_by < np.minimum(expected, first_command)
        removed = missing & is_oldest & (due <= gone_ns) & ~self._shares_position() & ~may_be_early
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
            began = np.sort(self.sent)
            rank = np.searchsorted(np.sort(self.last_place), self.place)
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

    def _shares_position(self) -> Mask:
        """Mark the messages whose position another message may have taken from them."""
        logs = self.logs
        rows = self.log_rows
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
        sent = np.sort(self.sent[waited])
        taken = np.sort(received[waited])
        backlog = np.arange(1, len(sent) + 1) - np.searchsorted(taken, sent)
        longest = np.append(np.maximum.accumulate(backlog[::-1])[::-1], 0)[np.searchsorted(sent, self.sent)]
        lengths = np.array([min(limit.messages or 0, LONGEST_NS) for limit in self.history.meta.claims.limits])
        is_reached = (is_due & (longest >= lengths[:, np.newaxis])).any(axis=0)
        result: Mask = is_reached & (self.sent <= max((window.heal_end for window in self.windows), default=-1))
        return result

    def _may_have_been_caught(self, rows: Int) -> Mask:
        """Mark the sends whose messages a fault may have caught on their way to a consumer."""
        history = self.history
        caught = np.zeros(len(rows), dtype=bool)
        faults = [w for w in self.windows if hits_consumer(history, w) or not hits_only_clients(history, w)]
        for mask in under_way(history, faults, self.send_queue, rows) if len(rows) else ():
            caught |= mask
        return caught

    def _redelivered_by(self, passed: Int) -> Int:
        """Return until when the group may have waited for each message, because a member that a fault hit held it."""
        meta = self.history.meta
        until = np.zeros(len(passed), dtype=np.int64)
        for window in self.windows:
            if window.touches(meta.clients):
                again = window.heal_end + int((meta.claims.redelivery_s or 0) * 1e9)
                until = np.where(self.sent <= window.heal_end, np.maximum(until, again), until)
        return until
