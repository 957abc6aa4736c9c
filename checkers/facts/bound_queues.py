"""Which queues have a message, where an exchange copies it to each queue that is bound to its label.

A send names only one of them. In a load without bound queues, that is the only one.
"""

from __future__ import annotations

import numpy as np

from checkers.facts.deployments import filter_periods
from checkers.facts.subscriptions import queues_of_topic, subscribed_sends
from checkers.history.columns import History, Int, Mask
from checkers.workload_routes import Subscription


def _bindings(history: History) -> list[Subscription]:
    """Return the subscription of each bound queue."""
    routes = history.meta.traits.routes
    return [] if routes is None else [one for one in routes.subscriptions if one.topic in routes.bound]


def is_bound(history: History, queue: Int) -> Mask:
    """Tell for each queue number in the array `queue` whether that queue is bound to the exchange, as in RabbitMQ."""
    numbers = []
    for binding in _bindings(history):
        numbers += queues_of_topic(history, binding.topic)
    return np.isin(queue, numbers)


def delivering_queues(history: History, queue: Int, group: str) -> Int:
    """Return for each send the number of the queue from which a consumer group would get its message.

    That is the queue that the send names (in the array `queue`), unless an exchange copies it to the group's own queue.
    """
    for binding in _bindings(history):
        if binding.group == group and (own := queues_of_topic(history, binding.topic)):
            return np.where(is_bound(history, queue), own[0], queue)
    return queue


def storing_queues(history: History, named: Int) -> Int:
    """Return for each send the number of a queue that must store its message.

    That is the queue that the send has `named`. If that one is no longer bound to the message's label (routing key), it
    is the first queue that is.
    """
    first_bound_queue = named
    is_named_still_bound = np.zeros(len(named), dtype=bool)
    for binding in reversed(_bindings(history)):
        matches_binding = subscribed_sends(history, binding.group)
        binding_queue = delivering_queues(history, named, binding.group)
        first_bound_queue = np.where(matches_binding, binding_queue, first_bound_queue)
        is_named_still_bound |= matches_binding & (binding_queue == named)
    return np.where(is_named_still_bound, named, first_bound_queue)


def groups_sharing_sends(history: History, replica_group: str) -> list[str]:
    """Return the other replica groups that get copies of this group's messages, because their queues were at some time
    bound to the same label (routing key). Such a send is acknowledged only if all of them serve."""
    labels_by_group: dict[str, set[str]] = {}
    for binding in _bindings(history):
        periods = filter_periods(history, binding.group, binding.labels)
        for group in history.meta.topics.get(binding.topic, ()):
            labels_by_group[group] = set[str]().union(*(period.labels for period in periods))
    own_labels = labels_by_group.pop(replica_group, set())
    return [group for group in labels_by_group if labels_by_group[group] & own_labels]
