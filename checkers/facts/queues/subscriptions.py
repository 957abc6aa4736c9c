"""Works out which messages each consumer group must get and must not get, from its topics and tag filters."""

from collections.abc import Callable, Iterator
from typing import Final

import numpy as np

from checkers.declarations.workload_routes import LoadTopic, Routes, Subscription
from checkers.facts.drain import split_queue
from checkers.facts.faults.deployments import FilterPeriod, filter_periods, first_filter_change
from checkers.history.columns import NEVER, OK, History, Int, Mask
from checkers.history.meta import Meta

_FilterDecision = tuple[Int, Mask | bool]
"""The value numbers of some messages, and whether each is rejected. It overrides earlier decisions about them."""
MAX_ROUTING_DELAY_NS: Final = 1_000_000_000
"""How long after its send a message may reach an exchange, if the producer waits for no confirmation."""


def queues_of_topic(history: History, topic: str) -> list[int]:
    """Return the numbers of a topic's queues."""
    return [number for number, name in enumerate(history.queues) if split_queue(name).topic == topic]


def named_queues(history: History) -> Int:
    """Return for each send the number of the queue that its answer names, or else the one that its request names."""
    sends = history.sends
    return np.where(sends.queue >= 0, sends.queue, sends.requested_queue).astype(np.int64)


def unsubscribed_values(history: History, group: str) -> Mask:
    """Mark the messages (by value number) that a consumer group need not get: it does not subscribe to their topic, or
    at least one of its filters since the send rejects them. Nothing is marked in a run without subscriptions."""
    return _filtered_out_messages(history, group, np.any, np.full(len(history.values), NEVER))


def forbidden_values(history: History, group: str, received_at_by_value: Int) -> Mask:
    """Mark the messages that a consumer group must not get: those of topics that it does not subscribe to, and those
    that every version of its filter from the send to the first receipt rejects."""
    return _filtered_out_messages(history, group, np.all, received_at_by_value)


def _filtered_out_messages(
    history: History, group: str, combine: Callable[..., Mask], received_at_by_value: Int
) -> Mask:
    """Mark the messages that a consumer group's subscriptions filter out, by topic or by label.

    A filter may change during the run. With `combine=np.any`, a message is marked if any version from its send to its
    receipt excludes it; with `np.all`, only if every version does.
    """
    is_filtered_out = np.zeros(len(history.values), dtype=bool)
    routes = history.meta.traits.routes
    if routes is None or group not in routes.groups:
        return is_filtered_out
    for topic in routes.topics:
        messages = _TopicMessages(history, routes, topic, received_at_by_value)
        for message_indices, is_excluded in messages.rejections(group, combine):
            is_filtered_out[message_indices] = is_excluded
    return is_filtered_out


class _TopicMessages:
    """The messages that were sent to one topic. All masks have an element for each of its `values`."""

    def __init__(self, history: History, routes: Routes, topic: LoadTopic, received_at_by_value: Int) -> None:
        self._history = history
        self._routes = routes
        self._topic = topic
        self._send_rows = np.flatnonzero(np.isin(named_queues(history), queues_of_topic(history, topic.name)))
        self.values: Int = history.sends.value[self._send_rows]
        self._received_at = received_at_by_value[self.values]

    def rejections(self, group: str, combine: Callable[..., Mask]) -> Iterator[_FilterDecision]:
        """Yield pairs (message indices, is filtered out) for a consumer group and this topic. The second part is a
        mask, or one bool for all. Later pairs override earlier ones.

        The filter may change during the run. `combine` (`np.any` or `np.all`) merges the results of its versions.
        """
        subscription = self._routes.subscription_for(group, self._topic.name)
        if subscription is None:
            yield self.values, True  # not subscribed to the topic, so it rejects all
        elif subscription.labels:  # it filters by label; without a filter it rejects nothing
            yield from self._rejections_by_label(subscription, combine)

    def _rejections_by_label(
        self, subscription: Subscription, combine: Callable[..., Mask]
    ) -> Iterator[_FilterDecision]:
        """Yield pairs (messages, is rejected) under a subscription's label filter. Later pairs take precedence.

        The filter may change during the run, and each version from a send to its receipt counts. `combine` is `np.any`
        if one rejecting version suffices, and `np.all` if all must reject.
        """
        filters = _filters_over_time(self._history, self._routes, self._topic, subscription)
        rejects = _rejections_by_filter(self._history, self._topic, self.values, filters)  # [filter, message]
        yield self.values, combine(rejects, axis=0, where=self._waited_during(filters))
        # Behind an exchange, as in RabbitMQ, a message routed before any change is subject only to the first filter.
        if self._topic.name in self._routes.bound:
            yield from self._routed_and_marker_overrides(subscription, first_filter_rejects=rejects[0])

    def _waited_during(self, filters: list[FilterPeriod]) -> Mask:
        """Return a matrix, indexed by [filter, message], of the filters in force between send and receipt."""
        sent_at = self._history.events.time[self._history.sends.invoked[self._send_rows]]
        return np.array([(sent_at < period.until) & (period.since <= self._received_at) for period in filters])

    def _routed_and_marker_overrides(
        self, subscription: Subscription, first_filter_rejects: Mask
    ) -> Iterator[_FilterDecision]:
        """Yield (messages, is rejected) for two exceptions to label filtering in a queue behind a RabbitMQ-style
        exchange. The second part is a mask, or one bool for all."""
        # An exchange filters when it routes, so a later change of the filter does not affect a routed message.
        changed_at = first_filter_change(self._history, subscription.group, subscription.labels)
        was_routed_before = _latest_routing_times(self._history)[self._send_rows] < changed_at
        yield self.values[was_routed_before], first_filter_rejects[was_routed_before]
        # The lab's end markers have no label, and reach only the subscribers of the topic that they were sent to.
        is_end_marker = self._history.sends.is_end_marker[self._send_rows]
        yield self.values[is_end_marker], subscription.topic != self._topic.name


