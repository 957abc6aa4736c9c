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
from lab.plan.duration import Duration
from lab.plan.fault_tables import FaultStep, Nemesis
from lab.plan.mistakes import Mistake
from lab.plan.topology import groups_of_faults, has_effect
from lab.stages.checking.faults import fault_mistakes
from lab.stages.checking.simulation import not_simulated
from lab.stages.tested_cluster.testcluster import TestCluster
from nemesis.catalogue import FaultSpec
from nemesis.clients.disconnect import NO_PORTS
from nemesis.effects import Effect, Need
from nemesis.fault import FaultError
from nemesis.injectors.consumer_deployments import Duty
from nemesis.preconditions import NoClientProcessError, TargetDownError, check_preconditions
from nemesis.world import NodeState, World


@dataclass(frozen=True, slots=True)
class Lack:
    """Something that a cluster was started without, and how `lab up` and `brokerlab.cluster` provide it."""

    reason: str
    option: str
    argument: str


NO_DISKS: Final = Lack("the nodes have no disks of their own", "--disk ext4", 'disk="ext4"')
NO_FILE_WATCHING: Final = Lack("the nodes' file operations are not watched", "--file-moments", "file_moments=True")
NO_SPARES: Final = Lack("the cluster has no spare node", "--set cluster.spares=4", "spares=4")
NO_SECOND_LINK: Final = Lack("hosts have one network link, and would be cut off", "--set cluster.lines=2", "lines=2")


