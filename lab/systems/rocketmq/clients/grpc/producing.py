"""A test producer on RocketMQ 5's official Python gRPC client, which repeats a failed request by itself."""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final

from lab.load.workloads.client_process import WorkerContext
from lab.load.workloads.load_clock import LoadClock
from lab.systems.rocketmq.clients.grpc.library import Library, error_of, status_code
from lab.systems.rocketmq.clients.pop.producing import PopProducing
from lab.systems.rocketmq.clients.shared_state import SharedState

RENEW_S: Final = 5.0
"""How often a transactional producer is replaced. After the loss of its proxy the client opens the stream for
check-backs again only every five minutes."""
ATTEMPTS: Final = 3
WEAK_STATUSES: Final = {50401: "FLUSH_DISK_TIMEOUT", 50402: "FLUSH_SLAVE_TIMEOUT", 50002: "SLAVE_NOT_AVAILABLE"}
"""The errors which mean that a message is stored, but less safely than the broker's settings ask for."""


class Producing(PopProducing):
    """The producer that all sending clients of one worker share."""

    def __init__(self, library: Library, context: WorkerContext, state: SharedState, endpoints: str) -> None:
        super().__init__(context, state)
        self.attempts = max(int(context.plan.proxy.get("grpcClientProducerMaxAttempts", ATTEMPTS)), ATTEMPTS)
        self._library = library
        self._endpoints = endpoints
        self._producer: Any = None
        self._users: dict[Any, int] = {}  # how many sends are under way with each producer

    async def start(self) -> None:
        """Start a new producer in place of the present one, which is shut down when its last send has ended."""
        library = self._library
        producer = library.module.Producer(library.configuration(self._endpoints), (self._load.topic,), checker=self)
        await library.call(producer.startup)
        self._producer = producer
        self._users[producer] = 0
        for old in [old for old, users in self._users.items() if old is not producer and not users]:
            del self._users[old]
            library.discard(old)

    async def keep_reachable(self, clock: LoadClock) -> None:
        """Replace the producer regularly until the clock is stopped, so that brokers can always ask one."""
        while await clock.sleep_unless_stopped(RENEW_S):
            await self.start()

    def check(self, message: Any) -> Any:
        """Answer a check-back. The client calls this in a thread."""
        answer = self._transactions.decision_about(message.body)
        name = "TRANSACTION_RESOLUTION_UNSPECIFIED" if answer == "unknown" else answer.upper()
        return self._library.module.TransactionResolution.Value(name)

    @contextmanager
    def _operation(self) -> Iterator[None]:
        producer = self._producer
        self._users[producer] += 1
        try:
            yield
        finally:
            self._users[producer] -= 1

    async def _store(self, body: bytes, message_group: str, due_s: int | None) -> int:
        message = self._message(body)
        if message_group:
            message.message_group = message_group
        if due_s is not None:
            message.delivery_timestamp = due_s
        offset: int = (await self._library.call(self._producer.send, message)).offset
        return offset

    async def _store_half(self, body: bytes) -> Callable[[bool], Awaitable[None]]:
        transaction = self._producer.begin_transaction()
        await self._library.call(self._producer.send, self._message(body), transaction)
        return lambda commits: self._library.call(transaction.commit if commits else transaction.rollback)

    def _message(self, body: bytes) -> Any:
        message = self._library.module.Message()
        message.topic = self._load.topic
        message.body = body
        return message

    def _weak_status(self, error: Exception) -> str:
        return WEAK_STATUSES.get(status_code(error) or 0, "")

    def _error_of(self, error: Exception) -> dict[str, str]:
        return error_of(error)

    def _is_refusal(self, error: Exception) -> bool:
        return status_code(error) is not None
