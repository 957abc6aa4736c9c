"""Reads the values that the options of several faults have, and words the mistakes in them. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from nemesis.suggest import SYNONYMS, suggestion
from nemesis.targets import MOMENT_WORDS, PLURALS
from nemesis.vocabulary import MODULES, all_kinds, declared_kind

PERCENT = re.compile(r"(-?\d{1,3}(?:\.\d{1,4})?)%")
_TIME = re.compile(r"(\d{1,6})(ms|s)")


class CatalogueError(ValueError):
    """A spec that means nothing; the message names the word and the nearest one that does."""

    def __init__(self, words: str, meant: str = "") -> None:
        super().__init__(words)
        self.meant = meant  # the spec with the nearest word in its place, so that the rest can be read, too


def parse_seconds(text: str, key: str, option_text: str) -> float:
    """A time such as 200ms, in seconds."""
    match = _TIME.fullmatch(option_text)
    if match is None:
        raise CatalogueError(f"{text}: {key}={option_text} is not a time such as 200ms or 1s")
    return int(match[1]) * (0.001 if match[2] == "ms" else 1.0)


def parse_after(text: str, asked: str, when: Mapping[str, str]) -> float:
    """The option ``after`` in seconds: so long after its moment the fault strikes."""
    option_text = when.get("after")
    if option_text is None:
        return 0.0
    parts = asked.replace("isolate-", "/").replace(":", "/").split("+")
    if "when" not in when and not any(part.rpartition("/")[2] in MOMENT_WORDS for part in parts):
        raise CatalogueError(f"{text}: after counts from a moment: add when=, or hit {' or '.join(MOMENT_WORDS)}")
    return parse_seconds(text, "after", option_text)


def parse_yes_no(text: str, key: str, value: str) -> bool:
    """An option that is a switch."""
    if value not in ("yes", "no"):
        raise CatalogueError(f"{text}: {key} is yes or no")
    return value == "yes"


def grave_words() -> tuple[str, ...]:
    """Return the words of grave faults and large targets, which are suggested only for a nearly equal word."""
    return (*(kind.word for kind in all_kinds() if kind.grave), "all", "majority", "leader-majority", *PLURALS)


def unknown_word(text: str, what: str, word: str, known: Sequence[str], where: str = "") -> CatalogueError:
    """The error for a word that is none of the known ones, with the spec that was probably meant."""
    meant = suggestion(word, known, grave=grave_words())
    mended = re.sub(rf"(?<![\w-]){re.escape(word)}(?![\w-])", meant, text, count=1) if meant and word else ""
    return CatalogueError(f"{text}: unknown {what} {word}{where}{render_nearest(word, known)}", mended)


def render_nearest(word: str, known: Sequence[str]) -> str:
    """The word that was meant, as the end of a message; or all of them if none is near."""
    if meant := suggestion(word, known, grave=grave_words()):
        other = declared_kind(meant) if meant in MODULES and word.lower() in SYNONYMS else None
        return f"; did you mean {meant}?{f' {other.sentence}' if other else ''}"
    return f"; known: {', '.join(dict.fromkeys(known))}" if known else "; it takes none"
