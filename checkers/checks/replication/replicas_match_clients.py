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
from checkers.facts.drain import group_scopes, split_queue
from checkers.facts.facts import Facts
from checkers.facts.queue_logs import rerouted
from checkers.facts.replica_dumps import Dump
from checkers.facts.text import value_text
from checkers.history.columns import NEVER, Int, Mask
from checkers.history.event import DAMAGED
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Severity

_KEYS_PER_QUEUE: Final = 2**40


def compare_messages(facts: Facts, left: Dump, right: Dump, findings: Findings) -> dict[str, Any]:
    """Compare two replicas that list their messages, and return a row for the report that says how far they agree.

    Where a leader's acknowledgement waits for followers, all must have caught up after the recovery. Elsewhere one that
    only lacks the end of the other is a note. Whether each message has its promised copies is judged separately.
    """
    if not _has_positions(facts):
        return _compare_unordered(facts, left, right, findings)
    left, right = _without_trimmed(facts, left, right), _without_trimmed(facts, right, left)
    common = min(len(left), len(right))
    ops = (left.index, right.index)
    differing = np.flatnonzero(left.digest[:common] != right.digest[:common])
    agreed = int(differing[0]) if len(differing) else common
    severity = Severity.VIOLATION if had_become_equal(facts, left.group) else Severity.UNDECIDED
    if agreed < common:
        text = _first_difference_text(facts, left, right, agreed)
        findings.found(Anomaly("different-content", severity, text, scope=left.group, ops=ops, core=ops))
    elif len(left) != len(right):
        shorter, longer = sorted((left, right), key=len)
        text = (
            f"{shorter.node} has only the first {common} of the {len(longer)} messages of {left.group} on {longer.node}"
        )
        if not _must_have_caught_up(facts, left.group, shorter, lacked_values=longer.value[common:]):
            severity = Severity.NOTE
        findings.found(Anomaly("unreconciled-tail", severity, text, scope=left.group, ops=ops, core=ops))
    return _agreement_row(left, right, agreed)


def _first_difference_text(facts: Facts, left: Dump, right: Dump, equal_count: int) -> str:
    """Return a sentence about the first messages in which two replicas differ."""
    history = facts.history
    held = [
        f"{dump.node} has {value_text(history, int(dump.value[equal_count]))} at {history.meta.words.position} "
        f"{int(dump.queue_offset[equal_count])}"
        for dump in (left, right)
    ]
    return f"after {equal_count} equal messages of {left.group}, {' and '.join(held)}"


def _must_have_caught_up(facts: Facts, group: str, replica: Dump, lacked_values: Int) -> bool:
    """Tell whether a replica with a usable dump lacks an acknowledged message, in a group that waits for followers."""
    if not _waits_for_followers(facts, group) or replica.problem:
        return False
    known_values = lacked_values[lacked_values >= 0]
    is_acknowledged = facts.logs.is_acknowledged_by_value[known_values]
    return bool(is_acknowledged.any())


def _waits_for_followers(facts: Facts, group: str) -> bool:
    """Tell whether a group has a leader whose acknowledgements promise more than one copy."""
    meta = facts.history.meta.groups.get(group)
    return meta is not None and meta.copies > 1 and meta.elects != "leaderless"


def _agreement_row(left: Dump, right: Dump, agreed: int) -> dict[str, Any]:
    """Return the row of the report for two replicas that have `agreed` messages in common."""
    nodes = [left.node, right.node]
    ends = [left.end, right.end]
    return {"nodes": nodes, "agreed records": agreed, "agreed to": agreed, "ends": ends, "committed": None}


def _without_trimmed(facts: Facts, dump: Dump, other: Dump) -> Dump:
    """Return a dump without its first messages that a limit of the topic may have removed from the other replica."""
    other_begin = other.queue_offset.min(initial=NEVER)
    is_before_other = (dump.queue_offset < other_begin) & (dump.value >= 0)
    removable_from = facts.retention.due[dump.value[is_before_other]]
    is_trimmed = np.zeros(len(is_before_other), dtype=bool)
    is_trimmed[is_before_other] = removable_from <= other.time
    first_kept = len(is_trimmed) if is_trimmed.all() else int(is_trimmed.argmin())
    return _from_row_on(dump, first_kept)


def _from_row_on(dump: Dump, first_kept: int) -> Dump:
    """Return a copy of a dump in which every column begins at the row `first_kept`."""
    fields = {name: getattr(dump, name) for name in Dump.__slots__}
    kept_columns = {name: column[first_kept:] for name, column in fields.items() if isinstance(column, np.ndarray)}
    return replace(dump, **kept_columns)  # type: ignore[arg-type]


