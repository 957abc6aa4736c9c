"""Types for the topics that a run sends to, the tags of its messages, and what each consumer group subscribes to."""

import zlib
from typing import Final

import msgspec

NEARLY_IDLE_SHARE: Final = 0.05
"""A topic with a smaller share of the sends is nearly idle: a pause between its messages shows nothing."""


class LoadTopic(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A topic under load. It gets `weight` sends for each one that a topic of weight 1 gets."""

    name: str
    weight: int = 1
    labels: tuple[str, ...] = ()

    def label_of(self, value: str) -> str:
        """Return the label of the message with the value `run/thread/counter`; empty in a topic without labels.

        Producers and checks both use this rule, so it is a part of the history's format.
        """
        if not self.labels:
            return ""
        without_run = value.partition("/")[2]
        return self.labels[zlib.crc32(without_run.encode()) % len(self.labels)]


class Subscription(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A consumer group asks for the messages of a topic that have one of these labels; without labels, for all."""

    group: str
    topic: str
    labels: tuple[str, ...] = ()

    def accepts(self, label: str) -> bool:
        """Return whether the filter lets a message with this label pass."""
        return not self.labels or label in self.labels


class GroupMember(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The client thread of a consumer, and the subscriptions with which it joins its group."""

    thread: int
    subscriptions: tuple[Subscription, ...]
    is_spare: bool = False  # it joins only if a step adds it


class Routes(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Where the messages of a load go. Faults aim at the leaders of the first topic. Only a history has `members`.

    The topics in `bound` are queues behind one exchange, and stand for the first topic together. Each has one group,
    whose filter is its bindings. A message for one of them also goes to the others that are bound to its label. An end
    marker has no label there, and goes to its own queue alone.
    """

    topics: tuple[LoadTopic, ...]
    subscriptions: tuple[Subscription, ...] = ()
    members: tuple[GroupMember, ...] = ()
    bound: tuple[str, ...] = ()

    @property
    def first_topics(self) -> tuple[str, ...]:
        """The topics whose filters a plan may change: the queues behind the exchange (`bound`), or else only the first
        topic."""
        return self.bound or (self.topics[0].name,)

    @property
    def topic_names(self) -> list[str]:
        """The names of all topics."""
        return [topic.name for topic in self.topics]

    @property
    def groups(self) -> list[str]:
        """The names of all consumer groups."""
        return list(dict.fromkeys(subscription.group for subscription in self.subscriptions))

    def of_group(self, group: str) -> tuple[Subscription, ...]:
        """Return the subscriptions of a consumer group, one for each of its topics."""
        return tuple(subscription for subscription in self.subscriptions if subscription.group == group)

    def subscription_for(self, group: str, topic: str) -> Subscription | None:
        """Return the subscription through which a group can get the messages that are sent to a topic, if any. The
        topics in `bound` are queues behind one exchange, so a subscription to any of them counts."""
        sources = self.bound if topic in self.bound else (topic,)
        return next((one for one in self.of_group(group) if one.topic in sources), None)

    def filters_of_members(self, group: str) -> dict[int, tuple[str, ...]]:
        """Return {client thread: labels in its initial filter for the first topic} for a consumer group. Spare members
        are left out, since they do not join at the start."""
        filters = {}
        for member in self.members:
            if member.is_spare:
                continue
            for subscription in member.subscriptions:
                if subscription.group == group and subscription.topic in self.first_topics:
                    filters[member.thread] = subscription.labels
        return filters

    def label_of(self, topic: str, value: str) -> str:
        """Return the label of the message with this value; empty if it has none."""
        return next((one.label_of(value) for one in self.topics if one.name == topic), "")

    def is_for(self, group: str, topic: str, value: str) -> bool:
        """Return whether a consumer group must get the message with this value."""
        subscription = self.subscription_for(group, topic)
        return subscription is not None and subscription.accepts(self.label_of(topic, value))

    def share_of(self, topic: str) -> float:
        """Return the share of the sends that go to a topic."""
        total = sum(one.weight for one in self.topics)
        return sum(one.weight for one in self.topics if one.name == topic) / max(1, total)

    def is_nearly_idle(self, topic: str) -> bool:
        """Return whether a topic of the load has less than `NEARLY_IDLE_SHARE` of the sends."""
        return 0 < self.share_of(topic) < NEARLY_IDLE_SHARE
