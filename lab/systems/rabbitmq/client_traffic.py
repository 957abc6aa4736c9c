"""For `lab try`: parses the AMQP 0-9-1 frames of a user's RabbitMQ client to find how it sends and consumes."""

import contextlib
import io
import re
import struct
from collections.abc import Iterator
from typing import Final

from lab.systems.interface.programs import Habit
from lab.systems.rabbitmq.programs import CONSUMED, LATE, READER_TAG

GREETING: Final = b"AMQP\x00\x00\x09\x01"
GREETING_BYTES: Final = 1000  # the client's properties end within them
FRAME_HEAD: Final = struct.Struct(">BHI")  # type, channel, size
METHOD = 1
PROPERTIES = 2
BODY = 3
DECLARE = (50, 10)
CONSUME = (60, 20)
PUBLISH = (60, 40)
GET = (60, 70)
CONFIRM = (85, 10)
TRANSACTION = (90, 10)
BIND = (50, 20)
PURGE = (50, 30)
DELETE = (50, 40)
PASSIVE = 1
DURABLE = 2
PERSISTENT: Final = 2
REFUSAL: Final = re.compile(
    rb"(?:PRECONDITION_FAILED|RESOURCE_LOCKED) - (inequivalent arg '[^']*'|cannot obtain exclusive access) "
    rb"(?:for|to locked) queue '(.*?)' in vhost"
)
UNROUTED: Final = "and none was seen to route that to this queue; RabbitMQ drops what it cannot route"
OF_LIBRARIES: Final = {
    b"py-amqp": f"{LATE} (in Celery, set task_acks_late=True)",
    b"Pika Python": "consume with auto_ack=False, and call basic_ack after the handling",
}
"""The same in the words of libraries, by the product that they name when they connect."""


def _has_automatic_acknowledgement(fields: io.BytesIO, *, is_consume: bool) -> bool:
    """Read the flag no-ack from the fields of basic.consume or basic.get that follow the queue's name."""
    if is_consume:
        _short_text(fields)  # skips the consumer tag
    no_ack = 2 if is_consume else 1
    return bool(fields.read(1)[0] & no_ack)


def habits(sent: bytes, received: bytes, *, is_classic: bool) -> Iterator[Habit]:
    """Yield what the beginning of a connection shows. ``is_classic`` says whether the lab's own queue is a classic
    one."""
    if not sent.startswith(GREETING):
        return
    for argument, name in REFUSAL.findall(received):
        yield Habit("creates", f"RabbitMQ refused its declaration: {_text(argument)}", _text(name))
    yield from (Habit("commits", late) for product, late in OF_LIBRARIES.items() if product in sent[:GREETING_BYTES])
    confirming: set[int] = set()
    publishing: dict[int, tuple[str, bytes]] = {}  # by channel: where its next message goes, and its properties
    yield from _places(sent)
    with contextlib.suppress(IndexError, struct.error):  # a frame that is not well formed
        for kind, channel, payload in _frames(sent):
            method = struct.unpack_from(">HH", payload) if kind == METHOD else None
            fields = io.BytesIO(payload[6:])  # after the method and a reserved field
            if method in (CONFIRM, TRANSACTION):
                confirming.add(channel)
            elif method == PUBLISH:
                exchange = _short_text(fields)
                routing_key = _short_text(fields)
                publishing[channel] = f"the exchange {exchange}" if exchange else routing_key, b""
            elif method in (CONSUME, GET):
                queue = _short_text(fields)
                if _has_automatic_acknowledgement(fields, is_consume=method == CONSUME):
                    yield Habit("receives", f"A program consumed {queue} with automatic acknowledgement.", queue)
            elif method == DECLARE:
                queue = _short_text(fields)
                flags = fields.read(1)[0]
                arguments = fields.read()
                if not flags & PASSIVE and b"x-queue-typeS\0\0\0\6quorum" not in arguments:
                    is_classic = True
                    if not flags & DURABLE:
                        yield Habit("sends", f"A program declared {queue} as not durable: a restart deletes it.", queue)
            elif kind == PROPERTIES and channel in publishing:
                publishing[channel] = publishing[channel][0], payload
            elif kind == BODY and channel in publishing:
                place, properties = publishing.pop(channel)
                did = f"A program published to {place}"
                message = properties + b" " + payload
                yield Habit("bypasses", f"a program published to {place}, {UNROUTED}", message=message)
                if channel not in confirming:
                    yield Habit("sends", f"{did} without publisher confirms: switch them on.", message=message)
                if is_classic and _delivery_mode(properties) != PERSISTENT:
                    text = f"{did} without delivery_mode=2, so a classic queue forgets the messages at a restart."
                    yield Habit("sends", text, message=message)


def _places(sent: bytes) -> Iterator[Habit]:
    """Yield the queues that get messages, and those that lose some. A node without statistics does not count those."""
    emptied: set[str] = set()  # a program that publishes afterwards has only cleaned up before its work
    with contextlib.suppress(IndexError, struct.error):
        for payload in (payload for kind, _, payload in _frames(sent) if kind == METHOD):
            method = struct.unpack_from(">HH", payload)
            fields = io.BytesIO(payload[6:])
            if method == PUBLISH:
                emptied.clear()
                if not _short_text(fields) and (queue := _short_text(fields)):  # through the default exchange
                    yield Habit("reaches", "basic.publish", queue)
            elif method == BIND and (queue := _short_text(fields)):
                yield Habit("reaches", "queue.bind", queue)
            elif method in (CONSUME, GET) and (queue := _short_text(fields)):
                if method == GET or not _short_text(fields).startswith(READER_TAG):
                    yield Habit("removes", CONSUMED, queue)
            elif method in (PURGE, DELETE) and (queue := _short_text(fields)):
                emptied.add(queue)
    for queue in sorted(emptied):
        yield Habit("removes", "a program has purged or deleted the queue", queue)


def _frames(sent: bytes) -> Iterator[tuple[int, int, bytes]]:
    at = len(GREETING)
    while at + FRAME_HEAD.size <= len(sent):
        kind, channel, size = FRAME_HEAD.unpack_from(sent, at)
        begin = at + FRAME_HEAD.size
        at = begin + size + 1
        if at <= len(sent) or kind == BODY:  # the beginning of a long body is enough
            yield kind, channel, sent[begin : at - 1]


def _delivery_mode(properties: bytes) -> int:
    """Skip content type, content encoding and headers, which are there if their flags are set."""
    flags = int.from_bytes(properties[12:14])
    fields = io.BytesIO(properties[14:])
    for flag, length_bytes in ((0x8000, 1), (0x4000, 1), (0x2000, 4)):
        if flags & flag:
            fields.read(int.from_bytes(fields.read(length_bytes)))
    return fields.read(1)[0] if flags & 0x1000 else 1


def _short_text(fields: io.BytesIO) -> str:
    return _text(fields.read(fields.read(1)[0]))


def _text(data: bytes) -> str:
    return data.decode(errors="replace")
