"""The check read-as-written: do all readers see one log of each queue, in the order in which it was written?

The anomalies are those of the Jepsen workload for Kafka.
"""

from collections.abc import Iterator
from typing import Final

import numpy as np

from checkers.checks.capped_findings import report_capped
from checkers.checks.declaration import AfterRestart, Checker
from checkers.checks.order.contradicting_offsets import (
    report_clashes,
    report_copies,
    report_lost_writes,
    report_wrong_queues,
)
from checkers.declarations.check_names import CheckCode
from checkers.facts.array_search import suffix_minima
from checkers.facts.facts import Facts
from checkers.facts.queues.read_order import (
    compare_consecutive_polls,
    compare_with_requested_offsets,
    consecutive_polls,
    gapless_reads_from_offset,
    order_errors_in_batches,
    ranks_of,
    read_times_ns,
)
from checkers.facts.text import seconds_text, value_text
from checkers.history.columns import (
    FAIL,
    HANDLE,
    MODE_SUBSCRIBE,
    NEVER,
    OK,
    POLL,
    READ,
    Int,
    Mask,
    Reads,
    equals_next,
)
from checkers.results.verdict import Anomaly, Findings, Record, Severity, kept_per_type

NAME: Final = CheckCode.READ_AS_WRITTEN
TITLE: Final = "queues read as they were written"


def check_read_as_written(facts: Facts) -> Record:
    """Check that all readers see the same log of each queue, in order and without gaps.

    Also measure the readers' lag, and count the messages (entries) that were stored and read.
    """
    findings = Findings(NAME, TITLE)
    report_clashes(facts, findings)  # two messages at one offset
    report_copies(facts, findings)  # one message at two offsets
    report_wrong_queues(facts, findings)
    report_lost_writes(facts, findings)
    _report_never_read(facts, findings)
    report_inside_polls(facts, findings)  # gaps or disorder within one batch
    report_between_polls(facts, findings)  # the same from one batch to the next
    report_requested_offsets(facts, findings)
    _report_send_order(facts, findings)
    _report_aborted_reads(facts, findings)  # reads of messages whose send failed
    _report_reads_before_send(facts, findings)
    _count_handler_calls_per_message(facts, findings)
    measure_lag(facts, findings)
    findings.counts["distinct entries"] = len(facts.logs.queue)
    findings.counts["entries read"] = len(facts.history.entries)
    return findings.record()


def _report_never_read(facts: Facts, findings: Findings) -> None:
    """Count the acknowledged messages that nobody ever read, and report the possibly lost ones as undecided.

    Those that are certainly lost (`never_read_sends`) are only counted, since another check reports them.
    """
    possibly_lost = facts.lost.undecided  # indices of sends
    was_read = facts.logs.was_read_by_value[facts.history.sends.value[possibly_lost]]  # `value`: the message's number
    unread = possibly_lost[~was_read].tolist()
    findings.counts["unseen"] = len(unread) + len(facts.lost.never_read_sends)
    report_capped(findings, (_unseen_anomaly(facts, send_row) for send_row in unread), total=len(unread))


def _unseen_anomaly(facts: Facts, send_row: int) -> Anomaly:
    """Return the undecided finding for an acknowledged send that nobody read."""
    sends = facts.history.sends
    value = value_text(facts.history, int(sends.value[send_row]))
    queue = facts.queue_name(int(facts.send_queue[send_row]))
    events = (int(sends.invoked[send_row]), int(sends.returned[send_row]))
    text = f"{value} was acknowledged and never read from {queue}"
    return Anomaly("unseen", Severity.UNDECIDED, text, scope=queue, values=(value,), ops=events, core=events)


def _report_forbidden_reads(facts: Facts, findings: Findings, kind: str, matching: Int, explanation: str) -> None:
    """Report messages that reads should not have returned (`matching` rows of `history.entries`), each value only once.
    `explanation` ends the sentence of each violation."""
    _, first = np.unique(facts.history.entries.value[matching], return_index=True)
    distinct = matching[np.sort(first)]
    for entry in distinct[: kept_per_type()].tolist():
        findings.found(_forbidden_read_anomaly(facts, kind, entry, explanation))
    findings.count_beyond_kept(kind, Severity.VIOLATION, total=len(distinct))


