"""Bind-mounts a node's data folder without FUSE. The only fault of such a disk is to be full.

The kernel then refuses a write to a mapped file at once, with SIGBUS, while behind FUSE it fails only at its sync. In
return nothing counts the node's requests, so its use of the disk is read from its files and its logs.
"""

import contextlib
import errno
import mmap
import os
import re
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

from lab.hosts.failing.disk_faults import DiskFaults
from lab.hosts.processes.log_tails import LogTails
from lab.hosts.storage.disks import DiskError, run_tool, when_free
from nemesis.injectors.disk_injectors import DiskUse

MAPPED: Final = ".mapped"
"""A sparse file beside the store, for the mapped writes of probes. A full disk might refuse to create it."""
PROBE_DISTANCE: Final = 4 << 20  # between the places of two probes; the kernel may allocate up to 2 MiB at once
PROBE_PLACES: Final = 1 << 16
NO_SPACE_LINE: Final = re.compile(rb"no space left on device|enospc|sigbus|unsafe memory access", re.IGNORECASE)
"""How programs name a refused write: by its error, or, for a mapped file, by its signal or as the JVM does."""


class BindMount:
    """Shows the folder ``below`` at ``front``, and takes the place of a `FuseMount`. Mount and unmount it in the parent
    thread.

    ``view`` returns the path by which other threads reach a mount, and ``follow_logs`` begins to read the node's logs.
    """

    def __init__(
        self, below: Path, front: Path, view: Callable[[Path], Path], follow_logs: Callable[[], LogTails]
    ) -> None:
        self.below = below
        self.front = front
        self.faults = DiskFaults()
        self._view = view
        self._follow_logs = follow_logs
        self._is_mounted = False
        self._counting = threading.Lock()
        self._logs: LogTails | None = None
        self._change_times: dict[str, int] = {}
        self._changes = self._refusals = 0

    def mount(self) -> None:
        """Mount the folder. Raises DiskError."""
        try:
            self.front.mkdir(parents=True, exist_ok=True)
            with open(self.below / ".." / MAPPED, "ab") as file:
                file.truncate(PROBE_DISTANCE * PROBE_PLACES)
        except OSError as error:
            raise DiskError(f"{self.front} cannot be mounted: {error}") from None
        run_tool("mount", "--bind", str(self.below), str(self.front))
        self._is_mounted = True

    def unmount(self) -> None:
        """Unmount the folder, and stop reading the node's logs. Raises DiskError."""
        with self._counting:
            if self._logs is not None:
                self._count_refusals(self._logs)
                self._logs.close()
                self._logs = None
        if self._is_mounted:
            when_free(lambda: run_tool("umount", str(self.front)))
            self._is_mounted = False

    def go_wrong(self, wrong: DiskFaults) -> int:
        """Change nothing, since no request passes through the lab; return that none was affected."""
        del wrong
        return 0

    def use(self) -> DiskUse:
        """Return what the node has done since the first call. Blocking.

        ``writes`` counts the files that have changed between two calls, and ``no_space`` the lines of its logs that
        name a refused write. Its fsyncs cannot be seen.
        """
        with self._counting:
            if self._logs is None:
                self._logs = self._follow_logs()
            self._count_refusals(self._logs)
            change_times = dict(_change_times(self._view(self.below)))
            self._changes += len(change_times.items() - self._change_times.items())
            self._change_times = change_times
            return DiskUse(writes=self._changes, no_space=self._refusals)

    def refuses_mapped_write(self, probe_number: int) -> bool:
        """Return whether a write to a new page of a mapped file fails. Blocking. Raises OSError.

        The kernel makes the write, by reading into the page. So it fails with EFAULT, and not with a signal to the lab.
        """
        offset = probe_number % PROBE_PLACES * PROBE_DISTANCE
        with (
            open(self._view(self.below / ".." / MAPPED), "r+b") as file,
            mmap.mmap(file.fileno(), mmap.PAGESIZE, offset=offset) as page,
            open("/dev/zero", "rb", buffering=0) as zeros,
        ):
            try:
                os.readv(zeros.fileno(), [page])
            except OSError as error:
                if error.errno != errno.EFAULT:
                    raise
                return True
        return False

    def _count_refusals(self, logs: LogTails) -> None:
        while lines := logs.fresh():
            self._refusals += sum(NO_SPACE_LINE.search(line) is not None for line in lines)


def _change_times(store: Path) -> Iterator[tuple[str, int]]:
    """Yield each file of a store with the time of its last write. The kernel notes that of a refused write, too."""
    for folder, _, names in os.walk(store):
        for path in (os.path.join(folder, name) for name in names):
            with contextlib.suppress(OSError):  # the node has deleted it meanwhile
                yield path, os.lstat(path).st_mtime_ns
