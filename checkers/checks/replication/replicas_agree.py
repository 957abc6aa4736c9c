"""The check replicas-agree: do the replicas of a group hold the same log, with every acknowledged message in it?

It reads dumps: listings of each replica's log, record by record. In the words of Raft, the index of a record is its log
offset in bytes, its term is an epoch (number and random id), and committed is what the strongest replica had
acknowledged (`commit` of a dump). In a Raft group a term is its number alone, whoever led it, and every replica reports
its own commit position. The dumps from the end of the run are compared pairwise, and every dump with the next one of
the same node, and with what the node called committed while it ran. Replicas that only list their messages are compared
by `compare_messages`.
"""

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from itertools import combinations, pairwise
from typing import Any, Final, NamedTuple

import numpy as np
import numpy.typing as npt

from checkers.checks.declaration import AfterRestart, Checker
from checkers.checks.fault_exemptions import exemption_by_faults, report_unless_excused, store_losses
from checkers.checks.replication.leader_acknowledgements import sends_with_level
from checkers.checks.replication.replicas_match_clients import (
    compare_messages,
    had_become_equal,
    queues_of_group,
    report_early_answers,
    report_misplaced,
    report_unheld,
)
from checkers.declarations.check_names import CheckCode
from checkers.declarations.drain_rules import DrainRule
from checkers.facts.drain import group_scopes
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import LOSES_DATA
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.observations import Status
from checkers.facts.queues.transactions import lists_only_committed
from checkers.facts.replica_dumps import Dump, Epoch
from checkers.facts.spans import RunningMaximum
from checkers.facts.text import names_text, value_text
from checkers.history.columns import Int, Mask, equals_next, mask_of
from checkers.history.meta import GroupMeta
from checkers.results.exemptions import Exemption, ExemptionKind
from checkers.results.verdict import Anomaly, Findings, Record, Severity, kept_per_type
from checkers.text.formatting import term_text

NAME: Final = CheckCode.REPLICAS_AGREE
TITLE: Final = "replicas agree"


def check_replicas_agree(facts: Facts) -> Record:
    """Check that the replicas of each group hold the same log, with every acknowledged and committed message."""
    findings = Findings(NAME, TITLE)
    groups = sorted(set(facts.history.meta.groups) | set(facts.replicas.final))
    fully_dumped_groups = 0
    for group in groups:
        _doubt_incomplete_dumps(facts, group, findings)
        if _is_fully_dumped(facts, group):
            fully_dumped_groups += 1
        _compare_final_dumps(facts, group, findings)
    if facts.history.meta.abilities.dumps_logs:
        _report_undone_commits(facts, findings)
    _report_missing_copies(facts, findings)  # a message is on fewer replicas than promised
    _report_stranded(facts, findings)  # a replica has a message that no reader can get
    report_misplaced(facts, findings)  # a message was read at another position than its record has
    report_unheld(facts, findings)  # a message was read, but no replica has it
    report_early_answers(facts, findings)  # a message was acknowledged in a term before that of its record
    if not groups:
        findings.doubt("no group and no dump is known, so no replica log was compared")
    else:
        findings.coverage["groups"] = fully_dumped_groups / len(groups)
    findings.counts["dumps"] = len(facts.replicas.dumps)
    findings.counts["records"] = sum(len(dump) for dumps in facts.replicas.final.values() for dump in dumps)
    return findings.record()


def _compare_final_dumps(facts: Facts, group: str, findings: Findings) -> None:
    """Check the last log dump of each replica of a group by itself, then in pairs, and record how far they agree."""
    dumps = facts.replicas.final.get(group, ())
    for dump in dumps:
        judge_dump(facts, dump, findings)
    compare = compare_logs if facts.history.meta.abilities.dumps_logs else compare_messages
    table = [compare(facts, left, right, findings) for left, right in combinations(dumps, 2)]
    if table:
        findings.details.setdefault("agreement", {})[group] = table


