"""Collects the end of a process's output in memory, so that it can neither fill a disk nor leave secrets on one."""

import asyncio
import contextlib
import fcntl
import os
from typing import Self


class OutputPipe:
    """A pipe of which the last ``most_bytes`` are kept. Enter it in an event loop, and leave it when the process that
    writes to `write_fd` has ended."""

    def __init__(self, most_bytes: int) -> None:
        self._most_bytes = most_bytes
        self._tail = b""
        self._read_bytes = 0
        self._read_fd, self.write_fd = os.pipe()
        self._capacity = fcntl.fcntl(self._read_fd, fcntl.F_GETPIPE_SZ)

    def __enter__(self) -> Self:
        """Begin to read the pipe in the running event loop."""
        os.set_blocking(self._read_fd, False)
        asyncio.get_running_loop().add_reader(self._read_fd, self._read)
        return self

    def __exit__(self, *exception: object) -> None:
        """Read what is left in the pipe, and close both of its ends."""
        asyncio.get_running_loop().remove_reader(self._read_fd)
        self._read()
        os.close(self._read_fd)
        os.close(self.write_fd)

    @property
    def text(self) -> str:
        """The end of the output."""
        return self._whole_lines().decode(errors="replace")

    @property
    def omitted_bytes(self) -> int:
        """How much was written before `text`."""
        return self._read_bytes - len(self._whole_lines())

    def _whole_lines(self) -> bytes:
        """Return the tail without a line that lacks its beginning, since a part of a secret could not be masked."""
        return self._tail if self._read_bytes == len(self._tail) else self._tail.partition(b"\n")[2]

    def _read(self) -> None:
        """Read what the pipe has now, and keep only the end of all output so far."""
        with contextlib.suppress(BlockingIOError):
            data = os.read(self._read_fd, self._capacity)
            self._read_bytes += len(data)
            self._tail = (self._tail + data)[-self._most_bytes :]
