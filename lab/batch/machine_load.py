"""Measures the free CPU time and memory of this machine and its cgroups, and how long processes wait for a CPU."""

import contextlib
import os
from dataclasses import dataclass
from pathlib import Path

import psutil

from lab.hosts.kernel.cgroups import THIS_PROCESS
from lab.hosts.kernel.machine_counters import cpu_reading, free_memory_bytes, limited_cgroups, read_fields, read_number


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
    waited_s: float = 0.0
    """For how long some process has waited for a CPU, by the counter from which a run warns of a busy machine."""

    @property
    def cpus(self) -> float:
        """How many CPUs the smallest budget has."""
        return min(budget.cpus for budget in self.budgets.values())


def machine_load(process: Path = THIS_PROCESS) -> MachineLoad:
    """Measure now. `process` is the folder of this process in /proc."""
    budgets = {"machine": _machine_budget()}
    for folder in limited_cgroups(process):
        with contextlib.suppress(OSError, ValueError, KeyError):  # the cgroup has no such limit
            budgets[str(folder)] = _quota(folder)
    return MachineLoad(budgets, free_memory_bytes(process), cpu_reading(process).pressure_ns / 1e9)


def _machine_budget() -> CpuBudget:
    times = psutil.cpu_times(percpu=True)
    allowed = os.sched_getaffinity(0) if hasattr(os, "sched_getaffinity") else range(len(times))
    own = [each for number, each in enumerate(times) if number in allowed] if len(allowed) < len(times) else times
    kinds = ("user", "nice", "system", "irq", "softirq", "steal")
    return CpuBudget(len(allowed), sum(getattr(each, kind, 0.0) for each in own for kind in kinds))


def _quota(folder: Path) -> CpuBudget:
    if (folder / "cpu.max").exists():
        quota, period = map(int, (folder / "cpu.max").read_text().split())
        return CpuBudget(quota / period, read_fields(folder / "cpu.stat")["usage_usec"] / 1e6)
    if (quota := read_number(folder / "cpu.cfs_quota_us")) <= 0:
        raise ValueError("no quota")
    return CpuBudget(quota / read_number(folder / "cpu.cfs_period_us"), read_number(folder / "cpuacct.usage") / 1e9)
