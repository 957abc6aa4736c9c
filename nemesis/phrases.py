"""Describes a fault in English for reports: ``kill:leader`` becomes "kill of the leader". Pure."""

import re
from collections.abc import Sequence
from typing import Final

from nemesis.kind import Kind
from nemesis.targets import PLURALS, TARGETS
from nemesis.vocabulary import declared_kind, is_declared, kind_of

_PHRASE_BY_TARGET: Final = {target.word: target.phrase for target in TARGETS}
ROLES_NAMED: Final = ("leader", "follower", "master", "slave")
"""The target words that stay beside the name of their node, as in "the leader broker-a-2"."""
_OUTSIDE_BRACKETS: Final = re.compile(r"(?:\[\[.*\]\]|[^,])+")


def phrase_of(text: str, nodes: Sequence[str] = ()) -> str:
    """Return a fault as a noun without its article: "kill of the leader" for ``kill:leader,window=replication``.

    If `nodes`, the ones that the fault has hit, is a single one, the phrase names it. A kind that declares no phrase
    keeps its text.
    """
    text = text.strip().removesuffix(":")
    word = kind_of(text)
    if not is_declared(word) or not (kind := declared_kind(word)).phrase:
        return text
    parts = [part.strip() for part in _OUTSIDE_BRACKETS.findall(text.removeprefix(word).removeprefix(":"))]
    target = parts.pop(0) if parts and "=" not in parts[0] else kind.target
    phrase, target = _phrase_and_target(kind, target, parts)
    return phrase.replace("{}", _targets_phrase(target, nodes))


def _phrase_and_target(kind: Kind, target: str, options: Sequence[str]) -> tuple[str, str]:
    """Return the declared phrase that fits a fault best, and the target without a word of the kind before it."""
    for word, phrase in kind.phrases_by_word.items():
        if target.startswith(word):
            return phrase, target.removeprefix(word).lstrip("-:")
    given = {*options, *(option.partition("=")[0] for option in options)}
    return next((phrase for option, phrase in kind.phrases_with.items() if option in given), kind.phrase), target


def _targets_phrase(target: str, nodes: Sequence[str]) -> str:
    """Return a target such as ``broker-a/leader+client`` in words, or the sides of a partition such as ``a],[b]]``."""
    if target.endswith("]]"):
        first_side, *other_sides = (side.replace(",", "+") for side in re.findall(r"[^][,][^][]*", target))
        first = _targets_phrase(first_side, nodes)  # a partition records its first side as its nodes
        others = [_targets_phrase(side, ()) for side in other_sides]
        return f"{first} from {' and from '.join(others) or 'the rest'}"
    parts = [part.strip() for part in target.split("+")]
    node = nodes[0] if len(nodes) == len(parts) == 1 else ""
    return " and ".join(_target_phrase(part, node) for part in parts)


def _target_phrase(target: str, node: str) -> str:
    """Return one target in words, with the `node` that it has turned out to be, if any. A name stays as it is."""
    group, _, word = target.rpartition("/")
    if word not in PLURALS and word not in _PHRASE_BY_TARGET:
        return target
    if node:
        return f"the {word} {node}" if word in ROLES_NAMED else node
    phrase = _PHRASE_BY_TARGET.get(word) or _plural_phrase(word)
    return f"{phrase} of {group}" if group else phrase


def _plural_phrase(word: str) -> str:
    """Return a word of `PLURALS` as a phrase: "all name servers" for ``namesrvs``."""
    singular = PLURALS[word]
    noun = _PHRASE_BY_TARGET[singular].partition(" ")[2]
    return f"all {word}" if noun == singular else f"all {noun}s"
