"""Asks one broker or controller for the settings, the features and the topic with which it runs.

This module also reads a server's version from its log, since no request returns it.
"""

import re
import time
from collections.abc import Mapping
from decimal import Decimal
from typing import Final

from lab.plan.settings.declared import Scope
from lab.plan.settings.resolved import Resolved
from lab.systems.kafka.features import FINALIZED, feature_levels
from lab.systems.kafka.protocol import (
    DESCRIBE_CONFIGS,
    SERVER_RESOURCE,
    TOPIC_RESOURCE,
    Config,
    api_keys,
    configs,
    metadata,
    node_id,
)
from lab.systems.kafka.servers import server_properties
from lab.systems.kafka.settings import BROKER, DECLARED, FEATURES, MIN_IN_SYNC, REPLICAS, ZOOKEEPER, number
from lab.systems.kafka.topics import topic_config
from lab.systems.kafka.zookeeper import ensemble_settings
from lab.systems.system_files.api import Node, NoSuchTopic

PATIENCE_S: Final = 15.0  # for a node that has just started, or has not heard of the new topic yet
Report = dict[str, str | None]


def reported_settings(node: Node, topic: str) -> Report:
    """Return the declared and the given settings as the node tells them; None for a given one that it lacks."""
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            return _report(node, topic)
        except NoSuchTopic, LookupError, OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def _report(node: Node, topic: str) -> Report:
    values = node.settings.resolved(DECLARED)
    report = Report()
    if node.role == ZOOKEEPER:
        return ensemble_settings(node)
    if node.role == BROKER:  # the topic comes first: a broker that knows it also knows the cluster's earlier records
        report |= _replicas(node, topic, values) | _topic_settings(node, topic, values)
        levels = feature_levels(node, FINALIZED)
        report |= {name: str(levels.get(name, 0)) for name in FEATURES}
    elif DESCRIBE_CONFIGS not in api_keys(node):  # a controller before 3.7
        return {}
    told = configs(node, SERVER_RESOURCE, str(node_id(node)))
    own = _declared_or_given(told, server_properties(values, node.role), Scope.SERVER)
    return report | {name: value for name, value in own.items() if not _is_unused(values, name, node.role)}


def _replicas(node: Node, topic: str, values: Resolved) -> Report:
    """Return the topic's fewest replicas, unless all brokers have one and the servers' default asks for more."""
    replicas = min(len(partition.replicas) for partition in metadata(node, topic))
    is_capped = replicas == values.context.roles[BROKER] < number(values, REPLICAS)
    return {} if is_capped else {REPLICAS: str(replicas)}


def _topic_settings(node: Node, topic: str, values: Resolved) -> Report:
    """Return the settings that the topic has or should have of its own. The broker tells the inherited ones as its own,
    in the units of its file."""
    given = topic_config(values)
    told = configs(node, TOPIC_RESOURCE, topic)
    own = {name: config for name, config in told.items() if config.is_of_topic or name in given}
    return _declared_or_given(own, given, Scope.TOPIC)


def _declared_or_given(told: Mapping[str, Config], given: Mapping[str, str], scope: Scope) -> Report:
    prefix = "topic." if scope is Scope.TOPIC else ""
    declared = {setting.name for setting in DECLARED if DECLARED.scope_of(setting.name) is scope}
    report: Report = {prefix + name: None for name in given if name not in told}
    for name, config in told.items():
        key = prefix + name
        if config.is_secret or not (config.value or name in given):
            continue
        if key in declared:
            report[key] = config.value
        elif name in given:  # no declaration says that 1.0 means 1
            report[key] = given[name] if parsed(config.value) == parsed(given[name]) else config.value
    return report


def _is_unused(values: Resolved, name: str, role: str) -> bool:
    """Return whether this role would only repeat its file, while another role decides with another value. A broker's
    min.insync.replicas is always the one in force, since it tells the cluster-wide value if there is one."""
    deciding_role = values.deciding_role(name)
    if not deciding_role or (name, role) == (MIN_IN_SYNC, BROKER):
        return False
    return server_properties(values, role).get(name) != server_properties(values, deciding_role).get(name)


# --- Reads a server's version from its log, since no request returns it. The log has all starts of the node.

START: Final = "Registered signal handlers"
"""Kafka logs this at each start, before it opens a port. It logs its version after the ports are open."""
WAIT_S: Final = 15.0
POLL_S: Final = 0.1


def kafka_version(node: Node) -> str:
    """Wait until a broker or controller has logged its version since its latest start, and return that version."""
    deadline = time.monotonic() + WAIT_S
    while not (found := re.search(r"Kafka version: (\S+)\s", _log(node).rpartition(START)[2])):
        if time.monotonic() >= deadline:
            raise TimeoutError(f"{node.name} has logged no version since its start")
        time.sleep(POLL_S)
    return found[1]


def zookeeper_version(node: Node) -> str:
    """Return the release of Kafka in the class path, which ZooKeeper logs before it answers requests."""
    return str(re.findall(r"/kafka_2\.\d+-(\d+(?:\.\d+)+)", _log(node))[-1])


def _log(node: Node) -> str:
    return (node.folder / "stderr").read_text(errors="replace")


def parsed(value: str) -> object:
    """Return a value in a form in which 1 equals 1.0, and "a, b" equals "a,b"."""
    try:
        return Decimal(value)
    except ArithmeticError:
        return [part.strip() for part in value.split(",")]
