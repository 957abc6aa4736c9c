"""The check acknowledged-survive: is every acknowledged message still there, and none delivered that nobody sent?

The check works on the log of each queue, so reading an offset again is no second delivery. Only a full acknowledgement
(SEND_OK in RocketMQ) is a guarantee: messages that were answered with a weaker status, such as FLUSH_SLAVE_TIMEOUT, are
counted if they are gone, and never make the check invalid.
"""

from collections.abc import Iterator
from typing import Final

import numpy as np

from checkers.checks.capped_findings import report_capped
from checkers.checks.declaration import AfterRestart, Checker
from checkers.checks.messages.permitted_removals import removal_exemptions
from checkers.checks.messages.recount_comparison import compare_with_recount
from checkers.checks.order.contradicting_offsets import events_of_row
from checkers.declarations.check_names import CheckCode
from checkers.declarations.drain_rules import DrainRule
from checkers.facts.facts import Facts
from checkers.facts.fates import Fate, counts_by_column, counts_by_fate
from checkers.facts.queues.bound_queues import is_bound
from checkers.facts.queues.group_deliveries import undelivered_loss_count
from checkers.facts.queues.queue_logs import first_seen
from checkers.facts.text import AS_PRINTED, names_text, send_text, value_text
from checkers.history.columns import FAIL, INFO, OK, History, Int, Mask
from checkers.history.event import DAMAGED
from checkers.history.rare_operations import operations_of
from checkers.results.verdict import Anomaly, Findings, Record, Severity, kept_per_type

NAME: Final = CheckCode.ACKNOWLEDGED_SURVIVE
TITLE: Final = "acknowledged messages survive"

WHOLE_CLUSTER: Final = ("*", "")
"""The scopes of drain steps that concern a whole run."""

_OUTCOME_NAMES: Final = {OK: "ok", FAIL: "failed", INFO: "unknown outcome"}
_PROMISE_ORDER: Final = ("must survive", "nothing", "must not appear")
_LOSS_KINDS: Final = frozenset({"lost", "vanished", "lost-weak"})


def check_acknowledged_survive(facts: Facts) -> Record:
    """Check that no acknowledged message is lost or duplicated, and that no message appears that nobody sent."""
    findings = Findings(NAME, TITLE)
    _report_losses(facts, findings)
    _count_sends(facts, findings)
    _report_never_sent(facts, findings)
    _report_unreadable(facts, findings)
    _report_unacknowledged(facts, findings)
    _judge_copies(facts, findings)
    _report_differing_final_reads(facts, findings)
    _report_incomplete_restart(facts, findings)
    _report_unverified_queues(facts, findings)
    compare_with_recount(facts, findings)
    findings.excuses += removal_exemptions(facts)
    return findings.record()


def _report_sends(facts: Facts, findings: Findings, kind: str, severity: Severity, rows: Int, outcome: str) -> None:
    """Report these rows of `Sends`: the first few in full, the rest as a count. `outcome` says what became of them."""
    for row in rows[: kept_per_type()].tolist():
        findings.found(_send_anomaly(facts, kind, severity, row, outcome))
    findings.count_beyond_kept(kind, severity, total=len(rows))


def _send_anomaly(facts: Facts, kind: str, severity: Severity, row: int, outcome: str) -> Anomaly:
    """Return a finding about one send, with its queue, value, offset (if known) and events."""
    sends = facts.history.sends
    offset = int(sends.offset[row])
    events = sends.events_of(row)
    return Anomaly(
        kind,
        severity,
        f"{send_text(facts.history, row)}; {outcome}",
        scope=facts.queue_name(int(facts.send_queue[row])),
        values=(value_text(facts.history, int(sends.value[row])),),
        offsets=(offset,) if offset >= 0 else (),
        ops=events,
        core=events,
        missing_send=row if kind in _LOSS_KINDS else None,
    )