def _forbidden_read_anomaly(facts: Facts, kind: str, entry: int, explanation: str) -> Anomaly:
    """Return the violation for a message that a read should not have returned, with its send and that read.

    `entry` is a row of `history.entries`, which has one for each message that a read returned.
    """
    history = facts.history
    reads = history.reads
    message_number = int(history.entries.value[entry])
    read_row = int(history.entries.read[entry])
    offset = int(history.entries.offset[entry])
    name = value_text(history, message_number)
    queue = facts.queue_name(int(reads.queue[read_row]))
    return_event = int(reads.returned[read_row])
    when = seconds_text(history.time_of(return_event))
    text = f"process {int(reads.process[read_row])} read {name} from {queue} by {when}, {explanation}"
    evidence = history.sends.events_of(int(facts.logs.send_by_value[message_number]))
    evidence += tuple(event for event in (int(reads.invoked[read_row]), return_event) if event >= 0)  # -1: no event
    return Anomaly(
        kind, Severity.VIOLATION, text, scope=queue, values=(name,), offsets=(offset,), ops=evidence, core=evidence
    )


def _report_aborted_reads(facts: Facts, findings: Findings) -> None:
    """Report successful reads of a value whose send had certainly failed (an aborted read, Adya's anomaly G1a)."""
    entries = facts.history.entries
    reads = facts.history.reads
    sends = facts.history.sends
    if not len(sends) or not len(entries):
        return
    send_rows = _send_rows_of_entries(facts)
    has_send_failed = (send_rows >= 0) & (sends.type[send_rows] == FAIL)
    has_read_succeeded = reads.type[entries.read] == OK
    aborted = np.flatnonzero(has_send_failed & has_read_succeeded)
    _report_forbidden_reads(facts, findings, "G1a", aborted, "although its send had certainly failed")


def _report_reads_before_send(facts: Facts, findings: Findings) -> None:
    """Report reads that were over before the value that they returned was sent."""
    entries = facts.history.entries
    reads = facts.history.reads
    sends = facts.history.sends
    if not len(sends) or not len(entries):
        return
    send_rows = _send_rows_of_entries(facts)  # for each delivered message (entry); -1: no send
    # `read_end` and `sends.begin` are positions in the order of all events.
    read_end = facts.history.events.position[reads.returned[entries.read]]
    is_before_send = (send_rows >= 0) & (read_end < sends.begin[send_rows])
    _report_forbidden_reads(facts, findings, "future-read", np.flatnonzero(is_before_send), "before it was sent")


def _send_rows_of_entries(facts: Facts) -> Int:
    """Return for each message that a read returned the row of its send, or -1 if it is unreadable or was never sent."""
    values = facts.history.entries.value
    send_row_by_value = facts.logs.send_by_value
    return np.where(values >= 0, send_row_by_value[values], -1)


def _count_handler_calls_per_message(facts: Facts, findings: Findings) -> None:
    """Store for each consumer group a histogram of how often it handled each message, and add a note on repetitions.

    The history records a handler's call as a read of the kind `HANDLE`. Repetitions are no violation, since delivery is
    at least once.
    """
    history = facts.history
    reads = history.reads
    entries = history.entries  # one row for each message that a read returned; the value -1 is unreadable
    is_handler_success = (reads.kind == HANDLE) & (reads.type == OK)  # by read
    for group in np.unique(reads.group[is_handler_success]).tolist():
        is_handled_entry = (is_handler_success & (reads.group == group))[entries.read] & (entries.value >= 0)
        calls_by_message = np.bincount(entries.value[is_handled_entry])
        name = history.groups[group] if group >= 0 else "?"  # -1: no group was recorded
        findings.details.setdefault("handled times", {})[name] = _histogram(calls_by_message)
        if (calls_by_message > 1).any():
            findings.found(_repeated_handling_note(facts, name, is_handled_entry, calls_by_message))


def _histogram(counts: Int) -> dict[str, int]:
    """Return how often each positive count occurs: [1, 0, 1, 3] gives {"1": 2, "3": 1}."""
    distinct, frequencies = np.unique(counts[counts > 0], return_counts=True)
    return dict(zip(map(str, distinct.tolist()), frequencies.tolist(), strict=True))


