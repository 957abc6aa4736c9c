"""What RocketMQ claims in a plan's mode and with its settings. Pure.

The rules are those of DefaultMessageStore.calcNeedAckNums and CommitLog in 5.x, and of GroupTransferService in 4.9.
"""

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from checkers.claims import Abilities, Claims, Limit, Remedy, Successor
from checkers.remedy import REPLICAS
from lab.plans.fault_tables import spec_of
from lab.plans.plan import CONTROLLER, DLEDGER, EMPTY, MASTER_SLAVE, ROCKETMQ, SAME, Plan
from lab.plans.topology import majority
from lab.systems.rocketmq.description import failover_s, lag_s, recovery_s
from lab.systems.rocketmq.in_sync_guarantee import in_sync_guarantee
from lab.systems.rocketmq.migration import brokers_after_move
from lab.systems.rocketmq.send_ok import MASTER_AND_ONE_SLAVE, copies_of, may_shrink, send_ok_guarantee
from lab.systems.rocketmq.setting_values import resolved, settings_of, values_of
from nemesis.catalogue import effects_of
from nemesis.effects import Effect
from nemesis.targets import LONGEST_LOG

VENDOR_ADVICE: Final = {
    "flushDiskType": "RocketMQ's manual recommends ASYNC_FLUSH for its speed, and relies on replication for safety."
}
EMPTIED: Final = (
    "The lab emptied the old master's store before it returned as a slave, since the end of its log may differ from "
    "the new master's."
)


def claims_of(plan: Plan) -> Claims:
    """Return the claims of our own nodes or of Apache's release."""
    settings, mode, waits = values_of(plan), plan.cluster.mode, plan.load.wait_store_msg_ok
    replicas = max(plan.cluster.nodes)
    copies, flush = send_ok_guarantee(plan, settings)
    copies = min(majority(replicas) if mode == DLEDGER and waits else copies, *plan.cluster.nodes)
    leader_synced = flush == "SYNC_FLUSH"
    all_in_sync = mode == CONTROLLER and in_sync_guarantee(plan, settings).every
    despite_lag = in_sync_guarantee(plan, settings).to_copy_despite_lag() if mode == CONTROLLER else {}
    is_transient = settings.get("transientStorePoolEnable") == "true"
    to_write = Remedy({"transientStorePoolEnable": "false"}, " because transientStorePoolEnable=true")
    to_copy = _with_drawback(plan, _to_copy(plan, settings, copies))
    hours = settings_of(plan, master=True).get("fileReservedTime", "")  # the default of days excuses no loss
    return Claims(
        abilities=_abilities(plan),
        replicas=replicas,
        copies=1 if despite_lag else copies,
        min_in_sync=copies if despite_lag else 0,
        all_in_sync=all_in_sync,
        written=leader_synced or (waits and not is_transient),
        synced=leader_synced and (mode == DLEDGER or (copies == 1 and not (all_in_sync and replicas > 1))),
        leader_synced=leader_synced,
        ephemeral=plan.cluster.has_ephemeral_stores,
        successor=_successor(plan, settings),
        leads_after_restart=mode == MASTER_SLAVE,  # controllers elect as soon as its connection closes
        election_s=failover_s(plan, settings),
        recovery_s=recovery_s(plan, settings),
        lag_s=lag_s(settings) if mode == CONTROLLER else 0.0,
        vendor_advice=dict(VENDOR_ADVICE),
        retention_setting="fileReservedTime",
        limits=[Limit(f"fileReservedTime={hours}", age_s=int(hours) * 3600)] if hours.isdecimal() else [],
        operated_faults={"promote": EMPTIED} if plan.cluster.returns == EMPTY else {},
        to_copy=_with_second_broker(plan, to_copy),
        to_copy_after_promotion=_after_promotion(plan, to_copy),
        to_copy_despite_lag=Remedy(despite_lag),
        to_sync=_to_sync(plan),
        to_write=to_write if is_transient else None,
    )


def _abilities(plan: Plan) -> Abilities:
    mode = plan.cluster.mode
    is_raft, elects = mode == DLEDGER, mode != MASTER_SLAVE
    return Abilities(
        reports_terms=is_raft,
        one_leader_per_term=elects,
        durable_terms=elects,
        commits_by_majority=is_raft,
        reads_committed=is_raft,
        keeps_consumer_offsets=is_raft,
        owes_progress=is_raft,
        acknowledgements_name_node=True,
        acknowledgements_name_term=mode != CONTROLLER,
        dense_positions=True,
        has_name_servers=True,
        consumers_read_in_order=True,
        reads_wait_for_messages=True,
        dumps_logs=True,
        ready_when_answering=True,
        steady_without_faults=plan.cluster.system != ROCKETMQ,
    )


