"""Derives from Kafka's settings how much a failure may lose, which quorums it needs, and which limits delete data.

`lab audit` predicts from these what a short test run cannot show. It needs no server and no client library.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

import msgspec

from checkers.declarations.loss_bounds import Bound, Hazard, HazardKind, Outlook, Purpose, Quorum, ScaledLimit
from checkers.declarations.remedy import Remedy, with_three_nodes
from lab.advice.brokers.kafka.client_hazards import client_hazards
from lab.advice.loss_bounds import SCALED_S, WRITEBACK_S, hazards_of
from lab.plan.settings.declared import Scope
from lab.plan.settings.resolved import Resolved
from lab.plan.topology import majority
from lab.systems.kafka.log_limits import retention_of
from lab.systems.kafka.promise import EARLY_STORE, stated_promise
from lab.systems.kafka.settings import (
    BROKER,
    COMBINED,
    CONTROLLER,
    ELIGIBLE_REPLICAS,
    FLUSH,
    MIN_IN_SYNC,
    OFFSETS_MIN_IN_SYNC,
    REPLICAS,
    ZOOKEEPER,
    ZOOKEEPER_SERVERS,
    has_eligible_replicas,
    is_java,
    number,
)
from lab.systems.kafka.voters import voters_of
from lab.systems.system_files.api import Promise

OFFSETS_RETENTION: Final = "offsets.retention.minutes"
AGAINST_EMPTY_LEADER: Final = f"use Kafka 4.3 or newer, with the feature {ELIGIBLE_REPLICAS}=1"  # KIP-966
SOURCES: Final = {
    "replication": "Kafka, TopicConfig.java: min.insync.replicas, unclean.leader.election.enable",
    "quorum": "Kafka, Operations: KRaft; TopicConfig.java: min.insync.replicas",
    "placement": "Kafka, Operations: Balancing Replicas Across Racks",
    "sync": "Kafka, Operations: Application vs. OS Flush Management",
    "metadata": "ZooKeeper, Administrator's Guide: forceSync",
    "store": "Kafka, ServerLogConfigs.java: log.dirs",
    "limits": "Kafka, TopicConfig.java: retention.ms, retention.bytes, cleanup.policy",
    "producers": "Kafka, ProducerConfig.java: acks; TransactionLogConfig.java",
    "consumers": "Kafka, ConsumerConfig.java and GroupCoordinatorConfig.java",
}


def stated(values: Resolved) -> tuple[Promise, Outlook]:
    """Return the promise and the outlook of a topic. Raises ValueError for settings that cannot work."""
    promise = stated_promise(values)
    quorums = tuple(_quorums(values, promise))
    return promise, Outlook(
        unsynced=None if promise.synced else Bound(WRITEBACK_S, FLUSH),
        quorums=quorums,
        hazards=tuple(_hazards(values, promise)),
        against_empty_leader=_against_empty_leader(values),
        isolated_leader_keeps_consumers=True,  # until their next refresh of the metadata
        port_needs_peers=any(one.purpose is Purpose.FAILOVER and one.role == BROKER for one in quorums),
        rests_on=("acks", REPLICAS, MIN_IN_SYNC),
        consumers_rest_on=("enable.auto.commit",) if is_java(values) else (EARLY_STORE,),
        sources=SOURCES,
    )


def _against_empty_leader(values: Resolved) -> str:
    """Return the advice against a leader that leads again with an empty disk; empty if the cluster has the feature.

    Turning it on stores the active controller's min.insync.replicas for the whole cluster, and removes the brokers' own
    values. So a controller that has a lower value needs that of the brokers first.
    """
    if has_eligible_replicas(values):
        return ""
    of_brokers, of_controllers = (
        values.table(Scope.SERVER, role).get(MIN_IN_SYNC, "1") for role in (BROKER, CONTROLLER)
    )
    if int(of_controllers) >= int(of_brokers):
        return AGAINST_EMPTY_LEADER
    return (
        f"first set {MIN_IN_SYNC}={of_brokers} for the whole cluster and in the controllers' files, since the "
        f"feature replaces the brokers' own values; then {AGAINST_EMPTY_LEADER}"
    )


def _quorums(values: Resolved, promise: Promise) -> Iterator[Quorum]:
    """Consumers see a message only when min.insync.replicas have it, whatever the producer waits for."""
    brokers = values.context.roles[BROKER]
    replicas = promise.replicas or 1
    yield _of_topic(Purpose.SENDS, values, replicas, number(values, MIN_IN_SYNC), REPLICAS, MIN_IN_SYNC)
    voters = voters_of(values)
    if voters.role == ZOOKEEPER:
        remedy = Remedy(topology={f"role.{ZOOKEEPER}": "3"} if voters.total < 3 else {})
        needed = majority(voters.total)
        yield Quorum(Purpose.FAILOVER, "ZooKeeper server", voters.total, needed, ZOOKEEPER_SERVERS, remedy, ZOOKEEPER)
    elif voters.separate or brokers > 1:
        role = BROKER if voters.combined else CONTROLLER
        needed = majority(voters.total)
        remedy = with_three_nodes({}, brokers)
        if voters.separate or values.get(COMBINED):  # further brokers would not vote
            remedy = Remedy(topology={f"role.{CONTROLLER}": str(3 - voters.combined)} if voters.total < 3 else {})
        yield Quorum(Purpose.FAILOVER, "controller", voters.total, needed, remedy=remedy, role=role, has_metadata=True)
    of_offsets = OFFSETS_MIN_IN_SYNC if values.get(OFFSETS_MIN_IN_SYNC).isdecimal() else MIN_IN_SYNC
    for purpose, factor, least in (
        (Purpose.PROGRESS, "offsets.topic.replication.factor", of_offsets),
        (Purpose.TRANSACTIONS, "transaction.state.log.replication.factor", "transaction.state.log.min.isr"),
    ):
        of_servers = values.value(least)
        needed = 1 if of_servers is None else int(of_servers.text)
        yield _of_topic(purpose, values, number(values, factor), needed, factor, least)


def _of_topic(purpose: Purpose, values: Resolved, replicas: int, needed: int, factor: str, least: str) -> Quorum:
    """Return the quorum of a topic whose settings ``factor`` and ``least`` give these two numbers."""
    key, value = (factor, 3) if replicas < 3 else (least, replicas - 1)
    key = values.key_to_change(key) if purpose is Purpose.SENDS else key
    remedy = with_three_nodes({key: str(value)}, values.context.roles[BROKER])
    return Quorum(purpose, "replica", replicas, min(needed, replicas), key, remedy)


def _short_retention(seconds: float) -> ScaledLimit:
    """Kafka deletes whole segments, and first looks for them 30 s after its start."""
    seconds = min(seconds, SCALED_S)
    prompt = {"topic.segment.ms": "1000", "log.retention.check.interval.ms": "1000"}
    return ScaledLimit({"topic.retention.ms": f"{1000 * seconds:.0f}", **prompt}, seconds, delay_s=20.0)


def _hazards(values: Resolved, promise: Promise) -> Iterator[Hazard]:
    for hazard in hazards_of(replace(promise, limits=retention_of(values, with_defaults=True))):
        is_age = hazard.kind is HazardKind.AGE_LIMIT
        yield msgspec.structs.replace(hazard, scaled=_short_retention(hazard.amount) if is_age else None)
    if "compact" in values["log.cleanup.policy"]:
        yield Hazard(HazardKind.COMPACTION, "log.cleanup.policy")
    if values.has("acks", "0"):
        yield Hazard(HazardKind.NO_ACKNOWLEDGEMENT, "acks", Remedy(values.lacking({"acks": "all"})))
    if values.has("forceSync", "no"):
        yield Hazard(HazardKind.UNSYNCED_METADATA, "forceSync", Remedy(values.lacking({"forceSync": "yes"})))
    yield from client_hazards(values)
    minutes = int(values.get(OFFSETS_RETENTION, "10080"))
    yield Hazard(HazardKind.PROGRESS_EXPIRES, OFFSETS_RETENTION, amount=60 * minutes)
