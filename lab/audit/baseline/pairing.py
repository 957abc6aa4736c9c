"""Finds which topics, clients or clusters of two versions of some files are the same. Pure."""

import re
from collections import defaultdict
from collections.abc import Callable, Hashable, Mapping
from typing import Final, NamedTuple, TypeVar

from lab.settings.formats.entries import Part

SCORED_MAX: Final = 100_000
"""Beyond so many possible pairs, those that are left are paired in the order of their files."""

T = TypeVar("T", bound=Hashable)


class Traits(NamedTuple):
    """What something is recognized by."""

    kind: Hashable  # only things of one kind are the same
    name: Hashable  # empty if it has none
    is_named: bool  # its files state that name, so that it is not another's new one
    path: str
    content: frozenset[str]


def words_in(text: str) -> frozenset[str]:
    """Return the words of a text, which no reformatting changes."""
    return frozenset(re.findall(r"[^\W_]+", text.lower()))


def content_of(part: Part) -> frozenset[str]:
    """Return the keys and the values of some settings."""
    return frozenset(text for name, entry in part.entries.items() for text in (name, f"{name}={entry.value}"))


def likeness(first: frozenset[str], second: frozenset[str]) -> float:
    """Return the share of all items that both sets have."""
    shared = len(first & second)
    return shared / (len(first) + len(second) - shared) if shared else 0.0


def paired(new: Mapping[T, Traits], old: Mapping[T, Traits], *, by_content: bool = True) -> dict[T, T]:
    """Return the former self of each new thing that has one: the one with its name, or else its file, or else
    ``by_content`` the same settings, or else the most similar one. Two that state different names are never paired."""
    marks: list[Callable[[Traits], Hashable]] = [
        lambda traits: traits.name and (traits.name, traits.path),
        lambda traits: traits.name,
        lambda traits: traits.path,
    ]
    marks += [lambda traits: traits.content] if by_content else []
    pairs: dict[T, T] = {}
    for mark in marks:
        pairs |= _with_equal(mark, *_unpaired(new, old, pairs))
    return pairs | _most_similar(*_unpaired(new, old, pairs))


def _unpaired(
    new: Mapping[T, Traits], old: Mapping[T, Traits], pairs: Mapping[T, T]
) -> tuple[dict[T, Traits], dict[T, Traits]]:
    taken = set(pairs.values())
    return {key: new[key] for key in new if key not in pairs}, {key: old[key] for key in old if key not in taken}


def _may_be_same(first: Traits, second: Traits) -> bool:
    return first.kind == second.kind and (first.name == second.name or not (first.is_named and second.is_named))


def _with_equal(mark: Callable[[Traits], Hashable], new: Mapping[T, Traits], old: Mapping[T, Traits]) -> dict[T, T]:
    """Return the pairs of those that are alone on their sides with a mark."""
    sides: dict[Hashable, tuple[list[T], list[T]]] = defaultdict(lambda: ([], []))
    for side, things in enumerate((new, old)):
        for key, traits in things.items():
            if mark(traits):
                sides[traits.kind, mark(traits)][side].append(key)
    alone = ((now[0], before[0]) for now, before in sides.values() if len(now) == len(before) == 1)
    return {now: before for now, before in alone if _may_be_same(new[now], old[before])}


def _most_similar(new: Mapping[T, Traits], old: Mapping[T, Traits]) -> dict[T, T]:
    if len(new) * len(old) > SCORED_MAX:
        return {now: before for now, before in zip(new, old, strict=False) if _may_be_same(new[now], old[before])}
    words = {traits.path: words_in(traits.path) for traits in (*new.values(), *old.values())}
    scores = {
        (now, before): likeness(first.content, second.content) + likeness(words[first.path], words[second.path])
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
