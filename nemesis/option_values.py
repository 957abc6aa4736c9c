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


def awaits_election(target: str) -> bool:
    """Return whether a target such as ``leader+broker-a/voter`` has a part that the next election decides."""
    for part in target.split("+"):
        _group, _, name = part.rpartition("/")
        if name in MOMENT_WORDS:
            return True
    return False


def parse_after(text: str, asked: str, when: Mapping[str, str]) -> float:
    """Return the option ``after`` in seconds, or 0: the delay between a fault's trigger and its injection.

    Raises CatalogueError if neither the timing options `when` nor the target `asked` name a trigger, as
    ``kill:elected,after=200ms`` does.
    """
    option_text = when.get("after")
    if option_text is None:
        return 0.0
    target = asked.replace("isolate-", "/").replace(":", "/")  # separates a partition's shape from its target
    if "when" not in when and not awaits_election(target):
        raise CatalogueError(f"{text}: after counts from a moment: add when=, or hit {' or '.join(MOMENT_WORDS)}")
    return parse_seconds(text, "after", option_text)


def parse_yes_no(text: str, key: str, value: str) -> bool:
    """Return True for "yes" and False for "no". Raises CatalogueError for any other value of the option `key`."""
    if value not in ("yes", "no"):
        raise CatalogueError(f"{text}: {key} is yes or no")
    return value == "yes"


def destructive_names() -> tuple[str, ...]:
    """Return the names of destructive faults and of large targets, which "did you mean" offers only for a nearly equal
    word."""
    return (*(kind.word for kind in all_kinds() if kind.grave), "all", "majority", "leader-majority", *PLURALS)


def unknown_word(text: str, what: str, word: str, known: Sequence[str], where: str = "") -> CatalogueError:
    """Return an error such as "kil:leader: unknown fault kil; did you mean kill?", which carries the corrected text.

    `text` is the whole fault, `what` the sort of the unknown `word`, and `where` an addition such as " of kill".
    """
    meant = suggestion(word, known, grave=destructive_names())
    whole_word = rf"(?<![\w-]){re.escape(word)}(?![\w-])"
    corrected_text = re.sub(whole_word, meant, text, count=1) if meant and word else ""
    return CatalogueError(f"{text}: unknown {what} {word}{where}{render_nearest(word, known)}", corrected_text)


def render_nearest(word: str, known: Sequence[str]) -> str:
    """Return the end of the error message for an unknown word: "; did you mean X?", or else the known words."""
    if meant := suggestion(word, known, grave=destructive_names()):
        is_synonym_of_fault = meant in MODULES and word.lower() in SYNONYMS
        explanation = f" {declared_kind(meant).sentence}" if is_synonym_of_fault else ""
        return f"; did you mean {meant}?{explanation}"
    return f"; known: {', '.join(dict.fromkeys(known))}" if known else "; it takes none"
