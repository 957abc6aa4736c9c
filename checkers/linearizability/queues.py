"""Checks without a search whether a history of a FIFO or unordered queue with unique values is linearizable.

The rules are numpy sweeps, which also give the operations that prove an anomaly. A history is bad iff a value is taken
twice, or never put in, or taken before it was put in; or, for a FIFO, `a` was certainly put in before `b` and `b`
certainly taken before `a`; or "it was empty" has no good instant. Dequeues of unknown outcome: N(t) counts acknowledged
values never seen again that were in before t, M(t) the unknown dequeues called before t. Every value `b` that was taken
demands N(its enqueue's call) <= M(its dequeue's return), and an instant is good for "empty" iff nothing seen later is
certainly inside and N <= M there. The demands are nested, so counting is exact. Source: Henzinger, Sezgin & Vafeiadis,
CONCUR 2013, extended to unknown outcomes. The check first-in-first-out uses it.
"""

from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

import numpy as np

from checkers.linearizability.decision import Witness
from checkers.linearizability.operations import NEVER, NULL, Code, Int, Mask, Operations
from checkers.linearizability.sentences import Ranks, call_text, operation_text, rank, return_text, value_text
from checkers.results.verdict import kept_per_type

CLASSES: Final = ("duplicate", "unexpected", "premature", "order", "lost", "empty")
METRICS: Final = ("missing", "unknown dequeues", "recovered")
_LEAST: Final = np.iinfo(np.int64).min
_ENDLESS: Final = 1 << 30


@dataclass(eq=False)
class Queue:
    """The analysis of a queue's history: the enqueue and first dequeue of each value, and the rows of each anomaly.

    `lost` are acknowledged enqueues of values that were never seen again, `takers` the pending dequeues that may have
    taken them.
    """

    ops: Operations
    ordered: bool
    ambiguous: bool = False
    enqueue: Int = field(default_factory=lambda: np.zeros(0, np.int64))
    dequeue: Int = field(default_factory=lambda: np.zeros(0, np.int64))
    rows: dict[str, Int] = field(default_factory=dict)
    metrics: dict[str, int] = field(default_factory=dict)
    lost: Int = field(default_factory=lambda: np.zeros(0, np.int64))
    takers: Int = field(default_factory=lambda: np.zeros(0, np.int64))

    @cached_property
    def ranks(self) -> Ranks:
        """The order of all calls and returns."""
        return rank(self.ops.call, self.ops.ret)

    @property
    def counts(self) -> dict[str, int]:
        """Return how many anomalies of each class there are."""
        return {name: len(rows) for name, rows in self.rows.items() if len(rows)}


def sweep(ops: Operations, *, ordered: bool) -> Queue:
    """Analyse a history of ENQUEUE, DEQUEUE, EMPTY (and pending DRAIN) rows. O(n log n) where ids must be sorted."""
    call = ops.call
    ret = ops.ret
    f = ops.f
    assert ops.a is not None
    queue = Queue(ops, ordered)
    enqueues = np.flatnonzero(f == Code.ENQUEUE)
    values, first = np.unique(ops.a[enqueues], return_index=True)
    if len(values) < len(enqueues):
        queue.ambiguous = True
        return queue
    enqueues = enqueues[first]
    unknown = (f == Code.DEQUEUE) & (ret == NEVER) & (ops.a == NULL)
    queue.takers = np.flatnonzero(unknown)
    dequeues = np.flatnonzero((f == Code.DEQUEUE) & ~unknown)
    value_index = np.searchsorted(values, ops.a[dequeues])
    known = value_index < len(values)
    known[known] = values[value_index[known]] == ops.a[dequeues[known]]
    unexpected = dequeues[~known]
    dequeues = dequeues[known]
    value_index = value_index[known]
    number, first_dequeues = np.unique(value_index, return_index=True)
    is_repeated = np.ones(len(dequeues), dtype=bool)
    is_repeated[first_dequeues] = False
    e = enqueues[number]
    d = dequeues[first_dequeues]
    queue.enqueue = e
    queue.dequeue = d
    missing = np.ones(len(enqueues), dtype=bool)
    missing[number] = False
    queue.lost = enqueues[missing & (ret[enqueues] != NEVER)]
    drains = np.flatnonzero((f == Code.DRAIN) & (ret == NEVER))
    ranks = queue.ranks
    m = ranks.count
    lost = _prefix(ranks.ret[queue.lost], m)
    taken = _prefix(ranks.call[queue.takers], m) + _ENDLESS * _prefix(ranks.call[drains], m)
    is_premature = ret[d] < call[e]
    empty_order = np.zeros(0, np.int64)
    queue.rows = {
        "duplicate": dequeues[is_repeated],
        "unexpected": unexpected,
        "premature": d[is_premature],
        "order": empty_order,
        "lost": empty_order,
        "empty": _impossible_empties(ops, ranks.call, ranks.ret, e, d, lost <= taken, m),
    }
    if ordered:
        latest = np.full(m + 1, _LEAST, dtype=np.int64)
        done = ret[e] != NEVER
        latest[ranks.ret[e[done]] + 1] = call[d[done]]
        latest = np.maximum.accumulate(latest)
        latest_before = latest[ranks.call[e]]
        queue.rows["order"] = d[~is_premature & (ret[d] < latest_before)]
        # lost[i] and taken[i] count up to event i - 1; for a pending operation the counts at the end apply
        until = np.minimum(ranks.ret[d], m)
        lost_before = lost[ranks.call[e]]
        queue.rows["lost"] = d[~is_premature & (lost_before > taken[until])]
    queue.rows = {name: np.sort(rows) for name, rows in queue.rows.items()}
    queue.metrics = {
        "missing": len(queue.lost),
        "unknown dequeues": len(queue.takers),
        "recovered": int(np.count_nonzero(ret[e] == NEVER)),
    }
    return queue


