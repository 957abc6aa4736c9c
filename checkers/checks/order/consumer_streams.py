"""Extracts from a history the sequence of messages that each consumer took from each queue, for the FIFO check.

Such a sequence, with the times of its deliveries, is called a stream.
"""

from collections.abc import Iterator
from dataclasses import dataclass

import numpy as np

from checkers.checks.order.contradicting_offsets import keeps_offset
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.queues.read_order import ranks_of
from checkers.history.columns import FAIL, MODE_ASSIGN, NEVER, OK, POLL, History, Int, Mask, equals_next
from checkers.linearizability.decision import Decision
from checkers.linearizability.delivery_contracts import first_deliveries


@dataclass(frozen=True, slots=True, eq=False)
class Stream:
    """What one consumer took out of one queue, with one row for the first delivery of each message.

    `value` is the number of its value. The message was taken between the positions `begin` and `end` (`NEVER`: open),
    which the events `asked` and `answered` show. `again` counts the other deliveries.
    """

    queue: int
    queue_name: str
    consumer: str
    value: Int
    begin: Int
    end: Int
    asked: Int
    answered: Int
    again: int


@dataclass(frozen=True, slots=True, eq=False)
class JudgedStream:
    """A stream and the sends of its queue in the rows that the engine judged: first the sends, then the deliveries."""

    stream: Stream
    send_rows: Int
    decision: Decision


def has_streams(facts: Facts) -> bool:
    """Tell whether some consumer read a queue in such a way that its order can be judged."""
    judged, _ = streams(facts)
    return bool(judged)


def streams(facts: Facts) -> tuple[list[Stream], list[str]]:
    """Return (the streams whose order can be checked, a text for each other stream that says why not).

    A stream is what one consumer read from one queue. An empty one is not checked.
    """
    judged: list[Stream] = []
    not_judged: list[str] = []
    two_masters_reasons = _groups_with_two_masters(facts)
    for queue, consumer, reads in _polls_by_queue_and_consumer(facts):
        queue_name = facts.queue_name(queue)
        broker_group = split_queue(queue_name).group
        reason = two_masters_reasons.get(broker_group) or _why_gaps_are_allowed(facts, reads)
        if reason:
            not_judged.append(f"{queue_name} as {consumer} read it: {reason}")
        elif (stream := _stream_of(facts, queue, consumer, reads)) is not None:
            judged.append(stream)
    return judged, not_judged


def _why_gaps_are_allowed(facts: Facts, read_rows: Int) -> str:
    """Return why one consumer's reads of a queue may rightly lack messages, or "" if they must have all."""
    reads = facts.history.reads
    if (reads.mode[read_rows] != MODE_ASSIGN).any():
        return "without an assignment of its own, so others may have read between"
    if (reads.gaps_allowed[read_rows] == 1).any():
        return "by a filter or while queues moved, so messages may be left out"
    if _seeks_past_unread(facts, read_rows):
        return "from a position beyond messages that it had not read"
    return ""


def _groups_with_two_masters(facts: Facts) -> dict[str, str]:
    """Return {broker group: reason} for the groups in which the test itself may have caused two masters.

    That happens if it promoted a replica after a kill that it could not verify: the old master may still be serving.
    """
    reasons: dict[str, str] = {}
    for group, meta in facts.history.meta.groups.items():
        promotion_times = [
            step.inject_begin for step in facts.faults if step.has(Effect.PROMOTES) and step.touches(meta.nodes)
        ]
        for fault in facts.faults:
            precedes_promotion = any(fault.inject_begin < time for time in promotion_times)
            is_unproven_kill = fault.has(Effect.ENDS_PROCESS) and not fault.is_injection_proven
            if precedes_promotion and is_unproven_kill and fault.touches(meta.nodes):
                reasons[group] = f"{fault.title} is not proven, so the old master may serve beside the promoted one"
    return reasons


def _polls_by_queue_and_consumer(facts: Facts) -> Iterator[tuple[int, str, Int]]:
    """Yield (queue number, consumer's name, indices of its polls in order) for every consumer of every queue."""
    polls = _polls_of_original_queues(facts)
    if not len(polls):
        return
    for rows in _split_by_queue_and_consumer(facts, polls):
        first = int(rows[0])
        yield int(facts.history.reads.queue[first]), _consumer_name(facts.history, first), rows.astype(np.int64)


