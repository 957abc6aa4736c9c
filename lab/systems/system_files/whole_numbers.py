"""Accepts the numbers that a system file returns. Some client libraries use subclasses of int and float for them, which
the lab can neither write into a history nor send to another process."""

import copy
import dataclasses
from typing import Any, TypeGuard, TypeVar, cast

Value = TypeVar("Value")


def is_whole(value: object) -> TypeGuard[int]:
    """Return whether a value is an int of any class but bool."""
    return isinstance(value, int) and not isinstance(value, bool)


def with_plain_numbers(value: Value) -> Value:
    """Return a copy of a value with int and float in place of their subclasses, also inside of lists, tuples,
    dictionaries and dataclasses."""
    return cast(Value, _plain(value))


def _plain(value: Any) -> Any:
    if is_whole(value):
        return int(value)
    if isinstance(value, float):
        return float(value)
    if isinstance(value, list):
        return [_plain(item) for item in value]
    if isinstance(value, tuple):
        return tuple(_plain(item) for item in value)
    if isinstance(value, dict):
        return {key: _plain(item) for key, item in value.items()}
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        plain = copy.copy(value)
        for field in dataclasses.fields(value):
            object.__setattr__(plain, field.name, _plain(getattr(value, field.name)))  # it may be frozen
        return plain
    return value
