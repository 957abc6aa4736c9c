"""Compares the logs of two replicas record by record, and reports where they diverge, for the check replicas-agree.

As in Raft's log matching property, records with the same offset and term must be equal, and so must all before them.
"""

from dataclasses import dataclass
from typing import Any

import numpy as np

from checkers.checks.replication.log_consistency import last_end_marker_offset, record_text, report_in_dumps
from checkers.checks.replication.replicas_match_clients import (
    had_become_equal,
)
from checkers.facts.facts import Facts
from checkers.facts.replica_dumps import Dump, Epoch
from checkers.history.columns import Int, Mask
from checkers.results.verdict import Findings, Severity, kept_per_type
from checkers.text.formatting import term_text


@dataclass(frozen=True, slots=True, eq=False)
class _LogPair:
    """The logs of two replicas from the offset `begin` on, before which one of them is trimmed.

    `left_rows` and `right_rows` are their records from there on, of which the first `equal_count` are equal.
    """

    left: Dump
    right: Dump
    begin: int
    left_rows: Int
    right_rows: Int
    equal_count: int

    @property
    def name(self) -> str:
        """The two replicas as findings name them, such as "n1 and n2 of broker-a"."""
        return f"{self.left.node} and {self.right.node} of {self.left.group}"

    @property
    def equal_until(self) -> int:
        """Return the offset up to which both logs are equal."""
        if not self.equal_count:
            return self.begin
        last_equal_row = self.left_rows[self.equal_count - 1]  # in the left dump
        return int(self.left.offset[last_equal_row] + self.left.size[last_equal_row])

    @property
    def committed_until(self) -> int:
        """Return the offset up to which both replicas report the log as committed. If a replica reports no commit
        offset, the first compared offset (`begin`) is used for it."""
        return min(self.begin if dump.commit is None else dump.commit for dump in (self.left, self.right))

    @property
    def first_difference(self) -> tuple[int, int] | None:
        """Return the offsets of the first two records that differ; None if one log is a prefix of the other."""
        if self.equal_count in (len(self.left_rows), len(self.right_rows)):
            return None
        left_row = self.left_rows[self.equal_count]
        right_row = self.right_rows[self.equal_count]
        return int(self.left.offset[left_row]), int(self.right.offset[right_row])

    def report(self, findings: Findings, kind: str, severity: Severity, text: str, *offsets: int) -> None:
        """Add a finding whose evidence is both dumps."""
        report_in_dumps(findings, kind, severity, text, self.left.group, offsets, self.left, self.right)


def compare_logs(facts: Facts, left: Dump, right: Dump, findings: Findings) -> dict[str, Any]:
    """Report every difference between two replicas' logs, and return a table row that says how far they agree."""
    pair = _align_logs(facts, left, right)
    _compare_epochs(facts, pair, findings)
    _check_log_matching(facts, pair, findings)
    _report_committed_divergence(facts, pair, findings)
    if pair.first_difference is not None:  # the offset of the first differing record in each log
        _report_different_tails(facts, pair, min(pair.first_difference), findings)
    elif len(pair.left_rows) != len(pair.right_rows):  # one log is a prefix of the other
        _report_missing_tail(facts, pair, findings)
    return {
        "nodes": [left.node, right.node],
        "agreed records": pair.equal_count,
        "agreed to": pair.equal_until,
        "ends": [left.end, right.end],
        "committed": pair.committed_until,
    }


def _align_logs(facts: Facts, left: Dump, right: Dump) -> _LogPair:
    """Align two logs at the first offset that both retain, and count their equal records from there on."""
    begin = max(left.begin, right.begin)
    left_rows = np.flatnonzero(left.offset >= begin)
    right_rows = np.flatnonzero(right.offset >= begin)
    common = min(len(left_rows), len(right_rows))
    in_left = left_rows[:common]
    in_right = right_rows[:common]
    is_equal = left.offset[in_left] == right.offset[in_right]
    is_equal &= _same_contents(left, right, in_left, in_right)
    is_equal &= _same_terms(facts, left, right, left.epoch[in_left], right.epoch[in_right])
    equal_count = common if is_equal.all() else int(np.argmin(is_equal))
    return _LogPair(left, right, begin, left_rows, right_rows, equal_count)


