"""The messages that one queue has stored, with the times at which clients sent, read and consumed them."""

from __future__ import annotations

import heapq
from collections import deque
from collections.abc import Iterator, Sequence
from functools import cached_property

import numpy as np

from checkers.facts.commands import MAX_EFFECT_DELAY_NS
from checkers.facts.drain import Drain, split_queue
from checkers.facts.fault_groups import groups_hit
from checkers.facts.fault_windows import Window
from checkers.facts.queue_logs import QueueLogs
from checkers.facts.rivals import end_of
from checkers.facts.subscriptions import named_queues, unsubscribed_values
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
        self.has_positions = history.meta.abilities.has_positions
        log_rows = np.arange(*logs.span(number))
        self.log_rows = log_rows[logs.value[log_rows] >= 0]  # without unreadable messages
        offset = self._highest_offsets()

        sends = history.sends
        self.send_queue = named_queues(history)
        may_be_stored = (self.send_queue == number) & (sends.type != FAIL)
        is_stored = (
            offset[sends.value] >= 0 if self.has_positions else (sends.type == OK) | logs.was_read_by_value[sends.value]
        )
        self.rows = rows = np.flatnonzero(may_be_stored & is_stored)
        unknown_outcomes = int(np.count_nonzero(may_be_stored & ~is_stored))
        self.unknown_sends = unknown_outcomes + self._further_copies() + _transaction_record_count(history)

        time = history.events.time
        self.values = sends.value[rows].astype(np.int64)
        self.sent = time[sends.invoked[rows]]
        self.answered = np.where(sends.type[rows] == OK, time[sends.returned[rows]], NEVER)
        self.place: Int = offset[self.values] if self.has_positions else self.sent
        self.last_place: Int = self.place if self.has_positions else self.answered

    def _highest_offsets(self) -> Int:
        """Return for each message of the run (by value number) its highest offset in this queue; -1 if it has none."""
        offsets = np.full(len(self.history.values), -1, dtype=np.int64)
        np.maximum.at(offsets, self.logs.value[self.log_rows], self.logs.offset[self.log_rows])
        return offsets

    def _further_copies(self) -> int:
        """Count the second and later copies of messages that the queue is known to have stored. A limit counts them."""
        reads = self.history.reads
        entries = self.history.entries
        if self.has_positions:
            queue_contents = [self.logs.value[self.log_rows]]
        else:
            final_reads = np.flatnonzero(self.drain.is_final_by_read & (reads.queue == self.number)).tolist()
            queue_contents = [entries.value[reads.start[read] : reads.stop[read]] for read in final_reads]
        return max((len(values) - len(np.unique(values)) for values in queue_contents), default=0)

    def _first_reads(self, reads: Mask) -> Int:
        """Return when one of these rows of `Reads` first returned each message; NEVER if none did. A delivery to a
        consumer need not name its queue."""
        is_by_consumer = self.history.reads.group >= 0
        is_of_this_queue = self.history.reads.queue == self.number
        return _first_read_times(self.history, reads & (is_of_this_queue | is_by_consumer))[self.values]

    def _earliest_among_newer(self, times: Int) -> Int:
        """Given a time for each message, such as that of its delivery, return for each the earliest time among the
        messages that are certainly newer; NEVER if there is none."""
        oldest_first = np.argsort(self.place, kind="stable")
        first_newer = np.searchsorted(self.place[oldest_first], self.last_place, side="right")
        return _suffix_minima(times[oldest_first])[first_newer]

    def skipped_by_consumers(self) -> Int:
        """Return for each message that no consumer received when one got a newer message; NEVER for all others."""
        reads = self.history.reads
        is_receipt = (reads.kind == POLL) | (reads.kind == HANDLE)
        skipped_at = np.full_like(self.sent, NEVER)
        for number, group in enumerate(self.history.groups):
            received_at = self._first_reads(is_receipt & (reads.group == number))
            is_subscribed = ~unsubscribed_values(self.history, group)[self.values]
            np.minimum(skipped_at, self._earliest_among_newer(received_at), out=skipped_at, where=is_subscribed)
        return np.where(self.received == NEVER, skipped_at, NEVER)

    def missed_by_readers(self) -> Int:
        """Return when the lab's sequential readers skipped each message; NEVER if they did not.

        They skipped it if they got an older and a newer message, and nobody ever read the message itself.
        """
        reads = self.history.reads
        is_sequential_read = (reads.group < 0) & (reads.kind == POLL) & (reads.gaps_allowed == 0)
        read_at = self._first_reads(is_sequential_read)
        oldest_read_place = self.last_place[read_at < NEVER].min(initial=NEVER)
        was_older_read = self.place > oldest_read_place
        is_never_read = ~self.logs.was_read_by_value[self.values]
        newer_read_at = self._earliest_among_newer(read_at)
        was_sent_by_then = newer_read_at > self.sent  # may be false if a deposed leader was further ahead
        return np.where(is_never_read & was_older_read & was_sent_by_then, newer_read_at, NEVER)

    def is_hit_by(self, fault: Window) -> bool:
        """Tell whether a fault of the cluster can have disturbed the group of this queue."""
        meta = self.history.meta
        spared = meta.groups.keys() - groups_hit(meta, fault)
        group = split_queue(self.history.queues[self.number]).group
        return group not in spared

    def last_reads(self, *, with_consumers: bool) -> Int:
        """Return for each message when the last read began that returned it; -1 if none did."""
        reads = self.history.reads
        is_wanted_read = (reads.group < 0) | with_consumers  # the lab's own readers have no consumer group
        return _last_read_times(self.history, is_wanted_read, reads.invoked)[self.values]

    def replaced_at(self) -> Int:
        """Return for each message when the next send began that got the same position; NEVER if none did."""
        order = np.argsort(self.place, kind="stable")
        shares_position_with_next = np.diff(self.place[order]) == 0
        overwritten = order[:-1][shares_position_with_next]
        successors = order[1:][shares_position_with_next]
        replaced = np.full_like(self.sent, NEVER)
        replaced[overwritten] = self.sent[successors]
        return replaced

    def rewound_at(self) -> Int:
        """Return for each message when the log was seen to be truncated below it; NEVER if it was not.

        That is the beginning of the first send after its acknowledgement that got the same or a lower position.
        """
        rewound = np.full_like(self.sent, NEVER)
        first_send_after_ack = np.searchsorted(self.sent, self.answered, side="right")
        for row, later_row in _next_at_or_below(self.place, first_send_after_ack):
            rewound[row] = self.sent[later_row]
        return rewound

    def jumped_at(self, faults: Sequence[Window]) -> Int:
        """Return for each message the beginning of the first fault during which later positions jumped; NEVER if none.

        A jump is a larger step between two positions than any without a fault. Where positions are timestamps or
        sequences, a loss looks like this, since they never move back.
        """
        order = np.argsort(self.place, kind="stable")
        distances = np.diff(self.place[order])
        fault_begin = self._first_fault_between(order[:-1], order[1:], faults)
        usual_distance = distances[fault_begin == NEVER].max(initial=1)
        jump_times = np.where(distances > usual_distance, fault_begin, NEVER)
        jumped = np.full_like(self.sent, NEVER)
        jumped[order] = _suffix_minima(jump_times)
        return jumped

    def _first_fault_between(self, older_rows: Int, newer_rows: Int, faults: Sequence[Window]) -> Int:
        """Return for each pair of messages when the first fault began that was active between the send of the older
        and the acknowledgement of the newer one; NEVER if none was. Operators' commands do not count."""
        older_sent = self.sent[older_rows]
        newer_answered = np.where(self.answered < NEVER, self.answered, self.sent)[newer_rows]
        fault_begin = np.full(len(older_rows), NEVER, dtype=np.int64)
        for fault in faults:
            if not fault.is_command:
                is_between = (older_sent - MAX_EFFECT_DELAY_NS <= end_of(fault)) & (
                    fault.disturbs_from <= newer_answered
                )
                fault_begin[is_between] = np.minimum(fault_begin[is_between], fault.disturbs_from)
        return fault_begin

    @cached_property
    def follows_survivor(self) -> Mask:
        """Marks the messages that are newer than one in the final read."""
        is_in_final_read = self.logs.in_final_read_by_value[self.values]
        oldest_survivor_place = self.last_place[is_in_final_read].min(initial=NEVER)
        is_newer: Mask = self.place > oldest_survivor_place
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
        acknowledges_after_handling = not claims.to_acknowledge_late  # no setting is lacking for that
        if acknowledges_after_handling:
            return self.consumed, np.maximum(self.consumed, self._last_deliveries())
        received = self._first_reads(self.history.reads.group >= 0)
        earliest = np.where(received < NEVER, self.sent, NEVER)  # it may have waited in the consumer's library
        latest = np.maximum(received, self._last_deliveries(POLL))
        return earliest, latest

    def _last_deliveries(self, kind: int | None = None) -> Int:
        """Return for each message when a consumer's last read of this kind, or of any, ended; -1 without one."""
        reads = self.history.reads
        is_wanted = (reads.group >= 0) & (reads.returned >= 0)
        if kind is not None:
            is_wanted &= reads.kind == kind
        return _last_read_times(self.history, is_wanted, reads.returned)[self.values]


