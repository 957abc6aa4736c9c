"""Audit rules for RocketMQ's masters that answer SEND_OK before a message is replicated or on disk. Pure."""

from collections.abc import Iterator
from typing import Final

from lab.advice.brokers.rocketmq.deployment.brokers import is_on
from lab.advice.brokers.rocketmq.deployment.cluster import SLAVE, Broker, DeployedCluster
from lab.advice.findings.finding import DEFAULT_FLUSH, Counted, Fix, Severity
from lab.advice.findings.rule import Match, Rule
from lab.systems.rocketmq.send_ok import copies_of, in_sync_copies

QUORUM_SOURCE: Final = "RocketMQ, CommitLog.java; docs/en/QuorumACK.md"
_TWO_COPIES: Final = Fix("inSyncReplicas", "2")


def on_5(broker: Broker) -> str:
    """Return ` on 5.x` for a finding that is true there only, if the broker's release is unknown."""
    return "" if broker.release else " on 5.x"


def copies_before_send_ok(master: Broker) -> int:
    """Return how many brokers have a message when this master answers SEND_OK, itself included, whether or not the
    group has so many. By default 5.x waits for no slave, and 4.x waits for one whatever else is set."""
    if master.appointed:
        return in_sync_copies(master.values)
    values = {} if master.is_4 else master.values
    return copies_of(values | {"brokerRole": master.role})


@Rule[DeployedCluster](
    id="async-master",
    finds="an `ASYNC_MASTER` with a slave",
    severity=Severity.LOSS,
    cost="if the master's host is lost, acknowledged messages that the slave lacks are lost, too",
    source=QUORUM_SOURCE,
    replaces="failover-loses",
    counted=Counted.BY_MEASURE,
)
def async_master(cluster: DeployedCluster) -> Iterator[Match]:
    for master in _masters_with_slave(cluster, "ASYNC_MASTER"):
        waits = "brokerRole=SYNC_MASTER" + ("" if master.is_4 else " with inSyncReplicas=2")
        yield Match(
            f"{master.shown_group} answers SEND_OK before its slave has the message",
            master.place("brokerRole"),
            change=f"{waits}, and treat only SEND_OK as sent",
            fixes=(Fix("brokerRole", "SYNC_MASTER"), *(() if master.is_4 else (_TWO_COPIES,))),
            subject=master.group,
        )


@Rule[DeployedCluster](
    id="in-sync-replicas",
    finds="a `SYNC_MASTER` of 5.x without `inSyncReplicas=2`",
    severity=Severity.LOSS,
    cost="SEND_OK means one copy, as with ASYNC_MASTER",
    source=QUORUM_SOURCE,
    replaces="failover-loses",
    counted=Counted.BY_MEASURE,
)
def in_sync_replicas(cluster: DeployedCluster) -> Iterator[Match]:
    for master in _masters_with_slave(cluster, "SYNC_MASTER"):
        if copies_before_send_ok(master) < 2 and int(copies := master.values["inSyncReplicas"]) < 2:
            value = copies if "inSyncReplicas" in master.settings else f"not set, which means {copies}"
            yield Match(
                f"{master.shown_group} waits for no slave{on_5(master)}, though it is SYNC_MASTER: "
                f"inSyncReplicas is {value}",
                master.place("inSyncReplicas"),
                change="inSyncReplicas=2"
                + ("" if master.release else "; 4.9 waits for a slave anyway (--version 4.9.7)"),
                fixes=(_TWO_COPIES,),
                subject=master.group,
            )


@Rule[DeployedCluster](
    id="in-sync-replicas-shrink",
    finds="a `SYNC_MASTER` that stops waiting when its slave falls behind",
    severity=Severity.LOSS,
    cost="messages that are sent while the slave is away have one copy, although the answer is SEND_OK",
    change="minInSyncReplicas=2: then it refuses messages until a slave is back",
    source=QUORUM_SOURCE,
    replaces="failover-loses",
    counted=Counted.BY_MEASURE,
)
def in_sync_replicas_shrink(cluster: DeployedCluster) -> Iterator[Match]:
    for master in _masters_with_slave(cluster, "SYNC_MASTER"):
        if copies_before_send_ok(master) < 2 <= int(master.values["inSyncReplicas"]):
            problem = (
                f"{master.shown_group} waits for no slave{on_5(master)} while none keeps up: "
                "enableSlaveActingMaster and enableAutoInSyncReplicas are true, and minInSyncReplicas is 1"
            )
            yield Match(
                problem,
                master.place("enableAutoInSyncReplicas"),
                fixes=(Fix("minInSyncReplicas", "2"),),
                subject=master.group,
            )


@Rule[DeployedCluster](
    id="async-flush",
    finds="`ASYNC_FLUSH`, except with DLedger",
    severity=Severity.LOSS,
    cost="when the host loses its power, the last messages are lost{amount}",
    change="flushDiskType=SYNC_FLUSH, or replicas that never lose power together",
    source="RocketMQ, MessageStoreConfig.java: flushDiskType, flushCommitLogThoroughInterval",
    replaces="unsynced",
    counted=Counted.BY_MEASURE,
)
def async_flush(cluster: DeployedCluster) -> Iterator[Match]:
    for master, others in _masters(cluster):
        if master.values["flushDiskType"] == "ASYNC_FLUSH":
            has_copy = any(master.appointed or other.role == SLAVE for other in others)
            lacks_slave = not has_copy and master.role == "SYNC_MASTER" and copies_before_send_ok(master) > 1
            answers = "answers a send" if lacks_slave else "answers SEND_OK"  # else the answer is SLAVE_NOT_AVAILABLE
            yield Match(
                f"{master.shown_group} {answers} before the message is on disk",
                master.place("flushDiskType"),
                amount=" from the master, and permanently if its slaves lose power, too" if has_copy else "",
                fixes=(Fix("flushDiskType", "SYNC_FLUSH"),),
                subject=master.group,
                is_general=True,
                brief=DEFAULT_FLUSH,
            )


@Rule[DeployedCluster](
    id="transient-pool",
    finds="`transientStorePoolEnable` on a master that waits for neither disk nor slave",
    severity=Severity.LOSS,
    cost="when its process ends, the last 200 ms are gone",
    change="transientStorePoolEnable=false",
)
def transient_pool(cluster: DeployedCluster) -> Iterator[Match]:
    key = "transientStorePoolEnable"
    for master, _ in _masters(cluster):
        waits = master.values["flushDiskType"] != "ASYNC_FLUSH" or copies_before_send_ok(master) > 1
        if is_on(master.settings, key) and not waits:  # a slave gets only what the master has written to its file
            problem = f"{master.shown_group} answers SEND_OK from its own memory"
            yield Match(problem, master.place(key), fixes=(Fix(key, "false"),), subject=master.group)


def _masters(cluster: DeployedCluster) -> Iterator[tuple[Broker, list[Broker]]]:
    """Yield each master whose settings are known, with the other brokers of its group. Where controllers appoint the
    master, any broker may be it."""
    for first, *others in cluster.groups.values():
        for master in (first, *others) if first.appointed else (first,):
            if master.settings_known and (master.master or master.appointed):
                yield master, others


def _masters_with_slave(cluster: DeployedCluster, role: str) -> Iterator[Broker]:
    for master, others in _masters(cluster):
        if master.role == role and any(other.role == SLAVE for other in others):
            yield master