def _surviving_replicas(facts: Facts, group: str) -> set[str]:
    """Return a group's configured nodes and its latest voters, without the nodes that the plan has destroyed."""
    meta = facts.history.meta.groups.get(group)
    nodes = set(meta.nodes if meta else ())
    changes = [change for change in facts.observed.memberships if change.group == group]
    if changes:
        nodes.update(changes[-1].voters)
    return nodes - facts.drain.excluded


def _is_fully_dumped(facts: Facts, group: str) -> bool:
    """Tell whether every surviving replica of a group has a usable dump of its log."""
    dumps = facts.replicas.final.get(group, ())
    return bool(dumps) and not _replicas_without_dump(facts, group) and all(dump.problem is None for dump in dumps)


def _replicas_without_dump(facts: Facts, group: str) -> list[str]:
    """Return the sorted names of a group's surviving replicas whose log was never dumped."""
    dumped = {dump.node for dump in facts.replicas.final.get(group, ())}
    return sorted(_surviving_replicas(facts, group) - dumped)


def _doubt_incomplete_dumps(facts: Facts, group: str, findings: Findings) -> None:
    """Make the check undecided for each log dump of a group that is missing, incomplete or unusable."""
    dumps = facts.replicas.final.get(group, ())
    _doubt_missing_dumps(facts, group, findings)
    if facts.history.meta.abilities.commits_by_majority:
        _doubt_incomplete_raft_dumps(group, dumps, findings)
    for dump in dumps:
        if dump.problem is not None:
            findings.doubt(f"{group}: the dump of {dump.node} is not usable: {dump.problem}")


def _doubt_missing_dumps(facts: Facts, group: str, findings: Findings) -> None:
    """Make the check undecided if a replica's log was never dumped, or if its dump at the end of the run failed."""
    missing = _replicas_without_dump(facts, group)
    if missing or not facts.replicas.final.get(group):
        findings.doubt(f"{group}: there is no log dump of {names_text(missing) or 'any replica'}")
    # `drain.step` looks up whether a step of the run's final phase succeeded; None if it was not recorded.
    has_last_dump_failed = facts.drain.step(DrainRule.REPLICAS_READ, group_scopes(group)) is False
    if has_last_dump_failed:
        reason = facts.drain.detail(DrainRule.REPLICAS_READ, group_scopes(group))
        findings.doubt(f"{group}: not all of its replicas could be read in the end (D7): {reason}")


def _doubt_incomplete_raft_dumps(group: str, dumps: Sequence[Dump], findings: Findings) -> None:
    """Make the check undecided if the dump of a Raft log lacks its commit position or its table of terms."""
    for dump in dumps:
        if dump.commit is None:
            findings.doubt(f"{group}: the dump of {dump.node} does not say how far it is committed")
        if not dump.epochs and len(dump):
            findings.doubt(f"{group}: the dump of {dump.node} has no table of terms")


def _report_missing_copies(facts: Facts, findings: Findings) -> None:
    """Report acknowledged messages that are on fewer replicas than their acknowledgement promised. This is a violation
    if the log dumps are complete and the replicas had caught up (`had_become_equal`); else it is undecided."""
    for group, dumps in facts.replicas.final.items():
        if group not in facts.history.meta.groups:
            continue
        copies = _count_copies(facts, group, replica_count=len(dumps))
        under_replicated = np.flatnonzero(_must_be_stored(facts, group, dumps) & (copies.found < copies.required))
        is_proven = _are_dumps_complete(dumps) and had_become_equal(facts, group)
        severity = Severity.VIOLATION if is_proven else Severity.UNDECIDED
        _report_under_replicated(facts, copies, under_replicated, severity, findings)


class _Copies(NamedTuple):
    """For each send, how many replicas of a group must hold its message, and how many do."""

    group: str
    required: Int
    found: Int


