"""Finds the reads that skip messages or go backwards, inside a batch, between two polls, or from a requested offset."""

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.queues.subscriptions import unsubscribed_values
from checkers.history.columns import (
    HANDLE,
    MODE_SUBSCRIBE,
    OK,
    POLL,
    READ,
    History,
    Int,
    Mask,
    Reads,
    equals_next,
    mask_of,
)


def skipped_messages(facts: Facts) -> tuple[Int, Int]:
    """Return the delivered messages (entries) whose reader had to get another one first, and that one's log row.

    The skips of subscribing consumers between answers are left out, since a rebalance may have moved them.
    """
    reads = facts.history.reads
    logs = facts.logs
    is_assigned = reads.mode != MODE_SUBSCRIBE
    in_batches, _, _ = order_errors_in_batches(facts, np.diff(facts.history.entries.offset))
    earlier, later = consecutive_polls(facts)
    _, between_polls, _ = compare_consecutive_polls(facts, earlier, later)
    assigned_later = later[between_polls & is_assigned[later]]
    after_gaps = np.concatenate([np.flatnonzero(in_batches) + 1, reads.start[assigned_later]])
    kept_rows = np.flatnonzero(logs.rank >= 0)
    last_rows_of_gaps = kept_rows[np.searchsorted(kept_rows, logs.row_by_entry[after_gaps]) - 1]

    from_offset = gapless_reads_from_offset(facts)
    requested_rows, skips, _ = compare_with_requested_offsets(facts, from_offset)
    skips &= is_assigned[from_offset]
    return (
        np.concatenate([after_gaps, reads.start[from_offset[skips]]]),
        np.concatenate([last_rows_of_gaps, requested_rows[skips]]),
    )


def answers_before_requested_offsets(facts: Facts) -> tuple[Int, Int]:
    """Return the last message (entry) of each answer that ends before the offset which its reader asked for, and the
    log row of the message that was due. Subscribing consumers are left out, as in `skipped_messages`."""
    reads, entries = facts.history.reads, facts.history.entries
    rows = gapless_reads_from_offset(facts)
    ends_before = entries.offset[reads.stop[rows] - 1] < reads.requested_offset[rows]
    rows = rows[ends_before & (reads.mode[rows] != MODE_SUBSCRIBE)]
    requested = reads.requested_offset[rows]
    due_rows = _first_row_between(facts, reads.queue[rows], begins=requested, ends=requested + 1)
    return reads.stop[rows[due_rows >= 0]] - 1, due_rows[due_rows >= 0]


def ranks_of(facts: Facts, log_rows: Int) -> Int:
    """Return the index of each log row among the messages of its queue; -1 for no row (-1) or a discarded one."""
    has_row = log_rows >= 0
    ranks = np.full(len(log_rows), -1, dtype=np.int64)
    ranks[has_row] = facts.logs.rank[log_rows[has_row]]
    return ranks


def read_times_ns(history: History, entries: Int) -> Int:
    """Return when each of these entries (messages that reads returned) reached its reader."""
    read_rows = history.entries.read[entries]
    return history.events.time[history.reads.returned[read_rows]]


def has_entries(reads: Reads) -> Mask:
    """Mark the reads that returned a message. `start` and `stop` delimit their rows in the table of entries."""
    return reads.stop > reads.start


def is_gap_deleted(facts: Facts, entries: Int, gap_starts: Int) -> Mask:
    """Mark the gaps in reads whose messages may already have been deleted, by retention or an operator's command.

    Gap i runs from the log row `gap_starts[i]` (-1: no gap) to the delivered message `entries[i]`. Its last message is
    tested first, and then all that the reader had to get.
    """
    if not _may_remove_messages(facts) or not len(facts.logs.value):
        return np.zeros(len(entries), dtype=bool)
    gap_stops = facts.logs.row_by_entry[entries]
    read_ns = read_times_ns(facts.history, entries)
    last_values = np.where(gap_starts >= 0, _values_of_previous_rows(facts, gap_stops), -1)
    # `perhaps_gone` has for each message the earliest time at which it may have been deleted.
    is_explained: Mask = (last_values >= 0) & (facts.retention.perhaps_gone[last_values] <= read_ns)
    groups = facts.history.reads.group[facts.history.entries.read[entries]]
    for group in np.unique(groups[is_explained]).tolist():
        unskippable_until_ns = _unskippable_until_ns(facts, group)
        for gap in np.flatnonzero(is_explained & (groups == group)).tolist():
            is_explained[gap] = (unskippable_until_ns[gap_starts[gap] : gap_stops[gap]] <= read_ns[gap]).all()
    return is_explained


