"""The check no-dirty-reads: did a reader get a message that the final log does not have?

The check needs a complete read of the queues at the end of the run. The check acknowledged-survive reports the loss of
an acknowledged message; here it is reported as the reader saw it. If a promotion by hand took back a message without
SEND_OK, that is a note, since nothing was promised. Without a promotion, and without a fault that takes a store away,
it is a violation: somebody acted on a message that never existed. Where reads are committed, as in a Raft group, an
election excuses nothing. Where the broker does not guarantee that, a fault or a change of the leader may take back an
unacknowledged message.
"""

from collections.abc import Iterator
from typing import Any, Final

import numpy as np

from checkers.checks.capped_findings import report_capped
from checkers.checks.declaration import AfterRestart, Checker
from checkers.declarations.check_names import CheckCode
from checkers.facts.causes.possible_copies import (
    Intervals,
    fault_and_events,
    is_promise_dropped,
    possible_copies,
    promised_copies,
    unreached_in_sync,
)
from checkers.facts.causes.weaker_promises import weaker_promises
from checkers.facts.facts import Facts
from checkers.facts.leaders.term_leaders import group_numbers
from checkers.facts.text import value_text
from checkers.history.columns import Int, Mask, mask_of
from checkers.results.reasons import ReasonKind
from checkers.results.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.NO_DIRTY_READS
TITLE: Final = "nothing read is taken back"
NOBODY_READ: Final = "nobody read a message under load"


def check_dirty_reads(facts: Facts) -> Record:
    """Check that every message that a client has read is still in the log at the end.

    An entry is one message that a read returned. Entries of the lab's own final read are not judged.
    """
    findings = Findings(NAME, TITLE)
    findings.counts["entries judged"] = 0
    is_read_by_client = _is_before_final_read(facts)
    if not is_read_by_client.any():
        findings.judged_nothing = NOBODY_READ  # a remark for the report
    if len(facts.history.entries):
        _judge_entries(facts, findings, is_read_by_client)
        _report_unconfirmed_reads(facts, findings)
    elif facts.history.meta.abilities.commits_by_majority:  # no entries at all, so its committed reads stay untested
        findings.doubt("nothing was read, so nothing could be taken back")
    return findings.record()


def _is_before_final_read(facts: Facts) -> Mask:
    """Mark the entries (messages that reads returned) of all reads but the lab's final one, even of failed reads."""
    read_by_entry = facts.history.entries.read
    return ~facts.drain.is_final_by_read[read_by_entry]


def _judge_entries(facts: Facts, findings: Findings, is_read_by_client: Mask) -> None:
    """Report messages that clients read and the final log lacks, and record how many could be checked.

    All arrays have one element for each message that a read returned (entry). A queue is checked only if its final read
    (`drain`) was complete.
    """
    # `facts.logs` has a row for each (queue, offset, message) ever seen, even if the message was lost later.
    has_log_row = is_read_by_client & (facts.logs.row_by_entry >= 0)
    queue_by_entry = facts.history.reads.queue[facts.history.entries.read]
    is_judged = has_log_row & facts.drain.is_conclusive_by_queue[queue_by_entry]
    _record_coverage(findings, judged=int(is_judged.sum()), total=int(has_log_row.sum()))
    _report_missing_rows(facts, findings, is_judged)


def _record_coverage(findings: Findings, judged: int, total: int) -> None:
    """Record how many of the messages that were read could be judged. Unless all could, the check is undecided."""
    findings.counts["entries judged"] = judged
    if total:
        findings.coverage["entries read"] = judged / total
    if unjudged := total - judged:
        text = f"{unjudged} of {total} entries were read from queues whose final content is not known"
        findings.doubt(text, ReasonKind.NOT_READ_BACK)


