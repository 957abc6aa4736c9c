"""Sends messages that a consumer failed on back to the broker for redelivery, or else to the retry topic.

The first way is request 36, CONSUMER_SEND_MSG_BACK.

Sources: RocketMQ classes DefaultMQPushConsumerImpl.sendMessageBack and ConsumeMessageConcurrentlyService.
"""

from nodes.client.client import Client
from nodes.client.consumer_config import FIRST_RETRY_LEVEL
from nodes.client.messages import Message
from nodes.client.producer import Producer
from nodes.client.queues import INNER_PRODUCER_GROUP, retry_topic
from nodes.client.results import CommandFailed, Outcome, SendFailed, SendStatus
from nodes.remoting.codes import RequestCode
from nodes.remoting.command import request
from nodes.remoting.message import MAX_RECONSUME_TIMES, ORIGIN_MESSAGE_ID, RECONSUME_TIME, RETRY_TOPIC

__all__ = ["RetrySender"]


class RetrySender:
    """Sends messages of one consumer group back. `limit` is how often a message may be redelivered."""

    def __init__(self, client: Client, group: str, limit: int) -> None:
        self._client = client
        self._group = group
        self._limit = limit
        self._producer: Producer | None = None

    async def send_back(self, message: Message, delay_level: int) -> Outcome:
        """Have a message delivered again later, or stored in the dead-letter topic if it was delivered too often.

        Returns ok if a broker stored it, info if that is unknown, and fail if certainly none did. After a fail the
        consumer has to consume the message again by itself.
        """
        address = self._client.routes.master(message.broker_name)
        if address is not None:
            ext = {
                "offset": str(message.log_offset),
                "group": self._group,
                "delayLevel": str(delay_level),
                "originMsgId": message.offset_message_id,
                "originTopic": message.topic,
                "unitMode": "false",
                "maxReconsumeTimes": str(self._limit),
                "bname": message.broker_name,
            }
            command = request(RequestCode.CONSUMER_SEND_MSG_BACK, ext)
            try:
                await self._client.call_ok(address, command, broker_name=message.broker_name, topic=message.topic)
            except CommandFailed as error:
                self._client.log.event(
                    "send-back-failed", group=self._group, id=message.message_id, reason=error.reason
                )
            else:
                return Outcome.OK
        return await self._send_to_retry_topic(message)

    async def _send_to_retry_topic(self, message: Message) -> Outcome:
        if self._producer is None:
            self._producer = Producer(self._client, INNER_PRODUCER_GROUP)
        properties = {name: value for name, value in message.properties.items() if name not in _PROPERTIES_NOT_COPIED}
        properties[RETRY_TOPIC] = message.topic
        properties[RECONSUME_TIME] = str(message.reconsume_times + 1)
        properties[MAX_RECONSUME_TIMES] = str(self._limit)
        properties.setdefault(ORIGIN_MESSAGE_ID, message.offset_message_id)
        try:
            result = await self._producer.send(
                retry_topic(self._group),
                message.body,
                properties=properties,
                flag=message.flag,
                delay_level=FIRST_RETRY_LEVEL + message.reconsume_times,
            )
        except SendFailed as error:
            self._client.log.event("retry-send-failed", group=self._group, id=message.message_id, reason=str(error))
            return Outcome.FAIL if error.certain else Outcome.INFO
        return Outcome.OK if result.status is SendStatus.SEND_OK else Outcome.INFO  # a failover may lose the copy


_PROPERTIES_NOT_COPIED = frozenset(
    {"WAIT", "DELAY", "MIN_OFFSET", "MAX_OFFSET", "CLUSTER", "REAL_TOPIC", "REAL_QID", "MSG_REGION", "TRACE_ON"}
)
"""Properties that describe how the message was stored the first time, or that the new send sets itself."""
