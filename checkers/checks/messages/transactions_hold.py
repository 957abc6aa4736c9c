"""The check transactions-hold: is every committed transaction delivered, and no other one?

What a transaction means depends on the broker. A transaction of several messages is committed by its commit, and must
not show in part. A pipeline must have one output for each input below its committed progress.

A checked-back transaction is committed if its half message was stored and its local transaction committed. A `commit()`
that returned promises nothing in RocketMQ 5, and one that failed excuses nothing: the broker has to ask a producer. So
a missing message counts only after the lab has seen, at the end of the run, that the masters have no open transaction
left.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import numpy as np

from checkers.checks.declaration import AfterRestart, Checker
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.queues.transactions import Part, Transaction, transactions_of
from checkers.facts.text import seconds_text
from checkers.history.columns import FAIL, OK, Int
from checkers.history.rare_operations import operations_of
from checkers.results.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.TRANSACTIONS_HOLD
TITLE: Final = "transactions hold"


def check_transactions(facts: Facts) -> Record:
    """Check that the messages of committed transactions are in their topics, and those of rolled-back ones are not."""
    findings = Findings(NAME, TITLE)
    rolled_back = _rolled_back_messages(facts)
    _report_wrong_outcomes(facts, findings, rolled_back)
    _note_failed_commits_and_rollbacks(facts, findings)
    _count_outcomes(facts, findings, rolled_back_count=len(rolled_back))
    if _uses_check_backs(facts):  # as in RocketMQ: one message per transaction, and the broker asks for its outcome
        _count_check_backs(facts, findings, len(_check_back_answers(facts)))
    else:
        _judge_whole_transactions(facts, findings)
    return findings.record()


def _report_wrong_outcomes(facts: Facts, findings: Findings, rolled_back: dict[str, tuple[int, ...]]) -> None:
    """Report lost commits and visible rollbacks, with what the producer answered if a broker asked for the outcome."""
    answers = _check_back_answers(facts)
    for kind, value, text, events in (*_lost_commits(facts), *_visible_rollbacks(facts, rolled_back)):
        sentence = f"{value} {text}{_check_back_text(facts, answers.get(value))}"
        findings.found(Anomaly(kind, Severity.VIOLATION, sentence, values=(value,), ops=events, core=events))


def _count_outcomes(facts: Facts, findings: Findings, rolled_back_count: int) -> None:
    """Count the committed and the rolled-back messages. The check is undecided if committed ones are missing from an
    incomplete final read (the drain)."""
    is_committed = facts.is_acknowledged_by_send & facts.history.sends.is_from_workload  # the commit acknowledges it
    findings.counts["committed"] = int(np.count_nonzero(is_committed))
    findings.counts["rolled back"] = rolled_back_count
    if possibly_lost := len(facts.lost.undecided):
        findings.doubt(f"{possibly_lost} committed messages are missing, and the final read proves nothing")


def _count_check_backs(facts: Facts, findings: Findings, checked_back: int) -> None:
    """Record the number of checked-back transactions, and that of failed commits and rollbacks.

    In a check-back, a broker asks the producer for the outcome of an open transaction. A run without any has not tested
    this, so the check is undecided (`doubt`).
    """
    findings.counts["asked about"] = checked_back
    findings.counts["failed commits and rollbacks"] = len(facts.history.lab("end-failed"))
    if not checked_back:
        findings.doubt("no broker asked about a transaction, so the run shows nothing of check-backs")


def _uses_check_backs(facts: Facts) -> bool:
    """Tell whether the system's brokers ask a producer for the outcome of an open transaction, as RocketMQ's do."""
    return facts.history.meta.claims.transactions == "checked-back"


def _check_back_answers(facts: Facts) -> dict[str, list[str]]:
    """Return for each value what producers answered when a broker asked for the outcome of its transaction."""
    answers: dict[str, list[str]] = defaultdict(list)
    for event in facts.history.lab("check-back"):
        answers[event.value["value"]].append(event.value["answer"])
    return answers


def _check_back_text(facts: Facts, answers: list[str] | None) -> str:
    """Return a clause on what producers answered when a broker asked for a transaction's outcome (a check-back)."""
    if not _uses_check_backs(facts):
        return ""
    return f"; check-backs were answered {', '.join(answers)}" if answers else "; nobody was asked"


def _send_events_by_message(facts: Facts, rows: Int) -> dict[str, tuple[int, ...]]:
    """Return {message: (invocation, completion)} for these sends, except end-of-queue markers (sentinels)."""
    sends = facts.history.sends
    events: dict[str, tuple[int, ...]] = {}
    for row in rows[sends.sentinel[rows] == 0].tolist():
        value = str(facts.history.values[int(sends.value[row])])
        events[value] = (int(sends.invoked[row]), int(sends.returned[row]))
    return events


def _rolled_back_messages(facts: Facts) -> dict[str, tuple[int, ...]]:
    """Return the values whose transaction was rolled back or whose send failed, each with the events that show it."""
    events = _send_events_by_message(facts, np.flatnonzero(facts.history.sends.type == FAIL))
    for rollback in operations_of(facts.history, "rollback"):
        events[rollback.argument] = rollback.ops
    return events


