"""Counts and names the keys that programs print, alone or in batches."""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterable, Mapping, Sequence
from typing import Final

SHOWN: Final = 10
SHOWN_CHARS: Final = 100
"""How many characters the shown keys may have together. Pytest shows 640 characters of an explanation, in 8 lines."""
SHARE_MIN: Final = 0.25
"""From this share of the keys on, a pattern (several messages with the same key, keys in another place) is taken for
intended, and below it for chance."""
REPEATS_MAX: Final = 5
"""A program may print the key of one message so often: to several logs, or again after restarts."""
DELIMITERS: Final = " \t.,;:[](){}<>'\""
"""Characters that surround keys in a line of output and do not belong to them."""


def keys_text(keys: Sequence[str]) -> str:
    """Return the first keys and the last one, as many as fit; a single long key is cut."""
    count = min(len(keys), SHOWN)
    while count > 1 and len(", ".join(keys[:count])) > SHOWN_CHARS:
        count -= 1
    shown = [key if len(key) <= SHOWN_CHARS else f"{key[:SHOWN_CHARS]}…" for key in (*keys[:count], keys[-1])]
    return ", ".join(shown[:-1]) + (f", … {shown[-1]}" if len(keys) > count else "")


def is_among(text: str, keys: Container[str]) -> bool:
    """Return whether an acknowledged text is one of these keys, or a batch of them with commas between them."""
    return text in keys or ("," in text and all(part in keys for part in _parts(text)))


def _parts(text: str) -> list[str]:
    return [part.strip(DELIMITERS) for part in text.split(",")]


def separate(texts: Iterable[str], known: Container[str]) -> dict[str, list[str]]:
    """Return for each printed text the keys that it names, given the keys that are `known` from elsewhere.

    A program may print the keys of a batch as one text, with commas between them. If few of the texts with a known part
    consist of known parts only, the commas are taken for something else, and the whole texts count as keys.
    """
    texts = list(texts)
    batches = {text: _parts(text) for text in texts if text not in known and "," in text.strip(DELIMITERS)}
    partly_known = [parts for parts in batches.values() if any(part in known for part in parts)]
    complete = sum(all(part in known for part in parts) for parts in partly_known)
    are_batches = complete > 0 and complete >= len(partly_known) * SHARE_MIN
    return {text: batches.get(text, [text]) if are_batches else [text] for text in texts}


def single_keys(printed: Mapping[str, int], known: Container[str]) -> Counter[str]:
    """Return how often each key was printed, alone or in a batch; see `separate`."""
    counts = Counter[str]()
    for text, keys in separate(printed, known).items():
        for key in keys:
            counts[key] += printed[text]
    return counts


def found_too_seldom(acknowledged: Mapping[str, int], found: Mapping[str, int]) -> list[str]:
    """Return the keys that were found, but less often than they were acknowledged, if messages share keys.

    That is assumed if many of the keys that were acknowledged several times were also found several times. It is not so
    for a program that merely prints each line twice: then only messages that were sent again are found several times.
    """
    repeated = [key for key, count in acknowledged.items() if count > 1 and found.get(key)]
    are_shared = sum(found[key] > 1 for key in repeated) >= len(repeated) * SHARE_MIN
    too_seldom = (key for key in repeated if found[key] < acknowledged[key])
    return [key for key in too_seldom if are_shared or acknowledged[key] > REPEATS_MAX]


def keys_of_batch(text: str) -> list[str]:
    """Return the keys that a printed text names if it is a batch, and otherwise the text."""
    return [key for key in _parts(text) if key]


def times_of_keys(printed_ns: Mapping[str, int]) -> dict[str, int]:
    """Return when each key was printed, alone or in a batch, from when each text was."""
    return {key: t_ns for text, t_ns in dict(printed_ns).items() for key in (*keys_of_batch(text), text)}


def possible_keys(texts: Iterable[str]) -> list[str]:
    """Return every key that these printed texts may stand for."""
    return list(dict.fromkeys(key for text in texts for key in (text, *_parts(text))))
