"""A test client that receives and acknowledges messages with the SimpleConsumer of RocketMQ 5's gRPC client."""

import asyncio
from collections.abc import Sequence
from typing import Any, Final

from lab.load.workloads.client_process import ClientProcess
from lab.plan.plan import INVISIBLE_S
from lab.systems.rocketmq.clients.grpc.library import Library, error_of, status_code
from lab.systems.rocketmq.clients.pop.consuming import PopConsuming
from lab.systems.rocketmq.clients.shared_state import SharedState

POLL_S: Final = 5
"""How long a receive waits for messages; Apache's proxy accepts no shorter time."""
SETTINGS_S: Final = 1.0
"""The client does not wait until the proxy has its settings, and Apache's refuses it before that."""


class Consuming(PopConsuming):
    """One member of the consumer group. Members are spread over the proxies, and one whose proxy does not answer goes
    on at the next."""

    def __init__(self, library: Library, process: ClientProcess, state: SharedState, proxies: Sequence[str]) -> None:
        super().__init__(process, state)
        self._library = library
        self._proxies = proxies
        self._turn = process.thread
        self._consumer: Any = None

    async def _connect(self) -> None:
        if self._consumer is not None:
            return
        library = self._library
        endpoint = self._proxies[self._turn % len(self._proxies)]
        self._turn += 1
        subscription = {self._load.topic: library.module.FilterExpression()}
        self._consumer = library.module.SimpleConsumer(
            library.configuration(endpoint), self._load.group, subscription, await_duration=POLL_S
        )
        await library.call(self._consumer.startup)
        await asyncio.sleep(SETTINGS_S)

    def _disconnect(self) -> None:
        if self._consumer is not None:
            self._library.discard(self._consumer)
            self._consumer = None

    def _take(self) -> asyncio.Future[list[Any]]:
        return self._library.call(self._consumer.receive, self._batch, INVISIBLE_S)

    async def _ack(self, message: Any) -> None:
        await self._library.call(self._consumer.ack, message)

    def _after_failure(self, error: Exception) -> dict[str, str]:
        if status_code(error) is None or "settings" in str(error):  # the proxy is gone, or has forgotten this client
            self._disconnect()
        return error_of(error)
