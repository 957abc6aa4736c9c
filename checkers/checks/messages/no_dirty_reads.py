"""C12, no-dirty-reads: did a reader get a message that the final log does not have?

The check needs a decidable drain. The loss of a promised message is a finding of C1; here it is reported as the reader
saw it. If a promotion by hand took back a message without SEND_OK, that is a note, since nothing was promised. Without
a promotion, and without a fault that takes a store away, it is a violation: somebody acted on a message that never
existed. Where reads are committed, as in a Raft group, an election excuses nothing. Where a system file does not claim
that, any fault may take back an unacknowledged message.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product
from typing import Any, Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import AfterRestart, Checker
from checkers.facts.facts import Facts
from checkers.facts.text import value_text
from checkers.history.columns import Int, Mask, mask_of
from checkers.reasons import ReasonKind
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.NO_DIRTY_READS
TITLE: Final = "nothing read is taken back"
NOBODY_READ: Final = "nobody read a message under load"


def check_dirty_reads(facts: Facts) -> Record:
    """Check that every message that a client has read is still in the log at the end."""
    findings = Findings(NAME, TITLE)
    history = facts.history
    findings.counts["entries judged"] = 0
    # An entry is one message that a read returned. It counts even if its handling or the read failed.
    is_before_final_read = (~facts.drain.is_final_by_read)[history.entries.read]
    if not is_before_final_read.any():
        findings.judged_nothing = NOBODY_READ
    if not len(history.entries):
        if history.meta.abilities.commits_by_majority:
            findings.doubt("nothing was read, so nothing could be taken back")
        return findings.record()
    is_in_a_log = facts.logs.row_by_entry >= 0
    is_relevant = is_before_final_read & is_in_a_log
    queue_of_entry = history.reads.queue[history.entries.read]
    is_final_log_known = facts.drain.is_conclusive_by_queue[queue_of_entry]
    is_judged = is_relevant & is_final_log_known
    _record_coverage(findings, judged=int(np.count_nonzero(is_judged)), total=int(np.count_nonzero(is_relevant)))
    _report_missing_rows(facts, findings, is_judged)
    return findings.record()


def _record_coverage(findings: Findings, judged: int, total: int) -> None:
    """Record how many of the messages that were read could be judged. Unless all could, the check is undecided."""
    findings.counts["entries judged"] = judged
    if total:
        findings.coverage["entries read"] = judged / total
    if unjudged := total - judged:
        text = f"{unjudged} of {total} entries were read from queues whose final content is not known"
        findings.doubt(text, ReasonKind.NOT_READ_BACK)


def _missing_rows(facts: Facts, is_judged: Mask) -> Int:
    """Return the rows of the logs that clients read (`is_judged` marks what they got) and that the final read lacks,
    except those that retention may have removed."""
    logs = facts.logs
    read_rows = np.flatnonzero(mask_of(logs.row_by_entry[is_judged], len(logs.queue)))
    is_in_final_read = logs.in_final_read_by_row[read_rows]
    is_readable = logs.value[read_rows] >= 0
    missing: Int = read_rows[is_readable & ~is_in_final_read]
    must_be_retained = facts.retention.beyond_limits(logs.value[missing])
    return missing[must_be_retained]


def _report_missing_rows(facts: Facts, findings: Findings, is_judged: Mask) -> None:
    """Report messages that a client read and that the final log lacks, each with its first read and with what has its
    offset now. `is_judged` selects from all messages that reads returned (`history.entries`)."""
    logs = facts.logs
    missing = _missing_rows(facts, is_judged)
    final_rows = np.flatnonzero(logs.in_final_read_by_row)
    final_keys = _offset_keys(facts, final_rows)
    is_replaced = np.isin(_offset_keys(facts, missing), final_keys)
    for kind, severity, rows in _by_kind_and_severity(facts, missing, is_replaced):
        for row in rows[:KEPT_PER_TYPE].tolist():
            first_read = int(facts.history.entries.read[is_judged & (logs.row_by_entry == row)][0])
            replacements = final_rows[final_keys == _offset_keys(facts, row)]
            findings.found(_anomaly(facts, kind, severity, row, first_read, replacements))
        findings.count_beyond_kept(kind, severity, total=len(rows))


def _by_kind_and_severity(facts: Facts, missing: Int, is_replaced: Mask) -> Iterator[tuple[str, Severity, Int]]:
    """Group the log rows that were read and are gone: "dirty-read" if another message has their offset now, and else
    "vanished-read". It is only a note for an unacknowledged message that a fault was allowed to discard."""
    is_acknowledged = facts.logs.is_acknowledged_by_row[missing]
    is_excused = ~is_acknowledged & facts.logs.revocable[missing]
    for acknowledged, replaced, excused in product((True, False), repeat=3):
        is_in_group = (is_acknowledged == acknowledged) & (is_replaced == replaced) & (is_excused == excused)
        prefix = "" if acknowledged else "unacked-"
        kind = "dirty-read" if replaced else "vanished-read"
        severity = Severity.NOTE if excused else Severity.VIOLATION
        yield prefix + kind, severity, missing[is_in_group]


def _offset_keys(facts: Facts, rows: Any) -> Any:
    """Pack the queue and the offset of each of these rows of the logs into one number, to compare both at once."""
    offset_count = int(facts.logs.offset.max()) + 1 if len(facts.logs.offset) else 1
    return facts.logs.queue[rows].astype(np.int64) * offset_count + facts.logs.offset[rows]


def _anomaly(facts: Facts, kind: str, severity: Severity, row: int, read: int, replacing_rows: Int) -> Anomaly:
    """Return the finding for a log row that a read returned and that the final log lacks. `replacing_rows` are those
    that have its offset now, if any."""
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
        text += _excuse_text(facts)
    ops = (int(reads.invoked[read]), int(reads.returned[read]))
    return Anomaly(kind, severity, text, scope=queue, values=(value,), offsets=(offset,), ops=ops, core=ops)


def _excuse_text(facts: Facts) -> str:
    """Return the end of a sentence that says why an unacknowledged message was allowed to disappear."""
    meta = facts.history.meta
    words = meta.words
    unacknowledged = "not acknowledged" + (f" with {words.acknowledgement}" if words.acknowledgement else "")
    change = "a promotion" if meta.abilities.acknowledgements_name_node else f"a change of the {words.leader}"
    return f"; it was {unacknowledged}, and {change} or the loss of a store took it away"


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
        "or a lost store, and after any fault if a system file does not claim `reads_committed`.",
        "unacked-vanished-read": "A reader saw an unacknowledged message that is gone; a note in the same cases.",
    },
)
