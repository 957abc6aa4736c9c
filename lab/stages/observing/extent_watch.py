"""Samples the topic's offset range during a run in which retention or an admin command may remove messages.

The final read shows only that a message is gone. These readings show when it went, and so whether the limit or the
command has removed it, or something else.
"""

import asyncio
import itertools
import math
from collections.abc import Callable, Coroutine, Iterable, Mapping
from typing import Final, NamedTuple

from checkers.declarations.claims import Limit
from checkers.facts.causes.extents import EXTENT
from lab.hosts.processes.sleeping import SleepState
from lab.load.workloads.values import value_in
from lab.plan.topology import Queue
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems.interface.contract import Extent, TopicUnreadError

EMPTY_EXTENT: Final = Extent(first=0, end=0, count=0)
"""The extent of each queue of a topic that does not exist."""
READINGS_PER_LIFETIME: Final = 20
SHORTEST_PAUSE_S: Final = 0.25
MAX_WAIT_FOR_READING_S: Final = 2.0
"""A command waits for so long for a reading. One that takes longer is still recorded."""
PAUSES_DURING_COMMAND_S: Final = (0.05,) * 10 + (0.25,) * 10 + (1.0,) * 30
"""The pauses between the readings while a command runs. They separate its removal from other steps of that time."""
PAUSES_AFTER_COMMAND_S: Final = (0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 16.0)
"""The pauses between further readings after a command, whose removal the brokers may carry out later."""
LISTED_VALUES: Final = 10_000
"""Of a queue with more messages, only the count is recorded."""
COUNTINGS: Final = 3
READ_RETRY_PAUSE_S: Final = 0.03
"""A count without positions proves something only if no message is in flight, so it is repeated."""


def reading_pause_s(limits: Iterable[Limit], queue_rate: float) -> float:
    """Return the pause between two readings of a topic's size: a fraction of the shortest time for which its retention
    ``limits`` keep a message, or infinity without a limit. Each queue gets ``queue_rate`` messages a second."""
    lifetime_s = math.inf
    for limit in limits:
        if limit.messages is not None:
            lifetime_s = min(lifetime_s, limit.messages / queue_rate)
        if limit.age_s is not None:
            lifetime_s = min(lifetime_s, limit.age_s)
    return max(SHORTEST_PAUSE_S, lifetime_s / READINGS_PER_LIFETIME)


def _recorded_fields(extent: Extent) -> dict[str, object]:
    """Return a queue's contents (`extent`) as fields of a history event: offsets, count and, if few, message ids."""
    fields: dict[str, object] = {"first": extent.first, "end": extent.end, "count": extent.count}
    if extent.bodies is not None and len(extent.bodies) <= LISTED_VALUES:
        fields["values"] = [message_id for message_id in map(value_in, extent.bodies) if message_id is not None]
    return fields


class _CommandSleep(NamedTuple):
    """One unbroken sleep of the process of an admin command."""

    step_id: str
    context_switches: SleepState