class _WrongOutcome(NamedTuple):
    """A message whose presence or absence contradicts the outcome of its transaction."""

    kind: str
    value: str
    text: str
    events: tuple[int, ...]


def _lost_commits(facts: Facts) -> Iterator[_WrongOutcome]:
    """Yield the committed messages that are lost."""
    lost_sends = np.concatenate((facts.lost.never_read_sends, facts.lost.read_then_lost_sends))
    for value, events in _send_events_by_message(facts, lost_sends).items():
        yield _WrongOutcome("committed-lost", value, "was committed, and is not in its topic", events)


def _visible_rollbacks(facts: Facts, rolled_back: dict[str, tuple[int, ...]]) -> Iterator[_WrongOutcome]:
    """Yield the rolled-back messages that somebody read.

    The finding's text says whether the message is in its topic, or is only known to have reached a reader.
    """
    for message, events in rolled_back.items():
        number = facts.history.value_numbers.get(message)
        if number is not None and facts.logs.was_read_by_value[number]:
            # With check-backs (RocketMQ), a message can be read only after the broker has moved it to its topic.
            is_in_topic = _uses_check_backs(facts) or facts.logs.in_final_read_by_value[number]
            ending = "is in its topic" if is_in_topic else "a reader got it"
            yield _WrongOutcome("rolled-back-visible", message, f"was rolled back, and {ending}", events)


def _note_failed_commits_and_rollbacks(facts: Facts, findings: Findings) -> None:
    """Add a note for each of the three most frequent errors of `commit()` and `rollback()`."""
    errors = Counter(f"{event.value['code']} {event.value['text']}" for event in facts.history.lab("end-failed"))
    for text, count in errors.most_common(3):
        findings.found(Anomaly("end-failed", Severity.NOTE, f"commit() or rollback() failed {count} times: {text}"))


def _note_failed_begins(facts: Facts, findings: Findings) -> None:
    """Add a note for each of the three most frequent errors that kept a transaction from beginning."""
    errors = Counter(event.value["text"] for event in facts.history.lab("begin-failed"))
    for text, count in errors.most_common(3):
        findings.found(Anomaly("begin-failed", Severity.NOTE, f"no transaction could begin {count} times: {text}"))


def _judge_whole_transactions(facts: Facts, findings: Findings) -> None:
    """Report partly stored transactions, and messages that a read-process-write loop did not process exactly once.

    Failures to begin a transaction are noted. The check is undecided if no committed one had several messages.
    """
    transactions = transactions_of(facts)
    for transaction in transactions:
        _report_if_partial(facts, findings, transaction)
    _note_failed_begins(facts, findings)
    committed = [transaction for transaction in transactions if transaction.outcome == "committed"]
    with_several_messages = sum(len(transaction.parts) > 1 for transaction in committed)
    findings.counts["transactions of several messages"] = with_several_messages
    if not with_several_messages:
        findings.doubt("no transaction of several messages was committed, so the run shows nothing of atomicity")
    if facts.history.meta.traits.processes_inputs:
        _judge_pipeline(facts, findings, transactions)


def _report_if_partial(facts: Facts, findings: Findings, transaction: Transaction) -> None:
    """Report a torn transaction: one of its messages (`parts`) is in the topic, and another is certainly missing.

    If the final read (the drain) cannot tell whether the other messages are missing, the check is undecided.
    """
    found = [part for part in transaction.parts if part.is_there]
    if transaction.is_torn:
        if transaction.outcome != "failed":  # a visible message of a failed one is reported as "rolled-back-visible"
            findings.found(_torn_anomaly(facts, transaction, found[0]))
    elif 0 < len(found) < len(transaction.parts):
        findings.doubt(
            "some transactions are there in part, and the final read does not prove that the rest is missing"
        )


def _torn_anomaly(facts: Facts, transaction: Transaction, found: Part) -> Anomaly:
    """Return the finding for a transaction of which one message was `found` and another is missing. It is a violation
    if the transaction was committed or the system claims atomicity, and otherwise a note."""
    missing = next(part for part in transaction.parts if part.is_missing)
    is_committed = transaction.outcome == "committed"
    is_atomic = facts.history.meta.claims.transactions == "atomic"
    state = "committed" if is_committed else "of unknown outcome"
    text = (
        f"of the transaction at {seconds_text(transaction.time)} ({state}), {found.value} is in the topic and "
        f"{missing.value} is not"
    )
    severity = Severity.VIOLATION if is_atomic or is_committed else Severity.NOTE
    return _transaction_anomaly(facts, "torn", severity, text, transaction.parts)


