"""Reads the shape of a partition from what stands behind ``partition:``. Pure."""

import re
from typing import Final, NamedTuple

from nemesis.parsing import shapes
from nemesis.parsing.option_values import CatalogueError, nearest_word, unknown_word
from nemesis.parsing.shapes import Shape
from nemesis.parsing.suggest import synonym
from nemesis.targets import PLURALS, ROLE_WORDS, THAT_NODE, is_data_centre
from nemesis.targets import WORDS as TARGET_KEYWORDS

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

_UNTARGETED_SHAPES = {
    shape.word: shape.shape for shape in shapes.SHAPES if shape.takes != "TARGET" and shape.shape is not Shape.NAMED
} | {"majorities-ring": Shape.RING}
TARGETED_SHAPES = {shape.word.removesuffix("-"): shape.shape for shape in shapes.SHAPES if shape.takes == "TARGET"}
_NODE_NUMBER = re.compile(r"-\d+$")  # names of nodes and hosts
_QUOTE_OR_BLANK = re.compile("[ \t\"']")
_MEMBER = re.compile(r"[^\[\]]+")  # not empty, and without brackets


def parse_shape(text: str, asked: str) -> tuple[Shape, str, tuple[tuple[str, ...], ...]]:
    """Parse `asked`, the shape of a partition, such as ``halves``, ``one-way-in:leader`` or ``[[a,b],[c]]``.

    Return the shape, its target (or ""), and the sides listed in brackets (or none). Raises CatalogueError, whose
    message quotes `text`, the whole fault.
    """
    if asked.startswith("["):
        return Shape.NAMED, "", _parse_listed_sides(text, asked)
    if not asked:
        message = f"{text}: name a shape, as in partition:halves or partition:isolate-leader; only --nemesis draws one"
        raise CatalogueError(message)
    name, _, target = asked.partition(":")
    if name in _UNTARGETED_SHAPES:
        _check_no_target(text, name, target)
        return _UNTARGETED_SHAPES[name], target, ()
    if name in TARGETED_SHAPES:
        return TARGETED_SHAPES[name], target or "master", ()
    if name.startswith("isolate-"):
        if target:
            raise CatalogueError(f"{text}: {name} takes no target; to name one, write isolate:{target}")
        return Shape.ISOLATE, _isolated_target(text, name), ()
    _reject_target_as_shape(text, name)
    raise _unknown_shape_error(text, name)


def _check_no_target(text: str, shape_name: str, target: str) -> None:
    """Raise CatalogueError for a text such as ``halves:leader``. Only replication and links may name something."""
    if target and _UNTARGETED_SHAPES[shape_name] not in (Shape.REPLICATION, Shape.LINKS):
        raise CatalogueError(f"{text}: {shape_name} takes no target")


def _reject_target_as_shape(text: str, name: str) -> None:
    """Raise CatalogueError for a text such as ``partition:leader``, and suggest ``isolate-leader``."""
    target = name if name in TARGET_KEYWORDS else synonym(name, TARGET_KEYWORDS)
    if target:
        raise CatalogueError(f"{text}: unknown partition {name}; did you mean isolate-{target}?")


def _unknown_shape_error(text: str, name: str) -> CatalogueError:
    """Return the error for an unknown shape of a partition, which suggests the known ones."""
    known = [*SHAPES, *_UNTARGETED_SHAPES, *TARGETED_SHAPES, "[[client-1],[leader]]"]
    return unknown_word(text, "partition", name, known)


def _isolated_target(text: str, shape_name: str) -> str:
    """Return "leader" for ``isolate-leader``. Raises CatalogueError if the target cannot be valid."""
    target = shape_name.removeprefix("isolate-")
    if target in TARGET_KEYWORDS or is_data_centre(target):
        return target
    _reject_miswritten_target(text, target)
    if not target.isalnum():
        raise _unknown_shape_error(text, shape_name)
    return target  # it may be a role of the system, such as "controller", which is checked later


def _reject_miswritten_target(text: str, target: str) -> None:
    """Raise CatalogueError with the corrected `text` for ``isolate-broker-1`` (no colon) or ``isolate-leadr``."""
    if _NODE_NUMBER.search(target):
        message = f"{text}: a name follows a colon: did you mean isolate:{target}?"
        raise CatalogueError(message, meant=text.replace(f"isolate-{target}", f"isolate:{target}"))
    if keyword := nearest_word(target, TARGET_KEYWORDS):
        message = f"{text}: unknown target {target}; did you mean isolate-{keyword}?"
        raise CatalogueError(message, meant=text.replace(f"isolate-{target}", f"isolate-{keyword}"))


def _parse_listed_sides(text: str, sides_text: str) -> tuple[tuple[str, ...], ...]:
    """Return the sides of a network partition written as ``[[a,b],[c,d]]``. Quotes and blanks are ignored."""
    compact = _QUOTE_OR_BLANK.sub("", sides_text)
    if not (compact.startswith("[[") and compact.endswith("]]")):
        raise CatalogueError(f"{text}: a split is written as [[a,b],[c,d]]")
    side_texts = compact[2:-2].split("],[")
    sides = tuple(tuple(names.split(",")) for names in side_texts)
    members = [name for side in sides for name in side]
    has_valid_names = all(_MEMBER.fullmatch(name) for name in members)
    if len(sides) < 2 or not has_valid_names:
        raise CatalogueError(f"{text}: a split is written as [[a,b],[c,d]], two components at least")
    for name in members:
        _check_member(text, name)
    return sides


def _check_member(text: str, name: str) -> None:
    """Check one entry of a partition such as ``[[client-1],[broker-a/leader]]``.

    Names, roles and ``that-node`` are allowed. Any other keyword, such as ``majority``, raises CatalogueError.
    """
    _group, _, word = name.rpartition("/")
    roles = (*ROLE_WORDS, *PLURALS)
    if word in TARGET_KEYWORDS and word not in (*roles, THAT_NODE):
        raise CatalogueError(f"{text}: {word} is not a role; known: {', '.join(roles)}")


# --- Reads the links of a partition such as ``links:leader>follower-a+follower-a<>follower-b``. Pure.

BOTH_WAYS: Final = "<>"
RIGHTWARD: Final = ">"
LEFTWARD: Final = "<"
FOLLOWER_LETTERS: Final = "a-h"
_LINK: Final = re.compile(r"\s*([^<>\s]+)\s*(<>|>|<)\s*([^<>\s]+)\s*")


class Link(NamedTuple):
    """A link between two targets, on which packets are lost in the directions that the `sign` points to."""

    left: str
    sign: str
    right: str

    def __str__(self) -> str:
        return f"{self.left}{self.sign}{self.right}"

    @property
    def directions(self) -> list[tuple[str, str]]:
        """The source and the destination of the lost packets, for one direction or both."""
        by_sign = {RIGHTWARD: (self.left, self.right), LEFTWARD: (self.right, self.left)}
        return [ends for sign, ends in by_sign.items() if sign in self.sign]


def parse_links(text: str, listed: str) -> tuple[Link, ...]:
    """Return the links in `listed`, such as ``leader>follower+leader<>clients``. Raises CatalogueError, whose message
    quotes `text`, the whole fault."""
    links = []
    for part in listed.split("+"):
        if not (found := _LINK.fullmatch(part)):
            raise CatalogueError(f"{text}: write each link as A>B, A<B or A<>B, with + between two links")
        if found[1] == found[3]:
            raise CatalogueError(f"{text}: {found[1]} is at both ends of a link")
        links.append(Link(*found.groups()))
    return tuple(links)
