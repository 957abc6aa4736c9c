"""The lab's clients with a real Redis 6.2, which lacks commands of 7.0; and the refusal of older releases."""

import socket
import subprocess

import pytest

from lab.errors import PlanError
from lab.plan.aging_table import ROLLED_FILE
from lab.plan.planfile import build_plan
from lab.plan.settings.assignments import assignments_in
from lab.plan.settings.resolved import Resolved
from lab.stages.checking.checked_plan import check_plan
from lab.stages.loading.store_age import RolledFiles
from lab.systems import driver_of
from lab.systems.servers import server_folder
from lab.systems.system_files.api import NeverComplete, NotStored
from lab.systems.valkey.clients import Client, Consumer
from lab.systems.valkey.connections import topic_status
from lab.systems.valkey.settings import DECLARED
from tests.servers import server_or_skip


def values_of(**client):
    return Resolved(DECLARED, assignments_in({"client": client}))


def plan_of(version):
    return build_plan({"cluster": {"system": "valkey", "version": version}}, "the test's plan")


@pytest.fixture
def port(tmp_path):
    server_or_skip("redis", "6.2.6")
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    program = server_folder("redis", "6.2.6") / "bin" / "redis-server"
    command = [program, "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert any("Ready to accept connections" in line for line in server.stdout)
            yield port
        finally:
            server.kill()


@pytest.mark.slow
def test_messages_are_numbered_and_claimed_although_their_stream_is_trimmed(port):
    values = values_of(maxlen="2", **{"min-idle-time": "0"})
    client = Client("127.0.0.1", values, port)
    assert [client.send("orders", b"early", 1) for _ in range(2)] == [1, 2]
    client.server.xgroup_create("orders", "group", id="0")
    assert len(Consumer(client.server, "orders", "group", "killed", values).receive(1)) == 2
    assert client.send("orders", b"late", 1) == 3
    assert client.read("orders", 1, 10) == [(2, b"early"), (3, b"late")]
    assert topic_status(client.server, "orders", is_list=False).position == 4
    assert [one.position for one in Consumer(client.server, "orders", "group", "next", values).receive(1)] == [2]
    client.close()


@pytest.mark.slow
def test_a_programs_stream_is_complete_only_until_xadd_trims_it(port):
    client = Client("127.0.0.1", values_of(), port)
    for topic in ("orders", "orders", "other"):
        client.server.xadd(topic, {"body": "a"}, maxlen=2, approximate=False)
    assert len(list(client.stored("orders"))) == 2
    client.server.xadd("orders", {"body": "b"}, maxlen=2, approximate=False)
    for _ in range(2):
        with pytest.raises(NeverComplete, match="may have trimmed"):
            list(client.stored("orders"))
        client.server.config_resetstat()  # as after a restart
    client.close()


@pytest.mark.slow
@pytest.mark.parametrize("wait", ["0", "1"])
@pytest.mark.parametrize(("setting", "answer"), [("min-replicas-to-write", "NOREPLICAS"), ("maxmemory", "maxmemory")])
def test_a_send_is_refused_whenever_xadd_would_be(port, setting, answer, wait):
    client = Client("127.0.0.1", values_of(wait=wait), port)
    client.server.config_set(setting, 1)
    with pytest.raises(NotStored, match=answer):
        client.send("orders", b"refused", 0.01)
    assert not client.server.exists("orders")
    client.close()


@pytest.mark.slow
def test_a_send_that_no_replica_confirms_has_an_unknown_outcome(port):
    client = Client("127.0.0.1", values_of(wait="1"), port)
    with pytest.raises(TimeoutError):
        client.send("orders", b"stored", 0.01)
    assert client.read("orders", 1, 10) == [(1, b"stored")]
    client.close()


@pytest.mark.parametrize("version", ["redis-5.0.14", "redis-6.0.16"])
def test_an_older_release_is_refused_with_its_plan(version):
    with pytest.raises(PlanError, match=r"Redis from 6\.2 on"):
        check_plan(plan_of(version))


def test_its_append_only_file_has_rolled_when_it_is_replaced_and_not_when_it_grows(tmp_path):
    plan = plan_of("redis-6.2.6")
    sign = driver_of(plan).aging_signs(plan)[ROLLED_FILE]
    log = RolledFiles(sign.files, is_replaced=sign.is_replaced)
    file = tmp_path / "appendonly.aof"
    for content in (b"one", b"one, two"):
        file.write_bytes(content)
        assert not log.shown_by(tmp_path)
    (tmp_path / "rewritten").write_bytes(b"two")
    (tmp_path / "rewritten").replace(file)
    assert log.shown_by(tmp_path) == "appendonly.aof"
