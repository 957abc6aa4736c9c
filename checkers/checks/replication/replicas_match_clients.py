"""Compares the records in the replicas' logs with the offsets and terms that clients saw, for replicas-agree.

A record carries its queue and its position there. If the final read of the queues found a message elsewhere, the index
that leads readers does not point to the record with that position. If no replica holds a record of a message that was
read, the index points to no record. And in a Raft group a message was acknowledged in the term of its record or, by a
leader that was elected again, in a later one. A comparison of the replicas finds none of this, since all may hold the
same. Takes O(entries read + records) time.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Final

import numpy as np

from checkers.declarations.drain_rules import DrainRule
from checkers.facts.drain import group_scopes, split_queue
from checkers.facts.facts import Facts
from checkers.facts.queues.queue_logs import rerouted
from checkers.facts.queues.transactions import lists_only_committed
from checkers.facts.replica_dumps import Dump
from checkers.facts.text import value_text
from checkers.history.columns import NEVER, Int, Mask, mask_of
from checkers.history.event import DAMAGED
from checkers.results.verdict import Anomaly, Findings, Severity, kept_per_type

_KEYS_PER_QUEUE: Final = 2**40


def compare_messages(facts: Facts, left: Dump, right: Dump, findings: Findings) -> dict[str, Any]:
    """Report the differences between two replicas' lists of messages, and return a table row on how far they agree.

    The lists are compared in order if the system gives messages offsets (positions), and otherwise as sets.
    """
    if not _has_positions(facts):
        return _compare_unordered(facts, left, right, findings)
    # Retention may have removed more from one replica than from the other.
    left_retained = _without_trimmed(facts, left, other=right)
    right_retained = _without_trimmed(facts, right, other=left)
    return _compare_in_order(facts, left_retained, right_retained, findings)


def _compare_in_order(facts: Facts, left: Dump, right: Dump, findings: Findings) -> dict[str, Any]:
    """Report where two replicas' lists of messages first differ, or that one is shorter. Return the report's row."""
    shorter_length = min(len(left), len(right))
    equal_count = _count_leading_true(left.digest[:shorter_length] == right.digest[:shorter_length])
    if equal_count < shorter_length:
        findings.found(_difference_anomaly(facts, left, right, equal_count))
    elif len(left) != len(right):
        findings.found(_missing_tail_anomaly(facts, left, right))
    return _agreement_row(left, right, equal_count)


def _count_leading_true(mask: Mask) -> int:
    """Count the elements before the first False: [True, True, False, True] gives 2."""
    return len(mask) if mask.all() else int(mask.argmin())


def _violation_if_caught_up(facts: Facts, group: str) -> Severity:
    """Return the severity of a difference between replicas: undecided unless the lab had seen them catch up."""
    return Severity.VIOLATION if had_become_equal(facts, group) else Severity.UNDECIDED


def _difference_anomaly(facts: Facts, left: Dump, right: Dump, equal_count: int) -> Anomaly:
    """Return the finding for two replicas that hold different messages after `equal_count` equal ones."""
    text = _first_difference_text(facts, left, right, equal_count)
    severity = _violation_if_caught_up(facts, left.group)
    events = (left.index, right.index)
    return Anomaly("different-content", severity, text, scope=left.group, ops=events, core=events)


def _missing_tail_anomaly(facts: Facts, left: Dump, right: Dump) -> Anomaly:
    """Return the finding for a replica that lacks the other's last messages.

    It is only a note if the replica is allowed to lag, and undecided if the lab never saw the replicas catch up.
    """
    shorter, longer = sorted((left, right), key=len)
    group = left.group
    kind = "committed messages" if lists_only_committed(facts) else "messages"
    text = f"{shorter.node} has only the first {len(shorter)} of the {len(longer)} {kind} of {group} on {longer.node}"
    must_be_equal = _must_have_caught_up(facts, group, shorter, lacked_values=longer.value[len(shorter) :])
    severity = _violation_if_caught_up(facts, group) if must_be_equal else Severity.NOTE
    dump_events = (left.index, right.index)
    return Anomaly("unreconciled-tail", severity, text, scope=group, ops=dump_events, core=dump_events)


def _first_difference_text(facts: Facts, left: Dump, right: Dump, equal_count: int) -> str:
    """Return a sentence about the first messages in which two replicas differ."""
    history = facts.history
    held = [
        f"{dump.node} has {value_text(history, int(dump.value[equal_count]))} at {history.meta.words.position} "
        f"{int(dump.queue_offset[equal_count])}"
        for dump in (left, right)
    ]
    kind = "committed messages" if lists_only_committed(facts) else "messages"
    return f"after {equal_count} equal {kind} of {left.group}, {' and '.join(held)}"


def _must_have_caught_up(facts: Facts, group: str, replica: Dump, lacked_values: Int) -> bool:
    """Tell whether a replica should already have the messages that it lacks (`lacked_values`, as ids).

    If the leader waits for followers before it acknowledges, the replica should have every acknowledged message.
    Otherwise it may lag. An unusable dump (`problem`) gives False.
    """
    if not _waits_for_followers(facts, group) or replica.problem:
        return False
    known_messages = lacked_values[lacked_values >= 0]
    is_acknowledged = facts.logs.is_acknowledged_by_value[known_messages]
    return bool(is_acknowledged.any())


def _waits_for_followers(facts: Facts, group: str) -> bool:
    """Tell whether a group has a leader whose acknowledgements promise more than one copy."""
    meta = facts.history.meta.groups.get(group)
    return meta is not None and meta.copies > 1 and meta.elects != "leaderless"


def _agreement_row(left: Dump, right: Dump, agreed: int) -> dict[str, Any]:
    """Return the row of the report for two replicas that have `agreed` messages in common."""
    return {
        "nodes": [left.node, right.node],
        "agreed records": agreed,
        "agreed to": agreed,  # a list of messages has no byte offsets, so the count is also the position
        "ends": [left.end, right.end],
        "committed": None,  # nor does it have a commit position
    }


def _without_trimmed(facts: Facts, dump: Dump, other: Dump) -> Dump:
    """Return `dump` without the leading messages that retention may already have removed from `other`.

    If `dump` starts at offset 0 and `other` at 5, offsets 0 to 4 are dropped. If the message at 3 cannot have expired
    yet, only 0 to 2 are.
    """
    is_before_other = dump.queue_offset < other.queue_offset.min(initial=NEVER)  # all, if `other` is empty
    is_known_message = dump.value >= 0
    extra_messages = dump.value[: _count_leading_true(is_before_other & is_known_message)]
    trimmed_count = _count_leading_true(_may_have_expired(facts, extra_messages, at=other.time))
    return _from_row_on(dump, first_kept=trimmed_count)


def _may_have_expired(facts: Facts, messages: Int, at: int) -> Mask:
    """Mark the messages that a retention limit may have removed by a time."""
    removable_from = facts.retention.due[messages]
    return removable_from <= at


def _from_row_on(dump: Dump, first_kept: int) -> Dump:
    """Return a copy of a dump in which every column begins at the row `first_kept`."""
    fields = {name: getattr(dump, name) for name in Dump.__slots__}
    kept_columns = {name: column[first_kept:] for name, column in fields.items() if isinstance(column, np.ndarray)}
    return replace(dump, **kept_columns)  # type: ignore[arg-type]


def _compare_unordered(facts: Facts, left: Dump, right: Dump, findings: Findings) -> dict[str, Any]:
    """Compare the messages of two replicas as sets, report what each lacks, and return a row for the report."""
    left_ids = np.unique(left.value[left.value >= 0])  # `value` is a message's id, or negative if unknown
    right_ids = np.unique(right.value[right.value >= 0])
    dump_events = (left.index, right.index)
    _report_missing_messages(
        facts,
        dump=left,
        other=right,
        missing_ids=np.setdiff1d(right_ids, left_ids),
        events=dump_events,
        findings=findings,
    )
    _report_missing_messages(
        facts,
        dump=right,
        other=left,
        missing_ids=np.setdiff1d(left_ids, right_ids),
        events=dump_events,
        findings=findings,
    )
    return _agreement_row(left, right, len(np.intersect1d(left_ids, right_ids)))


def _report_missing_messages(
    facts: Facts, dump: Dump, other: Dump, missing_ids: Int, events: tuple[int, int], findings: Findings
) -> None:
    """Report the acknowledged, unexpired messages that the replica `other` has and `dump` lacks.

    This is only a note if followers may lag. Nothing is reported for an unusable dump (`problem`).
    """
    is_retained = ~_may_have_expired(facts, missing_ids, at=dump.time)
    acknowledged = missing_ids[facts.logs.is_acknowledged_by_value[missing_ids] & is_retained]
    if not len(acknowledged) or dump.problem:
        return
    text = (
        f"{dump.node} lacks {len(acknowledged)} acknowledged message(s) of {dump.group} that {other.node} has, such "
        f"as {value_text(facts.history, int(acknowledged[0]))}"
    )
    may_lag = not _waits_for_followers(facts, dump.group)
    severity = Severity.NOTE if may_lag else _violation_if_caught_up(facts, dump.group)
    findings.found(Anomaly("different-content", severity, text, scope=dump.group, ops=events, core=events))


def _has_positions(facts: Facts) -> bool:
    """Tell whether the system gives each message an offset (position) in its queue."""
    return facts.history.meta.abilities.has_positions


def report_misplaced(facts: Facts, findings: Findings) -> None:
    """Report stored records whose queue or offset differs from where the lab's final read found their message."""
    if not _has_positions(facts):
        return
    final_read_rows = _rows_of_final_read(facts)
    read_positions = _ReadPositions(facts, final_read_rows)
    client_queues = _client_queue_mask(facts)
    for group, dumps in facts.replicas.final.items():
        severity = _violation_if_caught_up(facts, group)
        for dump in dumps:
            misplaced = read_positions.misplaced(dump, _readable_records(facts, dump, client_queues))
            for row in misplaced[: kept_per_type()].tolist():
                findings.found(_misplaced_anomaly(facts, dump, row, final_read_rows, severity))
            findings.count_beyond_kept("index-mismatch", severity, total=len(misplaced))


