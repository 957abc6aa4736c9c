"""Lets the disks of a lab's nodes fail. Implements ``nemesis.world.FailingDisks``.

A full disk is really full: a filler file takes all free space of the file system below. All other failures are produced
by the FUSE process between the node and its disk (`fuse_server`). A disk without that process (`bind_mount`) can only
be full.
"""

import asyncio
import contextlib
import dataclasses
import errno
import os
import threading
import time
from collections import Counter
from collections.abc import AsyncIterator, Callable, Mapping
from functools import reduce
from pathlib import Path
from typing import Final

from lab.hosts.failing.bind_mount import BindMount
from lab.hosts.failing.disk_faults import NO_NEW_SYNC, NO_SYNC, DiskFaults
from lab.hosts.failing.fuse_mount import FuseMount
from lab.hosts.kernel.parent_thread import ParentThread
from lab.hosts.processes.log_tails import LogTails
from lab.hosts.storage.disks import DiskError
from nemesis.injectors.disk_injectors import LOOK, DiskUse
from nemesis.world import DiskFailure, DiskProbe, InjectorError

FILLER: Final = ".filler"  # beside the node's store, where the node does not see it
BLOCK: Final = 4096

_WRONG: Final[Mapping[DiskFailure, DiskFaults]] = {
    DiskFailure.FAIL_WRITES: DiskFaults(writes=errno.EIO),
    DiskFailure.FAIL_SYNCS: DiskFaults(syncs=errno.EIO),
    DiskFailure.READ_ONLY: DiskFaults(writes=errno.EROFS, syncs=errno.EROFS),
    DiskFailure.HUNG: DiskFaults(hold=True),
    DiskFailure.FULL: DiskFaults(),
    DiskFailure.FULL_NO_FUSE: DiskFaults(),
}

Layer = FuseMount | BindMount
"""What shows a node its store."""


class FailingDisks:
    """The mounts over the disks of all nodes, by node."""

    def __init__(self, parent_thread: ParentThread) -> None:
        self._parent_thread = parent_thread
        self._layers: dict[str, Layer] = {}
        self._troubles: dict[str, dict[str, tuple[DiskFailure, DiskFaults]]] = {}  # by node and fault
        self._turns: dict[str, asyncio.Lock] = {}  # of each node, so that its disk gets the newest faults last
        self._eased: Counter[str] = Counter()
        self._looks = 0

    def layer(self, node: str) -> Layer | None:
        """Return the mount over the node's disk, or None if it has none."""
        return self._layers.get(node)

    async def lay(self, node: str, below: Path, front: Path) -> None:
        """Mount a FUSE file system over the folder ``below``; the node sees it at ``front``. Raises DiskError."""
        await self._add(node, FuseMount(below, front))

    async def bind(self, node: str, below: Path, front: Path, follow_logs: Callable[[], LogTails]) -> None:
        """Let the node see the folder ``below`` itself at ``front``, without FUSE. Raises DiskError."""
        await self._add(node, BindMount(below, front, self._parent_thread.view, follow_logs))

    async def _add(self, node: str, layer: Layer) -> None:
        await self._parent_thread.run(layer.mount)
        self._layers[node] = layer
        self._troubles[node] = {}
        self._turns[node] = asyncio.Lock()

    async def let_go(self) -> None:
        """End all disk faults at the end of a run. Otherwise nodes that wait for a hung disk could not be killed."""
        for node, troubles in self._troubles.items():
            troubles.clear()
            with contextlib.suppress(InjectorError):
                async with self.eased(node):  # also ends the NO_SYNC of a power cut that was cancelled
                    pass

    async def close(self) -> None:
        """Unmount all stores, after the nodes have ended. Raises DiskError."""
        for node in list(self._layers):
            await self._parent_thread.run(self._layers[node].unmount)
            del self._layers[node]

    @contextlib.asynccontextmanager
    async def eased(self, node: str) -> AsyncIterator[None]:
        """Let the node's disk work inside the ``with`` block, while the node is being killed. A process that waits for
        a hung disk cannot end before the disk answers."""
        self._eased[node] += 1
        try:
            await self._renew(node)
            yield
        finally:
            self._eased[node] -= 1
            await self._renew(node)

    # --- injectors

    async def trouble(self, node: str, fault_id: str, trouble: DiskFailure, delay_s: float) -> str:
        """See ``nemesis.world.FailingDisks``."""
        layer = self._layer(node)
        _refuse_unfit(layer, trouble)
        wrong = DiskFaults(sync_delay_s=delay_s) if trouble is DiskFailure.SLOW else _WRONG[trouble]
        async with self._turns[node]:
            if trouble.fills:
                try:
                    await asyncio.to_thread(_fill, self._filler(layer))
                except OSError as error:
                    raise InjectorError(f"the disk of {node} cannot be filled: {error}") from error
            self._troubles[node][fault_id] = (trouble, wrong)
            await self._apply(node, layer)
        return f"the disk of {node}: {trouble.value}"

    async def mend(self, node: str, fault_id: str) -> str:
        """See ``nemesis.world.FailingDisks``."""
        layer = self._layer(node)
        async with self._turns[node]:
            was_full = self._is_full(node)
            self._troubles[node].pop(fault_id, None)
            try:
                if not self._is_full(node):
                    await asyncio.to_thread(self._filler(layer).unlink, missing_ok=True)
            except OSError as error:  # a power cut may have shut the file system down
                if was_full:
                    raise InjectorError(f"the disk of {node} stays full: {error}") from error
            finally:
                hits = await self._apply(node, layer)
        met = f", after {hits} requests had met it" if hits else ""
        return f"the disk of {node} works again{met}"

    async def look(self, node: str, timeout_s: float) -> DiskProbe:
        """See ``nemesis.world.FailingDisks``. The disk is tested in a separate thread, which a hung disk may block for
        long."""
        layer = self._layer(node)
        if self._is_full(node):  # a node that runs out of space may delete files at once
            async with self._turns[node]:
                with contextlib.suppress(OSError):  # then the test shows a disk that has room
                    if self._is_full(node):
                        await asyncio.to_thread(_fill, self._filler(layer))
        self._looks += 1
        number = self._looks
        path = self._parent_thread.view(layer.front / f"{LOOK}-{number}")
        loop = asyncio.get_running_loop()
        result: asyncio.Future[DiskProbe] = loop.create_future()

        def deliver(look: DiskProbe) -> None:
            if not result.done():
                result.set_result(look)

        def work() -> None:
            look = _with_mapped_write(_look(path), layer, number) if isinstance(layer, BindMount) else _look(path)
            with contextlib.suppress(RuntimeError):  # the event loop has ended meanwhile
                loop.call_soon_threadsafe(deliver, look)

        threading.Thread(target=work, name="disk-look", daemon=True).start()
        try:
            async with asyncio.timeout(timeout_s):
                return await result
        except TimeoutError:
            return DiskProbe(answered=False)

    async def use(self, node: str) -> DiskUse:
        """See ``nemesis.injectors.disk_injectors.CountingDisks``."""
        try:
            return await asyncio.to_thread(self._layer(node).use)
        except DiskError, InjectorError:
            return DiskUse()

    # --- inside

    def _layer(self, node: str) -> Layer:
        try:
            return self._layers[node]
        except KeyError:
            raise InjectorError(f"{node} has no disk that can fail") from None

    def _is_full(self, node: str) -> bool:
        return any(trouble.fills for trouble, _ in self._troubles[node].values())

    def _filler(self, layer: Layer) -> Path:
        """Return the filler's path. It leads through the store, which exists only while the disk is mounted: during a
        power cut the mount point is a folder of the machine's own disk, which must not be filled."""
        return self._parent_thread.view(layer.below / ".." / FILLER)

    async def _renew(self, node: str) -> None:
        if layer := self._layers.get(node):
            async with self._turns[node]:
                await self._apply(node, layer)

    async def _apply(self, node: str, layer: Layer) -> int:
        """Send the disk its present faults; return how many requests the previous faults have affected."""
        if (layer.faults is NO_SYNC or layer.faults is NO_NEW_SYNC) and not self._eased[node]:
            return 0  # the waiting syncs would save what the power cut must lose; its kill applies the faults
        wrongs = () if self._eased[node] else [wrong for _, wrong in self._troubles[node].values()]
        try:
            return await asyncio.to_thread(layer.go_wrong, reduce(DiskFaults.beside, wrongs, DiskFaults()))
        except DiskError as error:
            raise InjectorError(str(error)) from error


