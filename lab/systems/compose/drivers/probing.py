"""Helpers for identifying a running container: probe an unknown port, and tell a real broker from a proxy."""

import contextlib
import re
import socket
from collections.abc import Collection, Mapping
from pathlib import PurePosixPath
from typing import Final

from lab.systems.compose.drivers.interface import NotReadyError
from lab.systems.compose.services import RunningService

PROBE_S: Final = 0.7
PROBE_BYTES: Final = 65_536


def first_answer(address: str, port: int, request: bytes = b"") -> bytes:
    """Return the first bytes that a port sends after this request; none if it is silent or refuses."""
    with contextlib.suppress(OSError), socket.create_connection((address, port), timeout=PROBE_S) as link:
        link.sendall(request)
        return link.recv(PROBE_BYTES)
    return b""


def command_of(running: RunningService, program: str) -> list[str]:
    """Return the words of the first process whose program's name matches a pattern; none if there is no such one."""
    for command in running.commands:
        if command and re.match(program, PurePosixPath(command[0].partition(" ")[0]).name):
            return list(command)
    return []


def proxies(recognized: Collection[str], running: Mapping[str, RunningService], program: str) -> dict[str, str]:
    """Return the services that speak the protocol without running the program that others run, each with the reason
    why it is left out. A proxy in front of the servers answers like one of them."""
    servers = [name for name in recognized if command_of(running[name], program)]
    return {name: "it only forwards connections" for name in recognized if servers and name not in servers}


def require_twins(recognized: Collection[str], running: Mapping[str, RunningService]) -> None:
    """Raise NotReadyError while a service with the image and the command of a recognized one does not answer yet."""
    known = {(running[name].service.image, running[name].service.argv) for name in recognized}
    for name, one in running.items():
        if (
            name not in recognized
            and "role" not in one.service.options
            and (one.service.image, one.service.argv) in known
        ):
            raise NotReadyError(f"{name} does not answer yet")


def service_at(host: str, running: Mapping[str, RunningService]) -> str | None:
    """Return the service that has this name or address; None if there is none."""
    return next((name for name, one in running.items() if host in (name, one.address, *one.service.names)), None)
