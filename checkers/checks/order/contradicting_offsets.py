"""Finds two different messages at one offset, one message at several offsets, and messages in the wrong queue.

This is a part of the check read-as-written, and compares what all clients saw. Two acknowledged messages at one offset
are always a violation. After a failover an offset may rightly be given again if the first message was not fully
acknowledged; that is only noted.
"""

from dataclasses import dataclass

import numpy as np

from checkers.checks.capped_findings import report_capped
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.faults.confounders import faults_in_reach
from checkers.facts.faults.fault_groups import groups_hit
from checkers.facts.text import value_text
from checkers.history.columns import DRAIN, HANDLE, NEVER, OK, History, Int, Mask, equals_next, mask_of
from checkers.results.exemptions import LISTED, Exemption, ExemptionKind
from checkers.results.verdict import Anomaly, Findings, Severity, kept_per_type
from checkers.text.formatting import many


@dataclass(frozen=True, slots=True, eq=False)
class Clashes:
    """Rows of the log table that share queue and offset with an earlier row: those that are violations, and those
    that a change of roles explains."""

    violations: Int
    notes: Int


@dataclass(frozen=True, slots=True, eq=False)
class Copies:
    """Rows of the log table whose value already stands at a smaller offset of the same queue: those that are
    violations, and those that a client's retries explain."""

    violations: Int
    retried: Int


def find_clashes(facts: Facts) -> Clashes:
    """Find the log rows that share their offset with another value. Those that a failover explains are only notes."""
    rows = facts.logs.clashes
    is_excused = _is_offset_rightly_reused(facts)[rows] if len(rows) else np.zeros(0, dtype=bool)
    return Clashes(violations=rows[~is_excused], notes=rows[is_excused])


def _is_offset_rightly_reused(facts: Facts) -> Mask:
    """Mark the log rows (queue, offset, message) whose offset the broker was allowed to give to several messages.

    That needs a queue that a fault may have truncated, at most one acknowledged message at the offset, and no message
    there that vanished without an exemption.
    """
    logs = facts.logs
    may_be_truncated = logs.may_be_truncated_by_queue[logs.queue]
    acknowledged_count = _count_at_same_offset(facts, logs.is_acknowledged_by_row)
    wrongly_discarded_count = _count_at_same_offset(facts, _is_unacked_and_wrongly_gone(facts))
    is_right: Mask = may_be_truncated & (acknowledged_count <= 1) & (wrongly_discarded_count == 0)
    return is_right


def _is_unacked_and_wrongly_gone(facts: Facts) -> Mask:
    """Mark the log rows of unacknowledged messages that are gone, though no fault allowed that (`revocable`).

    A log row is a (queue, offset, message). The caller counts acknowledged messages separately.
    """
    logs = facts.logs
    is_gone = ~logs.in_final_read_by_value[logs.value]  # `logs.value` is each row's message number
    return is_gone & ~logs.is_acknowledged_by_row & ~logs.revocable


def _count_at_same_offset(facts: Facts, marked: Mask) -> Int:
    """Return for each row of the sorted logs how many marked rows with a readable value share its queue and offset.

    The offsets [4, 4, 5] with the marks [True, True, False] give [2, 2, 0].
    """
    logs = facts.logs
    starts_run = np.ones(len(logs.queue), dtype=bool)
    starts_run[1:] = ~(equals_next(logs.queue) & equals_next(logs.offset))
    run_by_row = np.cumsum(starts_run) - 1  # a run is a stretch of rows with the same queue and offset
    count_by_run = np.bincount(run_by_row[marked & (logs.value >= 0)], minlength=len(run_by_row))
    count_of_row: Int = count_by_run[run_by_row]
    return count_of_row


def find_copies(facts: Facts) -> Copies:
    """Find the messages that are stored at several offsets of one queue.

    They are violations, unless retries of the send explain all copies or the run allows duplicates.
    """
    rows = _duplicate_log_rows(facts)
    is_allowed = _has_attempt_for_each_copy(facts, facts.logs.value[rows]) | facts.history.meta.allows_copies
    return Copies(violations=rows[~is_allowed], retried=rows[is_allowed])