def _report_losses(facts: Facts, findings: Findings) -> None:
    """Report the sends that got an answer, and whose messages are missing from the final read (the drain).

    A `weak` send got less than a full acknowledgement, such as a flush timeout, so its loss is only a note.
    """
    lost = facts.lost
    is_damaged = facts.is_damaged(lost.never_read_sends)
    _report_sends(
        facts, findings, "lost", Severity.VIOLATION, lost.never_read_sends[is_damaged],
        "it was acknowledged, and the queue has it only with a damaged body",
    )  # fmt: skip
    _report_sends(
        facts, findings, "lost", Severity.VIOLATION, lost.never_read_sends[~is_damaged],
        "it was acknowledged, the queue was read to its end after everything had healed, and it is not there",
    )  # fmt: skip
    _report_sends(
        facts, findings, "vanished", Severity.VIOLATION, lost.read_then_lost_sends,
        "it was acknowledged and delivered to a reader, and after everything had healed it is gone from the queue",
    )  # fmt: skip
    _report_sends(
        facts, findings, "lost", Severity.UNDECIDED, lost.undecided,
        "the final read did not read it, which proves nothing for this queue",
    )  # fmt: skip
    _report_sends(
        facts, findings, "lost-weak", Severity.NOTE, lost.weak,
        "that status promises nothing, and the message is gone",
    )  # fmt: skip
    findings.more("lost-weak-undecided", Severity.NOTE, len(lost.weak_undecided))


def _count_sends(facts: Facts, findings: Findings) -> None:
    """Record the number of sends with each outcome, and the share of the acknowledged ones that could be judged."""
    lost = facts.lost
    sends = facts.history.sends
    findings.counts["attempted"] = len(sends)
    findings.counts["SEND_OK"] = _count(facts.is_acknowledged_by_send)  # fully acknowledged
    findings.counts["weaker status"] = _count(facts.weak)  # such as a flush timeout
    findings.counts["failed"] = _count(sends.type == FAIL)
    findings.counts["unknown outcome"] = _count(sends.type == INFO)
    if len(lost.removed):  # deleted by retention
        findings.counts["removed by a limit"] = len(lost.removed)
    if deleted_by_operator := facts.excused_count:
        findings.counts["removed by a command"] = deleted_by_operator
    if (undelivered := undelivered_loss_count(facts)) is not None:
        findings.counts["lost and never delivered"] = undelivered
    findings.details["by status"] = status_table(facts)
    findings.details["fates"] = {fate.word: count for fate, count in counts_by_fate(facts.fates).items() if count}
    is_judged = facts.fates != Fate.UNDECIDED
    if acknowledged_count := _count(facts.is_acknowledged_by_send):
        findings.coverage["promised messages"] = _count(facts.is_acknowledged_by_send & is_judged) / acknowledged_count


def status_table(facts: Facts) -> list[dict[str, object]]:
    """Return a table row for each status of sends, with the number of sends and what became of their messages.

    "promise" says what the status guarantees: "must survive", "nothing" or "must not appear". Rows are in that order.
    """
    table: list[dict[str, object]] = []
    for outcome, status, has_status in _sends_by_status(facts):
        is_promised = bool(facts.is_acknowledged_by_send[has_status].all())
        table.append(
            {
                "status": status,
                "promise": _promise_text(outcome, is_promised),
                "promised": is_promised,
                "sent": _count(has_status),
                **counts_by_column(facts.fates[has_status]),
            }
        )
    return sorted(table, key=lambda row: (_PROMISE_ORDER.index(row["promise"]), str(row["status"])))


def _sends_by_status(facts: Facts) -> Iterator[tuple[int, str, Mask]]:
    """Group the sends by outcome, and the successful ones also by the broker's status. Yields the outcome, a name
    such as "SEND_OK" or "failed", and a mask of the sends."""
    sends = facts.history.sends
    status_by_send = np.where(sends.type == OK, sends.status.astype(np.int64), -1)  # -1: no status
    for outcome, outcome_name in _OUTCOME_NAMES.items():
        has_outcome = sends.type == outcome
        for status in np.unique(status_by_send[has_outcome]).tolist():
            name = facts.history.statuses[status] if status >= 0 else outcome_name
            name = AS_PRINTED if outcome == OK and facts.history.meta.traits.from_programs else name
            yield outcome, name, has_outcome & (status_by_send == status)


def _promise_text(outcome: int, is_promised: bool) -> str:
    """Return what the outcome of a send promises about its message."""
    if is_promised:
        return "must survive"
    return "must not appear" if outcome == FAIL else "nothing"


def _count(mask: Mask) -> int:
    return int(np.count_nonzero(mask))


def _report_never_sent(facts: Facts, findings: Findings) -> None:
    """Report delivered values that nobody sent, that were rolled back, or that have a damaged body."""
    damaged, intact = _split_damaged(facts.history, _read_but_never_sent(facts))
    for kind, values in (("damaged", damaged), ("unexpected", intact)):
        report_capped(findings, _never_sent_anomalies(facts, kind, values), total=len(values))


