"""Tells from consecutive states of the consumer groups whether a consumer has committed in between. Pure."""

from collections.abc import Sequence
from enum import Enum, auto

from checkers.programs.observations import GroupState

Queue = tuple[str, str | None, int | None]
"""A consumer group, a partition and a queue id. Without a partition it stands for a group that has no positions."""


class Commit(Enum):
    """What the brokers show of a commit."""

    NONE = auto()
    LIKELY = auto()  # a backlog has shrunk or ended, or a position has appeared
    CERTAIN = auto()  # a position has advanced


class CommitWatch:
    """Begins with the state at which a consumer was frozen. Queues that advance in one of its pauses are those of other
    consumers, and do not count."""

    def __init__(self, groups: Sequence[GroupState]) -> None:
        self._groups = groups
        self._of_others: set[Queue] = set()

    def end_pause(self, groups: Sequence[GroupState]) -> None:
        """Take the next state, before which the consumer has not run."""
        self._of_others.update(self._advanced_queues(groups))

    def commit(self, groups: Sequence[GroupState]) -> Commit:
        """Take the next state, and return what it shows of a commit since the last one."""
        own = {commit for queue, commit in self._advanced_queues(groups).items() if queue not in self._of_others}
        return next((commit for commit in (Commit.CERTAIN, Commit.LIKELY) if commit in own), Commit.NONE)

    def positions_since(self, groups: Sequence[GroupState]) -> int:
        """Return by how many positions the consumer's commits have advanced from an earlier state to the last one."""
        earlier = _progress(groups)
        later = _progress(self._groups)
        own = (earlier.keys() & later.keys()) - self._of_others
        return sum(later[queue] - earlier[queue] for queue in own if queue[1] is not None)

    def _advanced_queues(self, groups: Sequence[GroupState]) -> dict[Queue, Commit]:
        """Return the queues that show a commit in the next state. An empty one means that the brokers have not
        answered, so the last state stays."""
        if not groups:
            return {}
        earlier = _progress(self._groups)
        later = _progress(groups)
        had_positions = _groups_with_positions(self._groups)
        has_positions = _groups_with_positions(groups)
        self._groups = groups
        advanced = {}
        for queue in earlier.keys() | later.keys():
            group, partition, _ = queue
            if queue not in later:
                if partition is not None and group in has_positions:  # nothing is pending in it any more
                    advanced[queue] = Commit.LIKELY
            elif queue not in earlier:
                if later[queue] > 0 and group not in had_positions:  # or else it has only got a new message
                    advanced[queue] = Commit.LIKELY
            elif later[queue] > earlier[queue]:
                advanced[queue] = Commit.LIKELY if partition is None else Commit.CERTAIN
        return advanced


def _groups_with_positions(groups: Sequence[GroupState]) -> set[str]:
    return {group.group for group in groups if group.ranges is not None}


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
