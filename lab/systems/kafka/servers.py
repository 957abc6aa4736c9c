"""The server.properties and the command of a broker or a controller."""

import json
from typing import Final

from lab.settings.declared import Scope
from lab.settings.resolved import Resolved
from lab.systems.files.api import Node, Program
from lab.systems.kafka.formatted_stores import formatting_command
from lab.systems.kafka.protocol import API_VERSIONS, FIRST_IDS, PORTS, node_id, request
from lab.systems.kafka.setting_names import class_archive, java
from lab.systems.kafka.settings import BROKER, CONTROLLER, DECLARED, FEATURES

CLUSTER_ID: Final = "YnJva2VybGFiLWthZmthMQ"
LISTENERS: Final = {BROKER: "PLAINTEXT", CONTROLLER: "CONTROLLER"}


def server_program(node: Node) -> Program:
    """Write the node's properties, and return the program that formats an empty store and runs the server."""
    values = node.settings.resolved(DECLARED)
    properties = _identity(node) | server_properties(values, node.role)
    lines = (f"{key}={json.dumps(value)[1:-1]}\n" for key, value in properties.items())  # escaped as for Java
    (node.folder / "server.properties").write_text("".join(lines))
    archive = class_archive(node.version)
    command = [*java(node.version), *archive.options()]
    formatting = [*command, "kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", "server.properties"]
    for name, level in chosen_features(values).items():
        formatting += ["--feature", f"{name}={level}"]
    if_empty = formatting_command(formatting, properties | chosen_features(values), archive.folder)
    server, api_versions = [*command, "kafka.Kafka", "server.properties"], request(API_VERSIONS, 0, b"")
    return Program(server, PORTS[node.role], api_versions, before=[if_empty])


def server_properties(values: Resolved, role: str) -> dict[str, str]:
    """Return the settings that the nodes of a role have in their file."""
    return {name: value for name, value in values.table(Scope.SERVER, role).items() if name not in FEATURES}


def chosen_features(values: Resolved) -> dict[str, str]:
    """Return the levels of features that differ from those of a new cluster of this version."""
    defaults = (values.default(name) for name in FEATURES)
    return {one.key: values[one.key] for one in defaults if one and not values.has(one.key, one.text)}


def _identity(node: Node) -> dict[str, str]:
    """Return the node's roles, id, addresses and store. Without separate controllers, all brokers but spares vote."""
    voter_role = CONTROLLER if node.roles[CONTROLLER] else BROKER
    addresses = [address for name, address in node.roles[voter_role].items() if name not in node.spares]
    voters = enumerate(addresses, FIRST_IDS[voter_role])
    roles = [BROKER, CONTROLLER] if voter_role == BROKER and node.name not in node.spares else [node.role]
    return {
        "process.roles": ",".join(roles),
        "node.id": str(node_id(node)),
        "controller.quorum.voters": ",".join(f"{n}@{address}:{PORTS[CONTROLLER]}" for n, address in voters),
        "listeners": ",".join(f"{LISTENERS[role]}://{node.address}:{PORTS[role]}" for role in roles),
        "controller.listener.names": LISTENERS[CONTROLLER],
        "log.dirs": str(node.store / "kafka"),
    }
