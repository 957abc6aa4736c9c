"""Logs in on a connection for the lab's own requests, which the client library cannot send to one certain broker."""

import base64
import hashlib
import hmac
import secrets
import socket
import struct
from typing import Final

from lab.systems.compose.drivers.definitions import Login
from lab.systems.kafka.protocol import request

MECHANISMS: Final = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")
ANSWER_BYTES_MAX: Final = 65_536
SASL_HANDSHAKE = 17
SASL_AUTHENTICATE = 36


def log_in(mechanism: str, login: Login, link: socket.socket) -> None:
    """Authenticate a new connection. Raises PermissionError if the broker refuses the mechanism or the password."""
    _exchange(link, SASL_HANDSHAKE, 1, struct.pack(">h", len(mechanism)) + mechanism.encode())
    if mechanism == "PLAIN":
        _authenticate(link, f"\0{login.user}\0{login.password}")
        return
    digest = mechanism.removeprefix("SCRAM-").replace("-", "").lower()  # RFC 5802
    first = f"n={login.user.replace('=', '=3D').replace(',', '=2C')},r={secrets.token_hex(16)}"
    challenge = _authenticate(link, f"n,,{first}")
    fields = {part[0]: part[2:] for part in challenge.split(",")}
    salted = hashlib.pbkdf2_hmac(digest, login.password.encode(), base64.b64decode(fields["s"]), int(fields["i"]))
    key = hmac.digest(salted, b"Client Key", digest)
    final = f"c=biws,r={fields['r']}"
    signature = hmac.digest(hashlib.new(digest, key).digest(), f"{first},{challenge},{final}".encode(), digest)
    proof = bytes(left ^ right for left, right in zip(key, signature, strict=True))
    _authenticate(link, f"{final},p={base64.b64encode(proof).decode()}")


def _authenticate(link: socket.socket, message: str) -> str:
    answer = _exchange(link, SASL_AUTHENTICATE, 0, struct.pack(">i", len(message.encode())) + message.encode())
    return answer[2 + max(0, int.from_bytes(answer[:2], signed=True)) + 4 :].decode()  # behind an error text and a size


def _exchange(link: socket.socket, key: int, version: int, body: bytes) -> bytes:
    """Return the answer to a request behind its error code."""
    link.sendall(request(key, version, body))
    with link.makefile("rb") as stream:
        answer = stream.read(min(int.from_bytes(stream.read(4)), ANSWER_BYTES_MAX))
    if len(answer) < 6:
        raise ConnectionError("the broker closed the connection during the login")
    if error := int.from_bytes(answer[4:6]):
        raise PermissionError(f"the broker refused the login with the error code {error}")
    return answer[6:]
