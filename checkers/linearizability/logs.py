"""Checks whether a history of an append-only log is linearizable. The offsets give the order, so it needs no search.

For each offset o, L(o) is the call of its append, or of a read that found the end there; U(o) is the return of its
append or of a read of it. The log is linearizable iff every offset has one writer, all reads of an offset agree with
it, and the largest L of offsets up to o never exceeds U(o). An append of unknown outcome whose value was read has its
offset from the read and an open return; others may fill holes, the k-th earliest the k-th hole. This is the strict form
of the check log-follows-time.
"""

from dataclasses import dataclass, field
from typing import Final

import numpy as np

from checkers.linearizability.decision import Witness
from checkers.linearizability.operations import NEVER, NULL, Code, Int, Mask, Operations
from checkers.linearizability.sentences import call_text, operation_text, return_text, value_text

CLASSES: Final = ("clash", "disagreement", "unwritten", "hole", "order", "future", "stale")
KEPT: Final = 32
_LEAST: Final = np.iinfo(np.int64).min


@dataclass(slots=True, eq=False)
class Log:
    """The analysis of a log's history: who wrote each offset, which pending appends fill holes, the rows of each
    anomaly.

    `owner` and `value` are by offset. `spare` are pending appends that no read showed, `holes` the offsets that none of
    them can fill.
    """

    ops: Operations
    ambiguous: bool = False
    owner: Int = field(default_factory=lambda: np.zeros(0, np.int64))
    value: Int = field(default_factory=lambda: np.zeros(0, np.int64))
    rows: dict[str, Int] = field(default_factory=dict)
    holes: Int = field(default_factory=lambda: np.zeros(0, np.int64))
    spare: Int = field(default_factory=lambda: np.zeros(0, np.int64))
    filled: int = 0

    @property
    def counts(self) -> dict[str, int]:
        """Return how many anomalies of each class there are."""
        out = {name: len(rows) for name, rows in self.rows.items()}
        if len(self.holes):
            out["hole"] += len(self.holes)
        return {name: count for name, count in out.items() if count}


def sweep(ops: Operations) -> Log:
    """Analyse a history of APPEND, LOG_READ and LOG_END rows. O(n) and a sort of the pending appends."""
    call = ops.call
    ret = ops.ret
    f = ops.f
    a = ops.a
    b = ops.b
    assert a is not None
    assert b is not None
    log_history = Log(ops)
    appends = np.flatnonzero(f == Code.APPEND)
    n = len(appends)
    unplaced = appends[b[appends] == NULL]
    if len(np.unique(a[unplaced])) < len(unplaced) or bool((ret[unplaced] != NEVER).any()):
        log_history.ambiguous = True
        return log_history
    placed = appends[b[appends] != NULL]
    within = (b[placed] >= 0) & (b[placed] < n)
    beyond = placed[~within]
    placed = placed[within]
    offsets, first = np.unique(b[placed], return_index=True)
    clash = np.ones(len(placed), dtype=bool)
    clash[first] = False
    owner = np.full(n, -1, dtype=np.int64)
    value = np.zeros(n, dtype=np.int64)
    append = np.full(n, _LEAST, dtype=np.int64)
    owner[offsets] = placed[first]
    value[offsets] = a[owner[offsets]]
    append[offsets] = call[owner[offsets]]
    reads = np.flatnonzero(f == Code.LOG_READ)
    negative = reads[b[reads] < 0]
    far = reads[b[reads] >= n]
    reads = reads[(b[reads] >= 0) & (b[reads] < n)]
    seen = np.zeros(n, dtype=bool)
    spare = {int(a[row]): int(row) for row in unplaced.tolist()}
    unowned_reads = reads[owner[b[reads]] < 0]
    for row in unowned_reads[np.sort(np.unique(b[unowned_reads], return_index=True)[1])].tolist():
        offset = int(b[row])
        seen[offset] = True
        value[offset] = a[row]
        writer = spare.pop(int(a[row]), None)
        if writer is not None:
            owner[offset] = writer
            append[offset] = call[writer]
    agrees = value[b[reads]] == a[reads]
    is_unwritten = agrees & (owner[b[reads]] < 0)
    ends = np.flatnonzero(f == Code.LOG_END)
    end = np.full(n, _LEAST, dtype=np.int64)
    below = ends[b[ends] < 0]
    ends = ends[(b[ends] >= 0) & (b[ends] < n)]
    np.maximum.at(end, b[ends], call[ends])
    known_offsets = np.flatnonzero((owner >= 0) | seen)
    length = int(known_offsets[-1]) + 1 if len(known_offsets) else 0
    append = np.maximum.accumulate(append[:length]) if length else append[:0]
    end = np.maximum.accumulate(end[:length]) if length else end[:0]
    judged = np.concatenate([owner[offsets], reads[agrees]])
    is_late = ret[judged] < append[b[judged]]
    is_stale = ~is_late & (ret[judged] < end[b[judged]])
    is_append = f[judged] == Code.APPEND
    log_history.owner = owner[:length]
    log_history.value = value[:length]
    log_history.spare = np.array(sorted(spare.values(), key=call.item), dtype=np.int64)
    unwritten = np.concatenate([negative, reads[is_unwritten]])
    log_history.rows = {
        "clash": placed[clash],
        "disagreement": reads[~agrees],
        "unwritten": unwritten,
        "hole": np.concatenate([beyond, far]),
        "order": judged[is_late & is_append],
        "future": judged[is_late & ~is_append],
        "stale": np.concatenate([below, judged[is_stale]]),
    }
    log_history.rows = {name: np.sort(rows) for name, rows in log_history.rows.items()}
    _fill_holes(log_history, seen[:length], length)
    return log_history