def _has_attempt_for_each_copy(facts: Facts, values: Int) -> Mask:
    """Mark the values whose send was retried, with at least as many attempts as the logs have copies."""
    if not len(values) or not len(facts.history.sends):
        return np.zeros(len(values), dtype=bool)
    send_rows = facts.logs.send_by_value[values]  # -1 if never sent
    attempts = facts.history.sends.attempts[send_rows]
    copies = _copies_by_value(facts)[values]
    return (send_rows >= 0) & (attempts > 1) & (copies <= attempts)


def _copies_by_value(facts: Facts) -> Int:
    """Return for each value at how many offsets the logs have it."""
    is_readable = facts.logs.value >= 0
    return np.bincount(facts.logs.value[is_readable], minlength=len(facts.history.values))


def _duplicate_log_rows(facts: Facts) -> Int:
    """Return the log rows of duplicates: the same message (`value`) is also at a lower offset of the same queue."""
    logs = facts.logs
    rows = np.flatnonzero(logs.value >= 0)  # -1 is an unreadable message
    # Sort by message, then queue, then offset (`lexsort` takes the main key last).
    sorted_rows: Int = rows[np.lexsort((logs.offset[rows], logs.queue[rows], logs.value[rows]))]
    repeats_previous = equals_next(logs.value[sorted_rows]) & equals_next(logs.queue[sorted_rows])
    return sorted_rows[1:][repeats_previous]  # the mask has one element for each row but the first


def _has_wrong_acknowledged_offset(facts: Facts) -> Mask:
    """Mark the log rows (queue, offset, message) that stem from an acknowledgement with a wrong offset.

    For example, a message was sent once and acknowledged at offset 5, but readers found it only at offset 6.
    """
    logs = facts.logs
    if facts.history.meta.allows_copies:  # duplicates are allowed, so both offsets may be right
        return np.zeros(len(logs.value), dtype=bool)
    is_only_from_ack = (logs.value >= 0) & ~logs.observed  # a row comes from a read (`observed`) or from an ack
    suspect_rows = np.flatnonzero(is_only_from_ack & _is_in_final_read_of_queue(facts))
    is_wrong = _has_two_offsets_from_one_attempt(facts, logs.value[suspect_rows])
    return mask_of(suspect_rows[is_wrong], len(logs.value))


def _has_two_offsets_from_one_attempt(facts: Facts, values: Int) -> Mask:
    """Mark the values that the logs have at exactly two offsets, although their send was not retried."""
    attempts = facts.history.sends.attempts[facts.logs.send_by_value[values]]
    has_two_offsets: Mask = _copies_by_value(facts)[values] == 2
    return has_two_offsets & (attempts <= 1)


def _is_in_final_read_of_queue(facts: Facts) -> Mask:
    """Mark the log rows (queue, offset, value) whose value the final read found in that queue, at any offset."""
    final_queue_by_row = _final_queue_by_value(facts)[facts.logs.value]
    is_same_queue: Mask = final_queue_by_row == facts.logs.queue
    return is_same_queue


def _final_queue_by_value(facts: Facts) -> Int:
    """Return for each value the queue in which the final read found it, or -1."""
    logs = facts.logs
    queue_by_value = np.full(len(facts.history.values), -1, dtype=np.int64)
    is_found = (logs.value >= 0) & logs.in_final_read_by_row
    queue_by_value[logs.value[is_found]] = logs.queue[is_found]
    return np.append(queue_by_value, -1)  # an unreadable value has the index -1, and so gets no queue


def events_of_row(facts: Facts, row: int) -> tuple[int, ...]:
    """Return the indices of the events that prove that a message was at an offset (a `row` of `facts.logs`).

    These are the answer to its send and the end of its first read. Either may be missing.
    """
    history = facts.history
    logs = facts.logs
    first_send = np.flatnonzero(logs.row_by_send == row)[:1]  # each has one element, or none
    first_entry = np.flatnonzero(logs.row_by_entry == row)[:1]  # an entry is one message in a read's result
    first_read = history.entries.read[first_entry]
    return (*history.sends.returned[first_send].tolist(), *history.reads.returned[first_read].tolist())


def _send_status_text(facts: Facts, value: int) -> str:
    """Return how the send of a value was answered, such as "acknowledged", "unknown outcome" or "never sent"."""
    send_row = int(facts.logs.send_by_value[value])
    if send_row < 0:
        return "never sent"
    status = int(facts.history.sends.status[send_row])
    if facts.logs.is_acknowledged_by_value[value]:
        return facts.history.meta.words.acknowledgement or "acknowledged"
    return facts.history.statuses[status] if status >= 0 else "unknown outcome"


