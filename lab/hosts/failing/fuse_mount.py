"""A FUSE file system in front of a node's disk, which can fail requests on command.

A preloaded library would not see files that are mapped into memory, nor programs that are linked statically; the kernel
sees both. The server process of each file system is killed when the lab ends, and its mount disappears with it.
"""

import contextlib
import ctypes
import errno
import fcntl
import os
import re
import resource
import socket
import struct
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from lab.hosts.failing.disk_faults import COUNTS, FORGET_UNSYNCED, WRITE_UNSYNCED, DiskFaults
from lab.hosts.failing.unsynced_changes import UnsyncedChanges
from lab.hosts.kernel.death_signal import with_death_signal
from lab.hosts.kernel.memory_file import memory_file
from lab.hosts.storage.disks import DiskError, when_free
from lab.interpreter import python_command
from nemesis.injectors.disk_injectors import DiskUse

MS_NOSUID: Final = 2
MS_NODEV: Final = 4
ANSWER_S: Final = 10.0
"""How long the server process may take to answer a command: it may be writing much data at that moment."""
SYNCFS_KERNEL: Final = (6, 18)
"""From this release on, Linux passes syncfs(2) on to the server, but only for a mount of the type `fuseblk`."""

_libc = ctypes.CDLL(None, use_errno=True)


def kernel_passes_syncfs() -> bool:
    """Return whether a node's syncfs(2) can reach the disk below a FUSE mount on this machine."""
    return tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) >= SYNCFS_KERNEL