def _judge_pipeline(facts: Facts, findings: Findings, transactions: Sequence[Transaction]) -> None:
    """Check that each stage of a read-process-write pipeline stored exactly one output for each committed input.

    An input is identified by its offset. The inputs that have a stored output are also counted.
    """
    progress = {event.value["name"]: set(event.value["inputs"]) for event in facts.history.lab("pipeline-progress")}
    findings.counts["inputs processed"] = 0
    for stage, outputs_by_offset in _outputs_by_stage_and_input(transactions).items():
        committed_inputs = progress.get(stage)
        if committed_inputs is None:
            findings.doubt(f"the committed progress of {stage} could not be read, so it may have skipped inputs")
        # Every input for which an output was sent, or that was committed.
        for offset in sorted({*outputs_by_offset, *(committed_inputs or ())}):
            outputs = outputs_by_offset.get(offset, [])
            # Adds 1 if an output is stored.
            findings.counts["inputs processed"] += any(output.is_there for output in outputs)
            for anomaly in _input_anomalies(facts, stage, offset, outputs, committed_inputs):
                findings.found(anomaly)


def _outputs_by_stage_and_input(transactions: Sequence[Transaction]) -> dict[str, dict[int, list[Part]]]:
    """Group the messages that a pipeline sent by the name of their stage, and then by the position of their input."""
    outputs: dict[str, dict[int, list[Part]]] = defaultdict(lambda: defaultdict(list))
    for transaction in transactions:
        for part in transaction.parts:
            if part.input is not None:
                outputs[transaction.name][part.input].append(part)
    return outputs


def _input_anomalies(
    facts: Facts, stage: str, input_offset: int, outputs: Sequence[Part], committed_inputs: set[int] | None
) -> Iterator[Anomaly]:
    """Yield the ways in which a read-process-write `stage` did not process one input message exactly once.

    These are: several stored outputs, an output without a commit of the input, or a commit without an output.
    `committed_inputs` has the committed input offsets, or is None if they are unknown.
    """
    stored = [output for output in outputs if output.is_there]
    if len(stored) > 1:
        duplicate = _processed_twice_anomaly(facts, stage, input_offset, stored)
        yield duplicate
        if duplicate.severity is Severity.VIOLATION:
            return  # one violation for an input is enough
    if committed_inputs is not None:
        yield from _commit_mismatches(
            facts, stage, input_offset, outputs, is_committed=input_offset in committed_inputs
        )


def _processed_twice_anomaly(facts: Facts, stage: str, input_offset: int, stored: Sequence[Part]) -> Anomaly:
    """Return the finding that a read-process-write `stage` stored several outputs for one input message."""
    # The input was read again after each output but the last, so those were stored without a commit of the input.
    severity = _severity_of_uncommitted_input(facts, stored[:-1])
    text = f"{stage} wrote {len(stored)} outputs for input {input_offset}: {', '.join(part.value for part in stored)}"
    return _transaction_anomaly(facts, "processed-twice", severity, text, stored)


def _commit_mismatches(
    facts: Facts, stage: str, position: int, outputs: Sequence[Part], *, is_committed: bool
) -> Iterator[Anomaly]:
    """Yield a finding if a read-process-write `stage` stored an output without committing its input, or the reverse.

    `position` is the input's offset, and `outputs` are the messages sent for it. An output whose fate is unknown has
    neither `is_there` nor `is_missing`, and causes no finding.
    """
    stored = [output for output in outputs if output.is_there]
    if stored and not is_committed:
        text = f"{stored[-1].value} is in the topic, and {stage} has not committed its input {position}"
        yield _transaction_anomaly(facts, "torn", _severity_of_uncommitted_input(facts, stored), text, stored)
    elif is_committed and all(output.is_missing for output in outputs):
        text = f"{stage} has committed its progress past input {position}, which has no output"
        yield _transaction_anomaly(facts, "never-processed", Severity.VIOLATION, text, outputs)


def _severity_of_uncommitted_input(facts: Facts, outputs: Sequence[Part]) -> Severity:
    """Return how severe it is that a read-process-write loop stored outputs without committing their input's offset.

    It is a violation if the system guarantees atomic transactions, or if an output's transaction was committed. A
    transactional send has the type `OK` only after its commit.
    """
    is_atomic = facts.history.meta.claims.transactions == "atomic"
    sends = facts.history.sends
    return Severity.VIOLATION if any(is_atomic or sends.type[part.row] == OK for part in outputs) else Severity.NOTE


def _transaction_anomaly(facts: Facts, kind: str, severity: Severity, text: str, parts: Sequence[Part]) -> Anomaly:
    """Return a finding about some messages of transactions, with the events of their sends as evidence."""
    sends = facts.history.sends
    ops = tuple(event for part in parts for event in sends.events_of(part.row))
    return Anomaly(kind, severity, text, values=tuple(part.value for part in parts), ops=ops, core=ops)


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
    phrases={
        "committed-lost": "loss of a committed transaction",
        "rolled-back-visible": "visible message of a rolled-back transaction",
        "torn": "partly stored transaction",
        "processed-twice": "input processed twice",
        "never-processed": "input that was never processed",
        "begin-failed": "failed start of a transaction",
        "end-failed": "failed commit or rollback",
    },
)