class _ReadPositions:
    """Where the final read found each message. All arrays are indexed by the message's value."""

    def __init__(self, facts: Facts, log_rows: Int) -> None:
        """Store for each message where the final read (`log_rows`) found it, how often, and whether it was rerouted."""
        logs = facts.logs
        read_messages = logs.value[log_rows]
        self._queue = _table_by_message_id(facts, read_messages, logs.queue[log_rows], default=-1)
        self._offset = _table_by_message_id(facts, read_messages, logs.offset[log_rows], default=-1)
        self._read_count = np.bincount(read_messages, minlength=len(facts.history.values))
        self._is_rerouted = _rerouted_messages(facts)

    def misplaced(self, dump: Dump, rows: Int) -> Int:
        """Return those `rows` of a log dump whose message was read at another queue or offset than its record has.

        Messages that were read several times are left to other checks. A send that was retried on another queue
        (rerouted) may rightly have left a record in a second queue.
        """
        messages = dump.value[rows]
        was_read_once = (self._read_count[messages] == 1) & (self._queue[messages] >= 0)
        has_other_queue = self._queue[messages] != dump.queue[rows]
        has_other_offset = self._offset[messages] != dump.queue_offset[rows]
        is_other_attempt = self._is_rerouted[messages] & has_other_queue
        is_misplaced: Mask = was_read_once & (has_other_queue | has_other_offset) & ~is_other_attempt
        return rows[is_misplaced]


