"""Starts the services of a Docker Compose file once before a test, and learns from their ports which are brokers.

A plan names its nodes and their roles before its cluster starts, and only running services can be asked. So a process
of its own (this module as a program) starts them without load and faults, and leaves its `Findings` in a cache.
"""

import asyncio
import contextlib
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Final

from checkers.text.formatting import joined
from lab.errors import ExitCode, LabError, PlanError, SetupError
from lab.hosts.containers.runtime import require_runtime
from lab.hosts.kernel.netns import NamespaceError
from lab.hosts.kernel.parent_thread import ParentThread
from lab.hosts.networking.hosts import Hosts
from lab.hosts.privileges import userns
from lab.hosts.processes.supervisor import Supervisor
from lab.infrastructure import NodeSpec
from lab.interpreter import python_command
from lab.plan.plan import BROKER, HELPER
from lab.show import progress_display
from lab.systems.compose.drivers.interface import ComposeDriver, NotReadyError, UnsupportedError
from lab.systems.compose.findings import Findings, cached_findings, remember
from lab.systems.compose.needed_services import is_excluded, is_job, is_needed, is_tool, starts_server
from lab.systems.compose.own_system import compose_drivers_of
from lab.systems.compose.passwords import masked
from lab.systems.compose.project import TO_IGNORE, Project, read_project
from lab.systems.compose.running_services import RunningServices
from lab.systems.compose.services import RunningService
from lab.systems.compose.start_order import StartOrder

CLIENT: Final = "client-1"
POLL_S: Final = 0.3
STILL_S: Final = 2.0
"""The services have started when for so long no port has opened, and none that is unknown has worked."""
BUSY_SHARE: Final = 0.03  # of a CPU; a server that starts takes more, however crowded the machine is
STRAGGLERS_S: Final = 90.0
"""How long after the last recognized port the lab waits for services that may still turn out to be brokers."""
HOPELESS_S: Final = 20.0
"""How long the lab waits for a cluster when all is still, and a service has failed or none was recognized."""
JOBS_S: Final = 30.0
"""How long after the cluster has formed the lab waits for jobs that still run, or that fail and are started again."""
UNCHANGED_S: Final = 90.0
"""How long the lab waits for a cluster when all is still, and the driver misses the same thing all the time."""
LIMIT_S: Final = 300.0


def surveyed(project: Project) -> Findings:
    """Announce the images of a project, survey it, and return the findings. Raises
    PlanError and SetupError."""
    require_runtime()
    with contextlib.closing(progress_display()) as show:
        for line in (*project.announcement(), "starting the services once, to find out what they are"):
            show.line(line)
    command = python_command(__name__, str(project.path))
    # The process takes its containers down when its standard input closes, also if this one is killed.
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True) as process:
        assert process.stdout is not None
        message = process.stdout.read().decode(errors="replace").strip()
    if process.returncode == ExitCode.USAGE:
        raise PlanError(message)
    if (findings := cached_findings(project)) is None:
        reason = "the survey has failed" if process.returncode else "it or its files changed during the survey"
        raise SetupError(message or f"{project.path.name}: {reason}")
    return findings


