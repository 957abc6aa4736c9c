"""What the first bytes of a program's connections show of how it sends and receives, and which variables it gets."""

import os
import socket
import struct
import subprocess

import pytest
from pamqp import body, commands, frame, header

from lab.apps.programs.host_connections import peer_addresses, program_with_port
from lab.apps.programs.program_connections import KEPT_BYTES, ProgramConnections, relevant_texts, with_program
from lab.systems.kafka import client_traffic as kafka_traffic
from lab.systems.kafka import programs as kafka
from lab.systems.nats import client_traffic as nats_traffic
from lab.systems.nats import programs as nats
from lab.systems.rabbitmq import client_traffic as rabbitmq_traffic
from lab.systems.rabbitmq import programs as rabbitmq
from lab.systems.valkey import client_traffic as valkey_traffic
from lab.systems.valkey import programs as valkey


def amqp(*methods, delivery_mode=2, received=b"", text=b"order-1", exchange="", then=()):
    properties = commands.Basic.Properties(content_type="text/plain", headers={"a": 1}, delivery_mode=delivery_mode)
    message = (commands.Basic.Publish(exchange=exchange, routing_key="orders"), header.ContentHeader(0, 7, properties))
    frames = (*methods, *message, body.ContentBody(text), *then)
    return rabbitmq_traffic.GREETING + b"".join(frame.marshal(one, 1) for one in frames), received


def resp(*lines):
    commands = [line.encode().split() for line in lines]
    return b"".join(b"*%d\r\n" % len(c) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in c) for c in commands), b""


def kafka_request(api, version, payload):
    request = struct.pack(">hhih", api, version, 1, 4) + b"shop" + payload
    return struct.pack(">i", len(request)) + request, b""


def produce(acks, version):
    if version >= 9:
        return kafka_request(0, version, b"\0\0" + struct.pack(">hi", acks, 9) + b"\2\7orders")
    return kafka_request(0, version, struct.pack(">hhiih", -1, acks, 9, 1, 6) + b"orders")


def core(text, received=b""):
    return b"CONNECT {}\r\nSUB _INBOX.a.* 1\r\n" + text, received