def _repeated_handling_note(facts: Facts, group: str, of_group: Mask, count_by_value: Int) -> Anomaly:
    """Return the note that a consumer group handled messages more than once, with the most frequent one as its example.

    `of_group` marks the group's deliveries in `history.entries`. `count_by_value` is indexed by message number.
    """
    history = facts.history
    most_frequent = int(np.argmax(count_by_value))
    handler_calls = np.unique(history.entries.read[of_group & (history.entries.value == most_frequent)])
    evidence: tuple[int, ...] = ()
    for call in handler_calls[:4]:  # the start and end events of a few calls are enough as evidence
        evidence += (int(history.reads.invoked[call]), int(history.reads.returned[call]))
    repeated = np.count_nonzero(count_by_value > 1)
    example = value_text(history, most_frequent)
    text = f"group {group} handled {repeated} messages more than once, {example} {count_by_value[most_frequent]} times"
    return Anomaly("consume-count", Severity.NOTE, text, scope=group, values=(example,), ops=evidence, core=evidence)


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_read_as_written,
    question="Do all readers see one log for each queue, in order?",
    runs="required",
    is_required=True,
    after_restart=AfterRestart.IF_NOTHING_REMOVED,
    findings={
        "inconsistent-offsets": "Two messages have one {position}; a note if an unacknowledged one was replaced.",
        "duplicate": "One message has several {position}s.",
        "wrong-position": "A message is stored once, at another {position} than its acknowledgement named.",
        "cross-queue": "A message stands in another {queue} than it was sent to.",
        "lost-write": "Readers went past the {position} of an acknowledged message, and none saw the message.",
        "hole": "A batch skips some {position} at which nobody ever saw a message.",
        "int-poll-skip": "Messages are left out inside one batch.",
        "int-nonmonotonic-poll": "The {position}s go back inside one batch.",
        "poll-skip": "Messages are left out between two batches; a note for a reader that subscribed.",
        "nonmonotonic-poll": "The {position}s go back between two batches; a note for a reader that subscribed.",
        "nonmonotonic-send": "A later send of a process has a lower {position}; a note if the earlier was retried.",
        "int-nonmonotonic-send": "A later message of one batch has a lower {position}.",
        "G1a": "A message was read although its send had certainly failed.",
        "future-read": "A message was read before it was sent.",
        "unseen": "Undecided: an acknowledged message was never read, and the final read proves nothing.",
        "lost-write-weak": "Note: readers went past a message that had a weaker answer.",
        "retry-duplicate": "Note: a message that the client sent several times has several {position}s.",
        "int-send-skip": "Note: other messages lie between those of one batch.",
        "consume-count": "Note: a consumer group handled messages more than once.",
    },
    phrases={
        "inconsistent-offsets": "{position} given to two messages",
        "duplicate": "message stored twice",
        "wrong-position": "message at another {position} than acknowledged",
        "cross-queue": "message in the wrong {queue}",
        "lost-write": "acknowledged message that readers never saw",
        "hole": "gap in the log",
        "int-poll-skip": "skip inside a batch",
        "int-nonmonotonic-poll": "step back inside a batch",
        "poll-skip": "skip between two batches",
        "nonmonotonic-poll": "step back between two batches",
        "nonmonotonic-send": "send stored before an earlier one",
        "int-nonmonotonic-send": "reordering inside a sent batch",
        "G1a": "read of a refused message",
        "future-read": "read of a message before its send",
        "unseen": "acknowledged message that was never read",
        "lost-write-weak": "unacknowledged message that readers never saw",
        "retry-duplicate": "duplicate after a retry",
        "int-send-skip": "batch interleaved with other messages",
        "consume-count": "repeated delivery",
    },
)


# --- Are the messages of each producer stored in the order of their sends?


def _report_send_order(facts: Facts, findings: Findings) -> None:
    """Report messages that one process sent to one queue, and that are stored in another order.

    Runs with delayed or transactional messages are skipped if those get their offsets only when due or committed.
    """
    if not len(facts.history.sends) or _gets_offsets_later(facts):
        return
    # A rank is the message's index in its queue, or -1 if that is unknown.
    queue_by_send, rank_by_send = _queue_and_rank_by_send(facts)
    earlier_sends, later_sends = _consecutive_sends(facts, queue_by_send, is_stored=rank_by_send >= 0)
    for kind, severity, is_wrong_by_pair in _misordered_pairs(facts, earlier_sends, later_sends, rank_by_send):
        pairs = zip(earlier_sends[is_wrong_by_pair].tolist(), later_sends[is_wrong_by_pair].tolist(), strict=True)
        anomalies = (
            _send_order_anomaly(facts, kind, severity, queue=int(queue_by_send[first]), first=first, second=second)
            for first, second in pairs
        )
        report_capped(findings, anomalies, total=int(is_wrong_by_pair.sum()))