def _unskippable_until_ns(facts: Facts, group: int) -> Int:
    """Return for each stored message (log row) until when a reader in `group` (-1: no group) must not skip it.

    That is the earliest time at which it may have been deleted (`perhaps_gone`). It is -1 for discarded, unreadable,
    consumed and filtered-out messages, and for duplicates, since the time is not known for each copy.
    """
    logs = facts.logs
    is_required = logs.keeps_offset_by_row & (logs.value >= 0)
    copies_by_value = np.bincount(logs.value[is_required], minlength=len(facts.history.values))
    is_required &= copies_by_value[logs.value] == 1
    if facts.history.meta.claims.consuming_removes:
        is_required &= ~_is_consumed_by_row(facts)
    if group >= 0 and facts.history.meta.traits.routes:
        is_required &= ~_is_rejected_by_filter(facts, facts.history.groups[group])
    return np.where(is_required, facts.retention.perhaps_gone[logs.value], -1)


def _may_remove_messages(facts: Facts) -> bool:
    """Tell whether the run has a retention limit, or an operator's command that may have removed a message."""
    removing_command_by_value = facts.retention.by_commands.command  # -1: none
    return bool(facts.history.meta.claims.limits or (removing_command_by_value >= 0).any())


def _values_of_previous_rows(facts: Facts, log_rows: Int) -> Int:
    """Return the value in the row before each of these log rows, whatever its queue; -1 if there is none."""
    return np.where(log_rows > 0, facts.logs.value[np.maximum(log_rows - 1, 0)], -1)


def _is_gap_consumed(facts: Facts, after_gap: Int) -> Mask:
    """Mark the gaps in polled batches whose messages were all consumed, in a system that deletes consumed messages.

    `after_gap` has the index of the delivered message that follows each gap, such as offset 7 in the batch [3, 4, 7].
    """
    if not facts.history.meta.claims.consuming_removes:
        return np.zeros(len(after_gap), dtype=bool)
    return _is_whole_gap_skippable(facts, _is_consumed_by_row(facts), earlier=after_gap - 1, later=after_gap)


def _is_consumed_by_row(facts: Facts) -> Mask:
    """Mark the log rows whose message a member of a consumer group has received."""
    history = facts.history
    is_read_by_group = history.reads.group[history.entries.read] >= 0
    return np.isin(facts.logs.value, history.entries.value[is_read_by_group])


def _is_whole_gap_skippable(facts: Facts, is_skippable_by_row: Mask, *, earlier: Int, later: Int) -> Mask:
    """Tell for each gap between two delivered messages (`earlier[i]`, `later[i]`) whether all of it may be skipped.

    The log has a row for each message, sorted by queue and offset. A row is required if it is not skippable and no
    failover discarded it. The running count of required rows must not grow across the gap.
    """
    required_so_far = np.cumsum(facts.logs.keeps_offset_by_row & ~is_skippable_by_row)
    row_before_gap = facts.logs.row_by_entry[earlier]
    last_row_of_gap = facts.logs.row_by_entry[later] - 1
    has_no_required: Mask = required_so_far[last_row_of_gap] == required_so_far[row_before_gap]
    return has_no_required


def _is_gap_filtered_out(facts: Facts, earlier: Int, later: Int) -> Mask:
    """Mark the gaps that a consumer group's filter explains, since it rejects every message in the gap.

    Gap i lies between the delivered messages `earlier[i]` and `later[i]`, which are rows of `history.entries`.
    """
    history = facts.history
    is_explained = np.zeros(len(later), dtype=bool)
    if not history.meta.traits.routes:  # no group has a filter
        return is_explained
    group_by_gap = history.reads.group[history.entries.read[later]]  # the group whose read has the gap
    for number, name in enumerate(history.groups):
        all_rejected = _is_whole_gap_skippable(facts, _is_rejected_by_filter(facts, name), earlier=earlier, later=later)
        is_explained |= all_rejected & (group_by_gap == number)
    return is_explained


def _is_rejected_by_filter(facts: Facts, group: str) -> Mask:
    """Mark the readable log rows whose message a group does not subscribe to."""
    is_readable: Mask = facts.logs.value >= 0
    return is_readable & unsubscribed_values(facts.history, group)[facts.logs.value]


