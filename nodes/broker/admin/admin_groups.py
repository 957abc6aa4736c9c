"""Administration of consumer groups, and of the clients in consumer and producer groups.

Source: RocketMQ class AdminBrokerProcessor.
"""

import asyncio
from collections.abc import Callable, Iterable
from functools import partial
from typing import Final

from msgspec.structs import replace

from nodes.broker.admin.attributes import changed_group_attributes
from nodes.broker.header_fields import RequestError, bool_field, text_field
from nodes.broker.metadata.subscription_groups import GroupConfig
from nodes.broker.metadata.topics import TopicConfig
from nodes.broker.runtime.connected_clients import Client
from nodes.broker.runtime.core import BrokerCore
from nodes.broker.runtime.json_bodies import BodyError, decode, encode
from nodes.broker.visibility.pop import PopProcessor
from nodes.limits import FRAME_MAX
from nodes.remoting.codes import ResponseCode
from nodes.remoting.command import Command, request
from nodes.remoting.connection import CallRefused, Connection
from nodes.remoting.message import format_host, parse_offset_message_id
from nodes.replication.master_slave.frame_types import TableKind
from nodes.time_slices import Steps
from nodes.topic_names import group_name_problem

__all__ = ["GroupAdmin"]

_FORWARD_TIMEOUT_S = 5.0
"""How long a consumer may take to answer an operator's request that the broker forwards to it."""