def _rows_absent_from_final_read(facts: Facts, read_log_rows: Int) -> Int:
    """Return the log rows (queue, offset, message) that were read during the run and are absent from the final read.

    Messages that a retention limit may have removed are left out.
    """
    logs = facts.logs
    was_read = mask_of(read_log_rows, len(logs.queue))
    is_readable = logs.value >= 0
    missing: Int = np.flatnonzero(was_read & is_readable & ~logs.in_final_read_by_row)
    no_limit_explains = facts.retention.beyond_limits(logs.value[missing])
    return missing[no_limit_explains]


def _report_missing_rows(facts: Facts, findings: Findings, is_judged: Mask) -> None:
    """Report messages that a client read and the final log lacks, each with its first read and its replacement, if any.

    A message is replaced if the final log has another one at its offset. `is_judged` selects among the deliveries
    (entries); `row_by_entry` maps each to its log row, which is a distinct (queue, offset, message).
    """
    missing = _rows_absent_from_final_read(facts, read_log_rows=facts.logs.row_by_entry[is_judged])
    final_log = _FinalLog(facts)
    for kind, severity, rows in _by_kind_and_severity(facts, missing, is_replaced=final_log.has_offsets_of(missing)):
        anomalies = (
            _dirty_read_anomaly(
                facts, kind, severity, row, _first_read(facts, row, is_judged), final_log.rows_at_offset_of(row)
            )
            for row in rows.tolist()
        )
        report_capped(findings, anomalies, total=len(rows))


def _first_read(facts: Facts, log_row: int, is_judged_by_entry: Mask) -> int:
    """Return the index of the first read that returned the message in `log_row`.

    An entry is one message in the result of one read. Only the entries marked in `is_judged_by_entry` count.
    """
    is_this_message = is_judged_by_entry & (facts.logs.row_by_entry == log_row)
    return int(facts.history.entries.read[is_this_message][0])


class _FinalLog:
    """Looks up what the final read found at a queue and offset."""

    def __init__(self, facts: Facts) -> None:
        """Select the log rows that the final read found, and pack the queue and the offset of each into one key."""
        self._facts = facts
        self._rows: Int = np.flatnonzero(facts.logs.in_final_read_by_row)
        self._keys = _offset_keys(facts, self._rows)

    def has_offsets_of(self, log_rows: Int) -> Mask:
        """Mark the log rows at whose queue and offset the final read found some message."""
        return np.isin(_offset_keys(self._facts, log_rows), self._keys)

    def rows_at_offset_of(self, log_row: int) -> Int:
        """Return the rows of the final read that have the same queue and offset as `log_row`."""
        has_same_offset: Mask = self._keys == _offset_keys(self._facts, log_row)
        return self._rows[has_same_offset]


def _by_kind_and_severity(facts: Facts, missing: Int, is_replaced: Mask) -> Iterator[tuple[str, Severity, Int]]:
    """Classify the messages that were read and are `missing` now. Yield (type of finding, severity, their log rows).

    `is_replaced` marks those whose offset has another message now. All are violations, except unacknowledged messages
    that a fault was allowed to discard. These are undecided if no event suggests that it did.
    """
    is_acknowledged = facts.logs.is_acknowledged_by_row[missing]
    may_be_discarded = facts.logs.revocable_after_read[missing]
    lacks_evidence = facts.logs.revocable_without_evidence[missing]
    kinds = {"dirty-read": is_replaced, "vanished-read": ~is_replaced}
    for kind, is_of_kind in kinds.items():
        yield kind, Severity.VIOLATION, missing[is_of_kind & is_acknowledged]
    for kind, is_of_kind in kinds.items():
        is_unacknowledged = is_of_kind & ~is_acknowledged
        yield "unacked-" + kind, Severity.NOTE, missing[is_unacknowledged & may_be_discarded & ~lacks_evidence]
        yield "unacked-" + kind, Severity.UNDECIDED, missing[is_unacknowledged & lacks_evidence]
        yield "unacked-" + kind, Severity.VIOLATION, missing[is_unacknowledged & ~may_be_discarded]


def _offset_keys(facts: Facts, rows: Any) -> Any:
    """Pack the queue and the offset of each of these rows of the logs into one number, to compare both at once."""
    offset_count = int(facts.logs.offset.max()) + 1 if len(facts.logs.offset) else 1
    return facts.logs.queue[rows].astype(np.int64) * offset_count + facts.logs.offset[rows]