def _compare_unordered(facts: Facts, left: Dump, right: Dump, findings: Findings) -> dict[str, Any]:
    """Compare the messages of two replicas as sets, report what each lacks, and return a row for the report."""
    left_values = np.unique(left.value[left.value >= 0])
    right_values = np.unique(right.value[right.value >= 0])
    ops = (left.index, right.index)
    _report_lacked(facts, left, right, np.setdiff1d(right_values, left_values), ops, findings)
    _report_lacked(facts, right, left, np.setdiff1d(left_values, right_values), ops, findings)
    return _agreement_row(left, right, len(np.intersect1d(left_values, right_values)))


def _report_lacked(
    facts: Facts, dump: Dump, other: Dump, lacked: Int, ops: tuple[int, int], findings: Findings
) -> None:
    """Report the messages `lacked`, which the replica `other` has and `dump` does not. Only acknowledged ones count,
    since another one may have arrived between the two readings."""
    is_retained = facts.retention.due[lacked] > dump.time
    acknowledged = lacked[facts.logs.is_acknowledged_by_value[lacked] & is_retained]
    if not len(acknowledged) or dump.problem:
        return
    text = (
        f"{dump.node} lacks {len(acknowledged)} acknowledged message(s) of {dump.group} that {other.node} has, such "
        f"as {value_text(facts.history, int(acknowledged[0]))}"
    )
    severity = Severity.NOTE
    if _waits_for_followers(facts, dump.group):
        severity = Severity.VIOLATION if had_become_equal(facts, dump.group) else Severity.UNDECIDED
    findings.found(Anomaly("different-content", severity, text, scope=dump.group, ops=ops, core=ops))


def _has_positions(facts: Facts) -> bool:
    return facts.history.meta.abilities.has_positions


def report_misplaced(facts: Facts, findings: Findings) -> None:
    """Report records that carry another position than the one at which the final drain read their message."""
    if not _has_positions(facts):
        return
    read = _rows_of_final_read(facts)
    positions = _ReadPositions(facts, read)
    client_queues = _client_queues(facts)
    for group, dumps in facts.replicas.final.items():
        severity = Severity.VIOLATION if had_become_equal(facts, group) else Severity.UNDECIDED
        for dump in dumps:
            misplaced = positions.misplaced(dump, _readable_records(facts, dump, client_queues))
            for row in misplaced[:KEPT_PER_TYPE].tolist():
                findings.found(_misplaced_anomaly(facts, dump, row, read, severity))
            findings.count_beyond_kept("index-mismatch", severity, total=len(misplaced))


class _ReadPositions:
    """Where the final read found each message. All arrays are indexed by the message's value."""

    def __init__(self, facts: Facts, log_rows: Int) -> None:
        """Index by message the rows of `facts.logs` that the final read has found."""
        logs = facts.logs
        message_count = len(facts.history.values)
        read_values = logs.value[log_rows]
        self._position = np.full(message_count, -1, dtype=np.int64)  # -1: not read
        self._position[read_values] = _queue_key(logs.queue[log_rows], logs.offset[log_rows])
        self._is_duplicate = np.bincount(read_values, minlength=message_count) > 1
        self._is_rerouted = np.zeros(message_count, dtype=bool)
        self._is_rerouted[facts.history.sends.value] = rerouted(facts.history)

    def misplaced(self, dump: Dump, rows: Int) -> Int:
        """Return those `rows` of a dump whose message was read at another queue or offset than its record has.

        Left out are duplicates, which other checks report, and records from a send's attempt at another queue.
        """
        values = dump.value[rows]
        read_position = self._position[values]
        read_queue = read_position // _KEYS_PER_QUEUE
        stored_position = _queue_key(dump.queue[rows], dump.queue_offset[rows])
        was_read_once = (read_position >= 0) & ~self._is_duplicate[values]
        is_other_attempt = self._is_rerouted[values] & (read_queue != dump.queue[rows])
        is_misplaced: Mask = was_read_once & (read_position != stored_position) & ~is_other_attempt
        return rows[is_misplaced]


def _readable_records(facts: Facts, dump: Dump, queues: Mask) -> Int:
    """Return the rows of a dump that hold a message of the marked queues, up to the end marker at which the final read
    stops."""
    rows = np.flatnonzero((dump.value >= 0) & (dump.queue >= 0) & (dump.queue_offset >= 0))
    rows = rows[queues[dump.queue[rows]]]
    return rows[~_after_sentinel(facts, dump, rows)]


