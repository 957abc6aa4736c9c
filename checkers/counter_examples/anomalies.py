"""Gives a counter-example its usual name, such as "aborted read", and describes it in at most 30 words."""

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from checkers.counter_examples import register_anomalies
from checkers.counter_examples.finding import ExplainedAnomaly, at, call_at, who
from checkers.counter_examples.labels import SHORT, label, shortened, shown
from checkers.linearizability.checker import QUEUES
from checkers.linearizability.decision import Decision, Dependency, Witness
from checkers.linearizability.encoding import comparable, is_pending, return_time
from checkers.linearizability.findings import REVISION_ANOMALIES
from checkers.linearizability.operations import Operation, Operations
from checkers.linearizability.sentences import operation_text
lazy from checkers.counter_examples import cycles

WORDS_MAX: Final = 30
SEARCHED: Final = ("not linearizable", "no-order")
"""The classes of anomalies that only say that a search found no order."""
CONFLICTS: Final = ("overlap", "inside")
"""The classes that count pairs of a register's values, of which each has to come before the other."""

_NAMES: Final = {
    "clash": "offset given twice",
    "disagreement": "divergent reads",
    "duplicate": "duplicate value",
    "fork": "divergent reads",
    "future": "read from the future",
    "G1a": "aborted read",
    "G1b": "intermediate read",
    "hole": "gap in the log",
    "incompatible-order": "divergent reads",
    "inside": "no legal order",
    "internal": "internal inconsistency",
    "lost": "lost write",
    "negative": "negative balance",
    "no-order": "no serial order",
    "not linearizable": "no legal order",
    "order": "reordered writes",
    "out-of-bounds": "impossible count",
    "overlap": "no legal order",
    "premature": "read from the future",
    "revived": "aborted read",
    "stale": "stale read",
    "unexpected": "unwritten value",
    "unwritten": "unwritten value",
    "wrong-total": "read skew",
}
"""The field's name for each class of the checkers, where the operations tell no more exact one."""


@dataclass(frozen=True, slots=True)
class Evidence:
    """What a checker found: a witness among `rows`, and the operations of the smallest counter-example.

    `failing` is the operation that a search could not place. `context` are the operations from which the example was
    cut, and `history` all. The example of a register, a key-value store or a mutex has a `conflict`.
    """

    model: str | None
    witness: Witness
    rows: Operations
    example: Sequence[Operation]
    failing: Operation | None
    context: Sequence[Operation]
    history: Sequence[Operation]
    conflict: register_anomalies.Conflict | None = None

    @property
    def proof(self) -> list[Operation]:
        """Return the operations of the witness in the order in which the checker named them."""
        return [op for row in self.witness.rows if (op := self.rows.operation(row)) is not None]


def describe(evidence: Evidence) -> ExplainedAnomaly:
    """Return the most exact description whose sentence is short enough."""
    candidates = (*_by_model(evidence), *_in_the_checkers_words(evidence))
    finding = next((each for each in candidates if len(each.sentence.split()) <= WORDS_MAX), None)
    if finding is None:
        name = candidates[0].name if candidates else _name(evidence)
        count = len(evidence.example)
        sentence = f"No legal order explains {'this operation' if count == 1 else f'these {count} operations'}."
        finding = (
            replace(candidates[0], sentence=sentence) if candidates else ExplainedAnomaly(name, sentence, None, ())
        )
    return finding


def anomaly_phrase(anomaly: str) -> str:
    """Return the field's name for a class of the checkers, such as "aborted read" for G1a."""
    return _NAMES.get(anomaly, anomaly.replace("-", " "))


LOST_LABELS: Final = {
    "fifo-queue": "dequeue that overtakes a lost value",
    "set": "operation whose value a later read lacks",
}
"""These models count the operations that show a loss, and not the lost values."""


