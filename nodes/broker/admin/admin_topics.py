"""Administration of topics. Source: RocketMQ class AdminBrokerProcessor."""

from nodes.broker.admin.attributes import changed_topic_attributes
from nodes.broker.header_fields import RequestError, bool_field, int_field, text_field
from nodes.broker.limits import QUEUES_MAX
from nodes.broker.metadata.topics import TopicConfig
from nodes.broker.runtime.core import BrokerCore
from nodes.broker.runtime.json_bodies import bare_key_map, encode
from nodes.broker.runtime.queue_locks import QueueName
from nodes.broker.visibility.pop import PopProcessor
from nodes.differences import Difference
from nodes.remoting.codes import ResponseCode
from nodes.remoting.command import Command
from nodes.remoting.connection import Connection
from nodes.replication.master_slave.frame_types import TableKind
from nodes.store.errors import StoreFailed, StoreRefused
from nodes.time_slices import Steps
from nodes.topic_names import is_dead_letter_topic, is_retry_topic, system_topics, topic_name_problem

__all__ = ["TopicAdmin"]

_QUEUES_PER_STEP = 50


class TopicAdmin:
    """Serves creation, deletion, listing and statistics of topics."""

    def __init__(self, core: BrokerCore, pops: PopProcessor) -> None:
        self._core = core
        self._pops = pops

    def update(self, connection: Connection, command: Command) -> Command | None:
        """Request 17: create or change a topic.

        The answer leaves when the change is durable and registered with name servers.
        """
        core = self._core
        ext = command.ext
        self._check_master()
        topic = text_field(ext, "topic")
        problem = topic_name_problem(topic)
        if problem is not None:
            raise RequestError(ResponseCode.INVALID_PARAMETER, problem)
        self._refuse_system_topic(topic)
        reads = int_field(ext, "readQueueNums")
        writes = int_field(ext, "writeQueueNums")
        perm = int_field(ext, "perm", 6)
        if not (0 < reads <= QUEUES_MAX and 0 < writes <= QUEUES_MAX and 0 <= perm <= 7):
            raise RequestError(
                ResponseCode.INVALID_PARAMETER, f"{reads} and {writes} queues with permission {perm} are not possible"
            )
        existing = core.tables.topics.get(topic)
        if existing is None:
            core.check_topic_limit()
        try:
            attributes = changed_topic_attributes(existing.attributes if existing else {}, ext.get("attributes", ""))
        except ValueError as error:
            raise RequestError(ResponseCode.SYSTEM_ERROR, str(error)) from None
        if "+message.type=MIXED" in ext.get("attributes", "") and not core.config.enable_mixed_message_type:
            core.differences.note(Difference.MIXED_TOPIC, f"the topic {topic}")
            if core.differences.strict:
                raise RequestError(ResponseCode.INVALID_PARAMETER, Difference.MIXED_TOPIC.value)
        created = TopicConfig(
            topic,
            reads,
            writes,
            perm,
            ext.get("topicFilterType") or "SINGLE_TAG",
            int_field(ext, "topicSysFlag", 0),
            bool_field(ext, "order"),
            attributes,
        )
        core.tables.topics.put(created, core.clock.now_ms())
        core.tables.save_changed_now()
        core.log.event("topic-updated", topic=topic, read_queues=reads, write_queues=writes, perm=perm)
        # Clients ask name servers for the route right after the answer, so the topic must be registered by then.
        return core.reply_when_durable(connection, command, registered=True)

    def delete(self, connection: Connection, command: Command) -> Command | None:
        """Request 215: delete a topic with its messages and committed offsets.

        Its queue offsets are never used again.
        """
        core = self._core
        topic = text_field(command.ext, "topic")
        if not core.can_append and (is_retry_topic(topic) or is_dead_letter_topic(topic)):
            # deleteSubGroup of 5.x sends this to every broker in any order; a slave deletes the topic with its master
            return command.reply()
        self._check_master()
        if not topic.strip():
            raise RequestError(ResponseCode.INVALID_PARAMETER, "the name of the topic is empty")
        self._refuse_system_topic(topic)
        if core.member is None:  # in DLedger mode every member deletes the messages when the deletion is committed
            try:
                core.store.retire_topic(topic)
            except (StoreFailed, StoreRefused) as error:
                raise RequestError(ResponseCode.SERVICE_NOT_AVAILABLE, str(error)) from None
            if queues := list(core.store.queues(topic)):
                core.tables.deleted_topics.add({topic: sum(bounds.max_offset for bounds in queues)})
        core.tables.forget_topic(topic)
        self._pops.forget(topic=topic)
        if core.tables.topics.remove(topic, core.clock.now_ms()):
            core.tables.save_changed_now()
        core.log.event("topic-deleted", topic=topic)
        return core.reply_when_durable(connection, command)

    def all_topics(self, connection: Connection, command: Command) -> Command:
        """Request 21: the settings of all topics."""
        ext = {"totalTopicNum": str(len(self._core.tables.topics))}
        return command.reply(ext=ext, body=self._core.tables.snapshot(TableKind.TOPICS))

    def one_topic(self, connection: Connection, command: Command) -> Command:
        """Request 351: the settings of one topic."""
        return command.reply(body=encode(self._topic(command)))

    def system_topic_list(self, connection: Connection, command: Command) -> Command:
        """Request 305: the topics that belong to the broker itself."""
        names = system_topics(self._core.config.broker_cluster_name, self._core.config.broker_name)
        return command.reply(body=encode({"topicList": names}))

    def statistics(self, connection: Connection, command: Command) -> Command | None:
        """Request 202: the bounds of every queue of a topic, and when its last message was stored."""
        return self._core.reply_in_slices(connection, command, self._encode_statistics(self._topic(command)))

    def _encode_statistics(self, topic: TopicConfig) -> Steps[bytes]:
        store = self._core.store
        broker_name = self._core.config.broker_name
        name = topic.topic_name
        entries = []
        for queue_id in range(topic.queues):
            begin, end = store.queue_bounds(name, queue_id)
            values = {"lastUpdateTimestamp": store.store_time(name, queue_id, end - 1), "maxOffset": end}
            entries.append((QueueName(name, broker_name, queue_id), {**values, "minOffset": begin}))
            if len(entries) % _QUEUES_PER_STEP == 0:
                yield
        return encode({"offsetTable": bare_key_map(entries), "topicPutTps": 0.0})

    def consumed_by(self, connection: Connection, command: Command) -> Command | None:
        """Request 300: consumer groups that subscribe to the topic or have committed offsets in it."""
        steps = self._encode_consumers(text_field(command.ext, "topic"))
        return self._core.reply_in_slices(connection, command, steps)

    def _encode_consumers(self, topic: str) -> Steps[bytes]:
        yield from self._core.tables.offsets.build_index()
        groups = dict.fromkeys(self._core.clients.groups_consuming(topic))
        groups.update(dict.fromkeys(self._core.tables.offsets.groups_of(topic)))
        return encode({"groupList": list(groups)})

    def _topic(self, command: Command) -> TopicConfig:
        name = text_field(command.ext, "topic")
        topic = self._core.tables.topics.get(name)
        if topic is None:
            raise RequestError(ResponseCode.TOPIC_NOT_EXIST, f"the topic {name} does not exist")
        return topic

    def _refuse_system_topic(self, topic: str) -> None:
        """Refuse to change or delete a topic of the broker itself, with the code of 5.x (4.9: SYSTEM_ERROR)."""
        config = self._core.config
        if topic in system_topics(config.broker_cluster_name, config.broker_name):
            raise RequestError(ResponseCode.INVALID_PARAMETER, f"the topic {topic} belongs to the broker")

    def _check_master(self) -> None:
        if not self._core.can_append:
            if self._core.member is not None:
                raise self._core.not_master_error()
            raise RequestError(ResponseCode.SYSTEM_ERROR, "topics can be changed on the master only")
