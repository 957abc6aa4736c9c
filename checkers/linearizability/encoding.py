"""Encodes a history's operations as arrays of integers for the linearizability algorithms, with one encoder per model.

An operation that does not fit the model is refused with an error that names its line.
"""

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import replace
from itertools import count
from typing import Any, Final

import msgspec
import numpy as np

from checkers.linearizability.decision import DEFAULT
from checkers.linearizability.models import STEPS
from checkers.linearizability.operations import NEVER, NULL, Code, HistoryError, Int, Operation, Operations

_MADE_UP: Final = "initial state"


def _whole_as_integer(text: str) -> int | float:
    number = float(text)
    return int(number) if number.is_integer() else number


_WHOLE_AS_INTEGERS: Final[msgspec.json.Decoder[Any]] = msgspec.json.Decoder(float_hook=_whole_as_integer)


class Ids:
    """Numbers for values of any JSON type; true is not 1, 1 is 1.0, null is `NULL`."""

    def __init__(self) -> None:
        self.names: list[Any] = []
        self._numbers: dict[Any, int] = {}

    def __call__(self, value: Any) -> int:
        """Return the number of a value."""
        if value is None:
            return NULL
        kind = value.__class__
        key = value if kind is int or kind is str or kind is float else canonical(value)
        number = self._numbers.get(key)
        if number is None:
            number = self._numbers[key] = len(self.names)
            self.names.append(value)
        return number


def canonical(value: Any) -> tuple[str, bytes]:
    """Return a hashable form of a JSON value; equal values, such as [1] and [1.0], have equal forms."""
    try:
        text = msgspec.json.encode(value, order="sorted")
        if b".0" not in text and value.__class__ is not float:
            return "j", text
    except TypeError, ValueError:
        pass  # it may be numbers that are keys, which only the unsorted form of JSON has
    try:
        return "j", msgspec.json.encode(_WHOLE_AS_INTEGERS.decode(msgspec.json.encode(value)), order="sorted")
    except (TypeError, ValueError) as error:
        raise HistoryError(f"a value is not plain data: {value!r}: {error}") from None


def numbered(values: Sequence[Any]) -> tuple[Int, list[Any]]:
    """Return the number of each of some hashable values, and the distinct values that the numbers stand for."""
    numbers: dict[Any, int] = defaultdict(count().__next__)
    return np.fromiter(map(numbers.__getitem__, values), np.int64, len(values)), list(numbers)


class Rows:
    """Collects the rows of a history. It knows the current operation, so that errors can name it."""

    def __init__(self, source: Sequence[Operation]) -> None:
        self.source = source
        self.ids = Ids()
        self.call: list[int] = []
        self.ret: list[int] = []
        self.f: list[int] = []
        self.a: list[int] = []
        self.b: list[int] = []
        self.key: list[int] = []
        self.items: list[int] = []
        self.item_start: list[int] = [0]
        self.row_source: list[int] = []
        self.current = 0

    def each(self) -> Iterator[Operation]:
        """Yield the operations; the one yielded last is the current operation."""
        for at, op in enumerate(self.source):
            self.current = at
            yield op

    def error(self, reason: str) -> HistoryError:
        """Return the error for the current operation."""
        return shape_error(self.source[self.current], reason)

    def add(self, f: Code, a: int = NULL, b: int = NULL, *, key: int = 0, items: Sequence[int] = ()) -> None:
        """Add a row for the current operation."""
        op = self.source[self.current]
        self.call.append(op.invoked)
        self.ret.append(return_time(op))
        self.f.append(f)
        self.a.append(a)
        self.b.append(b)
        self.key.append(key)
        self.items.extend(items)
        self.item_start.append(len(self.items))
        self.row_source.append(self.current)

    def finish(self, *, keys: list[Any] | None = None) -> Operations:
        """Return the columns."""
        try:
            call = np.array(self.call, np.int64)
            ret = np.array(self.ret, np.int64)
        except OverflowError:
            raise HistoryError("a time has more than 62 bits") from None
        late = np.flatnonzero(ret < call)
        if len(late):
            self.current = self.row_source[int(late[0])]
            raise self.error(f"returns at {ret[late[0]]}, before its call at {call[late[0]]}")
        return Operations(
            call=call,
            ret=ret,
            f=np.array(self.f, np.uint8),
            a=np.array(self.a, np.int64),
            b=np.array(self.b, np.int64),
            key=None if keys is None else np.array(self.key, np.int64),
            items=np.array(self.items, np.int64),
            item_start=np.array(self.item_start, np.int64),
            names=self.ids.names,
            source=self.source,
            row_source=self.row_source,
            keys=keys,
        )


