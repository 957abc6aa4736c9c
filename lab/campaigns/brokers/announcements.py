"""What the vendors' manuals say about losses with their defaults, by the names of the events that cause them."""

from typing import Final

from lab.assessment.events import EVENTS, Operator

_FAILOVERS: Final = tuple(event.name for event in EVENTS if event.operator is Operator.PROMOTES)

KAFKA: Final = {
    "power-all": "Kafka's manual announces this in general terms: its guarantee ends when all replicas of a partition "
    "die (*Design*, on unclean leader election).",
    "lag-then-lose-leader": "Kafka's manual announces this loss: `acks=all` waits only for the replicas in sync, which "
    "may be one (*Design*, “Availability and Durability Guarantees”).",
}
NATS: Final = {
    "power-all": "NATS' manual announces this loss for servers whose operating systems fail together (*JetStream*, "
    "“Syncing data to disk”).",
}
VALKEY: Final = {
    **dict.fromkeys(
        _FAILOVERS,
        "Valkey's manual announces this loss: a failover may drop acknowledged writes (*High availability with Valkey "
        "Sentinel*).",
    ),
    "power-all": "Valkey's manual announces this loss of all writes since the last snapshot (*Persistence*, “RDB "
    "disadvantages”).",
}
_ROCKETMQ: Final = {
    "disk-full": "We know of no passage in RocketMQ's manual that announces this loss. The lab's disk fills at once, "
    "and writes to mapped files fail only at their sync; a disk that fills slowly meets "
    "`diskSpaceWarningLevelRatio` first.",
    "power-all": "RocketMQ's manual announces this loss for asynchronous flushing (*Features*, “Message Reliability”).",
}
MASTER_AND_SLAVE: Final = _ROCKETMQ | dict.fromkeys(
    _FAILOVERS,
    "RocketMQ's manual announces that asynchronous replication loses messages if the master's disk is damaged "
    "(*Deployment Method*). With an intact disk the loss needs the lab's promotion, which the manual omits.",
)
DLEDGER: Final = _ROCKETMQ | {
    "power-all": f"{_ROCKETMQ['power-all']} Its guides to DLedger do not say that `SYNC_FLUSH` has no effect there.",
}
CONTROLLERS: Final = _ROCKETMQ | dict.fromkeys(
    _FAILOVERS,
    "RocketMQ's manual implies this loss: it promises to keep messages with `allAckInSyncStateSet=true`, which its "
    "sample files set, but which is not the default (*Master-Slave Automatic Failover Mode*).",
)
