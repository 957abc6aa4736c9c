"""Fits the topics and subscriptions that a workload declares to the names and the system of a plan. Pure."""

from collections.abc import Sequence
from functools import lru_cache

from msgspec.structs import replace

from checkers.workload_routes import LoadTopic, Routes, Subscription
from lab.plans.plan import Load
from lab.workload_catalogue.declaration import BOUND, DISJOINT, OF_PLAN, OVERLAPPING


@lru_cache(maxsize=16)
def routes_of(load: Load) -> Routes:
    """Return the topics and subscriptions of a load, under the names that the brokers know."""
    has_filters = load.filters and load.consumes
    routes = _possible_routes(load, has_filters=has_filters)
    topics = [
        replace(topic, name=_joined(load.topic, topic.name), labels=topic.labels if has_filters else ())
        for topic in routes.topics
    ]
    subscriptions = [
        Subscription(
            group=_joined(load.group, one.group),
            topic=_joined(load.topic, one.topic),
            labels=one.labels if has_filters else (),
        )
        for one in routes.subscriptions
    ]
    bound = tuple(_joined(load.topic, name) for name in routes.bound)
    return Routes(topics=tuple(topics), subscriptions=tuple(subscriptions), bound=bound)


def _possible_routes(load: Load, *, has_filters: bool) -> Routes:
    """Return the workload's topics and subscriptions, reduced to the way in which consumer groups can share a topic
    on this system (`load.sharing`)."""
    routes = load.declared.routes
    if not load.consumes:
        routes = replace(routes, subscriptions=())
    if load.sharing == BOUND and has_filters and routes.topics[0].labels:
        return _with_bound_queues(routes)
    if load.sharing == OVERLAPPING:
        return routes
    routes = _without_overlaps(routes)
    if load.sharing == DISJOINT and has_filters:
        return routes
    return _with_one_group_per_topic(routes)


def _joined(*names: str) -> str:
    """Join names with dashes, leaving out the placeholder for the plan's own topic or group."""
    return "-".join(name for name in names if name != OF_PLAN)


def _with_bound_queues(routes: Routes) -> Routes:
    """Return the routes in which the first topic is an exchange, with a queue for each of its groups."""
    exchange = routes.topics[0].name
    queue_count = sum(subscription.topic == exchange for subscription in routes.subscriptions)
    split_routes = _with_one_group_per_topic(routes)
    queues = split_routes.topic_names[:queue_count]  # the parts of the first topic come first
    return replace(split_routes, bound=tuple(queues))


def _without_overlaps(routes: Routes) -> Routes:
    """Return the routes in which each message goes only to the first group that subscribes to it."""
    # A topic without labels counts as having the single label "", which no filter keeps.
    free_labels = {topic.name: list(topic.labels or [""]) for topic in routes.topics}
    kept = []
    for subscription in routes.subscriptions:
        free = free_labels[subscription.topic]
        taken = [label for label in free if subscription.accepts(label)]
        if taken:
            real_labels = tuple(label for label in taken if label)
            kept.append(replace(subscription, labels=real_labels))
            free_labels[subscription.topic] = [label for label in free if label not in taken]
    return replace(routes, subscriptions=tuple(kept))


def _with_one_group_per_topic(routes: Routes) -> Routes:
    """Split each topic that several consumer groups read into one topic for each group, and point the subscriptions at
    the new topics."""
    topics: list[LoadTopic] = []
    subscriptions: list[Subscription] = []
    for topic in routes.topics:
        readers = [one for one in routes.subscriptions if one.topic == topic.name]
        parts = _parts_of(topic, readers) if len(readers) > 1 else [topic]
        topics += parts
        subscriptions += (replace(reader, topic=part.name) for reader, part in zip(readers, parts, strict=False))
    return Routes(topics=tuple(topics), subscriptions=tuple(subscriptions))


def _parts_of(topic: LoadTopic, readers: Sequence[Subscription]) -> list[LoadTopic]:
    """Split a topic into one for each subscription, and divide its share of the sends by their numbers of labels. The
    first part keeps the name."""
    parts: list[LoadTopic] = []
    label_count = sum(len(reader.labels) for reader in readers)
    for reader in readers:
        name = _joined(topic.name, reader.group) if parts else topic.name
        weight = max(1, topic.weight * len(reader.labels) // label_count)
        parts.append(LoadTopic(name=name, weight=weight, labels=reader.labels))
    return parts
