"""Requests to one certain node, in Kafka's protocol. The client library would ask any broker, but the lab needs each
node's own view of leaders, offsets and messages."""

import contextlib
import gzip
import json
import socket
import struct
from collections.abc import Iterator, Sequence
from compression import zstd
from dataclasses import replace
from io import BytesIO
from typing import NamedTuple

from confluent_kafka import KafkaError, KafkaException

from lab.systems.kafka.settings import PORTS as PORTS
from lab.systems.kafka.settings import ZOOKEEPER
from lab.systems.kafka.zookeeper import znode
from lab.systems.system_files.api import Node, NoSuchTopic

FIRST_IDS = {"broker": 0, "controller": 100}
API_VERSIONS = 18
DESCRIBE_CONFIGS = 32
TOPIC_RESOURCE, SERVER_RESOURCE = 2, 4  # whose settings DescribeConfigs asks for
SET_FOR_TOPIC = 1  # a source of a setting
FETCH_BYTES = 1 << 20
ANY_REPLICA = -2  # as the replica id of ListOffsets, it lets a follower answer from its own log
OWN_COPY = -3  # as the replica id of Fetch, it lets a follower return its log beyond the high watermark
EARLIEST, LATEST = -2, -1  # in place of a time, these ask for the offsets at a log's ends
BATCH_HEAD = struct.Struct(">qi9xhi16xq6xi")
"""The first offset, the length, the attributes, the last offset's distance, the producer and the number of records."""
TRANSACTIONAL, MARKER = 0x10, 0x20  # attributes of a batch
COMMIT = bytes((0, 0, 0, 1))  # the key of a marker: its version and its type


def node_id(node: Node) -> int:
    return int(node.access["id"] if node.access else FIRST_IDS[node.role] + names_by_id(node).index(node.name))


def names_by_id(node: Node) -> list[str]:
    """Return the names of the nodes of this one's role in the order of their ids; spare brokers come last."""
    return [*(name for name in node.peers if name not in node.spares), *node.spares]


def brokers_by_id(nodes: Sequence[Node]) -> dict[int, Node]:
    """Return these brokers, their peers and the spare ones. Those of a compose file must all be given, since each has
    its own id, port and login."""
    addresses = {} if nodes[0].access else {**nodes[0].peers, **nodes[0].spares}
    others = (replace(nodes[0], name=name, address=address) for name, address in addresses.items())
    return {node_id(node): node for node in (*others, *nodes)}


class Partition(NamedTuple):
    leader: int  # -1 if there is none
    epoch: int
    replicas: Sequence[int]
    in_sync: Sequence[int]


class Config(NamedTuple):
    """A setting as a node describes it."""

    value: str  # empty if it is unset or secret
    is_secret: bool = False
    is_of_topic: bool = False  # it was set for the topic, and is not inherited


class Answer(BytesIO):
    def numbers(self, shape: str) -> tuple[int, ...]:
        return struct.unpack(f">{shape}", self.read(struct.calcsize(f">{shape}")))

    def array(self) -> tuple[int, ...]:
        return self.numbers(f"{self.numbers('i')[0]}i")

    def string(self) -> bytes:
        return self.read(max(0, self.numbers("h")[0]))

    def varint(self) -> int:
        value = unsigned(self)
        return (value >> 1) ^ -(value & 1)


def request(key: int, version: int, body: bytes) -> bytes:
    """Return a request with its length and a header without a client id."""
    return struct.pack(">ihhih", 10 + len(body), key, version, 1, -1) + body


def ask(node: Node, key: int, version: int, body: bytes) -> Answer:
    """Send a request, and return the answer behind its correlation id."""
    port = node.access.get("port") or PORTS[node.role]
    with socket.create_connection((node.address, port), timeout=2) as link, link.makefile("rb") as stream:
        if log_in := node.access.get("log_in"):
            log_in(link)
        link.sendall(request(key, version, body))
        length = int.from_bytes(stream.read(4))
        answer = stream.read(length)
    if not answer or len(answer) < length:
        raise ConnectionError(f"{node.name} closed the connection")
    return Answer(answer[4:])


def string(text: str) -> bytes:
    """Return a string as requests without tagged fields have it."""
    return struct.pack(">h", len(text.encode())) + text.encode()


def compact(text: str) -> bytes:
    """Return a string as requests with tagged fields have it."""
    length = len(text.encode()) + 1
    return bytes([length] if length < 0x80 else [length & 0x7F | 0x80, length >> 7]) + text.encode()


def unsigned(answer: Answer) -> int:
    """Read a number of variable length without a sign."""
    value = shift = 0
    while (byte := answer.read(1)[0]) & 0x80:
        value = value | (byte & 0x7F) << shift
        shift = shift + 7
    return value | byte << shift


