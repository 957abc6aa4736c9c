"""Reports reads that skip messages or go backwards: inside a batch, between two polls, or from a requested offset.

This is a part of the check read-as-written; `checkers.facts.queues.read_order` finds them. Positions are compared as
dense ranks among the settled offsets of a queue, so offsets without a message are no skips.
"""

import numpy as np

from checkers.checks.capped_findings import report_capped
from checkers.facts.facts import Facts
from checkers.facts.queues.read_order import (
    compare_consecutive_polls,
    compare_with_requested_offsets,
    consecutive_polls,
    gapless_reads_from_offset,
    order_errors_in_batches,
)
from checkers.facts.text import value_text
from checkers.history.columns import (
    MODE_SUBSCRIBE,
    Int,
    Mask,
)
from checkers.results.verdict import Anomaly, Findings, Severity, kept_per_type


def _entry_value(facts: Facts, entry: int) -> str:
    """Return the text of a delivered message. `entry` is its row in `history.entries`."""
    return value_text(facts.history, int(facts.history.entries.value[entry]))


def _entry_text(facts: Facts, entry: int) -> str:
    """Return a message that a read returned as "offset: value"."""
    return f"{int(facts.history.entries.offset[entry])}: {_entry_value(facts, entry)}"


def _read_events(facts: Facts, read: int) -> tuple[int, int]:
    """Return the indices of the events at which a read began and returned."""
    reads = facts.history.reads
    return int(reads.invoked[read]), int(reads.returned[read])


def _indices_largest_first(marked: Mask, distances: Int) -> Int:
    """Return the marked indices, ordered by descending absolute distance."""
    indices = np.flatnonzero(marked)
    return indices[np.argsort(-np.abs(distances[indices]), kind="stable")]


def _split_violations_and_notes(facts: Facts, wrong_reads: Int) -> list[tuple[Severity, Int]]:
    """Divide the indices of `wrong_reads` into violations and notes. A jump of a subscribing consumer is only a note,
    since a rebalance may have moved its position."""
    is_subscribed = facts.history.reads.mode[wrong_reads] == MODE_SUBSCRIBE
    return [(Severity.VIOLATION, np.flatnonzero(~is_subscribed)), (Severity.NOTE, np.flatnonzero(is_subscribed))]


def report_inside_polls(facts: Facts, findings: Findings) -> None:
    """Report consecutive messages of one polled batch that skip messages, go backwards, or leave offsets unused.

    Offset 4 followed by 7 is a skip if the queue has a message at 5 or 6, and a hole if not. "int-" means inside a
    batch.
    """
    entries = facts.history.entries
    if len(entries) < 2:
        return
    offset_step = np.diff(entries.offset)
    skips, goes_back, has_hole = order_errors_in_batches(facts, offset_step)
    for kind, is_wrong, description in (
        ("int-poll-skip", skips, "skips messages that stand between them"),
        ("int-nonmonotonic-poll", goes_back, "goes backwards"),
        ("hole", has_hole, "leaves offsets between them that nobody ever saw filled"),
    ):
        wrong = _indices_largest_first(is_wrong, offset_step)
        for entry in wrong[: kept_per_type()].tolist():  # the worst few in full; the rest are only counted
            findings.found(_batch_anomaly(facts, kind, description, entry))
        findings.count_beyond_kept(kind, Severity.VIOLATION, total=len(wrong))


def _batch_anomaly(facts: Facts, kind: str, description: str, entry: int) -> Anomaly:
    """Return the violation for two consecutive messages of a polled batch, which are `entry` and the next entry."""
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
    """Report polls that skip messages or go backwards, compared with the process's previous poll of that queue.

    Queues that hold duplicates by design, such as retry queues, are not checked.
    """
    earlier_polls, later_polls = consecutive_polls(facts)
    if not len(later_polls):
        return
    distances, skips, goes_back = compare_consecutive_polls(facts, earlier_polls, later_polls)
    for kind, is_wrong in (("poll-skip", skips), ("nonmonotonic-poll", goes_back)):
        wrong_pairs = _indices_largest_first(is_wrong, distances)
        _report_jumps(facts, findings, kind, earlier_polls[wrong_pairs], later_polls[wrong_pairs])