def report_unheld(facts: Facts, findings: Findings) -> None:
    """Report messages that the final drain read in a queue, although no replica's log has a record of them there."""
    logs = facts.logs
    read_rows = _rows_of_final_read(facts)
    end_marker_offsets = facts.drain.sentinel[logs.queue[read_rows]]
    read_rows = read_rows[logs.offset[read_rows] <= end_marker_offsets]
    for group, dumps in facts.replicas.final.items():
        if not _are_dumps_conclusive(facts, group, dumps):
            continue
        is_in_group = queues_of_group(facts, group)[logs.queue[read_rows]]
        in_no_dump = _without_record(facts, read_rows[is_in_group], dumps)
        unheld = _without_explained(facts, group, dumps, in_no_dump)
        for row in unheld[:KEPT_PER_TYPE].tolist():
            findings.found(_unheld_anomaly(facts, group, dumps, row))
        findings.count_beyond_kept("index-mismatch", Severity.VIOLATION, total=len(unheld))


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
    wanted = _queue_key(facts.logs.queue[rows], facts.logs.value[rows])
    is_held = np.zeros(len(rows), dtype=bool)
    for dump in dumps:
        has_value = dump.value >= 0
        is_held |= np.isin(wanted, _queue_key(dump.queue[has_value], dump.value[has_value]))
    return rows[~is_held]


def _without_explained(facts: Facts, group: str, dumps: Sequence[Dump], rows: Int) -> Int:
    """Drop the rows of the log table whose record is damaged or may have expired. Also drop acknowledged messages that
    no replica has in any queue, which are reported as under-replicated."""
    values = facts.logs.value[rows]
    is_explained = _is_stored_damaged(facts, rows, dumps)
    is_explained |= facts.retention.due[values] <= min(dump.time for dump in dumps)
    is_acknowledged = facts.logs.is_acknowledged_by_value[values]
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
    ops = tuple(sorted(dump_events.union(_final_read_events(facts, row))))
    return Anomaly(
        "index-mismatch", Severity.VIOLATION, text, scope=group, values=(value,), offsets=(offset,), ops=ops, core=ops
    )


def _is_stored_damaged(facts: Facts, rows: Int, dumps: Sequence[Dump]) -> Mask:
    """Mark the rows of the log table that were read with a damaged body, and at whose position a replica has a record
    without a value. A dump names no value for such a body."""
    logs = facts.logs
    is_damaged = np.array([facts.history.values[value].endswith(DAMAGED) for value in logs.value[rows]], dtype=bool)
    unnamed = np.concatenate([_queue_key(dump.queue, dump.queue_offset)[dump.value < 0] for dump in dumps])
    is_stored: Mask = is_damaged & np.isin(_queue_key(logs.queue[rows], logs.offset[rows]), unnamed)
    return is_stored


def report_early_answers(facts: Facts, findings: Findings) -> None:
    """Report records of a Raft group that are of a later term than the one their message was acknowledged in."""
    if not facts.history.meta.abilities.commits_by_majority:
        return
    sends = facts.history.sends
    with_term = facts.is_acknowledged_by_send & (sends.epoch >= 0) & (sends.attempts <= 1)
    ack_term_of_value = np.full(len(facts.history.values), np.iinfo(np.int64).max, dtype=np.int64)
    ack_term_of_value[sends.value[with_term]] = sends.epoch[with_term]
    queue_of_value = np.full(len(facts.history.values), -1, dtype=np.int64)
    queue_of_value[sends.value] = facts.send_queue
    for group, dumps in facts.replicas.final.items():
        for dump in dumps:
            rows = _original_records(facts, dump, queue_of_value)
            too_new = rows[dump.epoch[rows] > ack_term_of_value[dump.value[rows]]]
            for row in too_new[:KEPT_PER_TYPE].tolist():
                ack_term = int(ack_term_of_value[dump.value[row]])
                findings.found(_early_answer_anomaly(facts, group, dump, row, ack_term))
            findings.count_beyond_kept("ack-before-record", Severity.VIOLATION, total=len(too_new))


def _original_records(facts: Facts, dump: Dump, queue_of_value: Int) -> Int:
    """Return the rows of a dump that sends have written, without the copies that a broker makes later, for example for
    a retry. `queue_of_value` has the queue to which each message was sent."""
    rows = np.flatnonzero((dump.value >= 0) & (dump.queue >= 0))
    if not facts.history.meta.brokers_enqueue_later:
        is_in_own_queue: Mask = queue_of_value[dump.value[rows]] == dump.queue[rows]
        return rows[is_in_own_queue]
    # The original is a message's first record, in an internal topic. A trimmed log does not show which one that is.
    if dump.begin != 0:
        return np.zeros(0, dtype=np.int64)
    _, first_of_each_value = np.unique(dump.value[rows], return_index=True)
    return rows[first_of_each_value]