def counts_text(decision: Decision) -> str:
    """Return how many anomalies of each class a checker found; nothing if there is only one."""
    counts = decision.counts
    if sum(counts.values()) < 2:
        return ""
    labels = {"lost": LOST_LABELS.get(decision.model, "lost")}
    parts = [
        f"{count:,} × {labels.get(name, name)}" for name, count in counts.items() if count and name not in CONFLICTS
    ]
    if pairs := sum(counts.get(name, 0) for name in CONFLICTS):
        parts.append(f"{pairs:,} × two values in no legal order (one stale read can cause many)")
    return ", ".join(parts)


def class_name(anomaly: str) -> str:
    """Return the name of a checker's class for readers, to whom the two kinds of conflict are the same."""
    return anomaly_phrase(anomaly) if anomaly in CONFLICTS else anomaly


def _name(evidence: Evidence) -> str:
    return anomaly_phrase(evidence.witness.anomaly)


def _by_model(evidence: Evidence) -> Iterator[ExplainedAnomaly]:
    model = evidence.model
    anomaly = evidence.witness.anomaly
    proof = evidence.proof
    cycle: Sequence[Dependency] = evidence.witness.cycle
    if anomaly in REVISION_ANOMALIES:  # the operations do not show their revisions
        return
    if cycle or anomaly == "lost-update":
        yield from cycles.describe(anomaly, proof, cycle) if cycle else cycles.describe_lost_update(proof)
    elif model is not None and evidence.conflict is not None:
        yield from register_anomalies.describe(model, evidence.conflict)
    elif proof and anomaly not in SEARCHED and model in _DESCRIBERS:
        yield from _DESCRIBERS[model](anomaly, proof, evidence)
    if anomaly in SEARCHED and (failing := evidence.failing) is not None:
        count = len(evidence.example)
        name = _name_of_illegal(evidence, failing)
        subject = "The initial state does not allow" if count == 1 else f"No order of these {count} operations allows"
        for operation in (label(failing, model), f"the {failing.f}"):
            yield ExplainedAnomaly(name, f"{subject} {operation} by {who(failing)}{at(failing)}.", failing, ())


def _name_of_illegal(evidence: Evidence, failing: Operation) -> str:
    """Return the name of the anomaly that a search found at an operation."""
    if evidence.model in QUEUES and failing.f == "dequeue" and failing.result is not None:
        value = comparable(failing.result)
        enqueues = sum(op.f == "enqueue" and comparable(op.argument) == value for op in evidence.context)
        deliveries = sum(op.f == "dequeue" and comparable(op.result) == value for op in evidence.context)
        if deliveries > enqueues:
            return "duplicate delivery" if enqueues else "unwritten value"
        return "out-of-order delivery" if evidence.model == "fifo-queue" else "impossible read"
    reads = failing.f in ("read", "get", "dequeue", "drain") or (failing.f == "txn" and evidence.model is not None)
    return "impossible read" if reads else "illegal operation"


def _in_the_checkers_words(evidence: Evidence) -> Iterator[ExplainedAnomaly]:
    """Yield the checker's own sentence, with shorter words for its operations and without clock times."""
    if evidence.witness.anomaly in SEARCHED:
        return
    text = re.sub(r"(line \d+), -?\d+\.\d{6} s", r"\1", evidence.witness.text.removeprefix(evidence.witness.head))
    proof = evidence.proof
    for row in evidence.witness.rows[:WORDS_MAX]:
        if (op := evidence.rows.operation(row)) is not None:
            noun = "transaction" if op.f == "txn" else op.f
            text = text.replace(f"the {operation_text(evidence.rows, row)}", f"the {noun} of {who(op)}{at(op)}")
    text = re.sub(r" \(line \d+\)(?= (?:had |was )?(?:returned|called) at)", "", text)
    text = f"T{text[1:]}" if text.startswith(("the ", "this ")) else text
    yield ExplainedAnomaly(_name(evidence), f"{text}.", proof[-1] if proof else None, tuple(proof[:-1]))


