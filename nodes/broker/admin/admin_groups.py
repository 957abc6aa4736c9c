"""Administration of consumer groups, and of the clients in consumer and producer groups.

Source: RocketMQ class AdminBrokerProcessor.
"""

import asyncio
from collections.abc import Callable, Iterable
from functools import partial

from msgspec.structs import replace

from nodes.broker.admin.attributes import changed_group_attributes
from nodes.broker.admin.group_progress import ConsumeStatsEncoder
from nodes.broker.header_fields import RequestError, bool_field, text_field
from nodes.broker.metadata.subscription_groups import GroupConfig
from nodes.broker.runtime.connected_clients import Client
from nodes.broker.runtime.core import BrokerCore
from nodes.broker.runtime.json_bodies import BodyError, decode, encode
from nodes.broker.visibility.pop import PopProcessor
from nodes.remoting.codes import ResponseCode
from nodes.remoting.command import Command, request
from nodes.remoting.connection import CallRefused, Connection
from nodes.remoting.message import parse_offset_message_id
from nodes.replication.master_slave.frame_types import TableKind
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
