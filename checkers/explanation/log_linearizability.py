"""Says whether a run's sends and reads were linearizable as an append-only log, with an example of each anomaly.

This changes no verdict: the checks report whatever breaks a guarantee, and no broker guarantees fresh reads. The text
also says which anomalies the settings allow.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import NamedTuple

import numpy as np

from checkers.checks.order.log_anomalies import LogAnomalies
from checkers.checks.soundness.history_sound import is_broken
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.queues.log_operations import why_no_logs
from checkers.facts.queues.read_order import answers_before_requested_offsets
from checkers.facts.text import value_text
from checkers.history.columns import DRAIN, NEVER, OK, POLL, READ, Mask
from checkers.results import linearizability_result as result
from checkers.results.call_results import ExampleOperation
from checkers.results.linearizability_result import READS, SENDS, Linearizability, LogAnomaly, age_text
from checkers.results.verdict import Record, Severity
from checkers.text.formatting import joined

_SKIPS = ("poll-skip", "int-poll-skip")


def linearizability_of(facts: Facts, records: Sequence[Record]) -> Linearizability | None:
    """Return the result for a run with the records of its checks; None unless the lab's load sent to logs."""
    history = facts.history
    meta = history.meta
    if not meta.traits.sends_messages or meta.traits.from_programs or not meta.abilities.has_positions:
        return None
    if is_broken(history) or history.damage:
        return Linearizability(reason="the history is broken")
    if not facts.is_acknowledged_by_send.any():
        return Linearizability(reason="no send was acknowledged")
    if reason := why_no_logs(history):
        return Linearizability(reason=reason)
    found = LogAnomalies(facts)
    anomalies = (*_of_messages(found, records), *_skipping_reads(records), *_early_answers(facts), *_stale_reads(found))
    empty_reads = len(found.empty.queue)
    has_reads = empty_reads or (np.isin(history.reads.kind, (POLL, READ)) & (history.reads.type == OK)).any()
    not_read_back = len(facts.lost.undecided)
    queues = facts.send_queue[facts.is_acknowledged_by_send]
    is_read_back = not not_read_back and facts.drain.is_conclusive_by_queue[queues[queues >= 0]].all()
    without_anomaly = result.YES if is_read_back else result.UNKNOWN
    if anomalies and (has_reads or any(anomaly.of == READS for anomaly in anomalies)):
        reads = result.NO
    else:
        reads = without_anomaly if empty_reads else result.NOT_TESTED
    return Linearizability(
        sends=result.NO if any(anomaly.of == SENDS for anomaly in anomalies) else without_anomaly,
        reads=reads,
        anomalies=anomalies,
        empty_reads=empty_reads,
        not_read_back=not_read_back,
    )


def _of_messages(found: LogAnomalies, records: Sequence[Record]) -> Iterator[LogAnomaly]:
    """Yield the anomalies of stored messages. They are the sends' if acknowledgements and the final read show them."""
    logs = found.facts.logs
    examples = LogExamples(found)

    def counted(of: str, kind: str, has_it: Mask, explain: Callable[[int], Example]) -> list[LogAnomaly]:
        rows = np.flatnonzero(has_it)
        if not len(rows):
            return []
        text, operations = explain(int(rows[found.sightings.seen[rows].argmin()]))
        queues = tuple(map(found.facts.queue_name, np.unique(logs.queue[rows]).tolist()))
        return [LogAnomaly(of, kind, len(rows), text=text, example=operations, queues=queues)]

    is_acknowledged = found.sightings.acknowledged < NEVER
    is_final = is_acknowledged | logs.in_final_read_by_row
    if lost := len(found.lost_sends):  # some of them may have no known offset
        [anomaly] = counted(SENDS, result.LOST, found.is_lost, examples.gone) or [LogAnomaly(SENDS, result.LOST, 0)]
        yield replace(anomaly, count=lost)
    yield from counted(SENDS, result.DISPLACED, found.is_gone & is_final & ~found.is_lost, examples.gone)
    yield from counted(SENDS, result.UNWRITTEN, found.is_unwritten & is_final, examples.unwritten)
    is_sent_out_of_order = found.follows_acknowledgement & is_final
    yield from counted(SENDS, result.OUT_OF_ORDER, is_sent_out_of_order, examples.out_of_order)

    is_rolled_back = found.is_gone & (found.sightings.read < NEVER) & ~logs.in_final_read_by_row
    is_excused = logs.revocable_after_read & ~logs.revocable_without_evidence & ~is_acknowledged
    is_allowed = bool(is_excused[is_rolled_back].all())
    for anomaly in counted(READS, result.ROLLED_BACK, is_rolled_back, partial(examples.gone, as_read=True)):
        yield replace(anomaly, is_allowed=is_allowed)
    yield from counted(READS, result.UNWRITTEN, found.is_unwritten & ~is_final, examples.unwritten)
    is_read_out_of_order = (found.follows_acknowledgement | found.follows_read) & ~is_sent_out_of_order
    # That check compares the same operations, without those that a legitimate truncation explains.
    is_allowed = any(record.checker == CheckCode.LOG_FOLLOWS_TIME and record.valid for record in records)
    for anomaly in counted(READS, result.OUT_OF_ORDER, is_read_out_of_order, examples.out_of_order):
        yield replace(anomaly, is_allowed=is_allowed)


