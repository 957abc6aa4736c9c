"""Reads the shape of a partition from what stands behind ``partition:``. Pure."""

from __future__ import annotations

import re

from nemesis import shapes
from nemesis.option_values import CatalogueError, destructive_names, unknown_word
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
    """Parse `asked`, the shape of a partition, such as ``halves``, ``one-way-in:leader`` or ``[[a,b],[c]]``.

    Return the shape, its target (or ""), and the sides listed in brackets (or none). Raises CatalogueError, whose
    message quotes `text`, the whole fault.
    """
    if asked.startswith("["):
        return Shape.NAMED, "", _parse_components(text, asked)
    name, _, target = asked.partition(":")
    if name in _PLAIN_SHAPES:
        shape = _PLAIN_SHAPES[name]
        if target and shape is not Shape.REPLICATION:
            raise CatalogueError(f"{text}: {name} takes no target")
        return shape, target, ()
    if name in TARGETED_SHAPES:
        return TARGETED_SHAPES[name], target or "master", ()
    if name.startswith("isolate-"):
        if isolated := _isolated_target(text, name.removeprefix("isolate-")):
            return Shape.ISOLATE, isolated, ()
    elif suggested_target := (name if name in WORDS else synonym(name, WORDS)):
        raise CatalogueError(f"{text}: unknown partition {name}; did you mean isolate-{suggested_target}?")
    known = [*SHAPES, *_PLAIN_SHAPES, *TARGETED_SHAPES, "[[client-1],[leader]]"]
    raise unknown_word(text, "partition", name or "(none)", known)


def _isolated_target(text: str, target: str) -> str | None:
    """Return the target of ``isolate-TARGET`` if it can be valid, or else None.

    Raises CatalogueError with a corrected fault `text` if the target is a node's name or a misspelt word.
    """
    if target in WORDS or is_data_centre(target):
        return target
    if _NUMBERED.search(target):
        message = f"{text}: a name follows a colon: did you mean isolate:{target}?"
        raise CatalogueError(message, text.replace(f"isolate-{target}", f"isolate:{target}"))
    if suggested_target := suggestion(target, WORDS, grave=destructive_names()):
        message = f"{text}: unknown target {target}; did you mean isolate-{suggested_target}?"
        raise CatalogueError(message, text.replace(f"isolate-{target}", f"isolate-{suggested_target}"))
    may_be_role_of_system = target.isalnum()  # `check_names` finds out whether it is
    return target if may_be_role_of_system else None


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
    _group, _, word = name.rpartition("/")  # as in broker-a/leader
    role_words = (*ROLE_WORDS, *PLURALS)
    if word in WORDS and word not in (*role_words, THAT_NODE):
        raise CatalogueError(f"{text}: {word} is not a role; known: {', '.join(role_words)}")
