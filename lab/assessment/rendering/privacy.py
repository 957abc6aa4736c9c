"""Takes absolute paths and passwords out of an assessment, since its page and its Markdown are made to be forwarded."""

import os
import re
import shlex
from collections.abc import Mapping
from dataclasses import fields, is_dataclass, replace
from enum import Enum
from pathlib import Path
from typing import Any, Final

from checkers.text.passwords import MASK, is_secret, masked_arguments, masked_text
from lab.assessment.result import Assessment, Change

_KEPT: Final = ("report", "folder", "page", "tables", "origins", "latency_cost", "loss", "known_losses")
"""Fields that are never shown as they are, or that have no text of the user."""
_PATH_BEGINS: Final = r"(?:(?<![\w./…~*)\]-])|(?<=file://)|(?<=(?<![^\s'])-[A-Za-z]))"
"""Not within a word or a URL, apart from file:///opt/x and an option such as -I/opt/x."""
_ABSOLUTE_PATH: Final = re.compile(rf"""{_PATH_BEGINS}/(?:[^\s/'"`]+/)+(?=[^\s/])""")
_COMMAND_OPTIONS: Final = ("--producer", "--consumer")


def forwardable(assessment: Assessment) -> Assessment:
    """Return the assessment without passwords, and with paths that say nothing about the folders of this machine.

    A path below the current folder becomes relative to it. Of any other path the end is kept: from the folder of the
    assessment or of the user's files on, or else its last name.
    """
    origins = (
        origin for each in assessment.candidates for found in each.configuration.origins.values() for origin in found
    )
    folders = [origin.file.parent for origin in origins] + ([assessment.folder] if assessment.folder else [])
    here = Path.cwd()
    short = {f"{here}/": ""} if here.name else {}
    for folder in sorted({folder for folder in folders if folder.is_absolute()}, key=lambda path: len(path.parts)):
        if folder.name and not any(f"{folder}/".startswith(known) for known in short):
            short[f"{folder}/"] = "…/" if folder == Path.home() else f"…/{folder.name}/"
    cleaned: Assessment = _cleaned(assessment, _detours_to_patches(assessment) | short)
    return cleaned


def _detours_to_patches(assessment: Assessment) -> dict[str, str]:
    """Return a short form for each relative path in a command that applies a patch, if that path leaves the current
    folder. It would spell out the folders above."""
    short = {}
    for patch in (patch for candidate in assessment.candidates for patch in candidate.patches):
        if patch.path is None:
            continue
        folder = Path(os.path.abspath(patch.path.parent))
        harmless = {"..", *(folder.relative_to(Path.cwd()).parts if folder.is_relative_to(Path.cwd()) else ())}
        for path in map(Path, shlex.split(patch.command)):
            if path.name == patch.path.name and not path.is_absolute() and not harmless >= {*path.parent.parts}:
                short[f"{path.parent}/"] = f"…/{folder.name}/"
    return short


def report_command(report: Path | None) -> str:
    """Return the command that shows the report of a run. Unlike a link, it does not break when a page is forwarded."""
    if report is None:
        return ""
    run = report.absolute().parent
    name = run.relative_to(Path.cwd()) if run.is_relative_to(Path.cwd()) else Path(*run.parts[-2:])
    return shlex.join(["lab", "open", str(name)])


def _cleaned(value: Any, short: Mapping[str, str]) -> Any:
    if isinstance(value, Enum):
        return value
    if isinstance(value, str):
        return _text(value, short)
    if isinstance(value, Path):
        return Path(_argument(str(value), short))
    if isinstance(value, tuple | list):
        return tuple(_cleaned(item, short) for item in value)
    if isinstance(value, Mapping):
        return {key: _cleaned(item, short) for key, item in value.items()}
    if not is_dataclass(value) or isinstance(value, type):
        return value
    if isinstance(value, Change) and is_secret(value.setting):
        value = replace(value, value=MASK, current=value.current and MASK, hunks=())
    names = [field.name for field in fields(value) if field.name not in _KEPT]
    return replace(
        value, **{name: (_command if name == "command" else _cleaned)(getattr(value, name), short) for name in names}
    )


def _text(text: str, short: Mapping[str, str]) -> str:
    for folder, shown in short.items():
        text = re.sub(rf"(?<![\w./…-]){re.escape(folder)}", shown.replace("\\", r"\\"), text)
    return _ABSOLUTE_PATH.sub("…/", masked_text(text))


def _command(command: str, short: Mapping[str, str]) -> str:
    try:
        arguments = shlex.split(command)
    except ValueError:
        return _text(command, short)
    cleaned = []
    for before, argument, masked in zip(("", *arguments), arguments, masked_arguments(arguments), strict=False):
        option, _, value = argument.partition("=")
        if before in _COMMAND_OPTIONS:
            cleaned.append(_command(argument, short))
        elif option in _COMMAND_OPTIONS and value:
            cleaned.append(f"{option}={_command(value, short)}")
        else:
            cleaned.append(_argument(masked, short))
    return shlex.join(cleaned)


def _argument(argument: str, short: Mapping[str, str]) -> str:
    """Clean one argument, in which a path may have spaces."""
    if argument.startswith("/") and not argument.startswith(tuple(short)):
        return "." if Path(argument) == Path.cwd() else f"…/{Path(argument).name}"
    return _text(argument, short) or "."
