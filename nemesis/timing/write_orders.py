"""The commands and replies by which the lab pauses a user's application just before a write, to crash it there. Pure.

The commands watch, block or release its writes to files, databases and brokers.
"""

from collections.abc import Collection
from enum import StrEnum, auto
from pathlib import Path
from typing import NamedTuple, Protocol

from msgspec import Struct


class Sink(StrEnum):
    """The kinds of destination. Commits, datagrams such as metrics, and a runtime's own signals have none."""

    FILE = auto()
    PEER = auto()  # a connection to anything but the cluster, such as a database
    CLUSTER = auto()  # a request that stores a message or other data there
    LOG_FILE = auto()  # by its name, such as app.log or logs/today
    PIPE = auto()
    OUTPUT = auto()


class Destination(NamedTuple):
    """Where a write goes. The name is a path, an address, or the kernel's name of a pipe."""

    sink: Sink
    name: str


class Watch(Struct, frozen=True, tag="watch"):
    """Let all writes pass, and begin to record them."""


class Hold(Struct, frozen=True, tag="hold"):
    """Hold each write to one of the ``sinks``, unless its destination has a ``spared`` name, and each to a ``named``
    destination."""

    sinks: frozenset[Sink]
    spared: frozenset[str] = frozenset()
    named: frozenset[str] = frozenset()

    def covers(self, destination: Destination) -> bool:
        """Return whether writes to this destination are held."""
        return destination.name in self.named or (
            destination.sink in self.sinks and destination.name not in self.spared
        )


class PassOne(Struct, frozen=True, tag="pass-one"):
    """Let the oldest held write pass, or the newest. Repeated, that follows one thread while the others stay held."""

    is_newest: bool = False


class Release(Struct, frozen=True, tag="release"):
    """Let all writes pass."""


class Report(Struct, frozen=True, tag="report"):
    """Change nothing."""


WriteOrder = Watch | Hold | PassOne | Release | Report


class Writes(Struct):
    """The writes to one destination since `Watch`: their times by the monotonic clock, and their last bytes. A
    file that is open for writing is listed even without any."""

    destination: Destination
    times_ns: list[int] = []
    text: str = ""


class WriteState(Struct):
    """The answer to each order."""

    held: list[Destination] = []  # the oldest first
    arrivals: int = 0  # how many writes have been held so far
    watched: list[Writes] = []
    passed_ns: int = 0  # no write that the hold covers has passed since then


class WriteGate(Protocol):
    """Holds the writes of users' programs."""

    def add_program(self, name: str, output: Path, servers: Collection[str], send_pattern: str) -> None:
        """Filter each later start of a program. ``output`` is the file of its output, unless that is a terminal.
        ``servers`` are the cluster's addresses, and ``send_pattern`` is that of `ProgramGuide`."""

    async def order(self, name: str, order: WriteOrder) -> WriteState:
        """Carry out an order for a program's present process. Raises InjectorError."""