def _dirty_read_anomaly(
    facts: Facts, kind: str, severity: Severity, row: int, read: int, replacing_rows: Int
) -> Anomaly:
    """Return the finding for a message that a client read and the final log lacks.

    `row` is the message's row in `facts.logs`. `replacing_rows` are the messages at its offset now, if any.
    """
    history = facts.history
    logs = facts.logs
    reads = history.reads
    value = value_text(history, int(logs.value[row]))
    queue = facts.queue_name(int(logs.queue[row]))
    offset = int(logs.offset[row])
    text = f"process {int(reads.process[read])} was given {value} at {history.meta.words.position} {offset} of {queue}"
    if len(replacing_rows):
        replacement = value_text(history, int(logs.value[replacing_rows[0]]))
        text += f", and there is {replacement} now"
    else:
        text += ", and nothing of it is left"
    if severity is Severity.NOTE:
        text += _exemption_text(facts)
    elif severity is Severity.UNDECIDED:
        text += f"; it was not acknowledged, but nothing shows that the {history.meta.words.leader} changed then"
    ops = (int(reads.invoked[read]), int(reads.returned[read]))
    return Anomaly(kind, severity, text, scope=queue, values=(value,), offsets=(offset,), ops=ops, core=ops)


def _exemption_text(facts: Facts) -> str:
    """Return the end of a sentence that says why an unacknowledged message was allowed to disappear."""
    meta = facts.history.meta
    words = meta.words
    unacknowledged = "not acknowledged" + (f" with {words.acknowledgement}" if words.acknowledgement else "")
    change = "a promotion" if meta.claims.successor == "by-hand" else f"a change of the {words.leader}"
    return f"; it was {unacknowledged}, and {change} or the loss of a store took it away"


# --- Did a reader get a message that cannot have been confirmed yet?
#
# Where readers see only what a majority has, or all replicas in sync, that breaks the promise even if the message is
# kept in the end. An in-sync set may shrink to its leader, so there the status answers must show who was in it.

UNCONFIRMED_READ: Final = "unconfirmed-read"


def _report_unconfirmed_reads(facts: Facts, findings: Findings) -> None:
    """Report the messages for which too few replicas reached each other, from their send until their first read."""
    history = facts.history
    meta = history.meta
    if not facts.faults or not meta.abilities.reads_committed or meta.traits.from_programs:
        return
    alone = {promise.group for promise in weaker_promises(facts) if promise.copies == 1}
    groups = [name for name in meta.groups if meta.elects(name) in ("majority", "in-sync") and name not in alone]
    entries, sends = _first_reads_and_sends(facts)
    reads = history.entries.read[entries]
    group_by_read = group_numbers(facts, groups)[history.reads.queue[reads]]
    for number, group in enumerate(groups):
        is_of_group = group_by_read == number
        _report_of_group(facts, findings, group, sends[is_of_group], reads[is_of_group])


def _first_reads_and_sends(facts: Facts) -> tuple[Int, Int]:
    """Return for each message that was sent and read the entry of the read that was answered first, and its send."""
    history = facts.history
    reads, entries = history.reads, history.entries
    send_by_value = np.full(len(history.values) + 1, -1)  # the last element is for an unreadable value, -1
    send_by_value[history.sends.value[::-1]] = np.arange(len(history.sends))[::-1]  # the earliest send wins
    send_by_value[-1] = -1
    answer_by_entry = reads.returned[entries.read]
    is_usable = (send_by_value[entries.value] >= 0) & (answer_by_entry >= 0) & (reads.queue[entries.read] >= 0)
    by_answer = np.flatnonzero(is_usable)[np.argsort(answer_by_entry[is_usable], kind="stable")]
    values, first = np.unique(entries.value[by_answer], return_index=True)
    return by_answer[first], send_by_value[values]


