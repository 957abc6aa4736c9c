"""Lists the files that a crashed node has left in its store, before its next start changes them."""

import contextlib
import os
import stat
from collections.abc import Iterator
from itertools import islice
from pathlib import Path, PurePath
from typing import Final

FILES_KEPT: Final = 8
FILES_READ: Final = 20_000
"""Larger stores are searched only in part, so that the start of the node is not delayed."""


def left_files(store: Path, near: str = "") -> tuple[tuple[str, int], ...]:
    """Return the path and the size of a few files in a crashed node's store, in the order of their paths.

    With ``near``, the path in the store of an operation's file, they are its neighbours by name in the same folder.
    Otherwise, and if that folder has no file, they are those that were changed last.
    """
    if near and (beside := sorted(_files_below(store, PurePath(near).parent, is_deep=False))):
        before = sum(path < near for path, _, _ in beside)
        first = max(0, min(before - FILES_KEPT // 2, len(beside) - FILES_KEPT))
        kept = beside[first : first + FILES_KEPT]
    else:
        kept = sorted(_files_below(store, PurePath(), is_deep=True), key=lambda file: file[2])[-FILES_KEPT:]
    return tuple(sorted((path, size) for path, size, _ in kept))


def _files_below(store: Path, folder: PurePath, *, is_deep: bool) -> Iterator[tuple[str, int, int]]:
    """Yield path, size and time of the last change of each regular file. No link of the node is followed."""
    steps = [store / step for step in (folder, *folder.parents) if step.parts]
    if folder.is_absolute() or ".." in folder.parts or any(step.is_symlink() for step in steps):
        return
    folders = islice(os.walk(store / folder), None if is_deep else 1)
    paths = (Path(parent, name) for parent, _, names in folders for name in names)
    for path in islice(paths, FILES_READ):
        with contextlib.suppress(OSError):
            if stat.S_ISREG((status := path.lstat()).st_mode):
                name = os.fsencode(path.relative_to(store)).decode(errors="replace")
                yield name, status.st_size, status.st_mtime_ns
