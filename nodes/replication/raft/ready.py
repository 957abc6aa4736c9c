"""`Ready`, the output of the Raft state machine: the messages to send, and the state and log changes to write. Pure.

The contract in one sentence: **everything in `Ready.messages` may be sent at once**, because the core keeps back
what is not yet durable until the driver says that it is (`Raft.saved`, `Raft.stable`). There is no list of messages
that must wait, so none can be sent too early.
"""

from enum import StrEnum

import msgspec

from nodes.replication.raft.membership import Membership
from nodes.replication.raft.messages import Message
from nodes.replication.raft.persistent import HardState, Snapshot

__all__ = [
    "Event",
    "LogOrder",
    "MembershipEntry",
    "NoOpEntry",
    "RaftError",
    "Read",
    "Ready",
    "Reset",
    "Role",
    "Truncate",
    "Write",
]


class RaftError(Exception):
    """The driver broke the contract, or what can never happen did: the node must stop and say so."""


class Role(StrEnum):
    """What a node is. PRE_CANDIDATE asks whether it would win; FAILED has a broken disk and sends nothing any more."""

    FOLLOWER = "follower"
    PRE_CANDIDATE = "pre-candidate"
    CANDIDATE = "candidate"
    LEADER = "leader"
    FAILED = "failed"


# Orders on the log. The driver carries them out in the order given, before any later one, and reports with `stable`.


class Truncate(msgspec.Struct, frozen=True):
    """Cut the log at `end`, durably, before anything is written at `end` again. `generation` is the new one."""

    end: int
    generation: int


class Write(msgspec.Struct, frozen=True):
    """Append the bytes [start, end) to the log; they are those of the Append just received, from byte `skip` on.

    The driver validates the records before it calls `receive` and drops a batch that is not whole, valid records.
    Then it syncs (SYNC_FLUSH) and calls `stable(end, generation, now)`, where generation is the log's current one.
    """

    start: int
    end: int
    skip: int


class Reset(msgspec.Struct, frozen=True):
    """Drop the whole log, begin an empty one at `head.begin`, take over `head` (and its tables), all durably.

    Then call `stable(head.begin, generation, now)`. A crash may come at any point; the hard state says joined=False by
    then. If the log is then empty or still the old one, the snapshot is installed again. A log that begins at
    `head.begin` is believed to be complete, so `head` with its tables must be durable before the log begins there, and
    a driver that finds its own tables older than the log's begin takes them from the head file. While joined is False
    its record of what it has applied says nothing about the log that is left: `Restored.committed` is then the log's
    begin.
    """

    head: Snapshot
    generation: int


type LogOrder = Truncate | Write | Reset


# Orders for a leader.


class NoOpEntry(msgspec.Struct, frozen=True):
    """Write the no-op entry, the first record of a new leader's term. Then call `appended(term, end, now)`."""

    term: int
    leader: str


class MembershipEntry(msgspec.Struct, frozen=True):
    """Write a membership record. Then call `appended(term, end, now, membership)` with exactly this membership."""

    term: int
    membership: Membership


class Read(msgspec.Struct, frozen=True):
    """Read whole records from the log for `to`: from `start`, not beyond `stop`, about `max_bytes` (one at least).

    Then call `loaded(read, end, now)` with the end of what was read. It returns a Ready whose `messages` hold the
    Append that belongs to these bytes (the one whose prev and end are start and end; none if the core has moved on).
    The core gives no further Read for this peer before `loaded`. If the bytes are not there any more, because retention
    came in between, say `loaded(read, read.start, now)`.
    """

    to: str
    term: int
    start: int
    stop: int
    max_bytes: int


class Event(msgspec.Struct, frozen=True):
    """To be logged: names and fields as in DLedger's log lines where there is one."""

    name: str
    fields: dict[str, object]


class Ready(msgspec.Struct, frozen=True):
    """All that one input leads to. Carry it out in the order of the fields.

    save: write this hard state atomically, sync it, then call `saved(save, now)`. Until then the core keeps every
        message back, so a slow save delays but never endangers.
    log: orders on the log, in order. Nothing here waits for `save`.
    no_op, membership_entry: records a leader writes itself, before any client's record.
    reads: records to read for followers, see Read.
    messages: may be sent now. Losing, repeating or reordering them is safe.
    committed: the group has agreed on the log up to here: apply it, answer clients (a leader only, for records of its
        own that end at or below). Never falls during the life of a Raft object.
    changed: role, term, leader or membership differ from before: look at the properties.
    events: to be logged. Like messages they wait for `save`.
    """

    save: HardState | None = None
    log: tuple[LogOrder, ...] = ()
    no_op: NoOpEntry | None = None
    membership_entry: MembershipEntry | None = None
    reads: tuple[Read, ...] = ()
    messages: tuple[Message, ...] = ()
    committed: int = 0
    changed: bool = False
    events: tuple[Event, ...] = ()
