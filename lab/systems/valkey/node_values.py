"""Gives Valkey's servers and Sentinels the ids, passwords and renamed commands that a plan's cluster.node_values sets.

With these, a test reproduces the mistakes of a user's cluster, such as passwords that do not match.
"""

from collections.abc import Iterator
from typing import Final

from lab.plan.node_values import ID, number_of
from lab.systems.system_files.api import Node

PROTECTED: Final = "protected"  # 1: protected-mode yes
LOGIN: Final = "login"  # requirepass. It is numbered together with the next two.
REPLICA_LOGIN: Final = "replica-login"  # masterauth
SENTINEL_LOGIN: Final = "sentinel-login"  # auth-pass
RENAMED: Final = "renamed-"  # and a command. 1: it has a name that the Sentinels do not know
LOOPBACK: Final = "127.0.0.1"


def number_at(node: Node, kind: str, address: str = "") -> int:
    """Return the number of a node, or of the one with this address in its role."""
    if not node.settings.node_values:
        return 0
    return number_of(node.settings.node_values, kind, [*node.peers.values()].index(address or node.address))


def login_of(node: Node, address: str = "") -> dict[str, str]:
    """Return the arguments of redis.Redis that the server of a node needs, or the one with this address."""
    number = number_at(node, LOGIN, address)
    return {"password": _password(number)} if number else {}


def command_name(node: Node, command: str) -> str:
    """Return what a node's server calls a command."""
    return f"lab-{command}" if number_at(node, RENAMED + command) else command


def server_lines(node: Node) -> Iterator[str]:
    """Yield the lines that end a server's file. A protected server admits the lab only through the loopback."""
    if number_at(node, PROTECTED):
        yield from ("protected-mode yes", f"bind {node.address} {LOOPBACK}")
    for kind, setting in ((LOGIN, "requirepass"), (REPLICA_LOGIN, "masterauth")):
        if number := number_at(node, kind):
            yield f"{setting} {_password(number)}"
    for kind in node.settings.node_values:
        if kind.startswith(RENAMED) and (command := kind.removeprefix(RENAMED)).isalpha() and number_at(node, kind):
            yield f"rename-command {command} {command_name(node, command)}"


def sentinel_lines(node: Node) -> Iterator[str]:
    """Yield the lines that end a Sentinel's file."""
    if number := number_at(node, ID):
        yield f"sentinel myid {number:040d}"
    if number := number_at(node, SENTINEL_LOGIN):
        yield f"sentinel auth-pass lab {_password(number)}"


def discoverable(node: Node, sentinel: int, sentinels: int) -> tuple[int, int]:
    """Return how many replicas and other Sentinels the Sentinel with this index gets to know. It learns both from the
    first master, and takes the Sentinels with one id for one."""
    values = node.settings.node_values
    required = number_of(values, LOGIN, 0)
    admitted = [index for index in range(sentinels) if required in (0, number_of(values, SENTINEL_LOGIN, index))]
    if sentinel not in admitted or number_of(values, PROTECTED, 0):
        return 0, 0
    is_silenced = any(number_of(values, RENAMED + command, 0) for command in ("PUBLISH", "SUBSCRIBE"))
    ids = {number_of(values, ID, index) or -1 - index for index in admitted}
    return len(node.peers) - 1, 0 if is_silenced else len(ids) - 1


def _password(number: int) -> str:
    return f"lab-{number}"  # the nodes can be reached only inside the lab's namespaces
