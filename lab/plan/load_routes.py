"""Works out which topics a run's clients send to and subscribe to, under the names that the brokers know. Pure."""

from collections.abc import Sequence
from functools import lru_cache
from typing import Final

from msgspec.structs import replace

from checkers.declarations.workload_routes import LoadTopic, Routes, Subscription
from lab.plan.plan import Load
from lab.plan.workload_catalogue import BOUND, DISJOINT, OF_PLAN, OVERLAPPING

_UNLABELLED: Final = ""
"""Stands for all messages of a topic without labels."""


@lru_cache(maxsize=16)
def routes_of(load: Load) -> Routes:
    """Return the topics and subscriptions of a load, under the names that the brokers know.

    They have message labels (tags) only if the load has consumers that filter by label.
    """
    has_filters = load.filters and load.consumes
    routes = _with_full_names(_supported_routes(load, has_filters=has_filters), load)
    return routes if has_filters else _without_labels(routes)


def _with_full_names(routes: Routes, load: Load) -> Routes:
    """Return the topics and subscriptions with the load's topic and consumer group as prefixes of their names."""
    topics = [replace(topic, name=_dashed_name(load.topic, topic.name)) for topic in routes.topics]
    subscriptions = [
        Subscription(
            group=_dashed_name(load.group, one.group), topic=_dashed_name(load.topic, one.topic), labels=one.labels
        )
        for one in routes.subscriptions
    ]
    queues_of_exchange = [_dashed_name(load.topic, name) for name in routes.bound]
    return Routes(topics=tuple(topics), subscriptions=tuple(subscriptions), bound=tuple(queues_of_exchange))


def _without_labels(routes: Routes) -> Routes:
    """Return the topics and subscriptions without the message labels (tags) by which consumers filter."""
    topics = tuple(replace(topic, labels=()) for topic in routes.topics)
    subscriptions = tuple(replace(subscription, labels=()) for subscription in routes.subscriptions)
    return replace(routes, topics=topics, subscriptions=subscriptions)


def _supported_routes(load: Load, *, has_filters: bool) -> Routes:
    """Return the workload's topics and subscriptions, reduced to how consumer groups can share a topic on this system.

    `has_filters` says whether consumers select messages by label (tag). `BOUND` and `DISJOINT` need that to divide a
    topic's messages among the groups.
    """
    # A load without consumers has no subscriptions.
    routes = load.declared.routes if load.consumes else replace(load.declared.routes, subscriptions=())
    if load.sharing == OVERLAPPING:  # several groups may get the same message
        return routes
    if load.sharing == BOUND and has_filters and routes.topics[0].labels:  # an exchange routes the main topic by label
        return _with_bound_queues(routes)
    if load.sharing == DISJOINT and has_filters:  # groups may share a topic, but no message
        return _without_overlaps(routes)
    return _with_one_group_per_topic(_without_overlaps(routes))  # no sharing: each group gets its own topic


def _dashed_name(*names: str) -> str:
    """Join names with dashes, leaving out the placeholder for the plan's own topic or group."""
    return "-".join(name for name in names if name != OF_PLAN)


def _with_bound_queues(routes: Routes) -> Routes:
    """Replace the first topic by an AMQP exchange with one queue for each consumer group that subscribes to it.

    `Routes` lists each queue as a topic, and names in `bound` those that are bound to the exchange.
    """
    exchange = routes.topics[0].name
    queue_count = sum(subscription.topic == exchange for subscription in routes.subscriptions)
    split_routes = _with_one_group_per_topic(routes)  # splits topics in order, so these queues come first
    return replace(split_routes, bound=tuple(split_routes.topic_names[:queue_count]))


def _without_overlaps(routes: Routes) -> Routes:
    """Narrow the subscriptions so that each message label (tag) goes only to the first one that accepts it."""
    unclaimed_by_topic = {topic.name: list(topic.labels or [_UNLABELLED]) for topic in routes.topics}
    narrowed = []
    for subscription in routes.subscriptions:
        unclaimed = unclaimed_by_topic[subscription.topic]
        claimed = [label for label in unclaimed if subscription.accepts(label)]
        if claimed:
            narrowed.append(_with_filter(subscription, claimed))
            unclaimed_by_topic[subscription.topic] = [label for label in unclaimed if label not in claimed]
    return replace(routes, subscriptions=tuple(narrowed))


def _with_filter(subscription: Subscription, labels: Sequence[str]) -> Subscription:
    """Return a subscription to these message labels. For unlabelled messages its filter is empty, and accepts all."""
    return replace(subscription, labels=tuple(label for label in labels if label != _UNLABELLED))


def _with_one_group_per_topic(routes: Routes) -> Routes:
    """Give each consumer group its own topic: split the shared topics, and point the subscriptions at the parts."""
    topics: list[LoadTopic] = []
    subscriptions: list[Subscription] = []
    for topic in routes.topics:
        readers = [one for one in routes.subscriptions if one.topic == topic.name]  # one for each consumer group
        parts = _split_topic(topic, readers) if len(readers) > 1 else [topic]
        topics += parts
        # There is one part for each reader, in order. Only a topic without readers has a part left over.
        subscriptions += (replace(reader, topic=part.name) for reader, part in zip(readers, parts, strict=False))
    return Routes(topics=tuple(topics), subscriptions=tuple(subscriptions))


def _split_topic(topic: LoadTopic, readers: Sequence[Subscription]) -> list[LoadTopic]:
    """Split a topic into one topic for each subscription (`readers`). The first keeps the original name.

    The topic's share of the sends (`weight`) is divided in proportion to how many labels (tags) each one subscribes to.
    """
    parts: list[LoadTopic] = []
    label_count = sum(len(reader.labels) for reader in readers)
    for reader in readers:
        name = _dashed_name(topic.name, reader.group) if parts else topic.name  # `parts` is empty for the first
        weight = max(1, topic.weight * len(reader.labels) // label_count)
        parts.append(LoadTopic(name=name, weight=weight, labels=reader.labels))
    return parts