class GroupAdmin:
    """Serves settings, progress and clients of groups."""

    def __init__(self, core: BrokerCore, pops: PopProcessor, consumed_rate: Callable[[str, str], float]) -> None:
        self._core = core
        self._pops = pops
        self._progress = ConsumeStatsEncoder(core, consumed_rate)

    def update(self, connection: Connection, command: Command) -> Command | None:
        """Request 200: create or change a consumer group."""
        core = self._core
        self._check_master()
        try:
            group = decode(command.body, GroupConfig)
        except BodyError as error:
            raise RequestError(ResponseCode.SYSTEM_ERROR, str(error)) from None
        problem = group_name_problem(group.group_name)
        if problem is not None:
            raise RequestError(ResponseCode.INVALID_PARAMETER, problem)
        existing = core.tables.groups.get(group.group_name)
        try:
            attributes = changed_group_attributes(existing.attributes if existing else {}, group.attributes)
        except ValueError as error:
            raise RequestError(ResponseCode.SYSTEM_ERROR, str(error)) from None
        core.tables.groups.put(replace(group, attributes=attributes), core.clock.now_ms())
        core.tables.save_changed_now()
        core.log.event("group-updated", group=group.group_name)
        return core.reply_when_durable(connection, command)

    def delete(self, connection: Connection, command: Command) -> Command | None:
        """Request 207: delete a consumer group; with `cleanOffset` its committed offsets, too."""
        core = self._core
        self._check_master()
        name = text_field(command.ext, "groupName")
        core.tables.groups.remove(name, core.clock.now_ms())
        if bool_field(command.ext, "cleanOffset"):
            core.tables.forget_group(name)
            self._pops.forget(group=name)
        core.tables.save_changed_now()
        core.log.event("group-deleted", group=name)
        return core.reply_when_durable(connection, command)

    def all_groups(self, connection: Connection, command: Command) -> Command:
        """Request 201: the settings of all consumer groups."""
        ext = {"totalGroupNum": str(len(self._core.tables.groups))}
        return command.reply(ext=ext, body=self._core.tables.snapshot(TableKind.GROUPS))

    def one_group(self, connection: Connection, command: Command) -> Command:
        """Request 352: the settings of one consumer group."""
        name = text_field(command.ext, "group")
        group = self._core.group(name)
        if group is None:
            raise RequestError(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, f"the group {name} does not exist")
        return command.reply(body=encode(group))

    def progress(self, connection: Connection, command: Command) -> Command | None:
        """Request 208: a group's committed offset in every queue of one topic, or of all topics that it consumes."""
        group = text_field(command.ext, "consumerGroup")
        only_topic = command.ext.get("topic")
        return self._core.reply_in_slices(connection, command, self._progress.one_group(group, only_topic))

    def all_progress(self, connection: Connection, command: Command) -> Command | None:
        """Request 317: the committed offsets of all groups; with `isOrder` in ordered topics only."""
        steps = self._progress.all_groups(only_ordered=bool_field(command.ext, "isOrder"))
        return self._core.reply_in_slices(connection, command, steps)

    def consumers(self, connection: Connection, command: Command) -> Command:
        """Request 203: clients and subscriptions of a consumer group."""
        name = text_field(command.ext, "consumerGroup")
        group = self._core.clients.consumer_group(name)
        if group is None:
            return command.reply(ResponseCode.CONSUMER_NOT_ONLINE.value, f"the consumer group {name} is not online")
        body = {
            "connectionSet": _client_list(group.members.values()),
            "consumeFromWhere": group.consume_from_where,
            "consumeType": group.consume_type,
            "messageModel": group.message_model,
            "subscriptionTable": group.subscriptions,
        }
        return command.reply(body=encode(body))

    def producers(self, connection: Connection, command: Command) -> Command:
        """Request 204: clients of a producer group."""
        name = text_field(command.ext, "producerGroup")
        members = self._core.clients.producers(name)
        if not members:
            return command.reply(ResponseCode.SYSTEM_ERROR.value, f"the producer group {name} is not online")
        return command.reply(body=encode({"connectionSet": _client_list(members)}))

    def all_producers(self, connection: Connection, command: Command) -> Command:
        """Request 328: clients of all producer groups."""
        core = self._core
        now = core.loop.time()
        now_ms = core.clock.now_ms()
        data = {
            group: [
                {
                    "clientId": client.client_id,
                    "language": client.language,
                    "lastUpdateTimestamp": now_ms - round(1000 * (now - client.seen)),
                    "remoteIP": client.address,
                    "version": client.version,
                }
                for client in core.clients.producers(group)
            ]
            for group in core.clients.producer_groups()
        }
        return command.reply(body=encode({"data": data}))

    def topics(self, connection: Connection, command: Command) -> Command | None:
        """Request 343: topics to which a group subscribes or in which it has committed offsets."""
        steps = self._progress.topic_list(text_field(command.ext, "group"))
        return self._core.reply_in_slices(connection, command, steps)

    def subscription(self, connection: Connection, command: Command) -> Command:
        """Request 345: a group's subscription to a topic, if a consumer of the group is online."""
        name = text_field(command.ext, "group")
        topic = text_field(command.ext, "topic")
        group = self._core.clients.consumer_group(name)
        wanted = None if group is None else group.subscriptions.get(topic)
        return command.reply(body=encode({"group": name, "subscriptionData": wanted, "topic": topic}))

    def running_info(self, connection: Connection, command: Command) -> Command | None:
        """Request 307: forward the request to a consumer, and return the consumer's answer about itself."""
        return self._forward_to_consumer(connection, command, command.body)

    def consume_directly(self, connection: Connection, command: Command) -> Command | None:
        """Request 309: let one consumer process a message now, for example a dead letter, and return the result."""
        try:
            _, offset = parse_offset_message_id(text_field(command.ext, "msgId"))
        except ValueError as error:
            raise RequestError(ResponseCode.SYSTEM_ERROR, str(error)) from None
        record = self._core.store.message_at(offset)
        if record is None:
            raise RequestError(ResponseCode.SYSTEM_ERROR, f"no message begins at log offset {offset}")
        return self._forward_to_consumer(connection, command, bytes(record))

    def _forward_to_consumer(self, connection: Connection, command: Command, body: bytes) -> Command | None:
        """Forward a request to the consumer that it names."""
        ext = command.ext
        name = text_field(ext, "consumerGroup")
        client_id = text_field(ext, "clientId")
        group = self._core.clients.consumer_group(name)
        member = None
        if group is not None:
            member = next((client for client in group.members.values() if client.client_id == client_id), None)
        if member is None:
            return command.reply(ResponseCode.SYSTEM_ERROR.value, f"the consumer {name} {client_id} is not online")
        forwarded = request(command.code, dict(ext), body)
        try:
            answer = member.connection.call_nowait(forwarded)
        except CallRefused as refused:
            return command.reply(ResponseCode.SYSTEM_ERROR.value, refused.reason)
        timer = self._core.loop.call_later(_FORWARD_TIMEOUT_S, answer.cancel)
        answer.add_done_callback(partial(_forward_answer, connection, command, timer, client_id))
        return None

    def _check_master(self) -> None:
        if not self._core.can_append:
            if self._core.member is not None:
                raise self._core.not_master_error()
            raise RequestError(ResponseCode.SYSTEM_ERROR, "consumer groups can be changed on the master only")


