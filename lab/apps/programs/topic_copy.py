"""Keeps the messages of a topic that the lab has read, so that the next read needs only the new ones."""

import re
from collections.abc import Sequence

from lab.apps.control.topic_requests import ReadMessage
from lab.apps.programs.message_keys import MessagesByKey
from nodes.client.messages import Message

_Queue = tuple[str, object]
"""A group of brokers, and the number of one of its queues if it has several."""


def messages_of(topic: str, read: Sequence[ReadMessage], first_number: int = 0) -> list[Message]:
    """Return the messages that a read of a topic has found. Each has at least a body, keys, a position
    (``queue_offset``) and a partition (``broker_name``)."""
    messages = []
    for number, one in enumerate(read, first_number):
        unique_id = f"{topic}/{one.group}/{number}"  # tells messages with one key apart
        fields = {"foreign_keys": one.keys, "offset_message_id": unique_id, **(one.details or {})}
        messages.append(Message(topic, one.body, queue_offset=one.position, broker_name=one.group, **fields))
    return messages


class TopicCopy:
    """What the reads of one topic have found so far.

    A queue only grows while no fault hits the brokers. If its last known message is no longer in its place, the copy
    is dropped.
    """

    def __init__(self, topic: str) -> None:
        self._topic = topic
        self._messages: list[Message] = []
        self._last: dict[_Queue, ReadMessage] = {}
        self._by_pattern: dict[re.Pattern[str] | None, MessagesByKey] = {}

    @property
    def last(self) -> tuple[ReadMessage, ...]:
        """The last message of each queue. A read may leave out those before them."""
        return tuple(self._last.values())

    def extend(self, read: Sequence[ReadMessage]) -> bool:
        """Add the messages that follow the `last` ones in a read. If it lacks one of those, empty the copy and return
        False."""
        awaited = dict(self._last)
        new = []
        for message in read:
            queue = message.group, (message.details or {}).get("queue_id")
            if (known := awaited.get(queue)) is None:
                new.append(message)
                self._last[queue] = message
            elif (message.position, message.body, message.keys) == (known.position, known.body, known.keys):
                del awaited[queue]
        if awaited:
            self._messages, self._last, self._by_pattern = [], {}, {}
            return False
        self._messages += messages_of(self._topic, new, len(self._messages))
        return True

    def by_key(self, pattern: re.Pattern[str] | None) -> MessagesByKey:
        """Return all messages by the keys that a pattern finds. A later call adds the newer ones to the same object."""
        stored = self._by_pattern.setdefault(pattern, MessagesByKey(self._topic, (), pattern))
        stored.add(self._messages[len(stored.messages) :])
        return stored
