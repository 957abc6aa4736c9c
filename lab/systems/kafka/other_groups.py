"""Creates and deletes a consumer group beside those of the load, as kafka-consumer-groups.sh does."""

from typing import Final

from confluent_kafka import ConsumerGroupTopicPartitions, KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient

from lab.systems.kafka.clients import options
from lab.systems.system_files.api import Node

REQUEST_TIMEOUT_S: Final = 5


def create(broker: Node, group: str) -> None:
    """Create a group by committing an offset of the load's topic for it."""
    admin = AdminClient(options([broker]))
    offsets = ConsumerGroupTopicPartitions(group, [TopicPartition(broker.settings.topic, 0, 0)])
    answer = admin.alter_consumer_group_offsets([offsets], request_timeout=REQUEST_TIMEOUT_S)[group].result()
    if error := answer.topic_partitions[0].error:
        raise KafkaException(error)


def delete(broker: Node, group: str) -> None:
    """Delete a group, unless it is gone already."""
    admin = AdminClient(options([broker]))
    try:
        admin.delete_consumer_groups([group], request_timeout=REQUEST_TIMEOUT_S)[group].result()
    except KafkaException as error:
        if error.args[0].code() != KafkaError.GROUP_ID_NOT_FOUND:
            raise


def exists(broker: Node, group: str) -> bool:
    """Return whether a consumer group exists, judged by whether it has any committed offset."""
    admin = AdminClient(options([broker]))
    answers = admin.list_consumer_group_offsets(
        [ConsumerGroupTopicPartitions(group)], request_timeout=REQUEST_TIMEOUT_S
    )
    return bool(answers[group].result().topic_partitions)
