"""Mounts the file systems of a node's container, so that all its writes, apart from tmpfs, land on the node's disk.

Unmounting an overlay syncs the file system below it, which would save data that a later power cut must lose. So the
overlay stays mounted from one incarnation to the next, and is unmounted only after a power cut or with its store.

A store that is no disk of its own becomes a tmpfs, and so does the folder with the runtime's configuration. Both can
hold passwords, and thus reach no run folder even if the lab is killed. Use this module in the parent thread.
"""

import contextlib
import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Final
from urllib.parse import quote

from lab.container_spec import Container, Mount, MountKind
from lab.hosts.containers.images import image_file
from lab.hosts.kernel.netns import is_machine_root
from lab.hosts.kernel.parent_thread import detach, mount

STORE_OPTIONS: Final = "mode=755,size=4g"
UNLIMITED: Final = {"cgroup.controllers": "cpu memory", "cpu.max": "max 100000", "memory.max": "max"}


class Storage:
    """The store of one node, and its private ``folder``, which has the container's root. ``sync`` makes the store
    durable. Raises OSError."""

    def __init__(self, folder: Path, store: Path, sync: Callable[[], None]) -> None:
        self.folder = folder
        self.root = folder / "root"
        self._store = store
        self._sync = sync
        self._mounted: list[Path] = []
        self._image_id = ""  # of the last start

    @property
    def is_mounted(self) -> bool:
        """Whether `close` has anything to do."""
        return bool(self._mounted)

    def prepare(self, container: Container, left_by_job: Callable[[Mount], Path | None]) -> dict[str, Path]:
        """Mount what is not mounted, fill new volumes, and return the source of each mount by its target.

        ``left_by_job`` returns what an ended container has left in the same volume, or None.
        """
        for place, options in ((self.folder, "mode=700"), (self._store, STORE_OPTIONS)):
            place.mkdir(parents=True, exist_ok=True)
            if not os.path.ismount(place):
                mount("brokerlab", place, 0, "tmpfs", options)
                self._mounted.append(place)
        if self._image_id not in ("", container.image.id):
            self._remove_layer()
        self._image_id = container.image.id
        is_new = not (self._store / "layer").exists()
        for folder in (self._store / "layer", self._store / "work", self._store / "volumes", self.root):
            _make_folder(folder)
        sources = {
            one.target: self._source(container, one, left_by_job(one))
            for one in container.all_mounts
            if one.kind is not MountKind.TMPFS
        }
        if self.root not in self._mounted:
            self._mount_overlay(container.image.root)
        if is_new:  # on the user's machine these files are old; the container has not written anything yet
            self._sync()
        return sources

    def copy_of(self, mounted: Mount) -> Path:
        """Return where this container's copy of a volume or of a bind mount is."""
        return self._store / "volumes" / _file_name(mounted.target)

    def write(self, name: str, content: bytes) -> Path:
        """Write a file into the private folder, which every user of the container can read if it is mounted."""
        path = self.folder / name
        path.unlink(missing_ok=True)
        path.write_bytes(content)
        path.chmod(0o644)
        return path

    def unlimited_cgroup(self) -> Path:
        """Return a folder with the files of a cgroup without limits, in which start scripts look for theirs."""
        _make_folder(self.folder / "cgroup")
        for name, text in UNLIMITED.items():
            self.write(f"cgroup/{name}", f"{text}\n".encode())
        return self.folder / "cgroup"

    def release(self) -> None:
        """Unmount the overlay, which syncs the store. The container must have ended."""
        if self.root in self._mounted:
            detach(self.root)
            self._mounted.remove(self.root)

    def close(self) -> None:
        """Unmount everything, and remove the mount points."""
        while self._mounted:
            with contextlib.suppress(OSError):  # the mounts disappear with the lab
                detach(place := self._mounted.pop())
                place.rmdir()

    def _remove_layer(self) -> None:
        """Drop what the container has written outside of its volumes, as an engine does for another image."""
        self.release()
        for folder in (self._store / "layer", self._store / "work"):
            if folder.exists():
                shutil.rmtree(folder)

    def _source(self, container: Container, mounted: Mount, left: Path | None) -> Path:
        if mounted.kind is MountKind.CONTENT:
            return self.write(f"content-{_file_name(mounted.target)}", mounted.content)
        if mounted.kind is MountKind.BIND:
            original = Path(os.path.realpath(mounted.source))
            if mounted.read_only and left is None and original.exists() and not lacks_mount_points(container, mounted):
                return original
        else:
            original = image_file(container.image, mounted.target)
        copy = self.copy_of(mounted)
        if not os.path.lexists(copy):
            if (seed := left or original).exists():
                _copy(seed, copy)
            else:
                _make_folder(copy)  # it belongs to root, as in an engine
        return copy

    def _mount_overlay(self, image: Path) -> None:
        with contextlib.ExitStack() as opened:
            options = [] if is_machine_root() else ["userxattr"]
            for name, folder in (("lower", image), ("upper", self._store / "layer"), ("work", self._store / "work")):
                descriptor = os.open(folder, os.O_PATH | os.O_CLOEXEC)  # a path could have commas and colons
                opened.callback(os.close, descriptor)
                options.append(f"{name}dir=/proc/self/fd/{descriptor}")
            mount("overlay", self.root, 0, "overlay", ",".join([*options, "index=off"]))
        self._mounted.append(self.root)


def lacks_mount_points(container: Container, mounted: Mount) -> bool:
    """Return whether the runtime would create something in the source of a bind mount. It creates the places of inner
    mounts and the working folder before it makes a mount read-only."""
    targets = [other.target for other in container.all_mounts if other.target != mounted.target]
    targets += [container.working_folder or container.image.working_folder, "/etc/hosts", "/etc/hostname"]
    outer = image_file(container.image, mounted.target)
    places = (image_file(container.image, target) for target in (*targets, "/etc/resolv.conf"))
    inner = (place.relative_to(outer) for place in places if place.is_relative_to(outer))
    return not all(os.path.exists(mounted.source / path) for path in inner)


def _file_name(target: str) -> str:
    return quote(os.path.normpath(f"/{target}").strip("/"), safe="")


def _make_folder(folder: Path) -> None:
    if not folder.exists():
        folder.mkdir()
        folder.chmod(0o755)  # whatever the lab's umask is


def _copy(source: Path, copy: Path) -> None:
    """Copy a file or a folder with modes and owners, without the disks of the lab that may be mounted inside it."""
    owners = [] if is_machine_root() else ["--no-preserve=ownership"]
    argv = ["cp", "--archive", "--one-file-system", *owners, "--no-target-directory", "--", str(source), str(copy)]
    copied = subprocess.run(argv, capture_output=True, text=True, errors="replace", check=False)
    if copied.returncode:
        raise OSError(f"{source} cannot be copied to the node's disk: {copied.stderr.strip()[:300]}")
