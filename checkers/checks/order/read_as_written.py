"""C6, read-as-written: do all readers see one log of each queue, in the order in which it was written?

The anomalies are those of the Jepsen workload for Kafka.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import AfterRestart, Checker
from checkers.checks.order.contradicting_offsets import (
    report_clashes,
    report_copies,
    report_lost_writes,
    report_wrong_queues,
)
from checkers.checks.order.poll_and_send_order import (
    measure_lag,
    report_between_polls,
    report_inside_polls,
    report_requested_offsets,
    report_send_order,
)
from checkers.facts.facts import Facts
from checkers.facts.text import seconds_text, value_text
from checkers.history.columns import FAIL, HANDLE, OK, Int
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.READ_AS_WRITTEN
TITLE: Final = "queues read as they were written"


def check_read_as_written(facts: Facts) -> Record:
    """Check that all readers see the same log of each queue, in order and without gaps."""
    findings = Findings(NAME, TITLE)
    report_clashes(facts, findings)
    report_copies(facts, findings)
    report_wrong_queues(facts, findings)
    report_lost_writes(facts, findings)
    _unseen(facts, findings)
    report_inside_polls(facts, findings)
    report_between_polls(facts, findings)
    report_requested_offsets(facts, findings)
    report_send_order(facts, findings)
    _aborted_reads(facts, findings)
    _future_reads(facts, findings)
    _handled_counts(facts, findings)
    measure_lag(facts, findings)
    findings.counts["distinct entries"] = len(facts.logs.queue)
    findings.counts["entries read"] = len(facts.history.entries)
    return findings.record()


def _unseen(facts: Facts, findings: Findings) -> None:
    """Report acknowledged messages that nobody had read by the end. Where the drain decides they are lost, and C1
    reports them; elsewhere they are undecided."""
    missing = facts.lost.undecided
    undecided = missing[~facts.logs.seen[facts.history.sends.value[missing]]]
    findings.counts["unseen"] = len(undecided) + len(facts.lost.lost)
    for row in undecided[:KEPT_PER_TYPE].tolist():
        value = value_text(facts.history, int(facts.history.sends.value[row]))
        name = facts.queue_name(int(facts.send_queue[row]))
        ops = (int(facts.history.sends.invoked[row]), int(facts.history.sends.returned[row]))
        findings.found(
            Anomaly("unseen", Severity.UNDECIDED, f"{value} was acknowledged and never read from {name}", name,
                    (value,), (), ops, ops)
        )  # fmt: skip
    findings.more("unseen", Severity.UNDECIDED, len(undecided) - KEPT_PER_TYPE)


def _report_reads(facts: Facts, findings: Findings, kind: str, matching: Int, explanation: str) -> None:
    """Report a violation for the first of the `matching` entries of each value. `explanation` ends its sentence."""
    _, first = np.unique(facts.history.entries.value[matching], return_index=True)
    distinct = matching[np.sort(first)]
    for entry in distinct[:KEPT_PER_TYPE].tolist():
        findings.found(_read_anomaly(facts, kind, entry, explanation))
    findings.more(kind, Severity.VIOLATION, len(distinct) - KEPT_PER_TYPE)


def _read_anomaly(facts: Facts, kind: str, entry: int, explanation: str) -> Anomaly:
    """Return the violation for a message that a read should not have returned, with its send and that read."""
    history = facts.history
    reads = history.reads
    value = int(history.entries.value[entry])
    read = int(history.entries.read[entry])
    offset = int(history.entries.offset[entry])
    name = value_text(history, value)
    queue = facts.queue_name(int(reads.queue[read]))
    returned = int(reads.returned[read])
    when = seconds_text(history.time_of(returned))
    text = f"process {int(reads.process[read])} read {name} from {queue} by {when}, {explanation}"
    ops = history.sends.events_of(int(facts.logs.sender[value]))
    ops += tuple(event for event in (int(reads.invoked[read]), returned) if event >= 0)
    return Anomaly(kind, Severity.VIOLATION, text, queue, (name,), (offset,), ops=ops, core=ops)


def _aborted_reads(facts: Facts, findings: Findings) -> None:
    """Report G1a: an ok read returned a value whose send had certainly failed."""
    entries = facts.history.entries
    reads = facts.history.reads
    sends = facts.history.sends
    if not len(sends) or not len(entries):
        return
    sender = np.where(entries.value >= 0, facts.logs.sender[entries.value], -1)
    bad = (sender >= 0) & (sends.type[sender] == FAIL) & (reads.type[entries.read] == OK)
    _report_reads(facts, findings, "G1a", np.flatnonzero(bad), "although its send had certainly failed")


def _future_reads(facts: Facts, findings: Findings) -> None:
    """Report reads that were over before the value that they returned was sent."""
    entries = facts.history.entries
    reads = facts.history.reads
    sends = facts.history.sends
    if not len(sends) or not len(entries):
        return
    sender = np.where(entries.value >= 0, facts.logs.sender[entries.value], -1)
    over = facts.history.events.position[reads.returned[entries.read]]
    bad = (sender >= 0) & (over < sends.begin[sender])
    _report_reads(facts, findings, "future-read", np.flatnonzero(bad), "before it was sent")


def _handled_counts(facts: Facts, findings: Findings) -> None:
    """Count for each group how often its messages were handled. More than once is a note, since no group promises
    otherwise."""
    history = facts.history
    reads = history.reads
    entries = history.entries
    handled = (reads.kind == HANDLE) & (reads.type == OK)
    for group in np.unique(reads.group[handled]).tolist():
        mine = (handled & (reads.group == group))[entries.read] & (entries.value >= 0)
        counts = np.bincount(entries.value[mine])
        times, messages = np.unique(counts[counts > 0], return_counts=True)
        name = history.groups[group] if group >= 0 else "?"
        findings.details.setdefault("handled times", {})[name] = {
            str(int(n)): int(m) for n, m in zip(times, messages, strict=True)
        }
        repeated = int(messages[times > 1].sum())
        if repeated:
            most = int(np.argmax(counts))
            rows = np.unique(entries.read[np.flatnonzero(mine & (entries.value == most))])[:4]
            ops = tuple(int(i) for row in rows for i in (reads.invoked[row], reads.returned[row]))
            example = value_text(history, most)
            text = f"group {name} handled {repeated} messages more than once, {example} {int(counts[most])} times"
            findings.found(Anomaly("consume-count", Severity.NOTE, text, name, (example,), (), ops, ops))


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_read_as_written,
    question="Do all readers see one log for each queue, in order?",
    runs="required",
    is_required=True,
    after_restart=AfterRestart.IF_NOTHING_REMOVED,
    findings={
        "inconsistent-offsets": "Two messages have one {position}; a note if an unacknowledged one was replaced.",
        "duplicate": "One message has several {position}s.",
        "wrong-position": "A message is stored once, at another {position} than its acknowledgement named.",
        "cross-queue": "A message stands in another {queue} than it was sent to.",
        "lost-write": "Readers went past the {position} of an acknowledged message, and none saw the message.",
        "hole": "A batch skips some {position} at which nobody ever saw a message.",
        "int-poll-skip": "Messages are left out inside one batch.",
        "int-nonmonotonic-poll": "The {position}s go back inside one batch.",
        "poll-skip": "Messages are left out between two batches; a note for a reader that subscribed.",
        "nonmonotonic-poll": "The {position}s go back between two batches; a note for a reader that subscribed.",
        "nonmonotonic-send": "A later send of a process has a lower {position}.",
        "int-nonmonotonic-send": "A later message of one batch has a lower {position}.",
        "G1a": "A message was read although its send had certainly failed.",
        "future-read": "A message was read before it was sent.",
        "unseen": "Undecided: an acknowledged message was never read, and the drain proves nothing.",
        "lost-write-weak": "Note: readers went past a message that had a weaker answer.",
        "retry-duplicate": "Note: a message that the client sent several times has several {position}s.",
        "int-send-skip": "Note: other messages lie between those of one batch.",
        "consume-count": "Note: a consumer group handled messages more than once.",
    },
)
