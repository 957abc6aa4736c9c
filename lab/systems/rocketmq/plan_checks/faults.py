"""Refuses the faults in a test plan that RocketMQ cannot have, given its replication mode and its implementation."""

from collections.abc import Sequence
from typing import Final

from lab.errors import PlanError
from lab.plan.fault_tables import spec_of
from lab.plan.plan import CONTROLLER, COPIED, DLEDGER, GRPC, PINNED, RECONFIGURE, ROCKETMQ, Plan
from lab.plan.settings.assignments import NODES, assignments_in
from lab.plan.topology import groups_of_faults
from lab.systems.driver import NEEDS_OWN_NODES
from lab.systems.interface.topic_changes import refused_steps, step_refusal
from lab.systems.rocketmq.setting_values import settings_of
from nemesis.catalogue import FaultSpec, effects_of
from nemesis.effects import Effect, Need
from nemesis.injectors.topic_admin import TopicChange
from nemesis.targets import MOMENT_WORDS
from nemesis.vocabulary import declared_kind
from nemesis.world import Moment

_WHOLE = "; add-group and remove-group change the number of groups"
_REJOIN = "; with rejoin=yes a destroyed one starts again empty"


def refuse_fault(spec: FaultSpec, plan: Plan, fault_words: Sequence[str]) -> None:
    """Raise PlanError for a fault that RocketMQ does not allow in the plan's mode."""
    if spec.effects.has(Need.FINAL_STEP):
        raise PlanError(f"{spec.text}: an upgrade of RocketMQ has no final step")
    if spec.effects.has(Effect.ALTERS_TOPIC) and (refusal := step_refusal(spec.text, refused_changes(plan))):
        raise PlanError(refusal)
    if spec.effects.has(Need.BROKER_GROUPS):
        _changed_group(spec, plan)
    if plan.cluster.mode == CONTROLLER:
        _registered_members(spec)
    by_call = spec.effects.has(Need.PROMOTION) and plan.cluster.promote_by != "restart"
    if by_call:
        _offered_call(plan)
    if by_call and plan.cluster.returns == COPIED:
        raise PlanError(
            f'cluster.returns = "{COPIED}" copies the files of a stopped slave: it needs cluster.promote_by = "restart"'
        )
    if (
        spec.effects.has(Need.PROMOTION)
        and plan.cluster.resets_progress
        and (by_call or plan.cluster.system != ROCKETMQ)
    ):
        raise PlanError(
            "cluster.resets_progress edits the files of a stopped slave: it needs Apache's brokers, and "
            'cluster.promote_by = "restart"'
        )
    of_some = assignments_in({"master": plan.master, NODES: plan.nodes})
    slots = sorted(one.slot for one in of_some if one.slot and one.key != "brokerRole")
    if by_call and slots:
        raise PlanError(
            f"{slots[0][1]} in [{slots[0][0]}]: a slave that a call promotes keeps the settings it was started with, "
            'and so its SEND_OK guarantees something else; move it to [broker], or set cluster.promote_by = "restart"'
        )
    elects = plan.cluster.mode == DLEDGER
    appoints = plan.cluster.mode == CONTROLLER and spec.effects.has(Need.HAND_OVER)
    if declared_kind(spec.kind).elected and not elects and not appoints:
        way_out = f'set cluster.mode = "{DLEDGER}"{_WHOLE if spec.effects.changes_members else ""}'
        raise PlanError(f"{spec.text} needs groups that elect their leader: {way_out}")
    moments = [
        word for part in fault_words for word in MOMENT_WORDS if part in (word, f"isolate-{word}", f"when={word}")
    ]
    if Moment.VOTER in moments and plan.cluster.system == ROCKETMQ:
        raise PlanError(f"{spec.text}: {NEEDS_OWN_NODES}")
    if moments and not elects and plan.cluster.mode != CONTROLLER:
        raise PlanError(
            f'{spec.text}: {moments[0]!r} needs groups that elect their leader: set cluster.mode = "{DLEDGER}"'
        )
    if elects and plan.cluster.system == ROCKETMQ:
        _fixed_members(spec)
    if spec.effects.has(Need.PROMOTION) and elects:
        raise PlanError(f"{spec.text}: a DLedger group elects its leader by itself; to hand over, ask for transfer")