def _queue(anomaly: str, proof: list[Operation], _evidence: Evidence) -> Iterator[ExplainedAnomaly]:
    first = proof[0]
    last = proof[-1]
    value = shown(first.argument)
    enqueues = [op for op in proof if op.f == "enqueue"]
    if anomaly == "duplicate":
        sentence = (
            f"The value {value} was enqueued once{at(first)} but delivered twice: to {who(proof[1])}{at(proof[1])} "
            f"and to {who(last)}{at(last)}."
        )
        yield ExplainedAnomaly("duplicate delivery", sentence, last, tuple(proof[:-1]))
    elif anomaly == "unexpected" and last.f == "dequeue":
        sentence = f"{who(last, capital=True)} dequeued {shown(last.result)}{at(last)}, which nobody enqueued."
        yield ExplainedAnomaly("unwritten value", sentence, last, ())
    elif anomaly == "premature":
        sentence = f"{who(last, capital=True)} received {value}{at(last)} before its enqueue began{call_at(first)}."
        yield ExplainedAnomaly("read from the future", sentence, last, (first,))
    elif anomaly == "order":
        later = shown(proof[1].argument)
        sentence = (
            f"The value {value} was enqueued{at(first)} before {later}{call_at(proof[1])}, but {later} was "
            f"delivered{at(proof[2])} before {value}{call_at(last)}."
        )
        yield ExplainedAnomaly("out-of-order delivery", sentence, proof[2], (first, proof[1], last))
    elif anomaly == "lost":
        overtaking = enqueues[-1]
        delivery = proof[len(enqueues)]
        missing = f"The value {value} was acknowledged{at(first)} and never delivered"
        if len(enqueues) > 2:
            missing = f"{len(enqueues) - 1} acknowledged values, more than unanswered dequeues can explain, never came"
        sentence = f"{missing}, although {shown(overtaking.argument)}, enqueued later, was delivered{at(delivery)}."
        yield ExplainedAnomaly("lost write", sentence, delivery, tuple(enqueues))
    elif anomaly == "empty":
        yield from _found_empty(proof, enqueues)


def _found_empty(proof: list[Operation], enqueues: list[Operation]) -> Iterator[ExplainedAnomaly]:
    answered = [op for op in proof if op.f != "enqueue" and not is_pending(op)]
    empty = next((op for op in reversed(answered) if op.f == "drain" or op.result is None), None)
    if empty is None or not enqueues:
        return
    value = enqueues[0].argument
    is_delivered = any(comparable(value) in map(comparable, _values_taken(op)) for op in answered if op is not empty)
    observation = f"{who(empty, capital=True)} {'drained the queue' if empty.f == 'drain' else 'found the queue empty'}"
    if len(enqueues) > 1:
        reason = f"although at every instant one of {len(enqueues)} acknowledged values was still in it"
    elif is_delivered:
        reason = f"although {shown(value)} had been enqueued{at(enqueues[0])} and was delivered only later"
    else:
        reason = f"but {shown(value)}, acknowledged before{at(enqueues[0])}, was never delivered"
    name = "stale read" if is_delivered else "lost write"
    yield ExplainedAnomaly(name, f"{observation}{at(empty)}, {reason}.", empty, tuple(enqueues))


def _values_taken(op: Operation) -> Sequence[Any]:
    values: Sequence[Any] = op.result if op.f == "drain" else (op.result,)
    return values


def _log(anomaly: str, proof: list[Operation], _evidence: Evidence) -> Iterator[ExplainedAnomaly]:
    """Yield the description of an anomaly of a log: first by the nodes that answered, if the history names them."""
    for finding in _log_by_processes(anomaly, proof):
        culprit = finding.culprit
        other = finding.cited[0]
        is_of_two_answers = anomaly in ("clash", "disagreement", "stale")
        if is_of_two_answers and culprit and culprit.node and culprit.result and other.node and other.result:
            earlier, later = sorted((culprit, other), key=return_time)
            yield replace(finding, sentence=f"Node {_log_answer(earlier)}, but then {_log_answer(later)}.")
        yield finding


