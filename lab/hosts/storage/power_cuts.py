"""Simulates power cuts of single nodes, each of which has its store on a disk of its own.

The file system is shut down while the node is paused, so that no unsynced data reaches its image, as if the machine had
lost its power at that moment. Then the node is killed and the image is mounted again, which replays the journal as a
boot would. Implements ``nemesis.world.Disks``.
"""

import asyncio
import dataclasses
import fcntl
import os
import struct
from collections.abc import Callable
from pathlib import Path
from typing import Final

from lab.hosts.failing.bind_mount import BindMount
from lab.hosts.failing.disk_faults import NO_NEW_SYNC, NO_SYNC
from lab.hosts.failing.fuse_mount import FuseMount
from lab.hosts.kernel.parent_thread import ParentThread
from lab.hosts.processes.supervisor import Supervisor
from lab.hosts.storage.crash_states import describe_cut
from lab.hosts.storage.disks import Disk, DiskError, Disks, mount, sync_file_system, unmount
from lab.hosts.storage.unsynced_tails import Damage, Written, damage, remember
from lab.permissions import read_file
from nemesis.injectors.disk_injectors import SYNCED, UNSYNCED
from nemesis.world import Canaries, CrashState, InjectorError, Tail

SHUT_DOWN: Final = 0x8004587D  # EXT4_IOC_SHUTDOWN and XFS_IOC_GOINGDOWN have the same number
WITHOUT_LOG: Final = 2  # the journal is not written out either
IGNORED_SYNCFS: Final = (
    "it calls syncfs(2), which reaches its disk through FUSE only from Linux 6.18 on and with a spare loop device, so "
    "the cut would lose synced data; use `lab run` with plain `power` and no failing disks"
)


