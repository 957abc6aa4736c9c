"""Handles sends: single messages, batches, and messages that consumers give back for a retry.

Source: RocketMQ classes SendMessageProcessor, AbstractSendMessageProcessor, whose order of checks is kept. If a request
is refused here, nothing was stored.
"""

from typing import Final, NoReturn

import msgspec

from nodes.broker.header_fields import RequestError, int_field, text_field
from nodes.broker.metadata.delay_levels import scheduled_queue
from nodes.broker.metadata.topics import PERM_READ, PERM_WRITE, TopicConfig
from nodes.broker.requests.retry import plan_resend, plan_retry
from nodes.broker.runtime.core import BrokerCore
from nodes.broker.runtime.pipeline import Reply
from nodes.broker.visibility.deliveries import Deliveries
from nodes.broker.visibility.timers import is_timer_message
from nodes.flaws import Flaw
from nodes.remoting import message as layout
from nodes.remoting.codes import ResponseCode
from nodes.remoting.command import FLAG_ONEWAY, Command
from nodes.remoting.connection import Connection
from nodes.store.errors import Refusal, StoreRefused
from nodes.store.results import MessageIn, Place
from nodes.topic_names import (
    INTERNAL_TOPICS,
    RETRY_PREFIX,
    SCHEDULE_TOPIC,
    is_dead_letter_topic,
    is_retry_topic,
    retry_topic,
    sendable_problem,
    topic_name_problem,
)

__all__ = ["SendProcessor"]

_RARE_FLAGS: Final = layout.SYS_TRANSACTION_MASK | layout.SYS_NEED_UNWRAP | layout.SYS_INNER_BATCH
_IDENTITIES: Final = (layout.UNIQ_KEY, layout.ORIGIN_MESSAGE_ID)
_WAIT_FALSE: Final = "WAIT\x01false"
_LIGHT_QUEUES: Final = "INNER_MULTI_DISPATCH"
_BATCH_MAX: Final = 65_536
_INT64_LIMIT: Final = 2**63
_FLAW_PERIOD: Final = 211
"""The planted flaw `drop-acked` affects every message whose number is a multiple of this."""

_REFUSALS: Final = {
    Refusal.BODY_TOO_LARGE: ResponseCode.MESSAGE_ILLEGAL,
    Refusal.TOPIC_TOO_LONG: ResponseCode.MESSAGE_ILLEGAL,
    Refusal.PROPERTIES_TOO_LONG: ResponseCode.MESSAGE_ILLEGAL,
    Refusal.BUSY: ResponseCode.SYSTEM_BUSY,
}


