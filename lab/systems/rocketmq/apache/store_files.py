"""Reads a broker's store files in RocketMQ's format: the commit log, and consume queues of 20-byte entries.

Sources: RocketMQ classes CommitLog, ConsumeQueue.
"""

import contextlib
import math
import shutil
import struct
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from lab.systems.rocketmq.apache.mapped_files import ENTRY, file_of, files_of, read_piece
from lab.systems.rocketmq.calls import LogPiece
from nodes.remoting.message import MAGIC_FILLER, RecordError, decode_record

_HEAD: Final = struct.Struct(">iI")
_GAP: Final = 0x7FFFFFFF  # the size in filler entries at the beginning of a queue that does not start at 0
_BATCH: Final = (
    4096 * ENTRY.size
)  # usually the first entry is no filler, so reading all 300,000 of a file would be a waste


class StoreFiles:
    """The store folder of one broker."""

    def __init__(self, root: Path) -> None:
        self.root = root

    def disk_used(self) -> float | None:
        """Return the share of the disk that is used, without the blocks that are reserved; None if it does not tell."""
        try:
            _, used, free = shutil.disk_usage(self.root)
        except OSError:
            return None
        return used / (used + free) if used + free else None

    def read_log(self, offset: int, end: int) -> LogPiece | None:
        """Return complete records of one commit log file from ``offset`` on; None if no file contains this offset.

        Of a filler only the first 8 bytes are returned; `next_offset` is after the complete filler.
        """
        data = read_piece(self.root / "commitlog", offset, end, _size)
        if data is None:
            return None
        length, following = complete_records(data, offset)
        return LogPiece(data[:length], following, end)

    def begin(self) -> int:
        """Return the first offset of the commit log."""
        return min(files_of(self.root / "commitlog"), default=0)

    def queues(self) -> dict[str, dict[str, int]]:
        """Return the ``min`` and ``max`` offset of each ``topic@queue`` that has a consume queue."""
        bounds_by_queue = {}
        for topic in _folders(self.root / "consumequeue"):
            for queue in _folders(topic):
                if queue.name.isdigit():
                    begin, end = self.bounds(topic.name, int(queue.name))
                    bounds_by_queue[f"{topic.name}@{queue.name}"] = {"min": begin, "max": end}
        return bounds_by_queue

    def bounds(self, topic: str, queue_id: int) -> tuple[int, int]:
        """Return the number of a queue's first entry, and one more than that of its last."""
        begin, end = self._written_bounds(topic, queue_id)
        return begin, self._true_end(topic, queue_id, begin, end)

    def _written_bounds(self, topic: str, queue_id: int) -> tuple[int, int]:
        """Return the bounds of the entries in a queue's files, including those that were truncated."""
        files = files_of(self._queue(topic, queue_id))
        if not files:
            return 0, 0
        begin = min(files) // ENTRY.size
        end = max(_end(path, start) for start, path in files.items())
        with files[min(files)].open("rb") as file:
            while begin < end and (block := _whole_entries(file.read(_BATCH))):
                for _, size, _ in ENTRY.iter_unpack(block):
                    if size != _GAP or begin >= end:
                        return begin, end
                    begin += 1
        return begin, end

    def _true_end(self, topic: str, queue_id: int, begin: int, end: int, log_end: float = math.inf) -> int:
        """Return one more than the number of the last entry that points to its message. A broker that truncates a queue
        does not erase the entries, so old ones may follow."""
        if end <= begin or self._is_valid(topic, queue_id, end - 1, log_end):
            return end
        low = begin
        high = end - 1
        while low < high:
            middle = (low + high) // 2
            low, high = (middle + 1, high) if self._is_valid(topic, queue_id, middle, log_end) else (low, middle)
        return low

    def _is_valid(self, topic: str, queue_id: int, number: int, log_end: float) -> bool:
        """Return whether an entry points to its message below `log_end`, or to one that was deleted by age."""
        queue = file_of(self._queue(topic, queue_id), number * ENTRY.size)
        if queue is None:
            return False
        start, path, _ = queue
        with path.open("rb") as file:
            file.seek(number * ENTRY.size - start)
            offset, size, _ = ENTRY.unpack(file.read(ENTRY.size))
        log = self.root / "commitlog"
        if size == _GAP or not files_of(log) or offset < self.begin():
            return True
        location = file_of(log, offset)
        if location is None or offset >= log_end:
            return False
        start, path, _ = location
        with path.open("rb") as file:
            file.seek(offset - start)
            try:
                message = decode_record(file.read(size))
            except RecordError:
                return False
        return (message.topic, message.queue_id, message.queue_offset) == (topic, queue_id, number)

    def read_index(self, topic: str, queue_id: int, offset: int, most: int) -> tuple[bytes, int, int]:
        """Return at most `most` entries of a queue from ``offset`` on, with the bounds of all that are written.

        That includes truncated entries: a start may revive some, and the broker then appends correct ones behind them.
        """
        begin, end = self._written_bounds(topic, queue_id)
        offset = max(offset, begin)
        wanted = min(most, end - offset) * ENTRY.size
        if wanted <= 0:
            return b"", begin, end
        location = file_of(self._queue(topic, queue_id), offset * ENTRY.size)
        if location is None:
            return b"", begin, end
        start, path, _ = location
        with path.open("rb") as file:
            file.seek(offset * ENTRY.size - start)
            return _whole_entries(file.read(wanted)), begin, end

    def indexed_end(self, log_end: int) -> int:
        """Return the log offset up to which the broker has written entries, at most `log_end`; 0 without any.

        That is the end of the last record that any queue points to. But an entry from before a truncation may point to
        a new record of the same size by chance, so the queues with such entries must also have all earlier records.
        """
        latest = 0
        truncated_ends: dict[tuple[str, int], int] = {}  # by topic and queue
        unchecked_from = log_end
        for name in self.queues():
            topic, _, number = name.rpartition("@")
            queue_id = int(number)
            begin, written_end = self._written_bounds(topic, queue_id)
            end = self._true_end(topic, queue_id, begin, written_end, log_end)
            last_entry = self.read_index(topic, queue_id, end - 1, 1)[0] if end > begin else b""
            record_end = sum(offset + size for offset, size, _ in ENTRY.iter_unpack(last_entry))
            latest = max(latest, record_end)
            if end < written_end:
                truncated_ends[topic, queue_id] = end
                unchecked_from = min(unchecked_from, max(record_end, self.begin()))
        return latest if latest < log_end else self._first_unindexed(truncated_ends, unchecked_from, log_end)

    def _first_unindexed(self, queue_ends: Mapping[tuple[str, int], int], offset: int, log_end: int) -> int:
        """Return the first record from `offset` on that lies behind the given end of its queue; else `log_end`."""
        while offset < log_end and (piece := self.read_log(offset, log_end)) and piece.next_offset > offset:
            position = 0
            while position < len(piece.data) and _HEAD.unpack_from(piece.data, position)[1] != MAGIC_FILLER:
                with contextlib.suppress(RecordError):  # the dump reports a damaged record
                    message = decode_record(piece.data, position)
                    if message.queue_offset >= queue_ends.get((message.topic, message.queue_id), math.inf):
                        return offset + position
                position += _HEAD.unpack_from(piece.data, position)[0]
            offset = piece.next_offset
        return log_end

    def _queue(self, topic: str, queue_id: int) -> Path:
        return self.root / "consumequeue" / topic / str(queue_id)