def _fill_holes(log: Log, seen: Mask, top: int) -> None:
    """Fill holes with the earliest spare appends. A hole whose append was called too late stays open."""
    ops = log.ops
    assert ops.b is not None
    holes = np.flatnonzero((log.owner < 0) & ~seen)
    if not len(holes):
        return
    until = np.full(top, NEVER, dtype=np.int64)
    rows = np.flatnonzero((ops.f == Code.APPEND) | (ops.f == Code.LOG_READ))
    rows = rows[(ops.b[rows] >= 0) & (ops.b[rows] < top)]
    np.minimum.at(until, ops.b[rows], ops.ret[rows])
    until = np.minimum.accumulate(until[::-1])[::-1]
    pairs = min(len(holes), len(log.spare))
    is_open = np.ones(len(holes), dtype=bool)
    is_open[:pairs] = ops.call[log.spare[:pairs]] > until[holes[:pairs]]
    log.owner = log.owner.copy()
    log.owner[holes[:pairs][~is_open[:pairs]]] = log.spare[:pairs][~is_open[:pairs]]
    log.holes = holes[is_open]
    log.filled = pairs


def witnesses(log: Log) -> tuple[Witness, ...]:
    """Return up to 32 anomalies of each class with the operations that alone prove each."""
    out = [Witness(name, *_prove(log, name, row)) for name, rows in log.rows.items() for row in rows[:KEPT].tolist()]
    out += [Witness("hole", *_hole(log, offset)) for offset in log.holes[:KEPT].tolist()]
    return tuple(out)


def _recorded_offset(ops: Operations, offset: int) -> int:
    """Return an offset as the history has it; in the columns of a sparse log it is a rank."""
    assert ops.b is not None
    rows = np.flatnonzero(ops.b == offset)
    return _offset_of(ops, int(rows[np.argmin(ops.f[rows])])) if len(rows) else offset  # an end comes last


def _offset_of(ops: Operations, row: int) -> int:
    """Return the offset of a row as the history has it."""
    assert ops.b is not None
    op = ops.operation(row)
    return int(op.result[0] if op is not None and op.sparse else ops.b[row])


