"""A file in which the test clients of all hosts note which messages are committed, rolled back or acknowledged.

It takes the place of an application's database.
"""

import os
import threading
from enum import StrEnum
from pathlib import Path


class Mark(StrEnum):
    """What has happened to a message."""

    PROMISED = "promised"  # it must be delivered: its send succeeded, or its local transaction was committed
    ROLLED_BACK = "rolled-back"
    ACKNOWLEDGED = "acknowledged"


class SharedState:
    """A file to which every worker appends lines `MARK VALUE`. A broker may ask any producer about a transaction, so
    each must know the decisions of all. The methods may be called from any thread."""

    def __init__(self, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        self._fd = os.open(path, os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o644)
        self._position = 0
        self._values: dict[str, set[str]] = {mark: set() for mark in Mark}
        self._lock = threading.Lock()

    def add(self, mark: Mark, value: str) -> None:
        """Record a fact for all workers. Raises OSError."""
        line = f"{mark} {value}\n".encode()
        if os.write(self._fd, line) < len(line):
            raise OSError("the state that the clients share could not be written completely")

    def has(self, mark: Mark, value: str) -> bool:
        """Return whether any worker has recorded this fact."""
        with self._lock:
            self._read()
            return value in self._values[mark]

    def count_unacknowledged(self) -> int:
        """Return how many promised messages no consumer has acknowledged yet."""
        with self._lock:
            self._read()
            return len(self._values[Mark.PROMISED] - self._values[Mark.ACKNOWLEDGED])

    def _read(self) -> None:
        new = os.pread(self._fd, os.fstat(self._fd).st_size - self._position, self._position)
        whole = new[: new.rfind(b"\n") + 1]
        self._position += len(whole)
        for line in whole.decode().splitlines():
            mark, _, value = line.partition(" ")
            self._values[mark].add(value)
