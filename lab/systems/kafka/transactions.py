"""A transactional Kafka producer on librdkafka, for the workloads that test transactions.

It implements the protocol `Transactor`.
"""

import logging
from collections.abc import Callable, Mapping
from typing import Any

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from lab.systems.kafka.delivery_errors import delivery_exception

ANSWER_S = 60.0
LOG = logging.getLogger("librdkafka")  # without one, it prints its fatal errors


class Transactor:
    """A transactional producer. It lives on after a timeout, as the manual asks. A new producer would fence the request
    that has timed out, and so hide what applications meet."""

    def __init__(self, options: Mapping[str, Any], name: str, timeout_s: float) -> None:
        self.name = name
        self.options = {"socket.timeout.ms": round(timeout_s * 1000), **options, "logger": LOG}
        self.producer: Any = Producer({**self.options, "transactional.id": name})
        self.consumer: Any = None
        repeated(self.producer.init_transactions)

    def begin(self) -> None:
        self.producer.begin_transaction()

    def send(self, topic: str, body: bytes, partition: int) -> int:
        reports = []
        self.producer.produce(topic, body, partition=partition, on_delivery=lambda *report: reports.append(report))
        self.producer.flush(ANSWER_S)
        if not reports:
            raise TimeoutError("no answer")
        error, message = reports[0]
        if error is not None:
            raise delivery_exception(error)
        return int(message.offset())

    def consumed(self, topic: str, position: int) -> None:
        offsets = [TopicPartition(topic, 0, position)]
        group = self.group().consumer_group_metadata()
        repeated(self.producer.send_offsets_to_transaction, offsets, group)

    def progress(self, topic: str) -> int:
        """With read_committed the broker answers only when no transaction with offsets of the group is open."""
        (committed,) = self.group().committed([TopicPartition(topic, 0)], timeout=ANSWER_S)
        if committed.error is not None:
            raise KafkaException(committed.error)
        return max(0, int(committed.offset))

    def commit(self) -> None:
        repeated(self.producer.commit_transaction)

    def abort(self) -> None:
        repeated(self.producer.abort_transaction)

    def close(self) -> None:
        self.producer.purge()
        self.producer = None
        if self.consumer is not None:
            self.consumer.close()

    def group(self) -> Any:
        if self.consumer is None:
            own = {"group.id": self.name, "enable.auto.commit": False, "isolation.level": "read_committed"}
            self.consumer = Consumer(self.options | own)
        return self.consumer


def repeated(call: Callable[..., None], *arguments: object) -> None:
    """Repeat a call for as long as the library says that it may be repeated."""
    while True:
        try:
            return call(*arguments)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise
