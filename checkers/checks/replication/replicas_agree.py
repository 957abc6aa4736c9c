"""C7, replicas-agree: do the replicas of a group hold the same log, and all of what was promised?

In the words of Raft, the index of a record is its log offset in bytes, its term is an epoch (number and random id), and
committed is what the strongest replica had acknowledged (`commit` of a dump). In a Raft group a term is its number
alone, whoever led it, and every replica reports its own commit position. Final dumps (D7) are compared pairwise, and
every dump with the next one of the same node, and with what the node called committed while it ran. Replicas that
only list their messages are compared by `compare_messages`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from itertools import combinations, pairwise
from typing import Any, Final

import numpy as np
import numpy.typing as npt

from checkers.check_names import CheckCode
from checkers.checks.declaration import AfterRestart, Checker
from checkers.checks.replication.log_pairs import compare_logs
from checkers.checks.replication.replicas_match_clients import (
    compare_messages,
    had_become_equal,
    queues_of_group,
    report_early_answers,
    report_misplaced,
    report_unheld,
)
from checkers.checks.replication.single_log import judge_dump, record_text, report_in_dumps
from checkers.drain_rules import DrainRule
from checkers.facts.drain import group_scopes
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import LOSES_DATA, TAKES_STORE
from checkers.facts.fault_windows import Window
from checkers.facts.observations import Status
from checkers.facts.replica_dumps import Dump, Epoch
from checkers.facts.text import names_text, value_text
from checkers.history.columns import Int, Mask
from checkers.history.meta import GroupMeta
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.REPLICAS_AGREE
TITLE: Final = "replicas agree"


def check_replicas_agree(facts: Facts) -> Record:
    """Check that the replicas of each group hold the same log, with every acknowledged and committed message."""
    findings = Findings(NAME, TITLE)
    groups = sorted(set(facts.history.meta.groups) | set(facts.replicas.final))
    read_whole = 0
    for group in groups:
        if _was_read_whole(facts, group, findings):
            read_whole += 1
        _compare_final_dumps(facts, group, findings)
    if facts.history.meta.abilities.dumps_logs:
        _report_undone_commits(facts, findings)
    _report_missing_copies(facts, findings)
    _report_stranded(facts, findings)
    report_misplaced(facts, findings)
    report_unheld(facts, findings)
    report_early_answers(facts, findings)
    if not groups:
        findings.doubt("no group and no dump is known, so no replica log was compared")
    else:
        findings.coverage["groups"] = read_whole / len(groups)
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


def _report_undone_commits(facts: Facts, findings: Findings) -> None:
    """Report records that were once committed, and that a later dump of a replica's log lacks or has replaced."""
    for replica in sorted({(dump.group, dump.node) for dump in facts.replicas.dumps}):
        dumps = [dump for dump in facts.replicas.dumps if (dump.group, dump.node) == replica]
        for before, after in pairwise(dumps):
            _report_truncated(facts, before, after, findings)
        for dump in dumps:
            _report_lost_commit(facts, dump, findings)
            _report_replaced_commit(facts, dump, findings)


def _surviving_replicas(facts: Facts, group: str) -> set[str]:
    """Return a group's configured nodes and its latest voters, without the nodes that the plan has destroyed."""
    meta = facts.history.meta.groups.get(group)
    nodes = set(meta.nodes if meta else ())
    changes = [change for change in facts.observed.memberships if change.group == group]
    if changes:
        nodes.update(changes[-1].voters)
    return nodes - facts.drain.excluded


def _was_read_whole(facts: Facts, group: str, findings: Findings) -> bool:
    """Tell whether every surviving replica of a group has a usable dump of its log. Whatever is missing in the dumps is
    added to `findings` as a reason why the check cannot decide."""
    dumps = facts.replicas.final.get(group, ())
    missing = sorted(_surviving_replicas(facts, group) - {dump.node for dump in dumps})
    if missing or not dumps:
        findings.doubt(f"{group}: there is no log dump of {names_text(missing) or 'any replica'}")
    scopes = group_scopes(group)
    if facts.drain.step(DrainRule.REPLICAS_READ, scopes) is False:  # an older dump may hide the one that failed
        detail = facts.drain.detail(DrainRule.REPLICAS_READ, scopes)
        findings.doubt(f"{group}: not all of its replicas could be read in the end (D7): {detail}")
    if facts.history.meta.abilities.commits_by_majority:
        _doubt_incomplete_raft_dumps(group, dumps, findings)
    broken = [dump for dump in dumps if dump.problem is not None]
    for dump in broken:
        findings.doubt(f"{group}: the dump of {dump.node} is not usable: {dump.problem}")
    return bool(dumps) and not missing and not broken


