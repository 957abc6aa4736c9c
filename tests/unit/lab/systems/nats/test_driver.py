"""The driver for NATS in a compose file, against played servers."""

import json
import time

import pytest

from lab.systems.compose.drivers.interface import NotReadyError, UnsupportedError
from lab.systems.compose.drivers.logins import Login
from lab.systems.nats.compose import COMPOSE_DRIVER
from lab.systems.nats.compose.configuration import configuration, logins, sync_interval
from lab.systems.nats.compose.system import status_from
from lab.systems.system_files.api import NoSuchTopic
from tests.unit.lab.played_servers import Ports, promise_of, running, service, surveyed


@pytest.fixture
def ports():
    with Ports() as opened:
        yield opened


def client_port(name, password=None, streams=(), answer=None, **told):
    info = {"server_id": f"ID{name}", "server_name": name, "version": "2.12.1", "jetstream": True, "cluster": "shop"}

    def talk(reader, writer):
        writer.write(f"INFO {json.dumps(info | {'client_ip': '127.0.0.1'} | told)}\r\n".encode())
        if not (line := reader.readline()).startswith(b"CONNECT"):
            return
        reader.readline(), reader.readline(), reader.readline()
        if json.loads(line[8:]).get("pass") != password:
            writer.write(b"-ERR 'Authorization Violation'\r\n")
            return
        body = json.dumps(answer or {"streams": [{"config": config} for config in streams]})
        writer.write(f"MSG inbox 1 {len(body)}\r\n{body}\r\n".encode())

    return talk


def monitoring_port(name, **config):
    def talk(reader, writer):
        if reader.readline().startswith(b"GET /varz"):
            while reader.readline().strip():
                pass
            report = {"server_id": f"ID{name}", "jetstream": {"config": config}}
            writer.write(b"HTTP/1.0 200 OK\r\n\r\n" + json.dumps(report).encode())

    return talk


def route_port(reader, writer):
    writer.write(b'INFO {"server_id":"IDa","server_name":"a","jetstream":true}\r\n')


def server(ports, name, *argv, mounts=None, **told):
    return running(service(name, "nats-server", *argv, mounts=mounts), ports.open(client_port(name, **told)))


def test_only_client_ports_of_the_servers_of_one_cluster_make_members(ports):
    client = ports.open(client_port("a"))
    first = running(service("a", "nats-server", "-js"), ports.open(route_port), client)
    proxy = running(service("front", "haproxy"), ports.open(client_port("a")))
    others = [server(ports, "b"), server(ports, "core", jetstream=False), server(ports, "leaf", cluster="edge")]
    survey, _ = surveyed(COMPOSE_DRIVER, proxy, first, *others)
    assert (list(survey.members), survey.members["a"].port) == (["a", "b"], client)
    assert sorted(survey.left_out) == ["core", "front", "leaf"]


def test_one_server_that_does_not_sync_decides_the_promise_and_gets_the_advice(ports, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "safe.conf").write_text("jetstream { sync_interval: always }")
    (tmp_path / "lax.conf").write_text("jetstream {\n  # sync_interval: always\n store_dir: /d\n}")
    safe, lax = (server(ports, n, "-c", "/n.conf", mounts={"/n.conf": tmp_path / f"{n}.conf"}) for n in ("safe", "lax"))
    assert promise_of(COMPOSE_DRIVER, *surveyed(COMPOSE_DRIVER, safe)).synced
    survey, services = surveyed(COMPOSE_DRIVER, safe, lax, server(ports, "bare", "-js"))
    assert not promise_of(COMPOSE_DRIVER, survey, services).synced
    advice = COMPOSE_DRIVER.advice(survey, services, "sync_interval", "always")
    assert advice.startswith("Add `sync_interval: always` to the block `jetstream` of lax.conf; write `jetstream")
    assert advice.endswith("to the command of bare.")
    (tmp_path / "lax.conf").write_text("port: 4222")
    advice = COMPOSE_DRIVER.advice(survey, services, "sync_interval", "always")
    assert advice.startswith("Add `jetstream { sync_interval: always }` to the end of lax.conf;")
    assert COMPOSE_DRIVER.advice(survey, services, "topic.num_replicas", "3") == ""


def test_the_monitoring_port_overrules_the_file(ports, tmp_path):
    (tmp_path / "n.conf").write_text("jetstream { sync_interval: always }")
    one = service("a", "nats-server", "--config=/n.conf", mounts={"/n.conf": tmp_path / "n.conf"})
    opened = ports.open(client_port("a")), ports.open(monitoring_port("a", sync_interval=30 * 10**9))
    assert surveyed(COMPOSE_DRIVER, running(one, *opened))[0].settings["sync_interval"] == "30s"


def test_the_labs_stream_is_like_the_weakest_of_the_user(ports):
    streams = [
        {"name": name, "storage": "file", "num_replicas": count} for name, count in (("A", 3), ("B", 2), ("KV_c", 1))
    ]
    survey, _ = surveyed(COMPOSE_DRIVER, *(server(ports, name, streams=streams) for name in "abc"))
    assert survey.settings["topic.num_replicas"] == "2"
    assert surveyed(COMPOSE_DRIVER, *(server(ports, name) for name in "abc"))[0].settings["topic.num_replicas"] == "3"


