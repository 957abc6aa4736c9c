"""The table of topics: their settings, the default set, and automatic creation. Pure.

Sources: RocketMQ classes TopicConfig, TopicConfigManager, DataVersion.
"""

from collections.abc import Iterable

import msgspec

from nodes.broker.metadata.settings_table import DataVersion, SettingsTable, TableChanges
from nodes.topic_names import AUTO_CREATE_TOPIC, INTERNAL_TOPICS, SCHEDULE_TOPIC, system_topics

__all__ = [
    "PERM_INHERIT",
    "PERM_READ",
    "PERM_WRITE",
    "DataVersion",
    "TopicConfig",
    "TopicTable",
    "TopicsDocument",
    "default_topics",
]


PERM_READ = 4
PERM_WRITE = 2
PERM_INHERIT = 1
"""A send to an unknown topic may create that topic with the settings of a topic that has this bit."""


class TopicConfig(msgspec.Struct, frozen=True, rename="camel"):
    """One topic's settings, as they are sent to name servers and slaves."""

    topic_name: str
    read_queue_nums: int = 8
    write_queue_nums: int = 8
    perm: int = PERM_READ | PERM_WRITE
    topic_filter_type: str = "SINGLE_TAG"
    topic_sys_flag: int = 0
    order: bool = False
    attributes: dict[str, str] = {}

    @property
    def readable(self) -> bool:
        """True if consumers may pull."""
        return bool(self.perm & PERM_READ)

    @property
    def writable(self) -> bool:
        """True if producers may send."""
        return bool(self.perm & PERM_WRITE)

    @property
    def queues(self) -> int:
        """Number of queues that readers or writers can name; queue ids are smaller than this."""
        return max(self.read_queue_nums, self.write_queue_nums)


class TopicsDocument(msgspec.Struct, rename="camel", kw_only=True):
    """The file topics.json, and the body of GET_ALL_TOPIC_CONFIG."""

    data_version: DataVersion = DataVersion()
    master_role: str | msgspec.UnsetType = msgspec.UNSET
    topic_config_table: dict[str, TopicConfig] = {}  # `decode_table` expects the table in the last field


def default_topics(
    cluster: str, broker: str, *, auto_create: bool, delay_levels: int, traces: str = ""
) -> list[TopicConfig]:
    """Return the topics that a broker has from its first start on (those of RocketMQ 4.9).

    `traces` is the name of an additional topic for traces, empty for none.
    """
    both = PERM_READ | PERM_WRITE
    topics = [
        TopicConfig("SELF_TEST_TOPIC", 1, 1),
        TopicConfig("BenchmarkTest", 1024, 1024),
        TopicConfig(cluster, 16, 16, both | PERM_INHERIT),
        TopicConfig(broker, 1, 1, both | PERM_INHERIT),
        TopicConfig("OFFSET_MOVED_EVENT", 1, 1),
        TopicConfig(SCHEDULE_TOPIC, delay_levels, delay_levels),
        TopicConfig(f"{cluster}_REPLY_TOPIC", 1, 1),
    ]
    if traces:
        topics.append(TopicConfig(traces, 1, 1))
    if auto_create:
        topics.insert(0, TopicConfig(AUTO_CREATE_TOPIC, 8, 8, both | PERM_INHERIT))
    return topics


class TopicTable(SettingsTable[TopicConfig]):
    """All topics of one broker.

    Internal topics never enter it, since clients could then read half messages. Earlier releases add them to their
    tables, so they are left out of whatever comes from a file, a master or a leader.
    """

    __slots__ = ("master_role",)

    def __init__(self) -> None:
        super().__init__()
        self.master_role = ""
        """The brokerRole of the group's master; empty if it is not known. It is part of this table, since slaves get
        and save that, and need the role when the master is gone."""

    def set_master_role(self, role: str) -> None:
        """Note the role with which this broker serves as master. After a change, the table is saved and sent whole."""
        if role != self.master_role:
            self.master_role = role
            self._replace(self._entries, self.version)

    def put(self, topic: TopicConfig, now_ms: int) -> None:
        """Create or change a topic."""
        if topic.topic_name not in INTERNAL_TOPICS:
            self._put(topic.topic_name, topic, now_ms)

    def apply(self, changes: TableChanges[TopicConfig]) -> None:
        super().apply(TableChanges(changes.before, changes.after, _without_internal(changes.entries)))

    def ensure(self, topics: Iterable[TopicConfig], now_ms: int) -> bool:
        """Create the topics that do not exist yet. Returns True if any was missing."""
        missing = [topic for topic in topics if topic.topic_name not in self._entries]
        for topic in missing:
            self.put(topic, now_ms)
        return bool(missing)

    def create_for_send(self, topic: str, template: str, queues: int, now_ms: int) -> TopicConfig | None:
        """Create `topic` for its first send with the settings of `template`; None if the template does not allow it.

        The new topic has at most as many queues as the template, and its permission without the inherit bit, so that it
        is no template itself (RocketMQ method createTopicInSendMessageMethod).
        """
        pattern = self._entries.get(template)
        if pattern is None or not pattern.perm & PERM_INHERIT:
            return None
        number = max(1, min(queues, pattern.write_queue_nums))
        created = TopicConfig(topic, number, number, pattern.perm & ~PERM_INHERIT)
        self.put(created, now_ms)
        return created

    def document(self) -> TopicsDocument:
        """Return the table as it is saved and sent to slaves."""
        role = self.master_role or msgspec.UNSET
        return TopicsDocument(data_version=self.version, master_role=role, topic_config_table=dict(self._entries))

    def load(self, document: TopicsDocument) -> None:
        """Replace all topics and the version in one step, so that no topic is missing in between."""
        self.master_role = document.master_role if isinstance(document.master_role, str) else ""
        self._replace(_without_internal(document.topic_config_table), document.data_version)

    def users(self, cluster: str, broker: str) -> list[str]:
        """Return the names of all topics that are not the broker's own."""
        own = set(system_topics(cluster, broker))
        return [name for name in self._entries if name not in own]


def _without_internal[T](entries: dict[str, T]) -> dict[str, T]:
    return {name: entry for name, entry in entries.items() if name not in INTERNAL_TOPICS}
