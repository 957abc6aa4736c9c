"""Puts groups of brokers into service and takes them out of it. Implements ``nemesis.world.BrokerGroups``."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Final

from lab.plans.topology import Group
from lab.run.roles import Roles
from lab.run.running_cluster import RunningCluster
from lab.systems.interface.contract import GroupCalls, View
from nemesis.world import LeverError

POLL_S: Final = 0.25
MARGIN_S: Final = 1.0


class GroupOperator:
    """Keeps `Roles.unused_groups` up to date."""

    def __init__(self, cluster: RunningCluster, roles: Roles, calls: GroupCalls) -> None:
        self._cluster = cluster
        self._roles = roles
        self._calls = calls

    def nodes(self, group: str) -> Sequence[str]:
        """Return the brokers of a group."""
        return self._roles.members(self._group(group))

    def is_used(self, group: str) -> bool:
        """Tell whether a group has the load's topic and was not closed."""
        return self._group(group).name not in self._roles.unused_groups

    async def routes(self, group: str) -> Mapping[str, str]:
        """Return what each name server that answers says about access to a group's queues."""
        names = self._cluster.topology.namesrvs
        answers = await asyncio.gather(*(self._calls.access(namesrv, group) for namesrv in names))
        return {namesrv: answer for namesrv, answer in zip(names, answers, strict=True) if answer is not None}

    async def open(self, group: str) -> str:
        """Create the load's topic on a group, and return what was done. Raises LeverError if all retries fail."""
        cluster = self._cluster
        load = self._cluster.plan.load
        deadline = cluster.clock.monotonic() + cluster.system.declaration.start_s + cluster.plan.cluster.ready_within.s
        while True:
            leader = await self._leader(group)
            refusal = await cluster.system.create_topic(leader.node, load.topic, load.queues) if leader else "no leader"
            if not refusal:
                self._roles.unused_groups.discard(group)
                return f"created the topic {load.topic} on {group}"
            if cluster.clock.monotonic() >= deadline:
                raise LeverError(f"{group} did not get the topic {load.topic}: {refusal}")
            await asyncio.sleep(POLL_S)

    async def close(self, group: str) -> str:
        """Have the name servers route no more sends to a group, and return what was done. Raises LeverError for the
        last group in use."""
        names = {one.name for one in self._cluster.topology.groups}
        others_in_use = names - {group, *self._roles.unused_groups}
        if not others_in_use:
            raise LeverError(f"{group} is the last group in use")
        self._roles.unused_groups.add(group)
        for namesrv in self._cluster.topology.namesrvs:
            await self._calls.refuse_writes(namesrv, group)
        return f"took the write permission from {group}"

    async def await_consumed(self, group: str) -> str:
        """Wait until a closed group gets no more messages and all are consumed; return a text with their number.

        All producers have new routes once the queues have not grown for `route_poll`. Raises LeverError on a timeout.
        """
        plan = self._cluster.plan
        clock = self._cluster.clock
        quiet_s = plan.load.route_poll.s + MARGIN_S
        deadline = clock.monotonic() + 2 * quiet_s + plan.drain.consume_within.s
        stored: int | None = None
        unchanged_since = clock.monotonic()
        while True:
            leader = await self._leader(group)
            now_stored, backlog = await self._calls.counts(leader) if leader else (None, 0)
            if now_stored != stored or leader is None:
                stored = now_stored
                unchanged_since = clock.monotonic()
            is_quiet = clock.monotonic() - unchanged_since >= quiet_s
            if is_quiet and not backlog:
                consumed = ", and all are consumed" if plan.load.consumes else ""
                return f"it stays at {stored} messages{consumed}"
            if clock.monotonic() >= deadline:
                reason = f"{backlog} of its messages are not consumed" if is_quiet else "it still gets messages"
                raise LeverError(f"{group} was not stopped: {reason if leader else 'it has no leader'}")
            await asyncio.sleep(POLL_S)

    async def _leader(self, group: str) -> View | None:
        """Ask all nodes, and return the status of a group's leader; None unless exactly one node says that it leads."""
        leaders = [view for view in (await self._roles.ask_all())[group].values() if view.leads]
        return leaders[0] if len(leaders) == 1 else None

    def _group(self, name: str) -> Group:
        if name not in (group.name for group in self._cluster.topology.groups):
            raise LeverError(f"{name} is no group of brokers")
        return self._cluster.topology.group(name)
