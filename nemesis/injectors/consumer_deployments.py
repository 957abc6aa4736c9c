"""The interface through which the nemesis changes the members of consumer groups, in a test plan's step `deploy`."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, StrEnum, auto
from typing import Final, Protocol

DEPLOY: Final = "deploy"
CHANGE_S: Final = 60.0
"""How long a member may take to leave or to join. Kafka waits 45 s for a member that has vanished."""


class ConsumerChange(StrEnum):
    """What a deployment does. The values stand in plans and histories."""

    ROLL = "roll"
    STOP = "stop"
    ADD = "add"
    REMOVE = "remove"


@dataclass(frozen=True, slots=True)
class Deployment:
    """One step. Without a `group` it changes all groups. `labels` is a new filter for the load's first topic; it is
    meant for that group, or else for the first one."""

    change: ConsumerChange
    group: str = ""
    labels: tuple[str, ...] = ()


class Duty(Enum):
    """What a member is meant to do."""

    CONSUMING = auto()
    STOPPED = auto()  # it will return
    SPARE = auto()  # it was removed, or has not been added


class Presence(Enum):
    """What a member reports after its last order."""

    LEFT = auto()
    STARTING = auto()
    JOINED = auto()  # a broker has answered it


@dataclass(frozen=True, slots=True, kw_only=True)
class Member:
    """A client thread in a consumer group. The members with the same `consumer` are one instance of an application."""

    thread: int
    consumer: int
    host: str
    group: str
    duty: Duty
    labels: tuple[str, ...] | None  # its filter; None if it does not read the load's first topic


class Consumers(Protocol):
    """The lab's own consumers."""

    lock: asyncio.Lock
    """Held while a step gives orders and waits for their results."""
    filters_are_disjoint: bool
    """Whether the brokers refuse a filter with a label that another group has."""

    def members(self) -> Sequence[Member]:
        """Return all consumer threads, each with the state that it was last told to have; the first group's come
        first."""
        ...

    def order(self, members: Sequence[Member]) -> None:
        """Tell each consumer thread to consume or stop (its `duty`), and with which filter (its `labels`).

        A host that is killed or paused obeys when it runs again.
        """
        ...

    def presence(self, member: Member) -> Presence | None:
        """Return whether a consumer thread has left, is starting or has joined; None if it has not reported since
        `order`."""
        ...
