"""Journals: the events that one process of the lab observes, appended as they happen.

Each event is one `os.write` of a complete line, *before* the announced operation starts. So a killed worker has
recorded every request that it sent, and leaves at most one incomplete line. Times are nanoseconds of the machine's
monotonic clock since the run began. They strictly increase within one journal, so that sorting keeps the order of each
process.
"""

import errno
import os
from pathlib import Path

from lab.infrastructure import MACHINE_CLOCK, Clock
from lab.recording.event import Event, encode_line, event


class Journal:
    """Appends events to one file. ``start_ns`` is the beginning of the run on the monotonic clock."""

    def __init__(self, path: Path, start_ns: int, clock: Clock = MACHINE_CLOCK) -> None:
        self.path = path
        self.start_ns = start_ns
        self.clock = clock
        self._last = -1
        self._failed: OSError | None = None
        self._fd = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o644)
        self.size = os.fstat(self._fd).st_size  # bytes written so far, also by a killed predecessor

    def now(self) -> int:
        """Return the nanoseconds since the run began."""
        return self.clock.monotonic_ns() - self.start_ns

    def monotonic(self) -> int:
        """Return the time of the machine's monotonic clock."""
        return self.clock.monotonic_ns()

    def write(self, process: int | str, kind: str, f: str, value: object, **extras: object) -> Event:
        """Append one event with the present time, and return it.

        Raises OSError if the disk does not accept the complete line. From then on every call raises the same error,
        because events after an incomplete line could not be read.
        """
        if self._failed is not None:
            raise self._failed
        self._last = max(self._last + 1, self.now())
        written_event = event(self._last, process, kind, f, value, **extras)
        line = encode_line(written_event) + b"\n"
        try:
            if os.write(self._fd, line) < len(line):
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), str(self.path))
        except OSError as error:
            self._failed = error
            raise
        self.size += len(line)
        return written_event

    def restart(self) -> None:
        """Delete all events and begin anew: from now on times are counted from this moment."""
        os.ftruncate(self._fd, 0)
        self.start_ns = self.clock.monotonic_ns()
        self.size = 0
        self._last = -1

    def close(self) -> None:
        """Close the file; a second call does nothing."""
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1