def _skipping_reads(records: Sequence[Record]) -> Iterator[LogAnomaly]:
    """Yield the anomaly of the reads that went past a message, which read-as-written has found."""
    for record in records:
        skips = [one for one in record.anomalies if one.type in _SKIPS and one.severity is Severity.VIOLATION]
        if skips and record.checker == CheckCode.READ_AS_WRITTEN:
            count = sum(record.counts.get(name, 0) for name in _SKIPS)
            yield LogAnomaly(READS, result.SKIPPED, count, text=f"For example, {skips[0].text}.")


def _early_answers(facts: Facts) -> Iterator[LogAnomaly]:
    """Yield the anomaly of the reads that were given only messages before the one that they asked for."""
    given, due_rows = answers_before_requested_offsets(facts)
    if len(given):
        queue = facts.queue_name(int(facts.logs.queue[due_rows[0]]))
        asked = f"{facts.history.meta.words.position} {facts.logs.offset[due_rows[0]]} of {queue}"
        text = f"For example, a reader asked for {asked}, and was given {facts.history.entries.offset[given[0]]}."
        yield LogAnomaly(READS, result.OUT_OF_ORDER, len(given), text=text)


def _stale_reads(found: LogAnomalies) -> Iterator[LogAnomaly]:
    """Yield the anomaly of the empty reads that missed a message, with the stalest as its example."""
    stale = np.flatnonzero(found.missed < found.empty.invoked)
    if len(stale):
        time = found.facts.history.events.time
        ages_s = (time[found.empty.invoked[stale]] - time[found.missed[stale]]) / 1e9
        oldest_s = float(ages_s.max())
        text, operations = LogExamples(found).stale(int(stale[ages_s.argmax()]), oldest_s)
        yield LogAnomaly(
            READS, result.STALE, len(stale), is_allowed=True, stale_s=oldest_s, text=text, example=operations
        )


# --- Explains one anomaly of a log: in sentences, and by the operations that cannot be ordered.

_FAULTS_NAMED = 4


class Example(NamedTuple):
    """The sentences about an anomaly, and its operations in the order of time."""

    text: str = ""
    operations: tuple[ExampleOperation, ...] = ()


@dataclass(frozen=True, slots=True)
class _Answer:
    """An answer to a client: the index of its event, its node (or ""), and what it said as a call and as a clause."""

    event: int
    node: str
    call: str
    clause: str
    message: str = ""