def _early_answer_anomaly(facts: Facts, group: str, dump: Dump, row: int, ack_term: int) -> Anomaly:
    """Return the violation for a record whose message was acknowledged in `ack_term`, before the record's own term."""
    sends = facts.history.sends
    value = int(dump.value[row])
    offset = int(dump.offset[row])
    send = int(facts.logs.send_by_value[value])
    text = (
        f"{value_text(facts.history, value)} was acknowledged in term {ack_term} of {group}, but "
        f"its record at {offset} on {dump.node} is of term {int(dump.epoch[row])}"
    )
    ops = (int(sends.invoked[send]), int(sends.returned[send]), dump.index)
    return Anomaly("ack-before-record", Severity.VIOLATION, text, scope=group, offsets=(offset,), ops=ops, core=ops)


def had_become_equal(facts: Facts, group: str) -> bool:
    """Tell whether the lab saw the replicas of a group become equal at the end of the run, before it read them."""
    return facts.drain.step(DrainRule.READY, group_scopes(group)) is True


def _final_read_events(facts: Facts, row: int) -> tuple[int, int]:
    """Return the indices of the invocation and the completion of the final read that found a row of `facts.logs`."""
    entries = facts.history.entries
    reads = facts.history.reads
    entry = int(np.flatnonzero((facts.logs.row_by_entry == row) & facts.drain.is_final_by_read[entries.read])[0])
    read = int(entries.read[entry])
    return int(reads.invoked[read]), int(reads.returned[read])


def _rows_of_final_read(facts: Facts) -> Int:
    """Return the rows of `facts.logs` whose messages the final read found, in the queues where it is conclusive."""
    history = facts.history
    logs = facts.logs
    drain = facts.drain
    entries = history.entries
    if not len(entries):
        return np.zeros(0, dtype=np.int64)
    queue_of_entry = history.reads.queue[entries.read]  # an entry is one message that a read has returned
    is_conclusive = drain.is_conclusive_by_queue[queue_of_entry]
    is_final_entry = drain.is_final_by_read[entries.read] & (logs.row_by_entry >= 0) & is_conclusive
    is_row_found = np.zeros(len(logs.queue), dtype=bool)
    is_row_found[logs.row_by_entry[is_final_entry]] = True
    return np.flatnonzero(is_row_found & (logs.value >= 0))


def _client_queues(facts: Facts) -> Mask:
    """Mark the queues whose topics clients use themselves. Queues that occur only in dumps may be among them."""
    history = facts.history
    topics = {
        split_queue(name).topic
        for name, alias in zip(history.queues, facts.logs.holds_duplicates_by_queue, strict=True)
        if not alias
    }
    is_used = [split_queue(name).topic in topics for name in facts.replicas.queue_names]
    return np.array(is_used or [False], dtype=bool)  # never empty, so that it can be indexed


def _after_sentinel(facts: Facts, dump: Dump, rows: Int) -> Mask:
    """Mark those `rows` of a dump that lie behind the end marker (sentinel) of their queue, if it has one."""
    marker_of_queue = np.full(len(facts.replicas.queue_names) + 1, -1, dtype=np.int64)  # -1: no end marker
    marker_of_queue[: len(facts.drain.sentinel)] = facts.drain.sentinel
    marker_offset = marker_of_queue[dump.queue[rows]]
    is_behind: Mask = (marker_offset >= 0) & (dump.queue_offset[rows] > marker_offset)
    return is_behind


def _queue_key(queue: Int, offset: Int) -> Int:
    """Pack each pair of a queue and an offset (or value) into one integer, so that arrays of pairs can be compared."""
    return queue.astype(np.int64) * _KEYS_PER_QUEUE + offset


def _misplaced_anomaly(facts: Facts, dump: Dump, row: int, read: Int, severity: Severity) -> Anomaly:
    """Return the finding for a record whose message the final drain found elsewhere, in one of the log rows `read`."""
    logs = facts.logs
    value = int(dump.value[row])
    read_row = int(read[np.flatnonzero(logs.value[read] == value)[0]])
    text = (
        f"the record of {value_text(facts.history, value)} at {int(dump.offset[row])} on {dump.node} is entry "
        f"{int(dump.queue_offset[row])} of {facts.queue_name(int(dump.queue[row]))}, but readers found it at "
        f"{int(logs.offset[read_row])} of {facts.queue_name(int(logs.queue[read_row]))}"
    )
    ops = tuple(sorted({dump.index, *_final_read_events(facts, read_row)}))
    return Anomaly(
        "index-mismatch", severity, text, scope=dump.group, offsets=(int(dump.offset[row]),), ops=ops, core=ops
    )
