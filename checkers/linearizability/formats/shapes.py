"""Validates each operation's value, such as `[from, to]` for `cas`, and splits it into argument and result.

A value of another shape is refused with its line: guessing what a history may have meant would give false verdicts.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec

from checkers.linearizability.formats.keys import QUEUES
from checkers.linearizability.formats.opened_file import FailedCas
from checkers.linearizability.formats.recording import FAIL, INFO, OK, Result, Shape, ShapeError
from checkers.linearizability.models import OPERATIONS, STEPS

UNSET: Final = msgspec.UNSET

Converter = Callable[[Any, int, Any, bool], Result]
"""Converts an operation of a model: (invoked value, type of completion, completed value, has error) to a `Result`."""


def _value_text(value: Any) -> str:
    text = "nothing" if value is UNSET else msgspec.json.encode(value).decode()
    return text if len(text) <= 80 else f"{text[:77]}..."


def _asked(reason: str) -> ShapeError:
    return ShapeError(reason, completed=False)


def _answered(reason: str) -> ShapeError:
    return ShapeError(reason, completed=True)


def _null(value: Any) -> bool:
    return value is None or value is UNSET


def same(first: Any, second: Any) -> bool:
    """Tell whether two JSON values are the same; true and 1 are not."""
    if first.__class__ is not second.__class__:
        numbers = first.__class__ in (int, float) and second.__class__ in (int, float)
        return numbers and bool(first == second)
    if first.__class__ is list:
        return len(first) == len(second) and all(map(same, first, second, strict=False))
    if first.__class__ is dict:
        return first.keys() == second.keys() and all(same(value, second[key]) for key, value in first.items())
    return bool(first == second)


def _pair(value: Any, expected: str, fault: Callable[[str], ShapeError]) -> list[Any]:
    if value.__class__ is list and len(value) == 2:
        return list(value)
    raise fault(f"the value must be {expected}, not {_value_text(value)}")


def _outcome(kind: int) -> str:
    return "ok" if kind == OK else "fail" if kind == FAIL else "info"


def _echo(argument: Any, kind: int, result: Any) -> None:
    """Check the answer of an operation without a result: it repeats the argument, or is null or true."""
    if kind == OK and not _null(result) and result is not True and not same(result, argument):
        raise _answered(
            f"answers {_value_text(result)}, but the invocation has {_value_text(argument)}: this completion belongs "
            "to another operation"
        )


def _no_argument(argument: Any) -> None:
    if not _null(argument):
        raise _asked(f"the value of this invocation must be null, not {_value_text(argument)}")


def _given(result: Any) -> Any:
    if result is UNSET:
        raise _answered("the value is missing: null would mean that the answer was null")
    return result


def _read(argument: Any, kind: int, result: Any, _error: bool) -> Result:
    _no_argument(argument)
    if kind == OK:
        return "ok", None, _given(result)
    return _outcome(kind), None, None if result is UNSET or kind == FAIL else result


def _register_read(argument: Any, kind: int, result: Any, error: bool) -> Result:
    """Convert a read. Some tools write the value that was read into the invocation too."""
    if not _null(argument) and kind == OK and not same(argument, result):
        raise _answered(f"read {_value_text(result)}, but the invocation already says {_value_text(argument)}")
    return _read(None, kind, result, error)


def _write(argument: Any, kind: int, result: Any, _error: bool) -> Result:
    if argument is UNSET:
        raise _asked("the value to write is missing")
    _echo(argument, kind, result)
    return _outcome(kind), argument, None


def _cas(failed: FailedCas) -> Converter:
    def arm(argument: Any, kind: int, result: Any, error: bool) -> Result:
        pair = _pair(argument, "[from, to]", _asked)
        if kind == OK and result is False:
            return "ok", pair, False
        _echo(argument, kind, result)
        if kind == FAIL and failed == "observed" and not error:
            return "ok", pair, False
        return _outcome(kind), pair, True if kind == OK else None

    return arm


def _token(_asked_value: Any, kind: int, answer: Any, _error: bool) -> Result:
    return _outcome(kind), None, True if kind == OK and answer is True else None


def _enqueue(argument: Any, kind: int, result: Any, _error: bool) -> Result:
    if argument is UNSET:
        raise _asked("the value to enqueue is missing")
    if _null(argument):
        raise _asked("null cannot be put in: a dequeue that answers null found nothing")
    _echo(argument, kind, result)
    return _outcome(kind), argument, None


def _members(result: Any) -> list[Any]:
    if result is None:  # Go writes an empty list as null
        return []
    if result.__class__ is not list:
        raise _answered(f"the answer must be a list, not {_value_text(result)}")
    return list(result)


def _listed(argument: Any, kind: int, result: Any, _error: bool) -> Result:
    _no_argument(argument)
    if kind == OK:
        return "ok", None, _members(_given(result))
    return _outcome(kind), None, None if _null(result) or kind == FAIL else _members(result)


def _offset(value: Any, fault: Callable[[str], ShapeError]) -> int:
    if value.__class__ is not int or not 0 <= value < 1 << 62:
        raise fault(f"an offset is a whole number from 0, not {_value_text(value)}")
    return int(value)


def _log_append(argument: Any, kind: int, result: Any, _error: bool) -> Result:
    pair = _pair(argument, "[null, value]", _asked)
    if pair[0] is not None or pair[1] is None:
        raise _asked(f"append takes [null, value], not {_value_text(argument)}")
    if kind == FAIL or _null(result) or result is True:
        return _outcome(kind), pair, None if kind != OK else [None, pair[1]]
    offset, value = _pair(result, "[offset, value]", _answered)
    if not same(value, pair[1]):
        raise _answered(f"answers for {_value_text(value)}, but appended was {_value_text(pair[1])}")
    if offset is None:
        return _outcome(kind), pair, [None, value] if kind == OK else None
    return _outcome(kind), pair, [_offset(offset, _answered), value]


def _log_read(argument: Any, kind: int, result: Any, _error: bool) -> Result:
    pair = _pair(argument, "[offset, null]", _asked)
    offset = _offset(pair[0], _asked)
    if pair[1] is not None:
        raise _asked(f"read takes [offset, null], not {_value_text(argument)}")
    if kind != OK and (_null(result) or kind == FAIL or same(result, argument)):
        return _outcome(kind), [offset, None], None
    offset_and_value = _pair(_given(result), "[offset, value], or [offset, null] at the end", _answered)
    if _offset(offset_and_value[0], _answered) != offset:
        raise _answered(f"answers for offset {offset_and_value[0]}, but the invocation has offset {offset}")
    return _outcome(kind), [offset, None], offset_and_value


def _key(pair: list[Any], fault: Callable[[str], ShapeError]) -> Any:
    if pair[0] is None or pair[0].__class__ is list or pair[0].__class__ is dict:
        raise fault(f"a key is a string or a number, not {_value_text(pair[0])}")
    return pair[0]


def _text(value: Any, texts: bool, fault: Callable[[str], ShapeError]) -> Any:
    if texts and value.__class__ is not str:
        raise fault(f"values of kv-append are strings, not {_value_text(value)}")
    return value


def _get(texts: bool) -> Converter:
    def arm(argument: Any, kind: int, result: Any, _error: bool) -> Result:
        pair = _pair(argument, "[key, null]", _asked)
        key = _key(pair, _asked)
        if pair[1] is not None:
            raise _asked(f"get takes [key, null], not {_value_text(argument)}")
        if kind != OK and (_null(result) or kind == FAIL or same(result, argument)):
            return _outcome(kind), pair, None
        key_and_value = _pair(_given(result), "[key, value]", _answered)
        if not same(_key(key_and_value, _answered), key):
            raise _answered(
                f"answers for key {_value_text(key_and_value[0])}, but the invocation has {_value_text(key)}"
            )
        _text(key_and_value[1], texts, _answered)
        return _outcome(kind), pair, key_and_value

    return arm


def _put(texts: bool) -> Converter:
    def arm(argument: Any, kind: int, result: Any, _error: bool) -> Result:
        pair = _pair(argument, "[key, value]", _asked)
        _key(pair, _asked)
        _text(pair[1], texts, _asked)
        _echo(argument, kind, result)
        return _outcome(kind), pair, None

    return arm


def _steps(value: Any, fault: Callable[[str], ShapeError]) -> list[list[Any]]:
    if value.__class__ is not list:
        raise fault(f'a txn is a list of ["read"|"write", key, value], not {_value_text(value)}')
    steps = []
    for step in value:
        if step.__class__ is not list or len(step) != 3 or step[0].__class__ is not str or step[0] not in STEPS:
            raise fault(f'a step is ["read"|"write", key, value], not {_value_text(step)}')
        _key(step[1:], fault)
        steps.append([STEPS[step[0]], step[1], step[2]])
    return steps


def _txn(argument: Any, kind: int, result: Any, _error: bool) -> Result:
    steps = _steps(argument, _asked)
    if any(step[0] == "read" and step[2] is not None for step in steps):
        raise _asked("a read of a txn is invoked with null")
    if kind == FAIL or (kind == INFO and (_null(result) or same(result, argument))):
        return _outcome(kind), steps, None
    if _null(result) and all(step[0] != "read" for step in steps):
        return "ok", steps, steps
    answered_steps = _steps(_given(result), _answered)
    has_same_steps = len(answered_steps) == len(steps) and all(
        invoked_step[0] == answered_step[0]
        and same(invoked_step[1], answered_step[1])
        and (invoked_step[0] == "read" or same(invoked_step[2], answered_step[2]))
        for invoked_step, answered_step in zip(steps, answered_steps, strict=True)
    )
    if not has_same_steps:
        raise _answered(f"answers {_value_text(result)}, which are not the steps of {_value_text(argument)}")
    return _outcome(kind), steps, answered_steps


def _converters(failed: FailedCas) -> Mapping[str, Mapping[str, Converter]]:
    return {
        "register": {"read": _register_read, "write": _write},
        "cas-register": {"read": _register_read, "write": _write, "cas": _cas(failed)},
        "mutex": {"acquire": _token, "release": _token},
        "fifo-queue": {"enqueue": _enqueue, "dequeue": _read},
        "total-queue": {"enqueue": _enqueue, "dequeue": _read, "drain": _listed},
        "set": {"add": _enqueue, "read": _listed},
        "append-log": {"append": _log_append, "read": _log_read},
        "kv": {"get": _get(False), "put": _put(False)},
        "kv-append": {"get": _get(True), "put": _put(True), "append": _put(True)},
        "multi-register": {"txn": _txn},
    }


def _unchanged(_f: str, argument: Any, kind: int, result: Any, _error: bool) -> Result:
    """Return the values as the file has them, for a user's own model."""
    argument = None if argument is UNSET else argument
    return _outcome(kind), argument, None if result is UNSET or kind == FAIL else result