def _same_contents(left: Dump, right: Dump, in_left: Int, in_right: Int) -> Mask:
    """Mark the pairs of records that have the same size and digest."""
    same: Mask = (left.size[in_left] == right.size[in_right]) & (left.digest[in_left] == right.digest[in_right])
    return same


def _term_ids(dump: Dump) -> dict[int, str]:
    """Return {number of a term (epoch): its unique id} from a replica's table of epochs."""
    return {epoch.number: epoch.id for epoch in dump.epochs}


def _same_terms(facts: Facts, left: Dump, right: Dump, left_terms: Int, right_terms: Int) -> Mask:
    """Mark the pairs of records, one from each log, that were written in the same term."""
    same_number: Mask = left_terms == right_terms
    is_raft = facts.history.meta.abilities.commits_by_majority
    if is_raft:  # there the number alone identifies a term
        return same_number
    same_term: Mask = same_number & ~np.isin(left_terms, _reused_term_numbers(left, right))
    return same_term


def _reused_term_numbers(left: Dump, right: Dump) -> list[int]:
    """Return the numbers that two replicas use for different terms, as the unique id of each term shows."""
    left_ids = _term_ids(left)
    right_ids = _term_ids(right)
    return [number for number in left_ids.keys() & right_ids.keys() if left_ids[number] != right_ids[number]]


def _compare_epochs(facts: Facts, pair: _LogPair, findings: Findings) -> None:
    """Report each epoch (term) for which two replicas have different start offsets or different ids."""
    right_by_number = {epoch.number: epoch for epoch in pair.right.epochs}
    for left in pair.left.epochs:
        right = right_by_number.get(left.number)
        if right is not None and _epochs_conflict(facts, left, right, trimmed_until=pair.begin):
            text = f"{pair.name} know epoch {term_text(left.number)} {_epoch_text(left)} and {_epoch_text(right)}"
            pair.report(findings, "term-table-mismatch", Severity.VIOLATION, text, left.start, right.start)


def _epochs_conflict(facts: Facts, left: Epoch, right: Epoch, trimmed_until: int) -> bool:
    """Tell whether two replicas disagree on the start offset or the id of one leader epoch. They are not compared if
    both starts lie in the part of the log that was deleted (up to `trimmed_until`)."""
    if trimmed_until > 0 and max(left.start, right.start) <= trimmed_until:
        return False
    is_raft = facts.history.meta.abilities.commits_by_majority
    if is_raft and not (left.id and right.id):  # the id is the leader, which a member need not know for an old term
        return left.start != right.start
    return left.start != right.start or left.id != right.id


def _epoch_text(epoch: Epoch) -> str:
    """Describe a leader epoch as "as <unique id> from <start offset>", without the id if that is unknown."""
    return f"as {epoch.id} from {epoch.start}" if epoch.id else f"from {epoch.start}"


def _check_log_matching(facts: Facts, pair: _LogPair, findings: Findings) -> None:
    """Check Raft's log matching: records of the same offset and term must be equal, and so must all before them."""
    left = pair.left
    right = pair.right
    offsets, left_rows, right_rows = _shared_offsets(pair)
    same_term = _same_terms(facts, left, right, left_terms=left.epoch[left_rows], right_terms=right.epoch[right_rows])
    same_content = _same_contents(left, right, left_rows, right_rows)
    _report_different_records(pair, left_rows[same_term & ~same_content], findings)
    # No matching record may lie after the first difference of the logs.
    _report_match_after_difference(pair, offsets[same_term & same_content], findings)


def _report_different_records(pair: _LogPair, left_rows: Int, findings: Findings) -> None:
    """Report records of the left log for which the right log has another content at the same offset and epoch."""
    for row in left_rows[: kept_per_type()].tolist():
        offset = int(pair.left.offset[row])
        text = f"{pair.name} hold different records at {offset}, both of epoch {term_text(int(pair.left.epoch[row]))}"
        pair.report(findings, "matching-violation", Severity.VIOLATION, text, offset)
    findings.count_beyond_kept("matching-violation", Severity.VIOLATION, total=len(left_rows))


def _report_match_after_difference(pair: _LogPair, equal_offsets: Int, findings: Findings) -> None:
    """Report two logs that have an equal record after a differing one, which Raft's log matching rules out."""
    if pair.first_difference is None:
        return
    differs_at = min(pair.first_difference)  # it has one offset for each log
    equal_later = equal_offsets[equal_offsets > differs_at]
    if len(equal_later):
        equal_at = int(equal_later[0])
        text = f"{pair.name} hold the same record at {equal_at}, but differ before it at {differs_at}"
        pair.report(findings, "prefix-violation", Severity.VIOLATION, text, differs_at, equal_at)
        findings.more("prefix-violation", Severity.VIOLATION, len(equal_later) - 1)  # the others are only counted


