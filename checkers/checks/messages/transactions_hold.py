"""C23, transactions-hold: is every committed transaction delivered, and no other one?

What a transaction means follows from the claims. One of several messages is committed by its commit, and must not show
in part. A pipeline must have one output for each input below its committed progress.

A checked-back transaction is committed if its half message was stored and its local transaction committed. A `commit()`
that returned promises nothing in RocketMQ 5, and one that failed excuses nothing: the broker has to ask a producer. So
a missing message counts only after the drain has seen that the masters have no open transaction left.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import AfterRestart, Checker
from checkers.facts.facts import Facts
from checkers.facts.text import seconds_text
from checkers.facts.transactions import Part, Transaction, transactions_of
from checkers.history.columns import FAIL, OK, Int
from checkers.history.rare_operations import operations_of
from checkers.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.TRANSACTIONS_HOLD
TITLE: Final = "transactions hold"


def check_transactions(facts: Facts) -> Record:
    """Run C23."""
    findings = Findings(NAME, TITLE)
    history = facts.history
    sends = facts.history.sends
    is_checked_back = history.meta.claims.transactions == "checked-back"
    answers: dict[str, list[str]] = defaultdict(list)
    for event in history.lab("check-back"):
        answers[event.value["value"]].append(event.value["answer"])

    def report(kind: str, value: str, text: str, ops: tuple[int, ...]) -> None:
        asked = f"check-backs were answered {', '.join(answers[value])}" if value in answers else "nobody was asked"
        text = f"{value} {text}; {asked}" if is_checked_back else f"{value} {text}"
        findings.found(Anomaly(kind, Severity.VIOLATION, text, "*", (value,), (), ops, ops))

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
            has_stayed = is_checked_back or facts.logs.drained[history.value_numbers[value]]
            seen = "is in its topic" if has_stayed else "a reader got it"
            report("rolled-back-visible", value, f"was rolled back, and {seen}", ops)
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
    if not is_checked_back:
        del findings.counts["asked about"], findings.counts["failed commits and rollbacks"]
        _judge_whole_transactions(facts, findings)
    elif not answers:
        findings.doubt("no broker asked about a transaction, so the run shows nothing of check-backs")
    return findings.record()


def _judge_whole_transactions(facts: Facts, findings: Findings) -> None:
    """Report torn transactions, and what a pipeline has not processed exactly once."""
    history = facts.history
    transactions = transactions_of(facts)
    is_atomic = history.meta.claims.transactions == "atomic"
    for one in (one for one in transactions if one.is_torn and one.outcome != "failed"):
        there = next(part for part in one.parts if part.is_there)
        missing = next(part for part in one.parts if part.is_missing)
        state = "committed" if one.outcome == "committed" else "of unknown outcome"
        text = (
            f"of the transaction at {seconds_text(one.time)} ({state}), {there.value} is in the topic and "
            f"{missing.value} is not"
        )
        severity = Severity.VIOLATION if is_atomic or one.outcome == "committed" else Severity.NOTE
        findings.found(_anomaly(facts, "torn", severity, text, one.parts))
    if any(len({part.is_there for part in one.parts}) > 1 and not one.is_torn for one in transactions):
        findings.doubt("some transactions are there in part, and the drain does not prove that the rest is missing")
    for text, count in Counter(event.value["text"] for event in history.lab("begin-failed")).most_common(3):
        findings.found(Anomaly("begin-failed", Severity.NOTE, f"no transaction could begin {count} times: {text}"))
    findings.counts["transactions of several messages"] = whole = sum(
        one.outcome == "committed" and len(one.parts) > 1 for one in transactions
    )
    if not whole:
        findings.doubt("no transaction of several messages was committed, so the run shows nothing of atomicity")
    if history.meta.traits.processes_inputs:
        _judge_pipeline(facts, findings, transactions)


def _judge_pipeline(facts: Facts, findings: Findings, transactions: Sequence[Transaction]) -> None:
    """Report the inputs of each stage that have several outputs, and those below its progress that have none."""
    outputs: dict[str, dict[int, list[Part]]] = defaultdict(lambda: defaultdict(list))
    for transaction in transactions:
        for part in (part for part in transaction.parts if part.input is not None):
            outputs[transaction.name][part.input or 0].append(part)
    progress = {event.value["name"]: set(event.value["inputs"]) for event in facts.history.lab("pipeline-progress")}
    findings.counts["inputs processed"] = 0
    for name, by_input in outputs.items():
        if name not in progress:
            findings.doubt(f"the committed progress of {name} could not be read, so it may have skipped inputs")
        for position in sorted({*by_input, *progress.get(name, ())}):
            parts = by_input.get(position, [])
            there = [part for part in parts if part.is_there]
            findings.counts["inputs processed"] += bool(there)
            of_copies = _without_progress(facts, there[:-1])
            if len(there) > 1:
                text = f"{name} wrote {len(there)} outputs for input {position}: {', '.join(p.value for p in there)}"
                findings.found(_anomaly(facts, "processed-twice", of_copies, text, there))
            if of_copies is Severity.VIOLATION:
                continue
            if there and name in progress and position not in progress[name]:
                text = f"{there[-1].value} is in the topic, and {name} has not committed its input {position}"
                findings.found(_anomaly(facts, "torn", _without_progress(facts, there), text, there))
            elif position in progress.get(name, ()) and all(part.is_missing for part in parts):
                text = f"{name} has committed its progress past input {position}, which has no output"
                findings.found(_anomaly(facts, "never-processed", Severity.VIOLATION, text, parts))


def _without_progress(facts: Facts, outputs: Sequence[Part]) -> Severity:
    """Return what it means that these outputs were stored without their progress. A system that is not atomic may do
    that in a transaction of unknown outcome, and in no other."""
    is_atomic = facts.history.meta.claims.transactions == "atomic"
    sends = facts.history.sends
    return Severity.VIOLATION if any(is_atomic or sends.type[part.row] == OK for part in outputs) else Severity.NOTE


def _anomaly(facts: Facts, kind: str, severity: Severity, text: str, parts: Sequence[Part]) -> Anomaly:
    sends = facts.history.sends
    events = (int(column[part.row]) for part in parts for column in (sends.invoked, sends.returned))
    ops = tuple(index for index in events if index >= 0)
    return Anomaly(kind, severity, text, "*", tuple(part.value for part in parts), (), ops, ops)


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_transactions,
    question="Is every committed transaction delivered, and no other one?",
    runs="with the workloads `transactions` and `pipeline`",
    applies=lambda facts: facts.history.meta.has_transactions,
    after_restart=AfterRestart.IF_NOTHING_REMOVED,
    findings={
        "committed-lost": "A transaction was committed, and its message is not in the topic.",
        "rolled-back-visible": "A transaction was rolled back, and its message is in the topic.",
        "torn": "Only a part of a transaction is in the topic; a note if its outcome is unknown, and the system "
        "does not promise atomic transactions.",
        "processed-twice": "The topic has several outputs for one input of a pipeline.",
        "never-processed": "A pipeline has committed its progress past an input that has no output in the topic.",
        "begin-failed": "Note: a transactor could not be made, or could not read its inputs.",
        "end-failed": "Note: a call of `commit()` or `rollback()` failed.",
    },
)