def _read_but_never_sent(facts: Facts) -> Int:
    """Return the numbers of the values that were read although nobody sent them, in the order of their first reads."""
    values: Int = np.flatnonzero(facts.logs.was_read_by_value & ~facts.logs.attempted)
    first_reads = first_seen(facts.history)[values]
    return values[np.argsort(first_reads, kind="stable")]


def _split_damaged(history: History, values: Int) -> tuple[Int, Int]:
    """Split value numbers into (damaged, intact). A reader appends `DAMAGED` to a value whose body is corrupt."""
    is_damaged = np.array([history.values[value].endswith(DAMAGED) for value in values.tolist()], dtype=bool)
    return values[is_damaged], values[~is_damaged]


def _never_sent_anomalies(facts: Facts, kind: str, values: Int) -> Iterator[Anomaly]:
    """Yield a violation for each of these messages (`values`) that was read although nobody sent it in that form."""
    if not len(values):
        return
    rolled_back = {rollback.argument for rollback in operations_of(facts.history, "rollback")}
    for value in values.tolist():
        yield _never_sent_anomaly(facts, kind, value, rolled_back)


def _never_sent_anomaly(facts: Facts, kind: str, value: int, rolled_back: set[str]) -> Anomaly:
    """Return the violation for a damaged, rolled-back or never sent value, with its first read as evidence."""
    history = facts.history
    first_entry = int(np.flatnonzero(history.entries.value == value)[0])
    read = int(history.entries.read[first_entry])
    offset = int(history.entries.offset[first_entry])
    name = value_text(history, value)
    queue = facts.queue_name(int(history.reads.queue[read]))
    text = f"{queue} delivered {name.removesuffix(DAMAGED)} at {history.meta.words.position} {offset}"
    if kind == "damaged":
        text += " with another body than was sent"
    elif name in rolled_back:
        text += ", which was rolled back"
    else:
        text += ", which nobody ever sent"
    ops = (int(history.reads.returned[read]),)
    return Anomaly(kind, Severity.VIOLATION, text, scope=queue, values=(name,), offsets=(offset,), ops=ops, core=ops)


def _report_unacknowledged(facts: Facts, findings: Findings) -> None:
    """Report delivered messages whose send had failed (a violation) or had an unknown outcome (a note)."""
    sends = facts.history.sends
    logs = facts.logs
    if not len(sends):
        return
    was_delivered = logs.was_read_by_value[sends.value]
    failed = np.flatnonzero((sends.type == FAIL) & was_delivered)
    _report_sends(
        facts, findings, "revived", Severity.VIOLATION, failed,
        "it was reported as certainly not done, and was delivered all the same",
    )  # fmt: skip
    recovered = np.flatnonzero((sends.type == INFO) & was_delivered)
    findings.more("recovered", Severity.NOTE, len(recovered))


def _report_unreadable(facts: Facts, findings: Findings) -> None:
    """Report delivered bodies that no reader could decode, as messages that nobody sent."""
    logs = facts.logs
    position = facts.history.meta.words.position
    rows = np.flatnonzero(logs.observed & (logs.value < 0))
    for row in rows[: kept_per_type()].tolist():
        name = facts.queue_name(int(logs.queue[row]))
        offset = int(logs.offset[row])
        ops = events_of_row(facts, row)
        text = f"{name} delivered an unreadable body at {position} {offset}, which nobody ever sent"
        findings.found(
            Anomaly("unexpected", Severity.VIOLATION, text, scope=name, values=(), offsets=(offset,), ops=ops, core=ops)
        )
    findings.count_beyond_kept("unexpected", Severity.VIOLATION, total=len(rows))


def _copy_counts(facts: Facts, rows: Int) -> Int:
    """Return for each message number how many copies these rows of the logs have.

    An AMQP exchange copies a message to each bound queue on purpose, so of those queues only the one with the most
    copies counts.
    """
    values = facts.logs.value[rows]
    queues = facts.logs.queue[rows].astype(np.int64)
    value_count = len(facts.history.values)
    is_in_bound_queue = is_bound(facts.history, queues)
    most_in_one_bound_queue = np.zeros(value_count, dtype=np.int64)
    for queue in np.unique(queues[is_in_bound_queue]):
        in_this_queue = np.bincount(values[queues == queue], minlength=value_count)
        most_in_one_bound_queue = np.maximum(most_in_one_bound_queue, in_this_queue)
    in_other_queues = np.bincount(values[~is_in_bound_queue], minlength=value_count)
    return most_in_one_bound_queue + in_other_queues


