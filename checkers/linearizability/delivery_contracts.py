"""Checks at-least-once, at-most-once and per-key queues by rewriting their history into one for exactly-once delivery.

exactly-once    nothing is changed
at-most-once    a value may vanish: enqueues whose value never came out are left out, and so are the pending dequeues
                that might have taken it
at-least-once   a value may come out again: all its deliveries count as one, which took effect after the first of them
                was called and before the first of them returned
per-key         as at-least-once, with order only among values of one key: values are [key, value], and each key is a
                queue of its own; "the queue was empty" is a statement about all keys

The change is exact: the changed history is linearizable under exactly-once iff the history is under the contract. There
is one exception. Where values may come out again, a pending dequeue may also have been the first delivery of a value
that others received later. What that can explain is no anomaly (`remove_explainable`); if there is no other anomaly,
the verdict is unknown.
"""

from dataclasses import replace
from itertools import pairwise
from typing import Any, Final

import msgspec
import numpy as np

from checkers.linearizability.decision import Delivery
from checkers.linearizability.encoding import canonical
from checkers.linearizability.operations import (
    NEVER,
    NULL,
    Code,
    HistoryError,
    Int,
    LazyOperations,
    Mask,
    Operation,
    Operations,
)
from checkers.linearizability.queues import Queue

PER_KEY: Final = "per-key"
CLAIMS_MAX: Final = 256
"""How many anomalies of a class are compared with the pending dequeues one by one; further ones are left undecided."""


def first_deliveries(value: Int, begin: Int, end: Int) -> tuple[Int, Int]:
    """Return for each distinct value, in order, the row of the delivery that began first and of the one that ended
    first.

    The value came out after the first began and before the second ended. Any such instant lies inside some delivery:
    the one that began first was under way at all of them. O(n log n).
    """
    by_begin = np.lexsort((begin, value))
    by_end = np.lexsort((end, value))
    sorted_value = value[by_begin]
    edge = np.flatnonzero(np.concatenate([[True], sorted_value[1:] != sorted_value[:-1]])) if len(value) else by_begin
    return by_begin[edge], by_end[edge]


def apply_contract(ops: Operations, delivery: Delivery) -> Operations:
    """Return a queue's rows changed as its delivery contract demands."""
    if delivery == "at-most-once":
        return _without_missing(ops)
    if delivery in ("at-least-once", PER_KEY):
        return _delivered_once(ops)
    return ops


def _is_known_dequeue(ops: Operations) -> Mask:
    """Return which rows are dequeues of a known value."""
    return np.asarray((ops.f == Code.DEQUEUE) & (ops.a != NULL))


def _without_missing(ops: Operations) -> Operations:
    """Return the rows without enqueues whose value never came out, and without pending dequeues."""
    assert ops.a is not None
    is_dequeued = np.isin(ops.a, ops.a[_is_known_dequeue(ops)])
    missing = (ops.f == Code.ENQUEUE) & ~is_dequeued
    unknown = (ops.f == Code.DEQUEUE) & (ops.a == NULL)
    return rows_of(ops, np.flatnonzero(~missing & ~unknown))


def _delivered_once(ops: Operations) -> Operations:
    """Return the rows with all deliveries of a value merged into one."""
    assert ops.a is not None
    dequeues = np.flatnonzero(_is_known_dequeue(ops))
    first_to_begin, first_to_end = first_deliveries(ops.a[dequeues], ops.call[dequeues], ops.ret[dequeues])
    if len(first_to_begin) == len(dequeues):
        return ops
    first_to_begin = dequeues[first_to_begin]
    first_to_end = dequeues[first_to_end]
    ret = ops.ret.copy()
    ret[first_to_begin] = ops.ret[first_to_end]
    keep = np.ones(len(ops), dtype=bool)
    keep[dequeues] = False
    keep[first_to_begin] = True
    kept = np.flatnonzero(keep)
    merged = rows_of(replace(ops, ret=ret), kept)
    if ops.source is None:
        return merged
    ends = dict(zip(np.searchsorted(kept, first_to_begin).tolist(), first_to_end.tolist(), strict=True))
    return replace(merged, source=_Merged(ops, kept, ends), row_source=None)


