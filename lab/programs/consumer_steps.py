"""Lets a frozen consumer work in short steps, and asks the brokers for the state of its group after each.

Only the lines of output that have handled keys count. They show where the consumer is in its work.
"""

import asyncio
import contextlib
from collections import deque
from collections.abc import Sequence
from statistics import median_low
from typing import Final

from checkers.programs.observations import GroupState
from lab.programs.handled_lines import HandledLines
from lab.programs.pending_messages import pending_answer
from lab.run.cluster.testcluster import TestCluster
from nemesis.world import LeverError, NodeState, World

POLL_S: Final = 0.001
COUNT_POLL_S: Final = 0.05
LINE_S: Final = 10.0
"""So long a step waits for a line."""
RARE_LINES_S: Final = 2.0
"""Lines so far apart in a backlog come from long work, or from a consumer that collects its messages in a buffer."""
LONGEST_INTERVAL_S: Final = 65.0
"""So long the lab waits for a commit, or for the next flush of such a buffer."""
PAUSE_S: Final = 5.0
"""The length of a pause between two steps. The clients of Kafka and RocketMQ commit so often by default."""
BACKLOG_KEYS: Final = 6
"""So many keys must join each consumer's backlog, so that some are still unfinished when the kill follows a commit."""
BACKLOG_S: Final = 8.0
"""The producer has so long to send them. A longer pause would end the session of many consumers."""
TIMED_MESSAGES: Final = 9
PRODUCER_AND_CONSUMER: Final = 2
EARLY_PHASE: Final = 0.4
"""After this share of its usual time a message has begun, and is not yet finished."""
AFTER_LINE_S: Final = 0.01
"""So soon after a line, a consumer has begun its next message, unless it waits between them."""


class FrozenConsumer:
    """A consumer that an earlier fault has frozen. ``programs`` is the number of all producers and consumers.

    If the program ends, its steps do nothing, and the kill reports that.
    """

    def __init__(self, name: str, output: HandledLines, cluster: TestCluster, world: World, programs: int) -> None:
        self._name = name
        self.output = output
        self._cluster = cluster
        self._supervisor = cluster.supervisor
        self._world = world
        self._programs = programs
        self.is_alone = programs <= PRODUCER_AND_CONSUMER
        self.frozen_ns = 0  # when it was last frozen
        self.groups: Sequence[GroupState] = ()  # their state since then
        self.lines = 0  # that it has printed in its steps
        self.first_line_s = 0.0  # how long after the start of its last step the first of them came
        self._was_silent = False
        self._message_times_s: deque[float] = deque(maxlen=TIMED_MESSAGES)

    @property
    def message_s(self) -> float:
        """How long one of its recent messages has usually taken; 0 before any was timed."""
        return median_low(self._message_times_s or [0.0])

    @property
    def prints_rarely(self) -> bool:
        """Whether its steps so far have shown long times without a line."""
        return self._was_silent or self.message_s >= RARE_LINES_S

    def now_s(self) -> float:
        """Return the time of the lab's clock."""
        return self._world.now_ns() / 1e9

    async def ask_groups(self) -> Sequence[GroupState]:
        """Ask the brokers for the state of the topic's consumer groups; none if they cannot tell."""
        answer = await pending_answer(self._cluster, self._cluster.roles.topic)
        return answer.groups or ()

    async def await_backlog(self) -> bool:
        """Keep the consumer frozen until `BACKLOG_KEYS` more wait for it, and return whether they do. It then fetches
        them as one batch."""
        sends = self._world.sends.watch(()) if self._world.sends else None
        deadline_s = self.now_s() + BACKLOG_S
        while sends and sends().messages < max(1, self._programs - 1) * BACKLOG_KEYS:
            if self.now_s() >= deadline_s:
                return False
            await asyncio.sleep(COUNT_POLL_S)
        return True

    async def resume(self) -> None:
        """Let the consumer run until `freeze`."""
        if self._supervisor.state(self._name) is NodeState.PAUSED:
            with contextlib.suppress(LeverError):
                await self._supervisor.resume(self._name)

    async def freeze(self) -> None:
        """Freeze the consumer, and ask for the groups' state. Some brokers take its messages back once it is dead."""
        self.frozen_ns = self._world.now_ns()
        with contextlib.suppress(LeverError):
            await self._supervisor.pause(self._name)
        self.groups = await self.ask_groups()

    async def work(self, lines: int, phase: float | None = None, line_s: float = LINE_S) -> bool:
        """Let the consumer print so many ``lines``, and freeze it when the share ``phase`` of its next message is
        probably done. Without one, it is frozen soon after the last line. Return False if it is silent
        for ``line_s``.

        The time between two lines shows how long a message takes. The first line after a pause comes early.
        """
        printed = self.output.count()
        await self.resume()
        for line in range(lines):
            previous_s = self.now_s()
            if not await self._prints_more_than(printed, line_s):
                self._was_silent = True
                await self.freeze()
                return False
            printed = self.output.count()
            self.lines += 1
            if line:
                self._message_times_s.append(self.now_s() - previous_s)
            else:
                self.first_line_s = self.now_s() - previous_s
        soon_s = min(EARLY_PHASE * self.message_s, AFTER_LINE_S)
        await asyncio.sleep(soon_s if phase is None else phase * self.message_s)
        await self.freeze()
        return True

    async def _prints_more_than(self, lines: int, timeout_s: float) -> bool:
        """Wait until the consumer has printed more than so many lines, and return whether it has done so in time."""
        deadline_s = self.now_s() + timeout_s
        while self.output.count() == lines:
            if self.now_s() >= deadline_s:
                return False
            await asyncio.sleep(POLL_S)
        return True