def shape_error(op: Operation, reason: str) -> HistoryError:
    """Return the error for an operation that does not have the shape of its model."""
    line = op.invoked_line if op.invoked_line is not None else op.invoked
    return HistoryError(f"line {line}: {op.f} of process {op.process}: {reason}")


def recorded_operations(operations: Operations | Sequence[Operation], model: str) -> Sequence[Operation]:
    """Return the operations as they were recorded. Raises HistoryError if there are only columns of numbers."""
    if not isinstance(operations, Operations):
        return operations
    if operations.source is None:
        raise HistoryError(f"{model} is judged from operations, not from columns of numbers")
    return operations.source


def one_row_each(source: Sequence[Operation], codes: Sequence[Code] | None = None) -> Operations:
    """Return columns with one row for each operation, those that failed included."""
    return Operations(
        call=call_times(source),
        ret=return_times(source),
        f=np.array(codes, dtype=np.uint8) if codes else np.full(len(source), Code.TRANSACTION, dtype=np.uint8),
        source=source,
    )


def call_times(operations: Sequence[Operation]) -> Int:
    """Return the time at which each operation was invoked."""
    return np.fromiter([op.invoked for op in operations], np.int64, len(operations))


def comparable(value: Any) -> Hashable:
    """Return a hashable form of a value that is equal for values which the checkers take as equal."""
    kind = value.__class__
    return value if value is None or kind is str or kind is int or kind is float else canonical(value)


def return_time(op: Operation) -> int:
    """Return the time of return, `NEVER` for a pending operation."""
    return NEVER if op.outcome == "info" or op.returned is None else op.returned


def return_times(operations: Sequence[Operation]) -> Int:
    """Return the `return_time` of each operation, without a call for each."""
    times = [NEVER if op.returned is None or op.outcome == "info" else op.returned for op in operations]
    return np.fromiter(times, np.int64, len(times))


def is_pending(op: Operation) -> bool:
    """Tell whether the operation is pending: nobody knows if it took effect."""
    return op.outcome == "info" or op.returned is None


def prepended(source: Sequence[Operation], initial_operations: Sequence[tuple[str, Any, Any]]) -> Sequence[Operation]:
    """Return the operations preceded by others that produce an initial state.

    `initial_operations` holds (f, argument, result) of each added operation. They follow one another, before all
    recorded ones.
    """
    if not initial_operations:
        return source
    start = min((op.invoked for op in source), default=0) - 2 * len(initial_operations)
    added = [
        Operation(
            f=f, process=_MADE_UP, invoked=start + 2 * i, returned=start + 2 * i + 1, argument=argument, result=result
        )
        for i, (f, argument, result) in enumerate(initial_operations)
    ]
    return added + list(source)


def initial_list(init: Any, model: str) -> list[Any]:
    """Return an initial state that is a list of values."""
    if init is DEFAULT or init is None:
        return []
    if not isinstance(init, list | tuple):
        raise HistoryError(f"the initial state of {model} is a list of values, not {init!r}")
    return list(init)


def _queue(source: Sequence[Operation], init: Any, *, drains: bool) -> Operations:
    values = initial_list(init, "total-queue" if drains else "fifo-queue")
    rows = Rows(prepended(source, [("enqueue", value, None) for value in values]))
    enqueue_calls: dict[int, int] = {}
    drained: list[tuple[int, list[int]]] = []
    for op in rows.each():
        if op.outcome == "fail":
            continue
        if op.f == "enqueue":
            if op.argument is None:
                raise rows.error("null cannot be put in")
            number = rows.ids(op.argument)
            enqueue_calls[number] = min(op.invoked, enqueue_calls.get(number, op.invoked))
            rows.add(Code.ENQUEUE, number)
        elif op.f == "dequeue":
            known = not is_pending(op)
            rows.add(Code.EMPTY if known and op.result is None else Code.DEQUEUE, rows.ids(op.result))
        elif op.f == "drain" and drains:
            if op.result is not None and not isinstance(op.result, list | tuple):
                raise rows.error(f"the result is a list, not {op.result!r}")
            if op.result is None and not is_pending(op):
                raise rows.error("the result is missing")
            drain = rows.current if op.result and not is_pending(op) else NULL
            for value in op.result or ():
                rows.add(Code.DEQUEUE, rows.ids(value), drain)
            rows.add(Code.DRAIN if is_pending(op) else Code.EMPTY, NULL, drain)
            if not is_pending(op):
                drained.append((len(rows.call) - 1, [rows.ids(value) for value in op.result or ()]))
        else:
            raise rows.error("a queue has enqueue and dequeue" + (" and drain" if drains else ""))
    for row, drained_values in drained:
        # The last dequeue of a drain finds nothing, so it comes after the enqueues of all drained values were called.
        # That is exact if values are unique; a search keeps the order of a drain's rows by the column `b`.
        # A value that was enqueued after the drain returned is an anomaly of its own.
        earliest_call = max(
            [rows.call[row], *(enqueue_calls[value] for value in drained_values if value in enqueue_calls)]
        )
        rows.call[row] = min(earliest_call, rows.ret[row])
    return rows.finish()


