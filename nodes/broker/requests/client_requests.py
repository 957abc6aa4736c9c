"""Handles requests of clients: heartbeats, members of a group, and locks for orderly consumption.

Sources: RocketMQ classes ClientManageProcessor, ConsumerManageProcessor, DefaultConsumerIdsChangeListener,
AdminBrokerProcessor (locks).
"""

from collections.abc import Iterable

from nodes.broker.filters.apache_filters import effective_expression
from nodes.broker.filters.message_filter import property_filter
from nodes.broker.filters.subscription import TAG
from nodes.broker.header_fields import RequestError, text_field
from nodes.broker.metadata.topics import TopicConfig
from nodes.broker.runtime.core import BrokerCore
from nodes.broker.runtime.json_bodies import BodyError, CheckClientConfig, Heartbeat, LockBody, decode, encode
from nodes.remoting.codes import RequestCode, ResponseCode
from nodes.remoting.command import Command, request
from nodes.remoting.connection import Connection
from nodes.topic_names import group_name_problem, retry_topic

__all__ = ["ClientProcessor"]

_SCAN_S = 10.0
"""Interval between two searches for clients without heartbeats."""


class ClientProcessor:
    """Serves HEART_BEAT, UNREGISTER_CLIENT, CHECK_CLIENT_CONFIG, GET_CONSUMER_LIST_BY_GROUP, LOCK and UNLOCK."""

    def __init__(self, core: BrokerCore) -> None:
        self._core = core
        self._timer = core.loop.call_later(_SCAN_S, self._scan)

    def stop(self) -> None:
        """Stop the search for clients without heartbeats."""
        self._timer.cancel()

    def heartbeat(self, connection: Connection, command: Command) -> Command:
        """Request 34: record a client's groups, and create missing consumer groups with their retry topics."""
        core = self._core
        try:
            beat = decode(command.body, Heartbeat)
        except BodyError as error:
            raise RequestError(ResponseCode.SYSTEM_ERROR, str(error)) from None
        for data in beat.consumer_data_set:
            problem = group_name_problem(data.group_name)
            if problem is not None:
                raise RequestError(ResponseCode.SYSTEM_ERROR, problem)
        with core.tables.saving_once():
            for data in beat.consumer_data_set:
                settings = core.group(data.group_name)
                if settings is not None and data.message_model != "BROADCASTING":
                    queues = settings.retry_queue_nums
                    core.ensure_topic(TopicConfig(retry_topic(data.group_name), queues, queues))
        if "client" not in connection.attachments:
            connection.attachments["client"] = beat.client_id
            connection.on_close(self._closed)
        changed = core.clients.heartbeat(
            beat, connection, connection.peer, command.language.value, command.version, core.loop.time()
        )
        self._notify(changed)
        return command.reply()

    def unregister(self, connection: Connection, command: Command) -> Command:
        """Request 35: a client leaves its groups."""
        ext = command.ext
        self._notify(self._core.clients.unregister(connection, ext.get("producerGroup"), ext.get("consumerGroup")))
        return command.reply()

    def check_config(self, connection: Connection, command: Command) -> Command:
        """Request 46: tell a client whether this broker supports its subscription."""
        try:
            question = decode(command.body, CheckClientConfig)
        except BodyError as error:
            raise RequestError(ResponseCode.SYSTEM_ERROR, str(error)) from None
        kind = question.subscription_data.expression_type or TAG
        if kind != TAG:
            expression = effective_expression(self._core.differences, kind, question.subscription_data.sub_string)
            property_filter(self._core.config, kind, expression)
        return command.reply()

    def consumer_list(self, connection: Connection, command: Command) -> Command:
        """Request 38: the ids of a consumer group's clients."""
        name = text_field(command.ext, "consumerGroup")
        group = self._core.clients.consumer_group(name)
        if group is None:
            return command.reply(ResponseCode.SYSTEM_ERROR.value, f"no consumer for this group, {name}")
        return command.reply(body=encode({"consumerIdList": group.client_ids()}))

    def lock(self, connection: Connection, command: Command) -> Command:
        """Request 41: take or renew locks on queues.

        Only a master grants locks: those of a replica would be lost when the master is back.
        """
        body = self._lock_body(command)
        locked = []
        if self._core.serving.is_master:
            wanted = [queue.name() for queue in body.mq_set]
            locked = self._core.locks.lock(body.consumer_group, body.client_id, wanted, self._core.loop.time())
        queues = [
            {"brokerName": queue.broker_name, "queueId": queue.queue_id, "topic": queue.topic} for queue in locked
        ]
        return command.reply(body=encode({"lockOKMQSet": queues}))

    def unlock(self, connection: Connection, command: Command) -> Command:
        """Request 42: release locks."""
        body = self._lock_body(command)
        self._core.locks.unlock(body.consumer_group, body.client_id, [queue.name() for queue in body.mq_set])
        return command.reply()

    @staticmethod
    def _lock_body(command: Command) -> LockBody:
        try:
            return decode(command.body, LockBody)
        except BodyError as error:
            raise RequestError(ResponseCode.SYSTEM_ERROR, str(error)) from None

    def _notify(self, groups: Iterable[str]) -> None:
        """Send request 40 to every client of these groups, so that they distribute the queues again."""
        if not self._core.config.notify_consumer_ids_changed_enable:
            return
        for name in groups:
            group = self._core.clients.consumer_group(name)
            for connection in [] if group is None else list(group.members):
                notice = request(RequestCode.NOTIFY_CONSUMER_IDS_CHANGED, {"consumerGroup": name}, oneway=True)
                connection.send(notice)

    def _closed(self, connection: Connection) -> None:
        self._notify(self._core.clients.closed(connection))

    def _scan(self) -> None:
        loop = self._core.loop
        self._timer = loop.call_later(_SCAN_S, self._scan)
        self._notify(self._core.clients.expire(loop.time()))
