"""The interfaces by which a cluster reports what a fault can wait for, such as an election or a lagging replica."""

from collections.abc import Callable, Collection
from dataclasses import dataclass
from enum import StrEnum
from typing import Protocol

from nemesis.timing.log_pattern import LogPattern


class Moment(StrEnum):
    """What may happen to a node while its group elects a leader; the values are the words of plans."""

    ELECTED = "elected"  # it has won an election
    VOTER = "voter"  # it has given its vote to another node


@dataclass(frozen=True, slots=True)
class Election:
    """One such moment of one node."""

    node: str
    group: str
    term: int


class Elections(Protocol):
    """What nodes write about elections, as they write it: faults wait for it."""

    async def next(self, moment: Moment, group: str) -> Election:
        """Wait without a timeout for the next election win or vote (`moment`) in a replica group; "" means any."""
        ...


class Lag(StrEnum):
    """How a replica may lag behind its leader; the values are the words of plans."""

    BEHIND = "behind"
    CATCHING_UP = "catching-up"


@dataclass(frozen=True, slots=True)
class Sighting:
    """A node in the state that a fault has waited for, and the observation that shows it."""

    node: str
    saw: str


class Watch(Protocol):
    """What the nodes of any system show of their state. Each method waits, maybe for ever, for one of ``nodes``; if
    that is empty, for any."""

    async def elected(self, group: str, nodes: Collection[str]) -> Election:
        """Wait until a node begins to report that it leads the group ("": any), counted from the call."""
        ...

    async def lagging(self, lag: Lag, nodes: Collection[str]) -> Sighting:
        """Wait until one of these replicas is behind its leader or catching up, as `lag` says; return which one."""
        ...

    async def logged(self, pattern: LogPattern, nodes: Collection[str]) -> Sighting:
        """Wait until one of these nodes logs a new line that matches the pattern; return the node and what was seen."""
        ...


@dataclass(frozen=True, slots=True)
class SendsSeen:
    """When each send since some moment began, on the clock of the history, and how many of them are acknowledged."""

    begun_ns: tuple[int, ...]
    acknowledged: int
    acknowledged_older: int = 0  # the acknowledgements since then of sends that had begun before


class Sends(Protocol):
    """The sends of the lab's own load."""

    def watch(self, groups: Collection[str]) -> Callable[[], SendsSeen]:
        """Start tracking the sends to these replica groups (all if empty). Return a function that reports them."""
        ...
