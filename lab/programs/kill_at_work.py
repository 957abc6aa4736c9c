"""Kills a consumer while it works off a backlog, and asks the brokers what it held then.

A fast consumer is done with a backlog in milliseconds, and a frozen one holds whatever a broker has sent to its socket.
So the fault itself lets the consumer go on, and times the kill by the lines that it prints.
"""

import asyncio
import contextlib
from collections.abc import Callable
from dataclasses import replace
from typing import Any, Final

import msgspec

from lab.infrastructure import NodeSpec
from lab.programs.fault_names import AT_KILL, AT_RESTART
from lab.programs.pending_messages import pending_answer
from lab.programs.program_faults import ProgramFault
from lab.run.cluster.testcluster import TestCluster
from nemesis.fault import Done
from nemesis.world import LeverError, NodeState, World

PHASES: Final = (0.5, 0.9, 0.75, 0.95, 0.6, 0.85, 0.3, 0.98, 0.8, 0.0)
"""For each attempt, the share of the time between two lines after which the kill comes. Most are late, since a key is
printed after the work."""
POLL_S: Final = 0.001
LINE_S: Final = 10.0
"""So long the fault waits for a line."""
COMMIT_TIMER_S: Final = 5.0
"""The clients of Kafka and RocketMQ commit their offsets so often by default."""


def output_size(spec: NodeSpec) -> int:
    """Return how many bytes a program has printed."""
    return (spec.folder / "stderr").stat().st_size


class KillAtWorkFault(ProgramFault):
    """The kill of a consumer that an earlier fault has frozen. Its records have the state of the consumer groups."""

    def __init__(self, name: str, cluster: TestCluster, attempt: int, is_retired: Callable[[str], bool]) -> None:
        super().__init__("kill", [name], cluster.supervisor, is_graceful=False, is_retired=is_retired)
        self._name = name
        self._cluster = cluster
        self._phase = PHASES[attempt % len(PHASES)]
        self._is_first = attempt == 0

    async def inject(self, world: World, fault_id: str) -> Done:
        """Let the frozen consumer work for a moment, and kill it. The evidence has what the brokers say that it holds.

        They are asked while the consumer is frozen again, since some take its messages back as soon as it is dead.

        Where they cannot tell, a redelivery ends the kills. A consumer that commits by a timer gets one even if it
        commits too much. So before the first kill it stays frozen with its backlog until that timer is due.
        """
        begun_ns = await self._freeze_at_work(world)
        groups = await self._ask_group_states()
        if self._is_first and all(group["held"] is None for group in groups):
            await self._freeze_at_work(world)  # its first lines may have preceded the fetch of the backlog
            await asyncio.sleep(COMMIT_TIMER_S)
            begun_ns = await self._freeze_at_work(world)
            groups = await self._ask_group_states()
        done = await super().inject(world, fault_id)
        return replace(done, t_begun_ns=begun_ns, evidence={AT_KILL: groups})

    async def heal(self, world: World) -> Done:
        """Start the consumer again. The evidence has the state of the consumer groups just before that."""
        groups = await self._ask_group_states()
        return replace(await super().heal(world), evidence={AT_RESTART: groups})

    async def _freeze_at_work(self, world: World) -> int:
        """Let the frozen consumer work for a moment, freeze it again, and return the time of that."""
        with contextlib.suppress(LeverError):  # the program has ended, which the kill reports
            await self._await_work(world)
        frozen_ns = world.now_ns()
        with contextlib.suppress(LeverError):
            await self._supervisor.pause(self._name)
        return frozen_ns

    async def _await_work(self, world: World) -> None:
        """Resume the frozen consumer, and return at a moment when it is probably working on a message.

        The time between its next two lines of output shows how long one message takes. A share of that time (`PHASES`)
        is then waited.
        """
        size = output_size(self._supervisor.spec(self._name))
        if self._supervisor.state(self._name) is NodeState.PAUSED:
            await self._supervisor.resume(self._name)
        size = await self._await_line(world, size)
        first_ns = world.now_ns()
        await self._await_line(world, size)
        await asyncio.sleep(self._phase * (world.now_ns() - first_ns) / 1e9)

    async def _await_line(self, world: World, size: int) -> int:
        """Wait until the consumer's output has more than ``size`` bytes, for `LINE_S` at most, and return its size
        then."""
        spec = self._supervisor.spec(self._name)
        deadline_ns = world.now_ns() + round(LINE_S * 1e9)
        while True:
            if (grown := output_size(spec)) != size or world.now_ns() >= deadline_ns:
                return grown
            await asyncio.sleep(POLL_S)

    async def _ask_group_states(self) -> list[Any]:
        """Ask the brokers for the state of the topic's consumer groups; none if they cannot tell."""
        answer = await pending_answer(self._cluster, self._cluster.roles.topic)
        return list(msgspec.to_builtins(answer.groups or ()))
