"""Generates linearizable histories of queues, logs and registers, as arrays, to benchmark the linearizability checker.

The clients are closed-loop and pause between operations as long as an operation takes, so that about half of them are
inside one. Half of the operations with unknown outcome take effect, with a delay. Values are unique 60-bit ids. Only
registers have five values, with a third each of reads, writes and compare-and-sets.
"""

from typing import Any

import numpy as np
import numpy.typing as npt

from checkers.linearizability.operations import NEVER, NULL, Code, Operations, columns

Floats = npt.NDArray[np.float64]
BITS = 50


class Run:
    """The times of `n` operations: start, end and the moment when each takes effect, and which outcomes are unknown."""

    def __init__(self, n: int, clients: int, unknown: float, seed: int) -> None:
        self.rng = rng = np.random.default_rng(seed)
        each = n // clients + 1
        works = rng.exponential(1.0, (clients, each))
        thinks = rng.exponential(1.0, (clients, each))
        begins = np.cumsum(works + thinks, axis=1) - works
        call = begins.ravel()
        ret = (begins + works).ravel()
        first = np.argsort(call)[:n]
        self.n = n
        self.call = call[first]
        self.ret = ret[first]
        self.unknown = rng.random(n) < unknown
        at = self.call + (self.ret - self.call) * rng.random(n)
        late = self.unknown & (rng.random(n) < 0.5)
        at = np.where(late, self.ret + rng.exponential(20.0, n), at)
        order = np.argsort(at)
        self.order = order[~(self.unknown & ~late)[order]].tolist()

    def times(self, raw: bool) -> tuple[Any, Any]:
        """Return the start and end of all operations, as positions of events or, with `raw`, as 50-bit clock values."""
        if raw:
            scale = (1 << BITS) / (float(self.ret.max()) * 1.01)
            call = (self.call * scale).astype(np.int64)
            ret = (self.ret * scale).astype(np.int64)
        else:
            order = np.argsort(np.concatenate([self.call, self.ret]))
            positions = np.empty(2 * self.n, dtype=np.int64)
            positions[order] = np.arange(2 * self.n)
            call = positions[: self.n]
            ret = positions[self.n :]
        return call, np.where(self.unknown, NEVER, ret)

    def columns(self, f: Any, a: Any, b: Any, selected: Any, *, raw: bool, shuffled: bool) -> Operations:
        """Return the rows that `kept` selects as Operations, in random order if `shuffled`."""
        call, ret = self.times(raw)
        order = np.flatnonzero(selected)
        if shuffled:
            self.rng.shuffle(order)
        selected_columns = [np.ascontiguousarray(np.asarray(c)[order]) for c in (call, ret, f, a, b)]
        return columns(*selected_columns)


def queue(
    n: int, clients: int, unknown: float, *, raw: bool = False, shuffled: bool = False, seed: int = 1
) -> Operations:
    """Generate a history of a FIFO queue."""
    run = Run(n, clients, unknown, seed)
    puts = run.rng.random(n) < 0.5
    ids = run.rng.integers(1 << 60, size=n)
    f = np.where(puts, Code.ENQUEUE, Code.DEQUEUE).tolist()
    a = np.where(puts, ids, NULL).tolist()
    inside: list[int] = []
    head = 0
    for i in run.order:
        if f[i] == Code.ENQUEUE:
            inside.append(a[i])
        elif head < len(inside):
            a[i] = inside[head]
            head = head + 1
        else:
            f[i] = Code.EMPTY
    code = np.array(f, np.uint8)
    value = np.array(a)
    lost = run.unknown & ~puts
    code[lost] = Code.DEQUEUE
    value[lost] = NULL
    return run.columns(code, value, np.zeros(n), np.ones(n, dtype=bool), raw=raw, shuffled=shuffled)


def log(
    n: int, clients: int, unknown: float, *, raw: bool = False, shuffled: bool = False, seed: int = 1
) -> Operations:
    """Generate a history of a log with offsets. Reads go back up to 50 entries."""
    run = Run(n, clients, unknown, seed)
    appends = run.rng.random(n) < 0.5
    ids = run.rng.integers(1 << 60, size=n)
    back = run.rng.integers(0, 50, size=n).tolist()
    f = np.where(appends, Code.APPEND, Code.LOG_READ).tolist()
    a = np.where(appends, ids, NULL).tolist()
    b = [NULL] * n
    entries: list[int] = []
    for i in run.order:
        if f[i] == Code.APPEND:
            b[i] = len(entries)
            entries.append(a[i])
        else:
            b[i] = max(0, len(entries) - back[i])
            if b[i] < len(entries):
                a[i] = entries[b[i]]
            else:
                f[i] = Code.LOG_END
    offset = np.array(b)
    offset[run.unknown] = NULL
    selected = ~run.unknown | appends
    return run.columns(np.array(f, np.uint8), np.array(a), offset, selected, raw=raw, shuffled=shuffled)


def register(n: int, clients: int, unknown: float, *, raw: bool = True, values: int = 5, seed: int = 1) -> Operations:
    """Generate a history of a register with a few values, initially null."""
    run = Run(n, clients, unknown, seed)
    kind = run.rng.integers(0, 3, size=n)
    x, y = run.rng.integers(0, values, size=(2, n))
    f = kind.tolist()
    state = NULL
    a = np.where(kind == Code.READ, NULL, x).tolist()
    b = np.where(kind == Code.CAS, y, 0).tolist()
    for i in run.order:
        if f[i] == Code.READ:
            a[i] = state
        elif f[i] == Code.WRITE:
            state = a[i]
        elif state == a[i]:
            state = b[i]
        else:
            f[i] = Code.CAS_FAILED
    code = np.array(f, np.uint8)
    code[run.unknown] = kind[run.unknown]
    selected = ~run.unknown | (kind != Code.READ)
    return run.columns(code, np.array(a), np.array(b), selected, raw=raw, shuffled=False)
