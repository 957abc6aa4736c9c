"""Refuses a fault that cannot work on a background cluster, before anything is touched or recorded.

A fault gets the checks of a plan. Beyond those, the cluster must have been started with what the fault needs, and its
nodes must be in a state in which it can hit them.
"""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from lab.errors import PlanError
from lab.plan_checks.faults import fault_mistakes
from lab.plan_checks.simulation import not_simulated
from lab.plans.duration import Duration
from lab.plans.fault_tables import FaultStep, Nemesis
from lab.plans.topology import groups_of_faults, has_effect
from lab.run.testcluster import TestCluster
from nemesis.catalogue import FaultSpec
from nemesis.consumer_lever import Duty
from nemesis.effects import Effect, Need
from nemesis.fault import FaultError
from nemesis.preconditions import NoClientProcessError, TargetDownError, check_preconditions
from nemesis.world import NodeState, World


@dataclass(frozen=True, slots=True)
class Lack:
    """Something that a cluster was started without, and how `lab up` and `brokerlab.cluster` provide it."""

    reason: str
    option: str
    argument: str


NO_DISKS: Final = Lack("the nodes have no disks of their own", "--disk ext4", 'disk="ext4"')
NO_FILE_MOMENTS: Final = Lack("the nodes' file operations are not watched", "--file-moments", "file_moments=True")
NO_SPARES: Final = Lack("the cluster has no spare node", "--set cluster.spares=4", "spares=4")
ONE_LINK: Final = Lack("hosts have one network link, and would be cut off", "--set cluster.lines=2", "lines=2")


