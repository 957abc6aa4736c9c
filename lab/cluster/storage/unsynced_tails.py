"""Leaves parts of the unsynced data on a disk after a power cut.

A real disk may write any part of the unsynced data, in any order. So the lab copies what the node had written before
the cut, and afterwards puts some of the lost data back. A file is recognised by its inode and not by its name: after a
rename that was not synced, the name belongs to another file again, whose synced bytes must stay.
"""

from __future__ import annotations

import contextlib
import ctypes
import fcntl
import os
import re
import shutil
import stat
import struct
import tempfile
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from lab.cluster.privileges.permissions import open_below
from lab.cluster.storage.crash_states import Unsynced, commits_journal, damaged_tail, keeps_name, survivor
from lab.cluster.storage.journal_order import Change, judge_order
from nemesis.world import Arises, CrashState, Tail

WINDOW: Final = 1 << 20
WRITE_AND_WAIT: Final = 7  # SYNC_FILE_RANGE_WAIT_BEFORE | _WRITE | _WAIT_AFTER
GET_GENERATION: Final = 0x80087601  # FS_IOC_GETVERSION: tells two files apart that had the same inode number
EMPTY_PATH, BIRTH_TIME = 0x1000, 0x800  # AT_EMPTY_PATH and STATX_BTIME
STATX: Final = struct.Struct("I76xqI164x")  # which fields are filled, and the seconds and nanoseconds of the birth

_libc = ctypes.CDLL(None, use_errno=True)

Identity = tuple[int, bytes]


@dataclass(frozen=True, slots=True)
class Entry:
    """One file or folder of a store."""

    path: Path  # relative to the store
    parent: Identity | None  # None for the store itself
    status: os.stat_result
    born_ns: int  # 0 if the file system does not tell

    @property
    def is_folder(self) -> bool:
        """Whether it is a folder, and no regular file."""
        return stat.S_ISDIR(self.status.st_mode)


@dataclass(frozen=True, slots=True)
class Written:
    """A store as its node had written it. The folder ``copies`` has the content of each file, under its inode
    number."""

    entries: dict[Identity, Entry]
    copies: Path


@dataclass(slots=True)
class Damage:
    """How many unsynced bytes a power cut met, and what each file with such bytes has kept. Of a crash state it also
    says where it can arise, and why not on ext4 or XFS."""

    unsynced_bytes: int = 0
    files: dict[str, str] = field(default_factory=dict)
    arises: Arises | None = None
    because: str = ""


def remember(seen: Path, below: Path, copies: Path) -> Written:
    """Copy the data that the paused node has written, synced or not, without syncing it. The node sees the folder
    ``below`` at ``seen``. Raises OSError."""
    shutil.rmtree(copies, ignore_errors=True)  # of a cut that failed
    copies.mkdir()
    entries = _entries(below)
    for (inode, _), entry in entries.items():
        if entry.is_folder:
            continue
        with open_below(seen, seen / entry.path, os.O_RDONLY) as file:
            # Changes of memory-mapped files are not visible in the folder below before this call.
            _libc.sync_file_range(file.fileno(), ctypes.c_int64(0), ctypes.c_int64(0), WRITE_AND_WAIT)
        with open_below(below, below / entry.path, os.O_RDONLY) as file, (copies / str(inode)).open("w+b") as copy:
            _copy(file.fileno(), copy.fileno(), 0, size := os.fstat(file.fileno()).st_size)
            copy.truncate(size)
    return Written(entries, copies)


