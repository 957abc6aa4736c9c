"""Reads the kernel's counters of CPU waits, free memory and OOM kills for the lab, from cgroups of version 1 or 2."""

import contextlib
import os
import threading
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Final, NamedTuple

lazy import psutil

from checkers.history.lab_events import CpuReading, MemoryKill
from lab.hosts.kernel.cgroups import THIS_PROCESS

_NOT_REPORTED: Final = (OSError, ValueError, KeyError)
_NO_LIMIT_BYTES: Final = 1 << 62
"""Version 1 of cgroups reports a number above this for a missing limit."""


def cpu_reading(process: Path = THIS_PROCESS) -> CpuReading:
    """Return how long the cgroup of a `process`, which is its folder in /proc, has waited for CPUs and has been
    throttled. What the kernel does not report is left out."""
    return _meter_of(process).reading()


class _Throttling(NamedTuple):
    """The counters of a cgroup with a quota. Each overstates how long its processes were throttled."""

    periods: int = 0  # in which it was throttled at all, however briefly
    summed_ns: int = 0  # over all CPUs
    pressure_ns: int | None = 0  # in which the lab waited for a CPU for any reason; None if that is not reported


class _CpuMeter:
    """Adds up the throttled time from one reading to the next, since the counter that is closest to the truth, and the
    cgroup whose quota is used up, may differ in each interval."""

    def __init__(self, process: Path) -> None:
        self._process = process
        own_pressures = (folder / "cpu.pressure" for folder in _cgroup_folders(process))
        self._own_pressure = next(filter(Path.exists, own_pressures), None)
        self._last: dict[Path, _Throttling] = {}
        self._throttled_ns = 0
        self._lock = threading.Lock()

    def reading(self) -> CpuReading:
        """Return the totals, with the quota that has throttled most since the last call, or else the smallest."""
        with self._lock:
            own_ns = _pressure_ns(self._own_pressure) if self._own_pressure else None
            pressure_ns = _pressure_ns(self._process.parent / "pressure/cpu") if own_ns is None else own_ns
            quotas = []
            for folder in limited_cgroups(self._process):
                with contextlib.suppress(*_NOT_REPORTED):
                    quota_us, period_us = _quota_and_period_us(folder)
                    if quota_us > 0:
                        quotas.append((self._newly_throttled_ns(folder, period_us, own_ns), quota_us / period_us))
            throttled_ns, quota = max(quotas, key=lambda each: (each[0], -each[1]), default=(0, None))
            self._throttled_ns += throttled_ns
            return CpuReading(pressure_ns or 0, self._throttled_ns, quota)

    def _newly_throttled_ns(self, folder: Path, period_us: int, own_pressure_ns: int | None) -> int:
        """Return the least increase of a cgroup's counters since the last call."""
        fields = read_fields(folder / "cpu.stat")
        if "throttled_usec" in fields:
            now = _Throttling(fields["nr_throttled"], fields["throttled_usec"] * 1000, own_pressure_ns)
        else:  # version 1, whose cgroups have no pressure
            now = _Throttling(fields["nr_throttled"], fields["throttled_time"], None)
        last = self._last.get(folder, _Throttling())
        self._last[folder] = now
        increases = [(now.periods - last.periods) * period_us * 1000, now.summed_ns - last.summed_ns]
        if now.pressure_ns is not None and last.pressure_ns is not None:
            increases.append(now.pressure_ns - last.pressure_ns)
        return max(0, min(increases))


_meter_of: Final = cache(_CpuMeter)


def _pressure_ns(file: Path) -> int | None:
    """Return the total of the line *some* in a file of pressure stall information; None if it is switched off."""
    try:
        return int(file.read_text().partition("\n")[0].rpartition("total=")[2]) * 1000
    except _NOT_REPORTED:
        return None


def _quota_and_period_us(folder: Path) -> tuple[int, int]:
    """Return a cgroup's CPU limit. Without one, version 1 has a negative quota, and version 2 raises ValueError."""
    if (folder / "cpu.max").exists():
        quota, period = (folder / "cpu.max").read_text().split()
        return int(quota), int(period)
    return read_number(folder / "cpu.cfs_quota_us"), read_number(folder / "cpu.cfs_period_us")


