"""A separate file system for each node: an image in memory, mounted through a loop device.

An ext4 or XFS image in tmpfs behaves like a disk (data that is not synced can be lost) and is equally fast on every
machine. The mounts are in the private mount namespace of the lab's parent thread, so only the lab's own processes see
them. If the lab is killed, the mounts and the loop devices disappear with it.
"""

import ctypes
import os
import shutil
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Final

from lab.hosts.kernel.parent_thread import ParentThread
from lab.hosts.privileges import remedies

IMAGE_PREFIX = "brokerlab-"
"""The name of an image begins with this and the lab's process id, which tells whose a loop device is."""
COMMAND_TIMEOUT_S = 30.0
BUSY_S: Final = 5.0
"""How long a file system may stay in use: a process closes its files only a moment after its end."""
BUSY_POLL_S: Final = 0.005

_libc = ctypes.CDLL(None, use_errno=True)


class DiskError(Exception):
    """A disk could not be made or mounted; the message says which command failed and how."""


class MissingDiskToolError(DiskError, remedies.MissingProgramError):
    """A program that makes or mounts disks is not installed."""


class FileSystem(StrEnum):
    """The file system in an image."""

    EXT4 = "ext4"
    XFS = "xfs"

    @property
    def smallest_mb(self) -> int:
        """The smallest size in MiB that mkfs accepts. Images are sparse, so unwritten space takes no memory."""
        return 300 if self is FileSystem.XFS else 16


@dataclass(frozen=True, slots=True)
class Disk:
    """One mounted image."""

    name: str
    image: Path
    mountpoint: Path
    file_system: FileSystem


class Disks:
    """All disks of one lab. ``workspace`` is an empty folder under which the memory for the images is mounted."""

    def __init__(self, parent_thread: ParentThread, workspace: Path) -> None:
        self._parent_thread = parent_thread
        self._workspace = workspace
        self._disks: dict[str, Disk] = {}
        self._templates: dict[tuple[FileSystem, int], Path] = {}
        self._ready = False

    async def add(
        self, name: str, mountpoint: Path, *, size_mb: int = 64, file_system: FileSystem = FileSystem.EXT4
    ) -> Disk:
        """Mount a new, empty file system at ``mountpoint``. Raises DiskError.

        Only the parent thread and the processes that it starts see the mount. Other threads reach it by the path that
        ``ParentThread.view`` returns.
        """
        if name in self._disks:
            raise DiskError(f"two disks are called {name}")
        disk = await self._parent_thread.run(
            self._add, name, mountpoint, max(size_mb, file_system.smallest_mb), file_system
        )
        self._disks[name] = disk
        return disk

    async def remove(self, name: str) -> None:
        """Unmount a disk and delete its image; its node must have ended. Raises DiskError, KeyError."""
        disk = self._disks[name]
        await self._parent_thread.run(self._remove, disk)
        del self._disks[name]

    def disk(self, name: str) -> Disk:
        """The disk of this name. Raises KeyError."""
        return self._disks[name]

    async def close(self) -> None:
        """Unmount all disks. Raises DiskError if a node still uses one."""
        for name in list(self._disks):
            await self.remove(name)
        if self._ready:
            await self._parent_thread.run(when_free, lambda: run_tool("umount", str(self._workspace)))
            self._ready = False
            self._templates.clear()

    def _add(self, name: str, mountpoint: Path, size_mb: int, file_system: FileSystem) -> Disk:
        self._make_ready()
        template = self._template(file_system, size_mb)
        image = self._workspace / f"{IMAGE_PREFIX}{os.getpid()}-{name}.img"
        run_tool("cp", "--sparse=always", str(template), str(image))
        mountpoint.mkdir(parents=True, exist_ok=True)
        disk = Disk(name, image, mountpoint, file_system)
        mount(disk)
        shutil.rmtree(mountpoint / "lost+found", ignore_errors=True)  # a node's store folder starts empty
        return disk

    def _remove(self, disk: Disk) -> None:
        unmount(disk)
        disk.image.unlink()

    def _make_ready(self) -> None:
        if self._ready:
            return
        if not self._parent_thread.private_mounts:
            raise DiskError("no right to a private mount namespace; needs root")
        self._workspace.mkdir(parents=True, exist_ok=True)
        run_tool("mount", "-t", "tmpfs", "-o", "mode=700", "brokerlab", str(self._workspace))
        self._ready = True

    def _template(self, file_system: FileSystem, size_mb: int) -> Path:
        """Return an image with an empty file system. It is made once and copied for each disk."""
        key = (file_system, size_mb)
        if key not in self._templates:
            image = self._workspace / f"template-{file_system.value}-{size_mb}.img"
            with image.open("wb") as file:
                file.truncate(size_mb << 20)
            force = "-F" if file_system is FileSystem.EXT4 else "-f"
            run_tool(f"mkfs.{file_system.value}", "-q", force, str(image))
            self._templates[key] = image
        return self._templates[key]


def mount(disk: Disk) -> None:
    """Mount the disk; call this in the parent thread. Raises DiskError."""
    # nouuid: copies of one template share their identity, which XFS would refuse.
    options = "loop,nouuid" if disk.file_system is FileSystem.XFS else "loop"
    run_tool("mount", "-t", disk.file_system.value, "-o", options, str(disk.image), str(disk.mountpoint))


def unmount(disk: Disk) -> None:
    """Unmount the disk; call this in the parent thread. Raises DiskError if it stays in use."""
    when_free(lambda: run_tool("umount", str(disk.mountpoint)))


def sync_file_system(mounted: Path) -> None:
    """Make all that is written to this file system durable. Raises OSError."""
    fd = os.open(mounted, os.O_RDONLY)
    try:
        if _libc.syncfs(fd):
            raise OSError(ctypes.get_errno(), "the disk cannot be synced", str(mounted))
    finally:
        os.close(fd)


def when_free(unmount: Callable[[], None]) -> None:
    """Call `unmount` again until it succeeds or `BUSY_S` seconds have passed. Blocking. Raises the last DiskError."""
    deadline = time.monotonic() + BUSY_S
    while True:
        try:
            unmount()
            return
        except DiskError:
            if time.monotonic() >= deadline:
                raise
            time.sleep(BUSY_POLL_S)


def run_tool(*argv: str) -> None:
    """Run a program that makes or mounts disks. Blocking. Raises DiskError."""
    try:
        done = subprocess.run(argv, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S, check=False)
    except FileNotFoundError:
        raise MissingDiskToolError(f"{argv[0]} is missing; {remedies.install('e2fsprogs xfsprogs mount')}") from None
    except subprocess.TimeoutExpired:
        raise DiskError(f"{' '.join(argv)}: no end within {COMMAND_TIMEOUT_S:g} s") from None
    if done.returncode:
        raise DiskError(f"{' '.join(argv)}: {done.stderr.strip() or f'exit {done.returncode}'}")
