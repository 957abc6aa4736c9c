"""Formats times, counts and lists for sentences.

This module also describes an exception in one line.
"""

import re
import traceback
from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from pathlib import Path

NS = 1_000_000_000


def at(time: int) -> str:
    """Return a time of the run (nanoseconds) in seconds with one decimal."""
    return f"{time / NS:.1f} s"


def between(begin: int, end: int) -> str:
    """Return a time span; "at …" if both ends are the same tenth of a second."""
    return f"at {at(begin)}" if at(begin) == at(end) else f"{begin / NS:.1f}–{at(end)}"


def listed(phrases: Iterable[str], conjunction: str = "and") -> str:
    """Join all phrases with commas, and the last one with the conjunction."""
    *first, last = [*phrases] or [""]
    return f"{', '.join(first)} {conjunction} {last}" if first else last


def joined(names: Sequence[str], limit: int = 6) -> str:
    """Return `listed` of the first `limit` names, and say how many more there are."""
    more = [f"{len(names) - limit} more"] if len(names) > limit else []
    return listed([*names[:limit], *more])


def sentence(text: str) -> str:
    """Return a text with a full stop, and with a capital letter unless it begins with a name such as a setting's."""
    text = text.strip()
    if text.partition(" ")[0].isalpha() and text.partition(" ")[0].islower():
        text = text[0].upper() + text[1:]
    return text if not text or text.endswith((".", "!", "?")) else f"{text}."


def capitalized(text: str) -> str:
    """Return a text with a capital first letter, to begin a sentence; the other letters stay as they are."""
    return text[:1].upper() + text[1:]


def plural(noun: str) -> str:
    """Return the regular English plural of a noun: "brokers", "proxies", "witnesses"."""
    if noun.endswith("y") and not noun.endswith(("ay", "ey", "oy", "uy", "standby")):
        return f"{noun[:-1]}ies"
    return f"{noun}es" if noun.endswith(("s", "x", "z", "ch", "sh")) else f"{noun}s"


def many(count: int, one: str, several: str = "") -> str:
    """Return a count with its noun, in the plural if needed: "1 run", "2 runs". `several` is an irregular plural."""
    return f"{count:,} {one if count == 1 else several or plural(one)}"


def first_clause(text: str) -> str:
    """Shorten a text to what precedes its first semicolon or full stop, to stand inside another sentence."""
    clause = re.split(r"; |\.(?: |$)", text)[0]
    return clause[:1].lower() + clause[1:]


def term_text(number: int) -> str:
    """Render a leader's term as the nodes do. A master's epoch has the number of promotions in its upper 32 bits, and
    that of starts in the lower: `1.3` is the third start of the first promoted master."""
    promotions, start = divmod(number, 2**32)
    return f"{promotions}.{start}" if promotions > 0 else str(number)


def spelling_hint(name: str, known: Iterable[str], cutoff: float = 0.6) -> str:
    """Return the end of an error message that suggests the nearest known name; empty if none has a similarity of at
    least `cutoff`, which lies between 0 and 1."""
    return "".join(f"; did you mean {near}?" for near in get_close_matches(name, list(known), 1, cutoff))


# --- Describes an exception in one line.


def crash_text(error: Exception) -> str:
    """Return the type and message of an exception, with the file and line that raised it."""
    last = traceback.extract_tb(error.__traceback__)[-1]
    return f"{type(error).__name__}: {error} ({Path(last.filename).name}:{last.lineno})"
