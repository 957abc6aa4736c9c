"""Connects to one server or Sentinel, and asks it about its state."""

import inspect
from collections.abc import Mapping
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from lab.systems.system_files.api import Node, Status
from lab.systems.system_files.kept_connections import kept
from lab.systems.valkey.before_redis_7 import entries_added
from lab.systems.valkey.node_values import LOOPBACK, PROTECTED, login_of, number_at
from lab.systems.valkey.settings import may_evict

PAGE = 1000  # entries of a stream in one answer
PORT = 6379
SENTINEL_PORT = 26379
_TIMEOUTS = {"socket_timeout": 2, "socket_connect_timeout": 1}
PING = b"PING\r\n"


def connect(address: str, port: int, **arguments: Any) -> Any:
    """Return a client without the library's own retries, which could send a message twice."""
    arguments = _TIMEOUTS | arguments
    return redis.Redis(address, port, retry=Retry(NoBackoff(), 0), protocol=2, **arguments)


def fixed_options() -> dict[str, tuple[object, object]]:
    """Return the arguments that `connect` sets, each with the default of the installed library."""
    defaults = {name: one.default for name, one in inspect.signature(redis.Redis.__init__).parameters.items()}
    retries = defaults["retry"].get_retries() if defaults["retry"] else 0
    timeouts = {name: (value, defaults[name]) for name, value in _TIMEOUTS.items()}
    return {**timeouts, "retry": (0, retries), "protocol": (2, defaults["protocol"] or "")}


def server_of(node: Node, **arguments: Any) -> Any:
    """Return a client of a node's server, with the port and the login of a compose file if it has one."""
    address = LOOPBACK if number_at(node, PROTECTED) else node.address
    return connect(address, node.access.get("port", PORT), **node.access.get("login", login_of(node)), **arguments)


def sentinels_of(node: Node) -> list[str]:
    """Return the addresses of all Sentinels of a node's cluster."""
    if "sentinel" not in node.roles:
        return []
    return list((node.roles["sentinel"] or node.roles["broker"]).values())


def master_at(address: str, timeout_s: float = 2) -> Any:
    """Return what the Sentinel at an address knows of the master."""
    timeouts = {"socket_timeout": timeout_s, "socket_connect_timeout": min(timeout_s, 1)}
    with kept((address, timeout_s), lambda: connect(address, SENTINEL_PORT, **timeouts)) as sentinel:
        return sentinel.sentinel_master("lab")


def is_failing_over(master: Mapping[str, Any]) -> bool:
    """Return whether a Sentinel carries out a failover. It then reports the new epoch with the old master's address."""
    return "failover_in_progress" in master.get("flags", "")


def stream_info(server: Any, topic: str) -> Any:
    """Return what XINFO STREAM says. A stream that does not exist is empty."""
    try:
        info = server.xinfo_stream(topic) if server.exists(topic) else {"length": 0}
    except redis.ResponseError as error:
        if "WRONGTYPE" not in str(error):  # that one means that a program keeps something else under this name
            raise
        info = {"length": 0}
    return info if "entries-added" in info else info | {"entries-added": entries_added(info)}


def topic_status(server: Any, topic: str, *, is_list: bool) -> Status:
    """Return how much of a topic a server holds, without a leader. A program's topic may be a list in any case."""
    kind = server.type(topic)
    evictions = evicted_keys(server)
    if kind == b"list" or (is_list and kind == b"none"):
        return Status(None, end=server.llen(topic), evictions=evictions)
    stream = stream_info(server, topic)
    position = stream["entries-added"] + 1
    groups = stream.get("groups")
    return Status(None, end=stream["length"], position=position, evictions=evictions, consumer_groups=groups)


def keys_of_type(server: Any, kind: str) -> list[str]:
    """Return the names of all streams or of all lists."""
    return sorted({name.decode(errors="replace") for name in server.scan_iter(count=10_000, _type=kind)})


def evicted_keys(server: Any) -> int:
    """Return how many keys a server has evicted since its start, if streams may be among them."""
    is_at_risk = may_evict(server.info("memory").get("maxmemory_policy", ""))
    return int(server.info("stats")["evicted_keys"]) if is_at_risk else 0
