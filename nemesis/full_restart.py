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
        self, world: World, restarts: Restarts, fault_id: str, node_starts: list[asyncio.Future[Record]]
    ) -> None:
        """Stop all targets, wait, and start them again. The future of each start is appended to `node_starts`.

        Raises RollStoppedError if the requested order of the starts was given up for a node that may only be slow.
        """
        roles = await self._choose_nodes(world, restarts)
        for node in self._nodes:
            await self._await_process(world, restarts, node)
        await self._stop_by_stage(world, restarts, fault_id, roles)
        await asyncio.sleep(self._down_s(restarts))
        sequence_starts = [self._start_in_order(steps, restarts, node_starts) for steps in self._start_sequences(roles)]
        order_problems = await asyncio.gather(*sequence_starts)
        start_records = await asyncio.gather(*node_starts)
        if all(record.verified is Verified.TRUE for record in start_records):
            await restarts.restore_emptied_groups(self._nodes)
        if any(order_problems):
            raise RollStoppedError("; ".join(filter(None, order_problems)))

    async def _stop_by_stage(
        self, world: World, restarts: Restarts, fault_id: str, roles: Mapping[str, RoleReport]
    ) -> None:
        """Stop the targets: first all proxies together, then all brokers, then the nodes that brokers depend on."""
        for stage in sorted({stage_of(roles[node]) for node in self._nodes}, reverse=True):
            nodes = [node for node in self._nodes if stage_of(roles[node]) == stage]
            steps = [self._new_step(world, restarts, fault_id, node, successors=None) for node in nodes]
            run_and_record = self.surroundings.run_and_record
            await asyncio.gather(*(run_and_record(step.run, Action.INJECT) for step in steps))

    def _is_start_hindered(self) -> bool:
        """Return whether a slow start is excused: another fault is active, or some node has not been started yet."""
        return super()._is_start_hindered() or not all(step.restart.is_started for step in self._steps)

    def _start_sequences(self, roles: Mapping[str, RoleReport]) -> list[list[Step]]:
        """Group the nodes' restarts into lists that start in parallel: one for each role with ``start=ordered``, and
        otherwise one for each node."""
        sequences: dict[object, list[Step]] = {}
        for step in self._steps:
            report = roles[step.restart.node]
            key = (stage_of(report), report.kind) if self._pace.starts_in_order else report.node
            sequences.setdefault(key, []).append(step)
        return [*sequences.values()]

    async def _start_in_order(
        self, steps: Sequence[Step], restarts: Restarts, node_starts: list[asyncio.Future[Record]]
    ) -> str:
        """Start each node when the port of the one before is open. If a port stays closed, start all the others.

        Return a text if the order was broken for a node that may only be slow; otherwise an empty one.
        """
        for number, step in enumerate(steps, 1):
            start = self._start_in_background(step, restarts, node_starts)
            later_steps = steps[number:]
            if later_steps and not await _opens_port(step):
                later_starts = [self._start_in_background(later, restarts, node_starts) for later in later_steps]
                return await _diagnose_stalled_start(step, later_steps, [start, *later_starts], restarts)
        return ""


async def _diagnose_stalled_start(
    stalled: Step, later_steps: Sequence[Step], starts: Sequence[asyncio.Future[Record]], restarts: Restarts
) -> str:
    """Find out whether a node that opened no port was waiting for the later nodes, which are now starting, too.

    If all `starts` end quickly, it was: report that and return "". Otherwise return a text about the broken order.
    """
    node = stalled.restart.node
    _, unfinished = await asyncio.wait(starts, timeout=ALONE_S / USUAL_START_FACTOR)
    if unfinished:
        return f"{node} opened no port in {ALONE_S:g} s, so the others were started out of order"
    if not stalled.restart.failure:
        restarts.report_blocked_start(node, stalled.run.id, [step.restart.node for step in later_steps])
    return ""


async def _opens_port(step: Step) -> bool:
    """Wait up to `ALONE_S`, and return whether the node has opened its port or its start has ended by then."""
    try:
        async with asyncio.timeout(ALONE_S):
            return await step.restart.has_open_port.wait()
    except TimeoutError:
        return False
