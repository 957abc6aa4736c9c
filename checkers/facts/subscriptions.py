"""Which messages each consumer group has subscribed to, and how the load is divided among its topics."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import numpy as np

from checkers.facts.deployments import FilterPeriod, filter_periods, first_filter_change
from checkers.facts.drain import split_queue
from checkers.history.columns import NEVER, OK, History, Int, Mask
from checkers.history.meta import Meta
from checkers.workload_routes import LoadTopic, Routes, Subscription

ROUTING_NS: Final = 1_000_000_000
"""How long after its send a message may reach an exchange, if the producer waits for no confirmation."""


def queues_of_topic(history: History, topic: str) -> list[int]:
    """Return the numbers of a topic's queues."""
    return [number for number, name in enumerate(history.queues) if split_queue(name).topic == topic]


def named_queues(history: History) -> Int:
    """Return for each send the number of the queue that its answer names, or else the one that its request names."""
    sends = history.sends
    return np.where(sends.queue >= 0, sends.queue, sends.requested_queue).astype(np.int64)


def unsubscribed_values(history: History, group: str) -> Mask:
    """Mark the values of the messages that a consumer group need not get: they were sent to another topic than its
    own, or a filter that it has had since their sends rejects them. Nothing is marked without subscriptions."""
    return _rejected_values(history, group, np.any)


def forbidden_values(history: History, group: str) -> Mask:
    """Mark the messages that a consumer group must not get: they were sent to another topic than its own, or every
    filter that it has had since their sends rejects them."""
    return _rejected_values(history, group, np.all)


def _rejected_values(history: History, group: str, combine: Callable[..., Mask]) -> Mask:
    """Mark the messages that a consumer group has not subscribed to, by their topic or their label.

    Its filter may change during the run. `combine` is `np.any` if one filter since the send must reject the message,
    and `np.all` if all must.
    """
    marked = np.zeros(len(history.values), dtype=bool)
    routes = history.meta.traits.routes
    if routes is None or group not in routes.groups:
        return marked
    sends = history.sends
    queues = named_queues(history)
    for topic in routes.topics:
        of_topic = np.isin(queues, queues_of_topic(history, topic.name))
        values = sends.value[of_topic]
        subscription = routes.subscription_for(group, topic.name)
        if subscription is None:
            marked[values] = True
        elif subscription.labels:
            periods = _filters_over_time(history, routes, topic, subscription)
            rejects = _rejections_by_filter(history, topic, values, periods)
            sent = history.events.time[sends.invoked[of_topic]]
            applies = np.array([sent < period.until for period in periods])
            marked[values] = combine(rejects, axis=0, where=applies)
            if topic.name in routes.bound:  # new bindings change nothing for the messages that were routed before
                is_early = _routed_by(history)[of_topic] < first_filter_change(history, group, subscription.labels)
                marked[values[is_early]] = rejects[0, is_early]
                end_markers = sends.value[of_topic & sends.is_end_marker]
                marked[end_markers] = subscription.topic != topic.name
    return marked


def _filters_over_time(
    history: History, routes: Routes, topic: LoadTopic, subscription: Subscription
) -> list[FilterPeriod]:
    """Return the successive label filters of a subscription. They can change only for the load's first topics."""
    if topic.name in routes.first_topics:
        return filter_periods(history, subscription.group, subscription.labels)
    return [FilterPeriod(frozenset(subscription.labels), int(NEVER))]


def _rejections_by_filter(history: History, topic: LoadTopic, values: Int, filters: list[FilterPeriod]) -> Mask:
    """Return a matrix, indexed by [filter, message], that is set where the filter rejects the message's label."""
    labels = [topic.label_of(str(history.values[value])) for value in values.tolist()]
    return np.array([~np.isin(labels, list(period.labels)) for period in filters])


def _routed_by(history: History) -> Int:
    """Return for each send by when an exchange had routed its message; NEVER if it was not acknowledged."""
    sends = history.sends
    return np.where(sends.type == OK, history.events.time[sends.returned] + ROUTING_NS, NEVER)


def subscribed_sends(history: History, group: str) -> Mask:
    """Mark the sends whose messages are meant for a consumer group."""
    subscribed: Mask = ~unsubscribed_values(history, group)[history.sends.value]
    return subscribed


def are_between_filters(history: History, rows: Int) -> bool:
    """Tell whether all these sends fell into a gap between subscriptions: one consumer group had dropped their label
    from its filter, and another added it only later. So no group had to get them."""
    routes = history.meta.traits.routes
    if routes is None or any(subscribed_sends(history, group)[rows].any() for group in routes.groups):
        return False
    topic = routes.topics[0]
    unclaimed_labels = {topic.label_of(str(history.values[value])) for value in history.sends.value[rows].tolist()}
    for subscription in routes.subscriptions:
        if subscription.topic == topic.name:
            final_filter = filter_periods(history, subscription.group, subscription.labels)[-1]
            unclaimed_labels -= final_filter.labels
    return not unclaimed_labels


def member_threads(meta: Meta, group: str, topics: set[str]) -> frozenset[int] | None:
    """Return the threads of a group's members that read one of these topics; None if every consumer does."""
    routes = meta.traits.routes
    if routes is None:
        return None
    return frozenset(
        member.thread
        for member in routes.members
        if any(one.group == group and one.topic in topics for one in member.subscriptions)
    )


def is_nearly_idle(meta: Meta, name: str) -> bool:
    """Return whether the queue or the replica group with this name holds only nearly idle topics."""
    routes = meta.traits.routes
    topics = _topics_of(meta, name) or [split_queue(name).topic]
    return routes is not None and all(map(routes.is_nearly_idle, topics))


def required_sends(meta: Meta, replica_group: str, gate: float) -> float:
    """Return how many sends a replica group needs for the run to count, given the general minimum `gate`.

    The minimum is scaled down if the group's topics get less than an even share of the sends; 0 if they are nearly
    idle.
    """
    routes = meta.traits.routes
    if routes is None:
        return gate
    if is_nearly_idle(meta, replica_group):
        return 0
    share = sum(map(routes.share_of, _topics_of(meta, replica_group)))
    return min(gate, float(np.ceil(gate * share * len(routes.topics))))


def _topics_of(meta: Meta, replica_group: str) -> list[str]:
    return [topic for topic, groups in meta.topics.items() if replica_group in groups]
