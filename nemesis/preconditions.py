"""Finds out whether a fault can hit its target in the present state of a cluster, without touching anything."""

from __future__ import annotations

import copy
from collections.abc import Mapping
from typing import Final

from nemesis.block import Block
from nemesis.deploy import Deploy
from nemesis.effects import Effect
from nemesis.fault import Fault, FaultError
from nemesis.moments import AtMoment
from nemesis.process import ProcessFault
from nemesis.reach import FOR_FOLLOWERS, check_reach, has_moment_target
from nemesis.request import FaultSpec
from nemesis.targets import BROKER_ROLES, RESTARTED, resolve
from nemesis.waiting import roles_for
from nemesis.world import NodeState, Role, RoleReport, World

_EFFECTS_ON_PROCESS: Final = (Effect.ENDS_PROCESS, Effect.FREEZES_PROCESS, Effect.SHIFTS_CLOCK)
"""The effects that need a process. A disk can also fail while its node is down."""


class TargetDownError(FaultError):
    """A target is dead or paused, and the fault needs it running."""

    def __init__(self, node: str, state: NodeState) -> None:
        super().__init__(f"{node} is {state.value}")
        self.node = node


class NoClientProcessError(FaultError):
    """A target is a client host on which none of the lab's clients run."""


async def check_preconditions(spec: FaultSpec, world: World) -> None:
    """Raise FaultError if an injection would now fail for lack of a target.

    After a failure, the check is repeated once a leader is elected. A fault that waits for a trigger always passes,
    since its targets are chosen later.
    """
    fault = spec.fault()
    if isinstance(fault, AtMoment) or has_moment_target(spec.asked) or spec.effects.has(Effect.STOPS_LOAD):
        return
    if isinstance(fault, Deploy):
        fault.chosen_consumers(world)
        return
    target, _, _options = spec.asked.partition(",")
    if world.broker_groups is not None and spec.effects.has(Effect.ADDS_GROUP, Effect.REMOVES_GROUP):
        _check_group_change(spec, target, await world.roles.roles(), world)
    else:
        await _check_targets_with_retry(spec, fault, target, world)


async def _check_targets_with_retry(spec: FaultSpec, fault: Fault, target: str, world: World) -> None:
    """Raise FaultError if the fault can act on its target neither now nor after a pending leader election."""
    roles = await world.roles.roles()
    try:
        _check_targets(spec, fault, target, roles, world)
    except FaultError:
        if not any(report.running and report.role in BROKER_ROLES for report in roles.values()):
            raise  # nobody could win an election
        awaited = target if isinstance(fault, ProcessFault) else "leader"
        roles_after_election = await roles_for(awaited, world)
        _check_targets(spec, fault, target, roles_after_election, world)


def _check_targets(spec: FaultSpec, fault: Fault, selector: str, roles: Mapping[str, RoleReport], world: World) -> None:
    """Raise FaultError if the fault cannot act on the nodes that its target `selector`, such as "leader", means now.

    Each check draws from a copy of the random generator, and so gets the targets that the injection will draw.
    """
    if selector.endswith(RESTARTED) and spec.effects.has(Effect.TRANSFERS_LEADERSHIP):  # that node may lead already
        resolve(selector, roles, copy.copy(world.rng))
        return
    check_reach(fault, world.network.hosts(), roles, copy.copy(world.rng), all_have_stores=world.disks is not None)
    if isinstance(fault, Block):
        fault.hosts_among(world, roles, copy.copy(world.rng))
    if isinstance(fault, ProcessFault) and spec.effects.has(*_EFFECTS_ON_PROCESS):
        _check_process_states(selector, fault.hits, roles, world)
    elif spec.effects.has(*FOR_FOLLOWERS):
        _check_process_states(selector, (NodeState.RUNNING,), roles, world)


def _check_process_states(
    selector: str, allowed: tuple[NodeState, ...], roles: Mapping[str, RoleReport], world: World
) -> None:
    """Raise FaultError unless each node that `selector` selects has a process in one of the `allowed` states."""
    for node in resolve(selector, roles, copy.copy(world.rng)):
        if roles[node].role is Role.CLIENT and roles[node].site in selector.split("+"):
            continue  # the fault of a whole zone leaves its clients running
        if node not in world.processes.nodes():
            raise NoClientProcessError(f"none of the lab's clients run on {node}")
        if (state := world.processes.state(node)) not in allowed:
            raise TargetDownError(node, state)


def _check_group_change(spec: FaultSpec, group: str, roles: Mapping[str, RoleReport], world: World) -> None:
    """Raise FaultError unless the broker group can be added to the topic, or removed from it, as `spec` asks."""
    assert world.broker_groups is not None
    groups = {report.group for report in roles.values() if report.role in BROKER_ROLES}
    if group not in groups:
        raise FaultError(f"{group} is no group of brokers")
    used = set(filter(world.broker_groups.is_used, groups))
    if spec.effects.has(Effect.ADDS_GROUP):
        if group in used:
            raise FaultError(f"{group} has the topic already")
    elif group not in used:
        raise FaultError(f"{group} is not in use")
    elif used == {group}:
        raise FaultError(f"{group} is the last group in use")
