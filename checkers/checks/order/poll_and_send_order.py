"""C6, read-as-written, second part: the order in which each reader got messages and in which sends were stored, and how
far readers lagged.

Positions are compared as dense ranks among the settled offsets of a queue, so offsets without a message are no skips.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.subscriptions import unsubscribed_values
from checkers.facts.text import value_text
from checkers.history.columns import FAIL, HANDLE, MODE_SUBSCRIBE, NEVER, OK, POLL, READ, Int, Mask, Reads, equals_next
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Severity

LAG_QUEUES: Final = 64
"""The largest number of queues whose lag is listed one by one."""


def _entry_ranks(facts: Facts) -> Int:
    """Return the rank of each entry (a message that a read returned) among the messages of its queue. It is -1 if the
    offset is unknown, or was rightly given to another message later."""
    log_row = facts.logs.row_by_entry
    rank = np.full(len(log_row), -1, dtype=np.int64)
    rank[log_row >= 0] = facts.logs.rank[log_row[log_row >= 0]]
    return rank


def _follows_removal(facts: Facts, entries: Int) -> Mask:
    """Mark the entries (messages that reads returned) whose predecessor in the queue may have been removed by then, by
    a retention limit or an operator's command."""
    history = facts.history
    logs = facts.logs
    may_remove = history.meta.claims.limits or (facts.retention.by_commands.command >= 0).any()
    if not may_remove or not len(logs.value):
        return np.zeros(len(entries), dtype=bool)
    log_row = logs.row_by_entry[entries]
    previous_value = logs.value[np.maximum(log_row - 1, 0)]
    has_predecessor = (log_row > 0) & (previous_value >= 0)
    earliest_removal_ns = facts.retention.perhaps_gone[previous_value]
    read_rows = history.entries.read[entries]
    read_ns = history.events.time[history.reads.returned[read_rows]]
    result: Mask = has_predecessor & (earliest_removal_ns <= read_ns)
    return result


def _follows_consumed(facts: Facts, entries: Int) -> Mask:
    """For entries (messages that reads returned) that follow a gap in their batch, mark those where consumers have
    received all messages of the gap. Nothing is marked unless consuming removes a message in this system."""
    history = facts.history
    logs = facts.logs
    if not history.meta.claims.consuming_removes:
        return np.zeros(len(entries), dtype=bool)
    is_read_by_consumer = history.reads.group[history.entries.read] >= 0
    received = history.entries.value[is_read_by_consumer]
    unconsumed_so_far = np.cumsum(logs.keeps_offset_by_row & ~np.isin(logs.value, received))
    previous_row = logs.row_by_entry[entries - 1]
    last_skipped_row = logs.row_by_entry[entries] - 1
    result: Mask = unconsumed_so_far[last_skipped_row] == unconsumed_so_far[previous_row]
    return result


def _has_only_filtered_between(facts: Facts, earlier: Int, later: Int) -> Mask:
    """Mark the pairs of entries between which the queue has only messages that the reading group's filter rejects."""
    history = facts.history
    logs = facts.logs
    marked = np.zeros(len(later), dtype=bool)
    groups = history.reads.group[history.entries.read[later]]
    if not history.meta.traits.routes:  # no group has a filter
        return marked
    for number, group in enumerate(history.groups):
        is_rejected = (logs.value >= 0) & unsubscribed_values(history, group)[logs.value]
        wanted_so_far = np.cumsum(logs.keeps_offset_by_row & ~is_rejected)
        wanted_between: Int = wanted_so_far[logs.row_by_entry[later] - 1] - wanted_so_far[logs.row_by_entry[earlier]]
        marked |= (groups == number) & (wanted_between == 0)
    return marked


def _entry_value(facts: Facts, entry: int) -> str:
    return value_text(facts.history, int(facts.history.entries.value[entry]))


def _entry_text(facts: Facts, entry: int) -> str:
    """Return a message that a read returned as "offset: value"."""
    return f"{int(facts.history.entries.offset[entry])}: {_entry_value(facts, entry)}"


def _read_events(facts: Facts, read: int) -> tuple[int, int]:
    reads = facts.history.reads
    return int(reads.invoked[read]), int(reads.returned[read])


