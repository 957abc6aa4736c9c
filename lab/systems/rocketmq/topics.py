"""RocketMQ's admin calls for topics: reading, listing, changing and deleting them, and taking a group out of service.

The topics of users' applications are read, listed and deleted with RocketMQ's client on a client host.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Collection, Iterable, Sequence
from dataclasses import fields
from typing import Final

from lab.infrastructure import Hosts
from lab.plan.plan import Plan
from lab.plan.topology import Queue, Topology
from lab.systems.interface.contract import StoredMessage, TopicUnknownError, TopicUnreadError, View
from lab.systems.interface.extents import Extent
from lab.systems.rocketmq.node_calls import CLUSTER, RocketMQNodes
from lab.systems.rocketmq.plan_checks.faults import RETENTION
from nemesis.injectors.operator_injectors import TopicChange, TopicRequest
from nemesis.world import ABSENT, READ_ONLY, WRITABLE, InjectorError
from nodes.client.admin import AdminClient
from nodes.client.client import Client
from nodes.client.config import ClientConfig
from nodes.client.messages import Message
from nodes.client.pull_consumer import PullConsumer
from nodes.client.queues import MessageQueue
from nodes.client.results import CommandFailed
from nodes.client.routes import PERM_WRITE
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


# --- Changes topics in use, as mqadmin's updateTopic, deleteTopic and updateBrokerConfig do.

HARMLESS_HOURS: Final = 720


class RocketMQTopicChanges:
    """Implements `TopicChanges`. A topic has no limit of its own, so the retention of all its brokers is changed. The
    other changes go to the masters and are read back from them, since slaves may copy topics only once a minute."""

    limit = (RETENTION, HARMLESS_HOURS)

    def __init__(self, topology: Topology, nodes: RocketMQNodes) -> None:
        self._topology = topology
        self._nodes = nodes

    async def send(self, request: TopicRequest, leaders: Sequence[str], brokers: Sequence[str]) -> None:
        """Send a change of a topic to the nodes that must get it: a limit to all brokers, anything else to the masters.

        A deletion goes to the name servers, too. Raises InjectorError.
        """
        nodes = self._nodes
        topic = request.topic
        if request.change is TopicChange.LIMIT:
            await _await_all(nodes.change_settings(node, {RETENTION: str(request.value)}) for node in brokers)
        elif request.change is TopicChange.DELETE_TOPIC:
            await _await_all(nodes.delete_topic(node, topic) for node in leaders)
            await _await_all(nodes.delete_topic(node, topic) for node in self._topology.namesrvs)
        elif request.change is TopicChange.CREATE_GROUP:
            await _await_all(self._create_group(node, topic) for node in leaders)
        elif request.change is TopicChange.DELETE_GROUP:
            await _await_all(nodes.delete_group(node, topic) for node in leaders)
        else:  # a new topic has one queue, which is also the value of its request
            await _await_all(nodes.update_topic(node, topic, request.value) for node in leaders)

    async def _create_group(self, node: str, group: str) -> None:
        if failure := await self._nodes.create_group(node, group):
            raise InjectorError(failure)

    async def reported(self, request: TopicRequest, node: str) -> int | None:
        """Return a broker's current value of what the request changes: the retention in hours, the number of queues, or
        1 if the topic exists and 0 if not.

        It is None for a slave, unless the retention is asked for, since slaves copy topics late.
        """
        if request.change is TopicChange.LIMIT:
            hours = (await self._nodes.reported_settings(node)).get(RETENTION, "")
            return int(hours) if hours.isdecimal() else 0
        if (status := await self._nodes.status(node)) is None:
            raise InjectorError(f"{node} does not answer")
        if not status.master:
            return None
        if request.change.is_of_group:
            return int(await self._nodes.has_group(node, request.topic))
        queues = await self._nodes.queue_count(node, request.topic)
        return queues if request.change is TopicChange.PARTITIONS else min(queues, 1)


async def _await_all(calls: Iterable[Awaitable[None]]) -> None:
    """Await all calls at once, and then raise the first error, so that a silent node keeps no other from its call."""
    for result in await asyncio.gather(*calls, return_exceptions=True):
        if isinstance(result, BaseException):
            raise result


# --- The admin calls with which an operator takes a group of RocketMQ's brokers out of service.


class RocketMQGroups:
    """Implements `lab.systems.interface.contract.GroupCalls`."""

    def __init__(self, plan: Plan, nodes: RocketMQNodes) -> None:
        self._load = plan.load
        self._nodes = nodes

    async def access(self, namesrv: str, group: str) -> str | None:
        """See `GroupCalls`."""
        if (permissions := await self._nodes.permissions(namesrv, self._load.topic)) is None:
            return None
        return ABSENT if group not in permissions else WRITABLE if permissions[group] & PERM_WRITE else READ_ONLY

    async def refuse_writes(self, namesrv: str, group: str) -> None:
        """See `GroupCalls`. The brokers go on accepting sends, so producers with old routes get no errors."""
        await self._nodes.wipe_write_permission(namesrv, group)

    async def counts(self, leader: View) -> tuple[int, int]:
        """See `GroupCalls`."""
        load = self._load
        stored = 0
        waiting = 0
        for number in range(load.queues):
            end = int(leader.detail.queues.get(f"{load.topic}@{number}", {}).get("max", 0))
            committed = (
                await self._nodes.committed(leader.node, load.group, load.topic, number) if load.consumes else end
            )
            stored = stored + end
            waiting = waiting + max(0, end - (committed or 0))
        return stored, waiting
