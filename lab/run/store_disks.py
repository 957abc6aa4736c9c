"""The nodes' stores, each on a disk of its own that can lose its power; at the end they are copied to the run's
folder."""

import logging
import shutil
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from lab.cluster.failing.disks import FailingDisks
from lab.cluster.kernel.parent_thread import ParentThread
from lab.cluster.processes.log_tails import LogTails
from lab.cluster.processes.supervisor import Supervisor
from lab.cluster.storage.disks import DiskError, Disks, FileSystem
from lab.cluster.storage.power_cuts import PowerCuts
from lab.errors import SetupError
from lab.recording.rundir import RunDir

SIZE_MB: Final = 4096  # the images are sparse: only written data takes memory
KEPT: Final = ".kept"
BELOW: Final = "store"  # the store's folder on a disk that can fail; the lab's own files are beside it


class StoreDisks:
    """One disk for each node, made before the node starts. With ``fails`` they can fail on command.

    With ``log_files`` too, they have no FUSE and can only be full. It returns the patterns of the files in a node's
    folder that tell whether the node has lacked space.
    """

    def __init__(
        self,
        folder: RunDir,
        parent_thread: ParentThread,
        supervisor: Supervisor,
        file_system: FileSystem,
        *,
        fails: bool = False,
        log_files: Callable[[], Sequence[str]] | None = None,
    ) -> None:
        self._folder = folder
        self._parent_thread = parent_thread
        self._supervisor = supervisor
        self._file_system = file_system
        self._log_files = log_files
        self._images = folder.path / "disks"
        self._disks = Disks(parent_thread, self._images)
        self._nodes: tuple[str, ...] = ()
        self.failing = FailingDisks(parent_thread) if fails else None
        self.power = PowerCuts(
            parent_thread, self._disks, supervisor, (lambda _: None) if self.failing is None else self.failing.layer
        )
        supervisor.containers.sync_disk = self._sync
        if self.failing is not None:
            supervisor.eased = self.failing.eased

    async def open(self, nodes: Sequence[str]) -> None:
        """Mount an empty disk for the store of each node. If disks shall fail on command (`failing`), each is mounted
        elsewhere, and a second mount that injects the failures leads from the store to it. Raises SetupError."""
        try:
            for node in nodes:
                store = self._folder.node(node) / "store"
                mount_point = store if self.failing is None else self._images / node
                await self._disks.add(node, mount_point, size_mb=SIZE_MB, file_system=self._file_system)
            for node in nodes:  # afterwards, because a FUSE mount takes a loop device too if one is left
                if self.failing is not None:
                    disk_folder = self._images / node / BELOW
                    await self._parent_thread.run(disk_folder.mkdir)
                    await self._mount_store(self.failing, node, disk_folder, self._folder.node(node) / "store")
                await self.power.plug_in(node)
                self._nodes += (node,)
        except (DiskError, OSError) as error:
            raise SetupError(
                f"disks that can lose their power cannot be made: {error} (`lab doctor` says what is missing)"
            ) from None

    async def _mount_store(self, failing: FailingDisks, node: str, disk_folder: Path, store: Path) -> None:
        """Mount a folder of a node's disk at ``store``: through FUSE, which can inject errors, or else as a bind mount,
        for which only the node's logs tell whether it has run out of space."""
        if (log_files := self._log_files) is None:
            await failing.lay(node, disk_folder, store)
        else:
            await failing.bind(node, disk_folder, store, lambda: LogTails(self._folder.node(node), log_files()))

    async def settle(self) -> None:
        """Sync what the nodes have stored so far.

        The kernel writes data out after half a minute at the latest, and the settings and topics of a cluster in use
        are older than that. Without this, a run would lose them with its first power cut.
        """
        for node in self._nodes:
            await self._parent_thread.run(self._sync, node)

    def _sync(self, node: str) -> None:
        if node in self._nodes:
            self.power.sync(node)

    def seen(self, node: str) -> Path:
        """Return the path by which the lab's own process reads the node's store, because only the nodes see the
        mounts."""
        return self._parent_thread.view(self._folder.node(node) / "store")

    async def close(self) -> None:
        """Copy all stores to where they would be without disks, and unmount the disks. The nodes must have ended."""
        try:
            if self.failing is not None:
                await self.failing.close()
            await self._copy_stores_off_disks()
            await self._disks.close()
        except DiskError as error:  # the mounts disappear with the lab
            logging.getLogger(__name__).warning("a disk was not unmounted: %s", error)
            return
        self._move_copies_into_place()
        shutil.rmtree(self._images, ignore_errors=True)

    async def _copy_stores_off_disks(self) -> None:
        """Copy each node's store to a folder beside its mount point, so that it outlasts the disk."""
        for node in self._nodes:
            if node in self._supervisor.containers:  # start scripts write passwords into a container's files
                continue
            store = self._folder.node(node) / "store"
            folder_on_disk = store if self.failing is None else self._images / node / BELOW
            await self._parent_thread.run(_copy_beside_mount, folder_on_disk, store)

    def _move_copies_into_place(self) -> None:
        """Replace the empty mount point of each unmounted store with the copy of its files."""
        for node in self._nodes:
            store = self._folder.node(node) / "store"
            kept = store.with_name(store.name + KEPT)
            if kept.exists():
                store.rmdir()
                kept.rename(store)


def _copy_beside_mount(source: Path, store: Path) -> None:
    """Copy the store to a folder beside the node's mount point; holes in files are kept."""
    copied = subprocess.run(
        ["cp", "-a", "--sparse=always", str(source), f"{store}{KEPT}"], capture_output=True, text=True, check=False
    )
    if copied.returncode:
        logging.getLogger(__name__).warning("the store of %s was not kept: %s", store.parent.name, copied.stderr[-500:])