def _prove(log: Log, name: str, row: int) -> tuple[tuple[int, ...], str]:
    """Return the rows that prove an anomaly, and a sentence about it."""
    ops = log.ops
    assert ops.a is not None
    assert ops.b is not None
    offset = int(ops.b[row])
    recorded = _offset_of(ops, row)
    if name == "clash":
        other = int(log.owner[offset])
        text = (
            f"offset {recorded} was given twice: to the {operation_text(ops, other)} and to the "
            f"{operation_text(ops, row)}"
        )
        return (other, row), text
    if name == "disagreement":
        same = np.flatnonzero((ops.f == Code.LOG_READ) & (ops.b == offset) & (ops.a == log.value[offset]))
        writer = int(log.owner[offset])
        other = writer if writer >= 0 and ops.b[writer] == offset else int(same[0])
        text = (
            f"offset {recorded} held {value_text(ops.value(int(log.value[offset])))} for the "
            f"{operation_text(ops, other)}, "
        )
        return (other, row), text + f"but {value_text(ops.value(int(ops.a[row])))} for the {operation_text(ops, row)}"
    if name == "unwritten":
        text = (
            f"the {operation_text(ops, row)} found {value_text(ops.value(int(ops.a[row])))} at offset "
            f"{recorded}, which no append "
        )
        return (row, *_writers(log, row)), text + "can have put there"
    if name == "hole":
        total = np.flatnonzero(ops.f == Code.APPEND)
        text = f"the {operation_text(ops, row)} is at offset {recorded}, but there are only {len(total)} appends in all"
        return (*total[: offset + 1].tolist(), *((row,) if ops.f[row] != Code.APPEND else ())), text
    if name == "stale":
        return _stale(log, row, offset)
    writers = log.owner[: offset + 1]
    writers = writers[writers >= 0]
    writer = int(writers[int(np.argmax(ops.call[writers]))])
    at = int(np.flatnonzero(log.owner == writer)[0])
    text = (
        f"the {operation_text(ops, row)} at offset {recorded} had returned at {return_text(ops, row)} before the "
        f"{operation_text(ops, writer)}, which stands at offset {_recorded_offset(ops, at)}, was called at "
        f"{call_text(ops, writer)}"
    )
    own = _evidence(log, writer, at)
    return tuple(dict.fromkeys((writer, *own, row, *_evidence(log, int(log.owner[offset]), offset)))), text


def _evidence(log: Log, writer: int, offset: int) -> tuple[int, ...]:
    """Return the rows that prove what stands at an offset: the append, and a read if its own offset is unknown."""
    ops = log.ops
    assert ops.b is not None
    if writer < 0:
        return ()
    if ops.b[writer] == offset:
        return (writer,)
    reads = np.flatnonzero((ops.f == Code.LOG_READ) & (ops.b == offset))
    return (writer, *map(int, reads[:1]))


def _writers(log: Log, row: int) -> tuple[int, ...]:
    """Return the pending appends of a value that was read, and a read that shows one of them at another offset."""
    ops = log.ops
    assert ops.a is not None
    assert ops.b is not None
    rows = np.flatnonzero((ops.f == Code.APPEND) & (ops.b == NULL) & (ops.a == ops.a[row]))
    reads = np.flatnonzero((ops.f == Code.LOG_READ) & (ops.a == ops.a[row]) & (ops.b != ops.b[row]))
    return (*map(int, rows), *(map(int, reads[:1]) if len(rows) else ()))


def _stale(log: Log, row: int, offset: int) -> tuple[tuple[int, ...], str]:
    ops = log.ops
    assert ops.b is not None
    if offset < 0:
        return (row,), f"the {operation_text(ops, row)} asked for offset {offset}, which no log has"
    ends = np.flatnonzero((ops.f == Code.LOG_END) & (ops.b <= offset) & (ops.b >= 0))
    end = int(ends[int(np.argmax(ops.call[ends]))])
    text = (
        f"the {operation_text(ops, row)} showed offset {_offset_of(ops, row)} by {return_text(ops, row)}, but the "
        f"{operation_text(ops, end)} called at {call_text(ops, end)} still found the end at offset "
        f"{_offset_of(ops, end)}"
    )
    return tuple(dict.fromkeys((*_evidence(log, int(log.owner[offset]), offset), row, end))), text


def _hole(log: Log, offset: int) -> tuple[tuple[int, ...], str]:
    ops = log.ops
    assert ops.b is not None
    placed = (ops.f == Code.APPEND) | (ops.f == Code.LOG_READ)
    later = np.flatnonzero(placed & (ops.b > offset) & (ops.b < len(log.owner)))
    row = int(later[int(np.argmin(ops.ret[later]))])
    owners = log.owner[: offset + 1]
    fillers = [int(r) for r in log.spare if ops.call[r] <= ops.ret[row]]
    below = [r for o in range(offset) for r in _evidence(log, int(owners[o]), o)] if fillers else []
    text = (
        f"nobody wrote offset {offset}, yet the {operation_text(ops, row)} at offset {int(ops.b[row])} was there by "
        f"{return_text(ops, row)}; {len(log.spare)} appends of unknown outcome were left, {len(fillers)} of "
        f"them in time"
    )
    return tuple(
        dict.fromkeys((*below, *fillers, *_evidence(log, int(log.owner[int(ops.b[row])]), int(ops.b[row])), row))
    ), text
