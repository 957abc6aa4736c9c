"""C4, first-in-first-out: can a queue that is first in, first out explain what each consumer took out of it?

The queue is a black box: only what was put in, what came out and when counts, no offset. A stream is one queue as one
consumer emptied it: by polls of a group (or of one process) that was assigned the queue and read on from its beginning.
A message that is read again is a redelivery: the first delivery takes the message out, at some instant after the first
of its deliveries began and before the first of them was over.

Messages without a promise that were read, and then rightly replaced by those of another master (see
`checkers.facts.queue_logs`), are left out. Streams that may rightly lack messages (filters, positions set beyond what
was read) are not judged, and neither are those of a group that may have had two masters because a fault of the lab did
not happen.

There are two kinds of defects and no others (Henzinger, Sezgin & Vafeiadis, CONCUR 2013; with unknown outcomes, checker
C4): *fresh*, a message taken before it was put in or never put in; *order*, a message put in first and taken last, or
never. An empty poll proves nothing. Takes O(n log n) time and O(n) memory; only where values are not unique there is a
search, within a budget.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import AfterRestart, Checker
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import Effect
from checkers.facts.text import seconds_text, value_text
from checkers.history.columns import FAIL, MODE_ASSIGN, NEVER, OK, POLL, Int, Mask, equals_next
from checkers.linearizability.checker import decide
from checkers.linearizability.decision import Budget, Decision, Witness
from checkers.linearizability.delivery_contracts import first_deliveries
from checkers.linearizability.operations import Code, columns
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Record, Severity, Validity

NAME: Final = CheckCode.FIRST_IN_FIRST_OUT
TITLE: Final = "queues give first what was put in first"
BUDGET: Final = Budget(wall_ms=20_000, memory_mb=500)
"""For the search of one stream."""

STREAMS_LISTED: Final = 64

CLASSES: Final = {"unexpected": "fresh", "premature": "fresh"}
"""The anomalies of the linearizability engine that this check calls `fresh`. It calls all others `order`."""


@dataclass(frozen=True, slots=True, eq=False)
class Stream:
    """What one consumer took out of one queue, with one row for the first delivery of each message.

    `value` is the number of its value. The message was taken between the positions `begin` and `end` (`NEVER`: open),
    which the events `asked` and `answered` show. `again` counts the other deliveries.
    """

    queue: int
    queue_name: str
    consumer: str
    value: Int
    begin: Int
    end: Int
    asked: Int
    answered: Int
    again: int


@dataclass(frozen=True, slots=True, eq=False)
class _JudgedStream:
    """A stream and the sends of its queue in the rows that the engine judged: first the sends, then the deliveries."""

    stream: Stream
    send_rows: Int
    decision: Decision


def check_first_in_first_out(facts: Facts) -> Record:
    """Check that each consumer got the messages of each queue in an order that a FIFO queue allows."""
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
    findings.details["streams"] = table[:STREAMS_LISTED]
    findings.details["not judged"] = not_judged[:STREAMS_LISTED]
    if judged or not_judged:
        findings.coverage["streams"] = len(judged) / (len(judged) + len(not_judged))
    if not judged:
        findings.doubt(
            "no reader read a queue in order from its beginning" + (f": {not_judged[0]}" if not_judged else "")
        )
    return findings.record()


def _report_decision(facts: Facts, findings: Findings, result: _JudgedStream) -> None:
    """Add the linearizability checker's result for one queue and consumer: its violations, or why it is undecided."""
    stream = result.stream
    decision = result.decision
    if decision.validity is Validity.INVALID:
        for witness in decision.witnesses:
            findings.found(_anomaly(facts, result, witness))
    for anomaly, count in decision.counts.items():
        reported = sum(witness.anomaly == anomaly for witness in decision.witnesses)
        findings.more(CLASSES.get(anomaly, "order"), Severity.VIOLATION, count - reported)
    if decision.validity is Validity.UNKNOWN:
        reasons = "; ".join(decision.reasons)
        findings.doubt(f"{stream.queue_name} as {stream.consumer} read it could not be decided: {reasons}")


