"""Writes output files atomically, and reads files safely from a folder that another user may have prepared.

Only regular files inside the folder are read. A link out of it could disclose a file that the other user may not read,
and reading a named pipe could block forever. Writing replaces a file instead of opening it, so that nothing is written
through a link. The location is checked on the open file, so a link cannot be exchanged after the check.
"""

import contextlib
import errno
import fcntl
import os
import re
import stat
from collections.abc import Callable
from io import BufferedReader, BytesIO
from pathlib import Path
from typing import BinaryIO, Final

BYTES_MAX: Final = 1 << 28
"""The largest file that is read into memory."""
_HAS_O_PATH: Final = hasattr(os, "O_PATH")  # Linux has it, and /proc; macOS has neither
_LOOK: Final = (os.O_PATH if _HAS_O_PATH else os.O_RDONLY | os.O_NONBLOCK | os.O_NOCTTY) | os.O_CLOEXEC
"""The flags that open a file without blocking and without reading it."""
_F_GETPATH: Final = 50  # of macOS, with its longest path
_MAXPATHLEN: Final = 1024
_LINKS_MAX: Final = 40  # as in Linux
_NOT_REPLACEABLE: Final = (errno.EACCES, errno.EPERM, errno.EROFS, errno.EBUSY)
"""The errors with which a folder refuses a new file, or a mount point refuses to be replaced."""

type Writer = Callable[[BinaryIO], object]
"""Writes the content of a file piece by piece. It may be called twice."""


class WriteError(OSError):
    """A file could not be written. A command that meets this error ends with exit code 4."""

    def __str__(self) -> str:
        return f"cannot write {self.filename}: {self.strerror}"


def open_regular(path: Path, folder: Path | None = None) -> BufferedReader:
    """Open a regular file for reading; with `folder` only if it lies inside that.

    Otherwise raises OSError, whose `strerror` says what is wrong, before it reads anything or blocks.
    """
    descriptor = os.open(path, _LOOK)
    try:
        status = os.fstat(descriptor)
        if not stat.S_ISREG(status.st_mode):
            raise OSError(errno.EINVAL, "it is not a regular file", str(path))
        if folder is not None:
            _refuse_outside(descriptor, path, folder)
            if status.st_nlink > 1 and status.st_uid != os.stat(folder).st_uid:
                raise OSError(errno.EXDEV, "it is another user's file under a second name", str(path))
        return open(f"/proc/self/fd/{descriptor}" if _HAS_O_PATH else os.dup(descriptor), "rb")
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from None
    finally:
        os.close(descriptor)


def read_regular(path: Path, folder: Path | None = None, limit: int = BYTES_MAX) -> bytes:
    """Return the content of a file that `open_regular` accepts. Raises OSError, also if it has more than `limit`
    bytes."""
    with open_regular(path, folder) as file:
        content = file.read(limit + 1)
    if len(content) > limit:
        raise OSError(errno.EFBIG, f"it has more than {limit:,} bytes", str(path))
    return content


def replace_file(
    path: Path,
    content: bytes | Writer,
    folder: Path | None = None,
    *,
    is_named: bool = False,
    is_private: bool = False,
    makes_folder: bool = False,
) -> None:
    """Write a file. Readers see the old content or all of the new one, even with several writers at a time.

    If the user has chosen the path (`is_named`), a link is followed, a file keeps its mode and owner, and a device or
    a pipe is written to. Otherwise whatever has that name is replaced. With `folder` the path must lie inside that.
    Only its owner can read a file that `is_private`. Raises WriteError, and then leaves the old file or none.
    """
    write: Writer = (lambda file: file.write(content)) if isinstance(content, bytes) else content
    try:
        if makes_folder:
            path.parent.mkdir(parents=True, exist_ok=True)
        if not is_named:
            _replace(path, write, folder, None, is_private=is_private)
        elif (target := _file_behind(path)) is None:
            with open(path, "ab") as stream:
                write(stream)
        elif target.exists():
            _replace_users_file(target, write, folder, is_private=is_private)
        else:
            _replace(target, write, folder, None, is_private=is_private)
    except OSError as error:
        raise WriteError(error.errno, error.strerror, str(path)) from None


