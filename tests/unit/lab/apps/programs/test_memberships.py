"""The consumer groups and filters that the connections of programs show, on each system."""

import json
import struct

import pytest

from lab.apps.background.group_memberships import memberships_of
from lab.apps.control.topic_requests import ReadMessage, TopicRead
from lab.apps.programs.program_connections import joins_topic
from lab.systems.kafka import client_traffic as kafka
from lab.systems.nats import client_traffic as nats
from lab.systems.rocketmq import observed_behaviour as rocketmq
from lab.systems.valkey import client_traffic as valkey
from nodes.remoting.codes import RequestCode
from nodes.remoting.command import request
from nodes.remoting.frame import encode

TAGGED = [ReadMessage("p", at, b"", (), {"properties": {"TAGS": tag, "size": str(at)}}) for at, tag in enumerate("ABC")]


def groups_of(behaviours, messages=()):
    """Return the positions that each group selects in the topic orders."""
    joins = [("app", behaviour) for behaviour in behaviours if joins_topic(behaviour, "orders")]
    found = memberships_of(joins, "orders", TopicRead(messages=list(messages)))
    return {one.group: one.selected and [position for _, position in one.selected] for one in found}


def heartbeat(expression="*", kind="TAG", model="CLUSTERING", consumes="CONSUME_PASSIVELY"):
    subscriptions = [{"topic": "orders", "subString": expression, "expressionType": kind}]
    consumer = {"groupName": "g", "messageModel": model, "consumeType": consumes, "subscriptionDataSet": subscriptions}
    return encode(request(RequestCode.HEART_BEAT, {}, json.dumps({"consumerDataSet": [consumer]}).encode()))


def pull(subscription, flags):
    fields = {"consumerGroup": "g", "topic": "orders", "subscription": subscription, "sysFlag": str(flags)}
    return encode(request(RequestCode.PULL_MESSAGE, fields))


PULL = pull("B", 6)


