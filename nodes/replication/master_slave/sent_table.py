"""Tracks the versions of a metadata table, such as the topics, that a master sends, and encodes them for slaves. Pure.

It keeps the state that was sent last, and the frames that bring a slave to it.
"""

from nodes.replication.master_slave.frame_types import Meta, MetaChanges, TableKind
from nodes.replication.master_slave.frames import encode
from nodes.replication.master_slave.ports import PrimaryTables

__all__ = ["SentTable"]


class SentTable:
    """Numbers the states of a table by `sequence`, and encodes each frame once for all replicas.

    After `advance`, every replica must get a `frame` before the table changes again.
    """

    def __init__(self, kind: TableKind, tables: PrimaryTables) -> None:
        self.kind = kind
        self.sequence = 0
        self.at = float("-inf")
        """When the newest state was sent."""
        self._tables = tables
        self._version: int | None = None
        self._version_before: int | None = None
        self._frames: dict[bool, bytes] = {}

    def is_outdated(self) -> bool:
        """Tell whether the table has changed since it was sent."""
        return self._tables.version(self.kind) != self._version

    def send_again(self) -> None:
        """Let the table count as changed."""
        self._version = None

    def advance(self, now: float) -> None:
        """Make the table as it is now the newest state."""
        if self.is_outdated():
            self._version_before = self._version
            self._version = self._tables.version(self.kind)
            self.sequence += 1
            self.at = now
            self._frames = {}

    def frame(self, *, changes_only: bool) -> bytes:
        """Return the newest state as a frame; with `changes_only`, if possible as the changes since the state before.

        Raises FrameError if it is too large.
        """
        if changes_only not in self._frames:
            changes = self._tables.changes_since(self.kind, self._version_before) if changes_only else None
            if changes is not None:
                self._frames[changes_only] = encode(MetaChanges(self.kind, self.sequence, changes))
            elif changes_only:
                return self.frame(changes_only=False)
            else:
                self._frames[changes_only] = encode(Meta(self.kind, self.sequence, self._tables.snapshot(self.kind)))
        return self._frames[changes_only]