def report_clashes(facts: Facts, findings: Findings) -> None:
    """Report offsets at which two different messages were seen. It is only a note if a failover explains the reuse."""
    clashes = find_clashes(facts)
    # If an acknowledgement merely named a wrong offset, `report_copies` reports that instead.
    violations = _without_wrong_acknowledgements(facts, clashes.violations)
    for log_rows, severity in ((violations, Severity.VIOLATION), (clashes.notes, Severity.NOTE)):
        report_capped(
            findings, (_clash_anomaly(facts, severity, row) for row in log_rows.tolist()), total=len(log_rows)
        )


def _without_wrong_acknowledgements(facts: Facts, rows: Int) -> Int:
    """Drop the conflicts of two messages at one offset that arise only because an acknowledgement named a wrong offset.

    Each of the log `rows` stands for a conflict between it and the row before it.
    """
    if not len(rows):
        return rows
    is_wrong = _has_wrong_acknowledged_offset(facts)
    either_is_wrong = is_wrong[rows] | is_wrong[rows - 1]
    return rows[~either_is_wrong]


def _clash_anomaly(facts: Facts, severity: Severity, row: int) -> Anomaly:
    """Return the finding for two messages at one offset: those of a log `row` and of the readable row before it."""
    other_row = _previous_readable_row(facts, row)
    values = facts.logs.value[[other_row, row]].tolist()
    queue = facts.queue_name(int(facts.logs.queue[row]))
    offset = int(facts.logs.offset[row])
    events = events_of_row(facts, other_row) + events_of_row(facts, row)
    exemption = "" if severity is Severity.VIOLATION else _reused_offset_exemption(facts)
    return Anomaly(
        "inconsistent-offsets",
        severity,
        _clash_text(facts, queue, offset, values) + exemption,
        scope=queue,
        values=tuple(value_text(facts.history, value) for value in values),
        offsets=(offset,),
        ops=events,
        core=events,
    )


def _previous_readable_row(facts: Facts, row: int) -> int:
    """Return the last row of the logs before `row` whose value is readable (not negative)."""
    previous = row - 1
    while facts.logs.value[previous] < 0:
        previous -= 1
    return previous


def _clash_text(facts: Facts, queue: str, offset: int, values: list[int]) -> str:
    """Return a sentence such as "offset 4 of q is both a (acknowledged) and b (unknown outcome)"."""
    first, second = (f"{value_text(facts.history, value)} ({_send_status_text(facts, value)})" for value in values)
    return f"{facts.history.meta.words.position} {offset} of {queue} is both {first} and {second}"


def _reused_offset_exemption(facts: Facts) -> str:
    """Return the end of a finding's sentence, which says why two messages were allowed to have the same offset.

    After a failover or the loss of a disk, only an acknowledged message ("a promise") must keep its offset.
    """
    meta = facts.history.meta
    # `acknowledgements_name_node` identifies RocketMQ, whose word for a failover is "promotion".
    change = "a promotion" if meta.abilities.acknowledgements_name_node else f"a change of the {meta.words.leader}"
    return f"; after {change} or the loss of a store only a promise must keep its place"


def report_copies(facts: Facts, findings: Findings) -> None:
    """Report messages that are stored twice in one queue, or at another offset than their acknowledgement named.

    Both show as one message with several offsets (`copies`). A duplicate that a retried send explains is only a note.
    """
    copies = find_copies(facts)
    is_misplaced = _is_misplaced(facts, facts.logs.value[copies.violations])
    for rows, kind, severity in (
        (copies.violations[is_misplaced], "wrong-position", Severity.VIOLATION),
        (copies.violations[~is_misplaced], "duplicate", Severity.VIOLATION),
        (copies.retried, "retry-duplicate", Severity.NOTE),
    ):
        report_capped(findings, (_copy_anomaly(facts, kind, severity, row) for row in rows.tolist()), total=len(rows))


def _is_misplaced(facts: Facts, values: Int) -> Mask:
    """Mark the values that are stored at another offset than their acknowledgement named."""
    if not len(values):
        return np.zeros(0, dtype=bool)
    misplaced_values = facts.logs.value[_has_wrong_acknowledged_offset(facts)]
    return np.isin(values, misplaced_values)


