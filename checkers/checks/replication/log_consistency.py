"""Finds damage within one replica's log: gaps, bad checksums, wrong terms, and records missing from a queue's index.

The check replicas-agree runs this on each dump, which lists a replica's log record by record.
"""

from itertools import pairwise

import numpy as np

from checkers.checks.replication.replicas_match_clients import (
    had_become_equal,
)
from checkers.facts.facts import Facts
from checkers.facts.replica_dumps import Dump
from checkers.facts.text import value_text
from checkers.history.columns import Int, Mask, equals_next
from checkers.results.verdict import Anomaly, Findings, Severity, kept_per_type
from checkers.text.formatting import term_text


def report_in_dumps(
    findings: Findings, kind: str, severity: Severity, text: str, scope: str, offsets: tuple[int, ...], *dumps: Dump
) -> None:
    """Add a finding whose evidence is these dumps."""
    ops = tuple(dump.index for dump in dumps)
    findings.found(Anomaly(kind, severity, text, scope=scope, offsets=offsets, ops=ops, core=ops))


def record_text(facts: Facts, dump: Dump, row: int) -> str:
    """Return a record of a dump as "value (offset 96, epoch 2)"."""
    value = int(dump.value[row])
    name = value_text(facts.history, value) if value >= 0 else "another record"
    return f"{name} (offset {int(dump.offset[row])}, epoch {term_text(int(dump.epoch[row]))})"


def judge_dump(facts: Facts, dump: Dump, findings: Findings) -> None:
    """Judge one dump by itself: gaps, checksums, its commit position, its epochs and its queue index."""
    replica = f"{dump.group}/{dump.node}"
    if dump.commit is not None and dump.commit > dump.end:
        text = f"{replica} calls {dump.commit} confirmed, but its log ends at {dump.end}"
        report_in_dumps(findings, "commit-beyond-end", Severity.VIOLATION, text, replica, (dump.commit, dump.end), dump)
    if dump.problem is None:  # gaps in an unusable dump prove nothing
        _report_holes(dump, replica, findings)
    _report_bad_checksums(dump, replica, findings)
    _report_unordered_epochs(facts, dump, replica, findings)
    _report_wrong_epochs(facts, dump, replica, findings)
    needs_index_by_record = _must_be_indexed(facts, dump)
    _report_unindexed(facts, dump, needs_index_by_record, replica, findings)
    _report_duplicate_queue_offsets(facts, dump, needs_index_by_record, replica, findings)


def _report_holes(dump: Dump, replica: str, findings: Findings) -> None:
    """Report each place in a log where a record, or the end of the log, does not directly follow the record before."""
    actual = np.concatenate([dump.offset, [dump.end]])
    expected = np.concatenate([[dump.begin], dump.offset + dump.size])
    holes = np.flatnonzero(actual != expected)
    for row in holes[: kept_per_type()].tolist():
        offsets = (int(expected[row]), int(actual[row]))
        text = f"{replica}: after offset {offsets[0]} the next record stands at {offsets[1]}"
        report_in_dumps(findings, "hole", Severity.VIOLATION, text, replica, offsets, dump)
    findings.count_beyond_kept("hole", Severity.VIOLATION, total=len(holes))


def _report_bad_checksums(dump: Dump, replica: str, findings: Findings) -> None:
    """Report the first records that do not match their checksums, and count the others."""
    damaged = np.flatnonzero(dump.checksum == 0)  # the column has the result of the comparison
    for offset in dump.offset[damaged[: kept_per_type()]].tolist():
        text = f"{replica}: the checksum of the record at {offset} does not hold"
        report_in_dumps(findings, "bad-checksum", Severity.VIOLATION, text, replica, (offset,), dump)
    findings.count_beyond_kept("bad-checksum", Severity.VIOLATION, total=len(damaged))


