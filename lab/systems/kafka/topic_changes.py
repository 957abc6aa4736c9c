"""Changes topics in use, as kafka-configs.sh, kafka-topics.sh and kafka-reassign-partitions.sh do."""

from typing import Final

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import (  # type: ignore[attr-defined,unused-ignore]
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    ResourceType,
)

from lab.systems.kafka import other_groups, reassignment, topics
from lab.systems.kafka.clients import options
from lab.systems.kafka.log_limits import limits_of
from lab.systems.kafka.protocol import TOPIC_RESOURCE, configs, metadata
from lab.systems.kafka.settings import DECLARED
from lab.systems.system_files.api import Node, Settings
from nemesis.injectors.topic_admin import TopicChange

LIMIT: Final = "retention.ms"
REQUEST_S: Final = 8
ADMIN_CALLS_SINCE: Final = (2, 4)  # IncrementalAlterConfigs and AlterPartitionReassignments
ALREADY_DONE: Final = {
    TopicChange.PARTITIONS: KafkaError.INVALID_PARTITIONS,
    TopicChange.DELETE_TOPIC: KafkaError.UNKNOWN_TOPIC_OR_PART,
}
"""The errors with which a broker answers the repetition of a request."""


def offered_changes(settings: Settings) -> dict[str, str]:
    """Return each change of a topic that Kafka has, with the reason why it cannot work with these settings, or with ""
    if it can."""
    reasons = dict.fromkeys(TopicChange, "")
    if by_age := [limit.setting for limit in limits_of(settings) if limit.age_s is not None]:
        reasons[TopicChange.LIMIT] = f"it changes {LIMIT}, which would overrule {by_age[0]}"
    if settings.resolved(DECLARED).version < ADMIN_CALLS_SINCE:
        reasons |= dict.fromkeys((TopicChange.LIMIT, TopicChange.REPLICAS), "it needs Kafka 2.4")
    return {change.value: reason for change, reason in reasons.items()}


def alter(broker: Node, topic: str, change: TopicChange, value: int) -> None:
    """Ask a broker to make one change to a topic. An error that only says that it is made already is ignored.

    In mode zookeeper only the controller takes a reassignment.
    """
    if change is TopicChange.REPLICAS:
        return reassignment.spread(broker, topic, range(value))
    if change is TopicChange.CREATE_TOPIC:
        return topics.create(broker, topic)
    if change is TopicChange.CREATE_GROUP:
        return other_groups.create(broker, topic)
    if change is TopicChange.DELETE_GROUP:
        return other_groups.delete(broker, topic)
    admin = AdminClient(options([broker]))
    if change is TopicChange.LIMIT:
        entry = ConfigEntry(LIMIT, str(value), incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource(ResourceType.TOPIC, topic, incremental_configs=[entry])
        answers = [*admin.incremental_alter_configs([resource], request_timeout=REQUEST_S).values()]
    elif change is TopicChange.PARTITIONS:
        answers = [*admin.create_partitions([NewPartitions(topic, value)], request_timeout=REQUEST_S).values()]
    else:
        answers = [*admin.delete_topics([topic], request_timeout=REQUEST_S).values()]
    try:
        answers[0].result()
    except KafkaException as error:
        if error.args[0].code() != ALREADY_DONE.get(change):
            raise
    return None


def reported_value(broker: Node, topic: str, change: TopicChange) -> int:
    """Return the value that a change sets, as this broker's own metadata has it: the limit, a count, or whether the
    topic exists.

    Replicas count once they are in sync in every partition.
    """
    if change is TopicChange.LIMIT:
        return int(configs(broker, TOPIC_RESOURCE, topic)[LIMIT].value)
    if change is TopicChange.REPLICAS:
        return min(len(partition.in_sync) for partition in metadata(broker, topic))
    if change is TopicChange.PARTITIONS:
        return len(metadata(broker, topic))
    if change.is_of_group:
        return int(other_groups.exists(broker, topic))
    return int(topics.has_topic(broker, topic))
