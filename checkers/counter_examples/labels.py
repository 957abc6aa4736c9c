"""Formats the values and operations of a history as short labels for reports, such as `r(x) → 1`."""

from collections.abc import Sequence
from typing import Any, Final

import msgspec

from checkers.linearizability.encoding import is_pending
from checkers.linearizability.operations import Operation
from checkers.linearizability.refusals import is_refused

SHORT: Final = 24
"""The length of a value in a sentence."""

_PAIRS: Final = ("kv", "kv-append", "append-log")
_EMPTY_ANSWERS: Final = {"dequeue": "empty", "read": "null"}


def shortened(text: str, size: int) -> str:
    """Return at most `size` characters of a text: its beginning and its end, since values often differ only there."""
    return text if len(text) <= size else f"{text[: size // 3]}…{text[len(text) - (size - size // 3 - 1) :]}"


def shown(value: Any, size: int = SHORT) -> str:
    """Return a value as JSON of at most `size` characters; a value that JSON cannot hold as Python prints it."""
    try:
        text = str(value) if value.__class__ is int else msgspec.json.encode(value).decode()
    except TypeError, ValueError, msgspec.MsgspecError:
        text = ascii(value)
    return shortened(text, size)


def transaction_steps(op: Operation) -> Sequence[Sequence[Any]]:
    """Return the steps of a transaction, with the values that it read if it was answered."""
    steps: Sequence[Sequence[Any]] = op.result if isinstance(op.result, list | tuple) else op.argument or ()
    return steps


def step_label(step: Sequence[Any], size: int, *, answered: bool) -> str:
    """Return a step of a transaction: `r(x) → 1`, `append(x, 2)`."""
    name, key, value = step
    key_text = shortened(key, SHORT) if key.__class__ is str else shown(key)
    if name in ("r", "read"):
        return f"{name}({key_text}) → {shown(value, size) if answered else '?'}"
    return f"{name}({key_text}, {shown(value, size)})"


def label(op: Operation, model: str | None, size: int = SHORT) -> str:
    """Return an operation as people write it, with values of at most `size` characters: `write(3)`, `read() → 1`.

    `model` is the name of a built-in model, or None for a user's own.
    """
    if is_refused(op):
        return f"{label(msgspec.structs.replace(op, result=None), model, size)} → false"
    answered = op.outcome == "ok" and not is_pending(op)
    if model is not None and op.f == "txn":
        text = ", ".join(step_label(step, size, answered=answered) for step in transaction_steps(op))
        return shortened(text, 6 * size) or "txn()"
    argument, result = _argument_and_result(op, model, size)
    if result is None and answered and op.argument is None:
        result = _EMPTY_ANSWERS.get(op.f, "null" if model is None else None)
    call = f"{shortened(op.f, SHORT)}({argument})"
    return call if result is None else f"{call} → {result}"


def _argument_and_result(op: Operation, model: str | None, size: int) -> tuple[str, str | None]:
    """Return the texts of the argument and of the result, which is None if it says nothing more."""
    argument = op.argument
    result = op.result
    if model in _PAIRS and _is_pair(pair := result if _is_pair(result) else argument):
        if op.f in ("get", "read"):
            answer = "end of log" if pair[1] is None and op.f == "read" else shown(pair[1], size)
            return shown(pair[0], size), None if result is None else answer
        if model == "append-log":
            return shown(pair[1], size), None if result is None or pair[0] is None else f"offset {pair[0]}"
        return f"{shown(pair[0], size)}, {shown(pair[1], size)}", None
    if model is not None and op.f == "cas" and _is_pair(argument):
        return f"{shown(argument[0], size)}, {shown(argument[1], size)}", "false" if result is False else None
    argument_text = "" if argument is None else shown(argument, size)
    says_nothing = result is None or (model is not None and argument is not None and result in (True, argument))
    return argument_text, None if says_nothing else shown(result, size)


def _is_pair(value: Any) -> bool:
    return isinstance(value, list | tuple) and len(value) == 2


def lines_text(op: Operation) -> str:
    """Return the lines of an operation in its file: `line 3` or `lines 3–7`; empty if it has none."""
    first = op.invoked_line
    last = op.returned_line
    if first is None:
        return ""
    return f"line {first}" if last in (None, first) else f"lines {first}–{last}"