def _report_unordered_epochs(facts: Facts, dump: Dump, replica: str, findings: Findings) -> None:
    """Report entries in a replica's table of epochs whose numbers or start offsets are out of order."""
    # In a Raft group no term is empty, since each begins with a record of its leader.
    least_length = 1 if facts.history.meta.abilities.commits_by_majority else 0
    for before, after in pairwise(dump.epochs):
        if after.number <= before.number or after.start < before.start + least_length:
            text = f"{replica}: epoch {term_text(after.number)} from {after.start} follows epoch "
            text += f"{term_text(before.number)} from {before.start}"
            report_in_dumps(
                findings, "term-table-mismatch", Severity.VIOLATION, text, replica, (before.start, after.start), dump
            )


def _report_wrong_epochs(facts: Facts, dump: Dump, replica: str, findings: Findings) -> None:
    """Report records that carry another epoch than the replica's table of epochs gives for their offset."""
    if not dump.epochs or not len(dump):
        return
    expected = _expected_epochs(facts, dump)
    mismatches = np.flatnonzero(expected != dump.epoch)
    for row in mismatches[: kept_per_type()].tolist():
        _report_wrong_epoch(dump, row, int(expected[row]), replica, findings)
    findings.count_beyond_kept("term-table-mismatch", Severity.VIOLATION, total=len(mismatches))


def _expected_epochs(facts: Facts, dump: Dump) -> Int:
    """Return for each record the epoch that the replica's table (`dump.epochs`) gives for its offset."""
    starts = np.array([epoch.start for epoch in dump.epochs], dtype=np.int64)
    starts = np.maximum.accumulate(starts)  # a damaged table may be unsorted, and a search in it undefined
    numbers = np.array([epoch.number for epoch in dump.epochs], dtype=np.int64)
    table_row = np.searchsorted(starts, dump.offset, side="right") - 1  # negative before the table's first entry
    is_whole_raft_log = facts.history.meta.abilities.commits_by_majority and dump.begin == 0
    # In an untrimmed Raft log no record may precede the table, so -1 is expected. Other logs may have any epoch there.
    before_table = np.full(len(dump), -1) if is_whole_raft_log else dump.epoch
    return np.where(table_row >= 0, numbers[table_row], before_table)


def _report_wrong_epoch(dump: Dump, row: int, expected: int, replica: str, findings: Findings) -> None:
    """Report one record that carries another epoch than the expected one."""
    offset = int(dump.offset[row])
    text = f"{replica}: the record at {offset} carries epoch {term_text(int(dump.epoch[row]))}, "
    text += f"its table says {term_text(expected)}"
    report_in_dumps(findings, "term-table-mismatch", Severity.VIOLATION, text, replica, (offset,), dump)


def _must_be_indexed(facts: Facts, dump: Dump) -> Mask:
    """Mark the records that a queue's index must point to: those with a queue, unless a command has deleted them."""
    deleting_command_by_message = facts.retention.by_commands.command  # negative if there is none
    deleted_messages = np.flatnonzero(deleting_command_by_message >= 0)
    has_queue = dump.queue >= 0
    marked: Mask = has_queue & ~np.isin(dump.value, deleted_messages)
    return marked


def _report_unindexed(facts: Facts, dump: Dump, must_be_indexed: Mask, replica: str, findings: Findings) -> None:
    """Report log records that are missing from their queue's index. If the broker may still index a record later, the
    finding is undecided, unless the record came after the lab's last end-of-queue marker."""
    _doubt_unknown_indexing(dump, replica, findings)
    is_missing = must_be_indexed & (dump.indexed == 0)  # 1 is indexed, and negative is unknown
    is_overdue = _indexing_is_due(facts, dump)
    _report_index_misses(facts, dump, np.flatnonzero(is_missing & is_overdue), Severity.VIOLATION, findings)
    is_open = is_missing & ~is_overdue & ~_may_be_in_transit(facts, dump)
    _report_index_misses(facts, dump, np.flatnonzero(is_open), Severity.UNDECIDED, findings)