def _client_list(members: Iterable[Client[Connection]]) -> list[dict[str, object]]:
    return [
        {
            "clientAddr": client.address,
            "clientId": client.client_id,
            "language": client.language,
            "version": client.version,
        }
        for client in members
    ]


def _forward_answer(
    connection: Connection,
    command: Command,
    timer: asyncio.TimerHandle,
    client_id: str,
    answer: asyncio.Future[Command],
) -> None:
    timer.cancel()
    if answer.cancelled():
        response = command.reply(ResponseCode.CONSUME_MSG_TIMEOUT.value, f"the consumer {client_id} did not answer")
    elif (error := answer.exception()) is not None:
        response = command.reply(ResponseCode.SYSTEM_ERROR.value, str(error))
    else:
        client_response = answer.result()
        response = command.reply(
            client_response.code, client_response.remark, dict(client_response.ext), client_response.body
        )
    connection.reply(command, response)


# --- Computes how far consumer groups are, for one group and for all groups of a broker, in RocketMQ's formats.
#
# The answer about all groups has an entry for each queue of each topic of each group, which may be hundreds of
# thousands. Everything here is therefore computed in steps (`nodes.time_slices`), and the JSON text is put together
# from parts that are encoded once for each queue.
#
# Source: RocketMQ class AdminBrokerProcessor (fetchAllConsumeStatsInBroker, getConsumeStats).

_QUEUES_PER_STEP: Final = 50
_ENTRY: Final = b'%b"brokerOffset":%d,"consumerOffset":%d,"lastTimestamp":%d%b}'
_HEADER_BYTES: Final = 4096
"""What the header of an answer and its end take at most."""


