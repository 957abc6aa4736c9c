"""Converts the numbers that a broker's Python adapter (system file) returns to plain int and float.

Some client libraries use subclasses of these, which the lab can neither write into a history nor send to another
process.
"""

import dataclasses
from collections.abc import Iterable
from signal import Signals
from typing import Any, Final, TypeGuard, cast

from lab.systems.system_files.api import Delivery, Extent, Pending, Status

NUMBER_FIELDS: Final[dict[type, tuple[str, ...]]] = {
    Status: ("term", "end", "position"),
    Delivery: ("partition", "position"),
    Extent: ("first", "end", "count"),
    Pending: ("unacknowledged", "held"),
}
"""The fields of results that must be whole numbers."""


def is_whole(value: object) -> TypeGuard[int]:
    """Return whether a value is an int of any class but bool."""
    return isinstance(value, int) and not isinstance(value, bool)


def with_plain_numbers[Value](value: Value) -> Value:
    """Convert subclasses of int and float to plain int and float, also inside containers and dataclasses.

    Some client libraries return such subclasses, which the lab cannot serialize. Bools and signals are kept.
    """
    return cast(Value, _to_builtin_numbers(value))


def _to_builtin_numbers(value: Any) -> Any:
    """Return a value with subclasses of int and float converted to those types, recursively. A container without any is
    returned as the same object."""
    if is_whole(value):
        return value if isinstance(value, Signals) else int(value)  # a signal must keep its name
    if isinstance(value, float):
        return float(value)
    if isinstance(value, list | tuple) and (converted_by_key := _converted_members(enumerate(value))):
        return _with_replaced_items(value, converted_by_key)
    if isinstance(value, dict) and (converted_by_key := _converted_members(value.items())):
        return {**value, **converted_by_key}
    is_dataclass_instance = dataclasses.is_dataclass(value) and not isinstance(value, type)
    return _dataclass_with_builtin_numbers(value) if is_dataclass_instance else value


def _with_replaced_items(sequence: list[Any] | tuple[Any, ...], new_by_index: dict[int, Any]) -> Any:
    """Return a copy of a list or tuple with new items at some indexes."""
    items = [new_by_index.get(index, item) for index, item in enumerate(sequence)]
    return items if isinstance(sequence, list) else tuple(items)


def _dataclass_with_builtin_numbers(instance: Any) -> Any:
    """Return a dataclass with int and float in place of their subclasses; the same object if it holds none."""
    names = [field.name for field in dataclasses.fields(instance) if field.init]
    changes = _converted_members((name, getattr(instance, name)) for name in names)
    return dataclasses.replace(instance, **changes) if changes else instance


def _converted_members(members: Iterable[tuple[Any, Any]]) -> dict[Any, Any]:
    """Return by key the converted form of each member that is or contains a subclass of int or float."""
    converted = {}
    for key, member in members:
        plain = _to_builtin_numbers(member)
        if plain is not member:
            converted[key] = plain
    return converted
