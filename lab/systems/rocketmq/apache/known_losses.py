"""The known losses of RocketMQ. `make reference` writes their table in docs/rocketmq.md."""

from typing import Final

from checkers.remedy import Remedy
from lab.systems.interface.known_losses import BY_DESIGN, UNBOUNDED, KnownLoss, Versions

KNOWN_LOSSES: Final = (
    KnownLoss(
        "SYNC_MASTER waits for no slave.",
        "rocketmq/sync-master-stock",
        seen_in=("5.x",),
        affects=Versions(first="5.0", is_by_design=True),
        remedies=(Remedy({"inSyncReplicas": "2"}),),
        mode="master-slave",
    ),
    KnownLoss(
        "With controllers, an isolated master goes on acknowledging.",
        "rocketmq/controller-as-shipped",
        seen_in=("5.x",),
        affects=Versions(first="5.0", is_by_design=True),
        remedies=(Remedy({"allAckInSyncStateSet": "true"}),),
        mode="controller",
    ),
    KnownLoss(
        "`transientStorePoolEnable` acknowledges from the process's memory.",
        "rocketmq/transient-store-pool",
        seen_in=("5.3.3",),
        affects=BY_DESIGN,
        remedies=(Remedy({"transientStorePoolEnable": "false"}),),
    ),
    KnownLoss(
        "With master and slave, a power cut of all brokers takes what the slave had confirmed.",
        "power-loss --system rocketmq --version 4.9.7 --set brokerRole=SYNC_MASTER --set flushDiskType=ASYNC_FLUSH "
        "--time-limit 40s",
        seen_in=("4.x", "5.x"),
        affects=BY_DESIGN,
        remedies=(Remedy({"flushDiskType": "SYNC_FLUSH"}),),
        mode="master-slave",
    ),
    KnownLoss(
        "A broker goes on acknowledging after a failed fsync.",
        "failed-sync --system rocketmq --version 4.9.7 --rate 100 --time-limit 40s",
        seen_in=("4.x", "5.x"),
        affects=UNBOUNDED,
    ),
    KnownLoss(
        "A former master returns with its old file and serves beside the new one.",
        "returning-master --system rocketmq --version 4.9.7 --set brokerRole=ASYNC_MASTER --time-limit 60s",
        seen_in=("4.9.7",),
        affects=BY_DESIGN,
        procedure="make it a slave with an empty store first",
        mode="master-slave",
    ),
    KnownLoss(
        "With controllers, a master whose slaves have dropped out acknowledges alone, and may then be deposed or "
        "lose its disk; `minInSyncReplicas=2` refuses only new sends.",
        "rocketmq/controller-lone-master",
        seen_in=("5.5.1",),
        affects=Versions(first="5.0"),
        remedies=(Remedy({"inSyncReplicas": "2", "allAckInSyncStateSet": "false"}),),
        remedies_replicas=2,
        mode="controller",
        events=("isolate-leader", "lag-then-lose-leader"),
    ),
    KnownLoss(
        "After a power cut, controllers may appoint a slave that had not synced, even with `SYNC_FLUSH` (1 of 5 runs).",
        "rocketmq/controller-power-cut",
        seen_in=("5.5.1",),
        affects=Versions(first="5.0"),
        mode="controller",
    ),
    KnownLoss(
        "With controllers, consumers read unacknowledged messages from an isolated master, and skip those offsets "
        "at its successor (5 of 5 runs).",
        "rocketmq/controller-unconfirmed-read",
        seen_in=("5.5.1",),
        affects=Versions(first="5.0"),
        mode="controller",
        events=("isolate-leader",),
    ),
    KnownLoss(
        "A master whose disk is suddenly full leaves messages out of its consume queues.",
        "rocketmq/full-disk",
        seen_in=("5.5.1",),
        affects=UNBOUNDED,
        events=("disk-full",),
        cause="past-the-index",
    ),
    KnownLoss(
        "After a power cut that leaves zeros at the end of a file, an entry of a consume queue does not point at its "
        "message, even with `SYNC_FLUSH`.",
        "rocketmq/damaged-tail",
        seen_in=("4.9.7",),
        affects=UNBOUNDED,
    ),
    KnownLoss(
        "In some runs a killed DLedger member returns with wrong consume queues. Consumers miss messages once it leads "
        "again.",
        "rocketmq/dledger-kill",
        seen_in=("5.3.3", "5.5.1"),
        affects=UNBOUNDED,
        mode="dledger",
        events=("kill-leader", "power-leader"),
    ),
    KnownLoss(
        "DLedger reuses queue offsets after two of three members were killed.",
        "rocketmq/dledger-majority-killed",
        seen_in=("5.3.3", "5.5.0"),
        affects=UNBOUNDED,
        mode="dledger",
    ),
    KnownLoss(
        "DLedger reuses queue offsets after a power cut.",
        "power-loss --mode dledger --replicas 3 --rate 400 --system rocketmq --version 4.9.7 --time-limit 45s",
        seen_in=("4.9.7", "5.5.1"),
        affects=UNBOUNDED,
        mode="dledger",
    ),
)