def _table_by_message_id(facts: Facts, messages: Int, numbers: Int, *, default: int) -> Int:
    """Return a lookup table over all message ids of the run, with `numbers` at `messages` and `default` elsewhere."""
    table = np.full(len(facts.history.values), default, dtype=np.int64)
    table[messages] = numbers
    return table


def _rerouted_messages(facts: Facts) -> Mask:
    """Mark, by message id, the messages whose send may have tried more than one queue."""
    is_rerouted = np.zeros(len(facts.history.values), dtype=bool)
    is_rerouted[facts.history.sends.value] = rerouted(facts.history)
    return is_rerouted


def _message_rows(dump: Dump) -> Int:
    """Return the rows of a dump that hold a known message and name its queue. Others have -1 in these columns."""
    return np.flatnonzero((dump.value >= 0) & (dump.queue >= 0))


def _readable_records(facts: Facts, dump: Dump, queues: Mask) -> Int:
    """Return the rows of a dump that hold a message of the marked queues, up to the end marker at which the final read
    stops."""
    rows = _message_rows(dump)
    has_offset = dump.queue_offset[rows] >= 0
    is_in_marked_queue = queues[dump.queue[rows]]
    is_readable: Mask = has_offset & is_in_marked_queue & ~_is_after_end_marker(facts, dump, rows)
    return rows[is_readable]


