"""The lab's producers, readers and members of a consumer group with librdkafka, and the options of all clients."""

import contextlib
from collections.abc import Generator, Iterator, Mapping, Sequence
from functools import partial
from itertools import islice
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

from lab.plan.settings.declared import Scope
from lab.plan.workload_catalogue import workload_named
from lab.systems.kafka.delivery_errors import delivery_exception
from lab.systems.kafka.java.clients import JavaProducer
from lab.systems.kafka.java.process import java_command
from lab.systems.kafka.java_command import jvm
from lab.systems.kafka.protocol import PORTS, log_ends
from lab.systems.kafka.settings import DECLARED, JAVA, is_on
from lab.systems.system_files.api import Delivery, NeverComplete, Node, Settings, Stored
from lab.systems.system_files.error_kinds import raise_for_batch

STANDSTILL_S = 20.0  # so long stored() waits for the high watermark; by default a dead follower holds it for 9 s
MEMBER_WAIT_MS = 100
READER_WAIT_MS = 10
BATCH = 20  # a consumer takes up to so many waiting messages at once
BATCH_SETTINGS = ("linger.ms", "client.batch.size", "client.batch.num.messages", "client.message.max.bytes")


def options(nodes: Sequence[Node]) -> dict[str, Any]:
    """Return the options with which librdkafka reaches these brokers."""
    servers = ",".join(node.access.get("server") or f"{node.address}:{PORTS['broker']}" for node in nodes)
    return {"bootstrap.servers": servers, "log_level": 0, **nodes[0].access.get("login", {})}


def load_settings(settings: Settings) -> dict[str, str]:
    """Return the settings of the load's client library. No server can confirm acks, so that is never left to the
    library's default."""
    values = settings.resolved(DECLARED)
    return values.table(Scope.CLIENT) | {"acks": values["acks"]}


def client_settings(settings: Settings) -> dict[str, Any]:
    """Return the settings to give librdkafka.

    If the load uses the Java client, the client settings are written for that library, and librdkafka only reads
    messages back. It then keeps its defaults.
    """
    load_uses_java = settings.library == JAVA
    return {} if load_uses_java else load_settings(settings)


def load_features(settings: Settings) -> list[str]:
    """See `load_features` of system files. Without idempotence, only a batch in a single request keeps its order."""
    values = settings.resolved(DECLARED)

    def is_given(name: str) -> bool:
        value = values.in_force(name)
        return value is not None and value.is_given

    is_one_request = settings.library != JAVA and not any(map(is_given, BATCH_SETTINGS))
    keys = ["send_batch"] if is_one_request or is_on(values, "enable.idempotence") else []
    forbids_compression = is_given("client.compression.type") and values.has("client.compression.type", "none")
    return keys if forbids_compression else [*keys, "compress"]


def fixed_options(settings: Settings, timeout_s: float) -> dict[str, tuple[object, object]]:
    """Return what the load's clients set beyond the declared settings, each with the library's default."""
    timeout_ms = round(timeout_s * 1000)
    has_transactions = workload_named(settings.workload).traits.in_transactions
    if settings.library == JAVA:
        return {"request.timeout.ms": (timeout_ms, 30_000)} if has_transactions else {}
    timeout, default_ms = ("socket.timeout.ms", 60_000) if has_transactions else ("message.timeout.ms", 300_000)
    return {
        timeout: (timeout_ms, default_ms),
        "fetch.wait.max.ms": (MEMBER_WAIT_MS if settings.group else READER_WAIT_MS, 500),
        "enable.partition.eof": (True, False),
    }


def java_client(nodes: Sequence[Node]) -> tuple[list[str], list[str], dict[str, str]]:
    """Return the command of the Java client, the brokers' addresses, and its settings."""
    settings = nodes[0].settings
    servers = options(nodes)["bootstrap.servers"].split(",")
    return java_command(jvm(), settings.version), servers, load_settings(settings)


def _next_offset(message: Any) -> int:
    """Return the offset after a polled message. The marker for the end of a partition already has that offset."""
    offset: int = message.offset()
    return offset if message.error() else offset + 1


def _keys_of(message: Any) -> list[str]:
    """Return a message's key and the values of its headers."""
    header_values = [value for _, value in message.headers() or ()]
    return [field.decode(errors="replace") for field in (message.key(), *header_values) if field]


