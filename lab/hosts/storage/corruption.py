"""Flips single bits in the files that nodes have stored, and restores them. Implements ``nemesis.world.Corruption``.

The flipped bit is in the body of a message in the middle of the node's log. That message was synced long ago, and
RocketMQ's format has a checksum of every body, so that a node or a reader that checks it can find the damage.
"""

import asyncio
import os
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from lab.hosts.processes.supervisor import Supervisor
from lab.permissions import ForeignError, open_below, regular_files
from nemesis.world import InjectorError, NothingStoredError
from nodes.remoting.message import MAGIC_V1, RecordError, decode_record

WINDOW: Final = 4 << 20
LOG_MOST: Final = 64 << 20
"""How many bytes of a log file are searched for complete messages."""
SMALLEST: Final = 4096  # no log is smaller, and no node needs a message in its configuration
_MAGIC: Final = MAGIC_V1.to_bytes(4, "big")
_SENT_BODY: Final = re.compile(rb"[0-9a-f]{8}/\d+/\d+ \.{8}(?:\.+|[\w-]*)")
"""A body as the lab's clients send it (`lab.load.workloads.values`), by which messages are found in any other
format."""
CONTEXT: Final = 32


@dataclass(frozen=True, slots=True)
class _Bit:
    """The lowest bit of one byte in a file."""

    store: Path
    path: Path
    position: int
    original: int  # the undamaged byte
    before: bytes  # the bytes in front of it, by which a file is recognised that the node has written anew


class Corruption:
    """Damages the stores of all nodes of the supervisor, with at most one flipped bit for each fault and node."""

    def __init__(self, supervisor: Supervisor) -> None:
        self._supervisor = supervisor
        self._bits: dict[tuple[str, str], _Bit] = {}

    async def corrupt(self, node: str, fault_id: str) -> str:
        """See ``nemesis.world.Corruption``."""
        store = self._supervisor.spec(node).store
        if store is None:
            raise InjectorError(f"{node} stores nothing")
        visible_store = self._supervisor.parent_thread.view(store)
        try:
            bit = await asyncio.to_thread(_choose, visible_store, self._supervisor.spec(node).message_files)
            if bit is None:
                raise NothingStoredError(f"{node} has stored no whole message yet that could be damaged")
            await asyncio.to_thread(_put, bit, bit.original ^ 1)
        except OSError as error:
            raise InjectorError(f"the store of {node} cannot be damaged: {error}") from error
        self._bits[node, fault_id] = bit
        return f"flipped a bit of {node} at byte {bit.position} of {bit.path.relative_to(visible_store)}"

    async def restore(self, node: str, fault_id: str) -> str:
        """See ``nemesis.world.Corruption``."""
        bit = self._bits.get((node, fault_id))
        if bit is None:
            return f"nothing of {node} is damaged"
        try:
            if bit.path.exists() and not await self.damaged(node, fault_id):  # writing would damage other data
                return f"{node} has replaced the damaged bytes itself"
            await asyncio.to_thread(_put, bit, bit.original)
        except FileNotFoundError:  # the node deleted it, or lost its disk
            return f"the damaged file of {node} is gone"
        except OSError as error:
            raise InjectorError(f"the store of {node} cannot be mended: {error}") from error
        return f"put the bit of {node} right"

    async def damaged(self, node: str, fault_id: str) -> bool:
        """See ``nemesis.world.Corruption``."""
        bit = self._bits.get((node, fault_id))
        return bit is not None and await asyncio.to_thread(_byte, bit) == bit.original ^ 1


def _choose(store: Path, pattern: str) -> _Bit | None:
    """Return the middle byte of the body of the middle message in the largest of these files that has any."""
    files = [(path.stat().st_size, path) for path in regular_files(store, pattern)]
    for size, path in sorted(files, key=lambda file: (-file[0], file[1])):
        if size < SMALLEST:
            return None
        with open_below(store, path, os.O_RDONLY) as file:
            if bodies := list(_bodies(file.fileno())):
                position = bodies[len(bodies) // 2]
                data = os.pread(file.fileno(), min(position, CONTEXT) + 1, max(0, position - CONTEXT))
                return _Bit(store, path, position, data[-1], data[:-1])
    return None


def _bodies(fd: int) -> Iterator[int]:
    """Yield the position of the middle byte of each message body in a file; bytes between messages are skipped."""
    for base in range(0, LOG_MOST, WINDOW):
        data = os.pread(fd, WINDOW, base)
        if not data.strip(b"\0"):
            return  # the file is filled with zeros to its end
        positions = [*body_positions(data)] or [sum(body.span()) // 2 for body in _SENT_BODY.finditer(data)]
        yield from (base + position for position in positions)


def body_positions(data: bytes) -> Iterator[int]:
    """Yield the position of the middle byte of each message body in a piece of a log."""
    at = data.find(_MAGIC)
    while at >= 0:
        start = at - 4
        try:
            message = decode_record(data, start, check_crc=True) if start >= 0 else None
        except RecordError:
            message = None
        body = -1 if message is None or not message.body else data.find(message.body, start)
        if message is None or body < 0:
            at = data.find(_MAGIC, at + 1)
            continue
        yield body + len(message.body) // 2
        at = data.find(_MAGIC, start + message.size)


def _put(bit: _Bit, value: int) -> None:
    """Write one byte and sync it, so that later reads from the disk return it."""
    with open_below(bit.store, bit.path, os.O_RDWR) as file:
        os.pwrite(file.fileno(), bytes([value]), bit.position)
        os.fsync(file.fileno())


def _byte(bit: _Bit) -> int | None:
    """Return the byte as it is now; None if the file is gone, or has other data at that place."""
    try:
        with open_below(bit.store, bit.path, os.O_RDONLY) as file:
            data = os.pread(file.fileno(), len(bit.before) + 1, bit.position - len(bit.before))
    except FileNotFoundError, ForeignError:
        return None
    return data[-1] if data and data[:-1] == bit.before else None