def report_unheld(facts: Facts, findings: Findings) -> None:
    """Report messages that the lab's final read got from a queue, although no replica's log has them in that queue."""
    read_rows = _up_to_end_markers(facts, _rows_of_final_read(facts))
    for group, dumps in facts.replicas.final.items():
        if _are_dumps_conclusive(facts, group, dumps):
            unheld = _missing_in_dumps(facts, group, dumps, read_rows)
            for row in unheld[: kept_per_type()].tolist():
                findings.found(_read_but_not_stored_anomaly(facts, group, dumps, row))
            findings.count_beyond_kept("index-mismatch", Severity.VIOLATION, total=len(unheld))


def _up_to_end_markers(facts: Facts, log_rows: Int) -> Int:
    """Keep the rows of `facts.logs` up to the message with which the lab marked the end of their queue."""
    marker_offset_by_queue = facts.drain.sentinel
    is_kept: Mask = facts.logs.offset[log_rows] <= marker_offset_by_queue[facts.logs.queue[log_rows]]
    return log_rows[is_kept]


def _missing_in_dumps(facts: Facts, group: str, dumps: Sequence[Dump], log_rows: Int) -> Int:
    """Return those messages (`log_rows` of `facts.logs`) of a group's queues that none of its replicas' dumps has.
    Messages that are damaged, expired or reported as under-replicated are left out."""
    is_in_group = queues_of_group(facts, group)[facts.logs.queue[log_rows]]
    missing = _rows_in_no_dump(facts, log_rows[is_in_group], dumps)
    return missing[~_is_absence_explained(facts, group, dumps, missing)]


def queues_of_group(facts: Facts, group: str) -> Mask:
    """Mark the queues that a broker group stores."""
    queues = range(len(facts.history.queues))
    return np.array([facts.group_of(queue) == group for queue in queues], dtype=bool)


def _are_dumps_conclusive(facts: Facts, group: str, dumps: Sequence[Dump]) -> bool:
    """Tell whether a message that is in none of the `dumps` is really on no replica. For that, every surviving replica
    must have been dumped from offset 0, after the replicas had caught up with each other."""
    meta = facts.history.meta.groups.get(group)
    if meta is None:
        return False
    undumped = set(meta.nodes) - facts.drain.excluded - {dump.node for dump in dumps}  # excluded: gone for good
    is_any_partial = any(dump.problem is not None or dump.begin > 0 for dump in dumps)
    return not undumped and not is_any_partial and had_become_equal(facts, group)


def _rows_in_no_dump(facts: Facts, rows: Int, dumps: Sequence[Dump]) -> Int:
    """Return those messages (`rows` of `facts.logs`) that no replica's dump has in the same queue. `value` is the id of
    a message, and is negative for a record without a known one."""
    wanted = _pack_with_queue(facts.logs.queue[rows], facts.logs.value[rows])
    is_held = np.zeros(len(rows), dtype=bool)
    for dump in dumps:
        if is_held.all():
            break
        has_value = dump.value >= 0
        is_held |= np.isin(wanted, _pack_with_queue(dump.queue[has_value], dump.value[has_value]))
    return rows[~is_held]