def _successor(plan: Plan, settings: Mapping[str, str]) -> Successor:
    if plan.cluster.mode == CONTROLLER:
        return "any" if in_sync_guarantee(plan, settings).unclean else "in-sync"
    return "majority" if plan.cluster.mode == DLEDGER else "by-hand"


def _to_sync(plan: Plan) -> Remedy:
    if plan.cluster.mode == DLEDGER and plan.cluster.system == ROCKETMQ:
        return Remedy({}, ": Apache's DLedger syncs in the background, whatever flushDiskType says")
    return Remedy({"flushDiskType": "SYNC_FLUSH"}, " because flushDiskType=ASYNC_FLUSH")


def _after_promotion(plan: Plan, to_copy: Remedy | None) -> Remedy | None:
    if plan.cluster.mode != MASTER_SLAVE or plan.cluster.promote_as == "SYNC_MASTER":
        return None
    if plan.cluster.promote_as == SAME:
        return to_copy
    return Remedy({}, " because it was promoted with brokerRole=ASYNC_MASTER, which is the plan's promote_as", 1)


def _to_copy(plan: Plan, settings: Mapping[str, str], copies: int) -> Remedy | None:
    """Return what allows SEND_OK before the next master has the message; None if nothing does."""
    mode, role = plan.cluster.mode, settings["brokerRole"]
    if copies >= max(plan.cluster.nodes):
        return None
    if not plan.load.wait_store_msg_ok:
        return Remedy({}, " because every message was sent with WAIT=false, which is the client's to change", 1)
    if mode != MASTER_SLAVE:
        return _to_copy_with_controllers(plan, settings) if mode == CONTROLLER else None
    if role != "SYNC_MASTER":
        return Remedy(_enough_copies(plan, settings, {"brokerRole": "SYNC_MASTER"}), f" because brokerRole={role}", 1)
    if may_shrink(settings):
        because = " because enableAutoInSyncReplicas=true counts only the slaves that are there"
        return Remedy(_enough_copies(plan, settings, {"enableAutoInSyncReplicas": "false"}), because)
    return Remedy(_enough_copies(plan, settings, {}), f" because inSyncReplicas={send_ok_guarantee(plan, settings)[0]}")


def _to_copy_with_controllers(plan: Plan, settings: Mapping[str, str]) -> Remedy | None:
    guarantee = in_sync_guarantee(plan, settings)
    if not guarantee.partial or guarantee.unclean:
        return None
    because = " because allAckInSyncStateSet=false, and a replica may be appointed that lacks the message"
    return Remedy({"allAckInSyncStateSet": "true", "minInSyncReplicas": "2"}, because)


def _enough_copies(plan: Plan, settings: Mapping[str, str], change: dict[str, str]) -> dict[str, str]:
    """Return the properties with which the promoted slave has every acknowledged message. One slave's confirmation is
    enough, unless the plan promotes a slave without regard to its log.

    RocketMQ 4.9 always waits for one slave. RocketMQ 5.x waits for as many replicas as inSyncReplicas says, by default
    for no slave. Our own nodes wait for one slave by default.
    """
    copies = max(plan.cluster.nodes) if _promotes_any_slave(plan) else MASTER_AND_ONE_SLAVE
    is_release = plan.cluster.system == ROCKETMQ
    if is_release and resolved(plan).default("inSyncReplicas") is None:
        return change if copies == MASTER_AND_ONE_SLAVE else {}
    if not change and copies_of(settings) >= copies:
        return {}
    waits_for_enough = copies == MASTER_AND_ONE_SLAVE and "inSyncReplicas" not in settings
    return change if waits_for_enough else {**change, "inSyncReplicas": str(copies)}


def _promotes_any_slave(plan: Plan) -> bool:
    faults = (*map(spec_of, plan.fault), *plan.nemesis.faults)
    return any(effects_of(fault).has(Effect.PROMOTES) and LONGEST_LOG not in fault for fault in faults)


def _with_drawback(plan: Plan, to_copy: Remedy | None) -> Remedy | None:
    """A second group is no part of the remedy, since the faults of a repeated run would then hit other nodes."""
    if not to_copy or plan.cluster.nodes != (MASTER_AND_ONE_SLAVE,):
        return to_copy
    return replace(to_copy, drawback="A synchronous pair stops sends while one broker is down, so run two pairs.")


def _with_second_broker(plan: Plan, to_copy: Remedy | None) -> Remedy | None:
    """Add the brokers that a group with a lone master lacks."""
    if min(plan.cluster.nodes) > 1:
        return to_copy
    brokers = brokers_after_move(plan.cluster.mode, max(plan.cluster.nodes))
    return replace(Remedy() if to_copy is None else to_copy, topology={REPLICAS: str(brokers)})
