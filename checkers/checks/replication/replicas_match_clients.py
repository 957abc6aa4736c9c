"""C7, replicas-agree, second part: do the replicas' logs hold what clients were told?

A record carries its queue and its position there. If the final drain read a message elsewhere, the index that leads
readers does not point to the record with that position. If no replica holds a record of a message that was read, the
index points to no record. And in a Raft group a message was acknowledged in the term of its record or, by a leader that
was elected again, in a later one. A comparison of the replicas finds none of this, since all may hold the same. Takes
O(entries read + records) time.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Final

import numpy as np

from checkers.drain_rules import DrainRule
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.queue_logs import rerouted
from checkers.facts.replica_dumps import Dump
from checkers.facts.text import value_text
from checkers.history.columns import NEVER, Int, Mask
from checkers.history.event import DAMAGED
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Severity

_PLACES: Final = 2**40  # of one queue


def compare_messages(facts: Facts, left: Dump, right: Dump, findings: Findings) -> dict[str, Any]:
    """Compare two replicas that list their messages, and return a row for the report that says how far they agree.

    Where a leader's acknowledgement waits for followers, all must have caught up after the recovery. Elsewhere one that
    only lacks the end of the other is a note. Whether each message has its promised copies is judged separately.
    """
    if not _has_positions(facts):
        return _compare_unordered(facts, left, right, findings)
    left, right = _without_trimmed(facts, left, right), _without_trimmed(facts, right, left)
    history = facts.history
    common = min(len(left), len(right))
    ops = (left.index, right.index)
    differing = np.flatnonzero(left.digest[:common] != right.digest[:common])
    agreed = int(differing[0]) if len(differing) else common
    severity = Severity.VIOLATION if had_become_equal(facts, left.group) else Severity.UNDECIDED
    if agreed < common:
        held = [
            f"{dump.node} has {value_text(history, int(dump.value[agreed]))} at {history.meta.words.position} "
            f"{int(dump.queue_offset[agreed])}"
            for dump in (left, right)
        ]
        text = f"after {agreed} equal messages of {left.group}, {' and '.join(held)}"
        findings.found(Anomaly("different-content", severity, text, left.group, ops=ops, core=ops))
    elif len(left) != len(right):
        less, more = sorted((left, right), key=len)
        text = f"{less.node} has only the first {common} of the {len(more)} messages of {left.group} on {more.node}"
        group = history.meta.groups.get(left.group)
        lacked = more.value[common:]
        must_catch_up = group is not None and group.copies > 1 and group.elects != "leaderless" and not less.problem
        severity = severity if must_catch_up and facts.logs.promised[lacked[lacked >= 0]].any() else Severity.NOTE
        findings.found(Anomaly("unreconciled-tail", severity, text, left.group, ops=ops, core=ops))
    nodes = [left.node, right.node]
    ends = [left.end, right.end]
    return {"nodes": nodes, "agreed records": agreed, "agreed to": agreed, "ends": ends, "committed": None}


def _without_trimmed(facts: Facts, dump: Dump, other: Dump) -> Dump:
    """Return a dump without its first messages that a limit of the topic may have removed from the other replica."""
    is_trimmed = (dump.queue_offset < other.queue_offset.min(initial=NEVER)) & (dump.value >= 0)
    is_trimmed[is_trimmed] = facts.retention.due[dump.value[is_trimmed]] <= other.time
    count = int(np.append(is_trimmed, False).argmin())
    rest = {name: column[count:] for name in Dump.__slots__ if isinstance(column := getattr(dump, name), np.ndarray)}
    return replace(dump, **rest)  # type: ignore[arg-type]


def _compare_unordered(facts: Facts, left: Dump, right: Dump, findings: Findings) -> dict[str, Any]:
    """Compare two replicas of a queue without positions, whose messages may come in any order. Only acknowledged ones
    count, since another one may have arrived between the two readings."""
    held = [np.unique(dump.value[dump.value >= 0]) for dump in (left, right)]
    group = facts.history.meta.groups.get(left.group)
    ops = (left.index, right.index)
    must_catch_up = group is not None and group.copies > 1 and group.elects != "leaderless"
    severity = Severity.VIOLATION if had_become_equal(facts, left.group) else Severity.UNDECIDED
    only_left = np.setdiff1d(held[0], held[1])
    only_right = np.setdiff1d(held[1], held[0])
    for less, more, lacked in ((left, right, only_right), (right, left, only_left)):
        is_owed = facts.logs.promised[lacked] & (facts.retention.due[lacked] > less.time)
        if len(promised := lacked[is_owed]) and not less.problem:
            text = (
                f"{less.node} lacks {len(promised)} acknowledged message(s) of {left.group} that {more.node} has, such "
                f"as {value_text(facts.history, int(promised[0]))}"
            )
            weight = severity if must_catch_up else Severity.NOTE
            findings.found(Anomaly("different-content", weight, text, left.group, ops=ops, core=ops))
    agreed = len(np.intersect1d(held[0], held[1]))
    nodes = [left.node, right.node]
    ends = [left.end, right.end]
    return {"nodes": nodes, "agreed records": agreed, "agreed to": agreed, "ends": ends, "committed": None}


def _has_positions(facts: Facts) -> bool:
    return facts.history.meta.abilities.has_positions


def report_misplaced(facts: Facts, findings: Findings) -> None:
    """Report records that carry another position than the one at which the final drain read their message."""
    if not _has_positions(facts):
        return
    logs = facts.logs
    read = _drained(facts)
    place = np.full(len(facts.history.values), -1, dtype=np.int64)
    place[logs.value[read]] = _place(logs.queue[read], logs.offset[read])
    several = np.bincount(logs.value[read], minlength=len(place)) > 1  # copies, which C1 and C6 report
    is_rerouted = np.zeros(len(place), dtype=bool)
    is_rerouted[facts.history.sends.value] = rerouted(facts.history)
    judged = _client_queues(facts)
    for group, dumps in facts.replicas.final.items():
        severity = Severity.VIOLATION if had_become_equal(facts, group) else Severity.UNDECIDED
        for dump in dumps:
            known = np.flatnonzero((dump.value >= 0) & (dump.queue >= 0) & (dump.queue_offset >= 0))
            known = known[judged[dump.queue[known]] & (place[dump.value[known]] >= 0) & ~several[dump.value[known]]]
            # The drain did not read what was written after the last sentinel, such as a late copy.
            known = known[~_after_sentinel(facts, dump, known)]
            is_elsewhere = place[dump.value[known]] // _PLACES != dump.queue[known]
            known = known[~(is_rerouted[dump.value[known]] & is_elsewhere)]
            bad = known[place[dump.value[known]] != _place(dump.queue[known], dump.queue_offset[known])]
            for row in bad[:KEPT_PER_TYPE].tolist():
                findings.found(_misplaced(facts, dump, row, read, severity))
            findings.more("index-mismatch", severity, len(bad) - KEPT_PER_TYPE)


def report_unheld(facts: Facts, findings: Findings) -> None:
    """Report messages that the final drain read in a queue, although no replica's log has a record of them there."""
    logs = facts.logs
    drained = _drained(facts)
    drained = drained[logs.offset[drained] <= facts.drain.sentinel[logs.queue[drained]]]
    for group, dumps in facts.replicas.final.items():
        if not _are_dumps_conclusive(facts, group, dumps):
            continue
        of_group = drained[queues_of_group(facts, group)[logs.queue[drained]]]
        unheld = _without_explained(facts, group, dumps, _without_record(facts, of_group, dumps))
        for row in unheld[:KEPT_PER_TYPE].tolist():
            findings.found(_unheld_anomaly(facts, group, dumps, row))
        findings.more("index-mismatch", Severity.VIOLATION, len(unheld) - KEPT_PER_TYPE)


