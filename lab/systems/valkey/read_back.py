"""Asks the server and the Sentinel of one node with which settings they run."""

from typing import Any

from lab.systems.system_files.api import (
    Node,
)
from lab.systems.valkey.connections import master_at, server_of
from lab.systems.valkey.node_values import PROTECTED, command_name, number_at
from lab.systems.valkey.options import server_options, values_of
from lab.systems.valkey.settings import DECLARED, OF_A_MASTER, OF_THE_SERVER, SENTINEL, has_sentinels, normalized


def reported_settings(node: Node) -> dict[str, str]:
    """Return the declared and the given settings, as CONFIG GET and SENTINEL MASTER report them."""
    values = values_of(node)
    reported = dict[str, str]()
    if node.role != SENTINEL:
        with server_of(node) as server:
            for name in {*OF_THE_SERVER, *server_options(values)}:  # Redis 6.2 takes only one name at a time
                reported |= _config_get(server, command_name(node, "CONFIG"), name)
        if number_at(node, PROTECTED):  # the plan's table has the value of the other nodes
            del reported["protected-mode"]
        reported.pop("notify-keyspace-events", None)  # its letters are reported in another order
    if has_sentinels(values) and (node.role == SENTINEL or not node.roles[SENTINEL]):
        reported |= {name: str(value) for name, value in master_at(node.address).items() if name in OF_A_MASTER}
    for name, text in reported.items():
        # The lab knows the units of declared settings only, and compares all others as strings.
        given = None if name in DECLARED else values.value(name, node.role)
        if given is not None and means(given.text, text):
            reported[name] = given.text
    return reported


def _config_get(server: Any, command: str, name: str) -> dict[str, str]:
    """The client library knows the reply only under the command's usual name."""
    if command == "CONFIG":
        return dict(server.config_get(name))
    words = [word.decode() for word in server.execute_command(command, "GET", name)]
    return dict(zip(words[::2], words[1::2], strict=True))


def means(given: str, reported: str) -> bool:
    """Return whether CONFIG GET reports what was given. It counts in bytes, and adds the other classes of clients to
    the limits of one."""
    given = normalized(given)
    reported = normalized(reported)
    return given == reported or (" " in given and f" {given} " in f" {reported} ")
