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
    is_wrongly_replaced = ~logs.revocable & ~logs.holds_promise & ~logs.drained[logs.value]
    acknowledged = _count_at_same_offset(facts, logs.holds_promise)[rows]
    wrongly_replaced = _count_at_same_offset(facts, is_wrongly_replaced)[rows]
    is_excused = logs.rewound[logs.queue[rows]] & (acknowledged <= 1) & (wrongly_replaced == 0)
    return Clashes(violations=rows[~is_excused], notes=rows[is_excused])


def _count_at_same_offset(facts: Facts, marked: Mask) -> Int:
    """Return for each row of the logs how many marked rows with a readable value have the same queue and offset."""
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
    send_rows = logs.sender[values]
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
    value_count = len(logs.promised)
    is_readable = logs.value >= 0
    in_final_read = is_readable & logs.in_drain
    offset_counts = np.bincount(logs.value[is_readable], minlength=value_count)
    final_queue = np.full(value_count + 1, -1, dtype=np.int64)  # the extra element is for unreadable values (-1)
    final_queue[logs.value[in_final_read]] = logs.queue[in_final_read]
    suspects = np.flatnonzero(is_readable & ~logs.observed & (final_queue[logs.value] == logs.queue))
    suspects = suspects[offset_counts[logs.value[suspects]] == 2]  # the acknowledged offset and the real one
    was_sent_once = facts.history.sends.attempts[logs.sender[logs.value[suspects]]] <= 1
    is_wrong = np.zeros(len(logs.value), dtype=bool)
    is_wrong[suspects[was_sent_once]] = not facts.history.meta.allows_copies
    return is_wrong


def events_of_row(facts: Facts, row: int) -> tuple[int, ...]:
    """Return the events that show a row of the log table: the answer to its send, and the first read that returned
    it."""
    history = facts.history
    logs = facts.logs
    events: list[int] = []
    sends = np.flatnonzero(logs.send_row == row)
    events.extend(int(history.sends.returned[send]) for send in sends[:1])
    entries = np.flatnonzero(logs.entry_row == row)
    events.extend(int(history.reads.returned[history.entries.read[entry]]) for entry in entries[:1])
    return tuple(events)


def _promise_text(facts: Facts, value: int) -> str:
    """Return a text that says what the sender of a value was promised."""
    sender = int(facts.logs.sender[value])
    if sender < 0:
        return "never sent"
    status = int(facts.history.sends.status[sender])
    if facts.logs.promised[value]:
        return facts.history.meta.words.acknowledgement or "acknowledged"
    return facts.history.statuses[status] if status >= 0 else "unknown outcome"


def report_clashes(facts: Facts, findings: Findings) -> None:
    """Report offsets that hold two values."""
    clashes = find_clashes(facts)
    violations = clashes.violations
    if len(violations):  # `report_copies` names the cause of those that follow from a wrong position
        wrong = _wrong_positions(facts)
        violations = violations[~wrong[violations] & ~wrong[violations - 1]]  # a row clashes with the one before it
    for rows, severity in ((violations, Severity.VIOLATION), (clashes.notes, Severity.NOTE)):
        for row in rows[:KEPT_PER_TYPE].tolist():
            findings.found(_clash_anomaly(facts, severity, row))
        findings.more("inconsistent-offsets", severity, len(rows) - KEPT_PER_TYPE)


def _clash_anomaly(facts: Facts, severity: Severity, row: int) -> Anomaly:
    """Return the finding for a row of the logs that has the same offset as the readable row before it."""
    logs = facts.logs
    meta = facts.history.meta
    before = row - 1
    while logs.value[before] < 0:
        before -= 1
    values = (int(logs.value[before]), int(logs.value[row]))
    names = tuple(value_text(facts.history, value) for value in values)
    promises = [_promise_text(facts, value) for value in values]
    queue = facts.queue_name(int(logs.queue[row]))
    offset = int(logs.offset[row])
    text = (
        f"{meta.words.position} {offset} of {queue} is both {names[0]} ({promises[0]}) and {names[1]} ({promises[1]})"
    )
    if severity is not Severity.VIOLATION:
        change = "a promotion" if meta.abilities.acknowledgements_name_node else f"a change of the {meta.words.leader}"
        text += f"; after {change} or the loss of a store only a promise must keep its place"
    ops = events_of_row(facts, before) + events_of_row(facts, row)
    return Anomaly("inconsistent-offsets", severity, text, queue, names, (offset,), ops=ops, core=ops)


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
        findings.more(kind, severity, len(rows) - KEPT_PER_TYPE)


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
        send = int(logs.sender[value])
        attempts = int(facts.history.sends.attempts[send]) if send >= 0 else 1
        text = f"{name} stands at {position}s {', '.join(map(str, offsets))} of {queue} after {attempts} attempt(s)"
    ops: tuple[int, ...] = ()
    for copy_row in copy_rows[:4].tolist():
        ops += events_of_row(facts, copy_row)
    return Anomaly(kind, severity, text, queue, (name,), offsets, ops=ops, core=ops)


