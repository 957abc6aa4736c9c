"""Tells which value an operation on a register or key-value store read or wrote, and which writes it may have seen."""

from collections.abc import Iterable
from typing import Any, Final

from checkers.linearizability.encoding import comparable, return_time
from checkers.linearizability.operations import Operation

NOTHING: Final = object()
"""Stands for the value of an operation that finds none, or writes none."""


def found(op: Operation) -> Any:
    """Return the value that an answered operation found in its register."""
    if op.f == "cas":
        return NOTHING if op.result is False else op.argument[0]
    return op.result if op.f == "read" else (op.result or op.argument)[1] if op.f == "get" else NOTHING


def written(op: Operation) -> Any:
    """Return the value that an operation wrote, or may have written. A swap of a value for itself only finds it."""
    if op.outcome == "fail" or (op.f == "cas" and (op.result is False or same(*op.argument))):
        return NOTHING
    return op.argument if op.f == "write" else op.argument[1] if op.f in ("put", "cas") else NOTHING


def same(value: Any, other: Any) -> bool:
    """Tell whether the checkers take two values as equal. `NOTHING` is equal to no value."""
    return value is not NOTHING and other is not NOTHING and comparable(value) == comparable(other)


def writers(finder: Operation, operations: Iterable[Operation]) -> list[Operation]:
    """Return the operations on the same register that can have written the value which an operation found."""
    value = found(finder)
    return [op for op in operations if op.invoked <= return_time(finder) and same(written(op), value)]
