"""Finds a linearization of a history that a linear-time rule accepted: the legal order proves the verdict."""

import heapq
from collections.abc import Iterable, Sequence

import numpy as np

from checkers.linearizability.logs import Log
from checkers.linearizability.operations import NEVER, Code, Int, Mask, Operations
from checkers.linearizability.queues import Queue
from checkers.linearizability.sentences import rank
lazy from checkers.linearizability.grow_set import SetHistory
lazy from checkers.linearizability.zones import Zones


def _order_by_level(ops: Operations, levels: dict[int, int], reads: dict[int, int], leads: Mask) -> tuple[int, ...]:
    """Order rows by level, and within a level those marked in `leads` first.

    `reads` maps a row to its least level. It is raised to the highest level of the operations that had returned at its
    call.
    """
    events = sorted(
        [(int(ops.call[row]), 0, row) for row in (*levels, *reads)]
        + [(int(ops.ret[row]), 1, row) for row in (*levels, *reads) if ops.ret[row] != NEVER]
    )
    level_of_row = dict(levels)
    base = min((*levels.values(), *reads.values(), 0))
    for _, is_return, row in events:
        if is_return:
            base = max(base, level_of_row[row])
        elif row in reads:
            level_of_row[row] = max(base, reads[row])
    return tuple(
        sorted(
            level_of_row,
            key=lambda row: (level_of_row[row], not leads[row], int(ops.call[row]), int(ops.ret[row]), row),
        )
    )


def log_order(log: Log) -> tuple[int, ...]:
    """Order a legal log's history: appends by offset, reads as early as possible."""
    ops = log.ops
    assert ops.b is not None
    levels = {int(row): 2 * offset + 1 for offset, row in enumerate(log.owner.tolist())}
    reads = {row: 2 * int(ops.b[row]) + 1 for row in np.flatnonzero(ops.f == Code.LOG_READ).tolist()}
    reads |= dict.fromkeys(np.flatnonzero((ops.f == Code.LOG_END) & (ops.ret != NEVER)).tolist(), 0)
    return _order_by_level(ops, levels, reads, ops.f == Code.APPEND)


def set_order(history: SetHistory) -> tuple[int, ...]:
    """Order a legal set's history: reads and first adds by place in the chain, repeated adds as early as possible."""
    return _order_by_level(history.ops, history.level, history.floats, np.zeros(len(history.ops), dtype=bool))


def zone_orders(zones_of_values: Zones) -> list[Int]:
    """Order a legal register's history, one order for each key: values by their zones, each value's write first."""
    ops = zones_of_values.ops
    orders: list[Int] = []
    members: dict[int, list[int]] = {}
    for row in np.flatnonzero(zones_of_values.zone >= 0).tolist():
        members.setdefault(int(zones_of_values.zone[row]), []).append(row)
    by_key: dict[int, list[int]] = {}
    for zone, key in enumerate(zones_of_values.key.tolist()):
        by_key.setdefault(key, []).append(zone)
    for key_zones in by_key.values():
        forward = sorted(
            (int(zones_of_values.first[i]), int(zones_of_values.last[i]), i)
            for i in key_zones
            if zones_of_values.first[i] < zones_of_values.last[i]
        )
        zone_points = [(first, 1, i) for first, _, i in forward]
        starts = [first for first, _, _ in forward]
        for i in key_zones:
            if zones_of_values.first[i] < zones_of_values.last[i] or zones_of_values.first[i] == NEVER:
                continue
            last_call = int(zones_of_values.last[i])
            containing = int(np.searchsorted(starts, last_call)) - 1
            # a backward zone that begins in a forward zone comes after it; the forward zone ends before it does
            zone_points.append((max(last_call, forward[containing][1]) if containing >= 0 else last_call, 0, i))
        order: list[int] = []
        for _, _, i in sorted(zone_points):
            order += sorted(members.get(i, ()), key=lambda row: (ops.f[row] != Code.WRITE, int(ops.call[row]), row))
        orders.append(np.array(order, dtype=np.int64))
    return orders


