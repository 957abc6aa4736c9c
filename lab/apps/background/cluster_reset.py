"""Empties a running background cluster between two tests of a user's application."""

import asyncio
from collections.abc import Collection
from typing import Final

from lab.stages.tested_cluster.masters import Masters
from lab.stages.tested_cluster.testcluster import TestCluster
from nemesis.world import InjectorError, NodeState

LED_S: Final = 10.0
"""How long a group may take to have a leader again. A short stall of the machine is enough to start an election."""


class ClusterReset:
    """Runs in the background process. Its methods raise InjectorError with the reason why new nodes are needed."""

    def __init__(self, cluster: TestCluster, masters: Masters) -> None:
        self._cluster = cluster
        self._masters = masters
        self._is_remembered = False

    async def remember(self) -> None:
        """Let the system note what its newly started cluster has."""
        if emptying := self._cluster.system.abilities.emptying:
            await emptying.remember(await self._leaders())
            self._is_remembered = True

    async def empty(self, created: Collection[str], topics: Collection[str]) -> None:
        """Delete what was added since the start and the ``created`` topics of the lab, and create ``topics`` again."""
        cluster = self._cluster
        emptying = self._cluster.system.abilities.emptying
        if emptying is None or not self._is_remembered:
            raise InjectorError("the system cannot delete its topics")
        if cluster.roles.unused_groups:
            raise InjectorError("a group of brokers must stay without the topic")
        for node in cluster.topology.nodes:
            if cluster.supervisor.state(node) not in (NodeState.RUNNING, NodeState.ABSENT):  # a spare is absent
                raise InjectorError(f"{node} does not run")
        await emptying.delete_topics(await self._leaders(), created)
        await self._masters.create_topics(topics)
        await self._leaders()

    async def _leaders(self) -> list[str]:
        """Wait until every group serves, and return their leaders."""
        clock = self._cluster.clock
        deadline = clock.monotonic() + LED_S
        while True:
            leaders, reasons = await self._masters.leaders()
            if not reasons:
                return list(dict.fromkeys(leaders))
            if clock.monotonic() >= deadline:
                raise InjectorError("; ".join(reasons))
            await asyncio.sleep(self._cluster.system.declaration.poll_s)
