"""Chooses the requests of the step alter, and sends them to the leaders."""

import asyncio
from collections.abc import Sequence
from typing import Final

from checkers.text.formatting import plural
from lab.run.roles import Roles
from lab.run.running_cluster import RunningCluster
from lab.systems.interface.contract import TopicChanges
from nemesis.fault import MissedError
from nemesis.topic_lever import TopicChange, TopicRequest
from nemesis.world import LeverError

OTHER_TOPIC: Final = "brokerlab-other-{number}"


class TopicOperator:
    """Implements `nemesis.topic_lever.TopicAdmin`. Every request has a new value or a new topic, so that it changes
    something whatever became of earlier ones."""

    def __init__(self, cluster: RunningCluster, roles: Roles, calls: TopicChanges) -> None:
        self._cluster = cluster
        self._roles = roles
        self._calls = calls
        self.lock = asyncio.Lock()
        self._limits_set = 0
        self._partitions_added = 0
        self._topics_named = 0
        self._other_topics: list[str] = []  # those whose creation was requested, and not their deletion
        self._leaders: list[str] = []

    async def brokers(self) -> Sequence[str]:
        """Find the leader of each group for `send`, and return the brokers that may have the topic; none while a group
        has no leader.

        In a system without leaders, any broker that answers stands for one.
        """
        views = await self._roles.ask_all()
        has_leaders = self._cluster.system.has_leaders
        leaders = []
        for group in self._roles.used_groups():
            leading = [view for view in views[group.name].values() if view.leads or not has_leaders]
            if not leading:
                return ()
            leaders.append(max(leading, key=lambda view: view.term or 0).node)
        self._leaders = list(dict.fromkeys(leaders))
        return self._brokers()

    async def requests(self, change: TopicChange) -> Sequence[TopicRequest]:
        """Return the requests that make a change now, in their order. If there is no other topic to delete, one is
        created first."""
        match change:
            case TopicChange.LIMIT:
                return [self._limit_request()]
            case TopicChange.REPLICAS:
                return [self._replicas_request()]
            case TopicChange.PARTITIONS:
                return [self._partition_request()]
            case TopicChange.CREATE_TOPIC:
                return [self._new_topic_request()]
            case TopicChange.DELETE_TOPIC:
                creations = [] if await self._has_other_topic() else [self._new_topic_request()]
                topic = self._other_topics.pop()
                return [*creations, TopicRequest(change, topic, 0, f"delete the {self._topic_word} {topic}")]

    async def send(self, request: TopicRequest) -> None:
        """Send a request to the leaders that `brokers` has found. After a LeverError they are looked up again, for the
        next attempt."""
        try:
            await self._calls.send(request, self._leaders, self._brokers())
        except LeverError:
            await self.brokers()
            raise

    async def reported(self, request: TopicRequest, node: str) -> int | None:
        """Return a broker's current value of what the request changes, such as the number of partitions; None if that
        broker need not know it."""
        return await self._calls.reported(request, node)

    @property
    def _topic_word(self) -> str:
        """The system's word for a topic, such as "stream"."""
        return self._cluster.system.declaration.words.topic

    def _brokers(self) -> list[str]:
        """Return the brokers of the groups in use, including those without a replica."""
        groups = self._roles.used_groups()
        nodes = dict.fromkeys(node for group in groups for node in (*group.nodes, *self._roles.members(group)))
        return [node for node in nodes if node not in self._roles.excluded() and node not in self._roles.left]

    def _limit_request(self) -> TopicRequest:
        """Return a request that sets the topic's limit to a harmless value that it has not had before."""
        self._limits_set += 1
        topic = self._roles.topic
        (setting, harmless) = self._calls.limit
        value = harmless + self._limits_set
        return TopicRequest(TopicChange.LIMIT, topic, value, f"set {setting} to {value} for {topic}")

    def _replicas_request(self) -> TopicRequest:
        """Return a request that gives every broker a replica of the topic.

        Raises MissedError if all have one already, or if the brokers are no longer those of the start.
        """
        topic = self._roles.topic
        brokers = self._cluster.topology.brokers
        groups = self._roles.used_groups()
        if set(self._brokers()) != set(brokers):
            raise MissedError("brokers have joined or left the cluster")
        if all(set(self._roles.replicas(group)) == set(brokers) for group in groups):
            raise MissedError(f"every broker has a replica of {topic} already")
        self._roles.expect_more_replicas()
        return TopicRequest(
            TopicChange.REPLICAS, topic, len(brokers), f"raise the replicas of {topic} to {len(brokers)}"
        )

    def _partition_request(self) -> TopicRequest:
        """Return a request that adds one partition to the topic."""
        self._partitions_added += 1
        topic = self._roles.topic
        count = self._cluster.plan.load.queues + self._partitions_added
        queues = plural(self._cluster.system.declaration.words.queue)
        return TopicRequest(TopicChange.PARTITIONS, topic, count, f"raise the {queues} of {topic} to {count}")

    def _new_topic_request(self) -> TopicRequest:
        """Return a request that creates a topic with a new name, and remember that name for a later deletion."""
        self._topics_named += 1
        self._other_topics.append(OTHER_TOPIC.format(number=self._topics_named))
        return self._creation_request(self._other_topics[-1])

    def _creation_request(self, topic: str) -> TopicRequest:
        """Return the request that creates a topic with this name."""
        return TopicRequest(TopicChange.CREATE_TOPIC, topic, 1, f"create the {self._topic_word} {topic}")

    async def _has_other_topic(self) -> bool:
        """Return whether some broker has the extra topic that the lab last asked to create. Only then does its later
        absence prove a deletion."""
        if not self._other_topics:
            return False
        creation = self._creation_request(self._other_topics[-1])
        questions = (self._calls.reported(creation, node) for node in self._brokers())
        return creation.value in await asyncio.gather(*questions, return_exceptions=True)
