"""The drivers, by which the lab recognizes and tests the brokers of a compose file."""

from importlib import import_module
from typing import Final

from lab.systems.compose.drivers.interface import Driver

NAMES: Final[tuple[str, ...]] = ("nats", "valkey", "kafka", "rocketmq", "rabbitmq")
"""Each has a package lab.systems.NAME.compose with an instance DRIVER. A port is offered to them in this order."""


def driver_named(name: str) -> Driver:
    """Return one of `NAMES`. Only its `survey` and its `system` need a client library."""
    driver: Driver = import_module(f"lab.systems.{name}.compose").DRIVER
    return driver
