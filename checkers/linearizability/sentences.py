"""Formats values, operations and their times for the sentences that describe a linearizability anomaly."""

from dataclasses import dataclass
from typing import Any, Final

import msgspec
import numpy as np

from checkers.linearizability.operations import NEVER, Code, Int, Operations

_OPERATION_NAMES: Final = {
    Code.READ: "read",
    Code.WRITE: "write",
    Code.CAS: "compare-and-set",
    Code.CAS_FAILED: "failed compare-and-set",
    Code.APPEND: "append",
    Code.ENQUEUE: "enqueue",
    Code.DEQUEUE: "dequeue",
    Code.EMPTY: "dequeue that found nothing",
    Code.LOG_READ: "read",
    Code.LOG_END: "read that found the end",
    Code.ADD: "add",
    Code.SET_READ: "read of all members",
    Code.DRAIN: "drain",
    Code.TRANSACTION: "transaction",
}


def value_text(value: Any) -> str:
    """Return a value as it appears in a report, at most 60 characters long."""
    text = value if isinstance(value, str) and value.isprintable() and value else msgspec.json.encode(value).decode()
    return text if len(text) <= 60 else text[:57] + "..."


def _time_text(position: int | None, clock: int | None, line: int | None) -> str:
    """Return a time as text: the line of the event, or its time, and the seconds of the clock if there is one."""
    if position is None or position == NEVER:
        return "never"
    place = f"line {line}" if line is not None else str(position)
    return place if clock is None else f"{place}, {clock / 1e9:.6f} s"


def call_text(ops: Operations, row: int) -> str:
    """Return when an operation was called."""
    op = ops.operation(row)
    return _time_text(int(ops.call[row]), op.invoked_time if op else None, op.invoked_line if op else None)


def return_text(ops: Operations, row: int) -> str:
    """Return when an operation returned."""
    op = ops.operation(row)
    return _time_text(int(ops.ret[row]), op.returned_time if op else None, op.returned_line if op else None)


def operation_text(ops: Operations, row: int) -> str:
    """Return an operation as words: what it did, with which value, and which process did it."""
    op = ops.operation(row)
    name = _OPERATION_NAMES[Code(int(ops.f[row]))]
    if op is not None:
        if op.f in ("acquire", "release") or (ops.f[row] == Code.TRANSACTION and op.f != "txn"):
            name = op.f  # a mutex is encoded as a register, and a user's model has its own names
        value_shown = op.argument if op.result is None or op.result is True else op.result
        value = "" if value_shown is None else f" of {value_text(value_shown)}"
        return f"{name}{value} by process {op.process}" + (f" on {op.node}" if op.node else "")
    value = "" if ops.a is None else f" of {value_text(ops.value(int(ops.a[row])))}"
    if ops.texts is not None:
        value = f" of {value_text(ops.texts[row])}"
    offset = f" at {int(ops.b[row])}" if ops.b is not None and Code(int(ops.f[row])) in _OFFSET else ""
    return f"{name}{value}{offset} (row {row})"


_OFFSET: Final = {Code.APPEND, Code.LOG_READ, Code.LOG_END}


# --- Positions of calls and returns in the order of time, and names of operations in sentences.


@dataclass(frozen=True, slots=True, eq=False)
class Ranks:
    """The rank from 0 of every call and return among all events; a pending operation's return has the rank `count`."""

    call: Int
    ret: Int
    count: int


def rank(call: Int, ret: Int) -> Ranks:
    """Rank events by time, a call before a return of the same time. O(n) for distinct times of a narrow range."""
    n = len(call)
    closed = np.flatnonzero(ret != NEVER)
    event_count = n + len(closed)
    return_ranks = np.full(n, event_count, dtype=np.int64)
    if n == 0:
        return Ranks(return_ranks, return_ranks, 0)
    times = np.concatenate([call, ret[closed]])
    earliest = int(times.min())
    latest = int(times.max())
    if latest - earliest < 4 * n + 1024:
        events_at = np.bincount(times - earliest)
        if int(events_at.max()) == 1:
            rank_at = np.cumsum(events_at) - 1
            return_ranks[closed] = rank_at[ret[closed] - earliest]
            return Ranks(rank_at[call - earliest], return_ranks, event_count)
    # at equal times the calls come first: they stand first in `times`, and the sort is stable
    ranks = np.empty(event_count, dtype=np.int64)
    ranks[np.argsort(times, kind="stable")] = np.arange(event_count)
    return_ranks[closed] = ranks[n:]
    return Ranks(ranks[:n], return_ranks, event_count)
