"""`Transaction`: the values that one transaction read from others and those that it wrote, for finding dependencies."""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final

import msgspec

from checkers.linearizability.encoding import canonical, shape_error
from checkers.linearizability.operations import Operation
from checkers.linearizability.sentences import value_text

Key = Hashable
_SEQUENCES: Final = (list, tuple)


class Transaction(msgspec.Struct):
    """One transaction: `reads` are (key, value read from others), `writes` the values by key in the order written."""

    row: int
    outcome: str
    reads: list[tuple[Key, Any]] = msgspec.field(default_factory=list)
    writes: dict[Key, list[Key]] = msgspec.field(default_factory=dict)
    inconsistent_reads: list[tuple[Key, Any]] = msgspec.field(default_factory=list)
    """Reads that contradict what the transaction itself wrote or read before."""
    appended_before: list[int] = msgspec.field(default_factory=list)
    """For each read of a list, how many values the transaction had appended to that list before."""


@dataclass(frozen=True, slots=True)
class Anomaly:
    """An anomaly whatever the order of transactions: its name, the transactions that prove it, and a sentence."""

    name: str
    rows: tuple[int, ...]
    text: str


def hashable_value(value: Any) -> Key:
    """Return a hashable value that stands for a JSON value."""
    return value if value.__class__ is str or value.__class__ is int else canonical(value)


def original_value(key: Key) -> Any:
    """Return the value that `hashable_value` was given."""
    return msgspec.json.decode(key[1]) if isinstance(key, tuple) else key


def lost_updates(reads: Iterable[tuple[int, Key, Hashable]]) -> list[Anomaly]:
    """Return the pairs of transactions that read the same version of a key and both changed that key.

    `reads` are (row, key, version) of the reads of keys that their transaction also wrote. Neither of a pair saw the
    other's write, whichever came first, which only read committed allows.
    """
    first_reader: dict[tuple[Key, Hashable], int] = {}
    lost = []
    for row, key, version in dict.fromkeys(reads):
        other = first_reader.setdefault((key, version), row)
        if other != row:
            text = (
                f"changed {value_text(original_value(key))}, and so did another transaction that had read the same "
                "version of it: neither saw the other's update"
            )
            lost.append(Anomaly("lost-update", (other, row), text))
    return lost


def steps_of(op: Operation, writing: str) -> Iterator[Sequence[Any]]:
    """Yield the steps of a transaction with the values that it read. Raises HistoryError for another shape.

    The answer of a transaction that only writes may be null or true; one that reads has to tell what it read.
    """
    is_answered = op.outcome == "ok" and op.result is not None and op.result is not True
    steps = op.result if is_answered else op.argument
    if steps.__class__ is not list:
        raise shape_error(op, f"a transaction is a list of steps, not {steps!r}")
    invoked_steps = steps if op.argument is None else op.argument
    if len(invoked_steps) != len(steps):
        raise shape_error(op, f"answers {steps!r}, which are not the steps of {invoked_steps!r}")
    names = ("r", writing)
    for step, invoked_step in zip(steps, invoked_steps, strict=False):
        if step.__class__ not in _SEQUENCES or len(step) != 3 or step[0] not in names:
            raise shape_error(op, f'a step is ["r", key, value] or ["{writing}", key, value], not {step!r}')
        if step is not invoked_step and (
            step[0] != invoked_step[0] or step[1] != invoked_step[1] or (step[0] != "r" and step[2] != invoked_step[2])
        ):
            raise shape_error(
                op,
                f"answers {step!r}, but the invocation has {invoked_step!r}: this completion belongs to another "
                f"operation",
            )
        if not is_answered and op.outcome == "ok" and step[0] == "r" and step[2] is None:
            raise shape_error(op, "is ok, but does not say what it read")
        yield step


def require_transactions(operations: Sequence[Operation]) -> None:
    """Raise HistoryError for an operation that is not a transaction."""
    for op in operations:
        if op.f != "txn":
            raise shape_error(op, "the model has transactions (txn) only")
