"""The file of a table of topics or groups, and the journal beside it that takes the changes of a large table.

`NAME.json` has RocketMQ's layout and is replaced atomically. Once it is larger than LARGE_BYTES, a change is appended
to `NAME.json.journal` instead: one line of a CRC-32 in eight hexadecimal digits, a space, and a `TableChanges` as JSON.
When the journal would grow larger than the table, and when the broker starts or stops, the table is written whole and
the journal is deleted. A crash between those two steps leaves lines whose version `before` is not that of the table;
they do not count.
"""

from __future__ import annotations

from contextlib import closing
from typing import Final
from zlib import crc32

from nodes.store.disk import Disk

__all__ = ["LARGE_BYTES", "JournaledFile"]

LARGE_BYTES: Final = 16 << 10
"""A table of up to so many bytes is written whole, which costs no more than a line of a journal."""
_CHECKSUM_BYTES: Final = 9


def _line(text: bytes) -> bytes:
    return b"%08x %b\n" % (crc32(text), text)


class JournaledFile:
    """Saves one table. Every method may raise OSError; what it has written is durable when it returns."""

    def __init__(self, disk: Disk, folder: str, name: str) -> None:
        self.journal_path = f"{folder}/{name}.journal"
        self._disk = disk
        self._folder = folder
        self._path = f"{folder}/{name}"
        self._journal_bytes = 0
        self._room_bytes = 0
        """What the journal may still take. It is 0 until the table was written whole, and after an error."""

    @property
    def has_journal(self) -> bool:
        """Whether the table's own file may lack changes."""
        return self._disk.exists(self.journal_path)

    def read_journal(self) -> list[bytes]:
        """Return the changes in the journal. Raises ValueError if it is damaged.

        An incomplete last line is left out, since a crash has interrupted it before its change was acknowledged.
        """
        if not self.has_journal:
            return []
        lines = self._disk.read_bytes(self.journal_path).split(b"\n")
        is_whole = [line + b"\n" == _line(line[_CHECKSUM_BYTES:]) and len(line) > _CHECKSUM_BYTES for line in lines]
        count = is_whole.index(False) if False in is_whole else len(lines)
        if any(is_whole[count:]):
            raise ValueError(f"the checksum of line {count + 1} does not match")
        return [line[_CHECKSUM_BYTES:] for line in lines[:count]]

    def append(self, changes: bytes) -> bool:
        """Add changes to the journal. Returns False without doing so if the table must be written whole."""
        line = _line(changes)
        room_bytes, self._room_bytes = self._room_bytes - len(line), 0
        if room_bytes < 0:
            return False
        with closing(self._disk.open(self.journal_path, create=True)) as journal:
            journal.pwrite(self._journal_bytes, line)
            journal.fsync()
        if not self._journal_bytes:
            self._disk.fsync_dir(self._folder)
        self._journal_bytes += len(line)
        self._room_bytes = room_bytes
        return True

    def replace(self, content: bytes) -> None:
        """Write the whole table, and delete the journal."""
        self._room_bytes = 0
        self._disk.replace_atomically(self._path, content)
        if self.has_journal:
            self._disk.remove(self.journal_path)
            self._disk.fsync_dir(self._folder)
        self._journal_bytes = 0
        self._room_bytes = len(content) if len(content) > LARGE_BYTES else 0
