"""Loads the C extension (checkers/core) that parses the simple lines of a history or a replica's log dump quickly.

checkers/core/events.c says which lines are simple. The reader stops at every other line, and the typed decoder of
msgspec reads that one. Without the compiled reader the decoder reads all lines: slower, and with the same result.
"""

import importlib
from collections.abc import Mapping
from typing import Any, Final, Protocol

type Tables = tuple[Any, ...]
"""The tables of a `HistoryBuilder` that the reader appends to, in the order of `state` in checkers/core/events.c."""


class CompiledReader(Protocol):
    """The compiled reader. Its functions read a block of lines from byte `at` on, and stop at the first that is not
    simple."""

    def take_events(self, block: bytes, at: int, count: int, time: int, tables: Tables, /) -> tuple[int, int, int]:
        """Append events to the tables of a builder.

        `count` is the index of the next event, `time` the time of the last one. Returns `at`, `count` and `time` after
        the last event that was read.
        """
        ...

    def take_records(
        self,
        block: bytes,
        at: int,
        rows: bytearray,
        queues: dict[Any, int],
        names: list[str],
        values: Mapping[Any, int],
        /,
    ) -> int:
        """Append a row of nine 64-bit numbers to `rows` for each record of a replica's dump, and return the new
        `at`.

        A queue that is not in `queues` yet gets the next number there and in `names`; an unknown value is written as
        -1.
        """
        ...


LAYOUT: Final = 3
"""The version of the tables and rows. A compiled reader that was built for another version is not used."""


def _load() -> CompiledReader | None:
    try:
        compiled: Any = importlib.import_module("checkers._core")
    except ImportError:
        return None
    reader: CompiledReader | None = compiled if getattr(compiled, "LAYOUT", 1) == LAYOUT else None
    return reader


COMPILED_READER: Final = _load()
"""The compiled reader; None if it was not built, or was built for an older version of the tables."""
