"""Gives a run a low CPU priority while it starts or is judged, so that it does not delay runs that measure times.

Starting six JVMs takes both cores of a small machine for seconds. At equal priority, a broker that another run restarts
meanwhile gets a quarter of a core, and that run has to be repeated.
"""

import contextlib
import os
from pathlib import Path
from typing import Final

import psutil

from lab.hosts.kernel.netns import is_machine_root

EXTRA_NICENESS: Final = 10
"""This leaves a process about a tenth of the CPU time that a competing one gets."""


class RunPriority:
    """The priority of the run whose process has this id and leads a session of its own."""

    def __init__(self, pid: int) -> None:
        self._pid = pid
        self._usual_niceness = os.getpriority(os.PRIO_PROCESS, 0)
        self._lowered: set[int] = set()

    def lower(self, *, is_for_good: bool = False) -> None:
        """Lower the priority of the run's present processes. Call it again and again, since the run starts more.

        Only root may raise a priority again. For other users nothing changes unless it may stay low (`is_for_good`).
        """
        if not (is_for_good or is_machine_root()):
            return
        for pid in self._processes() - self._lowered:
            _set_niceness(pid, self._usual_niceness + EXTRA_NICENESS, EXTRA_NICENESS)
            self._lowered.add(pid)

    def restore(self) -> None:
        """Give the usual priority back to all processes of the run, also to those that have inherited the low one."""
        if not self._lowered:
            return
        _set_niceness(self._pid, self._usual_niceness, 0)  # first, so that no further process inherits it
        for pid in self._processes():
            _set_niceness(pid, self._usual_niceness, 0)
        self._lowered.clear()

    def _processes(self) -> set[int]:
        """Return the ids of the run's process and all its descendants; none if it has ended."""
        try:
            return {self._pid, *(child.pid for child in psutil.Process(self._pid).children(recursive=True))}
        except psutil.Error:
            return set()


def _set_niceness(pid: int, of_threads: int, of_session: int) -> None:
    """Set the niceness of all threads in a process's group, and that of its session. The kernel uses the second
    between sessions if it groups them (autogroup), and the first otherwise."""
    with contextlib.suppress(OSError):
        os.setpriority(os.PRIO_PGRP, os.getpgid(pid), of_threads)
    with contextlib.suppress(OSError):
        Path(f"/proc/{pid}/autogroup").write_text(str(of_session))