READERS = {
    "rabbitmq": lambda sent, received: rabbitmq_traffic.habits(sent, received, is_classic=False),
    "nats": lambda sent, received: nats_traffic.habits(sent, received, "orders"),
    "valkey": lambda sent, received: valkey_traffic.habits(sent, has_replicas=True),
    "kafka": lambda sent, received: kafka_traffic.habits(sent, has_followers=True),
}
CONFIRM = commands.Confirm.Select()
DURABLE = commands.Queue.Declare(queue="orders", durable=True)
REFUSED = b"PRECONDITION_FAILED - inequivalent arg 'x-queue-type' for queue 'orders' in vhost '/'"
PURGE = commands.Queue.Purge(queue="orders")
LOOK_UP = b"PUB $JS.API.STREAM.INFO.orders r 0\r\n\r\n"
CREATE = b"PUB $JS.API.STREAM.CREATE.orders r 2\r\n{}\r\n"
TO_NEW = b"PUB orders.new r 7\r\norder-1\r\n"
OWN = f"{rabbitmq.READER_TAG}1"
CASES = [
    ("rabbitmq", amqp(CONFIRM, exchange="shop"), "bypasses", "to the exchange shop"),
    ("rabbitmq", amqp(CONFIRM, commands.Queue.Bind(queue="orders", exchange="shop"), exchange="shop"), "", ""),
    ("rabbitmq", amqp(CONFIRM, then=[PURGE]), "removes", "purged"),
    ("rabbitmq", amqp(CONFIRM, PURGE), "", ""),
    ("nats", core(TO_NEW), "bypasses", "the subject orders.new"),
    ("nats", core(CREATE + TO_NEW), "", ""),
    ("nats", core(LOOK_UP + b"PUB orders.new r 1\r\nx\r\n", b"NATS/1.0 503"), "creates", "which no stream takes"),
    ("nats", core(LOOK_UP + b"PUB orders r 1\r\nx\r\n", b"NATS/1.0 503"), "", ""),
    ("nats", core(CREATE, b'"cluster":{"name":"lab","leader":"a"}'), "sends", "one replica"),
    ("nats", core(CREATE, b'"cluster":{"name":"lab","leader":"a","replicas":[]}'), "", ""),
    ("valkey", resp("LPUSH jobs b3JkZXItMQ=="), "bypasses", "wrote with LPUSH"),
    ("valkey", resp("SADD queues orders", "LPUSH orders order-1"), "", ""),
    ("valkey", resp("BLMOVE orders busy RIGHT LEFT 0"), "removes", "BLMOVE"),
    ("valkey", resp("LMOVE busy orders LEFT RIGHT"), "", ""),
    ("valkey", resp("SET last order-1", "XADD orders * o order-1"), "", ""),
    ("valkey", resp("XADD orders * o order-1", "DEL orders"), "removes", "deleted"),
    ("valkey", resp("DEL orders", "XADD orders * o order-1"), "", ""),
    ("rabbitmq", amqp(), "sends", "to orders without publisher confirms"),
    ("rabbitmq", amqp(text=b"a heartbeat at 17"), "", ""),
    ("rabbitmq", amqp(CONFIRM, DURABLE), "", ""),
    ("rabbitmq", amqp(CONFIRM, delivery_mode=1), "", ""),  # a quorum queue ignores it
    ("rabbitmq", amqp(CONFIRM, DURABLE, delivery_mode=1), "sends", "without delivery_mode=2"),
    ("rabbitmq", amqp(CONFIRM, commands.Queue.Declare(queue="orders")), "sends", "as not durable"),
    ("rabbitmq", amqp(CONFIRM, commands.Queue.Declare(queue="replies")), "", ""),
    (
        "rabbitmq",
        amqp(CONFIRM, commands.Basic.Consume(queue="orders", no_ack=True, consumer_tag=OWN)),
        "receives",
        "auto",
    ),
    ("rabbitmq", amqp(CONFIRM, commands.Basic.Get(queue="orders")), "removes", "has had consumers"),
    ("rabbitmq", amqp(CONFIRM, commands.Basic.Consume(queue="orders", exclusive=True)), "removes", "has had consumers"),
    ("rabbitmq", amqp(CONFIRM, commands.Basic.Consume(queue="orders", consumer_tag=OWN)), "", ""),
    ("rabbitmq", amqp(CONFIRM, received=REFUSED), "creates", "x-queue-type"),
    ("nats", core(b"PUB orders 7\r\norder-1\r\n"), "sends", "core NATS"),
    ("nats", core(b"HPUB orders 2 9\r\n\r\norder-1\r\n"), "sends", "core NATS"),
    ("nats", core(b"PUB orders _INBOX.a.1 22\r\nPUB orders 7\r\norder-1\n\r\n"), "", ""),
    ("nats", core(b"PUB $JS.ACK.orders.order-1 0\r\n\r\n"), "", ""),
    ("nats", core(b"SUB orders 2\r\n"), "receives", "core NATS"),
    ("nats", core(b"PUB $JS.API.STREAM.CREATE.orders r 2\r\n{}\r\n", b'"err_code":10058,'), "creates", "in use"),
    ("nats", core(b"PUB $JS.API.STREAM.CREATE.SHOP r 2\r\n{}\r\n", b'"err_code":10065,'), "creates", "overlap"),
    ("nats", core(b"PUB $JS.API.STREAM.CREATE.orders r 2\r\n{}\r\n"), "", ""),
    ("valkey", resp("xadd orders * o order-1", "xadd orders * o order-2"), "sends", "without WAIT"),
    ("valkey", resp("XADD orders * o order-1", "WAIT 1 0", "XADD orders * o order-2"), "", ""),
    ("valkey", resp("XREADGROUP GROUP a b NOACK STREAMS orders >"), "receives", "NOACK"),
    ("valkey", resp(*["XREADGROUP GROUP a b STREAMS orders >"] * 2), "commits", "call XACK"),
    ("kafka", produce(1, 7), "sends", "acks=1"),
    ("kafka", produce(0, 11), "sends", "acks=0"),
    ("kafka", produce(-1, 7), "", ""),
    ("kafka", produce(-1, 11), "", ""),
    ("kafka", kafka_request(19, 7, b"\0\2\7orders"), "creates", "twice"),
    ("kafka", kafka_request(19, 4, b"\0\0\0\1\0\5audit"), "", ""),
]


