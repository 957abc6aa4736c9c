"""The interface through which the nemesis changes topics as an operator would, in the step `alter` of a test plan."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final, Protocol

ALTER: Final = "alter"


class TopicChange(StrEnum):
    """A change that removes no message of the load. The values stand in plans and histories."""

    LIMIT = "limit"
    REPLICAS = "replicas"
    PARTITIONS = "partitions"
    CREATE_TOPIC = "create-topic"
    DELETE_TOPIC = "delete-topic"
    CREATE_GROUP = "create-group"
    DELETE_GROUP = "delete-group"

    @property
    def is_of_group(self) -> bool:
        """Whether it creates or deletes a consumer group. That group has no members, and the load does not use it."""
        return self in (TopicChange.CREATE_GROUP, TopicChange.DELETE_GROUP)

    @property
    def step(self) -> str:
        """The text that requests this topic change in a test plan, such as ``alter:replicas``."""
        return f"{ALTER}:{self.value}"


@dataclass(frozen=True, slots=True)
class TopicRequest:
    """One request of an operator. ``value`` is what brokers report once it is carried out: the limit, the number of
    replicas or partitions, or 1 for a topic or group that exists and 0 for one that does not."""

    change: TopicChange
    topic: str  # or the name of the consumer group
    value: int
    text: str  # such as "raise the replicas of orders to 3"


class TopicAdmin(Protocol):
    """An operator's access to the topics of a cluster. Its methods raise InjectorError."""

    lock: asyncio.Lock
    """Held during a whole step, so that no later change hides this one before it is read back."""

    async def brokers(self) -> Sequence[str]:
        """Return the brokers that may host the test topic; empty while a replica group has no reachable leader."""
        ...

    async def requests(self, change: TopicChange) -> Sequence[TopicRequest]:
        """Return the admin requests that make this change, in their order. Raises MissedError if it is not possible
        now."""
        ...

    async def send(self, request: TopicRequest) -> None:
        """Send a request to the present leaders, and return when they have accepted it. It may be sent again."""
        ...

    async def reported(self, request: TopicRequest, node: str) -> int | None:
        """Return a broker's current value of what the request changes, such as the number of partitions; None if that
        broker need not know it."""
        ...
