"""The pass-through file operations of the FUSE file system that injects disk faults, done in the real folder below."""

import ctypes
import errno
import itertools
import os
import time
from collections.abc import Callable
from typing import NamedTuple

from lab.hosts.failing import fuse_protocol
from lab.hosts.failing.fuse_protocol import Op
from lab.hosts.failing.unsynced_changes import UnsyncedChanges

Body = memoryview

_libc = ctypes.CDLL(None, use_errno=True)


class _Node:
    """A file or folder that the kernel refers to by a number (a FUSE node id)."""

    __slots__ = ("fd", "identity", "is_cache_wrong", "lookup_count")

    def __init__(self, fd: int, identity: tuple[int, int]) -> None:
        self.fd = fd  # O_PATH: stays valid whatever the name becomes
        self.identity = identity  # (st_dev, st_ino)
        self.lookup_count = 0  # how many references the kernel holds; each lookup adds one
        self.is_cache_wrong = False  # the kernel may have cached bytes whose writing was refused

    @property
    def path(self) -> str:
        """A path that reaches the file through its descriptor, and so stays valid after a rename."""
        return f"/proc/self/fd/{self.fd}"


class _SetAttributes(NamedTuple):
    """The kernel's `fuse_setattr_in`. The bit mask ``valid`` selects the fields that apply."""

    valid: int
    padding: int
    handle: int
    size: int
    lock_owner: int
    atime: int
    mtime: int
    ctime: int
    atime_nsec: int
    mtime_nsec: int
    ctime_nsec: int
    mode: int
    unused4: int
    uid: int
    gid: int
    unused5: int

    @property
    def atime_ns(self) -> int:
        return self.atime * 10**9 + self.atime_nsec

    @property
    def mtime_ns(self) -> int:
        return self.mtime * 10**9 + self.mtime_nsec