def _filters_over_time(
    history: History, routes: Routes, topic: LoadTopic, subscription: Subscription
) -> list[FilterPeriod]:
    """Return the successive label filters of a subscription, each with the time until which it applied. A plan can
    change only the filters of `routes.first_topics`; any other topic has one filter for the whole run."""
    if topic.name in routes.first_topics:
        return filter_periods(history, subscription.group, subscription.labels)
    return [FilterPeriod(frozenset(subscription.labels), int(NEVER))]


def _rejections_by_filter(history: History, topic: LoadTopic, values: Int, filters: list[FilterPeriod]) -> Mask:
    """Return a matrix, indexed by [filter, message], that is set where the filter rejects the message's label."""
    labels = [topic.label_of(str(history.values[value])) for value in values.tolist()]
    return np.array([~np.isin(labels, list(period.labels)) for period in filters])


def _latest_routing_times(history: History) -> Int:
    """Return for each send the latest time at which an exchange routed its message; NEVER if the send did not succeed.

    A producer may not wait for a confirmation, so routing can take until `MAX_ROUTING_DELAY_NS` after the send returns.
    """
    sends = history.sends
    return np.where(sends.type == OK, history.events.time[sends.returned] + MAX_ROUTING_DELAY_NS, NEVER)


def subscribed_sends(history: History, group: str) -> Mask:
    """Mark the sends whose messages are meant for a consumer group."""
    subscribed: Mask = ~unsubscribed_values(history, group)[history.sends.value]
    return subscribed


def are_between_filters(history: History, rows: Int) -> bool:
    """Tell whether these sends fell into a gap between subscriptions: no consumer group had to get them, although each
    of their labels is in some group's filter at the end. A label is a message's tag or routing key."""
    routes = history.meta.traits.routes  # the workload's topics and subscriptions
    if routes is None or any(subscribed_sends(history, group)[rows].any() for group in routes.groups):
        return False
    topic = routes.topics[0]  # the one whose filters can change
    labels = {topic.label_of(str(history.values[value])) for value in history.sends.value[rows].tolist()}
    return labels <= _finally_subscribed_labels(history, routes, topic)


def _finally_subscribed_labels(history: History, routes: Routes, topic: LoadTopic) -> set[str]:
    """Return the labels of a topic that are in the last filter of any consumer group."""
    labels: set[str] = set()
    for subscription in routes.subscriptions:
        if subscription.topic == topic.name:
            labels |= filter_periods(history, subscription.group, subscription.labels)[-1].labels
    return labels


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
    """Tell whether the plan sends hardly anything to the topics of the replica group or the queue with this name."""
    topic_plan = meta.traits.routes
    if topic_plan is None:
        return False
    group_topics = _topics_of(meta, replica_group=name)
    if group_topics:
        return all(topic_plan.is_nearly_idle(topic) for topic in group_topics)
    return topic_plan.is_nearly_idle(split_queue(name).topic)  # no group has this name, so it is a queue


def required_sends(meta: Meta, replica_group: str, gate: float) -> float:
    """Return how many sends a replica group needs for the run to count.

    The usual minimum, `gate`, is scaled down if the group's topics together get less of the load than one average
    topic. A group that is planned to be nearly idle needs none.
    """
    topic_plan = meta.traits.routes
    if topic_plan is None:
        return gate
    if is_nearly_idle(meta, replica_group):
        return 0
    group_share = sum(topic_plan.share_of(topic) for topic in _topics_of(meta, replica_group))
    scaled = gate * group_share * len(topic_plan.topics)  # the share of an average topic is 1 / len(topics)
    return min(gate, float(np.ceil(scaled)))


def _topics_of(meta: Meta, replica_group: str) -> list[str]:
    """Return the topics that have queues on a replica group."""
    return [topic for topic, groups in meta.topics.items() if replica_group in groups]
