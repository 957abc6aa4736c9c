"""The driver for Kafka in a compose file, against played brokers."""

import base64
import socket
import struct
from dataclasses import replace

import pytest

from lab.systems.compose.drivers.interface import NotReadyError, UnsupportedError
from lab.systems.compose.drivers.logins import Login
from lab.systems.kafka.compose import COMPOSE_DRIVER, survey
from lab.systems.kafka.protocol import compact
from tests.unit.lab.played_servers import Ports, promise_of, running, service, surveyed

JAVA = ("java", "kafka.Kafka")
NAMES = {10: "red", 20: "green", 30: "blue"}
COMBINED = {"process.roles": "broker,controller", "default.replication.factor": "3"}
TOPICS = {"plain": {}, "unclean": {"flush.messages": "1", "unclean.leader.election.enable": "true"}}


@pytest.fixture
def ports():
    with Ports() as opened:
        yield opened


def string(value):
    return struct.pack(">h", len(value)) + value.encode()


def array(items):
    return struct.pack(">i", len(items)) + b"".join(items)


def listener(number=0, advertised=None, settings=None, topics=None, password=None, eligible=1):
    """Play the listener of a broker, or without ``advertised`` that of a controller."""

    def metadata():
        brokers = [
            struct.pack(">i", n) + string(host) + struct.pack(">ih", port, -1) for n, (host, port) in advertised.items()
        ]
        partitions = {
            name: [bytes(10) + array([bytes(4)] * count) + array([])] for name, count in (topics or {}).items()
        }
        listed = [bytes(2) + string(name) + b"\0" + array(some) for name, some in partitions.items()]
        return bytes(4) + array(brokers) + string("cluster") + bytes(4) + array(listed)

    def configs(body):
        is_topic = body[4] == 2
        name = body[7:-5].decode()
        values = TOPICS.get(name, {"flush.messages": "1"}) if is_topic else settings
        entries = [string(key) + string(value) + struct.pack(">?b?i", 0, 1, 0, 0) for key, value in values.items()]
        error = 0 if is_topic or name == str(number) else 42
        return bytes(4) + array([struct.pack(">hhb", error, -1, 4) + string(name) + array(entries)])

    def talk(reader, writer):
        is_in = password is None
        while request := reader.read(min(int.from_bytes(reader.read(4)), 999)):
            key = int.from_bytes(request[:2])
            body = request[10:]
            if key == 18 and body:  # a later version, with the finalized features
                level = b"\2" + compact("eligible.leader.replicas.version") + struct.pack(">hhx", eligible, eligible)
                answer = b"\0\0\1" + bytes(4) + bytes([1, 2, len(level)]) + level
            elif key == 18:
                keys = (0 if advertised else 55, 77, *([32] if settings else []))
                answer = bytes(2) + array([struct.pack(">hhh", key, 0, 9) for key in keys])
            elif key in (17, 36):
                is_in = key == 36 and body.endswith(f"\0{password}".encode())
                answer = struct.pack(">hhi", 0 if is_in or body == string("PLAIN") else 58, -1, 0)
            elif not is_in:
                return
            else:
                answer = metadata() if key == 3 else configs(body) if key == 32 else b"\0\0\6"
            writer.write(struct.pack(">ii", len(answer) + 4, 1) + answer)

    return talk


def brokers(ports, settings=COMBINED, published=None, environment=None, **told):
    """Return three brokers with an inner and an outer listener. ``published`` names those that publish the outer."""
    inner = {n: (name, 9092) for n, name in NAMES.items()}
    outer = {n: ("localhost", 9000 + n) for n in NAMES}
    services = []
    for number, name in NAMES.items():
        opened = [ports.open(listener(number, advertised, settings, **told)) for advertised in (inner, outer)]
        forwarded = {9000 + number: opened[1]} if name in (published or ()) else {}
        services.append(running(service(name, *JAVA, published=forwarded, environment=environment or {}), *opened))
    return services


def servers_of(survey, services):
    return [access["server"] for access in COMPOSE_DRIVER.system(survey, services).access_by_node.values()]


