"""Derives from a test plan the guarantees, timers and features of its RocketMQ cluster, by which a run is judged.

Pure.
"""

from typing import Final

from msgspec.structs import replace

from checkers.declarations.claims import (
    Abilities,
    Claims,
    Cleanup,
    ConsumerTimer,
    Limit,
    PeriodicCopy,
    Remedy,
    ReturnProcedure,
)
from checkers.declarations.remedy import MODE, REPLICAS, with_same_role_after_promotion
from checkers.history.meta import Routing
from lab.plan.plan import CONTROLLER, COPIED, DLEDGER, EMPTY, MASTER_SLAVE, ROCKETMQ, SAME, Plan
from lab.plan.topology import HA_PORT
from lab.systems.interface.changes import changes_of
from lab.systems.rocketmq.description import JAVA_PUSH_S, LINK_EXPIRY, failover_s, recovery_s, routing
from lab.systems.rocketmq.plan_checks.faults import refused_changes
from lab.systems.rocketmq.promise import SendOkPromise, send_ok_promise
from lab.systems.rocketmq.send_ok import MASTER_AND_ONE_SLAVE
from lab.systems.rocketmq.setting_values import resolved, settings_of, values_of
from lab.systems.rocketmq.settings import ATTEMPT_TIMEOUT, AVOIDS_FAILED, CONNECT_TIMEOUT
from nemesis.effects import Need
from nemesis.vocabulary import kinds_with
lazy from lab.systems.rocketmq.migration import brokers_after_move

VENDOR_ADVICE: Final = {
    "flushDiskType": "RocketMQ's manual recommends ASYNC_FLUSH for its speed, and relies on replication for safety."
}
CLIENT_RELEASES: Final = {
    ATTEMPT_TIMEOUT: "`sendMsgMaxTimeoutPerRequest` needs the Java client 5.3.3 or newer",
    CONNECT_TIMEOUT: "the connect timeout is a system property (`-D`), and needs the Java client 4.9.1 or newer",
    AVOIDS_FAILED: "before the Java client 5.1.4, `sendLatencyFaultEnable` avoids a failed group for ten minutes",
}
SERVER_RELEASES: Final = {"inSyncReplicas": "only RocketMQ 5.x has inSyncReplicas; leave it out for 4.x"}
"""For the advice on our own nodes. That on Apache's servers already fits their release."""
CLIENT_EXPIRY: Final = "channelExpiredTimeout"
DEFAULT_CLIENT_EXPIRY_MS: Final = 120_000
REBALANCE_S: Final = 30.0
"""A broker looks for silent clients every 10 s, and consumers share their queues anew every 20 s."""
TOPIC_COPY_S: Final = 65.0
"""A slave of 5.x copies its master's topics once a minute."""
FREQUENT_COPY_S: Final = 13.0
"""A slave of 4.x, or one that may be elected, copies its master's tables at least every 10 s."""
FIXED_MEMBERS: Final = "the lab cannot change the members of a group of Apache's brokers"
EMPTIED: Final = (
    "The lab emptied the old master's store before it returned as a slave, since the end of its log may differ from "
    "the new master's. That is safe only while the commit log has one file, so copy the store in production "
    '(`lab docs rocketmq`, "Failover and failback by hand").'
)

COPIED_STORE: Final = (
    "Each former master returned with a copy of the promoted slave's store "
    '(`lab docs rocketmq`, "Failover and failback by hand").'
)
RISK_OF_OWN_STORE: Final = (
    "A former master that returns with its own store or an empty one can lose messages with any settings, by the known "
    "defects `returning-slave-ahead` and `emptied-slave-lacks-files`."
)
SHORT_WAIT_FOR_SLAVE: Final = {"slaveTimeout": "250"}
DEFAULT_SLAVE_TIMEOUT_MS: Final = 3000
SLAVE_HEARTBEAT: Final = "haSendHeartbeatInterval"
SHORT_PERIOD_MS: Final = 1000
MISSED_HEARTBEATS: Final = 4
FIRST_WITH_PRE_VOTE: Final = (4, 9, 7)
"""The oldest release that is known to have DLedger 0.2.0 or newer. Its README promises to tolerate asymmetric
partitions, and in DLedgerLeaderElector a candidate keeps its term while a voter has a leader or a longer log."""
FIRST_WITH_SLAVE_TIMEOUT: Final = (4, 9, 7)  # the oldest release on which the lab has used the setting


