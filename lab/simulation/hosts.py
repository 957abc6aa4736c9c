"""The simulated hosts of a run: their addresses, clocks and disks, and the processes on them."""

import socket
from collections.abc import Callable, Sequence
from typing import Any, NoReturn, cast

import click

from lab.errors import LabBugError
from lab.simulation.clocks import HostClock
from lab.simulation.disk import Volume
from lab.simulation.held_connections import SimulatedHeldConnections
from lab.simulation.network import SimulatedNetwork
from lab.simulation.scheduler import ProcessLoop, Scheduler
from lab.simulation.tcp import HostLoop, Socket, Tcp
from nemesis.world import InjectorError
from nodes.client.admin import AdminClient
from nodes.client.client import Client
from nodes.client.config import ClientConfig
from nodes.client.results import CommandFailed
from nodes.commands.switch_master import switch_group_master

Report = Callable[[dict[str, Any]], None]


class SimulatedHosts:
    """Implements ``lab.infrastructure.Hosts``, as far as no real program is needed."""

    def __init__(self, scheduler: Scheduler, names: Sequence[str], interfaces: int, report: Report) -> None:
        self.scheduler = scheduler
        self.without_effect: list[str] = []
        self.network = SimulatedNetwork(scheduler, names, interfaces)
        self.kernel = ProcessLoop(scheduler, report)  # type: ignore[abstract]  # it has only what nodes use
        self.clocks = {name: HostClock(scheduler) for name in names}
        self.volumes = {name: Volume(scheduler.random("disk", name)) for name in names}
        self._tcp = Tcp(self.network, self.kernel)
        self.network.holds = SimulatedHeldConnections(self._tcp, lambda host: self.new_process(host, report))
        self._admin_random = scheduler.random("mqadmin")

    def new_process(self, host: str, report: Report) -> HostLoop:
        """Return the event loop of a new process; `report` gets the errors that nobody handles in it."""
        return HostLoop(self._tcp, host, report)  # type: ignore[abstract]

    def names(self) -> list[str]:
        """See ``lab.infrastructure.Hosts``."""
        return list(self.network.address_of)

    def address(self, name: str) -> str:
        """See ``lab.infrastructure.Hosts``."""
        return self.network.address_of[name]

    def name_at(self, address: str) -> str | None:
        """See ``lab.infrastructure.Hosts``."""
        return self.network.host_at.get(address)

    def socket_factory(self, name: str) -> Callable[[], socket.socket]:
        """See ``lab.infrastructure.Hosts``."""
        return lambda: cast(socket.socket, Socket(name))

    async def switch_master(self, host: str, name_servers: Sequence[str], group: str, successor: str, role: str) -> str:
        """See ``lab.infrastructure.RunsAdminInProcess``."""
        config = ClientConfig(name_servers=tuple(name_servers), client_ip=self.address(host), instance="mqadmin")
        client = Client(
            config, clock=self.clocks[host], rng=self._admin_random, socket_factory=self.socket_factory(host)
        )
        await client.start()
        output: list[str] = []
        try:
            await switch_group_master(
                AdminClient(client), group, successor, role, lambda line, err=False: output.append(line)
            )
        except (CommandFailed, click.ClickException) as error:
            raise InjectorError(_one_line([*output, str(error)])) from None
        finally:
            await client.close()
        return _one_line(output)

    def close(self) -> None:
        """See ``lab.infrastructure.Hosts``."""
        self.scheduler.close()

    def _refuse(self, *arguments: object, **options: object) -> NoReturn:
        raise LabBugError("a simulated host has no network namespace, so no real program or socket can be in it")

    fd = enter = run_inside = socket_in = exec_argv = _refuse


def _one_line(output: Sequence[str]) -> str:
    return " ".join(["mqadmin switchMaster:", *(word for line in output for word in line.split())])