def _largest_first(marked: Mask, distances: Int) -> Int:
    """Return the marked indices, ordered by descending absolute distance."""
    indices = np.flatnonzero(marked)
    return indices[np.argsort(-np.abs(distances[indices]), kind="stable")]


def _by_severity(facts: Facts, reads: Int, wrong: Int) -> list[tuple[Severity, Int]]:
    """Divide `wrong`, which are indices into `reads`, into violations and notes. A jump of a subscribing consumer is
    only a note, since a rebalance may have moved its position."""
    is_subscribed = facts.history.reads.mode[reads[wrong]] == MODE_SUBSCRIBE
    return [(Severity.VIOLATION, wrong[~is_subscribed]), (Severity.NOTE, wrong[is_subscribed])]


def report_inside_polls(facts: Facts, findings: Findings) -> None:
    """Report neighbours in one batch that skip messages, go backwards, or have unused offsets between them."""
    entries = facts.history.entries
    if len(entries) < 2:
        return
    offset_step = np.diff(entries.offset)
    skips, goes_back, has_hole = _wrong_steps_in_batches(facts, offset_step)
    for kind, is_wrong, description in (
        ("int-poll-skip", skips, "skips messages that stand between them"),
        ("int-nonmonotonic-poll", goes_back, "goes backwards"),
        ("hole", has_hole, "leaves offsets between them that nobody ever saw filled"),
    ):
        wrong = _largest_first(is_wrong, offset_step)
        for entry in wrong[:KEPT_PER_TYPE].tolist():
            findings.found(_batch_anomaly(facts, kind, description, entry))
        findings.count_beyond_kept(kind, Severity.VIOLATION, total=len(wrong))


def _wrong_steps_in_batches(facts: Facts, offset_step: Int) -> tuple[Mask, Mask, Mask]:
    """Return which steps from one message of a batch to the next skip messages, go back, and leave offsets unused.

    Element i describes the step from row i of `history.entries` to row i + 1. A rank is a message's index in its queue.
    """
    rank = _entry_ranks(facts)
    has_rank = rank >= 0
    is_judged = _must_precede_next(facts) & has_rank[:-1] & has_rank[1:]
    rank_step = np.diff(rank)
    skips = is_judged & (rank_step > 1)
    after_skips = np.flatnonzero(skips) + 1
    is_excused = _follows_removal(facts, after_skips) | _follows_consumed(facts, after_skips)
    skips[skips] = ~is_excused
    goes_back = is_judged & (rank_step < 1)
    has_hole = is_judged & (rank_step == 1) & (offset_step > 1) & facts.history.meta.abilities.dense_positions
    return skips, goes_back, has_hole


def _must_precede_next(facts: Facts) -> Mask:
    """Mark the entries that share a batch with the next entry, if that batch must be in order and without gaps.

    Consumers that may share a queue are exempt, since they may get old messages among new ones.
    """
    reads = facts.history.reads
    read_of_entry = facts.history.entries.read
    is_ordered: Mask = (reads.gaps_allowed == 0) & (reads.kind != HANDLE)
    if not facts.history.meta.abilities.consumers_read_in_order:
        is_ordered &= reads.group < 0
    return equals_next(read_of_entry) & is_ordered[read_of_entry[1:]]


def _batch_anomaly(facts: Facts, kind: str, description: str, entry: int) -> Anomaly:
    """Return the violation for an entry and the next one of the same batch."""
    entries = facts.history.entries
    following = entry + 1
    read = int(entries.read[entry])
    queue = facts.queue_name(int(facts.history.reads.queue[read]))
    text = (
        f"one batch of {queue} returned {_entry_text(facts, entry)} and next "
        f"{_entry_text(facts, following)}; that {description}"
    )
    values = (_entry_value(facts, entry), _entry_value(facts, following))
    offsets = (int(entries.offset[entry]), int(entries.offset[following]))
    ops = _read_events(facts, read)
    return Anomaly(kind, Severity.VIOLATION, text, scope=queue, values=values, offsets=offsets, ops=ops, core=ops)


