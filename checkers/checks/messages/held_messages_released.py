"""C28, held-messages-released: does a broker release each delayed or committed message, and none before its time?

Such a message waits in an internal topic, and is then stored again in its own. If the broker no longer waits to do so,
a missing message is lost (C1). If the message is in its topic and a group never gets it, the check "delivery" fails.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import Checker
from checkers.checks.messages.due_times import TIMING_FINDINGS, Delivery, report_early, report_lateness
from checkers.drain_rules import DrainRule
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import Effect
from checkers.facts.held_messages import stuck_messages
from checkers.history.columns import DRAIN, History
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Record, Severity


def check_release(facts: Facts) -> Record:
    """Check that the broker makes each delayed or committed message visible to consumers, and none before its time."""
    findings = Findings(CHECKER.name, CHECKER.title)
    meta = facts.history.meta
    _report_stuck(facts, findings)
    _report_repeated(facts, findings)
    has_pop_consumers = bool(meta.invisible_ns)  # the check received-until-acknowledged times their deliveries
    if meta.delay_ns and not has_pop_consumers:
        first_deliveries = _first_deliveries(facts.history)
        report_early(facts, first_deliveries, findings)
        report_lateness(facts, first_deliveries, findings)
        if not first_deliveries:
            findings.doubt("no consumer or reader got a delayed message, so it is not known when they were released")
    return findings.record()


def _first_deliveries(history: History) -> dict[str, Delivery]:
    """Return the first read of each message by its value, in order of time. The lab's final read does not count."""
    reads = history.reads
    entries = history.entries
    rows = np.flatnonzero((entries.value >= 0) & (reads.kind != DRAIN)[entries.read])
    rows_by_time = rows[np.argsort(reads.returned[entries.read[rows]], kind="stable")]
    _, first_of_each_value = np.unique(entries.value[rows_by_time], return_index=True)
    deliveries = {}
    for row in rows_by_time[np.sort(first_of_each_value)].tolist():
        invoked = int(reads.invoked[entries.read[row]])
        returned = int(reads.returned[entries.read[row]])
        delivery = Delivery(history.time_of(invoked), history.time_of(returned), (invoked, returned))
        deliveries[history.values[int(entries.value[row])]] = delivery
    return deliveries


def _report_stuck(facts: Facts, findings: Findings) -> None:
    """Report messages that a broker still held back long after they were due or committed. They are violations if all
    faults were healed, all nodes ran and no clock was shifted, and otherwise undecided."""
    history = facts.history
    sends = history.sends
    whole_run = ("*", "")  # the scopes of the steps that concern all nodes
    is_healed = all(facts.drain.step(rule, whole_run) for rule in (DrainRule.HEALED, DrainRule.ALL_RUNNING))
    clocks_hold = not any(window.has(Effect.SHIFTS_CLOCK) for window in facts.windows)
    severity = Severity.VIOLATION if is_healed and clocks_hold else Severity.UNDECIDED
    for stuck in stuck_messages(facts):
        for row in stuck.rows[:KEPT_PER_TYPE].tolist():
            value = history.values[int(sends.value[row])]
            text = f"{value} still waited inside {stuck.group}, which had been healthy for {stuck.waited_s:.0f} s"
            ops = (int(sends.invoked[row]), int(sends.returned[row]), stuck.event)
            findings.found(Anomaly("stuck", severity, text, stuck.group, (value,), (), ops, ops))
        findings.more("stuck", severity, len(stuck.rows) - KEPT_PER_TYPE)


def _report_repeated(facts: Facts, findings: Findings) -> None:
    """Note the messages that the final read has found at more positions than their send had attempts."""
    history = facts.history
    entries = history.entries
    rows = np.flatnonzero((entries.value >= 0) & (history.reads.kind == DRAIN)[entries.read])
    value_of_copy, _offsets = np.unique(np.stack([entries.value[rows], entries.offset[rows]]), axis=1)
    copies = np.bincount(value_of_copy, minlength=len(history.values))[history.sends.value]
    repeated = np.flatnonzero(copies > np.maximum(1, history.sends.attempts))
    for row in repeated[:KEPT_PER_TYPE].tolist():
        value = history.values[int(history.sends.value[row])]
        ops = (int(history.sends.invoked[row]),)
        text = f"{value} was released {copies[row]} times"
        findings.found(Anomaly("repeated", Severity.NOTE, text, values=(value,), ops=ops, core=ops))
    findings.more("repeated", Severity.NOTE, len(repeated) - KEPT_PER_TYPE)
    findings.counts["released"] = int(np.count_nonzero((copies > 0) & (history.sends.sentinel == 0)))


CHECKER: Final = Checker(
    name=CheckCode.HELD_MESSAGES_RELEASED,
    title="held messages are released when due",
    check=check_release,
    question="Does the broker release each delayed or committed message, and none before its time?",
    runs="with RocketMQ's workloads `timers` and `transactions`",
    applies=lambda facts: facts.history.meta.brokers_store_copies,
    findings={
        "stuck": "A healthy broker still held a message back long after it was due or committed.",
        **TIMING_FINDINGS,
        "repeated": "Note: the broker has put a message into its topic more than once.",
    },
)
