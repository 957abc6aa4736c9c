"""Parses the regular lines of a JSON history into arrays with the C scanner, if it was built; see lines.c."""

import importlib
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

import numpy as np

from checkers.linearizability.formats.value_columns import Cells
from checkers.linearizability.operations import Byte, Int


@dataclass(frozen=True, slots=True, eq=False)
class Scanned:
    """The client events of a block of lines as columns, one row each; `events` includes those of the nemesis.

    `place` is the line of a row in the block, from 0, and `function` a number of `names`. `errors` and `nothing` are
    the rows with an error and with the value null. A value is in `first`, a pair in `first` and `second`. `keys` exist
    if an event has one. `clock` tells whether any time differs from the event's index.
    """

    events: int
    place: Int
    process: Int
    time: Int
    type: Byte
    function: Byte
    names: tuple[str, ...]
    clock: bool
    errors: list[int]
    nothing: list[int]
    first: Cells
    second: Cells | None
    keys: Cells | None


type Scan = Callable[[bytes, int, bool], Scanned | None]
"""Takes (block of lines, first index, whether unknown members are ignored); returns None if a line is not regular.

For lines without an index it takes the complement `~` of the number of the first event.
"""


def _cells(scanned: bytes | list[str | None]) -> Cells:
    return np.frombuffer(scanned, np.int64) if isinstance(scanned, bytes) else scanned


def _compiled() -> Any:
    try:
        return importlib.import_module("checkers.linearizability.formats._lines")
    except ImportError:
        return None


_LINES: Final = _compiled()


def _load() -> Scan | None:
    compiled = _LINES
    if compiled is None:
        return None

    def scan(block: bytes, first_index: int, unknown_members: bool) -> Scanned | None:
        scanned = compiled.scan(block, first_index, unknown_members)
        if scanned is None:
            return None
        events, rows, *columns, names, clock, errors, nulls, first_values, second_values, keys = scanned
        place, process, time, kind, function = columns
        return Scanned(
            events=events,
            place=np.frombuffer(place, np.int64, rows),
            process=np.frombuffer(process, np.int64, rows),
            time=np.frombuffer(time, np.int64, rows),
            type=np.frombuffer(kind, np.uint8, rows),
            function=np.frombuffer(function, np.uint8, rows),
            names=names, clock=clock, errors=errors, nothing=nulls,
            first=_cells(first_values),
            second=None if second_values is None else _cells(second_values),
            keys=None if keys is None else _cells(keys),
        )  # fmt: skip

    return scan


SCAN: Final = _load()
"""The scanner, None if it was not built; the decoder then reads everything, slower."""

TO_OBJECTS: Final[Callable[[bytes, int], tuple[bytes | None, int]] | None] = getattr(_LINES, "objects", None)
"""As `TO_JSON`, for maps with any values.

It takes and returns flags of the kinds of names among them; see `edn_to_json`.
"""

TO_JSON: Final[Callable[[bytes, int], bytes | None] | None] = getattr(_LINES, "json", None)
"""Takes (block of Jepsen's maps, first index); returns the same events as JSON lines, None if anything is not plain.

Maps without an index get one, unless the first index is negative.
"""