def _polls_of_original_queues(facts: Facts) -> Int:
    """Return the polls that may have taken messages (all but failed ones), except from retry queues and the like."""
    reads = facts.history.reads
    if not len(reads):
        return np.zeros(0, np.int64)
    holds_duplicates = facts.logs.holds_duplicates_by_queue[reads.queue]
    return np.flatnonzero((reads.kind == POLL) & (reads.type != FAIL) & ~holds_duplicates)


def _consumer_name(history: History, read_row: int) -> str:
    """Return who made a read: its group, or its process if it has no group."""
    group = int(history.reads.group[read_row])
    return f"group {history.groups[group]}" if group >= 0 else f"process {int(history.reads.process[read_row])}"


def _split_by_queue_and_consumer(facts: Facts, read_rows: Int) -> list[Int]:
    """Split rows of `Reads` into one array for each queue and consumer, in the order in which the reads began."""
    reads = facts.history.reads
    consumers = _consumer_keys(facts.history)
    ordered = read_rows[np.lexsort((reads.begin[read_rows], consumers[read_rows], reads.queue[read_rows]))]
    return np.split(ordered, _change_indices(reads.queue[ordered], consumers[ordered]))


def _consumer_keys(history: History) -> Int:
    """Return a key for the consumer of each read: its group's number or, without a group, a negative process key."""
    process_keys = -2 - history.reads.process.astype(np.int64)  # negative even for the process -1
    return np.where(history.reads.group >= 0, history.reads.group, process_keys)


def _change_indices(first: Int, second: Int) -> Int:
    """Return the indices at which either array changes its value: [1, 1, 2, 2] and [5, 5, 5, 6] give [2, 3]."""
    is_same_as_next = equals_next(first) & equals_next(second)
    return np.flatnonzero(~is_same_as_next) + 1


def _entries_of_reads(facts: Facts, reads: Int) -> tuple[Int, Int]:
    """Expand reads into the messages that they returned, which are the rows `start:stop` of `history.entries`.

    Returns two arrays with one element for each message: its row, and the index of its read in `reads`.
    """
    start = facts.history.reads.start[reads]
    stop = facts.history.reads.stop[reads]
    sizes = stop - start
    read_index = np.repeat(np.arange(len(reads)), sizes)  # the sizes [2, 3] give [0, 0, 1, 1, 1]
    entries_before_read = np.cumsum(sizes) - sizes
    index_in_read = np.arange(len(read_index)) - entries_before_read[read_index]  # and [0, 1, 0, 1, 2]
    return start[read_index] + index_in_read, read_index


def _seeks_past_unread(facts: Facts, reads: Int) -> bool:
    """Tell whether a consumer skipped messages by a seek, or by starting in the middle of the queue.

    For example, it read messages 0 to 4, made a seek, and got message 8 next. The first read counts as following a
    seek.
    """
    lowest_ranks, highest_ranks = _rank_ranges(facts, reads)  # by read; a rank is a message's index in its queue
    has_messages = highest_ranks >= 0  # -1: an empty read
    if not has_messages.any():
        return False
    # From here on, arrays have one element for each non-empty read.
    skips_unread = lowest_ranks[has_messages] > _first_unread_rank_by_read(highest_ranks[has_messages])
    return bool((skips_unread & _follows_seek(facts, reads, has_messages)).any())


def _first_unread_rank_by_read(highest_by_read: Int) -> Int:
    """Return for each read the index after the highest one of all earlier reads: [4, 2, 7] gives [0, 5, 5]."""
    highest_so_far = np.maximum.accumulate(highest_by_read)
    return np.concatenate([[0], highest_so_far[:-1] + 1])


def _follows_seek(facts: Facts, read_rows: Int, has_messages: Mask) -> Mask:
    """Tell for each non-empty read of a consumer whether it made a seek since its previous non-empty read.

    Seeks before empty reads count too, so a running total of seeks is compared. The two arrays are parallel.
    """
    seeks_so_far = np.cumsum(_begins_at_new_position(facts, read_rows))
    new_seeks: Int = np.diff(seeks_so_far[has_messages], prepend=0)
    return new_seeks > 0


