"""Reads a broker's commit log from its simulated disk, without the broker's store."""

import json
from bisect import bisect_right
from functools import lru_cache
from typing import Any, Final

from lab.simulation.disk import Folder, Inode, Volume
from nodes.remoting.message import FILLER_MIN, HEAD_V4, MAGIC_FILLER, UNIQ_KEY, RecordError, peek
from nodes.remoting.record_check import check_record
from nodes.replication.dledger.records import Lane
from nodes.topic_names import SYSTEM_TOPIC

_CONTROL_QUEUE: Final = (SYSTEM_TOPIC, int(Lane.CONTROL))
_KEY_MARK: Final = f"{UNIQ_KEY}\x01".encode()
type Queue = tuple[str, int]
"""A topic and a queue id."""


class Record:
    """One whole record of a log, parsed from its bytes. Raises RecordError if they are no record for this log offset.

    Equal records have the same bytes at the same log offset.
    """

    __slots__ = ("control", "data", "end", "key", "offset", "queue", "queue_offset")

    def __init__(self, data: bytes, offset: int) -> None:
        head = check_record(data, offset_log=offset)
        self.data = data
        self.offset = offset
        self.end = offset + len(data)
        self.queue: Queue = (head.topic.decode(errors="replace"), head.queue_id)
        self.queue_offset = head.queue_offset
        self.key = head.properties.partition(_KEY_MARK)[2].partition(b"\x02")[0]
        self.control = data[HEAD_V4.size :][: HEAD_V4.unpack_from(data)[-1]] if self.queue == _CONTROL_QUEUE else b""
        """The JSON body of a no-op entry or a membership of a Raft group; empty for all other records."""

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Record) and self.data == other.data  # the bytes include the log offset

    def __hash__(self) -> int:
        return self.offset


type ParsedRecords = dict[int, Record]
"""By log offset, the record that was last parsed there."""


class DiskLog:
    """The whole records in the files of one commit log, as of the last `refresh`.

    The logs of a group, and their copies in trial crashes, have mostly the same bytes. They share `parsed`, so that
    each record is parsed once, and afterwards only compared.
    """

    def __init__(self, volume: Volume, folder: str, segment_size: int, parsed: ParsedRecords) -> None:
        self.folder = folder
        self.parsed = parsed
        self.records: list[Record] = []
        self.begin = 0
        self.end = 0  # behind the last record, or behind the filler that follows it
        self._volume = volume
        self._segment_size = segment_size
        self._ends: list[int] = []
        self._changed_from: int | None = 0
        self._synced_end = 0

    @property
    def last(self) -> Record | None:
        """The newest record."""
        return self.records[-1] if self.records else None

    def note_change(self, offset: int) -> None:
        """Make the next `refresh` read the log again from this log offset on."""
        if self._changed_from is None or offset < self._changed_from:
            self._changed_from = offset

    def refresh(self) -> tuple[list[Record], list[Record]]:
        """Read what has changed; return the records that are gone from the log's end, and the new ones."""
        changed_from = self._changed_from
        self._changed_from = None
        if changed_from is None:
            return [], []
        folder = self._volume.find(self.folder)
        files = folder.seen if isinstance(folder, Folder) else {}
        self.begin = int(min(files, default=0))
        if deleted := bisect_right(self._ends, self.begin):
            del self.records[:deleted], self._ends[:deleted]
        kept = bisect_right(self._ends, changed_from) if self.records and self.records[0].offset >= self.begin else 0
        position = self._ends[kept - 1] if kept else self.begin
        self._synced_end = min(self._synced_end, position)
        old = self.records[kept:]
        new = self._read(files, position)
        self.records[kept:] = new
        self._ends[kept:] = [record.end for record in new]
        same = common_length(old, new)
        return old[same:], new[same:]

    def record_before(self, position: int) -> Record | None:
        """Return the last record that ends at or before a log offset."""
        count = bisect_right(self._ends, position)
        return self.records[count - 1] if count else None

    def record_at(self, offset: int) -> Record | None:
        """Return the record that begins at a log offset."""
        index = bisect_right(self._ends, offset)
        return self.records[index] if index < len(self.records) and self.records[index].offset == offset else None

    def synced_end(self) -> int:
        """Return the log offset up to which a power cut would leave the log as it is, files and their names."""
        position = max(self._synced_end, self.begin)
        if position >= self.end:
            return self.end
        seen = self._volume.find(self.folder)
        stable = self._volume.find_stable(self.folder)
        while position < self.end and isinstance(seen, Folder) and isinstance(stable, Folder):
            start = position - position % self._segment_size
            inode = seen.seen.get(_name(start))
            if not isinstance(inode, Inode) or stable.stable.get(_name(start)) is not inode:
                break
            stop = min(start + self._segment_size, self.end)
            if _is_synced(inode, position - start, stop - start):
                position = stop
                continue
            for end in self._ends[bisect_right(self._ends, position) :]:
                if end >= stop or not _is_synced(inode, position - start, end - start):
                    break
                position = end
            break
        self._synced_end = position
        return position

    def _read(self, files: dict[str, Inode | Folder], position: int) -> list[Record]:
        records: list[Record] = []
        while True:
            start = position - position % self._segment_size
            inode = files.get(_name(start))
            if not isinstance(inode, Inode):
                break
            position = self._read_file(inode.seen, start, position, records)
            if position < start + self._segment_size:
                break
        self.end = position
        return records

    def _read_file(self, content: bytearray, start: int, position: int, records: list[Record]) -> int:
        """Append the records from `position` on of the file that begins at `start`; return where they end."""
        has_at = content.startswith
        length = len(content)
        while (at := position - start) + FILLER_MIN <= length:
            known = self.parsed.get(position)
            if known is None or not has_at(known.data, at):
                size, magic = peek(content, at)
                if magic == MAGIC_FILLER and at + size == self._segment_size == length:
                    return position + size
                try:
                    known = self.parsed[position] = Record(bytes(content[at : at + max(0, size)]), position)
                except RecordError:
                    break
            records.append(known)
            position = known.end
        return position


def common_length(first: list[Record], second: list[Record]) -> int:
    """Return with how many equal records two logs begin."""
    length = min(len(first), len(second))
    if first[:length] == second[:length]:
        return length
    return next(number for number in range(length) if first[number] != second[number])


def _is_synced(inode: Inode, begin: int, end: int) -> bool:
    return not inode.changes or inode.stable[begin:end] == inode.seen[begin:end]


@lru_cache(maxsize=1024)
def _name(start: int) -> str:
    return f"{start:020d}"


def json_in(entry: Inode | Folder | None, *, is_synced: bool) -> dict[str, Any]:
    """Return the JSON object in the first line of a file, or of its synced bytes; empty if there is none."""
    if not isinstance(entry, Inode):
        return {}
    try:
        value: dict[str, Any] = json.loads((entry.stable if is_synced else entry.seen).partition(b"\n")[0])
    except ValueError:
        return {}
    return value
