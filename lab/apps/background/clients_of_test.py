"""Creates the producers and consumers that a Python test asks `brokerlab.cluster()` for, with any broker."""

import contextlib

from lab.apps.background.background_process import BackgroundProcess
from lab.apps.background.blocking_clients import Acknowledge, BlockingConsumer, BlockingProducer
from lab.apps.background.client_thread import ClientThread
from lab.apps.background.system_clients import SystemConsumer, SystemProducer
from lab.apps.control.request import Ask
from lab.errors import LabError, PlanError
from nodes.client.results import CommandFailed


class ClientsOfTest:
    """RocketMQ's clients run in a thread of the test's process, and those of other systems in the background process.
    ``acknowledge`` is called for each acknowledged message."""

    def __init__(self, process: BackgroundProcess, ask: Ask, acknowledge: Acknowledge) -> None:
        """Prepare to create a test's producers and consumers, and start the thread with their event loop.

        `ask` sends a request to the cluster's background process. `acknowledge` is called for each acknowledged
        message.
        """
        location = process.location  # how clients reach the cluster
        self._send_request = ask
        self._on_acknowledged = acknowledge
        self._uses_system_clients = location.sends  # the background process sends for systems other than RocketMQ
        first_client_host = location.clients[0]
        self._thread = ClientThread(process.folder, first_client_host, location.name_servers)
        self._consumers: dict[str, BlockingConsumer | SystemConsumer] = {}  # by group
        self.are_in_use = False  # whether the present test has a producer or a consumer

    def producer(self, group: str) -> BlockingProducer | SystemProducer:
        """Return a new producer, and note that the test uses clients.

        Only RocketMQ has producer groups. The clients of other systems send through the background process.
        """
        self.are_in_use = True
        if self._uses_system_clients:
            return SystemProducer(self._send_request, self._on_acknowledged)
        return BlockingProducer(self._thread, group, self._on_acknowledged)

    def consumer(self, topic: str, group: str, expression: str) -> BlockingConsumer | SystemConsumer:
        """Return the open consumer of a consumer group, or a new one. `expression` is a RocketMQ message filter.

        Raises PlanError for a filter on another system, and if the open consumer has a different topic or filter.
        """
        has_filter = expression != SystemConsumer.expression  # that default matches all messages
        if has_filter and self._uses_system_clients:
            raise PlanError("consumer() takes no expression on this system: spawn() a program with its library")
        consumer = self._existing_or_new_consumer(topic, group, expression)
        if (consumer.topic, consumer.expression) != (topic, expression):
            raise PlanError(
                f"{group} consumes {consumer.topic} ({consumer.expression}): close that consumer, or use another group"
            )
        return consumer

    def _existing_or_new_consumer(self, topic: str, group: str, expression: str) -> BlockingConsumer | SystemConsumer:
        """Return the group's consumer, which is created if none is open. Note that the test uses clients."""
        self.are_in_use = True
        if group not in self._consumers or self._consumers[group].closed:
            self._consumers[group] = self._new_consumer(topic, group, expression)
        return self._consumers[group]

    def _new_consumer(self, topic: str, group: str, expression: str) -> BlockingConsumer | SystemConsumer:
        """Return a RocketMQ consumer in this process, or for another system one in the background process."""
        if self._uses_system_clients:
            return SystemConsumer(self._send_request, topic)
        return BlockingConsumer(self._thread, topic, group, expression)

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
