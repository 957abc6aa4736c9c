"""Guesses from a history file's first events which field is the process, the type, the value and so on."""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from checkers.linearizability.formats.calls import Ignored
from checkers.linearizability.formats.fields import (
    KNOWN,
    OBJECTS,
    OURS,
    SELF_EVIDENT,
    WORDS,
    Fields,
    as_word,
    normalized,
)
from checkers.linearizability.formats.recording import TYPE_NUMBER

ABSENT: Final = object()
VALUES_KEPT: Final = 1000
"""How many different values of an ignored member are remembered."""


@dataclass(slots=True)
class MemberNames:
    """The members of a file by the format's own names, and the members that name the object of an operation."""

    members: dict[str, str]
    objects: tuple[str, ...] = ()
    types: Mapping[str, str] = field(default_factory=dict)
    ignored: dict[str, Ignored] = field(default_factory=dict)
    _known: frozenset[str] = frozenset()

    @classmethod
    def detect(cls, events: Iterable[Mapping[str, Any]], fields: Fields) -> MemberNames:
        """Detect the names from the first events of a file and the names that the user gave."""
        events = list(events)
        present = Counter(name for event in events for name in event if isinstance(name, str))
        members: dict[str, str] = {}
        for our_name in OURS:
            their_name = fields.members.get(our_name)
            if their_name is None:
                their_name = (
                    our_name
                    if our_name in present
                    else _alias(our_name, present, {*members.values(), *fields.members.values()})
                )
            if their_name:
                members[our_name] = their_name
        if "outcome" not in fields.members and (outcome_member := members.get("outcome")):
            words = [event[outcome_member] for event in events if event.get(outcome_member) is not None]
            if not all(outcome(word, fields.types) for word in words):
                del members["outcome"]  # this member does not tell how operations ended
        key = members.pop("key", None)
        objects: tuple[str, ...] = ()
        if key is not None:
            objects = tuple(key.split("+"))
        elif "key" not in fields.members:
            used = set(members.values())
            objects = tuple(name for name in present if normalized(name) in OBJECTS and name not in used)
        return cls(members, objects, fields.types)

    def get(self, event: Mapping[str, Any], ours: str) -> Any:
        """Return a member of an event by the format's own name, or `ABSENT`."""
        their_name = self.members.get(ours)
        return ABSENT if their_name is None else member_of(event, their_name)

    def key(self, event: Mapping[str, Any]) -> Any:
        """Return what names the object of an event: one value, a list if several members do, None if there is none."""
        if len(self.objects) == 1:
            object_names = member_of(event, self.objects[0])
            return None if object_names is ABSENT else object_names
        object_names = [member_of(event, name) for name in self.objects]
        return (
            None
            if all(name is ABSENT or name is None for name in object_names)
            else [None if name is ABSENT else name for name in object_names]
        )

    def others(self, line: int, event: Mapping[str, Any]) -> dict[str, Any] | None:
        """Return the plain values of members that may name an object, and record all members that are ignored."""
        if not self._known:
            names = (*self.members.values(), *self.objects, "origin")
            self._known = frozenset((*names, *(name.partition(".")[0] for name in self.members.values())))
        if event.keys() <= self._known:
            return None
        candidates = {}
        for name, value in event.items():
            if name in self._known:
                continue
            ignored = self.ignored.get(name) or self.ignored.setdefault(str(name), Ignored(line))
            is_plain = value is None or isinstance(value, str | int | float)
            if len(ignored.values) < VALUES_KEPT:
                ignored.values.add(value if is_plain else repr(value)[:200])
            if is_plain and value is not None and normalized(str(name)) not in SELF_EVIDENT:
                candidates[str(name)] = value
        return candidates or None

    def has_unknown(self, event: Mapping[str, Any]) -> bool:
        """Tell whether an event that `others` has seen has a member of unknown meaning with a value."""
        return any(
            name in self.ignored and value is not None and normalized(name) not in SELF_EVIDENT
            for name, value in event.items()
        )

    def kind(self, word: Any) -> str | None:
        """Return what the word for a type means: `invoke`, `ok`, `fail`, `info` or `done`; None for an unknown word."""
        return outcome(word, self.types)

    def loosely_failed(self, word: Any) -> bool:
        """Tell whether a word says that an operation failed, but not for certain that it never took effect."""
        return isinstance(word, str) and word != "fail" and word not in self.types and self.kind(word) == "fail"


def outcome(word: Any, types: Mapping[str, str]) -> str | None:
    """Return what a word tells about an operation's outcome. "Not successful" is `info`: it may have taken effect."""
    if word.__class__ is bool:
        return types.get(as_word(word)) or ("ok" if word else "info")
    if word.__class__ is int:
        return types.get(str(word))
    if not isinstance(word, str):
        return None
    return types.get(word) or (word if word in TYPE_NUMBER else WORDS.get(normalized(word)))


def _alias(our_name: str, present: Counter[str], used: set[str]) -> str | None:
    for known in (our_name, *KNOWN.get(our_name, ())):
        for name in present:
            if normalized(name) == known and name not in used:
                return name
    return None


def member_of(event: Mapping[str, Any], name: str) -> Any:
    """Return a member of an event, or for a name with points a member of a member; `ABSENT` where there is none."""
    if name in event:
        return event[name]
    value: Any = event
    for part in name.split("."):
        if not isinstance(value, dict) or part not in value:
            return ABSENT
        value = value[part]
    return value