class Client:
    """A producer and a reader outside of any group; see `lab.systems.system_files.api.Client`."""

    final_read_limit = 10_000  # each read() assigns the partition anew, and discards what the library has fetched ahead

    def __init__(self, nodes: Sequence[Node]) -> None:
        self.nodes = nodes
        self.options = options(nodes) | client_settings(nodes[0].settings)
        self.producer: Any = None
        self.consumer: Any = None
        # Only the load has a Java producer. It is made here, since a JVM needs more time to start than a send may take.
        settings = nodes[0].settings
        self.java = JavaProducer(*java_client(nodes), settings.topic) if settings.library == JAVA else None

    def send(self, topic: str, body: bytes, timeout_s: float, partition: int) -> int:
        if self.java is not None:
            return self.java.send(topic, body, timeout_s, partition)
        return int(self.produce(topic, body, timeout_s, partition=partition).offset())

    def send_batch(self, topic: str, bodies: Sequence[bytes], timeout_s: float, partition: int) -> list[int]:
        if self.java is not None:
            return self.java.send_batch(topic, bodies, timeout_s, partition)
        return [int(message.offset()) for message in self._produce_all(topic, bodies, timeout_s, partition=partition)]

    def publish(self, topic: str, body: bytes, keys: Sequence[str], timeout_s: float) -> tuple[int, int | None]:
        """The first key is the message's key and chooses its partition; the others become headers."""
        headers = [("key", key) for key in keys[1:]]
        message = self.produce(topic, body, timeout_s, key=next(iter(keys), None), headers=headers)
        return message.partition(), message.offset()

    def produce(self, topic: str, body: bytes, timeout_s: float, **fields: Any) -> Any:
        return self._produce_all(topic, [body], timeout_s, **fields)[0]

    def _produce_all(self, topic: str, bodies: Sequence[bytes], timeout_s: float, **fields: Any) -> list[Any]:
        if self.producer is None:
            self.producer = Producer({"message.timeout.ms": int(timeout_s * 1000)} | self.options)
        reports: dict[int, Any] = {}

        def note_report(place: int, error: KafkaError | None, message: Any) -> None:
            reports[place] = message if error is None else delivery_exception(error)

        for place, body in enumerate(bodies):
            self.producer.produce(topic, body, on_delivery=partial(note_report, place), **fields)
        self.producer.flush(timeout_s)
        if len(reports) < len(bodies):
            raise TimeoutError("no answer")
        answers = [reports[place] for place in sorted(reports)]
        raise_for_batch(answers)
        return answers

    def ends(self, topic: str, partition: int) -> tuple[int, int]:
        first, end = self.reader().get_watermark_offsets(TopicPartition(topic, partition), timeout=10)
        return first, end

    def read(self, topic: str, position: int, limit: int, partition: int) -> Iterator[tuple[int, bytes]]:
        with contextlib.closing(self.fetch(topic, partition, position, 5.0)) as messages:
            for message in islice(messages, limit):
                if message.error():
                    return
                yield message.offset(), message.value() or b""

    def stored(self, topic: str, known: Mapping[int, Stored] | None = None) -> Iterator[Stored]:
        """Read each partition up to the end of its leader's log. The high watermark is not enough: it may lie below
        messages that were acknowledged."""
        self.options["isolation.level"] = "read_committed"  # an aborted transaction has stored nothing
        deleted = 0
        for partition, end in enumerate(log_ends(self.nodes, topic)):
            position, _ = self.ends(topic, partition)
            deleted = max(deleted, position)
            if known and partition in known and known[partition].position < end:
                position = max(position, known[partition].position)
            with contextlib.closing(self.fetch(topic, partition, position, STANDSTILL_S)) as messages:
                while position < end and (message := next(messages, None)) is not None:
                    position = _next_offset(message)
                    if not message.error():
                        yield Stored(message.value() or b"", _keys_of(message), partition, message.offset())
            if position < end:
                raise TimeoutError(
                    f"partition {partition} can be read up to offset {position}, and its log ends at {end}: the "
                    "leader waits for a follower, or a transaction is open"
                )
        if deleted:
            raise NeverComplete(f"retention or a client has deleted the first {deleted} messages of a partition")

    def fetch(self, topic: str, partition: int, position: int, wait_s: float) -> Generator[Any]:
        """Yield the messages from an offset on, until nothing comes for so long. One with an error() marks that the
        offset up to which consumers may read at present is reached."""
        consumer = self.reader()
        consumer.assign([TopicPartition(topic, partition, position)])
        try:
            while (message := consumer.poll(wait_s)) is not None:
                if message.error() and message.error().code() != KafkaError._PARTITION_EOF:
                    raise KafkaException(message.error())
                yield message
        finally:
            consumer.unassign()

    def reader(self) -> Any:
        if self.consumer is None:
            unmanaged = {"group.id": "brokerlab", "enable.auto.commit": False, "auto.offset.reset": "error"}
            prompt = {"fetch.wait.max.ms": READER_WAIT_MS, "enable.partition.eof": True}
            self.consumer = Consumer(prompt | self.options | unmanaged)
        return self.consumer

    def close(self) -> None:
        if self.producer is not None:
            self.producer.purge()
            self.producer = None
        if self.consumer is not None:
            self.consumer.close()


