"""Finds the subjects of a NATS interest stream that no consumer's filter matches; such messages are deleted at once."""

import json
from collections.abc import Sequence
from enum import Enum, auto
from typing import Final, NamedTuple

from lab.advice.config_parsing.identities import is_literal
from lab.plan.settings.formats.entries import Part

ANY_TOKEN: Final = "*"
ANY_REST: Final = ">"
_UNNAMED: Final = " "  # stands for a token that no filter names, since none may have a blank

Tokens = Sequence[str]


class Missed(Enum):
    """What the filters miss."""

    NOTHING = auto()
    PART = auto()  # of a subject with wildcards, which producers may never use
    SUBJECT = auto()


class Coverage(NamedTuple):
    """What the consumers of a stream miss, and their filters if they miss anything."""

    missed: Missed = Missed.NOTHING
    filters: frozenset[str] = frozenset()


def coverage_of(stream: Part, consumers: Sequence[Part], candidates: Sequence[Part]) -> Coverage:
    """Compare the subjects of a stream with the filters of its consumers. The ``candidates`` name no stream, and count
    if they match any of its subjects. Nothing is missed where a placeholder or a transformation hides the subjects."""
    subjects = _listed(stream, "subjects")
    filters = {text for consumer in consumers for text in _filters_of(consumer)}
    others = {text for consumer in candidates for text in _filters_of(consumer)}
    if "subject_transform" in stream.entries or not all(map(_is_known, (*subjects, *filters, *others))):
        return Coverage()
    patterns = [subject.split(".") for subject in subjects]
    filters |= {text for text in others if any(_overlap(pattern, text.split(".")) for pattern in patterns)}
    matching = [[text.split(".") for text in filters if _overlap(pattern, text.split("."))] for pattern in patterns]
    if not filters or all(map(_is_covered, patterns, matching, strict=False)):
        return Coverage()
    return Coverage(Missed.PART if all(matching) else Missed.SUBJECT, frozenset(filters))


def subjects_for_programs(name: str, streams: Sequence[Part]) -> list[str]:
    """Return the subjects of a stream's files, and its name, to which the lab publishes, unless they match that.
    Nothing if they have no further subject that the lab can read."""
    subjects = next(filter(None, (_listed(stream, "subjects") for stream in streams)), [])
    subjects = [subject for subject in subjects if is_literal(subject)]
    matches_name = any(_overlap(subject.split("."), [name]) for subject in subjects)
    return [] if subjects in ([], [name]) else subjects + [name] * (not matches_name)


def _is_known(subject: str) -> bool:
    """The subjects of NATS' own features begin with a dollar, as $KV.jobs does."""
    return is_literal(subject.removeprefix("$KV.").removeprefix("$JS.").removeprefix("$O."))


def _filters_of(consumer: Part) -> list[str]:
    return [*_listed(consumer, "filter_subjects"), *consumer.value("filter_subject").split()] or [ANY_REST]


def _listed(part: Part, key: str) -> list[str]:
    """Return the items of a list in JSON. Any other text is one item."""
    text = part.value(key, "[]")
    try:
        items = json.loads(text)
    except ValueError:
        return [text]
    return [*map(str, items)] if isinstance(items, list) else [text]


def _overlap(first: Tokens, second: Tokens) -> bool:
    """Return whether some subject matches two patterns."""
    for left, right in zip(first, second, strict=False):
        if ANY_REST in (left, right):
            return True
        if left != right and ANY_TOKEN not in (left, right):
            return False
    return len(first) == len(second)


def _is_covered(pattern: Tokens, filters: Sequence[Tokens]) -> bool:
    """Return whether the filters together match all subjects of a pattern. They do if they match, for each length, the
    subject that has a token of no filter in place of every wildcard."""
    subject = [_UNNAMED if token in (ANY_TOKEN, ANY_REST) else token for token in pattern]
    further_tokens = max(map(len, filters), default=0) if pattern[-1] == ANY_REST else 0
    return all(
        any(_overlap([*subject, *[_UNNAMED] * count], tokens) for tokens in filters)
        for count in range(further_tokens + 1)
    )
