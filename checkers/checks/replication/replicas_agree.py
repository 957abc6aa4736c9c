"""The check replicas-agree: do the replicas of a group hold the same log, with every acknowledged message in it?

It reads dumps: listings of each replica's log, record by record. In the words of Raft, the index of a record is its log
offset in bytes, its term is an epoch (number and random id), and committed is what the strongest replica had
acknowledged (`commit` of a dump). In a Raft group a term is its number alone, whoever led it, and every replica reports
its own commit position. The dumps from the end of the run are checked singly (`log_consistency`) and compared pairwise
(`log_matching`). Every dump is compared with the next one of the same node, and with what the node called committed
while it ran (`undone_commits`). Replicas that only list their messages are compared by `compare_messages`.
"""

from collections.abc import Sequence
from itertools import combinations
from typing import Final, NamedTuple

import numpy as np

from checkers.checks.declaration import AfterRestart, Checker
from checkers.checks.replication.leader_acknowledgements import sends_with_level
from checkers.checks.replication.log_consistency import judge_dump, report_in_dumps
from checkers.checks.replication.log_matching import compare_logs
from checkers.checks.replication.replicas_match_clients import (
    compare_messages,
    had_become_equal,
    queues_of_group,
    report_early_answers,
    report_misplaced,
    report_unheld,
)
from checkers.checks.replication.undone_commits import report_undone_commits
from checkers.declarations.check_names import CheckCode
from checkers.declarations.drain_rules import DrainRule
from checkers.facts.drain import group_scopes
from checkers.facts.facts import Facts
from checkers.facts.queues.transactions import lists_only_committed
from checkers.facts.replica_dumps import Dump
from checkers.facts.text import names_text, value_text
from checkers.history.columns import Int, Mask, mask_of
from checkers.history.meta import GroupMeta
from checkers.results.verdict import Anomaly, Findings, Record, Severity, kept_per_type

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
        report_undone_commits(facts, findings)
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
