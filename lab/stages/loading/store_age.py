"""Reads from a broker's data files whether its log has rolled over, or whether it has written a checkpoint."""

from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Final

SEGMENT_HEAD_BYTES: Final = 4096
"""So much of a log's file is read: servers map files of gigabytes, and fill them from the beginning."""
MAX_COMPARED_BYTES: Final = 1 << 20
"""So much of a checkpoint is compared. It may have a line for each of thousands of partitions."""


class RolledFiles:
    """Remembers the files of a log that had data, since a server may delete one as soon as it has rolled."""

    def __init__(self, pattern: str, *, is_replaced: bool = False) -> None:
        """Watch the log segments that match the glob ``pattern``, to notice when the log rolls to a new one."""
        self._pattern = pattern
        self._rolls_under_same_name = is_replaced  # a new file takes the name of the old one
        self._names_by_folder: defaultdict[Path, set[str]] = defaultdict(set)  # all segments seen with data
        self._first_inodes: dict[Path, int] = {}  # another inode later means that the file was replaced

    def shown_by(self, store: Path) -> str:
        """Scan a store, and return a file that shows that its log has rolled to a new segment; "" if it has not.

        The log has rolled if a file was replaced under the same name, or if a folder has had several log files.
        """
        for path, first_bytes in _file_beginnings(store, self._pattern, SEGMENT_HEAD_BYTES):
            if any(first_bytes):  # a preallocated file has only zeros
                self._names_by_folder[path.parent].add(path.name)  # kept across calls: old segments may be deleted
                if self._rolls_under_same_name and self._is_new_file(store, path):
                    return str(path)
        return self._last_file_of_folder_with_several()

    def _last_file_of_folder_with_several(self) -> str:
        """Return the highest-numbered file of a folder in which several were seen; empty if there is no such folder."""
        for folder, names in self._names_by_folder.items():
            if len(names) > 1:
                return str(folder / max(names, key=lambda name: (len(name), name)))  # "10" comes after "9"
        return ""

    def _is_new_file(self, store: Path, path: Path) -> bool:
        """Return whether a path has another inode than when it was first seen."""
        inode = (store / path).stat().st_ino
        return self._first_inodes.setdefault(path, inode) != inode


class Checkpoints:
    """Compares the files of checkpoints with those at the first call. Their times tell nothing, since a write to a
    mapped file need not change them, and a server may write the same checkpoint again."""

    def __init__(self, pattern: str, part: tuple[int, int] | None = None) -> None:
        """Watch the files that match the glob ``pattern``. ``part`` is the range of their bytes to compare."""
        self._pattern = pattern
        start, stop = part or (0, MAX_COMPARED_BYTES)
        self._compared_range = slice(start, stop)
        self._initial_contents: dict[Path, bytes] | None = None

    def shown_by(self, store: Path) -> str:
        """Return a checkpoint file that is new or has changed since the first call; empty if there is none. Only a
        fixed range of each file is compared, and files with nothing but zeros there are ignored."""
        contents = {}
        for path, beginning in _file_beginnings(store, self._pattern, self._compared_range.stop):
            content = beginning[self._compared_range]
            if any(content):  # has a non-zero byte
                contents[path] = content
        if self._initial_contents is None:  # the first call only takes the baseline
            self._initial_contents = contents
        for path, content in contents.items():
            if content != self._initial_contents.get(path):
                return str(path)
        return ""


def _file_beginnings(store: Path, pattern: str, size: int) -> Iterator[tuple[Path, bytes]]:
    """Yield each matching file's path inside the store, with its first bytes. Raises OSError, as for a file that the
    server has renamed meanwhile."""
    for path in sorted(store.glob(pattern)):
        if path.is_file():
            with path.open("rb") as file:
                yield path.relative_to(store), file.read(size)
