"""C6, read-as-written, second part: the order in which each reader got messages and in which sends were stored, and how
far readers lagged.

Positions are compared as dense ranks among the settled offsets of a queue, so offsets without a message are no skips.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import numpy as np

from checkers.checks.capped_findings import report_capped
from checkers.checks.order.log_rows import ranks_of
from checkers.checks.order.reader_lag import largest_lags, read_times_ns
from checkers.facts.facts import Facts
from checkers.facts.subscriptions import unsubscribed_values
from checkers.facts.text import value_text
from checkers.history.columns import (
    FAIL,
    HANDLE,
    MODE_SUBSCRIBE,
    OK,
    POLL,
    READ,
    Int,
    Mask,
    Reads,
    equals_next,
    mask_of,
)
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Severity

LAG_QUEUES: Final = 64
"""The largest number of queues whose lag is listed one by one."""


def _has_messages(reads: Reads) -> Mask:
    """Mark the reads that returned a message. `start` and `stop` delimit their rows in the table of entries."""
    return reads.stop > reads.start


def _follows_removal(facts: Facts, entries: Int) -> Mask:
    """Mark the entries (messages that reads returned) whose predecessor in the queue may have been removed by then, by
    a retention limit or an operator's command."""
    if not _may_remove_messages(facts) or not len(facts.logs.value):
        return np.zeros(len(entries), dtype=bool)
    previous_values = _values_of_previous_rows(facts, facts.logs.row_by_entry[entries])
    earliest_removal_ns = facts.retention.perhaps_gone[previous_values]
    has_predecessor: Mask = previous_values >= 0
    return has_predecessor & (earliest_removal_ns <= read_times_ns(facts.history, entries))


def _may_remove_messages(facts: Facts) -> bool:
    """Tell whether the run has a retention limit, or an operator's command that may have removed a message."""
    removing_command_by_value = facts.retention.by_commands.command  # -1: none
    return bool(facts.history.meta.claims.limits or (removing_command_by_value >= 0).any())


def _values_of_previous_rows(facts: Facts, log_rows: Int) -> Int:
    """Return the value in the row before each of these log rows, whatever its queue; -1 if there is none."""
    return np.where(log_rows > 0, facts.logs.value[np.maximum(log_rows - 1, 0)], -1)


def _follows_consumed(facts: Facts, entries: Int) -> Mask:
    """For entries (messages that reads returned) that follow a gap in their batch, mark those where consumers have
    received all messages of the gap. Nothing is marked unless consuming removes a message in this system."""
    history = facts.history
    if not history.meta.claims.consuming_removes:
        return np.zeros(len(entries), dtype=bool)
    is_read_by_group = history.reads.group[history.entries.read] >= 0
    is_consumed_by_row = np.isin(facts.logs.value, history.entries.value[is_read_by_group])
    return _are_all_marked_between(facts, is_consumed_by_row, earlier=entries - 1, later=entries)


def _are_all_marked_between(facts: Facts, is_marked_by_row: Mask, *, earlier: Int, later: Int) -> Mask:
    """Tell for each pair of entries (messages that reads returned) whether all log rows between them are marked.

    Rows that a failover has discarded do not count. The logs are sorted by queue and offset.
    """
    unmarked_so_far = np.cumsum(facts.logs.keeps_offset_by_row & ~is_marked_by_row)
    row_before_gap = facts.logs.row_by_entry[earlier]
    last_row_of_gap = facts.logs.row_by_entry[later] - 1
    has_no_unmarked: Mask = unmarked_so_far[last_row_of_gap] == unmarked_so_far[row_before_gap]
    return has_no_unmarked


def _has_only_filtered_between(facts: Facts, earlier: Int, later: Int) -> Mask:
    """Mark the pairs of entries between which the queue has only messages that the reading group's filter rejects."""
    history = facts.history
    marked = np.zeros(len(later), dtype=bool)
    if not history.meta.traits.routes:  # no group has a filter
        return marked
    group_by_pair = history.reads.group[history.entries.read[later]]
    for number, name in enumerate(history.groups):
        all_rejected = _are_all_marked_between(facts, _is_rejected_by_filter(facts, name), earlier=earlier, later=later)
        marked |= all_rejected & (group_by_pair == number)
    return marked


