"""The check first-in-first-out: did each consumer get the messages of a queue in an order that a FIFO queue allows?

The queue is a black box: only what was put in, what came out and when counts, no offset. A stream is one queue as one
consumer emptied it: by polls of a group (or of one process) that was assigned the queue and read on from its beginning.
A message that is read again is a redelivery: the first delivery takes the message out, at some instant after the first
of its deliveries began and before the first of them was over.

Unacknowledged messages that were read, and then rightly replaced by those of another master (see
`checkers.facts.queues.queue_logs`), are left out. Streams that may rightly lack messages (filters, positions set beyond
what was read) are not judged, and neither are those of a group that may have had two masters because a fault of the lab
did not happen.

There are two kinds of defects and no others (Henzinger, Sezgin & Vafeiadis, CONCUR 2013; with unknown outcomes, checker
first-in-first-out): *fresh*, a message taken before it was put in or never put in; *order*, a message put in first and
taken last, or never. An empty poll proves nothing. Takes O(n log n) time and O(n) memory; only where values are not
unique there is a search, within a budget.
"""

from dataclasses import dataclass
from typing import Any, Final

import numpy as np

from checkers.checks.declaration import AfterRestart, Checker
from checkers.checks.order.consumer_streams import JudgedStream, Stream, has_streams, streams
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.text import seconds_text, value_text
from checkers.history.columns import FAIL, NEVER, Int, Mask, mask_of
from checkers.linearizability.checker import decide
from checkers.linearizability.decision import Budget, Witness, grown_budget
from checkers.linearizability.operations import Code, columns
from checkers.results.verdict import KEPT_PER_TYPE, Anomaly, Findings, Record, Severity, Validity

NAME: Final = CheckCode.FIRST_IN_FIRST_OUT
TITLE: Final = "queues give first what was put in first"
SEARCH_BUDGET: Final = Budget(wall_ms=20_000, memory_mb=500)
"""For the search of one stream."""

MAX_STREAMS_LISTED: Final = 64


def check_first_in_first_out(facts: Facts) -> Record:
    """Check that each consumer got the messages of each queue in an order that a FIFO queue allows.

    A stream is what one consumer read from one queue. Streams that are allowed to have gaps are only listed.
    """
    findings = Findings(NAME, TITLE)
    judged, not_judged = streams(facts)
    table: list[dict[str, Any]] = []
    for stream in judged:
        result = _judge_stream(facts, stream)
        _report_decision(facts, findings, result)
        table.append(_table_row(result))
    findings.counts["streams"] = len(judged)
    findings.counts["streams not judged"] = len(not_judged)
    findings.counts["deliveries"] = sum(len(stream.value) for stream in judged)
    findings.counts["redeliveries"] = sum(stream.again for stream in judged)
    findings.details["streams"] = table[:MAX_STREAMS_LISTED]
    findings.details["not judged"] = not_judged[:MAX_STREAMS_LISTED]
    if judged or not_judged:
        findings.coverage["streams"] = len(judged) / (len(judged) + len(not_judged))
    if not judged:
        findings.doubt(
            "no reader read a queue in order from its beginning" + (f": {not_judged[0]}" if not_judged else "")
        )
    return findings.record()


def _report_decision(facts: Facts, findings: Findings, result: JudgedStream) -> None:
    """Add the linearizability checker's result for one queue and consumer: its violations, or why it is undecided."""
    stream = result.stream
    decision = result.decision
    if decision.validity is Validity.INVALID:
        for witness in decision.witnesses:
            findings.found(_fifo_violation(facts, result, witness))
    # Only some violations come with a counter-example (witness). The others are just counted.
    for anomaly_name, count in decision.counts.items():
        reported = sum(witness.anomaly == anomaly_name for witness in decision.witnesses)
        findings.more(FINDING_TYPE_BY_ANOMALY.get(anomaly_name, "order"), Severity.VIOLATION, count - reported)
    if decision.validity is Validity.UNKNOWN:
        reasons = "; ".join(decision.reasons)
        findings.doubt(f"{stream.queue_name} as {stream.consumer} read it could not be decided: {reasons}")


def _table_row(result: JudgedStream) -> dict[str, Any]:
    """Return the report's row for one queue and consumer, with its counts of messages and its verdict."""
    return {
        "queue": result.stream.queue_name,
        "consumer": result.stream.consumer,
        "put in": len(result.send_rows),
        "taken": len(result.stream.value),
        "redelivered": result.stream.again,
        "verdict": result.decision.verdict,
        "method": result.decision.method,
    }


