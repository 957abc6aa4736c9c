"""Checks the settings in force, and turns them into the options of servers, Sentinels and clients."""

import contextlib
import inspect
import json
from typing import Any, Final

lazy import redis

from checkers.text.formatting import spelling_hint
from lab.plan.settings.assignments import Assignment
from lab.plan.settings.declared import Scope
from lab.plan.settings.resolved import Resolved
from lab.systems.system_files.api import (
    Node,
    Settings,
)
from lab.systems.valkey.settings import DECLARED, OF_A_MASTER, SENTINEL, is_of_sentinel

RESERVED: Final = (  # the settings that the lab must set itself, or that would lock it out
    "bind port dir replicaof daemonize protected-mode include requirepass cluster-enabled sentinel.monitor client.host "
    "client.port client.db client.retry client.connection_pool client.unix_socket_path client.decode_responses "
    "client.protocol"
)
OF_THE_LABS_CLIENTS: Final = ("receive", "wait", "maxlen", "noack", "count", "min-idle-time")
"""All other settings of [client] are arguments of redis.Redis."""


def checked_values(settings: Settings) -> Resolved:
    """Return the values in force. Raises ValueError for a setting that cannot work."""
    values = settings.resolved(DECLARED)
    for assignment in values.assignments:
        _check(assignment)
    return values


def values_of(node: Node) -> Resolved:
    """Return the values in force on one node."""
    return checked_values(node.settings).of_node(list(node.peers).index(node.name))


def server_options(values: Resolved) -> dict[str, str]:
    """Return the settings of valkey.conf."""
    return {name: _word(text) for name, text in values.table(Scope.SERVER).items() if not is_of_sentinel(name)}


def sentinel_options(values: Resolved, role: str) -> dict[str, str]:
    """Return the settings of sentinel.conf on the nodes of a role."""
    table = values.table(Scope.SERVER, role)
    return {name.removeprefix("sentinel."): _word(text) for name, text in table.items() if is_of_sentinel(name)}


def connect_arguments(values: Resolved) -> dict[str, Any]:
    """Return those settings of [client] that are arguments of redis.Redis."""
    return {
        name: text if DECLARED[f"client.{name}"].secret else _argument(text)
        for name, text in values.table(Scope.CLIENT).items()
        if name not in OF_THE_LABS_CLIENTS
    }


def number(values: Resolved, key: str) -> int:
    """Return the value of a setting as a whole number. Raises ValueError."""
    if not values[key].isdecimal():
        raise ValueError(f"{key}={values[key]}: write a whole number")
    return int(values[key])


def _check(assignment: Assignment) -> None:
    key = assignment.key
    name = DECLARED.name_of(assignment.key)
    table, _, own_name = name.partition(".")
    if table == "topic":
        raise ValueError(f"{key}: a stream has no settings; client.maxlen trims it, and receive=brpop uses a list")
    if name in RESERVED.split() or not f"{name}{assignment.text}".isprintable():
        raise ValueError(f"{key}: the lab cannot run Valkey with this setting")
    if assignment.role == SENTINEL and not is_of_sentinel(name):
        raise ValueError(f"{key}: the lab's Sentinels do not take the settings of a server")
    if name in DECLARED:
        return
    if table == "client":
        known = (*OF_THE_LABS_CLIENTS, *inspect.signature(redis.Redis.__init__).parameters)
        if own_name not in known:
            raise ValueError(f"{key}: redis.Redis has no such argument{spelling_hint(own_name, known)}")
    if table == SENTINEL and (hint := spelling_hint(own_name, OF_A_MASTER, 0.8)):
        raise ValueError(f"a Sentinel has no setting {own_name!r}{hint}")


def _word(text: str) -> str:
    return {"true": "yes", "false": "no"}.get(text.lower(), text)


def _argument(value: str) -> Any:
    with contextlib.suppress(ValueError):
        return json.loads(value)
    return value
