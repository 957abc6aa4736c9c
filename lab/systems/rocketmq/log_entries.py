"""Splits the bytes of a RocketMQ replica's commit log into entries, each with its position.

Masters, slaves and brokerlab's own nodes write plain records one after the other. A system whose log has other entries
has an `entries` method of its own.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from nodes.remoting.message import MAGIC_FILLER, RecordError, peek

_HEAD_BYTES = 8


@dataclass(slots=True)  # a frozen one takes three times as long to make
class LogEntry:
    """One entry in a piece of the log: its position, and where the message record in it begins."""

    start: int  # position in the piece
    offset: int  # offset in the log
    size: int  # bytes in the log; a filler may be longer than its part of the piece
    head: int = 0  # bytes of the entry before its message record
    term: int | None = None  # the term in the entry itself; None: see the replica's table of epochs
    filler: bool = False


def plain_entries(data: bytes, offset: int) -> Iterator[LogEntry]:
    """Yield the records of a piece that begins at ``offset``, up to the first incomplete one. Raises RecordError."""
    position = 0
    while position + _HEAD_BYTES <= len(data):
        size, magic = peek(data, position)
        filler = magic == MAGIC_FILLER
        if size < _HEAD_BYTES:
            raise RecordError(f"a record of {size} bytes at {offset + position}")
        if not filler and position + size > len(data):
            return
        yield LogEntry(position, offset + position, size, filler=filler)
        position += size
