"""The background process of a cluster, with several clients at its control socket."""

import asyncio
import json
import os
import pwd
from dataclasses import replace
from types import SimpleNamespace
from unittest import mock

import pytest

from lab.apps.background.fault_refusals import FaultRefusals
from lab.apps.background.server import Server, _private_socket
from lab.apps.control.cluster_requests import GetStatus
from lab.apps.control.control_socket import ask, newest_cluster
from lab.errors import PlanError, SetupError
from lab.infrastructure import MACHINE_CLOCK
from lab.plan.plan import Plan
from lab.recording.rundir import RunDir
from lab.systems.interface.contract import Abilities
from nemesis.world import ProofTimeouts
from tests.unit.nemesis.fake_world import HOSTS, FakeWorld


class FakeCluster:
    """A simulated cluster. It records whether a fault was still being injected when the cluster was closed."""

    def __init__(self, folder):
        self.folder = folder
        self.plan = Plan()
        self.hosts = None
        self.clock = MACHINE_CLOCK
        self.fake = FakeWorld()
        self.fake.world = replace(self.fake.world, patience=ProofTimeouts())
        self.topology = SimpleNamespace(hosts=HOSTS, groups=(), sites=(), target_names=(), brokers=(), namesrvs=())
        self.system = SimpleNamespace(
            declaration=SimpleNamespace(fault_refusal=lambda fault: ""),
            abilities=Abilities(),
        )
        self.roles = SimpleNamespace(unplanned_faults=set())
        self.restarts = SimpleNamespace()
        self.waits = asyncio.Event()
        self.busy = False
        self.closed_while_busy = None
        happens = self.fake.elections.next

        async def wait(moment, group):
            self.busy = True
            self.waits.set()
            try:
                return await happens(moment, group)
            finally:
                self.busy = False

        self.fake.elections.next = wait

    async def open(self, on_started):
        pass

    async def close(self):
        self.closed_while_busy = self.busy

    def world(self, now_ns):
        return self.fake.world


def test_a_cluster_is_taken_down_while_somebody_breaks_it(tmp_path, monkeypatch):
    """A command that waits for an election is cancelled and answered. Otherwise it would go on to start nodes of the
    stopped cluster."""
    folder = RunDir(tmp_path)
    folder.journals.mkdir()

    monkeypatch.setattr(FaultRefusals, "refuse_impossible", mock.AsyncMock())  # the stand-in has no real plan

    async def ask(**command):
        reader, writer = await asyncio.open_unix_connection(folder.socket)
        writer.write(json.dumps(command).encode() + b"\n")
        try:
            return json.loads(await reader.readline())
        finally:
            writer.close()

    async def story():
        cluster = FakeCluster(folder)
        serving = asyncio.create_task(Server(cluster, folder).run())
        while not folder.socket.exists():  # whoever speaks to it looks for its socket
            assert not serving.done(), serving.result()
            await asyncio.sleep(0)
        hurt = asyncio.create_task(ask(do="inject", fault="kill:elected"))
        await cluster.waits.wait()
        answer = await ask(do="down")
        await serving
        return answer, await hurt, cluster.closed_while_busy

    down, hurt, busy = asyncio.run(story())
    assert "stopped" in down["said"]
    assert "taken down" in hurt["error"] or "took it down" in hurt["error"]
    assert busy is False


@pytest.mark.parametrize("umask", [0o000, 0o022, 0o077])
def test_only_its_user_can_speak_to_a_cluster(tmp_path, umask):
    """Anybody who can connect can run programs as this user, which may be root."""
    before = os.umask(umask)
    try:
        with _private_socket(str(tmp_path / "socket")):
            assert (tmp_path / "socket").stat().st_mode & 0o777 == 0o600
    finally:
        os.umask(before)


def test_a_cluster_obeys_its_own_user_and_root_alone(tmp_path, monkeypatch):
    folder = RunDir(tmp_path)
    folder.journals.mkdir()

    async def story():
        serving = asyncio.create_task(Server(FakeCluster(folder), folder).run())
        while not folder.socket.exists():  # noqa: ASYNC110 - whoever speaks to it looks for its socket
            await asyncio.sleep(0)
        errors = []
        for uid in (54321, 0, os.geteuid()):
            monkeypatch.setattr("lab.apps.background.server.peer_uid", lambda link, uid=uid: uid)
            reader, writer = await asyncio.open_unix_connection(folder.socket)
            writer.write(b'{"do": "nothing"}\n')
            errors.append(json.loads(await reader.readline())["error"])
            writer.close()
        serving.cancel()
        await asyncio.wait({serving})
        return errors

    refused, *accepted = asyncio.run(story())
    assert "54321" in refused
    assert accepted == ["unknown command 'nothing'"] * 2


def test_a_cluster_of_another_user_is_not_obeyed_either(tmp_path, monkeypatch):
    """Its answers would decide in which network the commands of this user run."""
    folder = RunDir(tmp_path / "up" / "1")
    folder.path.mkdir(parents=True)
    with _private_socket(str(folder.socket)) as listening:
        listening.listen()
        assert newest_cluster(tmp_path).path == folder.path
        monkeypatch.setattr("lab.apps.control.control_socket.peer_uid", lambda link: 54321)
        with pytest.raises(PlanError, match="no cluster is up"):
            newest_cluster(tmp_path)
        users = {os.geteuid(): pwd.struct_passwd(("ada", "", os.geteuid(), 0, "", "/", ""))}
        monkeypatch.setattr(pwd, "getpwuid", users.__getitem__)
        monkeypatch.setattr(os, "geteuid", lambda: 54321)
        with pytest.raises(PlanError, match="belongs to the user ada"):
            newest_cluster(tmp_path)
        with pytest.raises(SetupError, match="belongs to another user"):
            ask(folder, GetStatus())
