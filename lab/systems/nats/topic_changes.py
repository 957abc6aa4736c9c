"""Changes streams in use, as `nats stream edit`, `add` and `rm` do. After an update, each server with a replica writes
the stream's files meta.inf and meta.sum anew."""

from typing import Final

from lab.plan.settings.resolved import Resolved
from lab.systems.nats.connections import monitoring, request, stream_in
from lab.systems.nats.settings import DECLARED, REPLICAS_MAX
from lab.systems.nats.units import api_value
from lab.systems.system_files.api import Node
from nemesis.injectors.topic_admin import TopicChange

LIMIT: Final = "max_msgs"
FIELDS: Final = {TopicChange.LIMIT: LIMIT, TopicChange.REPLICAS: "num_replicas"}
REQUEST_S: Final = 5.0
LAST_WITHOUT_RAFT_SYNC: Final = (2, 10, 22)
NOT_FOUND: Final = ("stream not found", "consumer not found")


def offered_changes(values: Resolved, servers: int, *, has_labels: bool = False) -> dict[str, str]:
    """Return the changes of a stream, each with the reason why it cannot work with these settings, or with an empty
    string."""
    reasons = {change: "" for change in TopicChange if change is not TopicChange.PARTITIONS}
    if api_value(values[f"topic.{LIMIT}"]) not in (0, -1):
        reasons[TopicChange.LIMIT] = f"it changes topic.{LIMIT}, which the plan sets itself"
    if servers > REPLICAS_MAX:
        reasons[TopicChange.REPLICAS] = f"it gives every server a replica, and a stream has {REPLICAS_MAX} at most"
    elif values.has("topic.persist_mode", "async"):
        reasons[TopicChange.REPLICAS] = "a stream with persist_mode=async has one replica"
    elif values.has("sync_interval", "always") and values.version <= LAST_WITHOUT_RAFT_SYNC:
        reasons[TopicChange.REPLICAS] = "this version does not sync the Raft log of replicas, which weakens the promise"
    if values.has("topic.retention", "workqueue") and not has_labels:
        reason = "a work queue has one consumer for each subject; use a workload with labels, such as routing"
        reasons |= {change: reason for change in reasons if change.is_of_group}
    return {change.value: reason for change, reason in reasons.items()}


async def alter(leader: Node, topic: str, change: TopicChange, value: int) -> None:
    """Make one change to a stream, by a request through the leader of the load's stream.

    A new stream gets the storage and the replicas of the load's.
    """
    if change is TopicChange.CREATE_TOPIC:
        values = leader.settings.resolved(DECLARED)
        fields = {name: api_value(values[f"topic.{name}"]) for name in ("storage", "num_replicas")}
        await request(leader, f"STREAM.CREATE.{topic}", {"name": topic, "subjects": [topic], **fields}, REQUEST_S)
    elif change is TopicChange.CREATE_GROUP:
        await _create_consumer(leader, topic)
    elif change is TopicChange.DELETE_GROUP:
        await _delete(leader, f"CONSUMER.DELETE.{leader.settings.topic}.{topic}")
    elif change is TopicChange.DELETE_TOPIC:
        await _delete(leader, f"STREAM.DELETE.{topic}")
    elif (stream := stream_in(monitoring(leader, "jsz?streams=true&config=true"), topic)) is None:
        raise LookupError(f"{leader.name} does not have the stream {topic}")
    else:
        await request(leader, f"STREAM.UPDATE.{topic}", stream["config"] | {FIELDS[change]: value}, REQUEST_S)


async def _delete(leader: Node, subject: str) -> None:
    try:
        await request(leader, subject, None, REQUEST_S)
    except RuntimeError as error:
        if str(error) not in NOT_FOUND:  # the answers to a repetition
            raise


async def _create_consumer(leader: Node, name: str) -> None:
    """Create a durable consumer of the load's stream. On a work queue its filter is the subject without a label, which
    no other consumer has."""
    stream = leader.settings.topic
    config = {"durable_name": name, "ack_policy": "explicit"}
    if leader.settings.resolved(DECLARED).has("topic.retention", "workqueue"):
        config["filter_subject"] = stream
    body = {"stream_name": stream, "config": config}
    await request(leader, f"CONSUMER.DURABLE.CREATE.{stream}.{name}", body, REQUEST_S)


def _count_consumers(node: Node, name: str) -> int | None:
    """Return how many consumers with this name a server has for the load's stream; None if it lacks the stream."""
    stream = stream_in(monitoring(node, "jsz?streams=true&consumers=true"), node.settings.topic)
    if stream is None:
        return None
    return sum(consumer["name"] == name for consumer in stream.get("consumer_detail") or ())


def reported_value(node: Node, topic: str, change: TopicChange) -> int | None:
    """Return the value that a change sets, as one server reports it for its own replica; None if it need not know it.

    The leader counts the replicas that have caught up.
    """
    if change.is_of_group:
        return _count_consumers(node, topic)
    stream = stream_in(monitoring(node, "jsz?streams=true&config=true"), topic)
    if stream is None:
        return 0 if change in (TopicChange.REPLICAS, TopicChange.DELETE_TOPIC) else None
    if change not in FIELDS:
        return 1
    group = stream.get("cluster") or {}
    if change is TopicChange.REPLICAS and group.get("leader") in (node.name, None, ""):
        return 1 + sum(bool(follower.get("current")) for follower in group.get("replicas") or ())
    return int(stream["config"][FIELDS[change]])
