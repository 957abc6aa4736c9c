"""Derives from RabbitMQ's settings how much a failure may lose, which quorums it needs, and which limits delete data.

`lab audit` predicts from these what a short test run cannot show. It needs no server and no client library.
"""

import re
from collections.abc import Iterator
from typing import Final

import msgspec

from checkers.declarations.loss_bounds import (
    Bound,
    DeadLetters,
    DiskReserve,
    Hazard,
    HazardKind,
    Outlook,
    Purpose,
    Quorum,
)
from checkers.declarations.remedy import Remedy
from lab.advice.config_parsing.client_hazards import library_hazards
from lab.advice.loss_bounds import WRITEBACK_S, hazards_of, scaled_down
from lab.plan.settings.resolved import Resolved, whole_number
from lab.plan.topology import majority
from lab.systems.rabbitmq.mirrors import HA_MODE, ON_FAILURE, ON_SHUTDOWN, SYNC_MODE
from lab.systems.rabbitmq.policies import QUEUE_TYPE, is_quorum, policy_value
from lab.systems.rabbitmq.promise import STREAM_SIZE, capacity_of, stated_promise
from lab.systems.rabbitmq.settings import (
    DEAD_LETTER_EXCHANGE,
    DELIVERY_LIMIT,
    GROUP_SIZE,
    OVERFLOW,
    PARTITION_HANDLING,
    UNROUTED,
)
from lab.systems.system_files.api import Promise

DISK_LIMIT: Final = "disk_free_limit.absolute"
DEFAULT_DISK_LIMIT: Final = "50MB"
NEW_UNITS: Final = (3, 13)
"""From this version on, a node knows Gi and TB, reads G as GB, and refuses a size that it cannot read."""
ENOUGH_FREE_BYTES: Final = 10**9
SCALED_EXPIRY_S: Final = 20  # a new queue must last until its first consumer has connected
USUAL_TIMEOUT_MS: Final = 1_800_000
SHORT_TIMEOUT_S: Final = 60
LEAST_HANDLING_S: Final = 0.25  # for one of the prefetched messages
OF_MIRRORS: Final = "RabbitMQ 3.13, Classic Queue Mirroring; Clustering and Network Partitions"
SOURCES: Final = {
    "replication": "RabbitMQ, Quorum Queues",
    "quorum": "RabbitMQ, Quorum Queues; Production Checklist of 4.2",
    "placement": "RabbitMQ, Clustering; Quorum Queues: Data Safety",
    "sync": "RabbitMQ, Quorum Queues and Streams: Data Safety",
    "store": "RabbitMQ, Production Checklist: Use Durable Storage, disk_free_limit; Queues: Durability",
    "names": "RabbitMQ, Clustering: Hostname Changes Between Restarts",
    "limits": "RabbitMQ, Time-To-Live; Queue Length Limit; Quorum Queues: Poison Message Handling",
    "producers": "RabbitMQ, Consumer Acknowledgements and Publisher Confirms",
    "consumers": "RabbitMQ, Consumer Acknowledgements and Publisher Confirms",
}


def stated(values: Resolved) -> tuple[Promise, Outlook]:
    """Return the promise and the outlook of a queue. Raises ValueError for settings that cannot work."""
    nodes = values.context.roles["broker"]
    size = GROUP_SIZE if is_quorum(values) else QUEUE_TYPE
    promise = stated_promise(values)
    if values.has(QUEUE_TYPE, "stream"):
        size = STREAM_SIZE
    replicas = promise.replicas or 1
    more = Remedy.from_table(promise.to_copy)
    outlook = Outlook(
        unsynced=None if promise.synced else Bound(WRITEBACK_S, QUEUE_TYPE),
        quorums=(Quorum(Purpose.SENDS, "replica", replicas, majority(replicas), size, more),),
        hazards=(
            *_limits(values, promise),
            *_of_queue_and_clients(values),
            *_of_handling(values),
            *_of_nodes(values, nodes),
        ),
        disk_reserve=_disk_reserve(values),
        capacity=capacity_of(values),
        dead_letters=_dead_letters(values) if promise.consuming_removes else None,
        dead_letter_setting=DEAD_LETTER_EXCHANGE,
        repeats_sends=False,
        leads_with_full_disk=True,
        acknowledges_at_delivery=values.has("client.auto_ack", "true"),
        port_needs_peers=nodes > 1,
        store_has_host_name=True,
        rests_on=(QUEUE_TYPE, "client.confirms", *(() if replicas > 1 else ("client.delivery_mode",))),
        consumers_rest_on=("client.auto_ack",),
        sources=SOURCES,
    )
    return promise, _with_mirrors(outlook, promise, values) if promise.may_split else outlook