def test_clients_use_the_outer_listener_only_if_all_brokers_publish_it(ports):
    outer = [f"127.0.0.1:{port}" for port in (9010, 9020, 9030)]
    assert servers_of(*surveyed(COMPOSE_DRIVER, *brokers(ports, published=NAMES.values()))) == outer
    some = brokers(ports, published=["red"])
    assert servers_of(*surveyed(COMPOSE_DRIVER, *some)) == [f"{one.service.name}:{one.ports[0]}" for one in some]
    with pytest.raises(UnsupportedError, match="no client reaches them"):
        surveyed(COMPOSE_DRIVER, *(replace(one, ports=one.ports[1:]) for one in some))


def test_ids_and_settings_are_those_that_the_brokers_report(ports):
    reported = COMBINED | {"min.insync.replicas": "2", "log.flush.interval.messages": "1"}
    survey, services = surveyed(
        COMPOSE_DRIVER, *brokers(ports, reported, environment={"KAFKA_MIN_INSYNC_REPLICAS": "3"})
    )
    assert {int(member.facts["id"]): name for name, member in survey.members.items()} == NAMES
    promise = promise_of(COMPOSE_DRIVER, survey, services)
    assert (promise.copies, promise.synced, promise.needs) == (2, True, {"replica": 2, "broker": 2})


@pytest.mark.slow
def test_the_labs_topic_has_as_few_replicas_as_the_default_or_as_a_topic_of_the_user(ports):
    single = COMBINED | {"default.replication.factor": "1", "min.insync.replicas": "2"}
    survey, services = surveyed(COMPOSE_DRIVER, *brokers(ports, single))
    promise = promise_of(COMPOSE_DRIVER, survey, services)
    assert (promise.copies, promise.to_copy["default.replication.factor"]) == (1, "3")
    assert promise_of(COMPOSE_DRIVER, survey, services, **{"topic.replicas": "3"}).copies == 2
    survey, services = surveyed(
        COMPOSE_DRIVER, *brokers(ports, single, topics={"orders": 3, "audit": 2, "_schemas": 1})
    )
    assert (survey.settings["topic.replicas"], promise_of(COMPOSE_DRIVER, survey, services).synced) == ("2", True)


@pytest.mark.parametrize(("weakest", "synced", "successor"), [("plain", False, "in-sync"), ("unclean", True, "any")])
def test_among_topics_with_as_many_replicas_the_weakest_counts(ports, weakest, synced, successor):
    promise = promise_of(COMPOSE_DRIVER, *surveyed(COMPOSE_DRIVER, *brokers(ports, topics={"audit": 3, weakest: 3})))
    assert (promise.synced, promise.successor) == (synced, successor)


def test_replicas_are_not_read_if_the_brokers_compress_them_with_lz4(ports):
    assert not promise_of(COMPOSE_DRIVER, *surveyed(COMPOSE_DRIVER, *brokers(ports))).why_no_replica
    compressing = brokers(ports, COMBINED | {"compression.type": "lz4"})
    assert "compression.type=lz4" in promise_of(COMPOSE_DRIVER, *surveyed(COMPOSE_DRIVER, *compressing)).why_no_replica


def test_a_broker_that_the_others_know_is_waited_for(ports):
    with pytest.raises(NotReadyError, match=r"red knows the brokers \[10, 20, 30\]; \[10, 20\] answer"):
        surveyed(COMPOSE_DRIVER, *brokers(ports)[:2])


def test_controllers_are_waited_for_and_get_the_advice_too(ports):
    apart = {"process.roles": "broker", "controller.quorum.voters": "1@quorum:9093"}
    three = brokers(ports, apart, environment={"KAFKA_CFG_NODE_ID": "1"})
    with pytest.raises(NotReadyError, match="the controller quorum does not answer"):
        surveyed(COMPOSE_DRIVER, *three)
    given = {"KAFKA_NODE_ID": "1", "KAFKA_MIN_INSYNC_REPLICAS": "1"}
    survey, services = surveyed(
        COMPOSE_DRIVER, running(service("quorum", *JAVA, environment=given), ports.open(listener())), *three
    )
    assert promise_of(COMPOSE_DRIVER, survey, services).needs == {"replica": 1, "controller": 1}
    assert COMPOSE_DRIVER.advice(survey, services, "min.insync.replicas", "2") == (
        'Change KAFKA_MIN_INSYNC_REPLICAS to `KAFKA_MIN_INSYNC_REPLICAS: "2"` in the environment of quorum; '
        'add `KAFKA_CFG_MIN_INSYNC_REPLICAS: "2"` to the environment of red, green and blue.'
    )
    assert (
        COMPOSE_DRIVER.advice(survey, services, "acks", "all")
        == COMPOSE_DRIVER.advice(survey, services, "topic.replicas", "3")
        == ""
    )


