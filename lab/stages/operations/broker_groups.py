"""Puts groups of brokers into service and takes them out of it. Implements ``nemesis.world.BrokerGroups``."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from lab.plan.topology import Group
from lab.stages.tested_cluster.roles import Roles
from lab.systems.interface.contract import GroupCalls, View
from nemesis.world import InjectorError
lazy from lab.stages.tested_cluster.running_cluster import RunningCluster

POLL_INTERVAL_S: Final = 0.25
ROUTE_REFRESH_MARGIN_S: Final = 1.0


@dataclass(slots=True)
class _Traffic:
    """The message counts of a group at the newest poll. It is quiet once it has stored nothing for ``quiet_s``."""

    quiet_s: float
    unchanged_since: float
    stored: int | None = None  # None without a leader
    backlog: int = 0
    is_quiet: bool = False

    def note_poll(self, stored: int | None, backlog: int, now: float) -> None:
        """Keep the counts of a poll. The quiet time begins anew if `stored` has changed or is unknown."""
        if stored is None or stored != self.stored:
            self.unchanged_since = now
        self.stored = stored
        self.backlog = backlog
        self.is_quiet = now - self.unchanged_since >= self.quiet_s

    def why_still_needed(self) -> str:
        """Return why the group cannot be shut down yet; empty if it can."""
        if self.stored is None:
            return "it has no leader"
        if not self.is_quiet:
            return "it still gets messages"
        return f"{self.backlog} of its messages are not consumed" if self.backlog else ""


class GroupOperator:
    """Keeps `Roles.unused_groups` up to date."""

    def __init__(self, cluster: RunningCluster, roles: Roles, calls: GroupCalls) -> None:
        self._cluster = cluster
        self._roles = roles
        self._calls = calls

    def nodes(self, group: str) -> Sequence[str]:
        """Return the brokers of a group."""
        return self._roles.members(self._group_named(group))

    def is_used(self, group: str) -> bool:
        """Tell whether a group has the load's topic and was not closed."""
        return self._group_named(group).name not in self._roles.unused_groups

    async def routes(self, group: str) -> Mapping[str, str]:
        """Return what each name server that answers says about access to a group's queues."""
        names = self._cluster.topology.namesrvs
        answers = await asyncio.gather(*(self._calls.access(namesrv, group) for namesrv in names))
        return {namesrv: answer for namesrv, answer in zip(names, answers, strict=True) if answer is not None}

    async def open(self, group: str) -> str:
        """Put a broker group into use by creating the load's topic on its leader; return a description of that.

        Retries for as long as a node may take to start and become ready, and then raises InjectorError.
        """
        cluster = self._cluster
        load = self._cluster.plan.load
        deadline = cluster.clock.monotonic() + cluster.system.declaration.start_s + cluster.plan.cluster.ready_within.s
        while True:
            leader = await self._ask_leader_status(group)
            error_text = (
                await cluster.system.create_topic(leader.node, load.topic, load.queues) if leader else "no leader"
            )
            if not error_text:
                self._roles.unused_groups.discard(group)
                return f"created the topic {load.topic} on {group}"
            if cluster.clock.monotonic() >= deadline:
                raise InjectorError(f"{group} did not get the topic {load.topic}: {error_text}")
            await asyncio.sleep(POLL_INTERVAL_S)

    async def close(self, group: str) -> str:
        """Have the name servers route no more sends to a group, and return what was done. Raises InjectorError for the
        last group in use."""
        names = {one.name for one in self._cluster.topology.groups}
        others_in_use = names - {group, *self._roles.unused_groups}
        if not others_in_use:
            raise InjectorError(f"{group} is the last group in use")
        self._roles.unused_groups.add(group)
        for namesrv in self._cluster.topology.namesrvs:
            await self._calls.refuse_writes(namesrv, group)
        return f"took the write permission from {group}"

    async def await_consumed(self, group: str) -> str:
        """Before a group is stopped, wait until it gets no more messages and all are consumed.

        Return a text with their number. Raises InjectorError on a timeout.
        """
        plan = self._cluster.plan
        # Within this time, all producers refresh their routes.
        quiet_s = plan.load.route_poll.s + ROUTE_REFRESH_MARGIN_S
        timeout_s = 2 * quiet_s + plan.drain.consume_within.s  # once to refresh, and once to see that nothing comes
        traffic = await self._poll_traffic(group, quiet_s, timeout_s)
        if reason := traffic.why_still_needed():
            raise InjectorError(f"{group} was not stopped: {reason}")
        consumed = ", and all are consumed" if plan.load.consumes else ""
        return f"it stays at {traffic.stored} messages{consumed}"

    async def _poll_traffic(self, group: str, quiet_s: float, timeout_s: float) -> _Traffic:
        """Poll a broker group's message counts until it can be shut down or the time is over; return the last counts.

        It can be shut down once it has stored nothing new for `quiet_s`, and all its messages are consumed.
        """
        clock = self._cluster.clock
        deadline = clock.monotonic() + timeout_s
        traffic = _Traffic(quiet_s, unchanged_since=clock.monotonic())
        while True:
            leader = await self._ask_leader_status(group)
            stored, backlog = await self._calls.counts(leader) if leader else (None, 0)
            traffic.note_poll(stored, backlog, clock.monotonic())
            if not traffic.why_still_needed() or clock.monotonic() >= deadline:
                return traffic
            await asyncio.sleep(POLL_INTERVAL_S)

    async def _ask_leader_status(self, group: str) -> View | None:
        """Ask all nodes, and return the status of a group's leader; None unless exactly one node says that it leads."""
        leaders = [view for view in (await self._roles.ask_all())[group].values() if view.leads]
        return leaders[0] if len(leaders) == 1 else None

    def _group_named(self, name: str) -> Group:
        """Return the broker group with this name. Raises InjectorError if there is none."""
        if name not in (group.name for group in self._cluster.topology.groups):
            raise InjectorError(f"{name} is no group of brokers")
        return self._cluster.topology.group(name)
