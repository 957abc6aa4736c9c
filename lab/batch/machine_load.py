"""Measures the CPU time and the memory that are free for this process: on the machine, and in its cgroups."""

import contextlib
import os
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import psutil

from lab.cluster.kernel.cgroups import THIS_PROCESS


@dataclass(frozen=True, slots=True)
class CpuBudget:
    """The CPUs that this process may run on, or the quota of a cgroup, with the time that all processes have used."""

    cpus: float
    used_s: float


@dataclass(frozen=True, slots=True)
class MachineLoad:
    """One measurement. Each budget limits this process."""

    budgets: dict[str, CpuBudget]
    free_bytes: int

    @property
    def cpus(self) -> float:
        """How many CPUs the smallest budget has."""
        return min(budget.cpus for budget in self.budgets.values())


def machine_load(process: Path = THIS_PROCESS) -> MachineLoad:
    """Measure now. `process` is the folder of this process in /proc."""
    budgets = {"machine": _machine_budget()}
    free = [psutil.virtual_memory().available]
    for folder in _limited_cgroups(process):
        with contextlib.suppress(OSError, ValueError, KeyError):  # the cgroup has no such limit
            budgets[str(folder)] = _quota(folder)
        with contextlib.suppress(OSError, ValueError, KeyError):
            free.append(_free_bytes(folder))
    return MachineLoad(budgets, min(free))


def _machine_budget() -> CpuBudget:
    times = psutil.cpu_times(percpu=True)
    allowed = os.sched_getaffinity(0) if hasattr(os, "sched_getaffinity") else range(len(times))
    own = [each for number, each in enumerate(times) if number in allowed] if len(allowed) < len(times) else times
    kinds = ("user", "nice", "system", "irq", "softirq", "steal")
    return CpuBudget(len(allowed), sum(getattr(each, kind, 0.0) for each in own for kind in kinds))


@cache
def _limited_cgroups(process: Path) -> tuple[Path, ...]:
    """Return the cgroups of `_cgroup_folders` that have a file for a limit. A batch measures them often."""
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


def _quota(folder: Path) -> CpuBudget:
    if (folder / "cpu.max").exists():
        quota, period = map(int, (folder / "cpu.max").read_text().split())
        return CpuBudget(quota / period, _fields(folder / "cpu.stat")["usage_usec"] / 1e6)
    if (quota := _number(folder / "cpu.cfs_quota_us")) <= 0:
        raise ValueError("no quota")
    return CpuBudget(quota / _number(folder / "cpu.cfs_period_us"), _number(folder / "cpuacct.usage") / 1e9)


def _free_bytes(folder: Path) -> int:
    """Return what is left below the limit. Cached files count as free, since the kernel drops them when needed."""
    if (folder / "memory.max").exists():
        unused = _number(folder / "memory.max") - _number(folder / "memory.current")
        prefix = ""
    else:
        unused = _number(folder / "memory.limit_in_bytes") - _number(folder / "memory.usage_in_bytes")
        prefix = "total_"
    fields = _fields(folder / "memory.stat")
    return unused + fields[f"{prefix}inactive_file"] + fields[f"{prefix}active_file"]


def _number(file: Path) -> int:
    return int(file.read_text())


def _fields(file: Path) -> dict[str, int]:
    return {name: int(value) for name, value in map(str.split, file.read_text().splitlines())}
