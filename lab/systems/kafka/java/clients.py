"""The producer and the members of the consumer group, as a system file's `Client` and `Consumer` need them."""

from collections.abc import Mapping, Sequence
from typing import Final

from lab.systems.files.api import Delivery
from lab.systems.kafka.java.process import shared_process
from lab.systems.kafka.java.settings import settings_of

START_S: Final = 60.0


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
        (offset,) = self._java.ask("send", topic, partition, round(timeout_s * 1000), body, timeout_s=timeout_s)
        return int(offset)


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
        self._java, self._name = shared_process(command, servers), name
        settings = {**settings_of(client, "consumer"), "client.id": name, "group.id": group}
        self._java.ask("join", name, topic, *_fields(settings, servers), timeout_s=START_S)

    def receive(self, timeout_s: float) -> list[Delivery]:
        """See `lab.systems.files.api.Consumer`."""
        fields = self._java.ask("receive", self._name, round(timeout_s * 1000))
        records = zip(fields[::3], fields[1::3], fields[2::3], strict=True)
        return [Delivery(body, int(partition), int(offset)) for partition, offset, body in records]

    def acknowledge(self, delivery: Delivery) -> None:
        """See `lab.systems.files.api.Consumer`."""
        self._java.ask("acknowledge", self._name, delivery.partition, delivery.position)

    def close(self) -> None:
        """See `lab.systems.files.api.Consumer`."""
        self._java.ask("leave", self._name, timeout_s=START_S)
