"""Refuses, before the start, the settings that Kafka or its client would ignore or reject."""

import re

from confluent_kafka import KafkaException, Producer

from checkers.text.formatting import spelling_hint
from lab.plan.settings.resolved import Resolved
from lab.systems.kafka.clients import client_settings, load_settings
from lab.systems.kafka.java import settings as java_settings
from lab.systems.kafka.java.process import java_command
from lab.systems.kafka.java_command import jvm
from lab.systems.kafka.servers import chosen_features, server_properties
from lab.systems.kafka.setting_names import USUAL_OF_CLIENT, documented_names, with_hint
from lab.systems.kafka.settings import (
    COMBINED,
    DECLARED,
    ENSEMBLE_SETTINGS,
    FEATURES,
    JAVA,
    ZOOKEEPER,
    has_zookeeper,
    number,
)
from lab.systems.kafka.topics import topic_config
from lab.systems.system_files.api import Settings

RESERVED = {  # the settings that the lab must set itself
    "broker": "process.roles node.id broker.id listeners advertised.listeners listener.security.protocol.map "
    "controller.listener.names inter.broker.listener.name security.inter.broker.protocol controller.quorum.voters "
    "controller.quorum.bootstrap.servers log.dir log.dirs metadata.log.dir zookeeper.connect "
    "control.plane.listener.name",
    "client": "bootstrap.servers metadata.broker.list security.protocol transactional.id delivery.report.only.error "
    "group.id enable.partition.eof",
}


def check_settings(settings: Settings, role: str) -> None:
    """Raise ValueError for a setting of this role, the topic or the client that the lab must set itself, or that this
    version of Kafka does not have."""
    values = settings.resolved(DECLARED)
    properties = server_properties(values, role)
    for kind, table in (("broker", properties), ("client", load_settings(settings))):
        if reserved := [key for key in table if key in RESERVED[kind].split()]:
            raise ValueError(f"the lab must set {reserved[0]} itself")
    for key in (*properties, *(f"topic.{name}" for name in topic_config(values))):
        is_declared_for_version = values.default(key) or DECLARED[key].overrides
        if not is_declared_for_version:
            _check_name(key, settings.version)
    _check_features(values)
    _check_mode(values)
    _check_client(settings)


def _check_name(key: str, version: str) -> None:
    kind = "topic" if key.startswith("topic.") else "broker"
    if key.removeprefix("topic.") in documented_names(version, kind) or re.fullmatch(r"listener\.name\.[\w.-]+", key):
        return
    of_topic = [f"topic.{name}" for name in documented_names(version, "topic")]
    known = [*documented_names(version, "broker"), *of_topic, *USUAL_OF_CLIENT.split(), *FEATURES]
    raise ValueError(f"Kafka has no setting {key!r}{spelling_hint(key, known)}")


def _check_mode(values: Resolved) -> None:
    for one in values.assignments:
        if one.key in (*ENSEMBLE_SETTINGS, COMBINED) and not values.applies(one.key):
            raise ValueError(f"{one.key} needs --mode {DECLARED[one.key].modes[0]}")
        if one.role == ZOOKEEPER and one.key not in ENSEMBLE_SETTINGS:
            raise ValueError(f"{one.key}: of ZooKeeper's settings the lab takes {', '.join(ENSEMBLE_SETTINGS)}")
    if has_zookeeper(values):
        number(values, "initLimit")
        if values["forceSync"] not in ("yes", "no"):
            raise ValueError(f"forceSync={values['forceSync']}: write yes or no")


def _check_features(values: Resolved) -> None:
    for assignment in values.assignments:
        if assignment.role and assignment.key in FEATURES:
            raise ValueError(f"{assignment.key} is a feature of the whole cluster, and so of no role")
    for name, level in chosen_features(values).items():
        if not level.isdecimal():
            raise ValueError(f"{name}={level}: write the level that `kafka-features.sh describe` shows, such as 0")
        if values.version < (4, 0):
            raise ValueError(f"{name}={level}: Kafka has this feature from 4.0 on")


def _check_client(settings: Settings) -> None:
    if settings.library == JAVA:
        command = java_command(jvm(), settings.version)
        if refusal := java_settings.refusal(tuple(command), tuple(load_settings(settings).items())):
            raise ValueError(refusal)
    try:
        Producer({"log_level": 0} | client_settings(settings))  # without an address it connects to nothing
    except KafkaException as error:
        raise ValueError(f"librdkafka refuses the client's settings: {with_hint(error.args[0].str())}") from None
