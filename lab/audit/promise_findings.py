"""Findings about masters whose SEND_OK means less than it says. Pure."""

from collections.abc import Iterator

from lab.findings.finding import Finding, Fix, Severity
from lab.systems.rocketmq.deployment.brokers import is_on
from lab.systems.rocketmq.deployment.cluster import SLAVE, Broker, Cluster
from lab.systems.rocketmq.send_ok import copies_of, in_sync_copies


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


def weak_promises(cluster: Cluster) -> Iterator[Finding]:
    """Report masters that answer SEND_OK before a slave, or a disk, has the message."""
    for name, members in cluster.groups.items():
        master = members[0]
        if not master.settings_known or not (master.master or master.appointed):
            continue
        has_slave = any(broker.role == SLAVE for broker in members)
        if has_slave and master.role == "ASYNC_MASTER":
            waits = "brokerRole=SYNC_MASTER" + ("" if master.is_4 else " with inSyncReplicas=2")
            yield Finding(
                "async-master",
                Severity.LOSS,
                f"{name} answers SEND_OK before its slave has the message",
                master.place("brokerRole"),
                "if the master's host is lost, acknowledged messages that the slave lacks are lost, too",
                f"{waits}, and treat only SEND_OK as sent",
                subject=name,
            )
        if has_slave and master.role == "SYNC_MASTER" and copies_before_send_ok(master) < 2:
            yield _without_slave(name, master)
        if master.values["flushDiskType"] == "ASYNC_FLUSH":
            yield from _without_flush(name, master, is_alone=not (has_slave or (master.appointed and len(members) > 1)))


def _without_slave(name: str, master: Broker) -> Finding:
    """Report a SYNC_MASTER of 5.x that does not wait for slaves, or not always."""
    copies = master.values["inSyncReplicas"]
    if int(copies) < 2:
        return Finding(
            "in-sync-replicas",
            Severity.LOSS,
            f"{name} waits for no slave{on_5(master)}, though it is SYNC_MASTER: inSyncReplicas is "
            + (copies if "inSyncReplicas" in master.settings else f"not set, which means {copies}"),
            master.place("inSyncReplicas"),
            "SEND_OK means one copy, as with ASYNC_MASTER",
            "inSyncReplicas=2" + ("" if master.release else "; 4.9 waits for a slave anyway (--version 4.9.7)"),
            subject=name,
        )
    return Finding(
        "in-sync-replicas-shrink",
        Severity.LOSS,
        f"{name} waits for no slave{on_5(master)} while none keeps up: enableSlaveActingMaster and "
        "enableAutoInSyncReplicas are true, and minInSyncReplicas is 1",
        master.place("enableAutoInSyncReplicas"),
        "messages that are sent while the slave is away have one copy, although the answer is SEND_OK",
        "minInSyncReplicas=2: then it refuses messages until a slave is back",
        subject=name,
    )


def _without_flush(name: str, master: Broker, *, is_alone: bool) -> Iterator[Finding]:
    """Report a master that answers SEND_OK before its disk has the message, and one whose process alone has it."""
    yield Finding(
        "async-flush",
        Severity.LOSS,
        f"{name} answers SEND_OK before the message is on disk",
        master.place("flushDiskType"),
        "when the host loses its power, the last messages are lost"
        + ("" if is_alone else " from the master; all copies, when replicas share a room"),
        "flushDiskType=SYNC_FLUSH, or replicas that never lose power together",
        subject=name,
    )
    # a slave gets a message only when the master has written it to its file
    if is_on(master.settings, "transientStorePoolEnable") and copies_before_send_ok(master) < 2:
        yield Finding(
            "transient-pool",
            Severity.LOSS,
            f"{name} answers SEND_OK from its own memory",
            master.place("transientStorePoolEnable"),
            "when its process ends, the last 200 ms are gone",
            "transientStorePoolEnable=false",
            fixes=(Fix("transientStorePoolEnable", "false"),),
            subject=name,
        )
