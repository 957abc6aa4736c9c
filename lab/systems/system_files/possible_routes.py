"""Limits the filters and the consumer groups of a plan to what its system file can do."""

from typing import Final

from msgspec.structs import replace

from lab.plans.plan import Plan
from lab.systems.system_files.system_file import SystemFile
from lab.workload_catalogue.declaration import BOUND, OVERLAPPING, SHARINGS, UNSHARED
from nemesis.command_lever import Removal

_METHODS_THAT_KNOW_LABELS: Final = ("create", "declare", "client", "consumer")


def with_possible_routes(file: SystemFile, plan: Plan) -> Plan:
    """Return the plan with two options limited to what the system can do: whether consumers filter messages
    (load.filters), and how several consumer groups share a topic (load.sharing).

    A topic with a retention limit gets no filters, since its checks need consumers that get all messages in order.
    """
    if not plan.load.declared.has_routes:
        return plan
    promise = file.promise(plan)
    default_sharing = UNSHARED if promise.consuming_removes else OVERLAPPING
    filters = plan.load.filters and _can_filter(file) and not promise.limits
    sharing = _usable_sharing(file, plan, promise.sharing or default_sharing, has_filters=filters)
    return replace(plan, load=replace(plan.load, filters=filters, sharing=sharing))


def _usable_sharing(file: SystemFile, plan: Plan, supported: str, *, has_filters: bool) -> str:
    """Return how consumer groups share a topic: in the plan's way or the ``supported`` one, whichever is stricter.

    `BOUND` (a queue for each group, bound to an exchange) mixes with no other way. If it cannot be used, nothing is
    shared.
    """
    stricter = max(plan.load.sharing, supported, key=SHARINGS.index)
    if BOUND not in (stricter, supported):
        return stricter
    can_use_bindings = stricter == supported and has_filters and _can_bind(file, plan)
    return BOUND if can_use_bindings else UNSHARED


def _can_bind(file: SystemFile, plan: Plan) -> bool:
    """Return whether the checks can judge copies of a message in several queues. Those of positions, partitions and
    removing commands expect each message in one queue."""
    is_plain_queue = not file.has_positions and plan.load.queues == 1
    has_removals = any(step.may_remove not in (None, Removal.NOTHING) for step in plan.fault)
    return file.has("rebind") and is_plain_queue and not has_removals


def _can_filter(file: SystemFile) -> bool:
    """Return whether the system has filtered_consumer(). An inherited one does not count in a class that makes its own
    topics or clients, since those know no labels."""
    for ancestor in type(file.system).__mro__:
        if "filtered_consumer" in vars(ancestor):
            return file.has("filtered_consumer")
        if any(name in vars(ancestor) for name in _METHODS_THAT_KNOW_LABELS):
            break
    return False
