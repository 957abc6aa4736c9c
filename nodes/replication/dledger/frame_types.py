"""The types of the frames that the members of a Raft group exchange.

They are apart from `wire`, since mypyc cannot compile a module with a msgspec struct.
"""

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
