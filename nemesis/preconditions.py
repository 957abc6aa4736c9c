"""Checks just before a fault that the running cluster has suitable nodes for it, without changing anything."""

import copy
from collections.abc import Mapping
from typing import Final

from nemesis.clients.deploy import Deploy
from nemesis.effects import Effect
from nemesis.fault import Fault, FaultError
from nemesis.network.block import Block
from nemesis.parsing.request import FaultSpec
from nemesis.processes.process import ProcessFault
from nemesis.reach import FOR_FOLLOWERS, check_reach, has_moment_target
from nemesis.targets import BROKER_ROLES, RESTARTED, resolve
from nemesis.timing.moments import AtMoment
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
    """Raise FaultError if the fault has no suitable target in the cluster's current state. Nothing is injected."""
    fault = spec.fault()
    if _is_target_chosen_later_or_unneeded(spec, fault):  # as for kill:elected; nothing can be checked yet
        return
    target, _, _options = spec.asked.partition(",")  # as in "leader,signal=TERM"
    if isinstance(fault, Deploy):  # it acts on consumers, not on nodes
        fault.chosen_consumers(world)  # raises if there are none
    elif world.broker_groups is not None and spec.effects.has(Effect.ADDS_GROUP, Effect.REMOVES_GROUP):
        _check_group_change(spec, target, await world.roles.roles(), world)
    else:
        await _check_targets_now_or_after_election(spec, fault, target, world)


def _is_target_chosen_later_or_unneeded(spec: FaultSpec, fault: Fault) -> bool:
    """Return whether a later event chooses the fault's target, or it needs none."""
    return (
        isinstance(fault, AtMoment)  # kill:leader,when=catching-up
        or has_moment_target(spec.asked)  # kill:elected
        or spec.effects.has(Effect.STOPS_LOAD, Effect.DISCONNECTS_DATABASE)
    )


async def _check_targets_now_or_after_election(spec: FaultSpec, fault: Fault, target: str, world: World) -> None:
    """Raise FaultError if the fault can act on its target neither now nor after a pending leader election."""
    roles = await world.roles.roles()
    try:
        _check_targets(spec, fault, target, roles, world)
    except FaultError:
        if not any(report.running and report.role in BROKER_ROLES for report in roles.values()):
            raise  # nobody could win an election
        _check_targets(spec, fault, target, await _roles_after_election(fault, target, world), world)


async def _roles_after_election(fault: Fault, target: str, world: World) -> Mapping[str, RoleReport]:
    """Wait, up to a timeout, until the leaders that a fault needs are elected. Return each node's role.

    A process fault such as a kill needs a leader only if its `target` names one. Other faults may always need one, as
    ``transfer:follower`` does.
    """
    needed = target if isinstance(fault, ProcessFault) else "leader"
    return await roles_for(needed, world)


def _check_targets(spec: FaultSpec, fault: Fault, selector: str, roles: Mapping[str, RoleReport], world: World) -> None:
    """Raise FaultError unless the target `selector`, such as "leader", selects nodes that the fault can act on now.

    `fault` is an instance of `spec` for this dry run. The random generator is copied, so that the injection later draws
    the same nodes.
    """
    # ``transfer:restarted`` accepts a node that leads already, which the general checks below would reject.
    if selector.endswith(RESTARTED) and spec.effects.has(Effect.TRANSFERS_LEADERSHIP):
        resolve(selector, roles, copy.copy(world.rng))  # raises if no node was restarted
        return
    _check_targets_suit_fault(fault, roles, world)
    allowed_states = _allowed_process_states(spec, fault)
    if allowed_states is not None:
        _check_process_states(selector, allowed_states, roles, world)


def _check_targets_suit_fault(fault: Fault, roles: Mapping[str, RoleReport], world: World) -> None:
    """Let the fault choose its targets as a dry run, which raises FaultError if it finds no suitable ones.

    The random generator is copied, so that the real injection draws the same nodes.
    """
    has_disk_per_node = world.disks is not None  # then even a proxy has a data directory (store) to lose
    check_reach(fault, world.network.hosts(), roles, copy.copy(world.rng), all_have_stores=has_disk_per_node)
    if isinstance(fault, Block):  # blocking a port also needs two hosts, and a listener on that port
        fault.hosts_among(world, roles, copy.copy(world.rng))


def _allowed_process_states(spec: FaultSpec, fault: Fault) -> tuple[NodeState, ...] | None:
    """Return the process states, such as running or paused, that a fault's target may be in; None for any state."""
    # A disk fault is a `ProcessFault` too, but needs no live process, unlike a kill, a pause or a clock fault.
    if isinstance(fault, ProcessFault) and spec.effects.has(*_EFFECTS_ON_PROCESS):
        return fault.hits  # the states that its class accepts
    makes_target_leader = spec.effects.has(*FOR_FOLLOWERS)  # a promotion or a leadership transfer
    return (NodeState.RUNNING,) if makes_target_leader else None


def _check_process_states(
    selector: str, allowed: tuple[NodeState, ...], roles: Mapping[str, RoleReport], world: World
) -> None:
    """Raise FaultError unless each node that `selector` selects has a process in one of the `allowed` states.

    The random generator is copied, so that the real injection draws the same nodes.
    """
    for node in resolve(selector, roles, copy.copy(world.rng)):
        if roles[node].role is Role.CLIENT and roles[node].site in selector.split("+"):
            continue  # selected through its zone, as in "site-a+site-b"; such a fault leaves clients running
        if node not in world.processes.nodes():  # a client host without a client process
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