def _count_copies(facts: Facts, group: str, replica_count: int) -> _Copies:
    """Count for each send the copies that a group's dumps must have, and those that they have."""
    history = facts.history
    promised = _required_copies(facts, history.meta.groups[group])
    required = np.minimum(promised, replica_count)  # a destroyed node took its copy with it
    copies_by_message = facts.replicas.holders(group, len(history.values))
    return _Copies(group, required, found=copies_by_message[history.sends.value])


def _report_under_replicated(
    facts: Facts, copies: _Copies, send_rows: Int, severity: Severity, findings: Findings
) -> None:
    """Report sends whose message has too few copies. Those after the first `kept_per_type` are only counted."""
    is_stored = "is committed" if lists_only_committed(facts) else "is"
    for send in send_rows[: kept_per_type()].tolist():
        message = value_text(facts.history, int(facts.history.sends.value[send]))
        text = (
            f"{message} was acknowledged as on {int(copies.required[send])} replica(s) of {copies.group} and "
            f"{is_stored} on {int(copies.found[send])} replica(s)"
        )
        events = facts.history.sends.events_of(send)
        findings.found(
            Anomaly("under-replicated", severity, text, scope=copies.group, values=(message,), ops=events, core=events)
        )
    findings.count_beyond_kept("under-replicated", severity, total=len(send_rows))


def _required_copies(facts: Facts, group: GroupMeta) -> Int:
    """Return for each send how many replicas of a group must hold its message.

    Raft requires at least a majority. Other systems require the configured copies if the acknowledgement promised
    replication, and else one. A lost unreplicated message gets 0, because the check acknowledged-survive reports it.
    """
    send_count = len(facts.history.sends)
    if facts.history.meta.abilities.commits_by_majority:  # Raft
        majority = group.votes
        return np.full(send_count, max(group.copies, majority), dtype=np.int64)
    one_unless_lost = np.where(mask_of(_lost_sends(facts), send_count), 0, 1)
    return np.where(_replicated_sends(facts, group), group.copies, one_unless_lost)


def _replicated_sends(facts: Facts, group: GroupMeta) -> Mask:
    """Mark the sends whose acknowledgement promises replication. If a send has no recorded level of durability, the
    group's configured number of copies decides."""
    has_no_level = facts.history.sends.ack < 0
    marked: Mask = sends_with_level(facts, "replicated") | (has_no_level & (group.copies >= 2))
    return marked


def _lost_sends(facts: Facts) -> Int:
    """Return the rows of the acknowledged sends whose messages cannot be read in the end."""
    return np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends])


def _must_be_stored(facts: Facts, group: str, dumps: Sequence[Dump]) -> Mask:
    """Mark the sends whose message must be in a group's log dumps: it was sent to that group, was acknowledged, and
    cannot have expired before the last dump."""
    is_group_queue = queues_of_group(facts, group)
    is_sent_to_group = (facts.send_queue >= 0) & is_group_queue[facts.send_queue]
    is_retained = _surely_retained_sends(facts, at=max(dump.time for dump in dumps))
    marked: Mask = facts.is_acknowledged_by_send & is_sent_to_group & is_retained
    return marked


def _surely_retained_sends(facts: Facts, at: int) -> Mask:
    """Mark the sends whose messages no retention limit can have removed by a time."""
    messages = facts.history.sends.value
    removable_from = facts.retention.due[messages]
    is_removal_uncertain = facts.retention.doubtful[messages]
    marked: Mask = (removable_from > at) & ~is_removal_uncertain
    return marked


def _are_dumps_complete(dumps: Sequence[Dump]) -> bool:
    """Tell whether every dump is usable, and at least one of the logs is not trimmed."""
    are_all_trimmed = all(dump.begin > 0 for dump in dumps)
    return all(dump.problem is None for dump in dumps) and not are_all_trimmed


