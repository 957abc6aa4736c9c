"""Changes RocketMQ's topics while they are in use, as mqadmin's updateTopic, deleteTopic and updateBrokerConfig do."""

import asyncio
from collections.abc import Awaitable, Iterable, Sequence
from typing import Final

from lab.plan.topology import Topology
from lab.systems.rocketmq.node_calls import RocketMQNodes
from lab.systems.rocketmq.plan_checks.faults import RETENTION
from nemesis.injectors.topic_admin import TopicChange, TopicRequest
from nemesis.world import InjectorError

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