def _prefix(positions: Int, m: int) -> Int:
    """Return prefix counts: cell i holds how many of the positions are less than i."""
    marks = np.zeros(m + 1, dtype=np.int64)
    np.add.at(marks, positions + 1, 1) if len(positions) < 64 else marks.__iadd__(
        np.bincount(positions + 1, minlength=m + 1)
    )
    return np.cumsum(marks)


def _impossible_empties(ops: Operations, call: Int, ret: Int, e: Int, d: Int, enough: Mask, m: int) -> Int:
    """Return the EMPTY rows without an instant between call and return at which the queue can have been empty."""
    rows = np.flatnonzero((ops.f == Code.EMPTY) & (ops.ret != NEVER))
    if not len(rows):
        return rows
    sure = ret[e] < call[d]
    inside = _prefix(ret[e[sure]], m) - _prefix(call[d[sure]], m)
    good = (inside == 0) & enough
    last = np.maximum.accumulate(np.where(good, np.arange(m + 1), -1))
    # the instant after event i - 1 is cell i; the instants of an operation begin after its call
    return rows[last[ret[rows]] < call[rows] + 1]


def witnesses(queue: Queue) -> tuple[Witness, ...]:
    """Return the first anomalies of each class with the operations that alone prove each."""
    ops = queue.ops
    assert ops.a is not None
    make = {
        "duplicate": _duplicate,
        "unexpected": _unexpected,
        "premature": _premature,
        "order": _order,
        "lost": _lost,
        "empty": _empty,
    }
    return tuple(
        Witness(name, *make[name](queue, row))
        for name, rows in queue.rows.items()
        for row in rows[: kept_per_type()].tolist()
    )


def _value(ops: Operations, row: int) -> str:
    """Return the value of a row as text."""
    assert ops.a is not None
    return value_text(ops.value(int(ops.a[row])))


def _enqueue_of(queue: Queue, row: int) -> int:
    """Return the row of the enqueue of the value that a dequeue took."""
    assert queue.ops.a is not None
    has_same_value = queue.ops.a[queue.enqueue] == queue.ops.a[row]
    return int(queue.enqueue[np.flatnonzero(has_same_value)[0]])


def _duplicate(queue: Queue, row: int) -> tuple[tuple[int, ...], str]:
    ops = queue.ops
    put = _enqueue_of(queue, row)
    first = int(queue.dequeue[np.flatnonzero(queue.enqueue == put)[0]])
    text = (
        f"{_value(ops, row)} was put in once, yet taken twice: by the {operation_text(ops, first)} (returned "
        f"{return_text(ops, first)}) and by the {operation_text(ops, row)} (returned {return_text(ops, row)})"
    )
    return (put, first, row), text


def _unexpected(queue: Queue, row: int) -> tuple[tuple[int, ...], str]:
    ops = queue.ops
    return (row,), f"{_value(ops, row)} was taken by the {operation_text(ops, row)}, but nobody put it in"


def _premature(queue: Queue, row: int) -> tuple[tuple[int, ...], str]:
    ops = queue.ops
    put = _enqueue_of(queue, row)
    text = (
        f"{_value(ops, row)} was taken by {return_text(ops, row)}, before the {operation_text(ops, put)} was called at "
        f"{call_text(ops, put)}"
    )
    return (put, row), text