def test_the_promise_follows_the_features_that_the_brokers_report(ports):
    upgraded = brokers(ports, COMBINED | {"min.insync.replicas": "2"}, eligible=0)
    assert promise_of(COMPOSE_DRIVER, *surveyed(COMPOSE_DRIVER, *upgraded)).needs["replica"] == 3


def test_separate_controllers_tell_the_settings_that_they_decide(ports):
    apart = {"process.roles": "broker", "controller.quorum.voters": "1@quorum:9093", "min.insync.replicas": "2"}
    own = {"unclean.leader.election.enable": "true", "default.replication.factor": "3", "min.insync.replicas": "3"}
    controller = running(service("quorum", *JAVA), ports.open(listener(1, settings=own)))
    promise = promise_of(COMPOSE_DRIVER, *surveyed(COMPOSE_DRIVER, controller, *brokers(ports, apart)))
    assert (promise.successor, promise.replicas, promise.copies) == ("any", 3, 2)


def test_the_advice_names_the_file_of_brokers_that_have_no_variables(ports, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "server.properties").write_text("listeners=PLAINTEXT://:9092\n")
    survey, _ = surveyed(COMPOSE_DRIVER, *brokers(ports))
    services = {name: service(name, mounts={"/config": tmp_path}) for name in NAMES.values()}
    advice = COMPOSE_DRIVER.advice(survey, services, "min.insync.replicas", "2")
    assert advice == "Add `min.insync.replicas=2` to the end of server.properties."


def test_zookeeper_is_found_where_the_brokers_say(ports):
    port = ports.open(lambda reader, writer: reader.read(4) == b"srvr" and writer.write(b"Zookeeper\nMode: leader\n"))
    zookeeper = running(service("zoo", "java", image="zookeeper"), port)
    old = {
        "zookeeper.connect": f"zoo:{port}/kafka",
        "inter.broker.protocol.version": "2.8-IV1",
        "min.insync.replicas": "2",
    }
    survey, services = surveyed(COMPOSE_DRIVER, zookeeper, *brokers(ports, old))
    assert (survey.product, survey.members["zoo"].role) == ("Kafka 2.8", "zookeeper")
    assert "`restart: on-failure`" in survey.remarks[-1]
    assert survey.settings["topic.replicas"] == "2", "such a version takes no sends with fewer"
    assert promise_of(COMPOSE_DRIVER, survey, services).needs == {"replica": 2, "zookeeper": 1}


@pytest.mark.parametrize(
    "environment",
    [
        {"KAFKA_SASL_JAAS_CONFIG": 'PlainLoginModule required username="a" password="wrong" user_app="s3cret";'},
        {"KAFKA_CLIENT_USERS": "a,app", "KAFKA_CLIENT_PASSWORDS": "wrong,s3cret"},
    ],
)
def test_the_password_is_found_and_is_not_in_the_survey(ports, environment):
    survey, services = surveyed(COMPOSE_DRIVER, *brokers(ports, environment=environment, password="s3cret"))
    assert "s3cret" not in repr(survey)
    login = COMPOSE_DRIVER.system(survey, services).access_by_node["red"]["login"]
    assert (login["sasl.mechanism"], login["sasl.username"], login["sasl.password"]) == ("PLAIN", "app", "s3cret")
    with pytest.raises(UnsupportedError, match="x-brokerlab"):
        surveyed(COMPOSE_DRIVER, *brokers(ports, environment=environment, password="elsewhere"))


def test_scram_gives_the_proof_of_the_example_in_rfc_7677(monkeypatch):
    nonce = "rOprNGfwEbeRWgbNEkqO"
    sent = []
    challenge = f"r={nonce}%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
    monkeypatch.setattr(survey.secrets, "token_hex", lambda size: nonce)
    monkeypatch.setattr(
        survey, "_exchange", lambda *call: sent.append(call[3]) or b"\xff\xff" + bytes(4) + challenge.encode()
    )
    with socket.socket() as link:
        survey.log_in("SCRAM-SHA-256", Login("user", "pencil"), link)
    assert base64.b64decode(sent[-1].rpartition(b",p=")[2]) == base64.b64decode(
        "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
    )
