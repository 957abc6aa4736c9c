"""`python shop.py place` sends orders, and `python shop.py bill` handles them. kafka-python has its default settings:
it waits for all replicas, and a new group begins at the newest offset. SAFE=1 begins at the oldest offset."""

import itertools
import os
import sys
import time

from kafka import KafkaConsumer, KafkaProducer
from kafka.errors import KafkaError

TOPIC = "orders"
BROKERS = os.environ["KAFKA_BROKERS"].split(",")
SAFE = os.environ.get("SAFE") == "1"
SHOP = os.environ.get("SHOP", "order")
WORK_S = int(os.environ.get("WORK_MS", "20")) / 1000


def place():
    producer = KafkaProducer(bootstrap_servers=BROKERS)
    started = time.time_ns() // 1_000_000  # keeps the keys unique over restarts
    for number in itertools.count(1):
        order = f"{SHOP}-{started}-{number}"
        try:
            producer.send(TOPIC, order.encode()).get()
            print(f"placed {order}", flush=True)
        except KafkaError as error:
            print(f"failed: {error!r}", flush=True)
        time.sleep(0.05)


def bill():
    options = {"auto_offset_reset": "earliest"} if SAFE else {}
    for message in KafkaConsumer(TOPIC, bootstrap_servers=BROKERS, group_id=f"billing-{SHOP}", **options):
        time.sleep(WORK_S)
        print(f"billed {message.value.decode()}", flush=True)


if __name__ == "__main__":
    {"place": place, "bill": bill}[sys.argv[1]]()
