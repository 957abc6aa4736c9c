"""Which messages each consumer group has subscribed to, and how the load is divided among its topics."""

from __future__ import annotations

import numpy as np

from checkers.facts.drain import split_queue
from checkers.history.columns import History, Mask
from checkers.history.meta import Meta


def queues_of_topic(history: History, topic: str) -> list[int]:
    """Return the numbers of a topic's queues."""
    return [number for number, name in enumerate(history.queues) if split_queue(name)[0] == topic]


def unsubscribed_values(history: History, group: str) -> Mask:
    """Mark the values of the messages that a consumer group must not get: they were sent to another topic than its
    own, or its filter rejects their label. Nothing is marked in a history without subscriptions."""
    marked = np.zeros(len(history.values), dtype=bool)
    routes = history.meta.traits.routes
    if routes is None or group not in routes.groups:
        return marked
    sends = history.sends
    queues = np.where(sends.queue >= 0, sends.queue, sends.requested_queue)
    subscriptions = {subscription.topic: subscription for subscription in routes.of_group(group)}
    for topic in routes.topics:
        values = sends.value[np.isin(queues, queues_of_topic(history, topic.name))]
        subscription = subscriptions.get(topic.name)
        if subscription is None:
            marked[values] = True
        elif subscription.labels:
            labels = (topic.label_of(str(history.values[value])) for value in values.tolist())
            marked[values] = [not subscription.accepts(label) for label in labels]
    return marked


def subscribed_sends(history: History, group: str) -> Mask:
    """Mark the sends whose messages are meant for a consumer group."""
    subscribed: Mask = ~unsubscribed_values(history, group)[history.sends.value]
    return subscribed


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
    topics = _topics_of(meta, name) or [split_queue(name)[0]]
    return routes is not None and all(map(routes.is_nearly_idle, topics))


def gate_for(meta: Meta, replica_group: str, gate: float) -> float:
    """Return how many sends a gate demands of a replica group. If its topics get less than an even share of the sends,
    that is less in proportion; of a nearly idle topic, nothing."""
    routes = meta.traits.routes
    if routes is None:
        return gate
    if is_nearly_idle(meta, replica_group):
        return 0
    share = sum(map(routes.share_of, _topics_of(meta, replica_group)))
    return min(gate, float(np.ceil(gate * share * len(routes.topics))))


def _topics_of(meta: Meta, replica_group: str) -> list[str]:
    return [topic for topic, groups in meta.topics.items() if replica_group in groups]
