"""The driver for Valkey and Redis in a compose file, against played servers."""

from pathlib import Path

import pytest

from lab.systems.compose.drivers.interface import NotReadyError, UnsupportedError
from lab.systems.system_files.api import Node, Settings
from lab.systems.valkey.compose import COMPOSE_DRIVER
from tests.unit.lab.played_servers import Ports, promise_of, running, service, surveyed

SAFE = {"appendonly": "yes", "appendfsync": "always"}


@pytest.fixture
def ports():
    with Ports() as opened:
        yield opened


def encoded(value):
    if isinstance(value, dict):
        value = [part for pair in value.items() for part in pair]
    if isinstance(value, list):
        return b"*%d\r\n" % len(value) + b"".join(map(encoded, value))
    return b"$%d\r\n%s\r\n" % (len(str(value)), str(value).encode())


def played(info, config=None, view=None, password=None):
    def answer(command, *words):
        if command == "INFO":
            return encoded("".join(f"{key}:{value}\r\n" for key, value in info.items()))
        if command == "CONFIG" and config is not None:
            return encoded({key: value for key, value in config.items() if key == words[1]})
        if command == "SENTINEL":
            return encoded([view] if words[0] == "MASTERS" else view)
        fixed = {"PING": b"+PONG\r\n", "EXISTS": b":0\r\n", "TYPE": b"+none\r\n"}
        return fixed.get(command, b"-ERR unknown command\r\n")

    def talk(reader, writer):
        is_in = password is None
        while line := reader.readline().decode().strip():
            count = int(line[1:]) if line.startswith("*") else 0
            words = [reader.readline() and reader.readline().decode().strip() for _ in range(count)] or [line]
            if words[0] == "AUTH":
                is_in = words[-1] == password
                writer.write(b"+OK\r\n" if is_in else b"-WRONGPASS invalid password\r\n")
            else:
                writer.write(answer(*words) if is_in else b"-NOAUTH Authentication required.\r\n")

    return talk


def server(ports, name, *argv, follows=None, config=SAFE, password=None, info=None, **fields):
    told = {"redis_version": "7.2.4", "aof_enabled": 1, "role": "slave" if follows else "master"}
    told |= {"master_host": follows, "master_port": 6379, "master_link_status": "up"} if follows else {}
    talk = played(told | (info or {}), config, password=password)
    return running(service(name, "redis-server", *argv, **fields), ports.open(talk))


def sentinel(ports, name, master, epoch=0, **fields):
    view = {"name": "jobs", "ip": master, "port": 6379, "flags": "master", "config-epoch": epoch, "quorum": 1}
    view |= {"down-after-milliseconds": 1000, "failover-timeout": 2000}
    talk = played({"sentinel_masters": 1, "config_file": "/watch/sentinel.conf"}, view=view)
    return running(service(name, "redis-sentinel", **fields), ports.open(talk))


def test_sentinels_that_watch_an_address_of_an_earlier_start_stop_the_lab(ports, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "sentinel.conf").write_text("sentinel monitor main 172.21.0.2 6379 2\nsentinel known-replica main x 1")
    used = sentinel(ports, "s", "172.21.0.2", mounts={"/watch": tmp_path})
    with pytest.raises(UnsupportedError, match=r"s watches 172.21.0.2, .* stands in sentinel.conf. An earlier start"):
        surveyed(COMPOSE_DRIVER, server(ports, "a"), used)


def test_the_watched_master_is_tested_and_a_cache_and_a_proxy_are_left_out(ports):
    proxy = running(service("front", "haproxy"), *server(ports, "a").ports)
    watched = server(ports, "a", names=("alias",)), server(ports, "b", follows="alias"), sentinel(ports, "s", "a")
    survey, services = surveyed(COMPOSE_DRIVER, server(ports, "cache"), proxy, *watched)
    assert {name: one.role for name, one in survey.members.items()} == {"a": "broker", "b": "broker", "s": "sentinel"}
    assert (survey.product, sorted(survey.left_out)) == ("Redis 7.2.4", ["cache", "front"])
    assert survey.forwarders == ("front",)
    promise = promise_of(COMPOSE_DRIVER, survey, services)
    assert (promise.synced, promise.stall_s) == (True, 12)


