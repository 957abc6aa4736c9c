"""A pull consumer: it pulls from its queues for a consumer group, handles messages, and commits their offsets.

Every queue has one consumer, so the commits of one (group, queue) increase. After an unknown outcome the next process
starts at the committed offset that the brokers report. The consumer continues after the load has ended, until
everything below the given offsets is handled and committed (rule D9).
"""

import asyncio

from lab.load.workloads.client_process import Batch, Entries
from lab.load.workloads.flaws import ClientFlaw
from lab.load.workloads.handling import handle
from lab.load.workloads.load_clock import LoadClock
from lab.load.workloads.pacing import rest_after_round
from lab.load.workloads.reading import recorded
from lab.plan.topology import Queue
from lab.systems.rocketmq.clients.process import RocketMQProcess, message_queue
from nodes.client.offset_calls import OffsetCalls
from nodes.client.pull_consumer import PullConsumer
lazy from lab.systems.rocketmq.clients.library import Reader

FAILURE_PAUSE_S = 0.1  # after a refused connection, which fails at once


def _offset_keeper(reader: Reader, queue: Queue) -> str | None:
    """Return the address of the broker that brokerlab's own client asks for a queue's offset now; None for another
    library. Raises CommandFailed."""
    return OffsetCalls(reader.client).address(message_queue(queue)) if isinstance(reader, PullConsumer) else None


class Consumer:
    """Consumes its queues for one group until it is stopped."""

    def __init__(self, process: RocketMQProcess, queues: tuple[Queue, ...], group: str) -> None:
        self.process = process
        self.queues = queues
        self.group = group
        self.committed: dict[Queue, int] = {}
        self._position: dict[Queue, int] = {}
        self._seek: set[Queue] = set()
        self._known_number = -1
        self._commit_at = 0
        self._goal: dict[Queue, int] = {}
        self.reached = asyncio.Event()

    def aim(self, goal: dict[Queue, int]) -> None:
        """Set ``reached`` as soon as everything below these offsets is handled and committed."""
        self._goal = {queue: offset for queue, offset in goal.items() if queue in self.queues}
        self._check_goal()

    def behind(self) -> dict[str, int]:
        """Return how many messages are missing up to the goal, for queues that have not reached it."""
        return {
            str(queue): offset - self.committed.get(queue, 0)
            for queue, offset in self._goal.items()
            if self.committed.get(queue, 0) < offset
        }

    async def run(self, load_clock: LoadClock) -> None:
        """Consume while the membership lasts. A consumer that is asked to leave commits first."""
        load = self.process.context.plan.load
        position = 0
        self.process.membership.has_joined = not self.queues
        while self.process.membership.lasts(load_clock):
            began_ns = load_clock.now()
            message_count = 0
            failed = False
            for _ in self.queues:
                queue = self.queues[position % len(self.queues)]
                position += 1
                pulled = await self._consume(queue, load_clock)
                failed = failed or pulled is None
                self.process.membership.has_joined |= pulled is not None
                message_count += pulled or 0
                if load_clock.stopped.is_set():
                    return
            await self._commit_due(load_clock)
            if failed:
                await load_clock.sleep_unless_stopped(FAILURE_PAUSE_S)
            else:
                await rest_after_round(load, load_clock, message_count, began_ns)
        if self.process.membership.leaving.is_set():
            self._commit_at = 0
            await self._commit_due(load_clock)

    async def _consume(self, queue: Queue, load_clock: LoadClock) -> int | None:
        if not self._goal and await self.process.is_out_of_service(queue):
            return 0
        if self._known_number != self.process.number:
            self._position.clear()
            self._seek.clear()
            self._known_number = self.process.number
        if queue not in self._position and not await self._locate(queue):
            return None
        batch = await self._poll(queue, self._position[queue])
        if batch is None:
            return None
        self._seek.discard(queue)
        self._position[queue] = batch.next_offset
        if batch.extras.get("moved"):
            self.committed[queue] = min(self.committed.get(queue, 0), batch.next_offset)
            self._seek.add(queue)
            return 0
        if batch.entries:
            # planted: COMMIT_BEFORE_HANDLING
            if ClientFlaw.COMMIT_BEFORE_HANDLING in self.process.context.plan.client_flaws:
                await self._commit(queue, batch.next_offset)
            await self._handle(queue, batch.entries, load_clock)
        self.process.context.tally.polled += len(batch.entries)
        return len(batch.entries)

    async def _poll(self, queue: Queue, offset: int) -> Batch | None:
        name = str(queue)
        return await recorded(
            self.process, "poll", None, lambda: self.process.read(queue, offset, self.group, "any"),
            lambda batch: ({name: batch.entries} if batch.entries else {}, batch.extras),
            queue=name, mode="assign", group=self.group, seek={name: offset} if queue in self._seek else None,
        )  # fmt: skip

    async def _locate(self, queue: Queue) -> bool:
        name = str(queue)

        async def call() -> tuple[int | None, str | None]:
            consumer = await self.process.puller()
            address = _offset_keeper(consumer, queue)  # nothing is awaited between this and the client's own choice
            return await consumer.committed(message_queue(queue), self.group), address

        def words(answer: tuple[int | None, str | None]) -> tuple[object, dict[str, object]]:
            offset, address = answer
            self._position[queue] = max(0, offset or 0)
            # A commit of the previous process may be lost with its broker, so only the reported offset counts.
            self.committed[queue] = self._position[queue]
            return offset, {} if address is None else {"node": address}

        await recorded(self.process, "fetch-offset", None, call, words, queue=name, group=self.group)
        if queue in self._position:
            self._seek.add(queue)
            return True
        return False

    async def _handle(self, queue: Queue, entries: Entries, load_clock: LoadClock) -> None:
        """Handle one message after the other; all at once if that takes no time."""
        for part in [[entry] for entry in entries] if self.process.context.plan.load.handling_s else [entries]:
            if not await handle(self.process, load_clock, str(queue), part):
                return

    async def _commit_due(self, load_clock: LoadClock) -> None:
        is_draining = bool(self._goal) and not self.reached.is_set()
        if load_clock.now() < self._commit_at and not is_draining:
            return
        # planted: COMMIT_AT_END
        if ClientFlaw.COMMIT_AT_END in self.process.context.plan.client_flaws and not is_draining:
            return
        self._commit_at = load_clock.now() + self.process.context.plan.load.commit_every.ns
        for queue in self.queues:
            position = self._position.get(queue)
            if (
                position is None
                or position <= self.committed.get(queue, 0)
                or self._known_number != self.process.number
            ):
                continue
            await self._commit(queue, position)
        self._check_goal()

    async def _commit(self, queue: Queue, offset: int) -> None:
        async def call() -> str:
            consumer = await self.process.puller()
            return await consumer.commit(message_queue(queue), offset, self.group)

        def words(address: str) -> tuple[object, dict[str, object]]:
            return offset, {"node": address}

        extras = {"queue": str(queue), "group": self.group}
        if await recorded(self.process, "commit", offset, call, words, **extras) is not None:
            self.committed[queue] = offset

    def _check_goal(self) -> None:
        if not self.queues or (self._goal and not self.behind()):  # with more consumers than queues, some have no queue
            self.reached.set()