def _size(front: bytes) -> int:
    return int(_HEAD.unpack_from(front)[0])


def complete_records(data: bytes, offset: int) -> tuple[int, int]:
    """Return how many bytes of a piece are complete records, and the log offset after them; a filler may be cut
    short."""
    position = 0
    following = offset
    while position + _HEAD.size <= len(data):
        size, magic = _HEAD.unpack_from(data, position)
        if size <= 0:
            break
        if magic == MAGIC_FILLER:
            return position + _HEAD.size, following + size
        if position + size > len(data):
            break
        position += size
        following += size
    return position, following


def _end(path: Path, start: int) -> int:
    """Return the queue offset after the last entry in a file. Entries are written in order, and zeros follow them."""
    with path.open("rb") as file:
        low = 0
        high = path.stat().st_size // ENTRY.size
        while low < high:
            middle = (low + high) // 2
            file.seek(middle * ENTRY.size)
            entry = file.read(ENTRY.size)
            written = len(entry) == ENTRY.size and ENTRY.unpack(entry)[1] != 0
            low, high = (middle + 1, high) if written else (low, middle)
    return start // ENTRY.size + low


def _whole_entries(data: bytes) -> bytes:
    return data[: len(data) // ENTRY.size * ENTRY.size]


def _folders(folder: Path) -> list[Path]:
    try:
        return sorted(path for path in folder.iterdir() if path.is_dir())
    except OSError:
        return []