class FuseMount:
    """One such file system over the folder ``below``, visible at ``front``. Mount and unmount it in the parent
    thread."""

    def __init__(self, below: Path, front: Path) -> None:
        self.below = below
        self.front = front
        self._process: subprocess.Popen[bytes] | None = None
        self._control: socket.socket | None = None
        self.faults = DiskFaults()
        self.passes_syncfs = False  # known once it is mounted
        self._asking = threading.Lock()
        self._unanswered = 0  # commands; the answer to one that timed out may still come

    def mount(self) -> None:
        """Mount the file system and start its server process. Raises DiskError."""
        self.front.mkdir(parents=True, exist_ok=True)
        try:
            device = os.open("/dev/fuse", os.O_RDWR | os.O_CLOEXEC)
        except OSError as error:
            raise DiskError(f"/dev/fuse: {error.strerror}") from None
        root = os.open(self.below, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
        namespace = os.open("/proc/self/ns/mnt", os.O_RDONLY | os.O_CLOEXEC)  # of the main thread
        lab_end, server_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        try:
            descriptors = [device, root, server_end.fileno()]
            self.passes_syncfs = self._attach(device)
            if self.passes_syncfs:
                descriptors.append(namespace)
            self._process = subprocess.Popen(
                with_death_signal(python_command("lab.hosts.failing.fuse_server", *map(str, descriptors))),
                stdin=subprocess.DEVNULL,
                start_new_session=True,
                pass_fds=descriptors,
            )
        except BaseException:
            lab_end.close()
            raise
        finally:
            os.close(device)
            os.close(root)
            os.close(namespace)
            server_end.close()
        lab_end.settimeout(ANSWER_S)
        self._control = lab_end
        self._unanswered = 0
        if self.faults.any:
            self.go_wrong(self.faults)

    def _attach(self, device: int) -> bool:
        """Mount the open FUSE device; return whether that was possible as `fuseblk`. Raises DiskError."""
        front = os.fsencode(self.front)
        flags = MS_NOSUID | MS_NODEV
        options = f"fd={device},rootmode=40000,user_id=0,group_id=0,allow_other,default_permissions"
        if kernel_passes_syncfs():
            with contextlib.suppress(OSError), empty_device() as source:  # a container may have few loop devices
                block_options = f"{options},blksize={resource.getpagesize()}"
                if not _libc.mount(source.encode(), front, b"fuseblk", flags, block_options.encode()):
                    return True
        if _libc.mount(b"brokerlab", front, b"fuse", flags, options.encode()):
            raise DiskError(f"no FUSE file system can be mounted: {os.strerror(ctypes.get_errno())}")
        return False

    def unmount(self) -> None:
        """Write out cached data, unmount, and end the server process. Raises DiskError."""
        if self._process is None:
            return
        self._send(DiskFaults().encoded())  # end all faults, or the data that is written out now could wait for ever
        when_free(self._umount)
        if self._control is not None:
            self._control.close()
        self._process.kill()  # its unwritten data is already in the memory of the file system below
        self._process.wait()
        self._process = self._control = None

    def _umount(self) -> None:
        done = subprocess.run(["umount", str(self.front)], capture_output=True, text=True, check=False)
        if done.returncode:
            raise DiskError(f"umount {self.front}: {done.stderr.strip()}")

    def go_wrong(self, wrong: DiskFaults) -> int:
        """Replace the present faults by these; return how many requests the previous ones have affected. Blocking.
        Raises DiskError."""
        self.faults = wrong
        return self._send(wrong.encoded())

    def hits(self) -> int:
        """Return how many requests the present faults have affected so far. Blocking. Raises DiskError."""
        return self._send(b"?")

    def use(self) -> DiskUse:
        """Return the requests that were carried out since the mount. Blocking. Raises DiskError."""
        return DiskUse(*map(self._send, COUNTS))

    def unsynced_changes(self) -> UnsyncedChanges:
        """Return the new names and truncations that were not synced. Blocking. Raises DiskError."""
        with memory_file() as file:
            if not self._send(WRITE_UNSYNCED, file.fileno()):
                raise DiskError(f"{self.front} is not mounted")
            file.seek(0)
            return UnsyncedChanges.decoded(file.read())

    def forget_unsynced_changes(self) -> None:
        """Count all changes so far as synced, since the lab syncs the disk below. Blocking. Raises DiskError."""
        self._send(FORGET_UNSYNCED)

    def _send(self, message: bytes, *descriptors: int) -> int:
        with self._asking:
            if self._control is None:
                return 0
            try:
                socket.send_fds(self._control, [message], descriptors)
                self._unanswered += 1
                while answer := self._control.recv(64):
                    self._unanswered -= 1
                    if not self._unanswered:
                        return int(answer)
            except OSError as error:
                raise DiskError(f"the process behind {self.front} does not answer: {error}") from None
            raise DiskError(f"the process behind {self.front} has ended")


# --- A block device without content, which a mount of the type `fuseblk` needs and never reads.

# linux/loop.h
LOOP_CTL_GET_FREE: Final = 0x4C82
LOOP_CONFIGURE: Final = 0x4C0A
LO_FLAGS_AUTOCLEAR: Final = 4
LOOP_CONFIG_STRUCT: Final = struct.Struct("I56xI240x")  # the backing file and the flags in a struct loop_config

DEVICE_BYTES: Final = 1 << 16
MAX_ATTACH_ATTEMPTS: Final = 50


@contextlib.contextmanager
def empty_device() -> Iterator[str]:
    """Attach a small in-memory file to a free loop device, and yield the device's path. Raises OSError.

    Finding and attaching are two calls, so this retries if another process takes the device in between. With the
    autoclear flag, which `losetup` cannot set, the kernel frees the device after its last use, even if the lab is
    killed.
    """
    with memory_file() as backing, open("/dev/loop-control", "rb", 0) as control:
        backing.truncate(DEVICE_BYTES)
        for _ in range(MAX_ATTACH_ATTEMPTS):
            path = f"/dev/loop{fcntl.ioctl(control, LOOP_CTL_GET_FREE)}"  # the ioctl returns a device number
            with contextlib.ExitStack() as opened:
                try:
                    device = opened.enter_context(open(path, "r+b", 0))  # unbuffered
                    fcntl.ioctl(device, LOOP_CONFIGURE, LOOP_CONFIG_STRUCT.pack(backing.fileno(), LO_FLAGS_AUTOCLEAR))
                except OSError as error:
                    if error.errno in (errno.EBUSY, errno.ENXIO):  # lost the race
                        continue
                    raise
                yield path
                return
    raise OSError(errno.EBUSY, "no loop device is free")
