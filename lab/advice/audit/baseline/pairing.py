"""For `lab audit --baseline`: matches the topics, clients and clusters of the old files with those of the new ones.

Pure.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Hashable, Mapping
from typing import Final, NamedTuple

from lab.plan.settings.formats.entries import Part

SCORED_MAX: Final = 100_000
"""Beyond so many possible pairs, those that are left are paired in the order of their files."""


class Traits(NamedTuple):
    """The properties by which a topic, a client or a cluster is recognized in another version of the files."""

    kind: Hashable  # only things of one kind are the same
    name: Hashable  # empty if it has none
    is_named: bool  # its files state that name, so something with another stated name is something else
    path: str
    content: frozenset[str]


def word_set(text: str) -> frozenset[str]:
    """Return the words of a text, which no reformatting changes."""
    return frozenset(re.findall(r"[^\W_]+", text.lower()))


def settings_set(part: Part) -> frozenset[str]:
    """Return the settings of a part of a file as a set of "KEY" and "KEY=VALUE" texts, which `likeness` compares."""
    return frozenset(text for name, entry in part.entries.items() for text in (name, f"{name}={entry.value}"))


def likeness(first: frozenset[str], second: frozenset[str]) -> float:
    """Return how similar two sets are, from 0 to 1: the size of their intersection divided by that of their union."""
    shared = len(first & second)
    return shared / (len(first) + len(second) - shared) if shared else 0.0


def pair_with_baseline[T: Hashable](
    new: Mapping[T, Traits], old: Mapping[T, Traits], *, by_content: bool = True
) -> dict[T, T]:
    """Match the topics, clients or clusters of a ``new`` version with those of the ``old`` one. Return the old key for
    each new key that has a counterpart.

    Pairs are made by name, then by file, then (with ``by_content``) by equal settings, and last by similarity. Two
    things whose files state different names are never paired.
    """
    key_functions: list[Callable[[Traits], Hashable]] = [
        lambda traits: traits.name and (traits.name, traits.path),
        lambda traits: traits.name,
        lambda traits: traits.path,
    ]
    if by_content:
        key_functions.append(lambda traits: traits.content)
    pairs: dict[T, T] = {}
    for key_function in key_functions:
        pairs |= _pair_by_key(key_function, *_unpaired(new, old, pairs))
    return pairs | _pair_by_similarity(*_unpaired(new, old, pairs))


def _unpaired[T: Hashable](
    new: Mapping[T, Traits], old: Mapping[T, Traits], pairs: Mapping[T, T]
) -> tuple[dict[T, Traits], dict[T, Traits]]:
    """Return the entries of ``new`` and of ``old`` that are not yet in ``pairs``, which maps new keys to old ones."""
    taken = set(pairs.values())
    return {key: new[key] for key in new if key not in pairs}, {key: old[key] for key in old if key not in taken}


def _may_be_same(first: Traits, second: Traits) -> bool:
    """Return whether two things may be paired: they are of one kind, and do not both state different names."""
    return first.kind == second.kind and (first.name == second.name or not (first.is_named and second.is_named))


def _pair_by_key[T: Hashable](
    key_function: Callable[[Traits], Hashable], new: Mapping[T, Traits], old: Mapping[T, Traits]
) -> dict[T, T]:
    """Return the old thing for each new thing that has the same ``key_function`` value, such as the same name. Empty
    values are skipped, and so are those that several things of one version share."""
    by_key: dict[Hashable, tuple[list[T], list[T]]] = defaultdict(lambda: ([], []))
    for side, things in enumerate((new, old)):
        for thing, traits in things.items():
            if key := key_function(traits):
                by_key[traits.kind, key][side].append(thing)
    unique = ((now[0], before[0]) for now, before in by_key.values() if len(now) == len(before) == 1)
    return {now: before for now, before in unique if _may_be_same(new[now], old[before])}


def _pair_by_similarity[T: Hashable](new: Mapping[T, Traits], old: Mapping[T, Traits]) -> dict[T, T]:
    """Pair new things with old ones greedily, beginning with the most similar settings and paths. With more than
    `SCORED_MAX` possible pairs, scoring is too slow, and they are paired in their order."""
    if len(new) * len(old) > SCORED_MAX:
        return {now: before for now, before in zip(new, old, strict=False) if _may_be_same(new[now], old[before])}
    path_words = {traits.path: word_set(traits.path) for traits in (*new.values(), *old.values())}
    scores = {
        (now, before): likeness(first.content, second.content)
        + likeness(path_words[first.path], path_words[second.path])
        for now, first in new.items()
        for before, second in old.items()
        if _may_be_same(first, second)
    }
    pairs: dict[T, T] = {}
    taken: set[T] = set()
    for now, before in sorted(scores, key=lambda pair: -scores[pair]):
        if now not in pairs and before not in taken:
            pairs[now] = before
            taken.add(before)
    return pairs