class _Merged(LazyOperations):
    """The operations of merged deliveries, made when they are accessed. Each ends as the delivery that ended first."""

    def __init__(self, ops: Operations, rows: Int, ends: dict[int, int]) -> None:
        self.ops = ops
        self.rows = rows
        self.ends = ends

    def __len__(self) -> int:
        return len(self.rows)

    def operation_at(self, index: int) -> Operation:
        op = _operation_of(self.ops, int(self.rows[index]))
        if index not in self.ends or self.ends[index] == int(self.rows[index]):
            return op
        end = _operation_of(self.ops, self.ends[index])
        return msgspec.structs.replace(
            op, returned=end.returned, returned_line=end.returned_line, returned_time=end.returned_time,
            outcome=end.outcome, result=op.result if op.result is not None else end.result,
        )  # fmt: skip


def remove_explainable(queue: Queue) -> int:
    """Remove the anomalies that pending dequeues can explain; return how many were removed.

    Say that `b` came out by time t, and that N values enqueued before it were not known to have come out by t. Then N
    pending dequeues called by t are needed; an empty answer needs at least one. Deciding more would take a matching.
    """
    ops = queue.ops
    drains = np.flatnonzero((ops.f == Code.DRAIN) & (ops.ret == NEVER))
    takers = np.sort(ops.call[np.concatenate([queue.takers, drains])])
    order = queue.rows["order"]
    empty = queue.rows["empty"]
    if not len(takers) or not len(order) + len(empty):
        return 0
    enqueue_returns = np.concatenate([ops.ret[queue.enqueue], ops.ret[queue.lost]])
    dequeue_calls = np.concatenate([ops.call[queue.dequeue], np.full(len(queue.lost), NEVER)])
    index_of_row = {int(row): index for index, row in enumerate(queue.dequeue)}

    def is_certain(row: int) -> bool:
        enqueued = ops.call[queue.enqueue[index_of_row[row]]]
        dequeued = ops.ret[row]
        is_overtaken = (enqueue_returns < enqueued) & (dequeue_calls > dequeued)
        return bool(np.count_nonzero(is_overtaken) > np.searchsorted(takers, dequeued, side="right"))

    certain = list(filter(is_certain, order[:CLAIMS_MAX].tolist()))
    queue.rows["order"] = np.array(certain, dtype=np.int64)
    queue.rows["empty"] = empty[ops.ret[empty] < takers[0]]
    return len(order) + len(empty) - len(certain) - len(queue.rows["empty"])


def _operation_of(ops: Operations, row: int) -> Operation:
    op = ops.operation(row)
    assert op is not None
    return op


def rows_of(ops: Operations, rows: Int) -> Operations:
    """Return some rows of a queue."""
    assert ops.a is not None
    source_rows = range(len(ops)) if ops.row_source is None else ops.row_source
    return replace(
        ops,
        call=ops.call[rows],
        ret=ops.ret[rows],
        f=ops.f[rows],
        a=ops.a[rows],
        b=None if ops.b is None else ops.b[rows],
        items=None,
        item_start=None,
        row_source=None if ops.source is None else [source_rows[row] for row in rows.tolist()],
    )


def rows_by_key(ops: Operations) -> list[Int]:
    """Return the rows of each key of [key, value] values: its enqueues and dequeues, and every pending dequeue that may
    have taken a missing value of it.

    Raises HistoryError for a value without a key.
    """
    assert ops.a is not None
    ids, number = np.unique(ops.a, return_inverse=True)
    keys: dict[Any, int] = {}
    key_of_id = np.full(len(ids), -1, dtype=np.int64)
    for index, value_id in enumerate(ids.tolist()):
        if value_id == NULL:
            continue
        value = ops.value(value_id)
        if not isinstance(value, list | tuple) or len(value) != 2:
            raise HistoryError(f"with the contract {PER_KEY} a value is [key, value], not {value!r}")
        key_of_id[index] = keys.setdefault(canonical(value[0]), len(keys))
    key = key_of_id[number]
    unknown = np.flatnonzero((ops.f == Code.DEQUEUE) & (ops.a == NULL))
    missing = key[(ops.f == Code.ENQUEUE) & (ops.ret != NEVER) & ~np.isin(ops.a, ops.a[_is_known_dequeue(ops)])]
    open_keys = set(missing.tolist())
    order = np.argsort(key, kind="stable")
    bounds = np.searchsorted(key[order], np.arange(len(keys) + 1)).tolist()
    spans = pairwise(bounds)
    no_rows = unknown[:0]
    return [
        np.sort(np.concatenate([order[low:high], unknown if number in open_keys else no_rows]))
        for number, (low, high) in enumerate(spans)
    ]
