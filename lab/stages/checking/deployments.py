"""Validates a test plan's ``deploy:`` actions, which stop, add or restart consumers, against its consumer groups."""

import contextlib
from collections.abc import Iterable, Mapping

from lab.plan.client_behaviour import (
    consumers_have_fixed_queues,
)
from lab.plan.fault_tables import spec_of
from lab.plan.load_routes import routes_of
from lab.plan.plan import Load, Plan
from lab.plan.workload_catalogue import BOUND, DISJOINT, OVERLAPPING, UNSHARED
from lab.systems.registry import driver_of
from nemesis.catalogue import CatalogueError, parse
from nemesis.effects import Effect, Need
from nemesis.injectors.consumer_deployments import ConsumerChange, Deployment
from nemesis.timing.moments import AtMoment
from nemesis.vocabulary import effects_of
lazy from nemesis.clients.deploy import Deploy


def why_impossible(text: str, plan: Plan) -> str:
    """Return why a step such as "deploy:roll" cannot work in a plan; empty if it can, or is of another kind."""
    parsed = _parse_deployments([text])
    if not parsed:
        return ""
    deployment = parsed[0]
    return (
        _why_no_group(deployment, plan.load)
        or _why_no_rebalancing(text, plan)
        or _why_no_removal(deployment, plan)
        or _why_filter_cannot_change(deployment, plan)
    )


def _why_no_group(deployment: Deployment, load: Load) -> str:
    """Return a message if the load lacks the consumer group that a deployment changes; else empty."""
    groups = routes_of(load).groups
    if not groups:
        return 'the load has no consumer group; set load.consumers = 2 and load.handling = "5ms", or another workload'
    if deployment.group and deployment.group not in groups:
        return f"the load has no consumer group {deployment.group}; it has {', '.join(groups)}"
    return ""


def _why_no_rebalancing(step: str, plan: Plan) -> str:
    """Return a message if a step needs the consumers to rebalance, and they cannot; else empty."""
    if consumers_have_fixed_queues(plan) and effects_of(step).has(Need.REBALANCING):
        return 'pull consumers have fixed queues; set load.consume = "push"'
    return ""


def _why_no_removal(deployment: Deployment, plan: Plan) -> str:
    """Return a message if a deployment would remove the only consumer of a group; else empty."""
    may_grow = any(other.change is ConsumerChange.ADD for other in _planned_deployments(plan))
    if deployment.change is ConsumerChange.REMOVE and plan.load.consumers < 2 and not may_grow:
        return "a group must keep one consumer; set load.consumers = 2, or write deploy:stop"
    return ""


def _planned_deployments(plan: Plan) -> list[Deployment]:
    """Return the consumer deployments, such as ``deploy:roll``, that a plan may carry out.

    They are written like faults: as scheduled steps (`fault`), among the random faults (`nemesis`), or in
    `prepare_for`.
    """
    return _parse_deployments([*map(spec_of, plan.fault), *plan.nemesis.faults, *plan.cluster.prepare_for])


def _why_filter_cannot_change(deployment: Deployment, plan: Plan) -> str:
    """Return why newly deployed consumers cannot switch to another filter; "" if they can or keep the old one.

    A filter is the set of message tags (`labels`) that a consumer subscribes to.
    """
    if not deployment.labels:
        return ""
    supported_plan = driver_of(plan).with_possible_load(plan)  # reduced to the filters that this system supports
    return (
        _why_labels_unavailable(deployment.labels, supported_plan.load)
        or _why_group_cannot_change(deployment, supported_plan.load)
        or _why_filters_conflict(deployment, _planned_deployments(plan), supported_plan)
    )


def _initial_filters(load: Load) -> dict[str, set[str]]:
    """Return for each consumer group of the load's main topic the message labels (tags) that it subscribes to."""
    routes = routes_of(load)
    return {one.group: set(one.labels) for one in routes.subscriptions if one.topic in routes.first_topics}


def _all_labels(labels_by_group: Mapping[str, set[str]]) -> set[str]:
    """Return the message labels (tags) to which at least one consumer group subscribes."""
    return {label for labels in labels_by_group.values() for label in labels}


def _why_labels_unavailable(wanted: Iterable[str], load: Load) -> str:
    """Return why no consumer group can subscribe to these message labels (tags); empty if one can."""
    existing = sorted(_all_labels(_initial_filters(load)))
    if not existing:
        return "the messages have no labels; a filter needs a workload such as routing, on a system with filters"
    if load.sharing == UNSHARED:
        return "each message goes to a single group here, so no group can take over or give up a label"
    if unknown := [label for label in wanted if label not in existing]:
        return f"{load.topic} has no label {unknown[0]}; it has {', '.join(existing)}"
    return ""


