"""Starts the nodes of a cluster in the order of their roles, and waits until it serves."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final

from lab.errors import SetupError
from lab.infrastructure import NodeNotReadyError
from lab.stages.tested_cluster.roles import Roles
from lab.systems.interface.contract import NodeRole
from nemesis.world import NodeState
lazy from lab.stages.tested_cluster.running_cluster import RunningCluster

JOINING_S: Final = 5.0
"""A group that lies on only some of the brokers is complete when no further replica has joined for so long."""


class _ReplicaPlacement:
    """Follows which brokers hold a replica of each group while a cluster starts."""

    def __init__(self, brokers_per_group: list[tuple[str, ...]], now_s: Callable[[], float]) -> None:
        """Assume at first that each group has a replica on each of its brokers."""
        self._brokers_per_group = brokers_per_group
        self._replicas_per_group = brokers_per_group
        self._now_s = now_s
        self._changed_at_s = now_s()

    def update(self, replicas_per_group: list[tuple[str, ...]]) -> None:
        """Store the present replicas, and note the time if they have changed."""
        if replicas_per_group != self._replicas_per_group:
            self._replicas_per_group = replicas_per_group
            self._changed_at_s = self._now_s()

    def may_still_grow(self) -> bool:
        """Return whether some broker lacks a replica, and the replicas have changed within the last `JOINING_S`."""
        return self._replicas_per_group != self._brokers_per_group and self._now_s() < self._changed_at_s + JOINING_S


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
        nodes start. Raises NodeNotReadyError and InjectorError.
        """
        own_procedure = self._cluster.system.abilities.start
        if roles and own_procedure is not None:
            # The procedure restarts nodes itself. An exit of a node in `retried` does not fail the start.
            self.retried |= set(self._cluster.topology.nodes)
            await asyncio.gather(*(work() for work in meanwhile), own_procedure(self._cluster.supervisor))
        elif roles or meanwhile:
            await self._start_in_order(roles, meanwhile)

    async def _start_in_order(
        self, roles: Sequence[NodeRole], meanwhile: Sequence[Callable[[], Awaitable[None]]]
    ) -> None:
        """Start the nodes role by role, in the order of the roles' dependencies (`after`).

        The functions ``meanwhile`` run while the first roles start.
        """
        unstarted_names = {role.name for role in roles}
        startable = [role for role in roles if unstarted_names.isdisjoint(role.after)]
        await self._start_together(startable, meanwhile)
        rest = [role for role in roles if role not in startable]
        if rest:
            await self._start_in_order(rest, meanwhile=())

    async def _start_together(
        self, roles: Sequence[NodeRole], meanwhile: Sequence[Callable[[], Awaitable[None]]]
    ) -> None:
        """Start all nodes of these roles, and wait until they are up. The functions ``meanwhile`` run during the wait.

        A role may allow several attempts (`starts`). Its nodes are listed in `retried`, so an exit is no failure yet.
        In a role with `first_alone`, the first node must be up before the others start.
        """
        nodes_by_role = {role: self._cluster.topology.roles.get(role.name, ()) for role in roles}
        allowed_starts = {node: role.starts for role, nodes in nodes_by_role.items() for node in nodes}
        self.retried |= {node for node, starts in allowed_starts.items() if starts > 1}
        joining = {node: role.starts for role, nodes in nodes_by_role.items() if role.first_alone for node in nodes[1:]}
        first = {node: starts for node, starts in allowed_starts.items() if node not in joining}
        await self._start_and_await(first, meanwhile)
        if joining:
            await self._start_and_await(joining, meanwhile=())

    async def _start_and_await(
        self, allowed_starts: Mapping[str, int], meanwhile: Sequence[Callable[[], Awaitable[None]]]
    ) -> None:
        """Start these nodes at once, and wait until they answer and the functions ``meanwhile`` have ended."""
        cluster = self._cluster
        for node in allowed_starts:
            await cluster.supervisor.spawn(cluster.system.prepare(node))
        answers = (self._await_answer(node, starts) for node, starts in allowed_starts.items())
        await asyncio.gather(*(work() for work in meanwhile), *answers)

    async def set_up(self) -> None:
        """Begin the time limit, and have the system create what the load needs, such as topics. Raises SetupError."""
        self._deadline = self.clock.monotonic() + self._limit_s
        await self._cluster.system.set_up(self)
        self.retried.clear()  # from now on, every exit of a node is reported

    async def wait(self, complaint: str) -> None:
        """Report why nodes have not answered yet (`obstacles`), and sleep until the next poll of the starting cluster.

        After the deadline, raise SetupError instead: "COMPLAINT within 60s", followed by each obstacle once.
        """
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
        placement = _ReplicaPlacement([group.nodes for group in groups], self.clock.monotonic)
        while True:
            reasons = await self._poll_readiness()
            placement.update([self._roles.replicas(group) for group in groups])
            if reasons:
                await self.wait("; ".join(reasons))  # pauses, or raises at the time limit
            elif placement.may_still_grow():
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
        """Wait until a started node answers. If it exits first, start it again, up to ``starts`` starts in all."""
        processes = self._cluster.supervisor
        while True:
            try:
                await processes.ready(node, self._limit_s)
                break
            except NodeNotReadyError:
                # Give up if the node hangs, or if its count of starts (incarnation) is used up.
                if processes.state(node) is not NodeState.DEAD or processes.incarnation(node) >= starts:
                    raise
            await processes.start(node)
        self.retried.discard(node)  # from now on, its exit is reported
