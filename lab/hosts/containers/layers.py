"""Unpacks the layers of an image into one folder. No entry of a layer can read or write outside of that folder."""

import contextlib
import errno
import gzip
import hashlib
import os
import shutil
import stat
import tarfile
from compression import zstd
from pathlib import Path
from typing import IO, Any, Final, cast

BYTES_MAX: Final = 32 << 30
"""Of all layers of one image together, uncompressed."""
ENTRIES_MAX: Final = 2_000_000
HEADER_BYTES_MAX: Final = 1 << 20
LINKS_MAX: Final = 40  # as in the kernel
CAPABILITIES: Final = "security.capability"
ZSTD_MAGIC: Final = b"\x28\xb5\x2f\xfd"
WHITEOUT: Final = ".wh."
OPAQUE: Final = ".wh..wh..opq"
_HEADERS: Final = (
    tarfile.XHDTYPE, tarfile.XGLTYPE, tarfile.SOLARIS_XHDTYPE, tarfile.GNUTYPE_LONGNAME, tarfile.GNUTYPE_LONGLINK,
)  # fmt: skip


class BoundedEntry(tarfile.TarInfo):
    """An entry of a tar file that refuses huge extended headers, which `tarfile` would read into memory."""

    def _proc_member(self, archive: tarfile.TarFile) -> Any:
        """Read the rest of the entry. Raises ValueError. The source of `tarfile` names this method as the one to
        override; newer versions no longer call `frombuf`."""
        if self.size < 0 or (self.type in _HEADERS and self.size > HEADER_BYTES_MAX):
            raise ValueError(f"it has a header of {self.size} bytes; the limit is {HEADER_BYTES_MAX}")
        return super()._proc_member(archive)  # type: ignore[misc]


def resolved(root: Path, path: str) -> Path:
    """Return the place that a path means to a process whose root folder is ``root``; it is never outside of it.

    The place need not exist. Nobody may change the folder meanwhile. Raises OSError for a loop of links.
    """
    steps: list[str] = []
    left = path.split("/")[::-1]
    links = 0
    while left:
        step = left.pop()
        if step == "..":
            del steps[-1:]
        elif step not in ("", "."):
            place = os.path.join(root, *steps, step)
            if not os.path.islink(place):
                steps.append(step)
                continue
            if (links := links + 1) > LINKS_MAX:
                raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), path)
            target = os.readlink(place)
            if target.startswith("/"):
                steps.clear()
            left += target.split("/")[::-1]
    return root.joinpath(*steps)


