"""Derives from RocketMQ's settings how much a failure may lose, which quorums it needs, and which limits delete data.

`lab audit` predicts from these what a short test run cannot show. It needs no server and no client library.
"""

from collections.abc import Iterator
from typing import Final

from checkers.declarations.claims import Claims
from checkers.declarations.loss_bounds import Bound, Hazard, HazardKind, Outlook, Purpose, Quorum, ScaledLimit
from checkers.declarations.remedy import Remedy
from lab.advice.brokers.rocketmq.libraries import (
    BLOCKING_COMMITS,
    CONSUME_TIMEOUT,
    FIRST,
    KEEPS_SILENT_SOCKET,
    ONE_WAY,
    START,
)
from lab.advice.config_parsing.client_hazards import library_hazards
from lab.plan.plan import CONTROLLER, CONTROLLERS, DLEDGER, ROCKETMQ, Plan
from lab.plan.settings.resolved import Resolved, whole_number
from lab.plan.topology import NAMESRV, majority
from lab.systems.rocketmq import availability

FLUSH_INTERVAL: Final = "flushCommitLogThoroughInterval"
NO_RETENTION: Final = ScaledLimit(
    {
        "fileReservedTime": "0",
        "deleteWhen": ";".join(f"{hour:02}" for hour in range(24)),
        "mappedFileSizeCommitLog": "65536",
    },
    amount=0,
    delay_s=65.0,
)
"""The unit is an hour. A broker deletes whole files, and first looks for them a minute after its start."""
CLIENT_DEFECT_SETTINGS: Final = {
    HazardKind.COMMITS_DELAY_ROUTES: BLOCKING_COMMITS,
    HazardKind.SILENT_NAMESRV_KEPT: KEEPS_SILENT_SOCKET,
}
"""Each kind has the name of a known defect of the Java client, and of its plan."""
SOURCES: Final = {
    "replication": "RocketMQ, CommitLog.java; docs/en/QuorumACK.md",
    "quorum": "RocketMQ, docs/en/QuorumACK.md and docs/en/controller/deploy.md",
    "placement": "RocketMQ, docs/en/Deployment.md",
    "sync": "RocketMQ, MessageStoreConfig.java: flushDiskType, flushCommitLogThoroughInterval",
    "store": "RocketMQ, MessageStoreConfig.java: storePathRootDir",
    "producers": "RocketMQ, DefaultMQProducer.java and SendStatus.java",
    "consumers": "RocketMQ, DefaultMQPushConsumer.java and RebalancePushImpl.java",
    "limits": "RocketMQ, MessageStoreConfig.java: fileReservedTime, cleanFileForciblyEnable",
}


def outlook_of(plan: Plan, values: Resolved, claims: Claims) -> Outlook:
    """Return the outlook of a cluster with these claims. Raises ValueError for a setting that is no number."""
    flush_s = max(int(values.get(FLUSH_INTERVAL, "10000")), int(values.get("flushIntervalCommitLog", "500"))) / 1000
    return Outlook(
        unsynced=Bound(0.0 if claims.leader_synced else flush_s, "flushDiskType"),
        quorums=tuple(_quorums(plan, claims)),
        to_keep_serving=availability.to_keep_serving(plan, values, claims),
        alternatives=availability.alternatives(plan, values),
        against_failover=availability.NO_AUTOMATIC_MODE,
        limit=availability.limit(plan, values, claims),
        hazards=tuple(_hazards(plan, values)),
        independent_groups=len(plan.cluster.nodes),
        leads_with_full_disk=plan.cluster.system == ROCKETMQ,
        rests_on=tuple(filter(values.applies, ("brokerRole", "flushDiskType", "enableElectUncleanMaster"))),
        sources=SOURCES,
    )


def _quorums(plan: Plan, claims: Claims) -> Iterator[Quorum]:
    mode = plan.cluster.mode
    name_servers = plan.cluster.namesrvs
    setting = "" if mode == DLEDGER else "minInSyncReplicas" if claims.min_in_sync else "inSyncReplicas"
    yield Quorum(Purpose.SENDS, "broker", claims.replicas, claims.needed_replicas, setting)
    noun, needed = ("controller", majority(name_servers)) if mode == CONTROLLER else ("name server", 1)
    enough = CONTROLLERS if mode == CONTROLLER else 2
    remedy = Remedy(topology={"namesrvs": str(enough)} if name_servers < enough else {})
    yield Quorum(Purpose.FAILOVER, noun, name_servers, needed, remedy=remedy, role=NAMESRV)


def _hazards(plan: Plan, values: Resolved) -> Iterator[Hazard]:
    """A master that waits for neither its disk nor a slave answers SEND_OK, or the send throws."""
    waits = values.has("brokerRole", "SYNC_MASTER") or values.has("flushDiskType", "SYNC_FLUSH")
    has_statuses = waits or plan.cluster.mode in (DLEDGER, CONTROLLER)
    yield from library_hazards(values, results_if="" if has_statuses else "with SYNC_MASTER or SYNC_FLUSH")
    if values.has(ONE_WAY, "true"):
        yield Hazard(HazardKind.NO_ACKNOWLEDGEMENT, ONE_WAY, Remedy({ONE_WAY: "false"}))
    if values.get(START, FIRST) != FIRST:
        yield Hazard(HazardKind.NEW_GROUP_SKIPS, START, Remedy({START: FIRST}))
    if minutes := whole_number(values, CONSUME_TIMEOUT):  # only a short one is read
        yield Hazard(HazardKind.HANDLING_TIME, CONSUME_TIMEOUT, Remedy({CONSUME_TIMEOUT: "15"}), 60 * minutes)
    for kind, key in CLIENT_DEFECT_SETTINGS.items():
        if values.has(key, "true"):
            yield Hazard(kind, key, Remedy({key: "false"}), run=f"rocketmq/{kind}")
    if hours := values.get("fileReservedTime"):
        yield Hazard(HazardKind.AGE_LIMIT, "fileReservedTime", amount=3600 * int(hours), scaled=NO_RETENTION)
    if not values.has(key := "cleanFileForciblyEnable", "false"):
        percent = int(values.get("diskSpaceCleanForciblyRatio", "85"))
        yield Hazard(HazardKind.DISK_CLEANUP, key, Remedy({key: "false"}), percent)
