"""Finds the masters of a running cluster, and creates topics on them."""

import asyncio
from collections.abc import Iterable, Mapping
from typing import Final

from lab.plans.topology import Group
from lab.run.testcluster import TestCluster
from lab.systems.interface.contract import View, Views
from nemesis.world import LeverError, NodeState

TOPIC_S: Final = 30.0
POLL_S: Final = 0.005


async def routed_leaders(cluster: TestCluster) -> tuple[list[View], list[str]]:
    """Return the leader of each group, and the reasons why a group has none that all running name servers name. The
    system must have the ability ``routes``."""
    statuses = await cluster.roles.ask_all()
    routes = cluster.system.abilities.routes
    assert routes is not None
    names = [ns for ns in cluster.topology.namesrvs if cluster.supervisor.state(ns) is NodeState.RUNNING]
    tables = await asyncio.gather(*map(routes.masters, names))
    leaders = []
    reasons = [] if names else ["no name server runs"]
    for group in cluster.topology.groups:
        leading = _serving_masters_of(cluster, group, statuses)
        if len(leading) != 1:
            reasons.append(f"{group.name} has {f'{len(leading)} masters' if leading else 'no master that serves'}")
            continue
        (leader,) = leading
        leaders.append(leader)
        for name, table in zip(names, tables, strict=True):
            named = None if table is None else table.get(group.name)
            if named != leader.node:
                reasons.append(f"{name} names {named or 'nobody'} as master of {group.name}, not {leader.node}")
    return leaders, reasons


def _serving_masters_of(cluster: TestCluster, group: Group, views: Mapping[str, Views]) -> list[View]:
    members = cluster.members(group)
    return [view for node, view in views[group.name].items() if node in members and view.leads and view.serves]


class Masters:
    """Asks the nodes themselves, through the lab's own connection to them, which no fault cuts."""

    def __init__(self, cluster: TestCluster) -> None:
        self._cluster = cluster

    async def leaders(self) -> tuple[list[str], list[str]]:
        """Return the leader of each group, or without leaders its first broker, and why a group does not serve."""
        cluster = self._cluster
        if cluster.system.abilities.routes is not None:
            masters, reasons = await routed_leaders(cluster)
            return [view.node for view in masters], reasons
        views = await cluster.roles.ask_all()
        groups = cluster.topology.groups
        reasons = [one for group in groups for one in cluster.roles.reasons_not_ready(group, views[group.name], {})]
        serving = [(_serving_masters_of(cluster, group, views), group) for group in groups]
        return [leading[0].node if leading else group.nodes[0] for leading, group in serving], reasons

    async def create_topics(self, topics: Iterable[str], queues: int | None = None) -> None:
        """Create topics on every master, and wait until every name server knows them. Raises LeverError."""
        cluster = self._cluster
        deadline = self._cluster.clock.monotonic() + TOPIC_S
        routes = cluster.system.abilities.routes
        groups = cluster.topology.groups
        queues = queues or cluster.plan.load.queues
        for topic in topics:
            for group in {group.nodes: group for group in groups}.values():  # partitions share their brokers
                while refusal := await self._create_topic(group, topic, queues):
                    await self._wait(deadline, f"the topic {topic} was not accepted: {refusal}")
            for namesrv in cluster.topology.namesrvs:
                while routes and not await routes.topic_known(namesrv, topic, len(cluster.topology.groups)):
                    await self._wait(deadline, f"{namesrv} did not learn the route of {topic}")

    async def _create_topic(self, group: Group, topic: str, queues: int) -> str:
        leading = _serving_masters_of(self._cluster, group, await self._cluster.roles.ask_all())
        if not leading and self._cluster.system.has_leaders and not await self._lacks_first_topic(group):
            return f"{group.name} has no master that serves"
        return await self._cluster.system.create_topic(leading[0].node if leading else group.nodes[0], topic, queues)

    async def _lacks_first_topic(self, group: Group) -> bool:
        """Return whether a group has no leader because its topic is deleted, as it is during a reset."""
        views = await self._cluster.system.observe(group.nodes[0], self._cluster.plan.load.topic)
        return views is not None and all(view.lacks_topic for view in views.values())

    async def _wait(self, deadline: float, complaint: str) -> None:
        if self._cluster.clock.monotonic() >= deadline:
            raise LeverError(f"{complaint} within {TOPIC_S:g} s")
        await asyncio.sleep(POLL_S)