class FaultRefusals:
    """``typed`` is the command `lab up` that has started the cluster; it is empty if a Python program has."""

    def __init__(self, cluster: TestCluster, typed: str) -> None:
        """`typed` is the `lab up` command line, for error messages; "" if a Python program has started the cluster."""
        self._cluster = cluster
        self._up_command = typed

    async def refuse_impossible(self, spec: FaultSpec, earlier: Sequence[FaultStep], world: World) -> None:
        """Raise PlanError, with the remedy, if a fault cannot follow the `earlier` ones: a plan could not have it, the
        cluster or the machine lacks something for it, or its targets are in the wrong state."""
        self._require_second_link(spec)  # first, since its advice is more useful than that of a plan's check
        self._refuse_like_a_plan(spec, earlier, has_load=world.producers is not None)
        self._require_resources(spec, world)
        await self._check_targets(spec, world)

    def _require_second_link(self, spec: FaultSpec) -> None:
        """Raise PlanError if the fault needs two network links for each host, and the cluster has only one."""
        links_per_host = self._cluster.plan.cluster.lines
        if spec.effects.has(Need.SECOND_LINK) and links_per_host < 2:
            raise self._lack_error(spec, NO_SECOND_LINK)

    def _require_resources(self, spec: FaultSpec, world: World) -> None:
        """Raise PlanError if the fault needs a cluster option, a feature of this machine or a load that is missing."""
        if cluster_option := self._missing_prerequisite(spec, world):
            raise self._lack_error(spec, cluster_option)
        if feature := _missing_ability(spec, world):
            raise PlanError(f"{spec.text}: this machine cannot {feature} of these nodes; see `lab doctor`")
        if spec.effects.has(Effect.STOPS_LOAD, Effect.CHANGES_CONSUMERS) and world.producers is None:
            raise PlanError(f"{spec.text}: the cluster has no load; {self._load_advice()}")
        if spec.effects.has(Effect.DISCONNECTS_DATABASE) and not (world.database and world.database.ports):
            raise PlanError(f"{spec.text}: {NO_PORTS}")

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
        """Validate a fault as if a plan file listed it after the `earlier` ones. Raises PlanError at the first mistake.

        Without a client load, a fault that destroys a node's data is not validated. Plans must replace such a node so
        that the load's messages can be read back, and here there are none.
        """
        has_file_trigger = spec.effects.has(Need.WATCHED_FILES)  # it waits for a file operation; never exempt
        if not has_load and spec.effects.has(Effect.LOSES_STORE) and not has_file_trigger:
            return
        if mistakes := self._mistakes_as_step(spec, earlier):
            raise PlanError(mistakes[0].words)

    def _mistakes_as_step(self, spec: FaultSpec, earlier: Sequence[FaultStep]) -> list[Mistake]:
        """Validate a fault by putting it into two trial plans, and return the mistakes.

        `after_earlier` tests whether it may follow the `earlier` faults. `alone` tests whether it can be simulated; on
        a real cluster, `not_simulated` yields nothing.
        """
        step = FaultStep(kind=spec.text, at=Duration(0))
        alone = replace(self._cluster.plan, fault=(step,), nemesis=Nemesis())  # without random faults
        after_earlier = replace(alone, fault=(*earlier, step))
        return [*fault_mistakes(spec.text, after_earlier), *not_simulated(alone)]

    def _missing_prerequisite(self, spec: FaultSpec, world: World) -> Lack | None:
        """Return what the fault needs and the cluster was started without, such as disks or a spare node; None if
        nothing."""
        return self._missing_storage(spec, world) or self._missing_spare(spec, world)

    def _missing_storage(self, spec: FaultSpec, world: World) -> Lack | None:
        """Return what the cluster lacks if a fault needs separate disks or watched file operations; None if nothing."""
        plan = self._cluster.plan
        effects = spec.effects  # what the fault does, and also what it needs
        if effects.has(Need.DISK_WITHOUT_FUSE) and not has_effect(plan, Need.DISK_WITHOUT_FUSE):
            return _lack_of_preparation(spec, "the nodes have no disks that they use without FUSE")
        if effects.has(Need.OWN_DISK) and world.disks is None:
            return NO_DISKS
        watches_writes = plan.cluster.file_moments or has_effect(plan, Need.WATCHED_WRITES)
        if effects.has(Need.WATCHED_FILES) and world.files is None:  # it is triggered by a file operation
            return NO_FILE_WATCHING
        if effects.has(Need.WATCHED_WRITES) and not watches_writes:
            return NO_FILE_WATCHING
        return None

    def _missing_spare(self, spec: FaultSpec, world: World) -> Lack | None:
        """Return what the cluster lacks for a fault that adds a broker group, a node or a consumer; None if nothing.

        Each must have been set aside as a spare when the cluster started. A spare group is one without the topic.
        """
        target_groups = spec.names
        if spec.effects.has(Effect.ADDS_GROUP) and self._groups_without_topic().isdisjoint(target_groups):
            return _lack_of_preparation(spec, f"{target_groups[0]} has had the topic since the start")
        if spec.effects.has(Effect.ADDS_MEMBER) and not self._has_unused_spare(target_groups):
            return NO_SPARES
        if spec.effects.has(Need.SPARE_CONSUMER) and not _has_spare_consumer(world):
            return _lack_of_preparation(spec, "the load has no spare consumer")
        return None

    def _groups_without_topic(self) -> set[str]:
        """Return the broker groups that were started without the topic, for a fault to add them, or are unused now."""
        return {*groups_of_faults(self._cluster.plan, Effect.ADDS_GROUP), *self._cluster.roles.unused_groups}

    def _has_unused_spare(self, group_names: Sequence[str]) -> bool:
        """Return whether one of these groups has a spare node that was never started. No names means all groups."""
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
        """Return how to start the client load, worded for the command line or for the Python interface."""
        return f"start the cluster with `{self._up_command} --load`" if self._up_command else "call load() first"

    def _healing_advice(self, node: str, world: World) -> str:
        """Return the advice for a fault whose target is down: choose another one, or heal the node's last fault."""
        fault_ids = world.ledger.later_faults(fault_id="", node=node)  # without an id: all its active faults
        if not fault_ids or world.processes.state(node) is NodeState.DESTROYED:
            return "name another target"
        uses_command_line = bool(self._up_command)
        healing = f"`lab heal {fault_ids[-1]}`" if uses_command_line else "heal()"
        return f"name another target, or first bring it back with {healing}"


def _lack_of_preparation(spec: FaultSpec, reason: str) -> Lack:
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


def _has_spare_consumer(world: World) -> bool:
    """Return whether the load keeps a consumer in reserve, which a deployment step can start."""
    consumers = () if world.consumers is None else world.consumers.members()
    return any(consumer.duty is Duty.SPARE for consumer in consumers)
