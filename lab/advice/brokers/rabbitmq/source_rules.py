"""Patterns by which `lab audit` finds unsafe uses of a RabbitMQ client in application code, by literal values only."""

from collections.abc import Mapping
from typing import Final

from lab.advice.config_parsing.libraries import CHECKS_RESULT, Side, SourceRule
from lab.advice.config_parsing.source_queries import (
    GO,
    JAVA,
    PYTHON,
    Query,
    argument,
    call,
    containing,
    in_scripts,
    java_call,
    keyword,
    node,
    python_call,
)

CONFIRMS = "client.confirms"
AUTO_ACK = "client.auto_ack"
CONFIRMS_IN_GO: Final = r"\.Confirm\(\s*(?:true|false|[\w.]*[wW]ait)|\.Tx\(\)"
CONFIRMS_IN_PIKA: Final = r"confirm_delivery|tx_select"
CONFIRMS_IN_AMQPLIB: Final = r"createConfirmChannel|amqp-connection-manager"  # the latter confirms by default
READS_IN_JAVA: Final = r"waitForConfirms|ConfirmListener|ConfirmCallback|\.getFuture\(|txCommit|ChannelTransacted\(true"
READS_IN_GO: Final = r"\.Notify(?:Publish|Confirm)\(|DeferredConfirm|\.TxCommit\("
READS_IN_AMQPLIB: Final = r"waitForConfirms|amqp-connection-manager"
_NO_REPLY_QUEUE: Final[Query] = {"not": {"regex": r"amq\.rabbitmq\.reply-to"}}
"""RabbitMQ's direct replies work only with automatic acknowledgement."""


def _auto_ack(name: str, cue: str, queries: Mapping[str, Query]) -> SourceRule:
    queries = {language: {"all": [query, _NO_REPLY_QUEUE]} for language, query in queries.items()}
    return SourceRule(name, Side.CONSUMER, AUTO_ACK, "true", queries, cue=cue)


def _no_confirms(name: str, queries: Mapping[str, Query], unless: str) -> SourceRule:
    return SourceRule(
        name,
        Side.PRODUCER,
        CONFIRMS,
        "false",
        queries,
        cue=r"\.Publish|basic_publish",
        unless=unless,
        shows_default=True,
    )


def _unread_confirms(name: str, queries: Mapping[str, Query], unless: str, receiver: str = "") -> SourceRule:
    return SourceRule(
        name,
        Side.PRODUCER,
        CHECKS_RESULT,
        "false",
        queries,
        cue="[pP]ublish|[sS]end",
        receiver=receiver,
        unless=unless,
        meaning="no code reads the confirms",
    )


GO_AUTO_ACK: Final = _auto_ack(
    "amqp-go-auto-ack",
    r"\.Consume",
    {GO: {"any": [call(r"\.Consume$", argument(3, "^true$")), call(r"\.ConsumeWithContext$", argument(4, "^true$"))]}},
)
_BY_KEYWORD: Final = python_call(r"\.((basic_)?(consume|get)|iterator)$", keyword(r"^(auto|no)_ack\s*=\s*True$"))
_BY_POSITION: Final = (
    python_call(r"\.basic_consume$", argument(3, "^True$")),
    python_call(r"\.basic_get$", argument(2, "^True$")),
)
PYTHON_AUTO_ACK: Final = _auto_ack(
    "python-auto-ack",
    r"auto_ack|no_ack|basic_(?:consume|get)\([^=]{0,300}True",
    {PYTHON: {"any": [_BY_KEYWORD, *_BY_POSITION]}},
)
AMQPLIB_AUTO_ACK: Final = _auto_ack(
    "amqplib-auto-ack", "noAck", in_scripts(call(r"\.(consume|get)$", containing(node("pair", r"^noAck\s*:\s*true$"))))
)
JAVA_AUTO_ACK: Final = _auto_ack(
    "java-auto-ack", "basic(?:Consume|Get)", {JAVA: java_call("^basic(Consume|Get)$", argument(2, "^true$"))}
)
SPRING_NO_ACKNOWLEDGEMENT: Final = _auto_ack(
    "spring-amqp-no-acknowledgement",
    "NONE",
    {
        JAVA: {
            "any": [
                java_call("^setAcknowledgeMode$", argument(1, r"\bNONE$")),
                node("element_value_pair", r'^ackMode\s*=\s*"NONE"$'),
            ]
        }
    },
)

_GO_PUBLISH: Final = {GO: call(r"\.Publish(WithContext)?$", argument(5, "."))}
_WITHOUT_CALLBACK: Final = (
    call(r"\.publish$", argument(3, "."), {"not": argument(5, ".")}),
    call(r"\.sendToQueue$", {"not": argument(4, ".")}),
)
GO_UNREAD_CONFIRMS: Final = _unread_confirms("amqp-go-unread-confirms", _GO_PUBLISH, READS_IN_GO)
JAVA_UNREAD_CONFIRMS: Final = _unread_confirms(
    "java-unread-confirms", {JAVA: java_call("^basicPublish$")}, READS_IN_JAVA
)
SPRING_UNREAD_CONFIRMS: Final = _unread_confirms(
    "spring-amqp-unread-confirms",
    {JAVA: java_call("^(convertAndSend|send)$")},
    READS_IN_JAVA,
    "(?:Rabbit|Amqp)(?:Messaging)?Template",
)
AMQPLIB_UNREAD_CONFIRMS: Final = _unread_confirms(
    "amqplib-unread-confirms", in_scripts({"any": [*_WITHOUT_CALLBACK]}), READS_IN_AMQPLIB
)
GO_NO_CONFIRMS: Final = _no_confirms("amqp-go-no-confirms", _GO_PUBLISH, CONFIRMS_IN_GO)
PIKA_NO_CONFIRMS: Final = _no_confirms("pika-no-confirms", {PYTHON: python_call(r"\.basic_publish$")}, CONFIRMS_IN_PIKA)