def report_between_polls(facts: Facts, findings: Findings) -> None:
    """Report polls that skip messages or go backwards, compared with the process's previous poll of that queue."""
    reads = facts.history.reads
    polls = np.flatnonzero((reads.kind == POLL) & ~facts.logs.holds_duplicates_by_queue[reads.queue])
    if not len(polls):
        return
    previous, current = _consecutive_polls(facts, polls)
    rank_step, skips, goes_back = _steps_between_polls(facts, previous, current)
    for kind, is_wrong in (("poll-skip", skips), ("nonmonotonic-poll", goes_back)):
        for severity, pairs in _by_severity(facts, current, _largest_first(is_wrong, rank_step)):
            for pair in pairs[:KEPT_PER_TYPE].tolist():
                findings.found(_jump_anomaly(facts, kind, severity, int(previous[pair]), int(current[pair])))
            findings.count_beyond_kept(kind, severity, total=len(pairs))


def _steps_between_polls(facts: Facts, previous: Int, current: Int) -> tuple[Int, Mask, Mask]:
    """Compare the last message of each `previous` poll with the first of the `current` one. Return how many messages
    apart they are in the queue (1 is right), which pairs skip messages without a reason, and which go back."""
    reads = facts.history.reads
    last_entry = reads.stop[previous] - 1
    first_entry = reads.start[current]
    rank = _entry_ranks(facts)
    have_ranks = (rank[last_entry] >= 0) & (rank[first_entry] >= 0)
    rank_step = rank[first_entry] - rank[last_entry]
    may_skip = _follows_removal(facts, first_entry) | _has_only_filtered_between(facts, last_entry, first_entry)
    skips = have_ranks & (rank_step > 1) & ~may_skip
    goes_back = have_ranks & (rank_step < 1)
    return rank_step, skips, goes_back


def _consecutive_polls(facts: Facts, polls: Int) -> tuple[Int, Int]:
    """Pair each non-empty poll with the last successful, non-empty poll of the same process and queue before it.

    Returns the earlier and the later rows of `Reads`. No pair spans a reset of the position: a seek, an offset that
    the broker moved, or a lost assignment.
    """
    reads = facts.history.reads
    polls = polls[np.lexsort((reads.returned[polls], reads.queue[polls], reads.process[polls]))]
    has_messages = reads.stop[polls] > reads.start[polls]
    is_same_reader = equals_next(reads.process[polls]) & equals_next(reads.queue[polls])
    is_reset = reads.clear[polls] == 1
    is_reset[0] = True
    is_reset[1:] |= ~is_same_reader
    last_success = _last_marked_index(has_messages & (reads.type[polls] == OK))
    previous_success = np.concatenate([[-1], last_success[:-1]])
    is_paired = has_messages & (previous_success >= _last_marked_index(is_reset))
    return polls[previous_success[is_paired]], polls[is_paired]


def _last_marked_index(marked: Mask) -> Int:
    """Return for each element the index of the last True up to it, or -1: [False, True, False] gives [-1, 1, 1]."""
    return np.maximum.accumulate(np.where(marked, np.arange(len(marked)), -1))


def _jump_anomaly(facts: Facts, kind: str, severity: Severity, previous: int, current: int) -> Anomaly:
    """Return the finding for the poll `current`, which did not go on where the poll `previous` had ended."""
    history = facts.history
    reads = history.reads
    last_entry = int(reads.stop[previous]) - 1
    first_entry = int(reads.start[current])
    offsets = (int(history.entries.offset[last_entry]), int(history.entries.offset[first_entry]))
    queue = int(reads.queue[current])
    name = facts.queue_name(queue)
    skipped = _values_between(facts, queue, *offsets)
    values = tuple(value_text(history, value) for value in skipped[:8].tolist())
    if kind == "poll-skip":
        description = f"skipping what stands between ({len(skipped)}: {', '.join(values)})"
    else:
        description = "going backwards"
    text = (
        f"process {int(reads.process[current])} read {name} up to {_entry_text(facts, last_entry)} and then went on "
        f"with {_entry_text(facts, first_entry)}, {description}"
    )
    ops = _read_events(facts, previous) + _read_events(facts, current)
    return Anomaly(kind, severity, text, scope=name, values=values, offsets=offsets, ops=ops, core=ops)


def _values_between(facts: Facts, queue: int, after: int, before: int) -> Int:
    """Return the values that a queue holds strictly between two offsets."""
    logs = facts.logs
    rows = slice(*logs.span(queue))
    is_between = (logs.offset[rows] > after) & (logs.offset[rows] < before)
    return logs.value[rows][is_between & logs.keeps_offset_by_row[rows]]


