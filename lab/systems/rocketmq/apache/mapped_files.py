"""Folders of files that a broker maps into memory; normal reads see what it has written, and zeros fill the unused
part.

A file's name is the offset of its first byte, and no entry continues in the next file. Sources: RocketMQ class
MappedFileQueue, DLedger class MmapFileList.
"""

import struct
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

ENTRY: Final = struct.Struct(">qiq")
"""An entry of a queue's file: the record's offset in the log, its size, and the hash of its tag."""

PIECE: Final = 4 * 1024 * 1024
ENTRY_MAX: Final = 32 * 1024 * 1024
FRONT: Final = 8  # the first bytes of an entry, which contain its size


def files_of(folder: Path) -> Mapping[int, Path]:
    """Return the files of a folder by the offsets in their names; empty if there is no such folder."""
    try:
        return {int(path.name): path for path in folder.iterdir() if path.name.isdigit()}
    except OSError:
        return {}


def file_of(folder: Path, offset: int) -> tuple[int, Path, int] | None:
    """Return (first offset, path, size) of the file that contains an offset."""
    for start, path in files_of(folder).items():
        size = path.stat().st_size
        if start <= offset < start + size:
            return start, path, size
    return None


def read_piece(folder: Path, offset: int, end: int, size_of: Callable[[bytes], int]) -> bytes | None:
    """Return at most `PIECE` bytes from ``offset`` up to ``end``, from one file; None if no file contains the offset.

    A longer entry is returned completely: ``size_of`` reads its size from its first `FRONT` bytes.
    """
    location = file_of(folder, offset)
    if location is None:
        return None
    start, path, size = location
    available = max(0, min(end, start + size) - offset)
    with path.open("rb") as file:
        file.seek(offset - start)
        data = file.read(min(PIECE, available))
        first_size = size_of(data) if len(data) >= FRONT else 0
        if len(data) < first_size <= min(ENTRY_MAX, available):
            data += file.read(first_size - len(data))
    return data
