"""The operations of a history: `Operation` objects for people and reports, and integer arrays for the algorithms.

Times are ranks of events or raw clock values; only their order counts. Where a call and a return have the same time,
the call comes first, so the two operations are concurrent (closed intervals). A pending operation, whose outcome is
unknown, never returned: its time of return is `NEVER`. Operations that certainly did not happen are in no column.
"""

import enum
from abc import abstractmethod
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final, Literal, overload

import msgspec
import numpy as np
import numpy.typing as npt

type Int = npt.NDArray[np.integer[Any]]
type Byte = npt.NDArray[np.uint8]
type Mask = npt.NDArray[np.bool_]

NEVER: Final = 1 << 62
"""The time of return of a pending operation."""

NULL: Final = -(1 << 63)
"""The id of null, and of a result that no client received."""


class HistoryError(ValueError):
    """An operation does not have the shape that its model needs; the message names it and what was expected."""


class ModelError(TypeError):
    """A user's model does not answer as the protocol `Model` says."""


type Outcome = Literal["ok", "fail", "info"]


class Operation(msgspec.Struct, frozen=True, kw_only=True):
    """One operation as a client saw it.

    `f`, `argument` and `result` have the shapes of the model (see `NAMES` in `checkers.linearizability.models`).
    `invoked` and `returned` are positions of the two events in the order of real time (line numbers, or times of one
    clock). The operation is pending if `returned` is None or `outcome` is `info`: nobody knows whether it took effect,
    and if so when. Its `result` is then None unless the client received one. `fail`: it certainly did not happen. The
    answer "compare failed" of a compare-and-set is an observation where it is recorded as outcome `ok` with result
    False. Any other change with the result False was refused, and counts as failed. `invoked_line` and `returned_line`
    are for reports: the lines of the two events in the file. `sparse` marks the operations of a log in which some
    offsets show no message, as Kafka's markers and aborted transactions do.
    """

    f: str
    process: int | str
    invoked: int
    returned: int | None = None
    outcome: Outcome = "ok"
    argument: Any = None
    result: Any = None
    key: Any = None
    node: str | None = None
    invoked_line: int | None = None
    returned_line: int | None = None
    invoked_time: int | None = None
    returned_time: int | None = None
    sparse: bool = False


def with_integer_times(operations: Sequence[Operation]) -> Sequence[Operation]:
    """Return operations whose times are integers between `-NEVER` and `NEVER`: if any time is not, each time is
    replaced by its rank among all times.

    Truncating fractions would make operations that followed one another within a second concurrent, and accept illegal
    histories. Raises HistoryError for a value that is not a time.
    """
    given: list[Any] = [op.invoked for op in operations] + [op.returned for op in operations if op.returned is not None]
    if set(map(type, given)) <= {int} and -NEVER < min(given, default=0) <= max(given, default=0) < NEVER:
        return operations
    times = set(given) - {None}
    if invalid_time := next((time for time in times if isinstance(time, str | bytes) or time != time), None):
        raise HistoryError(f"a time is a number or a datetime, not {invalid_time!r}")
    try:
        ranks = {time: rank for rank, time in enumerate(sorted(times))}
    except TypeError as error:
        raise HistoryError(f"the times of a history are of one clock: {error}") from None
    return [
        msgspec.structs.replace(
            op, invoked=ranks[op.invoked], returned=None if op.returned is None else ranks[op.returned]
        )
        for op in operations
    ]


class LazyOperations(Sequence[Operation]):
    """Operations that are made from columns when they are accessed, so that a history of millions needs no objects."""

    @property
    def keyed(self) -> bool:
        """Tell whether the operations belong to several objects."""
        return False

    @abstractmethod
    def operation_at(self, place: int) -> Operation:
        """Return the operation at an index from 0 up to the length."""

    @overload
    def __getitem__(self, index: int) -> Operation: ...

    @overload
    def __getitem__(self, index: slice) -> list[Operation]: ...

    def __getitem__(self, index: int | slice) -> Operation | list[Operation]:
        if isinstance(index, slice):
            return [self[i] for i in range(*index.indices(len(self)))]
        length = len(self)
        if not -length <= index < length:
            raise IndexError(f"place {index} of {length} operations")
        return self.operation_at(int(index) % length)

    def __iter__(self) -> Iterator[Operation]:
        return map(self.operation_at, range(len(self)))


