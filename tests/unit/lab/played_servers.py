"""Servers that play a part of a protocol on loopback, as the services of a compose file during its survey."""

import contextlib
import socketserver
import threading

from lab.systems.compose.services import RunningService, Service, Volume
from lab.systems.system_files.api import Settings


class Ports(contextlib.ExitStack):
    """Opens ports, and closes them at its end."""

    def open(self, talk):
        """Return a port on which ``talk(reader, writer)`` serves each connection."""

        class Handler(socketserver.StreamRequestHandler):
            def handle(self):
                with contextlib.suppress(OSError):
                    talk(self.rfile, self.wfile)

        server = self.enter_context(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler))
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.callback(server.shutdown)
        return server.server_address[1]


def service(name, *argv, mounts=None, **fields):
    """Return a service whose command is ``argv``, and that has each of the user's paths in ``mounts`` at its key."""
    volumes = tuple(Volume("bind", str(source), target) for target, source in (mounts or {}).items())
    return Service(name, name, **{"image": "image", "argv": argv, "command": argv, "volumes": volumes} | fields)


def running(one, *ports, command=None):
    return RunningService(one, "127.0.0.1", ports, [command or one.argv], one.text_of)


def surveyed(driver, *services):
    """Offer all ports to a driver as the lab does, and return its survey and the definitions by name."""
    recognized = {one.service.name: [port for port in one.ports if driver.recognize(one, port)] for one in services}
    recognized = {name: ports for name, ports in recognized.items() if ports}
    survey = driver.survey(recognized, {one.service.name: one for one in services})
    return survey, {one.service.name: one.service for one in services}


def promise_of(driver, survey, services, **given):
    system = driver.system(survey, services)
    settings = Settings(system.settings | given)
    roles = [member.role for member in survey.members.values()]
    settings.roles = {role: roles.count(role) for role in ("broker", "sentinel", *roles)}
    settings.given = frozenset(given)
    return system.promise(settings, roles.count("broker"))
