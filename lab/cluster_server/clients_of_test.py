"""Makes the producers and consumers that a test's own code uses."""

import contextlib

from lab.cluster_server.background_process import BackgroundProcess
from lab.cluster_server.blocking_clients import Acknowledge, BlockingConsumer, BlockingProducer
from lab.cluster_server.client_thread import ClientThread
from lab.cluster_server.system_clients import SystemConsumer, SystemProducer
from lab.control.request import Ask
from lab.errors import LabError, PlanError
from nodes.client.results import CommandFailed


class ClientsOfTest:
    """RocketMQ's clients run in a thread of the test's process, and those of other systems in the background process.
    ``acknowledge`` is called for each acknowledged message."""

    def __init__(self, process: BackgroundProcess, ask: Ask, acknowledge: Acknowledge) -> None:
        location = process.location
        self._ask = ask
        self._acknowledge = acknowledge
        self._are_in_background = location.sends
        self._thread = ClientThread(process.folder, location.clients[0], location.name_servers)
        self._consumers: dict[str, BlockingConsumer | SystemConsumer] = {}  # by group
        self.are_in_use = False  # whether the present test has asked for one

    def producer(self, group: str) -> BlockingProducer | SystemProducer:
        """Return a new producer."""
        self.are_in_use = True
        if self._are_in_background:
            return SystemProducer(self._ask, self._acknowledge)
        return BlockingProducer(self._thread, group, self._acknowledge)

    def consumer(self, topic: str, group: str, expression: str) -> BlockingConsumer | SystemConsumer:
        """Return the open consumer of a group, or a new one. Raises PlanError if it consumes something else."""
        if self._are_in_background and expression != SystemConsumer.expression:
            raise PlanError("consumer() takes no expression on this system: spawn() a program with its library")
        self.are_in_use = True
        consumer = self._consumers.get(group)
        if consumer is None or consumer.closed:
            if self._are_in_background:
                consumer = SystemConsumer(self._ask, topic)
            else:
                consumer = BlockingConsumer(self._thread, topic, group, expression)
            self._consumers[group] = consumer
        if (consumer.topic, consumer.expression) != (topic, expression):
            raise PlanError(
                f"{group} consumes {consumer.topic} ({consumer.expression}): close that consumer, or use another group"
            )
        return consumer

    def close_consumers(self) -> None:
        """Close all consumers, which would otherwise take messages of the next test."""
        for consumer in self._consumers.values():
            with contextlib.suppress(LabError, CommandFailed, TimeoutError):
                consumer.close()
        self._consumers.clear()
        self.are_in_use = False

    def close(self) -> None:
        """End the clients' thread."""
        self._thread.close()
