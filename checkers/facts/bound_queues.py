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
    """Mark those of these numbers of queues that are behind the exchange."""
    numbers = []
    for binding in _bindings(history):
        numbers += queues_of_topic(history, binding.topic)
    return np.isin(queue, numbers)


def delivering_queues(history: History, queue: Int, group: str) -> Int:
    """Return for each send the queue from which a consumer group would get it. `queue` has the sends' own."""
    for binding in _bindings(history):
        if binding.group == group and (own := queues_of_topic(history, binding.topic)):
            return np.where(is_bound(history, queue), own[0], queue)
    return queue


def storing_queues(history: History, named: Int) -> Int:
    """Return for each send a queue that must store its message: the `named` one, unless that has given up the label."""
    queue = named
    is_named_bound = np.zeros(len(named), dtype=bool)
    for binding in reversed(_bindings(history)):
        is_subscribed = subscribed_sends(history, binding.group)
        delivering = delivering_queues(history, named, binding.group)
        queue = np.where(is_subscribed, delivering, queue)
        is_named_bound |= is_subscribed & (delivering == named)
    return np.where(is_named_bound, named, queue)


def groups_sharing_sends(history: History, replica_group: str) -> list[str]:
    """Return the other replica groups whose queues were ever bound to a label of this one's. A send with that label is
    acknowledged only if all of them serve."""
    labels: dict[str, set[str]] = {}
    for binding in _bindings(history):
        periods = filter_periods(history, binding.group, binding.labels)
        for name in history.meta.topics.get(binding.topic, ()):
            labels[name] = set[str]().union(*(period.labels for period in periods))
    own_labels = labels.pop(replica_group, set())
    return [name for name in labels if labels[name] & own_labels]