def _report_of_group(facts: Facts, findings: Findings, group: str, sends: Int, reads: Int) -> None:
    history = facts.history
    time = history.events.time
    lifetimes = Intervals(time[history.sends.invoked[sends]], time[history.reads.returned[reads]])
    if history.meta.elects(group) == "majority":
        reasons = _without_majority(facts, group, lifetimes)
    else:
        reasons = _without_follower_in_sync(facts, group, lifetimes, history.reads.node[reads])
    unconfirmed = [index for index in sorted(reasons) if lifetimes.begin[index] <= lifetimes.end[index]]

    def anomalies() -> Iterator[Anomaly]:
        for index in unconfirmed:
            send, read = int(sends[index]), int(reads[index])
            value = value_text(history, int(history.sends.value[send]))
            queue = facts.queue_name(int(history.reads.queue[read]))
            text = f"process {int(history.reads.process[read])} was given {value} of {queue} when {reasons[index]}"
            cited = (int(history.sends.invoked[send]), int(history.reads.invoked[read]))
            cited_with_answer = (*cited, int(history.reads.returned[read]))
            fault, ops = fault_and_events(facts, cited_with_answer, int(lifetimes.begin[index]))
            yield Anomaly(
                UNCONFIRMED_READ, Severity.VIOLATION, text, scope=queue, values=(value,), ops=ops, core=ops, fault=fault
            )

    report_capped(findings, anomalies(), total=len(unconfirmed))


def _without_majority(facts: Facts, group: str, lifetimes: Intervals) -> dict[int, str]:
    """Return a clause for each of the messages, by its index, that no majority can have had."""
    copies = possible_copies(facts, group, None, lifetimes)
    needed = min(promised_copies(facts, group), len(facts.history.meta.groups[group].electors) // 2 + 1)
    return {
        index: f"at most {int(copies[index])} replica(s) can have had it; a message is confirmed by {needed}"
        for index in np.flatnonzero((copies > 0) & (copies < needed)).tolist()
    }


def _without_follower_in_sync(facts: Facts, group: str, lifetimes: Intervals, read_from: Int) -> dict[int, str]:
    """Return a clause for each of the messages, by its index, that a leader showed without a follower in sync.
    `read_from` has the number of the address that served each read."""
    history = facts.history
    is_promised = ~is_promise_dropped(facts, group, lifetimes)
    reasons = {}
    for number in np.unique(read_from[read_from >= 0]).tolist():
        leader = history.meta.node_at(history.nodes[number])
        for index, follower in enumerate(unreached_in_sync(facts, group, leader, lifetimes)):
            if follower and read_from[index] == number and is_promised[index]:
                reasons[index] = f"{follower} was in sync and cannot have confirmed it, since {leader} did not reach it"
    return reasons


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_dirty_reads,
    question="Is every message that was read still in the log in the end?",
    runs="every run; required except in RocketMQ's mode `master-slave`",
    required_if=lambda meta: meta.abilities.one_leader_per_term or meta.abilities.owes_progress,
    after_restart=AfterRestart.IF_NOTHING_REMOVED,
    findings={
        "dirty-read": "The final log has another message at the {position} that a reader saw.",
        "vanished-read": "The final log has no message at the {position} that a reader saw.",
        "unacked-dirty-read": "A reader saw an unacknowledged message that was replaced; a note after a promotion "
        "or a lost store. Without the claim `reads_committed`, also around a fault or a change of the leader.",
        "unacked-vanished-read": "A reader saw an unacknowledged message that is gone; a note in the same cases.",
        UNCONFIRMED_READ: "A reader saw a message while too few replicas reached each other to confirm it, although "
        "readers are promised only what a majority has, or all replicas in sync.",
    },
    phrases={
        "dirty-read": "read of a message that was later replaced",
        "vanished-read": "read of a message that later vanished",
        "unacked-dirty-read": "read of an unacknowledged message that was later replaced",
        "unacked-vanished-read": "read of an unacknowledged message that later vanished",
        "unconfirmed-read": "read of a message before its commit",
    },
)