def only_topic(topic: str) -> bytes:
    return struct.pack(">ih", 1, len(topic.encode())) + topic.encode()


def api_keys(node: Node) -> set[int]:
    """Return the kinds of requests that a listener takes."""
    answer = ask(node, API_VERSIONS, 0, b"")
    return {answer.numbers("hhh")[0] for _ in range(answer.numbers("hi")[1])}


def configs(node: Node, resource: int, name: str) -> dict[str, Config]:
    """Return the settings of a topic, or of the node with this id (DescribeConfigs, version 1). Raises PermissionError,
    and LookupError if the node has another id or does not know the topic."""
    body = struct.pack(">ibh", 1, resource, len(name.encode())) + name.encode() + struct.pack(">i?", -1, False)
    answer = ask(node, DESCRIBE_CONFIGS, 1, body)
    error = answer.numbers("iih")[2]
    message = answer.string()
    _kind = answer.numbers("b")
    _name = answer.string()
    if error in (KafkaError.CLUSTER_AUTHORIZATION_FAILED, KafkaError.TOPIC_AUTHORIZATION_FAILED):
        raise PermissionError(message.decode(errors="replace"))
    if error:
        raise LookupError(message.decode(errors="replace") or KafkaError(error).str())
    found = {}
    for _ in range(answer.numbers("i")[0]):
        key = answer.string().decode()
        value = answer.string().decode(errors="replace")
        _is_read_only, source, is_secret, _synonyms = answer.numbers("?b?i")
        found[key] = Config(value, bool(is_secret), source == SET_FOR_TOPIC)
    return found


def _metadata_answer(node: Node, topics: bytes) -> Answer:
    """Return the answer to Metadata, version 7, from the controller's id on."""
    answer = ask(node, 3, 7, topics + b"\0")
    for _ in range(answer.numbers("ii")[1]):  # brokers
        answer.numbers("i"), answer.string(), answer.numbers("i"), answer.string()
    answer.string()  # the cluster's id
    return answer


def controlling_broker(node: Node) -> int:
    """Return the id of the broker that this one takes for the controller in mode zookeeper; -1 if it knows none."""
    return _metadata_answer(node, bytes(4)).numbers("i")[0]


def metadata(node: Node, topic: str) -> list[Partition]:
    """Return what this broker knows of each partition."""
    answer = _metadata_answer(node, only_topic(topic))
    if (error := answer.numbers("iih")[2]) == KafkaError.UNKNOWN_TOPIC_OR_PART:
        raise NoSuchTopic(topic)
    if error:
        raise KafkaException(KafkaError(error))
    answer.string()  # the topic's name
    partitions = {}
    for _ in range(answer.numbers("?i")[1]):
        _, index, leader, epoch = answer.numbers("hiii")
        partitions[index] = Partition(leader, epoch, answer.array(), answer.array())
        answer.array()  # offline replicas
    return [partitions[index] for index in range(len(partitions))]


def own_offsets(node: Node, topic: str, partitions: Sequence[int], which: int) -> list[int]:
    """Return one end of this broker's own log of each partition; 0 if it has none (ListOffsets, version 4)."""
    body = struct.pack(">ib", ANY_REPLICA, 0) + only_topic(topic) + struct.pack(">i", len(partitions))
    answer = ask(node, 2, 4, body + b"".join(struct.pack(">iiq", index, -1, which) for index in partitions))
    answer.numbers("ii"), answer.string()
    rows = [answer.numbers("ihqqi") for _ in range(answer.numbers("i")[0])]
    offsets = {index: max(0, offset) for index, error, _, offset, _ in rows if not error}
    return [offsets.get(index, 0) for index in partitions]


def fetch_own(node: Node, topic: str, partition: int, position: int, *, to_end: bool = False) -> tuple[int, bytes]:
    """Return this broker's high watermark, and the batches of its own log from an offset on (Fetch, version 11).
    A follower answers a consumer that names its rack, even an empty one."""
    body = struct.pack(">iiiibii", OWN_COPY if to_end else -1, 0, 0, FETCH_BYTES, 0, 0, -1) + only_topic(topic)
    answer = ask(node, 1, 11, body + struct.pack(">iiiqqiih", 1, partition, -1, position, -1, FETCH_BYTES, 0, 0))
    error = answer.numbers("4xh8x")[0]
    high_watermark = 0
    if not error:
        answer.string()
        error, high_watermark, aborted = answer.numbers("8xhq16xi")
        answer.read(16 * max(0, aborted) + 4)  # and the replica that the broker would prefer
    if error:
        raise KafkaException(KafkaError(error))
    return high_watermark, answer.read(max(0, answer.numbers("i")[0]))


