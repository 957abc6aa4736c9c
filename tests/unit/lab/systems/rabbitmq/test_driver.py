"""The compose driver of RabbitMQ, with given answers in the place of nodes."""

import json
from pathlib import Path
from unittest.mock import AsyncMock

import pytest
from aio_pika.exceptions import ProbableAuthenticationError

from lab.systems.compose.drivers.interface import NotReadyError
from lab.systems.compose.services import RunningService, Service, Volume
from lab.systems.rabbitmq import erlang
from lab.systems.rabbitmq.compose import COMPOSE_DRIVER
from lab.systems.rabbitmq.compose.definitions import accounts, cookies
from lab.systems.system_files.api import Node, Settings

NAMES = ("one", "two", "three")
ENVIRONMENT = {"RABBITMQ_ERLANG_COOKIE": "biscuit", "RABBITMQ_DEFAULT_USER": "me", "RABBITMQ_DEFAULT_PASS": "p@ss/word"}
SETTINGS = {
    "net_ticktime": "60",
    "cluster_partition_handling": "ignore",
    "consumer_timeout": "undefined",
    "classic_queue.default_version": "undefined",
}


def service(name="one", **fields):
    return Service(name, name, "image", **fields)


class Cluster:
    """Three nodes, whose addresses are their names."""

    def __init__(self, monkeypatch):
        self.cookie = "biscuit"
        self.host = {"quorum": False, "mirrored": False, "policies": {}}
        self.running = {name: RunningService(service(name, environment=ENVIRONMENT), name, (5672,)) for name in NAMES}
        self.seen = dict.fromkeys(NAMES, NAMES)
        self.settings = {name: SETTINGS | {"quorum_queue.initial_cluster_size": "3"} for name in NAMES}
        monkeypatch.setattr(erlang, "distribution_ports", lambda *_: {"rabbitmqcli-1-rabbit": 35672, "rabbit": 25672})
        monkeypatch.setattr(erlang, "evaluate", self.evaluate)
        monkeypatch.setattr("aio_pika.connect", self.connect)

    def evaluate(self, address, port, cookie, expression, timeout_s):
        if (port, cookie) != (25672, self.cookie):
            raise erlang.WrongCookieError
        running = [f"rabbit@host-{name}" for name in self.seen[address]]
        facts = {"name": f"rabbit@host-{address}", "running": running, "version": "4.2.5", "hosts": {"shop": self.host}}
        return facts | {"settings": self.settings[address]}

    async def connect(self, url, timeout):  # noqa: ASYNC109 - the library's name
        if url != "amqp://me:p%40ss%2Fword@one:5672/shop":
            raise ProbableAuthenticationError
        return AsyncMock()

    def survey(self):
        return COMPOSE_DRIVER.survey(dict.fromkeys(NAMES, (5672,)), self.running)

    def system(self):
        return COMPOSE_DRIVER.system(self.survey(), {name: one.service for name, one in self.running.items()})


@pytest.fixture
def cluster(monkeypatch):
    return Cluster(monkeypatch)


def promise(system, **changes):
    return system.promise(settings_of(system, **changes), 3)


def settings_of(system, version="4.2.5", **changes):
    settings = Settings({**system.settings, **changes})
    settings.version = version
    settings.topic = "lab"
    return settings


def test_the_policies_of_the_servers_count_if_they_match_the_queue_and_are_set_only_if_changed(cluster):
    cluster.host["policies"]["policy"] = [
        {"name": "other", "pattern": "^orders", "priority": 2, "apply-to": "all", "max-length": 5},
        {"name": "any", "pattern": "^l", "priority": 1, "apply-to": "all", "max-length": 7, "federation-upstream": "x"},
    ]
    system = cluster.system()
    assert [limit.messages for limit in promise(system).limits] == [7]
    assert system.new_policies(system.values(settings_of(system))) == []
    changed = system.values(settings_of(system, **{"topic.policy.any.max-length": "9"}))
    assert [policy.definition for policy in system.new_policies(changed)] == [{"max-length": "9"}]