def _judge_stream(facts: Facts, stream: Stream) -> JudgedStream:
    """Decide whether the sends to a queue and one consumer's deliveries are linearizable as a FIFO queue. A send
    without a full acknowledgement counts as never completed."""
    sends = facts.history.sends
    send_rows = _sends_to_queue(facts, stream)
    # A retried send may have left a copy here, although it was acknowledged for another queue.
    is_acknowledged = facts.is_acknowledged_by_send[send_rows] & (facts.send_queue[send_rows] == stream.queue)
    send_ends = np.where(is_acknowledged, sends.end[send_rows], NEVER)
    # Each column has first the sends, and then the deliveries.
    begins = np.concatenate([sends.begin[send_rows], stream.begin])
    ends = np.concatenate([send_ends, stream.end])
    codes = np.repeat([int(Code.ENQUEUE), int(Code.DEQUEUE)], [len(send_rows), len(stream.value)])
    values = np.concatenate([sends.value[send_rows].astype(np.int64), stream.value])
    budget = grown_budget(SEARCH_BUDGET, len(codes))
    decision = decide("fifo-queue", columns(begins, ends, codes, values), budget=budget)
    return JudgedStream(stream, send_rows, decision)


def _sends_to_queue(facts: Facts, stream: Stream) -> Int:
    """Return the indices of the sends that may have put a message into the queue that a consumer read (`stream`).

    If a message may have expired, or if its queue is uncertain, its send counts only if the consumer got it.
    """
    is_to_queue = (facts.history.sends.type != FAIL) & (facts.send_queue == stream.queue)
    recorded = np.flatnonzero(is_to_queue & ~_may_have_expired_unread(facts, stream))
    return np.concatenate([recorded, _delivered_sends_of_uncertain_queue(facts, stream)])


def _may_have_expired_unread(facts: Facts, stream: Stream) -> Mask:
    """Mark the sends that a consumer never got, and that retention may have removed before its last read."""
    values = facts.history.sends.value
    last_read_ns = facts.history.events.time[stream.answered].max()
    earliest_removal_ns = facts.retention.perhaps_gone[values]
    expired = np.flatnonzero(earliest_removal_ns <= last_read_ns)
    was_delivered = np.isin(values[expired], stream.value)
    return mask_of(expired[~was_delivered], len(values))


def _delivered_sends_of_uncertain_queue(facts: Facts, stream: Stream) -> Int:
    """Return the indices of the sends that were delivered from the queue of `stream` but do not name that queue.

    Such a send names no queue, or it was retried and names another one.
    """
    is_recorded_here = facts.send_queue == stream.queue
    rows = np.flatnonzero(_may_be_in_any_queue(facts) & ~is_recorded_here)
    if not len(rows):
        return rows
    was_delivered = np.isin(facts.history.sends.value[rows], stream.value)
    return rows[was_delivered]


def _may_be_in_any_queue(facts: Facts) -> Mask:
    """Mark the sends that did not fail, and whose queue is unknown or may differ between their attempts."""
    sends = facts.history.sends
    is_queue_unknown = facts.send_queue < 0
    library_chose_queue = sends.requested_queue < 0
    may_be_stored: Mask = sends.type != FAIL
    may_have_moved = library_chose_queue & (sends.attempts > 1)
    return may_be_stored & (is_queue_unknown | may_have_moved)


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_first_in_first_out,
    question="Does each consumer get messages in the order in which they were acknowledged?",
    runs="if a consumer read a queue from its beginning",
    applies=has_streams,
    after_restart=AfterRestart.IF_NOTHING_REMOVED,
    findings={
        "fresh": "A message was taken before it was sent, or was never sent.",
        "order": "A message was taken while one that was acknowledged before its send was still in the {queue}.",
    },
    phrases={"fresh": "read of a message before its send", "order": "message out of order"},
)


# --- Turns a counter-example of the linearizability checker into a finding of first-in-first-out.

FINDING_TYPE_BY_ANOMALY: Final = {"unexpected": "fresh", "premature": "fresh"}
"""The anomalies of the linearizability engine that this check calls `fresh`. It calls all others `order`."""


