"""The check read-as-written: do all readers see one log of each queue, in the order in which it was written?

The anomalies are those of the Jepsen workload for Kafka. `contradicting_offsets`, `poll_order` and `send_order` report
most of them, and `reader_lag` measures the readers' lag.
"""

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
from checkers.checks.order.poll_order import report_between_polls, report_inside_polls, report_requested_offsets
from checkers.checks.order.reader_lag import measure_lag
from checkers.checks.order.send_order import report_send_order
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.text import seconds_text, value_text
from checkers.history.columns import (
    FAIL,
    HANDLE,
    OK,
    Int,
    Mask,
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
    report_send_order(facts, findings)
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
