"""Live tests: real namespaces, processes, rules and mounts. Each names what it needs, and is skipped by name only.

``@pytest.mark.live`` asks for what every lab needs; ``@pytest.mark.live("iptables")`` for one ability more.
"""

import asyncio
import os
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path

import pytest

from lab.hosts.kernel.parent_thread import ParentThread
from lab.hosts.networking.hosts import Hosts
from lab.hosts.networking.network import LabNetwork, LeverName
from lab.hosts.privileges import abilities
from lab.hosts.processes.supervisor import Supervisor
from lab.infrastructure import NodeSpec
from tests.live.postgres_server import running_postgres
from tests.live.stand_in import argv

NAMES = ("node-1", "node-2", "node-3", "client-1")
PORT = 9000
PING = b"ping"
READY_S = 30.0


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Ask before fixtures are made: those that tests share cannot be without these abilities either."""
    markers = list(item.iter_markers("live"))
    if markers:
        missing = abilities.missing(*abilities.REQUIRED, *(name for marker in markers for name in marker.args))
        if missing is not None:
            if os.environ.get("CI"):
                pytest.fail(f"CI machines have {missing}, and this one lacks it: nothing was proven")
            pytest.skip(f"this machine lacks {missing}")


@pytest.fixture
def postgres():
    if os.geteuid() != 0 or not Path("/usr/lib/postgresql/15/bin/postgres").exists():
        pytest.skip("the example needs root and Debian's postgresql-15")


@pytest.fixture
def database_port(monkeypatch):
    """The port of a new PostgreSQL, which the environment names."""
    with running_postgres() as variables:
        for name, value in variables.items():
            monkeypatch.setenv(name, value)
        yield variables["PGPORT"]


@pytest.fixture
def hosts() -> Iterator[Hosts]:
    """Four hosts on a star: three for nodes, one for clients."""
    lab_hosts = Hosts.build(NAMES)
    yield lab_hosts
    lab_hosts.close()


class Cluster:
    """Stand-in nodes on the hosts, with the lab's own network and supervisor around them."""

    def __init__(
        self, hosts: Hosts, parent_thread: ParentThread, network: LabNetwork, supervisor: Supervisor, folder: Path
    ) -> None:
        self.hosts = hosts
        self.parent_thread = parent_thread
        self.network = network
        self.supervisor = supervisor
        self.folder = folder

    def spec(self, name: str, *options: str) -> NodeSpec:
        """A stand-in node: answers a ping with a pong, keeps a file in its store, does what the options say."""
        folder = self.folder / name
        return NodeSpec(name, name, argv(PORT, folder / "store", *options), PORT, folder, PING, store=folder / "store")

    async def start(self, *names: str) -> None:
        """Start stand-ins and wait until they answer."""
        for name in names:
            await self.supervisor.spawn(self.spec(name))
        for name in names:
            await self.supervisor.ready(name, READY_S)


@pytest.fixture
def with_cluster(hosts: Hosts, tmp_path: Path) -> Callable[..., object]:
    """Run a story with a cluster around it: ``with_cluster(story)`` or ``with_cluster(story, lever=..., ...)``."""

    def play[T](
        story: Callable[[Cluster], Awaitable[T]],
        *,
        lever: LeverName = LeverName.NFT,
        use_cgroups: bool = True,
        new_loop: Callable[[], asyncio.AbstractEventLoop] = asyncio.new_event_loop,
    ) -> T:
        parent_thread = ParentThread()

        async def whole() -> T:
            network = LabNetwork(hosts, injector=lever)
            supervisor = Supervisor(hosts, parent_thread, use_cgroups=use_cgroups)
            try:
                await network.open()
                return await story(Cluster(hosts, parent_thread, network, supervisor, tmp_path))
            finally:
                await supervisor.stop()
                network.close()

        try:
            with asyncio.Runner(loop_factory=new_loop) as runner:
                return runner.run(whole())
        finally:
            parent_thread.close()

    return play
