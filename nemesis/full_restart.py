"""The roll with ``stop=all``: every target is stopped cleanly before the first one starts again."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from typing import Final

from nemesis.fault import Record, Verified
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

    async def _roll(self, world: World, restarts: Restarts, fault_id: str) -> None:
        """Stop all targets, wait, and start them again."""
        self._nodes, roles = await self._choose_nodes(world, restarts)
        for node in self._nodes:
            await self._await_process(world, restarts, node)
        await self._stop_by_stage(world, restarts, fault_id, roles)
        await asyncio.sleep(self._down_s(restarts))
        await self._start_all(restarts, roles)

    async def _start_all(self, restarts: Restarts, roles: Mapping[str, RoleReport]) -> None:
        """Start all stopped nodes. Raises RollStoppedError afterwards if the requested order was not kept."""
        sequences = self._start_sequences(roles)
        order_errors = await asyncio.gather(*(self._start_in_order(sequence, restarts) for sequence in sequences))
        start_records = await asyncio.gather(*self._start_tasks)
        if all(record.verified is Verified.TRUE for record in start_records):
            await restarts.restore_emptied_groups(self._nodes)  # with only ephemeral stores, they have lost the topic
        if any(order_errors):
            raise RollStoppedError("; ".join(filter(None, order_errors)))

    async def _stop_by_stage(
        self, world: World, restarts: Restarts, fault_id: str, roles: Mapping[str, RoleReport]
    ) -> None:
        """Stop the targets: first all proxies together, then all brokers, then the nodes that brokers depend on."""
        for nodes in _shutdown_stages(self._nodes, roles):
            # No node hands its leadership to a successor, since all stop.
            steps = [self._new_step(world, restarts, fault_id, node, successors=None) for node in nodes]
            await asyncio.gather(*(self._shut_down(step) for step in steps))

    def _is_start_hindered(self) -> bool:
        """Return whether a slow start is excused: another fault is active, or some node has not been started yet."""
        return super()._is_start_hindered() or not all(step.restart.is_started for step in self._node_restarts)

    def _start_sequences(self, roles: Mapping[str, RoleReport]) -> list[list[Step]]:
        """Group the nodes' restarts into lists that start in parallel: one for each role with ``start=ordered``, and
        otherwise one for each node."""
        sequences: dict[object, list[Step]] = {}
        for step in self._node_restarts:
            report = roles[step.restart.node]
            key = (stage_of(report), report.kind) if self._pace.starts_in_order else report.node
            sequences.setdefault(key, []).append(step)
        return [*sequences.values()]

    async def _start_in_order(self, steps: Sequence[Step], restarts: Restarts) -> str:
        """Start the node of each step when the port of the one before is open. Return an error text, or "".

        If a port stays closed, all remaining nodes are started at once, since that node may be waiting for them.
        """
        remaining = list(steps)
        while remaining:
            step = remaining.pop(0)
            start = self._start_in_background(step, restarts)
            if remaining and await _is_start_stalled(step, timeout_s=ALONE_S):
                other_starts = [self._start_in_background(other, restarts) for other in remaining]
                return await _diagnose_stalled_start(step, remaining, [start, *other_starts], restarts)
        return ""


def _shutdown_stages(nodes: Sequence[str], roles: Mapping[str, RoleReport]) -> list[list[str]]:
    """Group nodes in the reverse of their start order: proxies, brokers, and the nodes that brokers depend on."""
    start_stages = sorted({stage_of(roles[node]) for node in nodes})
    return [[node for node in nodes if stage_of(roles[node]) == stage] for stage in reversed(start_stages)]


async def _diagnose_stalled_start(
    stalled: Step, later_steps: Sequence[Step], starts: Sequence[asyncio.Future[Record]], restarts: Restarts
) -> str:
    """Find out why a node opened no port for `ALONE_S` seconds, now that the later nodes are starting, too.

    If all `starts` end quickly, it was waiting for them: that is reported as a finding, and "" is returned.
    Otherwise it may only be slow, and an error text is returned.
    """
    node = stalled.restart.node
    quick_start_s = ALONE_S / USUAL_START_FACTOR  # clearly less than the node has had alone
    _, unfinished = await asyncio.wait(starts, timeout=quick_start_s)
    if unfinished:
        return f"{node} opened no port in {ALONE_S:g} s, so the others were started out of order"
    if not stalled.restart.failure:  # a failed start is reported already
        restarts.report_blocked_start(node, stalled.run.id, [step.restart.node for step in later_steps])
    return ""


async def _is_start_stalled(step: Step, timeout_s: float) -> bool:
    """Return whether a starting node neither opens its port nor fails within the timeout."""
    try:
        async with asyncio.timeout(timeout_s):
            await step.restart.has_open_port.wait()  # a failed start sets this event, too
    except TimeoutError:
        return True
    return False
