"""Derives from Kafka's settings and features which faults an acknowledged message survives, and what would be safer."""

from dataclasses import replace
from typing import Final

from checkers.declarations.remedy import with_three_nodes
from lab.plan.settings.declared import Scope
from lab.plan.settings.resolved import Resolved
from lab.plan.workload_catalogue import workload_named
from lab.systems.kafka.java import settings as java_settings
from lab.systems.kafka.log_limits import limits_of, why_unreadable
from lab.systems.kafka.settings import (
    BROKER,
    CONTROLLER,
    DECLARED,
    FACTOR,
    FAILOVER_TIMERS,
    FLUSH,
    IN_FLIGHT,
    JAVA,
    MIN_IN_SYNC,
    PORTS,
    REPLICAS,
    TRANSACTION_VERSION,
    UNCLEAN,
    caps_min_in_sync,
    has_eligible_replicas,
    has_zookeeper,
    is_java,
    is_on,
    number,
)
from lab.systems.kafka.voters import election_ms, fencing_ms, voters_of
from lab.systems.system_files.api import REPLICA, Promise, Remedy, Settings

EARLY_STORE: Final = "enable.auto.offset.store"  # a file that has it is librdkafka's, whichever client the lab runs


NEW_CONTROLLER_S = 15.0
"""For a broker to become the controller, read all metadata from ZooKeeper, and appoint the leaders."""
SHORT_LAG_MS = 4000
"""A leader then drops a follower within 6 s, before the controller fences either of them after 9 s."""


def promise_of(settings: Settings, brokers: int) -> Promise:
    """Return the promise of a cluster with so many brokers. Raises ValueError for settings that cannot work."""
    values = settings.resolved(DECLARED)
    waits = _waits_for_all(values, is_transactional(settings))
    is_unclean = is_on(values, UNCLEAN)
    replicas = replica_count(values)
    in_sync = _min_in_sync(values)
    candidates = _leader_candidates(values)
    voters = voters_of(values)
    flush = values.key_to_change(FLUSH)
    return Promise(
        copies=in_sync if waits else 1,
        synced=number(values, FLUSH) == 1,
        to_sync={flush: "1"},
        to_copy=_to_copy(values, brokers),
        needs={REPLICA: max(in_sync, replicas - candidates + 1), **voters.needs(brokers)},
        stall_s=_longest_stall_s(values, has_consumers=bool(settings.group)),
        successor="any" if is_unclean else "in-sync",
        replicas=replicas,
        all_in_sync=waits,
        lag_s=1.5 * number(values, "replica.lag.time.max.ms") / 1000,
        replication_port=PORTS[BROKER] if voters.combined or has_zookeeper(values) else None,
        election_s=fencing_ms(values) / 1000 + NEW_CONTROLLER_S if has_zookeeper(values) else None,
        vendor_advice={flush: "Kafka's manual advises against this setting, and relies on replication instead."},
        leads_after_restart=False,
        spreads_leaders=True,
        restarted_need_leader=not is_unclean and candidates > 1,
        reads_committed=not is_unclean,
        redelivery_s=_longest_takeover_s(values),
        redelivery_setting=f"{_session_prefix(values)}session.timeout.ms",
        to_acknowledge_late=_to_acknowledge_late(values),
        to_keep_progress=_to_keep_progress(values),
        keeps_progress=waits and not is_unclean and not _to_commit_each_message(values),
        to_confirm_progress=_to_commit_each_message(values) if waits and not is_unclean else {},
        resends=_resends(values),
        to_retry_safely={"enable.idempotence": "true"} if waits and not _rules_out_ids(values) else {},
        to_redeliver_sooner=_to_redeliver_sooner(values),
        to_drop_followers_sooner=_to_drop_followers_sooner(values) if replicas > 1 else {},
        assigns_partitions=True,
        to_be_atomic=to_be_atomic(settings),
        why_no_replica=why_unreadable(settings),
        limits=limits_of(settings),
    )


def _to_commit_each_message(values: Resolved) -> dict[str, str]:
    """Return the settings that are lacking for each acknowledgement to be a synchronous commit. The Java consumer
    commits once for each poll."""
    one_for_each_poll = {"client.max.poll.records": "1"} if is_java(values) else {}
    return values.lacking({"enable.auto.commit": "false", **one_for_each_poll})


