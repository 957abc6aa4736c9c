"""Watches for another fault or a node's exit during an operator's action, which may explain why the action failed."""

import asyncio

from nemesis.active_faults import ZONES
from nemesis.world import NodeState, World


class InterferenceWatch:
    """Notes the first thing that may keep the cluster from answering: another fault, or the end of a node."""

    def __init__(self, world: World) -> None:
        """Remember each running node's start count (incarnation), so that a later exit or restart is noticed."""
        self._world = world
        processes = world.processes
        running = (node for node in processes.nodes() if processes.state(node) is NodeState.RUNNING)
        self._incarnations = {node: processes.incarnation(node) for node in running}
        self.reason = ""  # describes the first interference; empty until there is one

    async def run(self) -> None:
        """Poll until another fault or the end of a node is seen, since a fault may begin and end during one request."""
        while not self.has_seen():  # noqa: ASYNC110 - neither faults nor exits have an event
            await asyncio.sleep(self._world.patience.poll_s)

    def has_seen(self) -> bool:
        """Return whether another fault or a node's exit has been seen so far, or is now. `reason` keeps the first."""
        self.reason = self.reason or self._present_reason()
        return bool(self.reason)

    def _present_reason(self) -> str:
        """Return what disturbs the cluster now: a node that was paused or has ended, or an active fault; empty if
        nothing does."""
        processes = self._world.processes
        for node, incarnation in self._incarnations.items():  # each node's start count when the watch began
            if processes.state(node) is NodeState.PAUSED:
                return f"{node} was paused meanwhile"
            if processes.state(node) is not NodeState.RUNNING or processes.incarnation(node) != incarnation:
                return f"{node} ended meanwhile"
        # `ZONES` stands for the permanent latency between zones, which is no fault.
        faults = [fault for fault in self._world.ledger.active() if fault != ZONES]
        return f"the fault {faults[0]} was active" if faults else ""