def claims_of(plan: Plan) -> Claims:
    """Return the claims of our own nodes or of Apache's release."""
    settings = values_of(plan)
    mode = plan.cluster.mode
    promise = send_ok_promise(plan, settings)
    may_acknowledge_alone = bool(promise.to_copy_despite_lag)
    to_copy = _with_drawback(plan, promise.to_copy)
    is_release = plan.cluster.system == ROCKETMQ
    has_fixed_members = is_release and mode != MASTER_SLAVE
    waits_for_slaves = mode != DLEDGER and (promise.needed_replicas > 1 or promise.all_in_sync)
    hours = settings_of(plan, master=True).get("fileReservedTime", "")  # the default of days excuses no loss
    member_refusals = dict.fromkeys(kinds_with(Need.MEMBERSHIP), FIXED_MEMBERS) if has_fixed_members else {}
    return Claims(
        abilities=_abilities(plan, promise),
        replicas=max(plan.cluster.nodes),
        copies=1 if may_acknowledge_alone else promise.needed_replicas,
        min_in_sync=promise.needed_replicas if may_acknowledge_alone else 0,
        all_in_sync=promise.all_in_sync,
        written=promise.written,
        synced=promise.synced,
        leader_synced=promise.leader_synced,
        metadata_synced=plan.cluster.system != ROCKETMQ,  # no setting makes every release sync its tables
        ephemeral=plan.cluster.has_ephemeral_stores,
        successor=promise.successor,
        leads_after_restart=mode == MASTER_SLAVE,  # controllers elect as soon as its connection closes
        election_s=failover_s(plan, settings),
        recovery_s=recovery_s(plan, settings),
        consumer_delay_s=JAVA_PUSH_S if plan.load.pushes and plan.load.client == "java" else 0.0,
        serves_during_partial_cuts=mode == DLEDGER
        and (not is_release or resolved(plan).version >= FIRST_WITH_PRE_VOTE),
        lag_s=promise.lag_s,
        route_expiry_s=Routing(**routing(plan, settings)).dead_s,
        to_drop_followers_sooner=_to_drop_slaves_sooner(plan) if promise.lag_s else Remedy(),
        consumer_timer=_consumer_timer(plan),
        consumers_can_reject=plan.load.pushes and not plan.load.traits.is_ordered,  # an orderly one retries by itself
        vendor_advice=dict(VENDOR_ADVICE),
        needed_releases=CLIENT_RELEASES | ({} if is_release else SERVER_RELEASES),
        escape_setting="enableRemoteEscape=true" if is_release and _slaves_escape(plan) else "",
        retention_setting="fileReservedTime",
        limits=[Limit(f"fileReservedTime={hours}", age_s=int(hours) * 3600)] if hours.isdecimal() else [],
        replaces_former_store=mode == MASTER_SLAVE,
        topic_copy_s=(TOPIC_COPY_S if mode == MASTER_SLAVE else FREQUENT_COPY_S) if is_release else 0.0,
        weak_answer_s=_slave_timeout_s(plan) if waits_for_slaves else 0.0,
        to_answer_weakly=Remedy() if waits_for_slaves else _synchronous_pair(plan),
        periodic_copy=_periodic_copy(plan),
        untried_faults=member_refusals | refused_changes(plan),
        cleanup=_earliest_cleanup(plan),
        operated_faults={"promote": EMPTIED} if plan.cluster.returns == EMPTY else {},
        return_procedure=_return_procedure(plan),
        to_copy=_with_second_broker(plan, to_copy),
        to_copy_after_promotion=_after_promotion(plan, to_copy),
        to_copy_despite_lag=promise.to_copy_despite_lag,
        to_sync=promise.to_sync,
        to_write=promise.to_write,
    )


def _to_drop_slaves_sooner(plan: Plan) -> Remedy:
    """Return short timers for the in-sync set. An idle slave stays in it only by heartbeats, so several must fit in."""
    given_ms = settings_of(plan, master=True).get(SLAVE_HEARTBEAT, "")
    heartbeat_ms = max(SHORT_PERIOD_MS, int(given_ms) if given_ms.isdecimal() else 0)
    return Remedy(
        {
            "haMaxTimeSlaveNotCatchup": str(MISSED_HEARTBEATS * heartbeat_ms),
            LINK_EXPIRY: str(MISSED_HEARTBEATS * heartbeat_ms),
            "checkSyncStateSetPeriod": str(SHORT_PERIOD_MS),
            SLAVE_HEARTBEAT: str(heartbeat_ms),
        }
    )


def _slave_timeout_s(plan: Plan) -> float:
    given_ms = settings_of(plan, master=True).get("slaveTimeout", "")
    return max(1, int(given_ms) if given_ms.isdecimal() else DEFAULT_SLAVE_TIMEOUT_MS) / 1000


def _synchronous_pair(plan: Plan) -> Remedy:
    is_version_4 = plan.cluster.system == ROCKETMQ and resolved(plan).version < (5,)
    copies = {} if is_version_4 else {"inSyncReplicas": str(MASTER_AND_ONE_SLAVE)}
    return Remedy({"brokerRole": "SYNC_MASTER", **copies}, topology={MODE: MASTER_SLAVE})


def _slaves_escape(plan: Plan) -> bool:
    """Tell whether a slave that acts as master hands due messages to the master of another group."""
    settings = settings_of(plan, master=False)
    return all(settings.get(key, "").lower() == "true" for key in ("enableSlaveActingMaster", "enableRemoteEscape"))