class FaultRefusals:
    """``typed`` is the command `lab up` that has started the cluster; it is empty if a Python program has."""

    def __init__(self, cluster: TestCluster, typed: str) -> None:
        self._cluster = cluster
        self._up_command = typed

    async def refuse_impossible(self, spec: FaultSpec, earlier: Sequence[FaultStep], world: World) -> None:
        """Raise PlanError, with the remedy, if a fault cannot follow the `earlier` ones: a plan could not have it, the
        cluster or the machine lacks something for it, or its targets are in the wrong state."""
        if spec.effects.has(Need.SECOND_LINK) and self._cluster.plan.cluster.lines < 2:
            raise self._lack_error(spec, ONE_LINK)  # a plan's check would advise only a key of the plan
        self._refuse_like_a_plan(spec, earlier, has_load=world.producers is not None)
        if lack := self._missing_prerequisite(spec, world):
            raise self._lack_error(spec, lack)
        if ability := _missing_ability(spec, world):
            raise PlanError(f"{spec.text}: this machine cannot {ability} of these nodes; see `lab doctor`")
        if spec.effects.has(Effect.STOPS_LOAD, Effect.CHANGES_CONSUMERS) and world.producers is None:
            raise PlanError(f"{spec.text}: the cluster has no load; {self._load_advice()}")
        await self._check_targets(spec, world)

    async def _check_targets(self, spec: FaultSpec, world: World) -> None:
        """Raise PlanError, with advice, if the present state of a fault's targets does not allow it."""
        try:
            await check_preconditions(spec, world)
        except TargetDownError as error:
            raise PlanError(f"{spec.text}: {error}; {self._healing_advice(error.node, world)}") from None
        except NoClientProcessError as error:
            raise PlanError(f"{spec.text}: {error}; {self._load_advice()}") from None
        except FaultError as error:
            raise PlanError(f"{spec.text}: {error}") from None

    def _refuse_like_a_plan(self, spec: FaultSpec, earlier: Sequence[FaultStep], *, has_load: bool) -> None:
        """Raise PlanError with the first mistake that the fault would have as the last step of a plan."""
        if not has_load and spec.effects.has(Effect.LOSES_STORE) and not spec.effects.has(Need.WATCHED_FILES):
            return  # only the drain of a load needs a destroyed node to be replaced
        step = FaultStep(kind=spec.text, at=Duration(0))
        plan = replace(self._cluster.plan, fault=(step,), nemesis=Nemesis())
        mistakes = [*fault_mistakes(spec.text, replace(plan, fault=(*earlier, step))), *not_simulated(plan)]
        if mistakes:
            raise PlanError(mistakes[0].words)

    def _missing_prerequisite(self, spec: FaultSpec, world: World) -> Lack | None:
        """Return what the fault needs and the cluster was started without, such as disks or a spare node; None if
        nothing."""
        return self._missing_storage(spec, world) or self._missing_spare(spec, world)

    def _missing_storage(self, spec: FaultSpec, world: World) -> Lack | None:
        """Return what the cluster lacks if a fault needs separate disks or watched file operations; None if nothing."""
        plan = self._cluster.plan
        effects = spec.effects
        if effects.has(Need.DISK_WITHOUT_FUSE) and not has_effect(plan, Need.DISK_WITHOUT_FUSE):
            return _unprepared(spec, "the nodes have no disks that they use without FUSE")
        if effects.has(Need.OWN_DISK) and world.disks is None:
            return NO_DISKS
        watches_writes = plan.cluster.file_moments or has_effect(plan, Need.WATCHED_WRITES)
        if effects.has(Need.WATCHED_FILES) and world.files is None:
            return NO_FILE_MOMENTS
        if effects.has(Need.WATCHED_WRITES) and not watches_writes:
            return NO_FILE_MOMENTS
        return None

    def _missing_spare(self, spec: FaultSpec, world: World) -> Lack | None:
        """Return what the cluster lacks if a fault adds a broker group, a node or a consumer; None if nothing."""
        plan = self._cluster.plan
        effects = spec.effects
        spare_groups = {*groups_of_faults(plan, Effect.ADDS_GROUP), *self._cluster.roles.unused_groups}
        if effects.has(Effect.ADDS_GROUP) and spare_groups.isdisjoint(spec.names):
            return _unprepared(spec, f"{spec.names[0]} has had the topic since the start")
        if effects.has(Effect.ADDS_MEMBER) and not self._has_unused_spare(spec.names):
            return NO_SPARES
        consumers = () if world.consumers is None else world.consumers.members()
        if effects.has(Need.SPARE_CONSUMER) and all(consumer.duty is not Duty.SPARE for consumer in consumers):
            return _unprepared(spec, "the load has no spare consumer")
        return None

    def _has_unused_spare(self, group_names: Sequence[str]) -> bool:
        """Return whether one of these groups, or of all, has a spare node that was never started."""
        for group in self._cluster.topology.groups:
            states = map(self._cluster.supervisor.state, group.spares)
            if (not group_names or group.name in group_names) and NodeState.ABSENT in states:
                return True
        return False

    def _lack_error(self, spec: FaultSpec, lack: Lack) -> PlanError:
        """Return the error that names what the cluster lacks, and the option or Python argument that provides it."""
        start = f"`{self._up_command} {lack.option}`" if self._up_command else f"cluster(…, {lack.argument})"
        return PlanError(f"{spec.text}: {lack.reason}; start the cluster with {start}")

    def _load_advice(self) -> str:
        return f"start the cluster with `{self._up_command} --load`" if self._up_command else "call load() first"

    def _healing_advice(self, node: str, world: World) -> str:
        """Return the advice for a fault whose target is down: choose another one, or heal the node's last fault."""
        fault_ids = world.ledger.later_faults("", node)
        if not fault_ids or world.processes.state(node) is NodeState.DESTROYED:
            return "name another target"
        healing = f"`lab heal {fault_ids[-1]}`" if self._up_command else "heal()"
        return f"name another target, or first bring it back with {healing}"


def _unprepared(spec: FaultSpec, reason: str) -> Lack:
    """Return a missing prerequisite whose remedy is to start the cluster with --prepare-for and this fault."""
    return Lack(reason, f"--prepare-for {shlex.quote(spec.text)}", f'prepare_for=["{spec.text}"]')


def _missing_ability(spec: FaultSpec, world: World) -> str:
    """Return what the fault needs and this machine cannot do, such as "shift the clocks"; empty if nothing."""
    mechanisms = (
        (Need.FAILING_DISK, world.failing, "fail the disks"),
        (Need.OWN_CLOCK, world.clocks, "shift the clocks"),
        (Need.RESOURCE_LIMITS, world.limits, "limit the CPU time or memory"),
    )
    for need, mechanism, ability in mechanisms:
        if mechanism is None and spec.effects.has(need):
            return ability
    return ""