def _log_answer(op: Operation) -> str:
    """Return which node gave which answer to an append or a read."""
    offset, value = op.result
    answer = f"acknowledged {shown(value)}" if op.f == "append" else f"returned {shown(value)}"
    return f"{shortened(str(op.node), SHORT)} {'had nothing' if value is None else answer} at offset {offset}{at(op)}"


def _log_by_processes(anomaly: str, proof: list[Operation]) -> Iterator[ExplainedAnomaly]:
    first = proof[0]
    last = proof[-1]
    offset, value = last.result or last.argument
    first_offset, first_value = first.result or first.argument
    if anomaly == "clash":
        sentence = (
            f"Offset {offset} was acknowledged for {shown(first_value)}{at(first)} and again for "
            f"{shown(value)}{at(last)}, so one of the two is lost."
        )
        yield ExplainedAnomaly("lost write", sentence, last, (first,))
    elif anomaly == "disagreement" and first.f == "append" and return_time(last) < return_time(first):
        sentence = (
            f"{who(last, capital=True)} read {shown(value)} at offset {offset}{at(last)}, but that offset was later "
            f"acknowledged for {shown(first_value)}{at(first)}."
        )
        yield ExplainedAnomaly("dirty read", sentence, last, (first,))
    elif anomaly == "disagreement":
        is_append = first.f == "append"
        sentence = (
            f"The value {shown(first_value)} was {'acknowledged' if is_append else 'read'} at offset "
            f"{offset}{at(first)}, but {who(last)} read {shown(value)} there{at(last)}."
        )
        yield ExplainedAnomaly("lost write" if is_append else "divergent reads", sentence, last, (first,))
    elif anomaly == "stale" and len(proof) > 1:
        shows = max((op for op in proof[:-1] if return_time(op) < last.invoked), key=return_time)
        sentence = (
            f"{who(last, capital=True)} found nothing at offset {offset}{at(last)}, although offset {shows.result[0]} "
            f"had been {'acknowledged' if shows.f == 'append' else 'read'}{at(shows)} before the read began."
        )
        yield ExplainedAnomaly("stale read", sentence, last, (shows,))
    elif anomaly in ("order", "future"):
        earlier = [op for op in proof if op.result is not None and return_time(op) < first.invoked]
        if earlier:
            shows = max(earlier, key=lambda op: op.result[0])
            place = "at or before it" if first_offset is None else f"at offset {first_offset}"
            sentence = (
                f"Offset {shows.result[0]} was {'acknowledged' if shows.f == 'append' else 'read'}{at(shows)} before "
                f"the append of {shown(first_value)} began{call_at(first)}, yet that value stands {place}."
            )
            yield ExplainedAnomaly(_NAMES[anomaly], sentence, first, (shows,))


def _set(anomaly: str, proof: list[Operation], evidence: Evidence) -> Iterator[ExplainedAnomaly]:
    add = proof[0]
    read = proof[-1]
    if anomaly != "lost" or add.f != "add" or read.f != "read" or len(proof) < 2:
        return
    member = comparable(add.argument)
    known_by = min(proof[:-1], key=return_time)
    is_read_later = any(
        op.f == "read"
        and op.invoked > read.invoked
        and op.key == read.key
        and member in map(comparable, op.result or ())
        for op in evidence.history
    )
    sentence = (
        f"The read of {who(read)}{at(read)} lacks {shown(add.argument)}, although it had been "
        f"{'acknowledged' if known_by.f == 'add' else 'read'}{at(known_by)} before that read began."
    )
    yield ExplainedAnomaly("stale read" if is_read_later else "lost write", sentence, read, tuple(proof[:-1]))


_DESCRIBERS: Final[dict[str | None, Callable[[str, list[Operation], Evidence], Iterator[ExplainedAnomaly]]]] = {
    "append-log": _log,
    "fifo-queue": _queue,
    "set": _set,
    "set-full": _set,
    "total-queue": _queue,
}