def report_requested_offsets(facts: Facts, findings: Findings) -> None:
    """Report reads that asked for an offset and did not begin with the first message at or after it."""
    reads = facts.history.reads
    rows = _reads_from_offset(facts)
    if not len(rows):
        return
    first_entry = reads.start[rows]
    first_offset = facts.history.entries.offset[first_entry]
    skipped_row = _first_row_between(facts, reads.queue[rows], reads.requested_offset[rows], first_offset)
    skips = (skipped_row >= 0) & ~_may_follow_gap(facts, first_entry)
    goes_back = first_offset < reads.requested_offset[rows]
    for kind, is_wrong in (("poll-skip", skips), ("nonmonotonic-poll", goes_back)):
        for severity, wrong in _by_severity(facts, rows, np.flatnonzero(is_wrong)):
            for index in wrong[:KEPT_PER_TYPE].tolist():
                findings.found(_wrong_start_anomaly(facts, kind, severity, int(rows[index]), int(skipped_row[index])))
            findings.count_beyond_kept(kind, severity, total=len(wrong))


def _may_follow_gap(facts: Facts, first_entries: Int) -> Mask:
    """Given the first message of several reads, mark those before which the read may rightly have skipped others."""
    may_follow_gap = _follows_removal(facts, first_entries)
    if not facts.history.meta.abilities.dense_positions:
        # A deposed leader may have given the next message a higher position than its successor gave to others.
        was_discarded = _entry_ranks(facts)[first_entries] < 0
        may_follow_gap |= was_discarded
    return may_follow_gap


def _reads_from_offset(facts: Facts) -> Int:
    """Return the successful reads and polls that asked for an offset, returned messages, and must not skip any."""
    reads = facts.history.reads
    is_read_or_poll = (reads.kind == POLL) | (reads.kind == READ)
    has_messages = (reads.type == OK) & (reads.stop > reads.start)
    must_not_skip = (reads.gaps_allowed == 0) & ~facts.logs.holds_duplicates_by_queue[reads.queue]
    return np.flatnonzero(is_read_or_poll & (reads.requested_offset >= 0) & has_messages & must_not_skip)


def _first_row_between(facts: Facts, queues: Int, begins: Int, ends: Int) -> Int:
    """Return for each queue the first row of the logs with `begin <= offset < end`, or -1 if it has none. Only
    `settled` rows count: those that no failover has rightly discarded."""
    logs = facts.logs
    settled = np.flatnonzero(logs.keeps_offset_by_row)
    # Queue and offset are packed into one sorted key, so that one binary search serves all queues.
    stride = max(int(logs.offset.max(initial=0)), int(begins.max())) + 1
    keys = logs.queue[settled].astype(np.int64) * stride + logs.offset[settled]
    queue_keys = queues.astype(np.int64) * stride
    first = np.searchsorted(keys, queue_keys + begins)
    exists = first < np.searchsorted(keys, queue_keys + ends)
    rows = np.full(len(queues), -1, dtype=np.int64)
    rows[exists] = settled[first[exists]]
    return rows


def _wrong_start_anomaly(facts: Facts, kind: str, severity: Severity, read: int, skipped_row: int) -> Anomaly:
    """Return the finding for a read that did not begin at its requested offset. `skipped_row` is the first row of the
    logs that it left out, or -1."""
    history = facts.history
    reads = history.reads
    queue = facts.queue_name(int(reads.queue[read]))
    requested = int(reads.requested_offset[read])
    first_entry = int(reads.start[read])
    text = (
        f"process {int(reads.process[read])} asked for {queue} from {history.meta.words.position} {requested} on "
        f"and was given {_entry_text(facts, first_entry)} first"
    )
    if skipped_row >= 0:
        text += f", leaving out {value_text(history, int(facts.logs.value[skipped_row]))}"
    offsets = (requested, int(history.entries.offset[first_entry]))
    ops = _read_events(facts, read)
    return Anomaly(kind, severity, text, scope=queue, offsets=offsets, ops=ops, core=ops)


