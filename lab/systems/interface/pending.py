"""Types for the messages that a consumer group has not yet acknowledged, as offset ranges that brokers report. Pure."""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Final

GROUPS_MAX: Final = 200
"""A topic with more consumer groups is not answered for, since any group that was left out might have a message."""
RANGES_MAX: Final = 1000
"""A group with more ranges gets one for each queue instead."""


@dataclass(frozen=True, slots=True)
class PendingRange:
    """Consecutive positions of one queue, counted as in the messages that the ability ``read_topic`` returns."""

    partition: str  # `StoredMessage.group`
    first: int
    end: int | None = None  # one more than the last; None includes all later messages, also those not yet sent
    queue_id: int | None = None  # that of `StoredMessage.details`, where a group of brokers has several queues


@dataclass(frozen=True, slots=True, kw_only=True)
class PendingMessages:
    """The messages of one topic that one consumer group may still get."""

    group: str  # the consumer group; the topic's name where all consumers of a queue form one group
    held: int | None  # how many are delivered and not acknowledged; None if the broker cannot tell
    unacknowledged: int
    """The held and the undelivered ones, and never too few. A count of offsets includes the markers of transactions."""
    redelivery_s: float | None = None  # the group's longest timer for delivering a held message again, if it has one
    ranges: tuple[PendingRange, ...] | None = None  # no message outside of these is pending; None if they are unknown
    is_exact: bool = False  # False: `ranges` and `unacknowledged` may include messages that the group will never get


def group_count_refusal(topic: str, count: int) -> str:
    """Return a refusal if a topic has more consumer groups than the lab follows; else ""."""
    return f"{topic} has {count} consumer groups; the lab follows at most {GROUPS_MAX}" if count > GROUPS_MAX else ""


def limit_ranges(pending: PendingMessages) -> PendingMessages:
    """Return the pending messages with a limited number of ranges: beyond RANGES_MAX, those of each queue are joined
    into one."""
    if pending.ranges is None or len(pending.ranges) <= RANGES_MAX:
        return pending
    return replace(pending, ranges=_one_range_per_queue(pending.ranges), is_exact=False)


def _one_range_per_queue(ranges: Iterable[PendingRange]) -> tuple[PendingRange, ...]:
    """Return for each queue the smallest single range that covers all of its ranges."""
    widest: dict[tuple[str, int | None], PendingRange] = {}
    for span in ranges:
        known = widest.get((span.partition, span.queue_id), span)
        end = None if known.end is None or span.end is None else max(known.end, span.end)
        widest[span.partition, span.queue_id] = replace(span, first=min(known.first, span.first), end=end)
    return tuple(widest.values())
