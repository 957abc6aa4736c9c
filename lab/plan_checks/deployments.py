"""Checks that the steps deploy of a plan fit its consumers, groups and labels."""

import contextlib
from collections.abc import Iterable, Mapping

from lab.plans.client_behaviour import (
    consumers_have_fixed_queues,
)
from lab.plans.fault_tables import spec_of
from lab.plans.load_routes import routes_of
from lab.plans.plan import Plan
from lab.systems.registry import tested_product
from lab.workload_catalogue.declaration import BOUND, DISJOINT, OVERLAPPING, UNSHARED
from nemesis.catalogue import CatalogueError, parse
from nemesis.consumer_lever import ConsumerChange, Deployment
from nemesis.deploy import Deploy
from nemesis.effects import Effect, Need
from nemesis.moments import AtMoment
from nemesis.vocabulary import effects_of


def why_impossible(text: str, plan: Plan) -> str:
    """Return why a step such as "deploy:roll" cannot work in a plan; empty if it can, or is of another kind."""
    deployment = next(iter(_deployments([text])), None)
    if deployment is None:
        return ""
    load = plan.load
    groups = routes_of(load).groups
    if not groups:
        return 'the load has no consumer group; set load.consumers = 2 and load.handling = "5ms", or another workload'
    if deployment.group not in ("", *groups):
        return f"the load has no consumer group {deployment.group}; it has {', '.join(groups)}"
    if consumers_have_fixed_queues(plan) and effects_of(text).has(Need.REBALANCING):
        return 'pull consumers have fixed queues; set load.consume = "push"'
    planned = _deployments([*map(spec_of, plan.fault), *plan.nemesis.faults, *plan.cluster.prepare_for])
    may_grow = any(other.change is ConsumerChange.ADD for other in planned)
    if deployment.change is ConsumerChange.REMOVE and load.consumers < 2 and not may_grow:
        return "a group must keep one consumer; set load.consumers = 2, or write deploy:stop"
    if not deployment.labels:
        return ""
    return _why_no_filter(deployment, planned, tested_product(plan).with_possible_load(plan))


def _why_no_filter(deployment: Deployment, planned: list[Deployment], plan: Plan) -> str:
    """Return why a deployment cannot give its consumer group the new filter of labels; empty if it can. `planned` has
    all deployments of the plan."""
    routes = routes_of(plan.load)
    sharing = plan.load.sharing
    group = deployment.group or routes.groups[0]
    filters = {one.group: set(one.labels) for one in routes.subscriptions if one.topic in routes.first_topics}
    labels = sorted(set[str]().union(*filters.values()))
    if not labels:
        return "the messages have no labels; a filter needs a workload such as routing, on a system with filters"
    if sharing == UNSHARED:
        return "each message goes to a single group here, so no group can take over or give up a label"
    if unknown := [label for label in deployment.labels if label not in labels]:
        return f"{plan.load.topic} has no label {unknown[0]}; it has {', '.join(labels)}"
    if group not in filters:
        return f"{group} does not read {plan.load.topic} here; choose {' or '.join(filters)}"
    if sharing != OVERLAPPING and deployment.change is ConsumerChange.ADD:
        return "all members of a group have the same filter here; write deploy:roll"
    lasting = _lasting_labels(filters, (deployment, *planned), default_group=routes.groups[0])
    if sharing == DISJOINT:
        return _why_overlapping(group, deployment.labels, lasting)
    return _why_labels_must_stay(group, filters, lasting, plan)


def _why_labels_must_stay(
    group: str, filters: Mapping[str, set[str]], lasting: Mapping[str, set[str]], plan: Plan
) -> str:
    """Return why deployments take too many labels out of the consumers' filters; empty if they do not.

    By consumer group, `filters` has the initial labels, and `lasting` those that no deployment takes away.
    """
    has_queue_per_group = plan.load.sharing == BOUND
    all_labels = set[str]().union(*filters.values())
    dropped = sorted(all_labels.difference(*lasting.values()))
    if dropped and (has_queue_per_group or tested_product(plan).claims(plan).consuming_removes):
        return f"no group would keep the label {dropped[0]}, and this topic discards messages that no group wants"
    if has_queue_per_group and not lasting[group]:
        return f"{group} must keep {' or '.join(sorted(filters[group]))}, by which the lab measures its queue"
    return ""


def _lasting_labels(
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


def _deployments(texts: Iterable[str]) -> list[Deployment]:
    """Return the parsed deployments, such as ``deploy:roll``, among these faults. Malformed ones are skipped."""
    found = []
    for text in texts:
        if effects_of(text).has(Effect.CHANGES_CONSUMERS):
            with contextlib.suppress(CatalogueError):  # the check of that step reports it
                fault = parse(text).fault()
                step = fault.inner if isinstance(fault, AtMoment) else fault
                assert isinstance(step, Deploy)
                found.append(step.deployment)
    return found