class CommittedMessages:
    """Collects the messages of a log from the offset ``first`` on, without those of aborted and open transactions."""

    def __init__(self, first: int) -> None:
        self._next = first
        self._committed: list[tuple[int, bytes]] = []
        self._open: dict[int, list[tuple[int, bytes]]] = {}  # by producer

    def messages(self) -> list[tuple[int, bytes]]:
        """Return offset and body of each."""
        return sorted(self._committed)

    def add(self, batches: bytes) -> int:
        """Read the next record batches; return the offset after the last batch so far that is whole."""
        for first, end, attributes, producer, records in _whole_batches(batches):
            for distance, key, body in records:
                if first + distance < self._next:
                    continue
                if attributes & MARKER:
                    ended = self._open.pop(producer, [])
                    self._committed += ended if key == COMMIT else []
                elif attributes & TRANSACTIONAL:
                    self._open.setdefault(producer, []).append((first + distance, body))
                else:
                    self._committed.append((first + distance, body))
            self._next = max(self._next, end)
        return self._next


class _Batch(NamedTuple):
    first: int
    end: int  # the offset after its last record
    attributes: int
    producer: int
    records: Iterator[tuple[int, bytes, bytes]]


def _whole_batches(batches: bytes) -> Iterator[_Batch]:
    """Yield the record batches of a fetch, which may end in the middle of one."""
    at = 0
    while at + BATCH_HEAD.size <= len(batches):
        first, length, attributes, last_distance, producer, count = BATCH_HEAD.unpack_from(batches, at)
        payload = batches[at + BATCH_HEAD.size : at + 12 + length]
        at = at + 12 + max(0, length)
        if at <= len(batches):
            yield _Batch(
                first, first + last_distance + 1, attributes, producer, _records(payload, attributes & 7, count)
            )


def _records(payload: bytes, codec: int, count: int) -> Iterator[tuple[int, bytes, bytes]]:
    """Yield the distance from the batch's first offset, the key and the value of each record."""
    if codec:
        payload = {1: gzip.decompress, 4: zstd.decompress}[codec](payload)
    records = Answer(payload)
    for _ in range(count):
        record = Answer(records.read(records.varint()))
        record.read(1), record.varint()  # attributes and time
        yield record.varint(), record.read(max(0, record.varint())), record.read(max(0, record.varint()))


def active_controller(node: Node) -> int | None:
    """Return the id of the active controller if this node is that one, or is a broker that reaches it (DescribeQuorum,
    version 0, which brokers forward)."""
    answer = ask(node, 55, 0, b"\0\2\x13__cluster_metadata\2" + bytes(7))
    if answer.numbers("xh")[0]:
        return None
    error, leader = answer.numbers("25xhi")
    return None if error else leader


def coordinator(node: Node, group: str) -> int | None:
    """Return the id of the broker that coordinates a consumer group; None if none does (FindCoordinator, version 1)."""
    answer = ask(node, 10, 1, string(group) + b"\0")
    error = answer.numbers("ih")[1]
    _message = answer.string()
    return None if error else answer.numbers("i")[0]


def _still_leads(leader: Node, topic: str, partition: int) -> bool:
    if leader.settings.mode != ZOOKEEPER:
        return active_controller(leader) is not None
    state = znode(leader, f"/brokers/topics/{topic}/partitions/{partition}/state")
    return state is not None and json.loads(state)["leader"] == node_id(leader)


def log_ends(nodes: Sequence[Node], topic: str) -> list[int]:
    """Return the end of each partition's log on its leader. Raises an exception unless it is certain who leads: a
    broker that is cut off takes itself for the leader long after it was replaced."""
    spares = (replace(nodes[0], name=name, address=address) for name, address in nodes[0].spares.items())
    brokers = {node_id(node): node for node in (*nodes, *spares)}
    views = {}
    for broker, node in brokers.items():
        with contextlib.suppress(OSError, NoSuchTopic):
            views[broker] = metadata(node, topic)
    if not views:
        raise LookupError(f"no broker that answers has the topic {topic}")
    ends = []
    for index in range(max(map(len, views.values()))):
        newest = max((view[index] for view in views.values() if index < len(view)), key=lambda known: known.epoch)
        if newest.leader not in views:
            raise ConnectionError(f"partition {index} has no leader that answers")
        leader = brokers[newest.leader]
        if not views.keys() >= set(newest.replicas) and not _still_leads(leader, topic, index):
            raise ConnectionError(f"{leader.name} reaches no active controller, so it may have been replaced as leader")
        # ListOffsets, version 4. With this replica id it tells the log's end in place of the high watermark.
        body = struct.pack(">ib", ANY_REPLICA, 0) + only_topic(topic)
        body += struct.pack(">iiiq", 1, index, newest.epoch, LATEST)
        error, _, end = ask(leader, 2, 4, body).numbers(f"{18 + len(topic.encode())}xhqq")
        if error:
            raise KafkaException(KafkaError(error))
        ends.append(end)
    return ends
