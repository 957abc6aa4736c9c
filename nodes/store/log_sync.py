"""One sync of the commit log, from its beginning to its end."""

from __future__ import annotations

from collections.abc import Callable

from nodes.store.commit_log import Segment


class LogSync:
    """A sync that is running. A store has at most one, and it covers what was written before it began."""

    __slots__ = ("end", "folders", "generation", "segments", "waiters")

    def __init__(self, segments: list[Segment], folders: list[str], end: int, generation: int) -> None:
        self.segments = segments
        self.folders = folders
        self.end = end
        """The log offset up to which it makes the log durable."""
        self.generation = generation
        """That of the log when it began. If the log was cut since, `end` means nothing any more."""
        self.waiters: list[Callable[[], None]] = []
        """Called when it has ended, whatever the result."""
