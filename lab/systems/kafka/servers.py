"""The server.properties and the command of a broker or a controller, and the cached formatting of its store."""

import hashlib
import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from lab.plan.node_values import first_with_same_id, number_of
from lab.plan.settings.declared import Scope
from lab.plan.settings.resolved import Resolved
from lab.systems.kafka.java_command import class_archive, java
from lab.systems.kafka.protocol import API_VERSIONS, FIRST_IDS, PORTS, node_id, request
from lab.systems.kafka.settings import (
    BROKER,
    COMBINED,
    CONTROLLER,
    CONTROLLERS_ON_LOOPBACK,
    DECLARED,
    ENSEMBLE_SETTINGS,
    FEATURES,
    has_zookeeper,
)
from lab.systems.kafka.voters import voters_of
from lab.systems.kafka.zookeeper import connect_string
from lab.systems.system_files.api import Node, Program

CLUSTER_ID: Final = "YnJva2VybGFiLWthZmthMQ"
NO_PROPERTIES: Final = (*FEATURES, *ENSEMBLE_SETTINGS, COMBINED)
LISTENERS: Final = {BROKER: "PLAINTEXT", CONTROLLER: "CONTROLLER"}


def server_program(node: Node) -> Program:
    """Write the node's properties, and return the program that formats an empty store and runs the server."""
    values = node.settings.resolved(DECLARED)
    properties = _identity(node, values) | server_properties(values, node.role)
    lines = (f"{key}={json.dumps(value)[1:-1]}\n" for key, value in properties.items())  # escaped as for Java
    (node.folder / "server.properties").write_text("".join(lines))
    archive = class_archive(node.version)
    command = [*java(node.version), *archive.options()]
    server = [*command, "kafka.Kafka", "server.properties"]
    api_versions = request(API_VERSIONS, 0, b"")
    if has_zookeeper(values):
        return Program(server, PORTS[node.role], api_versions)
    formatting = [*command, "kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", "server.properties"]
    for name, level in chosen_features(values).items():
        formatting += ["--feature", f"{name}={level}"]
    if_empty = formatting_command(formatting, properties | chosen_features(values), archive.folder)
    return Program(server, PORTS[node.role], api_versions, before=[if_empty])


def server_properties(values: Resolved, role: str) -> dict[str, str]:
    """Return the settings that the nodes of a role have in their file."""
    return {name: value for name, value in values.table(Scope.SERVER, role).items() if name not in NO_PROPERTIES}


def chosen_features(values: Resolved) -> dict[str, str]:
    """Return the levels of features that differ from those of a new cluster of this version."""
    defaults = (values.default(name) for name in FEATURES)
    return {one.key: values[one.key] for one in defaults if one and not values.has(one.key, one.text)}


def _identity(node: Node, values: Resolved) -> dict[str, str]:
    """Return the node's roles, id, addresses and store."""
    own = _with_zookeeper(node) if has_zookeeper(values) else _with_kraft(node, voters_of(values).combined)
    return own | {"log.dirs": str(node.store / "kafka")}


def _with_kraft(node: Node, combined: int) -> dict[str, str]:
    """The separate controllers vote, and so do the first ``combined`` brokers."""
    brokers = [address for name, address in node.roles[BROKER].items() if name not in node.spares]
    voters = dict(enumerate(brokers[:combined], FIRST_IDS[BROKER]))
    voters |= enumerate(node.roles[CONTROLLER].values(), FIRST_IDS[CONTROLLER])
    index = node_id(node) - FIRST_IDS[BROKER]
    if node.role == BROKER and number_of(node.settings.node_values, CONTROLLERS_ON_LOOPBACK, index):
        voters = dict.fromkeys(voters, "127.0.0.1")
    roles = [BROKER, CONTROLLER] if node.role == BROKER and node_id(node) in voters else [node.role]
    return {
        "process.roles": ",".join(roles),
        "node.id": _configured_id(node),
        "controller.quorum.voters": ",".join(f"{n}@{address}:{PORTS[CONTROLLER]}" for n, address in voters.items()),
        "listeners": _listeners(node, roles),
        "controller.listener.names": LISTENERS[CONTROLLER],
    }


def _with_zookeeper(node: Node) -> dict[str, str]:
    """The controller has a port of its own, so that a fault can stop the replication while the leader can still have
    its in-sync set shrunk."""
    return {
        "broker.id": _configured_id(node),
        "zookeeper.connect": connect_string(node),
        "listeners": _listeners(node, [BROKER, CONTROLLER]),
        "control.plane.listener.name": LISTENERS[CONTROLLER],
        "listener.security.protocol.map": ",".join(f"{name}:PLAINTEXT" for name in LISTENERS.values()),
    }


def _configured_id(node: Node) -> str:
    """Return a node's own id, or that of another broker if the plan's cluster.node_values repeats it."""
    own = node_id(node)
    return str(first_with_same_id(node.settings.node_values, own) if node.role == BROKER else own)


def _listeners(node: Node, roles: list[str]) -> str:
    return ",".join(f"{LISTENERS[role]}://{node.address}:{PORTS[role]}" for role in roles)


# --- Fills an empty store from the files of an earlier, equal `kafka-storage format`, which spares the start of a JVM.

SCRIPT: Final = r"""
logs=$0 kept=$1; shift
test -e "$logs/meta.properties" && exit
if test -s "$kept/meta.properties"; then
    id=$(head -c 18 /dev/urandom | base64 | tr +/ ab | cut -c 1-21)A
    mkdir -p "$logs" && find "$kept" -mindepth 1 -maxdepth 1 ! -name meta.properties -exec cp -R {} "$logs" \; &&
    sed "s/^directory\.id=.*/directory.id=$id/" "$kept/meta.properties" > "$logs/meta.properties.tmp" &&
    find "$logs" -exec sync {} + && mv "$logs/meta.properties.tmp" "$logs/meta.properties" && sync "$logs" "$logs/.."
    exit
fi
"$@" || exit
umask 022
{
    mkdir -p "${kept%/*}" && new=$(mktemp -d "$kept.XXXXXX") || exit 0
    cp -R "$logs/." "$new" && find "$new" -exec sync {} + && mv -T "$new" "$kept" || rm -rf "$new"
} 2> /dev/null
"""
"""It runs as the node, since only that sees a store on a disk of its own. Kafka tells a new disk by its directory.id.
meta.properties marks a store as formatted, so it comes last; all is synced, since the power may be cut."""
OF_ONE_RUN: Final = ("log.dirs",)


def formatting_command(formatting: Sequence[str], properties: Mapping[str, str], cache: Path) -> list[str]:
    """Return a command that leaves the store formatted as the command `formatting` would, unless it is already.

    `properties` are all settings and features of the node, and `cache` is a folder for this release alone.
    """
    deciding = sorted(item for item in properties.items() if item[0] not in OF_ONE_RUN)
    kept = cache / "stores" / hashlib.sha256(repr(deciding).encode()).hexdigest()[:16]
    return ["sh", "-c", SCRIPT, properties["log.dirs"], str(kept), *formatting]
