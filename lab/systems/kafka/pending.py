"""Asks for the committed offsets of all consumer groups that read a topic."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient

from lab.systems.kafka.clients import options
from lab.systems.kafka.group_requests import ask_coordinator, assigned_topics, committed_offsets
from lab.systems.kafka.protocol import log_ends
from lab.systems.system_files.api import Node, Pending

OFFSETS_TOPIC: Final = "__consumer_offsets"
REQUEST_S: Final = 4

Commits = Mapping[str, Mapping[int, int]]
"""The committed offsets of one group, by topic and partition."""


def pending_messages(nodes: Sequence[Node], topic: str) -> list[Pending]:
    """Return the unacknowledged messages of each consumer group that reads a topic, or may do so."""
    admin = AdminClient(options(nodes))
    names = _group_names(admin)
    assignments = {name: ask_coordinator(nodes, name, assigned_topics, REQUEST_S) for name in names}
    commits = {name: ask_coordinator(nodes, name, committed_offsets, REQUEST_S) for name in names}
    readers = [name for name in names if may_read(topic, commits[name], assignments[name])]
    ends = log_ends(nodes, topic)
    return [group_pending(name, commits[name].get(topic, {}), ends) for name in readers]


def may_read(topic: str, commits: Commits, assignments: Sequence[set[str]]) -> bool:
    """Return whether a group may read a topic, given the topics that each of its members is assigned. Nothing shows
    the topics of a group during a rebalance, or of one whose members have died before their first commit."""
    if topic in commits or any(topic in topics for topics in assignments):
        return True
    return not any(assignments) if assignments else not commits


def group_pending(group: str, committed: Mapping[int, int], ends: Sequence[int]) -> Pending:
    """Return which messages a consumer group may still get, given its committed offset and the log's end for each
    partition.

    Without an offset inside of the log, auto.offset.reset decides where a member begins. The brokers do not know that
    setting, so the whole partition may be pending.
    """
    ranges = []
    count = 0
    is_exact = True
    for partition, end in enumerate(ends):
        first = committed.get(partition)
        if first is None or first > end:
            first = 0
            is_exact = is_exact and end == 0
        ranges.append((partition, first, None))
        count += end - first
    return Pending(group=group, unacknowledged=count, ranges=ranges, is_exact=is_exact)


def _group_names(admin: Any) -> list[str]:
    """Return the names of all consumer groups. Raises LookupError or KafkaException if the list may be incomplete.

    Each broker lists only the groups that it coordinates, so a group without a coordinator would be left out.
    """
    offsets_topic = admin.list_topics(timeout=REQUEST_S).topics.get(OFFSETS_TOPIC)
    if offsets_topic and any(partition.leader < 0 for partition in offsets_topic.partitions.values()):
        raise LookupError(f"a partition of {OFFSETS_TOPIC} has no leader")
    listing = admin.list_consumer_groups(request_timeout=REQUEST_S).result()
    if listing.errors:
        raise KafkaException(listing.errors[0])
    return sorted({group.group_id for group in listing.valid})