def _judge_copies(facts: Facts, findings: Findings) -> None:
    """Count at how many offsets readers found each message (`value`), record the totals, and report the duplicates."""
    is_readable = facts.logs.value >= 0
    seen_log_rows = np.flatnonzero(facts.logs.observed & is_readable)
    # The logs leave out retry topics, so a message that was read anywhere counts as at least one copy (True is 1).
    copies_by_value = np.maximum(_copy_counts(facts, seen_log_rows), facts.logs.was_read_by_value)
    _record_copy_totals(facts, findings, copies_by_value)
    _report_duplicates(facts, findings, copies_by_value, seen_log_rows)


def _report_duplicates(facts: Facts, findings: Findings, copies_by_value: Int, read_rows: Int) -> None:
    """Report sent values with several copies among the log rows that were read. Allowed copies are only notes."""
    forbidden, allowed = _forbidden_and_allowed_duplicates(facts, copies_by_value)
    violations = (_duplicate_anomaly(facts, "duplicated", Severity.VIOLATION, value, read_rows) for value in forbidden)
    report_capped(findings, violations, total=len(forbidden))
    notes = (_duplicate_anomaly(facts, "retry-duplicate", Severity.NOTE, value, read_rows) for value in allowed)
    report_capped(findings, notes, total=len(allowed))


def _forbidden_and_allowed_duplicates(facts: Facts, copies_by_value: Int) -> tuple[list[int], list[int]]:
    """Return the numbers of the messages that are stored more than once, as (forbidden, allowed).

    Each attempt of a send may leave one copy. A run with `allows_copies` may have any number.
    """
    was_sent_by_value = facts.logs.attempted
    values = np.flatnonzero(was_sent_by_value & (copies_by_value > 1))
    attempts = facts.history.sends.attempts[facts.logs.send_by_value[values]]
    is_allowed = (copies_by_value[values] <= attempts) | facts.history.meta.allows_copies
    return values[~is_allowed].tolist(), values[is_allowed].tolist()


def _record_copy_totals(facts: Facts, findings: Findings, copies: Int) -> None:
    """Record how many messages were delivered: in all, and without duplicates and messages that nobody sent.

    `copies` has the number of delivered copies by message number.
    """
    was_sent = facts.logs.attempted
    is_expected = was_sent & (copies > 0)
    ok = _count(is_expected)
    unexpected = int(copies[~was_sent].sum())
    duplicated = int((copies[is_expected] - 1).sum())
    delivered = int(copies.sum())
    assert delivered == ok + unexpected + duplicated, (delivered, ok, unexpected, duplicated)
    findings.counts.update({"delivered": delivered, "delivered ok": ok})


def _duplicate_anomaly(facts: Facts, kind: str, severity: Severity, message_number: int, seen_log_rows: Int) -> Anomaly:
    """Return the finding for a message that is stored more than once.

    `facts.logs` has a row for each (queue, offset, message), and `seen_log_rows` are the rows that readers got.
    """
    history = facts.history
    logs = facts.logs
    copy_rows = seen_log_rows[logs.value[seen_log_rows] == message_number]
    send = int(logs.send_by_value[message_number])
    events = history.sends.events_of(send)
    for row in copy_rows[:2].tolist():  # two copies are enough as evidence
        events += events_of_row(facts, row)
    evidence = tuple(dict.fromkeys(events))
    name = value_text(history, message_number)
    queue = facts.queue_name(int(logs.queue[copy_rows[0]]))
    offsets = tuple(logs.offset[copy_rows].tolist())
    text = (
        f"{name} was sent with {int(history.sends.attempts[send])} attempt(s), and "
        f"readers found it at {history.meta.words.position}s {_offsets_text(facts, copy_rows)}"
    )
    return Anomaly(kind, severity, text, scope=queue, values=(name,), offsets=offsets, ops=evidence, core=evidence)


def _offsets_text(facts: Facts, rows: Int) -> str:
    """Return the offsets of log rows as "3, 7", or as "3 of q0, 3 of q1" if they are in several queues."""
    offsets = facts.logs.offset[rows].tolist()
    queues = facts.logs.queue[rows].tolist()
    if len(set(queues)) == 1:
        return ", ".join(map(str, offsets))
    return ", ".join(f"{offset} of {facts.queue_name(queue)}" for offset, queue in zip(offsets, queues, strict=True))


