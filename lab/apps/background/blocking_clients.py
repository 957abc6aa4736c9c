"""The synchronous RocketMQ producer and consumer that a Python test gets from `brokerlab.cluster()`.

The client runs in the test's own process. Each call returns when its work is done.
"""

import queue
from collections.abc import Callable, Sequence
from typing import Any, Final

from lab.apps.background.client_thread import ClientThread
from lab.errors import PlanError
from nodes.client.consumer_config import ConsumeResult, PushConfig, StartFrom
from nodes.client.messages import Message
from nodes.client.producer import Producer
from nodes.client.push_consumer import PushConsumer
from nodes.client.results import SendResult

RECEIVE_S: Final = 30.0
Acknowledge = Callable[[str, Sequence[str]], None]
"""Takes the topic of a message that was acknowledged just now, and the texts by which a test may know it."""


def keys_of(key: str, keys: str | Sequence[str]) -> list[str]:
    """Return the keys of a message. Each argument may be one text with blanks between several keys."""
    return [*key.split(), *(keys.split() if isinstance(keys, str) else keys)]


def closed_error(topic: str) -> PlanError:
    """Return the error of a consumer that is used after it was closed."""
    return PlanError(f"this consumer of {topic} was closed, perhaps by reset(): get a new one with cluster.consumer(…)")


class BlockingProducer:
    """Sends messages from a client host of the cluster, and waits for the answer to each."""

    def __init__(self, wires: ClientThread, group: str, acknowledge: Acknowledge = lambda topic, texts: None) -> None:
        self._wires = wires
        self._acknowledge = acknowledge
        self._producer = wires.call(self._make(group))

    async def _make(self, group: str) -> Producer:
        return Producer(await self._wires.shared_client(), group)

    def send(
        self, topic: str, body: str | bytes, *, key: str = "", keys: str | Sequence[str] = (), **options: Any
    ) -> SendResult:
        """Send one message and wait until a broker has stored it. Raises SendFailed.

        ``keys`` may be one text with blanks between the keys, as in RocketMQ. ``options`` are passed on to the client's
        `Producer.send`. Only the status SEND_OK promises that the message is kept.
        """
        data = body.encode() if isinstance(body, str) else body
        all_keys = keys_of(key, keys)
        if (timeout := options.pop("timeout", None)) is not None:
            options["timeout_s"] = timeout
        result: SendResult = self._wires.call(self._producer.send(topic, data, keys=all_keys, **options))
        self._acknowledge(topic, [*all_keys, data.decode(errors="replace").strip(), result.message_id])
        return result


class BlockingConsumer:
    """A member of a consumer group that returns messages one at a time. A message counts as consumed as soon as it has
    arrived here."""

    def __init__(self, wires: ClientThread, topic: str, group: str, expression: str) -> None:
        self.topic = topic
        self.expression = expression
        self.closed = False
        self._wires = wires
        self._arrived: queue.SimpleQueue[Message] = queue.SimpleQueue()
        self._consumer: PushConsumer = wires.call(self._join(topic, group, expression))

    async def _join(self, topic: str, group: str, expression: str) -> PushConsumer:
        config = PushConfig(start_from=StartFrom.FIRST_OFFSET, persist_interval_s=0.5)
        consumer = PushConsumer(await self._wires.shared_client(), group, self._take, config)
        consumer.subscribe(topic, expression)
        await consumer.start()
        return consumer

    async def _take(self, messages: Sequence[Message]) -> ConsumeResult:
        for message in messages:
            self._arrived.put(message)
        return ConsumeResult.SUCCESS

    def receive(self, timeout_s: float = RECEIVE_S, *, timeout: float | None = None) -> Message:
        """Return the next message. Raises TimeoutError if none arrives in time, PlanError if this consumer was closed.
        ``timeout`` is another name of ``timeout_s``."""
        timeout_s = timeout_s if timeout is None else timeout
        if self.closed:
            raise closed_error(self.topic)
        try:
            return self._arrived.get(timeout=timeout_s)
        except queue.Empty:
            raise TimeoutError(f"no message of {self.topic} arrived within {timeout_s:g} s") from None

    def close(self) -> None:
        """Commit the consumed offsets and leave the group. A second call does nothing."""
        if not self.closed:
            self.closed = True
            self._wires.call(self._consumer.close())
