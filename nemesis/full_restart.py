"""The roll with ``stop=all``: every target is stopped cleanly before the first one starts again."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from typing import Final

from nemesis.fault import Action, Record, Verified
from nemesis.restarting import Restarts
from nemesis.roll import Roll, RollStoppedError, Step, stage_of
from nemesis.world import RoleReport, World

ALONE_S: Final = 45.0
"""So long an ordered start waits for one node, before it starts the others as an operator would."""
USUAL_START_FACTOR: Final = 1.5
"""A node has waited for the others, and was not merely slow, if it had this multiple of the time that they needed."""


class FullRestart(Roll):
    """Stops proxies, then brokers, and then the roles that brokers depend on; the nodes of each stage together.

    All start together, or the nodes of each role in order, as those of a StatefulSet with OrderedReady do.
    """

    async def _roll(
        self, world: World, restarts: Restarts, fault_id: str, healings: list[asyncio.Future[Record]]
    ) -> None:
        roles = await self._choose_nodes(world, restarts)
        for node in self._nodes:
            await self._await_process(world, restarts, node)
        for stage in sorted({stage_of(roles[node]) for node in self._nodes}, reverse=True):
            nodes = [node for node in self._nodes if stage_of(roles[node]) == stage]
            steps = [self._new_step(world, restarts, fault_id, node, None) for node in nodes]
            await asyncio.gather(*(self.surroundings.half(step.run, Action.INJECT) for step in steps))
        await asyncio.sleep(self._down_s(restarts))
        doubts = await asyncio.gather(*(self._start(steps, restarts, healings) for steps in self._sequences(roles)))
        if all(record.verified is Verified.TRUE for record in await asyncio.gather(*healings)):
            await restarts.restore_emptied_groups(self._nodes)
        if any(doubts):
            raise RollStoppedError("; ".join(filter(None, doubts)))

    def _is_start_hindered(self) -> bool:
        """A node may wait for one that has not been started yet."""
        return super()._is_start_hindered() or not all(step.restart.is_started for step in self._steps)

    def _sequences(self, roles: Mapping[str, RoleReport]) -> list[list[Step]]:
        """Return the steps in lists that start independently of each other."""
        sequences: dict[object, list[Step]] = {}
        for step in self._steps:
            report = roles[step.restart.node]
            key = (stage_of(report), report.kind) if self._pace.starts_in_order else report.node
            sequences.setdefault(key, []).append(step)
        return [*sequences.values()]

    async def _start(self, steps: Sequence[Step], restarts: Restarts, healings: list[asyncio.Future[Record]]) -> str:
        """Start each node when the port of the one before is open, and record a node that waits for later ones.

        Return why the order was given up, if it remains open whether a node has waited or was slow.
        """
        for number, step in enumerate(steps, 1):
            healing = self._begin_healing(step, restarts, healings)
            later = steps[number:]
            if not later or await _opens_port(step):
                continue
            others = [self._begin_healing(one, restarts, healings) for one in later]
            _, slow = await asyncio.wait([healing, *others], timeout=ALONE_S / USUAL_START_FACTOR)
            if slow:
                return f"{step.restart.node} opened no port in {ALONE_S:g} s, so the others were started out of order"
            if not step.restart.failure:
                restarts.report_blocked_start(step.restart.node, step.run.id, [one.restart.node for one in later])
            break
        return ""


async def _opens_port(step: Step) -> bool:
    try:
        async with asyncio.timeout(ALONE_S):
            return await step.restart.has_open_port.wait()
    except TimeoutError:
        return False
