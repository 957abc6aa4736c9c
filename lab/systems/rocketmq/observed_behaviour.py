"""For `lab try`: reads the behaviour of an application's client from its requests in RocketMQ's remoting protocol.

Pure.
"""

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Any, Final

from lab.plan.topology import NAMESRV, NAMESRV_PORT, PROXY, PROXY_PORT
from lab.systems.interface.programs import Entrance, Habit, MessageFilter
from nodes.broker.filters.sql92 import compile_condition
from nodes.broker.filters.subscription import SQL92, parse_tags
from nodes.client.pull_protocol import SYS_SUBSCRIPTION
from nodes.remoting import fastjson
from nodes.remoting.codes import RequestCode
from nodes.remoting.command import Command
from nodes.remoting.frame import FrameDecoder, FrameError

SENDS: Final = (RequestCode.SEND_MESSAGE, RequestCode.SEND_MESSAGE_V2, RequestCode.SEND_BATCH_MESSAGE)
ENTRANCES: Final = (Entrance(NAMESRV_PORT, NAMESRV), Entrance(PROXY_PORT, PROXY))
SEND_PATTERN: Final = r'(?s)"code": ?(?:10|310|320)\b|\A.{4}\x01.{3}(?:\x00\x0a|\x01[\x36\x40])'
"""The codes of the three requests that send messages, in a header of JSON or a binary one."""
PULLS: Final = (RequestCode.PULL_MESSAGE, RequestCode.LITE_PULL_MESSAGE)
CLUSTERING: Final = ("CLUSTERING", "1")
PULLING: Final = ("CONSUME_ACTIVELY", "0")
"""Values of a heartbeat. Java's client sends the names, and the C++ client the numbers."""
ONE_WAY: Final = "A program sent one-way, so no broker answers: wait for the result of each send."


def habits(sent: bytes, received: bytes) -> Sequence[Habit]:
    """Return what the beginning of a connection shows. One of gRPC or with TLS shows nothing."""
    try:
        requests = [command for command in FrameDecoder().feed(sent) if not command.is_response]
    except FrameError:
        return []
    found: list[Habit] = []
    broadcasting: set[str] = set()
    for request in requests:
        with contextlib.suppress(ValueError, LookupError, TypeError, AttributeError):  # the broker refuses it, too
            found += _behaviours_of(request, broadcasting)
    return found


def _behaviours_of(request: Command, broadcasting: set[str]) -> Iterator[Habit]:
    """Yield what one request shows. A heartbeat adds its groups to ``broadcasting`` unless their members are known
    to divide the messages, so that no program covers for another.

    The filter of a push consumer is in its heartbeats, and that of a pull consumer in its pulls. A pull has a filter
    only if its flag says so: the Go client sends an empty one with each.
    """
    fields = request.ext
    if request.code in SENDS and request.is_oneway:
        yield Habit("sends", ONE_WAY, fields.get("topic") or fields["b"])
    elif request.code in PULLS and int(fields["sysFlag"]) & SYS_SUBSCRIPTION:
        group = fields["consumerGroup"]
        selects = _filter_of(fields["subscription"], fields.get("expressionType"))
        yield Habit("joins", group, fields["topic"], selects=selects, is_broadcast=group in broadcasting)
    elif request.code == RequestCode.HEART_BEAT:
        heartbeat: Any = fastjson.loads(request.body)
        for consumer in heartbeat["consumerDataSet"]:
            group = str(consumer["groupName"])
            if str(consumer["messageModel"]).upper() not in CLUSTERING:
                broadcasting.add(group)
            for one in consumer["subscriptionDataSet"] if str(consumer["consumeType"]) not in PULLING else ():
                selects = _filter_of(one["subString"], one.get("expressionType"))
                yield Habit("joins", group, one["topic"], selects=selects, is_broadcast=group in broadcasting)


@lru_cache(maxsize=64)  # each pull repeats the expression
def _filter_of(expression: str, kind: str | None) -> MessageFilter | None:
    """Return the filter of a subscription; None if it takes every message. Raises ValueError."""

    def has_tag(keys: Sequence[str], properties: Mapping[str, str]) -> bool:
        return properties.get("TAGS") in tags

    if kind == SQL92:
        condition = compile_condition(expression)
        return lambda keys, properties: condition(properties)
    tags = parse_tags("", expression).tags_set
    return has_tag if tags else None