def _gets_offsets_later(facts: Facts) -> bool:
    """Tell whether messages get their offsets only when they are due or committed, and so in any order."""
    traits = facts.history.meta.traits
    is_pipeline = traits.processes_inputs  # its outputs must keep their order, although it uses transactions
    return traits.is_delayed or (traits.in_transactions and not is_pipeline)


def _misordered_pairs(facts: Facts, earlier: Int, later: Int, rank: Int) -> Iterator[tuple[str, Severity, Mask]]:
    """Yield (type of finding, severity, mask of pairs) for consecutive sends that are stored in reverse order or apart.

    Pair i is the sends `earlier[i]` and `later[i]`. `rank` has for each send its message's index in the queue. The
    prefix "int-" means inside one batch. Between batches, a retry of the earlier send excuses a reversal.
    """
    sends = facts.history.sends
    rank_step = rank[later] - rank[earlier]
    is_reversed = rank_step < 1
    is_one_batch = sends.invoked[earlier] == sends.invoked[later]
    is_retried = sends.attempts[earlier] > 1
    yield "nonmonotonic-send", Severity.VIOLATION, is_reversed & ~is_one_batch & ~is_retried
    yield "nonmonotonic-send", Severity.NOTE, is_reversed & ~is_one_batch & is_retried
    yield "int-nonmonotonic-send", Severity.VIOLATION, is_reversed & is_one_batch
    yield "int-send-skip", Severity.NOTE, (rank_step > 1) & is_one_batch


def _queue_and_rank_by_send(facts: Facts) -> tuple[Int, Int]:
    """Return for each send the queue that holds its message, and the message's index there; -1 if they are unknown.

    Unlike an offset, the index (rank) has no gaps. Of several copies, the first that no failover discarded counts.
    """
    log_rows = _first_kept_row_by_value(facts)[facts.history.sends.value]
    is_stored = log_rows >= 0
    queues = np.full(len(log_rows), -1, dtype=np.int64)
    queues[is_stored] = facts.logs.queue[log_rows[is_stored]]
    return queues, ranks_of(facts, log_rows)  # `ranks_of` keeps -1 as it is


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


# --- The order in which each reader got messages, and how far readers lagged.
#
# Positions are compared as dense ranks among the settled offsets of a queue, so offsets without a message are no skips.


MAX_QUEUES_LISTED: Final = 64
"""The largest number of queues whose lag is listed one by one."""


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


def measure_lag(facts: Facts, findings: Findings) -> None:
    """Record the largest lag of a reader, overall and by queue.

    A reader's lag is the age of the oldest message that it has not read yet.
    """
    if not len(facts.logs.queue):
        return
    worst_ns = 0
    worst_at_ns = 0
    by_queue: dict[str, float] = {}
    for queue, lag_ns, at_ns in _largest_lags(facts):
        if len(by_queue) < MAX_QUEUES_LISTED:
            by_queue[facts.queue_name(queue)] = round(lag_ns / 1e9, 6)
        if lag_ns > worst_ns:
            worst_ns = lag_ns
            worst_at_ns = at_ns
    findings.metrics["largest lag s"] = round(worst_ns / 1e9, 6)
    if worst_ns:
        findings.metrics["largest lag at s"] = round(worst_at_ns / 1e9, 3)
        findings.details["lag by queue s"] = by_queue


# --- How long messages had been known to exist while a reader still lacked them.


def _largest_lags(facts: Facts) -> Iterator[tuple[int, int, int]]:
    """Yield (queue, largest lag in ns, time of that read). A read's lag is the age of the oldest unread message.

    A message's age counts from when any client first saw it, in an acknowledgement or a read.
    """
    first_seen_by_row = _first_seen_ns(facts)
    for queue, last_offsets, read_ns in _reader_progress_by_queue(facts):  # both arrays are by read
        log_rows = slice(*facts.logs.span(queue))  # this queue's part of the table of messages
        offsets = facts.logs.offset[log_rows]
        if len(offsets):
            oldest_unread_ns = _oldest_unread_ns(last_offsets, offsets=offsets, seen_ns=first_seen_by_row[log_rows])
            lags = read_ns - np.minimum(oldest_unread_ns, read_ns)  # by read; 0 if nothing was unread yet
            yield queue, int(lags.max()), int(read_ns[lags.argmax()])


