"""Shrinks a counter-example of transactions, by steps that cannot turn a legal history into an illegal one.

One step leaves out a value and every read of it, as if it had never been written. The other leaves out a transaction
from which the others read nothing.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Any, Final

import msgspec

from checkers.linearizability.operations import Operation
from checkers.linearizability.transactions.transaction import Key, hashable_value

Value = tuple[Key, Key]
Shrink = Callable[[Sequence[Any], Callable[[list[Any]], bool]], list[Any]]

READ: Final = "r"


def minimize_transactions(
    whole: list[Operation],
    proof: Sequence[Operation],
    take: Callable[[list[Operation]], list[Operation] | None],
    shrink: Shrink,
) -> list[Operation]:
    """Return a part that `take` still accepts; the values that the transactions of `proof` wrote are tried first."""
    proof_values = _written_values(proof)
    values = proof_values if take(_with_values_only(whole, set(proof_values))) else _written_values(whole)

    def only(kept_values: Iterable[Value]) -> list[Operation]:
        return _with_values_only(whole, set(kept_values))

    kept = shrink(values, lambda kept_values: take(only(kept_values)) is not None)
    operations = only(kept) if len(kept) < len(values) or values is proof_values else whole
    observed = {value for op in operations for value in _values_read_by(op)}
    unobserved = [at for at, op in enumerate(operations) if not observed.intersection(_values_written_by(op))]

    def without(kept: Iterable[int]) -> list[Operation]:
        left_out = set(unobserved).difference(kept)
        return [op for at, op in enumerate(operations) if at not in left_out]

    return without(shrink(unobserved, lambda kept_values: take(without(kept_values)) is not None))


def _values_written_by(op: Operation) -> list[Value]:
    """Return the values that a transaction wrote, as (key, value)."""
    return [(hashable_value(key), hashable_value(value)) for name, key, value in op.argument if name != READ]


def _written_values(operations: Iterable[Operation]) -> list[Value]:
    """Return the values that transactions wrote, each once."""
    return list(dict.fromkeys(value for op in operations for value in _values_written_by(op)))


def _values_read_by(op: Operation) -> list[Value]:
    """Return the values that a transaction read from others."""
    own_values = set(_values_written_by(op))
    observed = []
    for name, key, value in op.result or () if op.outcome == "ok" else ():
        if name == READ:
            items = value if value.__class__ is list else [value]
            observed += [
                observed_value
                for item in items
                if (observed_value := (hashable_value(key), hashable_value(item))) not in own_values
            ]
    return observed


def _with_values_only(operations: Sequence[Operation], kept: Collection[Value]) -> list[Operation]:
    """Return the history as if only the values in `kept` had ever been written."""
    keys = {key for key, _ in kept}

    def steps(recorded_steps: Any) -> Any:
        if recorded_steps is None:
            return None
        kept_steps = []
        for name, key, value in recorded_steps:
            hashable_key = hashable_value(key)
            if name == READ and value.__class__ is list and hashable_key in keys:
                kept_steps.append([name, key, [item for item in value if (hashable_key, hashable_value(item)) in kept]])
            elif (hashable_key, hashable_value(value)) in kept or (
                name == READ and value is None and hashable_key in keys
            ):
                kept_steps.append([name, key, value])
        return kept_steps

    def only(op: Operation) -> Operation:
        answered = steps(op.result if op.result.__class__ is list else op.argument)
        invoked = [[name, key, None if name == READ else value] for name, key, value in answered]
        return msgspec.structs.replace(op, argument=invoked, result=answered if op.outcome == "ok" else None)

    changed = [only(op) for op in operations]
    return [op for op in changed if op.result or (op.outcome != "ok" and op.argument)]