def _doubt_incomplete_raft_dumps(group: str, dumps: Sequence[Dump], findings: Findings) -> None:
    """Make the check undecided if the dump of a Raft log lacks its commit position or its table of terms."""
    for dump in dumps:
        if dump.commit is None:
            findings.doubt(f"{group}: the dump of {dump.node} does not say how far it is committed")
        if not dump.epochs and len(dump):
            findings.doubt(f"{group}: the dump of {dump.node} has no table of terms")


def _report_truncated(facts: Facts, before: Dump, after: Dump, findings: Findings) -> None:
    """Report records that a node once called confirmed and that are missing or changed when it is read again."""
    store_losses = _store_losses(facts, after.node)
    was_wiped = any(before.time <= fault.inject_end and fault.inject_begin <= after.time for fault in store_losses)
    if before.commit is None or after.problem is not None or was_wiped:
        return
    is_committed = before.offset + before.size <= before.commit
    must_stay = np.flatnonzero(is_committed & (before.offset >= after.begin))
    gone = must_stay[~_has_records(after, before.offset[must_stay], before.digest[must_stay])]
    for row in gone[:KEPT_PER_TYPE].tolist():
        record = record_text(facts, before, row)
        text = f"{before.node} of {before.group} had confirmed {record} and no longer holds it when read again"
        offsets = (int(before.offset[row]),)
        report_in_dumps(findings, "truncated-commit", Severity.VIOLATION, text, before.group, offsets, before, after)
    findings.count_beyond_kept("truncated-commit", Severity.VIOLATION, total=len(gone))


def _store_losses(facts: Facts, node: str) -> list[Window]:
    """Return the faults that destroyed the data of a node."""
    return [fault for fault in facts.windows if fault.has(*TAKES_STORE) and node in fault.targets]


def _has_records(dump: Dump, offsets: Int, digests: npt.NDArray[Any]) -> Mask:
    """Tell for each offset whether a dump has a record there, with the given digest."""
    rows = np.searchsorted(dump.offset, offsets)
    is_inside = rows < len(dump)
    rows = rows[is_inside]
    is_held = np.zeros(len(offsets), dtype=bool)
    is_held[is_inside] = (dump.offset[rows] == offsets[is_inside]) & (dump.digest[rows] == digests[is_inside])
    return is_held


def _report_lost_commit(facts: Facts, dump: Dump, findings: Findings) -> None:
    """Report a log that ends below a position that its node had called committed."""
    if dump.problem is not None:
        return
    until = min(dump.time, facts.span.load_end)  # after the load, the log may grow while it is being dumped
    of_node = [status for status in facts.observed.statuses if status.node == dump.node]
    statuses = [status for status in of_node if status.commit is not None and status.time <= until]
    furthest = max(statuses, key=lambda status: status.commit or 0, default=None)
    if furthest is None or furthest.commit is None or furthest.commit <= dump.end:
        return
    if any(fault.inject_end >= furthest.asked_at for fault in _store_losses(facts, dump.node)):
        return
    text = f"{dump.node} of {dump.group} had called {furthest.commit} committed, and its log ends at {dump.end}"
    ops = (furthest.index, dump.index)
    offsets = (furthest.commit, dump.end)
    findings.found(
        Anomaly("truncated-commit", Severity.VIOLATION, text, scope=dump.group, offsets=offsets, ops=ops, core=ops)
    )


def _furthest_commits(facts: Facts, dump: Dump) -> dict[int, Status]:
    """Return for each term the status with the highest commit position of a dump's group. Only statuses between the
    group's last loss of data and the dump count."""
    group_windows = [window for window in facts.windows if window.touches(_target_names(facts, dump.group))]
    lost_disk = [window for window in group_windows if window.has(*LOSES_DATA)]
    since = max((window.inject_end for window in lost_disk), default=-1)
    furthest: dict[int, Status] = {}
    for status in facts.observed.statuses:
        if (
            status.group == dump.group
            and status.term is not None
            and since < status.asked_at <= status.time <= dump.time
        ):
            known = furthest.get(status.term)
            if status.commit is not None and (known is None or status.commit > (known.commit or 0)):
                furthest[status.term] = status
    return furthest


def _report_replaced_commit(facts: Facts, dump: Dump, findings: Findings) -> None:
    """Report committed records of a Raft group that a later term has replaced.

    A node in term T holds records of terms up to T only. So where it called the log committed up to C, a record below C
    that is of a later term has taken the place of a committed one.
    """
    if dump.problem is not None or not facts.history.meta.abilities.commits_by_majority:
        return
    for epoch, status in _epochs_with_earlier_commit(facts, dump):
        if status.commit is None or not dump.begin <= epoch.start < status.commit:
            continue
        text = (
            f"{status.node} of {dump.group} had called {status.commit} committed in term {status.term}, "
            f"and in the log of {dump.node} term {epoch.number} begins at {epoch.start}: "
            "what was committed above has been replaced"
        )
        ops = (status.index, dump.index)
        offsets = (epoch.start, status.commit)
        findings.found(
            Anomaly("truncated-commit", Severity.VIOLATION, text, scope=dump.group, offsets=offsets, ops=ops, core=ops)
        )


