"""Decodes a system call that seccomp has intercepted, through /proc: which of a node's data files it changes, and how.

`create` is also a new folder or link, and `delete` the removal of a folder. The path of a `rename` is the new
name. `truncate` includes opening a file with O_TRUNC. `sync` is fsync, fdatasync, syncfs, msync, or the submission of
an asynchronous sync.
"""

import contextlib
import os
import struct
from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Final, NamedTuple

from lab.hosts.file_calls.system_calls import CHANGING_FLAGS, Form, SystemCall
from nemesis.timing.file_moments import ON_EMPTY_FILE, FileCall

AT_FDCWD: Final = -100
PATH_MAX: Final = 4096
DELETED: Final = " (deleted)"
REQUEST: Final = struct.Struct("16xH2xI")  # the operation and the descriptor in a struct iocb
SYNC_REQUESTS: Final = (2, 3)  # IOCB_CMD_FSYNC and IOCB_CMD_FDSYNC
REQUESTS_MOST: Final = 64
REMEMBERED_PATHS: Final = 256


class Change(NamedTuple):
    """What a call would do. The paths are relative to the store."""

    call: FileCall
    path: str
    old_path: str = ""


class Decoder:
    """Reads the calls of one node. ``store_paths`` are the absolute paths under which it may see its store."""

    def __init__(self, store_paths: Sequence[str]) -> None:
        self._prefixes = [f"{path.rstrip('/')}/" for path in store_paths]
        self._path_in_store = lru_cache(REMEMBERED_PATHS)(self._relative_path)  # a few files get most calls
        self._mappings: list[tuple[int, int]] = []  # the address ranges of mapped files, when they were last read

    def changes(self, thread: int, call: SystemCall, arguments: Sequence[int]) -> list[Change]:
        """Return what the call of this thread would change in the store. A call that would change nothing there, such
        as the deletion of a missing file, has no change."""
        process = f"/proc/{thread}"
        try:
            if call.form is Form.DESCRIPTOR:
                return self._open_file_changes(call.call, f"{process}/fd/{descriptor_in(arguments[call.place])}")
            if call.form is Form.ADDRESS:
                return self._mapped_file_changes(process, arguments[call.place])
            if call.form is Form.REQUESTS:
                links = (f"{process}/fd/{descriptor}" for descriptor in _synced_descriptors(process, arguments))
                return [change for link in links for change in self._open_file_changes(call.call, link)]
            return self._named_file_changes(process, call, arguments)
        except OSError, OverflowError, struct.error:  # the thread was killed, or its call is wrong and will fail
            return []

    def _relative_path(self, path: str) -> str:
        """Return a path relative to the store; empty if it lies outside."""
        for prefix in self._prefixes:
            if f"{path}/".startswith(prefix):
                return os.fsencode(path[len(prefix) :]).decode(errors="replace") or "."
        return ""

    def _open_file_changes(self, call: FileCall, link: str) -> list[Change]:
        """Return the change that a call makes to an open file, given its link in /proc; none if it is deleted or
        outside the store."""
        path = self._path_in_store(os.readlink(link))
        if not path or path.endswith(DELETED):
            return []
        is_empty = call in ON_EMPTY_FILE and not os.stat(link).st_size
        return [Change(ON_EMPTY_FILE[call] if is_empty else call, path)]

    def _mapped_file_changes(self, process: str, address: int) -> list[Change]:
        """Return the sync of the mapped file that has this address in a process; nothing if that is no file of the
        store.

        Reading all mappings of a JVM takes long, so they are read again only if the known ones do not fit.
        """
        for is_stale in (False, True):
            if is_stale:
                self._mappings = _file_mappings(process)
            for begin, end in self._mappings:
                if begin <= address < end:
                    with contextlib.suppress(FileNotFoundError):
                        return self._open_file_changes(FileCall.SYNC, f"{process}/map_files/{begin:x}-{end:x}")
        return []

    def _named_file_changes(self, process: str, call: SystemCall, arguments: Sequence[int]) -> list[Change]:
        """Return the change of a call that names its file by a path, such as open, rename or unlink.

        There is none if the file lies outside the store, or if the call would change nothing, as when it opens an
        existing file without truncating it.
        """
        flags = _open_flags(process, call, arguments)
        if call.flags is not None and not flags & CHANGING_FLAGS:
            return []
        absolute = _absolute_path(process, call.form, arguments[call.place :])
        if not (path := self._path_in_store(absolute)):
            return []
        if call.call is FileCall.RENAME:
            old = _absolute_path(process, call.form, arguments)
            is_there = _file_size(process, old) is not None
            return [Change(call.call, path, self._path_in_store(old) or os.path.basename(old))] if is_there else []
        size = _file_size(process, absolute)
        if call.call is FileCall.CREATE:
            if size is None:
                return [Change(call.call, path)] if flags & os.O_CREAT else []
            truncates = size and flags & os.O_TRUNC and not flags & os.O_EXCL
            return [Change(FileCall.TRUNCATE, path)] if truncates else []
        if size is None:
            return []
        return [Change(call.call if size else ON_EMPTY_FILE.get(call.call, call.call), path)]


