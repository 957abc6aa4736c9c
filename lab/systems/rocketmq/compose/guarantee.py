"""What SEND_OK promises in a cluster of RocketMQ, from the settings that its running nodes report. Pure."""

from collections.abc import Mapping, Sequence
from typing import Final

from lab.plans.plan import CONTROLLER, DLEDGER, MASTER_SLAVE, ROCKETMQ, Cluster, Plan
from lab.plans.topology import majority
from lab.systems.files.api import REPLICA, Promise
from lab.systems.rocketmq.description import GUARANTEE_KEYS, RELEASE_SLACK_S, weakened
from lab.systems.rocketmq.send_ok import flush_of, send_ok_guarantee

REGISTER_KEY: Final = "registerNameServerPeriod"
UNCLEAN_KEY: Final = "enableElectUncleanMaster"
BROKER_KEYS: Final = (*GUARANTEE_KEYS, REGISTER_KEY, "slaveReadEnable")
ELECTION_S: Final[Mapping[str, float | None]] = {MASTER_SLAVE: None, DLEDGER: 30.0, CONTROLLER: 40.0}
SYNC_FLUSH: Final = "SYNC_FLUSH"
_UNSAFE_VALUES: Final = {"flushDiskType": "ASYNC_FLUSH", "transientStorePoolEnable": "true"}


def mode_of(configuration: Mapping[str, str]) -> str:
    """Return how the group of a broker with these properties replicates."""
    if configuration.get("enableDLegerCommitLog") == "true":
        return DLEDGER
    return CONTROLLER if configuration.get("enableControllerMode") == "true" else MASTER_SLAVE


def weakest_settings(mode: str, masters: Sequence[Mapping[str, str]]) -> dict[str, str]:
    """Return the settings of the broker that waits for the fewest copies, among all that may be master. It counts as
    syncing only if all of them do."""
    weakest = min(masters, key=lambda master: send_ok_guarantee(_plan(mode, 1, master), master)[0])
    settings = {key: weakest[key] for key in BROKER_KEYS if key in weakest}
    settings |= {key: value for key, value in _UNSAFE_VALUES.items() if any(one.get(key) == value for one in masters)}
    settings[REGISTER_KEY] = str(max(int(master.get(REGISTER_KEY, 30_000)) for master in masters))
    if mode != MASTER_SLAVE:
        settings.pop("brokerRole", None)  # it changes with each election
    return settings


def promise_of(mode: str, settings: Mapping[str, str], replicas: int, needed_roles: Mapping[str, int]) -> Promise:
    """Return the promise of groups with at least so many replicas."""
    plan = _plan(mode, replicas, settings)
    copies = majority(replicas) if mode == DLEDGER else min(replicas, send_ok_guarantee(plan, settings)[0])
    to_sync = {} if mode == DLEDGER else {"flushDiskType": SYNC_FLUSH, "transientStorePoolEnable": "false"}
    to_sync = {key: value for key, value in to_sync.items() if settings.get(key, value) != value}
    to_copy = {}
    if mode == CONTROLLER and replicas > 1:
        to_copy = {"allAckInSyncStateSet": "true", UNCLEAN_KEY: "false"}
        to_copy |= {"minInSyncReplicas": "2"} if int(settings.get("minInSyncReplicas", "1")) < 2 else {}
        to_copy = {key: value for key, value in to_copy.items() if settings.get(key, value) != value}
    all_in_sync = mode == CONTROLLER and not to_copy.keys() & {"allAckInSyncStateSet", UNCLEAN_KEY}
    # Only a master syncs before SEND_OK. That is the whole promise where no slave can take its place.
    is_only_copy = mode == MASTER_SLAVE or replicas == 1 or (copies == 1 and not all_in_sync)
    is_synced = flush_of(settings, plan.cluster) == SYNC_FLUSH and not to_sync and is_only_copy
    # A name server that was started again has no routes until the brokers register, which they do every 10 to 60 s.
    register_s = min(max(int(settings[REGISTER_KEY]) / 1000, 10.0), 60.0)
    return Promise(
        copies=1 if is_synced else copies,
        synced=is_synced,
        to_sync=to_sync,
        to_copy=to_copy,
        needs={REPLICA: copies, **needed_roles},
        stall_s=register_s + RELEASE_SLACK_S + (ELECTION_S[mode] or 0.0),
        successor={DLEDGER: "majority", CONTROLLER: "in-sync" if all_in_sync else "any"}.get(mode, "any"),
        replicas=replicas,
        all_in_sync=all_in_sync,
        resends=False,
        written=settings.get("transientStorePoolEnable") != "true",
    )


def weakness_remarks(mode: str, settings: Mapping[str, str], replicas: int) -> list[str]:
    """Return a sentence for each way in which the cluster gives less than its owner may expect."""
    remarks = [f"{weakness}." for weakness in weakened(_plan(mode, replicas, settings), settings)]
    if mode == DLEDGER:
        remarks.append("DLedger syncs in the background, whatever flushDiskType says.")
    elif mode == MASTER_SLAVE and replicas > 1:
        remarks.append("No slave takes over by itself, so a group accepts no messages while its master is down.")
        if settings.get("brokerRole") == "SYNC_MASTER" and settings.get("inSyncReplicas") == "1":
            remarks.append("A SYNC_MASTER of RocketMQ 5 waits for no slave unless you set inSyncReplicas=2.")
    return remarks


def _plan(mode: str, replicas: int, settings: Mapping[str, str]) -> Plan:
    """Return the plan with which the lab would start such a cluster from a release."""
    cluster = Cluster(system=ROCKETMQ, mode=mode, replicas=replicas)
    return Plan(cluster=cluster, namesrv={UNCLEAN_KEY: settings.get(UNCLEAN_KEY, "false")})
