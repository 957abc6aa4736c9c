"""The actions, such as append or truncate, that a slave's replication state machine returns to the code that does I/O.

`replica.ReplicaMachine` is that state machine.
"""

import msgspec

from nodes.replication.master_slave.epochs import EpochTable
from nodes.replication.master_slave.frame_types import Progress, TableKind


class SendBytes(msgspec.Struct, frozen=True):
    """Write these bytes to the connection."""

    data: bytes


class CloseConnection(msgspec.Struct, frozen=True):
    """Close the connection; log the reason."""

    reason: str


class GiveUp(msgspec.Struct, frozen=True):
    """Never follow again: an operator has to decide."""

    reason: str


class SaveLostTail(msgspec.Struct, frozen=True):
    """Put these bytes aside, durably, before the log loses them: the primary does not have them."""

    begin: int
    end: int


class TruncateLog(msgspec.Struct, frozen=True):
    """Truncate the log to this offset, durably."""

    offset: int


class ClearEpochTable(msgspec.Struct, frozen=True):
    """Claim no bytes any more, durably."""


class RestartLog(msgspec.Struct, frozen=True):
    """Throw the log away and begin an empty one at this offset, durably."""

    offset: int


class AdoptEpochTable(msgspec.Struct, frozen=True):
    """Take over this table of epochs, durably, before any byte that comes after it."""

    table: EpochTable
    highest: int


class AppendRecords(msgspec.Struct, frozen=True):
    """Append these whole records at the end of the log."""

    offset: int
    data: bytes


class InstallTable(msgspec.Struct, frozen=True):
    """Replace a table by the primary's; `progress` stays in force where it is larger."""

    kind: TableKind
    payload: bytes
    progress: Progress


class ChangeTable(msgspec.Struct, frozen=True):
    """Make the primary's latest changes in a table."""

    kind: TableKind
    payload: bytes


class LogEvent(msgspec.Struct, frozen=True):
    """To be logged."""

    name: str
    fields: dict[str, object]


type ReplicaAction = (
    SendBytes
    | CloseConnection
    | GiveUp
    | SaveLostTail
    | TruncateLog
    | ClearEpochTable
    | RestartLog
    | AdoptEpochTable
    | AppendRecords
    | InstallTable
    | ChangeTable
    | LogEvent
)