def fifo_queue(source: Sequence[Operation], init: Any) -> Operations:
    """Encode a FIFO queue."""
    return _queue(source, init, drains=False)


def total_queue(source: Sequence[Operation], init: Any) -> Operations:
    """Encode an unordered queue. A drain becomes a dequeue of each of its values, and a last one that found nothing."""
    return _queue(source, init, drains=True)


def _offset(rows: Rows, value: Any) -> int:
    if value is None:
        return NULL
    if value.__class__ is not int or abs(value) > NEVER:
        raise rows.error(f"an offset is a whole number, not {value!r}")
    return int(value)


def append_log(source: Sequence[Operation], init: Any) -> Operations:
    """Encode a log with offsets. Those of a sparse log are replaced by their ranks."""
    values = initial_list(init, "append-log")
    rows = Rows(prepended(source, [("append", [None, v], [i, v]) for i, v in enumerate(values)]))
    is_sparse = any(op.sparse for op in source)
    aborted_and_read = _aborted_and_read(source, rows.ids) if is_sparse else set()
    for op in rows.each():
        if op.outcome == "fail":
            if aborted_and_read and op.f == "append" and (value_number := rows.ids(op.argument[1])) in aborted_and_read:
                aborted_and_read.remove(value_number)
                rows.add(Code.APPEND, value_number)
                rows.ret[-1] = NEVER
            continue
        offset_and_value = op.result if op.result is not None else op.argument
        if not isinstance(offset_and_value, list | tuple) or len(offset_and_value) != 2:
            raise rows.error(f"a pair of offset and value is needed, not {offset_and_value!r}")
        offset, value = offset_and_value
        if op.f == "append":
            if op.result is None:
                offset = None
            rows.add(Code.APPEND, rows.ids(value), _offset(rows, offset))
        elif op.f == "read":
            if op.result is None and not is_pending(op):
                raise rows.error("the result is missing")
            if op.result is None or (is_pending(op) and value is None):
                continue
            if _offset(rows, offset) == NULL:
                raise rows.error("a read names an offset")
            rows.add(Code.LOG_END if value is None else Code.LOG_READ, rows.ids(value), _offset(rows, offset))
        else:
            raise rows.error("a log has append and read")
    ops = rows.finish()
    return _with_ranked_offsets(ops) if is_sparse else ops


def _aborted_and_read(source: Sequence[Operation], ids: Ids) -> set[int]:
    """Return the ids of the values that were read, and whose appends have all failed.

    They take their places in the log, so that nothing else seems out of place. The file's findings report them.
    """
    read = {ids(op.result[1]) for op in source if op.f == "read" and op.result is not None}
    return read - {ids(op.argument[1]) for op in source if op.f == "append" and op.outcome != "fail"}


def _with_ranked_offsets(ops: Operations) -> Operations:
    """Return a log without the offsets at which no message is known."""
    assert ops.b is not None
    has_offset = ops.b != NULL
    known_offsets = np.unique(ops.b[has_offset & (ops.f != Code.LOG_END)])
    return replace(ops, b=np.where(has_offset, np.searchsorted(known_offsets, ops.b), NULL))


def member_set(source: Sequence[Operation], init: Any) -> Operations:
    """Encode a grow-only set."""
    rows = Rows(prepended(source, [("add", value, None) for value in initial_list(init, "set")]))
    for op in rows.each():
        if op.outcome == "fail":
            continue
        if op.f == "add":
            rows.add(Code.ADD, rows.ids(op.argument))
        elif op.f == "read":
            if is_pending(op):
                continue
            if not isinstance(op.result, list | tuple):
                raise rows.error(f"the result is a list of members, not {op.result!r}")
            rows.add(Code.SET_READ, items=[rows.ids(value) for value in op.result])
        else:
            raise rows.error("a set has add and read")
    return rows.finish()


