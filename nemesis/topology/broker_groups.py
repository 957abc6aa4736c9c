"""The faults add-group and remove-group: a topic gets a further group of brokers, or a group is taken out of service.

Both last. What they try is whether producers and consumers follow the routes without losing a message.
"""

from collections.abc import AsyncIterator, Sequence
from typing import Final

from nemesis.effects import Effect, Effects, Need
from nemesis.fault import Done, FaultError, Proof, UnsupportedError, check_removal_allowed, noting_steps
from nemesis.kind import Kind
from nemesis.parsing.request import FaultSpec, Request
from nemesis.waiting import poll
from nemesis.world import ABSENT, READ_ONLY, WRITABLE, BrokerGroups, NodeState, World


class _GroupChange:
    """What both faults have in common. ``asked`` is the name of the group."""

    kind: str
    permanent = True

    def __init__(self, asked: str) -> None:
        """`asked` is the name of the broker group to add or remove."""
        self.asked = asked

    async def heal(self, world: World) -> Done:
        """Do nothing, since adding or removing a broker group is permanent."""
        return Done((), "nothing to heal: it is meant to last", world.now_ns())

    async def prove_healed(self, world: World) -> Proof:
        """Return success, since adding or removing a broker group is permanent and leaves no healing to verify."""
        del world
        return Proof.of(True)

    def _broker_groups(self, world: World) -> BrokerGroups:
        """Return the interface that adds and removes broker groups. Raises UnsupportedError if there is none."""
        if world.broker_groups is None:
            raise UnsupportedError(f"{self.kind}: this system has no groups of brokers")
        return world.broker_groups

    async def _prove_routes(self, world: World, wanted: str, **evidence: object) -> Proof:
        """Verify that the name servers list this broker group in the state `wanted`, such as "writable".

        They are polled until all that answer agree, or until a timeout. `evidence` is added to the result.
        """
        routes: dict[str, str] = {}  # name server -> the state that it reports

        async def name_servers_agree() -> bool:
            routes.clear()
            routes.update(await self._broker_groups(world).routes(self.asked))  # `asked` is the group's name
            return set(routes.values()) == {wanted}

        if await poll(world, name_servers_agree, world.patience.member_s):
            return Proof.of(True, routes=routes, **evidence)
        return Proof.of(False, routes=routes, **evidence, reason=f"the name servers do not list it as {wanted}")


class AddGroup(_GroupChange):
    """The topic is created on a group that has had none of its queues."""

    kind = "add-group"

    async def inject(self, world: World, fault_id: str) -> Done:
        """Create the topic on this group of brokers. Raises FaultError if the group has it already."""
        del fault_id
        group_name = self.asked
        groups = self._broker_groups(world)
        begun_ns = world.now_ns()
        if groups.is_used(group_name):
            raise FaultError(f"{group_name} has the topic already")
        with noting_steps(*groups.nodes(group_name)) as steps:  # an error tells which steps were done before it
            steps.append(f"began to create the topic on {group_name}")
            description = await groups.open(group_name)
        return Done(tuple(groups.nodes(group_name)), description, world.now_ns(), t_begun_ns=begun_ns)

    async def prove_injected(self, world: World) -> Proof:
        """Verify that the name servers list the added broker group as writable."""
        return await self._prove_routes(world, WRITABLE)


