"""Tells the patch writer how Kafka's settings are spelled in users' files, and changed in a running cluster."""

from collections.abc import Iterator, Sequence
from typing import Final

from lab.advice.brokers.kafka.configuration.kinds import Kind, kind_of
from lab.advice.brokers.kafka.configuration.topics import CONSUMER_OFFSETS, INTERNAL_FACTORS, INTERNAL_MIN_IN_SYNC
from lab.advice.config_parsing.editing import (
    RESTART,
    Changing,
    Editing,
    ManualStep,
    Member,
    Spelling,
    StepKind,
    running,
)
from lab.plan.settings.declared import Scope
from lab.systems.kafka.settings import FACTOR, FLUSH, MIN_IN_SYNC, OFFSETS_MIN_IN_SYNC, REPLICAS, has_eligible_replicas

_SERVER: Final = ("--bootstrap-server", "HOST:9092")
_IN_CODE: Final = {
    "enable.auto.commit": "commit the offset of a message after they have handled it",
    "enable.auto.offset.store": "store the offset of a message after they have handled it",
}


def _steps(change: Changing) -> Iterator[ManualStep]:
    topic = change.topic.name if change.topic else "TOPIC"
    assignment = f"{change.key}={change.value}"
    internal = {key: name for name, key in INTERNAL_FACTORS.items()}
    with_own_minimum = {key: name for name, key in INTERNAL_MIN_IN_SYNC.items()}
    if change.key in _IN_CODE:
        yield ManualStep(StepKind.APPLICATION, f"Give consumers `{assignment}`, and let them {_IN_CODE[change.key]}.")
    elif change.name in internal:
        yield _reassignment(f"`{internal[change.name]}` keeps its replicas if it exists", change.value)
    elif change.name in (FACTOR, REPLICAS):
        unless = ", unless Strimzi has Cruise Control" if change.is_operated and change.name == REPLICAS else ""
        yield _reassignment(f"Existing topics keep their replicas{unless}", change.value)
    elif change.overridden_on:
        text = f"`{change.key}` was changed at run time, which overrules the files. Change the stored value:"
        for broker in change.overridden_on:
            yield _altering(text, assignment, "brokers", f"--entity-name={broker}" if broker else "--entity-default")
    elif change.name == MIN_IN_SYNC and has_eligible_replicas(change.values) and not change.is_operated:
        text = f"A running cluster has stored its `{MIN_IN_SYNC}`, and ignores the files. Change the stored value:"
        yield _altering(text, assignment, "brokers", "--entity-default")
    elif change.name in with_own_minimum:
        yield _of_topic(with_own_minimum[change.name], f"{MIN_IN_SYNC}={change.value}")
    elif change.scope is Scope.TOPIC and not change.is_operated:
        yield _of_topic(topic, assignment)
    elif change.scope is Scope.SERVER and not change.is_operated:
        yield RESTART


def _reassignment(reason: str, replicas: str) -> ManualStep:
    """It comes first, since a partition with fewer replicas than min.insync.replicas may take no sends."""
    text = (
        f"{reason}. Make sure that the volumes have room for {replicas} copies of each partition. List {replicas} "
        "brokers for each in PLAN.json, and run:"
    )
    command = f"kafka-reassign-partitions.sh {' '.join(_SERVER)} --execute --reassignment-json-file PLAN.json"
    return ManualStep(StepKind.PREREQUISITE, text, command)


def _of_topic(topic: str, assignment: str) -> ManualStep:
    return _altering("No file changes an existing topic. Run:", assignment, "topics", f"--entity-name={topic}")


def _altering(text: str, assignment: str, *entity: str) -> ManualStep:
    return running(text, "kafka-configs.sh", *_SERVER, "--alter", "--entity-type", *entity, "--add-config", assignment)


def _members(kind: str, change: Changing) -> Iterator[Member]:
    if kind == "Kafka":
        yield Member(("spec", "kafka", "config", change.key), change.value)
    elif kind == "KafkaTopic":
        yield Member(("spec", "replicas") if change.name == REPLICAS else ("spec", "config", change.key), change.value)


def _spelling(change: Changing) -> Spelling | None:
    if change.name == OFFSETS_MIN_IN_SYNC:
        return Spelling(f"{MIN_IN_SYNC}={change.value}", f"the settings of {CONSUMER_OFFSETS}")
    if change.name == REPLICAS:
        return Spelling(f"--replication-factor {change.value}")
    return Spelling(f"{change.key}={change.value}", "the topic's settings") if change.scope is Scope.TOPIC else None


def _variable(key: str, others: Sequence[str]) -> str:
    prefix = "KAFKA_CFG_" if any(name.startswith("KAFKA_CFG_") for name in others) else "KAFKA_"
    return prefix + key.upper().replace(".", "_")


EDITING: Final = Editing(
    steps=_steps,
    spelling=_spelling,
    beside=lambda change: {Scope.SERVER: FLUSH, Scope.TOPIC: REPLICAS}.get(change.scope, ""),
    members=_members,
    variable=_variable,
    options=lambda key, value: ("--override", f"{key}={value}"),
    in_no_file=(OFFSETS_MIN_IN_SYNC,),
    is_output=lambda file: kind_of(file) is Kind.DESCRIPTION,
)