def group_killed_at_once(process: Path = THIS_PROCESS) -> Path | None:
    """Return a cgroup of the `process` in which the kernel kills all processes when one lacks memory; None if none."""
    for folder in limited_cgroups(process):
        with contextlib.suppress(*_NOT_REPORTED):
            if read_number(folder / "memory.oom.group"):
                return folder
    return None


class MemoryKills:
    """Tells whether a SIGKILL came from the kernel, by its count of kills for lack of memory.

    Nodes that can be limited one by one are outside of the lab's memory cgroup. `is_counted_in_cgroup` is False then,
    the count is that of the whole machine, and the limit is that of `other_cgroup`, below which those nodes are.
    """

    def __init__(self, process: Path = THIS_PROCESS, *, other_cgroup: Path | None = None) -> None:
        self._process = process
        self._other_cgroups = (other_cgroup, *other_cgroup.parents) if other_cgroup else ()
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
        if not (is_counted_in_cgroup or self._other_cgroups):
            return MemoryKill(node, pid, None, is_cgroup_limit=False)
        limit = all_memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
        for folder in limited_cgroups(self._process) if is_counted_in_cgroup else self._other_cgroups:
            for name in ("memory.max", "memory.limit_in_bytes"):
                with contextlib.suppress(*_NOT_REPORTED):
                    limit = min(limit, read_number(folder / name))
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


# --- The cgroups that limit this process, such as that of its container, and the memory that they leave.


def free_memory_bytes(process: Path = THIS_PROCESS) -> int:
    """Return the least that is free on the machine and in any cgroup of a `process`, which is its folder in /proc."""
    free: list[int] = [psutil.virtual_memory().available]
    for folder in limited_cgroups(process):
        with contextlib.suppress(OSError, ValueError, KeyError):  # the cgroup has no such limit
            free.append(_free_bytes(folder))
    return min(free)


@cache
def limited_cgroups(process: Path) -> tuple[Path, ...]:
    """Return the cgroups of `_cgroup_folders` that have a file for a limit. They are measured often."""
    limits = ("cpu.max", "cpu.cfs_quota_us", "memory.max", "memory.limit_in_bytes")
    return tuple(folder for folder in _cgroup_folders(process) if any((folder / name).exists() for name in limits))


def _cgroup_folders(process: Path) -> Iterator[Path]:
    """Yield the cgroups of a process that may limit its CPU time or memory, with all cgroups above them."""
    try:
        memberships = [line.split(":", 2) for line in (process / "cgroup").read_text().splitlines()]
        mounts = [line.split() for line in (process / "mounts").read_text().splitlines()]
    except OSError:
        return
    for _, controllers, path in memberships:
        limiting = {"cpu", "memory"} & set(controllers.split(","))
        own = Path(path.lstrip("/"))
        for _, mountpoint, kind, options, *_ in mounts:
            if (kind == "cgroup2" and not controllers) or (kind == "cgroup" and limiting & set(options.split(","))):
                yield from (mountpoint / folder for folder in (own, *own.parents))


def _free_bytes(folder: Path) -> int:
    """Return what is left below the limit, or below `memory.high`, where the kernel all but stops the processes. Raises
    ValueError without either. Cached files count as free, since the kernel drops them when needed."""
    if (folder / "memory.max").exists():
        files = filter(Path.exists, (folder / "memory.max", folder / "memory.high"))
        limit = min(int(text) for file in files if (text := file.read_text().strip()) != "max")
        unused = limit - read_number(folder / "memory.current")
        prefix = ""
    else:
        if (limit := read_number(folder / "memory.limit_in_bytes")) > _NO_LIMIT_BYTES:
            raise ValueError("no limit")
        unused = limit - read_number(folder / "memory.usage_in_bytes")
        prefix = "total_"
    fields = read_fields(folder / "memory.stat")
    return unused + fields[f"{prefix}inactive_file"] + fields[f"{prefix}active_file"]


def read_number(file: Path) -> int:
    """Return the content of a file such as memory.max. Raises ValueError for "max"."""
    return int(file.read_text())


def read_fields(file: Path) -> dict[str, int]:
    """Return the numbers in a file such as memory.stat, by name."""
    return {name: int(value) for name, value in map(str.split, file.read_text().splitlines())}
