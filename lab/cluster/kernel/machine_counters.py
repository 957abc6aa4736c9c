"""Reads what the kernel counts of the lab's lack of CPU time and of memory, in both versions of cgroups."""

import contextlib
import os
from pathlib import Path
from typing import Final

from checkers.history.machine_events import CpuReading, MemoryKill
from lab.cluster.kernel.cgroups import THIS_PROCESS
from lab.cluster.kernel.own_cgroups import limited_cgroups, read_fields, read_number

_NOT_REPORTED: Final = (OSError, ValueError, KeyError)


def cpu_reading(process: Path = THIS_PROCESS) -> CpuReading:
    """Return the machine's CPU pressure, and the throttling by the smallest quota above a `process`, which is its
    folder in /proc. What the kernel does not report is left out."""
    pressure_ns = 0
    with contextlib.suppress(*_NOT_REPORTED):
        line_of_some = (process.parent / "pressure/cpu").read_text().partition("\n")[0]
        pressure_ns = int(line_of_some.rpartition("total=")[2]) * 1000
    readings = []
    for folder in limited_cgroups(process):
        with contextlib.suppress(*_NOT_REPORTED):
            quota_us, period_us = _quota_and_period_us(folder)
            if quota_us > 0:
                throttled_ns = read_fields(folder / "cpu.stat")["nr_throttled"] * period_us * 1000
                readings.append(CpuReading(pressure_ns, throttled_ns, quota_us / period_us))
    return min(readings, key=lambda reading: reading.quota or 0.0, default=CpuReading(pressure_ns))


def _quota_and_period_us(folder: Path) -> tuple[int, int]:
    """Return a cgroup's CPU limit. Without one, version 1 has a negative quota, and version 2 raises ValueError."""
    if (folder / "cpu.max").exists():
        quota, period = (folder / "cpu.max").read_text().split()
        return int(quota), int(period)
    return read_number(folder / "cpu.cfs_quota_us"), read_number(folder / "cpu.cfs_period_us")


class MemoryKills:
    """Tells whether a SIGKILL came from the kernel, by its count of kills for lack of memory.

    Nodes that can be limited one by one are outside of the lab's memory cgroup. `is_counted_in_cgroup` is False then,
    and the count is that of the whole machine.
    """

    def __init__(self, process: Path = THIS_PROCESS) -> None:
        self._process = process
        self._explained = self._at_last_expiry = self._counts()

    def expire(self) -> None:
        """Forget the kills from before the previous call. No node has ended with them, so they hit other programs."""
        self._explained = {scope: max(count, self._explained[scope]) for scope, count in self._at_last_expiry.items()}
        self._at_last_expiry = self._counts()

    def kill_of(self, node: str, pid: int, *, is_counted_in_cgroup: bool) -> MemoryKill | None:
        """Return the event for a process that SIGKILL has just ended; None if the kernel has counted no new kill."""
        scope = "cgroup" if is_counted_in_cgroup else "machine"
        if self._counts()[scope] <= self._explained[scope]:
            return None
        self._explained = {**self._explained, scope: self._explained[scope] + 1}
        limit = all_memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
        for file in self._files("memory.max", "memory.limit_in_bytes"):
            with contextlib.suppress(*_NOT_REPORTED):
                limit = min(limit, read_number(file))
        return MemoryKill(node, pid, limit >> 20, is_cgroup_limit=limit < all_memory)

    def _counts(self) -> dict[str, int]:
        """Return the kills so far in the lab's innermost memory "cgroup", and on the "machine"."""
        of_machine = self._process.parent / "vmstat"
        of_cgroups = self._files("memory.events", "memory.oom_control")
        return {"cgroup": _first_kill_count([*of_cgroups, of_machine]), "machine": _first_kill_count([of_machine])}

    def _files(self, *names: str) -> list[Path]:
        """Return the paths with these names in the lab's cgroups, from the innermost on. They may not exist."""
        return [folder / name for folder in limited_cgroups(self._process) for name in names]


def _first_kill_count(files: list[Path]) -> int:
    """Return `oom_kill` of the first file that has it; 0 if none does."""
    for file in files:
        with contextlib.suppress(*_NOT_REPORTED):
            return read_fields(file)["oom_kill"]
    return 0