def _is_absence_explained(facts: Facts, group: str, dumps: Sequence[Dump], log_rows: Int) -> Mask:
    """Mark the messages (rows of `facts.logs`) whose absence from the replicas' dumps needs no finding here: the body
    is damaged, retention may have removed it, or it is already reported as under-replicated."""
    messages = facts.logs.value[log_rows]
    is_damaged = _is_stored_damaged(facts, log_rows, dumps)
    is_expired = _may_have_expired(facts, messages, at=min(dump.time for dump in dumps))
    marked: Mask = is_damaged | is_expired | _acknowledged_without_copy(facts, group, messages)
    return marked


def _acknowledged_without_copy(facts: Facts, group: str, messages: Int) -> Mask:
    """Mark the messages that were acknowledged, and that no replica of a group has in any queue."""
    is_acknowledged = facts.logs.is_acknowledged_by_value[messages]
    if not is_acknowledged.any():  # saves counting the copies
        return is_acknowledged
    copies_by_message = facts.replicas.holders(group, len(facts.history.values))
    marked: Mask = is_acknowledged & (copies_by_message[messages] == 0)
    return marked


def _read_but_not_stored_anomaly(facts: Facts, group: str, dumps: Sequence[Dump], row: int) -> Anomaly:
    """Return the violation for a message (`row` of `facts.logs`) that the final read found and no replica has."""
    queue = facts.queue_name(int(facts.logs.queue[row]))
    value = value_text(facts.history, int(facts.logs.value[row]))
    offset = int(facts.logs.offset[row])
    text = f"readers found {value} at {offset} of {queue} in the end, and {_absence_text(facts, group)}"
    dump_events = {dump.index for dump in dumps}
    ops = tuple(sorted(dump_events.union(_final_read_events(facts, row))))
    return Anomaly(
        "index-mismatch", Severity.VIOLATION, text, scope=group, values=(value,), offsets=(offset,), ops=ops, core=ops
    )


def _absence_text(facts: Facts, group: str) -> str:
    """Return what the dumps of a group say about a message that none of them lists."""
    if lists_only_committed(facts):
        return f"no replica of {group} counts it as committed there; the record of an aborted message stays in the log"
    return f"no replica of {group} holds a record of it there"


def _is_stored_damaged(facts: Facts, rows: Int, dumps: Sequence[Dump]) -> Mask:
    """Mark the messages (`rows` of `facts.logs`) that are corrupt on a replica: a client read a damaged body, and a
    replica's dump has an unrecognisable body at the same queue and offset."""
    logs = facts.logs
    message_names = [facts.history.values[message] for message in logs.value[rows]]
    # The history marks a damaged body by a suffix on the message's name.
    was_read_damaged = np.array([name.endswith(DAMAGED) for name in message_names], dtype=bool)
    read_positions = _pack_with_queue(logs.queue[rows], logs.offset[rows])
    corrupt_positions = np.concatenate([_positions_of_unknown_bodies(dump) for dump in dumps])
    marked: Mask = was_read_damaged & np.isin(read_positions, corrupt_positions)
    return marked


def _positions_of_unknown_bodies(dump: Dump) -> Int:
    """Return queue and offset, packed into one number, of each record whose body is no message that was sent."""
    is_unknown = dump.value < 0
    return _pack_with_queue(dump.queue[is_unknown], dump.queue_offset[is_unknown])


def report_early_answers(facts: Facts, findings: Findings) -> None:
    """Report messages that a Raft group acknowledged too early: in a term before the one that wrote their record."""
    if not facts.history.meta.abilities.commits_by_majority:
        return
    ack_term_by_message = _acknowledging_terms(facts)
    queue_by_message = _table_by_message_id(facts, facts.history.sends.value, facts.send_queue, default=-1)
    for dumps in facts.replicas.final.values():
        for dump in dumps:
            rows = _original_records(facts, dump, queue_by_message)
            _report_records_of_later_terms(facts, dump, rows, ack_term_by_message, findings)


