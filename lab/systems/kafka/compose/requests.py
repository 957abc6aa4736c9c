"""Administrative requests to one certain broker. A client library would follow the addresses that brokers advertise,
which often are those of the user's machine. The versions are those that all of Kafka 2.1 to 4.1 have."""

import struct
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from confluent_kafka import KafkaError, KafkaException

from lab.systems.kafka.protocol import SERVER_RESOURCE, ask, configs, string
from lab.systems.system_files.api import Node

PRODUCE = 0
METADATA = 3
CREATE_TOPICS = 19
CREATE_MS: Final = 1500  # less than `ask` waits; the broker goes on afterwards


class ClusterMetadata(NamedTuple):
    """What a broker knows of its cluster."""

    id: str
    brokers: Mapping[int, tuple[str, int]]  # the host and port that each advertises for the listener that was asked
    replicas: Mapping[str, int]  # how many each topic has, apart from Kafka's own


def cluster(node: Node) -> ClusterMetadata:
    """Return the brokers and all topics (Metadata, version 4)."""
    answer = ask(node, METADATA, 4, struct.pack(">i?", -1, False))
    brokers = {}
    replicas = {}
    for _ in range(answer.numbers("ii")[1]):
        (number,) = answer.numbers("i")
        host = answer.string()
        (port,) = answer.numbers("i")
        _rack = answer.string()
        brokers[number] = host.decode(), port
    cluster_id = answer.string().decode()
    for _ in range(answer.numbers("ii")[1]):
        _error = answer.numbers("h")
        name = answer.string().decode()
        is_internal, partitions = answer.numbers("?i")
        counts = [len((answer.numbers("hii"), answer.array(), answer.array())[1]) for _ in range(partitions)]
        if counts and not is_internal and not name.startswith("_"):
            replicas[name] = min(counts)
    return ClusterMetadata(cluster_id, brokers, replicas)


def settings(node: Node, resource: int, name: str) -> dict[str, str] | None:
    """Return a server's settings without its passwords, or those that were set for a topic. Returns None for another
    server than this one. Raises PermissionError."""
    try:
        told = configs(node, resource, name)
    except LookupError:
        return None
    return {
        key: one.value for key, one in told.items() if one.value and (resource == SERVER_RESOURCE or one.is_of_topic)
    }


def create_topic(node: Node, topic: str, placement: Sequence[Sequence[int]], config: Mapping[str, str]) -> bool:
    """Create a topic with these brokers for each partition, unless it exists (CreateTopics, version 2). Returns False
    if this broker leaves that to another, as all but one do with ZooKeeper. Raises KafkaException."""
    body = struct.pack(">i", 1) + string(topic) + struct.pack(">ihi", -1, -1, len(placement))
    for partition, brokers in enumerate(placement):
        body += struct.pack(f">ii{len(brokers)}i", partition, len(brokers), *brokers)
    body += struct.pack(">i", len(config)) + b"".join(string(key) + string(value) for key, value in config.items())
    answer = ask(node, CREATE_TOPICS, 2, body + struct.pack(">i?", CREATE_MS, False))
    _ = answer.numbers("ii")
    _ = answer.string()
    (error,) = answer.numbers("h")
    message = answer.string()
    if error not in (0, KafkaError.TOPIC_ALREADY_EXISTS, KafkaError.NOT_CONTROLLER):
        raise KafkaException(KafkaError(error, message.decode(errors="replace")))
    return bool(error != KafkaError.NOT_CONTROLLER)