def _table_row(result: _JudgedStream) -> dict[str, Any]:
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


def has_streams(facts: Facts) -> bool:
    """Tell whether some consumer read a queue in such a way that its order can be judged."""
    judged, _ = streams(facts)
    return bool(judged)


def streams(facts: Facts) -> tuple[list[Stream], list[str]]:
    """Return the streams (what one consumer read from one queue) whose order can be judged, and for each of the others
    a text with its name and the reason."""
    judged: list[Stream] = []
    not_judged: list[str] = []
    two_masters = _groups_with_two_masters(facts)
    for queue, consumer, reads in _readers(facts):
        queue_name = facts.queue_name(queue)
        broker_group = split_queue(queue_name).group
        reason = two_masters.get(broker_group) or _why_gaps_are_allowed(facts, reads)
        if reason:
            not_judged.append(f"{queue_name} as {consumer} read it: {reason}")
        elif (stream := _stream_of(facts, queue, consumer, reads)) is not None:
            judged.append(stream)
    return judged, not_judged


def _why_gaps_are_allowed(facts: Facts, read_rows: Int) -> str:
    """Return why one consumer's reads of a queue may rightly lack messages, or "" if they must have all."""
    reads = facts.history.reads
    if (reads.mode[read_rows] != MODE_ASSIGN).any():
        return "without an assignment of its own, so others may have read between"
    if (reads.gaps_allowed[read_rows] == 1).any():
        return "by a filter or while queues moved, so messages may be left out"
    if _seeks_past_unread(facts, read_rows):
        return "from a position beyond messages that it had not read"
    return ""


def _groups_with_two_masters(facts: Facts) -> dict[str, str]:
    """Return the groups that may have had two masters because of the lab itself, each with the reason.

    A replica may be promoted by hand only when the old master is gone. If the fault that should have ended the old
    master is not proven, it may serve on beside the new one. That makes two queues of one name, which is no defect of
    the cluster.
    """
    reasons: dict[str, str] = {}
    for group, meta in facts.history.meta.groups.items():
        promotion_times = [
            window.inject_begin
            for window in facts.windows
            if window.has(Effect.PROMOTES) and window.touches(meta.nodes)
        ]
        for fault in facts.windows:
            precedes_promotion = any(fault.inject_begin < time for time in promotion_times)
            is_unproven_kill = fault.has(Effect.ENDS_PROCESS) and not fault.is_injection_proven
            if precedes_promotion and is_unproven_kill and fault.touches(meta.nodes):
                reasons[group] = f"{fault.title} is not proven, so the old master may serve beside the promoted one"
    return reasons


def _readers(facts: Facts) -> Iterator[tuple[int, str, Int]]:
    """Yield every consumer of every queue: the queue's number, the consumer's name, and its rows of `Reads` in
    order."""
    history = facts.history
    reads = history.reads
    polls = (reads.kind == POLL) & (reads.type != FAIL)
    rows = (
        np.flatnonzero(polls & ~facts.logs.holds_duplicates_by_queue[reads.queue])
        if len(reads)
        else np.zeros(0, np.int64)
    )
    if not len(rows):
        return
    for of_consumer in _split_by_queue_and_consumer(facts, rows):
        first = of_consumer[0]
        group = int(reads.group[first])
        name = f"group {history.groups[group]}" if group >= 0 else f"process {int(reads.process[first])}"
        yield int(reads.queue[first]), name, of_consumer.astype(np.int64)


