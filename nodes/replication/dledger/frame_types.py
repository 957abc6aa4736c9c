"""What the frames between the members of a group carry. Apart from `wire`, since a module with a struct cannot be
compiled."""

from typing import NamedTuple

import msgspec

from nodes.replication.raft.messages import Message


class Hello(msgspec.Struct, frozen=True):
    """Who calls, whom it wants, and what both must have in common."""

    version: int
    group: str
    sender: str
    to: str
    segment_size: int
    """mappedFileSizeCommitLog: logs of different segments cannot be copies of one another."""
    address: str
    """Where members reach the sender."""
    broker: str
    """Where clients reach the sender."""


class Envelope(NamedTuple):
    """A message with the bytes that travel beside it."""

    message: Message
    data: bytes
