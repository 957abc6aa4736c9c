"""Chooses the requests of the step alter, and sends them to the leaders."""

import asyncio
from collections import defaultdict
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
        self._creations: defaultdict[TopicChange, list[TopicRequest]] = defaultdict(list)  # without a deletion so far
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
            case TopicChange.CREATE_TOPIC | TopicChange.CREATE_GROUP:
                return [self._creation_request(change)]
            case TopicChange.DELETE_TOPIC:
                return await self._deletion_requests(change, TopicChange.CREATE_TOPIC)
            case TopicChange.DELETE_GROUP:
                return await self._deletion_requests(change, TopicChange.CREATE_GROUP)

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

    def _noun(self, change: TopicChange) -> str:
        """Return the word for what a change creates or deletes, such as "stream"."""
        return "consumer group" if change.is_of_group else self._cluster.system.declaration.words.topic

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

    def _creation_request(self, change: TopicChange) -> TopicRequest:
        """Return a request that creates a topic or a group with a new name, and remember it for a later deletion."""
        self._topics_named += 1
        name = OTHER_TOPIC.format(number=self._topics_named)
        request = TopicRequest(change, name, 1, f"create the {self._noun(change)} {name}")
        self._creations[change].append(request)
        return request

    async def _deletion_requests(self, deletion: TopicChange, creation: TopicChange) -> list[TopicRequest]:
        """Return the requests that delete the newest topic or group of the lab, after creating one if none exists."""
        earlier_creations = self._creations[creation]
        requests = []
        if not earlier_creations or not await self._exists(earlier_creations[-1]):
            requests.append(self._creation_request(creation))  # this also appends it to `earlier_creations`
        name = earlier_creations.pop().topic
        requests.append(TopicRequest(deletion, name, value=0, text=f"delete the {self._noun(deletion)} {name}"))
        return requests

    async def _exists(self, creation: TopicRequest) -> bool:
        """Return whether some broker has what a request has created. Only then does its absence prove a deletion."""
        queries = (self._calls.reported(creation, node) for node in self._brokers())
        reported_values = await asyncio.gather(*queries, return_exceptions=True)
        return creation.value in reported_values
