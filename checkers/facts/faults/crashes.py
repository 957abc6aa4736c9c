"""Reads what the lab has recorded about crashed nodes: the files that they left, and what they lacked afterwards."""

from enum import StrEnum
from typing import Final

import msgspec

from checkers.facts.faults.restarts import recorded_values
lazy from checkers.history.columns import History

CRASH: Final = "crash"
REPAIR: Final = "repair"
VANISHED: Final = "vanished"
GROUP_CREATED: Final = "group-created"


class Crash(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The value of an event ``crash``, which is written just before the healing of a fault starts an ended node."""

    node: str
    fault: str
    operation: str = ""  # the call at which the node was held, with its file; empty if the fault waited for none
    files: tuple[tuple[str, int], ...] = ()  # path in the store and size: near that file, or else the newest ones
    index: int = 0  # of the event; like its time, this is no part of the recorded value
    time: int = 0


class RepairRun(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The value of an event ``repair``: the lab has run the vendor's repair for a node that had refused to start."""

    node: str
    fault: str  # the one that had crashed it
    sign: str  # of the `Repair` in the claims
    exit_code: int
    output: tuple[str, ...] = ()  # its last lines
    index: int = 0
    time: int = 0


class Missing(StrEnum):
    """What a node or a cluster no longer has. The values are the names of the findings."""

    TOPIC = "vanished-topic"
    GROUP = "vanished-group"


class Vanished(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The value of an event ``vanished``: a restarted node had something before the load, and lacked it when the
    healed cluster had had its time to recover."""

    node: str
    missing: Missing
    name: str
    is_recreated: bool = False  # the node has it, but only because a client's request has created it again
    index: int = 0
    time: int = 0


class GroupCreation(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The value of an event ``group-created``: a consumer that joined its group had to create it."""

    group: str
    t_asked: int  # when it began to join
    index: int = 0
    time: int = 0


def recorded_crashes(history: History) -> list[Crash]:
    """Return the crashes after which a node was started, in the order of time. Earlier releases recorded none."""
    return recorded_values(history, CRASH, Crash)


def recorded_repairs(history: History) -> list[RepairRun]:
    """Return each completed run of a vendor's repair on a node that had refused to start, oldest first."""
    return recorded_values(history, REPAIR, RepairRun)


def recorded_vanishings(history: History) -> list[Vanished]:
    """Return the topics and consumer groups that restarted nodes no longer had at the end of the run."""
    return recorded_values(history, VANISHED, Vanished)


def group_creations(history: History) -> list[GroupCreation]:
    """Return each creation of a consumer group by one of its members, including the first."""
    return recorded_values(history, GROUP_CREATED, GroupCreation)
