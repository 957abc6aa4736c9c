"""Names the files which show that a RocketMQ store is no longer fresh: a rolled commit log, or a written checkpoint.

Sources: classes StoreCheckpoint, CommitLog, DLedgerCommitLog.
"""

from typing import Final

from lab.plan.aging_table import CHECKPOINT, ROLLED_FILE, AgingSign, AgingSigns
from lab.plan.plan import (
    DLEDGER,
    ROCKETMQ,
    Plan,
)
from lab.systems.rocketmq.setting_values import resolved

SMALL_FILE_BYTES: Final = 2 << 20
LEAST_FILE_BYTES: Final = 32 << 10
SHORT_RETENTION: Final = {
    "fileReservedTime": "0",  # hours, so every full file expires at once
    "deleteWhen": ";".join(f"{hour:02}" for hour in range(24)),
    "cleanResourceInterval": "30000",  # a cleanup deletes ten files at most, and the load fills more in this time
}
FIRST_CLEANUP_S: Final = 63  # a broker begins a minute after its start
SECOND_CLEANUP_S: Final = 93  # 5.x cleans its queues beside the log, so they follow only in the next round
SMALL_QUEUE_FILES: Final = {"mappedFileSizeConsumeQueue": "1000"}  # 50 entries
SMALL_INDEX_FILES: Final = {"maxIndexNum": "500", "maxHashSlotNum": "100"}  # our own nodes have no such files
CHECKPOINT_PERIOD: Final = "flushConsumeQueueThoroughInterval"
DEFAULT_PERIOD_MS: Final = 60_000
OF_QUEUES: Final = (8, 16)
"""The time up to which the consume queues are synced. 5.x writes the other fields of the checkpoint every second."""


def aging_signs(plan: Plan) -> AgingSigns:
    """Return the files that show that a broker's commit log has rolled, or that it has written a checkpoint.

    Our own nodes write a checkpoint only every 64 MB, so they have no sign for it.
    """
    is_release = plan.cluster.system == ROCKETMQ
    log = "dledger-*/data/*" if is_release and plan.cluster.mode == DLEDGER else "commitlog/*"
    rolled = AgingSign(
        log,
        {"mappedFileSizeCommitLog": str(SMALL_FILE_BYTES)},
        file_bytes=SMALL_FILE_BYTES,
        smaller_files=SMALL_QUEUE_FILES | (SMALL_INDEX_FILES if is_release else {}),
        # A release syncs one file of a queue each second, but its checkpoint counts all of them as synced.
        smaller_files_survive_power_cuts=not is_release,
        least_file_bytes=LEAST_FILE_BYTES,
        # DLedger and our own nodes would delete files that consumers still need.
        retention=SHORT_RETENTION if is_release and plan.cluster.mode != DLEDGER else {},
        retention_s=FIRST_CLEANUP_S if resolved(plan).version[:1] == (4,) else SECOND_CLEANUP_S,
    )
    if not is_release:
        return {ROLLED_FILE: rolled}
    checkpoint = AgingSign(
        "checkpoint", {CHECKPOINT_PERIOD: "1000"}, period_s=_checkpoint_period_s(plan), part=OF_QUEUES
    )
    return {ROLLED_FILE: rolled, CHECKPOINT: checkpoint}


def _checkpoint_period_s(plan: Plan) -> float:
    """Return the longest period among the brokers; 0 if one is no number, or if the queues are in RocksDB."""
    if "rocksdb" in str(plan.broker.get("storeType", "")).lower():
        return 0.0
    common = plan.broker.get(CHECKPOINT_PERIOD, DEFAULT_PERIOD_MS)
    periods = [str(table.get(CHECKPOINT_PERIOD, common)) for table in (plan.master, plan.slave)]
    return max(map(int, periods)) / 1000 if all(period.isdecimal() for period in periods) else 0.0