def queue_order(queue: Queue) -> tuple[int, ...]:
    """Order a legal queue's history: the values between two instants of emptiness follow one another."""
    ops = queue.ops
    ranks = rank(ops.call, ops.ret)
    past_end = ranks.count + 1
    takers = queue.takers[np.argsort(ops.call[queue.takers], kind="stable")].tolist()
    lost = queue.lost[np.argsort(ops.ret[queue.lost], kind="stable")].tolist()
    pairs: list[tuple[int, int | None]] = list(zip(queue.enqueue.tolist(), queue.dequeue.tolist(), strict=True))
    pairs += [(enqueue, takers[i] if i < len(takers) else None) for i, enqueue in enumerate(lost)]
    gaps = _empty_gaps(queue, ranks.call, ranks.ret, ranks.count)
    instants = sorted(set(gaps.values()))
    values: list[tuple[int, int, int, int, int, int, int | None]] = []
    for enqueue, dequeue in pairs:
        enq_call = int(ranks.call[enqueue])
        enq_ret = int(ranks.ret[enqueue])
        deq_call = int(ranks.call[dequeue]) if dequeue is not None else past_end
        deq_ret = min(int(ranks.ret[dequeue]), past_end) if dequeue is not None else past_end
        enq_ret = min(enq_ret, deq_ret)
        deq_call = max(deq_call, enq_call)
        # a value that is never taken was enqueued after the last instant at which the queue was empty
        segment = int(np.searchsorted(instants, deq_call)) if deq_call < past_end else len(instants)
        values.append((segment, enq_call, enq_ret, deq_call, deq_ret, enqueue, dequeue))
    steps: list[tuple[int, int, int, int, int]] = []  # instant, segment, number of the value, 0 put or 1 take, row
    enq_at = deq_at = -1
    for number, (segment, enq_call, _, deq_call, _, enqueue, dequeue) in enumerate(
        _order_values(values, queue.ordered)
    ):
        floor = instants[segment - 1] if segment else -1
        if not queue.ordered:
            enq_at = deq_at = -1
        enq_at = max(enq_call, enq_at, floor)
        steps.append((enq_at, 2 * segment + 1, number, 0, enqueue))
        if deq_call < past_end and dequeue is not None:
            deq_at = max(deq_call, enq_at, deq_at, floor)
            steps.append((deq_at, 2 * segment + 1, number, 1, dequeue))
    steps += [(gap, 2 * instants.index(gap) + 2, -1, 0, row) for row, gap in gaps.items()]
    return tuple(row for _, _, _, _, row in sorted(steps))


def _empty_gaps(queue: Queue, call: Int, ret: Int, m: int) -> dict[int, int]:
    """Return for each EMPTY row the last event before an instant at which the queue can have been empty."""
    ops = queue.ops
    rows = np.flatnonzero((ops.f == Code.EMPTY) & (ops.ret != NEVER))
    if not len(rows):
        return {}
    e = queue.enqueue
    d = queue.dequeue
    is_inside = ops.ret[e] < ops.call[d]
    change = np.zeros(m + 1, dtype=np.int64)
    np.add.at(change, ret[e[is_inside]], 1)
    np.add.at(change, call[d[is_inside]], -1)
    spare = np.zeros(m + 1, dtype=np.int64)
    np.add.at(spare, call[queue.takers], 1)
    np.add.at(spare, ret[queue.lost], -1)
    can_be_empty = (np.cumsum(change) == 0) & (np.cumsum(spare) >= 0)
    last = np.maximum.accumulate(np.where(can_be_empty, np.arange(m + 1), -1))
    return {row: int(last[ret[row] - 1]) for row in rows.tolist()}


Value = tuple[int, int, int, int, int, int, "int | None"]


def _order_values(values: Sequence[Value], ordered: bool) -> Iterable[Value]:
    """Order values so that none was enqueued, or dequeued, entirely before a value that stands earlier."""
    values = sorted(values, key=lambda v: (v[0], v[1]))
    if not ordered:
        return values
    ordered_values: list[Value] = []
    segment_start = 0
    while segment_start < len(values):
        segment_end = segment_start
        while segment_end < len(values) and values[segment_end][0] == values[segment_start][0]:
            segment_end += 1
        ordered_values += _order_segment(values[segment_start:segment_end])
        segment_start = segment_end
    return ordered_values


def _order_segment(values: Sequence[Value]) -> list[Value]:
    """Order the values between two instants at which the queue was empty."""
    ends = sorted((v[2], i) for i, v in enumerate(values))
    is_placed = [False] * len(values)
    ready: list[tuple[int, int]] = []
    ordered_values: list[Value] = []
    first = at = 0
    while len(ordered_values) < len(values):
        while is_placed[ends[first][1]]:
            first += 1
        while at < len(values) and values[at][1] <= ends[first][0]:
            heapq.heappush(ready, (values[at][3], at))
            at += 1
        i = heapq.heappop(ready)[1]
        is_placed[i] = True
        ordered_values.append(values[i])
    return ordered_values
