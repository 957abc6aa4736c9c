"""Samples with psutil what every node uses of the machine, and writes it to metrics.jsonl."""

import asyncio
import contextlib
import json
import os
import time
from collections.abc import Callable, Mapping
from pathlib import Path

import psutil

INTERVAL_S = 0.5


class Sampler:
    """Writes one JSON line for each running node at each interval: ``t_ns`` (monotonic), rss in bytes, CPU time in s.

    ``private`` is memory without mapped files (these are the node's store), plus swapped memory. ``files`` counts open
    descriptors, and ``sockets`` those of connections. ``unstored`` counts descriptors that are neither a socket nor the
    first one of a file on disk; a store may have ever more of such files. ``delayed_ns`` is for how long in total the
    main thread was ready to run without a CPU, and ``turns`` how often it got one. ``extras`` is called for further
    values of a node.
    """

    def __init__(
        self,
        running: Callable[[], Mapping[str, int]],
        path: Path,
        *,
        interval_s: float = INTERVAL_S,
        extras: Callable[[str], Mapping[str, object]] | None = None,
    ) -> None:
        self._running = running
        self._path = path
        self._interval_s = interval_s
        self._extras = extras
        self._known: dict[int, psutil.Process] = {}
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Begin sampling in the running loop."""
        self._task = asyncio.get_running_loop().create_task(self._run(), name="sampler")

    async def stop(self) -> None:
        """Take one last sample and end."""
        if self._task is not None:
            self._task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self._task
            self._task = None
            self.sample()

    def sample(self) -> list[dict[str, object]]:
        """Take one sample of every running node, append it to the file, and return it."""
        rows = []
        running = self._running()
        for node, pid in running.items():
            row = self._sample_node(node, pid)
            if row is not None:
                rows.append(row)
        self._known = {pid: self._known[pid] for pid in running.values() if pid in self._known}
        if rows:
            with self._path.open("a") as file:
                file.write("".join(json.dumps(row) + "\n" for row in rows))
        return rows

    async def _run(self) -> None:
        while True:
            self.sample()
            await asyncio.sleep(self._interval_s)

    def _sample_node(self, node: str, pid: int) -> dict[str, object] | None:
        try:
            process = self._known[pid] = self._known.get(pid) or psutil.Process(pid)
            with process.oneshot():
                times = process.cpu_times()
                memory = process.memory_info()
                row: dict[str, object] = {
                    "t_ns": time.monotonic_ns(),
                    "node": node,
                    "pid": pid,
                    "rss": memory.rss,
                    "private": memory.rss - memory.shared,
                    "cpu_s": round(times.user + times.system, 3),
                    "threads": process.num_threads(),
                    "state": process.status(),
                }
        except psutil.Error:
            return None  # the process has just ended; the supervisor reports its exit
        row |= _unfiled(pid) | _opened(pid) | _scheduled(pid)
        return row if self._extras is None else {**row, **self._extras(node)}


def _unfiled(pid: int) -> dict[str, object]:
    """Return the memory without mapped files. Unnamed shared mappings, which Python uses, are included."""
    try:
        fields = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
        return {"private": sum(int(fields[name].split()[0]) << 10 for name in ("RssAnon", "RssShmem", "VmSwap"))}
    except OSError, ValueError, KeyError:
        return {}


def _opened(pid: int) -> dict[str, object]:
    """Return how many descriptors are open, how many of them are sockets, and how many are neither a socket nor the
    first descriptor of a file on disk."""
    links = []
    try:
        for name in os.listdir(f"/proc/{pid}/fd"):
            with contextlib.suppress(FileNotFoundError):  # closed a moment ago
                links.append(os.readlink(f"/proc/{pid}/fd/{name}"))
    except OSError:
        return {}
    stored = {link for link in links if link[0] == "/" and not link.startswith("/dev/") and "(deleted)" not in link}
    sockets = sum(link.startswith("socket:") for link in links)
    return {"files": len(links), "unstored": len(links) - len(stored) - sockets, "sockets": sockets}


def _scheduled(pid: int) -> dict[str, object]:
    """Return how long the main thread has waited for a CPU, and how often it got one; empty if the kernel does not
    report it."""
    try:
        _, delayed, turns = Path(f"/proc/{pid}/schedstat").read_text().split()
        return {"delayed_ns": int(delayed), "turns": int(turns)}
    except OSError, ValueError:
        return {}
