"""Publishes an order for each POST to /orders. Unless it is safe, it answers before Kafka has the order."""

import json
import queue
import threading

from confluent_kafka import Producer
from flask import Flask, request
from settings import BROKERS, IS_SAFE, TOPIC
from waitress import serve

app = Flask(__name__)
producer = Producer({"bootstrap.servers": BROKERS, "enable.idempotence": True, "message.timeout.ms": 8000})


@app.post("/orders")
def place():
    order = {"id": request.form["id"], "amount": 100}
    outcome = queue.SimpleQueue()
    producer.produce(TOPIC, json.dumps(order), order["id"], on_delivery=lambda error, _: outcome.put(error))
    if IS_SAFE and outcome.get() is not None:
        return {"error": "try again later"}, 503
    return order, 201


def report_deliveries():
    while True:
        producer.poll(0.1)


threading.Thread(target=report_deliveries, daemon=True).start()
serve(app, host="127.0.0.1", port=8000, threads=8)
