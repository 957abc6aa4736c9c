"""Provides folders to mount over, such as ``~/store``, and leaves none behind that the user did not have.

A mount needs an existing folder. A missing one is created empty, and marked by its modification time. Removing it would
also end the mounts of every other lab on it, so each lab holds a shared lock on the folder, and the last one removes
it. A folder that the user had before, or has written to since, has no mark and is never removed.

This module also tells whether a folder lies in memory, where an fsync takes no time.
"""

import contextlib
import fcntl
import os
import subprocess
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from lab.permissions import READABLE

MARK_S: Final = 1
"""The modification time of a folder that a lab created. The first entry that anybody makes in it changes that."""
LOCK_WAIT_S: Final = 2.0
CLOSE_WAIT_S: Final = 10.0

# The shell outlives a killed lab. Its input ends when the lab and all its hosts have ended; their locks are released at
# about the same time, so it waits a second for that unless the lab has written "0".
_REMOVER: Final = f"""
read -r seconds
while read -r _; do :; done
for folder; do
  (flock -w "${{seconds:-1}}" 9 && [ "$(stat -c %Y "$folder")" = {MARK_S} ] && rmdir "$folder") 9<"$folder" &
done
wait
"""


class MountPoints:
    """Keeps these folders in existence until `close`, or until this process and all holders of `descriptors` have
    ended."""

    def __init__(self, folders: Iterable[Path]) -> None:
        wanted = list(folders)
        self._remover = subprocess.Popen(
            ["sh", "-c", _REMOVER, "brokerlab-mount-points", *map(str, wanted)],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,  # Ctrl-C at the terminal must reach only the lab
            cwd="/",
        )
        self._locks: dict[Path, int] = {}
        for folder in wanted:
            with contextlib.suppress(OSError):  # a program of this user could not create or use it either
                self._locks[folder] = _hold(folder)

    @property
    def folders(self) -> list[Path]:
        """Those of the folders that exist now."""
        return list(self._locks)

    @property
    def descriptors(self) -> list[int]:
        """A process that inherits these descriptors keeps the folders in existence while it lives."""
        assert self._remover.stdin is not None
        return [self._remover.stdin.fileno(), *self._locks.values()]

    def close(self) -> None:
        """Remove the folders that a lab created and that no other lab uses. Blocking, a few ms."""
        while self._locks:
            os.close(self._locks.popitem()[1])
        if self._remover.stdin is not None and not self._remover.stdin.closed:
            with contextlib.suppress(subprocess.TimeoutExpired):  # a host is still ending; the shell waits for that
                self._remover.communicate(b"0\n", CLOSE_WAIT_S)


def is_left_behind(folder: Path) -> bool:
    """Return whether a lab created this folder and none uses it any more."""
    try:
        descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    except OSError:
        return False
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return os.fstat(descriptor).st_mtime == MARK_S
    except BlockingIOError:
        return False
    finally:
        os.close(descriptor)


def _hold(folder: Path) -> int:
    """Create the folder if it is missing, and return a descriptor of it that has a shared lock. Raises OSError."""
    deadline = time.monotonic() + LOCK_WAIT_S
    while True:
        is_late = time.monotonic() >= deadline
        with contextlib.suppress(FileExistsError):
            _create(folder)
        try:
            descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
        except FileNotFoundError:  # another lab has just removed it
            if is_late or folder.is_symlink():
                raise
            continue
        try:
            fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
            is_held = os.fstat(descriptor).st_nlink > 0
        except OSError as error:  # another lab is removing it, or its file system has no locks
            is_held = not isinstance(error, BlockingIOError)
        if is_held or is_late:
            return descriptor
        os.close(descriptor)
        time.sleep(0.005)


def _create(folder: Path) -> None:
    """Create a marked folder. In a user's home it belongs to that user, also if root creates it (``sudo -E``)."""
    folder.mkdir(READABLE)
    os.utime(folder, (MARK_S, MARK_S), follow_symlinks=False)
    parent = folder.parent.stat()
    with contextlib.suppress(OSError):
        os.chown(folder, parent.st_uid, parent.st_gid, follow_symlinks=False)


# --- Tells whether a folder lies in memory, where an fsync takes no time.


def is_in_memory(folder: Path) -> bool:
    """Return whether a folder is on a tmpfs or a ramfs; False if this machine does not tell."""
    try:
        device = folder.stat().st_dev
        mounts = Path("/proc/self/mountinfo").read_text(errors="replace").splitlines()
    except OSError:
        return False
    number = f"{os.major(device)}:{os.minor(device)}"
    return any(
        line.split()[2] == number and line.partition(" - ")[2].startswith(("tmpfs ", "ramfs ")) for line in mounts
    )
