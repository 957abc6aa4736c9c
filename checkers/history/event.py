"""One event of a history, which is one line of the history file.

The events of a history are the requests of all clients and their responses, the faults of the nemesis, and what the lab
observed. An operation of a client is two events, an invocation and a completion, which have the same process number.
README.md in this folder lists the fields of each kind of operation.
"""

from typing import Annotated, Any, Final, Literal

import msgspec

FORMAT: Final = 3
"""The format of the histories that this version writes. It reads all earlier ones, and refuses later ones.

Raise it once in each release that records something which the previous release would misjudge or overlook.
"""

INVOKE: Final = "invoke"
OK: Final = "ok"
FAIL: Final = "fail"
INFO: Final = "info"

NEMESIS: Final = "nemesis"
LAB: Final = "lab"

DAMAGED: Final = " damaged"
"""Follows the value of a message whose body was read with other bytes than were sent."""

SEND_OK: Final = "SEND_OK"
"""The only status of a send that promises that the message survives."""

WEAK_STATUSES: Final = ("FLUSH_DISK_TIMEOUT", "FLUSH_SLAVE_TIMEOUT", "SLAVE_NOT_AVAILABLE")
"""The other statuses of a message that was stored (RocketMQ's SendStatus). They do not promise that it survives."""

EventType = Literal["invoke", "ok", "fail", "info"]

PROCESS_MAX: Final = (1 << 31) - 1
TIME_MAX: Final = (1 << 62) - 1
"""Larger numbers do not fit into the columns. A file that holds one is refused."""

Process = Annotated[int, msgspec.Meta(ge=0, le=PROCESS_MAX)]
Time = Annotated[int, msgspec.Meta(ge=-TIME_MAX, le=TIME_MAX)]


class Event(msgspec.Struct, gc=False, omit_defaults=True):
    """One line of a history.

    `index` counts the events from 0. `time` is in nanoseconds since the run began, by the machine's monotonic clock.
    `process` is a number for a client, `"nemesis"` (or `"nemesis/…"`) or `"lab"`. `value` is the argument of an
    invocation, or the argument with the result of a completion. All other fields are set by some operations only. Keys
    that this version does not know are ignored when a file is read.
    """

    index: int
    time: Time
    process: Process | str
    type: EventType
    f: str
    value: Any = None
    error: Any = None

    # which queue and node, and how the node answered
    queue: str | None = None
    queues: list[str] | None = None
    node: str | None = None
    role: str | None = None
    epoch: int | None = None
    client: str | None = None
    id: str | None = None

    # sends
    status: str | None = None
    ack: str | None = None
    flushed: bool | None = None
    offset: int | list[int] | None = None
    attempts: int | None = None
    tries: Any = None
    intended: int | None = None
    sentinel: bool | int | None = None
    key: str | None = None

    # calls
    key_is_number: bool | None = None
    paused: int | None = None

    # reads
    mode: str | None = None
    group: str | None = None
    positions: Any = None
    seek: dict[str, int] | None = None
    moved: bool | None = None
    filtered: bool | None = None
    rebalance: list[str] | None = None
    reconsume: int | None = None
    round: int | None = None
    complete: bool | None = None
    orderly: bool | None = None
    member: Any = None


class HistoryError(Exception):
    """A history file that cannot be read to its end.

    The message names the file, the line and what to do. `line` counts from 1, `events_read` is the number of complete
    events before the damage, and `truncated` is true if the file merely ends too early. `is_newer` says that the file
    is sound, and needs a later version of this program.
    """

    def __init__(
        self, path: str, line: int, reason: str, *, events_read: int, truncated: bool, is_newer: bool = False
    ) -> None:
        if is_newer:
            advice = "upgrade brokerlab to judge it"
        elif not truncated:
            advice = "the file is damaged or is not one of the lab's histories: take it again from the run's folder"
        elif events_read:
            advice = (
                "the run was cut short or the copy is incomplete: the events before it can still be read, but the "
                "verdict can only be unknown; run again or copy the file again"
            )
        else:
            advice = (
                "the run was cut short or the copy is incomplete, and no event of it can be read; run again or copy "
                "the file again"
            )
        super().__init__(f"{path}, line {line}: {reason}; {advice}")
        self.path = path
        self.line = line
        self.reason = reason
        self.events_read = events_read
        self.truncated = truncated
