"""Gives each node's data folder a disk of its own that can lose power, and copies it to the run's folder at the end."""

import logging
import shutil
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from lab.errors import SetupError
from lab.hosts.failing.disks import FailingDisks
from lab.hosts.kernel.parent_thread import ParentThread
from lab.hosts.processes.log_tails import LogTails
from lab.hosts.processes.supervisor import Supervisor
from lab.hosts.storage.disks import DiskError, Disks, FileSystem
from lab.hosts.storage.power_cuts import PowerCuts
from lab.recording.rundir import RunDir

DISK_SIZE_MB: Final = 4096  # the images are sparse: only written data takes memory
COPY_SUFFIX: Final = ".kept"
BACKING_FOLDER: Final = "store"  # the store's folder on a disk that can fail; the lab's own files are beside it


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
        """Prepare the means for power cuts and, with ``fails``, for disk errors. `open` mounts the disks.

        ``parent_thread`` runs code in the nodes' mount namespace. ``log_files`` is given only for disks without FUSE,
        and returns the patterns of the logs that show a full disk.
        """
        self._folder = folder
        self._parent_thread = parent_thread
        self._supervisor = supervisor
        self._file_system = file_system
        self._log_files = log_files
        self._disks_folder = folder.path / "disks"
        self._disks = Disks(parent_thread, self._disks_folder)
        self._nodes: tuple[str, ...] = ()
        self.failing = FailingDisks(parent_thread) if fails else None  # injects the disk errors
        self.power = self._make_power_cuts()
        self._install_supervisor_hooks()  # lets it sync a disk, and suspend disk faults during a kill

    def _make_power_cuts(self) -> PowerCuts:
        """Return the object that cuts the disks' power. Its last argument looks up the FUSE layer that injects a node's
        disk errors, if there is one."""
        if self.failing is None:
            return PowerCuts(self._parent_thread, self._disks, self._supervisor, lambda _node: None)
        return PowerCuts(self._parent_thread, self._disks, self._supervisor, self.failing.layer)

    def _install_supervisor_hooks(self) -> None:
        """Give the process supervisor two callbacks: to sync a container's disk, and to suspend disk faults (`eased`).

        A kill needs the latter, since a process that waits for a hung disk cannot end.
        """
        self._supervisor.sync_disk = self._sync_disk
        if self.failing is not None:  # the injector of disk errors
            self._supervisor.eased = self.failing.eased

    async def open(self, nodes: Sequence[str]) -> None:
        """Mount an empty disk for the store of each node, and make it ready for faults. Raises SetupError."""
        try:
            for node in nodes:
                await self._add_disk(node)
            for node in nodes:  # only now, since a FUSE mount could take a loop device that a disk still needs
                await self._prepare_for_faults(node)
        except (DiskError, OSError) as error:
            raise SetupError(
                f"disks that can lose their power cannot be made: {error} (`lab doctor` says what is missing)"
            ) from None

    async def _add_disk(self, node: str) -> None:
        """Create and mount an empty disk for a node.

        A disk that can fail is mounted aside, since the store's path is needed for the mount that injects failures.
        """
        can_fail = self.failing is not None
        mount_point = self._disks_folder / node if can_fail else self._folder.node(node) / "store"
        await self._disks.add(node, mount_point, size_mb=DISK_SIZE_MB, file_system=self._file_system)

    async def _prepare_for_faults(self, node: str) -> None:
        """Put a mount that injects failures between a node's store and its disk, if wanted, and enable power cuts."""
        if self.failing is not None:
            folder_on_disk = self._disks_folder / node / BACKING_FOLDER  # holds the real files, underneath that mount
            await self._parent_thread.run(folder_on_disk.mkdir)
            await self._mount_store(self.failing, node, folder_on_disk, store=self._folder.node(node) / "store")
        await self.power.plug_in(node)
        self._nodes += (node,)

    async def _mount_store(self, fault_injector: FailingDisks, node: str, disk_folder: Path, store: Path) -> None:
        """Mount a folder of a node's disk at ``store``.

        A FUSE mount can inject errors. A plain bind mount sees no errors, so the node's logs are watched for a full
        disk.
        """
        get_log_patterns = self._log_files  # given only for disks without FUSE
        if get_log_patterns is None:
            await fault_injector.lay(node, disk_folder, store)  # the FUSE mount
        else:
            await fault_injector.bind(
                node, disk_folder, store, lambda: LogTails(self._folder.node(node), get_log_patterns())
            )

    async def settle(self) -> None:
        """Sync each node's disk, so that the first power cut does not lose the settings and topics of the set-up.

        In production these files would be old enough for the kernel to have written them out.
        """
        for node in self._nodes:
            await self._parent_thread.run(self._sync_disk, node)

    def _sync_disk(self, node: str) -> None:
        """Flush a node's disk so that its data survives a power cut. Do nothing if its disk is not set up."""
        if node in self._nodes:
            self.power.sync(node)

    def seen(self, node: str) -> Path:
        """Return the path by which the lab's own process reads the node's store, because only the nodes see the
        mounts."""
        return self._parent_thread.view(self._folder.node(node) / "store")

    async def close(self) -> None:
        """Unmount the disks, and keep a copy of each store in its node's folder. The nodes must have ended."""
        try:
            if self.failing is not None:
                await self.failing.close()
            await self._copy_stores_off_disks()
            await self._disks.close()
        except DiskError as error:  # the mounts disappear with the lab
            logging.getLogger(__name__).warning("a disk was not unmounted: %s", error)
            return
        self._move_copies_into_place()
        shutil.rmtree(self._disks_folder, ignore_errors=True)

    async def _copy_stores_off_disks(self) -> None:
        """Copy the stores to folders beside their mount points, so that they outlast the disks. Skip containers.

        A store with a fault-injecting mount (`failing`) is read from the real folder underneath (`BACKING_FOLDER`).
        """
        for node in self._nodes:
            if self._supervisor.has_container(node):  # start scripts write passwords into a container's files
                continue
            store = self._folder.node(node) / "store"
            folder_on_disk = store if self.failing is None else self._disks_folder / node / BACKING_FOLDER
            await self._parent_thread.run(_copy_beside_mount, folder_on_disk, store)

    def _move_copies_into_place(self) -> None:
        """Replace the empty mount point of each unmounted store with the copy of its files."""
        for node in self._nodes:
            store = self._folder.node(node) / "store"
            kept = store.with_name(store.name + COPY_SUFFIX)
            if kept.exists():
                store.rmdir()
                kept.rename(store)


def _copy_beside_mount(source: Path, store: Path) -> None:
    """Copy the store to a folder beside the node's mount point; holes in files are kept."""
    copied = subprocess.run(
        ["cp", "-a", "--sparse=always", str(source), f"{store}{COPY_SUFFIX}"],
        capture_output=True,
        text=True,
        check=False,
    )
    if copied.returncode:
        logging.getLogger(__name__).warning("the store of %s was not kept: %s", store.parent.name, copied.stderr[-500:])
