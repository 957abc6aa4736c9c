"""Finds records that a node had reported as committed, and that a replica's log later lacks or has replaced.

The check replicas-agree reports them, unless a fault destroyed the data in between.
"""

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from itertools import pairwise
from typing import Any, Final, NamedTuple

import numpy as np
import numpy.typing as npt

from checkers.checks.fault_exemptions import exemption_by_faults, report_unless_excused, store_losses
from checkers.checks.replication.log_consistency import record_text
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import LOSES_DATA
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.observations import Status
from checkers.facts.replica_dumps import Dump, Epoch
from checkers.facts.spans import RunningMaximum
from checkers.history.columns import Int, Mask
from checkers.results.exemptions import Exemption, ExemptionKind
from checkers.results.verdict import Anomaly, Findings, Severity, kept_per_type

_FINDING: Final = "truncated-commit"


class _Commit(NamedTuple):
    """A commit position, and the status in which a node reported it."""

    position: int
    status: Status


def report_undone_commits(facts: Facts, findings: Findings) -> None:
    """Report records that were once committed, and that a later dump of a replica's log lacks or has replaced."""
    judged: list[tuple[Anomaly, Exemption | None]] = []
    for replica in sorted({(dump.group, dump.node) for dump in facts.replicas.dumps}):
        dumps = [dump for dump in facts.replicas.dumps if (dump.group, dump.node) == replica]
        for before, after in pairwise(dumps):
            if after.problem is None:
                _report_truncated(facts, before, after, findings)
        for dump in dumps:
            if dump.problem is None:
                judged += _lost_commits(facts, dump)
                judged += _replaced_commits(facts, dump)
    report_unless_excused(facts, findings, judged)


def _exemption_between(losses: Iterable[RecordedFault], begin: int, end: int) -> Exemption | None:
    """Return the exemption that those of the `losses` give which were injected between two times, if any was."""
    between = [fault for fault in losses if begin <= fault.inject_end and fault.inject_begin <= end]
    return exemption_by_faults(ExemptionKind.LOST_STORE, _FINDING, between)


def _split_at_losses(statuses: Iterable[Status], losses: Iterable[RecordedFault]) -> list[list[Status]]:
    """Split statuses at each loss of data, so that an excused commit position does not hide a lower, later one."""
    loss_times = sorted(fault.inject_end for fault in losses)
    parts: dict[int, list[Status]] = {}
    for status in statuses:
        parts.setdefault(bisect_left(loss_times, status.asked_at), []).append(status)
    return list(parts.values())


def _report_truncated(facts: Facts, before: Dump, after: Dump, findings: Findings) -> None:
    """Report records that are committed in one dump of a node's log, and missing or changed in its next dump."""
    gone = _undone_commits(before, after)
    exemption = _exemption_between(store_losses(facts, after.node), before.time, after.time)
    events = (before.index, after.index)
    judged = []
    for row in gone[: kept_per_type()].tolist():
        record = record_text(facts, before, row)
        text = f"{before.node} of {before.group} had confirmed {record} and no longer holds it when read again"
        violation = _truncation_anomaly(before.group, text, offsets=(int(before.offset[row]),), events=events)
        judged.append((violation, exemption))
    report_unless_excused(facts, findings, judged)
    if exemption is None:
        findings.count_beyond_kept(_FINDING, Severity.VIOLATION, total=len(gone))


def _truncation_anomaly(group: str, text: str, *, offsets: tuple[int, ...], events: tuple[int, ...]) -> Anomaly:
    """Return the violation for committed records that are gone, with the events that prove it."""
    return Anomaly(_FINDING, Severity.VIOLATION, text, scope=group, offsets=offsets, ops=events, core=events)


def _undone_commits(before: Dump, after: Dump) -> Int:
    """Compare two dumps of one log, and return the rows of `before` that were committed but are missing or changed in
    `after`. Records below the first offset that `after` retains do not count."""
    if before.commit is None:
        return np.zeros(0, dtype=np.int64)
    record_ends = before.offset + before.size
    must_stay = np.flatnonzero((record_ends <= before.commit) & (before.offset >= after.begin))
    has_stayed = _has_records(after, before.offset[must_stay], before.digest[must_stay])
    return must_stay[~has_stayed]


def _has_records(dump: Dump, offsets: Int, digests: npt.NDArray[Any]) -> Mask:
    """Tell for each offset whether a dump has a record there, with the given digest."""
    rows = np.searchsorted(dump.offset, offsets)
    is_inside = rows < len(dump)
    rows = rows[is_inside]
    is_held = np.zeros(len(offsets), dtype=bool)
    is_held[is_inside] = (dump.offset[rows] == offsets[is_inside]) & (dump.digest[rows] == digests[is_inside])
    return is_held


