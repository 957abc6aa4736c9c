"""The quick reader of a pull's bodies agrees with the full decoder, or leaves the records to it."""

import pytest

from nodes.client.messages import COMPRESSED_ZLIB, compress, sent_body
from nodes.client.pull_protocol import read_pull_answer
from nodes.client.queues import MessageQueue
from nodes.client.subscription import parse_subscription
from nodes.remoting.codes import ResponseCode
from nodes.remoting.command import request
from nodes.remoting.message import decode_records, encode_record, plain_bodies

HOST = (bytes(4), 1)
USUAL = {"topic": b"T", "queue_id": 0, "offset_log": 0, "born_host": HOST, "store_host": HOST, "store_timestamp": 0}


def record(offset, body, tag="a", **fields):
    return encode_record(queue_offset=offset, body=body, properties=f"TAGS\x01{tag}\x02".encode(), **USUAL | fields)


def test_no_damage_makes_it_differ_from_the_full_decoder():
    data = record(7, b"one") + record(8, b"")
    assert plain_bodies(data) == [(7, b"one"), (8, b"")]
    for at, byte in enumerate(data):
        flipped = [data[:at] + bytes([byte ^ 1 << bit]) + data[at + 1 :] for bit in range(8)]
        for damaged in (data[:at], *flipped):
            if (bodies := plain_bodies(damaged)) is not None:
                assert bodies == [(stored.queue_offset, sent_body(stored)) for stored in decode_records(damaged)]


@pytest.mark.parametrize(
    ("data", "expression"),
    [
        (record(7, b"one"), "*"),
        (record(7, compress(b"one"), sys_flag=COMPRESSED_ZLIB), "*"),
        (record(7, b"one", born_host=(bytes(16), 1)), "*"),
        (record(7, b"one", tag="ä"), "*"),
        (record(7, b"one") + record(8, b"two", tag="b"), "a"),
    ],
    ids=["usual", "compressed", "IPv6", "UTF-8", "filtered"],
)
def test_a_pull_of_bodies_reads_every_kind_of_record(data, expression):
    fields = dict.fromkeys(("nextBeginOffset", "minOffset", "maxOffset", "suggestWhichBrokerId"), "0")
    answer = request(ResponseCode.SUCCESS, fields, data)
    subscription = parse_subscription("T", expression)
    result, _ = read_pull_answer(MessageQueue("T", "broker-a", 0), subscription, answer, "", 0, bodies_only=True)
    assert [(message.queue_offset, message.body) for message in result.messages] == [(7, b"one")]
