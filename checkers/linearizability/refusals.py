"""Recognizes `false` as the answer to a change: the change was refused, so it took no effect.

A refused operation has the outcome `fail` and the result False. A compare-and-set is not among them: its `false` is an
observation of the register.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final

import msgspec

from checkers.linearizability.operations import Operation

NO_CHANGES: Final = frozenset({"read", "get", "cas"})
"""The operations of the built-in models whose `false` tells what the object holds."""

SUCCESS_FLAGS: Final = ("ok", "success", "succeeded")
"""The names of the member by which an answer that is an object tells whether the operation succeeded."""

_QUEUES: Final = ("fifo-queue", "total-queue")
_PAIRS: Final = ("append-log", "kv", "kv-append")
"""The models whose arguments are pairs, and whose echoes repeat the whole pair."""


def is_refusal(model: str, argument: Any, answer: Any) -> bool:
    """Tell whether the answer to a change is `false`, `[key, false]` or `{"ok": false}`, and no echo of the argument.

    A pair is no refusal in a queue, where it may answer a batch of two values.
    """
    if answer is False:
        value = argument[1] if _is_pair(argument) and model not in _PAIRS else argument
        return value is not False
    if answer.__class__ is dict:
        has_flag = any(str(name).lower() in SUCCESS_FLAGS and flag is False for name, flag in answer.items())
        return has_flag and not any(answer.values()) and answer != argument
    if not _is_pair(answer) or answer[1] is not False or model in _QUEUES:
        return False
    return _is_pair(argument) and argument[0] == answer[0] and argument[1] is not False


def holds_false(values: Iterable[Any]) -> bool:
    """Tell whether `false` is among the values or batches put into a queue, so that a dequeue may return it."""
    return any(
        value is False or (isinstance(value, list | tuple) and any(item is False for item in value)) for value in values
    )


def is_refused(op: Operation) -> bool:
    """Tell whether an operation failed by the answer `false`."""
    return op.outcome == "fail" and op.result is False


def mark_refused_operations(operations: Sequence[Operation], model: str, init: Any) -> Sequence[Operation]:
    """Return the operations, with each change that was answered `false` marked as failed; the same sequence if there is
    none.

    `init` is the initial state, from which a dequeue may have taken the value `false`.
    """
    no_changes = NO_CHANGES
    if model in _QUEUES and holds_false([init, *(op.argument for op in operations if op.f == "enqueue")]):
        no_changes |= {"dequeue"}
    refused = {
        place
        for place, op in enumerate(operations)
        if op.result is not None
        and op.f not in no_changes
        and op.outcome == "ok"
        and op.returned is not None
        and is_refusal(model, op.argument, op.result)
    }
    if not refused:
        return operations
    return [
        msgspec.structs.replace(op, outcome="fail", result=False) if place in refused else op
        for place, op in enumerate(operations)
    ]


def _is_pair(value: Any) -> bool:
    """Tell whether a value is a list or a tuple of two, such as `[key, value]`."""
    return isinstance(value, list | tuple) and len(value) == 2
