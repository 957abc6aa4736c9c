"""Encodes long histories as the checker's integer arrays and splits them by key, without an object per operation.

This works for regular histories only: integers or strings as values, each in its place. For any other history `encode`
returns None. Its operations are then made and checked one by one, which also finds the message for a mistake.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import Any, Final

import numpy as np
import numpy.typing as npt

from checkers.linearizability.formats.recording import FAIL, INFO, OK, RecordedOperations
from checkers.linearizability.formats.value_columns import Column
from checkers.linearizability.operations import NEVER, NULL, Code, Int, Mask, Operations

ENCODED: Final = ("append-log", "fifo-queue", "register")
"""The models that have this fast encoding."""


class _Irregular(Exception):
    """The history is not regular."""


def encode(operations: RecordedOperations, model: str | None) -> Operations | None:
    """Return the columns of a queue's, a log's or a register's operations; None where they are irregular."""
    encoders: dict[str, type[_QueueEncoder] | type[_LogEncoder] | type[_RegisterEncoder]] = {
        "fifo-queue": _QueueEncoder,
        "append-log": _LogEncoder,
        "register": _RegisterEncoder,
    }
    encoder = encoders.get(model or "")
    if encoder is None:
        return None
    try:
        return encoder(operations).columns()
    except _Irregular:
        return None


def split_by_key(columns: Operations, operations: RecordedOperations) -> dict[Any, Operations]:
    """Return the columns of each object by its key."""
    keys = operations.recording.keys
    assert keys is not None
    assert columns.a is not None
    source_rows = np.asarray(columns.row_source)
    key_numbers = keys.ids[operations.pairs.invoke[source_rows]]
    by_key = np.argsort(key_numbers, kind="stable")
    first_rows = np.flatnonzero(np.diff(key_numbers[by_key], prepend=NULL)).tolist()
    parts: dict[Any, Operations] = {}
    for low, high in pairwise([*first_rows, len(by_key)]):
        rows = by_key[low:high]
        first_source = int(source_rows[rows.item(0)])
        first_event = int(operations.pairs.invoke[first_source])
        parts[keys[first_event]] = Operations(
            call=columns.call[rows],
            ret=columns.ret[rows],
            f=columns.f[rows],
            a=columns.a[rows],
            b=None if columns.b is None else columns.b[rows],
            names=columns.names,
            source=columns.source,
            row_source=source_rows[rows],
        )
    return parts


def _require(is_regular: bool | np.bool_) -> None:
    """Raise `_Irregular` unless a condition of regular histories holds."""
    if not is_regular:
        raise _Irregular


class _Encoder:
    """The operations as rows: their events, their outcome, and which of the model's two names they have."""

    names: tuple[str, str]

    def __init__(self, operations: RecordedOperations) -> None:
        recording = operations.recording
        self.operations = operations
        self.values = recording.values
        self.invoke = operations.pairs.invoke
        self.complete = operations.pairs.complete
        _require(set(recording.names) <= set(self.names))
        number = {name: place for place, name in enumerate(recording.names)}
        self.writes: Mask = recording.function[self.invoke] == number.get(self.names[0], -1)
        self.outcome: Int = np.where(self.complete >= 0, recording.type[self.complete], INFO)
        self.ok: Mask = self.outcome == OK
        self.unknown: Mask = self.outcome == INFO

    def both(self, column: Column) -> tuple[Int, Int]:
        """Return the ids of a column at the invocations and at the completions, `NULL` where nothing completed."""
        _require(column.kind != "plain")
        completed = np.where(self.complete >= 0, column.ids[self.complete], NULL)
        return column.ids[self.invoke], completed

    def rows(
        self, kept: Mask, code: npt.NDArray[np.uint8], a: Int, b: Int | None, names: Sequence[Any] | None
    ) -> Operations:
        """Return the columns of the rows in `kept`."""
        time = self.operations.recording.time
        call, end = (
            (time[self.invoke], time[self.complete]) if self.operations.by_time else (self.invoke, self.complete)
        )
        ret = np.where(self.unknown, NEVER, end)
        return Operations(
            call=call[kept],
            ret=ret[kept],
            f=code[kept],
            a=a[kept],
            b=None if b is None else b[kept],
            names=names,
            source=self.operations,
            row_source=np.flatnonzero(kept),
        )


