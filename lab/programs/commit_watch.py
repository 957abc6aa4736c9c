"""Tells from two states of the consumer groups whether a consumer has committed in between. Pure."""

from collections.abc import Sequence
from enum import Enum, auto

from checkers.programs.observations import GroupState

Queue = tuple[str, str | None, int | None]
"""A consumer group, a partition and a queue id. Without a partition it stands for a group that has no positions."""


class Commit(Enum):
    """What the brokers show of a commit."""

    NONE = auto()
    LIKELY = auto()  # a backlog has shrunk, or a position has appeared
    CERTAIN = auto()  # a position has advanced


class CommitWatch:
    """Takes the states at the beginning and at the end of a consumer's pause. Queues that have advanced in the pause
    are those of other consumers, and do not count."""

    def __init__(self, at_pause: Sequence[GroupState], at_resumption: Sequence[GroupState]) -> None:
        self._before = _progress(at_resumption)
        self._of_others = _advanced(_progress(at_pause), self._before)

    def commit(self, groups: Sequence[GroupState]) -> Commit:
        """Return what this later state shows of a commit since the pause."""
        advanced = _advanced(self._before, _progress(groups)) - self._of_others
        if any(partition is not None for _, partition, _ in advanced.intersection(self._before)):
            return Commit.CERTAIN
        return Commit.LIKELY if advanced else Commit.NONE


def _advanced(earlier: dict[Queue, int], later: dict[Queue, int]) -> set[Queue]:
    return {queue for queue, progress in later.items() if progress > earlier.get(queue, 0)}


def _progress(groups: Sequence[GroupState]) -> dict[Queue, int]:
    """Return numbers that a commit raises: the oldest pending position of each queue, or else the negated backlog."""
    progress: dict[Queue, int] = {}
    for group in groups:
        if group.ranges is None:
            progress[group.group, None, None] = -group.unacknowledged
        for span in group.ranges or ():
            queue = (group.group, span.partition, span.queue_id)
            progress[queue] = min(span.first, progress.get(queue, span.first))
    return progress