def _order(queue: Queue, row: int) -> tuple[tuple[int, ...], str]:
    ops = queue.ops
    put = _enqueue_of(queue, row)
    before = np.flatnonzero(ops.ret[queue.enqueue] < ops.call[put])
    dequeue_calls = ops.call[queue.dequeue[before]]
    latest = before[int(np.argmax(dequeue_calls))]
    earlier_enqueue = int(queue.enqueue[latest])
    earlier_dequeue = int(queue.dequeue[latest])
    text = (
        f"the {operation_text(ops, earlier_enqueue)} returned at {return_text(ops, earlier_enqueue)} before the "
        f"{operation_text(ops, put)} was called at {call_text(ops, put)}, but {_value(ops, put)} was taken by "
        f"{return_text(ops, row)} and {_value(ops, earlier_enqueue)} not before {call_text(ops, earlier_dequeue)}"
    )
    return (earlier_enqueue, put, row, earlier_dequeue), text


def _lost(queue: Queue, row: int) -> tuple[tuple[int, ...], str]:
    ops = queue.ops
    put = _enqueue_of(queue, row)
    takers = queue.takers[ops.call[queue.takers] <= ops.ret[row]]
    before = queue.lost[ops.ret[queue.lost] < ops.call[put]]
    missing = before[np.argsort(ops.ret[before], kind="stable")][: len(takers) + 1]
    first_missing = int(missing[0])
    more_text = f" (and {len(missing) - 1} more)" if len(missing) > 1 else ""
    late = len(queue.takers) - len(takers)
    takers_text = f"{len(takers)} dequeues of unknown outcome could have taken {'it' if len(missing) == 1 else 'them'}"
    text = (
        f"the {operation_text(ops, first_missing)}{more_text} returned at {return_text(ops, first_missing)} before "
        f"the {operation_text(ops, put)} was called at {call_text(ops, put)}, {_value(ops, put)} was taken by "
        f"{return_text(ops, row)}, {_value(ops, first_missing)}{more_text} never; "
        + (takers_text if len(takers) else "no dequeue of unknown outcome could have taken it")
        + (f", {late} more were called too late" if late else "")
    )
    return (*map(int, missing), put, row, *map(int, takers)), text


def _empty(queue: Queue, row: int) -> tuple[tuple[int, ...], str]:
    """Prove that the queue was never empty during a dequeue: values certainly inside cover the whole interval.

    The next value is always the one that stays inside longest.
    """
    ops = queue.ops
    ranks = queue.ranks
    e = queue.enqueue
    d = queue.dequeue
    begin = ranks.ret[e]
    end = ranks.call[d]
    takers = queue.takers[ranks.call[queue.takers] < ranks.ret[row]]
    missing = queue.lost[np.argsort(ranks.ret[queue.lost], kind="stable")]
    taken = np.sort(ranks.call[takers])
    covering_rows: list[int] = []
    missing_count = 0
    instant = int(ranks.call[row])
    stop = int(ranks.ret[row])
    drains = np.flatnonzero((ops.f == Code.DRAIN) & (ops.ret == NEVER) & (ops.call <= ops.ret[row]))
    if not len(drains) and np.count_nonzero(ranks.ret[missing] < instant) > len(takers):
        instant = stop
        missing_count = len(takers) + 1  # values that never came out are proof enough
    while instant < stop:  # the instant after event `at`
        covering = np.flatnonzero((begin <= instant) & (end > instant))
        if len(covering):
            best = covering[int(np.argmax(end[covering]))]
            covering_rows += [int(e[best]), int(d[best])]
            instant = int(end[best])
            continue
        possible_takers = int(np.count_nonzero(taken <= instant))
        missing_count = max(missing_count, possible_takers + 1)
        instant = int(taken[possible_takers]) if possible_takers < len(taken) else stop
    rows = [
        *map(int, missing[:missing_count]),
        *covering_rows,
        row,
        *(map(int, [*takers, *drains]) if missing_count else ()),
    ]
    inside = sorted({_value(ops, r) for r in [*covering_rows[::2], *map(int, missing[:missing_count])]})
    text = (
        f"the {operation_text(ops, row)} (called {call_text(ops, row)}, returned {return_text(ops, row)}) has no "
        f"instant at which the queue can have been empty: {', '.join(inside[:8])} "
        f"{'was' if len(inside) == 1 else 'were'} certainly inside"
        + (
            f", and the {len(takers)} dequeues of unknown outcome cannot have taken all"
            if missing_count and len(takers)
            else ""
        )
    )
    return tuple(rows), text