class LogExamples:
    """Makes the example for each kind of anomaly. A `row` is one of `facts.logs`."""

    def __init__(self, anomalies: LogAnomalies) -> None:
        self._anomalies = anomalies
        self._sightings = anomalies.sightings
        self._facts: Facts = anomalies.facts
        self._history = anomalies.facts.history
        self._logs = anomalies.facts.logs
        self._position = self._history.meta.words.position

    def gone(self, row: int, *, as_read: bool = False) -> Example:
        """Show a message at its offset, and then another one or none there. `as_read` shows its first read."""
        logs = self._logs
        queue = int(logs.queue[row])
        offset = int(logs.offset[row])
        rows = self._sightings.rows.get(queue, np.zeros(0, np.int64))
        rivals = rows[(logs.offset[rows] == offset) & (rows != row)]
        answers = [self._read(row, int(self._sightings.read[row])) if as_read else self._sighting(row)]
        if len(rivals):
            answers.append(self._sighting(int(rivals[self._sightings.seen[rivals].argmax()])))
            rule = f"So one {self._position} had two messages."
        else:
            answers += self._final_read_without(queue, offset)
            rule = "So that message is gone."
        if self._sightings.acknowledged[row] == NEVER:
            rule += f" {self._value(row)} was readable although it was never acknowledged there."
            return self._example(queue, answers, rule, culprit=answers[0])
        return self._example(queue, answers, rule)

    def unwritten(self, row: int) -> Example:
        """Show a message at an offset, with another copy of it if there is one."""
        logs = self._logs
        copies = np.flatnonzero((logs.value == logs.value[row]) & (self._sightings.seen < NEVER))
        is_in_same_queue = logs.queue[copies] == logs.queue[row]
        copies = copies[(copies != row) & is_in_same_queue]
        answers = [self._sighting(int(copy)) for copy in (*copies[:1], row)]
        rule = f"No attempt of a send can have stored it at {self._position} {logs.offset[row]}."
        return self._example(int(logs.queue[row]), answers, rule)

    def out_of_order(self, row: int) -> Example:
        """Show a message below one that a client had seen before its send began."""
        queue = int(self._logs.queue[row])
        earlier = self._anomalies.first_seen_from(queue, int(self._logs.offset[row]))
        began_s = self._history.time_of(int(self._sightings.began[row])) / 1e9
        rule = f"The send of {self._value(row)} began only at {began_s:.3f} s, so it needs a higher {self._position}."
        return self._example(queue, [self._sighting(one) for one in dict.fromkeys((earlier, row))], rule)

    def stale(self, read: int, age_s: float) -> Example:
        """Show a message, and an empty read that began `age_s` later."""
        empty = self._anomalies.empty
        queue = int(empty.queue[read])
        offset = int(empty.offset[read])
        place = f"{self._position} {offset}"
        node = self._node(int(empty.node[read]))
        clause = f"{node or 'a broker'} told a reader that there is nothing at {place}"
        nothing = _Answer(int(empty.returned[read]), node, f"read({place}) → nothing", clause)
        missed = self._sighting(self._anomalies.first_seen_from(queue, offset))
        return self._example(queue, [missed, nothing], f"That read was stale by {age_text(age_s)}.")

    def _sighting(self, row: int) -> _Answer:
        """Return the first answer that showed a row. For a message that is gone, its acknowledgement tells more."""
        history = self._history
        sightings = self._sightings
        place = f"{self._position} {self._logs.offset[row]}"
        value = self._value(row)
        event = int(sightings.seen[row])
        if self._anomalies.is_gone[row] and sightings.acknowledged[row] < NEVER:
            event = int(sightings.acknowledged[row])
        if event == sightings.acknowledged[row]:
            node = self._node(int(history.sends.node[sightings.send[row]]))
            clause = f"{node or 'a broker'} acknowledged message {value} at {place}"
            return _Answer(event, node, f"send({value}) → {place}", clause, value)
        return self._read(row, event)

    def _read(self, row: int, event: int) -> _Answer:
        """Return the answer with this index, which gave a row to a reader."""
        history = self._history
        place = f"{self._position} {self._logs.offset[row]}"
        value = self._value(row)
        node = self._node(int(history.reads.node[history.reads.returned == event][0]))
        clause = f"{node or 'a broker'} gave a reader message {value} at {place}"
        return _Answer(event, node, f"read({place}) → {value}", clause, value)

    def _final_read_without(self, queue: int, offset: int) -> list[_Answer]:
        """Return the last drain of a queue that lacks an offset, if there is one."""
        reads = self._history.reads
        place = f"{self._position} {offset}"
        for read in np.flatnonzero((reads.kind == DRAIN) & (reads.type == OK) & (reads.queue == queue))[::-1]:
            if offset not in self._history.entries.offset[reads.start[read] : reads.stop[read]]:
                clause = f"the final read found nothing at {place}"
                node = self._node(int(reads.node[read]))
                return [_Answer(int(reads.returned[read]), node, f"read({place}) → nothing", clause)]
        return []

    def _value(self, row: int) -> str:
        return value_text(self._history, int(self._logs.value[row]))

    def _node(self, number: int) -> str:
        address = self._history.nodes[number] if number >= 0 else ""
        return address and (self._history.meta.node_at(address) or address)

    def _example(self, queue: int, answers: list[_Answer], rule: str, culprit: _Answer | None = None) -> Example:
        """Return the example of some answers. Without a `culprit`, the last one is marked as impossible."""
        answers = sorted(answers, key=lambda answer: answer.event)
        operations = tuple(
            self._operation(answer, is_impossible=answer is (culprit or answers[-1])) for answer in answers
        )
        times = [self._history.time_of(answer.event) for answer in answers]
        clauses = [f"at {time / 1e9:.1f} s {answer.clause}" for time, answer in zip(times, answers, strict=True)]
        name = self._facts.queue_name(queue)
        text = f"In {self._history.meta.words.queue} {name}, {', but '.join(clauses)}. {rule}"
        if faults := self._faults(times[0], times[-1]):
            text += f" Faults in that time: {joined(faults, _FAULTS_NAMED)}."
        return Example(text, operations)

    def _operation(self, answer: _Answer, *, is_impossible: bool) -> ExampleOperation:
        events = self._history.events
        invoked = int(events.partner[answer.event])
        begin, end = int(events.time[invoked]), int(events.time[answer.event])
        return ExampleOperation(
            text=answer.call,
            process=int(events.process[invoked]),
            node=answer.node or "an unknown node",
            begin_s=begin / 1e9,
            end_s=end / 1e9,
            line=invoked + 1,
            faults=self._faults(begin, end),
            is_impossible=is_impossible,
            message=answer.message,
        )

    def _faults(self, begin_ns: int, end_ns: int) -> tuple[str, ...]:
        """Return the titles of the proven faults in a span of time. A permanent one counts only while it is done."""
        titles = (
            fault.title
            for fault in self._facts.faults
            if fault.is_injection_proven and fault.inject_begin <= end_ns
            if begin_ns <= (fault.inject_end if fault.permanent and not fault.heal_seen else fault.heal_end)
        )
        return tuple(dict.fromkeys(titles))
