"""Lets a user's own program or unpacked release take the place of a downloaded server.

It gets a folder of links in the cache, and a version such as ``2.12.1+own-kcfbah``. So defaults and known losses follow
its release, a rebuilt program is another version, and a stored plan runs no program that its reader has not named.
"""

import hashlib
import re
import subprocess
from collections.abc import Sequence
from pathlib import Path
from string import ascii_lowercase
from typing import Final

from lab.errors import PlanError
from lab.systems.downloads.downloading import VERSION, UsersServer, cache_root, fill_cache

OWN_VERSION: Final = re.compile(rf"{VERSION.pattern}\+own-[a-z]+")
ANSWER_S: Final = 60.0


def linked_version(server: UsersServer) -> str:
    """Give a user's server its folder in the cache, and return the version that names it."""
    states = [(path, path.stat().st_size, path.stat().st_mtime_ns) for path in server.links.values()]
    digest = hashlib.sha256(repr(states).encode()).digest()[:6]
    letters = "".join(ascii_lowercase[byte % 26] for byte in digest)  # digits would count as a part of the release
    folder = cache_root() / server.system / f"{server.release}+own-{letters}"

    def link(scratch: Path) -> None:
        for name, target in server.links.items():
            (scratch / "server" / name).parent.mkdir(parents=True, exist_ok=True)
            (scratch / "server" / name).symlink_to(target)
        for name, content in server.files.items():
            (scratch / "server" / name).write_bytes(content)

    if not folder.is_dir():
        fill_cache(folder, link)
    return folder.name


def program_at(path: Path, names: Sequence[str]) -> Path:
    """Return the path of a file, or that of a program with one of these names in a folder. Raises PlanError."""
    candidates = [path, *(path / folder / name for name in names for folder in ("", "bin", "src"))]
    if (program := next(filter(Path.is_file, candidates), None)) is None:
        raise PlanError(f"{path} has no program {' or '.join(names)}")
    return program


def printed_version(program: Path, pattern: str, title: str) -> re.Match[str]:
    """Return the match of a pattern in what ``program --version`` prints. Raises PlanError."""
    try:
        answer = subprocess.run([program, "--version"], input=b"", capture_output=True, timeout=ANSWER_S, check=False)
    except OSError as error:
        raise PlanError(f"cannot run {program}: {error.strerror}") from None
    except subprocess.TimeoutExpired:
        raise PlanError(f"{program} --version did not end within {ANSWER_S:.0f} s") from None
    if found := re.search(pattern, answer.stdout.decode(errors="replace")):
        return found
    raise PlanError(f"{program} is not {title}: --version prints no version of it")
