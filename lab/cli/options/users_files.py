"""Gives the user who has called sudo the files that a command has written as root.

No link is followed and no mount is entered. A file with a second name stays as it is, since it may be another's.
"""

import contextlib
import os
import pwd
import stat
import time
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import Final

from lab.hosts.manifest import owner_of
from lab.recording.rundir import RunDir
from lab.systems.downloads.downloading import cache_root

CLOCK_TICK_S: Final = 0.1  # the times of files come from a coarser clock
IMAGES: Final = ("unpacked-images", "unpacked-images-root")
"""Folders of the cache whose files must keep their owners."""


@contextlib.contextmanager
def handed_back(user: pwd.struct_passwd, outputs: Sequence[Path | str]) -> Iterator[None]:
    """After the block, make the user the owner of what root has written in the folders ``outputs`` and in the cache, as
    far as they lie in a folder of that user."""
    began = time.time() - CLOCK_TICK_S
    tops = {top: _not_ours(top) for top in (_outermost_new(Path(path)) for path in (*outputs, cache_root()))}
    try:
        yield
    finally:
        for top, skipped in tops.items():
            with contextlib.suppress(OSError), _opened(top.parent, None) as parent:
                if user.pw_uid in (os.fstat(parent).st_uid, top.lstat().st_uid):
                    _give(parent, top, user, began, skipped, is_new=False)


def _outermost_new(path: Path) -> Path:
    """Return the path without links, or the outermost of its folders that the command will have to create."""
    path = path.resolve()
    return next((folder for folder in reversed(path.parents) if not folder.exists()), path)


def _not_ours(folder: Path) -> set[str]:
    """Return the names of the entries in which the lab writes nothing. If the runs go into the user's own project, its
    other folders may have the data of containers, which root writes, too."""
    if not Path.cwd().is_relative_to(folder):
        return set(IMAGES)
    return {path.name for path in folder.iterdir() if path.is_dir() and not any(path.glob("*/plan.toml"))} - {"latest"}


def _give(
    parent: int, path: Path, user: pwd.struct_passwd, began: float, skipped: Collection[str], *, is_new: bool
) -> None:
    """Hand over one entry of the open folder ``parent``, and what is in it. ``is_new``: it lies in a folder that root
    has written."""
    with _opened(path, parent) as entry:
        status = os.fstat(entry)
        is_new = is_new or (status.st_uid == 0 and status.st_ctime >= began)
        if stat.S_ISDIR(status.st_mode):
            lab = owner_of(RunDir(path).manifest)
            if lab is not None and lab.alive() and lab.pid != os.getpid():  # its cluster trusts only root's files
                return
            is_new = is_new or (lab is not None and status.st_uid == 0)
            names = os.listdir(f"/proc/self/fd/{entry}") if is_new or status.st_uid in (0, user.pw_uid) else ()
            for name in (name for name in names if name not in skipped):
                with contextlib.suppress(OSError):
                    if os.stat(name, dir_fd=entry, follow_symlinks=False).st_dev == status.st_dev:
                        _give(entry, path / name, user, began, IMAGES, is_new=is_new)
        if is_new and status.st_uid != user.pw_uid and (stat.S_ISDIR(status.st_mode) or status.st_nlink == 1):
            if stat.S_ISLNK(status.st_mode):
                os.chown(path.name, user.pw_uid, user.pw_gid, dir_fd=parent, follow_symlinks=False)
            else:
                os.chown(f"/proc/self/fd/{entry}", user.pw_uid, user.pw_gid)


@contextlib.contextmanager
def _opened(path: Path, parent: int | None) -> Iterator[int]:
    descriptor = os.open(path if parent is None else path.name, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=parent)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