def descriptor_in(argument: int) -> int:
    """Return the file descriptor in a 64-bit argument of a system call. It is a signed C int, since AT_FDCWD is
    negative."""
    low_bits = argument & 0xFFFFFFFF
    return low_bits - (1 << 32) if low_bits >> 31 else low_bits


def read_memory(process: str, address: int, size: int) -> bytes:
    """Read `size` bytes at an address of a process, which is given by its folder in /proc; fewer if its memory ends
    before."""
    descriptor = os.open(f"{process}/mem", os.O_RDONLY)
    try:
        return os.pread(descriptor, size, address)
    finally:
        os.close(descriptor)


def _open_flags(process: str, call: SystemCall, arguments: Sequence[int]) -> int:
    """Return the flags of a call that opens a file, or those that mean the same as a call without any."""
    if call.flags is None:
        return CHANGING_FLAGS if call.name == "creat" else os.O_CREAT
    if call.has_indirect_flags:
        return int.from_bytes(read_memory(process, arguments[call.flags], 8), "little")
    return arguments[call.flags]


def _absolute_path(process: str, form: Form, arguments: Sequence[int]) -> str:
    """Return the absolute path that a waiting system call names in its first arguments, read from the process's memory.

    Links and dots in its folders are resolved as that process sees them.
    """
    if form is Form.PATH_AT:
        start = descriptor_in(arguments[0])
        address = arguments[1]
    else:
        start = AT_FDCWD
        address = arguments[0]
    written = os.fsdecode(read_memory(process, address, PATH_MAX).partition(b"\0")[0])
    if not written:
        raise FileNotFoundError(written)
    if written.startswith("/"):
        origin = "root"
    else:
        origin = "cwd" if start == AT_FDCWD else f"fd/{start}"
    folder, name = os.path.split(written.rstrip("/"))
    descriptor = os.open(f"{process}/{origin}/{folder}", os.O_PATH | os.O_DIRECTORY)
    try:
        return os.path.normpath(os.path.join(os.readlink(f"/proc/self/fd/{descriptor}"), name))
    finally:
        os.close(descriptor)


def _file_size(process: str, path: str) -> int | None:
    """Return the size of a file as the process sees it; None if it does not exist."""
    try:
        return os.lstat(f"{process}/root{path}").st_size
    except FileNotFoundError:
        return None


def _file_mappings(process: str) -> list[tuple[int, int]]:
    """Return the address ranges at which a process has mapped files, from its `maps` in /proc."""
    with open(f"{process}/maps", "rb") as maps:
        ranges = (line.partition(b" ")[0].split(b"-") for line in maps if b" /" in line)
        return [(int(begin, 16), int(end, 16)) for begin, end in ranges]


def _synced_descriptors(process: str, arguments: Sequence[int]) -> Iterator[int]:
    """Yield the descriptors whose sync a call of io_submit(2) asks for."""
    _, count, addresses = arguments[:3]
    for (address,) in struct.iter_unpack("Q", read_memory(process, addresses, 8 * min(count, REQUESTS_MOST))):
        operation, descriptor = REQUEST.unpack(read_memory(process, address, REQUEST.size))
        if operation in SYNC_REQUESTS:
            yield descriptor
