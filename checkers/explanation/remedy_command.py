"""Builds the command line that repeats a run with the same seed and with the settings that its verdict advises."""

import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path

from checkers.declarations.remedy import Remedy
from checkers.history.meta import Meta
from checkers.text.passwords import MASK


def command_with(meta: Meta, change: Remedy, folder: Path | None) -> str | None:
    """Return the command that repeats a run with its seed and with a remedy.

    If the history does not have the original command, or has it without its passwords, the result runs the plan in
    `folder`; without a plan it is None.
    """
    typed_words = _split_command(meta.started.command)
    if meta.traits.from_programs:
        return _application_command(typed_words, change)
    is_comparison = any(word.partition("=")[0] in ("--vary", "--seeds") for word in typed_words)
    if typed_words[:2] == ["lab", "run"] and not is_comparison and MASK not in meta.started.command:
        command = list(_without_settings(typed_words, change))
        has_seed = meta.seed is None or any(word.partition("=")[0] == "--seed" for word in typed_words)
        seed = [] if has_seed else ["--seed", str(meta.seed)]
    elif folder is not None and (folder / "unplanned.json").exists():  # its plan.toml lacks what its code has done
        return _application_command(typed_words, change)
    elif folder is not None and (folder / "plan.toml").is_file():
        command = ["lab", "run", *["--sudo"] * ("--sudo" in typed_words), str(folder.resolve() / "plan.toml")]
        seed = []
    else:
        return None
    return shlex.join([*command, *change.arguments(), *seed])


def _application_command(words: Sequence[str], change: Remedy) -> str | None:
    """Return the command that repeats a test or `lab try` with changed properties; None for any other program, and
    if the properties need more replicas or another mode, which these commands take from a plan."""
    if change.needs_other_members:
        return None
    settings = [f"{key}={value}" for key, value in change.settings.items()]
    if words and words[0] == "pytest":
        return shlex.join([*words, *(word for setting in settings for word in ("--brokerlab-set", setting))])
    if list(words[:2]) != ["lab", "try"]:
        return None
    program_at = words.index("--") if "--" in words else len(words)
    options = [word for setting in settings for word in ("--set", setting)]
    return shlex.join(["lab", "try", *options, *_without_settings(words[2:program_at], change), *words[program_at:]])


def _split_command(command: str) -> list[str]:
    try:
        return shlex.split(command)
    except ValueError:
        return []


def _without_settings(words: Sequence[str], change: Remedy) -> Iterator[str]:
    """Yield the words of a command without the options in `change`, and without `--set` for its properties."""
    remaining = iter(words)
    for word in remaining:
        option, equals, setting = word.partition("=")
        if option in change.options():
            if not equals:
                next(remaining, "")
            continue
        if option != "--set":
            yield word
            continue
        setting = setting if equals else next(remaining, "")
        if setting.partition("=")[0].strip() not in change.settings:
            yield from ("--set", setting)
