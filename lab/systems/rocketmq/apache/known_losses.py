"""The known losses of RocketMQ, as docs/rocketmq.md lists them."""

from typing import Final

from lab.systems.known_losses import KnownLoss

KNOWN_LOSSES: Final = (
    KnownLoss(("5.x",), "SYNC_MASTER waits for no slave.", "rocketmq/sync-master-stock", "`inSyncReplicas=2`"),
    KnownLoss(
        ("5.x",),
        "With controllers, an isolated master goes on acknowledging.",
        "rocketmq/controller-as-shipped",
        "`allAckInSyncStateSet=true`",
        mode="controller",
    ),
    KnownLoss(
        ("5.3.3",),
        "`transientStorePoolEnable` acknowledges from the process's memory.",
        "rocketmq/transient-store-pool",
        "`transientStorePoolEnable=false`",
        is_default=True,
    ),
    KnownLoss(
        ("4.x", "5.x"),
        "A power cut of all brokers takes what the slave had confirmed.",
        "power-loss --system rocketmq --version 4.9.7 --set brokerRole=SYNC_MASTER "
        "--set flushDiskType=ASYNC_FLUSH --time-limit 40s",
        "`flushDiskType=SYNC_FLUSH`, but not with controllers or DLedger",
        mode="master-slave",
    ),
    KnownLoss(
        ("4.x", "5.x"),
        "A broker goes on acknowledging after a failed sync.",
        "failed-sync --system rocketmq --version 4.9.7 --rate 100 --time-limit 40s",
    ),
    KnownLoss(
        ("4.9.7",),
        "A former master returns with its old file and serves beside the new one.",
        "returning-master --system rocketmq --version 4.9.7 --set brokerRole=ASYNC_MASTER --time-limit 60s",
        "make it a slave with an empty store first",
    ),
    KnownLoss(
        ("5.5.1",),
        "With controllers, a master whose slaves have dropped out acknowledges alone, and may then lose its disk; "
        "`minInSyncReplicas=2` refuses only new sends.",
        "rocketmq/controller-lone-master",
        mode="controller",
    ),
    KnownLoss(
        ("5.5.1",),
        "After a power cut, controllers may appoint a slave that had not synced, even with `SYNC_FLUSH` (1 of 5 runs).",
        "rocketmq/controller-power-cut",
        mode="controller",
    ),
    KnownLoss(
        ("5.5.1",),
        "With controllers, consumers read unacknowledged messages from an isolated master, and skip those offsets at "
        "its successor (5 of 5 runs).",
        "rocketmq/controller-unconfirmed-read",
        mode="controller",
    ),
    KnownLoss(
        ("5.5.1",),
        "A master whose disk is suddenly full leaves messages out of its consume queues.",
        "rocketmq/full-disk",
    ),
    KnownLoss(
        ("5.3.3", "5.5.0"),
        "DLedger reuses queue offsets after two of three members were killed.",
        "rocketmq/dledger-majority-killed",
        mode="dledger",
    ),
    KnownLoss(
        ("4.9.7", "5.5.1"),
        "DLedger reuses queue offsets after a power cut.",
        "power-loss --mode dledger --replicas 3 --rate 400 --system rocketmq --version 4.9.7 --time-limit 45s",
        mode="dledger",
    ),
)