def _copy_anomaly(facts: Facts, kind: str, severity: Severity, row: int) -> Anomaly:
    """Return the finding for a row of the logs whose value has several offsets. Up to four of them are the evidence."""
    logs = facts.logs
    value = value_text(facts.history, int(logs.value[row]))
    queue = facts.queue_name(int(logs.queue[row]))
    is_in_same_queue = logs.queue == logs.queue[row]
    copy_rows = np.flatnonzero((logs.value == logs.value[row]) & is_in_same_queue)
    describe = _wrong_offset_text if kind == "wrong-position" else _duplicate_text
    events = tuple(event for copy_row in copy_rows[:4].tolist() for event in events_of_row(facts, copy_row))
    return Anomaly(
        kind,
        severity,
        f"{value} {describe(facts, queue, copy_rows)}",
        scope=queue,
        values=(value,),
        offsets=tuple(logs.offset[copy_rows].tolist()),
        ops=events,
        core=events,
    )


def _wrong_offset_text(facts: Facts, queue: str, rows: Int) -> str:
    """Describe a message with two log rows: one that only its acknowledgement named, and one that readers observed."""
    unobserved_first = rows[np.argsort(facts.logs.observed[rows])]  # False sorts before True
    acked_offset, read_offset = facts.logs.offset[unobserved_first]
    offset_word = facts.history.meta.words.position  # the system's own word for "offset"
    return f"was acknowledged at {offset_word} {acked_offset} of {queue}, and readers found it at {read_offset}"


def _duplicate_text(facts: Facts, queue: str, rows: Int) -> str:
    """Describe a message with several log rows, such as "stands at offsets 3, 7 of q after 1 attempt(s)"."""
    value = facts.logs.value[rows[0]]
    send_row = int(facts.logs.send_by_value[value])
    attempts = int(facts.history.sends.attempts[send_row]) if send_row >= 0 else 1
    offsets = ", ".join(map(str, facts.logs.offset[rows].tolist()))
    return f"stands at {facts.history.meta.words.position}s {offsets} of {queue} after {attempts} attempt(s)"


def report_wrong_queues(facts: Facts, findings: Findings) -> None:
    """Report values in another queue than the one that they were sent to."""
    if not len(facts.history.sends):
        return
    targets = _target_queue_by_log_row(facts)
    misplaced: Int = np.flatnonzero((targets >= 0) & (targets != facts.logs.queue))
    misplaced = _excuse_escaped(facts, findings, misplaced, targets[misplaced])
    anomalies = (_wrong_queue_anomaly(facts, row, target=int(targets[row])) for row in misplaced.tolist())
    report_capped(findings, anomalies, total=len(misplaced))


def _target_queue_by_log_row(facts: Facts) -> Int:
    """Return for each row of the logs the queue to which its message was sent, or -1 if that is unknown."""
    send_rows = facts.logs.send_by_value[facts.logs.value]
    is_send_known = (facts.logs.value >= 0) & (send_rows >= 0)
    return np.where(is_send_known, _target_queues(facts)[send_rows], -1)


def _target_queues(facts: Facts) -> Int:
    """Return for each send the only queue in which its message may be stored, or -1 if that is not known.

    If the client library chose the queue and retried, an earlier attempt may have been stored in another one.
    """
    sends = facts.history.sends
    chosen_by_library = np.where(sends.attempts <= 1, sends.queue, -1)
    return np.where(sends.requested_queue >= 0, sends.requested_queue, chosen_by_library)


def _wrong_queue_anomaly(facts: Facts, row: int, target: int) -> Anomaly:
    """Return the violation for a row of the logs whose message was sent to another queue, `target`."""
    history = facts.history
    value = value_text(history, int(facts.logs.value[row]))
    queue = facts.queue_name(int(facts.logs.queue[row]))
    offset = int(facts.logs.offset[row])
    position = history.meta.words.position
    text = f"{value} was sent to {facts.queue_name(target)} and stands in {queue} at {position} {offset}"
    send = int(facts.logs.send_by_value[facts.logs.value[row]])
    ops = (int(history.sends.invoked[send]), *events_of_row(facts, row))
    return Anomaly(
        "cross-queue", Severity.VIOLATION, text, scope=queue, values=(value,), offsets=(offset,), ops=ops, core=ops
    )


