"""Reduces a test plan's message filters and consumer groups to those that the broker's adapter supports."""

from typing import Final

from msgspec.structs import replace

from lab.plan.plan import Plan
from lab.plan.workload_catalogue import BOUND, OVERLAPPING, SHARINGS, UNSHARED
from lab.systems.system_files.api import Promise
from lab.systems.system_files.system_file import SystemFile
from nemesis.injectors.custom_injectors import Removal

_TOPIC_AND_CLIENT_FACTORIES: Final = ("create", "declare", "client", "consumer")


def with_possible_routes(file: SystemFile, plan: Plan) -> Plan:
    """Return the plan with its subscription options reduced to what the system supports.

    ``load.filters`` says whether consumers filter messages, and ``load.sharing`` how consumer groups share a topic.
    """
    if not plan.load.declared.has_routes:  # this workload uses neither option
        return plan
    promise = file.promise(plan)  # the system's declared guarantees
    has_retention_limit = bool(promise.limits)  # checking retention needs unfiltered consumers
    filters = plan.load.filters and _can_filter(file) and not has_retention_limit
    sharing = _usable_sharing(file, plan, _supported_sharing(promise), has_filters=filters)
    return replace(plan, load=replace(plan.load, filters=filters, sharing=sharing))


def _supported_sharing(promise: Promise) -> str:
    """Return how consumer groups can share a topic, as the system declares it (``promise``).

    By default, several groups can get the same message (`OVERLAPPING`), unless consuming removes it.
    """
    default = UNSHARED if promise.consuming_removes else OVERLAPPING
    return promise.sharing or default


def _usable_sharing(file: SystemFile, plan: Plan, supported: str, *, has_filters: bool) -> str:
    """Return a mode in which consumer groups can share a topic, given the plan's mode and the system's (``supported``).

    Normally the stricter mode wins. `BOUND` (each group binds its own queue to an exchange) works only if both sides
    allow it; otherwise the groups share no topic (`UNSHARED`).
    """
    stricter = max(plan.load.sharing, supported, key=SHARINGS.index)  # overlapping < bound < disjoint < unshared
    if stricter == supported == BOUND:  # the system shares by bindings, and the plan allows that
        return BOUND if has_filters and _can_bind(file, plan) else UNSHARED  # the filters are the binding keys
    if BOUND in (stricter, supported):  # one side needs bindings, and the other rules them out
        return UNSHARED
    return stricter


def _can_bind(file: SystemFile, plan: Plan) -> bool:
    """Return whether each consumer group can get its own queue, bound to an exchange by the system's rebind().

    A message is then in several queues. That rules out offsets (positions), partitions, and steps that remove messages,
    since their checks expect each message in only one queue.
    """
    is_plain_queue = not file.has_positions and plan.load.queues == 1
    has_removals = any(step.may_remove not in (None, Removal.NOTHING) for step in plan.fault)
    return file.has("rebind") and is_plain_queue and not has_removals


def _can_filter(file: SystemFile) -> bool:
    """Return whether the system has a usable filtered_consumer().

    An inherited one is not usable if a subclass overrides how topics or clients are made, which may break filters.
    """
    for cls in type(file.system).__mro__:
        defined_here = vars(cls)
        if "filtered_consumer" in defined_here:
            return file.has("filtered_consumer")  # it may be set to None
        if any(name in defined_here for name in _TOPIC_AND_CLIENT_FACTORIES):
            return False
    return False
