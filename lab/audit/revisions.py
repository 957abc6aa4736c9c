"""Takes the baseline of an audit from a folder or from a git revision. The work tree and the index stay as they are."""

import contextlib
import os
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from lab.errors import PlanError, SetupError

GIT_TIMEOUT_S: Final = 60.0
BYTES_MAX: Final = 512 * 2**20
"""Of all files that are taken from a revision."""
_LINK: Final = b"120000"


@contextlib.contextmanager
def baseline_of(source: Path, baseline: str) -> Iterator[Path | None]:
    """Yield the path that ``baseline`` names, or else a copy of ``source`` as that revision has it; None if the
    revision lacks it. Raises PlanError and SetupError."""
    if baseline and Path(baseline).exists():
        yield Path(baseline)
        return
    source = source.resolve()
    refusal = f"--baseline {baseline} is no folder or file, and"
    top = _git(source if source.is_dir() else source.parent, "rev-parse", "--show-toplevel")
    if top is None:
        raise PlanError(f"{refusal} {source.name} is in no git repository")
    root = Path(os.fsdecode(top.rstrip(b"\n")))
    tree = _git(root, "rev-parse", "--verify", "--quiet", "--end-of-options", f"{baseline}^{{tree}}")
    if tree is None and baseline != "HEAD":  # that one is missing only before the first commit
        raise PlanError(f"{refusal} no revision of {root}; a shallow clone needs `git fetch` first")
    with tempfile.TemporaryDirectory(prefix="lab-baseline-") as name:
        copy = Path(name).resolve() / root.name
        if tree is not None:  # a single file may include those beside it
            _copy(root, tree.decode().strip(), (source if source.is_dir() else source.parent).relative_to(root), copy)
        old = copy / source.relative_to(root)
        yield old if old.exists() else None


def _copy(root: Path, tree: str, below: Path, target: Path) -> None:
    """Write the files of a tree that are below a path. A link becomes a copy of the file that it names in that tree, so
    nothing outside of the target is written or read. A link to a folder leads to a copy of that."""
    listing = _git(root, "--literal-pathspecs", "ls-tree", "-r", "-l", "-z", tree, "--", str(below)) or b""
    entries = [(head.split(), name) for head, _, name in (line.partition(b"\t") for line in listing.split(b"\0")[:-1])]
    blobs = [(head, name) for head, name in entries if head[1] == b"blob" and b"\n" not in name]
    if sum(int(head[3]) for head, _ in blobs) > BYTES_MAX:
        raise PlanError(f"the baseline has more than {BYTES_MAX >> 20} MiB; name the folder with the brokers' files")
    wanted = [tree.encode() + b":" + name if head[0] == _LINK else head[2] for head, name in blobs]
    content = _git(root, "cat-file", "--batch", "--follow-symlinks", given=b"".join(one + b"\n" for one in wanted))
    if content is None:
        raise SetupError(f"git cannot read the files of the baseline in {root}")
    position, linked = 0, []
    for head, name in blobs:
        start = content.index(b"\n", position) + 1
        *kind, size = content[position:start].split()
        position = start + int(size) + 1 if size.isdigit() else start
        path = (target / os.fsdecode(name)).resolve()
        if kind[-1] == b"blob" and path.is_relative_to(target):
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content[start : position - 1])
        elif kind[-1] == b"tree" and path.is_relative_to(target):
            linked.append((path, head[2].decode()))
    for link, blob in linked:
        folder = (link.parent / os.fsdecode(_git(root, "cat-file", "blob", blob) or b"")).resolve()
        if folder.is_relative_to(target) and not link.is_relative_to(folder) and not os.path.lexists(link):
            link.parent.mkdir(parents=True, exist_ok=True)
            link.symlink_to(folder)
            if not folder.is_relative_to(target / below):
                _copy(root, tree, folder.relative_to(target), target)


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
