"""The Markdown notes on each cluster that `make brokers` compares: its settings, their source, the test's limits."""

from typing import Final

KAFKA: Final = """\
As shipped, each of three nodes is both a broker and a controller, which the manual reserves for development."""

KAFKA_RECOMMENDED: Final = """\
The manual recommends separate controllers, three racks, `min.insync.replicas=2` and no forced fsync (*Operations*)."""

RABBITMQ_CLASSIC: Final = """\
A queue without a type is a classic queue. It has one replica, even in a cluster, and confirms before its fsync."""

RABBITMQ_QUORUM: Final = """\
The manual recommends quorum queues and `pause_minority` (*Production Deployment Guidelines*). The lab keeps the
default `disk_free_limit`, and turns off the limit of 20 redeliveries."""

NATS: Final = """\
The default `sync_interval` is meant for three or five servers in separate zones (*JetStream*), so the shipped
cluster is also the recommended one. This version also has a loss that no event shows: `lab run nats-catch-up`."""

VALKEY: Final = """\
As shipped, there is no append-only file, and Sentinel waits 30 s before a failover. No setting rules out every loss:
the advised `wait=1` lost messages in [a partition](#network-partitions)."""

VALKEY_RECOMMENDED: Final = """\
The recommended cluster has three zones, `min-replicas-to-write 1`, a failover after 5 s (*High availability with
Valkey Sentinel*) and `appendfsync always` (*Streams*). Its producers do not call `WAIT`."""

MASTER_AND_SLAVE: Final = """\
As shipped, this is one asynchronous pair. The lab promotes the slave after a few seconds, as an operator would.
Its disk fills at once; one that fills slowly meets `diskSpaceWarningLevelRatio` first."""

MASTER_AND_SLAVE_RECOMMENDED: Final = """\
The recommended cluster is Apache's sample `2m-2s-sync` with `inSyncReplicas=2`. We have added a second name server,
`slaveReadEnable=true`, and producers that retry at the other pair."""

DLEDGER: Final = """\
The mode is deprecated, and so has no recommended configuration. A killed member often returns with wrong consume
queues, which fails a check. Consumers miss messages once that member leads again."""

CONTROLLERS: Final = """\
The group has three brokers and three controllers. Known defects let a master confirm sends alone, even with
`allAckInSyncStateSet=true` and `minInSyncReplicas=2`."""

CONTROLLERS_RECOMMENDED: Final = """\
The recommended cluster has `allAckInSyncStateSet=true`, as Apache's sample files do."""