def _acknowledging_terms(facts: Facts) -> Int:
    """Return for each message the term (epoch) in which it was acknowledged; the largest integer if that is unknown."""
    sends = facts.history.sends
    has_one_attempt = sends.attempts <= 1  # another attempt may have written a record in another term
    is_known = facts.is_acknowledged_by_send & (sends.epoch >= 0) & has_one_attempt
    return _table_by_message_id(facts, sends.value[is_known], sends.epoch[is_known], default=np.iinfo(np.int64).max)


def _report_records_of_later_terms(
    facts: Facts, dump: Dump, rows: Int, ack_term_by_message: Int, findings: Findings
) -> None:
    """Report those `rows` of a dump that were written in a later term than their message was acknowledged in."""
    record_terms = dump.epoch[rows]
    ack_terms = ack_term_by_message[dump.value[rows]]
    too_new = np.flatnonzero(record_terms > ack_terms)
    for index in too_new[: kept_per_type()].tolist():
        findings.found(_early_answer_anomaly(facts, dump.group, dump, int(rows[index]), int(ack_terms[index])))
    findings.count_beyond_kept("ack-before-record", Severity.VIOLATION, total=len(too_new))


def _original_records(facts: Facts, dump: Dump, queue_of_value: Int) -> Int:
    """Return the rows of a dump that sends have written, without the copies that a broker makes later, for example for
    a retry. `queue_of_value` has the queue to which each message was sent."""
    if facts.history.meta.brokers_enqueue_later:  # then the record in the target queue is itself a copy
        return _first_record_of_each_message(dump)
    rows = _message_rows(dump)
    is_in_target_queue: Mask = queue_of_value[dump.value[rows]] == dump.queue[rows]
    return rows[is_in_target_queue]


def _first_record_of_each_message(dump: Dump) -> Int:
    """Return the row of each message's first record; none for a trimmed log, which may have lost the first ones."""
    if dump.begin != 0:
        return np.zeros(0, dtype=np.int64)
    rows = _message_rows(dump)
    _, first_occurrences = np.unique(dump.value[rows], return_index=True)
    return rows[first_occurrences]


def _early_answer_anomaly(facts: Facts, group: str, dump: Dump, row: int, ack_term: int) -> Anomaly:
    """Return the violation for a record whose message was acknowledged in `ack_term`, before the record's own term."""
    sends = facts.history.sends
    message = int(dump.value[row])
    offset = int(dump.offset[row])
    send = int(facts.logs.send_by_value[message])
    text = (
        f"{value_text(facts.history, message)} was acknowledged in term {ack_term} of {group}, but "
        f"its record at {offset} on {dump.node} is of term {int(dump.epoch[row])}"
    )
    events = (int(sends.invoked[send]), int(sends.returned[send]), dump.index)
    return Anomaly(
        "ack-before-record", Severity.VIOLATION, text, scope=group, offsets=(offset,), ops=events, core=events
    )


def had_become_equal(facts: Facts, group: str) -> bool:
    """Tell whether the replicas of a group had caught up with each other before their logs were dumped. The lab waits
    for that in the step READY of the run's final phase (`drain`); a missing result counts as False."""
    return facts.drain.step(DrainRule.READY, group_scopes(group)) is True


def _final_read_events(facts: Facts, row: int) -> tuple[int, int]:
    """Return the indices of the invocation and the completion of the final read that found a row of `facts.logs`."""
    reads = facts.history.reads
    read_by_entry = facts.history.entries.read  # an entry is one message that a read has returned
    reads_of_row = read_by_entry[facts.logs.row_by_entry == row]
    final_reads = reads_of_row[facts.drain.is_final_by_read[reads_of_row]]
    first = final_reads[0]
    return int(reads.invoked[first]), int(reads.returned[first])


def _rows_of_final_read(facts: Facts) -> Int:
    """Return the rows of `facts.logs` whose messages the final read found, in the queues where it is conclusive."""
    if not len(facts.history.entries):
        return np.zeros(0, dtype=np.int64)
    logs = facts.logs
    found_rows = logs.row_by_entry[_conclusive_final_read_entries(facts)]  # -1 for an entry without a row
    is_found = mask_of(found_rows[found_rows >= 0], len(logs.value))  # a mask, so that each row counts once
    is_known_message = logs.value >= 0
    return np.flatnonzero(is_found & is_known_message)