def report_lost_writes(facts: Facts, findings: Findings) -> None:
    """Report acknowledged messages that nobody ever read although readers went past their offsets.

    After a weaker answer, such as a flush timeout, it is only a note. Systems that delete consumed messages are exempt.
    """
    if not len(facts.history.entries) or facts.history.meta.claims.consuming_removes:
        return
    read_in_order = _deliveries_showing_progress(facts)  # a mask of the deliveries to sequential readers
    is_lost = _is_skipped_by_readers(facts, read_in_order)
    for kind, severity, rows in (
        ("lost-write", Severity.VIOLATION, np.flatnonzero(is_lost & facts.is_acknowledged_by_send)),
        ("lost-write-weak", Severity.NOTE, np.flatnonzero(is_lost & ~facts.is_acknowledged_by_send)),
    ):
        for row in rows[: kept_per_type()].tolist():  # the first few in full; the rest are only counted
            findings.found(_lost_write_anomaly(facts, kind, severity, row, read_in_order))
        findings.count_beyond_kept(kind, severity, total=len(rows))


def _is_skipped_by_readers(facts: Facts, read_in_order: Mask) -> Mask:
    """Mark the successful sends that readers skipped: nobody got the message, although they read beyond its offset.

    Messages that retention may have deleted are exempt. `read_in_order` marks the deliveries of sequential readers.
    """
    sends = facts.history.sends
    has_offset: Mask = (sends.type == OK) & (facts.logs.row_by_send >= 0)
    was_read = facts.logs.was_read_by_value[sends.value]
    may_have_expired = ~facts.retention.beyond_limits(sends.value)  # `beyond_limits`: no retention limit explains it
    return has_offset & ~was_read & ~may_have_expired & _is_in_range_read(facts, read_in_order)


def _deliveries_showing_progress(facts: Facts) -> Mask:
    """Mark the deliveries (`entries`) that show how far a reader has come in its queue.

    The read must be sequential, and the message must not have lost its offset in a failover.
    """
    is_of_ordered_read = _is_ordered_read(facts)[facts.history.entries.read]  # `read`: the index of each one's read
    return is_of_ordered_read & keeps_offset(facts, facts.logs.row_by_entry)


def _is_ordered_read(facts: Facts) -> Mask:
    """Mark the successful reads that go through a queue by offset. Calls of handlers may run in any order."""
    reads = facts.history.reads
    is_ordered: Mask = (reads.type == OK) & (reads.kind != HANDLE)
    if facts.history.meta.claims.abilities.consumers_read_in_order:
        return is_ordered
    has_no_group = reads.group < 0  # in a group, what one member has gone past may be on the way to another
    return is_ordered & has_no_group


def _is_in_range_read(facts: Facts, is_selected_entry: Mask) -> Mask:
    """Mark the sends whose offset lies in the part of their queue that readers have gone through.

    A reader that asked for offset 3 and got 5 to 9 has gone through 3 to 9. Offsets that retention deleted are left
    out. `is_selected_entry` marks the deliveries that count. All local arrays are indexed by queue.
    """
    sends = facts.history.sends
    lowest_read, highest_read = _offset_range_by_queue(facts.history, is_selected_entry)
    lowest_read_or_requested = np.minimum(lowest_read, _lowest_requested_offsets(facts))
    first_retained = facts.begins()
    range_start: Int = np.maximum(lowest_read_or_requested, first_retained)
    return (range_start[sends.queue] <= sends.offset) & (sends.offset <= highest_read[sends.queue])


def _offset_range_by_queue(history: History, is_selected_entry: Mask) -> tuple[Int, Int]:
    """Return each queue's lowest and highest offset among the selected entries (messages that reads returned).

    A queue without any gets an empty range: the largest integer and -1.
    """
    queues = history.reads.queue[history.entries.read[is_selected_entry]]
    offsets = history.entries.offset[is_selected_entry]
    lowest = np.full(len(history.queues), np.iinfo(np.int64).max, dtype=np.int64)
    np.minimum.at(lowest, queues, offsets)
    highest = np.full(len(history.queues), -1, dtype=np.int64)
    np.maximum.at(highest, queues, offsets)
    return lowest, highest


