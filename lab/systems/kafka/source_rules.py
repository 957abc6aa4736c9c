"""The source code that makes a client of Kafka unsafe. Only literal values count."""

from typing import Final

from lab.systems.reading.libraries import CHECKS_RESULT, Side, SourceRule
from lab.systems.reading.source_queries import (
    DISCARDED,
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
    part,
    python_call,
)

_EARLY_STORE: Final = "enable.auto.offset.store"
_IGNORED: Final = "the future of a send is discarded"


def _java_acks(value: str) -> SourceRule:
    key, text = argument(1, r'ACKS_CONFIG$|^"acks"$'), argument(2, f'^"{value}"$')
    query = java_call("^(put|setProperty)$", key, text)
    return SourceRule(f"java-acks-{value}", Side.PRODUCER, "acks", value, {JAVA: query}, fix='ACKS_CONFIG, "all"')


def _sarama_acks(name: str, value: str, constant: str) -> SourceRule:
    sides = [part("left", r"\.RequiredAcks$"), part("right", rf"^(\w+\.{constant}|{value})$")]
    query = {"kind": "assignment_statement", "all": sides}
    return SourceRule(name, Side.PRODUCER, "acks", value, {GO: query}, unless=r"\bWaitForAll\b")


def _kafkajs_acks(value: str) -> SourceRule:
    query = call(r"\.send(Batch)?$", containing(node("pair", rf"^acks\s*:\s*{value}$")))
    return SourceRule(f"kafkajs-acks-{value}", Side.PRODUCER, "acks", value, in_scripts(query))


def _python_acks(value: str) -> SourceRule:
    query = python_call(r"\bKafkaProducer$", keyword(rf"^acks\s*=\s*{value}$"))
    return SourceRule(f"kafka-python-acks-{value}", Side.PRODUCER, "acks", value, {PYTHON: query})


def _ignored_send(name: str, query: Query, fix: str, unless: str) -> SourceRule:
    queries = {JAVA: query}
    return SourceRule(name, Side.PRODUCER, CHECKS_RESULT, "false", queries, fix=fix, unless=unless, meaning=_IGNORED)


JAVA_ACKS_0, JAVA_ACKS_1 = map(_java_acks, "01")
KAFKAJS_ACKS_0, KAFKAJS_ACKS_1 = map(_kafkajs_acks, "01")
PYTHON_ACKS_0, PYTHON_ACKS_1 = map(_python_acks, "01")
SARAMA_NO_RESPONSE: Final = _sarama_acks("sarama-no-response", "0", "NoResponse")
SARAMA_WAIT_FOR_LOCAL: Final = _sarama_acks("sarama-wait-for-local", "1", "WaitForLocal")

JAVA_SEND_IGNORED: Final = _ignored_send(
    "java-send-ignored",
    java_call(
        "^send$",
        part("object", r"(?i)producer$"),
        argument(1, r"^new\s+ProducerRecord\b|^\w*[rR]ecord$"),
        {"not": argument(2, ".")},
        DISCARDED,
    ),
    "send(record).get(), or a callback that handles a failure",
    r"\bcommitTransaction\(",
)

SPRING_SEND_IGNORED: Final = _ignored_send(
    "spring-kafka-send-ignored",
    java_call("^send(Default)?$", part("object", r"(?i)kafka\w*(template|operations)$|^(this\.)?template$"), DISCARDED),
    "send(…).get(), or whenComplete with code that handles a failure",
    r"ProducerListener|executeInTransaction|KafkaTransactionManager|(?i:transaction-?id-?prefix)",
)

KAFKA_GO_NO_ACKS: Final = SourceRule(
    "kafka-go-no-acks",
    Side.PRODUCER,
    "acks",
    "0",
    {
        GO: {
            "kind": "composite_literal",
            "all": [part("type", r"^kafka\.Writer$")],
            "any": [
                {"not": containing(node("keyed_element", r"^RequiredAcks\b"))},
                containing(node("keyed_element", r"^RequiredAcks\s*:\s*(kafka\.RequireNone|0)$")),
            ],
        }
    },
    unless=r"\.RequiredAcks\s*=",
    shows_default=True,
)

KAFKA_GO_READ_MESSAGE: Final = SourceRule(
    "kafka-go-read-message",
    Side.CONSUMER,
    _EARLY_STORE,
    "true",
    {GO: call(r"\.ReadMessage$", argument(1, "(?i)ctx|context"))},
    unless=r"\.FetchMessage\(",
    meaning="ReadMessage commits before it returns",
)

FRANZ_GREEDY_COMMIT: Final = SourceRule(
    "franz-go-greedy-commit",
    Side.CONSUMER,
    _EARLY_STORE,
    "true",
    {GO: call(r"^kgo\.GreedyAutoCommit$")},
    meaning="GreedyAutoCommit commits what was polled",
)
