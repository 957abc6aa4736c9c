"""Reconstructs the log of each queue from what clients were told: which value has which offset.

All reads of any outcome, and the offsets in the answers to sends, give one sorted table of distinct (queue, offset,
value), which several checks use.

After a change of roles or the loss of a store, another message may rightly take the offset of an unacknowledged one.
Such a *disowned* row (not acknowledged, and not in the final read) proves nothing about order and is not *settled*.
Where all offsets that clients learn are committed, only the loss of disks takes a message back, and none sent after the
last such loss.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property

import numpy as np
import numpy.typing as npt

from checkers.facts.causes.recreations import Recreation, find_recreations
from checkers.facts.causes.truncations import (
    Lifetimes,
    are_all_offsets_committed,
    outside_possible_truncations,
    outside_recorded_changes,
    truncatable_queues,
)
from checkers.facts.drain import Drain, promises, split_queue
from checkers.facts.faults.changed_settings import changed_settings, periods_with_fewer_copies
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.observations import observe, possible_members
from checkers.history.columns import ALIAS_TOPICS, FAIL, NEVER, OK, History, Int, Mask, mask_of


@dataclass(frozen=True, slots=True, eq=False)
class QueueLogs:
    """Sorted distinct rows (queue, offset, value), and what is known about each row and value.

    By row: `rank` is the position of its offset among the settled offsets of its queue (-1: disowned). `observed` marks
    the rows that a read returned, `in_drain` those that the final drain returned, `holds_promise` those that an
    acknowledgement promised, and `revocable` those whose message may rightly have lost its offset if nobody promised
    it. `clashes` are the rows that have another value than an earlier row at the same offset.

    `entry_row` and `send_row` give the row of each entry and of each answered send (-1: none).

    By value number: `promised` (SEND_OK), `attempted`, `failed`, `seen` (in any read), `drained` (in the final drain)
    and `sender` (its row in `Sends`).

    By queue number: `alias` marks topics that hold duplicates, and `rewound` queues whose end may rightly have moved
    back.
    """

    queue: npt.NDArray[np.int32]
    offset: Int
    value: npt.NDArray[np.int32]
    rank: Int
    settled: Mask
    observed: Mask
    holds_promise: Mask
    in_drain: Mask
    entry_row: Int
    send_row: Int
    promised: Mask
    attempted: Mask
    failed: Mask
    seen: Mask
    drained: Mask
    sender: npt.NDArray[np.int32]
    alias: Mask
    rewound: Mask
    revocable: Mask
    revocable_after_read: Mask  # the same for a row that a read has returned, which may promise more
    revocable_without_evidence: Mask  # only an unrecorded change of the leader can have truncated the row
    clashes: Int
    recreations: Sequence[Recreation] = ()  # the rows from before them are disowned

    def span(self, queue: int) -> tuple[int, int]:
        """Return the first row of a queue and the row after its last."""
        low, high = np.searchsorted(self.queue, [queue, queue + 1])
        return int(low), int(high)

    @property
    def row_by_entry(self) -> Int:
        """For each message that a read returned (an entry), its row in this table of (queue, offset, message), or
        -1."""
        return self.entry_row

    @property
    def row_by_send(self) -> Int:
        """For each send, the row (queue, offset, message) that its acknowledgement named, or -1."""
        return self.send_row

    @property
    def send_by_value(self) -> npt.NDArray[np.int32]:
        """For each message (by value number), the row of its first send in `history.sends`, or -1."""
        return self.sender

    @property
    def in_final_read_by_value(self) -> Mask:
        """For each message (by value number), whether the read at the end of the run returned it."""
        return self.drained

    @property
    def in_final_read_by_row(self) -> Mask:
        """For each row (queue, offset, message), whether the read at the end of the run returned it."""
        return self.in_drain

    @property
    def was_read_by_value(self) -> Mask:
        """For each message (by value number), whether any read returned it."""
        return self.seen

    @property
    def is_acknowledged_by_value(self) -> Mask:
        """For each message (by value number), whether its send was fully acknowledged, as with SEND_OK."""
        return self.promised

    @property
    def is_acknowledged_by_row(self) -> Mask:
        """For each row (queue, offset, message), whether an acknowledgement binds the message to that offset."""
        return self.holds_promise

    @property
    def keeps_offset_by_row(self) -> Mask:
        """For each row (queue, offset, message), whether the message must stay at that offset. It need not if a
        legitimate log truncation or an aborted transaction may have removed it."""
        return self.settled

    @property
    def holds_duplicates_by_queue(self) -> Mask:
        """For each queue, whether the broker keeps copies of messages in it, as in a retry or dead-letter queue."""
        return self.alias

    @property
    def may_be_truncated_by_queue(self) -> Mask:
        """For each queue number, whether its log may legitimately have been truncated, as after a failover."""
        return self.rewound


def _differs_from_previous(*columns: Int) -> Mask:
    """Mark the first row, and each row that differs from the row before it in one of the columns."""
    starts = np.zeros(len(columns[0]), dtype=bool)
    starts[:1] = True
    for column in columns:
        starts[1:] |= column[1:] != column[:-1]
    return starts


def _distinct_rows(queue: Int, offset: Int, value: Int) -> tuple[Int, Int]:
    """Deduplicate the rows (queue, offset, value), like `np.unique`. Return the index of each distinct row in sorted
    order, and for each given row its position among the distinct ones."""
    order, differs_from_previous = _sort_rows(queue, offset, value)  # the mask is in sorted order
    distinct_number_by_row = np.empty(len(queue), dtype=np.int64)
    distinct_number_by_row[order] = np.cumsum(differs_from_previous) - 1  # sorted a, a, b get 0, 0, 1
    return order[differs_from_previous], distinct_number_by_row


def _sort_rows(queue: Int, offset: Int, value: Int) -> tuple[Int, Mask]:
    """Return the order that sorts the rows, and a mask of the sorted rows that differ from the one before."""
    key = _packed_keys(queue, offset, value)
    if key is None:
        order = np.lexsort((value, offset, queue))
        return order, _differs_from_previous(queue[order], offset[order], value[order])
    order = np.argsort(key, kind="stable")  # faster than sorting by three columns
    return order, _differs_from_previous(key[order])


def _packed_keys(queue: Int, offset: Int, value: Int) -> Int | None:
    """Return one integer for each row that sorts like (queue, offset, value); None if 64 bits are too few."""
    queue_count = int(queue.max(initial=0)) + 1
    offset_count = int(offset.max(initial=0)) + 1
    value_count = int(value.max(initial=-1)) + 2  # values begin at -1
    if queue_count * offset_count * value_count >= 2**63:
        return None
    keys: Int = (queue.astype(np.int64) * offset_count + offset) * value_count + (value + 1)
    return keys


def _dense_ranks(queue: Int, offset: Int, included: Mask) -> Int:
    """Number the distinct offsets of each queue from 0 upwards: 5, 5, 9 become 0, 0, 1.

    The rows are sorted by queue and offset. Only those in the mask `included` count, and the others get -1.
    """
    is_new_offset = _differs_from_previous(queue[included], offset[included])
    is_new_queue = _differs_from_previous(queue[included])
    running_count = np.cumsum(is_new_offset)  # of distinct offsets, across all queues
    # Carry the count at each queue's first row forward; subtracting it restarts the numbering for that queue.
    count_at_queue_begin = np.maximum.accumulate(np.where(is_new_queue, running_count, 0))
    rank = np.full(len(queue), -1, dtype=np.int64)
    rank[included] = running_count - count_at_queue_begin
    return rank


def rerouted(history: History) -> Mask:
    """Mark the sends that named no queue and were retried, so that an earlier attempt may have left a record in another
    queue."""
    marks: Mask = (history.sends.requested_queue < 0) & (history.sends.attempts > 1)
    return marks


def _mask_at(numbers: Int, count: int) -> Mask:
    """Return a mask of length `count` that is set at these numbers. Negative numbers are ignored."""
    return mask_of(numbers[numbers >= 0], count)


@dataclass(frozen=True, slots=True, eq=False)
class _LogRows:
    """Sorted distinct rows (queue, offset, value), and the row of each entry and of each send (-1: none)."""

    queue: Int
    offset: Int
    value: Int
    of_entry: Int
    of_send: Int

    def __len__(self) -> int:
        return len(self.queue)


def _reported_rows(history: History, entry_queue: Int, is_copy_queue: Mask) -> _LogRows:
    """Return each distinct (queue, offset, value) that a read or an acknowledgement has reported. Reads of the queues
    that hold second copies, such as retry queues, are left out."""
    sends = history.sends
    has_read_offset = (history.entries.offset >= 0) & ~is_copy_queue[entry_queue]
    has_acknowledged_offset = (sends.offset >= 0) & (sends.queue >= 0) & (sends.type == OK)
    return _merged_rows(history, entry_queue, entry_mask=has_read_offset, send_mask=has_acknowledged_offset)


def _merged_rows(history: History, entry_queue: Int, entry_mask: Mask, send_mask: Mask) -> _LogRows:
    """Merge the messages that were read (entries) and sent into one table of distinct (queue, offset, value).

    Only those in the two masks are included. `of_entry` and `of_send` give each one's row in the table, or -1.
    """
    queue = np.concatenate([entry_queue[entry_mask], history.sends.queue[send_mask]], dtype=np.int32)
    offset = np.concatenate([history.entries.offset[entry_mask], history.sends.offset[send_mask]])
    value = np.concatenate([history.entries.value[entry_mask], history.sends.value[send_mask]], dtype=np.int32)
    distinct_indices, table_row_by_input = _distinct_rows(queue, offset, value)
    entry_count = int(np.count_nonzero(entry_mask))  # the inputs are the entries, followed by the sends
    return _LogRows(
        queue[distinct_indices].astype(np.int64),
        offset[distinct_indices],
        value[distinct_indices].astype(np.int64),
        of_entry=_expand_to_mask(table_row_by_input[:entry_count], entry_mask),
        of_send=_expand_to_mask(table_row_by_input[entry_count:], send_mask),
    )


def _expand_to_mask(numbers: Int, mask: Mask) -> Int:
    """Return an array as long as `mask`, with the `numbers` where it is set and -1 elsewhere."""
    spread = np.full(len(mask), -1, dtype=np.int64)
    spread[mask] = numbers
    return spread


def _first_send_row_by_value(history: History) -> npt.NDArray[np.int32]:
    """Return for each message (by value number) the row of its first send in `history.sends`, or -1."""
    send_by_value = np.full(len(history.values), -1, dtype=np.int32)
    send_rows = np.arange(len(history.sends), dtype=np.int32)
    send_by_value[history.sends.value[::-1]] = send_rows[::-1]  # reversed, so that the first send is assigned last
    return send_by_value


def _target_queue_by_value(history: History) -> Int:
    """Return for each message (by value number) the queue of its first send, or -1. The array has an extra last
    element, so that the number of an unreadable message, -1, is a valid index."""
    sends = history.sends
    send_queue = np.where(sends.queue >= 0, sends.queue, sends.requested_queue)  # as answered, or else as requested
    queue_by_value = np.full(len(history.values) + 1, -1, dtype=np.int64)
    queue_by_value[sends.value[::-1]] = send_queue[::-1]  # reversed, so that the first send is assigned last
    return queue_by_value


class _ReportedOffsets:
    """What reads and acknowledgements have reported: the distinct `rows` (queue, offset, value), and their masks."""

    def __init__(self, history: History, drain: Drain) -> None:
        """Build `rows`, the table of each distinct (queue, offset, message) that a read or an acknowledgement reported.

        An entry is one message that one read returned. `drain` describes the final read of the run.
        """
        self.history = history
        # In `ALIAS_TOPICS`, such as retry and dead-letter topics, the broker stores copies of messages.
        self.is_copy_queue = np.array([name.startswith(ALIAS_TOPICS) for name in history.queues], dtype=bool)
        self._queue_by_entry = history.reads.queue[history.entries.read]
        self._is_final_by_entry = drain.is_final_by_read[history.entries.read]
        self.rows = _reported_rows(history, self._queue_by_entry, self.is_copy_queue)
        self.send_by_value = _first_send_row_by_value(history)  # for each message, the row of its first send

    @cached_property
    def is_acknowledged_by_value(self) -> Mask:
        """Marks the messages whose send was answered with a promise to keep them."""
        return _mask_at(self.history.sends.value[promises(self.history)], len(self.history.values))

    @cached_property
    def in_final_read_by_row(self) -> Mask:
        """Marks the rows that the final read returned."""
        return _mask_at(self.rows.of_entry[self._is_final_by_entry], len(self.rows))

    @cached_property
    def in_final_read_by_value(self) -> Mask:
        """Marks the messages (by value number) that the final read found, not counting copies that the broker made.

        A message in a retry queue or the like is such a copy, unless the client sent it to that queue itself.
        """
        value_by_entry = self.history.entries.value  # an entry is one message that one read returned
        was_sent_elsewhere = self._queue_by_entry != _target_queue_by_value(self.history)[value_by_entry]
        is_copy_by_entry = self.is_copy_queue[self._queue_by_entry] & was_sent_elsewhere
        return _mask_at(value_by_entry[self._is_final_by_entry & ~is_copy_by_entry], len(self.history.values))

    def acknowledged_rows(self) -> Mask:
        """Mark the rows (queue, offset, value) whose message must stay at that offset because it was acknowledged."""
        is_acknowledged = (self.rows.value >= 0) & self.is_acknowledged_by_value[self.rows.value]  # -1: unreadable
        # A retried send may have left duplicates at other offsets, which were never acknowledged.
        must_stay: Mask = is_acknowledged & ~_duplicates_from_retries(self.history, self.rows)
        # A delayed message, for example, is acknowledged without an offset, and a new leader may give it another.
        if self.history.meta.brokers_enqueue_later:
            must_stay &= ~self._legitimately_moved_rows()
        return must_stay

    def _legitimately_moved_rows(self) -> Mask:
        """Mark the rows (queue, offset, value) whose message has legitimately moved to another offset.

        It has moved if the final read found the message, but not in this row. That is legitimate if the producer was
        never told an offset.
        """
        sends = self.history.sends
        was_told_offset_by_value = _mask_at(sends.value[sends.offset >= 0], len(self.history.values))
        has_moved_by_row = self.in_final_read_by_value[self.rows.value] & ~self.in_final_read_by_row
        is_legitimate: Mask = has_moved_by_row & ~was_told_offset_by_value[self.rows.value]
        return is_legitimate

    def truncatable_rows(
        self, faults: tuple[RecordedFault, ...], is_truncatable_queue: Mask, *, of_committed: bool
    ) -> tuple[Mask, Mask]:
        """Mark the rows (queue, offset, value) that a legitimate log truncation, as after a failover, may have removed,
        and in a second mask those of them for which no event suggests one.

        `is_truncatable_queue` marks the queues in which a truncation was possible at all. With `of_committed`, the rows
        count as committed.
        """
        history = self.history
        is_truncatable: Mask = is_truncatable_queue[self.rows.queue]
        lacks_evidence = np.zeros_like(is_truncatable)
        if is_truncatable.any() and len(history.sends):
            lifetimes = Lifetimes(self.rows.queue, self._send_times(), self._replacement_times())
            is_truncatable &= ~outside_possible_truncations(history, faults, lifetimes, of_committed=of_committed)
            if not of_committed:
                lacks_evidence = is_truncatable & outside_recorded_changes(history, faults, lifetimes)
        return is_truncatable, lacks_evidence

    def read_with_fewer_copies(self, faults: tuple[RecordedFault, ...]) -> Mask:
        """Mark the rows between whose send and first read an operator had made a node of their group wait for fewer
        copies."""
        history = self.history
        is_marked = np.zeros(len(self.rows), dtype=bool)
        if not changed_settings(history) or not len(history.sends):
            return is_marked
        observed = observe(history)
        sent_at = self._send_times()
        read_at = self._first_times(self.rows.of_entry, events=history.reads.returned[history.entries.read])
        for node, since, until in periods_with_fewer_copies(history, observed, faults):
            groups = {group for group in history.meta.groups if node in possible_members(history, observed, group)}
            is_of_group = np.array([split_queue(name).group in groups for name in history.queues], dtype=bool)
            is_marked |= is_of_group[self.rows.queue] & (read_at >= since) & (sent_at <= until)
        return is_marked

    def _send_times(self) -> Int:
        """Return for each row when its message was sent; -1 if no send is known."""
        history = self.history
        send_row = np.where(self.rows.value >= 0, self.send_by_value[self.rows.value], -1)
        return np.where(send_row >= 0, history.events.time[history.sends.invoked[send_row]], -1)

    def _replacement_times(self) -> Int:
        """Return for each row by when another message, which the final read found there, had its offset; else NEVER.

        That message was there when it was read, or when it or a later one of the final log was acknowledged. The
        result is not before the row's own first read, since a leader that returns may bring an older log back.
        """
        rows = self.rows
        is_kept = self.in_final_read_by_row
        history = self.history
        place_by_row = np.cumsum(_differs_from_previous(rows.queue, rows.offset)) - 1
        stored_at = np.where(is_kept, self._first_times(rows.of_send, events=history.sends.returned), NEVER)
        for of_queue in np.split(stored_at, np.flatnonzero(np.diff(rows.queue)) + 1):
            of_queue[::-1] = np.minimum.accumulate(of_queue[::-1])
        read_at = self._first_times(rows.of_entry, events=history.reads.returned[history.entries.read])
        time_by_place = np.full(len(rows), NEVER, dtype=np.int64)
        time_by_place[place_by_row[is_kept]] = np.minimum(stored_at, read_at)[is_kept]
        read_or_zero = np.where(read_at < NEVER, read_at, 0)
        replaced_at = np.maximum(time_by_place[place_by_row], read_or_zero)
        return np.where(is_kept, NEVER, replaced_at)

    def _first_times(self, reported_rows: Int, events: Int) -> Int:
        """Return for each row when one of these events first reported it; NEVER if none did."""
        has_row = reported_rows >= 0
        times = np.full(len(self.rows), NEVER, dtype=np.int64)
        np.minimum.at(times, reported_rows[has_row], self.history.events.time[events[has_row]])
        return times


@dataclass(frozen=True, slots=True, eq=False)
class _OffsetGuarantees:
    """Which rows must keep their offsets, and which rows and queues may rightly have been truncated."""

    is_acknowledged_by_row: Mask
    is_truncatable_by_row: Mask
    is_truncatable_after_read: Mask
    lacks_evidence_by_row: Mask
    is_truncatable_by_queue: Mask

    def revoke(self, recreation: Recreation, rows: _LogRows) -> None:
        """Drop the guarantees for the messages that a queue had before it was deleted and created again.

        They are treated as unacknowledged, and as allowed to vanish (truncatable).
        """
        predates_deletion = np.isin(rows.value, recreation.former_values)
        self.is_acknowledged_by_row[predates_deletion] = False
        self.is_truncatable_by_row[predates_deletion] = True
        self.is_truncatable_after_read[predates_deletion] = True
        self.lacks_evidence_by_row[predates_deletion] = False
        self.is_truncatable_by_queue[recreation.queue] = True  # its offsets start again, as after a truncation


def _offset_guarantees(
    reports: _ReportedOffsets, faults: tuple[RecordedFault, ...], recreations: Sequence[Recreation]
) -> _OffsetGuarantees:
    """Return which of the (queue, offset, message) rows that clients saw were acknowledged, and which rows and queues a
    legitimate log truncation may have hit, as after a failover."""
    history = reports.history
    of_committed = are_all_offsets_committed(history)
    is_truncatable_queue = truncatable_queues(history, faults, of_committed=of_committed)
    is_truncatable, lacks_evidence = reports.truncatable_rows(faults, is_truncatable_queue, of_committed=of_committed)
    is_truncatable_after_read = is_truncatable
    if history.meta.abilities.reads_committed and not of_committed:
        may_lose_committed = truncatable_queues(history, faults, of_committed=True)
        if_committed, lacks_if_committed = reports.truncatable_rows(faults, may_lose_committed, of_committed=True)
        is_unconfirmed = reports.read_with_fewer_copies(faults)
        is_truncatable_after_read = np.where(is_unconfirmed, is_truncatable, if_committed)
        lacks_evidence = np.where(is_unconfirmed, lacks_evidence, lacks_if_committed)
    guarantees = _OffsetGuarantees(
        is_acknowledged_by_row=reports.acknowledged_rows(),
        is_truncatable_by_row=is_truncatable,
        is_truncatable_after_read=is_truncatable_after_read,
        lacks_evidence_by_row=lacks_evidence,
        is_truncatable_by_queue=is_truncatable_queue,
    )
    for recreation in recreations:  # a queue was deleted and created again, so its old messages need not stay
        guarantees.revoke(recreation, reports.rows)
    return guarantees


def _unskippable_rows(reports: _ReportedOffsets, guarantees: _OffsetGuarantees) -> Mask:
    """Mark the rows (queue, offset, message) that no reader may skip: they were acknowledged, are in the final read, or
    cannot have been removed by a log truncation or an aborted transaction."""
    run_has_transactions = bool(reports.history.lab("transaction"))
    may_vanish = guarantees.is_truncatable_by_row | run_has_transactions  # with transactions, any row may be aborted
    return guarantees.is_acknowledged_by_row | reports.in_final_read_by_row | ~may_vanish


def _duplicates_from_retries(history: History, rows: _LogRows) -> Mask:
    """Mark the duplicates that retries left among the `rows` (queue, offset, value). If a retried message is stored at
    the offsets 5 and 6, and was acknowledged with 6, the row of offset 5 is marked."""
    is_retried_by_value = _retried_values(history)
    if not is_retried_by_value.any():
        return np.zeros(len(rows), dtype=bool)
    # `of_send` has for each send the number of the row that its acknowledgement named.
    is_acknowledged_offset = _mask_at(numbers=rows.of_send, count=len(rows))
    is_extra_copy: Mask = is_retried_by_value[rows.value] & ~is_acknowledged_offset
    return is_extra_copy


def _retried_values(history: History) -> Mask:
    """Mark the messages whose send was retried and then got an offset. If the client library retries on its own
    (`resends`), attempts cannot be counted, so all messages are marked."""
    if history.meta.claims.resends:
        return np.ones(len(history.values), dtype=bool)
    sends = history.sends
    has_offset = sends.offset >= 0
    return _mask_at(sends.value[has_offset & (sends.attempts > 1)], len(history.values))


def _clashing_rows(rows: _LogRows) -> Int:
    """Return the rows that repeat the queue and offset of the row before. Rows are sorted and distinct, so each of
    these has a second value at that offset. Unreadable values (-1) do not count."""
    known = np.flatnonzero(rows.value >= 0)
    is_first_at_offset = _differs_from_previous(rows.queue[known], rows.offset[known])
    return known[~is_first_at_offset]


def queue_logs(
    history: History, faults: tuple[RecordedFault, ...], drain: Drain, recreations: Sequence[Recreation] | None = None
) -> QueueLogs:
    """Reconstruct the queues' logs from all reads and acknowledgements, as one table of (queue, offset, message). The
    table also says which rows must survive (guarantees).

    `drain` is the run's final read. `recreations` lists the queues that were deleted and created again; by default they
    are derived from the `faults`.
    """
    reports = _ReportedOffsets(history, drain)  # what the brokers told the clients
    if recreations is None:
        recreations = find_recreations(history, faults, reports.in_final_read_by_value)
    return _as_queue_logs(reports, _offset_guarantees(reports, faults, recreations), recreations)


def _as_queue_logs(
    reports: _ReportedOffsets, guarantees: _OffsetGuarantees, recreations: Sequence[Recreation]
) -> QueueLogs:
    """Assemble `QueueLogs`, the table of each distinct (queue, offset, message) that clients were told."""
    rows = reports.rows
    sends = reports.history.sends
    value_count = len(reports.history.values)
    settled = _unskippable_rows(reports, guarantees)
    return QueueLogs(
        # By row:
        queue=rows.queue.astype(np.int32),
        offset=rows.offset,
        value=rows.value.astype(np.int32),
        rank=_dense_ranks(rows.queue, rows.offset, settled),  # the offsets, renumbered 0, 1, 2, ...
        settled=settled,  # no reader may skip the row
        observed=_mask_at(rows.of_entry, len(rows)),  # a read returned the row
        holds_promise=guarantees.is_acknowledged_by_row,
        in_drain=reports.in_final_read_by_row,
        revocable=guarantees.is_truncatable_by_row,
        revocable_after_read=guarantees.is_truncatable_after_read,
        revocable_without_evidence=guarantees.lacks_evidence_by_row,
        # By message (value number):
        promised=reports.is_acknowledged_by_value,
        attempted=_mask_at(sends.value, value_count),
        failed=_mask_at(sends.value[sends.type == FAIL], value_count),
        seen=_mask_at(reports.history.entries.value, value_count),  # a read returned it, at any offset
        drained=reports.in_final_read_by_value,
        sender=reports.send_by_value,
        # By queue:
        alias=reports.is_copy_queue,  # a retry queue or the like
        rewound=guarantees.is_truncatable_by_queue,
        # Others:
        entry_row=rows.of_entry,  # the row of each message of each read
        send_row=rows.of_send,
        clashes=_clashing_rows(rows),  # the rows with a second message at one offset
        recreations=recreations,
    )


def first_seen(history: History) -> Int:
    """Return for each message (by value number) when a read first returned it, as a rank in the order of all events;
    NEVER if none did."""
    entries = history.entries  # one for each message of each read
    is_readable = entries.value >= 0
    read_rows = entries.read[is_readable]
    completion_ranks = history.events.position[history.reads.returned[read_rows]]
    first_rank = np.full(len(history.values), NEVER, dtype=np.int64)
    np.minimum.at(first_rank, entries.value[is_readable], completion_ranks)
    return first_rank