def _split_by_queue_and_consumer(facts: Facts, read_rows: Int) -> list[Int]:
    """Split rows of `Reads` into one array for each queue and consumer, in the order in which the reads began."""
    reads = facts.history.reads
    # A consumer is a group, or a process without a group. Processes get negative keys to keep them apart from groups.
    consumers = np.where(reads.group >= 0, reads.group, -2 - reads.process.astype(np.int64))
    ordered = read_rows[np.lexsort((reads.begin[read_rows], consumers[read_rows], reads.queue[read_rows]))]
    is_same_as_next = equals_next(reads.queue[ordered]) & equals_next(consumers[ordered])
    boundaries = np.flatnonzero(~is_same_as_next) + 1
    return np.split(ordered, boundaries)


def _entries(facts: Facts, reads: Int) -> tuple[Int, Int]:
    """Return the rows of `Entries` that some reads returned, and for each the position of its read in `reads`."""
    start = facts.history.reads.start[reads]
    stop = facts.history.reads.stop[reads]
    sizes = stop - start
    read_index = np.repeat(np.arange(len(reads)), sizes)  # the sizes [2, 3] give [0, 0, 1, 1, 1]
    entries_before_read = np.cumsum(sizes) - sizes
    index_in_read = np.arange(len(read_index)) - entries_before_read[read_index]  # and [0, 1, 0, 1, 2]
    return start[read_index] + index_in_read, read_index


def _seeks_past_unread(facts: Facts, reads: Int) -> bool:
    """Tell whether a reader began, or went on after a seek, beyond messages that it had never read.

    Only a reader that goes on from one answer to the next must get every message in between.
    """
    lowest_by_read, highest_by_read = _rank_ranges(facts, reads)
    with_messages = np.flatnonzero(lowest_by_read < NEVER)
    if not len(with_messages):
        return False
    seeks_so_far = np.cumsum(_begins_at_new_position(facts, reads))[with_messages]
    follows_seek = np.diff(seeks_so_far, prepend=0) > 0
    highest_so_far = np.maximum.accumulate(highest_by_read[with_messages])
    first_unread = np.concatenate([[0], highest_so_far[:-1] + 1])
    skips_unread = lowest_by_read[with_messages] > first_unread
    return bool((follows_seek & skips_unread).any())


def _begins_at_new_position(facts: Facts, read_rows: Int) -> Mask:
    """Mark those of a consumer's reads that need not go on where the previous one ended: the first, those after a
    seek (`clear`), and those at which another process of the group took over."""
    reads = facts.history.reads
    is_new: Mask = reads.clear[read_rows] == 1
    is_new[0] = True
    is_new[1:] |= ~equals_next(reads.process[read_rows])
    return is_new


def _rank_ranges(facts: Facts, reads: Int) -> tuple[Int, Int]:
    """Return the lowest and the highest rank (a message's index in its queue) that each of these reads returned. They
    are NEVER and -1 for a read without a ranked message."""
    entries, read_index = _entries(facts, reads)
    log_rows = facts.logs.row_by_entry[entries]
    ranks = np.full(len(log_rows), -1, dtype=np.int64)
    ranks[log_rows >= 0] = facts.logs.rank[log_rows[log_rows >= 0]]
    lowest = np.full(len(reads), NEVER, dtype=np.int64)
    highest = np.full(len(reads), -1, dtype=np.int64)
    np.minimum.at(lowest, read_index[ranks >= 0], ranks[ranks >= 0])
    np.maximum.at(highest, read_index, ranks)
    return lowest, highest


def _stream_of(facts: Facts, queue: int, consumer: str, reads: Int) -> Stream | None:
    """Return the first delivery of each message in a consumer's `reads`, or None if they have no message.

    A message that came several times gets the earliest begin and the earliest end of those reads.
    """
    all_reads = facts.history.reads
    values, read_rows = _delivered_values(facts, reads)
    if not len(values):
        return None
    begin = all_reads.begin[read_rows]
    end = np.where(all_reads.type[read_rows] == OK, all_reads.end[read_rows], NEVER)
    first_begun, first_ended = first_deliveries(values, begin, end)
    return Stream(
        queue=queue,
        queue_name=facts.queue_name(queue),
        consumer=consumer,
        value=values[first_begun],
        begin=begin[first_begun],
        end=end[first_ended],
        asked=all_reads.invoked[read_rows[first_begun]].astype(np.int64),
        answered=all_reads.returned[read_rows[first_ended]].astype(np.int64),
        again=len(values) - len(first_begun),
    )


