"""The base class of a broker's topic and consumer group tables: entries by name, a version, and recent changes. Pure.

The file of a table, slaves and name servers each get only the changes since the state that they have. Creating a topic
therefore costs the same however many there are.
"""

from collections import deque
from collections.abc import Iterable
from itertools import islice
from typing import Final

import msgspec

__all__ = ["DataVersion", "SettingsTable", "TableChanges"]

RECENT_MAX: Final = 1000
"""Changes that a table remembers. Whoever is further behind gets the whole table."""


class DataVersion(msgspec.Struct, frozen=True, rename="camel"):
    """Version of a table. Name servers and slaves ignore a table whose version they know already."""

    counter: int = 0
    timestamp: int = 0
    state_version: int = 0

    def next(self, now_ms: int) -> DataVersion:
        """Return the version after one more change."""
        return DataVersion(self.counter + 1, max(now_ms, self.timestamp), self.state_version)


class TableChanges[T](msgspec.Struct, frozen=True):
    """What turns the table of one version into that of a later one. An entry that is None was deleted."""

    before: DataVersion
    after: DataVersion
    entries: dict[str, T | None]


class SettingsTable[T]:
    """Settings by name. Every change raises the version; the owner of the table saves and registers changes."""

    __slots__ = ("_entries", "_recent", "changes", "version")

    def __init__(self) -> None:
        self._entries: dict[str, T] = {}
        self._recent: deque[tuple[DataVersion, tuple[str, ...]]] = deque(maxlen=RECENT_MAX)
        """The version before each recent change, and the names that it concerned."""
        self.version = DataVersion()
        self.changes = 0
        """Number of changes in this process, loaded tables included. Unlike the version it never decreases."""

    def __len__(self) -> int:
        return len(self._entries)

    def get(self, name: str) -> T | None:
        """Return the settings of this name, or None if it does not exist."""
        return self._entries.get(name)

    def all(self) -> dict[str, T]:
        """Return a copy of all entries by name."""
        return dict(self._entries)

    def names(self) -> list[str]:
        """Return all names, in the order of creation."""
        return list(self._entries)

    def remove(self, name: str, now_ms: int) -> bool:
        """Delete an entry. Returns False if it did not exist."""
        if self._entries.pop(name, None) is None:
            return False
        self._changed((name,), self.version.next(now_ms))
        return True

    def touch(self, now_ms: int) -> None:
        """Raise the version without a change, so that name servers accept the table from a new master."""
        self._changed((), self.version.next(now_ms))

    def changes_since(self, changes: int | None) -> TableChanges[T] | None:
        """Return what has changed since `self.changes` had this value; None if that is not known any more."""
        if changes is None or self.changes - changes > len(self._recent):
            return None
        recent = list(islice(reversed(self._recent), self.changes - changes))[::-1]
        entries = {name: self._entries.get(name) for _, names in recent for name in names}
        return TableChanges(recent[0][0] if recent else self.version, self.version, entries)

    def apply(self, changes: TableChanges[T]) -> None:
        """Make the changes of another copy of this table, and take over its version."""
        for name, entry in changes.entries.items():
            if entry is None:
                self._entries.pop(name, None)
            else:
                self._entries[name] = entry
        self._changed(changes.entries, changes.after)

    def _put(self, name: str, entry: T, now_ms: int) -> None:
        self._entries[name] = entry
        self._changed((name,), self.version.next(now_ms))

    def _replace(self, entries: dict[str, T], version: DataVersion) -> None:
        self._entries = entries
        self.version = version
        self._recent.clear()
        self.changes += 1

    def _changed(self, names: Iterable[str], version: DataVersion) -> None:
        self._recent.append((self.version, tuple(names)))
        self.version = version
        self.changes += 1