def _file_behind(path: Path) -> Path | None:
    """Return the file to which a path's links lead, which need not exist. Return None for a device or a pipe, and for
    a descriptor such as /dev/stdout, whose file the caller has opened."""
    for _ in range(_LINKS_MAX):
        parent = os.path.realpath(path.parent)
        if re.fullmatch(r"/dev/fd|/proc/.+/fd", parent):
            return None
        if not path.is_symlink():
            return None if path.exists() and not path.is_file() else path
        path = Path(parent, path.readlink())
    raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))


def _replace(path: Path, write: Writer, folder: Path | None, like: os.stat_result | None, *, is_private: bool) -> None:
    """Write a temporary file with the owner and mode of `like`, and rename it to `path`."""
    parent = os.open(path.parent, _LOOK | os.O_DIRECTORY)
    temporary = f".{path.name[:40]}.{os.getpid()}-{os.urandom(4).hex()}"
    try:
        if folder is not None:
            _refuse_outside(parent, path, folder)
        mode = 0o600 if is_private or like else 0o666
        descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, mode, dir_fd=parent)
        try:
            with open(descriptor, "wb") as file:
                if like:
                    with contextlib.suppress(OSError):  # only root may give a file away
                        os.fchown(descriptor, like.st_uid if os.geteuid() == 0 else -1, like.st_gid)
                    with contextlib.suppress(OSError):  # some file systems have no modes
                        os.fchmod(descriptor, mode if is_private else like.st_mode & 0o777)
                write(file)
            os.replace(temporary, path.name, src_dir_fd=parent, dst_dir_fd=parent)
        except BaseException:
            with contextlib.suppress(OSError):
                os.unlink(temporary, dir_fd=parent)
            raise
    finally:
        os.close(parent)


def _replace_users_file(path: Path, write: Writer, folder: Path | None, *, is_private: bool) -> None:
    """Replace a file that this user may write. One that cannot be replaced, such as a single file that is mounted into
    a container, is overwritten once it has grown to its new size, so that a full disk leaves the old content."""
    with open(os.open(path, os.O_WRONLY | os.O_CLOEXEC), "wb") as file:
        descriptor = file.fileno()
        old = os.fstat(descriptor)
        try:
            _replace(path, write, folder, old, is_private=is_private)
            return
        except OSError as error:
            if error.errno not in _NOT_REPLACEABLE:
                raise
        write(content := BytesIO())
        if is_private:
            os.fchmod(descriptor, 0o600)
        try:
            while (size := os.fstat(descriptor).st_size) < content.tell():
                os.pwrite(descriptor, bytes(content.tell() - size), size)
        except OSError:
            os.ftruncate(descriptor, old.st_size)
            raise
        file.write(content.getvalue())
        file.truncate()


def is_inside(path: Path, folder: Path) -> bool:
    """Tell whether a path lies inside the folder after all links are followed; False if it does not exist."""
    try:
        descriptor = os.open(path, _LOOK)
    except OSError:
        return False
    try:
        _refuse_outside(descriptor, path, folder)
    except OSError:
        return False
    finally:
        os.close(descriptor)
    return True


def _location(descriptor: int) -> Path:
    """Return the path of an open file, as the kernel knows it."""
    if _HAS_O_PATH:
        return Path(os.readlink(f"/proc/self/fd/{descriptor}"))
    return Path(os.fsdecode(fcntl.fcntl(descriptor, _F_GETPATH, bytes(_MAXPATHLEN)).partition(b"\0")[0]))


def _refuse_outside(descriptor: int, path: Path, folder: Path) -> None:
    """Raise OSError if an open file or folder is neither `folder` nor inside it."""
    root = os.open(folder, _LOOK | os.O_DIRECTORY)
    try:
        location = _location(descriptor)
        top = _location(root)
    finally:
        os.close(root)
    if not location.is_relative_to(top):
        raise OSError(errno.EXDEV, f"it leads out of {folder}", str(path))