def report_wrong_queues(facts: Facts, findings: Findings) -> None:
    """Report values in another queue than the one that they were sent to.

    Where the client library chooses the queue, it may have tried another one before, and that attempt may have been
    stored.
    """
    logs = facts.logs
    sends = facts.history.sends
    if not len(sends):
        return
    is_requested = sends.requested_queue >= 0
    target = np.where(is_requested, sends.requested_queue, sends.queue)
    has_one_target = (target >= 0) & (is_requested | (sends.attempts <= 1))
    rows = np.flatnonzero((logs.value >= 0) & (logs.sender[logs.value] >= 0))
    sender = logs.sender[logs.value[rows]]
    misplaced = rows[has_one_target[sender] & (target[sender] != logs.queue[rows])]
    for row in misplaced[:KEPT_PER_TYPE].tolist():
        send = int(logs.sender[logs.value[row]])
        findings.found(_wrong_queue_anomaly(facts, row, send, int(target[send])))
    findings.more("cross-queue", Severity.VIOLATION, len(misplaced) - KEPT_PER_TYPE)


def _wrong_queue_anomaly(facts: Facts, row: int, send: int, target: int) -> Anomaly:
    """Return the violation for a row of the logs whose message was sent to another queue, `target`."""
    history = facts.history
    value = value_text(history, int(facts.logs.value[row]))
    queue = facts.queue_name(int(facts.logs.queue[row]))
    offset = int(facts.logs.offset[row])
    position = history.meta.words.position
    text = f"{value} was sent to {facts.queue_name(target)} and stands in {queue} at {position} {offset}"
    ops = (int(history.sends.invoked[send]), *events_of_row(facts, row))
    return Anomaly("cross-queue", Severity.VIOLATION, text, queue, (value,), (offset,), ops=ops, core=ops)


def report_lost_writes(facts: Facts, findings: Findings) -> None:
    """Report acknowledged messages that nobody ever read although readers went past their offsets.

    Messages that retention may have deleted are exempt, and so are systems in which consuming removes a message.
    """
    logs = facts.logs
    sends = facts.history.sends
    if not len(facts.history.entries) or facts.history.meta.claims.consuming_removes:
        return
    read_in_order = _entries_read_in_order(facts)
    lowest, highest = _offsets_covered_by_reads(facts, read_in_order)
    has_offset = (sends.type == OK) & (logs.send_row >= 0)
    is_missing = ~logs.seen[sends.value] & facts.retention.beyond_limits(sends.value)
    was_passed = (lowest[sends.queue] <= sends.offset) & (sends.offset <= highest[sends.queue])
    is_lost = has_offset & is_missing & was_passed
    for kind, severity, rows in (
        ("lost-write", Severity.VIOLATION, np.flatnonzero(is_lost & facts.promised)),
        ("lost-write-weak", Severity.NOTE, np.flatnonzero(is_lost & ~facts.promised)),
    ):
        for row in rows[:KEPT_PER_TYPE].tolist():
            findings.found(_lost_write_anomaly(facts, kind, severity, row, read_in_order))
        findings.more(kind, severity, len(rows) - KEPT_PER_TYPE)


def _entries_read_in_order(facts: Facts) -> Mask:
    """Mark the entries (messages that reads returned) that show how far a reader has come: those of successful reads in
    offset order, if they are `settled`, which means that no failover has rightly discarded them."""
    logs = facts.logs
    reads = facts.history.reads
    is_in_order = (reads.type == OK) & (reads.kind != HANDLE)
    if not facts.history.meta.claims.abilities.consumers_read_in_order:
        is_in_order &= reads.group < 0  # what one member has gone past may be on the way to another
    marked: Mask = (logs.entry_row >= 0) & is_in_order[facts.history.entries.read]
    marked[marked] = logs.settled[logs.entry_row[marked]]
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
    began_at_offset = (reads.requested_offset >= 0) & (reads.type == OK) & (reads.stop > reads.start)
    np.minimum.at(lowest, reads.queue[began_at_offset], reads.requested_offset[began_at_offset])
    is_complete_drain = (reads.kind == DRAIN) & (reads.complete == 1) & (reads.type == OK)
    lowest[reads.queue[is_complete_drain]] = 0
    return np.maximum(lowest, facts.begins()), highest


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
    return Anomaly(kind, severity, text, name, (value,), (offset,), ops=ops, core=ops)