class Surveyor:
    """Watches one start of a project until its cluster has formed."""

    def __init__(self, project: Project, order: StartOrder, services: RunningServices) -> None:
        self._project = project
        self._order = order
        self._services = services
        self._drivers = {driver.name: driver for driver in compose_drivers_of(project)}
        self._ports: dict[str, set[int]] = {}  # the recognized ones of each service
        self._driver_names: dict[str, str] = {}  # of the driver that has recognized each service
        self._began = self._changed = self._recognized = self._measured = time.monotonic()
        self._formed: float | None = None  # when the driver first found the whole cluster
        self._seen: object = None
        self._processor_s: dict[str, float] = {}

    async def findings(self) -> Findings:
        """Return what the services are. Raises PlanError and SetupError."""
        complaint = "the services have not come to rest"
        complained = self._began
        while time.monotonic() < self._began + LIMIT_S:
            await asyncio.sleep(POLL_S)
            running = self._services.now()
            await asyncio.gather(*(self._offer(one, port) for one in running.values() for port in one.ports))
            retrying = self._order.retrying()
            running = {name: one for name, one in self._services.now().items() if name not in retrying}
            if (still_s := self._still_s(running)) < STILL_S:
                continue
            try:
                if (findings := await self._asked(running)) is not None:
                    return findings
                continue
            except NotReadyError as error:
                if str(error) != complaint:
                    complaint = str(error)
                    complained = time.monotonic()
            except UnsupportedError as error:
                raise PlanError(self._message(str(error))) from None
            has_silent = any(not one.ports for one in running.values())
            is_hopeless = bool(self._order.failures or retrying or not self._ports)
            is_stuck = not has_silent and min(still_s, time.monotonic() - complained) > UNCHANGED_S
            is_over = not running and not self._order.retrying()
            if is_over or is_stuck or (is_hopeless and still_s > (STRAGGLERS_S if has_silent else HOPELESS_S)):
                break
        is_unknown_product = not self._ports and not self._failed()
        raise SetupError(self._message(complaint if self._ports or is_unknown_product else "", *self._states()))

    def _failed(self) -> list[str]:
        """Return the services that the cluster needs and that have failed; first those that were started."""
        order = self._order
        drivers = [*self._drivers.values()]
        failed = sorted({**order.failures, **order.retrying()}, key=lambda name: name not in order.started)
        return [name for name in failed if is_needed(self._project.services[name], drivers, ())]

    def _message(self, complaint: str, *states: str) -> str:
        """Return the message that no cluster can be tested. It begins with the failures, which explain the rest."""
        lines = [*map(self._order.failure_text, self._failed()), complaint, *states, *self._project.omissions]
        return f"{self._project.path.name}: " + "\n  ".join(dict.fromkeys(filter(None, lines)))

    async def _offer(self, running: RunningService, port: int) -> None:
        """Ask the drivers whether a port speaks their protocol."""
        name = running.service.name
        options = running.service.options
        if port in self._ports.get(name, ()) or options.get("role") == HELPER or not self._is_wanted(running, port):
            return
        for driver in [self._drivers[self._driver_names[name]]] if name in self._ports else self._drivers.values():
            if await self._services.call(partial(driver.recognize, running, port)):
                if self._driver_names.setdefault(name, driver.name) == driver.name:
                    self._ports.setdefault(name, set()).add(port)
                    self._recognized = time.monotonic()
                return

    def _is_wanted(self, running: RunningService, port: int) -> bool:
        return int(running.service.options.get("port", port)) == port

    def _still_s(self, running: Mapping[str, RunningService]) -> float:
        """Return for how long nothing has happened that may change the findings."""
        now = time.monotonic()
        retrying = self._order.retrying()
        waiting = [
            name for name in self._order.waiting() if not retrying.keys() & self._project.services[name].depends_on
        ]
        seen = [(name, one.ports, sorted(self._ports.get(name, ()))) for name, one in running.items()]
        is_late = now > self._recognized + STRAGGLERS_S and bool(self._ports)
        if not is_late and (seen != self._seen or waiting or self._has_stragglers(running, now)):
            self._seen = seen
            self._changed = now
        return now - self._changed

    def _has_stragglers(self, running: Mapping[str, RunningService], now: float) -> bool:
        """Return whether an unknown service may still be starting: it works, or has a broker's image and no port."""
        unknown = [
            name for name, one in running.items() if name not in self._ports and "role" not in one.service.options
        ]
        images = {self._project.services[name].image for name in self._ports}
        if any(running[name].service.image in images and not running[name].ports for name in unknown):
            return True
        if now < self._measured + STILL_S / 2:
            return False
        before = self._processor_s
        self._processor_s = {name: self._services.processor_s(name) for name in unknown}
        least_s = BUSY_SHARE * (now - self._measured)
        self._measured = now
        return any(used_s - before.get(name, 0.0) > least_s for name, used_s in self._processor_s.items())

    async def _asked(self, running: Mapping[str, RunningService]) -> Findings | None:
        """Return the findings, or None while a job may still change the cluster. Raises NotReadyError,
        UnsupportedError and SetupError."""
        order = self._order
        driver = self._chosen_driver()
        jobs = tuple(name for name in self._project.services if name in order.completed)
        retrying = order.retrying()
        gone = {*order.completed, *order.failures}
        names = [name for name in self._project.services if name in self._ports and name not in gone]
        recognized = {
            name: tuple(sorted(self._ports[name])) for name in names if self._driver_names[name] == driver.name
        }
        others = {name: self._driver_names[name] for name in names if name not in recognized}
        if not recognized:
            raise NotReadyError("all brokers have ended")
        survey = await self._services.survey(driver, recognized)
        if not any(member.role == BROKER for member in survey.members.values()):
            raise NotReadyError("no service holds messages")
        self._formed = self._formed or time.monotonic()
        services = self._project.services
        has_open_jobs = retrying or order.retrying() or any(map(_is_open_job, running.values()))
        if order.completed != set(jobs) or (has_open_jobs and time.monotonic() < self._formed + JOBS_S):
            return None
        failures = {name: text for name, text in order.retrying().items() if name not in survey.members}
        failures |= order.failures
        kinds = {(services[name].image, services[name].argv) for name in survey.members}
        for name in (name for name in failures if not is_excluded(services[name])):
            if self._driver_names.get(name) == driver.name or (services[name].image, services[name].argv) in kinds:
                raise SetupError(f"{self._project.path.name}: {order.failure_text(name)}\n  {TO_IGNORE}")
        causes = {name: order.output_text(name) for name in failures}
        failures = dict.fromkeys(order.waiting(), "still waited for what it depends on") | failures
        known = {*survey.members, *survey.left_out, *others, *failures}
        silent = tuple(name for name in services if name not in known and self._is_server(name, running))
        return Findings(driver.name, recognized, survey, jobs, failures, others, causes, silent)

    def _is_server(self, name: str, running: Mapping[str, RunningService]) -> bool:
        """Return whether a service starts a server of a known product, and x-brokerlab does not exclude it."""
        service = self._project.services[name]
        if is_excluded(service) or (name not in running and is_job(service)):
            return False
        commands = (service.argv, *(running[name].commands if name in running else ()))
        return any(starts_server(command, [*self._drivers.values()]) for command in commands)

    def _chosen_driver(self) -> ComposeDriver:
        """Return the driver that has recognized the most services. Raises NotReadyError and UnsupportedError."""
        if not (counts := Counter(self._driver_names.values()).most_common()):
            raise NotReadyError(
                f"no port speaks a protocol of {joined(list(self._drivers), len(self._drivers))}; "
                "`x-brokerlab: {system: FILE.py}` names a system file for another product (`lab docs assess`)"
            )
        if len(names := sorted(name for name, count in counts if count == counts[0][1])) > 1:
            raise UnsupportedError(f"it has {joined(names)}; choose one with `x-brokerlab: {{system: {names[0]}}}`")
        return self._drivers[counts[0][0]]

    def _states(self) -> list[str]:
        """Return what has become of each service, for the message that no cluster has formed."""
        order = self._order
        running = self._services.now()
        states = [order.failure_text(name) for name in (*order.failures, *order.retrying())]
        states += [f"{name} ended with exit code 0{order.output_text(name)}" for name in sorted(order.completed)]
        states += [f"{name} still waits for what it depends on" for name in order.waiting()]
        for name, one in running.items():
            ports = f"listens on {joined(list(map(str, one.ports)))}" if one.ports else "listens on no port"
            states.append(f"{name} {ports}{'' if name in self._ports else order.output_text(name)}")
        return states


