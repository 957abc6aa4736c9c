"""Collects the errors in a test plan's TOML file, so that all are reported together, each with its line."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from checkers.text.passwords import masked_text, secrets_in
from lab.errors import PlanError
from lab.plan.settings.assignments import Origins

Place = tuple[str | int, ...]
"""The position of a value in a plan's tables, for example ``("fault", 0, "at")``."""
SYSTEM: Final[Place] = ("cluster", "system")
MODE: Final[Place] = ("cluster", "mode")
OPTIONS: Final = "options"
"""The origin of values that come from the command line."""
_URL: Final = re.compile(r"""(https?://)([^\s/?#'"]*@)?([^\s/?#'":@]+)(?::\d+)?([^\s'"]*)""", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Mistake:
    """The text of a mistake, its place, and the places of other keys that the check has used."""

    words: str
    at: Place = ()
    also: tuple[Place, ...] = ()
    meant: Place = ()  # the key that was probably meant by an unknown one
    line: int = 0  # for a mistake in the TOML text, which has no place in the tables


@dataclass(frozen=True, slots=True)
class ParsedToml:
    """The tables of a plan as they were read, and the line of each key and value."""

    name: str
    tables: Mapping[str, Any] = field(default_factory=dict)
    lines: Mapping[Place, int] = field(default_factory=dict)
    mistakes: tuple[Mistake, ...] = ()  # in the TOML text; each was repaired, so that the remaining text could be read
    what: str = "plan"
    """What messages call the file."""
    advice: str = ""
    """What to do instead if the plan has any mistake; the last line of a refusal."""
    origins: Origins = field(default_factory=dict)
    """Where the settings of `tables` come from, if that is not this plan's file."""
    system_word: str = ""
    """The system as the file spells it."""
    caveats: tuple[str, ...] = ()
    """Sentences for the result, on how the cluster of `tables` differs from the user's files that it was read from."""

    def where(self, mistake: Mistake, tables: Mapping[str, Any]) -> tuple[str, int]:
        """Return the origin and the line of a mistake. ``tables`` are those of this source, with options from the
        command line laid over them."""
        if mistake.line or not self.lines:
            return self.name, mistake.line
        place = mistake.at
        if place and value_at(tables, place) != value_at(self.tables, place):
            return OPTIONS, 0
        while place and place not in self.lines:
            place = place[:-1]
        return self.name, self.lines.get(place, 0)


def value_at(tables: Any, place: Place) -> Any:
    """Return the value at this place, None if there is none."""
    for step in place:
        try:
            tables = tables[step]
        except KeyError, IndexError, TypeError:
            return None
    return tables


def independent_mistakes(mistakes: Iterable[Mistake], before: Sequence[Mistake]) -> Iterator[Mistake]:
    """Yield the mistakes that do not follow from another one. A check that used a wrong value does not know what was
    meant, so its mistake is dropped.

    ``before`` are mistakes that were found while the plan was read. The plan now has a default in their place, about
    which nothing has to be reported.
    """
    unread = [place for mistake in before for place in (mistake.at, mistake.meant) if place]
    wrong = [*unread]
    for mistake in mistakes:
        if not _touched(mistake.at, unread) and not any(_touched(place, wrong) for place in mistake.also):
            yield mistake
            wrong += [mistake.at] if mistake.at else []


def _touched(place: Place, by: Iterable[Place]) -> bool:
    return bool(place) and any(place[: len(other_place)] == other_place[: len(place)] for other_place in by)


def refusal(
    mistakes: Sequence[Mistake], source: ParsedToml, tables: Mapping[str, Any] | None = None, *, ending: bool = False
) -> PlanError:
    """Return one PlanError with all mistakes, in the order of the file.

    ``tables`` are those of the source, with options laid over them. ``ending`` says that the text after the last
    mistake could not be read.
    """
    located_mistakes = [
        (source.where(mistake, source.tables if tables is None else tables), mistake.words) for mistake in mistakes
    ]
    located_mistakes.sort(key=lambda located: (located[0][0] == OPTIONS, located[0][1]))
    secrets = secrets_in([source.tables, tables])
    lines = [
        f"{_where(name, line)}{_printable(masked_text(without_tokens(text), secrets))}"
        for (name, line), text in located_mistakes
    ]
    lines = list(dict.fromkeys(lines))
    if len(lines) > 1:
        unread_text = "; the text after the last one was not read" if ending else ""
        lines = [f"{len(lines)} mistakes in the {source.what}{unread_text}", *lines]
    return PlanError("\n  ".join([*lines, *filter(None, [source.advice])]))


def without_tokens(text: str) -> str:
    """Reduce each URL in a text to its scheme and host. The text may quote a file or an option, and ends up in logs,
    while users, passwords, paths and queries are often secret."""
    return _URL.sub(lambda url: f"{url[1]}{url[3]}/…" if url[2] or url[4] else url[0], text)


def _where(name: str, line: int) -> str:
    return f"{name}:{line}: " if line else f"{name}: " if name else ""


def _printable(text: str) -> str:
    """Replace characters that could control a terminal: the text may come from somebody else's file."""
    return "".join(letter if letter.isprintable() else "\N{REPLACEMENT CHARACTER}" for letter in text)
