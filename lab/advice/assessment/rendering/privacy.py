"""Removes absolute paths and passwords from the result of `lab assess`, whose reports are made to be forwarded."""

import os
import re
import shlex
from collections.abc import Mapping
from dataclasses import fields, is_dataclass, replace
from enum import Enum
from pathlib import Path
from typing import Any, Final

from checkers.text.passwords import MASK, is_secret, masked_arguments, masked_text
from lab.advice.assessment.result import Assessment, Change

_KEPT: Final = ("folder", "page", "tables", "origins", "latency_cost", "loss", "known_losses")
"""Fields that are never shown as they are, or that have no text of the user."""
_PATH_BEGINS: Final = r"(?:(?<![\w./…~*)\]-])|(?<=file://)|(?<=(?<![^\s'])-[A-Za-z]))"
"""Not within a word or a URL, apart from file:///opt/x and an option such as -I/opt/x."""
_ABSOLUTE_PATH: Final = re.compile(rf"""{_PATH_BEGINS}/(?:[^\s/'"`]+/)+(?=[^\s/])""")
_COMMAND_OPTIONS: Final = ("--producer", "--consumer")


def redact(assessment: Assessment) -> Assessment:
    """Return the assessment without passwords, and with paths that say nothing about the folders of this machine, so
    that its page can be forwarded.

    A path below the current folder becomes relative to it. Of any other path the end is kept: from the folder of the
    assessment or of the user's files on, or else its last name.
    """
    redacted: Assessment = _redact_value(assessment, _short_patch_folders(assessment) | _short_folders(assessment))
    return redacted


def _short_folders(assessment: Assessment) -> dict[str, str]:
    """Return what replaces each absolute folder at the beginning of a path: nothing for the current folder, and
    "…/NAME/" for that of the assessment and those of the user's files. The home folder also loses its name."""
    folders = {assessment.folder} if assessment.folder else set()
    for candidate in assessment.candidates:
        for locations in candidate.configuration.origins.values():
            folders.update(location.file.parent for location in locations)
    here = Path.cwd()
    short_forms = {f"{here}/": ""} if here.name else {}
    outermost_first = sorted(filter(Path.is_absolute, folders), key=lambda folder: len(folder.parts))
    for folder in outermost_first:
        is_covered = any(f"{folder}/".startswith(known) for known in short_forms)
        if folder.name and not is_covered:
            short_forms[f"{folder}/"] = "…/" if folder == Path.home() else f"…/{folder.name}/"
    return short_forms


def _short_patch_folders(assessment: Assessment) -> dict[str, str]:
    """Return a short form for the folder of each patch that its command names by a relative path such as
    "../../home/alice/out/". Such a path leaves the current folder, and would spell out the folders above."""
    here = Path.cwd()
    short_forms = {}
    for patch in (patch for candidate in assessment.candidates for patch in candidate.patches):
        if patch.path is None:
            continue
        folder = Path(os.path.abspath(patch.path.parent))
        harmless_names = {"..", *(folder.relative_to(here).parts if folder.is_relative_to(here) else ())}
        for path in map(Path, shlex.split(patch.command)):
            names_patch = path.name == patch.path.name and not path.is_absolute()
            if names_patch and not harmless_names.issuperset(path.parent.parts):
                short_forms[f"{path.parent}/"] = f"…/{folder.name}/"
    return short_forms


def report_command(report: Path | None) -> str:
    """Return the command that shows the report of a run. Unlike a link, it does not break when a page is forwarded."""
    if report is None:
        return ""
    run = report.absolute().parent
    return shlex.join(["lab", "open", str(run.relative_to(Path.cwd()) if run.is_relative_to(Path.cwd()) else run)])


def _short_report(report: Path | None) -> Path | None:
    """Return the path of a run's report; outside of the current folder, only the end by which `lab open` finds it."""
    if report is None or report.absolute().is_relative_to(Path.cwd()):
        return report
    return Path(*report.absolute().parts[1:][-3:])


def _redact_value(value: Any, short_forms: Mapping[str, str]) -> Any:
    """Return a copy of any part of an assessment without passwords and local folders, recursing into collections and
    dataclasses. `short_forms` has what replaces each known folder."""
    if isinstance(value, Enum):
        return value
    if isinstance(value, str):
        return _redact_text(value, short_forms)
    if isinstance(value, Path):
        return Path(_redact_argument(str(value), short_forms))
    if isinstance(value, tuple | list):
        return tuple(_redact_value(item, short_forms) for item in value)
    if isinstance(value, Mapping):
        return {key: _redact_value(item, short_forms) for key, item in value.items()}
    if not is_dataclass(value) or isinstance(value, type):
        return value
    if isinstance(value, Change) and is_secret(value.setting):
        value = replace(value, value=MASK, current=value.current and MASK, hunks=())
    redacted_fields: dict[str, Any] = {}
    for field in fields(value):
        if field.name == "report":
            redacted_fields[field.name] = _short_report(getattr(value, field.name))
        elif field.name not in _KEPT:
            redact_field = _redact_command if field.name == "command" else _redact_value
            redacted_fields[field.name] = redact_field(getattr(value, field.name), short_forms)
    return replace(value, **redacted_fields)


def _redact_text(text: str, short_forms: Mapping[str, str]) -> str:
    """Return a text with its passwords masked, each known folder replaced by its short form, and the folders of any
    other absolute path replaced by "…/"."""
    for folder, shown in short_forms.items():
        text = re.sub(rf"(?<![\w./…-]){re.escape(folder)}", shown.replace("\\", r"\\"), text)
    return _ABSOLUTE_PATH.sub("…/", masked_text(text))


def _redact_command(command: str, short_forms: Mapping[str, str]) -> str:
    """Return a shell command without passwords and local folders. The values of --producer and --consumer are commands
    themselves, and are redacted as such."""
    try:
        arguments = shlex.split(command)
    except ValueError:
        return _redact_text(command, short_forms)
    cleaned = []
    for previous, argument, masked in zip(("", *arguments), arguments, masked_arguments(arguments), strict=False):
        option, _, value = argument.partition("=")
        if previous in _COMMAND_OPTIONS:
            cleaned.append(_redact_command(argument, short_forms))
        elif option in _COMMAND_OPTIONS and value:
            cleaned.append(f"{option}={_redact_command(value, short_forms)}")
        else:
            cleaned.append(_redact_argument(masked, short_forms))
    return shlex.join(cleaned)


def _redact_argument(argument: str, short_forms: Mapping[str, str]) -> str:
    """Return one argument of a command without local folders. Unlike in a text, a path in it may have spaces, so an
    absolute path in an unknown folder keeps only its last name."""
    if argument.startswith("/") and not argument.startswith(tuple(short_forms)):
        return "." if Path(argument) == Path.cwd() else f"…/{Path(argument).name}"
    return _redact_text(argument, short_forms) or "."