class SendProcessor:
    """Serves SEND_MESSAGE, SEND_MESSAGE_V2, SEND_BATCH_MESSAGE and CONSUMER_SEND_MSG_BACK."""

    def __init__(self, core: BrokerCore, deliveries: Deliveries) -> None:
        self._core = core
        self._deliveries = deliveries
        config = core.config
        self._cluster = f"CLUSTER\x01{config.broker_cluster_name}\x02"
        self._cluster_after = f"\x02{self._cluster}"
        self._checked_topics: dict[str, int] = {}
        """Topics that passed all checks of `_writable_topic`, with their number of queues. Emptied when topics, role or
        settings change."""
        self._checked_at = (-1, -1)
        self._hosts: dict[Connection, layout.Host] = {}
        self._id_prefix = layout.offset_message_id(core.store_host, 0)[:-16].encode()
        region = msgspec.json.encode(config.region_id)
        self._fields = b'{"MSG_REGION":%b,"TRACE_ON":"%b",' % (region, b"true" if config.trace_on else b"false")
        self._always_waits = core.member is not None
        """In DLedger mode no reply leaves before the commit, even if the producer asked for that."""
        self._drop_acked = Flaw.DROP_ACKED in config.flaws
        self._count = 0

    # The common requests

    def send_v2(self, connection: Connection, command: Command) -> Command | None:
        """Requests 310 and 320: one message or a batch, with header fields named by single letters."""
        ext = command.ext
        if ext.get("m") == "true" or command.code == 320:
            return self._batch(connection, command)
        try:
            topic = ext["b"]
            queue_id = int(ext["e"])
            sys_flag = int(ext["f"])
            born_timestamp = int(ext["g"])
            flags = int(ext["h"])
            properties = ext.get("i") or ""
            reconsume_times = int(ext.get("j") or 0)
        except KeyError as missing:
            raise RequestError(ResponseCode.SYSTEM_ERROR, f"the header field {missing} is missing") from None
        except ValueError:
            raise RequestError(ResponseCode.SYSTEM_ERROR, "a header field is not a number") from None
        if not (
            _fits_int32(sys_flag)
            and _fits_int32(flags)
            and _fits_int32(reconsume_times)
            and -_INT64_LIMIT <= born_timestamp < _INT64_LIMIT
        ):
            raise RequestError(ResponseCode.SYSTEM_ERROR, "a header field is out of range")
        core = self._core
        queues = self._checked_topics.get(topic, 0)
        if not queues or core.pipeline.full or self._checked_at != (core.tables.topics.changes, core.generation):
            queues = self._writable_topic(topic, ext).queues
        if not 0 <= queue_id < queues:
            queue_id = self._choose_queue(topic, queue_id)
        properties += self._cluster if not properties or properties[-1] == "\x02" else self._cluster_after
        wait = self._always_waits or _WAIT_FALSE not in properties
        stored_topic = topic
        stored_queue = queue_id
        is_rare = (
            sys_flag & _RARE_FLAGS != 0
            or "TRAN_MSG" in properties
            or "TIMER_" in properties
            or _LIGHT_QUEUES in properties
        )
        if is_rare:
            _refuse_unsupported(sys_flag, properties)
        if "\0" in properties:
            _refuse_zero_byte()
        if topic[0] == "%" and topic.startswith(RETRY_PREFIX):
            stored_topic = self._resend_topic(topic, reconsume_times, command)
            if stored_topic != topic:
                stored_queue = 0
                properties = layout.without_property(properties, layout.DELAY)
        if "DELAY\x01" in properties:
            stored_topic, stored_queue, properties = self._schedule(stored_topic, stored_queue, properties)
        born_host = self._born_host(connection)
        sys_flag &= _KEPT_FLAGS
        message = MessageIn(
            stored_topic,
            stored_queue,
            command.body,
            properties,
            flags,
            sys_flag,
            born_timestamp,
            born_host,
            reconsume_times,
        )
        if is_rare and self._send_held(connection, command, message, topic, wait):
            return None
        end, places = self._append([message])
        if command.flag & FLAG_ONEWAY:
            core.pipeline.flush_soon()
            return None
        fields = self._answer_fields(self._message_id(places[0].offset_log), queue_id, places[0].offset_queue, wait)
        core.pipeline.submit(end, Reply(connection, command.opaque, fields), wait)
        return None

    def _send_held(self, connection: Connection, command: Command, message: MessageIn, topic: str, wait: bool) -> bool:
        """Store a half message or a timer message for `topic`, and answer. Returns False for any other message."""
        queue_id = message.queue_id
        held = self._deliveries.hold(message, is_redirected=message.topic != topic)
        if held is None:
            return False
        holder, more_fields = held
        end, places = self._append([message])
        holder.stored(message, places[0].offset_queue)
        if command.flag & FLAG_ONEWAY:
            self._core.pipeline.flush_soon()
            return True
        wait = wait or holder is self._deliveries.transactions  # a transaction can end once its message is readable
        fields = self._answer_fields(self._message_id(places[0].offset_log), queue_id, places[0].offset_queue, wait)
        if more_fields:
            fields = b"%b,%b" % (fields[:-1], msgspec.json.encode(more_fields)[1:])
        self._core.pipeline.submit(end, Reply(connection, command.opaque, fields), wait)
        return True

    def send_v1(self, connection: Connection, command: Command) -> Command | None:
        """Request 10: the same header fields under their long names."""
        letters = zip("abcdefghijklm", _LONG_NAMES, strict=True)
        command.ext = {letter: command.ext[name] for letter, name in letters if name in command.ext}
        return self.send_v2(connection, command)

    def _batch(self, connection: Connection, command: Command) -> Command | None:
        ext = command.ext
        topic = text_field(ext, "b")
        queue_id = int_field(ext, "e")
        sys_flag = int_field(ext, "f")
        if not 0 <= queue_id < self._writable_topic(topic, ext).queues:
            queue_id = self._choose_queue(topic, queue_id)
        if is_retry_topic(topic):
            raise RequestError(ResponseCode.MESSAGE_ILLEGAL, "a batch cannot go to a retry topic")
        try:
            parts = layout.decode_batch(command.body, limit=_BATCH_MAX)
        except layout.RecordError as error:
            raise RequestError(ResponseCode.MESSAGE_ILLEGAL, str(error)) from None
        born_timestamp = int_field(ext, "g")
        born_host = self._born_host(connection)
        reconsume_times = int_field(ext, "j", 0)
        if not (_fits_int32(sys_flag) and _fits_int32(reconsume_times)):
            raise RequestError(ResponseCode.SYSTEM_ERROR, "a header field is out of range")
        wait = self._always_waits or _WAIT_FALSE not in (ext.get("i") or "")
        messages = []
        for part in parts:
            _refuse_unsupported(sys_flag, part.properties)
            _refuse_held_in_batch(sys_flag, part.properties)
            if "\0" in part.properties:
                _refuse_zero_byte()
            if layout.property_of(part.properties, layout.DELAY):
                raise RequestError(ResponseCode.MESSAGE_ILLEGAL, "a batch cannot be delayed")
            wait = wait and (self._always_waits or _WAIT_FALSE not in part.properties)
            properties = _join_properties(part.properties, self._cluster)
            messages.append(
                MessageIn(
                    topic,
                    queue_id,
                    part.body,
                    properties,
                    part.flag,
                    sys_flag & _KEPT_FLAGS,
                    born_timestamp,
                    born_host,
                    reconsume_times,
                )
            )
        end, places = self._append(messages)
        if command.flag & FLAG_ONEWAY:
            self._core.pipeline.flush_soon()
            return None
        ids = b",".join(self._message_id(place.offset_log) for place in places)
        fields = self._answer_fields(ids, queue_id, places[0].offset_queue, wait)
        self._core.pipeline.submit(end, Reply(connection, command.opaque, fields), wait)
        return None

    def send_back(self, connection: Connection, command: Command) -> Command | None:
        """Request 36: store a message again that a consumer could not handle, for a retry or as a dead letter.

        The consumer treats the message as handled after this, so the answer waits for the same promise as a send. Any
        weaker status is sent as an error, and the consumer then keeps the message.
        """
        core = self._core
        ext = command.ext
        self._check_writable()
        group = text_field(ext, "group")
        offset = int_field(ext, "offset")
        level = int_field(ext, "delayLevel", 0)
        settings = core.group(group)
        if settings is None:
            raise RequestError(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, f"the group {group} does not exist")
        if settings.retry_queue_nums <= 0:
            return command.reply(ResponseCode.SUCCESS)
        record = core.store.message_at(offset)
        if record is None:
            raise RequestError(ResponseCode.SYSTEM_ERROR, f"no message begins at log offset {offset}")
        original = layout.decode_record(record)
        if original.topic in INTERNAL_TOPICS:
            raise RequestError(ResponseCode.SYSTEM_ERROR, f"no message begins at log offset {offset}")
        expected_id = ext.get("originMsgId", "")
        known_ids = (original.offset_message_id, *(original.properties.get(key) for key in _IDENTITIES))
        if expected_id and expected_id not in known_ids:
            # After a promotion another message may lie at the offset where the consumer read its own. It must not be
            # retried instead; because of the error the consumer keeps its message.
            raise RequestError(ResponseCode.SYSTEM_ERROR, f"the message at log offset {offset} is not {expected_id}")
        retries_max = int_field(ext, "maxReconsumeTimes", settings.retry_max_times)
        plan = plan_retry(group, original.reconsume_times, retries_max, level)
        queues = 1 if plan.dead else settings.retry_queue_nums
        perm = PERM_READ | PERM_WRITE
        core.ensure_topic(TopicConfig(plan.topic, queues, queues, perm))
        target = core.tables.topics.get(plan.topic)
        if target is None or not target.writable:
            raise RequestError(ResponseCode.NO_PERMISSION, f"the topic {plan.topic} is not writable")
        new_properties = dict(original.properties)
        new_properties.setdefault(layout.RETRY_TOPIC, original.topic)
        new_properties.setdefault(layout.ORIGIN_MESSAGE_ID, original.offset_message_id)
        for name in (layout.DELAY, layout.REAL_TOPIC, layout.REAL_QID):
            new_properties.pop(name, None)
        new_properties[layout.WAIT] = "false"
        topic = plan.topic
        queue_id = core.rng.randrange(queues)
        properties = layout.encode_properties(new_properties)
        if plan.delay_level:
            properties = layout.append_property(properties, layout.DELAY, str(plan.delay_level))
            topic, queue_id, properties = self._schedule(topic, queue_id, properties)
        copy = MessageIn(
            topic,
            queue_id,
            original.body,
            properties,
            original.flag,
            original.sys_flag & _KEPT_FLAGS,
            original.born_timestamp,
            original.born_host,
            plan.reconsume_times,
        )
        end, _ = self._append([copy])
        if command.flag & FLAG_ONEWAY:
            core.pipeline.flush_soon()
        else:
            core.pipeline.submit(end, Reply(connection, command.opaque, b"{}", strict=True))
        return None

    # Checks, in RocketMQ's order

    def _check_writable(self) -> None:
        serving = self._core.serving
        if serving.failed is not None:
            raise RequestError(ResponseCode.SERVICE_NOT_AVAILABLE, f"the store has failed: {serving.failed}")
        if not self._core.can_append:
            raise self._core.not_master_error()
        if not self._core.can_write:
            raise RequestError(ResponseCode.NO_PERMISSION, "brokerPermission forbids sending to this broker")
        if self._core.pipeline.full:
            waiting = self._core.pipeline.waiting
            raise RequestError(
                ResponseCode.SYSTEM_BUSY, f"[PC_SYNCHRONIZED]{waiting} sends wait for disk or replica already"
            )

    def _writable_topic(self, topic: str, ext: dict[str, str]) -> TopicConfig:
        """Return a topic that accepts sends, and create it if that is allowed. Raises RequestError."""
        self._check_writable()
        config = self._core.tables.topics.get(topic)
        if config is None or sendable_problem(topic) is not None:
            config = self._create_topic(topic, ext)
        if not config.perm & PERM_WRITE:
            raise RequestError(ResponseCode.NO_PERMISSION, f"the topic {topic} is not writable")
        current_versions = (self._core.tables.topics.changes, self._core.generation)
        if current_versions != self._checked_at:
            self._checked_topics.clear()
            self._checked_at = current_versions
        self._checked_topics[topic] = config.queues
        return config

    def _choose_queue(self, topic: str, queue_id: int) -> int:
        """Choose a random queue for a send that names none (-1).

        Raises RequestError for a queue that does not exist.
        """
        config = self._core.tables.topics.get(topic)
        assert config is not None, "the topic was checked"
        if queue_id >= config.queues:
            raise RequestError(ResponseCode.INVALID_PARAMETER, f"queue {queue_id} is not one of {config.queues}")
        return self._core.rng.randrange(config.write_queue_nums)

    def _create_topic(self, topic: str, ext: dict[str, str]) -> TopicConfig:
        problem = topic_name_problem(topic)
        if problem is not None:
            raise RequestError(ResponseCode.INVALID_PARAMETER, problem)
        problem = sendable_problem(topic)
        if problem is not None:
            raise RequestError(ResponseCode.NO_PERMISSION, problem)
        core = self._core
        now_ms = self._core.clock.now_ms()
        core.check_topic_limit()
        created: TopicConfig | None = None
        if is_retry_topic(topic) or is_dead_letter_topic(topic):
            core.ensure_topic(TopicConfig(topic, 1, 1))
            created = core.tables.topics.get(topic)
        elif core.config.auto_create_topic_enable:
            queues = int_field(ext, "d", 4)
            created = core.tables.topics.create_for_send(topic, ext.get("c", ""), queues, now_ms)
        if created is None:
            raise RequestError(ResponseCode.TOPIC_NOT_EXIST, f"the topic {topic} does not exist, apply first please")
        core.tables.save_changed_now()
        core.log.event("topic-created", topic=topic, queues=created.queues, by="send")
        return created

    def _resend_topic(self, topic: str, reconsume_times: int, command: Command) -> str:
        """Return the topic under which to store a message that a consumer itself sends to its retry topic.

        It is the retry topic, or the dead-letter topic once the retries are used up.
        """
        group = topic[len(RETRY_PREFIX) :]
        settings = self._core.group(group)
        if settings is None:
            raise RequestError(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, f"the group {group} does not exist")
        retries_max = int_field(command.ext, "l", settings.retry_max_times)
        orderly = self._core.locks.any_held(group, self._core.loop.time())
        dead_letter_queue = plan_resend(group, reconsume_times, retries_max, version=command.version, orderly=orderly)
        if dead_letter_queue is None:
            return retry_topic(group)
        self._core.ensure_topic(TopicConfig(dead_letter_queue, 1, 1))
        return dead_letter_queue

    def _schedule(self, topic: str, queue_id: int, properties: str) -> tuple[str, int, str]:
        """Return topic, queue and properties under which a delayed message is stored until it is due."""
        level_text = layout.property_of(properties, layout.DELAY)
        try:
            level = self._core.delay_levels.clamp(int(level_text)) if level_text else 0
        except ValueError:
            raise RequestError(
                ResponseCode.MESSAGE_ILLEGAL, f"the delay level {level_text!r} is not a number"
            ) from None
        if level == 0:
            return topic, queue_id, properties
        properties = layout.append_property(properties, layout.REAL_TOPIC, topic)
        properties = layout.append_property(properties, layout.REAL_QID, str(queue_id))
        return SCHEDULE_TOPIC, scheduled_queue(level), properties

    # Storing and answering

    def _append(self, messages: list[MessageIn]) -> tuple[int, list[Place]]:
        core = self._core
        if core.member is not None and not core.member.leading:
            raise core.not_master_error()
        self._count += 1
        if self._drop_acked and self._count % _FLAW_PERIOD == 0:
            return core.store.written_end, [
                Place(core.store.written_end, 0, self._next_queue_offset(message)) for message in messages
            ]
        try:
            appended = core.store.append(messages, core.store_host)
        except StoreRefused as refused:
            code = _REFUSALS.get(refused.refusal, ResponseCode.SERVICE_NOT_AVAILABLE)
            raise RequestError(code, str(refused)) from None
        return appended.end, appended.places

    def _next_queue_offset(self, message: MessageIn) -> int:
        return self._core.store.queue_bounds(message.topic, message.queue_id)[1]

    def _answer_fields(self, message_id: bytes, queue_id: int, queue_offset: int, wait: bool) -> bytes:
        fields = b'%b"epoch":"%d","msgId":"%b","queueId":"%d","queueOffset":"%d"' % (
            self._fields,
            self._core.serving.epoch,
            message_id,
            queue_id,
            queue_offset,
        )
        return fields + (b"}" if wait else b',"waited":"false"}')

    def _message_id(self, offset_log: int) -> bytes:
        return b"%b%016X" % (self._id_prefix, offset_log)

    def _born_host(self, connection: Connection) -> layout.Host:
        host = self._hosts.get(connection)
        if host is None:
            address, _, port = connection.peer.rpartition(":")
            host = self._hosts[connection] = layout.parse_host(address.strip("[]"), int(port))
            connection.on_close(self._forget_host)
        return host

    def _forget_host(self, connection: Connection) -> None:
        self._hosts.pop(connection, None)