def _set_full(f: str, argument: Any, kind: int, result: Any, error: bool) -> Result:
    """Check what a read of `set-full` shows, and return other values as the file has them."""
    return _unchanged(f, argument, kind, _members(_given(result)) if f == "read" and kind == OK else result, error)


def functions(model: str) -> tuple[str, ...]:
    """Return the names of a built-in model's operations."""
    return OPERATIONS.get(model) or tuple(_converters("dropped")[model])


def shape_of(model: str | None, failed_cas: FailedCas = "dropped") -> Shape:
    """Return the function that checks and converts the values of a model's operations, None for a user's model."""
    if model == "set-full":
        return _set_full
    if model is None or model in OPERATIONS:
        return _unchanged
    arms = _converters(failed_cas)[model]
    known = " and ".join(arms) if len(arms) < 3 else ", ".join(arms)

    def shape(f: str, argument: Any, kind: int, result: Any, error: bool) -> Result:
        arm = arms.get(f)
        if arm is None:
            raise _asked(f"{f!r} is not an operation of {model}, which has {known}: another model, or another history")
        return arm(argument, kind, result, error)

    return shape


SYNONYMS: Final[Mapping[str, Mapping[str, str]]] = {
    "register": {
        "r": "read",
        "get": "read",
        "w": "write",
        "set": "write",
        "put": "write",
        "compareandset": "cas",
        "compareandswap": "cas",
    },
    "mutex": {"lock": "acquire", "unlock": "release"},
    "queue": {
        **dict.fromkeys(("send", "produce", "publish", "offer"), "enqueue"),
        **dict.fromkeys(("receive", "recv", "consume", "poll", "take"), "dequeue"),
    },
    "set": {"insert": "add", "broadcast": "add"},
    "counter": {**dict.fromkeys(("increment", "incr", "inc"), "add"), "get": "read"},
    "kv": {"read": "get", "r": "get", "write": "put", "w": "put", "set": "put"},
}
"""Other names of the same operations."""

STORING: Final = frozenset({"write", "put", "cas", "append", "add", "enqueue", "transfer"})
"""Operations of the built-in models that store something."""


def operation_synonyms(model: str) -> Mapping[str, str]:
    """Return the other names of a model's operations."""
    family = "queue" if model in QUEUES else model.removeprefix("cas-").partition("-")[0]
    return SYNONYMS.get(family, {})
