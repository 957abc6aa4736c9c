"""C12, no-dirty-reads: did a reader get a message that the final log does not have?

The check needs a decidable drain. The loss of a promised message is a finding of C1; here it is reported as the reader
saw it. If a promotion by hand took back a message without SEND_OK, that is a note, since nothing was promised. Without
a promotion, and without a fault that takes a store away, it is a violation: somebody acted on a message that never
existed. Where reads are committed, as in a Raft group, an election excuses nothing. Where a system file does not claim
that, any fault may take back an unacknowledged message.
"""

from __future__ import annotations

from typing import Any, Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import AfterRestart, Checker
from checkers.facts.facts import Facts
from checkers.facts.text import value_text
from checkers.history.columns import Int, mask_of
from checkers.reasons import ReasonKind
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.NO_DIRTY_READS
TITLE: Final = "nothing read is taken back"
NOBODY_READ: Final = "nobody read a message under load"


def check_dirty_reads(facts: Facts) -> Record:
    """Check that every message that a client has read is still in the log at the end."""
    findings = Findings(NAME, TITLE)
    history = facts.history
    logs = facts.logs
    drain = facts.drain
    entries = history.entries
    findings.counts["entries judged"] = 0
    if not bool((~drain.final)[entries.read].any()):
        findings.judged_nothing = NOBODY_READ
    if not len(entries):
        if history.meta.abilities.commits_by_majority:
            findings.doubt("nothing was read, so nothing could be taken back")
        return findings.record()
    # If everything was restarted and drained again (D8), the first drain counts as an ordinary read. All messages that
    # a reader got count, even if their handling failed or the answer broke off.
    ordinary = ~drain.final
    usable = ordinary[entries.read] & (logs.entry_row >= 0) & drain.decided[history.reads.queue[entries.read]]
    findings.counts["entries judged"] = int(np.count_nonzero(usable))
    total = int(np.count_nonzero(ordinary[entries.read] & (logs.entry_row >= 0)))
    if total:
        findings.coverage["entries read"] = int(np.count_nonzero(usable)) / total
    if unjudged := total - findings.counts["entries judged"]:
        text = f"{unjudged} of {total} entries were read from queues whose final content is not known"
        findings.doubt(text, ReasonKind.NOT_READ_BACK)
    final = logs.in_drain
    rows = np.flatnonzero(mask_of(logs.entry_row[usable], len(logs.queue)))
    disowned = rows[~final[rows] & (logs.value[rows] >= 0)]
    disowned = disowned[facts.retention.beyond_limits(logs.value[disowned])]
    kept = np.flatnonzero(final)
    final_keys = _offset_keys(facts, kept)
    replaced = np.isin(_offset_keys(facts, disowned), final_keys)
    promised = logs.holds_promise[disowned]
    excused = ~promised & logs.revocable[disowned]
    for was_promised in (True, False):
        for was_replaced in (True, False):
            for is_note in (True, False):
                mine = disowned[(promised == was_promised) & (replaced == was_replaced) & (excused == is_note)]
                kind = ("" if was_promised else "unacked-") + ("dirty-read" if was_replaced else "vanished-read")
                severity = Severity.NOTE if is_note else Severity.VIOLATION
                for row in mine[:KEPT_PER_TYPE].tolist():
                    entry = int(np.flatnonzero(usable & (logs.entry_row == row))[0])
                    findings.found(
                        _anomaly(
                            facts,
                            kind,
                            severity,
                            row,
                            int(entries.read[entry]),
                            kept[final_keys == _offset_keys(facts, row)],
                        )
                    )
                findings.more(kind, severity, len(mine) - KEPT_PER_TYPE)
    return findings.record()


def _offset_keys(facts: Facts, rows: Any) -> Any:
    """Return one number for the queue and offset of each of some rows of the log table."""
    span = int(facts.logs.offset.max()) + 1 if len(facts.logs.offset) else 1
    return facts.logs.queue[rows].astype(np.int64) * span + facts.logs.offset[rows]


def _anomaly(facts: Facts, kind: str, severity: Severity, row: int, read: int, current_rows: Int) -> Anomaly:
    """Return the finding for a row of the log table that a reader got and that the final log does not have."""
    history = facts.history
    logs = facts.logs
    reads = facts.history.reads
    value = int(logs.value[row])
    queue = int(logs.queue[row])
    offset = int(logs.offset[row])
    instead = (
        f"there is {value_text(history, int(logs.value[current_rows[0]]))} now"
        if len(current_rows)
        else "nothing of it is left"
    )
    words = history.meta.words
    unacknowledged = "not acknowledged" + (f" with {words.acknowledgement}" if words.acknowledgement else "")
    change = "a promotion" if history.meta.abilities.acknowledgements_name_node else f"a change of the {words.leader}"
    excuse = f"; it was {unacknowledged}, and {change} or the loss of a store took it away"
    explanation = excuse if severity is Severity.NOTE else ""
    ops = (int(reads.invoked[read]), int(reads.returned[read]))
    return Anomaly(
        kind,
        severity,
        f"process {int(reads.process[read])} was given {value_text(history, value)} at {words.position} {offset} of "
        f"{facts.queue_name(queue)}, and {instead}{explanation}",
        scope=facts.queue_name(queue),
        values=(value_text(history, value),),
        offsets=(offset,),
        ops=ops,
        core=ops,
    )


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