class _QueueEncoder(_Encoder):
    names = ("enqueue", "dequeue")

    def columns(self) -> Operations:
        """Return the columns."""
        _require(not self.values.pairs)
        invoked, completed = self.both(self.values.one)
        enqueues = self.writes
        dequeues = ~self.writes
        _require((invoked[dequeues] == NULL).all() and (invoked[enqueues] != NULL).all())
        _require((completed[dequeues & self.unknown] == NULL).all())
        is_acknowledged = enqueues & self.ok
        _require(
            ((completed[is_acknowledged] == NULL) | (completed[is_acknowledged] == invoked[is_acknowledged])).all()
        )
        code = np.where(enqueues, int(Code.ENQUEUE), int(Code.DEQUEUE)).astype(np.uint8)
        code[dequeues & self.ok & (completed == NULL)] = Code.EMPTY
        return self.rows(
            self.outcome != FAIL, code, np.where(enqueues, invoked, completed), None, self.values.one.names
        )


class _RegisterEncoder(_Encoder):
    names = ("write", "read")

    def columns(self) -> Operations:
        """Return the columns."""
        _require(not self.values.pairs)
        invoked, completed = self.both(self.values.one)
        writes = self.writes
        reads = ~self.writes
        _require((invoked[reads] == NULL).all() and (invoked[writes] != NULL).all())
        is_acknowledged = writes & self.ok
        _require(
            ((completed[is_acknowledged] == NULL) | (completed[is_acknowledged] == invoked[is_acknowledged])).all()
        )
        code = np.where(writes, int(Code.WRITE), int(Code.READ)).astype(np.uint8)
        kept = (self.outcome != FAIL) & (writes | self.ok)
        return self.rows(kept, code, np.where(writes, invoked, completed), None, self.values.one.names)


class _LogEncoder(_Encoder):
    names = ("append", "read")

    def columns(self) -> Operations:
        """Return the columns."""
        _require(self.values.pairs and self.values.first.kind != "texts")
        _require(self.values.nothing.isdisjoint(self.invoke.tolist() if self.values.nothing else ()))
        invoked_offset, completed_offset = self.both(self.values.first)
        invoked_value, completed_value = self.both(self.values.second)
        appends = self.writes
        reads = ~self.writes
        ok = self.ok
        _require((invoked_offset[appends] == NULL).all() and (invoked_value[appends] != NULL).all())
        _require(
            (invoked_value[reads] == NULL).all()
            and ((invoked_offset[reads] >= 0) & (invoked_offset[reads] < NEVER)).all()
        )
        unknown = appends & self.unknown
        _require(
            (completed_offset[unknown] == NULL).all()
            and ((completed_value[unknown] == NULL) | (completed_value[unknown] == invoked_value[unknown])).all()
        )
        is_appended = appends & ok
        is_read = reads & ok
        _require(
            ((completed_offset[is_appended] >= 0) & (completed_offset[is_appended] < NEVER)).all()
            and (completed_value[is_appended] == invoked_value[is_appended]).all()
        )
        _require((completed_offset[is_read] == invoked_offset[is_read]).all())
        code = np.where(appends, int(Code.APPEND), int(Code.LOG_READ)).astype(np.uint8)
        code[is_read & (completed_value == NULL)] = Code.LOG_END
        a = np.where(appends, invoked_value, completed_value)
        b = np.where(unknown, NULL, completed_offset)
        return self.rows((self.outcome != FAIL) & (appends | ok), code, a, b, self.values.second.names)
