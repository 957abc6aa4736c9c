"""`FaultCourse`: how sends fared under one fault, such as how long they stayed down after an election, and why."""

from enum import StrEnum
from typing import Any, Final

import msgspec

from checkers.results.summary import Interval

NOTABLE_S: Final = 1.0
"""Sends that stop for less have kept being served."""


class CourseKind(StrEnum):
    """How the service went on under a fault."""

    KEPT_SERVING = "kept-serving"
    """Sends were acknowledged during the fault, without an outage of a second or more."""
    FAILED_OVER = "failed-over"
    """Another node took over, and served while the fault lasted."""
    PAUSED = "paused"
    """Sends stopped, and resumed under the same leader while the fault lasted."""
    KEPT_ELECTING = "kept-electing"
    """At least three elections followed each other until the fault ended."""
    DOWN_UNTIL_HEALING = "down-until-healing"
    """The outage lasted until the fault was healed, so the downtime includes the fault's length."""
    DOWN_TO_THE_END = "down-to-the-end"
    """Both the fault and the outage lasted as long as the load."""
    NOT_BACK = "not-back"
    """The fault was healed, and sends had not resumed when the load ended."""
    NOT_MEASURED = "not-measured"
    """No send shows what happened."""


class DelayKind(StrEnum):
    """What a `Delay` names."""

    TIMER = "timer"
    DEFECT = "defect"


class Delay(msgspec.Struct, frozen=True):
    """A timer or a known defect that kept sends down after an election. `name` is that of the setting or the defect,
    and `text` a clause with the evidence."""

    kind: DelayKind
    name: str
    text: str


class AfterElection(msgspec.Struct, frozen=True, kw_only=True):
    """The two parts of an outage that went on under a new `leader`, in seconds. They add up to its lower bound.

    `answer` is the error of most sends in the second part, if they had the same. `delays` is empty if the evidence
    shows no cause.
    """

    leader: str
    until_election_s: float
    after_election_s: float
    answer: str = ""
    delays: tuple[Delay, ...] = ()


class FaultCourse(msgspec.Struct, frozen=True, kw_only=True):
    """What happened to the sends under one fault."""

    kind: CourseKind = CourseKind.NOT_MEASURED
    """How the service went on, in one word."""
    downtime_s: Interval | None = None
    """The bounds of the longest outage that began before the healing."""
    healing_downtime_s: Interval | None = None
    """The bounds of the longest outage that began later."""
    after_healing_s: float | None = None
    """For how long an outage that began before the healing certainly outlasted the fault."""
    is_partial: bool = False
    """Whether other sends succeeded during the outage."""
    elections: int = 0
    """The number of elections that the lab's polls have seen."""
    majority_could_serve: bool = False
    """Whether, throughout the outage, a majority of the group was connected, and reached a client and all else that a
    send needs."""
    after_election: AfterElection | None = None
    """For an outage that went on under a new `leader`: its parts `until_election_s` and `after_election_s`, the
    `answer` that most failed sends got, and the `delays` that the evidence shows. The `name` of a delay is
    `route poll`, a setting such as `registerNameServerPeriod` or `net_ticktime`, or a known defect."""
    lost: int = 0
    """The number of acknowledged messages that were lost."""
    takeover_s: float | None = None
    """The time from the fault until another node first said that it led."""
    single_copies: dict[str, int] = {}
    """For each group without a takeover, how many messages its leader acknowledged while a cut separated it from all
    followers. In a workload without messages it counts the writes."""

    @property
    def stops_service(self) -> bool:
        """Whether sends stayed down for as long as the fault lasted, so that the downtime includes its length."""
        is_down = self.kind in (CourseKind.DOWN_UNTIL_HEALING, CourseKind.DOWN_TO_THE_END, CourseKind.NOT_BACK)
        return is_down or self.after_healing_s is not None

    @property
    def left_majority_unused(self) -> bool:
        """Whether a connected majority could have served during an outage that was more than one failover."""
        is_more = self.stops_service or self.kind is CourseKind.KEPT_ELECTING or self.after_election is not None
        return self.majority_could_serve and is_more

    def to_json(self) -> dict[str, Any]:
        """Return the course as JSON values, with lists in place of tuples."""
        return msgspec.json.decode(msgspec.json.encode(self), type=dict[str, Any])