def _delivered_values(facts: Facts, reads: Int) -> tuple[Int, Int]:
    """Return the values that these reads returned, and for each the row of its read. Unreadable messages are left out,
    and so are those that a failover has rightly discarded (not `settled`)."""
    entries, read_index = _entries(facts, reads)
    values = facts.history.entries.value[entries]
    log_rows = facts.logs.row_by_entry[entries]
    is_in_log = log_rows >= 0
    is_kept = values >= 0
    is_kept[is_in_log] &= facts.logs.keeps_offset_by_row[log_rows[is_in_log]]
    return values[is_kept].astype(np.int64), reads[read_index[is_kept]]


def _judge_stream(facts: Facts, stream: Stream) -> _JudgedStream:
    """Decide whether the sends to a queue and one consumer's deliveries are linearizable as a FIFO queue. A send
    without a full acknowledgement counts as never completed."""
    sends = facts.history.sends
    send_rows = _sends_to_queue(facts, stream)
    is_acknowledged = facts.is_acknowledged_by_send[send_rows] & (facts.send_queue[send_rows] == stream.queue)
    send_ends = np.where(is_acknowledged, sends.end[send_rows], NEVER)
    # Each column has first the sends, and then the deliveries.
    begins = np.concatenate([sends.begin[send_rows], stream.begin])
    ends = np.concatenate([send_ends, stream.end])
    codes = np.repeat([int(Code.ENQUEUE), int(Code.DEQUEUE)], [len(send_rows), len(stream.value)])
    values = np.concatenate([sends.value[send_rows].astype(np.int64), stream.value])
    decision = decide("fifo-queue", columns(begins, ends, codes, values), budget=BUDGET)
    return _JudgedStream(stream, send_rows, decision)


def _sends_to_queue(facts: Facts, stream: Stream) -> Int:
    """Return the rows of the sends that may have put a message into the queue that a consumer read.

    One that retention may have removed before the consumer's last read counts only if the consumer got it.
    """
    sends = facts.history.sends
    to_this_queue = (sends.type != FAIL) & (facts.send_queue == stream.queue)
    last_read_ns = facts.history.events.time[stream.answered].max()
    expired = np.flatnonzero(facts.retention.perhaps_gone[sends.value] <= last_read_ns)
    to_this_queue[expired] &= np.isin(sends.value[expired], stream.value)  # read-as-written judges each such skip
    return np.concatenate([np.flatnonzero(to_this_queue), _delivered_sends_of_uncertain_queue(facts, stream)])


def _delivered_sends_of_uncertain_queue(facts: Facts, stream: Stream) -> Int:
    """Return the rows of the sends whose message a consumer got from its queue, and that may have gone there without
    a record of it: the client library chose the queue, and then got no answer or retried."""
    sends = facts.history.sends
    is_queue_unknown = facts.send_queue < 0
    may_have_tried_others = (sends.requested_queue < 0) & (sends.attempts > 1)
    is_uncertain = (is_queue_unknown | may_have_tried_others) & (facts.send_queue != stream.queue)
    rows = np.flatnonzero((sends.type != FAIL) & is_uncertain)
    if not len(rows):
        return rows
    was_delivered = np.isin(sends.value[rows], stream.value)
    return rows[was_delivered]


