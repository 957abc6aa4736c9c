"""The broker settings of a plan for RocketMQ, and what SEND_OK guarantees with them. Pure."""

from collections.abc import Mapping

from lab.plans.plan import CONTROLLER, DLEDGER, ROCKETMQ, Cluster, Plan, Setting
from lab.plans.topology import property_text


def settings_of(plan: Plan, *, master: bool) -> dict[str, str]:
    """Return the broker settings that the plan has for nodes that start as master or as slave, as text for a property
    file.

    Some defaults of a RocketMQ release are included, since they decide what SEND_OK guarantees: inSyncReplicas of
    RocketMQ 5, which otherwise waits for no slave, and in controller mode minInSyncReplicas and allAckInSyncStateSet.
    """
    cluster = plan.cluster
    stock: dict[str, Setting] = {}
    appointed = cluster.system == ROCKETMQ and cluster.mode != DLEDGER
    if appointed and not plan.versions.get("rocketmq", cluster.version).startswith("4."):
        stock = {"inSyncReplicas": 1}
        if cluster.mode == CONTROLLER:
            stock |= {"minInSyncReplicas": 1, "allAckInSyncStateSet": False}
    layers: tuple[Mapping[str, Setting], ...] = (stock, plan.broker, plan.master if master else plan.slave)
    return {key: property_text(value) for layer in layers for key, value in layer.items()}


def copies_of(settings: Mapping[str, str]) -> int:
    """Return how many copies (master included) the settings of a master guarantee before SEND_OK.

    SYNC_MASTER of RocketMQ 4.9 waits for one slave. If inSyncReplicas is set, it is the number of copies, master
    included. With enableAutoInSyncReplicas and enableSlaveActingMaster the number may shrink to minInSyncReplicas
    (class CommitLog of 5.x, asyncPutMessage and calcNeedAckNums).
    """
    if settings.get("brokerRole", "ASYNC_MASTER") != "SYNC_MASTER":
        return 1
    copies = int(settings.get("inSyncReplicas", "2"))
    if all(settings.get(key, "").lower() == "true" for key in ("enableAutoInSyncReplicas", "enableSlaveActingMaster")):
        copies = min(copies, int(settings.get("minInSyncReplicas", "1")))
    return max(1, copies)


def in_sync_copies(settings: Mapping[str, str]) -> int:
    """Return how many copies (master included) the settings guarantee before SEND_OK in a group with controllers.

    With allAckInSyncStateSet, all replicas in sync must have the message, and sends are refused while there are fewer
    of them than minInSyncReplicas. Without it, inSyncReplicas of them are enough (class CommitLog.asyncPutMessage of
    5.x).
    """
    all_in_sync = settings.get("allAckInSyncStateSet", "false").lower() == "true"
    return max(1, int(settings.get("minInSyncReplicas" if all_in_sync else "inSyncReplicas", "1")))


def send_ok_guarantee(plan: Plan, settings: Mapping[str, str]) -> tuple[int, str]:
    """Return the number of copies and the flush type that SEND_OK of a master with these settings guarantees for the
    plan's messages."""
    if not plan.load.wait_store_msg_ok:
        return 1, "ASYNC_FLUSH"
    copies = in_sync_copies(settings) if plan.cluster.mode == CONTROLLER else copies_of(settings)
    return copies, flush_of(settings, plan.cluster)


def flush_of(settings: Mapping[str, str], cluster: Cluster) -> str:
    """Return SYNC_FLUSH or ASYNC_FLUSH for these settings. A DLedger group of brokerlab's own nodes syncs unless the
    settings say otherwise.

    A release's DLedger answers before it syncs, whatever flushDiskType says: its flush thread runs independently every
    10 ms (DLedger class DLedgerMmapFileStore).
    """
    if cluster.mode == DLEDGER:
        return "ASYNC_FLUSH" if cluster.system == ROCKETMQ else settings.get("flushDiskType", "SYNC_FLUSH")
    return settings.get("flushDiskType", "ASYNC_FLUSH")