@pytest.mark.parametrize(("system", "connection", "kind", "words"), CASES, ids=range(len(CASES)))
def test_a_connection_shows_what_weakens_an_acknowledgement(system, connection, kind, words):
    texts = relevant_texts(READERS[system](*connection), ["orders"], ["order-1", "7"])
    found = [(name, words in text) for name, sentences in texts.items() for text in sentences]
    assert found == [(kind, True)] * bool(kind)


@pytest.mark.parametrize("system", READERS)
def test_a_connection_may_be_cut_anywhere_or_speak_another_protocol(system):
    for other, (sent, received), _, _ in CASES:
        for length in range(len(sent)):
            behaviours = list(READERS[system](sent[:length], received))
            assert other == system or not behaviours


def test_a_connection_is_kept_in_order_up_to_its_first_gap():
    connections = ProgramConnections(lambda host, port: f"shop-{port}")

    def add(number, payload=b"", flags=0x10, *, port=1, is_outgoing=True):
        ports = (port, 9)[:: 1 if is_outgoing else -1]
        segment = struct.pack(">HHI4xBB6x", *ports, number % 2**32, 0x50, flags) + payload
        connections.add(struct.pack(">BxH5xB10x", 0x45, 20 + len(segment), 6) + segment, is_outgoing=is_outgoing)

    add(-3, flags=0x02)
    add(70, flags=0x12, is_outgoing=False)
    for number, payload in ((-2, b"abc"), (-2, b"abc"), (0, b"cd"), (3, b"after a gap")):
        add(number, payload)
    add(71, bytes(KEPT_BYTES + 1), is_outgoing=False)
    add(5, b"of a connection whose beginning was not seen", port=2)
    assert connections.beginnings() == [("shop-1", b"abcd", bytes(KEPT_BYTES))]


def test_a_weak_acknowledgement_is_named_with_its_program():
    (behaviour,) = READERS["kafka"](*produce(1, 7))
    assert with_program(behaviour, "shop-1").text.startswith("shop-1 sent with acks=1")
    assert with_program(behaviour, "") == behaviour


def test_a_connection_belongs_to_the_program_that_has_its_socket():
    with (
        subprocess.Popen(["cat"], stdin=subprocess.PIPE) as other,
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection(server.getsockname()) as client,
    ):
        port = client.getsockname()[1]
        assert program_with_port({"other": other.pid, "shop": os.getpid()}, port) == "shop"
        assert program_with_port({"other": other.pid}, port) == ""
        assert ("127.0.0.1" in peer_addresses(os.getpid()), peer_addresses(other.pid)) == (True, set())


@pytest.mark.parametrize(
    ("client", "words"), [(b"rdkafka", ["store"]), (b"shop (segmentio/kafka-go)", ["Fetch"]), (b"shop", [])]
)
def test_advice_has_the_options_of_the_library_that_a_consumer_names(client, words):
    request = struct.pack(">hhih", kafka_traffic.FETCH, 11, 1, len(client)) + client
    texts = relevant_texts(READERS["kafka"](struct.pack(">i", len(request)) + request, b""), ["orders"], [])
    assert [word for word in ("store", "Fetch") for text in texts["commits"] if word in text] == words


def test_variables_have_the_logins():
    rabbit = rabbitmq.guide(["amqp://a:p%40@north:5673/shop", "amqp://a:p%40@south/shop"], {}).environment
    assert rabbit["CELERY_BROKER_URL"] == "amqp://a:p%40@north:5673/shop;amqp://a:p%40@south/shop"
    spring = [rabbit[f"SPRING_RABBITMQ_{name}"] for name in ("ADDRESSES", "PASSWORD", "VIRTUAL_HOST")]
    assert spring == ["north:5673,south:5672", "p@", "shop"]
    assert nats.guide(["a:1", "b:1"], {"token": "t/"}, {}).environment["NATS_URL"] == "nats://t%2F@a:1,nats://t%2F@b:1"
    assert valkey.guide("a:1", {"password": "p@"}, [], "", {}).environment["REDIS_URL"] == "redis://:p%40@a:1"
    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": "a"}
    variables = kafka.guide({"bootstrap.servers": "a:1", **login, "sasl.password": 'p"'}, {}).environment
    assert variables["SPRING_KAFKA_PROPERTIES_SASL_JAAS_CONFIG"].endswith(r'required username="a" password="p\"";')