def order_errors_in_batches(facts: Facts, offset_step: Int) -> tuple[Mask, Mask, Mask]:
    """Compare each message of a polled batch with the next one, and return the masks (skips, goes back, has a hole).

    Offsets 4 and 7 (an `offset_step` of 3) are a skip if the queue has a message at 5 or 6. Otherwise they are a hole,
    which is wrong only in a system that uses every offset.
    """
    messages_apart, must_be_adjacent = _distances_in_batches(facts)
    # Skipping deleted messages is allowed.
    skips = _without_excused_skips(facts, must_be_adjacent & (messages_apart > 1))
    goes_back = must_be_adjacent & (messages_apart < 1)
    must_use_every_offset = facts.history.meta.abilities.dense_positions
    has_hole = must_be_adjacent & (messages_apart == 1) & (offset_step > 1) & must_use_every_offset
    return skips, goes_back, has_hole


def _distances_in_batches(facts: Facts) -> tuple[Int, Mask]:
    """Compare each delivered message (entry) with the next one, and return two arrays over these pairs.

    The first has their distance in the queue, in messages (1 for neighbours). The second marks the pairs that must be
    neighbours, because they came in one batch that must be gapless.
    """
    index_in_queue = ranks_of(facts, facts.logs.row_by_entry)  # by entry; -1 if unknown
    is_known = index_in_queue >= 0
    are_both_known = is_known[:-1] & is_known[1:]
    return np.diff(index_in_queue), _shares_gapless_batch_with_next(facts) & are_both_known


def _without_excused_skips(facts: Facts, is_before_gap: Mask) -> Mask:
    """Return the mask `is_before_gap` without the legal gaps, whose messages were deleted or consumed.

    Element i is True if a batch skips messages between the delivered messages i and i + 1.
    """
    before_gap = np.flatnonzero(is_before_gap)
    after_gap = before_gap + 1
    gap_starts = facts.logs.row_by_entry[before_gap] + 1
    is_excused = is_gap_deleted(facts, after_gap, gap_starts) | _is_gap_consumed(facts, after_gap)
    return mask_of(before_gap[~is_excused], len(is_before_gap))


def _shares_gapless_batch_with_next(facts: Facts) -> Mask:
    """Mark the pairs of delivered messages (entries i and i + 1) that must be neighbours in their queue.

    They must if one read returned both, and that read is not allowed to skip messages.
    """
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


def compare_consecutive_polls(facts: Facts, previous: Int, current: Int) -> tuple[Int, Mask, Mask]:
    """Compare the last message of each `previous` poll with the first message of the `current` poll.

    Returns three arrays over these pairs: the distance in messages (1 is correct), whether messages were skipped that
    were neither deleted nor filtered out, and whether the consumer went back.
    """
    reads = facts.history.reads
    last_entry = reads.stop[previous] - 1  # a poll returned the messages (entries) `start:stop`
    first_entry = reads.start[current]
    index_in_queue = ranks_of(facts, facts.logs.row_by_entry)  # by entry; -1 if unknown
    are_both_known = (index_in_queue[last_entry] >= 0) & (index_in_queue[first_entry] >= 0)
    distance = index_in_queue[first_entry] - index_in_queue[last_entry]
    has_gap = are_both_known & (distance > 1)
    gap_starts = np.where(has_gap, facts.logs.row_by_entry[last_entry] + 1, -1)
    is_filtered = _is_gap_filtered_out(facts, last_entry, first_entry)
    skips = has_gap & ~is_filtered & ~is_gap_deleted(facts, first_entry, gap_starts)
    goes_back = are_both_known & (distance < 1)
    return distance, skips, goes_back


def consecutive_polls(facts: Facts) -> tuple[Int, Int]:
    """Return the pairs of non-empty polls in which the later must continue the earlier, as (earlier rows, later rows).

    Both have the same process and queue, the earlier one succeeded, and no seek or reassignment lies between them.
    """
    reads = facts.history.reads
    polls = np.flatnonzero((reads.kind == POLL) & ~facts.logs.holds_duplicates_by_queue[reads.queue])
    if not len(polls):
        return polls, polls
    # Sort by process, then queue, then time.
    polls = polls[np.lexsort((reads.returned[polls], reads.queue[polls], reads.process[polls]))]
    has_messages = has_entries(reads)[polls]
    # For each poll, two indices into the sorted `polls`: the last success before it (-1: none), and the last reset up
    # to it. The first poll of each process and queue counts as a reset, so no pair crosses that border.
    previous_success = _last_true_before(has_messages & (reads.type[polls] == OK))
    last_reset = _last_true_at_or_before(_is_first_or_after_seek(reads, polls))
    is_paired = has_messages & (previous_success >= last_reset)
    return polls[previous_success[is_paired]], polls[is_paired]


