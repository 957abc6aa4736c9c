"""`ExplainedAnomaly`: the name of an anomaly and a sentence about it, with helpers that cite operations."""

from dataclasses import dataclass

from checkers.counter_examples.labels import SHORT, shortened
from checkers.linearizability.operations import Operation


@dataclass(frozen=True, slots=True)
class Edge:
    """A dependency in a cycle of transactions: its kind, and why its transaction must precede the next one."""

    kind: str
    reason: str


@dataclass(frozen=True, slots=True)
class ExplainedAnomaly:
    """An anomaly by the field's name, and one sentence about it.

    `culprit` is the operation whose answer is impossible, and `cited` are the others that the sentence speaks of; with
    `suffices` the contradiction is among them alone. For a cycle, `edges` has the edge that leaves each of `cited`.
    """

    name: str
    sentence: str
    culprit: Operation | None
    cited: tuple[Operation, ...]
    edges: tuple[Edge, ...] = ()
    suffices: bool = False


def who(op: Operation, *, capital: bool = False) -> str:
    """Return the process of an operation as the subject or object of a sentence."""
    return f"{'Process' if capital else 'process'} {shortened(str(op.process), SHORT)}"


def at(op: Operation) -> str:
    """Return the line of an operation's answer in brackets after a blank; empty if it has no line."""
    return call_at(op) if op.returned_line is None else f" (line {op.returned_line})"


def call_at(op: Operation) -> str:
    """Return the line of an operation's invocation in brackets after a blank; empty if it has no line."""
    return "" if op.invoked_line is None else f" (line {op.invoked_line})"
