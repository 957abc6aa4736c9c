"""What an operator does to a running cluster: promotes followers, demotes leaders, and replaces lost nodes."""

import asyncio
from collections.abc import Collection, Mapping, Sequence

from checkers.facts.faults.operator_actions import Action
from lab.plan.plan import COPIED
from lab.plan.topology import Group
from lab.stages.tested_cluster.guarantees import SendGuarantees
from lab.stages.tested_cluster.roles import Roles
from nemesis.world import InjectorError, RoleReport
lazy from lab.stages.operations.members import Members
lazy from lab.stages.tested_cluster.running_cluster import RunningCluster


class Operator:
    """Implements ``nemesis.world.Roles``. ``members`` is None if the system cannot change its members by a call."""

    def __init__(
        self, cluster: RunningCluster, roles: Roles, guarantees: SendGuarantees, members: Members | None
    ) -> None:
        """Begin with no node replaced. ``members`` is None if the system has no calls to change its membership."""
        self._cluster = cluster
        self._roles = roles
        self._guarantees = guarantees
        self._members = members
        self._promotion = cluster.system.abilities.promotion  # None unless an operator chooses the leaders
        self._spare_by_destroyed_node: dict[str, str] = {}  # destroyed node: the spare that replaces it
        self.unreplaced: dict[str, str] = {}  # destroyed nodes that could not be replaced yet, with the reason
        self._replacing = asyncio.Lock()  # faults may overlap, and each destroyed node must be replaced only once
        self._being_promoted: set[str] = set()

    async def roles(self) -> Mapping[str, RoleReport]:
        """Return every node and client host with its role, as the nodes themselves report it."""
        return await self._roles.reports()

    async def promote(self, node: str) -> str:
        """Make a follower the leader of its group. Raises InjectorError."""
        if self._promotion is None:
            raise InjectorError(f"no operator chooses the leaders of this cluster; ask for a transfer to {node}")
        self._being_promoted.add(node)
        try:
            return await self._promotion.promote(self._cluster, node, self._guarantees.changed)
        finally:
            self._being_promoted.discard(node)

    async def demote_strays(self) -> list[str]:
        """Demote old leaders that still lead although another node was promoted; return a description of each step."""
        if self._promotion is None:  # no operator chooses this system's leaders
            return []
        statuses_by_group = await self._roles.ask_all()
        leaders = [node for views in statuses_by_group.values() for node, view in views.items() if view.leads]
        return await self._promotion.demote_replaced(self._cluster, leaders)

    async def replace_destroyed(self, returning: Collection[str] = ()) -> list[str]:
        """Start a new node in place of each destroyed one whose group has a leader; return what was done.

        ``returning`` has the ids of faults that start their destroyed nodes again themselves; those nodes are left out.
        Replacements that fail are tried again with the next call.
        """
        async with self._replacing:
            return [step for node in self._roles.destroyed() for step in await self._replace(node, returning)]

    async def _replace(self, node: str, restarting_fault_ids: Collection[str]) -> Sequence[str]:
        """Start a spare in place of a destroyed node, and return a description of each step.

        Return () if no spare is needed or available. After a failure, return its text, and keep it in `unreplaced`.
        """
        spare = self._spare_for(node, restarting_fault_ids)
        if spare is None:
            return ()
        self._spare_by_destroyed_node[node] = spare
        try:
            steps = await self._start_replacement(node, spare)
        except InjectorError as error:
            self.unreplaced[node] = f"{node} was not replaced: {error}"
            return (self.unreplaced[node],)
        self.unreplaced.pop(node, None)
        self._cluster.record_action(Action.REPLACED, node)
        return steps

    def _spare_for(self, node: str, restarting_faults: Collection[str]) -> str | None:
        """Return the spare that shall replace a destroyed node: that of a failed attempt, or else a free one.

        Return None if the node is replaced already, if one of the ``restarting_faults`` will start it again, or if its
        group has no spare or cannot take one.
        """
        group = self._cluster.topology.group_of(node)
        if group is None or self._is_replaced(node):
            return None
        will_return = self._cluster.supervisor.destroyed_by(node) in restarting_faults
        if will_return or not self._can_take_spare(group):
            return None
        return self._spare_by_destroyed_node.get(node) or self._roles.take_spare(group)

    def _is_replaced(self, node: str) -> bool:
        """Return whether a spare was chosen for a destroyed node, and the replacement has not failed."""
        has_failed = node in self.unreplaced
        return node in self._spare_by_destroyed_node and not has_failed

    def _can_take_spare(self, group: Group) -> bool:
        """Return whether a spare node can join a replica group.

        Either the system supports membership changes, or the spare can follow a leader that the lab has appointed.
        If the plan copies stores, the spare waits for the end of a promotion, which gives it its copy.
        """
        can_change_members = self._members is not None
        if can_change_members:
            return True
        members = self._roles.members(group)
        if self._cluster.plan.cluster.returns == COPIED and not self._being_promoted.isdisjoint(members):
            return False
        return self._promotion is not None and any(map(self._promotion.is_appointed, members))

    async def _start_replacement(self, node: str, spare: str) -> Sequence[str]:
        """Bring a spare into a node's group, by a membership change if the system has one, or else just by starting it.
        Return a description of each step. Raises InjectorError."""
        if self._members is not None:
            return await self._members.replace(node, spare)
        system = self._cluster.system
        supervisor = self._cluster.supervisor
        supervisor.declare(system.prepare(spare))
        started = await supervisor.start(spare)
        return (f"{started} as a new {system.declaration.words.follower} in place of {node}",)