def _lost_commits(facts: Facts, dump: Dump) -> Iterator[tuple[Anomaly, Exemption | None]]:
    """Yield a violation, with its exemption, if a log ends below an offset that its node had reported as committed."""
    until = min(dump.time, facts.span.load_end)  # after the load, the log may grow while it is being dumped
    statuses = [status for status in facts.observed.statuses if status.node == dump.node and status.time <= until]
    losses = store_losses(facts, dump.node)
    for part in _split_at_losses(statuses, losses):
        highest = max(part, key=lambda status: status.commit or 0)
        if highest.commit is None or highest.commit <= dump.end:
            continue
        text = f"{dump.node} of {dump.group} had called {highest.commit} committed, and its log ends at {dump.end}"
        events = (highest.index, dump.index)
        violation = _truncation_anomaly(dump.group, text, offsets=(highest.commit, dump.end), events=events)
        yield violation, _exemption_between(losses, highest.asked_at, dump.time)


def _highest_commit_by_term(statuses: Sequence[Status]) -> dict[int, _Commit]:
    """Return for each term the highest commit position that any of the statuses reports in it."""
    highest: dict[int, _Commit] = {}
    for status in statuses:
        if status.term is None or status.commit is None:
            continue
        if status.term not in highest or status.commit > highest[status.term].position:
            highest[status.term] = _Commit(status.commit, status)
    return highest


def _replaced_commits(facts: Facts, dump: Dump) -> Iterator[tuple[Anomaly, Exemption | None]]:
    """Yield a violation, with its exemption, for each term of a Raft log that has overwritten committed records.

    If offset 100 was reported as committed in term 3, then term 4 must not start below 100. Terms that start before the
    retained log (`dump.begin`) show nothing.
    """
    if not facts.history.meta.abilities.commits_by_majority:
        return
    targets = _fault_target_names(facts, dump.group)
    losses = [fault for fault in facts.faults if fault.touches(targets) and fault.has(*LOSES_DATA)]
    statuses = [status for status in facts.observed.statuses if status.group == dump.group and status.time <= dump.time]
    for part in _split_at_losses(_with_remembered_terms(facts, statuses), losses):
        highest_commit = RunningMaximum(_highest_commit_by_term(part).items(), rank=lambda commit: commit.position)
        for term in sorted(dump.epochs, key=lambda term: term.number):
            commit = highest_commit.before(term.number)  # the highest in any lower term
            if commit is not None and dump.begin <= term.start < commit.position:
                replaced_by = _led_since(statuses, term.number, default=dump.time)
                yield (
                    _replacement_anomaly(dump, term, commit),
                    _exemption_between(losses, commit.status.asked_at, replaced_by),
                )


def _with_remembered_terms(facts: Facts, statuses: Iterable[Status]) -> Iterator[Status]:
    """Yield the statuses whose commit position was reached in their term or before. A node that has forgotten its term
    and kept its store reports what later terms have committed, until it is in a newer term than ever before."""
    newest: dict[tuple[str, int], int] = {}  # by node and number of its store
    forgetful: set[tuple[str, int]] = set()
    store_losses_at = cache(lambda node: sorted(fault.inject_end for fault in store_losses(facts, node)))
    for status in statuses:
        if status.term is None:
            continue
        store = status.node, bisect_left(store_losses_at(status.node), status.asked_at)
        if status.term < newest.setdefault(store, status.term):
            forgetful.add(store)
        elif status.term > newest[store]:
            newest[store] = status.term
            forgetful.discard(store)
        if store not in forgetful:
            yield status


def _led_since(statuses: Sequence[Status], term: int, *, default: int) -> int:
    """Return the time from which on all statuses of leaders show at least this term. A group that has lost all its
    stores counts its terms again, so the first status with that number is no proof."""
    since = default
    for status in reversed(statuses):
        if status.leads and status.term is not None:
            if status.term < term:
                break
            since = status.time
    return since


def _replacement_anomaly(dump: Dump, term: Epoch, commit: _Commit) -> Anomaly:
    """Return the violation for a term that begins in a log below the commit position of an earlier term."""
    status = commit.status
    text = (
        f"{status.node} of {dump.group} had called {commit.position} committed in term {status.term}, "
        f"and in the log of {dump.node} term {term.number} begins at {term.start}: "
        "what was committed above has been replaced"
    )
    return _truncation_anomaly(
        dump.group, text, offsets=(term.start, commit.position), events=(status.index, dump.index)
    )


def _fault_target_names(facts: Facts, group: str) -> tuple[str, ...]:
    """Return the names by which a fault may target a group: its nodes, those that joined later, and its own name."""
    meta = facts.history.meta.groups.get(group)
    joined = [voter for change in facts.observed.memberships if change.group == group for voter in change.voters]
    return (*(meta.nodes if meta else ()), *joined, group)
