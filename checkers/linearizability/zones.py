"""Checks without a search whether a history of registers with unique writes is linearizable, by the method of zones.

The zone of a value goes from the first return to the last call of the operations on it. Value i has to come before
value j if i's first return lies before j's last call. The history is linearizable iff no value is read before its write
was called, every value read was written, and no two values have to come before each other. That is: no two forward
zones overlap, and no backward zone lies inside a forward one. Source: Gibbons & Korach, SIAM J. Comput. 1997.
"""

from dataclasses import dataclass, field
from typing import Final

import numpy as np

from checkers.linearizability.decision import Witness
from checkers.linearizability.operations import NEVER, NULL, Code, Int, Mask, Operations
from checkers.linearizability.sentences import call_text, operation_text, return_text, value_text

CLASSES: Final = ("unexpected", "future", "overlap", "inside")
KEPT: Final = 32


def _no_ids() -> Int:
    return np.zeros(0, np.int64)


@dataclass(slots=True, eq=False)
class Zones:
    """The zones of all values (sorted by key, then by id), and the rows or zones of each anomaly."""

    ops: Operations
    ambiguous: Mask
    key: Int = field(default_factory=_no_ids)
    value: Int = field(default_factory=_no_ids)
    first: Int = field(default_factory=_no_ids)
    last: Int = field(default_factory=_no_ids)
    write: Int = field(default_factory=_no_ids)
    zone: Int = field(default_factory=_no_ids)
    unexpected: Int = field(default_factory=_no_ids)
    future: Int = field(default_factory=_no_ids)
    overlap: list[tuple[int, int]] = field(default_factory=list)
    inside: list[tuple[int, int]] = field(default_factory=list)

    @property
    def counts(self) -> dict[str, int]:
        """Return how many anomalies of each class there are."""
        out = {name: len(getattr(self, name)) for name in CLASSES}
        return {name: count for name, count in out.items() if count}


