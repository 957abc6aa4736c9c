"""Generates a random deployment for `make forecasts` by editing a broker's example files, as `choices/` allows."""

import fnmatch
import random
import re
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Final

import msgspec

from lab.advice.discovery.shipped_examples import example_files

FOLDER: Final = Path(__file__).with_name("choices")
NUMBER: Final = "{n}"
"""In the texts of an edit, it stands for the last number in the name of the edited file."""


class Demand(StrEnum):
    """What a draw must have. A leader's event kills the leader, isolates it or cuts its power."""

    NOTHING = "nothing"
    LEADER = "leader"
    SAFE = "safe"
    SAFE_LEADER = "safe-leader"


class Edit(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A change of all files whose names match the pattern `files`."""

    files: str
    replace: str = ""  # a regular expression, in which ^ and $ match at each line
    by: str = ""
    append: str = ""
    becomes: tuple[str, ...] | None = None  # the names of the copies that take the file's place; none to delete it


class Option(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One value of a choice. `only` and `unless` name options of earlier choices, each as CHOICE=OPTION."""

    edits: tuple[Edit, ...] = ()
    weight: float = 1.0
    settings: tuple[str, ...] = ()  # for --set: those of clients that have no file
    only: tuple[str, ...] = ()  # one of these must have been drawn
    unless: tuple[str, ...] = ()

    def fits(self, drawn: set[str]) -> bool:
        """Return whether it may follow these options."""
        return drawn.isdisjoint(self.unless) and (not self.only or not drawn.isdisjoint(self.only))


class Choices(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The file of one broker. Its choices are drawn and applied in their order."""

    choice: dict[str, dict[str, Option]]
    draws: int  # of a call without --draws
    version: str | None = None
    demands: tuple[Demand, ...] = (Demand.SAFE_LEADER, Demand.LEADER, Demand.SAFE, Demand.SAFE_LEADER, Demand.NOTHING)
    """The seeds have them in turn. So at least half of any eight or more are safe, and as many hit the leader."""


@dataclass(frozen=True, slots=True)
class Deployment:
    """The edited example."""

    options: tuple[str, ...]  # each as CHOICE=OPTION
    files: Mapping[str, str]  # the text of each, by its name
    settings: tuple[str, ...] = ()


def systems() -> list[str]:
    """Return the brokers that have choices."""
    return sorted(path.stem for path in FOLDER.glob("*.toml"))


def choices_of(system: str) -> Choices:
    """Return what may be edited in the example of a broker."""
    return msgspec.toml.decode((FOLDER / f"{system}.toml").read_bytes(), type=Choices)


def drawn_deployment(system: str, choices: Choices, rng: random.Random) -> Deployment:
    """Return the example with one option of each choice. A choice of which none fits the earlier ones is skipped."""
    files = example_files(system)
    drawn: list[str] = []
    settings: list[str] = []
    for choice, options in choices.choice.items():
        if not (fitting := [name for name, option in options.items() if option.fits(set(drawn))]):
            continue
        (name,) = rng.choices(fitting, [options[name].weight for name in fitting])
        drawn.append(f"{choice}={name}")
        settings += options[name].settings
        for edit in options[name].edits:
            files = edited(files, edit)
    return Deployment(tuple(drawn), files, tuple(settings))


def edited(files: Mapping[str, str], edit: Edit) -> dict[str, str]:
    """Return the files after an edit. Raises ValueError if it finds nothing to change, since a draw would then claim
    an option that its files lack."""
    matching = fnmatch.filter(files, edit.files)
    if not matching or not all(re.search(edit.replace, files[name], re.MULTILINE) for name in matching):
        raise ValueError(f"this edit does not fit the files {', '.join(files)}: {edit}")
    result = {name: text for name, text in files.items() if name not in matching}
    for name in matching:
        for new_name in (name,) if edit.becomes is None else edit.becomes:
            result[new_name] = _edited_text(files[name], edit, ["", *re.findall(r"\d+", new_name)][-1])
    return dict(sorted(result.items()))


def _edited_text(text: str, edit: Edit, number: str) -> str:
    if edit.replace:
        text = re.sub(edit.replace, edit.by.replace(NUMBER, number), text, flags=re.MULTILINE)
    return f"{text}{edit.append.replace(NUMBER, number)}\n" if edit.append else text
