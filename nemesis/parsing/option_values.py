"""Parses option values that several faults share, such as ``after=200ms``, and builds their error messages. Pure."""

import re
from collections.abc import Mapping, Sequence

from nemesis.parsing.durations import NS_PER_S, nanoseconds_of
from nemesis.parsing.suggest import SYNONYMS, suggestion
from nemesis.targets import MOMENT_WORDS, PLURALS
from nemesis.vocabulary import MODULES, all_kinds, declared_kind

PERCENT = re.compile(r"(-?\d{1,3}(?:\.\d{1,4})?)%")
MAX_DAYS = 3650  # keeps a stepped clock within the range of timestamps


class CatalogueError(ValueError):
    """A spec that means nothing; the message names the word and the nearest one that does."""

    def __init__(self, words: str, meant: str = "") -> None:
        """`words` is the error message, and `meant` the fault's text with the mistake corrected ("" if unknown)."""
        super().__init__(words)
        self.meant = meant  # lets the caller check the rest of the fault, too


def parse_seconds(text: str, key: str, option_text: str) -> float:
    """Return 0.2 for the option value ``200ms``. Raises CatalogueError, which quotes the fault `text` and the `key`."""
    ns = nanoseconds_of(option_text)
    if ns is None:
        raise CatalogueError(f"{text}: {key}={option_text} is not a time such as 200ms, 1.5s or 1h30m")
    if ns > MAX_DAYS * 86_400 * NS_PER_S:
        raise CatalogueError(f"{text}: {key}={option_text} is too long, {MAX_DAYS}d at most")
    return ns / NS_PER_S


def awaits_election(target: str) -> bool:
    """Return whether a fault's target, such as ``leader+broker-a/voter``, depends on the next election."""
    for part in target.split("+"):
        _group, _, name = part.rpartition("/")
        if name in MOMENT_WORDS:  # "elected" or "voter"
            return True
    return False


def parse_after(text: str, asked: str, when: Mapping[str, str]) -> float:
    """Return the delay between a fault's trigger and its injection: 0.2 for ``kill:elected,after=200ms``; by default 0.

    `text`: the whole fault, for error messages.
    `asked`: its target, such as "elected".
    `when`: its trigger options, such as {"after": "200ms"}.
    Raises CatalogueError for a delay without a trigger ("moment").
    """
    if "after" not in when:
        return 0.0
    if not _has_trigger(target=asked, options=when):
        raise CatalogueError(f"{text}: after counts from a moment: add when=, or hit {' or '.join(MOMENT_WORDS)}")
    return parse_seconds(text, "after", when["after"])


def _has_trigger(target: str, options: Mapping[str, str]) -> bool:
    """Return whether a fault waits for an event: it has the option ``when``, or a target such as ``elected``."""
    # "isolate-elected" becomes "/elected", and "one-way-in:elected" becomes "one-way-in/elected".
    slashed_target = target.replace("isolate-", "/").replace(":", "/")
    return "when" in options or awaits_election(slashed_target)  # which reads the word after the last slash


def parse_yes_no(text: str, key: str, value: str) -> bool:
    """Return True for "yes" and False for "no". Raises CatalogueError for any other value of the option `key`."""
    if value not in ("yes", "no"):
        raise CatalogueError(f"{text}: {key} is yes or no")
    return value == "yes"


def destructive_names() -> tuple[str, ...]:
    """Return the names of destructive (`grave`) faults and of targets that select many nodes.

    A wrong guess would do harm, so "did you mean" suggests these only for a very close spelling.
    """
    return (*(kind.word for kind in all_kinds() if kind.grave), "all", "majority", "leader-majority", *PLURALS)


def unknown_word(text: str, what: str, word: str, known: Sequence[str], where: str = "") -> CatalogueError:
    """Return an error such as "kil:leader: unknown fault kil; did you mean kill?", which carries the corrected text.

    `text` is the whole fault, `what` the sort of the unknown `word`, and `where` an addition such as " of kill".
    """
    message = f"{text}: unknown {what} {word}{where}{render_nearest(word, known)}"
    return CatalogueError(message, meant=_with_typo_corrected(text, word, known))


def _with_typo_corrected(text: str, typo: str, known: Sequence[str]) -> str:
    """Return `text` with the nearest known word in place of the first `typo`; empty if no word is near."""
    correction = nearest_word(typo, known)
    if not correction or not typo:
        return ""
    whole_word = rf"(?<![\w-]){re.escape(typo)}(?![\w-])"  # like \b, but a hyphen belongs to the word
    return re.sub(whole_word, correction, text, count=1)


def nearest_word(word: str, known: Sequence[str]) -> str | None:
    """Return the known word that the user probably meant, if any. A destructive one must be nearly equal."""
    return suggestion(word, known, grave=destructive_names())


def render_nearest(word: str, known: Sequence[str]) -> str:
    """Return the end of the error message for an unknown word: "; did you mean X?", or else the known words."""
    if suggested := nearest_word(word, known):
        return f"; did you mean {suggested}?{_explanation_of_fault(word, suggested)}"
    if not known:  # as for a fault without options
        return "; it takes none"
    return f"; known: {', '.join(dict.fromkeys(known))}"


def _explanation_of_fault(written: str, suggested: str) -> str:
    """Return a sentence on what a suggested fault does, if the user wrote a synonym of it; empty for a mere typo."""
    is_kind_of_fault = suggested in MODULES
    if is_kind_of_fault and written.lower() in SYNONYMS:
        return f" {declared_kind(suggested).sentence}"
    return ""
