"""Finds the masters of a running cluster, and creates topics on them."""

import asyncio
from collections.abc import Iterable, Mapping
from typing import Final

from lab.plan.topology import Group
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems.interface.contract import View, Views
from nemesis.world import InjectorError, NodeState

TOPIC_CREATION_TIMEOUT_S: Final = 30.0
RETRY_PAUSE_S: Final = 0.005


async def routed_leaders(cluster: TestCluster) -> tuple[list[View], list[str]]:
    """Ask the brokers who leads each replica group, and compare that with the name servers' routes.

    Return the leaders' statuses, and a list of problems; it is empty if each group has one leader that all routes name.
    """
    statuses = await cluster.roles.ask_all()
    routes = cluster.system.abilities.routes
    assert routes is not None  # only called for systems with name servers
    name_servers = [ns for ns in cluster.topology.namesrvs if cluster.supervisor.state(ns) is NodeState.RUNNING]
    route_tables = await asyncio.gather(*map(routes.masters, name_servers))  # each: leader by group; None if no answer
    leaders = []
    problems = [] if name_servers else ["no name server runs"]
    for group in cluster.topology.groups:
        group_leaders = _serving_masters_of(cluster, group, statuses)
        if len(group_leaders) != 1:
            count_text = f"{len(group_leaders)} masters" if group_leaders else "no master that serves"
            problems.append(f"{group.name} has {count_text}")
            continue
        (leader,) = group_leaders
        leaders.append(leader)
        for name_server, table in zip(name_servers, route_tables, strict=True):
            routed_node = None if table is None else table.get(group.name)
            if routed_node != leader.node:
                problems.append(
                    f"{name_server} names {routed_node or 'nobody'} as master of {group.name}, not {leader.node}"
                )
    return leaders, problems


def _serving_masters_of(cluster: TestCluster, group: Group, views: Mapping[str, Views]) -> list[View]:
    """Return the status of each member that says it leads a group and serves. ``views`` is by group and node."""
    members = cluster.members(group)
    return [view for node, view in views[group.name].items() if node in members and view.leads and view.serves]


class Masters:
    """Asks the nodes themselves, through the lab's own connection to them, which no fault cuts."""

    def __init__(self, cluster: TestCluster) -> None:
        self._cluster = cluster

    async def leaders(self) -> tuple[list[str], list[str]]:
        """Return two lists: the leader of each replica group, and the reasons why groups do not serve yet.

        Name servers, if the system has any, must agree with the brokers. Without name servers, a group's first broker
        is listed in place of a missing leader.
        """
        cluster = self._cluster
        if cluster.system.abilities.routes is not None:  # the system has name servers
            leader_statuses, reasons = await routed_leaders(cluster)
            return [status.node for status in leader_statuses], reasons
        statuses = await cluster.roles.ask_all()
        leaders = []
        reasons = []
        for group in cluster.topology.groups:
            reasons += cluster.roles.reasons_not_ready(group, statuses[group.name], {})  # {}: no routes to compare
            serving_leaders = _serving_masters_of(cluster, group, statuses)
            leaders.append(serving_leaders[0].node if serving_leaders else group.nodes[0])
        return leaders, reasons

    async def create_topics(self, topics: Iterable[str], queues: int | None = None) -> None:
        """Create topics on every master, and wait until every name server knows them. Raises InjectorError."""
        deadline = self._cluster.clock.monotonic() + TOPIC_CREATION_TIMEOUT_S
        queues = queues or self._cluster.plan.load.queues
        for topic in topics:
            await self._create_in_all_groups(topic, queues, deadline)
            await self._await_routes(topic, deadline)

    async def _create_in_all_groups(self, topic: str, queues: int, deadline: float) -> None:
        """Create a topic in each replica group, and retry after refusals. Raises InjectorError at the deadline."""
        # Groups on the same brokers are partitions, and need only one request.
        group_by_brokers = {group.nodes: group for group in self._cluster.topology.groups}
        for group in group_by_brokers.values():
            while refusal := await self._create_topic(group, topic, queues):
                await self._pause_or_time_out(deadline, f"the topic {topic} was not accepted: {refusal}")

    async def _await_routes(self, topic: str, deadline: float) -> None:
        """Wait until every name server, if any, lists a topic in all groups. Raises InjectorError at the deadline."""
        routes = self._cluster.system.abilities.routes
        if not routes:
            return
        group_count = len(self._cluster.topology.groups)
        for namesrv in self._cluster.topology.namesrvs:
            while not await routes.topic_known(namesrv, topic, group_count):
                await self._pause_or_time_out(deadline, f"{namesrv} did not learn the route of {topic}")

    async def _create_topic(self, group: Group, topic: str, queues: int) -> str:
        """Try once to create a topic in a replica group. Return why that failed; "" on success.

        The request goes to the leader. In a leaderless system, or without the load's topic, it goes to the first
        broker.
        """
        system = self._cluster.system
        leaders = _serving_masters_of(self._cluster, group, await self._cluster.roles.ask_all())
        if leaders:
            return await system.create_topic(leaders[0].node, topic, queues)
        if not system.has_leaders or await self._lacks_load_topic(group):  # without a topic, there is nothing to lead
            return await system.create_topic(group.nodes[0], topic, queues)
        return f"{group.name} has no master that serves"

    async def _lacks_load_topic(self, group: Group) -> bool:
        """Return whether a group's first broker answers that the load's topic does not exist, as during a reset."""
        status_by_group = await self._cluster.system.observe(group.nodes[0], self._cluster.plan.load.topic)
        return status_by_group is not None and all(status.lacks_topic for status in status_by_group.values())

    async def _pause_or_time_out(self, deadline: float, complaint: str) -> None:
        """Pause before the next attempt. Raises InjectorError with the ``complaint`` if the deadline has passed."""
        if self._cluster.clock.monotonic() >= deadline:
            raise InjectorError(f"{complaint} within {TOPIC_CREATION_TIMEOUT_S:g} s")
        await asyncio.sleep(RETRY_PAUSE_S)
