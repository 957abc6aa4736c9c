"""The writes that a consumer makes for a few messages show which of them are its work."""

import re

import pytest

from lab.apps.program_faults.consumer_stops import writes_to_crash_at
from lab.apps.program_faults.consumer_work import Handling, possible_work
from lab.systems.kafka import programs as kafka
from lab.systems.nats import programs as nats
from lab.systems.rabbitmq import programs as rabbitmq
from lab.systems.rocketmq.observed_behaviour import SEND_PATTERN
from lab.systems.valkey import programs as valkey
from nemesis.timing.write_orders import Destination, Sink, Writes

HANDLINGS = [Handling(f"order-{sent}", sent, sent + 5) for sent in range(0, 800, 100)]
EACH = [one.acknowledged_ns + 2 for one in HANDLINGS]
DATABASE = Destination(Sink.FILE, "shop.db")
METRICS = Destination(Sink.PEER, "127.0.0.1:9091")
LOG = Destination(Sink.LOG_FILE, "bills.log")
SEND = Destination(Sink.CLUSTER, "broker")
OUTPUT = Destination(Sink.OUTPUT, "its output")
PIPE = Destination(Sink.PIPE, "pipe:[1]")
WAKE_UP = Destination(Sink.PIPE, "pipe:[2]")
COPY = Destination(Sink.FILE, "tee.log")


def held(*watched, handlings=HANDLINGS, may_send=True):
    """Return those of the written destinations that the likeliest work holds."""
    work = possible_work(watched, handlings, ["billed 17"], may_send=may_send)[0]
    return {one.destination for one in watched if work.hold.covers(one.destination)}


def lines(destination):
    return Writes(destination, EACH, "12:00 INFO billed 17\n")


def test_a_log_file_is_the_work_only_without_another():
    assert held(Writes(DATABASE, EACH), Writes(LOG, EACH), lines(OUTPUT)) == {DATABASE}
    assert held(Writes(LOG, EACH), lines(OUTPUT)) == {LOG}


def test_copies_of_the_output_are_no_work_and_a_line_is_held_before_its_filter():
    behind_tee = [lines(PIPE), lines(OUTPUT), lines(COPY), Writes(WAKE_UP, EACH)]
    assert held(Writes(DATABASE, EACH), *behind_tee) == {DATABASE}
    assert held(*behind_tee) == {PIPE}


def test_a_few_writes_are_work_only_if_the_keys_have_waited_for_them():
    assert held(Writes(METRICS, [50, 450]), lines(OUTPUT)) == {OUTPUT}
    in_batch = [one._replace(handled_ns=905) for one in HANDLINGS]
    assert held(Writes(DATABASE, [900]), lines(OUTPUT), handlings=in_batch) == {DATABASE}


def is_buffered(*watched, handlings=HANDLINGS):
    return possible_work([*watched, lines(OUTPUT)], handlings, ["billed 17"], may_send=True)[0].is_buffered


def test_a_file_that_gets_the_keys_after_their_lines_or_not_yet_is_buffered():
    keys = "\n".join(one.key for one in HANDLINGS)
    assert [is_buffered(Writes(DATABASE, *writes)) for writes in (([900], keys), ([1], ""), ())] == [True] * 3
    assert not is_buffered(Writes(DATABASE, EACH, keys))
    assert not is_buffered(Writes(DATABASE), Writes(SEND, EACH))


def test_a_batch_that_names_the_keys_is_work_even_if_the_producer_reports_them_late():
    reported_late = [one._replace(acknowledged_ns=910, handled_ns=905) for one in HANDLINGS]
    batch = Writes(DATABASE, [900], "\n".join(one.key for one in HANDLINGS))
    assert not is_buffered(batch, handlings=reported_late)
    assert held(batch, lines(OUTPUT), handlings=reported_late) == {DATABASE}


def test_the_sends_of_a_producer_are_not_its_work_as_a_consumer():
    assert held(Writes(SEND, EACH), lines(OUTPUT)) == {SEND}
    assert held(Writes(SEND, EACH), lines(OUTPUT), may_send=False) == {OUTPUT}


def test_the_crashes_of_a_consumer_are_at_most_three():
    assert [writes_to_crash_at(count) for count in (1, 2, 3, 40)] == [[1], [1, 2], [1, 2, 3], [1, 21, 40]]


@pytest.mark.parametrize(
    ("pattern", "send", "commit"),
    [
        (kafka.SEND, b"\0\0\0\x50\0\0\0\x0a", b"\0\0\0\x50\0\x08\0\x09"),
        (nats.SEND, b"PING\r\nHPUB bills _INBOX.a 12 14\r\n", b"PUB $JS.ACK.orders.billing.1.17.17 0\r\n"),
        (rabbitmq.SEND, b"\x01\0\x01\0\0\0\x0e\0\x3c\0\x28", b"\x01\0\x01\0\0\0\x0d\0\x3c\0\x50"),
        (valkey.SEND, b"*3\r\n$4\r\nsadd\r\n$5\r\nbills\r\n", b"*4\r\n$4\r\nXACK\r\n$6\r\norders\r\n"),
        (valkey.SEND, b"*4\r\n$4\r\nHSET\r\n$5\r\nbills\r\n", b"*4\r\n$4\r\nHSET\r\n$7\r\nunacked\r\n"),
        (SEND_PATTERN, b'\0\0\0\x50\0\0\0\x40{"code":310,', b'\0\0\0\x50\0\0\0\x40{"code":105,'),
        (SEND_PATTERN, b"\0\0\0\x50\x01\0\0\x40\x01\x36", b"\0\0\0\x50\x01\0\0\x40\0\x0f"),
    ],
)
def test_each_system_tells_a_send_from_a_commit(pattern, send, commit):
    assert [bool(re.search(pattern.encode(), request)) for request in (send, commit)] == [True, False]
