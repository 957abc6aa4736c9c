"""Python wrappers for Kafka's Java producer, consumer and transactional producer, which generate a test's load."""

import itertools
from collections.abc import Mapping, Sequence
from typing import Final

from lab.systems.kafka.java.process import shared_process
from lab.systems.kafka.java.settings import settings_of
from lab.systems.system_files.api import Delivery

START_S: Final = 60.0
_HANDLES: Final = itertools.count()  # a transactor may be closed after its successor was made


def _fields(settings: Mapping[str, str], servers: Sequence[str]) -> list[str]:
    return [f"{key}={value}" for key, value in {**settings, "bootstrap.servers": ",".join(servers)}.items()]


class JavaProducer:
    """All senders of a host share one KafkaProducer, as the threads of an application do. It outlives their failures,
    so it finds a new leader no sooner than an application's would, and it may still deliver a send that timed out."""

    def __init__(self, command: Sequence[str], servers: Sequence[str], client: Mapping[str, str], topic: str) -> None:
        self._java = shared_process(command, servers)
        self._java.ask("producer", topic, *_fields(settings_of(client, "producer"), servers), timeout_s=START_S)

    def send(self, topic: str, body: bytes, timeout_s: float, partition: int) -> int:
        """Return the offset of the acknowledged message."""
        return self.send_batch(topic, [body], timeout_s, partition)[0]

    def send_batch(self, topic: str, bodies: Sequence[bytes], timeout_s: float, partition: int) -> list[int]:
        """Hand all messages to the producer, and return their offsets when all are acknowledged."""
        offsets = self._java.ask("send", topic, partition, round(timeout_s * 1000), *bodies, timeout_s=timeout_s)
        return [int(offset) for offset in offsets]


class JavaMember:
    """One KafkaConsumer. With enable.auto.commit it commits in its polls; without, when all messages of a poll are
    handled, as Spring's listener containers do by default."""

    def __init__(
        self,
        command: Sequence[str],
        servers: Sequence[str],
        client: Mapping[str, str],
        topic: str,
        group: str,
        name: str,
    ) -> None:
        self._java = shared_process(command, servers)
        self._name = name
        settings = {**settings_of(client, "consumer"), "client.id": name, "group.id": group}
        self._java.ask("join", name, topic, *_fields(settings, servers), timeout_s=START_S)

    def receive(self, timeout_s: float) -> list[Delivery]:
        """See `lab.systems.system_files.api.Consumer`."""
        fields = self._java.ask("receive", self._name, round(timeout_s * 1000))
        records = zip(fields[::3], fields[1::3], fields[2::3], strict=True)
        return [Delivery(body, int(partition), int(offset)) for partition, offset, body in records]

    def acknowledge(self, delivery: Delivery) -> None:
        """See `lab.systems.system_files.api.Consumer`."""
        self._java.ask("acknowledge", self._name, delivery.partition, delivery.position)

    def close(self) -> None:
        """See `lab.systems.system_files.api.Consumer`."""
        self._java.ask("leave", self._name, timeout_s=START_S)


class JavaTransactor:
    """One transactional KafkaProducer, and for a pipeline a KafkaConsumer of the group with its name."""

    def __init__(
        self, command: Sequence[str], servers: Sequence[str], client: Mapping[str, str], name: str, timeout_s: float
    ) -> None:
        self._java = shared_process(command, servers)
        self._handle = f"{name}/{next(_HANDLES)}"
        timeout = {"request.timeout.ms": str(round(timeout_s * 1000))}
        self._consumer_fields = _fields({**timeout, **settings_of(client, "consumer"), "group.id": name}, servers)
        self._ask("open", *_fields({**timeout, **settings_of(client, "producer"), "transactional.id": name}, servers))

    def begin(self) -> None:
        """See `lab.systems.system_files.api.Transactor`."""
        self._ask("begin")

    def send(self, topic: str, body: bytes, partition: int) -> int:
        """See `lab.systems.system_files.api.Transactor`."""
        return int(self._ask("send", topic, partition, body)[0])

    def consumed(self, topic: str, position: int) -> None:
        """See `lab.systems.system_files.api.Transactor`."""
        self._ask("consumed", topic, position, *self._consumer_fields)

    def progress(self, topic: str) -> int:
        """See `lab.systems.system_files.api.Transactor`."""
        return int(self._ask("progress", topic, *self._consumer_fields)[0])

    def commit(self) -> None:
        """See `lab.systems.system_files.api.Transactor`."""
        self._ask("commit")

    def abort(self) -> None:
        """See `lab.systems.system_files.api.Transactor`."""
        self._ask("abort")

    def close(self) -> None:
        """See `lab.systems.system_files.api.Transactor`."""
        self._ask("close")

    def _ask(self, verb: str, *fields: object) -> list[bytes]:
        return self._java.ask("transactor", self._handle, verb, *fields)