class Member:
    """A member of a consumer group. It commits and resets offsets as librdkafka does by default, unless the plan says
    otherwise."""

    def __init__(self, nodes: Sequence[Node], topic: str, group: str, name: str) -> None:
        self.topic = topic
        settings = nodes[0].settings
        values = settings.resolved(DECLARED)
        self.commits = not is_on(values, "enable.auto.commit")
        self.stores = not is_on(values, "enable.auto.offset.store")
        self.has_joined = False
        self.reached: dict[int, int] = {}  # the next offset of each partition, since it was assigned
        given = {"client.id": name, "fetch.wait.max.ms": MEMBER_WAIT_MS} | options(nodes) | client_settings(settings)
        self.consumer: Any = Consumer(given | {"group.id": group, "enable.partition.eof": True})
        self.consumer.subscribe([topic], on_assign=self.assigned, on_revoke=self.revoked)

    def assigned(self, consumer: Any, partitions: Sequence[TopicPartition]) -> None:
        self.has_joined = True

    def revoked(self, consumer: Any, partitions: Sequence[TopicPartition]) -> None:
        self.has_joined = False
        for revoked in partitions:
            self.reached.pop(revoked.partition, None)

    def receive(self, timeout_s: float) -> list[Delivery]:
        if deliveries := self.poll(timeout_s):
            return deliveries
        # The library is also silent during a rebalance and without a connection, so the brokers have to confirm it.
        partitions = self.consumer.assignment()
        if not partitions:
            if not self.has_joined:
                raise TimeoutError("the group has not assigned its partitions yet")
            self.consumer.list_topics(self.topic, timeout=2)
        ends = {one.partition: self.consumer.get_watermark_offsets(one, timeout=2)[1] for one in partitions}
        if self.has_reached(ends):
            return []
        deliveries = self.poll(timeout_s)
        if not deliveries and not self.has_reached(ends):
            raise TimeoutError(f"nothing was fetched, and the partitions end at {ends}")
        return deliveries

    def has_reached(self, ends: Mapping[int, int]) -> bool:
        return all(self.reached.get(partition, -1) >= end for partition, end in ends.items())

    def poll(self, wait_s: float) -> list[Delivery]:
        deliveries: list[Delivery] = []
        while len(deliveries) < BATCH:
            message = self.consumer.poll(0 if deliveries else wait_s)  # it waits only for the first
            if message is None:
                break
            if not message.error():
                deliveries.append(Delivery(message.value() or b"", message.partition(), message.offset(), message))
            elif message.error().code() != KafkaError._PARTITION_EOF:
                if deliveries:  # the library does not hand these over again
                    break
                raise KafkaException(message.error())
            self.reached[message.partition()] = _next_offset(message)
        return deliveries

    def acknowledge(self, delivery: Delivery) -> None:
        if self.commits:
            self.consumer.commit(message=delivery.receipt, asynchronous=False)
        elif self.stores:
            self.consumer.store_offsets(message=delivery.receipt)

    def close(self) -> None:
        self.consumer.close()