class Files:
    """Carries out the kernel's requests in the folder below. Every method may raise OSError."""

    def __init__(self, root: int) -> None:
        """Serve the folder with the descriptor `root`. `answers` has the handler of each FUSE operation."""
        self._nodes = {fuse_protocol.ROOT: _Node(root, _device_and_inode(os.fstat(root)))}
        self._node_id_by_inode = {self._nodes[fuse_protocol.ROOT].identity: fuse_protocol.ROOT}
        self._last_node_id = fuse_protocol.ROOT
        self._listings: dict[int, list[bytes]] = {}  # the records of each open folder, by its handle
        self._folder_handles = itertools.count(1)
        self.unsynced = UnsyncedChanges()
        self.caller = (0, 0)
        """The user and the group of the process whose request is carried out; they own what it creates."""
        self.answers = self._handlers()

    def _handlers(self) -> dict[int, Callable[[int, Body], bytes | None]]:
        """Return the handler of each FUSE operation. It takes a node id and a request's body, and returns the reply."""
        return {
            Op.LOOKUP: lambda node, body: self._look_up(node, _leading_name(body)),
            Op.GETATTR: lambda node, body: self._attributes_reply(node),
            Op.SETATTR: self._set_attributes,
            Op.READLINK: lambda node, body: os.fsencode(os.readlink("", dir_fd=self._nodes[node].fd)),
            Op.SYMLINK: self._symlink,
            Op.MKDIR: self._mkdir,
            Op.MKNOD: self._mknod,
            Op.SETXATTR: self._set_extended,
            Op.GETXATTR: self._get_extended,
            Op.LISTXATTR: self._list_extended,
            Op.REMOVEXATTR: lambda node, body: os.removexattr(self._nodes[node].path, _leading_name(body)),
            Op.UNLINK: lambda node, body: self._remove(os.unlink, node, _leading_name(body)),
            Op.RMDIR: lambda node, body: self._remove(os.rmdir, node, _leading_name(body)),
            Op.RENAME: lambda node, body: self._rename(node, body, names_at=fuse_protocol.NUMBER.size, flags=0),
            Op.RENAME2: self._rename_with_flags,
            Op.LINK: self._link,
            Op.OPEN: self._open,
            Op.CREATE: self._create,
            Op.READ: self._read,
            Op.WRITE: self._write,
            Op.STATFS: lambda node, body: self._statfs(node),
            Op.RELEASE: lambda node, body: os.close(fuse_protocol.NUMBER.unpack_from(body)[0]),
            Op.FSYNC: self._fsync,
            Op.OPENDIR: lambda node, body: self._open_folder(),
            Op.READDIR: self._read_folder,
            Op.RELEASEDIR: self._release_folder,
            Op.FSYNCDIR: lambda node, body: self._sync_folder(node),
            Op.SYNCFS: lambda node, body: self._sync_all(),
            Op.FALLOCATE: self._fallocate,
            Op.LSEEK: self._seek,
        }

    # --- names

    def forget(self, node: int, times: int) -> None:
        """Reduce the lookup count of a node, and close the node when the kernel no longer refers to it."""
        entry = self._nodes[node]
        entry.lookup_count -= times
        if entry.lookup_count <= 0 and node != fuse_protocol.ROOT:
            del self._nodes[node], self._node_id_by_inode[entry.identity]
            os.close(entry.fd)

    def _look_up(self, folder: int, name: bytes) -> bytes:
        """Look a name up in a folder, and return the FUSE reply with its node id and attributes.

        A file gets its id at the first lookup, and each lookup is counted until the kernel forgets it.
        """
        fd = os.open(name, os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=self._nodes[folder].fd)
        status = os.fstat(fd)
        identity = _device_and_inode(status)
        node_id = self._node_id_by_inode.get(identity)
        if node_id is None:
            self._last_node_id = node_id = self._last_node_id + 1
            self._node_id_by_inode[identity] = node_id
            self._nodes[node_id] = _Node(fd, identity)
        else:
            os.close(fd)  # the known node already has a descriptor
        self._nodes[node_id].lookup_count += 1
        cache_s = fuse_protocol.HOLDS_S  # for the name, and for the attributes
        # struct fuse_entry_out; the zeros are the generation and the nanoseconds of both cache times.
        return fuse_protocol.ENTRY.pack(node_id, 0, cache_s, cache_s, 0, 0) + fuse_protocol.attributes(status)

    def _register_new_file(self, folder: int, name: bytes) -> bytes:
        """Give a newly created file to the calling user, record its name as unsynced, and return its FUSE lookup
        reply."""
        if self.caller != (0, 0):  # (uid, gid) other than root's
            os.chown(name, *self.caller, dir_fd=self._nodes[folder].fd, follow_symlinks=False)
        self.unsynced.add_name(self._inode(folder), name)
        return self._look_up(folder, name)

    def _inode(self, node: int) -> int:
        """Return the inode number of the file with this FUSE node id."""
        return self._nodes[node].identity[1]

    def _remove(self, remove: Callable[..., None], folder_id: int, name: bytes) -> None:
        """Delete a name with `os.unlink` or `os.rmdir`, and drop it from the unsynced names of the folder's inode."""
        remove(name, dir_fd=self._nodes[folder_id].fd)
        self.unsynced.remove_name(self._inode(folder_id), name)

    def _mkdir(self, node: int, body: Body) -> bytes:
        """Handle FUSE_MKDIR: create a folder in the folder `node`, and return its lookup reply."""
        mode, _ = fuse_protocol.MKDIR.unpack_from(body)
        name = _leading_name(body[fuse_protocol.MKDIR.size :])
        os.mkdir(name, mode, dir_fd=self._nodes[node].fd)
        return self._register_new_file(node, name)

    def _mknod(self, node: int, body: Body) -> bytes:
        """Create a socket, a FIFO, or the whiteout by which an overlay marks a deleted file."""
        mode, device, _, _ = fuse_protocol.MKNOD.unpack_from(body)
        name = _leading_name(body[fuse_protocol.MKNOD.size :])
        os.mknod(name, mode, device, dir_fd=self._nodes[node].fd)
        return self._register_new_file(node, name)

    def _symlink(self, node: int, body: Body) -> bytes:
        """Handle FUSE_SYMLINK: create a symbolic link in the folder `node`, and return its lookup reply."""
        name, target, _ = bytes(body).split(b"\0", 2)
        os.symlink(target, name, dir_fd=self._nodes[node].fd)
        return self._register_new_file(node, name)

    def _link(self, node: int, body: Body) -> bytes:
        """Handle FUSE_LINK: make a hard link in the folder `node`, record it as unsynced, and return its lookup
        reply."""
        (existing_node,) = fuse_protocol.NUMBER.unpack_from(body)
        name = _leading_name(body[fuse_protocol.NUMBER.size :])
        os.link(self._nodes[existing_node].path, name, dst_dir_fd=self._nodes[node].fd, follow_symlinks=True)
        self.unsynced.add_name(self._inode(node), name)
        return self._look_up(node, name)

    def _rename(self, node: int, body: Body, names_at: int, flags: int) -> bytes:
        """Handle FUSE_RENAME: move a file out of the folder with the id `node`, and record that for a later power cut.

        `body` has the target folder's id, and from the offset `names_at` the old and the new name.
        """
        (target_node,) = fuse_protocol.NUMBER.unpack_from(body)
        old, new, _ = bytes(body[names_at:]).split(b"\0", 2)
        replaces = os.access(new, os.F_OK, dir_fd=self._nodes[target_node].fd, follow_symlinks=False)
        if not flags:
            os.rename(old, new, src_dir_fd=self._nodes[node].fd, dst_dir_fd=self._nodes[target_node].fd)
        # os.rename() takes no flags, so libc does this rename. It returns nonzero on failure.
        elif _libc.renameat2(self._nodes[node].fd, old, self._nodes[target_node].fd, new, flags):
            raise OSError(ctypes.get_errno(), "renameat2")
        self.unsynced.rename((self._inode(node), old), (self._inode(target_node), new), replaces=replaces)
        return b""

    def _rename_with_flags(self, node: int, body: Body) -> bytes:
        """Handle FUSE_RENAME2, whose header also has the flags of renameat2()."""
        _target_folder, flags, *_ = fuse_protocol.RENAME2.unpack_from(body)
        return self._rename(node, body, fuse_protocol.RENAME2.size, flags)

    def _open_folder(self) -> bytes:
        """Handle FUSE_OPENDIR: return a new handle, followed by zeros for the flags and the padding."""
        return fuse_protocol.OPENED.pack(next(self._folder_handles), 0, 0)

    def _read_folder(self, node: int, body: Body) -> bytes:
        """Handle FUSE_READDIR: return as many directory entries as fit, from the requested index on. The listing is
        cached at the first request, so that files created or deleted meanwhile do not shift the indices."""
        handle, begin, size, *_ = fuse_protocol.READ.unpack_from(body)
        if begin == 0 or handle not in self._listings:
            self._listings[handle] = self._dirent_records(node)
        records = bytearray()
        for record in self._listings[handle][begin:]:
            if len(records) + len(record) > size:
                break
            records += record
        return bytes(records)

    def _dirent_records(self, node: int) -> list[bytes]:
        """Return the entries of the folder with the FUSE id `node` as `fuse_dirent` records, sorted by name."""
        records = []
        folder_fd = self._open_backing_file(node, os.O_RDONLY | os.O_DIRECTORY)
        try:
            for next_offset, entry in enumerate(sorted(os.scandir(folder_fd), key=lambda entry: entry.name), 1):
                name = os.fsencode(entry.name)
                file_type = entry.stat(follow_symlinks=False).st_mode >> 12  # d_type is the top 4 bits of the mode
                record = fuse_protocol.DIRENT.pack(entry.inode(), next_offset, len(name), file_type) + name
                records.append(record + b"\0" * (-len(record) % 8))  # padded to a multiple of 8 bytes
        finally:
            os.close(folder_fd)
        return records

    def _release_folder(self, node: int, body: Body) -> None:
        """Handle FUSE_RELEASEDIR: forget the cached listing of the closed folder."""
        del node
        self._listings.pop(fuse_protocol.NUMBER.unpack_from(body)[0], None)

    # --- attributes

    def _attributes_reply(self, node: int) -> bytes:
        """Return the reply to FUSE_GETATTR: how long the kernel may cache the attributes, and the attributes."""
        cache_timeout = fuse_protocol.ATTRIBUTES_HOLD.pack(fuse_protocol.HOLDS_S, 0, 0)
        return cache_timeout + fuse_protocol.attributes(os.fstat(self._nodes[node].fd))

    def _set_attributes(self, node: int, body: Body) -> bytes:
        """Handle FUSE_SETATTR: set the attributes that the bit mask `valid` selects, and return all attributes."""
        request = _SetAttributes(*fuse_protocol.SETATTR.unpack_from(body))
        path = self._nodes[node].path
        if request.valid & fuse_protocol.SET_SIZE:
            self._set_size(node, request)
        if request.valid & fuse_protocol.SET_MODE:
            os.chmod(path, request.mode & 0o7777)
        if request.valid & (fuse_protocol.SET_OWNER | fuse_protocol.SET_GROUP):
            _set_owner(path, request)
        if request.valid & (fuse_protocol.SET_ATIME | fuse_protocol.SET_MTIME):
            _set_times(path, request.valid, request.atime_ns, request.mtime_ns)
        return self._attributes_reply(node)

    def _set_size(self, node: int, request: _SetAttributes) -> None:
        """Resize a file. If it gets shorter, record that as an unsynced truncation."""
        path = self._nodes[node].path
        shortens = request.size < os.stat(path).st_size
        os.truncate(request.handle if request.valid & fuse_protocol.SET_BY_HANDLE else path, request.size)
        if shortens:
            self.unsynced.truncate(self._inode(node), os.stat(path).st_ctime_ns, request.size)

    def _get_extended(self, node: int, body: Body) -> bytes:
        """Handle FUSE_GETXATTR: return the value of an extended attribute, or its size."""
        return _value_or_size(body, os.getxattr(self._nodes[node].path, extended_name(body)))

    def _set_extended(self, node: int, body: Body) -> None:
        """Handle FUSE_SETXATTR. After its header, `body` has the attribute's name, a zero byte and the value."""
        size, flags = fuse_protocol.XATTR.unpack_from(body)
        name, _, value = bytes(body[fuse_protocol.XATTR.size :]).partition(b"\0")
        os.setxattr(self._nodes[node].path, name, value[:size], flags)

    def _list_extended(self, node: int, body: Body) -> bytes:
        """Handle FUSE_LISTXATTR: return the zero-terminated names of a file's extended attributes, or their size."""
        names = os.listxattr(self._nodes[node].path)
        return _value_or_size(body, b"".join(os.fsencode(name) + b"\0" for name in names))

    def _statfs(self, node: int) -> bytes:
        """Handle FUSE_STATFS: reply with the sizes of the underlying file system."""
        status = os.statvfs(self._nodes[node].path)
        return fuse_protocol.STATFS_ANSWER.pack(
            status.f_blocks, status.f_bfree, status.f_bavail, status.f_files, status.f_ffree,
            status.f_bsize, status.f_namemax, status.f_frsize, 0,
        )  # fmt: skip

    # --- contents; a handle is the descriptor itself

    def _open_backing_file(self, node: int, flags: int) -> int:
        """Open the underlying file of a FUSE node id, and return the descriptor."""
        return os.open(self._nodes[node].path, flags | os.O_CLOEXEC)

    def _open(self, node: int, body: Body) -> bytes:
        """Handle FUSE_OPEN, and return the reply with the handle. The kernel keeps its cached pages, unless they may
        have the bytes of a refused write."""
        flags, _ = fuse_protocol.OPEN.unpack_from(body)
        handle = self._open_backing_file(node, _backing_flags(flags))
        entry = self._nodes[node]
        caching = 0 if entry.is_cache_wrong else fuse_protocol.KEEP_CACHE
        entry.is_cache_wrong = False
        return fuse_protocol.OPENED.pack(handle, caching, 0)

    def identity(self, node: int) -> tuple[int, int]:
        """Return (device, inode) for a FUSE node id.

        Unlike the id, it stays valid after the kernel forgets the node.
        """
        return self._nodes[node].identity

    def note_refused_write(self, node: int, body: Body) -> None:
        """Mark a file's page cache as wrong after a failed FUSE_WRITE, so that the next open drops it.

        The kernel caches the bytes of a write() before it sends the request, so a broker could otherwise read what it
        failed to write. A failed writeback stays cached, as on any disk.
        """
        _handle, _offset, _size, flags, *_ = fuse_protocol.WRITE.unpack_from(body)
        if not flags & fuse_protocol.WRITEBACK:
            self._nodes[node].is_cache_wrong = True

    def _create(self, node: int, body: Body) -> bytes:
        """Handle FUSE_CREATE: create and open a file in the folder `node`, and return its lookup reply and handle."""
        flags, mode, _, _ = fuse_protocol.CREATE.unpack_from(body)
        name = _leading_name(body[fuse_protocol.CREATE.size :])
        flags = _backing_flags(flags) | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC
        handle = os.open(name, flags, mode, dir_fd=self._nodes[node].fd)
        try:
            return self._register_new_file(node, name) + fuse_protocol.OPENED.pack(handle, fuse_protocol.KEEP_CACHE, 0)
        except OSError:
            os.close(handle)
            raise

    @staticmethod
    def _read(node: int, body: Body) -> bytes:
        """Handle FUSE_READ: return the requested bytes. The request's handle is the underlying file's descriptor."""
        del node
        handle, offset, size, *_ = fuse_protocol.READ.unpack_from(body)
        return os.pread(handle, size, offset)

    def _write(self, node: int, body: Body) -> bytes:
        """Handle FUSE_WRITE, and return the reply with the number of written bytes. A write that both overwrites and
        extends the file is recorded, for the simulation of a power cut."""
        handle, offset, size, *_ = fuse_protocol.WRITE.unpack_from(body)
        if offset < os.lseek(handle, 0, os.SEEK_END) < offset + size:
            self.unsynced.written_across_end.add(self._inode(node))
        written = 0
        try:
            written = os.pwrite(handle, body[fuse_protocol.WRITE.size : fuse_protocol.WRITE.size + size], offset)
        finally:
            if written < size:  # as on a full disk
                self.note_refused_write(node, body)
        return fuse_protocol.WRITTEN.pack(written, 0)

    def _fsync(self, node: int, body: Body) -> bytes:
        """Handle FUSE_FSYNC: sync the file, and clear the record of its unsynced changes."""
        handle, flags, _ = fuse_protocol.FSYNC.unpack_from(body)
        (os.fdatasync if flags & fuse_protocol.DATA_ONLY else os.fsync)(handle)
        self.unsynced.sync(self._inode(node))
        return b""

    def _sync_folder(self, node: int) -> bytes:
        """Handle FUSE_FSYNCDIR: sync the folder, and clear the record of its unsynced names."""
        folder = self._open_backing_file(node, os.O_RDONLY | os.O_DIRECTORY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)
        self.unsynced.sync(self._inode(node))
        return b""

    def _sync_all(self) -> None:
        """Handle FUSE_SYNCFS: sync the underlying file system, and clear the record of all unsynced changes."""
        root = self._open_backing_file(fuse_protocol.ROOT, os.O_RDONLY | os.O_DIRECTORY)
        try:
            if _libc.syncfs(root):
                raise OSError(ctypes.get_errno(), "syncfs")
        finally:
            os.close(root)
        self.unsynced.sync_all()

    @staticmethod
    def _fallocate(node: int, body: Body) -> bytes:
        """Handle FUSE_FALLOCATE: reserve space in a file. Other modes, such as punching holes, are refused."""
        del node
        handle, offset, length, mode, _ = fuse_protocol.FALLOCATE.unpack_from(body)
        if mode:
            raise OSError(errno.EOPNOTSUPP, "only plain preallocation is offered")
        os.posix_fallocate(handle, offset, length)
        return b""

    @staticmethod
    def _seek(node: int, body: Body) -> bytes:
        """Handle FUSE_LSEEK: seek in the underlying file, and reply with the resulting offset."""
        del node
        handle, offset, whence, _ = fuse_protocol.LSEEK.unpack_from(body)
        return fuse_protocol.NUMBER.pack(os.lseek(handle, offset, whence))


