"""Books the payments of one Kafka topic into another, in transactions of confluent-kafka (librdkafka).

    python ledger_pipeline.py pay 30      # writes so many payments into each partition, and prints "paid 3-17" for each
    python ledger_pipeline.py book 30     # books them, and ends when all are booked; BROKERS leads to the cluster

A commit that times out is repeated over a new connection. The first request may still arrive, and librdkafka's requests
do not say which transaction they end. So it can commit half of a later transaction, which then fails and is repeated:
a payment is booked twice. This pipeline takes a new producer after each transaction that was slow enough for a timeout.
Its higher epoch makes the broker refuse the late request. KEEP_PRODUCER=1 keeps the old one, as the manual does.
"""

import os
import random
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

PAYMENTS, LEDGER = "payments", "ledger"
PARTITIONS = 16
BATCH = 2
BOOKING_S = (0.3, 0.7)
TIMEOUT_S = 2.0
CLIENT = {"bootstrap.servers": os.environ.get("BROKERS"), "socket.timeout.ms": int(TIMEOUT_S * 1000)}


def pay(count: int) -> None:
    """Write the payments, each with a number of its own."""
    producer = Producer(CLIENT | {"enable.idempotence": True})
    for partition in range(PARTITIONS):
        for number in range(count):
            producer.produce(PAYMENTS, f"{partition}-{number}", partition=partition, on_delivery=report)
    producer.flush()


def report(error: KafkaError | None, message: Message) -> None:
    """Print what became of a payment."""
    print(f"not paid: {error}" if error else f"paid {message.value().decode()}", flush=True)


def repeated(call: Callable[..., None], *arguments: object) -> None:
    """Repeat a call for as long as the library says that it may be repeated."""
    while True:
        try:
            return call(*arguments)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


def book_with_new_producer(partition: int, count: int) -> bool:
    """Book the payments of a partition from the committed offset on; return whether all are booked."""
    producer = Producer(CLIENT | {"transactional.id": f"ledger-{partition}"})
    repeated(producer.init_transactions)
    consumer = Consumer(CLIENT | {"group.id": f"ledger-{partition}", "enable.auto.commit": False})
    try:
        position = max(0, consumer.committed([TopicPartition(PAYMENTS, partition)], timeout=60)[0].offset)
        consumer.assign([TopicPartition(PAYMENTS, partition, position)])
        while position < count:
            if not (payments := [one for one in consumer.consume(BATCH, timeout=1.0) if not one.error()]):
                continue
            position = payments[-1].offset() + 1
            began = time.monotonic()
            producer.begin_transaction()
            offsets = [TopicPartition(PAYMENTS, partition, position)]
            for payment in payments:
                producer.produce(LEDGER, payment.value(), partition=0)
                if payment is payments[-1]:
                    repeated(producer.send_offsets_to_transaction, offsets, consumer.consumer_group_metadata())
                time.sleep(random.uniform(*BOOKING_S))  # stands for the work on a payment
            repeated(producer.commit_transaction)
            os.write(1, f"booked up to {partition}-{position}\n".encode())
            if time.monotonic() - began >= TIMEOUT_S and os.environ.get("KEEP_PRODUCER") != "1":
                break
        return position >= count
    finally:
        consumer.close()


def book(partition: int, count: int) -> None:
    """Book every payment of a partition exactly once."""
    while True:
        try:
            if book_with_new_producer(partition, count):
                return
        except (KafkaException, SystemError) as error:  # confluent-kafka raises the latter after a fatal error
            os.write(1, f"partition {partition} starts anew: {error}\n".encode())


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["pay", count]:
            pay(int(count))
        case ["book", count]:
            with ThreadPoolExecutor(PARTITIONS) as pool:
                list(pool.map(book, range(PARTITIONS), [int(count)] * PARTITIONS))
        case _:
            sys.exit(__doc__)
