"""Reads, lists and deletes the RocketMQ topics of users' applications, with RocketMQ's client on a client host."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Collection, Sequence
from dataclasses import fields
from typing import Final

from lab.infrastructure import Hosts
from lab.plan.topology import Queue, Topology
from lab.systems.interface.contract import StoredMessage, TopicUnknownError, TopicUnreadError
from lab.systems.interface.extents import Extent
from lab.systems.rocketmq.node_calls import CLUSTER, RocketMQNodes
from nemesis.world import InjectorError
from nodes.client.admin import AdminClient
from nodes.client.client import Client
from nodes.client.config import ClientConfig
from nodes.client.messages import Message
from nodes.client.pull_consumer import PullConsumer
from nodes.client.queues import MessageQueue
from nodes.client.results import CommandFailed
from nodes.remoting.codes import ResponseCode
from nodes.topic_names import system_topics
lazy from lab.systems.interface.pending import PendingMessages
lazy from lab.systems.rocketmq.pending import pending_messages

CALLS_S: Final = 30.0
PULL: Final = 32
GROUP: Final = "brokerlab-reader"
DETAILS: Final = tuple(
    one.name
    for one in fields(Message)
    if one.name not in ("topic", "body", "broker_name", "queue_offset", "foreign_keys")
)


class Topics:
    """Implements `Emptying`, and the abilities ``read_topic``, ``extents``, ``list_topics`` and ``pending``."""

    def __init__(self, topology: Topology, hosts: Hosts, nodes: RocketMQNodes) -> None:
        self._topology = topology
        self._hosts = hosts
        self._nodes = nodes
        self._first_topics: frozenset[str] = frozenset()
        self._first_groups: frozenset[str] = frozenset()

    async def read(self, topic: str, known: Sequence[StoredMessage]) -> list[StoredMessage]:
        """Return the messages that the masters have, queue by queue, from the ``known`` ones on. Raises
        TopicUnreadError."""
        starts = {MessageQueue(topic, one.group, one.details["queue_id"]): one.position for one in known}
        async with self._client(TopicUnreadError) as client:
            consumer = PullConsumer(client, GROUP)
            try:
                queues = await consumer.queues(topic)
            except CommandFailed as error:
                if error.code == ResponseCode.TOPIC_NOT_EXIST:
                    raise TopicUnknownError(f"there is no topic {topic}") from None
                raise
            return [_stored(one) for queue in queues for one in await read_queue(consumer, queue, starts.get(queue, 0))]

    async def extents(self) -> dict[Queue, Extent]:
        """Return the offsets between which the masters have each queue of the load. Raises TopicUnreadError."""
        extents = {}
        async with self._client(TopicUnreadError) as client:
            consumer = PullConsumer(client, GROUP)
            queues: list[MessageQueue] = []
            for topic in dict.fromkeys(queue.topic for queue in self._topology.queues):
                queues += await consumer.queues(topic)
            for queue in queues:
                first, end = await consumer.bounds(queue, broker="master")
                extents[Queue(*queue)] = Extent(first=max(0, first), end=max(0, end))
        return extents

    async def names(self) -> list[str]:
        """Return the topics of applications, and their dead-letter queues. Raises TopicUnreadError."""
        system = {topic for group in self._topology.groups for topic in system_topics(CLUSTER, group.name)}
        async with self._client(TopicUnreadError) as client:
            topics = await AdminClient(client).topics()
        return [topic for topic in topics if topic not in system and (topic[0] != "%" or topic.startswith("%DLQ%"))]

    async def pending(self, topic: str) -> list[PendingMessages]:
        """Return what each consumer group of a topic may still get. Raises TopicUnreadError."""
        broker_groups = [group.name for group in self._topology.groups]
        async with self._client(TopicUnreadError) as client:
            return await pending_messages(client, broker_groups, topic, self._delayed)

    async def remember(self, leaders: Sequence[str]) -> None:
        """See `Emptying`."""
        async with self._client(InjectorError) as client:
            admin = AdminClient(client)
            addresses = map(self._nodes.address, leaders)
            self._first_topics = frozenset(await admin.topics())
            self._first_groups = frozenset([group for one in addresses for group in await admin.consumer_groups(one)])

    async def delete_topics(self, leaders: Sequence[str], created: Collection[str]) -> None:
        """See `Emptying`."""
        async with self._client(InjectorError) as client:
            admin = AdminClient(client)
            for topic in await admin.topics():
                if topic in created or topic not in self._first_topics:
                    await admin.delete_topic(topic)
            for address in map(self._nodes.address, leaders):
                for group in await admin.consumer_groups(address):
                    if group not in self._first_groups:
                        await admin.delete_group(address, group, clean_offset=True)

    async def _delayed(self, address: str) -> int:
        node = self._nodes.node_at(address)
        status = None if node is None else await self._nodes.status(node)
        if status is None or not status.master or status.delayed is None:
            raise TopicUnreadError(f"{address} does not tell as master how many messages are delayed")
        return status.delayed

    @contextlib.asynccontextmanager
    async def _client(self, failure: type[Exception]) -> AsyncIterator[Client]:
        """Yield a new client, since cached routes may lead to a former master. Its errors are raised as ``failure``."""
        sockets = self._hosts.socket_factory(self._topology.clients[0])
        client = Client(ClientConfig(name_servers=self._nodes.name_servers), socket_factory=sockets)
        try:
            async with asyncio.timeout(CALLS_S):
                await client.start()
                yield client
        except (CommandFailed, TimeoutError) as error:
            raise failure(str(error) or f"it took more than {CALLS_S:g} s") from None
        finally:
            await client.close()


async def read_queue(consumer: PullConsumer, queue: MessageQueue, start: int = 0) -> list[Message]:
    """Return all messages that the master has in one queue from an offset on. Raises CommandFailed or TimeoutError if
    they cannot be read completely."""
    first, end = await consumer.bounds(queue, broker="master")
    begin = max(first, start)
    answers = await consumer.read_all(queue, begin, end, broker="master", max_num=PULL)
    if begin < end and (not answers or answers[-1].next_offset < end):
        raise TimeoutError(f"{queue} could not be read up to its end {end}")
    return [message for answer in answers for message in answer.messages]


def _stored(message: Message) -> StoredMessage:
    details = {name: getattr(message, name) for name in DETAILS}
    return StoredMessage(message.broker_name, message.queue_offset, message.body, message.keys, details)
