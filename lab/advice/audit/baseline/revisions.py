"""For `lab audit --baseline`: copies the configuration files of a git revision into a scratch folder.

It copies what an audit would have read there. The work tree and the index stay as they are.
"""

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
_LINK_MODE: Final = b"120000"
_PATH: Final = re.compile(r"[\w.*?@+/-]+")
_MAY_REFER: Final = re.compile(r"(?i)\.(conf|cfg|config|ya?ml|properties|inc)$|(^|/)[^./]+$")
_SOUGHT_IN_PARENTS: Final = re.compile(r".*compose.*\.ya?ml|Chart\.yaml")
"""The files that an audit looks for in the folders above its source."""


class _Blob(NamedTuple):
    id: bytes
    size: int
    is_link: bool


class Revision:
    """The files of one git revision, which are copied into a scratch folder on demand. A *name* is a path from the top
    of the repository."""

    def __init__(self, source: Path, revision: str, scratch: Path) -> None:
        """List the files that ``revision`` has in the repository of ``source``; copies will go below ``scratch``.

        Raises PlanError if there is no such revision, and SetupError if git fails. HEAD is accepted before the first
        commit, and has no files then.
        """
        refusal = f"--baseline {revision} is no folder or file, and"
        top = _run_git(source if source.is_dir() else source.parent, "rev-parse", "--show-toplevel")
        if top is None:
            raise PlanError(f"{refusal} {source.name} is in no git repository")
        self.root = Path(os.fsdecode(top.rstrip(b"\n")))
        tree = _run_git(self.root, "rev-parse", "--verify", "--quiet", "--end-of-options", f"{revision}^{{tree}}")
        if tree is None and revision != "HEAD":
            raise PlanError(f"{refusal} no revision of {self.root}; a shallow clone needs `git fetch` first")
        self.is_before_first_commit = tree is None
        self._tree = (tree or b"").strip()
        self._submodules: dict[str, str] = {}  # the commit of each
        self._blobs = dict(self._list_blobs()) if tree else {}
        self._names = sorted(self._blobs)
        self._copied: set[str] = set()
        self._target = scratch.resolve() / self.root.name
        (self._target / ".git").mkdir(parents=True)  # searches in the folders above a source end here

    def relative_name(self, path: Path) -> str | None:
        """Return a path of the work tree relative to the top of the repository; None if it is outside."""
        resolved = path.resolve()
        return resolved.relative_to(self.root).as_posix() if resolved.is_relative_to(self.root) else None

    def has_file(self, name: str) -> bool:
        """Return whether the revision has a file."""
        return name in self._blobs

    def is_gone(self, copy: Path) -> bool:
        """Return whether a file has been deleted from the work tree. ``copy`` is the path of its old version in the
        scratch folder."""
        return not os.path.lexists(self.root / os.path.relpath(copy, self._target))

    def check_out(self, name: str) -> Path | None:
        """Copy a file or folder of the revision into the scratch folder, and return the copy; None if the revision
        lacks it.

        The files that it includes or mounts are copied, too. Raises PlanError if it is too large, or if the commit of a
        submodule is missing.
        """
        has_submodules = self._copy_submodules(name)
        pending = self._files_below(name)
        if not pending and not has_submodules:
            return None
        if name in self._blobs:  # a compose file is completed by its .env
            pending += self._files_below(posixpath.join(posixpath.dirname(name), ".env"))
        while pending := [other for other in dict.fromkeys(pending) if other not in self._copied]:
            pending = self._copy_files(pending)
        in_parents = (other for folder in Path(name).parents for other in self._files_directly_in(str(folder)))
        self._copy_files([other for other in in_parents if _SOUGHT_IN_PARENTS.fullmatch(posixpath.basename(other))])
        self._copy_ignored_env_files(name)
        return self._target / name

    def read_deleted_files(self, endings: Collection[str]) -> dict[str, bytes]:
        """Return, by name, the content of the revision's files with these endings that the work tree no longer has.
        Large files are left out."""
        names = [name for name in self._names if Path(name).suffix in endings and not os.path.lexists(self.root / name)]
        small = [name for name in names if self._blobs[name].size <= SEARCHED_MAX]
        return {name: content for name, _, content in self._read_objects(small)}

    def _list_blobs(self) -> Iterator[tuple[str, _Blob]]:
        """Yield the name and the git object of each file of the revision, and note its submodules. Names that could
        lead out of the scratch folder are skipped. Raises SetupError."""
        listing = _run_git(self.root, "ls-tree", "-r", "-l", "-z", "--full-tree", self._tree.decode())
        if listing is None:
            raise SetupError(f"git cannot list the files of the baseline in {self.root}")
        for line in listing.split(b"\0")[:-1]:
            head, _, name = line.partition(b"\t")
            mode, kind, object_id, size = head.split()
            is_inside = not {b"..", b".git", b""} & {*name.split(b"/")}
            if kind == b"blob" and b"\n" not in name and is_inside:
                yield os.fsdecode(name), _Blob(object_id, int(size), mode == _LINK_MODE)
            elif kind == b"commit" and is_inside:
                self._submodules[os.fsdecode(name)] = object_id.decode()

    def _copy_submodules(self, folder: str) -> bool:
        """Copy the submodules below a folder that the work tree has checked out; return whether there are any."""
        below = [name for name in self._submodules if Path(name).is_relative_to(folder)]
        checked_out = [name for name in below if (self.root / name / ".git").exists()]
        for name in (name for name in checked_out if not (self._target / name).exists()):
            Revision(self.root / name, self._submodules[name], (self._target / name).parent).check_out(".")
        return bool(checked_out)

    def _files_below(self, name: str) -> list[str]:
        """Return the names of all files below the folder ``name``, or just ``name`` if that is a file."""
        if name in self._blobs:
            return [name]
        if name in ("", "."):
            return [*self._names]
        start = bisect_left(self._names, f"{name}/")
        end = bisect_left(self._names, f"{name}0")  # "0" is the character after "/"
        return self._names[start:end]

    def _files_directly_in(self, folder: str) -> list[str]:
        """Return the names of the files in a folder, without those in its subfolders."""
        return [name for name in self._files_below(folder) if (posixpath.dirname(name) or ".") == (folder or ".")]

    def _copy_files(self, names: Sequence[str]) -> list[str]:
        """Write files into the scratch folder, and return the names of the files that they refer to.

        A symbolic link becomes a copy of its target in the revision, so that nothing outside of the scratch folder is
        written or read. A link to a folder leads to a copy of that folder. Raises PlanError beyond `BYTES_MAX`.
        """
        self._copied.update(names)
        if sum(self._blobs[name].size for name in self._copied) > BYTES_MAX:
            raise PlanError(f"it has more than {BYTES_MAX >> 20} MiB; name the folder with the brokers' files")
        referred: list[str] = []
        for name, kind, content in self._read_objects(names):
            path = self._target / name
            if not path.resolve().is_relative_to(self._target):
                continue
            path.parent.mkdir(parents=True, exist_ok=True)
            if kind == b"blob":
                path.write_bytes(content)
                referred += self._referenced_files(name, content)
            elif kind == b"tree":
                referred += self._link_folder(name)
        return referred

    def _link_folder(self, name: str) -> list[str]:
        """Recreate a symbolic link to a folder, and return the names of that folder's files, which are still to be
        copied. A link that leaves the scratch folder or forms a loop is skipped."""
        link = self._target / name
        link_text = os.fsdecode(_run_git(self.root, "cat-file", "blob", self._blobs[name].id.decode()) or b"")
        folder = (link.parent / link_text).resolve()
        if not folder.is_relative_to(self._target) or link.is_relative_to(folder) or os.path.lexists(link):
            return []
        link.symlink_to(folder)
        return self._files_below(folder.relative_to(self._target).as_posix())

    def _referenced_files(self, name: str, content: bytes) -> Iterator[str]:
        """Yield the names of the revision's files that the relative paths and wildcards in the ``content`` of the file
        ``name`` may mean, such as includes and mounts. They must be copied, too.

        A path to a folder above the file is ignored: it is only the context of a build, and may be the whole
        repository.
        """
        if len(content) > SEARCHED_MAX or not _MAY_REFER.search(name):
            return
        folder = posixpath.dirname(name)
        for word in {word for word in _PATH.findall(content.decode(errors="replace")) if "." in word or "/" in word}:
            target = posixpath.normpath(posixpath.join(folder, word))
            if re.search(r"[*?]", target):
                yield from fnmatch.filter(self._files_directly_in(posixpath.dirname(target)), target)
            elif target != "." and not name.startswith(f"{target}/"):
                yield from self._files_below(target)

    def _copy_ignored_env_files(self, source: str) -> None:
        """Copy into the scratch folder the work tree's .env files that git ignores and that lie beside a compose file.
        No revision has them, so both versions are read with the present ones."""
        folders = {
            posixpath.dirname(name) for name in self._files_below(source) if "compose" in posixpath.basename(name)
        }
        for name in (posixpath.join(folder, ".env") for folder in folders):
            path = self.root / name
            if name not in self._blobs and path.is_file() and _run_git(self.root, "check-ignore", "--", name):
                (self._target / name).write_bytes(path.read_bytes())

    def _read_objects(self, names: Iterable[str]) -> Iterator[tuple[str, bytes, bytes]]:
        """Yield the name, the kind of git object (blob or tree) and the content of each file, following links. One call
        of `git cat-file --batch` reads them all. Raises SetupError."""
        blobs = {name: self._blobs[name] for name in names}
        wanted = (self._tree + b":" + os.fsencode(name) if blob.is_link else blob.id for name, blob in blobs.items())
        request = b"".join(line + b"\n" for line in wanted)
        output = _run_git(self.root, "cat-file", "--batch", "--follow-symlinks", given=request)
        if output is None:
            raise SetupError(f"git cannot read the files of the baseline in {self.root}")
        offset = 0
        for name in blobs:
            start = output.index(b"\n", offset) + 1
            *kind, size = output[offset:start].split()
            offset = start + int(size) + 1 if size.isdigit() else start
            yield name, kind[-1], output[start : offset - 1]


def _run_git(folder: Path, *arguments: str, given: bytes = b"") -> bytes | None:
    """Run git in a folder with ``given`` as its input, and return its output; None if it exits with an error.

    GIT_DIR and GIT_WORK_TREE are dropped, since in a hook they name paths relative to another folder. Raises SetupError
    if git is missing or hangs.
    """
    environment = {key: value for key, value in os.environ.items() if key not in ("GIT_DIR", "GIT_WORK_TREE")}
    command = ["git", "-C", str(folder), *arguments]
    try:
        process = subprocess.run(
            command, input=given, capture_output=True, timeout=GIT_TIMEOUT_S, check=False, env=environment
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise SetupError(f"--baseline with a revision needs git: {error}") from None
    return None if process.returncode else process.stdout
