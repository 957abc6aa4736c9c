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
        """See `TopicAdmin`. In a system without leaders, any broker that answers stands for one."""
        views, has_leaders = await self._roles.ask_all(), self._cluster.system.has_leaders
        leaders = []
        for group in self._roles.used_groups():
            leading = [view for view in views[group.name].values() if view.leads or not has_leaders]
            if not leading:
                return ()
            leaders.append(max(leading, key=lambda view: view.term or 0).node)
        self._leaders = list(dict.fromkeys(leaders))
        return self._brokers()

    async def requests(self, change: TopicChange) -> Sequence[TopicRequest]:
        """See `TopicAdmin`. If there is no other topic to delete, one is created first."""
        match change:
            case TopicChange.LIMIT:
                return [self._new_limit()]
            case TopicChange.REPLICAS:
                return [self._more_replicas()]
            case TopicChange.PARTITIONS:
                return [self._further_partition()]
            case TopicChange.CREATE_TOPIC:
                return [self._new_topic()]
            case TopicChange.DELETE_TOPIC:
                creations = [] if await self._has_other_topic() else [self._new_topic()]
                topic = self._other_topics.pop()
                return [*creations, TopicRequest(change, topic, 0, f"delete the {self._noun} {topic}")]

    async def send(self, request: TopicRequest) -> None:
        """See `TopicAdmin`. A first attempt goes to the leaders that `brokers` has found, a later one to new ones."""
        try:
            await self._calls.send(request, self._leaders, self._brokers())
        except LeverError:
            await self.brokers()
            raise

    async def reported(self, request: TopicRequest, node: str) -> int | None:
        """See `TopicAdmin`."""
        return await self._calls.reported(request, node)

    @property
    def _noun(self) -> str:
        return self._cluster.system.declaration.words.topic

    def _brokers(self) -> list[str]:
        """Return the brokers of the groups in use, including those without a replica."""
        groups = self._roles.used_groups()
        nodes = dict.fromkeys(node for group in groups for node in (*group.nodes, *self._roles.members(group)))
        return [node for node in nodes if node not in self._roles.excluded() and node not in self._roles.left]

    def _new_limit(self) -> TopicRequest:
        self._limits_set += 1
        topic, (setting, harmless) = self._roles.topic, self._calls.limit
        value = harmless + self._limits_set
        return TopicRequest(TopicChange.LIMIT, topic, value, f"set {setting} to {value} for {topic}")

    def _more_replicas(self) -> TopicRequest:
        topic, brokers, groups = self._roles.topic, self._cluster.topology.brokers, self._roles.used_groups()
        if set(self._brokers()) != set(brokers):
            raise MissedError("brokers have joined or left the cluster")
        if all(set(self._roles.replicas(group)) == set(brokers) for group in groups):
            raise MissedError(f"every broker has a replica of {topic} already")
        self._roles.expect_more_replicas()
        return TopicRequest(
            TopicChange.REPLICAS, topic, len(brokers), f"raise the replicas of {topic} to {len(brokers)}"
        )

    def _further_partition(self) -> TopicRequest:
        self._partitions_added += 1
        topic, count = self._roles.topic, self._cluster.plan.load.queues + self._partitions_added
        queues = plural(self._cluster.system.declaration.words.queue)
        return TopicRequest(TopicChange.PARTITIONS, topic, count, f"raise the {queues} of {topic} to {count}")

    def _new_topic(self) -> TopicRequest:
        self._topics_named += 1
        self._other_topics.append(OTHER_TOPIC.format(number=self._topics_named))
        return self._creation(self._other_topics[-1])

    def _creation(self, topic: str) -> TopicRequest:
        return TopicRequest(TopicChange.CREATE_TOPIC, topic, 1, f"create the {self._noun} {topic}")

    async def _has_other_topic(self) -> bool:
        """Return whether a broker has the newest other topic. Only then does its absence prove a deletion."""
        if not self._other_topics:
            return False
        creation = self._creation(self._other_topics[-1])
        questions = (self._calls.reported(creation, node) for node in self._brokers())
        return creation.value in await asyncio.gather(*questions, return_exceptions=True)
