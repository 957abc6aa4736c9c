"""For `lab try`: parses the requests of a user's Kafka client to find how it sends and consumes.

An example of such behaviour is sending with acks=0.
"""

import contextlib
import io
import struct
from collections.abc import Iterator
from typing import Final

from lab.systems.interface.programs import Habit

REQUEST_HEAD: Final = struct.Struct(">ihhih")  # size, API, version, correlation id, length of the client's id
PRODUCE = 0
FETCH = 1
JOIN_GROUP = 11
CREATE_TOPICS = 19
CONSUMER_GROUP_HEARTBEAT = 68
SHARE_GROUP_HEARTBEAT = 76
FLEXIBLE_FROM: Final = {
    PRODUCE: 9,
    JOIN_GROUP: 6,
    CREATE_TOPICS: 5,
    CONSUMER_GROUP_HEARTBEAT: 0,
    SHARE_GROUP_HEARTBEAT: 0,
}
"""From these versions on, a header ends with tagged fields, and the length of a string is a varint of one more."""
TOPIC_IDS_FROM: Final = 13  # of Produce, which has no names then
OF_LIBRARIES: Final = {
    b"rdkafka": (
        "set enable.auto.offset.store=false, and store each offset after the handling",
        "set auto.offset.reset=earliest",
    ),
    b"kafka-go": (
        "call FetchMessage in place of ReadMessage, and CommitMessages after the handling",
        "set StartOffset to kafka.FirstOffset",
    ),
    b"sarama": ("call MarkMessage only after the handling", "set Consumer.Offsets.Initial to sarama.OffsetOldest"),
    b"kafkajs": ("await the handling in eachMessage", "subscribe with fromBeginning: true"),
    b"kafka-python": (
        "set enable_auto_commit=False, and commit after the handling",
        "set auto_offset_reset='earliest'",
    ),
    b"consumer-": ("set enable.auto.commit=false, and commit after the handling", "set auto.offset.reset=earliest"),
}
"""`LATE` and `EARLY` in the words of libraries, by a part of the client id that they have by default."""
WEAK_ACKS: Final = {0: "no broker answers", 1: "the leader answers before any follower has the message"}


def habits(sent: bytes, *, has_followers: bool) -> Iterator[Habit]:
    """Yield what the beginning of a connection shows. Of a request, only the first topic is looked at."""
    requests = list(_requests(sent))
    if client := next((client for api, _, client, _ in requests if api == FETCH), None):
        for late, early in [options for part, options in OF_LIBRARIES.items() if part in client][:1]:
            yield from (Habit("commits", late), Habit("starts", early))
    for api, version, _, body in (request for request in requests if request[0] in FLEXIBLE_FROM):
        fields = io.BytesIO(body)
        is_flexible = version >= FLEXIBLE_FROM[api]
        with contextlib.suppress(IndexError, struct.error):  # the request is cut short
            if api == CREATE_TOPICS:
                yield Habit("creates", "Kafka creates no topic twice", _first_topic(fields, is_flexible))
                continue
            if api != PRODUCE:
                group = _string(fields, is_flexible)
                topics = _joined_topics(fields, version) if api == JOIN_GROUP else _subscribed_topics(fields, api)
                yield from (Habit("joins", group, topic) for topic in topics)
                if api == CONSUMER_GROUP_HEARTBEAT and version and (pattern := _string(fields, is_flexible)):
                    yield Habit("joins", group, pattern, is_pattern=True)
                continue
            if version >= 3:
                _string(fields, is_flexible)  # the transactional id
            acks, _ = struct.unpack(">hi", fields.read(6))
            if acks == 0 or (acks == 1 and has_followers):
                text = f"A program sent with acks={acks}, so {WEAK_ACKS[acks]}: set acks=all."
                yield Habit("sends", text, _first_topic(fields, is_flexible) if version < TOPIC_IDS_FROM else "")


def _joined_topics(fields: io.BytesIO, version: int) -> list[str]:
    """Return the topics of a JoinGroup request, whose group has been read. They are in its first protocol."""
    is_flexible = version >= FLEXIBLE_FROM[JOIN_GROUP]
    fields.read(8 if version else 4)  # the timeouts
    for _ in range(2 if version >= 5 else 1):  # the ids of the member and of its instance
        _string(fields, is_flexible)
    if _string(fields, is_flexible) != "consumer":
        return []
    fields.read(1 if is_flexible else 4)  # how many protocols there are
    _string(fields, is_flexible)  # the name of the first
    if not is_flexible or fields.read(1)[0] >= 0x80:  # the length of its metadata
        fields.read(1 if is_flexible else 4)
    _, count = struct.unpack(">hi", fields.read(6))
    return [_string(fields, is_flexible=False) for _ in range(count)]


def _subscribed_topics(fields: io.BytesIO, api: int) -> list[str]:
    """Return the topics of a ConsumerGroupHeartbeat or ShareGroupHeartbeat request, whose group has been read."""
    _string(fields, is_flexible=True)  # the member's id
    fields.read(4)  # its epoch
    _string(fields, is_flexible=True)  # its instance, or in a share group its rack
    if api == CONSUMER_GROUP_HEARTBEAT:
        _string(fields, is_flexible=True)  # its rack
        fields.read(4)  # the timeout
    return [_string(fields, is_flexible=True) for _ in range(fields.read(1)[0] - 1)]


def _first_topic(fields: io.BytesIO, is_flexible: bool) -> str:
    fields.read(1 if is_flexible else 4)  # how many there are
    return _string(fields, is_flexible)


def _string(fields: io.BytesIO, is_flexible: bool) -> str:
    if not is_flexible:
        (length,) = struct.unpack(">h", fields.read(2))
    elif (length := fields.read(1)[0] - 1) >= 0x7F:  # the varint has a second byte
        length += (fields.read(1)[0] - 1) << 7
    return fields.read(max(0, length)).decode(errors="replace")


def _requests(sent: bytes) -> Iterator[tuple[int, int, bytes, bytes]]:
    """Yield the API, the version, the client's id and the body of each request."""
    at = 0
    while at + REQUEST_HEAD.size <= len(sent):
        size, api, version, _, id_length = REQUEST_HEAD.unpack_from(sent, at)
        if size < REQUEST_HEAD.size - 4:
            return
        is_flexible = api in FLEXIBLE_FROM and version >= FLEXIBLE_FROM[api]
        id_end = at + REQUEST_HEAD.size + max(0, id_length)
        yield api, version, sent[at + REQUEST_HEAD.size : id_end], sent[id_end + is_flexible : at + 4 + size]
        at += 4 + size