def sweep(ops: Operations, init: int, *, null_unknown: bool) -> Zones:
    """Analyse a history of READ and WRITE rows; `ambiguous` marks the rows of keys whose writes are not unique."""
    call = ops.call
    ret = ops.ret
    f = ops.f
    a = ops.a
    assert a is not None
    n = len(call)
    if ops.key is None:
        key = np.zeros(n, dtype=np.int64)
        keys = 1
    else:
        names, key = np.unique(ops.key, return_inverse=True)
        keys = max(len(names), 1)
    begin = int(call.min()) - 1 if n else 0
    values, number = np.unique(np.concatenate([a, np.array([init], dtype=np.int64)]), return_inverse=True)
    span = len(values)
    pair = key * span + number[:n]
    writes = np.flatnonzero(f == Code.WRITE)
    # zones: the initial value of each key (row -1), then the writes
    written = np.concatenate([np.arange(keys) * span + number[n], pair[writes]])
    rows = np.concatenate([np.full(keys, -1), writes])
    order = np.argsort(written, kind="stable")
    written = written[order]
    rows = rows[order]
    repeated = np.flatnonzero(written[1:] == written[:-1]) + 1
    is_ambiguous = np.zeros(keys, dtype=bool)
    is_ambiguous[written[repeated] // span] = True
    zones = Zones(ops, is_ambiguous[key] if n else np.zeros(0, dtype=bool))
    kept = ~is_ambiguous[written // span]
    written = written[kept]
    rows = rows[kept]
    zones.key = written // span
    zones.value = values[written % span]
    zones.write = rows
    zones.first = np.where(rows < 0, begin, ret[rows] if n else begin)
    zones.last = np.where(rows < 0, begin, call[rows] if n else begin)
    reads = np.flatnonzero((f == Code.READ) & ~zones.ambiguous & (ret != NEVER))
    if null_unknown:
        reads = reads[a[reads] != NULL]
    zone_index = np.searchsorted(written, pair[reads])
    known = zone_index < len(written)
    known[known] = written[zone_index[known]] == pair[reads[known]]
    zones.unexpected = reads[~known]
    reads = reads[known]
    zone_index = zone_index[known]
    is_premature = ret[reads] < zones.last[zone_index]
    zones.future = reads[is_premature]
    reads = reads[~is_premature]
    zone_index = zone_index[~is_premature]
    zones.zone = np.full(n, -1, dtype=np.int64)
    zones.zone[reads] = zone_index
    zones.zone[rows[rows >= 0]] = np.flatnonzero(rows >= 0)
    first = zones.first.copy()
    last = zones.last.copy()
    np.minimum.at(first, zone_index, ret[reads])
    np.maximum.at(last, zone_index, call[reads])
    zones.first = first
    zones.last = last
    _find_conflicts(zones)
    return zones


def _find_conflicts(zones: Zones) -> None:
    """Find forward zones that overlap, and backward zones inside a forward one."""
    forward = np.flatnonzero(zones.first < zones.last)
    backward = np.flatnonzero((zones.first >= zones.last) & (zones.first != NEVER))
    forward = forward[np.lexsort((zones.first[forward], zones.key[forward]))]
    if not len(forward):
        return
    start = np.searchsorted(zones.key[forward], np.arange(int(zones.key.max()) + 2))
    reach = np.empty(len(forward), dtype=np.int64)
    holder = np.empty(len(forward), dtype=np.int64)
    lasts = zones.last[forward]
    firsts = zones.first[forward]
    keys = zones.key[forward]
    # a running maximum within each key: the key's number lifts its ranks above those of earlier keys
    ranked = np.argsort(np.argsort(lasts, kind="stable"), kind="stable") + keys * len(forward)
    high = np.maximum.accumulate(ranked)
    by_rank = np.argsort(lasts, kind="stable")
    holder = by_rank[high - keys * len(forward)]
    reach = lasts[holder]
    same = keys[1:] == keys[:-1]
    overlapping = np.flatnonzero(same & (reach[:-1] > firsts[1:])) + 1
    zones.overlap = [(int(forward[holder[i - 1]]), int(forward[i])) for i in overlapping.tolist()]
    # for each backward zone the forward zones of its key that begin before its last call
    place = _count_before(keys, firsts, zones.key[backward], zones.last[backward])
    has_earlier = place > start[zones.key[backward]]
    inside = np.zeros(len(backward), dtype=bool)
    inside[has_earlier] = reach[place[has_earlier] - 1] > zones.first[backward[has_earlier]]
    zones.inside = [(int(forward[holder[p - 1]]), int(b)) for b, p in zip(backward[inside], place[inside], strict=True)]


def _count_before(keys: Int, firsts: Int, key: Int, limit: Int) -> Int:
    """Return for each (key, limit) how many of the sorted (keys, firsts) come before it."""
    all_keys = np.concatenate([keys, key])
    order = np.lexsort(
        (np.concatenate([np.ones(len(keys)), np.zeros(len(key))]), np.concatenate([firsts, limit]), all_keys)
    )
    is_query = order >= len(keys)
    before = np.cumsum(~is_query)
    out = np.empty(len(key), dtype=np.int64)
    out[order[is_query] - len(keys)] = before[is_query]
    return out


def witnesses(zones: Zones) -> tuple[Witness, ...]:
    """Return up to 32 anomalies of each class with the operations that alone prove each."""
    ops = zones.ops
    assert ops.a is not None
    out = []
    for row in zones.unexpected[:KEPT].tolist():
        text = f"the {operation_text(ops, row)} saw {value_text(ops.value(int(ops.a[row])))}, which nobody wrote"
        out.append(Witness("unexpected", (row,), text))
    for row in zones.future[:KEPT].tolist():
        same = (zones.ops.a == ops.a[row]) & (ops.f == Code.WRITE)
        if ops.key is not None:
            same &= ops.key == ops.key[row]
        write = int(np.flatnonzero(same)[0])
        text = (
            f"the {operation_text(ops, row)} returned at {return_text(ops, row)}, before the "
            f"{operation_text(ops, write)} was called at "
        )
        out.append(Witness("future", (write, row), text + call_text(ops, write)))
    out += [Witness("overlap", *_prove_conflict(zones, i, j)) for i, j in zones.overlap[:KEPT]]
    out += [Witness("inside", *_prove_conflict(zones, i, j)) for i, j in zones.inside[:KEPT]]
    return tuple(out)


def _prove_conflict(zones: Zones, i: int, j: int) -> tuple[tuple[int, ...], str]:
    """Return the rows and the sentence that prove that each of two values has to come before the other."""
    ops = zones.ops

    def ends(zone: int) -> tuple[int, int]:
        rows_of_zone = np.flatnonzero(zones.zone == zone)
        return int(rows_of_zone[np.argmin(ops.ret[rows_of_zone])]), int(rows_of_zone[np.argmax(ops.call[rows_of_zone])])

    early_i, late_i = ends(i)
    early_j, late_j = ends(j)
    parts = []
    rows = []
    for zone, early, other, late in ((i, early_i, j, late_j), (j, early_j, i, late_i)):
        value, other_value = (value_text(ops.value(int(zones.value[k]))) for k in (zone, other))
        if zones.write[zone] < 0:
            parts.append(f"{value} was there from the start, so before {other_value}")
        else:
            parts.append(
                f"the {operation_text(ops, early)} returned at {return_text(ops, early)}, before the "
                f"{operation_text(ops, late)} was called "
                f"at {call_text(ops, late)}, so {value} was there before {other_value}"
            )
            rows.append(early)
        rows.append(late)
    rows += [int(zones.write[k]) for k in (i, j) if zones.write[k] >= 0]
    return tuple(dict.fromkeys(rows)), "; but ".join(parts) + "; and no value was written twice"