def _offered_call(plan: Plan) -> None:
    """Raise PlanError unless the plan's brokers have the call by which it promotes a running slave."""
    is_release = plan.cluster.system == ROCKETMQ
    reconfigures = plan.cluster.promote_by == RECONFIGURE
    if is_release and not reconfigures:
        raise PlanError(
            f'cluster.promote_by = "{plan.cluster.promote_by}" is for the built-in brokers. Apache\'s brokers '
            "change their role safely by a restart only: --set cluster.promote_by=restart"
        )
    if reconfigures and not is_release:
        raise PlanError(
            f'cluster.promote_by = "{RECONFIGURE}" is for Apache\'s brokers; the built-in brokers have "call"'
        )


def _changed_group(spec: FaultSpec, plan: Plan) -> None:
    """Raise PlanError unless the load can follow a group that comes or goes."""
    load = plan.load
    if any(effects_of(text).has(Need.BROKER_GROUPS) for text in plan.nemesis.faults):
        raise PlanError(f"{spec.text} cannot be drawn; write it as a [[fault]]")
    if len(groups_of_faults(plan, Effect.ADDS_GROUP)) >= len(plan.cluster.nodes) or len(plan.cluster.nodes) < 2:
        raise PlanError(f"{spec.text}: another group must have the topic; raise cluster.groups")
    if not load.declared.is_plain or load.pops or load.readers or load.late_clients:
        raise PlanError(f"{spec.text} needs the workload queue, without pop, readers or late clients")
    if load.client == "java" and load.routing == PINNED:
        raise PlanError(f"{spec.text} needs a Java client that chooses the queues: --set load.routing=as-java")


def _fixed_members(spec: FaultSpec) -> None:
    """Raise PlanError for a change of members. The DLedger group of a release keeps the members of its
    configuration."""
    if spec.effects.changes_members:
        alternative = _REJOIN if spec.effects.has(Effect.LOSES_STORE) else _WHOLE
        raise PlanError(f"{spec.text}: Apache's DLedger group keeps the members of its configuration{alternative}")


def _registered_members(spec: FaultSpec) -> None:
    """Raise PlanError for promotions and changes of members. In mode controller, the controllers appoint masters and
    register the members."""
    if spec.effects.has(Need.PROMOTION):
        raise PlanError(
            f"{spec.text}: in mode {CONTROLLER} controllers appoint masters; to have them appoint this one, ask for "
            "transfer"
        )
    if spec.effects.changes_members:
        alternative = _REJOIN if spec.effects.has(Effect.LOSES_STORE) else ""
        raise PlanError(
            f"{spec.text}: in mode {CONTROLLER} the members of a group are those that its controllers have "
            f"registered{alternative}"
        )


# --- The changes of topics that cannot work on RocketMQ with a plan's settings and clients. Pure.


RETENTION: Final = "fileReservedTime"


def may_add_queues(plan: Plan) -> bool:
    """Return whether the plan lists or may draw a fault that gives its topic more queues, which needs pinned sends."""
    faults = (*map(spec_of, plan.fault), *plan.nemesis.faults)
    refused = refused_steps({TopicChange.PARTITIONS: "it adds queues"})
    return plan.nemesis.adaptive or any(step_refusal(fault, refused) for fault in faults)


def refused_changes(plan: Plan) -> dict[str, str]:
    """Return the changes of a topic that cannot work on RocketMQ with this plan, such as "alter:replicas", each with
    the reason."""
    reasons = {TopicChange.REPLICAS: "RocketMQ replicates whole brokers and not topics; add gives a group a member"}
    if any(RETENTION in settings_of(plan, master=master) for master in (True, False)):
        reasons[TopicChange.LIMIT] = f"it changes {RETENTION}, which the plan sets itself"
    load = plan.load
    is_java_retry = load.client == "java" and load.retries > 0
    if load.routing != PINNED or load.pops or load.client == GRPC or is_java_retry:
        reasons[TopicChange.PARTITIONS] = (
            "the client library would choose the new queue, and the lab reads only those of the plan; it needs "
            f'load.routing = "{PINNED}" and pull or push consumers, and with the Java client load.retries = 0'
        )
    return refused_steps(reasons)
