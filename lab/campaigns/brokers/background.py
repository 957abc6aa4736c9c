"""What a reader must know beside a column, as Markdown: the vendor's recommendation and the limits of the test."""

from typing import Final

KAFKA: Final = """\
Each node is both a broker and a controller, so one fault can cause two elections. Kafka's manual reserves this
combined mode for development (*Operations*, KRaft).

Set `min.insync.replicas=2` first. If the cluster has eligible leader replicas, as new ones have from 4.1 on, use
`kafka-configs.sh`: editing a file has no effect on an existing cluster.

`log.flush.interval.messages=1` slows every topic. If your brokers share a power supply, the topic's
`flush.messages=1` confines that cost to one topic.

In `lag-then-lose-leader` the only in-sync replica is lost, and the partition has no leader until it returns. An
operator could elect a follower instead, which would keep the older messages."""

KAFKA_RECOMMENDED: Final = """\
The manual recommends three or five separate controllers, replicas in different racks, and no forced fsync
(*Operations*). Its example for `min.insync.replicas` has three replicas, a minimum of two, and `acks=all`.

This cluster should stay available without one broker or one controller, and refuse sends without two brokers. Its
only protection against `power-all` is that zones rarely lose power together."""

RABBITMQ_CLASSIC: Final = """\
A queue that is declared without a type is a classic queue. It has one replica, even in a cluster. From 3.13 on it
confirms before its fsync (`lab run rabbitmq-classic-power`).

The lab may find no cause for the oldest few messages of a loss. They were probably in one consumer's prefetch buffer
while another consumer handled later ones."""

RABBITMQ_QUORUM: Final = """\
The manual of 4.2 recommends an odd number of nodes, `pause_minority`, and a `disk_free_limit` of gigabytes
(*Production Deployment Guidelines*). Its replicated queue is the quorum queue, with publisher confirms and manual
acknowledgements (*Quorum Queues*). It should stay available without any minority, and survive `power-all`.

The lab keeps the default `disk_free_limit` and fills the disk at once, so the disk alarm cannot warn in time.

From 4.0 on, a quorum queue drops a message after 20 redeliveries. The lab turns that limit off, since reading the
queue back counts as a delivery."""

NATS: Final = """\
The manual recommends three or five servers (*JetStream Clustering*). Its default `sync_interval` is meant for
replicas in separate zones (*JetStream*, “Syncing data to disk”). One assessment therefore fills both columns. The
stream should stay available without one of its three replicas.

The same section offers `sync_interval=always` where durability comes first. That slows every stream of a server, so
it suggests a separate, tagged cluster.

An election takes 4 to 9 s. Two runs can differ by that much whatever their settings.

This version has a loss that no event shows and that `sync_interval=always` does not prevent: `lab run
nats-catch-up`."""

VALKEY: Final = """\
Stalls of about 30 s are the default of `down-after-milliseconds`. The manual's tutorial sets 5 s.

With two replicas, use `WAIT 1`: Sentinel prefers the replica with the larger offset. `WAIT 2` needs a third
replica, or sends stop while any node is down. `WAITAOF` also waits for fsyncs, and is not tested.
`min-replicas-to-write` limits a loss without a change of the application. No setting rules out every loss."""

VALKEY_RECOMMENDED: Final = """\
The manual asks for three Sentinels that fail independently, and limits a loss with `min-replicas-to-write 1` and
`min-replicas-max-lag 10` (*High availability with Valkey Sentinel*). This cluster also has the 5 s of that page's
tutorial as `down-after-milliseconds`.

For important messages, *Streams* demands an append-only file with a strict fsync policy, which we take to be
`always`. It leaves `WAIT` optional, so these producers do not call it. The cluster should fail over when one node
fails, and may lose messages in doing so."""

_FULL_DISK: Final = """\
A suddenly full disk can leave messages out of the consume queues, with or without controllers. That is a defect of
RocketMQ (`lab run rocketmq/full-disk`)."""

MASTER_AND_SLAVE: Final = f"""\
This is a single pair. With synchronous replication, sends then stop while either broker is down; a second pair
avoids that.

{_FULL_DISK}"""

MASTER_AND_SLAVE_RECOMMENDED: Final = """\
Apache's sample `conf/2m-2s-sync` has two pairs with `SYNC_MASTER` and `ASYNC_FLUSH`, the settings that
`docs/en/Operations_Broker.md` recommends. From 5.0 on they need `totalReplicas=2` and `inSyncReplicas=2`
(`docs/en/QuorumACK.md`). The second name server is our addition.

When a broker fails, producers should retry at the other pair, and only ordered sends should stop. The vendor's
design promotes no slave, whereas the lab does.

The producers are the lab's, with the Java client's route polling and two retries. They retry after a dead slave
only with `retryAnotherBrokerWhenNotStoreOK=true`, and consumers read from a slave only with `slaveReadEnable=true`.
Neither is a default, and this cluster has both."""

DLEDGER: Final = """\
A member that was killed often returns with wrong consume queues, which fails a check. Consumers miss messages only
once that member leads again. `kill-leader` can show this loss because it shares its cluster with `power-leader`.

The mode is deprecated, and so has no recommended configuration. A move to controllers cannot keep the stored
messages (`docs/en/controller/deploy.md`)."""

CONTROLLERS: Final = f"""\
A master whose slaves have dropped out confirms the waiting sends alone, even with `minInSyncReplicas=2`. This
defect can lose messages in `isolate-leader` and `lag-then-lose-leader` (`lab run rocketmq/controller-lone-master`).
Two groups of two brokers with `inSyncReplicas=2` and `allAckInSyncStateSet=false` are the alternative.

{_FULL_DISK}

In `restart` the lab forces an election under load, which can lose messages with asynchronous replication.

With `minInSyncReplicas=2`, a new master refuses sends until a slave has found it. Slaves register every 30 s, which
probably explains long stalls after a failover; `registerNameServerPeriod=10000` shortens that period."""

CONTROLLERS_RECOMMENDED: Final = """\
`docs/en/controller/deploy.md` asks for at least three controllers, and promises to keep messages with
`allAckInSyncStateSet=true`, which the sample files set. Unclean elections stay off. The group should fail over when
its master fails. Without controllers it should go on serving, but cannot fail over.

The defects of the previous section apply. In addition, consumers read unacknowledged messages from an isolated
master, and then skip those offsets at its successor (`lab run rocketmq/controller-unconfirmed-read`)."""
