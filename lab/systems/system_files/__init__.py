"""Runs a broker through its *system file*: a Python file that says how to start the nodes and how to be a client.

Users write one for their own broker, and Kafka, NATS, RabbitMQ and Valkey ship with one. `api` is what such a file
implements, and `adapter` turns it into the interface that a test run uses.
"""