def _conclusive_final_read_entries(facts: Facts) -> Mask:
    """Mark the entries (messages that reads returned) of the final read, in the queues where it is conclusive."""
    read_by_entry = facts.history.entries.read
    queue_by_entry = facts.history.reads.queue[read_by_entry]
    marked: Mask = facts.drain.is_final_by_read[read_by_entry] & facts.drain.is_conclusive_by_queue[queue_by_entry]
    return marked


def _client_queue_mask(facts: Facts) -> Mask:
    """Mark the queues that belong to the clients' topics. The mask is indexed by the queue numbers in log dumps."""
    topics = _client_topics(facts)
    is_used = [split_queue(name).topic in topics for name in facts.replicas.queue_names]
    return np.array(is_used or [False], dtype=bool)  # never empty, so that it can be indexed


def _client_topics(facts: Facts) -> set[str]:
    """Return the topics in the clients' history, without those that hold a broker's copies, such as retry topics."""
    queues = zip(facts.history.queues, facts.logs.holds_duplicates_by_queue, strict=True)
    return {split_queue(name).topic for name, holds_copies in queues if not holds_copies}


def _is_after_end_marker(facts: Facts, dump: Dump, rows: Int) -> Mask:
    """Mark those `rows` of a log dump that come after their queue's end marker: the message at which the lab's final
    read stops. Nothing is marked in a queue without a marker."""
    marker_offsets = _end_marker_offset_by_queue(facts)[dump.queue[rows]]
    has_marker = marker_offsets >= 0
    is_behind: Mask = has_marker & (dump.queue_offset[rows] > marker_offsets)
    return is_behind


def _end_marker_offset_by_queue(facts: Facts) -> Int:
    """Return for each queue the offset of the lab's last message (end marker, `sentinel`), or -1. Queues that appear
    only in log dumps are numbered after the clients' queues, and have no marker."""
    offsets_in_client_queues = facts.drain.sentinel
    offsets = np.full(len(facts.replicas.queue_names) + 1, -1, dtype=np.int64)  # one more for the queue -1, "none"
    offsets[: len(offsets_in_client_queues)] = offsets_in_client_queues
    return offsets


def _pack_with_queue(queue: Int, offset: Int) -> Int:
    """Pack each pair of a queue and an offset (or value) into one integer, so that arrays of pairs can be compared."""
    keys: Int = queue.astype(np.int64) * _KEYS_PER_QUEUE + offset
    return keys


def _misplaced_anomaly(facts: Facts, dump: Dump, dump_row: int, read_rows: Int, severity: Severity) -> Anomaly:
    """Return the finding for a record whose message the final read (`read_rows` of `facts.logs`) found elsewhere."""
    is_same_message = facts.logs.value[read_rows] == dump.value[dump_row]
    read_row = int(read_rows[is_same_message][0])
    text = _misplaced_text(facts, dump, dump_row, read_row)
    events = tuple(sorted({dump.index, *_final_read_events(facts, read_row)}))
    log_offset = int(dump.offset[dump_row])
    return Anomaly("index-mismatch", severity, text, scope=dump.group, offsets=(log_offset,), ops=events, core=events)


def _misplaced_text(facts: Facts, dump: Dump, dump_row: int, read_row: int) -> str:
    """Return a sentence with the queue position that a record carries, and the one at which readers found it."""
    message = value_text(facts.history, int(dump.value[dump_row]))
    record = f"the record of {message} at {int(dump.offset[dump_row])} on {dump.node}"
    stored_position = f"{int(dump.queue_offset[dump_row])} of {facts.queue_name(int(dump.queue[dump_row]))}"
    read_position = f"{int(facts.logs.offset[read_row])} of {facts.queue_name(int(facts.logs.queue[read_row]))}"
    return f"{record} is entry {stored_position}, but readers found it at {read_position}"