def _is_open_job(running: RunningService) -> bool:
    """Return whether a running service is likely to end by itself, after it has set something up."""
    service = running.service
    is_likely = is_job(service) or (service.restart == "on-failure" and not is_tool(service))
    return is_likely and not running.ports and not is_excluded(service)


async def _survey(project: Project, hosts: Hosts) -> Findings:
    task = asyncio.current_task()
    parent_thread = ParentThread()
    assert task is not None
    loop = asyncio.get_running_loop()
    loop.add_reader(sys.stdin.fileno(), lambda: loop.remove_reader(sys.stdin.fileno()) and task.cancel())
    with contextlib.closing(parent_thread), tempfile.TemporaryDirectory(prefix="brokerlab-survey-") as scratch:

        def spec_of(name: str) -> NodeSpec:
            folder = Path(scratch, "nodes", name)
            return NodeSpec(name, name, (), 0, folder, store=folder / "store", container=project.container(name))

        supervisor = Supervisor(hosts, parent_thread)
        try:
            supervisor.cleanup.remove_temporary(Path(scratch))
            hosts.set_endpoints(project.endpoints(), Path(scratch))
            order = StartOrder(project.services, spec_of, supervisor)
            try:
                return await Surveyor(project, order, RunningServices(project, hosts, supervisor, CLIENT)).findings()
            finally:
                await order.close()
        finally:
            await supervisor.stop()


def main(path: Path) -> int:
    """Survey a compose file, and return the exit code. The standard output gets the reason for a failure."""
    secrets: tuple[str, ...] = ()
    try:
        userns.ensure()
        project = read_project(path)
        secrets = project.secrets
        with contextlib.closing(Hosts.build([*project.services, CLIENT])) as hosts:
            remember(project, asyncio.run(_survey(project, hosts)))
    except asyncio.CancelledError:
        return ExitCode.SETUP_FAILED
    except (LabError, NamespaceError, OSError) as error:
        sys.stdout.write(masked(str(error), secrets))
        return error.exit_code if isinstance(error, LabError) else ExitCode.SETUP_FAILED
    return 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))
