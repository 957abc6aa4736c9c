"""`History`: a run's history in memory, as numpy arrays with a row for each event, send, read or message read.

This way a million operations take some hundred megabytes, and the checks process them with numpy instead of looping
over objects. Each string (a value, queue, node, …) is stored once; the columns hold its number, and -1 for none.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

import numpy as np
import numpy.typing as npt

from checkers.history.event import Event
from checkers.history.meta import Meta

type Int = npt.NDArray[np.integer[Any]]
type Small = npt.NDArray[np.int32]
type Mask = npt.NDArray[np.bool_]

NEVER: Final = np.int64(1) << 62
"""The position and the time of the completion of an operation that never completed."""

INVOKE: Final = 0
OK: Final = 1
FAIL: Final = 2
INFO: Final = 3
TYPES: Final = ("invoke", "ok", "fail", "info")

POLL: Final = 0
READ: Final = 1
DRAIN: Final = 2
HANDLE: Final = 3

MODE_NONE: Final = 0
MODE_ASSIGN: Final = 1
MODE_SUBSCRIBE: Final = 2

ALIAS_TOPICS: Final = ("%RETRY%", "%DLQ%", "SCHEDULE_TOPIC_XXXX", "rmq_sys_")
"""Prefixes of topics in which brokers store copies of messages. Their offsets are not those of the original queue."""

NEMESIS_PROCESS: Final = -1
LAB_PROCESS: Final = -2


def distinct(numbers: Int) -> Int:
    """Return each number once, in ascending order. Sorting is faster here than numpy.unique, which hashes."""
    if bool((numbers[1:] > numbers[:-1]).all()):
        return numbers
    ordered: Int = np.sort(numbers)
    unique: Int = ordered[np.concatenate([[True], ordered[1:] != ordered[:-1]])]
    return unique


def mask_of(numbers: Int, count: int) -> Mask:
    """Return a mask of `count` elements in which those with an index in `numbers` are set."""
    mask = np.zeros(count, dtype=bool)
    mask[numbers] = True
    return mask


def equals_next(column: Int) -> Mask:
    """Mark the elements that equal the next one: [5, 5, 7] gives [True, False]."""
    is_equal: Mask = column[:-1] == column[1:]
    return is_equal


class NameTable(dict[Any, int]):
    """Numbers strings in the order in which they are first looked up. `names` lists them by number.

    None has the number -1. A key that is not a string has the number of its text.
    """

    def __init__(self) -> None:
        super().__init__()
        self[None] = -1
        self.names: list[str] = []

    def __missing__(self, key: Any) -> int:
        if not isinstance(key, str):
            number: int = self[str(key)]
            self[key] = number
            return number
        number = len(self.names)
        self.names.append(key)
        self[key] = number
        return number


@dataclass(frozen=True, slots=True)
class Breach:
    """A place where a history breaks one of the rules 1 to 6 of history-sound; `index` is the event that shows it."""

    rule: int
    index: int
    text: str


@dataclass(frozen=True, slots=True, eq=False)
class Events:
    """All events; the row number is the index of the event.

    `partner` is the index of the other event of an operation. `position` is the order in which checks compare events:
    by time, and at equal times invocations before completions.
    """

    time: Int
    process: Small
    type: npt.NDArray[np.int8]
    f: npt.NDArray[np.int16]
    partner: Small
    position: Int


@dataclass(frozen=True, slots=True, eq=False)
class Sends:
    """One row for each value that a client tried to send (`send`, `append`), in the order of the invocations.

    `invoked` and `returned` are indices of events (-1: no completion), `begin` and `end` their positions; `end` is
    NEVER if the outcome is unknown. `requested_queue` is the queue that the client chose; `queue` and `offset` come
    from the broker's response. `batch` numbers the values of one send. `key` is the message's key.
    """

    value: Small
    invoked: Small
    returned: Small
    begin: Int
    end: Int
    type: npt.NDArray[np.int8]
    process: Small
    requested_queue: Small
    queue: Small
    offset: Int
    status: npt.NDArray[np.int16]
    ack: npt.NDArray[np.int16]
    flushed: npt.NDArray[np.int8]
    sentinel: npt.NDArray[np.int8]
    node: npt.NDArray[np.int16]
    epoch: Int
    attempts: Small
    intended: Int
    error: npt.NDArray[np.int16]
    batch: Small
    key: Small

    def __len__(self) -> int:
        return len(self.value)

    def events_of(self, row: int) -> tuple[int, ...]:
        """Return the indices of a send's invocation and, if it has one, of its completion."""
        events = (int(self.invoked[row]), int(self.returned[row]))
        return tuple(index for index in events if index >= 0)

    @property
    def is_from_workload(self) -> Mask:
        """Mark the sends of the workload: all but the end markers."""
        mask: Mask = self.sentinel == 0
        return mask

    @property
    def is_end_marker(self) -> Mask:
        """Mark the sentinels, which the lab sends after the load so that the final read knows where a queue ends."""
        mask: Mask = self.sentinel != 0
        return mask


