"""The source code that makes a client of RabbitMQ unsafe. Only literal values count."""

from collections.abc import Mapping
from typing import Final

from lab.systems.reading.libraries import Side, SourceRule
from lab.systems.reading.source_queries import (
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

CONFIRMS, AUTO_ACK = "client.confirms", "client.auto_ack"
CONFIRMS_IN_GO: Final = r"\.Confirm\(\s*(?:true|false|[\w.]*[wW]ait)|\.Tx\(\)"
CONFIRMS_IN_PIKA: Final = r"confirm_delivery|tx_select"
CONFIRMS_IN_AMQPLIB: Final = r"createConfirmChannel|amqp-connection-manager"  # the latter confirms by default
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


GO_AUTO_ACK: Final = _auto_ack(
    "amqp-go-auto-ack",
    r"\.Consume",
    {GO: {"any": [call(r"\.Consume$", argument(3, "^true$")), call(r"\.ConsumeWithContext$", argument(4, "^true$"))]}},
)
PYTHON_AUTO_ACK: Final = _auto_ack(
    "python-auto-ack",
    "auto_ack|no_ack",
    {PYTHON: python_call(r"\.((basic_)?(consume|get)|iterator)$", keyword(r"^(auto|no)_ack\s*=\s*True$"))},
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

GO_NO_CONFIRMS: Final = _no_confirms(
    "amqp-go-no-confirms", {GO: call(r"\.Publish(WithContext)?$", argument(5, "."))}, CONFIRMS_IN_GO
)
PIKA_NO_CONFIRMS: Final = _no_confirms("pika-no-confirms", {PYTHON: python_call(r"\.basic_publish$")}, CONFIRMS_IN_PIKA)