def _epochs_with_earlier_commit(facts: Facts, dump: Dump) -> Iterator[tuple[Epoch, Status]]:
    """Yield each epoch (term) of a log with the status that has the highest commit position of all earlier terms, if
    there is one."""
    status_by_term = _furthest_commits(facts, dump)
    pending_terms = deque(sorted(status_by_term))
    highest: Status | None = None
    for epoch in sorted(dump.epochs, key=lambda entry: entry.number):
        while pending_terms and pending_terms[0] < epoch.number:
            status = status_by_term[pending_terms.popleft()]
            if highest is None or (status.commit or 0) > (highest.commit or 0):
                highest = status
        if highest is not None:
            yield epoch, highest


def _target_names(facts: Facts, group: str) -> tuple[str, ...]:
    """Return the names by which a fault may target a group: its nodes, those that joined later, and its own name."""
    meta = facts.history.meta.groups.get(group)
    joined = [voter for change in facts.observed.memberships if change.group == group for voter in change.voters]
    return (*(meta.nodes if meta else ()), *joined, group)


def _report_missing_copies(facts: Facts, findings: Findings) -> None:
    """Report acknowledged messages that are on fewer replicas than their acknowledgement promised."""
    history = facts.history
    sends = history.sends
    for group, dumps in facts.replicas.final.items():
        meta = history.meta.groups.get(group)
        if meta is None:
            continue
        required = np.minimum(_required_copies(facts, meta), len(dumps))  # a destroyed node took its copy with it
        copies = facts.replicas.holders(group, len(history.values))[sends.value]
        under_replicated = np.flatnonzero(_must_be_stored(facts, group, dumps) & (copies < required))
        is_proven = _show_all_records(dumps) and had_become_equal(facts, group)
        severity = Severity.VIOLATION if is_proven else Severity.UNDECIDED
        for row in under_replicated[:KEPT_PER_TYPE].tolist():
            value = value_text(history, int(sends.value[row]))
            text = (
                f"{value} was acknowledged as on {int(required[row])} replica(s) of {group} and "
                f"is on {int(copies[row])} replica(s)"
            )
            ops = sends.events_of(row)
            findings.found(Anomaly("under-replicated", severity, text, scope=group, values=(value,), ops=ops, core=ops))
        findings.count_beyond_kept("under-replicated", severity, total=len(under_replicated))


def _required_copies(facts: Facts, group: GroupMeta) -> Int:
    """Return for each send the number of copies that its level of acknowledgement promises in a group.

    It is 0 for a lost message with only one promised copy, which the check acknowledged-survive reports.
    """
    sends = facts.history.sends
    if facts.history.meta.abilities.commits_by_majority:  # whatever level was recorded
        return np.full(len(sends), max(group.copies, group.votes), dtype=np.int64)
    required = np.ones(len(sends), dtype=np.int64)
    required[np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends])] = 0
    levels = list(facts.history.acks)
    if "replicated" in levels:
        required[sends.ack == levels.index("replicated")] = group.copies
    if group.copies >= 2:
        required[sends.ack < 0] = group.copies  # an answer without a level has what its group guarantees
    return required


def _must_be_stored(facts: Facts, group: str, dumps: Sequence[Dump]) -> Mask:
    """Mark the acknowledged sends to a group whose messages retention cannot have removed before the last dump."""
    values = facts.history.sends.value
    is_sent_to_group = (facts.send_queue >= 0) & queues_of_group(facts, group)[facts.send_queue]
    last_dump_ns = max(dump.time for dump in dumps)
    removable_from = facts.retention.due[values]
    is_retained = (removable_from > last_dump_ns) & ~facts.retention.doubtful[values]
    marked: Mask = facts.is_acknowledged_by_send & is_sent_to_group & is_retained
    return marked


def _show_all_records(dumps: Sequence[Dump]) -> bool:
    """Tell whether every dump is usable, and at least one of the logs is not trimmed."""
    are_all_trimmed = all(dump.begin > 0 for dump in dumps)
    return all(dump.problem is None for dump in dumps) and not are_all_trimmed


def _report_stranded(facts: Facts, findings: Findings) -> None:
    """Report acknowledged messages that cannot be read any more, although the log of some replica still has them."""
    history = facts.history
    sends = history.sends
    lost_sends = np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends])
    is_lost = np.zeros(len(history.values), dtype=bool)
    is_lost[sends.value[lost_sends]] = True
    for group, dumps in facts.replicas.final.items():
        for dump in dumps:
            rows = np.flatnonzero((dump.value >= 0) & is_lost[dump.value]) if len(is_lost) else np.zeros(0, np.int64)
            for row in rows[:KEPT_PER_TYPE].tolist():
                text = _stranded_text(facts, group, dump, row)
                report_in_dumps(findings, "stranded", Severity.VIOLATION, text, group, (int(dump.offset[row]),), dump)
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
)