def report_send_order(facts: Facts, findings: Findings) -> None:
    """Report messages that one process sent to one queue, and that are stored in another order.

    Messages of transactions and timers are exempt, since they get their offset only when they are committed or due.
    """
    sends = facts.history.sends
    traits = facts.history.meta.traits
    is_placed_later = traits.is_delayed or (traits.in_transactions and not traits.processes_inputs)
    if not len(sends) or is_placed_later:
        return
    queue, rank = _stored_places(facts)
    earlier, later = _consecutive_sends(facts, queue, rank)
    for kind, severity, is_wrong in _misordered_pairs(facts, earlier, later, rank):
        pairs = np.flatnonzero(is_wrong)
        for pair in pairs[:KEPT_PER_TYPE].tolist():
            first = int(earlier[pair])
            findings.found(_send_order_anomaly(facts, kind, severity, int(queue[first]), first, int(later[pair])))
        findings.count_beyond_kept(kind, severity, total=len(pairs))


def _misordered_pairs(facts: Facts, earlier: Int, later: Int, rank: Int) -> Iterator[tuple[str, Severity, Mask]]:
    """Yield each type of finding with a mask of the pairs of consecutive sends (`earlier`, `later`) that have it.

    `rank` has for each send its message's index in the queue. The prefix "int-" means inside one batch.
    """
    sends = facts.history.sends
    rank_step = rank[later] - rank[earlier]
    is_reversed = rank_step < 1
    is_one_batch = sends.invoked[earlier] == sends.invoked[later]
    is_retried = (sends.attempts[earlier] > 1) | (sends.attempts[later] > 1)
    yield "nonmonotonic-send", Severity.VIOLATION, is_reversed & ~is_one_batch & ~is_retried
    yield "int-nonmonotonic-send", Severity.VIOLATION, is_reversed & is_one_batch
    yield "int-send-skip", Severity.NOTE, (rank_step > 1) & is_one_batch


def _stored_places(facts: Facts) -> tuple[Int, Int]:
    """Return for each send the queue that holds its message, and the message's rank there; -1 if they are unknown."""
    history = facts.history
    logs = facts.logs
    queue_of = np.full(len(history.values), -1, dtype=np.int64)
    rank_of = np.full(len(history.values), -1, dtype=np.int64)
    rows = np.flatnonzero(logs.keeps_offset_by_row & (logs.value >= 0))[
        ::-1
    ]  # reversed, so that the first copy of a value counts
    queue_of[logs.value[rows]] = logs.queue[rows]
    rank_of[logs.value[rows]] = logs.rank[rows]
    return queue_of[history.sends.value], rank_of[history.sends.value]


def _consecutive_sends(facts: Facts, queue: Int, rank: Int) -> tuple[Int, Int]:
    """Pair each stored send with the next one of the same process and queue. Returns the earlier and the later rows."""
    sends = facts.history.sends
    stored = np.flatnonzero((rank >= 0) & (sends.type != FAIL))
    ordered = stored[np.lexsort((stored, queue[stored], sends.process[stored]))]
    is_pair = equals_next(sends.process[ordered]) & equals_next(queue[ordered])
    return ordered[:-1][is_pair], ordered[1:][is_pair]


def _send_order_anomaly(facts: Facts, kind: str, severity: Severity, queue: int, first: int, second: int) -> Anomaly:
    """Return the finding for two consecutive sends whose messages are stored apart or in reverse order."""
    sends = facts.history.sends
    name = facts.queue_name(queue)
    values = tuple(value_text(facts.history, int(sends.value[row])) for row in (first, second))
    problem = "others stand between them" if kind == "int-send-skip" else "they stand the other way round"
    text = f"process {int(sends.process[first])} sent {values[0]} and then {values[1]} to {name}, and {problem}"
    ops = sends.events_of(first) + sends.events_of(second)
    return Anomaly(kind, severity, text, scope=name, values=values, ops=ops, core=ops)


def measure_lag(facts: Facts, findings: Findings) -> None:
    """Record the largest lag of a reader, overall and by queue.

    The lag of a read is how long the oldest message that the reader still lacked had been known to exist.
    """
    if not len(facts.logs.queue):
        return
    worst_ns = 0
    worst_at_ns = 0
    by_queue: dict[str, float] = {}
    for queue, lag_ns, at_ns in _largest_lags(facts):
        if len(by_queue) < LAG_QUEUES:
            by_queue[facts.queue_name(queue)] = round(lag_ns / 1e9, 6)
        if lag_ns > worst_ns:
            worst_ns = lag_ns
            worst_at_ns = at_ns
    findings.metrics["largest lag s"] = round(worst_ns / 1e9, 6)
    if worst_ns:
        findings.metrics["largest lag at s"] = round(worst_at_ns / 1e9, 3)
        findings.details["lag by queue s"] = by_queue


