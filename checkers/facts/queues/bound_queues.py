"""Works out which queues must have a message when an exchange copies it to all bound queues, as in RabbitMQ.

A send names only one of them. In a load without bound queues, that is the only one.
"""

from collections.abc import Iterator

import numpy as np

from checkers.declarations.workload_routes import Subscription
from checkers.facts.faults.deployments import filter_periods
from checkers.facts.queues.subscriptions import queues_of_topic, subscribed_sends
from checkers.history.columns import History, Int, Mask


def _bindings(history: History) -> list[Subscription]:
    """Return the bindings of a RabbitMQ-style exchange; [] if the workload has no exchange.

    The workload models each queue behind the exchange as a topic (listed in `routes.bound`), and the queue's binding as
    the subscription to that topic.
    """
    routes = history.meta.traits.routes
    return [] if routes is None else [binding for binding in routes.subscriptions if binding.topic in routes.bound]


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
    own_queue = _bound_queue_of(history, group)
    if own_queue is None:
        return queue
    goes_through_exchange = is_bound(history, queue)
    return np.where(goes_through_exchange, own_queue, queue)


def _bound_queue_of(history: History, consumer_group: str) -> int | None:
    """Return the number of the first queue that is bound to the exchange for a consumer group, or None."""
    topics = (binding.topic for binding in _bindings(history) if binding.group == consumer_group)
    return next((queue for topic in topics for queue in queues_of_topic(history, topic)), None)


def storing_queues(history: History, named: Int) -> Int:
    """Return for each send the number of a queue that must store its message, where an exchange routes messages.

    `named` has the queue that each send addressed. If that queue is no longer bound to the message's routing key, the
    first queue with a matching binding takes its place.
    """
    first_match = named
    is_named_still_bound = np.zeros(len(named), dtype=bool)
    for is_routed, destination in _routes_last_to_first(history, named):
        first_match = np.where(is_routed, destination, first_match)  # earlier bindings overwrite later ones
        is_named_still_bound |= is_routed & (destination == named)
    return np.where(is_named_still_bound, named, first_match)


def _routes_last_to_first(history: History, queue_by_send: Int) -> Iterator[tuple[Mask, Int]]:
    """Yield for each binding of the exchange which sends match it, and to which queue it would route each send.

    The last binding comes first, so that the first match wins when the caller overwrites earlier results.
    """
    for binding in reversed(_bindings(history)):
        consumer_group = binding.group
        yield subscribed_sends(history, consumer_group), delivering_queues(history, queue_by_send, consumer_group)


def groups_sharing_sends(history: History, replica_group: str) -> list[str]:
    """Return the other replica groups that get copies of this group's messages, because their queues were at some time
    bound to the same label (routing key). Such a send is acknowledged only if all of them serve."""
    labels_by_group = _labels_by_replica_group(history)
    own_labels = labels_by_group.pop(replica_group, set())
    return [group for group, labels in labels_by_group.items() if labels & own_labels]


def _labels_by_replica_group(history: History) -> dict[str, set[str]]:
    """Return for each replica group that stores bound queues the labels (routing keys) that they ever had."""
    labels_by_group: dict[str, set[str]] = {}
    for binding in _bindings(history):
        for group in history.meta.topics.get(binding.topic, ()):
            labels_by_group.setdefault(group, set()).update(_all_labels(history, binding))
    return labels_by_group


def _all_labels(history: History, binding: Subscription) -> set[str]:
    """Return the labels (routing keys) that a binding had at any time of the run."""
    periods = filter_periods(history, binding.group, first_labels=binding.labels)
    return {label for period in periods for label in period.labels}
