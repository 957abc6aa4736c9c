"""`LostLeader`: the history's record that a replica group cannot get a leader by itself, since nodes were destroyed.

At the end of a run the lab records this instead of waiting for the group.
"""

from enum import StrEnum
from typing import Final

import msgspec

from checkers.text.formatting import joined

LOST_LEADER: Final = "lost-leader"


class Obstacle(StrEnum):
    """Why no other node takes over."""

    NOT_PROMOTED = "not-promoted"
    NO_FAILOVER = "no-failover"
    NO_MAJORITY = "no-majority"
    NO_NODE = "no-node"


class LostLeader(msgspec.Struct, frozen=True):
    """The value of an event ``lost-leader``."""

    group: str
    destroyed: tuple[str, ...]
    obstacle: Obstacle

    def reason(self, follower: str) -> str:
        """Return a clause that says why the group has no leader. `follower` is the system's word for one."""
        consequences = {
            Obstacle.NOT_PROMOTED: f"no {follower} was promoted",
            Obstacle.NO_FAILOVER: "this cluster has no failover",
            Obstacle.NO_MAJORITY: "no majority is left for an election",
            Obstacle.NO_NODE: "no other replica is left",
        }
        verb = "was" if len(self.destroyed) == 1 else "were"
        return f"{joined(self.destroyed)} {verb} destroyed, and {consequences[self.obstacle]}"
