"""Limits the CPU time and memory of single nodes. Implements ``nemesis.world.Limits``.

The cgroup controllers for both are in trees of their own (version 1) or in the tree in which nodes are frozen (version
2, see `lab.hosts.processes.node_process`). Every node's process is in its limiting cgroup from its start, because
memory that it allocated before would not be counted.
"""

import asyncio
import contextlib
import errno
import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from lab.hosts.kernel.cgroups import Cgroup, Tree, find_tree
from lab.hosts.kernel.death_signal import with_death_signal
from lab.hosts.manifest import Kind, Manifest
from lab.hosts.processes.supervisor import Supervisor
from nemesis.world import InjectorError, LimitProbe, Share

PERIOD_US: Final = 20_000  # short, so that a limited node is slow, not unresponsive for long
TURN_US: Final = 1_000  # the smallest quota that the kernel accepts
LOOK_S: Final = 0.3
MORE: Final = 1 << 20  # memory above the present use, if a node already uses more than its limit
UNLIMITED: Final = 1 << 60


class Limits:
    """The limits of all nodes of one lab, whose supervisor was made ``with_limits``. Raises InjectorError if this
    process cannot use the controllers."""

    def __init__(self, supervisor: Supervisor, manifest: Manifest | None = None) -> None:
        cgroups = supervisor.cgroups
        if cgroups.folder is not None and cgroups.has_limits:
            self._tree = Tree(cgroups.folder, cgroups.folder, 2)
            self._prefix = ""
        elif (tree := find_tree()) is not None and tree.version == 1:
            self._tree = tree
            self._prefix = f"brokerlab-{os.getpid()}-{os.urandom(4).hex()}-"
        else:
            raise InjectorError("this process cannot limit CPU time or memory; `lab doctor` says what to change")
        self._supervisor = supervisor
        self._manifest = manifest
        self._nodes: set[str] = set()  # those with cgroups of version 1

    def place(self, node: str, pid: int) -> None:
        """Move a process that has just been started into its node's cgroups of version 1. In version 2 the supervisor
        has placed it, and a move would take it out of the cgroup that is frozen."""
        if self._tree.version == 2:
            return
        for folder in self._folders(node):
            if node not in self._nodes:
                if self._manifest is not None:
                    self._manifest.will_create(Kind.CGROUP, folder)
                self._supervisor.cleanup.add_folder(folder)
                Cgroup(folder).create()
            Cgroup(folder).add(pid)
        self._nodes.add(node)

    async def limit(self, node: str, share: Share) -> str:
        """See ``nemesis.world.Limits``."""
        cpu = self._cpu(node)
        memory = self._memory(node)
        period = PERIOD_US if share.cpu is None else max(PERIOD_US, round(TURN_US / share.cpu))
        quota = -1 if share.cpu is None else max(TURN_US, round(share.cpu * period))
        try:
            if self._tree.version == 2:
                (cpu / "cpu.max").write_text(f"{'max' if quota < 0 else quota} {period}")
                (memory / "memory.max").write_text("max" if share.memory is None else str(share.memory))
                return _render_limits(node, share)
            (cpu / "cpu.cfs_period_us").write_text(str(period))
            (cpu / "cpu.cfs_quota_us").write_text(str(quota))
            _set_memory(memory, share.memory)
        except OSError as error:
            raise InjectorError(f"{node} cannot be limited: {error}") from error
        return _render_limits(node, share)

    async def look(self, node: str) -> LimitProbe:
        """See ``nemesis.world.Limits``. A busy loop competes with the node for a moment, to use all the CPU time
        that the limit allows."""
        cpu = self._cpu(node)
        memory = self._memory(node)
        try:
            with _busy(cpu):  # the loop runs without a limit until it has been moved, so the measurement begins here
                began = time.monotonic_ns()
                used = self._used_ns(node)
                await asyncio.sleep(LOOK_S)
                share = (self._used_ns(node) - used) / (time.monotonic_ns() - began)
            if self._tree.version == 2:
                quota, period = (cpu / "cpu.max").read_text().split()
                memory_limit = (memory / "memory.max").read_text().strip()
            else:
                quota, period = ((cpu / f"cpu.cfs_{name}_us").read_text().strip() for name in ("quota", "period"))
                memory_limit = (memory / "memory.limit_in_bytes").read_text().strip()
        except OSError as error:
            raise InjectorError(f"the limits of {node} cannot be read: {error}") from error
        return LimitProbe(
            share,
            None if quota in ("max", "-1") else int(quota) / int(period),
            None if memory_limit == "max" or int(memory_limit) >= UNLIMITED else int(memory_limit),
        )

    def close(self) -> None:
        """Remove the cgroups, after the nodes have ended."""
        for node in self._nodes:
            for folder in self._folders(node):
                if Cgroup(folder).remove() and self._manifest is not None:
                    self._manifest.removed(Kind.CGROUP, folder)
        self._nodes.clear()

    # --- inside

    def _folders(self, node: str) -> list[Path]:
        return list(dict.fromkeys((self._cpu(node), self._memory(node))))

    def _cpu(self, node: str) -> Path:
        return self._tree.cpu / f"{self._prefix}{node}"

    def _memory(self, node: str) -> Path:
        return self._tree.memory / f"{self._prefix}{node}"

    def _used_ns(self, node: str) -> int:
        """Return the CPU time of the processes in the node's cgroup."""
        if self._tree.version == 2:
            return Cgroup(self._cpu(node)).used_ns()
        return sum(_run_ns(pid) for pid in Cgroup(self._cpu(node)).pids())


def _render_limits(node: str, share: Share) -> str:
    limits = [] if share.cpu is None else [f"{share.cpu:.0%} of a CPU"]
    limits += [] if share.memory is None else [f"{share.memory >> 20} MB of memory"]
    return f"{node} has {' and '.join(limits) or 'no limit'}"


def _set_memory(folder: Path, maximum: int | None) -> None:
    """Set the memory limit. Version 1 refuses a limit below the present use, so such a node gets its present use and
    almost nothing more."""
    limit = -1 if maximum is None else maximum
    while True:
        try:
            (folder / "memory.limit_in_bytes").write_text(str(limit))
            return
        except OSError as error:
            if error.errno != errno.EBUSY:
                raise
            limit = max(limit, int((folder / "memory.usage_in_bytes").read_text())) + MORE


def _run_ns(pid: int) -> int:
    """Return the CPU time of all threads of a process, 0 if it has ended."""
    total = 0
    with contextlib.suppress(OSError):
        for task in os.listdir(f"/proc/{pid}/task"):
            with contextlib.suppress(OSError):
                total += int(Path(f"/proc/{pid}/task/{task}/schedstat").read_text().split()[0])
    return total


@contextlib.contextmanager
def _busy(folder: Path) -> Iterator[None]:
    """Run a busy loop in the same cgroup inside the ``with`` block."""
    process = subprocess.Popen(
        with_death_signal(["sh", "-c", "while :; do :; done"]),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    try:
        Cgroup(folder).add(process.pid)
        yield
    finally:
        process.kill()
        process.wait()