def queues_of_group(facts: Facts, group: str) -> Mask:
    """Mark the queues that a broker group stores."""
    queues = range(len(facts.history.queues))
    return np.array([facts.group_of(queue) == group for queue in queues], dtype=bool)


def _are_dumps_conclusive(facts: Facts, group: str, dumps: Sequence[Dump]) -> bool:
    """Tell whether every surviving replica was read from the beginning of its log, after all had become equal."""
    meta = facts.history.meta.groups.get(group)
    if meta is None:
        return False
    undumped = set(meta.nodes) - facts.drain.excluded - {dump.node for dump in dumps}
    is_any_partial = any(dump.problem is not None or dump.begin > 0 for dump in dumps)
    return not undumped and not is_any_partial and had_become_equal(facts, group)


def _without_record(facts: Facts, rows: Int, dumps: Sequence[Dump]) -> Int:
    """Return those rows of the log table for which no dump has a record with the same queue and value."""
    wanted = _place(facts.logs.queue[rows], facts.logs.value[rows])
    is_held = np.zeros(len(rows), dtype=bool)
    for dump in dumps:
        has_value = dump.value >= 0
        is_held |= np.isin(wanted, _place(dump.queue[has_value], dump.value[has_value]))
    return rows[~is_held]


def _without_explained(facts: Facts, group: str, dumps: Sequence[Dump], rows: Int) -> Int:
    """Drop the rows of the log table whose record is damaged or may have expired. Also drop acknowledged messages that
    no replica has in any queue, which are reported as under-replicated."""
    values = facts.logs.value[rows]
    is_explained = _is_stored_damaged(facts, rows, dumps)
    is_explained |= facts.retention.due[values] <= min(dump.time for dump in dumps)
    is_acknowledged = facts.logs.promised[values]
    if is_acknowledged.any():
        copies = facts.replicas.holders(group, len(facts.history.values))[values]
        is_explained |= is_acknowledged & (copies == 0)
    return rows[~is_explained]