def _register(source: Sequence[Operation], *, cas: bool) -> Operations:
    rows = Rows(source)
    for op in rows.each():
        if op.outcome == "fail":
            continue
        if op.f == "read":
            if not is_pending(op):
                rows.add(Code.READ, rows.ids(op.result))
        elif op.f == "write":
            rows.add(Code.WRITE, rows.ids(op.argument))
        elif op.f == "cas" and cas:
            if not isinstance(op.argument, list | tuple) or len(op.argument) != 2:
                raise rows.error(f"the argument is [from, to], not {op.argument!r}")
            failed = op.result is False and not is_pending(op)
            rows.add(Code.CAS_FAILED if failed else Code.CAS, *map(rows.ids, op.argument))
        else:
            raise rows.error("a register has read and write" + (" and cas" if cas else ""))
    return rows.finish()


def register(source: Sequence[Operation], _init: Any) -> Operations:
    """Encode a register."""
    return _register(source, cas=False)


def keyed_registers(source: Sequence[Operation]) -> Operations | None:
    """Encode the reads and writes of several registers at once, column by column, with `op.key` as their keys.

    None unless keys and values are strings or integers, and nothing is wrong with any operation.
    """
    row_source = [
        place
        for place, op in enumerate(source)
        if (op.outcome != "fail" if op.f != "read" else op.outcome == "ok" and op.returned is not None)
    ]
    rows = source if len(row_source) == len(source) else [source[place] for place in row_source]
    keys = [op.key for op in rows]
    values = [None, *[op.result if op.f == "read" else op.argument for op in rows]]
    if not set(map(type, keys)) <= {int, str} or not set(map(type, values)) <= {int, str, type(None)}:
        return None
    codes = {"read": int(Code.READ), "write": int(Code.WRITE)}
    try:
        f = np.frombuffer(bytes([codes[op.f] for op in rows]), np.uint8)
        call = call_times(rows)
        ret = return_times(rows)
    except KeyError, OverflowError:
        return None
    if (ret < call).any():
        return None
    key, key_names = numbered(keys)
    ids, names = numbered(values)
    a = np.where(ids[1:] == 0, NULL, ids[1:] - 1)
    return Operations(
        call=call, ret=ret, f=f, a=a, key=key, names=names[1:], source=source, row_source=row_source, keys=key_names
    )


def cas_register(source: Sequence[Operation], _init: Any) -> Operations:
    """Encode a register with compare-and-set."""
    return _register(source, cas=True)


def mutex(source: Sequence[Operation], _init: Any) -> Operations:
    """Encode a mutex as a register of false (free) and true (held): acquire and release are compare-and-sets."""
    rows = Rows(source)
    free = rows.ids(False)
    held = rows.ids(True)
    for op in rows.each():
        if op.f not in ("acquire", "release"):
            raise rows.error("a mutex has acquire and release")
        if op.outcome != "fail":
            rows.add(Code.CAS, *((free, held) if op.f == "acquire" else (held, free)))
    return rows.finish()


def _pair(rows: Rows, op: Operation) -> tuple[Any, Any]:
    key_and_value = op.result if op.f == "get" and op.result is not None else op.argument
    if not isinstance(key_and_value, list | tuple) or len(key_and_value) != 2:
        raise rows.error(f"a pair of key and value is needed, not {key_and_value!r}")
    return key_and_value[0], key_and_value[1]


def kv(source: Sequence[Operation], _init: Any) -> Operations:
    """Encode registers by key."""
    rows = Rows(source)
    keys = Ids()
    for op in rows.each():
        if op.outcome == "fail":
            continue
        if op.f not in ("get", "put"):
            raise rows.error("a kv has get and put")
        if op.f == "get" and is_pending(op):
            continue
        key, value = _pair(rows, op)
        rows.add(Code.READ if op.f == "get" else Code.WRITE, rows.ids(value), key=keys(key))
    return rows.finish(keys=keys.names)


def kv_append(source: Sequence[Operation], _init: Any) -> Operations:
    """Encode strings by key."""
    rows = Rows(source)
    texts: list[str | None] = []
    keys: list[Any] = []
    codes = {"get": Code.READ, "put": Code.WRITE, "append": Code.APPEND}
    for op in rows.each():
        if op.outcome == "fail":
            continue
        if op.f not in codes:
            raise rows.error("a kv-append has get, put and append")
        if op.f == "get" and is_pending(op):
            continue
        key, value = _pair(rows, op)
        if not isinstance(value, str) and (value is not None or op.f != "get"):
            raise rows.error(f"values are strings, not {value!r}")
        keys.append(key if isinstance(key, str | int) and not isinstance(key, bool) else canonical(key))
        texts.append(value)
        rows.add(codes[op.f])
    columns = rows.finish()
    return Operations(
        call=columns.call,
        ret=columns.ret,
        f=columns.f,
        texts=texts,
        keys=keys,
        source=source,
        row_source=rows.row_source,
    )