def _shared_offsets(pair: _LogPair) -> tuple[Int, Int, Int]:
    """Return the offsets at which both logs have a record, and the rows of those records in each dump."""
    left_offsets = pair.left.offset[pair.left_rows]
    right_offsets = pair.right.offset[pair.right_rows]
    offsets, in_left, in_right = np.intersect1d(left_offsets, right_offsets, assume_unique=True, return_indices=True)
    return offsets, pair.left_rows[in_left], pair.right_rows[in_right]


def _report_committed_divergence(facts: Facts, pair: _LogPair, findings: Findings) -> None:
    """Report two logs that disagree below the offset that both replicas report as committed. Either one log ends too
    early, or their records differ."""
    text = f"{pair.name} both call the log confirmed up to {pair.committed_until}"
    differing_offsets = pair.first_difference
    if differing_offsets is None and _lacks_committed_records(pair):
        text += f", but agree on records only up to {pair.equal_until}"
        pair.report(findings, "committed-divergence", Severity.VIOLATION, text, pair.equal_until, pair.committed_until)
    elif differing_offsets is not None and min(differing_offsets) < pair.committed_until:
        text += f" and differ before: {_first_difference_text(facts, pair)}"
        pair.report(findings, "committed-divergence", Severity.VIOLATION, text, *differing_offsets)


def _lacks_committed_records(pair: _LogPair) -> bool:
    """Tell whether the shorter log lacks records that both replicas call committed; False if a dump is unusable.

    One log must be a prefix of the other, so that `equal_until` is where the shorter one ends.
    """
    are_usable = pair.left.problem is None and pair.right.problem is None
    one_reaches_commit = max(pair.left.end, pair.right.end) >= pair.committed_until
    return are_usable and one_reaches_commit and pair.equal_until < pair.committed_until


def _first_difference_text(facts: Facts, pair: _LogPair) -> str:
    """Name the first record of each log after those that are equal."""
    left_record = record_text(facts, pair.left, int(pair.left_rows[pair.equal_count]))
    right_record = record_text(facts, pair.right, int(pair.right_rows[pair.equal_count]))
    return f"{left_record} on {pair.left.node}, {right_record} on {pair.right.node}"


def _report_different_tails(facts: Facts, pair: _LogPair, offset: int, findings: Findings) -> None:
    """Report two logs that differ from an offset on. It is a violation if the replicas had caught up with each other
    before their logs were read, and otherwise undecided."""
    if had_become_equal(facts, pair.left.group):
        severity = Severity.VIOLATION
        ending = ", although the cluster had settled"
    else:
        severity = Severity.UNDECIDED
        ending = "; the cluster had not settled when they were read"
    pair.report(findings, "unreconciled-tail", severity, f"{pair.name} differ from {offset} on{ending}", offset)


def _report_missing_tail(facts: Facts, pair: _LogPair, findings: Findings) -> None:
    """Report a replica whose log is only a prefix of the other's.

    Every replica must have the log up to the lab's last end-of-queue marker; later records may still be in transit. The
    finding is undecided without a marker, with an unusable dump, or if the replicas were never seen to catch up.
    """
    if len(pair.left_rows) > len(pair.right_rows):
        longer = pair.left
        shorter = pair.right
        first_missing_row = pair.left_rows[pair.equal_count]
    else:
        longer = pair.right
        shorter = pair.left
        first_missing_row = pair.right_rows[pair.equal_count]
    missing_offset = int(longer.offset[first_missing_row])
    end_marker_offset = last_end_marker_offset(facts, longer)
    has_end_marker = end_marker_offset >= 0
    is_conclusive = has_end_marker and shorter.problem is None and had_become_equal(facts, pair.left.group)
    if not is_conclusive:
        severity = Severity.UNDECIDED
    elif missing_offset > end_marker_offset:
        severity = Severity.NOTE
    else:
        severity = Severity.VIOLATION
    text = f"{shorter.node} of {pair.left.group} lacks what {longer.node} holds from {missing_offset} on"
    pair.report(findings, "unreconciled-tail", severity, text, missing_offset)
