"""Inspects the running containers of a Docker Compose file, and has each broker's driver probe their ports."""

import contextlib
import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final

import psutil

from lab.errors import SetupError
from lab.hosts.containers.layers import resolved
from lab.infrastructure import Hosts, NodeProcesses, RunsContainers
from lab.plan.system_names import SHIPPED_SYSTEMS
from lab.systems.compose.drivers.interface import ComposeDriver, NotReadyError, Survey
from lab.systems.compose.project import Project
from lab.systems.compose.services import FILE_BYTES_MAX, RunningService
from lab.systems.downloads.client_libraries import installer
from lab.systems.servers import server_named
from lab.systems.system_files.load_clients.call_thread import CallThread

CALL_S: Final = 60.0


@contextlib.contextmanager
def needing_library(driver: ComposeDriver) -> Iterator[None]:
    """Turn the failed import of a driver's client library into a SetupError that says how to install it."""
    try:
        yield
    except ModuleNotFoundError as error:
        requirement = server_named(driver.name).requirement if driver.name in SHIPPED_SYSTEMS else str(error.name)
        command = shlex.join([*installer(), requirement])
        raise SetupError(f"the lab talks to {driver.name} through the library {error.name}: {command}") from None


class RunningServices:
    """The containers of one start. Drivers are called in the host ``client``, where the published ports are."""

    def __init__(self, project: Project, hosts: Hosts, processes: NodeProcesses, client: str) -> None:
        assert isinstance(processes, RunsContainers)
        self._project = project
        self._hosts = hosts
        self._processes: NodeProcesses = processes
        self._containers: RunsContainers = processes
        self._client = client

    def now(self) -> dict[str, RunningService]:
        """Return the services that run, in the order of the file."""
        running = self._processes.running_pids()
        return {
            name: RunningService(
                service,
                self._hosts.address(name),
                tuple(self._containers.listening_ports(name)),
                self._of_processes(name, psutil.Process.cmdline),
                partial(self.text_of, name),
            )
            for name, service in self._project.services.items()
            if name in running
        }

    def processor_s(self, name: str) -> float:
        """Return the CPU time that the processes of a service have used."""
        return float(sum(sum(times[:4]) for times in self._of_processes(name, psutil.Process.cpu_times)))

    def place(self, name: str, path: str) -> Path | None:
        """Return where the lab sees a path of a running container; None if it does not run."""
        if (pid := self._processes.running_pids().get(name)) is None:
            return None
        return resolved(Path(f"/proc/{pid}/root"), str(Path("/", self._project.services[name].working_dir, path)))

    def text_of(self, name: str, path: str) -> str | None:
        """Return the beginning of a file in a running container; None if it cannot be read."""
        with contextlib.suppress(OSError):
            if (file := self.place(name, path)) is not None and file.is_file():
                with file.open(errors="replace") as content:
                    return content.read(FILE_BYTES_MAX)
        return None

    async def survey(self, driver: ComposeDriver, recognized: Mapping[str, Sequence[int]]) -> Survey:
        """Have a driver ask these ports, and lay the roles of x-brokerlab over its answer. Raises NotReadyError and
        UnsupportedError."""
        running = self.now()
        if silent := [name for name in recognized if name not in running]:
            raise NotReadyError(f"{silent[0]} does not run")
        try:
            with needing_library(driver):
                survey = await self.call(lambda: driver.survey(recognized, running))
        except OSError as error:
            raise NotReadyError(str(error)) from None
        members = dict(survey.members)
        for name, role in self._project.given_roles().items():
            if name not in members:
                raise NotReadyError(
                    f"x-brokerlab makes {name} a {role}, but it does not answer as a part of the cluster"
                )
            members[name] = replace(members[name], role=role)
        return replace(survey, members=members)

    async def call[Result](self, function: Callable[[], Result]) -> Result:
        """Return the result of a blocking function that talks to the services. Raises what it raises, or
        TimeoutError."""
        thread = CallThread(partial(self._hosts.enter, self._client))
        try:
            result: Result = await thread.call(function, CALL_S)
            return result
        finally:
            thread.close()

    def _of_processes[Result](self, name: str, read: Callable[[psutil.Process], Result]) -> list[Result]:
        results = []
        with contextlib.suppress(psutil.Error, KeyError):  # it has just ended
            first = psutil.Process(self._processes.running_pids()[name])
            for process in (first, *first.children(recursive=True)):
                with contextlib.suppress(psutil.Error):
                    results.append(read(process))
        return results
