"""Starts the services of a compose file as `docker compose up` does: each when its `depends_on` is met, and again if it
ends and its `restart` says so."""

import asyncio
import contextlib
import time
from collections.abc import Callable, Collection, Mapping
from typing import Final

from lab.hosts.processes.log_causes import cause_text
from lab.infrastructure import NodeExit, NodeProcesses, NodeSpec, RunsContainers
from lab.permissions import read_file
from lab.systems.compose.services import COMPLETED, HEALTHY, HealthCheck, Service
from nemesis.world import InjectorError

RESTART_S: Final = 0.2
"""The pause before the first restart. As in an engine it doubles, unless the container has run for `STEADY_S`."""
PAUSE_MAX_S: Final = 4.0
STEADY_S: Final = 10.0
CHECK_EVERY_S: Final = 1.0  # after the first check; the file's own interval is often 30 s
HEALTHY_WITHIN_S: Final = 60.0  # unless the file allows more
FOR_EVER_S: Final = 1e9


class StartOrder:
    """One start of these services. It begins with the constructor, which needs a running event loop, and goes on in the
    background until `close`. The services ``once`` are not started again."""

    def __init__(
        self,
        services: Mapping[str, Service],
        spec_of: Callable[[str], NodeSpec],
        processes: NodeProcesses,
        once: Collection[str] = (),
    ) -> None:
        assert isinstance(processes, RunsContainers)
        self._services = services
        self._spec_of = spec_of
        self._processes: NodeProcesses = processes
        self._containers: RunsContainers = processes
        self._once = once
        self.started: set[str] = set()
        self.completed: set[str] = set()
        """The services that have ended with exit code 0, and stay ended."""
        self.failures: dict[str, str] = {}
        """For each service that will not run, the reason: the end of a sentence that begins with its name."""
        self._last_failures: dict[str, str] = {}  # of the services that are started again
        self._started_s: dict[str, float] = {}  # when the running incarnation of each service began
        self._ports: dict[str, int] = {}  # on which each serves, as far as a survey has told
        self._healthy: set[str] = set()
        self._unhealthy: set[str] = set()
        self._changed = asyncio.Event()
        checked = {name for one in services.values() for name, need in one.depends_on.items() if need == HEALTHY}
        work = [*map(self._run, services), *map(self._check_health, checked)]
        self._tasks = [asyncio.ensure_future(one) for one in work]

    def waiting(self) -> list[str]:
        """Return the services that have not been started yet, and still may be. Raises what went wrong in the lab."""
        for task in self._tasks:
            if task.done():
                task.result()
        return [name for name in self._services if name not in self.started and name not in self.failures]

    def retrying(self) -> dict[str, str]:
        """Return the services that have failed, are started again, and have not run steadily since; each with its last
        failure, as in `failures`."""
        now = time.monotonic()
        return {
            name: failure
            for name, failure in self._last_failures.items()
            if name not in (*self.completed, *self.failures) and now < self._started_s.get(name, now) + STEADY_S
        }

    def failure_text(self, name: str) -> str:
        """Return why a service has failed, with the cause in its output or in that of a service that it waited for."""
        causes = [name, *(other for other in self._services[name].depends_on if other in self._unhealthy)]
        failure = self.failures.get(name) or self._last_failures[name]
        return f"{name} {failure}{''.join(map(self.output_text, causes))}"

    def output_text(self, name: str) -> str:
        """Return the telling lines of a service's output as an appendix to a sentence; empty if it has none."""
        with contextlib.suppress(OSError):
            if cause := cause_text(read_file(self._spec_of(name).folder / "stderr"), name):
                return f"; {cause}"
        return ""

    async def next_exit(self, name: str) -> NodeExit:
        """Wait for the end of a service that was started; also after `close`."""
        return await self._containers.wait_exit(name, FOR_EVER_S)

    async def close(self) -> None:
        """Start nothing from now on. The services that run keep running."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _run(self, name: str) -> None:
        service = self._services[name]
        try:
            for other, condition in service.depends_on.items():
                if (obstacle := await self._obstacle(other, condition)) and other not in service.optional:
                    self.failures[name] = f"was not started, because {other} {obstacle}"
                    return
            await self._processes.spawn(spec := self._spec_of(name))
            self._ports[name] = spec.port
            self.started.add(name)
            self._announce()
            if (ended := await self._last_exit(service)).code == 0:
                self.completed.add(name)
            else:
                self.failures[name] = exit_text(ended)
        except InjectorError as error:
            self.failures[name] = f"could not be started: {error}"
        finally:
            self._announce()

    async def _last_exit(self, service: Service) -> NodeExit:
        """Start a service again as often as its `restart` says, and return the exit after which it stays ended."""
        name = service.name
        pause_s = RESTART_S
        while True:
            self._started_s[name] = time.monotonic()
            ended = await self.next_exit(name)
            if time.monotonic() >= self._started_s.pop(name) + STEADY_S:
                pause_s = RESTART_S
            if name in self._once or not _is_restarted(service, ended):
                return ended
            if ended.code == 0:
                self._last_failures.pop(name, None)
            else:
                self._last_failures[name] = exit_text(ended)
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, PAUSE_MAX_S)
            await self._processes.start(name)

    async def _obstacle(self, other: str, condition: str) -> str:
        """Wait until a service meets a condition; return why it never will, or else an empty string."""
        while other not in {HEALTHY: self._healthy, COMPLETED: self.completed}.get(condition, self.started):
            if other in self.failures:
                return self.failures[other]
            if condition == HEALTHY and (other in self._unhealthy or other in self.completed):
                return "did not become healthy"
            await self._changed.wait()
        return ""

    async def _check_health(self, name: str) -> None:
        check = self._services[name].health_check
        assert check is not None, "a file that waits for a service without one is refused"
        if await self._obstacle(name, ""):
            return
        deadline = time.monotonic() + check.first_s + max(_unhealthy_after_s(check), HEALTHY_WITHIN_S)
        while name not in self._healthy and name not in self._unhealthy:
            await asyncio.sleep(min(check.interval_s, CHECK_EVERY_S))
            with contextlib.suppress(InjectorError):  # it has ended, and may be started again
                if self._may_check(name, check) and not await self._check_fails(name, check):
                    self._healthy.add(name)
            if name not in self._healthy and time.monotonic() > deadline:
                self._unhealthy.add(name)
        self._announce()

    def _may_check(self, name: str, check: HealthCheck) -> bool:
        """Return whether an engine would have checked the service by now, or it listens on its ports. An earlier check
        may create files as root that the server must create itself, as `rabbitmq-diagnostics` does."""
        if name not in self._started_s:
            return False
        if time.monotonic() >= self._started_s[name] + check.first_s:
            return True
        ports = {self._ports[name]} if self._ports[name] else set(self._services[name].published.values())
        return bool(ports) and ports <= set(self._containers.listening_ports(name))

    async def _check_fails(self, name: str, check: HealthCheck) -> bool:
        return (await self._containers.run_in(name, check.argv, check.timeout_s)).code != 0

    def _announce(self) -> None:
        self._changed.set()
        self._changed = asyncio.Event()


def exit_text(ended: NodeExit) -> str:
    """Return how a service has ended, as the end of a sentence that begins with its name."""
    times = f" after {ended.incarnation} starts" if ended.incarnation > 1 else ""
    return f"ended with {ended.signal or f'exit code {ended.code}'}{times}"


def _is_restarted(service: Service, ended: NodeExit) -> bool:
    if 0 < service.restarts_max < ended.incarnation:
        return False
    return service.restart == "always" or (service.restart == "on-failure" and ended.code != 0)


def _unhealthy_after_s(check: HealthCheck) -> float:
    """Return how long an engine may take to call a container unhealthy."""
    return check.start_period_s + check.retries * (check.interval_s + check.timeout_s)