def _unheld_anomaly(facts: Facts, group: str, dumps: Sequence[Dump], row: int) -> Anomaly:
    """Return the violation for a row of the log table that the final drain read and that no dump has."""
    queue = facts.queue_name(int(facts.logs.queue[row]))
    value = value_text(facts.history, int(facts.logs.value[row]))
    offset = int(facts.logs.offset[row])
    text = (
        f"readers found {value} at {offset} of {queue} in the end, and no replica of {group} holds a record of it there"
    )
    dump_events = {dump.index for dump in dumps}
    ops = tuple(sorted(dump_events.union(_drain_of(facts, row))))
    return Anomaly("index-mismatch", Severity.VIOLATION, text, group, (value,), (offset,), ops=ops, core=ops)


def _is_stored_damaged(facts: Facts, rows: Int, dumps: Sequence[Dump]) -> Mask:
    """Mark the rows of the log table that were read with a damaged body, and at whose position a replica has a record
    without a value. A dump names no value for such a body."""
    logs = facts.logs
    is_damaged = np.array([facts.history.values[value].endswith(DAMAGED) for value in logs.value[rows]], dtype=bool)
    unnamed = np.concatenate([_place(dump.queue, dump.queue_offset)[dump.value < 0] for dump in dumps])
    is_stored: Mask = is_damaged & np.isin(_place(logs.queue[rows], logs.offset[rows]), unnamed)
    return is_stored


def report_early_answers(facts: Facts, findings: Findings) -> None:
    """Report records of a Raft group that are of a later term than the one their message was acknowledged in."""
    if not facts.history.meta.abilities.commits_by_majority:
        return
    sends = facts.history.sends
    with_term = facts.promised & (sends.epoch >= 0) & (sends.attempts <= 1)
    term = np.full(len(facts.history.values), np.iinfo(np.int64).max, dtype=np.int64)
    term[sends.value[with_term]] = sends.epoch[with_term]
    home = np.full(len(facts.history.values), -1, dtype=np.int64)
    home[sends.value] = facts.send_queue
    for group, dumps in facts.replicas.final.items():
        for dump in dumps:
            known = np.flatnonzero((dump.value >= 0) & (dump.queue >= 0))
            if facts.history.meta.brokers_store_copies:  # the answer is about the record in the internal topic
                known = known[np.unique(dump.value[known], return_index=True)[1]] if dump.begin == 0 else known[:0]
            else:
                known = known[home[dump.value[known]] == dump.queue[known]]  # copies that were sent back come later
            bad = known[dump.epoch[known] > term[dump.value[known]]]
            for row in bad[:KEPT_PER_TYPE].tolist():
                value = int(dump.value[row])
                send = int(facts.logs.sender[value])
                text = (
                    f"{value_text(facts.history, value)} was acknowledged in term {int(term[value])} of {group}, but "
                    f"its record at {int(dump.offset[row])} on {dump.node} is of term {int(dump.epoch[row])}"
                )
                ops = (int(sends.invoked[send]), int(sends.returned[send]), dump.index)
                findings.found(
                    Anomaly(
                        "ack-before-record", Severity.VIOLATION, text, group, (), (int(dump.offset[row]),), ops, ops
                    )
                )
            findings.more("ack-before-record", Severity.VIOLATION, len(bad) - KEPT_PER_TYPE)