@dataclass(frozen=True, slots=True, eq=False)
class _OperationTexts:
    """Renders the rows of a stream as text: their values, and when clients asked and were answered."""

    facts: Facts
    result: _JudgedStream

    def is_send(self, row: int) -> bool:
        """Tell whether a row is a send. The other rows are deliveries."""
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
        return tuple(dict.fromkeys(index for index in pair if index >= 0))

    def value_number(self, row: int) -> int:
        """Return the number of the value that a row sent or delivered."""
        send_rows = self.result.send_rows
        if self.is_send(row):
            return int(self.facts.history.sends.value[send_rows[row]])
        delivery = row - len(send_rows)  # the rows of deliveries follow those of all sends
        return int(self.result.stream.value[delivery])

    def value(self, row: int) -> str:
        return value_text(self.facts.history, self.value_number(row))

    def why_unexpected(self, row: int) -> str:
        """Return a text that says why a value cannot have been in the queue."""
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


def _anomaly(facts: Facts, result: _JudgedStream, witness: Witness) -> Anomaly:
    """Convert a counter-example of the linearizability checker to a finding, with its values and events."""
    texts = _OperationTexts(facts, result)
    witness_rows = [int(row) for row in witness.rows]
    events = tuple(dict.fromkeys(index for row in witness_rows for index in texts.events(row)))
    values = tuple(dict.fromkeys(texts.value(row) for row in witness_rows))
    text = f"in {result.stream.queue_name}, {_anomaly_text(texts, witness, witness_rows)}"
    kind = CLASSES.get(witness.anomaly, "order")
    return Anomaly(
        kind,
        Severity.VIOLATION,
        text,
        scope=result.stream.queue_name,
        values=values[:KEPT_PER_TYPE],
        offsets=(),
        ops=events,
        core=events,
    )


def _anomaly_text(texts: _OperationTexts, witness: Witness, rows: list[int]) -> str:
    """Return a sentence about a violation of FIFO order. `rows` are the sends and deliveries that prove it."""
    consumer = texts.result.stream.consumer
    if witness.anomaly == "order":
        return _overtaken_text(texts, rows)
    if witness.anomaly == "lost":
        return _skipped_text(texts, rows)
    if witness.anomaly == "premature":
        send, delivery = rows
        sent_at = texts.begin_time(send)
        return f"{consumer} had {texts.value(send)} by {texts.end_time(delivery)}, before it was sent at {sent_at}"
    if witness.anomaly == "unexpected":
        delivery = rows[0]
        return f"{consumer} had {texts.value(delivery)} by {texts.end_time(delivery)}, {texts.why_unexpected(delivery)}"
    return witness.text


def _overtaken_text(texts: _OperationTexts, rows: list[int]) -> str:
    """Return a sentence about two messages that were delivered in the opposite order of their sends."""
    older_send, newer_send, newer_delivery, older_delivery = rows
    older = texts.value(older_send)
    newer = texts.value(newer_send)
    return (
        f"{older} was acknowledged at {texts.end_time(older_send)}, "
        f"before {newer} was sent at {texts.begin_time(newer_send)}, "
        f"but {texts.result.stream.consumer} had {newer} by {texts.end_time(newer_delivery)} "
        f"and {older} not before {texts.begin_time(older_delivery)}"
    )


def _skipped_text(texts: _OperationTexts, rows: list[int]) -> str:
    """Return a sentence about messages that were never delivered although a newer one was."""
    sends = [row for row in rows if texts.is_send(row)]
    delivery = next(row for row in rows if not texts.is_send(row))
    newer_send = next(row for row in sends if texts.value_number(row) == texts.value_number(delivery))
    skipped = [row for row in sends if row != newer_send]
    newer = texts.value(newer_send)
    older = texts.value(skipped[0])
    if len(skipped) > 1:
        older += f" (and {len(skipped) - 1} more)"
    return (
        f"{older} was acknowledged at {texts.end_time(skipped[0])}, "
        f"before {newer} was sent at {texts.begin_time(newer_send)}, "
        f"but {texts.result.stream.consumer} had {newer} by {texts.end_time(delivery)} and {older} never"
    )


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
)
