"""Stores the client events of a history file as compact arrays, and pairs them into operations.

The order of the events is the order of real time. An invocation and the next event of the same process form one
operation. Events of the nemesis belong to none, and neither do completions without an invocation.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec
import numpy as np

from checkers.linearizability.formats.edn_to_json import Irregular
from checkers.linearizability.formats.line_scanner import Scanned
from checkers.linearizability.formats.opened_file import FormatError, HistoryFile
from checkers.linearizability.formats.value_columns import Column, Values
from checkers.linearizability.operations import NULL, Byte, Int, LazyOperations, Operation

INVOKE, OK, FAIL, INFO = range(4)
TYPES: Final = ("invoke", "ok", "fail", "info")
TYPE_NUMBER: Final = {name: number for number, name in enumerate(TYPES)}
NEMESIS: Final = "nemesis"
FUNCTIONS_MAX: Final = 255

SHORT: Final = (1 << 31) - 1

NUMBER_MAX: Final = (1 << 62) - 1
"""Processes and times beyond this number are refused as damaged."""

KEPT_MAX: Final = 200_000
"""Up to so many operations are made only once, since a report goes through them several times."""

FIRST_SINGLY: Final = 100
"""So many operations are made before all values are converted, since most searches for one end among them."""


@dataclass(slots=True)
class Block:
    """Client events as parallel lists; `errors` are the indices in the block whose event had an error.

    `keys` name the objects of the events; there may be none.
    """

    lines: Sequence[int]
    processes: Sequence[int]
    types: Sequence[int]
    functions: Sequence[str]
    values: Sequence[Any]
    times: Sequence[int]
    errors: Sequence[int] = ()
    keys: Sequence[int | str | None] = ()


@dataclass(slots=True, eq=False)
class Recording:
    """The client events of one history, in order. Values are what JSON holds, or `msgspec.UNSET`."""

    name: str
    line: Int
    process: Int
    type: Byte
    function: Byte
    time: Int
    names: list[str]
    values: Values
    errors: set[int]
    events: int = 0
    """The number of lines that were events, including those of the nemesis."""
    clock: bool = False
    """Whether the times come from a clock; without one they only repeat the index."""
    keys: Column | None = None
    """The object of each event, if any event names one."""
    indexed: bool = True
    """Whether the events have an index, which settles their order."""

    def __len__(self) -> int:
        return len(self.line)

    def error(self, event: int, reason: str) -> FormatError:
        """Return the error for an event."""
        return FormatError(self.name, int(self.line[event]), reason)


@dataclass(slots=True)
class Recorder:
    """Collects blocks into a recording."""

    source: HistoryFile
    events: int = 0
    clock: bool = False
    indexed: bool = True
    _parts: list[list[Any]] = field(default_factory=lambda: [[] for _ in range(5)])
    """The blocks of line, process, type, function and time."""
    _numbers: dict[str, int] = field(default_factory=dict)
    _values: Values = field(default_factory=Values)
    _errors: set[int] = field(default_factory=set)
    _keys: Column | None = None

    def take(self, block: Block) -> None:
        """Add the events of a block."""
        numbers = self._number(set(block.functions))
        self._errors.update(len(self._values) + place for place in block.errors)
        if self._keys is not None or any(key is not None for key in block.keys):
            self._column_of_keys().add(block.keys or [None] * len(block.values))
        self._values.add(block.values)
        self._keep(
            _numbers(block.lines),
            _numbers(block.processes),
            np.frombuffer(bytes(block.types), np.uint8),
            np.frombuffer(bytes(map(numbers.__getitem__, block.functions)), np.uint8),
            _numbers(block.times),
        )

    def take_scanned(self, block: Scanned, first: int) -> None:
        """Add the events of a scanned block that begins at line `first`."""
        numbers = self._number(set(block.names))
        function_numbers = np.array([numbers[name] for name in block.names], dtype=np.uint8)
        self.events += block.events
        self.clock = self.clock or block.clock
        self._errors.update(len(self._values) + place for place in block.errors)
        if self._keys is not None or block.keys is not None:
            no_keys = np.full(len(block.place), NULL, dtype=np.int64)
            self._column_of_keys().extend(no_keys if block.keys is None else block.keys)
        self._values.extend(len(block.place), block.first, block.second, block.nothing)
        self._keep(first + block.place, block.process, block.type, function_numbers[block.function], block.time)

    def _column_of_keys(self) -> Column:
        """Return the column of keys; events before the first key have `NULL`."""
        if self._keys is None:
            self._keys = Column()
            self._keys.extend(np.full(len(self._values), NULL, dtype=np.int64))
        return self._keys

    def _keep(self, line: Int, process: Int, kind: Byte, function: Byte, time: Int) -> None:
        for parts, column in zip(self._parts, (_short(line), _short(process), kind, function, time), strict=True):
            parts.append(column)

    def _number(self, names: set[str]) -> dict[str, int]:
        """Return the numbers of all operation names, those of a block included. Raises `Irregular` for too many."""
        numbers = self._numbers
        for name in sorted(names.difference(numbers)):
            if len(numbers) == FUNCTIONS_MAX:
                raise Irregular
            numbers[name] = len(numbers)
        return numbers

    def recording(self) -> Recording:
        """Return all events taken."""
        if not self._parts[0]:
            self.take(Block((), (), b"", (), (), ()))
        columns = []
        for parts in self._parts:
            columns.append(np.concatenate(parts))
            parts.clear()  # so that a long history is in memory only once
        line, process, kind, function, time = columns
        return Recording(
            name=str(self.source.path), line=line, process=process, type=kind, function=function, time=time,
            names=list(self._numbers), values=self._values, errors=self._errors, events=self.events, clock=self.clock,
            keys=self._keys, indexed=self.indexed,
        )  # fmt: skip


def _short(column: Int) -> Int:
    """Return a column in half the memory if its numbers are small."""
    if not len(column) or not -SHORT <= int(column.min()) <= int(column.max()) <= SHORT:
        return column
    return column.astype(np.int32)


def _numbers(numbers: Sequence[int]) -> Int:
    if isinstance(numbers, range):
        return np.arange(numbers.start, numbers.stop, dtype=np.int64)
    return np.array(numbers, dtype=np.int64)


@dataclass(frozen=True, slots=True, eq=False)
class Pairs:
    """The operations of a recording: the event that invoked each, in order, and the event that completed it, or -1."""

    invoke: Int
    complete: Int

    def __len__(self) -> int:
        return len(self.invoke)


def pair(recording: Recording) -> Pairs:
    """Pair invocations with completions. Raises `Irregular` if the events of a process contradict each other."""
    order = np.argsort(recording.process, kind="stable")
    process = recording.process[order]
    kind = recording.type[order]
    is_invocation = kind == INVOKE
    follows = process[1:] == process[:-1]
    if (follows & is_invocation[1:] & is_invocation[:-1]).any():
        raise Irregular  # a process invokes an operation while its last one is open
    completions = np.flatnonzero(follows & is_invocation[:-1] & ~is_invocation[1:])
    complete = np.full(len(order), -1, dtype=np.int64)
    complete[order[completions]] = order[completions + 1]
    invoke = np.flatnonzero(recording.type == INVOKE)
    complete = complete[invoke]
    is_completed = complete >= 0
    if (recording.function[invoke[is_completed]] != recording.function[complete[is_completed]]).any():
        raise Irregular  # a process completes another operation than it invoked
    return Pairs(invoke, complete)


Result = tuple[str, Any, Any]
"""The outcome, argument and result of an operation, in the shapes of its model."""

Shape = Callable[[str, Any, int, Any, bool], Result]
"""Turns (f, invoked value, type of the completion, completed value, whether it carries an error) into a `Result`."""


class ShapeError(ValueError):
    """A value does not have the shape that the model needs; `completed` tells which of the two events has it."""

    def __init__(self, reason: str, *, completed: bool) -> None:
        super().__init__(reason)
        self.completed = completed


class RecordedOperations(LazyOperations):
    """The operations of a recording; with `by_time` the times of the events order them, else their lines."""

    def __init__(self, recording: Recording, pairs: Pairs, shape: Shape, *, by_time: bool = False) -> None:
        if by_time:
            order = np.argsort(recording.time[pairs.invoke], kind="stable")
            pairs = Pairs(pairs.invoke[order], pairs.complete[order])
        self.by_time = by_time
        self.recording = recording
        self.pairs = pairs
        self._shape = shape
        self._kept: list[Operation] = []
        columns = (recording.line, recording.process, recording.type, recording.function, recording.time)
        self._columns = [column.data for column in columns]  # a view gives plain integers, and faster than an array

    def __len__(self) -> int:
        return len(self.pairs)

    @property
    def keyed(self) -> bool:
        """Tell whether the operations belong to several objects."""
        return self.recording.keys is not None

    def operation_at(self, place: int) -> Operation:
        return self._operation(int(self.pairs.invoke[place]), int(self.pairs.complete[place]), self.recording.values)

    def __iter__(self) -> Iterator[Operation]:
        return iter(self._kept) if self._kept else self._each()

    def _each(self) -> Iterator[Operation]:
        yield from (made := self[:FIRST_SINGLY])
        values = self.recording.values.tolist()
        is_kept = len(self) <= KEPT_MAX
        invokes, completes = (events[FIRST_SINGLY:].tolist() for events in (self.pairs.invoke, self.pairs.complete))
        for invoke, complete in zip(invokes, completes, strict=True):
            yield (operation := self._operation(invoke, complete, values))
            if is_kept:
                made.append(operation)
        self._kept = made if is_kept else []

    def _operation(self, invoke: int, complete: int, values: Values | list[Any]) -> Operation:
        recording = self.recording
        line, process, kind, function, time = self._columns
        f = recording.names[function[invoke]]
        is_completed = complete >= 0
        try:
            outcome, argument, result = self._shape(
                f,
                values[invoke],
                kind[complete] if is_completed else INFO,
                values[complete] if is_completed else msgspec.UNSET,
                complete in recording.errors,
            )
        except ShapeError as error:
            raise recording.error(complete if error.completed and is_completed else invoke, str(error)) from None
        except RecursionError:
            raise recording.error(invoke, "a value is nested too deeply") from None
        returned = is_completed and outcome != "info"
        return Operation(
            f=f,
            process=process[invoke],
            invoked=time[invoke] if self.by_time else invoke,
            returned=None if not returned else time[complete] if self.by_time else complete,
            outcome=outcome,  # type: ignore[arg-type]
            argument=argument,
            result=result,
            key=None if recording.keys is None else recording.keys[invoke],
            invoked_line=line[invoke],
            returned_line=line[complete] if is_completed else None,
            invoked_time=time[invoke] if recording.clock else None,
            returned_time=time[complete] if recording.clock and is_completed else None,
        )
