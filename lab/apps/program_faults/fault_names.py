"""Constants: the ids of the faults that only `lab try` has, such as a consumer crash, and its target ``connected``."""

from typing import Final

CONNECTED: Final = "connected"
"""The target word for the broker to which the producer is connected; of several, one that leads."""
OWN_NODE_FREEZES: Final = "own-node-freezes"
OWN_NODE_DIES: Final = "own-node-dies"
"""The ids of two faults that hit the same broker, and only if the producer is connected to no other."""
OF_SPARED_NODES: Final = ("spared-node-1", "spared-node-2")
"""The ids of faults that each hit the only broker of a program whose connections the earlier faults have spared."""
OF_OWN_NODE: Final = (OWN_NODE_FREEZES, OWN_NODE_DIES, *OF_SPARED_NODES)

CRASH: Final = "crash-{}"
ORDERLY_STOP: Final = "orderly-stop-{}"
"""The ids of two stops of a consumer, with its number."""
LATER_CRASHES: Final = ("second-crash-", "third-crash-")
"""The number of a consumer follows in the ids of crashes that come only if it has further writes for a message."""
DATABASE_AWAY: Final = "database-away-{}"
"""The id of an outage of the reached ports, with the number of the consumer that is held until it begins."""
SENDS_FAIL: Final = "sends-fail"
"""The id of a fault that outlasts the retries which hide a quick failover."""
LOST_ANSWERS: Final = "lost-answers"
PRODUCER_CUT: Final = "producer-cut"
PRODUCER_CRASH: Final = "producer-crash"
"""The ids of the last two faults. The lab judges all keys before the first, since the producer may begin them anew."""
FOLLOWERS_AWAY: Final = "followers-away"
LONE_LEADER: Final = "lone-leader"
LAST_PROMOTION: Final = "last-promotion"
FURTHER_FAILOVER: Final = (FOLLOWERS_AWAY, LONE_LEADER, LAST_PROMOTION)
"""The ids of a second failover, which loses what a leader has answered weakly."""
ONLY: Final = "only-"
"""Precedes those ids if there is no other failover, so that the programs must go on."""
AFTER_ALL_WENT_ON: Final = (SENDS_FAIL, FOLLOWERS_AWAY, LOST_ANSWERS, PRODUCER_CUT)
"""The ids of the faults before which every program must have gone on."""
OF_PRODUCERS: Final = (SENDS_FAIL, *FURTHER_FAILOVER, LOST_ANSWERS, PRODUCER_CUT, PRODUCER_CRASH)
"""A producer that has done its work, and exits with 0, need not outlast these."""
OPTIONAL_FAULTS: Final = (*OF_PRODUCERS, *OF_OWN_NODE)