class Unpacker:
    """Applies layers to the empty folder ``root``, the lowest first. Without ``keeps_owners`` all files belong to this
    user, who may then write in every folder."""

    def __init__(self, root: Path, *, keeps_owners: bool) -> None:
        self._root = root
        self._keeps_owners = keeps_owners
        self._bytes = 0
        self._entries = 0
        self._added: set[Path] = set()  # by the present layer, whose whiteouts delete from lower layers only

    def apply(self, layer: IO[bytes], digest: str) -> None:
        """Unpack a tar file, which may be compressed with gzip or zstd; ``digest`` is the one of its plain bytes.

        Raises ValueError, OSError and the errors of `tarfile` and of the decompressors.
        """
        self._added = set()
        plain = _Digested(_decompressed(layer))
        with tarfile.open(fileobj=cast(IO[bytes], plain), mode="r|", tarinfo=BoundedEntry, bufsize=1 << 16) as entries:
            for entry in entries:
                self._count(entry)
                self._take(entry, entries)
        while plain.read(1 << 20):  # the blocks of zeros at the end
            pass
        if f"sha256:{plain.digest.hexdigest()}" != digest:
            raise ValueError(f"the layer {digest} has another content than its digest says")

    def _count(self, entry: tarfile.TarInfo) -> None:
        self._entries += 1
        self._bytes += entry.size
        if self._bytes > BYTES_MAX or self._entries > ENTRIES_MAX:
            raise ValueError(f"it has more than {BYTES_MAX >> 30} GiB or {ENTRIES_MAX} files, which is the limit")

    def _take(self, entry: tarfile.TarInfo, entries: tarfile.TarFile) -> None:
        if ".." in entry.name.split("/"):
            raise ValueError(f"its entry {entry.name!r} leads out of its folder")
        place = self._place(entry.name)
        if place == self._root:
            return
        if place.name == OPAQUE:
            self._make_folders(place.parent)
            self._remove_lower(place.parent)
        elif place.name.startswith(WHITEOUT):
            name = place.name.removeprefix(WHITEOUT)
            if name in ("", ".", ".."):
                raise ValueError(f"its entry {entry.name!r} deletes no file of its folder")
            if place.with_name(name) not in self._added:
                _remove(place.with_name(name))
        elif not (entry.ischr() or entry.isblk()):  # the runtime provides the devices
            self._make_folders(place.parent)
            self._create(place, entry, entries)
            self._added.add(place)

    def _place(self, name: str) -> Path:
        """Return where an entry belongs. Links are followed in its folders, and not in its own name."""
        folder, base = os.path.split(os.path.normpath(f"/{name}"))
        return resolved(self._root, folder) / base

    def _make_folders(self, folder: Path) -> None:
        missing = []
        while folder != self._root and folder not in self._added:
            missing.append(folder)
            folder = folder.parent
        for folder in reversed(missing):
            if not folder.exists():
                folder.mkdir()
                folder.chmod(0o755)
            self._added.add(folder)

    def _remove_lower(self, folder: Path) -> None:
        for place in list(folder.iterdir()):
            if place not in self._added:
                _remove(place)
            elif _is_folder(place):
                self._remove_lower(place)

    def _create(self, place: Path, entry: tarfile.TarInfo, entries: tarfile.TarFile) -> None:
        if not (entry.isdir() and _is_folder(place)):
            _remove(place)
        if entry.islnk():
            os.link(self._place(entry.linkname), place, follow_symlinks=False)
            return
        if entry.isdir():
            place.mkdir(exist_ok=True)
        elif entry.issym():
            place.symlink_to(entry.linkname)
        elif entry.isfifo():
            os.mkfifo(place)
        else:
            with open(place, "xb") as file:
                shutil.copyfileobj(cast(IO[bytes], entries.extractfile(entry)), file, 1 << 20)
        if self._keeps_owners:
            os.chown(place, entry.uid, entry.gid, follow_symlinks=False)
        if not entry.issym():
            own = 0 if self._keeps_owners else stat.S_IRWXU if entry.isdir() else stat.S_IRUSR
            place.chmod(stat.S_IMODE(entry.mode) | own)
        if self._keeps_owners and entry.isreg() and (rights := entry.pax_headers.get(f"SCHILY.xattr.{CAPABILITIES}")):
            with contextlib.suppress(OSError):  # the cache's file system has no extended attributes
                os.setxattr(place, CAPABILITIES, rights.encode(errors="surrogateescape"))
        with contextlib.suppress(OverflowError, ValueError):
            os.utime(place, (entry.mtime, entry.mtime), follow_symlinks=False)


class _Digested:
    """A stream that computes the digest of what is read from it."""

    def __init__(self, stream: IO[bytes]) -> None:
        self._stream = stream
        self._left = BYTES_MAX
        self.digest = hashlib.sha256()

    def read(self, size: int) -> bytes:
        data = self._stream.read(size)
        self.digest.update(data)
        self._left -= len(data)
        if self._left < 0:
            raise ValueError(f"it has more than {BYTES_MAX >> 30} GiB, which is the limit")
        return data


def _decompressed(layer: IO[bytes]) -> IO[bytes]:
    magic = layer.read(4)
    layer.seek(0)
    if magic.startswith(b"\x1f\x8b"):
        return cast(IO[bytes], gzip.GzipFile(fileobj=layer, mode="rb"))
    if magic == ZSTD_MAGIC:
        return cast(IO[bytes], zstd.ZstdFile(layer))
    return layer


def _is_folder(place: Path) -> bool:
    return not place.is_symlink() and place.is_dir()


def _remove(place: Path) -> None:
    if _is_folder(place):
        shutil.rmtree(place)
    else:
        with contextlib.suppress(FileNotFoundError, NotADirectoryError):
            place.unlink()