def _report_differing_final_reads(facts: Facts, findings: Findings) -> None:
    """Report the queues whose content changed between two final reads (`drain`), although nobody was sending.

    It is a violation if the cluster was known to be ready by then, and otherwise undecided.
    """
    drain = facts.drain
    history = facts.history
    for difference in drain.unstable:
        was_cluster_ready = facts.step(DrainRule.READY, difference.queue) is True
        name = facts.queue_name(difference.queue)
        severity = Severity.VIOLATION if was_cluster_ready else Severity.UNDECIDED
        place = f"{history.meta.words.position} {difference.offset}"
        text = f"the reads of {name} after the load had stopped differ from {place} on"
        values = tuple(value_text(history, value) for value in difference.values)
        ops = difference.ops
        findings.found(
            Anomaly(
                "unstable-drain",
                severity,
                text,
                scope=name,
                values=values,
                offsets=(difference.offset,),
                ops=ops,
                core=ops,
            )
        )


def _report_incomplete_restart(facts: Facts, findings: Findings) -> None:
    """Make the check undecided if the lab tried to restart all nodes before the final read, and failed.

    `drain.step` looks up the recorded result for the whole cluster: True, False, or None if no restart
    was tried. D8 is the number of this rule in the documentation.
    """
    if facts.drain.step(DrainRule.RESTARTED, WHOLE_CLUSTER) is False:
        detail = facts.drain.detail(DrainRule.RESTARTED, WHOLE_CLUSTER)
        findings.doubt(f"not everything was restarted before the last reading (D8): {detail}")


def _report_unverified_queues(facts: Facts, findings: Findings) -> None:
    """Make the check undecided for each queue whose content at the end of the run is not known.

    Either no client touched the queue, or the final read (`drain`) may have missed messages. The share of the other
    queues is stored as the check's coverage.
    """
    drain = facts.drain
    # `untouched` has names, since such queues have no number.
    used_numbers, untouched = _used_and_untouched_queues(facts)
    inconclusive = [queue for queue in used_numbers if not drain.is_conclusive_by_queue[queue]]
    if untouched:
        findings.doubt(f"nobody wrote to {names_text(untouched)} or read from there, so what stands there is not known")
    if queue_count := len(used_numbers) + len(untouched):
        findings.coverage["queues"] = 1 - (len(inconclusive) + len(untouched)) / queue_count
    for queue in inconclusive:
        reasons = "; ".join(map(str, drain.doubts.get(queue, ())))
        text = f"{facts.queue_name(queue)}: what is missing proves nothing, because {reasons}"
        findings.found(Anomaly("undecidable", Severity.UNDECIDED, text, scope=facts.queue_name(queue)))


def _used_and_untouched_queues(facts: Facts) -> tuple[list[int], list[str]]:
    """Return the numbers of the queues that got sends, or are configured and occur in the history; and the names of
    the configured queues that do not occur in it."""
    number_by_name = facts.history.queue_numbers
    configured = facts.history.meta.queues()
    in_history = {number_by_name[name] for name in configured if name in number_by_name}
    sent_to = {int(queue) for queue in np.unique(facts.send_queue) if queue >= 0}
    untouched = [name for name in configured if name not in number_by_name]
    return sorted(in_history | sent_to), untouched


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
        "undecidable": "Undecided: the final read of one {queue} did not keep its rules, so absence proves nothing.",
        "lost-weak": "Note: a message is gone that had a weaker answer than an acknowledgement.",
        "lost-weak-undecided": "Note: such a message is missing in some {queue} whose final read proves nothing.",
        "retry-duplicate": "Note: a message that the client sent several times is stored more than once.",
        "recovered": "Note: a message whose send had an unknown outcome is there.",
    },
    phrases={
        "lost": "lost message",
        "vanished": "message lost after its delivery",
        "unexpected": "message that nobody sent",
        "damaged": "damaged message",
        "revived": "delivery of a refused message",
        "duplicated": "message stored twice",
        "unstable-drain": "difference between two final reads",
        "undecidable": "incomplete final read",
        "lost-weak": "loss of a message that was not acknowledged",
        "lost-weak-undecided": "possible loss of a message that was not acknowledged",
        "retry-duplicate": "duplicate after a retry",
        "recovered": "stored message whose send had an unknown outcome",
    },
)
