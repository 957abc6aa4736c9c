"""Single JetStream API requests over the client port, to identify a NATS server in a container and read its status."""

import json
import secrets
import socket
from collections.abc import Mapping
from typing import Any, Final

from lab.systems.compose.drivers.logins import Login
from lab.systems.compose.drivers.probing import first_answer

LINE_BYTES_MAX: Final = 1 << 20


def greeting(address: str, port: int) -> dict[str, Any]:
    """Return the INFO with which a NATS server greets on this port; an empty table for any other port."""
    line = first_answer(address, port).partition(b"\r\n")[0]
    try:
        info = json.loads(line[5:]) if line.startswith(b"INFO {") else {}
    except ValueError:
        return {}
    return info if "server_id" in info else {}


def login_arguments(login: Login) -> dict[str, str]:
    """Return a login as arguments of nats.connect."""
    if login.user:
        return {"user": login.user, "password": login.password}
    return {"token": login.password} if login.password else {}


def request(address: str, port: int, login: Mapping[str, str], subject: str, timeout_s: float) -> dict[str, Any] | None:
    """Return the answer of the JetStream API, or None if the server runs and nobody answers. ``login`` is the result of
    `login_arguments`. Raises PermissionError if the server refuses it, and OSError."""
    names = {"user": "user", "password": "pass", "token": "auth_token"}
    connect = {"verbose": False, "headers": True, "no_responders": True, "protocol": 1}
    connect_line = json.dumps(connect | {names[name]: value for name, value in login.items()})
    inbox = f"_INBOX.{secrets.token_hex(8)}"  # in a cluster, all subscribers of a subject get the answer
    with socket.create_connection((address, port), timeout=timeout_s) as link, link.makefile("rb") as stream:
        stream.readline(LINE_BYTES_MAX)
        link.sendall(f"CONNECT {connect_line}\r\nSUB {inbox} 1\r\nPUB $JS.API.{subject} {inbox} 0\r\n\r\n".encode())
        try:
            while not (line := stream.readline(LINE_BYTES_MAX)).startswith((b"MSG", b"HMSG")):
                if line.startswith(b"-ERR") and b"Violation" in line:
                    raise PermissionError(line.decode(errors="replace").strip())
                if not line or line.startswith(b"-ERR"):
                    raise ConnectionError(line.decode(errors="replace").strip() or "the server closed the connection")
        except TimeoutError:
            return None
        *_, header_bytes, size = line.split()
        body = stream.read(int(size))[int(header_bytes) if line.startswith(b"H") else 0 :]
    answer: dict[str, Any] | None = json.loads(body) if body else None
    return answer