def replica_count(values: Resolved) -> int:
    """Return how many replicas the lab's topic has. The servers' default is capped at the number of brokers, so that a
    plan also runs on a smaller cluster; for too high a number of the topic's own, this raises ValueError."""
    wanted = number(values, REPLICAS)
    brokers = values.context.roles[BROKER]
    if wanted > brokers and values.key_to_change(REPLICAS) == REPLICAS:
        raise ValueError(f"{REPLICAS}={wanted}: there are only {brokers} brokers")
    return min(wanted, brokers)


def _waits_for_all(values: Resolved, has_transactions: bool) -> bool:
    if values.has("acks", "all"):
        return True
    acks = f"{values.key_to_change('acks')}={values['acks']}"
    if not values.has("acks", "1"):
        raise ValueError(f"{acks}: write 1, all or -1; with 0 nothing is acknowledged")
    if has_transactions:
        raise ValueError(f"{acks}: transactions need all")
    return False


def _min_in_sync(values: Resolved) -> int:
    """Return how many replicas must be in sync. Kafka asks for no more than the partition has."""
    wanted = number(values, MIN_IN_SYNC)
    replicas = replica_count(values)
    if wanted > replicas and not caps_min_in_sync(values.version):
        raise ValueError(f"{values.key_to_change(MIN_IN_SYNC)}={wanted}: a partition has only {replicas} replica(s)")
    return min(wanted, replicas)


def _leader_candidates(values: Resolved) -> int:
    """Return how many replicas may lead at the least. A clean election needs one from the in-sync set, which may have
    shrunk to the leader alone. With eligible leader replicas, min.insync.replicas of them stay eligible (KIP-966), but
    one that was killed loses that when it returns."""
    if is_on(values, UNCLEAN):
        return replica_count(values)
    return _min_in_sync(values) if has_eligible_replicas(values) else 1


def _to_copy(values: Resolved, brokers: int) -> dict[str, str]:
    safe = {
        "acks": values["acks"] if values.has("acks", "all") else "all",
        MIN_IN_SYNC: str(max(number(values, MIN_IN_SYNC), 2)),
    }
    if replica_count(values) < 3:  # with two, sends would stop while one is down
        safe[FACTOR] = "3"
    safe[UNCLEAN] = "false"
    return with_three_nodes({values.key_to_change(name): value for name, value in safe.items()}, brokers).changes


def _to_acknowledge_late(values: Resolved) -> dict[str, str]:
    """librdkafka commits what it has handed over, and the Java client only what an earlier poll has returned."""
    stores_early = is_on(values, "enable.auto.commit") and is_on(values, "enable.auto.offset.store")
    return {values.key_to_change("enable.auto.offset.store"): "false"} if stores_early and not is_java(values) else {}


def _to_keep_progress(values: Resolved) -> dict[str, str]:
    if values.has("auto.offset.reset", "earliest"):
        return {}
    key = values.key_to_change("auto.offset.reset")
    return {f"client.{key.removeprefix('client.')}" if is_java(values) else key: "earliest"}


def _rules_out_ids(values: Resolved) -> bool:
    """Return whether the user has chosen a setting of the producer that may contradict idempotence."""
    return values.is_given("retries") or values.is_given(IN_FLIGHT)


def _to_redeliver_sooner(values: Resolved) -> dict[str, str]:
    """Return a session of 6 s, the shortest that brokers allow a classic group by default, and for librdkafka a
    frequent look at who leads."""
    timers = {}
    if prefix := _session_prefix(values):
        short_ms = {"session.timeout.ms": "6000", "heartbeat.interval.ms": "1000"}
        timers = {f"{prefix}{bound}{name}": ms for name, ms in short_ms.items() for bound in ("", "min.")}
    elif not values.get("group.min.session.timeout.ms"):
        timers = {"client.session.timeout.ms": "6000", "client.heartbeat.interval.ms": "1000"}
    if not is_java(values):
        timers["client.topic.metadata.refresh.interval.ms"] = "5000"
    return timers


def _to_drop_followers_sooner(values: Resolved) -> dict[str, str]:
    """Return a short limit for a follower's lag. It must exceed the time for which a healthy follower's fetch waits."""
    waits = (values.get(f"replica.fetch.{name}.ms") or "" for name in ("wait.max", "backoff"))
    longest_wait_ms = max((int(wait) for wait in waits if wait.isdecimal()), default=0)
    return {"replica.lag.time.max.ms": str(max(SHORT_LAG_MS, 2 * longest_wait_ms))}