def test_without_sentinels_every_node_is_needed(ports):
    survey, services = surveyed(
        COMPOSE_DRIVER, server(ports, "a"), *(server(ports, name, follows="a") for name in "bc")
    )
    assert COMPOSE_DRIVER.system(survey, services).election_s is None
    assert promise_of(COMPOSE_DRIVER, survey, services).needs == {"replica": 3}


def test_the_weakest_server_decides_and_each_gets_the_line_where_it_takes_effect(ports, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    lax = {"follows": "a", "config": SAFE | {"appendfsync": "everysec"}}
    in_file = {"mounts": {"/r.conf": tmp_path / "redis.conf"}, "info": {"config_file": "/r.conf"}}
    survey, services = surveyed(
        COMPOSE_DRIVER, server(ports, "a"), server(ports, "b", **lax), server(ports, "c", **lax, **in_file),
        server(ports, "d", "--appendfsync", "everysec", **lax, **in_file),
    )  # fmt: skip
    promise = promise_of(COMPOSE_DRIVER, survey, services)
    assert (promise.synced, promise.to_sync) == (False, {"appendfsync": "always"})
    assert COMPOSE_DRIVER.advice(survey, services, "appendfsync", "always") == (
        "Add `appendfsync always` to the end of redis.conf; add `--appendfsync always` to the command of b; "
        "change `--appendfsync` to `--appendfsync always` in the command of d."
    )
    assert COMPOSE_DRIVER.advice(survey, services, "wait", "1") == ""


def test_a_server_that_hides_its_settings_promises_no_sync(ports):
    survey, services = surveyed(COMPOSE_DRIVER, server(ports, "a", config=None))
    assert not promise_of(COMPOSE_DRIVER, survey, services).synced
    assert "CONFIG is disabled on a" in survey.remarks[0]


@pytest.mark.parametrize(
    ("argv", "environment", "file"),
    [
        (["--requirepass", "two words"], {}, ""),
        (["sh", "-c", 'exec redis-server --requirepass "two words"'], {}, ""),
        ([], {"OTHER_PASSWORD": "wrong", "REDIS_PASSWORD": "two words"}, ""),
        ([], {"REDIS_PASSWORD_FILE": "/conf/file"}, "two words\n"),
        ([], {"REDIS_PASSWORD_FILE": "//conf/file"}, "two words"),
        (["sh", "-c", 'exec redis-server --requirepass "$(cat /conf/file)"'], {}, "two words\n"),
        ([], {}, "# requirepass old\r\nrequirepass 'two words'\r\n"),
    ],
)
def test_the_password_is_found_and_is_not_in_the_survey(ports, tmp_path, argv, environment, file):
    (tmp_path / "file").write_text(file)
    one = server(ports, "a", *argv, password="two words", environment=environment, mounts={"/conf": tmp_path})
    survey, services = surveyed(COMPOSE_DRIVER, one)
    assert "two words" not in repr(survey)
    assert COMPOSE_DRIVER.system(survey, services).access_by_node["a"]["login"] == {"password": "two words"}


@pytest.mark.parametrize(
    ("told", "error", "message"),
    [
        ({"password": "elsewhere"}, UnsupportedError, "x-brokerlab"),
        ({"info": {"cluster_enabled": 1}}, UnsupportedError, "Redis Cluster"),
        ({"follows": "gone"}, NotReadyError, "not connected to its master gone:6379"),
    ],
)
def test_a_server_that_cannot_be_tested_says_why(ports, told, error, message):
    with pytest.raises(error, match=message):
        surveyed(COMPOSE_DRIVER, server(ports, "a", **told))


@pytest.mark.parametrize(("named", "expected"), [("a", ("a", 4)), ("b", (None, 0))])
def test_a_master_leads_only_if_the_newest_view_of_a_sentinel_names_it(ports, named, expected):
    sentinels = sentinel(ports, "old", "a", epoch=3), sentinel(ports, "new", named, epoch=4)
    survey, services = surveyed(COMPOSE_DRIVER, server(ports, "a"), server(ports, "b", follows="a"), *sentinels)
    system = COMPOSE_DRIVER.system(survey, services)
    roles = {"broker": dict.fromkeys("ab", "127.0.0.1"), "sentinel": dict.fromkeys(("old", "new"), "127.0.0.1")}
    node = Node(
        "a", "127.0.0.1", Path(), Path(), roles["broker"], Settings(), roles=roles, access=system.access_by_node["a"]
    )
    status = system.status(node, "t")
    assert (status.leader, status.term) == expected
