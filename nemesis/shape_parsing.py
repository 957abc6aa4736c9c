"""Reads the shape of a partition from what stands behind ``partition:``. Pure."""

from __future__ import annotations

import re

from nemesis import shapes
from nemesis.option_values import CatalogueError, grave_words, unknown_word
from nemesis.shapes import Shape
from nemesis.suggest import suggestion, synonym
from nemesis.targets import PLURALS, ROLE_WORDS, THAT_NODE, WORDS, is_data_centre

SHAPES = (
    "halves",
    "isolate-one",
    "isolate-master",
    "isolate-slave",
    "isolate-client",
    "ring",
    "bridge",
    "one-way-in:master",
    "one-way-out:master",
    "namesrvs",
    "replication",
)
"""The partition shapes without names in them, as specs write them behind ``partition:``."""

_PLAIN_SHAPES = {
    shape.word: shape.shape for shape in shapes.SHAPES if shape.takes != "TARGET" and shape.shape is not Shape.NAMED
} | {"majorities-ring": Shape.RING}
TARGETED_SHAPES = {shape.word.removesuffix("-"): shape.shape for shape in shapes.SHAPES if shape.takes == "TARGET"}
_NUMBERED = re.compile(r"-\d+$")  # names of nodes and hosts
_QUOTE_OR_BLANK = re.compile("[ \t\"']")
_MEMBER = re.compile(r"[^\[\]]+")  # not empty, and without brackets


def parse_shape(text: str, asked: str) -> tuple[Shape, str, tuple[tuple[str, ...], ...]]:
    """Return the shape, its target, and the components of a split that is written out. Raises CatalogueError."""
    if asked.startswith("["):
        return Shape.NAMED, "", _parse_components(text, asked)
    name, _, word = asked.partition(":")
    if name in _PLAIN_SHAPES:
        shape = _PLAIN_SHAPES[name]
        if word and shape is not Shape.REPLICATION:
            raise CatalogueError(f"{text}: {name} takes no target")
        return shape, word, ()
    if name in TARGETED_SHAPES:
        return TARGETED_SHAPES[name], word or "master", ()
    head, dash, tail = name.partition("-")
    if head == "isolate" and dash:
        if tail in WORDS or is_data_centre(tail):
            return Shape.ISOLATE, tail, ()
        if _NUMBERED.search(tail):
            words = f"{text}: a name follows a colon: did you mean isolate:{tail}?"
            raise CatalogueError(words, text.replace(f"isolate-{tail}", f"isolate:{tail}"))
        if meant := suggestion(tail, WORDS, grave=grave_words()):
            words = f"{text}: unknown target {tail}; did you mean isolate-{meant}?"
            raise CatalogueError(words, text.replace(f"isolate-{tail}", f"isolate-{meant}"))
        if tail.isalnum():  # it may be a role of the system, which `check_names` finds out
            return Shape.ISOLATE, tail, ()
    elif meant := name if name in WORDS else synonym(name, WORDS):
        raise CatalogueError(f"{text}: unknown partition {name}; did you mean isolate-{meant}?")
    known = [*SHAPES, *_PLAIN_SHAPES, *TARGETED_SHAPES, "[[client-1],[leader]]"]
    raise unknown_word(text, "partition", name or "(none)", known)


def _parse_components(text: str, asked: str) -> tuple[tuple[str, ...], ...]:
    """Return the components of a split such as ``[[a,b],[c,d]]``. Quotes and blanks are ignored."""
    compact = _QUOTE_OR_BLANK.sub("", asked)
    if not (compact.startswith("[[") and compact.endswith("]]")):
        raise CatalogueError(f"{text}: a split is written as [[a,b],[c,d]]")
    component_texts = compact[2:-2].split("],[")
    components = tuple(tuple(names.split(",")) for names in component_texts)
    members = [name for component in components for name in component]
    has_valid_names = all(_MEMBER.fullmatch(name) for name in members)
    if len(components) < 2 or not has_valid_names:
        raise CatalogueError(f"{text}: a split is written as [[a,b],[c,d]], two components at least")
    for name in members:
        _check_member(text, name)
    return components


def _check_member(text: str, name: str) -> None:
    """Raise CatalogueError if a member of a split is a target word that names no role, such as ``majority``."""
    word = name.rpartition("/")[2]
    role_words = (*ROLE_WORDS, *PLURALS)
    if word in WORDS and word not in (*role_words, THAT_NODE):
        raise CatalogueError(f"{text}: {word} is not a role; known: {', '.join(role_words)}")
