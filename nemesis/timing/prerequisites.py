"""What must happen in a cluster before a fault can strike, and which other faults bring that about. Pure.

``kill:elected`` needs an election, and ``partition:isolate-leader`` causes one. Log lines and file operations are not
among the prerequisites, since a healthy node has them, too.
"""

import re
from collections.abc import Mapping
from enum import StrEnum
from typing import Final

from nemesis.effects import Effect, Need
from nemesis.targets import MOMENT_WORDS, RESTARTED
from nemesis.timing.log_pattern import without_pattern
from nemesis.vocabulary import effects_of, target_of
from nemesis.world import Lag


class Prerequisite(StrEnum):
    """An event without which a fault cannot strike. The values complete the sentence "The fault needs …"."""

    ELECTION = "an election"
    LAG = "a replica that falls behind"
    RESTART = "a broker that was started again"
    UPGRADE = "an upgrade"

    @property
    def is_awaited(self) -> bool:
        """Whether the fault must already wait when the event comes. Otherwise the event must be over by then."""
        return self in (Prerequisite.ELECTION, Prerequisite.LAG)


USUAL_CAUSES: Final[Mapping[Prerequisite, str]] = {
    Prerequisite.ELECTION: "partition:isolate-leader",
    Prerequisite.LAG: "line:follower,way=in,delay=1500ms",  # its log is over a second old, and keeps growing
    Prerequisite.RESTART: "kill:follower",
}
"""A fault that causes the event on every system. An upgrade has none, since it needs the name of a version."""

_SILENCES: Final = (Effect.ENDS_PROCESS, Effect.FREEZES_PROCESS, Effect.CUTS_NETWORK)
_LEAVE_NODES_ALONE: Final = (Effect.STOPS_LOAD, Effect.CHANGES_CONSUMERS, Effect.DISCONNECTS_DATABASE)
_CLIENTS: Final = re.compile(r"(isolate-)?(client|producer|consumer|busy-consumer)(s|-\d+)?")


def prerequisite_of(fault: str) -> Prerequisite | None:
    """Return what a fault such as ``kill:one,when=elected`` needs; None if it can strike in a calm cluster."""
    words = set(re.split(r"[][:/+,= ]+", without_pattern(fault).replace("isolate-", "")))
    if not words.isdisjoint(MOMENT_WORDS):
        return Prerequisite.ELECTION
    if not words.isdisjoint(Lag):
        return Prerequisite.LAG
    if RESTARTED in words:
        return Prerequisite.RESTART
    return Prerequisite.UPGRADE if effects_of(fault).has(Need.FINAL_STEP) else None


def causes(fault: str, prerequisite: Prerequisite) -> bool:
    """Return whether a fault brings about this event whenever it is injected into a healthy cluster."""
    if prerequisite_of(fault) or ",when=" in fault:
        return False
    effects = effects_of(fault)
    target = target_of(fault)
    match prerequisite:
        case Prerequisite.ELECTION:
            return effects.has(*_SILENCES) and not effects.permanent and bool(re.search("leader|master", target))
        case Prerequisite.LAG:
            delays_replica = effects.has(*_SILENCES, Effect.DEGRADES_NETWORK) and not effects.permanent
            return delays_replica and bool(re.search("follower|slave|replication", target))
        case Prerequisite.RESTART:
            is_of_brokers = not re.search("namesrv|proxy|proxies", target) and may_disturb_nodes(fault)
            restarts = effects.has(Effect.ENDS_PROCESS) and not effects.permanent
            return is_of_brokers and (restarts or effects.has(Effect.RESTARTS_PROCESS))
        case Prerequisite.UPGRADE:
            return effects.has(Effect.RESTARTS_PROCESS) and ",version=" in fault


def may_disturb_nodes(fault: str) -> bool:
    """Return False for a fault that acts on the lab's clients alone, and so causes no election and no lag."""
    effects = effects_of(fault)
    runs_any_code = effects.has(Effect.RUNS_COMMAND, Effect.USER_DEFINED)
    return runs_any_code or not (effects.has(*_LEAVE_NODES_ALONE) or _CLIENTS.fullmatch(target_of(fault)))
