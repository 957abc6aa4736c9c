"""Starts and configures the built-in broker: brokerlab's own RocketMQ-compatible servers, in the package `nodes`."""
