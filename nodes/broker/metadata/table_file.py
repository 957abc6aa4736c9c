"""Saves a broker's topics or consumer groups as a JSON file, with an append-only journal once the file is large.

`NAME.json` has RocketMQ's layout and is replaced atomically. Once it is larger than LARGE_BYTES, a change is appended
to `NAME.json.journal` instead: one line of a CRC-32 in eight hexadecimal digits, a space, and a `TableChanges` as JSON.
When the journal would grow larger than the table, and when the broker starts or stops, the table is written whole and
the journal is deleted.

`NAME.json.mark` is the journal's flush mark. It tells an interrupted write, which nobody was told of, from damage to
acknowledged changes. Earlier releases neither read nor delete it, so it counts only beside a table with a checksum,
which they never write.
"""

from contextlib import closing
from dataclasses import dataclass
from typing import Final
from zlib import crc32

from nodes.store.disk import Disk
from nodes.store.flush_mark import FlushMark

__all__ = ["LARGE_BYTES", "Journal", "JournaledFile"]

LARGE_BYTES: Final = 16 << 10
"""A table of up to so many bytes is written whole, which costs no more than a line of a journal."""
_CHECKSUM_BYTES: Final = 9
_REPLACING: Final = -1
"""The mark from just before the table is written whole until the journal is deleted."""


def _line(text: bytes) -> bytes:
    return b"%08x %b\n" % (crc32(text), text)


def _is_whole(line: bytes) -> bool:
    """Whether a line without its newline matches its checksum."""
    return len(line) > _CHECKSUM_BYTES and line + b"\n" == _line(line[_CHECKSUM_BYTES:])


def _is_interrupted_write(tail: bytes, start: int, flushed: int | None) -> bool:
    """Whether the bytes behind the last whole line, which begin at `start`, are one line that was not finished."""
    if b"\n" in tail[:-1]:
        return False
    if flushed is None:  # without a mark, a line that has its newline must show the zeros of an unwritten sector
        return not tail.endswith(b"\n") or tail.startswith(b"\0") or b"\0\0" in tail
    is_cut = start + len(tail) < flushed and not tail.endswith(b"\n") and b"\0" not in tail
    return start >= flushed or is_cut


@dataclass(frozen=True, slots=True)
class Journal:
    """What a start has found in a journal and its mark."""

    changes: list[bytes]
    """The JSON of every whole line."""
    unfinished_bytes: int
    """The length of a last line that is not whole."""
    lost_bytes: int
    """Bytes that were synced and are missing at the end."""
    has_mark: bool
    was_being_replaced: bool
    """The process ended while it wrote the table whole, so the table may be newer than every line."""


class JournaledFile:
    """Saves one table. Every method may raise OSError; what it has written is durable when it returns."""

    def __init__(self, disk: Disk, folder: str, name: str) -> None:
        self.path = f"{folder}/{name}"
        self.journal_path = f"{self.path}.journal"
        self._mark_path = f"{self.path}.mark"
        self._disk = disk
        self._folder = folder
        self._journal_bytes = 0
        self._room_bytes = 0
        """What the journal may still take. It is 0 until the table was written whole, and after an error."""

    @property
    def has_journal(self) -> bool:
        """Whether there is a journal or the mark of one, so that the table's own file may lack changes."""
        return self._disk.exists(self.journal_path) or self._disk.exists(self._mark_path)

    def read_journal(self, *, trust_mark: bool) -> Journal:
        """Read the journal. Raises ValueError for any damage but a cut end or one unfinished last line."""
        content = self._disk.read_bytes(self.journal_path) if self._disk.exists(self.journal_path) else b""
        flushed = self._read_mark() if trust_mark else None
        lines = content.split(b"\n")
        if _is_whole(lines[-1][:-1]):  # only the last newline is wrong
            lines[-1] = lines[-1][:-1]
        count = next((number for number, line in enumerate(lines) if not _is_whole(line)), len(lines))
        whole_bytes = sum(len(line) + 1 for line in lines[:count])
        tail = content[whole_bytes:]
        if tail and not _is_interrupted_write(tail, whole_bytes, flushed):
            hint = ", because it ends with CR LF" if _is_whole(lines[count].removesuffix(b"\r")) else ""
            raise ValueError(f"the checksum of line {count + 1} does not match{hint}")
        return Journal(
            changes=[line[_CHECKSUM_BYTES:] for line in lines[:count]],
            unfinished_bytes=len(tail),
            lost_bytes=max(0, (flushed or 0) - len(content)),
            has_mark=flushed is not None,
            was_being_replaced=flushed == _REPLACING,
        )

    def append(self, changes: bytes) -> bool:
        """Add changes to the journal. Returns False without doing so if the table must be written whole."""
        line = _line(changes)
        room_bytes = self._room_bytes - len(line)
        self._room_bytes = 0
        if room_bytes < 0:
            return False
        if not self._journal_bytes:
            self._write_mark(0, durably=True)
        with closing(self._disk.open(self.journal_path, create=True)) as journal:
            journal.pwrite(self._journal_bytes, line)
            journal.fsync()
        if not self._journal_bytes:
            self._disk.fsync_dir(self._folder)
        self._journal_bytes += len(line)
        self._write_mark(self._journal_bytes, durably=False)
        self._room_bytes = room_bytes
        return True

    def replace(self, content: bytes) -> None:
        """Write the whole table, and delete the journal."""
        self._room_bytes = 0
        had_journal = self.has_journal
        if had_journal:
            self._write_mark(_REPLACING, durably=True)
        self._disk.replace_atomically(self.path, content)
        if self._disk.exists(self.journal_path):
            self._disk.remove(self.journal_path)
            self._disk.fsync_dir(self._folder)
        if had_journal:
            self._disk.remove(self._mark_path)
        self._journal_bytes = 0
        self._room_bytes = len(content) if len(content) > LARGE_BYTES else 0

    def _read_mark(self) -> int | None:
        if not self._disk.exists(self._mark_path):
            return None
        with closing(FlushMark(self._disk, self._mark_path)) as mark:
            mark.open()
            return mark.flushed if mark.found else None

    def _write_mark(self, flushed: int, *, durably: bool) -> None:
        with closing(FlushMark(self._disk, self._mark_path)) as mark:
            mark.open()
            if durably:
                mark.write_durably(flushed)
                self._disk.fsync_dir(self._folder)
            else:
                mark.write(flushed)
