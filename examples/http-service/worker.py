"""Writes an invoice to PostgreSQL for each order, and crashes if that fails. The PG… variables name the database.

Unless it is safe, it has librdkafka's default: a timer commits a message as soon as the worker has received it.
"""

import json
import signal
import threading

import psycopg
from confluent_kafka import Consumer
from settings import BROKERS, IS_SAFE, TOPIC

database = psycopg.connect(host="localhost", autocommit=True)
database.execute("CREATE TABLE IF NOT EXISTS invoices (id text PRIMARY KEY, amount int)")
options = {"group.id": "billing", "auto.offset.reset": "earliest", "session.timeout.ms": 10_000}
consumer = Consumer({"bootstrap.servers": BROKERS, **options, "enable.auto.offset.store": not IS_SAFE})
consumer.subscribe([TOPIC])
stopped = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopped.set())

while not stopped.is_set():
    message = consumer.poll(0.5)
    if message is None or message.error():
        continue
    order = json.loads(message.value())
    database.execute("INSERT INTO invoices VALUES (%(id)s, %(amount)s) ON CONFLICT DO NOTHING", order)
    if IS_SAFE:
        consumer.store_offsets(message)
consumer.close()
