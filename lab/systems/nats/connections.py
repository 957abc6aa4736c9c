"""Talks to one NATS server: through its client port, the JetStream API and its monitoring pages."""

import contextlib
import http.client
import inspect
import json
from collections.abc import Mapping, Sequence
from typing import Any, Final

import nats
import nats.errors
from nats.aio.client import Client as Connection

from lab.systems.system_files.api import (
    Node,
)
from lab.systems.system_files.kept_connections import kept

CLIENT_PORT: Final = 4222
MONITORING_PORT: Final = 8222
_ONCE: Final = {"allow_reconnect": False, "max_reconnect_attempts": 1, "reconnect_time_wait": 0, "connect_timeout": 1}
_PARAMETERS: Final = inspect.signature(Connection.connect).parameters


class PageRefusedError(OSError):
    """A server has answered the request for a monitoring page with an error."""


async def connect(node: Node, **arguments: Any) -> Connection:
    """Connect without the library's own retries and reconnects, which could send a message twice."""

    async def ignore(error: Exception) -> None:
        """Keep the library from logging what the failed call raises, too."""

    url = f"nats://{node.address}:{node.access.get('port', CLIENT_PORT)}"
    return await nats.connect(url, error_cb=ignore, **(_ONCE | node.access.get("login", {}) | arguments))


def fixed_options() -> dict[str, tuple[object, object]]:
    """Return the arguments that `connect` changes, each with the default of the installed library."""
    return {name: (value, _PARAMETERS[name].default) for name, value in _ONCE.items()}


class Connector:
    """Connects a client to the first of these nodes, and to another one when its server enters lame duck mode.

    That server will disconnect its clients one by one. Each would notice it by a failed operation, and the lab would
    count the whole series as downtime. ``arguments`` are those of nats.connect.
    """

    def __init__(self, nodes: Sequence[Node], arguments: Mapping[str, Any]) -> None:
        self._nodes = nodes
        self._arguments = dict(arguments)
        self._node = nodes[0]
        self._is_lame_duck = False
        if "lame_duck_mode_cb" in _PARAMETERS:  # older libraries lack it
            self._arguments["lame_duck_mode_cb"] = self._note_lame_duck

    async def open(self) -> Connection:
        """Return the client's first connection."""
        return await connect(self._node, **self._arguments)

    async def replacement(self, connection: Connection) -> Connection | None:
        """If the server is in lame duck mode and another one answers, close this connection and return the new one."""
        if not self._is_lame_duck:
            return None
        self._is_lame_duck = False
        for node in (node for node in self._nodes if node is not self._node):
            try:
                other = await connect(node, **self._arguments)
            except OSError, nats.errors.Error:
                continue
            self._node = node
            with contextlib.suppress(OSError):
                await connection.close()
            return other
        return None

    async def _note_lame_duck(self) -> None:
        self._is_lame_duck = True


async def request(node: Node, subject: str, body: Mapping[str, Any] | None, timeout_s: float, **login: str) -> Any:
    """Call the JetStream API through one node, and return its answer."""
    payload = b"" if body is None else json.dumps(body).encode()
    async with await connect(node, **login) as connection:
        answer = json.loads((await connection.request(f"$JS.API.{subject}", payload, timeout=timeout_s)).data)
    if error := answer.get("error"):
        raise RuntimeError(error["description"])
    return answer


def monitoring(node: Node, path: str) -> Any:
    """Return the JSON of one of the node's monitoring pages. Raises OSError, such as PageRefusedError."""
    address = node.address, node.access.get("http_port", MONITORING_PORT)
    with kept(address, lambda: contextlib.closing(http.client.HTTPConnection(*address, timeout=2))) as connection:
        if connection.sock is not None:
            with contextlib.suppress(ConnectionError):  # the server has closed it, or was restarted
                return _page(connection, path)
            connection.close()
        return _page(connection, path)


def _page(connection: http.client.HTTPConnection, path: str) -> Any:
    connection.request("GET", f"/{path}")
    with connection.getresponse() as answer:
        body = answer.read()
    if answer.status != http.HTTPStatus.OK:
        raise PageRefusedError(f"HTTP Error {answer.status}: {answer.reason}")
    return json.loads(body)


def stream_in(report: Any, topic: str) -> Any:
    """Return what the page jsz says about a stream, with the name of its account; None if the node lacks the stream."""
    for account in report.get("account_details", []):
        for stream in account.get("stream_detail", []):
            if stream["name"] == topic:
                return stream | {"account": account.get("id", "$G")}
    return None
