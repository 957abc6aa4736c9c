"""Starts the nodes of a cluster in the order of their roles, and waits until it serves."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from lab.errors import SetupError
from lab.infrastructure import NodeNotReadyError
from lab.run.roles import Roles
from lab.run.running_cluster import RunningCluster
from lab.systems.interface.contract import NodeRole
from nemesis.world import NodeState

JOINING_S: Final = 5.0
"""A group that lies on only some of the brokers is complete when no further replica has joined for so long."""


class ClusterStartup:
    """One start of a cluster. Implements `lab.systems.interface.contract.Startup`."""

    def __init__(self, cluster: RunningCluster, roles: Roles) -> None:
        self._cluster = cluster
        self._roles = roles
        self.clock = cluster.clock
        self._limit_s = max(cluster.plan.cluster.ready_within.s, cluster.system.declaration.start_s)
        self._deadline = 0.0
        self.retried: set[str] = set()
        """The nodes that have not answered yet, and are started again if they exit."""

    async def start_nodes(self, roles: Sequence[NodeRole], *meanwhile: Callable[[], Awaitable[None]]) -> None:
        """Start the nodes of these roles, each role as soon as those before it answer, and wait until all answer.

        A system with a start procedure of its own uses that instead. The functions ``meanwhile`` run while the first
        nodes start. Raises NodeNotReadyError and LeverError.
        """
        cluster = self._cluster
        waiting = list(roles)
        if roles and (start := cluster.system.abilities.start) is not None:
            self.retried |= set(cluster.topology.nodes)
            await asyncio.gather(*(work() for work in meanwhile), start(cluster.supervisor))
            return
        while waiting or meanwhile:
            due = [role for role in waiting if not any(other.name in role.after for other in waiting)]
            waiting = [role for role in waiting if role not in due]
            await self._start_together(due, meanwhile)
            meanwhile = ()

    async def _start_together(
        self, roles: Sequence[NodeRole], meanwhile: Sequence[Callable[[], Awaitable[None]]]
    ) -> None:
        """Start all nodes of these roles, and run the functions ``meanwhile`` during the wait for their answers."""
        cluster = self._cluster
        allowed_starts = {node: role.starts for role in roles for node in cluster.topology.roles.get(role.name, ())}
        self.retried |= {node for node, starts in allowed_starts.items() if starts > 1}
        for node in allowed_starts:
            await cluster.supervisor.spawn(cluster.system.prepare(node))
        answers = (self._await_answer(node, starts) for node, starts in allowed_starts.items())
        await asyncio.gather(*(work() for work in meanwhile), *answers)

    async def set_up(self) -> None:
        """Have the system create what the load needs. Raises SetupError at the time limit."""
        self._deadline = self.clock.monotonic() + self._limit_s
        await self._cluster.system.set_up(self)
        self.retried.clear()

    async def wait(self, complaint: str) -> None:
        """Pause before the next attempt of a step of the cluster's start. If the time is over, raise SetupError with
        the ``complaint`` and the reasons why nodes have not answered."""
        system = self._cluster.system
        obstacles = system.obstacles()
        self._cluster.on_obstacles(obstacles)
        if self.clock.monotonic() >= self._deadline:
            reasons = "".join(dict.fromkeys(f"; {obstacle}" for obstacle in obstacles if obstacle not in complaint))
            raise SetupError(f"{complaint} within {self._limit_s:g}s (cluster.ready_within){reasons}")
        await asyncio.sleep(system.declaration.poll_s)

    def extend(self, seconds: float) -> None:
        """Extend the time limit of the cluster's start, after work that has made progress."""
        self._deadline += seconds

    async def until_ready(self) -> None:
        """Wait until the replicas and name servers of every group agree. Raises SetupError at the time limit.

        If a group lies on only some of the brokers, also wait until no further replica has joined for `JOINING_S`.
        """
        roles = self._roles
        groups = self._cluster.topology.groups
        replicas = [group.nodes for group in groups]
        changed_at = self.clock.monotonic()
        while True:
            views = await roles.ask_all()
            routed = await roles.routed_leaders()
            for group in groups:
                roles.learn_replicas(group, views[group.name])
            previous_replicas = replicas
            replicas = [roles.replicas(group) for group in groups]
            if replicas != previous_replicas:
                changed_at = self.clock.monotonic()
            reasons = [
                reason for group in groups for reason in roles.reasons_not_ready(group, views[group.name], routed)
            ]
            if reasons:
                await self.wait("; ".join(dict.fromkeys(reasons)))
            elif replicas != [group.nodes for group in groups] and self.clock.monotonic() < changed_at + JOINING_S:
                await asyncio.sleep(self._cluster.system.declaration.poll_s)
            else:
                return

    async def _await_answer(self, node: str, starts: int) -> None:
        """Wait until a started node answers, and start it again if it exits before that, up to ``starts`` starts."""
        processes = self._cluster.supervisor
        while True:
            try:
                await processes.ready(node, self._limit_s)
                break
            except NodeNotReadyError:
                if processes.state(node) is not NodeState.DEAD or processes.incarnation(node) >= starts:
                    raise
            await processes.start(node)
        self.retried.discard(node)
