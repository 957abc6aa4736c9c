"""Remembers which topics a background cluster has had, so that a topic that vanishes counts as a loss.

It also notes which topics cannot be read completely, and whose leader a fault such as ``kill:leader`` hits.
"""

from collections.abc import Collection, Sequence

from lab.apps.background.stored_topics import described_topics, is_known, read_topic
from lab.apps.control.topic_requests import ReadMessage, TopicRead
from lab.stages.tested_cluster.testcluster import TestCluster


class KnownTopics:
    """The topics that have existed, why some cannot be read completely, and by which one the faults go."""

    def __init__(self, cluster: TestCluster, created: Collection[str] = ()) -> None:
        self._cluster = cluster
        self.created = set(created)  # by the lab, beside that of the load
        self._seen: set[str] = set()  # programs have created these, so their absence is a loss, too
        self._incomplete: dict[str, str] = {}  # each with the reason
        self._awaited = ""  # faults go by this topic as soon as it exists

    def reset(self, created: Collection[str]) -> None:
        """Forget everything, since all topics were deleted and these were created again."""
        self.created = set(created)
        self._seen = set()
        self._incomplete = {}
        self._awaited = ""

    def follow_first(self) -> None:
        """Let the faults go by the plan's topic again."""
        self._awaited = ""
        self._cluster.roles.topic = self._cluster.plan.load.topic

    async def follow(self, topic: str) -> bool:
        """Let the faults go by the leaders of a topic from when it exists; return whether it does."""
        self._awaited = topic
        await self.look()
        return not self._awaited

    async def look(self) -> None:
        """Note what a fault or its healing may wipe out: that a topic exists, and that consumers have removed messages
        from it, which the nodes count only until they are started again."""
        cluster = self._cluster
        abilities = self._cluster.system.abilities
        if self._awaited and abilities.routes is not None:  # all topics of a broker group have one leader
            self._awaited = ""
        if self._awaited and await is_known(cluster, self._awaited):
            cluster.roles.topic = self._awaited
            self._awaited = ""
            self._seen.add(cluster.roles.topic)
            views = await cluster.roles.ask_all()
            for group in cluster.topology.groups:
                cluster.roles.learn_replicas(group, views[group.name])
        if abilities.consuming_removes or abilities.has_topic_kinds:
            topics = await described_topics(cluster)
            self._seen.update(topics)
            self._incomplete |= {name: reason for name, reason in topics.items() if reason}

    async def read(
        self, topic: str, open_faults: Sequence[str], *, whole: bool, known: Sequence[ReadMessage] = ()
    ) -> TopicRead:
        """Return the result of `read_topic`, with what is known from earlier times."""
        created = {*self.created, *self._seen}
        answer = await read_topic(self._cluster, created, topic, open_faults, whole=whole, known=known)
        abilities = self._cluster.system.abilities
        answer.removes_unseen = abilities.consuming_removes and abilities.describe_topics is None
        await self.look()  # after the read, since a consumer may have begun during it
        answer.final = self._incomplete.get(topic, answer.final)
        return answer

    def incomplete(self) -> list[str]:
        """Return the topics that cannot be read completely, although they may be deleted by now."""
        return list(self._incomplete)
