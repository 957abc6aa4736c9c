"""Encodes and decodes the frames that the members of a Raft group exchange over TCP. Pure.

A frame is length (4 bytes, of all that follows), CRC-32 of what follows it (4), kind (1), length of the header (4),
header, data. The header is the core's message in MessagePack; the data of an Append are the records it carries. The
first frame of a connection says who calls whom.
"""

from collections.abc import Callable
from struct import Struct
from typing import Final
from zlib import crc32

import msgspec

from nodes.replication.dledger.frame_types import Envelope, Hello
from nodes.replication.raft import messages
from nodes.replication.raft.messages import Message

__all__ = ["FRAME_MAX", "VERSION", "Decoder", "Envelope", "Hello", "WireError", "encode", "encode_hello"]

VERSION: Final = 2
FRAME_MAX = 48 * 1024 * 1024
"""Bytes of one frame: two fillers and records of the largest size, or the tables of a snapshot."""
HELLO_MAX = 64 * 1024
"""Bytes of a frame from a peer that has not introduced itself, so that garbage cannot make us buffer much."""

_PREFIX: Final = Struct(">IIBI")
_PREFIX_BYTES: Final[int] = _PREFIX.size
# Compiled code looks a method up at each call, so those that every frame needs are bound here.
_unpack_prefix: Final[Callable[[bytes, int], tuple[int, int, int, int]]] = _PREFIX.unpack_from
_pack_length_and_crc: Final = Struct(">II").pack
_pack_kind_and_length: Final = Struct(">BI").pack
_new_tuple: Final = tuple.__new__
_HELLO: Final = 0
_KINDS: tuple[type[Message], ...] = (
    messages.PreVote,
    messages.PreVoteReply,
    messages.Vote,
    messages.VoteReply,
    messages.Append,
    messages.AppendReply,
    messages.Heartbeat,
    messages.HeartbeatReply,
    messages.InstallSnapshot,
    messages.TimeoutNow,
    messages.MembershipQuery,
    messages.NotAMember,
)
_NUMBER: Final = {kind: number for number, kind in enumerate(_KINDS, 1)}
_NUMERIC_FIELDS: Final = tuple(
    tuple(field.name for field in msgspec.structs.fields(kind) if field.type is int) for kind in _KINDS
)
_REPLY: Final = _NUMBER[messages.AppendReply]
_ENCODER: Final = msgspec.msgpack.Encoder()


class WireError(Exception):
    """Bytes that are no frame of ours. The connection that carries them is closed."""


_DECODERS: tuple[msgspec.msgpack.Decoder[Message], ...] = tuple(msgspec.msgpack.Decoder(kind) for kind in _KINDS)
_HELLO_DECODER: Final = msgspec.msgpack.Decoder(Hello)


def encode_hello(hello: Hello) -> bytes:
    """The first frame of a connection."""
    return _frame(_HELLO, _ENCODER.encode(hello), b"")


def encode(message: Message, data: bytes | memoryview = b"") -> bytes:
    """A frame."""
    return _frame(_NUMBER[type(message)], _ENCODER.encode(message), data)


def _frame(kind: int, header: bytes, data: bytes | memoryview) -> bytes:
    body = b"".join((_pack_kind_and_length(kind, len(header)), header, data))
    return _pack_length_and_crc(len(body) + 4, crc32(body)) + body


class Decoder:
    """Turns received bytes into frames. After a WireError it must not be fed any more."""

    def __init__(self) -> None:
        self._buffer = bytearray()
        self._missing = 0  # of the frame in the buffer, once its length is known
        self.hello: Hello | None = None
        """The Hello of the sender, once the first frame has come."""

    @property
    def pending(self) -> int:
        """Bytes of a frame that is not complete yet."""
        return len(self._buffer)

    def feed(self, data: bytes) -> list[Envelope]:
        """The messages that are complete now. Raises WireError."""
        if self._missing > len(data):
            self._buffer += data
            self._missing -= len(data)
            return []
        buffer = b"".join((self._buffer, data)) if self._buffer else data
        envelopes: list[Envelope] = []
        position = self._missing = 0
        while len(buffer) - position >= _PREFIX_BYTES:
            length, check, kind, header_length = _unpack_prefix(buffer, position)
            if not 9 <= length <= (FRAME_MAX if self.hello is not None else HELLO_MAX):
                raise WireError(f"a frame of {length} bytes")
            end = position + 4 + length
            if len(buffer) < end:
                self._missing = end - len(buffer)
                break
            body = buffer[position + 8 : end]
            if crc32(body) != check:
                raise WireError("a frame does not match its CRC")
            if header_length > len(body) - 5:
                raise WireError(f"a header of {header_length} bytes in a frame of {length}")
            header = body[5 : 5 + header_length]
            data_part = body[5 + header_length :]
            if self.hello is None:
                self.hello = self._read_hello(kind, header)
            else:
                envelopes.append(_new_tuple(Envelope, (_read(kind, header), data_part)))
            position = end
        if position < len(buffer) or self._buffer:
            self._buffer = bytearray(buffer[position:])
        return envelopes

    @staticmethod
    def _read_hello(kind: int, header: bytes) -> Hello:
        if kind != _HELLO:
            raise WireError(f"the first frame is of kind {kind}, not an introduction")
        try:
            return _HELLO_DECODER.decode(header)
        except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
            raise WireError(f"introduction: {error}") from None


def _read(kind: int, header: bytes) -> Message:
    if not 1 <= kind <= len(_KINDS):
        raise WireError(f"unknown kind {kind}")
    try:
        message: Message = _DECODERS[kind - 1].decode(header)
    except Exception as error:  # the core's own values check themselves, each with an error of its own
        raise WireError(f"{_KINDS[kind - 1].__name__}: {error}") from None
    for name in _NUMERIC_FIELDS[kind - 1]:
        value: int = getattr(message, name)
        if value < 0 and (value, name, kind) != (-1, "prev", _REPLY):  # -1: not the answer to one Append
            raise WireError(f"{_KINDS[kind - 1].__name__}: {name} is {value}")
    return message
