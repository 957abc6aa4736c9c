"""The proxy's port, which serves gRPC with and without TLS, as RocketMQ's proxy does.

The Java, Go and Rust clients use TLS unless told otherwise, the others do not. The gRPC library serves only one of the
two on a port. So the listener looks at the first byte of each connection, and relays the connection to one of two Unix
sockets of the library.
"""

import asyncio
import datetime
import socket
from collections.abc import Awaitable, Callable
from typing import Final, cast

lazy from cryptography import x509
lazy from cryptography.hazmat.primitives import hashes, serialization
lazy from cryptography.hazmat.primitives.asymmetric import ec

from nodes.limits import CONNECTIONS_MAX
from nodes.remoting.server import ListenError, listening_port

__all__ = ["Listener", "self_signed_certificate"]

_TLS_HANDSHAKE: Final = 0x16
_FIRST_BYTE_S: Final = 30.0
"""How long a new connection may stay silent."""
_VALID_DAYS: Final = 365


class _Side(asyncio.Protocol):
    """One of the two connections of a relay. It writes what it reads to the other one, and pauses that one's reading
    while its own peer is slow."""

    transport: asyncio.Transport

    def __init__(self, other: _Side | None = None) -> None:
        self.other = other

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)

    def data_received(self, data: bytes) -> None:
        if self.other is not None and not self.other.transport.is_closing():
            self.other.transport.write(data)

    def pause_writing(self) -> None:
        if self.other is not None:
            self.other.transport.pause_reading()

    def resume_writing(self) -> None:
        if self.other is not None and not self.other.transport.is_closing():
            self.other.transport.resume_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        if self.other is not None:
            self.other.transport.close()


class _ClientSide(_Side):
    """The connection of a client. Its first bytes decide where it is relayed to."""

    def __init__(self, listener: Listener) -> None:
        super().__init__()
        self._listener = listener
        self._connecting: asyncio.Task[None] | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self._silence = asyncio.get_running_loop().call_later(_FIRST_BYTE_S, transport.close)
        self._listener.connections.add(self)
        if self._listener.is_closed or len(self._listener.connections) > CONNECTIONS_MAX:
            transport.close()

    def data_received(self, data: bytes) -> None:
        if self._connecting is not None:
            super().data_received(data)
            return
        self._silence.cancel()
        self.transport.pause_reading()
        self._connecting = asyncio.ensure_future(self._connect(data))

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self._silence.cancel()
        self._listener.connections.discard(self)

    async def _connect(self, first_bytes: bytes) -> None:
        try:
            link = _connected(await self._listener.socket_for(first_bytes[0] == _TLS_HANDSHAKE))
            _, self.other = await asyncio.get_running_loop().create_unix_connection(lambda: _Side(self), sock=link)
        except OSError:
            self.transport.close()
            return
        if self.transport.is_closing():
            self.other.transport.close()
            return
        super().data_received(first_bytes)
        self.transport.resume_reading()


def _connected(path: str) -> socket.socket:
    """Return a socket that is connected to an abstract Unix socket, which uvloop cannot do itself. It never waits.
    Raises OSError."""
    link = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    try:
        link.connect(path)
    except OSError:
        link.close()
        raise
    return link


class Listener:
    """Accepts connections. ``socket_for`` returns the path of the Unix socket for TLS (True) or for plain text."""

    def __init__(self, socket_for: Callable[[bool], Awaitable[str]]) -> None:
        self.socket_for = socket_for
        self.connections: set[_ClientSide] = set()
        self.is_closed = False
        self._server: asyncio.Server | None = None

    async def start(self, host: str, port: int) -> int:
        """Listen, and return the port. Raises ListenError."""
        try:
            self._server = await asyncio.get_running_loop().create_server(lambda: _ClientSide(self), host, port)
        except OSError as error:
            raise ListenError(f"cannot listen on {host}:{port} (grpcServerPort): {error.strerror}") from None
        return listening_port(self._server)

    def close(self) -> None:
        """Stop listening, and close all connections."""
        self.is_closed = True
        if self._server is not None:
            self._server.close()
        for connection in list(self.connections):
            connection.transport.close()


def self_signed_certificate(now_ms: int) -> tuple[bytes, bytes]:
    """Return a new private key and a certificate for localhost, both as PEM. Nobody vouches for it: it serves clients
    that insist on TLS and verify nothing, as the official ones do by default."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "localhost")])
    now = datetime.datetime.fromtimestamp(now_ms / 1000, datetime.UTC)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(days=1))
        .not_valid_after(now + datetime.timedelta(days=_VALID_DAYS))
        .add_extension(x509.SubjectAlternativeName([x509.DNSName("localhost")]), critical=False)
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    key_text = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    return key_text, certificate.public_bytes(pem)
