"""Saves a broker's small metadata tables as JSON files: topics, consumer groups, consumer and delay offsets.

Each table is one JSON file in the store's `config` folder, which is replaced atomically: the new contents are written
under another name, synced and renamed, and the folder is synced. After a crash it holds the old or the new contents.
(RocketMQ rewrites these files without a sync and falls back to a .bak.)
"""

import asyncio
from typing import Any, Final

import msgspec

from nodes.store.checksum import verify_if_present, with_checksum
from nodes.store.disk import Disk
from nodes.store.errors import StoreCorrupt

CONSUMER_OFFSETS: Final = "consumerOffset.json"


class Table:
    """One JSON object in a file."""

    def __init__(self, disk: Disk, folder: str, name: str) -> None:
        self._disk = disk
        self._folder = folder
        self.path = f"{folder}/{name}"
        self._waiting: bytes | None = None
        self._saving: asyncio.Lock | None = None

    def load(self) -> dict[str, Any] | None:
        """The saved object, None if never saved. Raises StoreCorrupt if the file is damaged or no JSON object."""
        if not self._disk.exists(self.path):
            return None
        content = self._disk.read_bytes(self.path)
        try:
            verify_if_present(content)
            return msgspec.json.decode(content, type=dict[str, Any])
        except (ValueError, msgspec.DecodeError, RecursionError) as error:
            raise self.damage(str(error)) from None

    def damage(self, reason: str) -> StoreCorrupt:
        """The error that names this file, what is wrong with it, and the remedy."""
        return StoreCorrupt(
            self.path, 0, f"{reason}; restore the file from a copy, or move it away to start without it"
        )

    def save(self, value: dict[str, Any]) -> None:
        """Replace the file by this object; durable when it returns. Blocks for one or two syncs, and for a running
        `save_async`. Raises OSError."""
        self._disk.settle()
        self._waiting = None
        self._disk.makedirs(self._folder)
        self._disk.replace_atomically(self.path, _encode(value))

    async def save_async(self, value: dict[str, Any]) -> None:
        """Replace the file by this object without blocking the event loop; durable when it returns. Concurrent calls
        are combined, and the newest object is saved.

        Raises OSError.
        """
        self._waiting = _encode(value)
        if self._saving is None:
            self._saving = asyncio.Lock()
        async with self._saving:
            data = self._waiting
            self._waiting = None
            if data is not None:  # None: an earlier call has already saved this object or a newer one
                try:
                    self._disk.makedirs(self._folder)
                    await self._disk.replace_atomically_async(self.path, data)
                except BaseException:
                    if self._waiting is None:
                        self._waiting = data  # concurrent calls must try again and not take the object for saved
                    raise


def _encode(value: dict[str, Any]) -> bytes:
    return with_checksum(msgspec.json.format(msgspec.json.encode(value), indent=1))
