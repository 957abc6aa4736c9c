"""Derives from RocketMQ's settings which faults a message with SEND_OK survives, and which settings would be safer.

Pure.

The claims of a plan and the promise of a compose file both follow from it. The rules are those of
DefaultMessageStore.calcNeedAckNums and CommitLog in 5.x, and of GroupTransferService in 4.9.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from checkers.declarations.claims import Remedy, Successor
from lab.plan.fault_tables import spec_of
from lab.plan.plan import CONTROLLER, DLEDGER, MASTER_SLAVE, ROCKETMQ, Plan
from lab.plan.topology import majority
from lab.systems.rocketmq.description import lag_s
from lab.systems.rocketmq.send_ok import (
    MASTER_AND_ONE_SLAVE,
    InSyncGuarantee,
    copies_of,
    in_sync_guarantee,
    may_shrink,
    send_ok_guarantee,
)
from lab.systems.rocketmq.setting_values import resolved
from nemesis.catalogue import effects_of
from nemesis.effects import Effect
from nemesis.targets import LONGEST_LOG

UNCLEAN_KEY: Final = "enableElectUncleanMaster"
POOL_KEY: Final = "transientStorePoolEnable"


@dataclass(frozen=True, slots=True)
class SendOkPromise:
    """The members that `Claims` has, too, mean the same as there."""

    needed_replicas: int
    """How many replicas must work for a new send to be acknowledged. With `to_copy_despite_lag`, only one of them is
    sure to have the message."""
    all_in_sync: bool
    successor: Successor
    successor_may_lack: bool
    """Whether controllers may appoint a replica that lacks acknowledged messages."""
    written: bool
    leader_synced: bool
    synced: bool
    lag_s: float
    to_copy: Remedy | None
    to_copy_despite_lag: Remedy
    to_sync: Remedy
    to_write: Remedy | None


def send_ok_promise(plan: Plan, settings: Mapping[str, str]) -> SendOkPromise:
    """Return the promise of the plan's groups, if their masters and controllers run with these values.

    The plan tells the mode, the servers, the size of the groups and how clients send; its settings do not count.
    """
    mode = plan.cluster.mode
    waits = plan.load.wait_store_msg_ok
    replicas = max(plan.cluster.nodes)
    copies, flush = send_ok_guarantee(plan, settings)
    copies = min(majority(replicas) if mode == DLEDGER and waits else copies, *plan.cluster.nodes)
    in_sync = in_sync_guarantee(plan, settings) if mode == CONTROLLER else None
    all_in_sync = in_sync is not None and in_sync.every
    leader_synced = flush == "SYNC_FLUSH"
    # Slaves confirm from their page cache. Only the followers of our own DLedger nodes sync first.
    rests_on_slaves = mode != DLEDGER and (copies > 1 or (all_in_sync and replicas > 1))
    # With SYNC_FLUSH, 4.x ignores the pool, and 5.x waits until the message has left it and is synced.
    has_pool = settings.get(POOL_KEY) == "true"
    return SendOkPromise(
        needed_replicas=copies,
        all_in_sync=all_in_sync,
        successor=_successor(mode, in_sync),
        successor_may_lack=in_sync is not None and (in_sync.partial or in_sync.unclean),
        written=leader_synced or (waits and not has_pool),
        leader_synced=leader_synced,
        synced=leader_synced and not rests_on_slaves,
        lag_s=lag_s(settings) if in_sync else 0.0,
        to_copy=_to_copy(plan, settings, copies, in_sync),
        to_copy_despite_lag=Remedy(in_sync.to_copy_despite_lag() if in_sync else {}),
        to_sync=_to_sync(plan),
        to_write=Remedy({POOL_KEY: "false"}, f" because {POOL_KEY}=true") if has_pool else None,
    )


def _successor(mode: str, in_sync: InSyncGuarantee | None) -> Successor:
    if in_sync is not None:
        return "any" if in_sync.unclean else "in-sync"
    return "majority" if mode == DLEDGER else "by-hand"


def _to_sync(plan: Plan) -> Remedy:
    if plan.cluster.mode == DLEDGER and plan.cluster.system == ROCKETMQ:
        return Remedy({}, ": Apache's DLedger syncs in the background, whatever flushDiskType says")
    return Remedy({"flushDiskType": "SYNC_FLUSH"}, " because flushDiskType=ASYNC_FLUSH")


def _to_copy(plan: Plan, settings: Mapping[str, str], copies: int, in_sync: InSyncGuarantee | None) -> Remedy | None:
    """Return what allows SEND_OK before the next master has the message; None if nothing does."""
    mode = plan.cluster.mode
    role = settings["brokerRole"]
    replicas = max(plan.cluster.nodes)
    is_unclean = in_sync is not None and in_sync.unclean
    if replicas == 1 or (copies >= replicas and not is_unclean):
        return None
    if not plan.load.wait_store_msg_ok:
        return Remedy({}, " because every message was sent with WAIT=false, which is the client's to change", 1)
    if mode != MASTER_SLAVE:
        return _to_copy_with_controllers(in_sync) if in_sync else None
    if role != "SYNC_MASTER":
        return Remedy(_enough_copies(plan, settings, {"brokerRole": "SYNC_MASTER"}), f" because brokerRole={role}", 1)
    if may_shrink(settings):
        because = " because enableAutoInSyncReplicas=true counts only the slaves that are there"
        return Remedy(_enough_copies(plan, settings, {"enableAutoInSyncReplicas": "false"}), because)
    return Remedy(_enough_copies(plan, settings, {}), f" because inSyncReplicas={send_ok_guarantee(plan, settings)[0]}")


def _to_copy_with_controllers(guarantee: InSyncGuarantee) -> Remedy | None:
    """Return the settings with which controllers appoint a replica that has all acknowledged messages."""
    changes = {"allAckInSyncStateSet": "true", "minInSyncReplicas": "2"} if guarantee.partial else {}
    if guarantee.unclean:
        because = f" because {UNCLEAN_KEY}=true, and a replica may be appointed that is out of sync"
        if guarantee.partial:
            because = f" because allAckInSyncStateSet=false, and {UNCLEAN_KEY}=true lets any replica lead"
        return Remedy(changes | {UNCLEAN_KEY: "false"}, because)
    because = " because allAckInSyncStateSet=false, and a replica may be appointed that lacks the message"
    return Remedy(changes, because) if changes else None


def _enough_copies(plan: Plan, settings: Mapping[str, str], change: dict[str, str]) -> dict[str, str]:
    """Return the properties with which the promoted slave has every acknowledged message. One slave's confirmation is
    enough, unless the plan promotes a slave without regard to its log.

    RocketMQ 4.9 always waits for one slave. RocketMQ 5.x waits for as many replicas as inSyncReplicas says, by default
    for no slave. Our own nodes wait for one slave by default, but their advice must also hold for 5.x.
    """
    copies = max(plan.cluster.nodes) if _promotes_any_slave(plan) else MASTER_AND_ONE_SLAVE
    is_release = plan.cluster.system == ROCKETMQ
    if is_release and resolved(plan).default("inSyncReplicas") is None:
        return change if copies == MASTER_AND_ONE_SLAVE else {}
    if not change and copies_of(settings) >= copies:
        return {}
    waits_for_enough = is_release and copies == MASTER_AND_ONE_SLAVE and "inSyncReplicas" not in settings
    return change if waits_for_enough else {**change, "inSyncReplicas": str(copies)}


def _promotes_any_slave(plan: Plan) -> bool:
    faults = (*map(spec_of, plan.fault), *plan.nemesis.faults)
    return any(effects_of(fault).has(Effect.PROMOTES) and LONGEST_LOG not in fault for fault in faults)