def _why_group_cannot_change(deployment: Deployment, load: Load) -> str:
    """Return why a deployment's consumer group, by default the first, cannot get a new filter; empty if it can."""
    group = deployment.group or routes_of(load).groups[0]
    reading_groups = list(_initial_filters(load))  # the keys of {consumer group: filter}
    if group not in reading_groups:
        return f"{group} does not read {load.topic} here; choose {' or '.join(reading_groups)}"
    # An added member would run beside members with the old filter, whereas deploy:roll replaces them all.
    if load.sharing != OVERLAPPING and deployment.change is ConsumerChange.ADD:
        return "all members of a group have the same filter here; write deploy:roll"
    return ""


def _why_filters_conflict(deployment: Deployment, others: list[Deployment], plan: Plan) -> str:
    """Return why a consumer group cannot switch to the message labels (tags) of this `deployment`; "" if it can.

    The `others` change subscriptions too. `always_kept` has for each group the labels that no deployment takes away.
    """
    default_group = routes_of(plan.load).groups[0]
    group = deployment.group or default_group
    initial = _initial_filters(plan.load)  # {consumer group: labels that it subscribes to}
    always_kept = _labels_kept_by_group(initial, (deployment, *others), default_group)
    if plan.load.sharing == DISJOINT:  # a work queue: no two groups may have the same label
        return _why_overlapping(group, deployment.labels, always_kept)
    return _why_labels_must_stay(group, initial, always_kept, plan)  # elsewhere, only giving up a label can be wrong


def _why_labels_must_stay(group: str, initial: Mapping[str, set[str]], kept: Mapping[str, set[str]], plan: Plan) -> str:
    """Return why consumers must not narrow their subscriptions from `initial` to `kept`; "" if they may.

    Both map each consumer group to message labels (tags). There are two rules:
    1. If the topic discards messages without a subscriber, some group must keep each label.
    2. If `group` has its own queue, it must keep at least one of its labels, so that the queue always gets messages.
    """
    dropped = _all_labels(initial) - _all_labels(kept)
    if dropped and _discards_unwanted_messages(plan):
        return f"no group would keep the label {min(dropped)}, and this topic discards messages that no group wants"
    has_own_queue = plan.load.sharing == BOUND  # bound to an exchange, as in RabbitMQ
    if has_own_queue and not kept[group]:
        return f"{group} must keep {' or '.join(sorted(initial[group]))}, by which the lab measures its queue"
    return ""


def _discards_unwanted_messages(plan: Plan) -> bool:
    """Return whether the topic keeps messages only for subscribers: it is an exchange, or consuming deletes them."""
    is_exchange = plan.load.sharing == BOUND
    return is_exchange or driver_of(plan).claims(plan).consuming_removes


def _labels_kept_by_group(
    filters: Mapping[str, set[str]], deployments: Iterable[Deployment], default_group: str
) -> dict[str, set[str]]:
    """Return for each consumer group the labels of its initial filter that none of the deployments takes away."""
    lasting = {group: set(labels) for group, labels in filters.items()}
    for deployment in deployments:
        group = deployment.group or default_group
        if deployment.labels and group in lasting:
            lasting[group].intersection_update(deployment.labels)
    return lasting


def _why_overlapping(group: str, labels: Iterable[str], labels_by_group: Mapping[str, set[str]]) -> str:
    """Return why a group of a work queue cannot have these labels; empty if no other group keeps one of them."""
    for other, other_labels in labels_by_group.items():
        if other == group:
            continue
        shared = sorted(other_labels.intersection(labels))
        if shared:
            return (
                f"the filters of a work queue must not overlap, and {other} has the label {shared[0]}; "
                "leave it out, or first roll that group onto a filter without it"
            )
    return ""


def _parse_deployments(texts: Iterable[str]) -> list[Deployment]:
    """Return the parsed deployments, such as ``deploy:roll``, among these faults. Malformed ones are skipped."""
    found = []
    for text in texts:
        if effects_of(text).has(Effect.CHANGES_CONSUMERS):
            with contextlib.suppress(CatalogueError):  # the check of that step reports it
                fault = parse(text).fault()
                step = fault.inner if isinstance(fault, AtMoment) else fault  # unwraps a `when=` trigger
                assert isinstance(step, Deploy)
                found.append(step.deployment)
    return found
