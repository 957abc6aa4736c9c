"""Administrative requests to one certain broker. A client library would follow the addresses that brokers advertise,
which often are those of the user's machine. The versions are those that all of Kafka 2.1 to 4.1 have."""

import struct
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from confluent_kafka import KafkaError, KafkaException

from lab.systems.files.api import Node
from lab.systems.kafka.protocol import ask

PRODUCE, METADATA, API_VERSIONS, CREATE_TOPICS, DESCRIBE_CONFIGS = 0, 3, 18, 19, 32
TOPIC, BROKER = 2, 4  # kinds of resources
SET_FOR_TOPIC: Final = 1  # a source of a setting
CREATE_MS: Final = 1500  # less than `ask` waits; the broker goes on afterwards


class Cluster(NamedTuple):
    """What a broker knows of its cluster."""

    id: str
    brokers: Mapping[int, tuple[str, int]]  # the host and port that each advertises for the listener that was asked
    replicas: Mapping[str, int]  # how many each topic has, apart from Kafka's own


def api_keys(node: Node) -> set[int]:
    """Return the kinds of requests that a listener takes."""
    answer = ask(node, API_VERSIONS, 0, b"")
    return {answer.numbers("hhh")[0] for _ in range(answer.numbers("hi")[1])}


def cluster(node: Node) -> Cluster:
    """Return the brokers and all topics (Metadata, version 4)."""
    answer = ask(node, METADATA, 4, struct.pack(">i?", -1, False))
    brokers, replicas = {}, {}
    for _ in range(answer.numbers("ii")[1]):
        (number,), host, (port,), _rack = answer.numbers("i"), answer.string(), answer.numbers("i"), answer.string()
        brokers[number] = host.decode(), port
    cluster_id = answer.string().decode()
    for _ in range(answer.numbers("ii")[1]):
        _error, name, (is_internal, partitions) = answer.numbers("h"), answer.string().decode(), answer.numbers("?i")
        counts = [len((answer.numbers("hii"), answer.array(), answer.array())[1]) for _ in range(partitions)]
        if counts and not is_internal and not name.startswith("_"):
            replicas[name] = min(counts)
    return Cluster(cluster_id, brokers, replicas)


def settings(node: Node, kind: int, name: str) -> dict[str, str] | None:
    """Return a broker's settings without its passwords, or those that were set for a topic (DescribeConfigs v1).
    Returns None for another broker than this one. Raises PermissionError."""
    answer = ask(node, DESCRIBE_CONFIGS, 1, struct.pack(">ib", 1, kind) + _string(name) + struct.pack(">i?", -1, False))
    error, message, _kind, _name = answer.numbers("iih")[2], answer.string(), answer.numbers("b"), answer.string()
    if error in (KafkaError.CLUSTER_AUTHORIZATION_FAILED, KafkaError.TOPIC_AUTHORIZATION_FAILED):
        raise PermissionError(message.decode(errors="replace"))
    if error:
        return None
    values = {}
    for _ in range(answer.numbers("i")[0]):
        key, value, (_read_only, source, _secret, _synonyms) = answer.string(), answer.string(), answer.numbers("?b?i")
        if value and (kind == BROKER or source == SET_FOR_TOPIC):
            values[key.decode()] = value.decode(errors="replace")
    return values


def create_topic(node: Node, topic: str, placement: Sequence[Sequence[int]], config: Mapping[str, str]) -> bool:
    """Create a topic with these brokers for each partition, unless it exists (CreateTopics, version 2). Returns False
    if this broker leaves that to another, as all but one do with ZooKeeper. Raises KafkaException."""
    body = struct.pack(">i", 1) + _string(topic) + struct.pack(">ihi", -1, -1, len(placement))
    for partition, brokers in enumerate(placement):
        body += struct.pack(f">ii{len(brokers)}i", partition, len(brokers), *brokers)
    body += struct.pack(">i", len(config)) + b"".join(_string(key) + _string(value) for key, value in config.items())
    answer = ask(node, CREATE_TOPICS, 2, body + struct.pack(">i?", CREATE_MS, False))
    _, _, (error,), message = answer.numbers("ii"), answer.string(), answer.numbers("h"), answer.string()
    if error not in (0, KafkaError.TOPIC_ALREADY_EXISTS, KafkaError.NOT_CONTROLLER):
        raise KafkaException(KafkaError(error, message.decode(errors="replace")))
    return bool(error != KafkaError.NOT_CONTROLLER)


def _string(value: str) -> bytes:
    return struct.pack(">h", len(value.encode())) + value.encode()