def _consumed_at(history: History) -> Int:
    """Return for each message (by value number) the time by which every consumer group that subscribes to it had
    handled it; NEVER if one did not, or if none subscribes."""
    no_subscriber = -1
    latest = np.full(len(history.values), no_subscriber, dtype=np.int64)
    for group in history.meta.consumer_groups:
        handled_at = _first_handled_at(history, group)
        np.maximum(latest, handled_at, out=latest, where=~unsubscribed_values(history, group))
    return np.where(latest == no_subscriber, NEVER, latest)


def _first_handled_at(history: History, group: str) -> Int:
    """Return for each message (by value number) when a consumer group first handled it; NEVER if it did not. For a
    group that records no handling, receiving the message counts."""
    reads = history.reads
    is_in_group = np.isin(reads.group, [number for number, name in enumerate(history.groups) if name == group])
    records_handling = history.meta.handling_ns is not None or bool((is_in_group & (reads.kind == HANDLE)).any())
    counted_kind = HANDLE if records_handling else POLL
    return _first_read_times(history, is_in_group & (reads.kind == counted_kind) & (reads.type == OK))


def _returned_messages(history: History, is_wanted_read: Mask) -> tuple[Int, Int]:
    """Return the value number of each readable message that the wanted reads returned, and the row of its read."""
    entries = history.entries  # one for each message of each read
    rows = np.flatnonzero(is_wanted_read[entries.read] & (entries.value >= 0))
    return entries.value[rows], entries.read[rows]