def _report_jumps(facts: Facts, findings: Findings, kind: str, previous: Int, current: Int) -> None:
    """Report polls that did not continue where the consumer's previous poll had ended.

    `previous[i]` and `current[i]` are one such pair of polls, as rows of `history.reads`. For a subscribing consumer it
    is only a note, since a rebalance may have moved its position.
    """
    for severity, indices in _split_violations_and_notes(facts, current):
        anomalies = (
            _jump_anomaly(facts, kind, severity, int(previous[index]), int(current[index])) for index in indices
        )
        report_capped(findings, anomalies, total=len(indices))


def _jump_anomaly(facts: Facts, kind: str, severity: Severity, previous_poll: int, poll: int) -> Anomaly:
    """Return the finding for a consumer that skipped messages or went back between two consecutive polls.

    `previous_poll` and `poll` are rows of `history.reads`.
    """
    history = facts.history
    reads = history.reads
    entry_before = int(reads.stop[previous_poll]) - 1  # a poll returned the rows `start:stop` of `history.entries`
    entry_after = int(reads.start[poll])
    offsets = (int(history.entries.offset[entry_before]), int(history.entries.offset[entry_after]))
    queue = int(reads.queue[poll])
    name = facts.queue_name(queue)
    skipped = _values_between(facts, queue, *offsets)  # empty if it went back
    values = tuple(value_text(history, value) for value in skipped[:8].tolist())  # a few examples
    if kind == "poll-skip":
        description = f"skipping what stands between ({len(skipped)}: {', '.join(values)})"
    else:
        description = "going backwards"
    text = (
        f"process {int(reads.process[poll])} read {name} up to {_entry_text(facts, entry_before)} and then went on "
        f"with {_entry_text(facts, entry_after)}, {description}"
    )
    events = _read_events(facts, previous_poll) + _read_events(facts, poll)
    return Anomaly(kind, severity, text, scope=name, values=values, offsets=offsets, ops=events, core=events)


def _values_between(facts: Facts, queue: int, after: int, before: int) -> Int:
    """Return the numbers of a queue's messages strictly between two offsets, except those that a failover discarded."""
    logs = facts.logs
    rows = slice(*logs.span(queue))
    is_between = (logs.offset[rows] > after) & (logs.offset[rows] < before)
    return logs.value[rows][is_between & logs.keeps_offset_by_row[rows]]


def report_requested_offsets(facts: Facts, findings: Findings) -> None:
    """Report reads that asked for an offset and did not begin with the first message at or after it."""
    read_rows = gapless_reads_from_offset(facts)
    if not len(read_rows):
        return
    # By read: its first skipped message (-1: none), and whether it began too high or too low.
    skipped_log_rows, skips, goes_back = compare_with_requested_offsets(facts, read_rows)
    _report_wrong_starts(facts, findings, "poll-skip", read_rows[skips], skipped_log_rows[skips])
    _report_wrong_starts(facts, findings, "nonmonotonic-poll", read_rows[goes_back], skipped_log_rows[goes_back])


def _report_wrong_starts(facts: Facts, findings: Findings, kind: str, read_rows: Int, skipped_log_rows: Int) -> None:
    """Report reads that did not begin at their requested offset, each with the first log row that it skipped."""
    for severity, indices in _split_violations_and_notes(facts, read_rows):
        pairs = zip(read_rows[indices].tolist(), skipped_log_rows[indices].tolist(), strict=True)
        anomalies = (_wrong_start_anomaly(facts, kind, severity, read, skipped) for read, skipped in pairs)
        report_capped(findings, anomalies, total=len(indices))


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