def test_a_stream_that_is_written_in_the_background_is_the_weaker_one(ports):
    first = {"name": "A", "storage": "file", "num_replicas": 1}
    survey, _ = surveyed(
        COMPOSE_DRIVER, server(ports, "a", streams=[first, first | {"name": "B", "persist_mode": "async"}])
    )
    assert survey.settings["topic.persist_mode"] == "async"


def test_the_advice_keeps_a_configuration_that_is_in_the_image(ports, tmp_path):
    (tmp_path / "n.conf").write_text("jetstream { sync_interval: 5s }")
    one = running(service("a", "nats-server", "-c", "/n.conf", image_root=tmp_path), ports.open(client_port("a")))
    advice = COMPOSE_DRIVER.advice(*surveyed(COMPOSE_DRIVER, one), "sync_interval", "always")
    assert advice == "Change `sync_interval` to `sync_interval: always` in the file /n.conf of a."


def test_the_password_is_found_and_is_not_in_the_survey(ports):
    survey, services = surveyed(COMPOSE_DRIVER, server(ports, "a", "--user", "app", "--pass=s3cret", password="s3cret"))
    assert "s3cret" not in repr(survey)
    assert COMPOSE_DRIVER.system(survey, services).access_by_node["a"]["login"] == {"user": "app", "password": "s3cret"}
    assert COMPOSE_DRIVER.passwords(services["a"]) == {"s3cret"}


@pytest.mark.parametrize(
    ("told", "error", "message"),
    [
        ({"password": "elsewhere"}, UnsupportedError, "x-brokerlab"),
        ({"jetstream": False}, UnsupportedError, "add -js to the command of a"),
        ({"tls_required": True}, UnsupportedError, "requires TLS"),
        ({"answer": {"error": {"err_code": 10008}}}, NotReadyError, "no leader yet"),
    ],
)
def test_a_server_that_cannot_be_tested_says_why(ports, told, error, message):
    with pytest.raises(error, match=message):
        surveyed(COMPOSE_DRIVER, server(ports, "a", **told))


def test_a_server_that_is_still_starting_is_waited_for(ports):
    with pytest.raises(NotReadyError, match="late does not answer"):
        surveyed(COMPOSE_DRIVER, server(ports, "a"), running(service("late", "nats-server")))


@pytest.mark.parametrize(
    "text",
    [
        'jetstream: {store_dir: "/a}b", sync_interval = "always"}',
        "cluster { routes = [nats://a:6222, nats://u:p@b:6222] }\r\nJetStream {\r\n sync always; }",
        '{"jetstream": {"sync_interval": "always"}}',
        "HOW: always // a variable\njetstream { sync_interval: $HOW }",
        "jetstream { sync_interval: $SYNC }",
        "include ./parts/js.conf",
    ],
)
def test_spellings_of_a_configuration(text):
    files = {"/etc/n.conf": text, "/etc/./parts/js.conf": "jetstream { sync_interval: 'always' }"}
    assert sync_interval(configuration("/etc/n.conf", files.get, {"SYNC": "always"})) == "always"


@pytest.mark.slow
@pytest.mark.parametrize("text", ["include n.conf\n" * 50, "a {" * 50_000, "a: " + "[" * 50_000, '"\\' * 50_000])
def test_a_configuration_without_an_end_is_read_quickly(text):
    began = time.process_time()
    assert sync_interval(configuration("n.conf", {"n.conf": text}.get, {})) == "2m"
    assert time.process_time() - began < 10


def test_users_come_from_accounts_and_not_from_routes(tmp_path):
    text = "cluster { authorization { user: r, password: x } }\naccounts { A: { users: [{user: a, password: $PW}] } }"
    (tmp_path / "n.conf").write_text(text)
    one = service("a", mounts={"/etc/nats": tmp_path}, environment={"PW": "y"}, options={"password": "token"})
    assert logins(one) == [Login("", "token"), Login(), Login("a", "y")]


def stream_info(*active_s):
    followers = [{"name": name, "active": s * 10**9, "lag": 2} for name, s in zip("bc", active_s, strict=True)]
    config = {"name": "t", "num_replicas": 3}
    return {"config": config, "state": {"last_seq": 9}, "cluster": {"leader": "a", "replicas": followers}}


def test_without_terms_a_leader_counts_only_while_it_hears_from_a_majority():
    servers = list("abcd")
    assert [status_from(stream_info(1, 5), name, servers).leader for name in "abc"] == ["a", "a", None]
    assert status_from(stream_info(1, 1), "b", servers).end == 7
    assert status_from(stream_info(5, 5), "a", servers).leader is None
    assert status_from(stream_info(0, 0), "a", servers).leader is None, "followers that were never heard"
    with pytest.raises(NoSuchTopic):
        status_from(stream_info(1, 1), "d", servers)
