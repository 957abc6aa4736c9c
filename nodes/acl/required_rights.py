"""Determines which rights on topics and groups a request needs, or whether only administrators may send it. Pure.

Sources: RocketMQ classes PlainAccessValidator and Permission. All other requests need a valid access key only.
"""

from enum import Flag, auto

from nodes.broker.runtime.json_bodies import BodyError, Heartbeat, decode
from nodes.remoting.codes import RequestCode
from nodes.remoting.command import Command
from nodes.remoting.pop import decode_batch_ack
from nodes.topic_names import is_retry_topic, retry_topic

__all__ = ["ADMINISTRATION", "Right", "required_rights"]


class Right(Flag):
    """The rights of an account on a topic or a consumer group: to publish and to subscribe."""

    NONE = 0
    PUB = auto()
    SUB = auto()


ADMINISTRATION = frozenset(
    {
        RequestCode.UPDATE_AND_CREATE_TOPIC,
        RequestCode.UPDATE_BROKER_CONFIG,
        RequestCode.DELETE_TOPIC_IN_BROKER,
        RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
        RequestCode.DELETE_SUBSCRIPTIONGROUP,
        # Requests of this project's own brokers: they change the master, or read any stored message.
        RequestCode.LAB_CHANGE_ROLE,
        RequestCode.LAB_HOLD_SENDS,
        RequestCode.LAB_READ_LOG,
        RequestCode.LAB_READ_INDEX,
        RequestCode.GROUP_CHANGE_MEMBER,
        RequestCode.GROUP_TRANSFER,
    }
)
"""Requests for administrators only."""

_CONSUMING = frozenset(
    {
        RequestCode.PULL_MESSAGE,
        RequestCode.LITE_PULL_MESSAGE,
        RequestCode.UPDATE_CONSUMER_OFFSET,
        RequestCode.POP_MESSAGE,
        RequestCode.ACK_MESSAGE,
        RequestCode.CHANGE_MESSAGE_INVISIBLETIME,
    }
)


def required_rights(command: Command) -> dict[str, Right]:
    """The required rights by topic; a consumer group is represented by its retry topic. Raises BodyError.

    A missing field requires no right, since the request will be refused for lack of it anyway.
    """
    ext = command.ext
    code = command.code
    topics: list[str | None] = []
    groups: list[str | None] = []
    if code == RequestCode.SEND_MESSAGE:
        return _sending_rights(ext.get("topic"))
    if code in (RequestCode.SEND_MESSAGE_V2, RequestCode.SEND_BATCH_MESSAGE):
        return _sending_rights(ext.get("b"))
    if code == RequestCode.RECALL_MESSAGE:
        return _sending_rights(ext.get("topic"))
    if code == RequestCode.BATCH_ACK_MESSAGE:
        try:
            acks = decode_batch_ack(command.body)
        except ValueError as error:
            raise BodyError(str(error)) from None
        topics = [ack.topic for ack in acks]
        groups = [ack.group for ack in acks]
    elif code == RequestCode.CONSUMER_SEND_MSG_BACK:
        groups = [ext.get("group")]
    elif code in _CONSUMING:
        topics = [ext.get("topic")]
        groups = [ext.get("consumerGroup")]
    elif code == RequestCode.QUERY_MESSAGE:
        topics = [ext.get("topic")]
    elif code in (RequestCode.UNREGISTER_CLIENT, RequestCode.GET_CONSUMER_LIST_BY_GROUP):
        groups = [ext.get("consumerGroup")]
    elif code == RequestCode.HEART_BEAT:
        for consumer in decode(command.body, Heartbeat).consumer_data_set:
            groups.append(consumer.group_name)
            topics += [subscription.topic for subscription in consumer.subscription_data_set]
    rights = {topic: Right.SUB for topic in topics if topic is not None}
    return rights | {retry_topic(group): Right.SUB for group in groups if group is not None}


def _sending_rights(topic: str | None) -> dict[str, Right]:
    """The right to send to a topic. Sending to a retry topic is part of consuming, and needs the right of its group to
    subscribe."""
    if topic is None:
        return {}
    return {topic: Right.SUB if is_retry_topic(topic) else Right.PUB}
