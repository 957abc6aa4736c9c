"""The full cluster restart, ``roll:…,stop=all``: every chosen node is stopped cleanly before the first starts again."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Final

from nemesis.fault import Record, Verified
from nemesis.injectors.planned_restarts import Restarts
from nemesis.restarts.roll import Roll, RollStoppedError, Step, stage_of
from nemesis.world import RoleReport, World

ALONE_S: Final = 45.0
"""How long an ordered start waits for one node's port, before it starts the remaining nodes anyway."""
MIN_STALL_TO_START_RATIO: Final = 1.5
"""A node has waited for the others, and was not merely slow, if it had this multiple of the time that they needed."""


class FullRestart(Roll):
    """Stops proxies, then brokers, and then the roles that brokers depend on; the nodes of each stage together.

    All start together, or the nodes of each role in order, as those of a StatefulSet with OrderedReady do.
    """

    async def _roll(self, world: World, restarts: Restarts, fault_id: str) -> None:
        """Restart all target nodes together: wait until each is running, stop them all, pause, and start them again."""
        self._nodes, roles = await self._choose_nodes(world, restarts)
        for node in self._nodes:
            await self._await_process(world, restarts, node)
        await self._stop_by_stage(world, restarts, fault_id, roles)
        await asyncio.sleep(self._down_s(restarts))
        await self._start_all(restarts, roles)

    async def _start_all(self, restarts: Restarts, roles: Mapping[str, RoleReport]) -> None:
        """Start all stopped nodes, and wait for them. Raises RollStoppedError if the requested order was not kept."""
        sequences = self._group_into_start_sequences(roles)  # they run in parallel; each starts its nodes one by one
        order_errors = await asyncio.gather(*(self._start_in_order(sequence, restarts) for sequence in sequences))
        start_records = await asyncio.gather(*self._start_tasks)  # `_start_in_order` has added these tasks
        if all(record.verified is Verified.TRUE for record in start_records):
            # A replica group with only ephemeral storage has lost the topic, so create it again.
            await restarts.restore_emptied_groups(self._nodes)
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

    def _group_into_start_sequences(self, roles: Mapping[str, RoleReport]) -> list[list[Step]]:
        """Group the stopped nodes into sequences. Sequences run in parallel, and each starts its nodes one by one.

        With ``start=ordered`` there is one sequence per role, such as "broker". Otherwise each node has its own.
        """
        sequences: dict[object, list[Step]] = {}
        for step in self._node_restarts:
            report = roles[step.restart.node]
            # A role is identified by its start stage (before, with or after the brokers) and its name (`kind`).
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
            start = self._start_in_background(step, restarts)  # the caller awaits all starts, through `_start_tasks`
            if remaining and await _wait_for_port_times_out(step, timeout_s=ALONE_S):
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
    """Decide whether a node that opened no port for `ALONE_S` seconds was waiting for the nodes queued after it.

    These have now been started, too. If all `starts` finish quickly, the node needed them. That is reported as a
    finding about the cluster, and the result is "" (the restart itself has no error). Otherwise the cause is unknown,
    and the result is an error text.
    """
    node = stalled.restart.node
    quick_start_s = ALONE_S / MIN_STALL_TO_START_RATIO  # clearly shorter than the stall
    _, unfinished = await asyncio.wait(starts, timeout=quick_start_s)
    if unfinished:
        return f"{node} opened no port in {ALONE_S:g} s, so the others were started out of order"
    if not stalled.restart.failure:  # a failed start is reported already
        restarts.report_blocked_start(node, stalled.run.id, [step.restart.node for step in later_steps])
    return ""


async def _wait_for_port_times_out(step: Step, timeout_s: float) -> bool:
    """Return whether a starting node neither opens its port nor fails within the timeout."""
    try:
        async with asyncio.timeout(timeout_s):
            await step.restart.has_open_port.wait()  # a failed start sets this event, too
    except TimeoutError:
        return True
    return False