def _is_rejected_by_filter(facts: Facts, group: str) -> Mask:
    """Mark the readable log rows whose message a group does not subscribe to."""
    is_readable: Mask = facts.logs.value >= 0
    return is_readable & unsubscribed_values(facts.history, group)[facts.logs.value]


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


def _indices_by_severity(facts: Facts, wrong_reads: Int) -> list[tuple[Severity, Int]]:
    """Divide the indices of `wrong_reads` into violations and notes. A jump of a subscribing consumer is only a note,
    since a rebalance may have moved its position."""
    is_subscribed = facts.history.reads.mode[wrong_reads] == MODE_SUBSCRIBE
    return [(Severity.VIOLATION, np.flatnonzero(~is_subscribed)), (Severity.NOTE, np.flatnonzero(is_subscribed))]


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
    """Return which steps from one message of a batch to the next skip messages, go back, and leave offsets unused."""
    messages_apart, is_judged = _steps_in_batches(facts)
    skips = _without_excused_skips(facts, is_judged & (messages_apart > 1))
    goes_back = is_judged & (messages_apart < 1)
    must_use_every_offset = facts.history.meta.abilities.dense_positions
    has_hole = is_judged & (messages_apart == 1) & (offset_step > 1) & must_use_every_offset
    return skips, goes_back, has_hole


def _steps_in_batches(facts: Facts) -> tuple[Int, Mask]:
    """Return for each message read how many messages further the next one is in the queue, and where that must be 1."""
    index_in_queue = ranks_of(facts, facts.logs.row_by_entry)
    is_known = index_in_queue >= 0
    are_both_known = is_known[:-1] & is_known[1:]
    return np.diff(index_in_queue), _must_precede_next(facts) & are_both_known


def _without_excused_skips(facts: Facts, is_before_gap: Mask) -> Mask:
    """Of the entries that a gap follows in their batch, unmark those whose gap retention or consumers explain."""
    before_gap = np.flatnonzero(is_before_gap)
    after_gap = before_gap + 1
    is_excused = _follows_removal(facts, after_gap) | _follows_consumed(facts, after_gap)
    return mask_of(before_gap[~is_excused], len(is_before_gap))


def _must_precede_next(facts: Facts) -> Mask:
    """Tell for each entry (a message that a read returned) but the last whether the next is in its gapless batch."""
    read_by_entry = facts.history.entries.read
    is_in_same_batch = equals_next(read_by_entry)
    return is_in_same_batch & _must_be_gapless(facts)[read_by_entry[:-1]]


def _must_be_gapless(facts: Facts) -> Mask:
    """Mark the reads whose batch must be in order and without gaps. Calls of handlers are exempt."""
    reads = facts.history.reads
    is_strict: Mask = (reads.gaps_allowed == 0) & (reads.kind != HANDLE)
    if facts.history.meta.abilities.consumers_read_in_order:
        return is_strict
    has_no_group = reads.group < 0  # members of a group may get old messages among new ones
    return is_strict & has_no_group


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
    distances, skips, goes_back = _steps_between_polls(facts, previous, current)
    for kind, is_wrong in (("poll-skip", skips), ("nonmonotonic-poll", goes_back)):
        wrong = _largest_first(is_wrong, distances)
        _report_jumps(facts, findings, kind, previous[wrong], current[wrong])


def _report_jumps(facts: Facts, findings: Findings, kind: str, previous: Int, current: Int) -> None:
    """Report that each `current` poll did not go on where its `previous` one had ended."""
    for severity, pairs in _indices_by_severity(facts, current):
        anomalies = (_jump_anomaly(facts, kind, severity, int(previous[pair]), int(current[pair])) for pair in pairs)
        report_capped(findings, anomalies, total=len(pairs))


def _steps_between_polls(facts: Facts, previous: Int, current: Int) -> tuple[Int, Mask, Mask]:
    """Compare the last message of each `previous` poll with the first of the `current` one. Return how many messages
    apart they are in the queue (1 is right), which pairs skip messages without a reason, and which go back."""
    reads = facts.history.reads
    last_entry = reads.stop[previous] - 1
    first_entry = reads.start[current]
    rank = ranks_of(facts, facts.logs.row_by_entry)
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
    has_messages = _has_messages(reads)[polls]
    previous_success = _previous_marked_index(has_messages & (reads.type[polls] == OK))
    last_reset = _last_marked_index(_resets_position(reads, polls))
    is_paired = has_messages & (previous_success >= last_reset)
    return polls[previous_success[is_paired]], polls[is_paired]


