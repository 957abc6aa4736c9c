"""`python shop.py place` sends orders, and `python shop.py bill` handles them. pika has its default settings, without
publisher confirms, and the consumer acknowledges automatically, as in most tutorials. SAFE=1 adds confirms and
persistence, and acknowledges after the handling. pika never reconnects, so the program ends when its node fails."""

import itertools
import os
import sys
import time

import pika

QUEUE = os.environ.get("QUEUE", "orders")
SAFE = os.environ.get("SAFE") == "1"
SHOP = os.environ.get("SHOP", "order")
WORK_S = int(os.environ.get("WORK_MS", "70")) / 1000  # slower than the producer, so that the queue holds messages


def open_channel():
    nodes = [pika.URLParameters(url) for url in os.environ["AMQP_URLS"].split(",")]
    channel = pika.BlockingConnection(nodes).channel()  # to the first node that answers
    channel.queue_declare(QUEUE, durable=True, arguments={"x-queue-type": "quorum"})
    return channel


def place():
    channel, properties = open_channel(), None
    if SAFE:
        channel.confirm_delivery()
        properties = pika.BasicProperties(delivery_mode=pika.DeliveryMode.Persistent)
    started = time.time_ns() // 1_000_000  # keeps the keys unique over restarts
    for number in itertools.count(1):
        order = f"{SHOP}-{started}-{number}"
        channel.basic_publish("", QUEUE, order, properties, mandatory=SAFE)
        print(f"placed {order}", flush=True)
        time.sleep(0.05)


def handle(channel, delivery, _properties, body):
    time.sleep(WORK_S)
    print(f"billed {body.decode()}", flush=True)
    if SAFE:
        channel.basic_ack(delivery.delivery_tag)


def bill():
    channel = open_channel()
    channel.basic_consume(QUEUE, handle, auto_ack=not SAFE)
    channel.start_consuming()


if __name__ == "__main__":
    {"place": place, "bill": bill}[sys.argv[1]]()
