"""Helpers for reporting the configuration lines with which a server refuses to start.

Each broker's `start_checks` finds such lines among the settings that it declares.

A problem is a clause that names only declared keys. It quotes nothing else of a line, which may hold a secret.
"""

import difflib
import functools
import re
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from lab.advice.config_parsing.file_reading import Reading
from lab.advice.config_parsing.inventory import RefusedLine
from lab.advice.config_parsing.plain_values import PLAIN_VALUE
from lab.plan.settings.formats.entries import Entry, Part

MISSPELT_FROM: Final = 0.9
"""No real key of a server is so similar to a declared one."""


class Allowed(NamedTuple):
    """The values that a server takes for a setting."""

    pattern: str
    words: str  # such as "a whole number above 0"


POSITIVE: Final = Allowed(r"\+?0*[1-9]\d*", "a whole number above 0")


def one_of(*choices: str) -> Allowed:
    """Return a choice among words."""
    return Allowed("|".join(map(re.escape, choices)), f"one of {', '.join(choices)}")


def value_problem(reading: Reading, allowed: Mapping[str, Allowed], name: str, value: str) -> str:
    """Return why a server refuses a value; empty if it does not, if --set replaces the value, or if the value is not
    plain, as a placeholder is."""
    if name not in allowed or not value or not PLAIN_VALUE.fullmatch(value) or reading.is_overruled(name):
        return ""
    return "" if re.fullmatch(allowed[name].pattern, value) else f"{name} takes only {allowed[name].words}"


@functools.lru_cache(maxsize=4096)
def spelling_problem(key: str, declared: tuple[str, ...]) -> str:
    """Return a clause if a key is a misspelling of one of these; else nothing."""
    similar = () if key in declared else difflib.get_close_matches(key, declared, 1, MISSPELT_FROM)
    return "".join(f"the server has no such key; {name} is similar" for name in similar)


def note_refused(reading: Reading, line: RefusedLine) -> None:
    """Note a line that stops an assessment, and that an audit reports while it judges the rest."""
    if line not in reading.inventory.refused_lines:
        reading.inventory.refused_lines.append(line)
        if reading.builds:
            reading.mistakes.append(str(line))


def without_refused(reading: Reading, part: Part, problem_of: Callable[[Reading, str, str], str]) -> Part:
    """Return the settings that the server takes, and note the others. ``problem_of`` gets a name and its value."""
    taken: dict[str, Entry] = {}
    for name, entry in part.entries.items():
        if problem := problem_of(reading, name, entry.value):
            note_refused(reading, RefusedLine(entry.file.place(entry.line), problem))
        else:
            taken[name] = entry
    return Part(part.file, taken)
