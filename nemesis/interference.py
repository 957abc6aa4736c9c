"""Notices what may keep a cluster from confirming a step."""

import asyncio

from nemesis.active_faults import ZONES
from nemesis.world import NodeState, World


class InterferenceWatch:
    """Notes the first thing that may keep the cluster from answering: another fault, or the end of a node."""

    def __init__(self, world: World) -> None:
        self._world = world
        processes = world.processes
        awake = (node for node in processes.nodes() if processes.state(node) is NodeState.RUNNING)
        self._incarnations = {node: processes.incarnation(node) for node in awake}
        self.reason = ""

    async def run(self) -> None:
        """Poll until another fault or the end of a node is seen, since a fault may begin and end during one request."""
        while not self.has_seen():  # noqa: ASYNC110 - neither faults nor exits have an event
            await asyncio.sleep(self._world.patience.poll_s)

    def has_seen(self) -> bool:
        """Look once more, and return whether anything has interfered so far."""
        self.reason = self.reason or self._present_reason()
        return bool(self.reason)

    def _present_reason(self) -> str:
        """Return what disturbs the cluster now: a node that was paused or has ended, or an active fault; empty if
        nothing does."""
        processes = self._world.processes
        for node, incarnation in self._incarnations.items():
            if processes.state(node) is NodeState.PAUSED:
                return f"{node} was paused meanwhile"
            if processes.state(node) is not NodeState.RUNNING or processes.incarnation(node) != incarnation:
                return f"{node} ended meanwhile"
        faults = [fault for fault in self._world.ledger.active() if fault != ZONES]
        return f"the fault {faults[0]} was active" if faults else ""