def _first_read_times(history: History, is_wanted_read: Mask) -> Int:
    """Return for each message (by value number) when one of the wanted reads first returned it; NEVER if none did."""
    values, read_rows = _returned_messages(history, is_wanted_read)
    returned_at = history.events.time[history.reads.returned[read_rows]]
    first = np.full(len(history.values), NEVER, dtype=np.int64)
    np.minimum.at(first, values, returned_at)
    return first


def _last_read_times(history: History, is_wanted_read: Mask, event_by_read: Int) -> Int:
    """Return for each message (by value number) the time of the last wanted read that returned it; -1 if none did.
    `event_by_read` has the event whose time counts for each read: its invocation or its completion."""
    values, read_rows = _returned_messages(history, is_wanted_read)
    read_at = history.events.time[event_by_read[read_rows]]
    last = np.full(len(history.values), -1, dtype=np.int64)
    np.maximum.at(last, values, read_at)
    return last


def _transaction_record_count(history: History) -> int:
    """Count the messages of all transactions, plus an end marker for each. Even markers and aborted messages may count
    towards a retention limit."""
    return sum(len(event.value["values"]) + 1 for event in history.lab("transaction"))


def _suffix_minima(numbers: Int) -> Int:
    """Return the minimum of each `numbers[i:]`, with NEVER for the empty one: [3, 1, 2] gives [1, 1, 2, NEVER]."""
    minima: Int = np.append(np.minimum.accumulate(numbers[::-1])[::-1], NEVER)
    return minima


def _next_at_or_below(positions: Int, search_from: Int) -> Iterator[tuple[int, int]]:
    """Yield (row, match), where `match` is the first index from `search_from[row]` on with `positions[match] <=
    positions[row]`. Rows without one are left out. One pass serves all rows, with a heap of those that search."""
    rows_with_match = np.flatnonzero(_suffix_minima(positions)[search_from] <= positions)
    pending = deque(rows_with_match[np.argsort(search_from[rows_with_match])].tolist())
    if not pending:
        return
    searching: list[tuple[int, int]] = []  # (-position, row), so that the highest position is on top
    for index in range(len(positions)):
        while pending and search_from[pending[0]] <= index:
            row = pending.popleft()
            heapq.heappush(searching, (-int(positions[row]), row))
        while searching and -searching[0][0] >= positions[index]:
            _, row = heapq.heappop(searching)
            yield row, index