def _lowest_requested_offsets(facts: Facts) -> Int:
    """Return for each queue the lowest offset that a successful, non-empty read asked for.

    A complete final read (`DRAIN`) counts as asking for 0. A queue without such reads gets the largest integer.
    """
    reads = facts.history.reads
    lowest = np.full(len(facts.history.queues), np.iinfo(np.int64).max, dtype=np.int64)
    has_messages = (reads.type == OK) & (reads.stop > reads.start)
    began_at_offset = has_messages & (reads.requested_offset >= 0)
    np.minimum.at(lowest, reads.queue[began_at_offset], reads.requested_offset[began_at_offset])
    is_complete_drain = (reads.kind == DRAIN) & (reads.complete == 1) & (reads.type == OK)
    lowest[reads.queue[is_complete_drain]] = 0
    return lowest


def _lost_write_anomaly(facts: Facts, kind: str, severity: Severity, send: int, read_in_order: Mask) -> Anomaly:
    """Return the finding for an acknowledged message that readers skipped.

    `read_in_order` marks the deliveries (`history.entries`) of sequential readers.
    """
    history = facts.history
    sends = history.sends
    queue = int(sends.queue[send])
    offset = int(sends.offset[send])
    # The evidence is the send, and the first read of a higher offset in the same queue, if any.
    reads_beyond = history.entries.read[read_in_order & (history.entries.offset > offset)]
    reads_beyond = reads_beyond[history.reads.queue[reads_beyond] == queue]
    events = (*sends.events_of(send), *history.reads.returned[reads_beyond[:1]].tolist())
    value = value_text(history, int(sends.value[send]))
    queue_name = facts.queue_name(queue)
    text = (
        f"{value} was acknowledged at {history.meta.words.position} {offset} of {queue_name}; "
        "readers went beyond it and nobody ever saw it"
    )
    return Anomaly(kind, severity, text, scope=queue_name, values=(value,), offsets=(offset,), ops=events, core=events)


# --- Excuses held messages that a group without its leader has released in another group, as a setting asks.


def _excuse_escaped(facts: Facts, findings: Findings, misplaced: Int, target_queues: Int) -> Int:
    """Add an exemption for those `misplaced` rows of the logs that may have escaped, and return the other rows.
    `target_queues` has for each row the queue to which its message was sent."""
    history = facts.history
    meta = history.meta
    logs = facts.logs
    if not (meta.claims.escape_setting and meta.brokers_enqueue_later):
        return misplaced
    read_at_by_row = np.full(len(logs.value) + 1, NEVER, dtype=np.int64)  # one more for the entries without a row
    answer_by_entry = history.reads.returned[history.entries.read]
    np.minimum.at(read_at_by_row, logs.row_by_entry, history.events.time[answer_by_entry])
    faults = [fault for fault in facts.cluster_faults if fault.may_disturb_service()]
    escaped = []
    evidence: set[int] = set()
    for row, target_queue in zip(misplaced.tolist(), target_queues.tolist(), strict=True):
        target = split_queue(facts.queue_name(target_queue))
        found = split_queue(facts.queue_name(int(logs.queue[row])))
        send_row = logs.send_by_value[logs.value[row]]
        sent_at = history.time_of(int(history.sends.invoked[send_row]))
        meanwhile = faults_in_reach(faults, sent_at, int(read_at_by_row[row]))
        causes = [fault for fault in meanwhile if target.group in groups_hit(meta, fault)]
        if causes and found.topic == target.topic and found.group != target.group:
            escaped.append(row)
            evidence.update(*(fault.ops for fault in causes))
    if values := [str(history.values[number]) for number in np.unique(logs.value[escaped]).tolist()]:
        exemption = Exemption(
            kind=ExemptionKind.REMOTE_ESCAPE,
            source=meta.claims.escape_setting,
            harm=f"{many(len(values), 'message')} in another broker group",
            evidence=tuple(sorted(evidence)[:LISTED]),
            messages=len(values),
            values=tuple(values[:LISTED]),
        )
        findings.excuses.append(exemption)
    return misplaced[~np.isin(misplaced, escaped)]


# --- Looks up columns of the queues' logs for arrays of rows in which -1 stands for "no row".


def keeps_offset(facts: Facts, log_rows: Int) -> Mask:
    """Mark the log rows whose message was not discarded by a legal truncation in a failover. False for -1 (no row)."""
    has_row = log_rows >= 0
    is_kept = np.zeros(len(log_rows), dtype=bool)
    is_kept[has_row] = facts.logs.keeps_offset_by_row[log_rows[has_row]]
    return is_kept
