"""`StoredMessages`: the messages of one queue as arrays, with the times at which they were sent, read and consumed."""

import heapq
from collections.abc import Iterator, Sequence
from functools import cached_property

import numpy as np

from checkers.facts.array_search import least_above, suffix_minima
from checkers.facts.drain import Drain, split_queue
from checkers.facts.faults.commands import MAX_EFFECT_DELAY_NS
from checkers.facts.faults.confounders import end_of
from checkers.facts.faults.fault_groups import groups_hit
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.queues.queue_logs import QueueLogs
from checkers.facts.queues.subscriptions import named_queues, unsubscribed_values
from checkers.history.columns import FAIL, HANDLE, NEVER, OK, POLL, History, Int, Mask


class StoredMessages:
    """The messages that one queue is known to have stored. All arrays have a row for each of them.

    Message B is certainly newer than message A if `min_position[B] > max_position[A]`. These are offsets,
    or in a system without positions the times at which a send began and ended.
    """

    def __init__(
        self, history: History, faults: Sequence[RecordedFault], drain: Drain, logs: QueueLogs, number: int
    ) -> None:
        """Select the sends that the queue with this `number` is known to have stored."""
        self.history = history
        self.faults = faults  # the faults and commands
        self.drain = drain  # the run's final read
        self.logs = logs
        self.queue_number = number
        self.has_positions = history.meta.abilities.has_positions  # whether the system has offsets
        self.send_queue = named_queues(history)  # the queue number of every send
        self.send_rows, self._unconfirmed_count = self._stored_sends()  # the count is of sends only possibly stored
        self.values = history.sends.value[self.send_rows].astype(np.int64)  # the messages' indices in the run

    def _stored_sends(self) -> tuple[Int, int]:
        """Return the rows of the sends that this queue certainly stored, and how many others it may have stored."""
        may_be_stored = (self.send_queue == self.queue_number) & (self.history.sends.type != FAIL)
        is_confirmed = self._is_confirmed_by_send()
        return np.flatnonzero(may_be_stored & is_confirmed), int(np.count_nonzero(may_be_stored & ~is_confirmed))

    def _is_confirmed_by_send(self) -> Mask:
        """Mark the sends whose message is known to have been stored: it has an offset in this queue. In a system
        without offsets (positions), it must have been acknowledged or read."""
        sends = self.history.sends
        if self.has_positions:
            return self._highest_offsets()[sends.value] >= 0
        is_confirmed: Mask = (sends.type == OK) | self.logs.was_read_by_value[sends.value]
        return is_confirmed

    @cached_property
    def log_rows(self) -> Int:
        """The rows of `logs` that belong to this queue, without unreadable messages (value -1)."""
        rows = np.arange(*self.logs.span(self.queue_number))
        readable: Int = rows[self.logs.value[rows] >= 0]
        return readable

    @cached_property
    def unknown_sends(self) -> int:
        """How many records the queue may hold besides its known messages. They count towards a length limit."""
        return self._unconfirmed_count + self._duplicate_count() + _transaction_record_count(self.history)

    @cached_property
    def sent_at(self) -> Int:
        """For each message the time at which its send began, in ascending order."""
        send_events = self.history.sends.invoked[self.send_rows]
        return self.history.events.time[send_events]

    @cached_property
    def acknowledged_at(self) -> Int:
        """For each message the time of its acknowledgement, or NEVER."""
        sends = self.history.sends
        answered_at = self.history.events.time[sends.returned[self.send_rows]]
        return np.where(sends.type[self.send_rows] == OK, answered_at, NEVER)

    @property
    def stored_at(self) -> Int:
        """For each message the time of its acknowledgement, or without one that of its send."""
        return np.where(self.acknowledged_at < NEVER, self.acknowledged_at, self.sent_at)

    @cached_property
    def min_position(self) -> Int:
        """A lower bound for each message's place in the queue: its offset, or without offsets its send time."""
        return self._highest_offsets()[self.values] if self.has_positions else self.sent_at

    @property
    def max_position(self) -> Int:
        """An upper bound for each message's place in the queue: its offset, or else the time of its acknowledgement."""
        return self.min_position if self.has_positions else self.acknowledged_at

    @property
    def is_in_final_read(self) -> Mask:
        """Marks the messages that a read at the end of the run returned."""
        return self.logs.in_final_read_by_value[self.values]

    def is_newer_than_any(self, marked: Mask) -> Mask:
        """Mark the messages that are certainly newer than at least one of the `marked` ones."""
        oldest_marked_position = self.max_position[marked].min(initial=NEVER)
        is_newer: Mask = self.min_position > oldest_marked_position
        return is_newer

    def _highest_offsets(self) -> Int:
        """Return for each message of the run (by value number) its highest offset in this queue; -1 if it has none."""
        offsets = np.full(len(self.history.values), -1, dtype=np.int64)
        np.maximum.at(offsets, self.logs.value[self.log_rows], self.logs.offset[self.log_rows])
        return offsets

    def _duplicate_count(self) -> int:
        """Count the second and later copies of messages in this queue.

        With offsets (`has_positions`), they are counted in the reconstructed log. Otherwise each final read of the
        whole queue is counted separately, since all see the same messages, and the highest count is taken.
        """
        queue_contents = [self.logs.value[self.log_rows]] if self.has_positions else self._values_by_final_read()
        return max((len(messages) - len(np.unique(messages)) for messages in queue_contents), default=0)

    def _values_by_final_read(self) -> list[Int]:
        """Return for each read of this queue at the end of the run the messages that it returned."""
        reads = self.history.reads
        final_reads = np.flatnonzero(self.drain.is_final_by_read & (reads.queue == self.queue_number)).tolist()
        return [self.history.entries.value[reads.start[read] : reads.stop[read]] for read in final_reads]

    def _first_read_at(self, is_wanted_read: Mask) -> Int:
        """Return for each message of this queue when a wanted read first returned it; NEVER if none did. All reads of
        consumer groups are searched, since a delivery need not name its queue."""
        is_by_consumer = self.history.reads.group >= 0  # -1: no consumer group
        is_of_this_queue = self.history.reads.queue == self.queue_number
        return _first_read_times(self.history, is_wanted_read & (is_of_this_queue | is_by_consumer))[self.values]

    def _earliest_among_newer(self, times: Int) -> Int:
        """Given a time for each message, such as that of its delivery, return for each the earliest time among the
        messages that are certainly newer; NEVER if there is none."""
        return least_above(keys=self.min_position, values=times, bounds=self.max_position)

    def skipped_by_consumers_at(self) -> Int:
        """Return for each message when the first consumer group skipped it; NEVER if any consumer received it."""
        skipped_at = np.full(len(self.values), NEVER, dtype=np.int64)
        for group_number in range(len(self.history.groups)):
            skipped_at = np.minimum(skipped_at, self._newer_received_at(group_number))
        return np.where(self.received_at == NEVER, skipped_at, NEVER)

    def _newer_received_at(self, group_number: int) -> Int:
        """Return for each message when a consumer group first got a newer message. The time is NEVER if it got none, or
        if the group does not subscribe to this message."""
        reads = self.history.reads
        is_delivery = (reads.kind == POLL) | (reads.kind == HANDLE)
        received_at = self._first_read_at(is_delivery & (reads.group == group_number))
        is_unsubscribed = unsubscribed_values(self.history, self.history.groups[group_number])[self.values]
        return np.where(is_unsubscribed, NEVER, self._earliest_among_newer(received_at))

    def skipped_by_readers_at(self) -> Int:
        """Return when the lab's sequential readers skipped each message; NEVER if they did not.

        They skipped it if they got an older and a newer message, and nobody ever read the message itself.
        """
        read_at = self._first_read_at(_is_sequential_read(self.history))
        follows_read_message = self.is_newer_than_any(read_at < NEVER)
        is_never_read = ~self.logs.was_read_by_value[self.values]
        newer_read_at = self._earliest_among_newer(read_at)
        # After a truncation, a higher offset may have been read before this message was even sent. That is no skip.
        was_sent_by_then = newer_read_at > self.sent_at
        return np.where(is_never_read & follows_read_message & was_sent_by_then, newer_read_at, NEVER)

    def is_hit_by(self, fault: RecordedFault) -> bool:
        """Tell whether a fault can have disturbed this queue's broker group. Any fault may hit an unknown group."""
        meta = self.history.meta
        group = split_queue(self.history.queues[self.queue_number]).group
        return group not in meta.groups or group in groups_hit(meta, fault)

    def last_reads(self, *, with_consumers: bool) -> Int:
        """Return for each message of this queue the start time of its last read; -1 if it was never read. The lab's own
        readers always count, and consumer groups only `with_consumers`."""
        reads = self.history.reads
        is_wanted_read = (reads.group < 0) | with_consumers  # -1: no consumer group
        return _last_read_times(self.history, is_wanted_read, reads.invoked)[self.values]

    def overwritten_at(self) -> Int:
        """Return for each message the start time of the next send that got the same offset (`min_position`), or
        NEVER."""
        order = np.argsort(self.min_position, kind="stable")  # equal offsets stay in the order of their sends
        shares_position_with_next = np.diff(self.min_position[order]) == 0
        earlier_rows = order[:-1][shares_position_with_next]
        later_rows = order[1:][shares_position_with_next]
        overwritten_at = np.full_like(self.sent_at, NEVER)
        overwritten_at[earlier_rows] = self.sent_at[later_rows]
        return overwritten_at

    def truncated_at(self) -> Int:
        """Return for each message when a later send showed that a log truncation had removed it; NEVER if none did.

        If a message is acknowledged at offset 7 (`min_position`) and a later send gets 7 or less, the result is the
        start of that send.
        """
        truncated_at = np.full(len(self.values), NEVER, dtype=np.int64)
        # Messages are in send order.
        first_send_after_ack = np.searchsorted(self.sent_at, self.acknowledged_at, side="right")
        for message, later_message in _next_at_or_below(self.min_position, search_from=first_send_after_ack):
            truncated_at[message] = self.sent_at[later_message]
        return truncated_at

    def jumped_at(self, faults: Sequence[RecordedFault]) -> Int:
        """Return for each message the time of the earliest offset jump after it in the queue; NEVER if there is none.

        A jump is an unusually large step between neighbouring offsets (`min_position`) across a fault, and is dated to
        that fault's beginning. Where offsets are never reused, it is the only sign of a loss.
        """
        oldest_first = np.argsort(self.min_position, kind="stable")
        jumped_at = np.empty(len(self.values), dtype=np.int64)
        # There is one jump time for each pair of neighbours. `suffix_minima` gives each message the earliest from there
        # on, and appends NEVER for the newest message.
        jumped_at[oldest_first] = suffix_minima(self._jump_times(oldest_first, faults))
        return jumped_at

    def _jump_times(self, oldest_first: Int, faults: Sequence[RecordedFault]) -> Int:
        """Return a time for each pair of neighbouring messages: the beginning of the fault between them if their
        offsets (`min_position`) jump, and otherwise NEVER.

        A jump is a step larger than any step without a fault. It hints at a loss.
        """
        offset_steps = np.diff(self.min_position[oldest_first])
        fault_begin = self._first_fault_begin_between(oldest_first[:-1], oldest_first[1:], faults)  # NEVER: no fault
        largest_fault_free_step = offset_steps[fault_begin == NEVER].max(initial=1)
        return np.where(offset_steps > largest_fault_free_step, fault_begin, NEVER)

    def _first_fault_begin_between(self, older_rows: Int, newer_rows: Int, faults: Sequence[RecordedFault]) -> Int:
        """Return for each pair of messages the beginning of the first fault in the pair's time span; NEVER if none.

        The span runs from the older message's send to the newer one's acknowledgement (`stored_at`). Operators'
        commands do not count.
        """
        since = self.sent_at[older_rows] - MAX_EFFECT_DELAY_NS  # a fault may act shortly after its end
        until = self.stored_at[newer_rows]
        first_begin = np.full(len(older_rows), NEVER, dtype=np.int64)
        for fault in faults:
            if not fault.is_command:
                overlaps = (since <= end_of(fault)) & (fault.disturbs_from <= until)
                first_begin[overlaps] = np.minimum(first_begin[overlaps], fault.disturbs_from)
        return first_begin

    @cached_property
    def follows_survivor(self) -> Mask:
        """Marks the messages that are newer than one in the final read."""
        return self.is_newer_than_any(self.is_in_final_read)

    @cached_property
    def received_at(self) -> Int:
        """For each message the time at which a consumer first got it, or NEVER."""
        reads = self.history.reads
        return self._first_read_at((reads.group >= 0) & ((reads.kind == POLL) | (reads.kind == HANDLE)))

    @cached_property
    def consumed_at(self) -> Int:
        """For each message the time by which every consumer group had handled it, or NEVER."""
        return _handled_by_all_groups_at(self.history)[self.values]

    def consumption_span(self) -> tuple[Int, Int]:
        """Return two arrays by message: the earliest and the latest time at which a consumer may have removed it from
        the queue. Both are NEVER if no consumer did."""
        if not self.history.meta.claims.consuming_removes:  # a log, as in Kafka, keeps consumed messages
            return np.full_like(self.sent_at, NEVER), np.full_like(self.sent_at, NEVER)
        if self.is_acknowledged_on_delivery:  # the delivery itself removes the message
            return self._delivery_span()
        # The message is removed once it is handled. If it was delivered again, it was in the queue until then.
        return self.consumed_at, np.maximum(self.consumed_at, self._last_delivered_at())

    @property
    def is_acknowledged_on_delivery(self) -> bool:
        """Whether consumers acknowledge a message before they have handled it."""
        missing_settings = self.history.meta.claims.to_acknowledge_late  # what it would take to acknowledge afterwards
        return bool(missing_settings)

    def _delivery_span(self) -> tuple[Int, Int]:
        """Return two arrays by message: the earliest and the latest time at which the broker may have handed it to a
        consumer. Both are NEVER if no consumer got it."""
        is_by_consumer = self.history.reads.group >= 0  # -1: a reader without a consumer group
        first_received_at = self._first_read_at(is_by_consumer)
        earliest = np.where(first_received_at < NEVER, self.sent_at, NEVER)  # the client may have prefetched it at once
        # The latest time is that of the last receipt (POLL). The maximum keeps NEVER for a message that nobody got.
        return earliest, np.maximum(first_received_at, self._last_delivered_at(kind=POLL))

    def _last_delivered_at(self, kind: int | None = None) -> Int:
        """Return for each message when a consumer last got it; -1 if none did. `kind` selects reads, such as POLL."""
        reads = self.history.reads
        is_by_consumer = reads.group >= 0
        is_completed = reads.returned >= 0
        is_wanted = is_by_consumer & is_completed
        if kind is not None:
            is_wanted &= reads.kind == kind
        time_by_value = _last_read_times(self.history, is_wanted, event_by_read=reads.returned)
        return time_by_value[self.values]


