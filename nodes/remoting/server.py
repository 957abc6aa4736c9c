"""The server side of RocketMQ's remoting protocol: accepts connections and passes each request to one handler."""

import asyncio
import os
from collections.abc import Callable, Mapping
from typing import Any

from nodes.limits import (
    CONNECTIONS_MAX,
    FRAME_MAX,
    IDLE_TIMEOUT_S,
    OUTSTANDING_MAX,
    UNFINISHED_MAX,
    UNFINISHED_TIMEOUT_S,
    UNREAD_MAX,
    WRITE_BUFFER_MAX,
)
from nodes.log import EventLog
from nodes.remoting.command import Command
from nodes.remoting.connection import Connection, Endpoint, Handler, unsupported

__all__ = ["Connection", "Handler", "ListenError", "RemotingServer", "by_code", "listening_port", "unsupported"]

_BACKLOG = 1024
_STOP_PATIENCE_S = 1.0


class ListenError(Exception):
    """The server cannot listen on the configured address. The text names the address and the reason."""


def listening_port(server: asyncio.AbstractServer) -> int:
    """Return the port of a server that listens."""
    listening: Any = server  # uvloop's has a list of sockets, which compiled code would refuse in place of a tuple
    return int(listening.sockets[0].getsockname()[1])


def by_code(handlers: Mapping[int, Handler]) -> Handler:
    """A handler that dispatches on the request code and answers unknown codes with REQUEST_CODE_NOT_SUPPORTED."""
    table = {int(code): handler for code, handler in handlers.items()}

    def handle(connection: Connection, command: Command) -> Command | None:
        handler = table.get(command.code)
        return unsupported(command) if handler is None else handler(connection, command)

    return handle


class RemotingServer:
    """Serves remoting requests on one port.

    A connection is closed, with a logged reason, when its bytes are not frames, when it begins with a TLS handshake,
    when it was silent for `idle_timeout_s`, when a request takes longer than `unfinished_timeout_s` to arrive, when its
    peer reads too slowly, or when too many are open. Other connections are not affected. `unfinished_max` and
    `unread_max` limit the memory of all connections together.
    """

    def __init__(
        self,
        handler: Handler,
        *,
        log: EventLog,
        frame_max: int = FRAME_MAX,
        idle_timeout_s: float = IDLE_TIMEOUT_S,
        outstanding_max: int = OUTSTANDING_MAX,
        write_buffer_max: int = WRITE_BUFFER_MAX,
        connections_max: int = CONNECTIONS_MAX,
        unfinished_max: int = UNFINISHED_MAX,
        unfinished_timeout_s: float = UNFINISHED_TIMEOUT_S,
        unread_max: int = UNREAD_MAX,
        on_connect: Callable[[Connection], None] | None = None,
    ) -> None:
        self._endpoint = Endpoint(
            handler,
            log,
            frame_max=frame_max,
            idle_timeout_s=idle_timeout_s,
            outstanding_max=outstanding_max,
            write_buffer_max=write_buffer_max,
            unfinished_max=unfinished_max,
            unfinished_timeout_s=unfinished_timeout_s,
            unread_max=unread_max,
        )
        self._log = log
        self._connections_max = connections_max
        self._on_connect = on_connect
        self._server: asyncio.Server | None = None

    @property
    def connections(self) -> tuple[Connection, ...]:
        """The open connections, oldest first."""
        return tuple(self._endpoint.connections)

    def handle_in_bursts(self, after_burst: Callable[[], None]) -> None:
        """Handle requests that arrive together a few at a time, and call `after_burst` after each few."""
        self._endpoint.after_burst = after_burst

    async def start(self, host: str, port: int) -> int:
        """Listen; returns the real port, which differs from `port` if that is 0. Raises ListenError."""
        loop = self._endpoint.open()
        self._endpoint.closing = False
        try:
            self._server = await loop.create_server(
                lambda: _Accepted(self._endpoint, self._connections_max, self._on_connect),
                host,
                port,
                backlog=_BACKLOG,
                reuse_address=True,
            )
        except OSError as error:
            await self._endpoint.close_all(0)
            reason = os.strerror(error.errno) if error.errno and error.errno > 0 else str(error)
            raise ListenError(f"cannot listen on {host}:{port}: {reason}") from None
        real = listening_port(self._server)
        self._log.event("listening", host=host, port=real)
        return real

    async def stop(self) -> None:
        """Stop listening and close all connections."""
        if self._server is not None:
            self._server.close()
            self._server = None
        await self._endpoint.close_all(_STOP_PATIENCE_S)


class _Accepted(Connection):
    """A connection that a peer opened."""

    def __init__(
        self, endpoint: Endpoint, connections_max: int, on_connect: Callable[[Connection], None] | None
    ) -> None:
        super().__init__(endpoint)
        self._connections_max = connections_max
        self._on_connect = on_connect

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Accept the connection, or abort it if too many are open or the server has stopped meanwhile."""
        super().connection_made(transport)
        if self._endpoint.closing:
            self.abort()
        elif len(self._endpoint.connections) > self._connections_max:
            self.close_reason = f"more than {self._connections_max} connections"
            self._endpoint.warn("connection dropped", peer=self.peer, reason=self.close_reason)
            self.abort()
        elif self._on_connect is not None:
            self._on_connect(self)