def _reader_progress_by_queue(facts: Facts) -> Iterator[tuple[int, Int, Int]]:
    """Yield each queue with two arrays over its reads: the last offset that the reader has got, and the read's time."""
    reads = facts.history.reads
    highest_offset_by_read = _highest_offsets(facts)
    for queue, read_rows in _successful_reads_by_queue(reads):
        read_ns = facts.history.events.time[reads.invoked[read_rows]]
        yield queue, _reader_positions(reads, read_rows, highest_offset_by_read), read_ns


def _successful_reads_by_queue(reads: Reads) -> Iterator[tuple[int, Int]]:
    """Yield each queue with the rows of its successful reads and polls, in the order in which they returned."""
    is_read_or_poll = (reads.kind == POLL) | (reads.kind == READ)
    rows = np.flatnonzero(is_read_or_poll & (reads.type == OK))
    rows = rows[np.lexsort((reads.returned[rows], reads.queue[rows]))]
    sorted_queues = reads.queue[rows]
    for queue in np.unique(sorted_queues).tolist():
        start, stop = np.searchsorted(sorted_queues, [queue, queue + 1])
        yield queue, rows[start:stop]


def _oldest_unread_ns(last_read_offsets: Int, *, offsets: Int, seen_ns: Int) -> Int:
    """Return for each of a reader's positions (`last_read_offsets`) when its oldest unread message first appeared.

    `offsets` (sorted) and `seen_ns` describe the messages of one queue. The result is NEVER if nothing is unread, or if
    the position is unknown (-1).
    """
    first_unread = np.searchsorted(offsets, last_read_offsets, side="right")
    earliest_from_here = suffix_minima(seen_ns)
    return np.where(last_read_offsets >= 0, earliest_from_here[first_unread], NEVER)


def _first_seen_ns(facts: Facts) -> Int:
    """Return for each stored message (log row) when an acknowledgement or a read first showed it to a client.

    The time is NEVER for a message that a failover discarded.
    """
    first_seen = np.full(len(facts.logs.queue), NEVER, dtype=np.int64)
    for log_rows, times_ns in (_acked_log_rows_and_times(facts), _read_log_rows_and_times(facts)):
        np.minimum.at(first_seen, log_rows, times_ns)
    first_seen[~facts.logs.keeps_offset_by_row] = NEVER
    return first_seen


def _acked_log_rows_and_times(facts: Facts) -> tuple[Int, Int]:
    """Return two arrays over the sends that were answered with an offset: the message's row in `facts.logs`, and the
    time of the answer."""
    has_row = facts.logs.row_by_send >= 0
    answer_events = facts.history.sends.returned[has_row]
    return facts.logs.row_by_send[has_row], facts.history.events.time[answer_events]


def _read_log_rows_and_times(facts: Facts) -> tuple[Int, Int]:
    """Return two arrays over the delivered messages: each one's row in `facts.logs`, and when its reader got it."""
    entries = np.flatnonzero(facts.logs.row_by_entry >= 0)
    return facts.logs.row_by_entry[entries], read_times_ns(facts.history, entries)


def _highest_offsets(facts: Facts) -> Int:
    """Return for each read the highest offset that it returned, or -1."""
    entries = facts.history.entries
    is_in_logs = facts.logs.row_by_entry >= 0
    highest = np.full(len(facts.history.reads), -1, dtype=np.int64)
    np.maximum.at(highest, entries.read[is_in_logs], entries.offset[is_in_logs])
    return highest


def _reader_positions(reads: Reads, rows: Int, highest: Int) -> Int:
    """Return how far the reader had come after each read in `rows`: its highest offset since its last seek, or -1.

    `highest` is indexed by read, and has the highest offset that this read alone returned.
    """
    positions = []
    by_process: dict[int, int] = {}
    columns = zip(reads.process[rows].tolist(), highest[rows].tolist(), reads.clear[rows].tolist(), strict=True)
    for process, offset, follows_seek in columns:
        previous = -1 if follows_seek else by_process.get(process, -1)
        by_process[process] = max(offset, previous)
        positions.append(by_process[process])
    return np.array(positions, dtype=np.int64)