def _with_mirrors(outlook: Outlook, promise: Promise, values: Resolved) -> Outlook:
    """Any one replica serves, unless a node in a minority pauses. It does so once it has given up the others."""
    nodes = values.context.roles["broker"]
    pauses = values.has(PARTITION_HANDLING, "pause_minority")
    quorums = [Quorum(Purpose.SENDS, "replica", promise.replicas or nodes, 1, HA_MODE)]
    if pauses:
        more = Remedy.from_table(promise.to_copy)
        quorums.append(Quorum(Purpose.SENDS, "node", nodes, majority(nodes), PARTITION_HANDLING, more))
    return msgspec.structs.replace(
        outlook,
        alone=Bound(promise.lag_s, "net_ticktime") if pauses else None,
        quorums=tuple(quorums),
        hazards=(*outlook.hazards, *_of_synchronisation(values)),
        rests_on=(*outlook.rests_on, "client.delivery_mode"),
        sources=SOURCES | dict.fromkeys(("replication", "quorum"), OF_MIRRORS),
    )


def _of_synchronisation(values: Resolved) -> Iterator[Hazard]:
    if not (automatic := Remedy(values.lacking({SYNC_MODE: "automatic"}))):
        return
    if values.has(ON_SHUTDOWN, "always") and values.has(ON_FAILURE, "always"):
        yield Hazard(HazardKind.RESTART_PROMOTES_EMPTY, ON_SHUTDOWN, automatic, run="rabbitmq-unsynchronised")
    else:
        yield Hazard(HazardKind.UNSYNCHRONISED_FOLLOWER, SYNC_MODE, automatic)


def _dead_letters(values: Resolved) -> DeadLetters | None:
    """Only a quorum queue that refuses messages when it is full repeats dead letters until they have arrived."""
    exchange = values.value(DEAD_LETTER_EXCHANGE) or policy_value("dead-letter-exchange", values)
    if exchange is None:
        return None
    if exchange.text == UNROUTED:
        return DeadLetters.DROPPED
    strategy = values.value("topic.x-dead-letter-strategy") or policy_value("dead-letter-strategy", values)
    is_wanted = strategy is not None and strategy.text == DeadLetters.AT_LEAST_ONCE
    is_possible = is_quorum(values) and values.has(OVERFLOW, "reject-publish")
    return DeadLetters.AT_LEAST_ONCE if is_wanted and is_possible else DeadLetters.AT_MOST_ONCE


def _limits(values: Resolved, promise: Promise) -> Iterator[Hazard]:
    """Yield the limits whose messages go to a dead-letter queue, if there is one."""
    to_refuse = Remedy(values.lacking({OVERFLOW: "reject-publish"})) if promise.consuming_removes else None
    hazards = [*hazards_of(promise, to_refuse)]
    limit = values.in_force(DELIVERY_LIMIT)
    if is_quorum(values) and limit is not None and (returns := int(limit.text)) >= 0:
        hazards.append(Hazard(HazardKind.DELIVERY_LIMIT, DELIVERY_LIMIT, amount=returns + 1))
    has_queue = _dead_letters(values) not in (None, DeadLetters.DROPPED)
    for hazard in hazards:
        yield msgspec.structs.replace(hazard, is_diverted=has_queue and promise.consuming_removes)


