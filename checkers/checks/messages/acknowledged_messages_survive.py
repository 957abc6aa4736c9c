"""C1, acknowledged-survive: does every acknowledged message survive, and is nothing delivered that was never sent?

The check works on the log of each queue, so reading an offset again is no second delivery. Only SEND_OK is a promise:
messages that were answered with a weaker status are counted if they are gone, and never make the check invalid.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import AfterRestart, Checker
from checkers.checks.messages.removal_excuses import removal_excuses
from checkers.checks.order.contradicting_offsets import events_of_row
from checkers.drain_rules import DrainRule
from checkers.explanation.loss_faults import causing_faults
from checkers.facts.bound_queues import is_bound
from checkers.facts.facts import Facts
from checkers.facts.group_deliveries import undelivered_loss_count
from checkers.facts.queue_logs import first_seen
from checkers.facts.text import names_text, send_text, value_text
from checkers.history.columns import FAIL, INFO, OK, Int
from checkers.history.event import DAMAGED
from checkers.history.rare_operations import operations_of
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.ACKNOWLEDGED_SURVIVE
TITLE: Final = "acknowledged messages survive"

EVERYTHING: Final = ("*", "")
"""The scopes of drain steps that concern a whole run."""

_LOSSES: Final = frozenset({"lost", "vanished", "lost-weak"})


def check_acknowledged_survive(facts: Facts) -> Record:
    """Run C1."""
    findings = Findings(NAME, TITLE)
    _report_losses(facts, findings)
    _report_never_sent(facts, findings)
    _report_duplicates(facts, findings)
    _report_undecidable(facts, findings)
    findings.excuses += removal_excuses(facts)
    return findings.record()


def _send_events(facts: Facts, row: int) -> tuple[int, ...]:
    sends = facts.history.sends
    return tuple(index for index in (int(sends.invoked[row]), int(sends.returned[row])) if index >= 0)


def _report_sends(facts: Facts, findings: Findings, kind: str, severity: Severity, rows: Int, tail: str) -> None:
    """Report sends, the earliest first, each with a description of the send and what became of its message (`tail`)."""
    sends = facts.history.sends
    faults = causing_faults(facts, rows[:KEPT_PER_TYPE]) if kind in _LOSSES else [None] * KEPT_PER_TYPE
    for row, fault in zip(rows[:KEPT_PER_TYPE].tolist(), faults, strict=False):
        ops = _send_events(facts, row)
        queue = int(facts.send_queue[row])
        findings.found(
            Anomaly(
                kind,
                severity,
                f"{send_text(facts.history, row)}; {tail}",
                scope=facts.queue_name(queue),
                values=(value_text(facts.history, int(sends.value[row])),),
                offsets=(int(sends.offset[row]),) if sends.offset[row] >= 0 else (),
                ops=ops,
                core=ops,
                fault=fault,
            )
        )
    findings.more(kind, severity, len(rows) - KEPT_PER_TYPE)


def _report_losses(facts: Facts, findings: Findings) -> None:
    lost = facts.lost
    is_damaged = facts.is_damaged(lost.lost)
    _report_sends(
        facts, findings, "lost", Severity.VIOLATION, lost.lost[is_damaged],
        "it was acknowledged, and the queue has it only with a damaged body",
    )  # fmt: skip
    _report_sends(
        facts, findings, "lost", Severity.VIOLATION, lost.lost[~is_damaged],
        "it was acknowledged, the queue was read to its end after everything had healed, and it is not there",
    )  # fmt: skip
    _report_sends(
        facts, findings, "vanished", Severity.VIOLATION, lost.vanished,
        "it was acknowledged and delivered to a reader, and after everything had healed it is gone from the queue",
    )  # fmt: skip
    _report_sends(
        facts, findings, "lost", Severity.UNDECIDED, lost.undecided,
        "the drain did not read it, which proves nothing for this queue",
    )  # fmt: skip
    _report_sends(
        facts, findings, "lost-weak", Severity.NOTE, lost.weak,
        "that status promises nothing, and the message is gone",
    )  # fmt: skip
    findings.more("lost-weak-undecided", Severity.NOTE, len(lost.weak_undecided))
    sends = facts.history.sends
    findings.counts["attempted"] = len(sends)
    findings.counts["SEND_OK"] = int(np.count_nonzero(facts.promised))
    findings.counts["weaker status"] = int(np.count_nonzero(facts.weak))
    findings.counts["failed"] = int(np.count_nonzero(sends.type == FAIL))
    findings.counts["unknown outcome"] = int(np.count_nonzero(sends.type == INFO))
    if len(lost.removed):
        findings.counts["removed by a limit"] = len(lost.removed)
    if count := facts.excused_count:
        findings.counts["removed by a command"] = count
    if (undelivered := undelivered_loss_count(facts)) is not None:
        findings.counts["lost and never delivered"] = undelivered
    findings.details["by status"] = status_table(facts)
    judged = np.ones(len(sends), dtype=bool)
    judged[lost.undecided] = False
    if promised := int(np.count_nonzero(facts.promised)):
        findings.coverage["promised messages"] = int(np.count_nonzero(facts.promised & judged)) / promised


def status_table(facts: Facts) -> list[dict[str, object]]:
    """Count by outcome and status how many messages were sent, and how many of them are proven kept, lost or
    undecided."""
    history = facts.history
    sends = facts.history.sends
    lost = np.zeros(len(sends), dtype=bool)
    undecided = np.zeros(len(sends), dtype=bool)
    for rows in (facts.lost.lost, facts.lost.vanished, facts.lost.weak):
        lost[rows] = True
    for rows in (facts.lost.undecided, facts.lost.weak_undecided):
        undecided[rows] = True
    seen = facts.logs.seen[sends.value] if len(sends) else np.zeros(0, dtype=bool)
    excused = facts.retention.by_commands.excused[sends.value]
    table: list[dict[str, object]] = []
    status = np.where(sends.type == OK, sends.status.astype(np.int64), -1)
    for kind in (OK, FAIL, INFO):
        for number in np.unique(status[sends.type == kind]).tolist():
            mine = (sends.type == kind) & (status == number)
            word = (
                history.statuses[number] if number >= 0 else {OK: "ok", FAIL: "failed", INFO: "unknown outcome"}[kind]
            )
            promise = bool(facts.promised[mine].all())
            table.append(
                {
                    "status": word,
                    "promise": "must survive" if promise else "must not appear" if kind == FAIL else "nothing",
                    "promised": promise,
                    "sent": int(np.count_nonzero(mine)),
                    "kept": int(np.count_nonzero(mine & ~lost & ~undecided & ~excused & (seen | (kind == OK)))),
                    "lost": int(np.count_nonzero(mine & lost)) if kind == OK else 0,
                    "undecided": int(np.count_nonzero(mine & undecided)),
                }
            )
    order = {"must survive": 0, "nothing": 1, "must not appear": 2}
    return sorted(table, key=lambda row: (order[str(row["promise"])], str(row["status"])))


def _report_never_sent(facts: Facts, findings: Findings) -> None:
    """Report values that were delivered although they were never sent, or although their send had certainly failed."""
    history = facts.history
    logs = facts.logs
    sends = history.sends
    entries = history.entries
    reads = history.reads
    when = first_seen(history)
    unexpected = np.flatnonzero(logs.seen & ~logs.attempted)
    unexpected = unexpected[np.argsort(when[unexpected], kind="stable")]
    is_damaged = np.array([history.values[value].endswith(DAMAGED) for value in unexpected.tolist()], dtype=bool)
    rolled_back = {operation.argument for operation in operations_of(history, "rollback")} if len(unexpected) else set()
    for kind, values in (("damaged", unexpected[is_damaged]), ("unexpected", unexpected[~is_damaged])):
        for value in values[:KEPT_PER_TYPE].tolist():
            place = int(np.flatnonzero(entries.value == value)[0])
            read = int(entries.read[place])
            offset = int(entries.offset[place])
            name = value_text(history, value)
            queue = facts.queue_name(int(reads.queue[read]))
            ops = (int(reads.returned[read]),)
            text = f"{queue} delivered {name.removesuffix(DAMAGED)} at {history.meta.words.position} {offset}"
            origin = ", which was rolled back" if name in rolled_back else ", which nobody ever sent"
            text += " with another body than was sent" if kind == "damaged" else origin
            findings.found(Anomaly(kind, Severity.VIOLATION, text, queue, (name,), (offset,), ops, ops))
        findings.more(kind, Severity.VIOLATION, len(values) - KEPT_PER_TYPE)
    _unreadable(facts, findings)
    if not len(sends):
        return
    failed = np.flatnonzero((sends.type == FAIL) & logs.seen[sends.value])
    _report_sends(
        facts, findings, "revived", Severity.VIOLATION, failed,
        "it was reported as certainly not done, and was delivered all the same",
    )  # fmt: skip
    recovered = np.flatnonzero((sends.type == INFO) & logs.seen[sends.value])
    findings.more("recovered", Severity.NOTE, len(recovered))


def _unreadable(facts: Facts, findings: Findings) -> None:
    """Report bodies that no reader could decode: nobody sent them, whatever was sent in their place."""
    logs = facts.logs
    position = facts.history.meta.words.position
    rows = np.flatnonzero(logs.observed & (logs.value < 0))
    for row in rows[:KEPT_PER_TYPE].tolist():
        name = facts.queue_name(int(logs.queue[row]))
        offset = int(logs.offset[row])
        ops = events_of_row(facts, row)
        text = f"{name} delivered an unreadable body at {position} {offset}, which nobody ever sent"
        findings.found(Anomaly("unexpected", Severity.VIOLATION, text, name, (), (offset,), ops, ops))
    findings.more("unexpected", Severity.VIOLATION, len(rows) - KEPT_PER_TYPE)


def _copy_counts(facts: Facts, rows: Int) -> Int:
    """Return for each value in how many of these rows of the logs it stands. Each queue behind an exchange may have a
    copy, so only the one with the most counts."""
    values = facts.logs.value[rows]
    queues = facts.logs.queue[rows].astype(np.int64)
    is_copied = is_bound(facts.history, queues)
    most = np.zeros(len(facts.history.values), dtype=np.int64)
    for queue in np.unique(queues[is_copied]):
        most = np.maximum(most, np.bincount(values[queues == queue], minlength=len(most)))
    return most + np.bincount(values[~is_copied], minlength=len(most))


def _report_duplicates(facts: Facts, findings: Findings) -> None:
    """Report values that stand at several offsets, and assert that the counts of deliveries add up."""
    history = facts.history
    logs = facts.logs
    rows = np.flatnonzero(logs.observed & (logs.value >= 0))
    copies = _copy_counts(facts, rows)
    # Values that were read only from topics of duplicates count as delivered once.
    only_alias = logs.seen & (copies == 0)
    copies = copies + only_alias
    known = logs.attempted & (copies > 0)
    ok = int(np.count_nonzero(known))
    unexpected = int(copies[~logs.attempted].sum())
    duplicated = int((copies[known] - 1).sum())
    delivered = int(copies.sum())
    assert delivered == ok + unexpected + duplicated, (delivered, ok, unexpected, duplicated)
    findings.counts.update({"delivered": delivered, "delivered ok": ok})
    several = np.flatnonzero(known & (copies > 1))
    if not len(several):
        return
    attempts = history.sends.attempts[logs.sender[several]]
    retried = (attempts > 1) & (copies[several] <= attempts) | history.meta.allows_copies
    for values, kind, severity in (
        (several[~retried], "duplicated", Severity.VIOLATION),
        (several[retried], "retry-duplicate", Severity.NOTE),
    ):
        for value in values[:KEPT_PER_TYPE].tolist():
            mine = rows[logs.value[rows] == value]
            offsets = tuple(int(offset) for offset in logs.offset[mine])
            send = int(logs.sender[value])
            ops = tuple(
                dict.fromkeys(
                    (*_send_events(facts, send), *(i for row in mine[:2] for i in events_of_row(facts, int(row))))
                )
            )
            findings.found(
                Anomaly(
                    kind,
                    severity,
                    f"{value_text(history, value)} was sent with {int(history.sends.attempts[send])} attempt(s), and "
                    f"readers found it at {history.meta.words.position}s {', '.join(map(str, offsets))}",
                    scope=facts.queue_name(int(logs.queue[mine[0]])),
                    values=(value_text(history, value),),
                    offsets=offsets,
                    ops=ops,
                    core=ops,
                )
            )
        findings.more(kind, severity, len(values) - KEPT_PER_TYPE)


def _report_undecidable(facts: Facts, findings: Findings) -> None:
    """Report the queues in which a missing message proves nothing, and those whose two drains differ."""
    drain = facts.drain
    history = facts.history
    for unstable in drain.unstable:
        ready = facts.step(DrainRule.READY, unstable.queue) is True
        name = facts.queue_name(unstable.queue)
        findings.found(
            Anomaly(
                "unstable-drain",
                Severity.VIOLATION if ready else Severity.UNDECIDED,
                f"the reads of {name} after the load had stopped differ from {history.meta.words.position} "
                f"{unstable.offset} on",
                scope=name,
                values=tuple(value_text(history, value) for value in unstable.values),
                offsets=(unstable.offset,),
                ops=unstable.ops,
                core=unstable.ops,
            )
        )
    # A message whose send failed must not be in any queue, so queues without a promise have to be read to their end as
    # well.
    configured = history.meta.queues()
    numbers = {history.queue_numbers[name] for name in configured if name in history.queue_numbers}
    used = sorted(numbers | {int(queue) for queue in np.unique(facts.send_queue) if queue >= 0})
    open_queues = [queue for queue in used if not drain.decided[queue]]
    if drain.step(DrainRule.RESTARTED, EVERYTHING) is False:
        detail = drain.detail(DrainRule.RESTARTED, EVERYTHING)
        findings.doubt(f"not everything was restarted before the last reading (D8): {detail}")
    untouched = [name for name in configured if name not in history.queue_numbers]
    if untouched:
        findings.doubt(f"nobody wrote to {names_text(untouched)} or read from there, so what stands there is not known")
    if total := len(used) + len(untouched):
        findings.coverage["queues"] = 1 - (len(open_queues) + len(untouched)) / total
    for queue in open_queues:
        reasons = "; ".join(map(str, drain.doubts.get(queue, ())))
        text = f"{facts.queue_name(queue)}: what is missing proves nothing, because {reasons}"
        findings.found(Anomaly("undecidable", Severity.UNDECIDED, text, scope=facts.queue_name(queue)))


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_acknowledged_survive,
    question="Is every acknowledged message there, and no message that was never sent?",
    runs="always",
    is_required=True,
    can_be_waived=False,
    after_restart=AfterRestart.ALWAYS,
    findings={
        "lost": "An acknowledged message is gone, and no reader ever saw it.",
        "vanished": "An acknowledged message was delivered, and is gone from the log in the end.",
        "unexpected": "A message was delivered that nobody sent, or its body is unreadable.",
        "damaged": "A message was delivered with another body than was sent.",
        "revived": "A message was delivered although its send had certainly failed.",
        "duplicated": "A message that was sent once is stored at two {position}s.",
        "unstable-drain": "Two reads of one {queue} differ although the load had stopped.",
        "undecidable": "Undecided: the drain of one {queue} did not keep its rules, so absence proves nothing.",
        "lost-weak": "Note: a message is gone that had a weaker answer than an acknowledgement.",
        "lost-weak-undecided": "Note: such a message is missing in some {queue} whose drain proves nothing.",
        "retry-duplicate": "Note: a message that the client sent several times is stored more than once.",
        "recovered": "Note: a message whose send had an unknown outcome is there.",
    },
)