class PowerCuts:
    """Cuts the power of all nodes that have a disk of their name in ``disks``."""

    def __init__(
        self,
        parent_thread: ParentThread,
        disks: Disks,
        supervisor: Supervisor,
        layer: Callable[[str], FuseMount | BindMount | None] = lambda _: None,
    ) -> None:
        self._parent_thread = parent_thread
        self._layer = layer  # returns the mount over a node's disk, which must be mounted again with it
        self._disks = disks
        self._supervisor = supervisor
        self.may_call_syncfs = False  # the servers are the user's own, so only a filter can rule that out
        self._tokens: dict[str, str] = {}
        self._damaged: dict[str, Damage] = {}  # what the last cut left of unsynced data

    def place(self, node: str) -> Path:
        """Return the folder where the node's disk is mounted."""
        return self._disk(node).mountpoint

    async def plug_in(self, node: str) -> None:
        """Write the synced canary file, before the node's first start.

        This cannot be done right before a power cut: syncing a file also writes out the journal, with the changes of
        other files, and would save data that the cut must lose.
        """
        await self._parent_thread.run(_write_synced, self._disk(node).mountpoint)

    def sync(self, node: str) -> None:
        """Make all that the node has stored so far survive every cut. Call it in the parent thread. Raises DiskError
        and OSError."""
        if isinstance(layer := self._layer(node), FuseMount):
            layer.forget_unsynced_changes()
        sync_file_system(self.place(node))

    async def arm(self, node: str, tail: Tail | CrashState = Tail.GONE) -> None:
        """Write both canary files; the synced one only if it is missing. Raises InjectorError."""
        disk = self._disk(node)
        if self._supervisor.pid(node) not in self._supervisor.running_pids().values():
            return  # its power is already cut; the canaries that prove it must stay
        self._damaged[node] = Damage()
        try:
            self._refuse_after_ignored_syncfs(node)
            if tail is not Tail.GONE:
                await asyncio.to_thread(self._fuse_mount(node).go_wrong, NO_SYNC)
            self._tokens[node] = token = os.urandom(16).hex()
            await self._parent_thread.run(_arm, disk.mountpoint, token)
        except (DiskError, OSError) as error:
            if tail is not Tail.GONE:
                await self.disarm(node)
            raise InjectorError(f"the power cut of {node} cannot be prepared: {error}") from error

    async def hold_syncs(self, node: str) -> None:
        """See ``nemesis.injectors.disk_injectors.SyncHoldingDisks``."""
        try:
            self._refuse_after_ignored_syncfs(node)
            await asyncio.to_thread(self._fuse_mount(node).go_wrong, NO_NEW_SYNC)
        except (DiskError, OSError) as error:
            await self.disarm(node)
            raise InjectorError(f"the fsyncs of {node} cannot be held: {error}") from error

    async def disarm(self, node: str) -> None:
        """End `NO_SYNC`: leaving the context sends the disk the faults that it is meant to have."""
        async with self._supervisor.eased(node):
            pass

    async def lose_power(self, node: str, fault_id: str, tail: Tail | CrashState = Tail.GONE) -> str:
        """Cut the node's power, then mount its disk again. Raises InjectorError."""
        disk = self._disk(node)
        layer = self._layer(node)
        copies = disk.image.with_suffix(".before")
        written: Written | None = None

        def cut() -> None:
            nonlocal written
            if tail is not Tail.GONE:
                written = self._remember(node, copies)
            _shut_down(disk.mountpoint)

        def restore() -> None:
            _remount(disk, layer)
            if written is not None:
                self._damaged[node] = damage(written, self._fuse_mount(node).below, tail)
            if layer is not None:
                layer.mount()

        try:
            if layer is not None:  # otherwise a sync that is under way on a slow disk could still complete
                await asyncio.to_thread(layer.go_wrong, NO_SYNC)
            await self._supervisor.kill_between(node, fault_id, cut, restore)
        except (DiskError, OSError) as error:
            raise InjectorError(f"the power of {node} cannot be cut: {error}") from error
        finally:
            if layer is not None:
                await self.disarm(node)  # even if the power cut failed
        return describe_cut(node, tail, self._damaged.get(node, Damage()).unsynced_bytes)

    async def canaries(self, node: str) -> Canaries:
        """Return which canary files are on the disk now."""
        canaries = await self._parent_thread.run(_canaries, self._disk(node).mountpoint, self._tokens.get(node, ""))
        damaged = self._damaged.get(node, Damage())
        return dataclasses.replace(
            canaries,
            unsynced_bytes=damaged.unsynced_bytes,
            files=damaged.files,
            arises=damaged.arises,
            because=damaged.because,
        )

    def ignores_syncfs(self, node: str) -> bool:
        """Return whether the node's syncfs(2) succeeds without syncing its disk."""
        layer = self._layer(node)
        return isinstance(layer, FuseMount) and not layer.passes_syncfs

    def _refuse_after_ignored_syncfs(self, node: str) -> None:
        """Raise DiskError if a cut would take data that the node rightly counts as synced."""
        if self.ignores_syncfs(node):
            gate = self._supervisor.file_gate
            if gate is None and self.may_call_syncfs:
                raise DiskError(f"the lab cannot see here (`lab doctor`: file-filter) whether {IGNORED_SYNCFS}")
            if gate is not None and node in gate.syncfs_callers:
                raise DiskError(IGNORED_SYNCFS)

    def _remember(self, node: str, copies: Path) -> Written:
        layer = self._fuse_mount(node)
        unsynced = layer.unsynced_changes()
        if self._supervisor.has_container(node):  # its overlay makes names that the program cannot know of, or sync
            unsynced.names.clear()
        return remember(layer.front, layer.below, copies, unsynced)

    def _fuse_mount(self, node: str) -> FuseMount:
        layer = self._layer(node)
        if layer is None or isinstance(layer, BindMount):
            raise InjectorError(f"the disk of {node} cannot delay fsyncs, which this power cut needs")
        return layer

    def _disk(self, node: str) -> Disk:
        try:
            return self._disks.disk(node)
        except KeyError:
            raise InjectorError(f"{node} has no disk of its own") from None


def _write_synced(folder: Path) -> None:
    with open(folder / SYNCED, "x") as file:
        file.write(SYNCED)
        file.flush()
        os.fsync(file.fileno())


def _arm(folder: Path, token: str) -> None:
    if not os.path.lexists(folder / SYNCED):
        _write_synced(folder)
    (folder / UNSYNCED).unlink(missing_ok=True)  # ext4 writes a file early if it replaces the content of an old one
    with open(folder / UNSYNCED, "x") as file:  # "x" follows no link that the node's user has put there
        file.write(token)


def _canaries(folder: Path, token: str) -> Canaries:
    """Return which canaries are intact. Their content is checked, because a file's name may survive its content. A
    file that cannot be read proves neither that it was kept nor that it was lost."""
    return Canaries(_text(folder / SYNCED) == SYNCED, _text(folder / UNSYNCED) in (token, None))


def _text(path: Path) -> str | None:
    """Return the file's text: empty if it does not exist, and None if it cannot be read."""
    try:
        return read_file(path)
    except FileNotFoundError:
        return ""
    except OSError:
        return None


def _shut_down(folder: Path) -> None:
    fd = os.open(folder, os.O_RDONLY)
    try:
        fcntl.ioctl(fd, SHUT_DOWN, struct.pack("I", WITHOUT_LOG))
    finally:
        os.close(fd)


def _remount(disk: Disk, layer: FuseMount | BindMount | None) -> None:
    if layer is not None:
        layer.unmount()
    unmount(disk)
    mount(disk)
