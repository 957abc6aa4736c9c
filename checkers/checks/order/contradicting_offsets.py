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
from checkers.history.columns import DRAIN, HANDLE, OK, Int, Mask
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
    """Find the offsets that carry two or more values."""
    logs = facts.logs
    rows = logs.clashes
    if not len(rows):
        return Clashes(rows, rows)
    real = np.flatnonzero(logs.value >= 0)
    # All rows of one (queue, offset), numbered alike.
    new = np.ones(len(real), dtype=bool)
    new[1:] = (logs.queue[real][1:] != logs.queue[real][:-1]) | (logs.offset[real][1:] != logs.offset[real][:-1])
    place = np.zeros(len(logs.queue), dtype=np.int64)
    place[real] = np.cumsum(new) - 1
    value = logs.value[real]
    strong = np.bincount(place[real], weights=logs.holds_promise[real])
    firm = np.bincount(place[real], weights=~logs.revocable[real] & ~logs.holds_promise[real] & ~logs.drained[value])
    excused = logs.rewound[logs.queue[rows]] & (strong[place[rows]] <= 1) & (firm[place[rows]] == 0)
    return Clashes(violations=rows[~excused], notes=rows[excused])


def find_copies(facts: Facts) -> Copies:
    """Find the values that stand at two or more offsets of one queue."""
    logs = facts.logs
    sends = facts.history.sends
    rows = np.flatnonzero(logs.value >= 0)
    order = rows[np.lexsort((logs.offset[rows], logs.queue[rows], logs.value[rows]))]
    value = logs.value[order]
    queue = logs.queue[order]
    repeat = np.zeros(len(order), dtype=bool)
    repeat[1:] = (value[1:] == value[:-1]) & (queue[1:] == queue[:-1])
    again = order[repeat]
    if not len(again):
        return Copies(again, again)
    copies = np.bincount(logs.value[rows], minlength=len(logs.promised))
    sender = logs.sender[logs.value[again]]
    attempts = np.where(sender >= 0, sends.attempts[sender], 1) if len(sends) else np.ones(len(again))
    retried = (attempts > 1) & (copies[logs.value[again]] <= attempts) | facts.history.meta.allows_copies
    return Copies(violations=again[~retried], retried=again[retried])


def _wrong_positions(facts: Facts) -> Mask:
    """Mark the rows that only an acknowledgement shows, while the final drain read that message elsewhere in the queue,
    and nobody at a third position."""
    logs = facts.logs
    known = logs.value >= 0
    rows_of_value = np.bincount(logs.value[known], minlength=len(logs.promised))
    drained_queue = np.full(len(logs.promised) + 1, -1, dtype=np.int64)
    drained_queue[logs.value[known & logs.in_drain]] = logs.queue[known & logs.in_drain]
    wrong: Mask = known & ~logs.observed & (drained_queue[logs.value] == logs.queue)
    wrong[wrong] = rows_of_value[logs.value[wrong]] == 2
    wrong[wrong] = facts.history.sends.attempts[logs.sender[logs.value[wrong]]] <= 1
    return wrong & (not facts.history.meta.allows_copies)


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


def _promise(facts: Facts, value: int) -> str:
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
    logs = facts.logs
    history = facts.history
    clashes = find_clashes(facts)
    words = history.meta.words
    violations = clashes.violations
    if len(violations):  # `report_copies` names the cause of those that follow from a wrong position
        wrong = _wrong_positions(facts)
        violations = violations[~wrong[violations] & ~wrong[violations - 1]]
    change = "a promotion" if history.meta.abilities.acknowledgements_name_node else f"a change of the {words.leader}"
    for rows, severity in ((violations, Severity.VIOLATION), (clashes.notes, Severity.NOTE)):
        for row in rows[:KEPT_PER_TYPE].tolist():
            before = row - 1
            while logs.value[before] < 0:
                before -= 1
            names = [value_text(history, int(logs.value[place])) for place in (before, row)]
            marks = [_promise(facts, int(logs.value[place])) for place in (before, row)]
            name = facts.queue_name(int(logs.queue[row]))
            offset = int(logs.offset[row])
            tail = (
                ""
                if severity is Severity.VIOLATION
                else f"; after {change} or the loss of a store only a promise must keep its place"
            )
            ops = (*events_of_row(facts, before), *events_of_row(facts, row))
            findings.found(
                Anomaly(
                    "inconsistent-offsets",
                    severity,
                    f"{words.position} {offset} of {name} is both {names[0]} ({marks[0]}) and {names[1]} ({marks[1]})"
                    + tail,
                    scope=name,
                    values=tuple(names),
                    offsets=(offset,),
                    ops=ops,
                    core=ops,
                )
            )
        findings.more("inconsistent-offsets", severity, len(rows) - KEPT_PER_TYPE)


def report_copies(facts: Facts, findings: Findings) -> None:
    """Report values at several offsets of one queue, and those at another one than their acknowledgement named."""
    logs = facts.logs
    history = facts.history
    position = facts.history.meta.words.position
    copies = find_copies(facts)
    misplaced = logs.value[_wrong_positions(facts)] if len(copies.violations) else copies.violations
    is_misplaced = np.isin(logs.value[copies.violations], misplaced)
    for rows, kind, severity in (
        (copies.violations[is_misplaced], "wrong-position", Severity.VIOLATION),
        (copies.violations[~is_misplaced], "duplicate", Severity.VIOLATION),
        (copies.retried, "retry-duplicate", Severity.NOTE),
    ):
        for row in rows[:KEPT_PER_TYPE].tolist():
            value = int(logs.value[row])
            places = np.flatnonzero((logs.value == value) & (logs.queue == logs.queue[row]))
            offsets = tuple(int(offset) for offset in logs.offset[places])
            ops = tuple(index for place in places[:4] for index in events_of_row(facts, int(place)))
            sender = int(logs.sender[value])
            attempts = int(history.sends.attempts[sender]) if sender >= 0 else 1
            name = value_text(history, value)
            queue = facts.queue_name(int(logs.queue[row]))
            text = f"{name} stands at {position}s {', '.join(map(str, offsets))} of {queue} after {attempts} attempt(s)"
            if kind == "wrong-position":
                told, found = logs.offset[places[np.argsort(logs.observed[places])]]
                text = f"{name} was acknowledged at {position} {told} of {queue}, and readers found it at {found}"
            findings.found(Anomaly(kind, severity, text, queue, (name,), offsets, ops, ops))
        findings.more(kind, severity, len(rows) - KEPT_PER_TYPE)


