"""The messages that one queue has stored, with the times at which clients sent, read and consumed them."""

from __future__ import annotations

import heapq
from collections import deque
from collections.abc import Sequence
from functools import cached_property

import numpy as np

from checkers.facts.commands import ONSET_NS
from checkers.facts.drain import Drain, split_queue
from checkers.facts.fault_groups import groups_hit
from checkers.facts.fault_windows import Window
from checkers.facts.queue_logs import QueueLogs
from checkers.facts.rivals import end_of
from checkers.facts.subscriptions import unsubscribed_values
from checkers.history.columns import FAIL, HANDLE, NEVER, OK, POLL, History, Int, Mask


class StoredMessages:
    """The messages that one queue is known to have stored. All arrays have a row for each of them.

    Message B is certainly newer than message A if `place[B] > last_place[A]`. These are positions, or in a system
    without positions the times at which a send began and ended.
    """

    def __init__(self, history: History, windows: Sequence[Window], drain: Drain, logs: QueueLogs, number: int) -> None:
        """Select the sends that the queue `number` is known to have stored, with their times and positions. Count in
        `unknown_sends` how many further records it may hold."""
        self.history = history
        self.windows = windows
        self.drain = drain
        self.logs = logs
        self.number = number
        sends = history.sends
        time = history.events.time
        self.has_positions = history.meta.abilities.has_positions
        self.log_rows = np.arange(*logs.span(number))
        self.log_rows = self.log_rows[logs.value[self.log_rows] >= 0]
        offset = np.full(len(history.values), -1, dtype=np.int64)
        np.maximum.at(offset, logs.value[self.log_rows], logs.offset[self.log_rows])
        self.send_queue = np.where(sends.queue >= 0, sends.queue, sends.requested_queue).astype(np.int64)
        may_be_stored = (self.send_queue == number) & (sends.type != FAIL)
        is_stored = offset[sends.value] >= 0 if self.has_positions else (sends.type == OK) | logs.seen[sends.value]
        self.rows = rows = np.flatnonzero(may_be_stored & is_stored)
        self.unknown_sends = int(np.count_nonzero(may_be_stored & ~is_stored)) + self._further_copies()
        # Aborted messages, and the markers that end transactions, may count towards a limit as well.
        self.unknown_sends += sum(len(event.value["values"]) + 1 for event in history.lab("transaction"))
        self.values = sends.value[rows].astype(np.int64)
        self.sent = time[sends.invoked[rows]]
        self.answered = np.where(sends.type[rows] == OK, time[sends.returned[rows]], NEVER)
        self.place: Int = offset[self.values] if self.has_positions else self.sent
        self.last_place: Int = self.place if self.has_positions else self.answered

    def _further_copies(self) -> int:
        """Count the second and later copies of messages that the queue is known to have stored. A limit counts them."""
        reads = self.history.reads
        entries = self.history.entries
        if self.has_positions:
            stored = [self.logs.value[self.log_rows]]
        else:
            final = np.flatnonzero(self.drain.final & (reads.queue == self.number)).tolist()
            stored = [entries.value[reads.start[read] : reads.stop[read]] for read in final]
        return max((len(values) - len(np.unique(values)) for values in stored), default=0)

    def _first_reads(self, reads: Mask) -> Int:
        """Return when one of these rows of `Reads` first returned each message; NEVER if none did. A delivery to a
        consumer need not name its queue."""
        history = self.history
        entries = self.history.entries
        is_mine = (history.reads.queue == self.number) | (history.reads.group >= 0)
        rows = np.flatnonzero((reads & is_mine)[entries.read] & (entries.value >= 0))
        first = np.full(len(history.values), NEVER, dtype=np.int64)
        np.minimum.at(first, entries.value[rows], history.events.time[history.reads.returned[entries.read[rows]]])
        return first[self.values]

    def _first_of_newer(self, times: Int) -> Int:
        """Given a time for each message, such as that of its delivery, return for each the earliest time among the
        messages that are certainly newer; NEVER if there is none."""
        order = np.argsort(self.place, kind="stable")
        suffix_minimum = np.append(np.minimum.accumulate(times[order][::-1])[::-1], NEVER)
        return suffix_minimum[np.searchsorted(self.place[order], self.last_place, side="right")]

    def skipped_by_consumers(self) -> Int:
        """Return for each message that no consumer received when one got a newer message; NEVER for all others."""
        reads = self.history.reads
        is_receipt = (reads.kind == POLL) | (reads.kind == HANDLE)
        passed = np.full_like(self.sent, NEVER)
        for number, group in enumerate(self.history.groups):
            got_newer = self._first_of_newer(self._first_reads(is_receipt & (reads.group == number)))
            np.minimum(passed, got_newer, out=passed, where=~unsubscribed_values(self.history, group)[self.values])
        return np.where(self.received == NEVER, passed, NEVER)

    def missed_by_readers(self) -> Int:
        """Return when the lab's sequential readers skipped each message; NEVER if they did not.

        They skipped it if they got an older and a newer message, and nobody ever read the message itself.
        """
        reads = self.history.reads
        is_sequential_read = (reads.group < 0) & (reads.kind == POLL) & (reads.gaps_allowed == 0)
        read_at = self._first_reads(is_sequential_read)
        oldest_read_place = self.last_place[read_at < NEVER].min(initial=NEVER)
        is_missed = ~self.logs.seen[self.values] & (self.place > oldest_read_place)
        newer_read_at = self._first_of_newer(read_at)  # may precede the send, if a deposed leader was further ahead
        return np.where(is_missed & (newer_read_at > self.sent), newer_read_at, NEVER)

    def is_hit_by(self, fault: Window) -> bool:
        """Tell whether a fault of the cluster can have disturbed the group of this queue."""
        meta = self.history.meta
        spared = meta.groups.keys() - groups_hit(meta, fault)
        return split_queue(self.history.queues[self.number])[1] not in spared

    def last_reads(self, *, with_consumers: bool) -> Int:
        """Return for each message when the last read began that returned it; -1 if none did."""
        history = self.history
        entries = history.entries
        is_wanted_read = (history.reads.group < 0) | with_consumers  # the lab's own readers have no consumer group
        rows = np.flatnonzero(is_wanted_read[entries.read] & (entries.value >= 0))
        last = np.full(len(history.values), -1, dtype=np.int64)
        np.maximum.at(last, entries.value[rows], history.events.time[history.reads.invoked[entries.read[rows]]])
        return last[self.values]

    def replaced_at(self) -> Int:
        """Return for each message when the next send began that got the same position; NEVER if none did."""
        order = np.argsort(self.place, kind="stable")
        is_same = np.diff(self.place[order]) == 0
        replaced = np.full_like(self.sent, NEVER)
        replaced[order[:-1][is_same]] = self.sent[order[1:][is_same]]
        return replaced

    def rewound_at(self) -> Int:
        """Return for each message when the log was seen to be truncated below it; NEVER if it was not.

        That is the beginning of the first send after its acknowledgement that got the same or a lower position.
        """
        rewound = np.full_like(self.sent, NEVER)
        first_later = np.searchsorted(self.sent, self.answered, side="right")
        lowest_from = np.append(np.minimum.accumulate(self.place[::-1])[::-1], NEVER)
        affected = np.flatnonzero(lowest_from[first_later] <= self.place)
        unanswered = deque(affected[np.argsort(first_later[affected])].tolist())
        highest_first: list[tuple[int, int]] = []  # a heap of negated positions, each with its row
        if not unanswered:
            return rewound
        # Go through the sends in order. Each rewinds the messages that are acknowledged at or above its position.
        for later in range(len(self.sent)):
            while unanswered and first_later[unanswered[0]] <= later:
                row = unanswered.popleft()
                heapq.heappush(highest_first, (-int(self.place[row]), row))
            while highest_first and -highest_first[0][0] >= self.place[later]:
                _, row = heapq.heappop(highest_first)
                rewound[row] = self.sent[later]
        return rewound

    def jumped_at(self, faults: Sequence[Window]) -> Int:
        """Return for each message the beginning of the first fault during which later positions jumped; NEVER if none.

        A jump is a larger step between two positions than any without a fault. Where positions are timestamps or
        sequences, a loss looks like this, since they never move back.
        """
        order = np.argsort(self.place, kind="stable")
        distances = np.diff(self.place[order])
        sent = self.sent[order][:-1]
        next_answered = np.where(self.answered < NEVER, self.answered, self.sent)[order][1:]
        fault_begin = np.full_like(distances, NEVER)
        for fault in (fault for fault in faults if not fault.is_command):
            is_across = (sent - ONSET_NS <= end_of(fault)) & (fault.disturbs_from <= next_answered)
            fault_begin[is_across] = np.minimum(fault_begin[is_across], fault.disturbs_from)
        usual_distance = distances[fault_begin == NEVER].max(initial=1)
        jumps = np.where(distances > usual_distance, fault_begin, NEVER)
        jumped = np.full_like(self.sent, NEVER)
        jumped[order[:-1]] = np.minimum.accumulate(jumps[::-1])[::-1]
        return jumped

    @cached_property
    def follows_survivor(self) -> Mask:
        """Marks the messages that are newer than one in the final read."""
        is_newer: Mask = self.place > self.last_place[self.logs.drained[self.values]].min(initial=NEVER)
        return is_newer

    @cached_property
    def received(self) -> Int:
        """For each message the time at which a consumer first got it, or NEVER."""
        reads = self.history.reads
        return self._first_reads((reads.group >= 0) & ((reads.kind == POLL) | (reads.kind == HANDLE)))

    @cached_property
    def consumed(self) -> Int:
        """For each message the time by which every consumer group had handled it, or NEVER."""
        return _consumed_at(self.history)[self.values]

    def consumption_span(self) -> tuple[Int, Int]:
        """Return for each message the earliest and the latest time at which a consumer took it out of the queue. Both
        are NEVER if none did, as in every log. A message that was delivered again was in the queue until then."""
        claims = self.history.meta.claims
        if not claims.consuming_removes:
            return np.full_like(self.sent, NEVER), np.full_like(self.sent, NEVER)
        if not claims.to_acknowledge_late:
            return self.consumed, np.maximum(self.consumed, self._last_deliveries())
        received = self._first_reads(self.history.reads.group >= 0)  # it may have waited in the consumer's library
        return np.where(received < NEVER, self.sent, NEVER), np.maximum(received, self._last_deliveries(POLL))

    def _last_deliveries(self, kind: int | None = None) -> Int:
        """Return for each message when a consumer's last read of this kind, or of any, ended; -1 without one."""
        reads = self.history.reads
        entries = self.history.entries
        is_wanted = (reads.group >= 0) & (reads.returned >= 0)
        if kind is not None:
            is_wanted &= reads.kind == kind
        rows = np.flatnonzero(is_wanted[entries.read] & (entries.value >= 0))
        last = np.full(len(self.history.values), -1, dtype=np.int64)
        np.maximum.at(last, entries.value[rows], self.history.events.time[reads.returned[entries.read[rows]]])
        return last[self.values]


def _consumed_at(history: History) -> Int:
    """Return for each message (by value number) the time by which every consumer group had handled it.

    It is NEVER if some group did not, or if none subscribes to it. For a group that records no handling, receiving the
    message counts.
    """
    reads = history.reads
    entries = history.entries
    by_group = []
    for group in history.meta.consumer_groups:
        is_in_group = np.isin(reads.group, [number for number, name in enumerate(history.groups) if name == group])
        has_handlers = history.meta.handling_ns is not None or bool((is_in_group & (reads.kind == HANDLE)).any())
        is_done = is_in_group & (reads.kind == (HANDLE if has_handlers else POLL)) & (reads.type == OK)
        rows = np.flatnonzero(is_done[entries.read] & (entries.value >= 0))
        first_handled = np.full(len(history.values), NEVER, dtype=np.int64)
        np.minimum.at(first_handled, entries.value[rows], history.events.time[reads.returned[entries.read[rows]]])
        by_group.append(np.where(unsubscribed_values(history, group), -1, first_handled))
    latest = np.max(by_group, axis=0) if by_group else np.full(len(history.values), -1, dtype=np.int64)
    return np.where(latest < 0, NEVER, latest)