def _periodic_copy(plan: Plan) -> PeriodicCopy | None:
    """Apache's slaves fetch the progress of delays, check-backs and consumers through the master's port for clients."""
    if plan.cluster.system != ROCKETMQ or plan.cluster.mode == DLEDGER:
        return None
    is_rare = plan.cluster.mode == MASTER_SLAVE and resolved(plan).version >= (5,)
    return PeriodicCopy(period_s=TOPIC_COPY_S if is_rare else FREQUENT_COPY_S, log_port=HA_PORT)


def _return_procedure(plan: Plan) -> ReturnProcedure | None:
    """Apache's slaves never compare their logs with their master's. Ours do."""
    if (plan.cluster.system, plan.cluster.mode) != (ROCKETMQ, MASTER_SLAVE):
        return None
    is_too_old = resolved(plan).version < FIRST_WITH_SLAVE_TIMEOUT
    return ReturnProcedure(
        returns=COPIED,
        done=COPIED_STORE,
        risk=RISK_OF_OWN_STORE,
        to_lengthen_tail={} if is_too_old else dict(SHORT_WAIT_FOR_SLAVE),
    )


def _consumer_timer(plan: Plan) -> ConsumerTimer:
    """Return when a silent consumer loses its queues, or with POP its messages."""
    if plan.load.pops:
        return ConsumerTimer(2 * plan.load.invisible_for.s, "load.invisible_for")  # brokers revive messages late
    given_ms = settings_of(plan, master=True).get(CLIENT_EXPIRY, "")
    expiry_ms = int(given_ms) if given_ms.isdecimal() else DEFAULT_CLIENT_EXPIRY_MS
    return ConsumerTimer(expiry_ms / 1000 + REBALANCE_S, CLIENT_EXPIRY)


def _abilities(plan: Plan, promise: SendOkPromise) -> Abilities:
    mode = plan.cluster.mode
    is_raft = mode == DLEDGER
    elects = mode != MASTER_SLAVE
    # With allAckInSyncStateSet, consumers read only up to the confirm offset, which every replica in sync has reached.
    shows_all = values_of(plan).get("readUnCommitted", "").lower() == "true"
    has_confirm_offset = promise.all_in_sync and min(plan.cluster.nodes) > 1 and not shows_all
    return Abilities(
        reports_terms=is_raft,
        one_leader_per_term=elects,
        durable_terms=elects,
        commits_by_majority=is_raft,
        reads_committed=is_raft or (has_confirm_offset and promise.written and not promise.successor_may_lack),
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


def _after_promotion(plan: Plan, to_copy: Remedy | None) -> Remedy | None:
    if plan.cluster.mode != MASTER_SLAVE or plan.cluster.promote_as == "SYNC_MASTER":
        return None
    if plan.cluster.promote_as == SAME:
        return to_copy
    because = " because it was promoted with brokerRole=ASYNC_MASTER, which is the plan's promote_as"
    return with_same_role_after_promotion(to_copy, because)


def _with_drawback(plan: Plan, to_copy: Remedy | None) -> Remedy | None:
    """A second group is no part of the remedy, since the faults of a repeated run would then hit other nodes."""
    if not to_copy or plan.cluster.nodes != (MASTER_AND_ONE_SLAVE,):
        return to_copy
    return replace(to_copy, drawback="With SYNC_MASTER, a pair stops sends while one broker is down, so run two pairs.")


def _with_second_broker(plan: Plan, to_copy: Remedy | None) -> Remedy | None:
    """Add the brokers that a group with a lone master lacks."""
    if min(plan.cluster.nodes) > 1:
        return to_copy
    brokers = brokers_after_move(plan.cluster.mode, max(plan.cluster.nodes))
    return replace(Remedy() if to_copy is None else to_copy, topology={REPLICAS: str(brokers)})


# --- When RocketMQ's brokers delete files of their commit log. Source: class CleanCommitLogService. Pure.

DEFAULT_HOURS: Final = 72
HIGHEST_FORCING_PERCENT: Final = 85  # the default; a broker lowers higher values to it


def _earliest_cleanup(plan: Plan) -> Cleanup:
    """Return the lowest message age and the lowest disk usage at which some broker of a plan may delete commit log
    files. Settings that the plan's rolling restarts introduce count too.

    Only Apache's brokers delete files that have not expired.
    """
    at_start = [settings_of(plan, master=True), settings_of(plan, master=False)]
    tables = [*at_start, *({**table, **change.settings} for _, change in changes_of(plan) for table in at_start)]
    hours = min(_integer_property(table.get("fileReservedTime", ""), DEFAULT_HOURS) for table in tables)
    forcing = [table for table in tables if table.get("cleanFileForciblyEnable", "true").lower() != "false"]
    if plan.cluster.system != ROCKETMQ or not forcing:
        return Cleanup(3600 * hours)
    percents = [
        _integer_property(table.get("diskSpaceCleanForciblyRatio", ""), HIGHEST_FORCING_PERCENT) for table in forcing
    ]
    return Cleanup(3600 * hours, min(HIGHEST_FORCING_PERCENT, *percents) / 100)


def _integer_property(text: str, default: int) -> int:
    """Return the value of a property. For one that is no number, a broker takes the default."""
    try:
        return int(text)
    except ValueError:
        return default