def _resets_position(reads: Reads, polls: Int) -> Mask:
    """Given polls sorted by process and queue, mark the first of each process and queue, and those after a seek."""
    is_same_reader = equals_next(reads.process[polls]) & equals_next(reads.queue[polls])
    is_first_of_reader: Mask = np.concatenate([[True], ~is_same_reader])
    follows_seek: Mask = reads.clear[polls] == 1
    return is_first_of_reader | follows_seek


def _previous_marked_index(marked: Mask) -> Int:
    """Return for each element the index of the last True before it, or -1: [False, True, True] gives [-1, -1, 1]."""
    return np.concatenate([[-1], _last_marked_index(marked)[:-1]])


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
    read_rows = _reads_from_offset(facts)
    if not len(read_rows):
        return
    skipped_log_rows, skips, goes_back = _compare_with_requested_offsets(facts, read_rows)
    _report_wrong_starts(facts, findings, "poll-skip", read_rows[skips], skipped_log_rows[skips])
    _report_wrong_starts(facts, findings, "nonmonotonic-poll", read_rows[goes_back], skipped_log_rows[goes_back])


def _compare_with_requested_offsets(facts: Facts, read_rows: Int) -> tuple[Int, Mask, Mask]:
    """Return for each read: the first log row that it skipped or -1, whether that is wrong, whether it began early."""
    reads = facts.history.reads
    requested = reads.requested_offset[read_rows]
    first_entries = reads.start[read_rows]
    received = facts.history.entries.offset[first_entries]
    skipped_log_rows = _first_row_between(facts, reads.queue[read_rows], begins=requested, ends=received)
    skips = (skipped_log_rows >= 0) & ~_may_follow_gap(facts, first_entries)
    return skipped_log_rows, skips, received < requested


def _report_wrong_starts(facts: Facts, findings: Findings, kind: str, read_rows: Int, skipped_log_rows: Int) -> None:
    """Report reads that did not begin at their requested offset, each with the first log row that it skipped."""
    for severity, indices in _indices_by_severity(facts, read_rows):
        pairs = zip(read_rows[indices].tolist(), skipped_log_rows[indices].tolist(), strict=True)
        anomalies = (_wrong_start_anomaly(facts, kind, severity, read, skipped) for read, skipped in pairs)
        report_capped(findings, anomalies, total=len(indices))


def _may_follow_gap(facts: Facts, first_entries: Int) -> Mask:
    """Given the first message of several reads, mark those before which the read may rightly have skipped others.

    Retention may have removed them. Or, where offsets may have gaps, the message came from a deposed leader and was
    discarded, and the next leader filled the gap before it.
    """
    follows_removal = _follows_removal(facts, first_entries)
    uses_every_offset = facts.history.meta.abilities.dense_positions
    if uses_every_offset:
        return follows_removal
    was_discarded = ranks_of(facts, facts.logs.row_by_entry[first_entries]) < 0  # it has no place in the log
    return follows_removal | was_discarded


def _reads_from_offset(facts: Facts) -> Int:
    """Return the successful reads and polls that asked for an offset, returned messages, and must not skip any."""
    reads = facts.history.reads
    is_read_or_poll = (reads.kind == POLL) | (reads.kind == READ)
    has_messages = (reads.type == OK) & _has_messages(reads)
    must_not_skip = (reads.gaps_allowed == 0) & ~facts.logs.holds_duplicates_by_queue[reads.queue]
    return np.flatnonzero(is_read_or_poll & (reads.requested_offset >= 0) & has_messages & must_not_skip)


