"""Says what would have avoided the consequences of a failure domain's failure. Pure."""

from lab.audit.proof.failure_domains import FailureDomain
from lab.plans.plan import CONTROLLER, DLEDGER, MASTER_SLAVE
from lab.systems.rocketmq.send_ok import in_sync_copies
from lab.systems.rocketmq.setting_values import with_defaults


def remedy_for(domain: FailureDomain, *, lost: bool, stays: bool) -> str:
    """Return the setting that would have avoided the worst consequence. Empty if the failure had none."""
    lab_cluster = domain.lab_cluster
    broker, master = lab_cluster.settings["broker"], lab_cluster.settings.get("master", {})
    without_replica = min(lab_cluster.sizes) == 1
    if lost and domain.kind in ("host", "room") and broker["flushDiskType"] == "ASYNC_FLUSH":
        return "flushDiskType=SYNC_FLUSH"
    if lost and without_replica:
        return "a slave on another host, brokerRole=SYNC_MASTER"
    if lost and lab_cluster.mode == CONTROLLER and in_sync_copies(with_defaults(broker)) < 2:
        return "allAckInSyncStateSet=true, minInSyncReplicas=2"
    if lost and master.get("inSyncReplicas") == "1":
        return "inSyncReplicas=2"
    if lost and master.get("brokerRole") == "ASYNC_MASTER":
        return "brokerRole=SYNC_MASTER"
    if not stays:
        return ""
    brokers = [node for node in domain.nodes if not node.startswith("namesrv")]
    shares = len({node.rpartition("-")[0] for node in brokers}) < len(brokers)
    masters = sum(node.endswith("-0") for node in brokers)
    if lab_cluster.mode == DLEDGER:
        return f"members in three {domain.kind}s: a majority must be left"
    if lab_cluster.mode == CONTROLLER and not shares:
        return "three brokers in the group" if min(lab_cluster.sizes) < 3 else ""
    if lab_cluster.mode == MASTER_SLAVE and brokers and not masters:
        return "a second slave: the master waits for one of them"
    if lab_cluster.mode == MASTER_SLAVE and len(domain.masters) == masters:
        return "enableDLegerCommitLog=true with three members: another takes over by itself"
    return (
        f"replicas that do not share a {domain.kind}" if not without_replica else "a slave, or a DLedger group of three"
    )
