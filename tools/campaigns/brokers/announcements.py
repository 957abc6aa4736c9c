"""What the vendors' manuals say about message loss in each failure scenario, for the page of `make brokers`."""

from typing import Final

from lab.advice.events.catalogue import EVENTS
from lab.advice.events.event import Operator
from lab.advice.events.returning_leader import OLD_MASTER_RETURNS

_FAILOVERS: Final = tuple(
    event.name for event in EVENTS if event.operator is Operator.PROMOTES and event is not OLD_MASTER_RETURNS
)

KAFKA: Final = {
    "power-all": "Kafka's manual announces this in general terms: its guarantee ends when all replicas of a partition "
    "die (*Design*, on unclean leader election).",
    "lag-then-lose-leader": "Kafka's manual announces this loss: `acks=all` waits only for the replicas in sync, which "
    "may be one (*Design*, “Availability and Durability Guarantees”).",
}
KAFKA_RECOMMENDED: Final = {"power-all": KAFKA["power-all"]}
RABBITMQ_CLASSIC: Final = {
    "destroy-leader": "RabbitMQ's manual implies this loss: a classic queue is not replicated (*Classic Queues*).",
}
NATS: Final = {
    "power-all": "NATS' manual announces this loss for servers whose operating systems fail together (*JetStream*, "
    "“Syncing data to disk”).",
}
VALKEY_RECOMMENDED: Final = dict.fromkeys(
    (*_FAILOVERS, "lose-zone"),
    "Valkey's manual announces this loss: a failover may drop acknowledged writes (*High availability with Valkey "
    "Sentinel*).",
)
VALKEY: Final = VALKEY_RECOMMENDED | {
    "bounce-leader": "Valkey's manual warns of this for a master without persistence: if it restarts before a "
    "failover, its replicas drop their data, too (*Replication*).",
    "power-all": "Valkey's manual announces this loss of all writes since the last snapshot (*Persistence*, “RDB "
    "disadvantages”).",
}
ROCKETMQ: Final = {
    "power-all": "RocketMQ's manual announces this loss for asynchronous flushing (*Features*, “Message Reliability”).",
}
_AFTER_PROMOTION: Final = dict.fromkeys(
    _FAILOVERS,
    "RocketMQ's manual does not announce this loss. It follows the lab's promotion of the slave, after which the lab "
    "empties the old master's store. The vendor's design waits for the master to return.",
)
_AFTER_DISK_LOSS: Final = dict.fromkeys(
    ("destroy-leader", "lag-then-lose-leader"),
    "RocketMQ's manual announces this loss for asynchronous replication and a master whose disk fails "
    "(`docs/en/Deployment.md`).",
)
MASTER_AND_SLAVE: Final = ROCKETMQ | _AFTER_PROMOTION | _AFTER_DISK_LOSS
DLEDGER: Final = ROCKETMQ | {
    "power-all": f"{ROCKETMQ['power-all']} Its guides to DLedger do not say that `SYNC_FLUSH` has no effect there.",
}
CONTROLLERS: Final = ROCKETMQ | dict.fromkeys(
    (*_FAILOVERS, "bounce-leader"),
    "RocketMQ's manual implies this loss: it promises to keep messages with `allAckInSyncStateSet=true`, which its "
    "sample files set, but which is not the default (`docs/en/controller/deploy.md`).",
)
