"""The base class of a test consumer in RocketMQ's POP mode: receives and acknowledges messages, and records both."""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Mapping
from typing import Any, Final

from lab.load.workloads.client_process import ClientProcess
from lab.load.workloads.load_clock import LoadClock
from lab.load.workloads.outcomes import Completion
from lab.load.workloads.reading import value_text
from lab.load.workloads.values import value_in
from lab.plan.schedules.randomness import random_stream
from lab.plan.topology import Queue
from lab.systems.rocketmq.clients.shared_state import Mark, SharedState

BATCH: Final = 16
FAILURE_PAUSE_S: Final = 0.5


class PopConsuming(ABC):
    """One member of the consumer group. Each client library has a subclass."""

    def __init__(self, process: ClientProcess, state: SharedState) -> None:
        self.process = process
        self._load = process.context.plan.load
        self._state = state
        self._rng = random_stream(process.context.seed, "later", process.thread)
        # All messages of one receive must be handled well before they become visible again.
        handling_s = self._load.handling_s
        self._batch = min(BATCH, int(self._load.invisible_for.s / 2 / handling_s)) if handling_s else BATCH
        self._goal: Mapping[Queue, int] | None = None
        self._has_goal = asyncio.Event()
        self.reached = asyncio.Event()

    def aim(self, goal: Mapping[Queue, int]) -> None:
        """Set ``reached`` as soon as the group has acknowledged all promised messages. The client knows no offsets."""
        self._goal = goal
        self._has_goal.set()
        self._check_goal()

    def behind(self) -> dict[str, int]:
        """Return how many promised messages the group has not acknowledged, under the name of the first queue."""
        return {str(queue): self._state.count_unacknowledged() for queue in list(self._goal or ())[:1]}

    async def run(self, clock: LoadClock, load_clock: LoadClock) -> None:
        """Consume until ``clock`` is stopped, with a pause from the end of the load until `aim` is called: brokers
        write receipts and acknowledgements into their log, and the drain waits for replicas to be equal."""
        while self.process.membership.lasts(clock):
            if load_clock.stopped.is_set():
                self.process.membership.has_joined = True  # it asks no broker during this pause
                await self._has_goal.wait()
            await self._connect()
            for message in await self._receive(clock):
                if self._load.handling_s and not await clock.sleep_unless_stopped(self._load.handling_s):
                    break
                may_be_left = 1 <= message.delivery_attempt <= self._load.reconsume_times
                is_left = may_be_left and self._rng.random() < self._load.reconsume_share
                if is_left or not await self._acknowledge(message):
                    break  # the rest comes again, too; in an ordered group it must not be acknowledged before
            self._check_goal()
        if self.process.membership.leaving.is_set():
            self._disconnect()

    def _disconnect(self) -> None:  # noqa: B027 - only some libraries need it
        """Close what `_connect` has opened."""

    async def _connect(self) -> None:  # noqa: B027 - only some libraries need it
        """Prepare the library for the next receive."""

    @abstractmethod
    def _take(self) -> asyncio.Future[list[Any]]:
        """Begin a receive. Its messages have the attributes ``body`` and ``delivery_attempt``."""

    @abstractmethod
    async def _ack(self, message: Any) -> None:
        """Acknowledge a message. Raises what the library raises."""

    @abstractmethod
    def _after_failure(self, error: Exception) -> dict[str, str]:
        """Recover from an exception of the library; return it as the field ``error`` of an event."""

    async def _receive(self, clock: LoadClock) -> list[Any]:
        """Return the messages of one receive. A long poll is not waited for once the clock is stopped."""
        process = self.process
        process.invoke("receive", None, group=self._load.group)
        call = self._take()
        stopped = asyncio.ensure_future(clock.stopped.wait())
        await asyncio.wait((call, stopped), return_when=asyncio.FIRST_COMPLETED)
        stopped.cancel()
        if call.cancel():
            process.complete("receive", None, Completion("info"))
            return []
        try:
            messages: list[Any] = call.result()
        except Exception as error:
            await self._failed("receive", None, error)
            return []
        process.membership.has_joined = True
        size = self._load.message_bytes
        deliveries = [[value_text(message.body, size), message.delivery_attempt] for message in messages]
        process.complete("receive", deliveries, Completion("ok"))
        process.context.tally.polled += len(messages)
        return messages

    async def _acknowledge(self, message: Any) -> bool:
        value = value_in(message.body)
        self.process.invoke("ack", value, group=self._load.group)
        self._state.add(Mark.ACKNOWLEDGED, value or "")  # also if it fails: it may have taken effect all the same
        try:
            await self._ack(message)
        except Exception as error:
            await self._failed("ack", value, error)
            return False
        self.process.complete("ack", value, Completion("ok"))
        return True

    async def _failed(self, f: str, value: object, error: Exception) -> None:
        self.process.complete(f, value, Completion("info", {"error": self._after_failure(error)}))
        await asyncio.sleep(FAILURE_PAUSE_S)

    def _check_goal(self) -> None:
        if self._goal is not None and not self._state.count_unacknowledged():
            self.reached.set()
