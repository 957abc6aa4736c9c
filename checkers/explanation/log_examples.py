"""Explains one linearizability anomaly of a log: in sentences, and by the operations that cannot be ordered."""

from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from checkers.checks.order.log_anomalies import LogAnomalies
from checkers.facts.facts import Facts
from checkers.facts.text import value_text
from checkers.history.columns import DRAIN, NEVER, OK
from checkers.results.call_results import ExampleOperation
from checkers.results.linearizability_result import age_text
from checkers.text.formatting import joined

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
