"""Is the log of one replica consistent in itself: its records, its epochs and its queue index? A part of C7."""

from __future__ import annotations

from itertools import pairwise

import numpy as np

from checkers.checks.replication.replicas_match_clients import (
    had_become_equal,
)
from checkers.facts.facts import Facts
from checkers.facts.replica_dumps import Dump
from checkers.facts.text import term_text, value_text
from checkers.history.columns import Mask, equals_next
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Severity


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
    if dump.problem is None:
        _report_holes(dump, replica, findings)
    _report_bad_checksums(dump, replica, findings)
    _report_unordered_epochs(facts, dump, replica, findings)
    _report_wrong_epochs(facts, dump, replica, findings)
    must_be_indexed = _must_be_indexed(facts, dump)
    _report_unindexed(facts, dump, must_be_indexed, replica, findings)
    _report_shared_entries(facts, dump, must_be_indexed, replica, findings)


def _report_holes(dump: Dump, replica: str, findings: Findings) -> None:
    """Report each place in a log where a record, or the end of the log, does not directly follow the record before."""
    actual = np.concatenate([dump.offset, [dump.end]])
    expected = np.concatenate([[dump.begin], dump.offset + dump.size])
    holes = np.flatnonzero(actual != expected)
    for row in holes[:KEPT_PER_TYPE].tolist():
        offsets = (int(expected[row]), int(actual[row]))
        text = f"{replica}: after offset {offsets[0]} the next record stands at {offsets[1]}"
        report_in_dumps(findings, "hole", Severity.VIOLATION, text, replica, offsets, dump)
    findings.count_beyond_kept("hole", Severity.VIOLATION, total=len(holes))


def _report_bad_checksums(dump: Dump, replica: str, findings: Findings) -> None:
    """Report the first records that do not match their checksums, and count the others."""
    damaged = np.flatnonzero(dump.checksum == 0)  # the column has the result of the comparison
    for offset in dump.offset[damaged[:KEPT_PER_TYPE]].tolist():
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
    starts = np.array([epoch.start for epoch in dump.epochs], dtype=np.int64)
    numbers = np.array([epoch.number for epoch in dump.epochs], dtype=np.int64)
    table_row = np.searchsorted(starts, dump.offset, side="right") - 1
    table_epoch = np.where(table_row >= 0, numbers[np.maximum(table_row, 0)], -1)
    # A trimmed log may begin in a term whose start is not known; a whole one begins with its first term.
    is_covered = (table_row >= 0) | (facts.history.meta.abilities.commits_by_majority and dump.begin == 0)
    mismatches = np.flatnonzero(is_covered & (table_epoch != dump.epoch))
    for row in mismatches[:KEPT_PER_TYPE].tolist():
        text = f"{replica}: the record at {int(dump.offset[row])} carries epoch {term_text(int(dump.epoch[row]))}, "
        text += f"its table says {term_text(int(table_epoch[row]))}"
        report_in_dumps(
            findings, "term-table-mismatch", Severity.VIOLATION, text, replica, (int(dump.offset[row]),), dump
        )
    findings.count_beyond_kept("term-table-mismatch", Severity.VIOLATION, total=len(mismatches))


def _must_be_indexed(facts: Facts, dump: Dump) -> Mask:
    """Mark the records that belong to a queue. Those that a command has deleted stay in the log without an index."""
    deleted_values = np.flatnonzero(facts.retention.by_commands.command >= 0)
    marked: Mask = (dump.queue >= 0) & ~np.isin(dump.value, deleted_values)
    return marked


def _report_unindexed(facts: Facts, dump: Dump, must_be_indexed: Mask, replica: str, findings: Findings) -> None:
    """Report records that the index of their queue does not point to.

    That is a violation if the record is committed, or if the replicas of a group without Raft had become equal.
    Otherwise the record may still be indexed later, and the finding is undecided.
    """
    # `dump.indexed` is 1 for a record that the index points to, 0 for one that it misses, and negative if unknown.
    unreported = int(np.count_nonzero((dump.indexed < 0) & (dump.queue >= 0)))
    if unreported:
        findings.doubt(f"{replica}: {unreported} records do not tell whether their queue's index points to them")
    unindexed = np.flatnonzero((dump.indexed == 0) & must_be_indexed)
    committed = dump.commit if dump.commit is not None else -1
    has_indexed_all = not facts.history.meta.abilities.commits_by_majority and had_become_equal(facts, dump.group)
    is_proven = (dump.offset[unindexed] < committed) | has_indexed_all
    for severity, rows in ((Severity.VIOLATION, unindexed[is_proven]), (Severity.UNDECIDED, unindexed[~is_proven])):
        for row in rows[:KEPT_PER_TYPE].tolist():
            offset = int(dump.offset[row])
            text = f"{replica}: {_index_entry_text(facts, dump, row)} does not point at its record at {offset}"
            report_in_dumps(findings, "index-mismatch", severity, text, replica, (offset,), dump)
        findings.count_beyond_kept("index-mismatch", severity, total=len(rows))


def _report_shared_entries(facts: Facts, dump: Dump, must_be_indexed: Mask, replica: str, findings: Findings) -> None:
    """Report two records that claim the same position in a queue."""
    rows = np.flatnonzero(must_be_indexed & (dump.queue_offset >= 0))
    rows = rows[np.lexsort((dump.offset[rows], dump.queue_offset[rows], dump.queue[rows]))]
    shared = np.flatnonzero(equals_next(dump.queue[rows]) & equals_next(dump.queue_offset[rows]))
    for index in shared[:KEPT_PER_TYPE].tolist():
        first, second = dump.offset[rows[index : index + 2]].tolist()
        entry = _index_entry_text(facts, dump, int(rows[index]))
        text = f"{replica}: the records at {first} and {second} both claim {entry}"
        report_in_dumps(findings, "index-mismatch", Severity.VIOLATION, text, replica, (first, second), dump)
    findings.count_beyond_kept("index-mismatch", Severity.VIOLATION, total=len(shared))


def _index_entry_text(facts: Facts, dump: Dump, row: int) -> str:
    return f"entry {int(dump.queue_offset[row])} of {facts.queue_name(int(dump.queue[row]))}"
