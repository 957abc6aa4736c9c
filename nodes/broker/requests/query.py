"""Finds messages by key and by message id. Source: RocketMQ class QueryMessageProcessor."""

from nodes.broker.header_fields import int_field, text_field
from nodes.broker.runtime.core import BrokerCore
from nodes.remoting.codes import ResponseCode
from nodes.remoting.command import Command
from nodes.remoting.connection import Connection
from nodes.remoting.message import decode_record
from nodes.topic_names import SYSTEM_TOPIC

__all__ = ["QueryProcessor"]

_LONG_MAX = 2**63 - 1
_BATCH_MAX = 64
"""RocketMQ's maxMsgsNumBatch."""


class QueryProcessor:
    """Serves QUERY_MESSAGE and VIEW_MESSAGE_BY_ID."""

    def __init__(self, core: BrokerCore) -> None:
        self._core = core

    def by_key(self, connection: Connection, command: Command) -> Command:
        """Request 12: messages of a topic that carry a key, or a unique key, newest first.

        A query for a unique key always returns up to defaultQueryMaxNum messages, whatever number it asks for. Other
        queries return the number that they ask for, up to 64.
        """
        ext = command.ext
        messages_max = self._core.config.default_query_max_num
        if ext.get("_UNIQUE_KEY_QUERY") != "true":
            messages_max = min(max(1, int_field(ext, "maxNum", 32)), max(messages_max, _BATCH_MAX))
        begin = int_field(ext, "beginTimestamp", 0)
        end = int_field(ext, "endTimestamp", _LONG_MAX)
        records = self._core.store.query_by_key(
            text_field(ext, "topic"), text_field(ext, "key"), messages_max, begin, end
        )
        fields = {
            "indexLastUpdateTimestamp": str(self._core.clock.now_ms()),
            "indexLastUpdatePhyoffset": str(self._core.store.visible_end),
        }
        if not records:
            return command.reply(ResponseCode.QUERY_NOT_FOUND.value, "can not find message, maybe time range", fields)
        return command.reply(ext=fields, body=b"".join(records))

    def by_id(self, connection: Connection, command: Command) -> Command:
        """Request 33: the message that begins at a log offset."""
        offset = int_field(command.ext, "offset")
        record = self._core.store.message_at(offset)
        if record is None or decode_record(record).topic == SYSTEM_TOPIC:
            return command.reply(ResponseCode.SYSTEM_ERROR.value, f"can not find message by the offset, {offset}")
        return command.reply(body=record)
