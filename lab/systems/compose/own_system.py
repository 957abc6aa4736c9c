"""Tests an unknown broker in a Docker Compose file through a Python adapter (system file) that the user supplies.

Of that file's methods, `client` and `status` suffice.
"""

import asyncio
import contextlib
import inspect
import socket
import tempfile
from collections.abc import Awaitable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from lab.plan.plan import BROKER
from lab.plan.topology import property_text
from lab.systems.compose.drivers import shipped_compose_drivers
from lab.systems.compose.drivers.interface import ComposeDriver, Member, NotReadyError, Survey, UnsupportedError
from lab.systems.compose.project import Project
from lab.systems.compose.services import RunningService, Service
from lab.systems.system_files.api import Node, NoSuchTopic, Promise, Settings, Status
from lab.systems.system_files.system_file import SystemFile, source_of

PINGS: Final = (b"PING\r\n", b"GET / HTTP/1.0\r\n\r\n", b"\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00")
"""Most servers reply to one of these, if only with an error. The attribute ``ping`` of the system replaces them."""
PING_S: Final = 1.0
TOPIC: Final = "brokerlab-survey"


def compose_drivers_of(project: Project) -> list[ComposeDriver]:
    """Return the compose drivers that may recognize the services of a project. Raises PlanError."""
    if project.system_file is not None:
        return [OwnComposeDriver(project.system_file)]
    drivers = shipped_compose_drivers()
    return [drivers[project.options["system"]]] if "system" in project.options else [*drivers.values()]


class System:
    """A user's system, with defaults for the members that a compose file makes dispensable."""

    def __init__(self, own: object) -> None:
        self._own = own

    def __getattr__(self, name: str) -> Any:
        defaults = {
            "election_s": None,
            "promise": lambda settings, node_count: Promise(copies=1, synced=False),
            "create": lambda node, topic: None,
        }
        return getattr(self._own, name, defaults[name]) if name in defaults else getattr(self._own, name)


class OwnFile(SystemFile):
    """A system file that x-brokerlab names."""

    needs_program = False

    def new_system(self) -> Any:
        """See `SystemFile`."""
        return System(super().new_system())


class OwnComposeDriver(ComposeDriver):
    """Takes the services that x-brokerlab gives a role, or else those for which the file's ``status`` answers."""

    def __init__(self, path: Path) -> None:
        self.file = OwnFile(path, source_of(path))
        self.name = path.name

    def recognize(self, running: RunningService, port: int) -> bool:
        """See `ComposeDriver`. Any port that replies may be the product's."""
        return self._answered_ping(running.address, port) is not None

    def survey(self, recognized: Mapping[str, Sequence[int]], running: Mapping[str, RunningService]) -> Survey:
        """See `ComposeDriver`."""
        roles = {name: role for name in recognized if (role := running[name].service.options.get("role"))}
        others = [name for name in recognized if name not in roles]
        errors = {} if BROKER in roles.values() else self._status_errors(others, running)
        roles |= {name: BROKER for name, error in errors.items() if not error}
        if BROKER not in roles.values():
            raise NotReadyError("; ".join(f"{name}: {error}" for name, error in errors.items()))
        members = {}
        for name in (name for name in recognized if name in roles):
            if (ping := self._answered_ping(running[name].address, port := recognized[name][0])) is None:
                raise NotReadyError(f"{name} does not reply on port {port}")
            members[name] = Member(roles[name], port, ping)
        left_out = {name: "status() does not answer for it" for name in others if name not in members}
        images = {running[name].service.image for name in members}
        forwarders = tuple(name for name in left_out if running[name].service.image not in images)
        return Survey(self.file.title or self.file.path.stem, members, {}, left_out, forwarders=forwarders)

    def system(self, survey: Survey, services: Mapping[str, Service]) -> Any:
        """See `ComposeDriver`."""
        return self.file.system

    def advice(self, survey: Survey, services: Mapping[str, Service], key: str, value: str) -> str:
        """See `ComposeDriver`. The file's settings reach only the file, so --set changes all of them."""
        return ""

    def _answered_ping(self, address: str, port: int) -> bytes | None:
        own = getattr(self.file.system, "ping", None)
        for ping in [own] if isinstance(own, bytes) and own else PINGS:
            with contextlib.suppress(OSError), socket.create_connection((address, port), PING_S) as connection:
                connection.sendall(ping)
                if connection.recv(1):
                    return ping
        return None

    def _status_errors(self, names: Sequence[str], running: Mapping[str, RunningService]) -> dict[str, str]:
        """Call status() for each service; return why it failed, or an empty string. Raises UnsupportedError for a
        mistake in the file."""
        file = self.file
        errors = dict.fromkeys(names, "")
        peers = {name: running[name].address for name in names}
        defaults = getattr(file.system, "settings", {})
        settings = Settings({key: property_text(value) for key, value in defaults.items()})
        with tempfile.TemporaryDirectory(prefix="brokerlab-plan-") as folder:
            for name, address in peers.items():
                node = Node(name, address, Path(folder), Path(folder, "store"), peers, settings, roles={BROKER: peers})
                try:
                    status: object = file.system.status(node, TOPIC)
                    status = asyncio.run(_awaited(status)) if inspect.isawaitable(status) else status
                    errors[name] = "" if isinstance(status, Status | list | tuple) else "status() returned no Status"
                except NoSuchTopic:
                    continue
                except Exception as error:
                    failure = file.failure(error, file.system.status)
                    if failure.is_mistake:
                        raise UnsupportedError(str(failure)) from None
                    errors[name] = str(failure)
        return errors


async def _awaited(result: Awaitable[object]) -> object:
    return await result