def _report_stranded(facts: Facts, findings: Findings) -> None:
    """Report acknowledged messages that cannot be read any more, although the log of some replica still has them."""
    lost_messages = facts.history.sends.value[_lost_sends(facts)]
    for dumps in facts.replicas.final.values():
        for dump in dumps:
            rows = np.flatnonzero((dump.value >= 0) & np.isin(dump.value, lost_messages))
            _report_stranded_records(facts, dump, rows, findings)


def _report_stranded_records(facts: Facts, dump: Dump, rows: Int, findings: Findings) -> None:
    """Report records that a replica stores but no client can read. Beyond `kept_per_type` they are only counted."""
    for row in rows[: kept_per_type()].tolist():
        text = _stranded_text(facts, dump.group, dump, row)
        offsets = (int(dump.offset[row]),)
        report_in_dumps(findings, "stranded", Severity.VIOLATION, text, dump.group, offsets, dump)
    findings.count_beyond_kept("stranded", Severity.VIOLATION, total=len(rows))


def _stranded_text(facts: Facts, group: str, dump: Dump, row: int) -> str:
    """Return a sentence that says where a replica still has a message that no reader can get."""
    meta = facts.history.meta
    if meta.abilities.dumps_logs:
        place = f"log offset {int(dump.offset[row])}"
    else:
        place = f"{meta.words.position} {int(dump.queue_offset[row])}"
    return (
        f"{value_text(facts.history, int(dump.value[row]))} was acknowledged and cannot be read from the queue, "
        f"but {dump.node} of {group} still has it at {place}"
    )


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_replicas_agree,
    question="Do all replicas hold the same log, with every acknowledged message?",
    runs="required",
    is_required=True,
    after_restart=AfterRestart.IF_NOTHING_REMOVED,
    findings={
        "committed-divergence": "Two replicas differ below the commit position.",
        "matching-violation": "Two replicas have different records at the same position and term.",
        "prefix-violation": "Two logs agree in a record and differ before it.",
        "commit-beyond-end": "A commit position lies beyond the end of the log.",
        "truncated-commit": "Committed records are gone, or a later term replaced them.",
        "hole": "A log has a gap.",
        "bad-checksum": "A record does not match its checksum.",
        "term-table-mismatch": "A replica's table of terms contradicts its log or another replica.",
        "unreconciled-tail": "The ends of logs differ after the recovery; a note if a replica only lags.",
        "different-content": "Two replicas list different messages; undecided if they had not become equal.",
        "index-mismatch": "A replica's index of a queue is wrong, so readers of that replica may miss messages.",
        "ack-before-record": "A message was acknowledged in a term before that of its record.",
        "under-replicated": "A message is on fewer replicas than its acknowledgement promised.",
        "stranded": "An acknowledged message is in a replica's log, but no reader can get it.",
    },
    phrases={
        "committed-divergence": "difference between committed logs",
        "matching-violation": "different records at one position and term",
        "prefix-violation": "difference before a common record",
        "commit-beyond-end": "commit beyond the end of the log",
        "truncated-commit": "loss of committed records",
        "hole": "gap in the log",
        "bad-checksum": "wrong checksum",
        "term-table-mismatch": "wrong table of terms",
        "unreconciled-tail": "difference between the ends of logs",
        "different-content": "difference between replicas",
        "index-mismatch": "wrong index of a replica",
        "ack-before-record": "acknowledgement older than its record",
        "under-replicated": "message with fewer copies than promised",
        "stranded": "stored message that no reader can get",
    },
)


# --- Does a log lack records that its node, or another one, had called committed?

_FINDING: Final = "truncated-commit"


class _Commit(NamedTuple):
    """A commit position, and the status in which a node reported it."""

    position: int
    status: Status


def _report_undone_commits(facts: Facts, findings: Findings) -> None:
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


# --- Compares the logs of two replicas record by record.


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


# --- Is the log of one replica consistent in itself: its records, its epochs and its queue index?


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