class RemoveGroup(_GroupChange):
    """A group gets no more sends, and is stopped when its messages are consumed."""

    kind = "remove-group"

    def __init__(self, asked: str) -> None:
        """`asked` is the name of the broker group to remove."""
        super().__init__(asked)
        self._group_name = asked
        self._read_only_proof = Proof.of(False)  # whether the name servers listed it as read-only before its stop

    async def inject(self, world: World, fault_id: str) -> Done:
        """Make a group of brokers read-only, wait until its messages are consumed, and stop its nodes. Raises
        FaultError if it is not in use, and InjectorError if its messages are not consumed."""
        groups = self._broker_groups(world)
        begun_ns = world.now_ns()
        nodes = self._removable_nodes(world)
        with noting_steps(*nodes) as steps:  # an error tells which steps were done before it
            await self._make_read_only(world, self._group_name, steps)
            steps.append(await groups.await_consumed(self._group_name))
            async for shutdown_text in _shut_down(world, nodes, fault_id):
                steps.append(shutdown_text)
        return Done(targets=tuple(nodes), what="; ".join(steps), t_begun_ns=begun_ns, t_done_ns=world.now_ns())

    def _removable_nodes(self, world: World) -> Sequence[str]:
        """Return the nodes of the broker group that is to be removed.

        Raises FaultError if the group does not serve the topic, if its nodes cannot be sent SIGTERM (`world.endings`),
        or if another membership change is half done.
        """
        groups = self._broker_groups(world)
        if not groups.is_used(self._group_name):
            raise FaultError(f"{self._group_name} is not in use")
        if world.endings is None:
            raise FaultError(f"the lab cannot send SIGTERM to the nodes of {self._group_name}")
        nodes = groups.nodes(self._group_name)
        check_removal_allowed(world, *nodes)
        return nodes

    async def _make_read_only(self, world: World, group_name: str, steps: list[str]) -> None:
        """Revoke a group's write permission, and describe that in ``steps``. Raises FaultError unless the name servers
        then list the group as read-only."""
        steps.append(f"began to revoke the write permission of {group_name}")  # stays if the next call fails
        steps[-1] = await self._broker_groups(world).close(group_name)
        self._read_only_proof = await self._prove_routes(world, READ_ONLY)
        if reason := self._read_only_proof.evidence.get("reason"):  # only a failed verification has a reason
            raise FaultError(f"{group_name} was not closed: {reason}")

    async def prove_injected(self, world: World) -> Proof:
        """Verify that the name servers no longer list the broker group. Its earlier routes are added as evidence."""
        return await self._prove_routes(world, ABSENT, routes_before_the_stop=self._read_only_proof.evidence["routes"])


async def _shut_down(world: World, nodes: Sequence[str], fault_id: str) -> AsyncIterator[str]:
    """Send SIGTERM to each running node in turn, from the last to the first, and yield a description of each exit."""
    assert world.endings is not None
    grace_s = world.patience.end_s
    for node in reversed(nodes):
        if world.processes.state(node) is NodeState.RUNNING:
            yield await world.endings.terminate(node, grace_s, fault_id)


def _parse_add_group(request: Request) -> FaultSpec:
    """Return the step for a text such as ``add-group:broker-b``."""
    return request.spec(lambda _: AddGroup(request.target_selector), shown={}, names=(request.target_selector,))


ADD_GROUP: Final = Kind(
    word=AddGroup.kind,
    phrase="addition of the group {}",
    says="RocketMQ: the topic is created on a further group of brokers, and the clients follow the routes. That group "
    "is one of cluster.groups, and runs without the topic until then",
    healing="",
    proven="every name server that answers lists the group as writable",
    example="add-group:broker-b",
    target="broker-b",
    effects=Effects.of(Effect.ADDS_GROUP, Need.BROKER_GROUPS, permanent=True),
    parse=_parse_add_group,
)


def _parse_remove_group(request: Request) -> FaultSpec:
    """Return the step for a text such as ``remove-group:broker-b``."""
    return request.spec(lambda _: RemoveGroup(request.target_selector), shown={}, names=(request.target_selector,))


REMOVE_GROUP: Final = Kind(
    word=RemoveGroup.kind,
    phrase="removal of the group {}",
    says="RocketMQ: a group of brokers loses its write permission, and is stopped when its messages are consumed. "
    "After the load it is started again to be read",
    healing="",
    proven="the name servers list the group as read-only, and then not at all",
    example="remove-group:broker-b",
    target="broker-b",
    grave=True,
    effects=Effects.of(Effect.REMOVES_GROUP, Need.BROKER_GROUPS, permanent=True),
    parse=_parse_remove_group,
)