def _refuse_unfit(layer: Layer, trouble: DiskFailure) -> None:
    """Raise InjectorError if a disk cannot fail in this way. Whether it has FUSE is decided when its cluster starts."""
    if isinstance(layer, BindMount) and trouble is not DiskFailure.FULL_NO_FUSE:
        raise InjectorError(f"how={trouble} needs FUSE, and the disks of this cluster were mounted without it")
    if not isinstance(layer, BindMount) and trouble is DiskFailure.FULL_NO_FUSE:
        raise InjectorError(
            f"how={trouble}: the disks of this cluster were mounted with FUSE; use how=full, or `lab run`"
        )


def _fill(path: Path) -> None:
    """Allocate all free space to one file. No data is written, so this takes no memory."""
    fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        free = os.fstatvfs(fd)
        end = os.fstat(fd).st_size
        piece = free.f_bfree * free.f_frsize
        while piece >= BLOCK:
            try:
                os.posix_fallocate(fd, end, piece)
                end += piece
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise
                piece = piece // 2 // BLOCK * BLOCK
    finally:
        os.close(fd)


def _with_mapped_write(look: DiskProbe, layer: BindMount, number: int) -> DiskProbe:
    """Return the probe with the result of a write to a mapped file."""
    try:
        return dataclasses.replace(look, refuses_mapped_write=layer.refuses_mapped_write(number))
    except OSError as error:
        return DiskProbe(True, errno.errorcode.get(error.errno or 0, str(error)), "mapping", refuses_mapped_write=False)


def _look(path: Path) -> DiskProbe:
    step = "write"
    began = 0.0
    try:
        fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
        try:
            os.write(fd, bytes(BLOCK))
            step = "sync"
            began = time.monotonic()
            os.fdatasync(fd)
            took_ms = (time.monotonic() - began) * 1000
        finally:
            os.close(fd)
    except OSError as error:
        return DiskProbe(True, errno.errorcode.get(error.errno or 0, str(error)), step)
    finally:
        with contextlib.suppress(OSError):
            path.unlink()
    return DiskProbe(True, took_ms=took_ms)
