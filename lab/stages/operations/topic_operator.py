"""Chooses the topic changes that the action ``alter`` makes during a run, and sends them to the leaders."""

import asyncio
from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from checkers.text.formatting import plural
from lab.stages.tested_cluster.roles import Roles
from lab.systems.interface.contract import TopicChanges, Views
from nemesis.fault import MissedError
from nemesis.injectors.topic_admin import TopicChange, TopicRequest
from nemesis.world import InjectorError
lazy from lab.stages.tested_cluster.running_cluster import RunningCluster

SCRATCH_NAME_TEMPLATE: Final = "brokerlab-other-{number}"
# What a broker reports about a topic or a consumer group:
_PRESENT: Final = 1
_ABSENT: Final = 0


class TopicOperator:
    """Implements `nemesis.injectors.topic_admin.TopicAdmin`. Every request has a new value or a new topic, so
    that it changes something whatever became of earlier ones."""

    def __init__(self, cluster: RunningCluster, roles: Roles, calls: TopicChanges) -> None:
        """``calls`` is the system's admin API for topics. The counters give each request a new value or a new name."""
        self._cluster = cluster
        self._roles = roles
        self._admin_api = calls
        self.lock = asyncio.Lock()
        self._limit_change_count = 0
        self._partitions_added = 0
        self._creation_count = 0
        self._undeleted_creations_by_kind: defaultdict[TopicChange, list[TopicRequest]] = defaultdict(list)
        self._leaders: list[str] = []

    async def brokers(self) -> Sequence[str]:
        """Return the brokers in use; () while a replica group has no leader. Also stores the leaders, for `send`."""
        has_all_leaders = await self._refresh_leaders()
        return self._brokers_in_use() if has_all_leaders else ()

    async def _refresh_leaders(self) -> bool:
        """Ask the brokers, and store each group's leader. If a group has none, store nothing and return False."""
        statuses_by_group = await self._roles.ask_all()
        leaders = [self._newest_leader(statuses_by_group[group.name]) for group in self._roles.used_groups()]
        if not all(leaders):
            return False
        self._leaders = list(dict.fromkeys(leaders))
        return True

    def _newest_leader(self, status_by_node: Views) -> str:
        """Return the leader with the newest term, or "". In a leaderless system, every broker counts as a leader."""
        leading = [status for status in status_by_node.values() if status.leads or not self._cluster.system.has_leaders]
        return max(leading, key=lambda status: status.term or 0).node if leading else ""

    async def requests(self, change: TopicChange) -> Sequence[TopicRequest]:
        """Return the admin requests for one kind of change, in the order in which to send them.

        Only topics and consumer groups that an earlier request created are deleted. If none exists, one is created.
        """
        match change:
            case TopicChange.LIMIT:
                return [self._limit_request()]
            case TopicChange.REPLICAS:
                return [self._replicas_request()]
            case TopicChange.PARTITIONS:
                return [self._partition_request()]
            case TopicChange.CREATE_TOPIC | TopicChange.CREATE_GROUP:
                return [self._remembered_creation(change)]
            case TopicChange.DELETE_TOPIC:
                return await self._deletion_requests(change, TopicChange.CREATE_TOPIC)
            case TopicChange.DELETE_GROUP:
                return await self._deletion_requests(change, TopicChange.CREATE_GROUP)

    async def send(self, request: TopicRequest) -> None:
        """Send a request to the known leaders. After a InjectorError they are looked up again, for the next attempt."""
        try:
            await self._admin_api.send(request, self._leaders, self._brokers_in_use())
        except InjectorError:
            await self._refresh_leaders()
            raise

    async def reported(self, request: TopicRequest, node: str) -> int | None:
        """Return a broker's current value of what the request changes, such as the number of partitions; None if that
        broker need not know it."""
        return await self._admin_api.reported(request, node)

    def _noun(self, change: TopicChange) -> str:
        """Return the word for what a change creates or deletes, such as "stream"."""
        return "consumer group" if change.is_of_group else self._cluster.system.declaration.words.topic

    def _brokers_in_use(self) -> list[str]:
        """Return the brokers of the replica groups in use, except destroyed (`excluded`) and removed (`left`) ones."""
        groups = self._roles.used_groups()
        # `group.nodes` are the initial brokers, with or without a replica. `members` adds the spares that have joined.
        nodes = dict.fromkeys(node for group in groups for node in (*group.nodes, *self._roles.members(group)))
        return [node for node in nodes if node not in self._roles.excluded() and node not in self._roles.left]

    def _limit_request(self) -> TopicRequest:
        """Return a request that changes a limit of the load's topic, such as its maximum size, to a new value that is
        too high to affect the run."""
        self._limit_change_count += 1
        topic = self._roles.topic
        setting, harmless_value = self._admin_api.limit
        value = harmless_value + self._limit_change_count
        return TopicRequest(TopicChange.LIMIT, topic, value, f"set {setting} to {value} for {topic}")

    def _replicas_request(self) -> TopicRequest:
        """Return a request that gives every broker a replica of the topic.

        Raises MissedError if all have one already, or if the brokers are no longer those of the start.
        """
        topic = self._roles.topic
        brokers = self._cluster.topology.brokers
        groups = self._roles.used_groups()
        if set(self._brokers_in_use()) != set(brokers):
            raise MissedError("brokers have joined or left the cluster")
        if all(set(self._roles.replicas(group)) == set(brokers) for group in groups):
            raise MissedError(f"every broker has a replica of {topic} already")
        self._roles.expect_more_replicas()  # from now on, the replicas are learnt from the leaders' statuses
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
        """Return a request that creates a topic or a group with a new name."""
        self._creation_count += 1
        name = SCRATCH_NAME_TEMPLATE.format(number=self._creation_count)
        return TopicRequest(change, name, value=_PRESENT, text=f"create the {self._noun(change)} {name}")

    def _remembered_creation(self, change: TopicChange) -> TopicRequest:
        """Return a request that creates a topic or a group, and remember it for a later deletion."""
        request = self._creation_request(change)
        self._undeleted_creations_by_kind[change].append(request)
        return request

    async def _deletion_requests(self, deletion_kind: TopicChange, creation_kind: TopicChange) -> list[TopicRequest]:
        """Return the requests for deleting a topic or consumer group that the lab itself has created.

        The newest one is chosen, and taken off the list. If it does not exist, return a creation and its deletion.
        """
        earlier_creations = self._undeleted_creations_by_kind[creation_kind]
        if earlier_creations and await self._exists(earlier_creations[-1]):
            return [self._deletion_of(earlier_creations.pop(), deletion_kind)]
        creation = self._creation_request(creation_kind)
        return [creation, self._deletion_of(creation, deletion_kind)]

    def _deletion_of(self, creation: TopicRequest, kind: TopicChange) -> TopicRequest:
        """Return a request that deletes the topic or the consumer group that ``creation`` creates."""
        name = creation.topic  # this field names a group, too
        return TopicRequest(kind, name, value=_ABSENT, text=f"delete the {self._noun(kind)} {name}")

    async def _exists(self, creation: TopicRequest) -> bool:
        """Return whether some broker reports that the topic or consumer group of a creation request is present."""
        queries = (self._admin_api.reported(creation, node) for node in self._brokers_in_use())
        reported_values = await asyncio.gather(*queries, return_exceptions=True)
        return _PRESENT in reported_values