def _of_queue_and_clients(values: Resolved) -> Iterator[Hazard]:
    if expires_ms := values.get("topic.x-expires"):
        key = "topic.x-expires"
        seconds = int(expires_ms) / 1000
        scaled = scaled_down(values.key_to_change(key), expires_ms, seconds, SCALED_EXPIRY_S)
        yield Hazard(HazardKind.IDLE_LIMIT, key, amount=seconds, scaled=scaled)
    unsafe = [
        (HazardKind.IDLE_LIMIT, "topic.auto_delete", "true", "false"),
        (HazardKind.NOT_PERSISTENT, "topic.durable", "false", "true"),
        (HazardKind.NO_ACKNOWLEDGEMENT, "client.confirms", "false", "true"),
    ]
    if values.has(QUEUE_TYPE, "classic"):
        unsafe.append((HazardKind.NOT_PERSISTENT, "client.delivery_mode", "1", "2"))
    for kind, key, value, safe in unsafe:
        if values.has(key, value):
            yield Hazard(kind, key, Remedy({key: safe}))


def _of_handling(values: Resolved) -> Iterator[Hazard]:
    """The timeout of a delivery also runs while it waits behind the other prefetched ones."""
    keeps_failed = _dead_letters(values) not in (None, DeadLetters.DROPPED)
    results_if = "once confirms are on" if values.has("client.confirms", "false") else ""
    yield from library_hazards(values, keeps_failed=keeps_failed, results_if=results_if)
    timeout_ms = whole_number(values, "consumer_timeout", USUAL_TIMEOUT_MS)
    prefetched = whole_number(values, "client.prefetch_count") if values.is_given("client.prefetch_count") else 1
    seconds = timeout_ms / 1000 / (prefetched or 1)
    if values.has("client.auto_ack", "true"):
        return
    if timeout_ms <= 1000 * SHORT_TIMEOUT_S:
        key = values.key_to_change("consumer_timeout")
        yield Hazard(HazardKind.HANDLING_TIME, key, amount=seconds)
    elif seconds < LEAST_HANDLING_S:
        fewer = Remedy({"client.prefetch_count": str(timeout_ms // 1000)})
        yield Hazard(HazardKind.HANDLING_TIME, "client.prefetch_count", fewer, seconds)


def _of_nodes(values: Resolved, nodes: int) -> Iterator[Hazard]:
    if nodes >= 3 and values.version < (4, 3) and not values.has(PARTITION_HANDLING, "pause_minority"):
        condition = (
            "if the cluster was upgraded to 4.2, and khepri_db is not enabled" if values.version >= (4, 2) else ""
        )
        to_pause = Remedy({PARTITION_HANDLING: "pause_minority"})
        yield Hazard(HazardKind.PARTITION_HANDLING, PARTITION_HANDLING, to_pause, condition=condition)
    if (reserve := _disk_reserve(values)) is not None and reserve.size < ENOUGH_FREE_BYTES:
        yield Hazard(HazardKind.LATE_DISK_ALARM, DISK_LIMIT, Remedy({DISK_LIMIT: "4GB"}), reserve.size)


def _disk_reserve(values: Resolved) -> DiskReserve | None:
    """Return None for a limit that is relative to the memory. Before `NEW_UNITS`, a node takes the default in place of
    a size that it cannot read."""
    is_relative = values.get("disk_free_limit.relative") and not values.get(DISK_LIMIT)
    text = values.get(DISK_LIMIT, DEFAULT_DISK_LIMIT).lower()
    is_old = values.version < NEW_UNITS
    if is_old and text[:1].isdecimal() and not re.fullmatch(r"\d+([kmg](i?b)?)?", text):
        text = DEFAULT_DISK_LIMIT.lower()
    size = re.fullmatch(r"(\d+)\s*([kmgtp]?)(i?b?)", text)
    if is_relative or size is None:
        return None
    is_binary = "i" in size[3] or (is_old and not size[3])
    unit = (1024 if is_binary else 1000) ** " kmgtp".index(size[2] or " ")
    return DiskReserve(int(size[1]) * unit, DISK_LIMIT)