def _resends(values: Resolved) -> bool:
    """Return whether the producer may store a duplicate. Even with retries=0 librdkafka sends again after
    NOT_LEADER_OR_FOLLOWER, and the old leader may have stored the message."""
    if is_java(values):
        return java_settings.resends(values.table(Scope.CLIENT), values["acks"])
    return not is_on(values, "enable.idempotence")


def _longest_stall_s(values: Resolved, *, has_consumers: bool) -> float:
    """Add up the timers that may run one after the other: the controllers elect their leader, a dead broker or a silent
    follower leaves the in-sync set, a request on a connection that was cut times out, and clients find the leader."""
    ms = {name.removesuffix(".ms"): number(values, name) for name in FAILOVER_TIMERS}
    election = election_ms(values)
    fencing = fencing_ms(values)
    shrinking = 1.5 * ms["replica.lag.time.max"]  # the leader looks for lagging followers twice in that time
    hanging_request = max(ms["replica.socket.timeout"], ms["controller.socket.timeout"])
    waits_for_unclean = is_on(values, UNCLEAN) and not has_zookeeper(values)
    unclean_election = ms["unclean.leader.election.interval"] if waits_for_unclean else 0
    stale_leader = _stale_leader_ms(values, has_consumers=has_consumers)
    return (election + max(fencing, shrinking) + hanging_request + unclean_election + stale_leader) / 1000


def _stale_leader_ms(values: Resolved, *, has_consumers: bool) -> int:
    """Return how long a client may stay with a deposed leader: librdkafka's consumer until it renews its metadata."""
    if is_java(values):
        return java_settings.longest_detour_ms(values.table(Scope.CLIENT), has_consumers=has_consumers)
    refresh_ms = values["client.topic.metadata.refresh.interval.ms"]
    return int(refresh_ms) if has_consumers and replica_count(values) > 1 and refresh_ms.isdecimal() else 0


def _session_prefix(values: Resolved) -> str:
    """Return the prefix of the timers of a member's session. With group.protocol=consumer the brokers set them."""
    return "group.consumer." if values.has("group.protocol", "consumer") else ""


def _longest_takeover_s(values: Resolved) -> float:
    """Add up the time until a dead member's session ends, and two heartbeats, by which the others learn of it."""
    prefix = _session_prefix(values)
    return (number(values, f"{prefix}session.timeout.ms") + 2 * number(values, f"{prefix}heartbeat.interval.ms")) / 1000


def is_transactional(settings: Settings) -> bool:
    """Return whether the load sends in transactions, which need idempotence."""
    return workload_named(settings.workload).traits.in_transactions


def to_be_atomic(settings: Settings) -> Remedy:
    """Return what keeps a late EndTxn from ending a later transaction: a new epoch for each (KIP-890).

    That needs transaction.version 2, and so servers from 4.0 on, and their Java client. librdkafka lacks it.
    """
    values = settings.resolved(DECLARED)
    is_old = values.version < (4, 0)
    level = values[TRANSACTION_VERSION]
    has_new_epochs = level.isdecimal() and int(level) >= 2
    comes_with_version = is_old and not values.is_given(TRANSACTION_VERSION)
    return Remedy(
        {} if has_new_epochs or comes_with_version else {TRANSACTION_VERSION: "2"},
        version="4.1.0" if is_old else "",
        client="" if settings.library == JAVA else JAVA,
    )


def stated_promise(values: Resolved) -> Promise:
    """Return the promise of a topic without a server or a client library. Raises ValueError for wrong settings."""
    promise = promise_of(_settings(values), values.context.roles[BROKER])
    if values.is_given(EARLY_STORE) and values.has(EARLY_STORE, "true") and values.has("enable.auto.commit", "true"):
        return replace(promise, to_acknowledge_late=values.lacking({EARLY_STORE: "false"}))
    return promise


def _settings(values: Resolved) -> Settings:
    """With acks=0 the servers do what they do with acks=1, and a hazard says that nobody waits for it."""
    if values.has("acks", "0"):
        acks = values.in_force("acks")
        assignments = [replace(one, text="1") if one is acks else one for one in values.assignments]
        values = Resolved(values.declared, assignments, values.context)
    settings = Settings.of({}, values)
    settings.roles = {CONTROLLER: 0, **values.context.roles}
    settings.library = values.context.library
    return settings