_KEPT_FLAGS: Final = ~(layout.SYS_BORN_HOST_V6 | layout.SYS_STORE_HOST_V6)
"""Mask for a producer's flags. The bits that say whether hosts are IPv6 are left to the store."""
_LONG_NAMES: Final = (
    "producerGroup",
    "topic",
    "defaultTopic",
    "defaultTopicQueueNums",
    "queueId",
    "sysFlag",
    "bornTimestamp",
    "flag",
    "properties",
    "reconsumeTimes",
    "unitMode",
    "maxReconsumeTimes",
    "batch",
)


def _fits_int32(number: int) -> bool:
    """Tell whether a number fits the signed 32 bits that a record has for it."""
    return -0x80000000 <= number <= 0x7FFFFFFF


def _join_properties(properties: str, added: str) -> str:
    """Append properties to others. Some clients leave out the separator at the end."""
    if not properties or properties.endswith("\x02"):
        return properties + added
    return f"{properties}\x02{added}"


def _refuse_zero_byte() -> NoReturn:
    """Refuse a message whose properties hold a zero byte.

    Recovery reads zero bytes in properties that were not yet synced as a torn write and would drop the message.
    """
    raise RequestError(ResponseCode.MESSAGE_ILLEGAL, "properties hold a zero byte")


def _refuse_unsupported(sys_flag: int, properties: str) -> None:
    """Refuse kinds of messages that RocketMQ has and this broker does not support.

    Otherwise they would be stored as ordinary messages.
    """
    if sys_flag & (layout.SYS_NEED_UNWRAP | layout.SYS_INNER_BATCH):
        raise RequestError(ResponseCode.MESSAGE_ILLEGAL, "inner batches are not supported by this broker")
    if layout.property_of(properties, _LIGHT_QUEUES):
        raise RequestError(ResponseCode.MESSAGE_ILLEGAL, f"light queues ({_LIGHT_QUEUES}) are not supported here")


def _refuse_held_in_batch(sys_flag: int, properties: str) -> None:
    """Refuse a message of a batch that would have to wait: a batch is stored in one piece."""
    if (
        sys_flag & layout.SYS_TRANSACTION_MASK
        or (layout.property_of(properties, layout.TRAN_MSG) or "").lower() == "true"
    ):
        raise RequestError(ResponseCode.MESSAGE_ILLEGAL, "a batch cannot be transactional")
    if "TIMER_" in properties and is_timer_message(layout.decode_properties(properties)):
        raise RequestError(ResponseCode.MESSAGE_ILLEGAL, "a batch cannot be delayed")
