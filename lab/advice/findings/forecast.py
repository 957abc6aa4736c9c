"""Types for the loss and the outage that `lab audit` predicts for one failure scenario. None of it is measured."""

from collections.abc import Collection
from dataclasses import dataclass
from enum import Enum, IntEnum, auto
from typing import Any, Final


class Failure(Enum):
    """What happens in an event, as far as forecasts and findings depend on it. An event may have several."""

    BROKER_DOWN = auto()  # one broker at a time does not serve
    ALL_DOWN = auto()
    PROCESS_ENDS = auto()
    REBOOT = auto()  # without a sync
    DISK_LOST = auto()
    REPLACEMENT = auto()  # each node gets a new container, if it has one
    LEADER_ALONE = auto()  # clients reach the leader, and its followers do not
    SECOND_FAILURE = auto()  # two independent failures overlap
    CONSUMER_DOWN = auto()
    QUICK_RESTART = auto()  # the leader is back before a failover
    FOLLOWER_DOWN = auto()
    FROZEN = auto()  # a node goes on later with all that it had in its memory
    DISK_SLOW = auto()
    DISK_FULL = auto()


WITH_DISK: Final = (frozenset({Failure.DISK_LOST}),)
WITH_CONTAINER: Final = (frozenset({Failure.REPLACEMENT}), frozenset({Failure.ALL_DOWN, Failure.REBOOT}))
"""The failures in which a node loses its disk, and those in which every node may get a new container."""


class Scope(Enum):
    """How much fails at once."""

    ONE = auto()  # one node, disk, link, client or availability zone at a time
    TWO = auto()  # two independent failures overlap
    ALL = auto()  # all brokers


def scope_of(failures: Collection[Failure]) -> Scope:
    """Return the scope of an event with these failures."""
    if Failure.ALL_DOWN in failures:
        return Scope.ALL
    return Scope.TWO if Failure.SECOND_FAILURE in failures else Scope.ONE


class Loss(IntEnum):
    """How many acknowledged messages may be lost, the best first."""

    NONE = 0
    BOUNDED = 1
    UNBOUNDED = 2


class Service(IntEnum):
    """Whether clients are served while the fault lasts, apart from the time of a failover. The best comes first."""

    CONTINUES = 0
    DEGRADED = 1  # some queues or consumer groups are unavailable, sends are slow, or no further failover is possible
    NEEDS_OPERATOR = 2
    STOPS = 3


LOSS_TEXT: Final = {Loss.NONE: "no loss", Loss.BOUNDED: "bounded loss", Loss.UNBOUNDED: "unbounded loss"}
SERVICE_TEXT: Final = {
    Service.CONTINUES: "continues",
    Service.DEGRADED: "degraded",
    Service.NEEDS_OPERATOR: "needs an operator",
    Service.STOPS: "stops",
}


@dataclass(frozen=True, slots=True)
class Forecast:
    """The worst that one event may do to one topic."""

    event: str
    loss: Loss
    service: Service
    extent: str = ""  # what may be lost, as a phrase: "about 10 s of sends"
    bound_s: float | None = None  # of a bounded loss, if a timer bounds it
    why: str = ""
    conditions: tuple[str, ...] = ()  # the assumed values on which it rests, each as KEY=VALUE
    findings: tuple[str, ...] = ()  # the ids of the findings that make it worse than the claims alone
    defects: tuple[str, ...] = ()  # those of `findings` that are known defects
    failures: frozenset[Failure] = frozenset()
    fails_audit: bool = False  # as of its event, and so is the next
    gates_only_loss: bool = False
    assumes_consumer: bool = False  # only the consumer that the lab assumes without a file of one has this loss
    loses_only_deliveries: bool = False  # on their way to consumers; the cluster itself keeps every message

    @property
    def is_single_failure(self) -> bool:
        """Whether one failed node, disk, link or consumer is enough for the event."""
        return scope_of(self.failures) is Scope.ONE

    @property
    def is_error(self) -> bool:
        """Whether the user's own files or code lose messages by one kill, pause or cut, so that the audit fails."""
        return self.fails_audit and self.loss is not Loss.NONE and not self.assumes_consumer

    @property
    def loss_text(self) -> str:
        """The possible loss as a phrase."""
        if self.assumes_consumer:
            return "depends on your consumers"
        return f"{LOSS_TEXT[self.loss]} ({self.extent})" if self.extent else LOSS_TEXT[self.loss]

    def to_json(self) -> dict[str, Any]:
        """Return the forecast as plain JSON values."""
        return {
            "event": self.event,
            "measured": False,
            "loss": self.loss.name.lower(),
            "assumes_consumer": self.assumes_consumer,
            "extent": self.extent or None,
            "bound_s": self.bound_s,
            "service": self.service.name.lower(),
            "why": self.why,
            "conditions": list(self.conditions),
            "findings": list(self.findings),
        }


def duration_text(seconds: float) -> str:
    """Return a time in the largest unit of which it has at least two."""
    units = (("days", 86400), ("h", 3600), ("min", 60))
    unit, size = next(((unit, size) for unit, size in units if seconds >= 2 * size), ("s", 1))
    return f"{round(seconds / size, 3 if size == 1 else 1):g} {unit}"