def _device_and_inode(status: os.stat_result) -> tuple[int, int]:
    return status.st_dev, status.st_ino


def _set_owner(path: str, request: _SetAttributes) -> None:
    """Set a file's owner, group or both. For chown(), -1 leaves a value as it is."""
    owner = request.uid if request.valid & fuse_protocol.SET_OWNER else -1
    group = request.gid if request.valid & fuse_protocol.SET_GROUP else -1
    os.chown(path, owner, group)


def _set_times(path: str, valid: int, atime_ns: int, mtime_ns: int) -> None:
    """Set a file's access and modification times. By the FUSE bit mask `valid`, each one stays as it is, becomes the
    current time, or gets the given value."""
    status = os.stat(path)
    now = time.time_ns()
    if not valid & fuse_protocol.SET_ATIME:
        atime_ns = status.st_atime_ns
    elif valid & fuse_protocol.SET_ATIME_NOW:
        atime_ns = now
    if not valid & fuse_protocol.SET_MTIME:
        mtime_ns = status.st_mtime_ns
    elif valid & fuse_protocol.SET_MTIME_NOW:
        mtime_ns = now
    os.utime(path, ns=(atime_ns, mtime_ns))


def _leading_name(body: Body) -> bytes:
    """Return the zero-terminated name at the start of a request's body."""
    return bytes(body).partition(b"\0")[0]


def extended_name(body: Body) -> bytes:
    """Return the name of the extended attribute that a request asks for."""
    return _leading_name(body[fuse_protocol.XATTR.size :])


def _value_or_size(request: Body, value: bytes) -> bytes:
    """Return the reply to getxattr or listxattr: the `value`, or only its length if the caller's buffer size is 0."""
    buffer_size, _ = fuse_protocol.XATTR.unpack_from(request)
    if buffer_size and len(value) > buffer_size:
        raise OSError(errno.ERANGE, "the value is longer than the caller expects")
    return value if buffer_size else fuse_protocol.XATTR.pack(len(value), 0)


def _backing_flags(flags: int) -> int:
    """Convert the flags of a FUSE open into those for the underlying file.

    O_APPEND and O_TRUNC are dropped, since the kernel handles them. Write-only becomes read-write, since the kernel may
    also read from such a file.
    """
    access = os.O_RDWR if flags & os.O_ACCMODE == os.O_WRONLY else flags & os.O_ACCMODE
    return access | (flags & (os.O_EXCL | os.O_SYNC | os.O_DSYNC))