def _is_first_or_after_seek(reads: Reads, polls: Int) -> Mask:
    """Given polls sorted by process and queue, mark the first of each process and queue, and those after a seek."""
    # One element for each poll but the first: it has the process and the queue of the poll before it.
    is_same_reader = equals_next(reads.process[polls]) & equals_next(reads.queue[polls])
    is_first_of_reader: Mask = np.concatenate([[True], ~is_same_reader])
    follows_seek: Mask = reads.clear[polls] == 1  # `clear`: the consumer's position was reset
    return is_first_of_reader | follows_seek


def _last_true_before(marked: Mask) -> Int:
    """Return for each element the index of the last True before it, or -1: [False, True, True] gives [-1, -1, 1]."""
    return np.concatenate([[-1], _last_true_at_or_before(marked)[:-1]])


def _last_true_at_or_before(marked: Mask) -> Int:
    """Return for each element the index of the last True up to it, or -1: [False, True, False] gives [-1, 1, 1]."""
    return np.maximum.accumulate(np.where(marked, np.arange(len(marked)), -1))


def compare_with_requested_offsets(facts: Facts, read_rows: Int) -> tuple[Int, Mask, Mask]:
    """Compare the offset that each read requested with the first offset that it received.

    Returns three arrays by read: the log row of the first skipped message (-1: none), whether it skipped messages
    without an exemption such as retention, and whether it received a lower offset than it requested.
    """
    reads = facts.history.reads
    requested = reads.requested_offset[read_rows]
    first_entries = reads.start[read_rows]  # each read's first message, as a row of `history.entries`
    received = facts.history.entries.offset[first_entries]
    skipped_log_rows = _first_row_between(facts, reads.queue[read_rows], begins=requested, ends=received)
    skips_wrongly = (skipped_log_rows >= 0) & ~_is_skip_allowed(facts, first_entries, skipped_log_rows)
    return skipped_log_rows, skips_wrongly, received < requested


def _is_skip_allowed(facts: Facts, first_entries: Int, gap_starts: Int) -> Mask:
    """Mark the reads that were allowed to skip messages before their first one (`first_entries`).

    Retention may have deleted the skipped messages. Or, where offsets may stay unused, they may not have existed yet: a
    new leader discarded the read's first message, and then wrote to the unused offsets below it.
    """
    is_deleted = is_gap_deleted(facts, first_entries, gap_starts)
    uses_every_offset = facts.history.meta.abilities.dense_positions
    if uses_every_offset:
        return is_deleted
    # A discarded message has no index (rank) in its queue.
    was_first_discarded = ranks_of(facts, facts.logs.row_by_entry[first_entries]) < 0
    return is_deleted | was_first_discarded


def gapless_reads_from_offset(facts: Facts) -> Int:
    """Return the successful reads and polls that asked for an offset, returned messages, and must not skip any."""
    reads = facts.history.reads
    is_read_or_poll = (reads.kind == POLL) | (reads.kind == READ)
    has_messages = (reads.type == OK) & has_entries(reads)
    # Reads with a filter, for example, may have gaps. Retry queues and the like are not checked.
    must_not_skip = (reads.gaps_allowed == 0) & ~facts.logs.holds_duplicates_by_queue[reads.queue]
    return np.flatnonzero(is_read_or_poll & (reads.requested_offset >= 0) & has_messages & must_not_skip)


def _first_row_between(facts: Facts, queues: Int, begins: Int, ends: Int) -> Int:
    """Return for each range of offsets the log row of its first message, or -1 if the range is empty.

    Range i is `begins[i] <= offset < ends[i]` in `queues[i]`. Messages that a failover discarded do not count.
    """
    kept_rows = np.flatnonzero(facts.logs.keeps_offset_by_row)
    # A binary search for both ends: the messages of range i are `kept_rows[first[i]:stop[i]]`.
    first, stop = _search_offsets(facts, kept_rows, queues, np.stack([begins, ends]))
    has_rows = first < stop
    rows = np.full(len(queues), -1, dtype=np.int64)
    rows[has_rows] = kept_rows[first[has_rows]]
    return rows


def _search_offsets(facts: Facts, sorted_log_rows: Int, queues: Int, offsets: Int) -> Int:
    """Like `np.searchsorted`: return where each (queue, offset) would be inserted among these log rows."""
    logs = facts.logs
    # Queue and offset are packed into one key, so that one binary search serves all queues.
    stride = max(int(logs.offset.max(initial=0)), int(offsets.max(initial=0))) + 1
    sorted_keys = logs.queue[sorted_log_rows].astype(np.int64) * stride + logs.offset[sorted_log_rows]
    indices: Int = np.searchsorted(sorted_keys, queues.astype(np.int64) * stride + offsets)
    return indices
