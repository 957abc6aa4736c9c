"""Patterns by which `lab audit` finds unsafe uses of a Kafka client in application code. Only literal values count."""

from collections.abc import Mapping
from typing import Final

from lab.advice.config_parsing.libraries import CHECKS_RESULT, Side, SourceRule
from lab.advice.config_parsing.source_queries import (
    DISCARDED,
    DISCARDED_IN_JAVA,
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
    after_key = {"follows": {"regex": "^,$", "follows": {"regex": r'ACKS_CONFIG$|^"acks"$'}}}
    in_map = {"inside": {"kind": "argument_list", "inside": java_call("^(put|setProperty|of|entry)$")}}
    query = {"all": [node("string_literal", f'^"{value}"$'), after_key, in_map]}
    return SourceRule(
        f"java-acks-{value}",
        Side.PRODUCER,
        "acks",
        value,
        {JAVA: query},
        cue='ACKS_CONFIG|"acks"',
        fix='ACKS_CONFIG, "all"',
    )


def _sarama_acks(name: str, value: str, constant: str) -> SourceRule:
    sides = [part("left", r"\.RequiredAcks$"), part("right", rf"^(\w+\.{constant}|{value})$")]
    query = {"kind": "assignment_statement", "all": sides}
    return SourceRule(name, Side.PRODUCER, "acks", value, {GO: query}, cue="RequiredAcks")


def _kafka_go_acks(name: str, value: str, constant: str) -> SourceRule:
    literal = rf"kafka\.{constant}" if value == "0" else rf"(kafka\.{constant}|{value})"  # 0 in a WriterConfig is all
    forms = [
        node("assignment_statement", rf"\.RequiredAcks\s*=\s*{literal}$"),
        node("keyed_element", rf"^RequiredAcks\s*:\s*{literal}$"),
    ]
    return SourceRule(name, Side.PRODUCER, "acks", value, {GO: {"any": forms}}, cue="RequiredAcks")


def _kafkajs_acks(value: str) -> SourceRule:
    query = call(r"\.send(Batch)?$", containing(node("pair", rf"^acks\s*:\s*{value}$")))
    return SourceRule(f"kafkajs-acks-{value}", Side.PRODUCER, "acks", value, in_scripts(query), cue=r"\backs\b")


def _python_acks(value: str) -> SourceRule:
    query = python_call(r"\bKafkaProducer$", keyword(rf"^acks\s*=\s*{value}$"))
    return SourceRule(f"kafka-python-acks-{value}", Side.PRODUCER, "acks", value, {PYTHON: query}, cue=r"\backs\b")


def _ignored_send(name: str, queries: Mapping[str, Query], receiver: str, fix: str, unless: str) -> SourceRule:
    return SourceRule(
        name,
        Side.PRODUCER,
        CHECKS_RESULT,
        "false",
        queries,
        cue=r"\.send(?:Default)?\(",
        receiver=receiver,
        fix=fix,
        unless=unless,
        own_client=r"\bnew KafkaProducer\b",
        meaning=_IGNORED,
    )


JAVA_ACKS_0, JAVA_ACKS_1 = map(_java_acks, "01")
KAFKAJS_ACKS_0, KAFKAJS_ACKS_1 = map(_kafkajs_acks, "01")
PYTHON_ACKS_0, PYTHON_ACKS_1 = map(_python_acks, "01")
SARAMA_NO_RESPONSE: Final = _sarama_acks("sarama-no-response", "0", "NoResponse")
SARAMA_WAIT_FOR_LOCAL: Final = _sarama_acks("sarama-wait-for-local", "1", "WaitForLocal")
KAFKA_GO_REQUIRE_NONE: Final = _kafka_go_acks("kafka-go-require-none", "0", "RequireNone")
KAFKA_GO_REQUIRE_ONE: Final = _kafka_go_acks("kafka-go-require-one", "1", "RequireOne")

JAVA_SEND_IGNORED: Final = _ignored_send(
    "java-send-ignored",
    {JAVA: java_call("^send$", {"not": argument(2, ".")}, DISCARDED_IN_JAVA)},
    r"KafkaProducer|Producer(?=<)(?<!\wProducer)",
    "send(record).get(), or a callback that handles a failure",
    r"\bcommitTransaction\(",
)

SPRING_SEND_IGNORED: Final = _ignored_send(
    "spring-kafka-send-ignored",
    {JAVA: java_call("^send(Default)?$", DISCARDED_IN_JAVA)},
    "KafkaTemplate|KafkaOperations",
    "send(…).get(), or whenComplete with code that handles a failure",
    r"ProducerListener|executeInTransaction|KafkaTransactionManager|TransactionIdPrefix",
)

PYTHON_SEND_IGNORED: Final = _ignored_send(
    "kafka-python-send-ignored",
    {PYTHON: python_call(r"\.send$", DISCARDED)},
    r"\bKafkaProducer",
    "send(…).get(), or add_errback with code that handles a failure",
    r"\bcommit_transaction\(",
)

KAFKA_GO_ASYNC: Final = SourceRule(
    "kafka-go-async",
    Side.PRODUCER,
    CHECKS_RESULT,
    "false",
    {GO: {"any": [node("keyed_element", r"^Async\s*:\s*true$"), node("assignment_statement", r"\.Async\s*=\s*true$")]}},
    cue="Async",
    fix="Async: false, or a Completion that handles a failure",
    unless=r"\bCompletion\s*[:=]",
    own_client=r"\bkafka\.Writer(?:Config)?\{",
    meaning="with Async, WriteMessages returns no error",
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
                containing(node("keyed_element", r"^RequiredAcks\s*:\s*0$")),
            ],
        }
    },
    cue=r"kafka\.Writer\{",
    unless=r"\.RequiredAcks\s*=",
    shows_default=True,
)

KAFKA_GO_READ_MESSAGE: Final = SourceRule(
    "kafka-go-read-message",
    Side.CONSUMER,
    _EARLY_STORE,
    "true",
    {GO: call(r"\.ReadMessage$", argument(1, "(?i)ctx|context"))},
    cue="ReadMessage",
    meaning="ReadMessage commits before it returns",
)

FRANZ_GREEDY_COMMIT: Final = SourceRule(
    "franz-go-greedy-commit",
    Side.CONSUMER,
    _EARLY_STORE,
    "true",
    {GO: call(r"^kgo\.GreedyAutoCommit$")},
    cue="GreedyAutoCommit",
    meaning="GreedyAutoCommit commits what was polled",
)
_WITH_START: Final = [node(kind, r"\.ConsumeStartOffset\(") for kind in ("argument_list", "literal_value")]
_WITHOUT_START: Final[Query] = {"not": {"inside": {"any": _WITH_START, "stopBy": "end"}}}
FRANZ_RESET_AT_END: Final = SourceRule(
    "franz-go-reset-at-end",
    Side.CONSUMER,
    "auto.offset.reset",
    "latest",
    {GO: call(r"\.ConsumeResetOffset$", argument(1, r"\.AtEnd\("), _WITHOUT_START)},
    cue="ConsumeResetOffset",
)
