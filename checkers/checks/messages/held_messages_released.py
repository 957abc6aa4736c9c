"""The check held-messages-released: does each delayed or transactional message reach its topic, and none too early?

Such a message waits in an internal topic, and is then stored again in its own. If the broker no longer waits to do so,
the check acknowledged-survive reports a missing message as lost. If the message is in its topic and a consumer group
never gets it, the check "delivery" fails.
"""

from typing import Final

import numpy as np

from checkers.checks.capped_findings import report_capped
from checkers.checks.clock_shifts import ClockShifts
from checkers.checks.declaration import Checker
from checkers.checks.messages.due_times import TIMING_FINDINGS, Delivery, report_early, report_lateness
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.machine.stalls import is_mostly_stalled
from checkers.facts.queues.held_messages import StuckMessages, is_cluster_healed, stuck_messages
from checkers.history.columns import DRAIN, History, Int
from checkers.results.verdict import Anomaly, Findings, Record, Severity, kept_per_type


def check_release(facts: Facts) -> Record:
    """Check that the broker makes each delayed or committed message visible to consumers, and none before its time.

    Messages that became visible more than once are noted.
    """
    findings = Findings(CHECKER.name, CHECKER.title)
    _report_stuck(facts, findings)
    _note_repeated_releases(facts, findings)
    # RocketMQ's POP consumers receive and acknowledge as in SQS. Only they have a visibility timeout.
    has_pop_consumers = bool(facts.history.meta.invisible_ns)
    if facts.history.meta.delay_ns and not has_pop_consumers:  # another check covers POP consumers
        _judge_delivery_times(facts, findings)
    return findings.record()


def _judge_delivery_times(facts: Facts, findings: Findings) -> None:
    """Report delayed messages that came too early or too late. If none came, the check is undecided."""
    first_deliveries = _first_deliveries(facts.history)
    report_early(facts, first_deliveries, findings)
    report_lateness(facts, first_deliveries, findings)
    if not first_deliveries:
        findings.doubt("no consumer or reader got a delayed message, so it is not known when they were released")


def _first_deliveries(history: History) -> dict[str, Delivery]:
    """Return the first read of each message by its value, in order of time. The lab's final read does not count."""
    reads = history.reads
    entries = history.entries
    deliveries = {}
    for row in _first_entry_of_each_value(history).tolist():
        invoked = int(reads.invoked[entries.read[row]])
        returned = int(reads.returned[entries.read[row]])
        delivery = Delivery(history.time_of(invoked), history.time_of(returned), (invoked, returned))
        deliveries[history.values[int(entries.value[row])]] = delivery
    return deliveries


def _first_entry_of_each_value(history: History) -> Int:
    """Return the first delivery of every message, as rows of `history.entries` sorted by time.

    That table has one row for each message (`value`) that a read returned. The lab's final read does not count.
    """
    entries = history.entries
    is_readable = entries.value >= 0
    is_of_final_read = (history.reads.kind == DRAIN)[entries.read]
    rows = np.flatnonzero(is_readable & ~is_of_final_read)
    answer_events = history.reads.returned[entries.read[rows]]  # events are numbered in order of time
    rows_by_time: Int = rows[np.argsort(answer_events, kind="stable")]
    _, first_occurrences = np.unique(entries.value[rows_by_time], return_index=True)
    return rows_by_time[np.sort(first_occurrences)]  # `unique` sorted by message; restore the order of time


def _report_stuck(facts: Facts, findings: Findings) -> None:
    """Report messages that a broker still held back long after they were due or committed.

    It is only undecided if the cluster was not healthy at the end, or if one of a group's messages waited while its
    leader's clock was wrong. The later ones may then wait behind it.
    """
    shifts = ClockShifts(facts)
    for stuck in stuck_messages(facts):
        is_clock_shifted = any(shifts.while_held(row, facts.span.end) for row in stuck.rows.tolist())
        gave_up_at = facts.history.time_of(stuck.event)
        is_doubtful = is_clock_shifted or is_mostly_stalled(facts, gave_up_at - round(stuck.waited_s * 1e9), gave_up_at)
        severity = Severity.VIOLATION if is_cluster_healed(facts) and not is_doubtful else Severity.UNDECIDED
        anomalies = (_stuck_anomaly(facts.history, severity, stuck, row) for row in stuck.rows.tolist())
        report_capped(findings, anomalies, total=len(stuck.rows))


def _stuck_anomaly(history: History, severity: Severity, stuck: StuckMessages, send_row: int) -> Anomaly:
    """Return the finding for one of the messages that a broker group still held back."""
    sends = history.sends
    value = history.values[int(sends.value[send_row])]
    text = f"{value} still waited inside {stuck.group}, which had been healthy for {stuck.waited_s:.0f} s"
    events = (int(sends.invoked[send_row]), int(sends.returned[send_row]), stuck.event)
    return Anomaly("stuck", severity, text, scope=stuck.group, values=(value,), ops=events, core=events)


def _note_repeated_releases(facts: Facts, findings: Findings) -> None:
    """Note the messages that the broker released more often than they were sent, and count all released ones.

    A broker releases a delayed or transactional message by putting it into its topic when it is due or committed.
    """
    history = facts.history
    copies_by_send = _copies_in_final_read(history)
    repeated = np.flatnonzero(copies_by_send > np.maximum(1, history.sends.attempts))
    for row in repeated[: kept_per_type()].tolist():
        value = history.values[int(history.sends.value[row])]
        ops = (int(history.sends.invoked[row]),)
        text = f"{value} was released {copies_by_send[row]} times"
        findings.found(Anomaly("repeated", Severity.NOTE, text, values=(value,), ops=ops, core=ops))
    findings.count_beyond_kept("repeated", Severity.NOTE, total=len(repeated))
    findings.counts["released"] = int(np.count_nonzero((copies_by_send > 0) & history.sends.is_from_workload))


def _copies_in_final_read(history: History) -> Int:
    """Return for each send at how many different places (queue and offset) the final read has found its message."""
    entries = history.entries  # one row for each message that a read returned
    is_readable = entries.value >= 0
    is_of_final_read = (history.reads.kind == DRAIN)[entries.read]
    rows = np.flatnonzero(is_readable & is_of_final_read)
    sightings = np.stack([entries.value[rows], history.reads.queue[entries.read[rows]], entries.offset[rows]])
    value_of_copy, _queues, _offsets = np.unique(sightings, axis=1)
    copies_by_value: Int = np.bincount(value_of_copy, minlength=len(history.values))
    return copies_by_value[history.sends.value]


CHECKER: Final = Checker(
    name=CheckCode.HELD_MESSAGES_RELEASED,
    title="held messages are released when due",
    check=check_release,
    question="Does the broker release each delayed or committed message, and none before its time?",
    runs="with RocketMQ's workloads `timers` and `transactions`",
    applies=lambda facts: facts.history.meta.brokers_enqueue_later,
    findings={
        "stuck": "A healthy broker still held a message back long after it was due or committed.",
        **TIMING_FINDINGS,
        "repeated": "Note: the broker has put a message into its topic more than once.",
    },
    phrases={
        "stuck": "message that the broker never released",
        "too-early": "delayed message that came early",
        "too-late": "delayed message that came late",
        "repeated": "message released twice",
    },
)
