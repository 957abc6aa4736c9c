"""Tells how long a process without a cgroup of its own has waited for a CPU."""

import contextlib
import os
from pathlib import Path


class ThreadWaits:
    """Follows the threads of the process whose folder in /proc is given."""

    def __init__(self, process: Path) -> None:
        self._tasks = process / "task"
        self._waited_ns: dict[str, int] = {}
        self._total_ns = 0

    def total_ns(self) -> int | None:
        """Return the wait so far; None if the kernel does not report it. Threads wait at the same time, so between two
        calls only the one counts that has waited longest."""
        if not (waited := self._read()):
            return None
        self._total_ns += max(0, *(ns - self._waited_ns.get(thread, 0) for thread, ns in waited.items()))
        self._waited_ns = waited
        return self._total_ns

    def _read(self) -> dict[str, int]:
        waited = {}
        with contextlib.suppress(OSError):  # the process or a thread may end at any time
            for thread in os.listdir(self._tasks):
                with (
                    contextlib.suppress(OSError, IndexError),
                    open(f"{self._tasks}/{thread}/schedstat", "rb", 0) as file,
                ):
                    waited[thread] = int(file.read(100).split()[1])
        return waited
