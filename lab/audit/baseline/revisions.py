"""Copies from a git revision what an audit would have read there. The work tree and the index stay as they are."""

import fnmatch
import os
import posixpath
import re
import subprocess
from bisect import bisect_left
from collections.abc import Collection, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from lab.errors import PlanError, SetupError

GIT_TIMEOUT_S: Final = 60.0
BYTES_MAX: Final = 512 * 2**20
"""Of all files that are taken from a revision."""
SEARCHED_MAX: Final = 2**20
"""In bytes. A larger file is not searched for the files that it refers to."""
_LINK: Final = b"120000"
_PATH: Final = re.compile(r"[\w.*?@+/-]+")
_MAY_REFER: Final = re.compile(r"(?i)\.(conf|cfg|config|ya?ml|properties|inc)$|(^|/)[^./]+$")
_ABOVE: Final = re.compile(r".*compose.*\.ya?ml|Chart\.yaml")
"""The files that an audit looks for in the folders above its source."""


class _Blob(NamedTuple):
    id: bytes
    size: int
    is_link: bool


class Revision:
    """The files of one revision, of which only those that are asked for are written below ``scratch``. Names are paths
    from the top of the repository. Raises PlanError if there is no such revision, and SetupError."""

    def __init__(self, source: Path, revision: str, scratch: Path) -> None:
        refusal = f"--baseline {revision} is no folder or file, and"
        top = _git(source if source.is_dir() else source.parent, "rev-parse", "--show-toplevel")
        if top is None:
            raise PlanError(f"{refusal} {source.name} is in no git repository")
        self.root = Path(os.fsdecode(top.rstrip(b"\n")))
        tree = _git(self.root, "rev-parse", "--verify", "--quiet", "--end-of-options", f"{revision}^{{tree}}")
        if tree is None and revision != "HEAD":
            raise PlanError(f"{refusal} no revision of {self.root}; a shallow clone needs `git fetch` first")
        self.is_before_first_commit = tree is None
        self._tree = (tree or b"").strip()
        self._submodules: dict[str, str] = {}  # the commit of each
        self._blobs = dict(self._listed()) if tree else {}
        self._names = sorted(self._blobs)
        self._copied: set[str] = set()
        self._target = scratch.resolve() / self.root.name
        (self._target / ".git").mkdir(parents=True)  # searches in the folders above a source end here

    def name_of(self, path: Path) -> str | None:
        """Return the name of a path in the work tree; None if it is outside of the repository."""
        resolved = path.resolve()
        return resolved.relative_to(self.root).as_posix() if resolved.is_relative_to(self.root) else None

    def has(self, name: str) -> bool:
        """Return whether the revision has a file."""
        return name in self._blobs

    def is_gone(self, copy: Path) -> bool:
        """Return whether the work tree no longer has the file of which this is a copy."""
        return not os.path.lexists(self.root / os.path.relpath(copy, self._target))

    def copy_of(self, name: str) -> Path | None:
        """Return a copy of a file or folder, with the files outside of it that it includes or mounts; None if the
        revision lacks it. Raises PlanError if it is too large, or if the commit of a submodule is missing."""
        has_submodules = self._copy_submodules(name)
        if not (names := self._below(name)) and not has_submodules:
            return None
        if name in self._blobs:  # a compose file is completed by its .env
            names += self._below(posixpath.join(posixpath.dirname(name), ".env"))
        while names := [other for other in dict.fromkeys(names) if other not in self._copied]:
            names = self._copy(names)
        beside_parents = (other for folder in Path(name).parents for other in self._in(str(folder)))
        self._copy([other for other in beside_parents if _ABOVE.fullmatch(posixpath.basename(other))])
        self._copy_ignored_variables(name)
        return self._target / name

    def vanished(self, endings: Collection[str]) -> dict[str, bytes]:
        """Return the content of the files with these endings that the work tree no longer has."""
        names = [name for name in self._names if Path(name).suffix in endings and not os.path.lexists(self.root / name)]
        small = [name for name in names if self._blobs[name].size <= SEARCHED_MAX]
        return {name: content for name, _, content in self._contents(small)}

    def _listed(self) -> Iterator[tuple[str, _Blob]]:
        listing = _git(self.root, "ls-tree", "-r", "-l", "-z", "--full-tree", self._tree.decode())
        if listing is None:
            raise SetupError(f"git cannot list the files of the baseline in {self.root}")
        for line in listing.split(b"\0")[:-1]:
            head, _, name = line.partition(b"\t")
            mode, kind, blob, size = head.split()
            is_inside = not {b"..", b".git", b""} & {*name.split(b"/")}
            if kind == b"blob" and b"\n" not in name and is_inside:
                yield os.fsdecode(name), _Blob(blob, int(size), mode == _LINK)
            elif kind == b"commit" and is_inside:
                self._submodules[os.fsdecode(name)] = blob.decode()

    def _copy_submodules(self, folder: str) -> bool:
        """Copy the submodules below a folder that the work tree has checked out; return whether there are any."""
        below = [name for name in self._submodules if Path(name).is_relative_to(folder)]
        checked_out = [name for name in below if (self.root / name / ".git").exists()]
        for name in (name for name in checked_out if not (self._target / name).exists()):
            Revision(self.root / name, self._submodules[name], (self._target / name).parent).copy_of(".")
        return bool(checked_out)

    def _below(self, name: str) -> list[str]:
        """Return a file, or all files below a folder."""
        if name in self._blobs:
            return [name]
        if name in ("", "."):
            return [*self._names]
        return self._names[bisect_left(self._names, f"{name}/") : bisect_left(self._names, f"{name}0")]

    def _in(self, folder: str) -> list[str]:
        return [name for name in self._below(folder) if (posixpath.dirname(name) or ".") == (folder or ".")]

    def _copy(self, names: Sequence[str]) -> list[str]:
        """Write files, and return those that they refer to. A link becomes a copy of the file that it names in the
        revision, so nothing outside of the copy is written or read. A link to a folder leads to a copy of that."""
        self._copied.update(names)
        if sum(self._blobs[name].size for name in self._copied) > BYTES_MAX:
            raise PlanError(f"it has more than {BYTES_MAX >> 20} MiB; name the folder with the brokers' files")
        referred: list[str] = []
        for name, kind, content in self._contents(names):
            path = self._target / name
            if not path.resolve().is_relative_to(self._target):
                continue
            path.parent.mkdir(parents=True, exist_ok=True)
            if kind == b"blob":
                path.write_bytes(content)
                referred += self._referred_to(name, content)
            elif kind == b"tree":
                referred += self._link_folder(name)
        return referred

    def _link_folder(self, name: str) -> list[str]:
        link = self._target / name
        written = os.fsdecode(_git(self.root, "cat-file", "blob", self._blobs[name].id.decode()) or b"")
        folder = (link.parent / written).resolve()
        if not folder.is_relative_to(self._target) or link.is_relative_to(folder) or os.path.lexists(link):
            return []
        link.symlink_to(folder)
        return self._below(folder.relative_to(self._target).as_posix())

    def _referred_to(self, name: str, content: bytes) -> Iterator[str]:
        """Yield the files that the relative paths in a file may mean. A folder above it is only the context of a
        build, and may be the whole repository."""
        if len(content) > SEARCHED_MAX or not _MAY_REFER.search(name):
            return
        folder = posixpath.dirname(name)
        for word in {word for word in _PATH.findall(content.decode(errors="replace")) if "." in word or "/" in word}:
            target = posixpath.normpath(posixpath.join(folder, word))
            if re.search(r"[*?]", target):
                yield from fnmatch.filter(self._in(posixpath.dirname(target)), target)
            elif target != "." and not name.startswith(f"{target}/"):
                yield from self._below(target)

    def _copy_ignored_variables(self, source: str) -> None:
        """Give the copy the work tree's .env files that git ignores, since no revision can have changed them."""
        folders = {posixpath.dirname(name) for name in self._below(source) if "compose" in posixpath.basename(name)}
        for name in (posixpath.join(folder, ".env") for folder in folders):
            path = self.root / name
            if name not in self._blobs and path.is_file() and _git(self.root, "check-ignore", "--", name):
                (self._target / name).write_bytes(path.read_bytes())

    def _contents(self, names: Iterable[str]) -> Iterator[tuple[str, bytes, bytes]]:
        """Yield each name with the kind and the content of what it is, or of what it links to."""
        blobs = {name: self._blobs[name] for name in names}
        wanted = (self._tree + b":" + os.fsencode(name) if blob.is_link else blob.id for name, blob in blobs.items())
        request = b"".join(line + b"\n" for line in wanted)
        output = _git(self.root, "cat-file", "--batch", "--follow-symlinks", given=request)
        if output is None:
            raise SetupError(f"git cannot read the files of the baseline in {self.root}")
        position = 0
        for name in blobs:
            start = output.index(b"\n", position) + 1
            *kind, size = output[position:start].split()
            position = start + int(size) + 1 if size.isdigit() else start
            yield name, kind[-1], output[start : position - 1]


def _git(folder: Path, *words: str, given: bytes = b"") -> bytes | None:
    """Return the output of git; None if it fails. A hook's variables would name paths relative to another folder."""
    environment = {key: value for key, value in os.environ.items() if key not in ("GIT_DIR", "GIT_WORK_TREE")}
    command = ["git", "-C", str(folder), *words]
    try:
        done = subprocess.run(
            command, input=given, capture_output=True, timeout=GIT_TIMEOUT_S, check=False, env=environment
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise SetupError(f"--baseline with a revision needs git: {error}") from None
    return None if done.returncode else done.stdout
