"""Derives from JetStream's settings how much a failure may lose, which quorums it needs, and which limits delete data.

`lab audit` predicts from these what a short test run cannot show. It needs no server and no client library.
"""

from collections.abc import Iterator
from typing import Final

import msgspec

from checkers.declarations.loss_bounds import Bound, Hazard, HazardKind, Outlook, Purpose, Quorum, ScaledLimit
from checkers.declarations.remedy import Remedy, with_three_nodes
from lab.advice.brokers.nats.libraries import AWAITS_ACK
from lab.advice.loss_bounds import SCALED_S, WRITEBACK_S, hazards_of
from lab.plan.settings.resolved import Resolved
from lab.plan.topology import majority
from lab.systems.nats.promise import capacity_of, stated_promise
from lab.systems.nats.settings import CONSUMER_COUNT, FILTER_GAP
from lab.systems.nats.units import SECOND, duration_text, nanoseconds
from lab.systems.system_files.api import Promise

SHORT_ACK_WAIT_S: Final = 5
SOURCES: Final = {
    "replication": "nats.docs, JetStream Clustering",
    "quorum": "nats.docs, JetStream Clustering",
    "placement": "nats.docs, JetStream: Syncing data to disk",
    "sync": "nats.docs, JetStream: Syncing data to disk",
    "store": "nats.docs, Configuration: store_dir; nats-server, server/jetstream.go",
    "limits": "nats.docs, Streams: MaxAge, MaxMsgs, MaxBytes; Consumers: InactiveThreshold, MaxDeliver",
    "producers": "nats.docs, Streams: NoAck",
    "consumers": "nats.docs, Consumers: AckPolicy, DeliverPolicy, Replicas, MemoryStorage",
}


def stated(values: Resolved) -> tuple[Promise, Outlook]:
    """Return the promise and the outlook of a stream. Raises ValueError for settings that cannot work."""
    nodes = values.context.roles["broker"]
    promise = stated_promise(values)
    return promise, Outlook(
        unsynced=None if promise.synced else Bound(_sync_interval_s(values), "sync_interval"),
        quorums=tuple(_quorums(values, promise.replicas or nodes, nodes)),
        hazards=(*_of_stream(values, promise), *_of_consumer(values), *_of_clients(values, promise)),
        capacity=capacity_of(values),
        acknowledges_at_delivery=values.has("client.ack_policy", "none"),
        rests_on=("topic.num_replicas", "topic.storage", "sync_interval"),
        consumers_rest_on=("client.ack_policy",),
        sources=SOURCES,
    )


def _sync_interval_s(values: Resolved) -> float:
    text = values["sync_interval"]
    if text.lower() == "always":  # and the version or the stream does not obey
        return WRITEBACK_S
    return int(text) if text.isdecimal() else nanoseconds(text) / SECOND


def _quorums(values: Resolved, replicas: int, nodes: int) -> Iterator[Quorum]:
    three = with_three_nodes({"topic.num_replicas": "3"}, nodes)
    yield Quorum(Purpose.SENDS, "replica", replicas, majority(replicas), "topic.num_replicas", three)
    if 0 < (own := int(values.get("client.num_replicas", "0"))) < replicas:
        like_stream = Remedy({"client.num_replicas": "0"})
        yield Quorum(Purpose.PROGRESS, "replica", own, majority(own), "client.num_replicas", like_stream)


def _of_stream(values: Resolved, promise: Promise) -> Iterator[Hazard]:
    for hazard in hazards_of(promise, Remedy({"topic.discard": "new"})):
        if hazard.setting == "topic.max_msgs_per_subject":
            to_refuse = values.lacking({"topic.discard": "new", "topic.discard_new_per_subject": "true"})
            yield msgspec.structs.replace(hazard, remedy=Remedy(to_refuse))
        elif hazard.kind is HazardKind.AGE_LIMIT:
            windows = ["topic.duplicate_window"] if values.get("topic.duplicate_window") else []  # at most max_age
            remedy = Remedy({hazard.setting: "0"})
            scaled = _shortened(hazard.amount, hazard.setting, *windows)
            yield msgspec.structs.replace(hazard, remedy=remedy, run="nats-consumer-away", scaled=scaled)
        else:
            yield hazard
    if values.has("topic.storage", "memory"):
        yield Hazard(HazardKind.NOT_PERSISTENT, "topic.storage", Remedy({"topic.storage": "file"}))
    if values.has("topic.retention", "interest") and values.has(f"topic.{CONSUMER_COUNT}", "0"):
        yield Hazard(HazardKind.NO_CONSUMER, "topic.retention")
    if values.has("topic.retention", "interest") and values.has(f"topic.{FILTER_GAP}", "true"):
        yield Hazard(HazardKind.FILTER_GAP, "topic.retention")
    if values.has("topic.no_ack", "true"):
        yield Hazard(HazardKind.NO_ACKNOWLEDGEMENT, "topic.no_ack", Remedy({"topic.no_ack": "false"}))


def _shortened(seconds: float, *keys: str) -> ScaledLimit:
    seconds = min(seconds, SCALED_S)
    return ScaledLimit(dict.fromkeys(keys, duration_text(round(seconds * SECOND))), seconds, delay_s=2.0)


def _scaled_idle_limit(values: Resolved, key: str) -> ScaledLimit:
    """Return how a short run exceeds the inactive threshold.

    If a killed consumer leaves a message unacknowledged, the server counts the threshold only after twice the ack_wait:
    the message's time starts again when it is queued for redelivery.
    """
    limit = _shortened(nanoseconds(values[key]) / SECOND, key)
    if values.has("client.ack_policy", "none"):
        return limit
    ack_wait = _shortened(nanoseconds(values["client.ack_wait"]) / SECOND, "client.ack_wait")
    return ScaledLimit(limit.settings | ack_wait.settings, limit.amount, limit.delay_s + 2 * ack_wait.amount)


def _of_consumer(values: Resolved) -> Iterator[Hazard]:
    """The server deletes an idle consumer. An interest stream then drops its messages, and a new consumer that does not
    begin with the first message skips them."""
    if idle_ns := nanoseconds(values.get(key := "client.inactive_threshold", "0")):
        loses = values.has("topic.retention", "interest") or not values.has("client.deliver_policy", "all")
        kind = HazardKind.IDLE_LIMIT if loses else HazardKind.PROGRESS_EXPIRES
        yield Hazard(kind, key, Remedy({key: "0"}), idle_ns / SECOND, scaled=_scaled_idle_limit(values, key))
    if (deliveries := int(values[key := "client.max_deliver"])) > 0:
        yield Hazard(HazardKind.DELIVERY_LIMIT, key, Remedy({key: "-1"}), deliveries)
    if values.has(key := "client.mem_storage", "true"):
        yield Hazard(HazardKind.PROGRESS_IN_MEMORY, key, Remedy({key: "false"}))


def _of_clients(values: Resolved, promise: Promise) -> Iterator[Hazard]:
    if values.has(AWAITS_ACK, "false"):
        yield Hazard(HazardKind.NO_ACKNOWLEDGEMENT, AWAITS_ACK, Remedy({AWAITS_ACK: "true"}))
    if promise.resends:
        yield Hazard(HazardKind.DUPLICATES, "client.message_ids", Remedy({"client.message_ids": "true"}))
    seconds = nanoseconds(values["client.ack_wait"]) / SECOND
    if seconds <= SHORT_ACK_WAIT_S and not values.has("client.ack_policy", "none"):
        yield Hazard(HazardKind.HANDLING_TIME, "client.ack_wait", Remedy({"client.ack_wait": "30s"}), seconds)
