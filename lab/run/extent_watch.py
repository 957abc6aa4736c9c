"""Records what the load's topic holds while a limit or a command may remove messages from it.

The final read shows only that a message is gone. These readings show when it went, and so whether the limit or the
command has removed it, or something else.
"""

import asyncio
import itertools
import math
from collections.abc import Callable, Coroutine, Iterable, Mapping
from typing import Final

from checkers.claims import Limit
from checkers.facts.extents import EXTENT
from lab.plans.topology import Queue
from lab.run.testcluster import TestCluster
from lab.systems.interface.contract import Extent, TopicUnreadError
from lab.workloads.values import value_in

NO_TOPIC: Final = Extent(first=0, end=0, count=0)
"""The extent of each queue of a topic that does not exist."""
READINGS_PER_LIFETIME: Final = 20
SHORTEST_PAUSE_S: Final = 0.25
PATIENCE_S: Final = 2.0
"""A command waits for so long for a reading. One that takes longer is still recorded."""
LATER_PAUSES_S: Final = (0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 16.0)
"""The pauses between further readings after a command, whose removal the brokers may carry out later."""
LISTED_VALUES: Final = 10_000
"""Of a queue with more messages, only the count is recorded."""
COUNTINGS: Final = 3
COUNTING_PAUSE_S: Final = 0.03
"""A count without positions proves something only if no message is in flight, so it is repeated."""


def reading_pause_s(limits: Iterable[Limit], queue_rate: float) -> float:
    """Return the pause between two readings of a topic with these limits, each of whose queues gets ``queue_rate``
    messages a second. It is infinite without a limit."""
    lifetime_s = math.inf
    for limit in limits:
        if limit.messages is not None:
            lifetime_s = min(lifetime_s, limit.messages / queue_rate)
        if limit.age_s is not None:
            lifetime_s = min(lifetime_s, limit.age_s)
    return max(SHORTEST_PAUSE_S, lifetime_s / READINGS_PER_LIFETIME)


def _recorded_fields(extent: Extent) -> dict[str, object]:
    """Return an extent for the history, with the values of the load's messages in place of their bodies."""
    fields: dict[str, object] = {"first": extent.first, "end": extent.end, "count": extent.count}
    if extent.bodies is not None and len(extent.bodies) <= LISTED_VALUES:
        fields["values"] = [value for value in map(value_in, extent.bodies) if value is not None]
    return fields


class ExtentWatch:
    """Implements `nemesis.command_lever.TopicWatch`. ``record`` writes an event of the lab, and ``now_ns`` is the clock
    of the history."""

    def __init__(
        self, cluster: TestCluster, record: Callable[[str, object], object], now_ns: Callable[[], int]
    ) -> None:
        self._cluster = cluster
        self._record = record
        self._now_ns = now_ns
        self._tasks: list[asyncio.Task[None]] = []

    def start(self) -> None:
        """Begin the periodic readings, if the topic has a limit. Where consuming removes messages, a limit excuses
        nothing, since it takes only those that nobody has handled."""
        cluster = self._cluster
        cluster.at_close.append(self._cancel)
        claims = cluster.system.claims({group.name: group.nodes for group in cluster.topology.groups})
        pause_s = reading_pause_s(claims.limits, cluster.plan.load.rate / len(cluster.topology.queues))
        if math.isfinite(pause_s) and not claims.consuming_removes:
            self._begin(self._read_after(itertools.repeat(pause_s)))

    async def stop(self) -> None:
        """End all readings. Raises the error that has ended one of them before, such as that of a full disk."""
        await self._cancel()
        for task in self._tasks:
            if not task.cancelled():
                task.result()

    async def before_removal(self) -> None:
        """See `TopicWatch`."""
        await asyncio.wait([self._begin(self._read_conclusively())], timeout=PATIENCE_S)

    async def after_removal(self) -> None:
        """See `TopicWatch`."""
        await asyncio.wait([self._begin(self._read_conclusively())], timeout=PATIENCE_S)
        self._begin(self._read_after(LATER_PAUSES_S))

    async def _cancel(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _begin(self, readings: Coroutine[None, None, None]) -> asyncio.Task[None]:
        task = asyncio.create_task(readings)
        self._tasks.append(task)
        return task

    async def _read_after(self, pauses_s: Iterable[float]) -> None:
        """Record one reading after each pause."""
        for pause_s in pauses_s:
            await asyncio.sleep(pause_s)
            await self._read()

    async def _read_conclusively(self) -> None:
        """Record one reading, and some more if it has failed or has no positions."""
        for _ in range(COUNTINGS):
            if any(extent.end is not None for extent in (await self._read()).values()):
                return
            await asyncio.sleep(COUNTING_PAUSE_S)

    async def _read(self) -> Mapping[Queue, Extent]:
        """Record and return the extent of each queue; nothing if the brokers do not tell."""
        read = self._cluster.system.abilities.extents
        asked_ns = self._now_ns()
        try:
            extents = {} if read is None else await read()
        except TopicUnreadError:
            extents = dict.fromkeys(self._cluster.topology.queues, NO_TOPIC) if await self._is_deleted() else {}
        for queue, extent in extents.items():
            self._record(EXTENT, {"queue": str(queue), "t_asked": asked_ns, **_recorded_fields(extent)})
        return extents

    async def _is_deleted(self) -> bool:
        """Return whether every broker answers that it does not have the topic."""
        ask = self._cluster.system.abilities.holdings
        if ask is None:
            return False
        answers = await asyncio.gather(*map(ask, self._cluster.topology.brokers))
        return all(holdings is not None and not holdings.has_topic for holdings in answers)