@dataclass(frozen=True, slots=True, eq=False)
class Reads:
    """One row for each queue that a read (`poll`, `read`, `drain`, `handle`) names.

    The rows `start:stop` of `Entries` are the messages that it returned. `clear` is set if the consumer's position was
    changed by an explicit seek or by the broker; checks then do not compare it with earlier reads. `requested_offset`
    is the offset that a `read` or a seek names; -1 if there is none, or if the broker moved the consumer elsewhere.
    `gaps_allowed` is set if messages were filtered, or the queue came from another consumer by a rebalance.
    `orderly` is set for the handler of an orderly consumer. `nothing_at` is the recorded position of an answer without
    messages that did not move the consumer, else -1.
    """

    invoked: Small
    returned: Small
    begin: Int
    end: Int
    type: npt.NDArray[np.int8]
    kind: npt.NDArray[np.int8]
    process: Small
    queue: Small
    start: Int
    stop: Int
    mode: npt.NDArray[np.int8]
    clear: npt.NDArray[np.int8]
    group: npt.NDArray[np.int16]
    node: npt.NDArray[np.int16]
    requested_offset: Int
    round: npt.NDArray[np.int8]
    complete: npt.NDArray[np.int8]
    sentinel: Int
    gaps_allowed: npt.NDArray[np.int8]
    orderly: npt.NDArray[np.int8]
    nothing_at: Int

    def __len__(self) -> int:
        return len(self.queue)


@dataclass(frozen=True, slots=True, eq=False)
class Entries:
    """One row for each message that a read returned; `read` is the row in `Reads`. A value of -1 was unreadable."""

    read: Small
    offset: Int
    value: Small

    def __len__(self) -> int:
        return len(self.value)


@dataclass(frozen=True, slots=True, eq=False)
class Ends:
    """One row for each query of a queue's length (`end`) that `node` answered."""

    queue: Small
    length: Int
    node: npt.NDArray[np.int16]
    invoked: Small
    returned: Small
    begin: Int
    end: Int


@dataclass(frozen=True, slots=True, eq=False)
class History:
    """The history of one run, as its clients, its nemesis and its lab recorded it.

    `other_events` has the events that have no columns, by their `f`: those of the lab, and of rare client operations.
    `damage` says why the file could not be read to its end, `breaches` where the history breaks the rules of
    history-sound. `other_attempts` has, by the invocation of each send with `tries`, the queues (None: not told) of the
    attempts that may have stored its message, without the one whose answer the send has. `error_samples` has the texts
    of the errors of some sends, spread evenly over time, by the event of their completion.
    """

    meta: Meta
    has_meta: bool
    events: Events
    sends: Sends
    reads: Reads
    entries: Entries
    ends: Ends
    values: Sequence[str]
    queues: Sequence[str]
    nodes: Sequence[str]
    statuses: Sequence[str]
    acks: Sequence[str]
    errors: Sequence[str]
    groups: Sequence[str]
    functions: Sequence[str]
    other_events: Mapping[str, Sequence[Event]]
    nemesis: Sequence[Event]
    breaches: Sequence[Breach]
    breach_counts: Mapping[int, int]
    damage: str | None = None
    value_numbers: Mapping[Any, int] = field(default_factory=dict, repr=False)
    queue_numbers: Mapping[Any, int] = field(default_factory=dict, repr=False)
    keys: Sequence[str] = ()
    other_attempts: Mapping[int, Sequence[str | None]] = field(default_factory=dict, repr=False)
    error_samples: Mapping[int, str] = field(default_factory=dict, repr=False)

    def __len__(self) -> int:
        return len(self.events.time)

    def intended_times(self) -> Int:
        """Return the time at which each send was due by the load's schedule; if that is not recorded, its invocation.

        A bound on latency counts from this time. Otherwise a stall would hide the sends that had to wait for it
        (coordinated omission).
        """
        invoked = self.events.time[self.sends.invoked]
        intended = self.sends.intended
        return np.where(intended >= 0, np.minimum(intended, invoked), invoked)

    def time_of(self, index: int) -> int:
        """Return the time of an event in nanoseconds since the run began, NEVER for -1."""
        return int(self.events.time.item(index)) if index >= 0 else int(NEVER)

    def lab(self, f: str) -> Sequence[Event]:
        """Return the events of one kind that have no columns, in their order: of the lab, or of a rare operation."""
        return self.other_events.get(f, ())