def _begins_at_new_position(facts: Facts, read_rows: Int) -> Mask:
    """Mark those of a consumer's reads that may begin at any offset.

    These are its first read, reads after a seek (`clear`), and reads for which another process of the group took over.
    """
    reads = facts.history.reads
    is_new: Mask = reads.clear[read_rows] == 1
    is_new[0] = True
    is_new[1:] |= ~equals_next(reads.process[read_rows])
    return is_new


def _rank_ranges(facts: Facts, reads: Int) -> tuple[Int, Int]:
    """Return the lowest and the highest rank (a message's index in its queue) that each of these reads returned. They
    are NEVER and -1 for a read without a ranked message."""
    read_index, ranks = _known_ranks(facts, reads)
    lowest = np.full(len(reads), NEVER, dtype=np.int64)
    np.minimum.at(lowest, read_index, ranks)
    highest = np.full(len(reads), -1, dtype=np.int64)
    np.maximum.at(highest, read_index, ranks)
    return lowest, highest


def _known_ranks(facts: Facts, reads: Int) -> tuple[Int, Int]:
    """Return (index in `reads`, index in the queue) for the messages of these reads whose place is known."""
    entries, read_index = _entries_of_reads(facts, reads)
    ranks = ranks_of(facts, facts.logs.row_by_entry[entries])
    is_known = ranks >= 0
    return read_index[is_known], ranks[is_known]


def _stream_of(facts: Facts, queue: int, consumer: str, reads: Int) -> Stream | None:
    """Return the first delivery of each message in a consumer's `reads`, or None if they have no message.

    A message that came several times gets the earliest begin and the earliest end of those reads.
    """
    values, read_rows = _delivered_values(facts, reads)
    if not len(values):
        return None
    distinct_values, first_begun_reads, first_ended_reads = _first_reads(facts.history, values, read_rows)
    redelivery_count = len(values) - len(distinct_values)
    return Stream(
        queue=queue,
        queue_name=facts.queue_name(queue),
        consumer=consumer,
        value=distinct_values,
        # Positions in the history, for the check of the order:
        begin=facts.history.reads.begin[first_begun_reads],
        end=_read_ends_or_never(facts.history, first_ended_reads),  # NEVER for a read that did not succeed
        # Indices of the same events, for the report:
        asked=facts.history.reads.invoked[first_begun_reads].astype(np.int64),
        answered=facts.history.reads.returned[first_ended_reads].astype(np.int64),
        again=redelivery_count,
    )


def _first_reads(history: History, values: Int, read_rows: Int) -> tuple[Int, Int, Int]:
    """Return three parallel arrays: each distinct message, its read that began first, and its read that ended first.

    `values` (message numbers) and `read_rows` have one element for each delivery, so a redelivered message occurs
    several times. A read that did not succeed counts as never ending.
    """
    begun_index, ended_index = first_deliveries(
        values, history.reads.begin[read_rows], _read_ends_or_never(history, read_rows)
    )
    return values[begun_index], read_rows[begun_index], read_rows[ended_index]


def _read_ends_or_never(history: History, read_rows: Int) -> Int:
    """Return where in the history each read ended, or NEVER if it did not succeed."""
    return np.where(history.reads.type[read_rows] == OK, history.reads.end[read_rows], NEVER)


def _delivered_values(facts: Facts, reads: Int) -> tuple[Int, Int]:
    """Return two parallel arrays: the numbers of the messages that these reads returned, and the read of each.

    Unreadable messages (-1) are left out, and so are those that a failover discarded.
    """
    entries, read_index = _entries_of_reads(facts, reads)
    values = facts.history.entries.value[entries].astype(np.int64)
    read_rows = reads[read_index]
    is_kept = (values >= 0) & ~_was_discarded(facts, entries)
    return values[is_kept], read_rows[is_kept]


def _was_discarded(facts: Facts, entries: Int) -> Mask:
    """Mark the delivered messages (`entries`) that lost their offset because a failover legally truncated the log."""
    log_rows = facts.logs.row_by_entry[entries]  # each one's (queue, offset, message) in the logs; -1: none
    was_in_log: Mask = log_rows >= 0
    return was_in_log & ~keeps_offset(facts, log_rows)
