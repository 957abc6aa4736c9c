"""Counts and formats the message ids (keys) that a user's programs print, and splits batches such as "a,b"."""

from collections import Counter
from collections.abc import Collection, Container, Iterable, Mapping, Sequence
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
    """Return a list of keys for a message: the first ones, as many as fit, and the last one. A single long key is
    cut."""
    count = min(len(keys), SHOWN)
    while count > 1 and len(", ".join(keys[:count])) > SHOWN_CHARS:
        count -= 1
    shown = [key if len(key) <= SHOWN_CHARS else f"{key[:SHOWN_CHARS]}…" for key in (*keys[:count], keys[-1])]
    return ", ".join(shown[:-1]) + (f", … {shown[-1]}" if len(keys) > count else "")


def is_among(text: str, keys: Container[str]) -> bool:
    """Return whether an acknowledged text is one of these keys, or a batch of them with commas between them."""
    return text in keys or ("," in text and all(part in keys for part in _split_at_commas(text)))


def _split_at_commas(text: str) -> list[str]:
    """Return the pieces of a printed text between its commas, without the punctuation around them."""
    return [part.strip(DELIMITERS) for part in text.split(",")]


def separate(texts: Iterable[str], known: Container[str]) -> dict[str, list[str]]:
    """Return for each text that a program printed the message keys in it: "a,b" gives ["a", "b"] if it is a batch, and
    otherwise ["a,b"].

    The `known` keys, such as those found in the topic, decide that for all texts together. If few of the texts with a
    known part consist of known parts only, the commas are taken to belong to the keys.
    """
    texts = list(texts)
    with_commas = (text for text in texts if "," in text and "," in text.strip(DELIMITERS))
    batches = {text: _split_at_commas(text) for text in with_commas if text not in known}
    partly_known = [parts for parts in batches.values() if any(part in known for part in parts)]
    complete = sum(all(part in known for part in parts) for parts in partly_known)
    are_batches = complete > 0 and complete >= len(partly_known) * SHARE_MIN
    return {text: batches.get(text, [text]) if are_batches else [text] for text in texts}


def single_keys(printed: Mapping[str, int], known: Container[str]) -> Counter[str]:
    """Return how often each message key was printed, with batches split: {"a,b": 1, "a": 1} gives {"a": 2, "b": 1}.

    Texts are split at commas only if the `known` keys show that the program prints batches.
    """
    if "," not in "".join(printed):  # waits ask this many times a second
        return Counter(printed)
    counts = Counter[str]()
    for text, keys in separate(printed, known).items():
        for key in keys:
            counts[key] += printed[text]
    return counts


def keys_found_too_seldom(acknowledged: Mapping[str, int], found: Mapping[str, int]) -> list[str]:
    """Return the keys that several messages share, and that were found less often than they were acknowledged.

    Messages are taken to share keys if many of the keys that were acknowledged several times were also found several
    times. It is not so for a program that merely prints each line twice: then only messages that were sent again are
    found several times.
    """
    repeated = [key for key, count in acknowledged.items() if count > 1 and found.get(key)]
    are_shared = sum(found[key] > 1 for key in repeated) >= len(repeated) * SHARE_MIN
    too_seldom = (key for key in repeated if found[key] < acknowledged[key])
    return [key for key in too_seldom if are_shared or acknowledged[key] > REPEATS_MAX]


def split_batch(text: str) -> list[str]:
    """Return the non-empty parts of a printed text between its commas: "a, b" gives ["a", "b"], and "a" gives ["a"]."""
    return [key for key in _split_at_commas(text) if key]


def printing_times_by_key(printed_ns: Mapping[str, int]) -> dict[str, int]:
    """Return when each key was printed, given when each text was. A text may be one key, or a batch of keys."""
    if _are_bare_keys(printed_ns := dict(printed_ns)):
        return printed_ns
    times_ns = {}
    for text, t_ns in printed_ns.items():
        for key in (*split_batch(text), text):
            times_ns[key] = t_ns
    return times_ns


def possible_keys(texts: Iterable[str]) -> list[str]:
    """Return every message key that these printed texts may stand for: "a,b" gives "a,b", "a" and "b"."""
    if _are_bare_keys(distinct := dict.fromkeys(texts)):
        return list(distinct)
    return list(dict.fromkeys(key for text in distinct for key in (text, *_split_at_commas(text))))


def _are_bare_keys(texts: Collection[str]) -> bool:
    """Return whether no text is a batch or has punctuation around it. That is usual, and spares splitting each."""
    return "," not in "".join(texts) and [text.strip(DELIMITERS) for text in texts] == list(texts)