def had_become_equal(facts: Facts, group: str) -> bool:
    """Tell whether the replicas of a group had become equal in the drain (D4)."""
    return facts.drain.step(DrainRule.READY, ("*", "", group)) is True


def _drain_of(facts: Facts, row: int) -> tuple[int, int]:
    """Return the events of a final drain that showed a row of the log table."""
    entries = facts.history.entries
    reads = facts.history.reads
    entry = int(np.flatnonzero((facts.logs.entry_row == row) & facts.drain.final[entries.read])[0])
    at = int(entries.read[entry])
    return int(reads.invoked[at]), int(reads.returned[at])


def _drained(facts: Facts) -> Int:
    """Return the rows of the log table that the final drains of decidable queues showed."""
    history = facts.history
    logs = facts.logs
    drain = facts.drain
    entries = history.entries
    if not len(entries):
        return np.zeros(0, dtype=np.int64)
    final = drain.final[entries.read] & (logs.entry_row >= 0) & drain.decided[history.reads.queue[entries.read]]
    shown = np.zeros(len(logs.queue), dtype=bool)
    shown[logs.entry_row[final]] = True
    return np.flatnonzero(shown & (logs.value >= 0))


def _client_queues(facts: Facts) -> Mask:
    """Mark the queues whose topics clients use themselves. Queues that occur only in dumps may be among them."""
    history = facts.history
    topics = {split_queue(name)[0] for name, alias in zip(history.queues, facts.logs.alias, strict=True) if not alias}
    return np.array([split_queue(name)[0] in topics for name in facts.replicas.queue_names] or [False], dtype=bool)


def _after_sentinel(facts: Facts, dump: Dump, rows: Int) -> Mask:
    """Mark the records of a dump that were written after the last sentinel of their queue."""
    top = np.full(len(facts.replicas.queue_names) + 1, -1, dtype=np.int64)
    top[: len(facts.drain.sentinel)] = facts.drain.sentinel
    reached: Mask = (top[dump.queue[rows]] >= 0) & (dump.queue_offset[rows] > top[dump.queue[rows]])
    return reached


def _place(queue: Int, offset: Int) -> Int:
    """Return one number for a queue and an offset or value in it."""
    return queue.astype(np.int64) * _PLACES + offset


def _misplaced(facts: Facts, dump: Dump, row: int, read: Int, severity: Severity) -> Anomaly:
    """Return the finding for a record whose message the final drain found elsewhere, in one of the log rows `read`."""
    logs = facts.logs
    value = int(dump.value[row])
    read_row = int(read[np.flatnonzero(logs.value[read] == value)[0]])
    text = (
        f"the record of {value_text(facts.history, value)} at {int(dump.offset[row])} on {dump.node} is entry "
        f"{int(dump.queue_offset[row])} of {facts.queue_name(int(dump.queue[row]))}, but readers found it at "
        f"{int(logs.offset[read_row])} of {facts.queue_name(int(logs.queue[read_row]))}"
    )
    ops = tuple(sorted({dump.index, *_drain_of(facts, read_row)}))
    return Anomaly("index-mismatch", severity, text, dump.group, (), (int(dump.offset[row]),), ops, ops)
