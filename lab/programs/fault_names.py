"""The ids and target words by which a plan for users' programs asks for faults that `lab run` does not have."""

from typing import Final

CONNECTED: Final = "connected"
"""The target word for the broker to which the producer is connected; of several, one that leads."""
OWN_NODE_FREEZES: Final = "own-node-freezes"
OWN_NODE_DIES: Final = "own-node-dies"
"""The ids of two faults that hit the same broker, and only if the producer is connected to no other."""
OF_SPARED_NODES: Final = ("spared-node-1", "spared-node-2")
"""The ids of faults that each hit the only broker of a program whose connections the earlier faults have spared."""
OF_OWN_NODE: Final = (OWN_NODE_FREEZES, OWN_NODE_DIES, *OF_SPARED_NODES)

KILLS_AT_WORK: Final = tuple(f"kill-at-work-{number}" for number in range(1, 11))
"""The ids of faults that each let a frozen consumer go on, and kill it while it works off its backlog."""
FURTHER_BACKLOGS: Final = tuple(f"backlog-{number}" for number in range(2, 11))
"""The ids of the pauses before all of those but the first. The faults end before one if the kills have shown enough."""
FOLLOWERS_AWAY: Final = "followers-away"
LONE_LEADER: Final = "lone-leader"
LAST_PROMOTION: Final = "last-promotion"
FURTHER_FAILOVER: Final = (FOLLOWERS_AWAY, LONE_LEADER, LAST_PROMOTION)
"""The ids of a second failover, which loses what a leader has answered weakly. Programs need not go on after it.
`FOLLOWERS_AWAY` also comes alone, to make sends fail."""
ONLY: Final = "only-"
"""Precedes those ids if there is no other failover, so that the programs must go on."""
OPTIONAL_FAULTS: Final = (*FURTHER_FAILOVER, *OF_OWN_NODE, *KILLS_AT_WORK[1:], *FURTHER_BACKLOGS)
AT_KILL: Final = "groups_at_kill"
AT_RESTART: Final = "groups_at_restart"
"""The keys of the consumer groups' state in the evidence of one of `KILLS_AT_WORK`."""
COMMIT_WAIT: Final = "commit_wait_ns"
MET_TIMER: Final = "has_met_timer"
"""The keys of the fields of `KillAtWork` with these names in that evidence."""