def multi_register(source: Sequence[Operation], _init: Any) -> Operations:
    """Encode transactions over registers: `a` is the number of the list of steps, with what was read."""
    rows = Rows(source)
    for op in rows.each():
        if op.outcome == "fail":
            continue
        recorded_steps = op.result if op.result is not None else op.argument
        if op.f != "txn" or not isinstance(recorded_steps, list | tuple):
            raise rows.error('a multi-register has txn with a list of ["read" | "write", key, value]')
        steps = []
        for step in recorded_steps:
            if not isinstance(step, list | tuple) or len(step) != 3 or str(step[0]) not in STEPS:
                raise rows.error(f'a step is ["read" | "write", key, value], not {step!r}')
            name = STEPS[step[0]]
            if name == "read" and op.result is None:
                continue  # the client received no result
            steps.append([name, step[1], step[2]])
        rows.add(Code.TRANSACTION, rows.ids(steps))
    return rows.finish()


ENCODERS: Final[dict[str, Callable[[Sequence[Operation], Any], Operations]]] = {
    "append-log": append_log,
    "cas-register": cas_register,
    "fifo-queue": fifo_queue,
    "kv": kv,
    "kv-append": kv_append,
    "multi-register": multi_register,
    "mutex": mutex,
    "register": register,
    "set": member_set,
    "total-queue": total_queue,
}


def encode_model(name: str, operations: Operations | Sequence[Operation], init: Any) -> Operations:
    """Return the columns of a history: encoded from operations, or as given with the initial contents before them."""
    if not isinstance(operations, Operations):
        return ENCODERS[name](operations, init)
    values = initial_list(init, name) if name in ("append-log", "fifo-queue", "set", "total-queue") else []
    return _with_initial_contents(operations, values, name) if values else operations


def value_id(ops: Operations, value: Any) -> tuple[Operations, int]:
    """Return the columns and the id that a value has in them. A value that no operation has is added to the names."""
    if value is None:
        return ops, NULL
    if ops.names is None:
        if value.__class__ is not int:
            raise HistoryError(f"the values are numbers, the initial state is {value!r}")
        return ops, int(value)
    canonical_value = canonical(value)
    is_nested = isinstance(value, list | tuple | dict)  # a tuple is the same value as a list, but not equal to it
    for number, name in enumerate(ops.names):
        if (is_nested or name == value) and canonical(name) == canonical_value:
            return ops, number
    return replace(ops, names=[*ops.names, value]), len(ops.names)


def _with_initial_contents(ops: Operations, values: Sequence[Any], name: str) -> Operations:
    """Return the columns with rows before all others that produce the initial contents."""
    ids = []
    for value in values:
        ops, value_number = value_id(ops, value)
        ids.append(value_number)
    k = len(values)
    n = len(ops)
    calls = (int(ops.call.min()) if n else 0) - 2 * k + 2 * np.arange(k)
    code = {"append-log": Code.APPEND, "set": Code.ADD}.get(name, Code.ENQUEUE)
    assert ops.a is not None
    source = None
    if ops.source is not None:
        added = [
            Operation(f=code.name.lower(), process="initial state", invoked=int(t), argument=v)
            for t, v in zip(calls, values, strict=True)
        ]
        rows = range(n) if ops.row_source is None else ops.row_source
        source = added + [ops.source[int(row)] for row in rows]
    return replace(
        ops,
        call=np.concatenate([calls, ops.call]),
        ret=np.concatenate([calls + 1, ops.ret]),
        f=np.concatenate([np.full(k, code, np.uint8), ops.f]),
        a=np.concatenate([np.array(ids, np.int64), ops.a]),
        b=None if ops.b is None else np.concatenate([np.arange(k) if code == Code.APPEND else np.full(k, NULL), ops.b]),
        item_start=None if ops.item_start is None else np.concatenate([np.zeros(k, np.int64), ops.item_start]),
        source=source,
        row_source=None,
    )


def row_classes(ops: Operations) -> tuple[Int, list[tuple[int, int, int]]]:
    """Return the class number of each row, and the distinct (code, a, b) that the classes stand for."""
    a = np.full(len(ops), NULL) if ops.a is None else ops.a
    b = np.full(len(ops), NULL) if ops.b is None else ops.b
    triples = np.stack([ops.f.astype(np.int64), a, b], axis=1) if len(ops) else np.zeros((0, 3), np.int64)
    distinct, number = np.unique(triples, axis=0, return_inverse=True)
    return number.reshape(-1).astype(np.int64), [(int(f), int(x), int(y)) for f, x, y in distinct.tolist()]
