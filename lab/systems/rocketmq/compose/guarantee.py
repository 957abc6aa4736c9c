"""What SEND_OK promises in a cluster of RocketMQ, from the settings that its running nodes report. Pure."""

from collections.abc import Mapping, Sequence
from typing import Final

from lab.plans.plan import CONTROLLER, DLEDGER, MASTER_SLAVE, ROCKETMQ, Cluster, Plan
from lab.plans.topology import majority
from lab.systems.files.api import REPLICA, Promise
from lab.systems.rocketmq.description import (
    CONTROLLER_TIMERS,
    GUARANTEE_KEYS,
    LAG_TIMERS,
    RELEASE_SLACK_S,
    failover_s,
    lag_s,
    weakened,
)
from lab.systems.rocketmq.in_sync_guarantee import InSyncGuarantee, in_sync_guarantee
from lab.systems.rocketmq.send_ok import flush_of, send_ok_guarantee
from lab.systems.rocketmq.setting_values import seconds_of, with_defaults

REGISTER_KEY: Final = "registerNameServerPeriod"
SCAN_KEY: Final = "scanNotActiveBrokerInterval"
UNCLEAN_KEY: Final = "enableElectUncleanMaster"
BROKER_KEYS: Final = (*GUARANTEE_KEYS, REGISTER_KEY, "slaveReadEnable")
SYNC_FLUSH: Final = "SYNC_FLUSH"
_BROKER_TIMERS: Final = (*(key for key in CONTROLLER_TIMERS if key != SCAN_KEY), *LAG_TIMERS)
_UNSAFE_VALUES: Final = {"flushDiskType": "ASYNC_FLUSH", "transientStorePoolEnable": "true"}


def mode_of(configuration: Mapping[str, str]) -> str:
    """Return how the group of a broker with these properties replicates."""
    if configuration.get("enableDLegerCommitLog") == "true":
        return DLEDGER
    return CONTROLLER if configuration.get("enableControllerMode") == "true" else MASTER_SLAVE


def weakest_settings(mode: str, masters: Sequence[Mapping[str, str]]) -> dict[str, str]:
    """Return the settings of the broker that waits for the fewest copies, among all that may be master. It counts as
    syncing only if all of them do."""
    weakest = min(masters, key=lambda master: send_ok_guarantee(_plan(mode, 1), _values(master))[0])
    settings = {key: weakest[key] for key in BROKER_KEYS if key in weakest}
    settings |= {key: value for key, value in _UNSAFE_VALUES.items() if any(one.get(key) == value for one in masters)}
    timers = (REGISTER_KEY, *_BROKER_TIMERS) if mode == CONTROLLER else (REGISTER_KEY,)
    settings |= {key: _longest(masters, key) for key in timers}
    if mode != MASTER_SLAVE:
        settings.pop("brokerRole", None)  # it changes with each election
    return settings


def weakest_controller_settings(controllers: Sequence[Mapping[str, str]]) -> dict[str, str]:
    """Return the settings with which controllers promise least, since any of them may lead."""
    is_unclean = any(one.get(UNCLEAN_KEY) == "true" for one in controllers)
    return {UNCLEAN_KEY: str(is_unclean).lower(), SCAN_KEY: _longest(controllers, SCAN_KEY)}


def election_s(mode: str, settings: Mapping[str, str]) -> float | None:
    """Return how long a failover may take; None if no slave takes over by itself."""
    if mode == MASTER_SLAVE:
        return None
    return failover_s(_plan(mode, 1), _values(settings)) + (RELEASE_SLACK_S if mode == CONTROLLER else 0.0)


def promise_of(mode: str, settings: Mapping[str, str], replicas: int, needed_roles: Mapping[str, int]) -> Promise:
    """Return the promise of groups with at least so many replicas."""
    plan, settings = _plan(mode, replicas), _values(settings)
    copies = majority(replicas) if mode == DLEDGER else min(replicas, send_ok_guarantee(plan, settings)[0])
    to_sync = {} if mode == DLEDGER else {"flushDiskType": SYNC_FLUSH, "transientStorePoolEnable": "false"}
    to_sync = {key: value for key, value in to_sync.items() if settings.get(key, value) != value}
    to_copy = _to_copy(in_sync_guarantee(plan, settings)) if mode == CONTROLLER else {}
    despite_lag = in_sync_guarantee(plan, settings).to_copy_despite_lag() if mode == CONTROLLER else {}
    all_in_sync = mode == CONTROLLER and not to_copy.keys() & {"allAckInSyncStateSet", UNCLEAN_KEY}
    # Only a master syncs before SEND_OK. That is the whole promise where no slave can take its place.
    is_only_copy = mode == MASTER_SLAVE or replicas == 1 or (copies == 1 and not all_in_sync)
    is_synced = flush_of(settings, plan.cluster) == SYNC_FLUSH and not to_sync and is_only_copy
    # A name server that was started again has no routes until the brokers register, which they do every 10 to 60 s.
    register_s = min(max(seconds_of(settings, REGISTER_KEY), 10.0), 60.0)
    return Promise(
        copies=1 if is_synced else copies,
        synced=is_synced,
        to_sync=to_sync,
        to_copy=to_copy,
        to_copy_despite_lag=despite_lag,
        lag_s=lag_s(settings) if mode == CONTROLLER else 0.0,
        needs={REPLICA: copies, **needed_roles},
        stall_s=register_s + RELEASE_SLACK_S + (election_s(mode, settings) or 0.0),
        successor={DLEDGER: "majority", CONTROLLER: "in-sync" if all_in_sync else "any"}.get(mode, "any"),
        replicas=replicas,
        all_in_sync=all_in_sync,
        resends=False,
        written=settings.get("transientStorePoolEnable") != "true",
    )


def weakness_remarks(mode: str, settings: Mapping[str, str], replicas: int) -> list[str]:
    """Return a sentence for each way in which the cluster gives less than its owner may expect."""
    remarks = [f"{weakness}." for weakness in weakened(_plan(mode, replicas), _values(settings))]
    if mode == DLEDGER:
        remarks.append("DLedger syncs in the background, whatever flushDiskType says.")
    elif mode == MASTER_SLAVE and replicas > 1:
        remarks.append("No slave takes over by itself, so a group accepts no messages while its master is down.")
        if settings.get("brokerRole") == "SYNC_MASTER" and settings.get("inSyncReplicas") == "1":
            remarks.append("A SYNC_MASTER of RocketMQ 5 waits for no slave unless you set inSyncReplicas=2.")
    return remarks


def _to_copy(guarantee: InSyncGuarantee) -> dict[str, str]:
    """Return the settings with which controllers appoint a replica that has all acknowledged messages."""
    if guarantee.replicas == 1:
        return {}
    changes = {"allAckInSyncStateSet": "true"} if guarantee.partial else {}
    if guarantee.unclean:
        changes[UNCLEAN_KEY] = "false"
    if guarantee.least < 2 and (guarantee.partial or guarantee.every):
        changes["minInSyncReplicas"] = "2"
    return changes


def _values(reported: Mapping[str, str]) -> dict[str, str]:
    """Complete the reported settings with the defaults that all releases have, so that a broker of 4.x gets none of the
    settings of 5.x."""
    return with_defaults(reported, (4,))


def _longest(nodes: Sequence[Mapping[str, str]], key: str) -> str:
    return str(round(1000 * max(seconds_of(node, key) for node in nodes)))


def _plan(mode: str, replicas: int) -> Plan:
    """Return the plan with which the lab would start such a cluster from a release."""
    return Plan(cluster=Cluster(system=ROCKETMQ, mode=mode, replicas=replicas))