class Code(enum.IntEnum):
    """What an operation did, as it stands in the column `f`. `a` and `b` are ids of values, `NULL` means none."""

    READ = 0  # saw value a
    WRITE = 1  # made the value a
    CAS = 2  # found a and made it b
    CAS_FAILED = 3  # found something other than a
    APPEND = 4  # log: value a stands at offset b (NULL: the offset is unknown); kv: string a was put at the end
    ENQUEUE = 5  # put value a in
    DEQUEUE = 6  # took value a out (NULL and no return: no client received the value); b: its drain
    EMPTY = 7  # a dequeue that found nothing; b: the drain that it ends
    LOG_READ = 8  # log: value a stands at offset b
    LOG_END = 9  # log: nothing stands at offset b or later
    ADD = 10  # set: a is a member from here on
    SET_READ = 11  # set: the members are the row's items
    DRAIN = 12  # total queue: the row's items were all there was
    TRANSACTION = 13  # multi-register: a is the id of the list of steps


@dataclass(frozen=True, slots=True, eq=False)
class Operations:
    """Operations as columns, one row each; what every engine reads.

    `call`, `ret`: times (int64); `ret` is `NEVER` where the outcome is unknown. `f`: a `Code` (uint8). `a`, `b`:
    integers (int64) whose meaning `Code` gives: the recorded numbers themselves or numbers of entries of `names`.
    `b` may be absent where no code of the model needs it. `key`: the independent object (int64), absent for one object.
    `item_start` (n + 1) and `items`: the lists of SET_READ and DRAIN rows. `names`: the value that an id stands for,
    absent where ids are the values. `source`: the operations that the rows came from, `row_source` which one.
    `texts` and `keys` are for kv-append, whose values are strings: a list of `str` (or None) and of keys, one a row.
    For kv, `keys` holds the key that a number in `key` stands for.
    """

    call: Int
    ret: Int
    f: Byte
    a: Int | None = None
    b: Int | None = None
    key: Int | None = None
    items: Int | None = None
    item_start: Int | None = None
    names: Sequence[Any] | None = None
    source: Sequence[Operation] | None = None
    row_source: Sequence[int] | Int | None = None
    texts: list[str | None] | None = None
    keys: list[Any] | None = None

    def __len__(self) -> int:
        return len(self.call)

    def operation(self, row: int) -> Operation | None:
        """Return the recorded operation of a row, or None if the history has columns only."""
        if self.source is None:
            return None
        return self.source[row if self.row_source is None else self.row_source[row]]

    def value(self, number: int) -> Any:
        """Return the value that a number in `a`, `b` or `items` stands for."""
        if number == NULL:
            return None
        return number if self.names is None else self.names[number]


def columns(
    call: npt.ArrayLike,
    ret: npt.ArrayLike,
    f: npt.ArrayLike,
    a: npt.ArrayLike,
    b: npt.ArrayLike | None = None,
    key: npt.ArrayLike | None = None,
) -> Operations:
    """Return operations from raw columns as they were recorded: times, codes and ids of any size, in any order.

    Arrays of the right type and layout are taken as they are, without a copy. Raises ValueError when they differ in
    length or an operation returns before its call.
    """

    def as_int64(column: npt.ArrayLike) -> Int:
        return np.ascontiguousarray(column, dtype=np.int64)

    call = as_int64(call)
    ret = as_int64(ret)
    codes = np.ascontiguousarray(f, dtype=np.uint8)
    lengths = [len(call), len(ret), len(codes), len(as_int64(a))] + [
        len(as_int64(c)) for c in (b, key) if c is not None
    ]
    if len(set(lengths)) > 1:
        raise ValueError(f"the columns differ in length: {lengths}")
    return Operations(
        call=call,
        ret=ret,
        f=codes,
        a=as_int64(a),
        b=None if b is None else as_int64(b),
        key=None if key is None else as_int64(key),
    )