@pytest.mark.parametrize(
    ("sent", "groups"),
    [
        (heartbeat(), {"g": None}),
        (heartbeat("A || C") + PULL[:20], {"g": [0, 2]}),
        (heartbeat("A || C") + pull("", 3), {"g": [0, 2]}),  # the Go client
        (heartbeat("A || C") + pull("", 6), {"g": None}),
        (heartbeat("size > 0", "SQL92"), {"g": [1, 2]}),
        (heartbeat(model="BROADCASTING"), {"g (app)": None}),
        (PULL + heartbeat(model="BROADCASTING", consumes="CONSUME_ACTIVELY") + PULL, {"g (app)": [1]}),
        (heartbeat(consumes="CONSUME_ACTIVELY") + PULL, {"g": [1]}),
        (heartbeat(model=0, consumes=1), {"g (app)": None}),  # the C++ client
        (heartbeat(model=1, consumes=1), {"g": None}),
        (heartbeat(model=1, consumes=0) + PULL, {"g": [1]}),
        (heartbeat(model="ANOTHER_MODEL") + PULL, {"g (app)": None}),
        (heartbeat("size >", "SQL92"), {}),
        (encode(request(RequestCode.HEART_BEAT, {}, b"[1]")), {}),
        (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", {}),
    ],
)
def test_groups_of_rocketmq(sent, groups):
    assert groups_of(rocketmq.habits(sent, b""), TAGGED) == groups


def string(text):
    return struct.pack(">h", len(text)) + text


def compact(text):
    return bytes([len(text) + 1]) + text


TOPICS = struct.pack(">hi", 1, 2) + string(b"other") + string(b"orders")
JOIN_5 = string(b"g") + bytes(8) + string(b"") + b"\xff\xff" + string(b"consumer") + b"\0\0\0\1" + string(b"range")
JOIN_9 = b"\0" + compact(b"g") + bytes(8) + compact(b"") + b"\0" + compact(b"consumer") + b"\2" + compact(b"range")


@pytest.mark.parametrize(
    ("api", "version", "body"),
    [
        (11, 5, JOIN_5 + struct.pack(">i", len(TOPICS)) + TOPICS),
        (11, 9, JOIN_9 + compact(TOPICS)),
        (68, 1, b"\0" + compact(b"g") + compact(b"member") + bytes(10) + b"\2" + compact(b"orders")),
        (76, 1, b"\0" + compact(b"g") + compact(b"member") + bytes(5) + b"\2" + compact(b"orders")),
    ],
)
def test_groups_of_kafka(api, version, body):
    sent = kafka.REQUEST_HEAD.pack(10 + len(body), api, version, 1, 0) + body
    assert groups_of(kafka.habits(sent, has_followers=True)) == {"g": None}


@pytest.mark.parametrize(("pattern", "groups"), [(b"(^ord.*)", {"g": None}), (b"ord", {}), (rb"\pL+", {})])
def test_kafkas_new_protocol_may_subscribe_to_a_pattern(pattern, groups):
    body = b"\0" + compact(b"g") + compact(b"member") + bytes(10) + b"\1" + compact(pattern)
    sent = kafka.REQUEST_HEAD.pack(10 + len(body), 68, 1, 1, 0) + body
    assert groups_of(kafka.habits(sent, has_followers=True)) == groups


NEXT = b"PUB $JS.API.CONSUMER.MSG.NEXT.orders.%s _INBOX.2 1\r\n1\r\n"


@pytest.mark.parametrize(
    ("config", "sent", "groups"),
    [
        ({}, NEXT % b"g", {"g": None}),
        ({"filter_subject": "orders.*"}, NEXT % b"g", {"g": [0]}),
        ({"deliver_subject": "_INBOX.3"}, b"SUB _INBOX.3 workers 2\r\n", {"g": None}),
    ],
)
def test_groups_of_nats(config, sent, groups):
    answer = {"type": "io.nats.jetstream.api.v1.consumer_info_response", "stream_name": "orders", "name": "g"}
    received = b"MSG _INBOX.1 1 99\r\n" + json.dumps(answer | {"config": config}).encode() + b"\r\n"
    messages = [ReadMessage("p", at, b"", (name,), None) for at, name in enumerate(["orders.eu", "orders.eu.paid"])]
    assert groups_of(nats.habits(b"CONNECT {}\r\n" + sent, received, "orders"), messages) == groups


@pytest.mark.parametrize(("limit", "is_named"), [(3, True), (-1, False)])
def test_a_limit_on_deliveries_explains_unhandled_messages(limit, is_named):
    answer = {"type": "io.nats.jetstream.api.v1.consumer_info_response", "stream_name": "orders", "name": "g"}
    received = json.dumps(answer | {"config": {"max_deliver": limit}}).encode()
    behaviours = nats.habits(b"CONNECT {}\r\n" + NEXT % b"g", received, "orders")
    assert (
        any(behaviour.kind == "receives" and "max_deliver=3" in behaviour.text for behaviour in behaviours) is is_named
    )


@pytest.mark.parametrize("config", [{}, {"deliver_subject": "_INBOX.3"}])
@pytest.mark.parametrize(
    ("declared", "read", "groups"),
    [
        ("ab", "b", ["b"]),  # it declares the consumer of another service, too
        ("a", "", []),  # a standby
        ("b", "", ["b"]),  # a service that never begins to read
    ],
)
def test_a_consumer_of_nats_that_a_program_only_declares_is_its_own_if_nobody_reads_it(config, declared, read, groups):
    def joins(program, declared, read):
        answer = {"type": "io.nats.jetstream.api.v1.consumer_create_response", "stream_name": "orders"}
        received = "".join(json.dumps(answer | {"name": name, "config": config}) + "\r\n" for name in declared)
        sent = b"CONNECT {}\r\nSUB _INBOX.4 2\r\n" + b"".join(NEXT % name.encode() for name in read)
        return [
            (program, behaviour)
            for behaviour in nats.habits(sent, received.encode(), "orders")
            if behaviour.kind == "joins"
        ]

    found = memberships_of([*joins("first", "a", "a"), *joins("second", declared, read)], "orders", TopicRead())
    assert [one.group for one in found if one.program == "second"] == groups


def test_groups_of_valkey():
    words = b"XREADGROUP GROUP g streams COUNT 1 STREAMS other orders > >".split()
    sent = b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)
    assert groups_of(valkey.habits(sent, has_replicas=False)) == {"g": None}