def _may_be_in_transit(facts: Facts, dump: Dump) -> Mask:
    """Mark the records that follow the last end-of-queue marker in a group whose replicas had caught up. A broker
    writes them by itself, such as a consumer's retries, and a replica may even lack them."""
    end_marker_offset = last_end_marker_offset(facts, dump)
    is_conclusive = end_marker_offset >= 0 and dump.commit is not None and had_become_equal(facts, dump.group)
    return (dump.offset > end_marker_offset) & is_conclusive


def last_end_marker_offset(facts: Facts, dump: Dump) -> int:
    """Return the offset of the last acknowledged sentinel in a replica's log, or -1. A sentinel is a message with which
    the lab marks the end of a queue for its final read."""
    sends = facts.history.sends
    sentinels = sends.value[(sends.sentinel == 1) & facts.is_acknowledged_by_send]
    rows = np.flatnonzero(np.isin(dump.value, sentinels))
    return int(dump.offset[rows[-1]]) if len(rows) else -1


def _doubt_unknown_indexing(dump: Dump, replica: str, findings: Findings) -> None:
    """Make the check undecided if a dump does not tell for every record of a queue whether it is indexed."""
    is_unknown = dump.indexed < 0
    has_queue = dump.queue >= 0
    if count := int(np.count_nonzero(is_unknown & has_queue)):
        findings.doubt(f"{replica}: {count} records do not tell whether their queue's index points to them")


def _indexing_is_due(facts: Facts, dump: Dump) -> Mask:
    """Mark the records of a log dump that must already be in their queue's index: normally the committed ones. In a
    group without Raft whose replicas have caught up (`had_become_equal`), all records must be."""
    is_raft = facts.history.meta.abilities.commits_by_majority
    if not is_raft and had_become_equal(facts, dump.group):
        return np.ones(len(dump), dtype=bool)
    committed_until = dump.commit if dump.commit is not None else -1
    return dump.offset < committed_until


def _report_index_misses(facts: Facts, dump: Dump, rows: Int, severity: Severity, findings: Findings) -> None:
    """Report records (`rows` of a log dump) that their queue's index does not point at. The first `kept_per_type` get a
    finding each, and the rest are only counted."""
    replica = f"{dump.group}/{dump.node}"
    for row in rows[: kept_per_type()].tolist():
        offset = int(dump.offset[row])
        text = f"{replica}: {_index_entry_text(facts, dump, row)} does not point at its record at {offset}"
        report_in_dumps(findings, "index-mismatch", severity, text, replica, (offset,), dump)
    findings.count_beyond_kept("index-mismatch", severity, total=len(rows))


def _report_duplicate_queue_offsets(
    facts: Facts, dump: Dump, must_be_indexed: Mask, replica: str, findings: Findings
) -> None:
    """Report two records of a replica's log that have the same queue and `queue_offset`. A record's `offset` is its
    place in the log, which all queues share."""
    rows = np.flatnonzero(must_be_indexed & (dump.queue_offset >= 0))
    # Sorting by queue, then queue offset, then log offset makes such records neighbours.
    rows = rows[np.lexsort((dump.offset[rows], dump.queue_offset[rows], dump.queue[rows]))]
    same_as_next = np.flatnonzero(equals_next(dump.queue[rows]) & equals_next(dump.queue_offset[rows]))
    for index in same_as_next[: kept_per_type()].tolist():
        first, second = dump.offset[rows[index : index + 2]].tolist()
        entry = _index_entry_text(facts, dump, int(rows[index]))
        text = f"{replica}: the records at {first} and {second} both claim {entry}"
        report_in_dumps(findings, "index-mismatch", Severity.VIOLATION, text, replica, (first, second), dump)
    findings.count_beyond_kept("index-mismatch", Severity.VIOLATION, total=len(same_as_next))


def _index_entry_text(facts: Facts, dump: Dump, row: int) -> str:
    """Name the entry of a queue's index that belongs to a log record, such as "entry 7 of lab/broker-a/0"."""
    return f"entry {int(dump.queue_offset[row])} of {facts.queue_name(int(dump.queue[row]))}"