@dataclass(frozen=True, slots=True, eq=False)
class _StreamOperations:
    """Looks up the sends and deliveries of a stream: their values, and when clients asked and were answered."""

    facts: Facts
    result: JudgedStream

    @property
    def consumer(self) -> str:
        """The name of the consumer that got the deliveries."""
        return self.result.stream.consumer

    def distinct_events(self, rows: list[int]) -> tuple[int, ...]:
        """Return the events of these sends and deliveries, each once."""
        return tuple(dict.fromkeys(index for row in rows for index in self.events(row)))

    def example_values(self, rows: list[int]) -> tuple[str, ...]:
        """Return the first few distinct values of these sends and deliveries."""
        return tuple(dict.fromkeys(map(self.value, rows)))[:KEPT_PER_TYPE]

    def is_send(self, row: int) -> bool:
        """Tell whether an operation is a send. The rows of all sends come first, followed by those of deliveries."""
        return row < len(self.result.send_rows)

    def events(self, row: int) -> tuple[int, ...]:
        """Return the indices of the events at which a send or a delivery began and ended."""
        sends = self.facts.history.sends
        stream = self.result.stream
        if self.is_send(row):
            send = int(self.result.send_rows[row])
            pair = (int(sends.invoked[send]), int(sends.returned[send]))
        else:
            delivery = row - len(self.result.send_rows)  # the rows of deliveries follow those of all sends
            pair = (int(stream.asked[delivery]), int(stream.answered[delivery]))
        return tuple(dict.fromkeys(index for index in pair if index >= 0))  # -1: it never ended

    def value_number(self, row: int) -> int:
        """Return the number of the value that a row sent or delivered."""
        send_rows = self.result.send_rows
        if self.is_send(row):
            return int(self.facts.history.sends.value[send_rows[row]])
        delivery = row - len(send_rows)  # the rows of deliveries follow those of all sends
        return int(self.result.stream.value[delivery])

    def value(self, row: int) -> str:
        """Return the message of a send or a delivery, as text."""
        return value_text(self.facts.history, self.value_number(row))

    def why_unexpected(self, row: int) -> str:
        """Return a clause that says why the message of the delivery `row` should not have been in this queue."""
        facts = self.facts
        number = self.value_number(row)
        send = int(facts.logs.send_by_value[number])
        if send < 0:
            return "which nobody ever sent"
        if int(facts.history.sends.type[send]) == FAIL:
            return "although its send had certainly failed"
        return f"which was sent to {facts.queue_name(int(facts.send_queue[send]))}"

    def begin_time(self, row: int) -> str:
        """Return the time at which a send or a delivery began, as text."""
        return seconds_text(self.facts.history.time_of(self.events(row)[0]))

    def end_time(self, row: int) -> str:
        """Return the time at which a send or a delivery ended, as text."""
        return seconds_text(self.facts.history.time_of(self.events(row)[-1]))


def _fifo_violation(facts: Facts, result: JudgedStream, witness: Witness) -> Anomaly:
    """Convert a counter-example of the linearizability checker to a finding, with its values and events."""
    operations = _StreamOperations(facts, result)
    rows = [int(row) for row in witness.rows]  # the sends and deliveries that contradict FIFO order
    events = operations.distinct_events(rows)
    queue = result.stream.queue_name
    return Anomaly(
        type=FINDING_TYPE_BY_ANOMALY.get(witness.anomaly, "order"),  # "fresh" (delivered before any send) or "order"
        severity=Severity.VIOLATION,
        text=f"in {queue}, {_violation_text(operations, witness, rows)}",
        scope=queue,
        values=operations.example_values(rows),
        ops=events,
        core=events,
    )


def _violation_text(operations: _StreamOperations, witness: Witness, rows: list[int]) -> str:
    """Return a sentence about a violation of FIFO order. `rows` are the sends and deliveries that prove it."""
    consumer = operations.consumer
    if witness.anomaly == "order":
        return _overtaken_text(operations, rows)
    if witness.anomaly == "lost":
        return _skipped_text(operations, rows)
    if witness.anomaly == "premature":
        send, delivery = rows
        sent_at = operations.begin_time(send)
        received_at = operations.end_time(delivery)
        return f"{consumer} had {operations.value(send)} by {received_at}, before it was sent at {sent_at}"
    if witness.anomaly == "unexpected":
        delivery = rows[0]
        reason = operations.why_unexpected(delivery)
        return f"{consumer} had {operations.value(delivery)} by {operations.end_time(delivery)}, {reason}"
    return witness.text


def _overtaken_text(operations: _StreamOperations, rows: list[int]) -> str:
    """Return a sentence about two messages that were delivered in the opposite order of their sends."""
    older_send, newer_send, newer_delivery, older_delivery = rows
    older = operations.value(older_send)
    newer = operations.value(newer_send)
    return (
        f"{older} was acknowledged at {operations.end_time(older_send)}, "
        f"before {newer} was sent at {operations.begin_time(newer_send)}, "
        f"but {operations.consumer} had {newer} by {operations.end_time(newer_delivery)} "
        f"and {older} not before {operations.begin_time(older_delivery)}"
    )


def _skipped_text(operations: _StreamOperations, rows: list[int]) -> str:
    """Return a sentence about messages that were never delivered although a newer one was."""
    skipped, newer_send, delivery = _parts_of_skip(operations, rows)
    newer = operations.value(newer_send)
    older = operations.value(skipped[0])
    if len(skipped) > 1:
        older += f" (and {len(skipped) - 1} more)"
    return (
        f"{older} was acknowledged at {operations.end_time(skipped[0])}, "
        f"before {newer} was sent at {operations.begin_time(newer_send)}, "
        f"but {operations.consumer} had {newer} by {operations.end_time(delivery)} and {older} never"
    )


def _parts_of_skip(operations: _StreamOperations, rows: list[int]) -> tuple[list[int], int, int]:
    """Split `rows`, which are several sends and one delivery, into (undelivered sends, delivered send, delivery)."""
    sends = [row for row in rows if operations.is_send(row)]
    delivery = next(row for row in rows if not operations.is_send(row))
    delivered_send = next(row for row in sends if operations.value_number(row) == operations.value_number(delivery))
    return [row for row in sends if row != delivered_send], delivered_send, delivery
