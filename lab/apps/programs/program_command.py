"""Resolves the command line of a user's application for `lab try`: its executable, and its name in reports."""

import os
import re
import shlex
import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from lab.errors import PlanError

INTERPRETERS: Final = re.compile(r"(python|java|node|sh|bash|ruby|perl|php)[\d.]*")


def words_of(command: str, option: str) -> list[str]:
    """Split the value of an option as a shell would; no shell runs it. Raises PlanError."""
    try:
        if words := shlex.split(command):
            return words
    except ValueError as error:
        raise PlanError(f"{option}: {error}") from None
    raise PlanError(f"{option}: the command is empty")


def command_of(program: str | Path, arguments: Sequence[object], cwd: Path, path: str | None) -> list[str]:
    """Return the command with the absolute path of its program. Raises PlanError if there is no such program, or if it
    is not executable."""
    if not isinstance(program, str | os.PathLike):
        raise PlanError(
            f"{program!r} is not a program: pass its arguments separately after it, {_arguments_text(program)}"
        )
    name = os.fspath(program)
    executable = str((cwd / name).absolute()) if os.sep in name else shutil.which(name, path=path)
    if executable is None or not os.path.exists(executable):
        hint = ""
        if (cwd / name).is_file():
            hint = f"; {cwd} has one: ./{name}"
        elif " " in name:
            hint = f"; pass each argument separately: {_arguments_text(name.split())}"
        raise PlanError(f"no program {name}{f' in {cwd}' if os.sep in name else ' on PATH'}{hint}")
    if not os.access(executable, os.X_OK) or os.path.isdir(executable):
        raise PlanError(f"{executable} cannot be executed: chmod +x, or name its interpreter before it")
    return [executable, *map(str, arguments)]


def name_of(program: str | Path, arguments: Sequence[object], cwd: Path) -> str:
    """Return the name under which the program is reported. For a program that runs in an interpreter it is the name of
    its file."""
    name = Path(program).name
    if INTERPRETERS.fullmatch(name):
        files = (str(argument) for argument in arguments if not str(argument).startswith("-"))
        return next((Path(file).name for file in files if os.path.isfile(cwd / file)), name)
    return name


def _arguments_text(arguments: object) -> str:
    return ", ".join(map(repr, arguments)) if isinstance(arguments, Sequence) else "'./program', '--option'"
