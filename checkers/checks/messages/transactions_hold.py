"""C23, transactions-hold: is every committed transaction delivered, and no other one?

A transaction is committed if its half message was stored and its local transaction committed. A `commit()` that
returned promises nothing in RocketMQ 5, and one that failed excuses nothing: the broker has to ask a producer (a
check-back). So a missing message counts only after the drain has seen that the masters have no open transaction left.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.history.columns import FAIL, Int
from checkers.history.rare_operations import operations_of
from checkers.verdict import Anomaly, Findings, Record, Severity

NAME: Final = "C23"
TITLE: Final = "transactions hold"


def check_transactions(facts: Facts) -> Record:
    """Run C23."""
    findings = Findings(NAME, TITLE)
    history, sends = facts.history, facts.history.sends
    answers: dict[str, list[str]] = defaultdict(list)
    for event in history.lab("check-back"):
        answers[event.value["value"]].append(event.value["answer"])

    def report(kind: str, value: str, text: str, ops: tuple[int, ...]) -> None:
        asked = f"check-backs were answered {', '.join(answers[value])}" if value in answers else "nobody was asked"
        findings.found(Anomaly(kind, Severity.VIOLATION, f"{value} {text}; {asked}", "*", (value,), (), ops, ops))

    def events_by_value(rows: Int) -> dict[str, tuple[int, ...]]:
        return {
            str(history.values[int(sends.value[row])]): (int(sends.invoked[row]), int(sends.returned[row]))
            for row in rows[sends.sentinel[rows] == 0].tolist()
        }

    for value, ops in events_by_value(np.concatenate((facts.lost.lost, facts.lost.vanished))).items():
        report("committed-lost", value, "was committed, and is not in its topic", ops)
    rolled_back = events_by_value(np.flatnonzero(sends.type == FAIL))  # their half messages got no answer
    rolled_back |= {operation.argument: operation.ops for operation in operations_of(history, "rollback")}
    for value, ops in rolled_back.items():
        if value in history.value_numbers and facts.logs.seen[history.value_numbers[value]]:
            report("rolled-back-visible", value, "was rolled back, and is in its topic", ops)
    failed_ends = history.lab("end-failed")
    for text, count in Counter(f"{event.value['code']} {event.value['text']}" for event in failed_ends).most_common(3):
        findings.found(Anomaly("end-failed", Severity.NOTE, f"commit() or rollback() failed {count} times: {text}"))
    findings.counts |= {
        "committed": int(np.count_nonzero(facts.promised & (sends.sentinel == 0))),
        "rolled back": len(rolled_back),
        "asked about": len(answers),
        "failed commits and rollbacks": len(failed_ends),
    }
    if len(facts.lost.undecided):
        findings.doubt(f"{len(facts.lost.undecided)} committed messages are missing, and the drain proves nothing")
    if not answers:
        findings.doubt("no broker asked about a transaction, so the run shows nothing of check-backs")
    return findings.record()
