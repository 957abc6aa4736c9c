"""Tracks every setting (entry) parsed from a user's files, so that the audit reports each one that it has not checked.

An entry is *judged*, *known to be irrelevant*, or *not judged*. A reader enters all that it parses into the `Ledger`,
and an entry of the first two kinds is then settled. Whatever is still open when the reader is done is not judged. A
reader that forgets a key therefore gets it named, and not passed.
"""

import difflib
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import Enum
from typing import Final, NamedTuple

from lab.advice.findings.forecast import Failure
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.advice.formats.json_files import objects_in
from lab.advice.grouping import grouped
from lab.plan.settings.declared import Declarations
from lab.plan.settings.formats.entries import Entry
from lab.plan.settings.formats.text_files import Place, TextFile, places_text

KEYS_NAMED: Final = 40
"""So many keys with one reason are named, and the rest is counted."""
_SIMILAR_FROM: Final = 0.9

type Members = Mapping[str, Members | None]
"""The known members of a JSON object. Each has those of its own objects, or None if a reader takes it whole."""


class Effect(Enum):
    """What an entry that is not judged may do. The values are its relevance, and the cost and the next step of its
    finding where those of the rule do not fit."""

    NONE = Relevance.MINOR, "the line has no effect", "correct or remove it"
    UNCOVERED = Relevance.MINOR, "", ""  # the server acts on it, and neither a run nor a forecast does
    UNFORECAST = Relevance.MINOR, "only a run shows its effect", "measure it with `lab assess`"
    DECIDING = Relevance.DECIDING, "", ""
    UNKNOWN = Relevance.DECIDING, "it may be refused, or take effect", "correct or remove it"


class Unjudged(NamedTuple):
    """An entry that is not judged. It keeps only a checksum of the value, which may be a secret."""

    key: str
    reason: str  # a clause
    effect: Effect
    place: Place
    digest: str
    is_of_client: bool = False


class Ledger:
    """The entries of one cluster's files."""

    def __init__(self) -> None:
        self._entries: dict[tuple[str, int, str], Entry] = {}
        self._settled: set[tuple[str, int, str]] = set()

    def enter(self, entries: Iterable[Entry]) -> None:
        """Record entries that a file has. Those that it only implies, or that an operator adds, are not the user's."""
        written = (entry for entry in entries if entry.line and not entry.file.place(entry.line).default_of)
        self._entries.update((_identity(entry), entry) for entry in written)

    def enter_json(self, file: TextFile, value: object, known: Members) -> None:
        """Record the members of an object, or of a list of objects, that are not ``known``, at any depth."""
        for members in objects_in(value):
            if unknown := members.keys() - known.keys():
                self.enter(Entry(key, repr(members[key]), file, members.lines[key]) for key in sorted(unknown))
            for key, member in members.items():
                if (inner := known.get(key)) is not None:
                    self.enter_json(file, member, inner)

    def settle(self, entries: Iterable[Entry]) -> None:
        """Record that these entries are judged, known to be irrelevant, or named as not judged."""
        self._settled.update(map(_identity, entries))

    def open_entries(self) -> list[Entry]:
        """Return the entries that nothing has settled."""
        return [entry for identity, entry in self._entries.items() if identity not in self._settled]


def _identity(entry: Entry) -> tuple[str, int, str]:
    """Return what tells an entry from all others. Readers change values, but keep the key as the file spells it."""
    return entry.file.name, entry.line, entry.key


def names_in(text: str) -> frozenset[str]:
    """Return the names in a vendor's list, which has blanks between them."""
    return frozenset(text.split())


def members_named(text: str, **nested: Members) -> Members:
    """Return `Members` from names with blanks between them, and from those whose objects are checked in turn."""
    return dict.fromkeys(text.split()) | nested


def resembles_deciding(key: str, declared: Declarations) -> bool:
    """Return whether a key is another spelling of a deciding setting, as Num_Replicas is of topic.num_replicas."""
    names = [_letters(re.sub(r"^(?:topic|client)\.(?:x-)?", "", one.name)) for one in declared if one.deciding]
    return bool(difflib.get_close_matches(_letters(key.removeprefix("x-")), names, 1, _SIMILAR_FROM))


def _letters(key: str) -> str:
    return re.sub(r"[\W_]", "", key.lower())


def unjudged_items_of(unjudged: Sequence[Unjudged]) -> Iterator[UnjudgedItem]:
    """Yield one unjudged item for each entry that keeps the audit from passing, and one for all others with one
    reason."""
    for (effect, _), entries in grouped(dict.fromkeys(unjudged), lambda one: (one.effect, one.reason)).items():
        by_key = grouped(entries, lambda one: one.key).values()
        parts = tuple(_unjudged_item(same) for same in by_key)
        if effect in (Effect.DECIDING, Effect.UNKNOWN) or len(parts) == 1:
            yield from parts
        else:
            yield _unjudged_item(entries, parts)


def _unjudged_item(entries: Sequence[Unjudged], parts: tuple[UnjudgedItem, ...] = ()) -> UnjudgedItem:
    """Return the unjudged item for entries with one reason. It points at the first."""
    first = entries[0]
    relevance, cost, step = first.effect.value
    keys = places_text((one.key for one in entries), KEYS_NAMED)
    subject = "no forecast covers" if first.effect is Effect.UNFORECAST else "the lab leaves out"
    failures = frozenset({Failure.CONSUMER_DOWN} if first.is_of_client else ())
    return UnjudgedItem(
        UnjudgedKind.SETTING,
        first.place,
        f"{subject} {keys} ({first.reason})",
        relevance,
        step,
        digest=digest_of(*sorted({f"{one.key} {one.digest}" for one in entries})),
        cost=cost,
        harmed_by=(failures,) if first.effect is Effect.DECIDING else (),
        parts=parts,
    )
