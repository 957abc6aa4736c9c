"""Sends the commands of a run's final read to all client processes, and combines their responses.

Implements ``lab.stages.draining.drain_protocols.Clients``.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from lab.errors import SetupError
from lab.load.workers.messages import (
    Consumed,
    ConsumeUntil,
    Drained,
    DrainQueues,
    LoadEnded,
    PlaceSentinels,
    ResumeConsumers,
    SentinelsPlaced,
    StopLoad,
    SuspendConsumers,
    Suspended,
)
from lab.load.workers.pool import WorkerPool
from lab.load.workloads.client_process import Sentinel
from lab.load.workloads.final_read_types import FinalReads, Unread
from lab.plan.plan import GRPC, Plan
from lab.plan.topology import Queue
from lab.stages.waits import Waits

GRACE_S: Final = (
    10.0  # a worker answers at its deadline at the latest; if it does not do so within this time, it is stuck
)


class ClientWorkers:
    """Sends each command to all workers, and combines their answers."""

    def __init__(
        self, pool: WorkerPool, plan: Plan, waits: Waits | None = None, stalled_s: Callable[[], float] = lambda: 0.0
    ) -> None:
        """``stalled_s`` tells for how long the machine has stalled so far. No worker is to blame for that time."""
        self._stalled_s = stalled_s
        self._waits = waits or Waits(pool.clock)
        self._pool = pool
        self._plan = plan
        self._ended = False

    async def stop_load(self) -> tuple[bool, str]:
        """Stop the load, and wait until no operation is outstanding. Return whether that succeeded, and a
        description."""
        self._pool.send(StopLoad())
        try:
            await self._pool.collect(LoadEnded, self._operation_max_s(), stalled_s=self._stalled_s)
        except TimeoutError:
            return False, "operations were still outstanding long after the operation timeout"
        return True, "load stopped, nothing outstanding"

    async def place_sentinels(
        self, queues: Sequence[Queue], deadline_ns: int, first_counter: int
    ) -> tuple[tuple[Sentinel, ...], tuple[Queue, ...]]:
        """Append an end marker (sentinel) to each queue. Return the acknowledged markers, and the queues without
        one."""
        self._pool.send(PlaceSentinels(tuple(queues), deadline_ns, first_counter))
        answers = await self._collect_answers(SentinelsPlaced, deadline_ns)
        placed = tuple(sentinel for answer in answers for sentinel in answer.placed)
        marked_queues = {sentinel.queue for sentinel in placed}
        return placed, tuple(queue for queue in queues if queue not in marked_queues)

    async def drain(
        self, round_number: int, sentinels: Sequence[Sentinel], deadline_ns: int
    ) -> tuple[tuple[Queue, ...], tuple[Queue, ...]]:
        """Read each queue up to its end marker (sentinel). Return the queues that were read that far, and the
        others."""
        self._pool.send(DrainQueues(round_number, tuple(sentinels), deadline_ns))
        answers = await self._collect_reads(Drained, deadline_ns, f"messages in round {round_number}")
        complete = tuple(queue for answer in answers for queue in answer.complete)
        return complete, tuple(sentinel.queue for sentinel in sentinels if sentinel.queue not in complete)

    async def idle(self, wait_ns: int, reason: str) -> None:
        """Leave the workers without a request for so long, and show the user why."""
        self._waits.note(reason, self._pool.clock.monotonic_ns() + wait_ns)
        await asyncio.sleep(wait_ns / 1e9)

    async def read_keys(self, reads: FinalReads) -> Unread:
        """Have the keys of a key-value workload read a last time; return how many reads failed, and why. All workers
        answer, but only one reads, so the answer with the most failures is the result."""
        self._pool.send(reads)
        answers = await self._collect_reads(Unread, reads.deadline_ns, "values")
        if len(answers) < len(self._pool.hosts):
            return Unread(reads.count, "a client host is down")
        return max(answers, key=lambda unread: unread.count)

    async def suspend_consumers(self, deadline_ns: int) -> bool:
        """Return whether the consumers of all workers have left their group before the deadline."""
        self._pool.send(SuspendConsumers(deadline_ns))
        return sum(answer.ok for answer in await self._collect_answers(Suspended, deadline_ns)) == len(self._pool.hosts)

    def resume_consumers(self) -> None:
        """Let the suspended consumers join their group again."""
        self._pool.send(ResumeConsumers())

    async def consume_until(self, goal: Mapping[Queue, int], deadline_ns: int) -> Mapping[str, int]:
        """Wait until the consumer group has reached these offsets, or the deadline. Return its remaining lag by
        queue."""
        self._pool.send(ConsumeUntil(dict(goal), deadline_ns))
        answers = await self._collect_answers(Consumed, deadline_ns)
        return {name: lag for answer in answers for name, lag in answer.behind.items()}

    async def _collect_reads[Kind](self, kind: type[Kind], deadline_ns: int, unit: str) -> list[Kind]:
        """Return every worker's answer to a final read. Until then, show how many of ``unit`` are read."""
        now_ns = self._pool.clock.monotonic_ns
        renewal_ns = deadline_ns - now_ns()

        def show(count: int) -> None:
            self._waits.note(f"read back {count:,} {unit} so far", max(deadline_ns, now_ns() + renewal_ns))

        return await self._collect_answers(kind, deadline_ns, show)

    async def _collect_answers[Kind](
        self, kind: type[Kind], deadline_ns: int, on_read: Callable[[int], None] = lambda _count: None
    ) -> list[Kind]:
        """Return one answer of this kind from every worker. Raises SetupError for a worker that is stuck, because the
        last operations of its clients are then not known."""
        try:
            return await self._pool.collect(kind, self._answer_timeout_s(deadline_ns), on_read, self._stalled_s)
        except TimeoutError as error:
            raise SetupError(
                f"{error}: the worker hangs, or the machine is overloaded; nothing was judged: run again"
            ) from None

    def _operation_max_s(self) -> float:
        """Return how many seconds to wait for one client operation before its worker counts as stuck."""
        load = self._plan.load
        if load.client == GRPC:  # this client applies the timeout to each request of an operation
            request_count = 5  # a route lookup, three attempts, and the end of a transaction
            return GRACE_S + request_count * (load.operation_timeout.s + 1)  # + 1: it rounds to whole seconds
        return GRACE_S + 2 * load.operation_timeout.s  # the timeout with a wide margin

    def _answer_timeout_s(self, deadline_ns: int) -> float:
        """Return how many seconds to wait for a worker: until the deadline, plus the time for one last operation."""
        limit = self._operation_max_s()
        return max(0.0, (deadline_ns - self._pool.clock.monotonic_ns()) / 1e9) + limit