def _first_row_between(facts: Facts, queues: Int, begins: Int, ends: Int) -> Int:
    """Return for each (queue, begin, end) the first kept log row with `begin <= offset < end`, or -1 if none has."""
    kept_rows = np.flatnonzero(facts.logs.keeps_offset_by_row)
    first, stop = _search_offsets(facts, kept_rows, queues, np.stack([begins, ends]))
    has_rows = first < stop
    rows = np.full(len(queues), -1, dtype=np.int64)
    rows[has_rows] = kept_rows[first[has_rows]]
    return rows


def _search_offsets(facts: Facts, sorted_log_rows: Int, queues: Int, offsets: Int) -> Int:
    """Like `np.searchsorted`: return where each (queue, offset) would be inserted among these log rows."""
    logs = facts.logs
    # Queue and offset are packed into one key, so that one binary search serves all queues.
    stride = max(int(logs.offset.max(initial=0)), int(offsets.max())) + 1
    sorted_keys = logs.queue[sorted_log_rows].astype(np.int64) * stride + logs.offset[sorted_log_rows]
    indices: Int = np.searchsorted(sorted_keys, queues.astype(np.int64) * stride + offsets)
    return indices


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
    """Report messages that one process sent to one queue, and that are stored in another order."""
    if not len(facts.history.sends) or _gets_offsets_later(facts):
        return
    queue_by_send, rank_by_send = _stored_places(facts)
    earlier_sends, later_sends = _consecutive_sends(facts, queue_by_send, is_stored=rank_by_send >= 0)
    for kind, severity, is_wrong in _misordered_pairs(facts, earlier_sends, later_sends, rank_by_send):
        pairs = zip(earlier_sends[is_wrong].tolist(), later_sends[is_wrong].tolist(), strict=True)
        anomalies = (
            _send_order_anomaly(facts, kind, severity, queue=int(queue_by_send[first]), first=first, second=second)
            for first, second in pairs
        )
        report_capped(findings, anomalies, total=int(is_wrong.sum()))


def _gets_offsets_later(facts: Facts) -> bool:
    """Tell whether messages get their offsets only when they are due or committed, and so in any order."""
    traits = facts.history.meta.traits
    is_pipeline = traits.processes_inputs  # its outputs must keep their order, although it uses transactions
    return traits.is_delayed or (traits.in_transactions and not is_pipeline)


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
    """Return for each send the queue that holds its message, and the message's index there; -1 if they are unknown."""
    log_rows = _first_kept_row_by_value(facts)[facts.history.sends.value]
    is_stored = log_rows >= 0
    queues = np.full(len(log_rows), -1, dtype=np.int64)
    queues[is_stored] = facts.logs.queue[log_rows[is_stored]]
    return queues, ranks_of(facts, log_rows)


def _first_kept_row_by_value(facts: Facts) -> Int:
    """Return for each value its first log row that no failover has discarded, or -1."""
    logs = facts.logs
    last_to_first = np.flatnonzero(logs.keeps_offset_by_row & (logs.value >= 0))[::-1]
    row_by_value = np.full(len(facts.history.values), -1, dtype=np.int64)
    row_by_value[logs.value[last_to_first]] = last_to_first  # the first row is written last, and stays
    return row_by_value


def _consecutive_sends(facts: Facts, queue_by_send: Int, is_stored: Mask) -> tuple[Int, Int]:
    """Pair each stored send with the next one of the same process and queue. Returns the earlier and the later rows."""
    process_by_send = facts.history.sends.process
    rows = np.flatnonzero(is_stored & (facts.history.sends.type != FAIL))
    rows = rows[np.lexsort((rows, queue_by_send[rows], process_by_send[rows]))]  # by process, queue, order of sending
    earlier, later = rows[:-1], rows[1:]
    is_pair = equals_next(process_by_send[rows]) & equals_next(queue_by_send[rows])
    return earlier[is_pair], later[is_pair]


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
    for queue, lag_ns, at_ns in largest_lags(facts):
        if len(by_queue) < LAG_QUEUES:
            by_queue[facts.queue_name(queue)] = round(lag_ns / 1e9, 6)
        if lag_ns > worst_ns:
            worst_ns = lag_ns
            worst_at_ns = at_ns
    findings.metrics["largest lag s"] = round(worst_ns / 1e9, 6)
    if worst_ns:
        findings.metrics["largest lag at s"] = round(worst_at_ns / 1e9, 3)
        findings.details["lag by queue s"] = by_queue
