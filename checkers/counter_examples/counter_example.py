"""Finds the smallest counter-example of an invalid history, which the terminal and the page describe alike."""

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from dataclasses import dataclass, replace
from operator import attrgetter
from typing import Final

from checkers.api import Decision, Minimal, Operation, minimal, witness_operations
from checkers.counter_examples.anomalies import SEARCHED, Evidence, describe
from checkers.counter_examples.checked import CheckedHistory, identity, key_name
from checkers.counter_examples.failed_writes import last_refusal, read_of_failed_write
from checkers.counter_examples.finding import ExplainedAnomaly, at, who
from checkers.counter_examples.register_anomalies import MODELS as REGISTERS
from checkers.linearizability.encoding import is_pending
from checkers.linearizability.findings import REVISION_ANOMALIES
from checkers.linearizability.subhistory import prefix_until
from checkers.results.verdict import Validity
lazy from checkers.counter_examples.conflicts import conflict_of

SHRINKING_S: Final = 3.0
"""For how long a counter-example is made smaller."""

_CHANGED_WHEN_MINIMAL: Final = ("append-log", "counter", "set", "set-full", "list-append", "rw-register")
"""The models whose minimal histories have other offsets, counts or reads than the file."""


@dataclass(frozen=True, slots=True)
class CounterExample:
    """The operations of a counter-example in the order of their invocations, with their description.

    `anomaly` is the checker's class, and `key` the name of the object, empty if the history has only one.
    """

    operations: tuple[Operation, ...]
    finding: ExplainedAnomaly
    anomaly: str
    key: str

    def most_telling(self, count: int) -> list[Operation]:
        """Return at most `count` operations in their order: those that the sentence cites, and the latest others."""
        culprit = None if self.finding.culprit is None else identity(self.finding.culprit)
        cited = set(map(identity, self.finding.cited))
        ranked = sorted(
            self.operations, key=lambda op: (identity(op) != culprit, identity(op) not in cited, -op.invoked)
        )
        return sorted(ranked[:count], key=lambda op: op.invoked)


def counter_example(checked: CheckedHistory, small: Minimal | None = None) -> CounterExample | None:
    """Return the counter-example of an invalid history, else None.

    It is a part of the minimal history, which the caller passes as `small` if it has one. Only a failed or refused
    change may be added, which no minimal history has.
    """
    if (example := _of_witness(checked, small)) is None:
        return None
    history = checked.interpreted[0].operations
    if example.anomaly == "disagreement" and (skip := _as_skip(example, history)) is not None:
        return skip
    if (refused := last_refusal(checked.model_name, example.operations, history)) is not None:
        return _with_refusal(example, refused)
    finding = read_of_failed_write(checked.model_name, example.finding, history)
    if finding is None or finding.culprit is None:
        return example
    operations = sorted((*finding.cited, finding.culprit), key=lambda op: op.invoked)
    return CounterExample(tuple(operations), finding, example.anomaly, example.key)


def _as_skip(example: CounterExample, history: Sequence[Operation]) -> CounterExample | None:
    """Return the example as a skip if one of its reads stands for one: the same call had already got that message at
    a later offset (see `lab_history`). Otherwise return None."""
    invoked = attrgetter("invoked")
    for read in (op for op in example.operations if op.f == "read"):
        offset, value = read.result
        places = range(
            bisect_left(history, read.invoked, key=invoked), bisect_right(history, read.invoked, key=invoked)
        )
        of_call = (history[place] for place in places)
        first = next(
            (op for op in of_call if op.f == "read" and op.key == read.key and op.result and op.result[1] == value),
            read,
        )
        if first.invoked == read.invoked and first.result[0] > offset:
            sentence = (
                f"{who(read, capital=True)} had to get offset {offset}, and went on with {first.result[0]}{at(read)}."
            )
            return replace(example, finding=replace(example.finding, name="skipped message", sentence=sentence))
    return None


def _with_refusal(example: CounterExample, refused: Operation) -> CounterExample:
    """Return a counter-example that also shows a refused change, which a reader may take for done."""
    sentence = f"{example.finding.sentence} The {refused.f} of {who(refused)}{at(refused)} was refused with false."
    finding = replace(example.finding, sentence=sentence, cited=(*example.finding.cited, refused))
    operations = sorted((*example.operations, refused), key=lambda op: op.invoked)
    return replace(example, operations=tuple(operations), finding=finding)


