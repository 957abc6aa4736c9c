"""C6, read-as-written, first part: offsets and values that contradict each other, whichever client got them.

These are two values at one offset, one value at several, and a value in a queue that it was not sent to. Two promised
values at one offset are always a violation. After a change of roles an offset may rightly be given again if the other
value had no promise; that is a note.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.text import value_text
from checkers.history.columns import DRAIN, HANDLE, OK, Int, Mask, equals_next
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Severity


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
    """Find the offsets that hold two or more values.

    It is only a note if the queue may rightly have been truncated, at most one of the values was acknowledged there,
    and the others were allowed to lose the offset.
    """
    logs = facts.logs
    rows = logs.clashes
    if not len(rows):
        return Clashes(rows, rows)
    is_acknowledged = logs.is_acknowledged_by_row
    is_in_final_read = logs.in_final_read_by_value[logs.value]
    is_wrongly_replaced = ~(logs.revocable | is_acknowledged | is_in_final_read)
    acknowledged_count = _count_at_same_offset(facts, is_acknowledged)[rows]
    wrongly_replaced_count = _count_at_same_offset(facts, is_wrongly_replaced)[rows]
    may_be_truncated = logs.may_be_truncated_by_queue[logs.queue[rows]]
    is_excused = may_be_truncated & (acknowledged_count <= 1) & (wrongly_replaced_count == 0)
    return Clashes(violations=rows[~is_excused], notes=rows[is_excused])


def _count_at_same_offset(facts: Facts, marked: Mask) -> Int:
    """Return for each row of the sorted logs how many marked rows with a readable value share its queue and offset.

    The offsets [4, 4, 5] with the marks [True, True, False] give [2, 2, 0].
    """
    logs = facts.logs
    begins_offset = np.ones(len(logs.queue), dtype=bool)
    begins_offset[1:] = ~(equals_next(logs.queue) & equals_next(logs.offset))
    offset_number = np.cumsum(begins_offset) - 1
    counts = np.bincount(offset_number[marked & (logs.value >= 0)], minlength=len(offset_number))
    count_of_row: Int = counts[offset_number]
    return count_of_row


def find_copies(facts: Facts) -> Copies:
    """Find the values that stand at two or more offsets of one queue, and tell which of them retries explain."""
    logs = facts.logs
    sends = facts.history.sends
    repeated = _repeated_rows(facts)
    if not len(repeated):
        return Copies(repeated, repeated)
    values = logs.value[repeated]
    copy_counts = np.bincount(logs.value[logs.value >= 0])[values]
    send_rows = logs.send_by_value[values]
    attempts = np.where(send_rows >= 0, sends.attempts[send_rows], 1) if len(sends) else np.ones(len(repeated))
    has_enough_attempts = (attempts > 1) & (copy_counts <= attempts)
    is_allowed = has_enough_attempts | facts.history.meta.allows_copies
    return Copies(violations=repeated[~is_allowed], retried=repeated[is_allowed])


def _repeated_rows(facts: Facts) -> Int:
    """Return the rows of the logs whose value also stands at a smaller offset of the same queue."""
    logs = facts.logs
    rows = np.flatnonzero(logs.value >= 0)
    by_value: Int = rows[np.lexsort((logs.offset[rows], logs.queue[rows], logs.value[rows]))]
    repeats_previous = equals_next(logs.value[by_value]) & equals_next(logs.queue[by_value])
    return by_value[1:][repeats_previous]


def _wrong_positions(facts: Facts) -> Mask:
    """Mark the rows of the logs whose acknowledgement named a wrong offset: the message was sent once, nobody read it
    there, and the final read found it at exactly one other offset of the queue."""
    logs = facts.logs
    is_readable = logs.value >= 0
    was_never_read = is_readable & ~logs.observed
    suspects = np.flatnonzero(was_never_read & _is_value_finally_in_queue(facts))
    offset_count_by_value = np.bincount(logs.value[is_readable], minlength=len(logs.is_acknowledged_by_value))
    suspects = suspects[offset_count_by_value[logs.value[suspects]] == 2]  # the acknowledged offset and the real one
    send_rows = logs.send_by_value[logs.value[suspects]]
    was_sent_once = facts.history.sends.attempts[send_rows] <= 1
    is_wrong = np.zeros(len(logs.value), dtype=bool)
    if not facts.history.meta.allows_copies:
        is_wrong[suspects[was_sent_once]] = True
    return is_wrong


def _is_value_finally_in_queue(facts: Facts) -> Mask:
    """Mark the log rows (queue, offset, value) whose value the final read found in that queue, at any offset."""
    logs = facts.logs
    value_count = len(logs.is_acknowledged_by_value)
    in_final_read = (logs.value >= 0) & logs.in_final_read_by_row
    final_queue_by_value = np.full(value_count + 1, -1, dtype=np.int64)  # the last one is for unreadable values (-1)
    final_queue_by_value[logs.value[in_final_read]] = logs.queue[in_final_read]
    is_same_queue: Mask = final_queue_by_value[logs.value] == logs.queue
    return is_same_queue


def events_of_row(facts: Facts, row: int) -> tuple[int, ...]:
    """Return the events that show a row of the log table: the answer to its send, and the first read that returned
    it."""
    history = facts.history
    logs = facts.logs
    first_send = np.flatnonzero(logs.row_by_send == row)[:1]  # each has one element, or none
    first_entry = np.flatnonzero(logs.row_by_entry == row)[:1]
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
    """Report offsets that hold two values."""
    clashes = find_clashes(facts)
    violations = clashes.violations
    if len(violations):
        # Leave out those caused by an acknowledgement that named a wrong offset: `report_copies` reports them.
        has_wrong_offset = _wrong_positions(facts)
        other_rows = violations - 1  # a row clashes with the one before it
        violations = violations[~(has_wrong_offset[violations] | has_wrong_offset[other_rows])]
    for rows, severity in ((violations, Severity.VIOLATION), (clashes.notes, Severity.NOTE)):
        for row in rows[:KEPT_PER_TYPE].tolist():
            findings.found(_clash_anomaly(facts, severity, row))
        findings.count_beyond_kept("inconsistent-offsets", severity, total=len(rows))


def _clash_anomaly(facts: Facts, severity: Severity, row: int) -> Anomaly:
    """Return the finding for a row of the logs that has the same offset as the readable row before it."""
    logs = facts.logs
    meta = facts.history.meta
    other_row = row - 1
    while logs.value[other_row] < 0:
        other_row -= 1
    values = (int(logs.value[other_row]), int(logs.value[row]))
    names = tuple(value_text(facts.history, value) for value in values)
    statuses = [_send_status_text(facts, value) for value in values]
    queue = facts.queue_name(int(logs.queue[row]))
    offset = int(logs.offset[row])
    text = (
        f"{meta.words.position} {offset} of {queue} is both {names[0]} ({statuses[0]}) and {names[1]} ({statuses[1]})"
    )
    if severity is not Severity.VIOLATION:
        change = "a promotion" if meta.abilities.acknowledgements_name_node else f"a change of the {meta.words.leader}"
        text += f"; after {change} or the loss of a store only a promise must keep its place"
    ops = events_of_row(facts, other_row) + events_of_row(facts, row)
    return Anomaly(
        "inconsistent-offsets", severity, text, scope=queue, values=names, offsets=(offset,), ops=ops, core=ops
    )


def report_copies(facts: Facts, findings: Findings) -> None:
    """Report values at several offsets of one queue, and those at another one than their acknowledgement named."""
    logs = facts.logs
    copies = find_copies(facts)
    misplaced = logs.value[_wrong_positions(facts)] if len(copies.violations) else copies.violations
    is_misplaced = np.isin(logs.value[copies.violations], misplaced)
    for rows, kind, severity in (
        (copies.violations[is_misplaced], "wrong-position", Severity.VIOLATION),
        (copies.violations[~is_misplaced], "duplicate", Severity.VIOLATION),
        (copies.retried, "retry-duplicate", Severity.NOTE),
    ):
        for row in rows[:KEPT_PER_TYPE].tolist():
            findings.found(_copy_anomaly(facts, kind, severity, row))
        findings.count_beyond_kept(kind, severity, total=len(rows))


def _copy_anomaly(facts: Facts, kind: str, severity: Severity, row: int) -> Anomaly:
    """Return the finding for a row of the logs whose value has several offsets. Up to four of them are the evidence."""
    logs = facts.logs
    position = facts.history.meta.words.position
    value = int(logs.value[row])
    name = value_text(facts.history, value)
    queue = facts.queue_name(int(logs.queue[row]))
    copy_rows = np.flatnonzero((logs.value == value) & (logs.queue == logs.queue[row]))
    offsets = tuple(logs.offset[copy_rows].tolist())
    if kind == "wrong-position":
        unread_row_first = copy_rows[np.argsort(logs.observed[copy_rows])]
        acknowledged, found = logs.offset[unread_row_first]
        text = f"{name} was acknowledged at {position} {acknowledged} of {queue}, and readers found it at {found}"
    else:
        send = int(logs.send_by_value[value])
        attempts = int(facts.history.sends.attempts[send]) if send >= 0 else 1
        text = f"{name} stands at {position}s {', '.join(map(str, offsets))} of {queue} after {attempts} attempt(s)"
    ops: tuple[int, ...] = ()
    for copy_row in copy_rows[:4].tolist():
        ops += events_of_row(facts, copy_row)
    return Anomaly(kind, severity, text, scope=queue, values=(name,), offsets=offsets, ops=ops, core=ops)


def report_wrong_queues(facts: Facts, findings: Findings) -> None:
    """Report values in another queue than the one that they were sent to. Negative numbers stand for "unknown"."""
    logs = facts.logs
    sends = facts.history.sends
    if not len(sends):
        return
    target_by_send = _only_possible_queues(facts)
    rows_with_send = np.flatnonzero((logs.value >= 0) & (logs.send_by_value[logs.value] >= 0))
    send_rows = logs.send_by_value[logs.value[rows_with_send]]
    targets = target_by_send[send_rows]
    misplaced = rows_with_send[(targets >= 0) & (targets != logs.queue[rows_with_send])]
    for row in misplaced[:KEPT_PER_TYPE].tolist():
        send = int(logs.send_by_value[logs.value[row]])
        findings.found(_wrong_queue_anomaly(facts, row, send, int(target_by_send[send])))
    findings.count_beyond_kept("cross-queue", Severity.VIOLATION, total=len(misplaced))


def _only_possible_queues(facts: Facts) -> Int:
    """Return for each send the only queue in which its message may be stored, or -1 if that is not known.

    If the client library chose the queue and retried, an earlier attempt may have been stored in another one.
    """
    sends = facts.history.sends
    chosen_by_library = np.where(sends.attempts <= 1, sends.queue, -1)
    return np.where(sends.requested_queue >= 0, sends.requested_queue, chosen_by_library)


def _wrong_queue_anomaly(facts: Facts, row: int, send: int, target: int) -> Anomaly:
    """Return the violation for a row of the logs whose message was sent to another queue, `target`."""
    history = facts.history
    value = value_text(history, int(facts.logs.value[row]))
    queue = facts.queue_name(int(facts.logs.queue[row]))
    offset = int(facts.logs.offset[row])
    position = history.meta.words.position
    text = f"{value} was sent to {facts.queue_name(target)} and stands in {queue} at {position} {offset}"
    ops = (int(history.sends.invoked[send]), *events_of_row(facts, row))
    return Anomaly(
        "cross-queue", Severity.VIOLATION, text, scope=queue, values=(value,), offsets=(offset,), ops=ops, core=ops
    )


def report_lost_writes(facts: Facts, findings: Findings) -> None:
    """Report acknowledged messages that nobody ever read although readers went past their offsets.

    Messages that retention may have deleted are exempt, and so are systems in which consuming removes a message.
    """
    if not len(facts.history.entries) or facts.history.meta.claims.consuming_removes:
        return
    read_in_order = _entries_read_in_order(facts)
    is_lost = _sends_passed_unread(facts, read_in_order)
    for kind, severity, rows in (
        ("lost-write", Severity.VIOLATION, np.flatnonzero(is_lost & facts.is_acknowledged_by_send)),
        ("lost-write-weak", Severity.NOTE, np.flatnonzero(is_lost & ~facts.is_acknowledged_by_send)),
    ):
        for row in rows[:KEPT_PER_TYPE].tolist():
            findings.found(_lost_write_anomaly(facts, kind, severity, row, read_in_order))
        findings.count_beyond_kept(kind, severity, total=len(rows))


def _sends_passed_unread(facts: Facts, read_in_order: Mask) -> Mask:
    """Mark the successful sends whose message nobody read, although reads covered its offset and retention cannot
    have removed it."""
    sends = facts.history.sends
    lowest, highest = _offsets_covered_by_reads(facts, read_in_order)  # by queue
    has_offset: Mask = (sends.type == OK) & (facts.logs.row_by_send >= 0)
    was_read = facts.logs.was_read_by_value[sends.value]
    must_be_retained = facts.retention.beyond_limits(sends.value)
    was_passed = (lowest[sends.queue] <= sends.offset) & (sends.offset <= highest[sends.queue])
    is_lost: Mask = has_offset & ~was_read & must_be_retained & was_passed
    return is_lost


def _entries_read_in_order(facts: Facts) -> Mask:
    """Mark the entries (messages that reads returned) that show how far a reader has come: those of successful reads in
    offset order, if they are `settled`, which means that no failover has rightly discarded them."""
    logs = facts.logs
    reads = facts.history.reads
    is_in_order = (reads.type == OK) & (reads.kind != HANDLE)
    if not facts.history.meta.claims.abilities.consumers_read_in_order:
        is_in_order &= reads.group < 0  # what one member has gone past may be on the way to another
    marked: Mask = (logs.row_by_entry >= 0) & is_in_order[facts.history.entries.read]
    marked[marked] = logs.keeps_offset_by_row[logs.row_by_entry[marked]]
    return marked


def _offsets_covered_by_reads(facts: Facts, read_in_order: Mask) -> tuple[Int, Int]:
    """Return for each queue the lowest retained offset at which a reader began, and the highest that one got."""
    entries = facts.history.entries
    reads = facts.history.reads
    queue_count = len(facts.history.queues)
    lowest = np.full(queue_count, np.iinfo(np.int64).max, dtype=np.int64)
    highest = np.full(queue_count, -1, dtype=np.int64)
    queues = reads.queue[entries.read[read_in_order]]
    np.minimum.at(lowest, queues, entries.offset[read_in_order])
    np.maximum.at(highest, queues, entries.offset[read_in_order])
    lowest = np.minimum(lowest, _lowest_requested_offsets(facts))
    first_retained = facts.begins()
    return np.maximum(lowest, first_retained), highest


def _lowest_requested_offsets(facts: Facts) -> Int:
    """Return for each queue the lowest offset from which a read asked for messages and got some, or the largest
    integer if none did. A complete final read counts as one from offset 0."""
    reads = facts.history.reads
    lowest = np.full(len(facts.history.queues), np.iinfo(np.int64).max, dtype=np.int64)
    has_messages = (reads.type == OK) & (reads.stop > reads.start)
    began_at_offset = has_messages & (reads.requested_offset >= 0)
    np.minimum.at(lowest, reads.queue[began_at_offset], reads.requested_offset[began_at_offset])
    is_complete_drain = (reads.kind == DRAIN) & (reads.complete == 1) & (reads.type == OK)
    lowest[reads.queue[is_complete_drain]] = 0
    return lowest


def _lost_write_anomaly(facts: Facts, kind: str, severity: Severity, send: int, read_in_order: Mask) -> Anomaly:
    """Return the finding for a send that nobody read, with the first read that went past its offset as evidence."""
    history = facts.history
    sends = history.sends
    queue = int(sends.queue[send])
    offset = int(sends.offset[send])
    reads_beyond = history.entries.read[read_in_order & (history.entries.offset > offset)]
    reads_beyond = reads_beyond[history.reads.queue[reads_beyond] == queue]
    ops = (*sends.events_of(send), *history.reads.returned[reads_beyond[:1]].tolist())
    value = value_text(history, int(sends.value[send]))
    name = facts.queue_name(queue)
    text = (
        f"{value} was acknowledged at {history.meta.words.position} {offset} of {name}; "
        "readers went beyond it and nobody ever saw it"
    )
    return Anomaly(kind, severity, text, scope=name, values=(value,), offsets=(offset,), ops=ops, core=ops)
