"""Asks which messages of a stream its consumers have not acknowledged."""

from collections.abc import Mapping
from typing import Any

from lab.systems.nats.connections import request
from lab.systems.nats.units import SECOND
from lab.systems.system_files.api import Node, Pending


async def pending_messages(node: Node, topic: str) -> list[Pending]:
    """Return the state of each durable or ephemeral consumer, as its leader tells it."""
    return pending_in(await request(node, f"CONSUMER.LIST.{topic}", {}, timeout_s=6))


def pending_in(listing: Mapping[str, Any]) -> list[Pending]:
    """Return the meaning of an answer to CONSUMER.LIST. Raises LookupError unless it describes all consumers."""
    consumers = listing["consumers"] or []
    leaderless = [one["name"] for one in consumers if one.get("cluster") and not one["cluster"].get("leader")]
    if silent := [*(listing.get("missing") or ()), *leaderless]:
        raise LookupError(f"no leader answers for the consumer {silent[0]}")
    if len(consumers) < listing["total"]:
        raise LookupError(f"the server describes {len(consumers)} of {listing['total']} consumers")
    return [_pending(consumer) for consumer in consumers]


def _pending(consumer: Mapping[str, Any]) -> Pending:
    """The server tells how many messages between the ack floor and the last delivery are held, but not which."""
    config = consumer["config"]
    held = consumer["num_ack_pending"]
    undelivered = consumer["num_pending"]
    first_held = consumer["ack_floor"]["stream_seq"] + 1
    first_undelivered = consumer["delivered"]["stream_seq"] + 1
    ranges: list[tuple[int, int, int | None]] = []
    is_exact = True
    if held:
        ranges.append((0, first_held, first_undelivered))
        is_exact = held == first_undelivered - first_held
    if undelivered:
        ranges.append((0, first_undelivered, None))
        is_exact = is_exact and not _skips_messages(config)
    return Pending(
        group=consumer["name"],
        unacknowledged=held + undelivered,
        held=held,
        redelivery_s=_redelivery_s(config),
        ranges=ranges,
        is_exact=is_exact,
    )


def _skips_messages(config: Mapping[str, Any]) -> bool:
    has_filter = bool(config.get("filter_subject") or config.get("filter_subjects"))
    return has_filter or config.get("deliver_policy") == "last_per_subject"


def _redelivery_s(config: Mapping[str, Any]) -> float | None:
    """The steps of a backoff take the place of ack_wait."""
    if config["ack_policy"] == "none":
        return None
    return float(max(config.get("backoff") or [config["ack_wait"]]) / SECOND)