def damage(written: Written, below: Path, tail: Tail | CrashState) -> Damage:
    """Put back a part of what the power cut has removed from the store ``below``, and sync it. Raises OSError.

    A `Tail` damages every surviving file from the middle of its lost bytes on. A `CrashState` decides for each file,
    and may also bring back files whose names were not synced. Renames and deletions that the cut has undone stay
    undone, unless the state is a journaled one that commits all changes of names.
    """
    result, ranks = Damage(), Counter[Identity | None]()
    after_cut = _entries(below)
    paths = {identity: entry.path for identity, entry in after_cut.items()}
    is_journaled = isinstance(tail, CrashState) and tail.is_journaled
    if isinstance(tail, CrashState) and is_journaled and commits_journal(tail):
        paths = _redo_names(written, after_cut, below)
    kept_changes: list[Change] = []
    folders = {identity: n for n, identity in enumerate(i for i, entry in written.entries.items() if entry.is_folder)}
    for identity, entry in written.entries.items():
        if entry.is_folder or entry.parent is None:
            continue
        # Names of files change from run to run, so a file is told by its place among the unsynced files of its folder.
        key = f"{folders[entry.parent]}/{ranks[entry.parent]}"
        is_new = identity not in after_cut
        if is_new and isinstance(tail, CrashState) and not is_journaled and keeps_name(tail, key):
            _create(written, identity, below, paths)
        if identity not in paths:
            ranks[entry.parent] += 1
            result.files.setdefault(str(entry.path), "nothing: its name was not synced")
            continue
        with (
            (written.copies / str(identity[0])).open("rb") as old,
            open_below(below, below / paths[identity], os.O_RDWR) as new,
        ):
            durable_size = os.fstat(new.fileno()).st_size
            kept, oddity = _put_back(old.fileno(), new.fileno(), tail, key, result)
            kept_changes += _kept_changes(entry, is_new, durable_size, os.fstat(new.fileno()).st_size)
        if oddity and not result.because:
            result.arises, result.because = Arises.BY_POSIX, f"{entry.path} {oddity}"
        if kept or is_new:
            ranks[entry.parent] += 1
            result.files[str(paths[identity])] = ", and ".join(filter(None, ("its name" * is_new, kept)))
    if is_journaled:
        result.arises = Arises.ON_EXT4_OR_XFS
    elif isinstance(tail, CrashState) and result.arises is None:
        result.arises, result.because = judge_order(kept_changes, _lost_changes(written, after_cut, paths))
    shutil.rmtree(written.copies)
    with _opened(below) as store:
        if _libc.syncfs(store):
            raise OSError(ctypes.get_errno(), "the disk cannot be synced", str(below))
    return result


def _put_back(old: int, new: int, tail: Tail | CrashState, key: str, result: Damage) -> tuple[str, str]:
    """Give the file ``new`` a part of what it lacks of ``old``; return what it has kept, or an empty string if it
    lacked nothing, and what of that only POSIX allows."""
    size, durable_size = os.fstat(old).st_size, os.fstat(new).st_size
    begin, end = _lost(old, new) or (size, size)
    result.unsynced_bytes += end - begin
    if isinstance(tail, CrashState) and (begin < end or size != durable_size):
        kept = survivor(tail, key, Unsynced(begin, end, size, durable_size))
        for first, last in kept.ranges:
            _copy(old, new, first, last)
        os.ftruncate(new, kept.size)
        return kept.description, kept.only_by_posix
    if isinstance(tail, Tail) and begin < end:
        old_data = os.pread(old, end - begin, begin)
        new_data = os.pread(new, end - begin, begin).ljust(len(old_data), b"\0")
        os.pwrite(new, damaged_tail(old_data, new_data, tail), begin)
        return f"{end - begin} unsynced bytes, {tail.value}", ""
    return "", ""


def _creation(entry: Entry) -> Change:
    return Change(f"the creation of {entry.path}", entry.born_ns, entry.born_ns or entry.status.st_ctime_ns)


def _kept_changes(entry: Entry, is_new: bool, durable_size: int, size: int) -> list[Change]:
    """Return the changes of a file's name and length that a crash state has brought back."""
    changes, modified_ns = [_creation(entry)] * is_new, entry.status.st_mtime_ns
    if size != durable_size:
        changes.append(Change(f"a new length of {entry.path}", entry.born_ns, modified_ns))
    return changes


def _lost_changes(written: Written, after_cut: dict[Identity, Entry], paths: dict[Identity, Path]) -> list[Change]:
    """Return the creations, renames and deletions that a store with these ``paths`` lacks."""
    changes = [_creation(entry) for identity, entry in written.entries.items() if identity not in paths]
    for identity, old in after_cut.items():
        if (new := written.entries.get(identity)) is None:
            if (folder := written.entries.get(old.parent or identity)) is not None:
                changes.append(Change(f"the deletion of {old.path}", 0, folder.status.st_mtime_ns))
        elif _has_moved(old, new):
            changes.append(Change(f"the renaming of {old.path}", 0, new.status.st_ctime_ns))
    return changes


def _has_moved(old: Entry, new: Entry) -> bool:
    return (old.parent, old.path.name) != (new.parent, new.path.name)


def _redo_names(written: Written, after_cut: dict[Identity, Entry], below: Path) -> dict[Identity, Path]:
    """Repeat the deletions, renames and creations that the cut has undone; return the path of each file and folder."""
    aside = Path(tempfile.mkdtemp(dir=below))
    for identity, old in reversed(after_cut.items()):  # the content of a folder comes before the folder
        if identity not in written.entries or _has_moved(old, written.entries[identity]):
            (below / old.path).rename(aside / str(identity[0]))
    paths: dict[Identity, Path] = {}
    for identity, entry in written.entries.items():
        if identity not in after_cut:
            _create(written, identity, below, paths)
            continue
        if _has_moved(after_cut[identity], entry):
            (aside / str(identity[0])).rename(below / entry.path)
        paths[identity] = entry.path
    shutil.rmtree(aside)
    return paths