def _of_witness(checked: CheckedHistory, small: Minimal | None) -> CounterExample | None:
    decision = checked.decision
    if decision.validity is not Validity.INVALID or (witness := decision.witness) is None:
        return None
    proof = context = witness_operations(decision)
    is_searched = witness.anomaly in SEARCHED
    if is_searched and decision.prefix is not None:
        proof = context = prefix_until(proof, decision.prefix.event)
    if not proof or witness.anomaly in REVISION_ANOMALIES:
        return _described(checked, decision, proof, context)
    keeps_values = checked.model_name not in _CHANGED_WHEN_MINIMAL
    is_own_proof = not is_searched and checked.model_name not in REGISTERS  # the minimal history is built around it
    if is_own_proof and (
        small is None or not keeps_values or {*map(identity, proof)} <= {*map(identity, small.operations)}
    ):
        return _described(checked, decision, proof, context)
    budget = checked.budget_of(SHRINKING_S)
    if small is None:
        options = {**checked.options, "budget": budget}
        small = minimal(checked.history, checked.model, decision=decision, wall_s=SHRINKING_S, **options)
    smaller = small.operations
    own = checked.check_part(smaller, init=checked.init_of(smaller[-1]), budget=budget)
    is_cut_short = len({checked.key_of(op) for op in smaller}) > 1  # its time ended before one object was left
    if own.witness is None or is_cut_short or (own.witness.anomaly not in SEARCHED and not keeps_values):
        return _described(checked, decision, proof, context)
    if checked.model_name in REGISTERS:
        return _described(checked, own, smaller, smaller)
    context = context if is_searched else _of_object(checked, smaller)
    if own.witness.anomaly not in SEARCHED:
        return _described(checked, own, witness_operations(own), context)
    return _described(checked, own, smaller if keeps_values else _as_recorded(smaller, context), context)


def _of_object(checked: CheckedHistory, proof: Sequence[Operation]) -> list[Operation]:
    """Return all operations on the object of a proof; only the proof if it is of another interpretation of the file."""
    key = checked.key_of(proof[-1])
    operations = [op for op in checked.interpreted[0].operations if checked.key_of(op) == key]
    last = (identity(op) for op in operations if op.invoked == proof[-1].invoked)
    return operations if identity(proof[-1]) in last else list(proof)


def _described(
    checked: CheckedHistory, decision: Decision, example: Sequence[Operation], context: Sequence[Operation]
) -> CounterExample:
    """Describe the first witness of a decision about some operations, which were cut from `context`."""
    witness = decision.witness
    assert witness is not None
    has_conflict = checked.model_name in REGISTERS and bool(example) and witness.anomaly not in REVISION_ANOMALIES
    conflict = conflict_of(checked, example, _of_object(checked, example)) if has_conflict else None
    evidence = Evidence(
        checked.model_name, witness, decision.operations, example, _failing(decision, example), context,
        checked.history.operations, conflict,
    )  # fmt: skip
    finding = describe(evidence)
    spoken_of = [*finding.cited, *([] if finding.culprit is None else [finding.culprit])]
    known = set() if finding.suffices else set(map(identity, example))
    added = {id(op): op for op in spoken_of if identity(op) not in known}
    operations = sorted([*(() if finding.suffices else example), *added.values()], key=lambda op: op.invoked)
    is_about_key = bool(operations) and witness.anomaly not in REVISION_ANOMALIES
    key = key_name(checked.key_of(operations[-1])) if is_about_key else ""
    return CounterExample(tuple(operations), finding, witness.anomaly, key)


def _as_recorded(example: Sequence[Operation], recorded: Sequence[Operation]) -> list[Operation]:
    """Return the operations of an example with the values that they have in the history."""
    by_identity = {identity(op): op for op in recorded}
    return [op if is_pending(op) else by_identity.get(identity(op), op) for op in example]


def _failing(decision: Decision, example: Sequence[Operation]) -> Operation | None:
    """Return the operation of the example that a search could not place."""
    prefix = decision.prefix
    failing = decision.operations.operation(prefix.failing) if prefix is not None and prefix.configurations else None
    return None if failing is None else next((op for op in example if identity(op) == identity(failing)), None)