def _handled_by_all_groups_at(history: History) -> Int:
    """Return for each message (by value number) the time by which every consumer group that subscribes to it had
    handled it; NEVER if one did not, or if none subscribes."""
    no_subscriber = -1
    latest = np.full(len(history.values), no_subscriber, dtype=np.int64)
    for group in history.meta.consumer_groups:
        handled_at = _first_handled_at(history, group)
        np.maximum(latest, handled_at, out=latest, where=~unsubscribed_values(history, group))
    return np.where(latest == no_subscriber, NEVER, latest)


def _is_sequential_read(history: History) -> Mask:
    """Mark the polls of the lab's own readers, which have no consumer group (-1) and must get every message."""
    reads = history.reads
    is_sequential: Mask = (reads.group < 0) & (reads.kind == POLL) & (reads.gaps_allowed == 0)
    return is_sequential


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


def _next_at_or_below(positions: Int, search_from: Int) -> Iterator[tuple[int, int]]:
    """Yield (row, match), where `match` is the first index from `search_from[row]` on with `positions[match] <=
    positions[row]`. Rows without a match are left out.

    All rows are served in one sweep: a row waits in a heap from its start index until a candidate is low enough.
    """
    rows_by_start = _matchable_rows_by_start(positions, search_from)  # {start index: rows that have a match}
    if not rows_by_start:
        return
    waiting: list[tuple[int, int]] = []  # a heap of (-position, row): the highest position is on top
    for candidate in range(len(positions)):
        for row in rows_by_start.get(candidate, ()):
            heapq.heappush(waiting, (-int(positions[row]), row))
        while waiting and -waiting[0][0] >= positions[candidate]:
            _, row = heapq.heappop(waiting)
            yield row, candidate


def _matchable_rows_by_start(positions: Int, search_from: Int) -> dict[int, list[int]]:
    """Return {start index: rows}, so that a sweep over `positions` can pick up each row at its start,
    `search_from[row]`.

    Only rows with a match are included: a position from their start on that is at most their own.
    """
    lowest_ahead = suffix_minima(positions)[search_from]  # by row: min(positions[search_from[row]:])
    rows_by_start: dict[int, list[int]] = {}
    for row in np.flatnonzero(lowest_ahead <= positions).tolist():
        rows_by_start.setdefault(int(search_from[row]), []).append(row)
    return rows_by_start
