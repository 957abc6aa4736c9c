"""The actions, such as send or close, that a master's replication state machine returns to the code that does I/O."""

import msgspec

from nodes.replication.master_slave.master_epochs import MasterEpoch


class Send(msgspec.Struct, frozen=True):
    """Write these bytes to the connection."""

    session: int
    data: bytes


class Close(msgspec.Struct, frozen=True):
    """Close the connection after what was sent before; log the reason."""

    session: int
    reason: str


class Acked(msgspec.Struct, frozen=True):
    """A replica has acknowledged more, or has gone: `PrimaryMachine.acked` may give another offset."""


class EpochNumberSeen(msgspec.Struct, frozen=True):
    """A replica knows a larger epoch number: the epoch history has to remember it, durably."""

    number: int


class LogEvent(msgspec.Struct, frozen=True):
    """To be logged."""

    name: str
    fields: dict[str, object]


class Superseded(msgspec.Struct, frozen=True):
    """The replica `peer` knows a master that was promoted after this one: this node has to follow that master."""

    by: MasterEpoch
    peer: str


type Action = Send | Close | Acked | EpochNumberSeen | Superseded | LogEvent