class ConsumeStatsEncoder:
    """Encodes the progress of consumer groups. `consumed_rate` returns how many messages of a topic a group consumes
    per second."""

    def __init__(self, core: BrokerCore, consumed_rate: Callable[[str, str], float]) -> None:
        self._core = core
        self._consumed_rate = consumed_rate

    def topic_list(self, group: str) -> Steps[bytes]:
        """Encode the names of the topics that a group consumes (RocketMQ TopicList)."""
        return encode({"topicList": (yield from self._topics_consumed(group))})

    def one_group(self, group: str, only_topic: str | None) -> Steps[bytes]:
        """Encode the progress of a group in one topic, or in all that it consumes (RocketMQ ConsumeStats)."""
        entries: list[bytes] = []
        keys: dict[str, list[bytes]] = {}
        rate = 0.0
        for name in [only_topic] if only_topic else (yield from self._topics_consumed(group)):
            topic = self._core.tables.topics.get(name)
            if topic is not None:
                yield from self._encode_queues(group, topic, keys, entries, with_pull_offset=True)
            rate += self._consumed_rate(group, name)
        return _consume_stats(rate, entries)

    def all_groups(self, *, only_ordered: bool) -> Steps[bytes]:
        """Encode the progress of all groups (RocketMQ ConsumeStatsList).

        Raises RequestError if the answer would be larger than a frame may be. That is found out before the work begins
        where the number of queues shows it.
        """
        yield from self._core.tables.offsets.build_index()
        yield from self._check_size(only_ordered=only_ordered)
        keys: dict[str, list[bytes]] = {}
        lag = 0
        size = _HEADER_BYTES
        groups = []
        for group in sorted(self._core.tables.offsets.groups()):
            topics = []
            for topic in self._topics_of(group, only_ordered=only_ordered):
                entries: list[bytes] = []
                lag += yield from self._encode_queues(group, topic, keys, entries, with_pull_offset=False)
                topics.append(_consume_stats(self._consumed_rate(group, topic.topic_name), entries))
                size += len(topics[-1]) + 1
            if topics:
                groups.append(b"{%b:[%b]}" % (encode(group), b",".join(topics)))
                size += len(group) + 8
            if size > FRAME_MAX:
                raise _too_large()
        address = encode(format_host(self._core.store_host))
        return b'{"brokerAddr":%b,"consumeStatsList":[%b],"totalDiff":%d}' % (address, b",".join(groups), lag)

    def _topics_consumed(self, group: str) -> Steps[list[str]]:
        """Return the topics in which a group has committed offsets or to which it subscribes."""
        yield from self._core.tables.offsets.build_index()
        members = self._core.clients.consumer_group(group)
        subscribed = [] if members is None else members.subscriptions
        return list(dict.fromkeys([*self._core.tables.offsets.topics_of(group), *subscribed]))

    def _topics_of(self, group: str, *, only_ordered: bool) -> list[TopicConfig]:
        """Return the existing topics in which a group has committed."""
        topics = map(self._core.tables.topics.get, self._core.tables.offsets.topics_of(group))
        return [topic for topic in topics if topic is not None and (topic.order or not only_ordered)]

    def _check_size(self, *, only_ordered: bool) -> Steps[None]:
        """Raise RequestError if the smallest possible answer about all groups is larger than a frame."""
        total = 0
        for group in self._core.tables.offsets.groups():
            for topic in self._topics_of(group, only_ordered=only_ordered):
                fixed = len(self._key(topic, 0)) + len(_ENTRY % (b"", 0, 0, 0, b"")) + 1
                total += topic.read_queue_nums * fixed
            yield
            if total > FRAME_MAX:
                raise _too_large()

    def _key(self, topic: TopicConfig, queue_id: int) -> bytes:
        """Encode a queue as the key of a map, in the form that Java writes, and the beginning of its value."""
        names = encode(self._core.config.broker_name), queue_id, encode(topic.topic_name)
        return b'{"brokerName":%b,"queueId":%d,"topic":%b}:{' % names

    def _encode_queues(
        self,
        group: str,
        topic: TopicConfig,
        keys: dict[str, list[bytes]],
        entries: list[bytes],
        *,
        with_pull_offset: bool,
    ) -> Steps[int]:
        """Append an entry for each queue of a topic, and return how many messages are behind the group there.

        `keys` has the encoded queues of topics that occurred before, since many groups may consume one topic.
        """
        store = self._core.store
        name = topic.topic_name
        known_keys = keys.setdefault(name, [])
        committed = self._core.tables.offsets.queues_of(group, name)
        lag = 0
        for queue_id in range(topic.read_queue_nums):
            if queue_id == len(known_keys):
                known_keys.append(self._key(topic, queue_id))
            begin, end = store.queue_bounds(name, queue_id)
            offset = committed.get(queue_id, begin)
            last_ms = store.store_time(name, queue_id, min(offset, end) - 1) if offset > begin else 0
            more = b',"pullOffset":%d' % offset if with_pull_offset else b""
            entries.append(_ENTRY % (known_keys[queue_id], end, offset, last_ms, more))
            lag += end - offset
            if queue_id % _QUEUES_PER_STEP == _QUEUES_PER_STEP - 1:
                yield
        yield
        return lag


def _consume_stats(rate: float, entries: list[bytes]) -> bytes:
    return b'{"consumeTps":%b,"offsetTable":{%b}}' % (encode(rate), b",".join(entries))


def _too_large() -> RequestError:
    return RequestError(
        ResponseCode.SYSTEM_ERROR,
        f"the progress of all groups takes more than the {FRAME_MAX} bytes of a frame; ask for single groups"
        " (GET_CONSUME_STATS), or for all committed offsets (GET_ALL_CONSUMER_OFFSET)",
    )