class ExtentWatch:
    """Implements `nemesis.injectors.custom_injectors.TopicWatch`. ``record`` writes an event of the lab, and ``now_ns``
    is the clock of the history."""

    def __init__(
        self, cluster: TestCluster, record: Callable[[str, object], object], now_ns: Callable[[], int]
    ) -> None:
        """Prepare to record what each queue holds (its extent) while retention or admin commands remove messages."""
        self._cluster = cluster
        self._record = record
        self._now_ns = now_ns
        self._tasks: list[asyncio.Task[None]] = []
        self._removing_command_count = 0  # how many such commands are running
        self._fault_change_count = 0  # injections and healings so far; each outdates a reading under way
        # Since when each admin command's process has been idle. It cannot have removed messages in that time.
        self._asleep_since: dict[_CommandSleep, int] = {}

    def start(self) -> None:
        """Start to record periodically what the topic holds, if it has a retention limit.

        The checks use this to tell expired messages from lost ones. It is skipped where consuming removes messages,
        since a limit there deletes only unconsumed messages, which count as lost.
        """
        cluster = self._cluster
        cluster.at_close.append(self._cancel_readings)
        claims = cluster.system.claims({group.name: group.nodes for group in cluster.topology.groups})
        if not claims.consuming_removes:
            self._start_periodic_readings(claims.limits)

    def _start_periodic_readings(self, retention_limits: Iterable[Limit]) -> None:
        """Read the topic's size in the background, several times within the lifetime of a message."""
        queue_rate = self._cluster.plan.load.rate / len(self._cluster.topology.queues)  # limits apply to each queue
        pause_s = reading_pause_s(retention_limits, queue_rate)
        if math.isfinite(pause_s):  # it is infinite if messages never expire
            self._start_task(self._read_after(pauses_s=itertools.repeat(pause_s)))

    async def stop(self) -> None:
        """Cancel the background readings of the topic. If one has failed, as on a full disk, raise its error."""
        await self._cancel_readings()
        for task in self._tasks:
            if not task.cancelled():
                task.result()

    async def before_removal(self) -> None:
        """Record what the topic holds before a command that may remove messages, and keep recording in the background
        while the command runs."""
        reading = self._start_task(self._read_until_up_to_date())
        # A slow reading goes on, but does not delay the command.
        await asyncio.wait([reading], timeout=MAX_WAIT_FOR_READING_S)
        self._removing_command_count += 1  # until after_removal()
        self._start_task(self._read_while_removing())

    async def after_removal(self) -> None:
        """Record what the topic holds after an admin command that may have removed messages.

        That is repeated a few times in the background, since the brokers may remove the messages later.
        """
        self._removing_command_count -= 1  # at 0, the polling that before_removal() has started ends
        # A reading that takes longer than the timeout goes on in the background.
        await asyncio.wait([self._start_task(self._read_until_end_is_known())], timeout=MAX_WAIT_FOR_READING_S)
        self._start_task(self._read_after(PAUSES_AFTER_COMMAND_S))

    def note_step(self) -> None:
        """Count an injection or a healing of a fault, which may outdate a reading of the topic that is under way."""
        self._fault_change_count += 1

    async def _cancel_readings(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _start_task(self, readings: Coroutine[None, None, None]) -> asyncio.Task[None]:
        """Run readings of the topic in a background task, which `stop` cancels."""
        task = asyncio.create_task(readings)
        self._tasks.append(task)
        return task

    async def _read_after(self, pauses_s: Iterable[float]) -> None:
        """Record what the topic holds after each of the pauses."""
        for pause_s in pauses_s:
            await asyncio.sleep(pause_s)
            await self._read()

    async def _read_until_up_to_date(self) -> None:
        """Record what the topic holds, and repeat that if a fault was injected or healed during the reading."""
        count_before = None
        while count_before != self._fault_change_count:
            count_before = self._fault_change_count
            await self._read_until_end_is_known()

    async def _read_while_removing(self) -> None:
        """Record repeatedly what the topic holds while an admin command may be removing messages.

        Stop when no such command runs any more, or the list of pauses is used up.
        """
        for pause_s in PAUSES_DURING_COMMAND_S:
            await asyncio.sleep(pause_s)
            if not self._removing_command_count:
                return
            await self._read()

    async def _read_until_end_is_known(self) -> None:
        """Record what the topic holds, and retry a few times if the brokers report no queue's end offset.

        A message count without offsets is reliable only if no message was in flight at that moment.
        """
        for _ in range(COUNTINGS):
            extents = await self._read()
            if any(extent.end is not None for extent in extents.values()):
                return
            await asyncio.sleep(READ_RETRY_PAUSE_S)

    async def _read(self) -> Mapping[Queue, Extent]:
        """Ask the brokers what each queue holds (its extent), record that, and return it."""
        self._observe_commands()  # before and after, to tell which admin commands were idle during the whole reading
        asked_ns = self._now_ns()
        extents = await self._ask_brokers()
        self._observe_commands()
        self._record_extents(extents, asked_ns)
        return extents

    async def _ask_brokers(self) -> Mapping[Queue, Extent]:
        """Return what each queue holds (its extent); empty if the system cannot tell."""
        read_extents = self._cluster.system.abilities.extents
        try:
            return {} if read_extents is None else await read_extents()
        except TopicUnreadError:
            return await self._extents_of_deleted_topics()

    def _record_extents(self, extents: Mapping[Queue, Extent], asked_ns: int) -> None:
        """Write a history event for each queue with its offsets and message count (extent).

        Each event also says since when each admin command has been idle, which rules it out as the cause of a removal.
        """
        times: dict[str, object] = {"t_asked": asked_ns}
        if self._asleep_since:
            times["asleep_since"] = {sleep.step_id: since_ns for sleep, since_ns in self._asleep_since.items()}
        for queue, extent in extents.items():
            self._record(EXTENT, {"queue": str(queue), **times, **_recorded_fields(extent)})

    async def _extents_of_deleted_topics(self) -> Mapping[Queue, Extent]:
        """Return an empty range of messages for each queue of a topic that no broker has any more."""
        queues = self._cluster.topology.queues
        topics = dict.fromkeys(queue.topic for queue in queues)
        deleted = [topic for topic in topics if await self._is_deleted(topic)]
        return {queue: EMPTY_EXTENT for queue in queues if queue.topic in deleted}

    def _observe_commands(self) -> None:
        """Update since when the process of each admin command has been idle (asleep), and so has removed no messages.

        A key is (command, its counts of context switches). A process that woke up in between has a new key, so its time
        starts again.
        """
        sleeps = self._sleeping_commands()
        now_ns = self._now_ns()
        self._asleep_since = {sleep: self._asleep_since.get(sleep, now_ns) for sleep in sleeps}

    def _sleeping_commands(self) -> list[_CommandSleep]:
        """Return the admin commands whose processes sleep. The counts of context switches tell two sleeps apart."""
        commands = self._cluster.commands
        if commands is None:
            return []
        return [_CommandSleep(step_id, switches) for step_id, switches in commands.sleep_states().items()]

    async def _is_deleted(self, topic: str) -> bool:
        """Return whether every broker answers that it does not have the topic."""
        ask = self._cluster.system.abilities.holdings
        if ask is None:
            return False
        answers = await asyncio.gather(*(ask(node, topic) for node in self._cluster.topology.brokers))
        return all(holdings is not None and not holdings.has_topic for holdings in answers)