def _largest_lags(facts: Facts) -> Iterator[tuple[int, int, int]]:
    """Yield each queue that was read, with the largest lag of a read and the time of that read, in nanoseconds."""
    reads = facts.history.reads
    known_since = _known_since(facts)
    highest_offset_by_read = _highest_offsets(facts)
    for queue, read_rows in _successful_reads_by_queue(reads):
        log_start, log_stop = facts.logs.span(queue)
        if log_start == log_stop:
            continue
        read_ns = facts.history.events.time[reads.invoked[read_rows]]
        positions = _reader_positions(reads, read_rows, highest_offset_by_read)
        lags = _lags(facts.logs.offset[log_start:log_stop], known_since[log_start:log_stop], positions, read_ns)
        worst = int(lags.argmax())
        yield queue, int(lags[worst]), int(read_ns[worst])


def _successful_reads_by_queue(reads: Reads) -> Iterator[tuple[int, Int]]:
    """Yield each queue with the rows of its successful reads and polls, in the order in which they returned."""
    is_read_or_poll = (reads.kind == POLL) | (reads.kind == READ)
    rows = np.flatnonzero(is_read_or_poll & (reads.type == OK))
    rows = rows[np.lexsort((reads.returned[rows], reads.queue[rows]))]
    sorted_queues = reads.queue[rows]
    for queue in np.unique(sorted_queues).tolist():
        start, stop = np.searchsorted(sorted_queues, [queue, queue + 1])
        yield queue, rows[start:stop]


def _lags(offsets: Int, known_since: Int, positions: Int, read_ns: Int) -> Int:
    """Return for each read how long a message beyond the reader's position had been known to exist.

    `offsets` and `known_since` describe the messages of one queue, and `positions` and `read_ns` its reads.
    """
    this_or_later_known_since = np.minimum.accumulate(known_since[::-1])[::-1]
    first_unread = np.searchsorted(offsets, positions + 1)
    is_behind = (positions >= 0) & (first_unread < len(offsets))
    lags = np.zeros(len(positions), dtype=np.int64)
    lags[is_behind] = read_ns[is_behind] - this_or_later_known_since[first_unread[is_behind]]
    lags[lags < 0] = 0
    return lags


def _known_since(facts: Facts) -> Int:
    """Return for each row of the logs when an answer to a send or a read first showed it. It is NEVER for a message
    that a failover has rightly discarded."""
    history = facts.history
    logs = facts.logs
    known_since = np.full(len(logs.queue), NEVER, dtype=np.int64)
    sends = np.flatnonzero(logs.row_by_send >= 0)
    answered_ns = history.events.time[history.sends.returned[sends]]
    np.minimum.at(known_since, logs.row_by_send[sends], answered_ns)

    entries = np.flatnonzero(logs.row_by_entry >= 0)  # the messages that reads returned
    reads = history.entries.read[entries]
    read_ns = history.events.time[history.reads.returned[reads]]
    np.minimum.at(known_since, logs.row_by_entry[entries], read_ns)
    known_since[~logs.keeps_offset_by_row] = NEVER
    return known_since


def _highest_offsets(facts: Facts) -> Int:
    """Return for each read the highest offset that it returned, or -1."""
    entries = facts.history.entries
    is_in_logs = facts.logs.row_by_entry >= 0
    highest = np.full(len(facts.history.reads), -1, dtype=np.int64)
    np.maximum.at(highest, entries.read[is_in_logs], entries.offset[is_in_logs])
    return highest


def _reader_positions(reads: Reads, rows: Int, highest: Int) -> Int:
    """Return for each of these reads the highest offset that its process had got since its last seek, or -1. `highest`
    has the highest offset of every single read."""
    positions = []
    by_process: dict[int, int] = {}
    columns = zip(reads.process[rows].tolist(), highest[rows].tolist(), reads.clear[rows].tolist(), strict=True)
    for process, offset, follows_seek in columns:
        previous = -1 if follows_seek else by_process.get(process, -1)
        by_process[process] = max(offset, previous)
        positions.append(by_process[process])
    return np.array(positions, dtype=np.int64)
