"""Builds a client library's example program for `make libraries` in a copy of its folder, to keep the clone clean."""

import hashlib
import shlex
import shutil
import subprocess
from pathlib import Path
from typing import Final

from lab.errors import SetupError
from tools.campaigns.libraries.catalogue import EXAMPLES, Library

BUILD_OUTPUT: Final = ("shop", "target", "node_modules", "package-lock.json", "venv", "runs", "__pycache__")
"""What a user's own build may have left at the top of the folder."""
STAMP: Final = "built"
LOG: Final = "build.log"


def built_folder(library: Library, programs: Path) -> Path:
    """Return the folder below `programs` in which the library's commands run. An earlier build of the same sources is
    used again. Raises SetupError."""
    source = EXAMPLES / library.folder
    folder = (programs / library.name).absolute()
    files = _source_files(source)
    digest = hashlib.sha256(repr([library.build, *((name, (source / name).read_bytes()) for name in files)]).encode())
    if (folder / STAMP).is_file() and (folder / STAMP).read_text() == digest.hexdigest():
        return folder
    shutil.rmtree(folder, ignore_errors=True)
    for name in files:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(source / name, folder / name)
    for command in library.build:
        _run(command, folder)
    (folder / STAMP).write_text(digest.hexdigest())
    return folder


def _source_files(source: Path) -> list[str]:
    """Return the paths of the sources, relative to their folder."""
    tops = [path for path in source.iterdir() if path.name not in BUILD_OUTPUT]
    files = (path for top in tops for path in (top, *top.rglob("*")) if path.is_file())
    return sorted(str(path.relative_to(source)) for path in files)


def _run(command: str, folder: Path) -> None:
    with (folder / LOG).open("ab") as log:
        try:
            code = subprocess.run(shlex.split(command), cwd=folder, stdout=log, stderr=log, check=False).returncode
        except OSError as error:
            raise SetupError(f"cannot run `{command}`: {error.strerror}") from None
    if code:
        raise SetupError(f"`{command}` ended with {code}; see {LOG} in the program's folder")
