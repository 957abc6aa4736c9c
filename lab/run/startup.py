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
        own_procedure = cluster.system.abilities.start
        if roles and own_procedure is not None:
            self.retried |= set(cluster.topology.nodes)  # that procedure deals with their exits
            await asyncio.gather(*(work() for work in meanwhile), own_procedure(cluster.supervisor))
            return
        while waiting or meanwhile:
            waiting_names = {role.name for role in waiting}
            startable = [role for role in waiting if waiting_names.isdisjoint(role.after)]
            waiting = [role for role in waiting if role not in startable]
            await self._start_together(startable, meanwhile)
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
        groups = self._cluster.topology.groups
        on_all_brokers = [group.nodes for group in groups]
        known_replicas = on_all_brokers
        changed_at = self.clock.monotonic()
        while True:
            reasons = await self._poll_readiness()
            replicas = [self._roles.replicas(group) for group in groups]
            if replicas != known_replicas:
                known_replicas = replicas
                changed_at = self.clock.monotonic()
            if reasons:
                await self.wait("; ".join(reasons))
            elif replicas != on_all_brokers and self.clock.monotonic() < changed_at + JOINING_S:
                await asyncio.sleep(self._cluster.system.declaration.poll_s)
            else:
                return

    async def _poll_readiness(self) -> list[str]:
        """Ask all brokers and name servers, learn each group's replicas, and return why groups are not ready yet."""
        roles = self._roles
        statuses_by_group = await roles.ask_all()
        routed_leaders = await roles.routed_leaders()
        reasons: list[str] = []
        for group in self._cluster.topology.groups:
            roles.learn_replicas(group, statuses_by_group[group.name])
            reasons += roles.reasons_not_ready(group, statuses_by_group[group.name], routed_leaders)
        return list(dict.fromkeys(reasons))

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