def test_the_queue_is_of_the_default_type_and_the_promise_follows_from_the_nodes(cluster):
    cluster.settings["two"] |= {"net_ticktime": "80", "cluster_partition_handling": "pause_minority"}
    found = promise(cluster.system())
    assert (found.copies, found.to_sync, found.stall_s) == (1, {"topic.x-queue-type": "quorum"}, 120)
    assert found.needs == {"replica": 1, "broker": 2}
    cluster.host["quorum"] = True
    assert (promise(cluster.system()).copies, promise(cluster.system()).synced) == (2, True)
    cluster.settings["one"] |= {"quorum_queue.initial_cluster_size": "1"}
    assert promise(cluster.system()).to_copy == {"topic.x-quorum-initial-group-size": "3"}


def test_a_mirrored_queue_is_not_taken_for_a_classic_one(cluster):
    cluster.host["mirrored"] = True
    cluster.host["policies"] = {"policy": [{"name": "ha", "pattern": ".*", "apply-to": "all", "ha-mode": "all"}]}
    assert cluster.survey().settings["topic.x-queue-type"] == "classic"
    assert promise(cluster.system(), version="3.13.7").may_split


def test_the_survey_has_no_password_and_the_system_finds_them_again(cluster):
    assert not any(secret in repr(cluster.survey()) for secret in ("biscuit", "p@ss"))
    assert COMPOSE_DRIVER.passwords(cluster.running["one"].service) == {"biscuit", "p@ss/word"}
    system = cluster.system()
    node = Node("two", "two", Path(), Path(), {}, Settings())
    assert system.url(node) == "amqp://me:p%40ss%2Fword@two:5672/shop"
    assert system.node_named(system.evaluate(node, "")["name"]) == "two"


def test_a_cookie_that_a_node_has_made_is_read_from_its_disk(cluster, tmp_path):
    system = cluster.system()
    node = Node("one", "one", Path(), tmp_path, {}, Settings())
    cluster.cookie = "RANDOM"
    with pytest.raises(erlang.WrongCookieError, match="accepts none"):
        system.evaluate(node, "")
    (tmp_path / "volumes/0").mkdir(parents=True)
    (tmp_path / "volumes/0/.erlang.cookie").write_text("RANDOM\n")
    assert system.evaluate(node, "")["version"] == "4.2.5"


def test_nodes_that_have_not_joined_are_no_cluster(cluster):
    cluster.seen["three"] = ("three",)
    with pytest.raises(NotReadyError, match="three is not in one cluster with one and two"):
        cluster.survey()


def test_an_unknown_password_is_asked_for(cluster):
    only_cookie = {"RABBITMQ_ERLANG_COOKIE": "biscuit"}
    cluster.running = {name: RunningService(service(name, environment=only_cookie), name, (5672,)) for name in NAMES}
    with pytest.raises(NotReadyError, match=r"none of the users guest and user connect; .*x-brokerlab"):
        cluster.survey()


def test_a_proxy_is_not_even_asked():
    assert not COMPOSE_DRIVER.recognize(RunningService(service(), "never asked", (5672, 15672)), 5672)


def test_accounts_and_cookies_are_found_where_files_have_them(tmp_path):
    (tmp_path / "rabbitmq.conf").write_text("# default_user = old\ndefault_user = first\ndefault_pass = one two\n")
    users = [{"name": "hashed", "password_hash": "x"}, {"name": "second", "password": "2"}]
    (tmp_path / "definitions.json").write_text(json.dumps({"users": users}))
    (tmp_path / "cookie").write_text("in-file\n")
    mounts = (Volume("bind", str(tmp_path), "/etc/rabbitmq"),)
    mounts += (Volume("bind", str(tmp_path / "cookie"), "/var/lib/rabbitmq/.erlang.cookie"),)
    environment = {"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "+S 1 -setcookie by-flag", "RABBITMQ_PASSWORD": "3"}
    one = service(volumes=mounts, environment=environment)
    assert accounts([one])[:4] == [("user", "3"), ("second", "2"), ("first", "one two"), ("guest", "guest")]
    assert accounts([one, service(options={"user": "given", "password": 4})]) == [("given", "4")]
    assert cookies(one, one.text_of) == ["by-flag", "in-file"]