def _create(written: Written, identity: Identity, below: Path, paths: dict[Identity, Path]) -> bool:
    """Make a lost file or folder again, empty, with the lost folders around it, and enter it in ``paths``; return False
    if the cut has given one of their names back to something else."""
    entry = written.entries[identity]
    if entry.parent is None or not (entry.parent in paths or _create(written, entry.parent, below, paths)):
        return False
    path = paths[entry.parent] / entry.path.name
    if os.path.lexists(below / path):
        return False
    if entry.is_folder:
        (below / path).mkdir()
    else:
        (below / path).touch(exist_ok=False)
    os.chown(below / path, entry.status.st_uid, entry.status.st_gid)
    (below / path).chmod(stat.S_IMODE(entry.status.st_mode))
    paths[identity] = path
    return True


def _entries(store: Path) -> dict[Identity, Entry]:
    """Return the folders and regular files of a store, in the order of their names and the numbers in these. Links are
    not followed."""
    entries: dict[Identity, Entry] = {}
    pending: list[tuple[Path, Identity | None]] = [(Path(), None)]
    while pending:
        path, parent = pending.pop()
        with _opened(store / path) as descriptor:
            status, generation = os.fstat(descriptor), b""
            with contextlib.suppress(OSError):  # ext4 and XFS have it
                generation = fcntl.ioctl(descriptor, GET_GENERATION, bytes(8))
            born_ns = _born_ns(descriptor)
            entry = entries.setdefault(identity := (status.st_ino, generation), Entry(path, parent, status, born_ns))
            if entry.is_folder:
                with os.scandir(descriptor) as children:
                    names = [c.name for c in children if not c.is_symlink() and (c.is_dir() or c.is_file())]
                pending += [(path / name, identity) for name in sorted(names, key=_natural_order, reverse=True)]
    return entries


def _born_ns(descriptor: int) -> int:
    """Return when an open file was created; 0 if that is not known."""
    answer = ctypes.create_string_buffer(STATX.size)
    if not hasattr(_libc, "statx") or _libc.statx(descriptor, b"", EMPTY_PATH, BIRTH_TIME, answer):
        return 0
    filled, seconds, nanoseconds = STATX.unpack(answer.raw)
    return int(seconds * 10**9 + nanoseconds) if filled & BIRTH_TIME else 0


def _natural_order(name: str) -> str:
    return re.sub(r"\d+", lambda number: number[0].zfill(24), name)


@contextlib.contextmanager
def _opened(path: Path) -> Iterator[int]:
    descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _copy(source: int, target: int, begin: int, end: int) -> None:
    """Make a range of ``target`` equal to that of ``source``, apart from zeros after the target's end."""
    for at in _windows(begin, end, source, target):
        data = os.pread(source, min(WINDOW, end - at), at)
        if data != os.pread(target, len(data), at).ljust(len(data), b"\0"):
            os.pwrite(target, data, at)


def _lost(old: int, new: int) -> tuple[int, int] | None:
    """Return the range from the first to after the last byte in which a file differs from its copy; None if it does
    not. Bytes after the file's end count as zeros."""

    def differing(windows: list[int], step: int) -> int | None:
        for at in windows[::step]:
            old_data = os.pread(old, WINDOW, at)
            new_data = os.pread(new, len(old_data), at).ljust(len(old_data), b"\0")
            if old_data != new_data:
                equal = _equal_bytes(old_data[::step], new_data[::step])
                return at + (equal if step > 0 else len(old_data) - equal)
        return None

    windows = _windows(0, os.fstat(old).st_size, old, new)
    begin = differing(windows, 1)
    return None if begin is None else (begin, differing(windows, -1) or begin)


def _equal_bytes(one: bytes, other: bytes) -> int:
    """Return the length of the common beginning of two different strings of the same length."""
    low, high = 0, len(one)
    while high - low > 1:
        middle = (low + high) // 2
        low, high = (middle, high) if one[low:middle] == other[low:middle] else (low, middle)
    return low


def _windows(begin: int, end: int, *files: int) -> list[int]:
    """Return the offsets of a range, in steps of `WINDOW`, near which one of the files has data: log files consist
    mostly of holes."""
    windows: set[int] = set()
    for file in files:
        at = begin
        with contextlib.suppress(OSError):  # no more data
            while (at := os.lseek(file, at, os.SEEK_DATA)) < end:
                first, at = at - (at - begin) % WINDOW, os.lseek(file, at, os.SEEK_HOLE)
                windows.update(range(first, min(at, end), WINDOW))
    return sorted(windows)