def report_wrong_queues(facts: Facts, findings: Findings) -> None:
    """Report values in another queue than the one that they were sent to.

    Where the client library chooses the queue, it may have tried another one before, and that attempt may have been
    stored.
    """
    logs = facts.logs
    history = facts.history
    sends = history.sends
    if not len(sends):
        return
    rows = np.flatnonzero((logs.value >= 0) & (logs.sender[logs.value] >= 0))
    sender = logs.sender[logs.value[rows]]
    expected = np.where(sends.requested_queue[sender] >= 0, sends.requested_queue[sender], sends.queue[sender])
    chosen_by_client = (sends.requested_queue[sender] < 0) & (sends.attempts[sender] > 1)
    stray = rows[(expected >= 0) & (expected != logs.queue[rows]) & ~chosen_by_client]
    for row in stray[:KEPT_PER_TYPE].tolist():
        value = int(logs.value[row])
        send = int(logs.sender[value])
        asked = int(sends.requested_queue[send]) if sends.requested_queue[send] >= 0 else int(sends.queue[send])
        ops = (int(sends.invoked[send]), *events_of_row(facts, row))
        findings.found(
            Anomaly(
                "cross-queue",
                Severity.VIOLATION,
                f"{value_text(history, value)} was sent to {facts.queue_name(asked)} and stands in "
                f"{facts.queue_name(int(logs.queue[row]))} at {history.meta.words.position} {int(logs.offset[row])}",
                scope=facts.queue_name(int(logs.queue[row])),
                values=(value_text(history, value),),
                offsets=(int(logs.offset[row]),),
                ops=ops,
                core=ops,
            )
        )
    findings.more("cross-queue", Severity.VIOLATION, len(stray) - KEPT_PER_TYPE)


def report_lost_writes(facts: Facts, findings: Findings) -> None:
    """Report acknowledged messages that nobody ever read although readers went beyond them.

    Only offsets between the lowest and the highest that any ok read of the queue returned (or explicitly started at)
    count: below, a consumer may simply have begun later. Offsets that retention may have deleted do not count either,
    and neither does a queue from which consumers remove messages.
    """
    logs = facts.logs
    history = facts.history
    claims = facts.history.meta.claims
    entries = history.entries
    reads = history.reads
    sends = history.sends
    if not len(entries) or claims.consuming_removes:
        return
    count = len(history.queues)
    low = np.full(count, np.iinfo(np.int64).max, dtype=np.int64)
    high = np.full(count, -1, dtype=np.int64)
    usable = (logs.entry_row >= 0) & (reads.type[entries.read] == OK) & (reads.kind[entries.read] != HANDLE)
    if not claims.abilities.consumers_read_in_order:  # what one member has gone past may be on the way to another
        usable &= reads.group[entries.read] < 0
    usable[usable] = logs.settled[logs.entry_row[usable]]
    queue = reads.queue[entries.read[usable]]
    np.minimum.at(low, queue, entries.offset[usable])
    np.maximum.at(high, queue, entries.offset[usable])
    started = np.flatnonzero((reads.requested_offset >= 0) & (reads.type == OK) & (reads.stop > reads.start))
    np.minimum.at(low, reads.queue[started], reads.requested_offset[started])
    drained = np.flatnonzero((reads.kind == DRAIN) & (reads.complete == 1) & (reads.type == OK))
    low[reads.queue[drained]] = 0
    low = np.maximum(low, facts.begins())
    rows = np.flatnonzero(
        (sends.type == OK)
        & (logs.send_row >= 0)
        & ~logs.seen[sends.value]
        & facts.retention.beyond_limits(sends.value)
        & (sends.offset <= high[sends.queue])
        & (sends.offset >= low[sends.queue])
    )
    for mine, kind, severity in (
        (rows[facts.promised[rows]], "lost-write", Severity.VIOLATION),
        (rows[~facts.promised[rows]], "lost-write-weak", Severity.NOTE),
    ):
        for row in mine[:KEPT_PER_TYPE].tolist():
            queue_number = int(sends.queue[row])
            offset = int(sends.offset[row])
            beyond = np.flatnonzero(usable & (entries.offset > offset))
            beyond = beyond[reads.queue[entries.read[beyond]] == queue_number]
            reader = (int(reads.returned[entries.read[beyond[0]]]),) if len(beyond) else ()
            ops = (int(sends.invoked[row]), int(sends.returned[row]), *reader)
            value = value_text(history, int(sends.value[row]))
            findings.found(
                Anomaly(
                    kind,
                    severity,
                    f"{value} was acknowledged at {history.meta.words.position} {offset} of "
                    f"{facts.queue_name(queue_number)}; readers went beyond it and nobody ever saw it",
                    scope=facts.queue_name(queue_number),
                    values=(value,),
                    offsets=(offset,),
                    ops=ops,
                    core=ops,
                )
            )
        findings.more(kind, severity, len(mine) - KEPT_PER_TYPE)
