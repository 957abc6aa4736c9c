"""RocketMQ under test: adapters for Apache's releases and for brokerlab's built-in broker, and the clients of both.

The built-in broker ("our own nodes") is a RocketMQ-compatible server in Python, in the package `nodes`. A *group* is
the brokers with one brokerName. SEND_OK is RocketMQ's acknowledgement of a send.
"""
