"""Writes a RabbitMQ node's files, environment and commands, and tells from its log whether Raft has stopped."""

import os
import re
from collections.abc import Mapping
from pathlib import Path

from lab.errors import SetupError
from lab.systems.servers import server_folder
from lab.systems.system_files.api import Node

COOKIE = "brokerlab"  # the nodes can be reached only inside the lab's namespaces
ERLANG_FLAGS = f"-setcookie {COOKIE} -start_epmd false +S 1:1 +SDcpu 1:1 +sbwt none +sbwtdcpu none +sbwtdio none"
KEEP_STATISTICS = "-rabbit core_metrics_gc_interval 2000000000"  # also those of closed channels (`application_queues`)
TOOLS = ("rabbitmqctl", "rabbitmq-diagnostics", "rabbitmq-queues", "rabbitmq-streams", "rabbitmq-upgrade")
TOOL_VARIABLES = ("PATH", "HOME", "ERL_ROOTDIR", "RABBITMQ_NODENAME", "RABBITMQ_USE_LONGNAME", "RABBITMQ_CONF_ENV_FILE")
PING = b"AMQP\x09\x09\x09\x09"  # a node answers the header of an unknown protocol version with its own
# $0 marks a node that has been started, and $1 is the folder of further configuration files.
FIRST_START = (
    'if [ -e "$0" ]; then rm -f "$1/first-start.conf"; else touch "$0"; mkdir -p "$1"; '
    'echo "cluster_formation.discovery_retry_limit = 1" > "$1/first-start.conf"; fi'
)


def write_files(node: Node, settings: Mapping[str, str]) -> None:
    """Write the node's rabbitmq.conf with these settings, and its empty list of plugins."""
    configuration = {
        "log.console": "true",
        "log.console.use_colors": "off",
        "log.file": "false",
        "cluster_formation.peer_discovery_backend": "classic_config",
    }
    for number, address in enumerate(node.peers.values(), 1):
        configuration[f"cluster_formation.classic_config.nodes.{number}"] = f"rabbit@{address}"
    configuration |= settings
    (node.folder / "rabbitmq.conf").write_text("".join(f"{key} = {value}\n" for key, value in configuration.items()))
    (node.folder / "enabled_plugins").write_text("[].\n")


def first_start_commands(node: Node) -> list[list[str | Path]]:
    """Return the commands to run before a server, with which the first node forms the cluster without waiting for its
    peers. Those start only after it. Its later starts look for them as usual."""
    is_first = node.name == next(iter(node.peers))
    return [["sh", "-c", FIRST_START, node.folder / "has-formed", node.folder / "conf.d"]] if is_first else []


def environment(node: Node, libraries: Path) -> dict[str, str]:
    """Return the variables with which the server in `libraries` uses only the node's own folders."""
    return {
        "PATH": f"{libraries}/erlang/bin:{os.environ.get('PATH', os.defpath)}",
        "HOME": str(node.folder),
        "ERL_ROOTDIR": f"{libraries}/erlang",
        "RABBITMQ_NODENAME": f"rabbit@{node.address}",
        "RABBITMQ_USE_LONGNAME": "true",
        "RABBITMQ_CONF_ENV_FILE": f"{node.folder}/rabbitmq-env.conf",  # not the files in /etc/rabbitmq
        "RABBITMQ_ADVANCED_CONFIG_FILE": f"{node.folder}/advanced.config",
        "RABBITMQ_CONFIG_FILES": f"{node.folder}/conf.d",
        "RABBITMQ_CONFIG_FILE": f"{node.folder}/rabbitmq.conf",
        "RABBITMQ_ENABLED_PLUGINS_FILE": f"{node.folder}/enabled_plugins",
        "RABBITMQ_MNESIA_BASE": str(node.store),
        "RABBITMQ_LOG_BASE": str(node.folder),
        "RABBITMQ_SCHEDULER_BIND_TYPE": "u",
        "RUNNING_UNDER_SYSTEMD": "true",  # the start script then becomes the server, whose CPU time counts as the lab's
        "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": f"{ERLANG_FLAGS} {KEEP_STATISTICS}",
    }


def tools(node: Node) -> dict[str, list[str]]:
    """Return the commands of rabbitmqctl and its siblings, which ask this node unless their option -n names another;
    none if its release is not on this machine."""
    try:
        libraries = server_folder("rabbitmq", node.version) / "lib"
    except SetupError:
        return {}
    variables = {name: value for name, value in environment(node, libraries).items() if name in TOOL_VARIABLES}
    variables["RABBITMQ_CTL_ERL_ARGS"] = f"{ERLANG_FLAGS} -dist_listen false"  # so it needs no epmd on its own host
    start = ["env", *(f"{name}={value}" for name, value in variables.items())]
    return {name: [*start, str(libraries / "rabbitmq/sbin" / name)] for name in TOOLS}


def has_stopped_raft(node: Node) -> bool:
    """Return whether the top supervisor of the node's Raft logs has given up since the last start, as it does after
    failed writes. The node runs on, and serves no quorum queue until it is started again."""
    log = node.folder / "stderr"
    since_start = log.read_bytes().rpartition(b"Starting RabbitMQ")[2] if log.exists() else b""
    return re.search(rb"\{local,ra_systems_sup\}.*\n.*\n.*reached_max_restart_intensity", since_start) is not None
