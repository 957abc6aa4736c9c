"""Evaluates an expression on a running Erlang node, which rabbitmqctl does too, but only after seconds of starting.

The lab connects as a hidden node and makes one remote call. Sources: the chapters "Distribution Protocol" and "External
Term Format" of Erlang's manual. The node needs Erlang 23 or newer, and no TLS between nodes.
"""

import hashlib
import json
import re
import secrets
import socket
import struct
from typing import Any, BinaryIO, Final

PORT_MAPPER: Final = 4369
DISTRIBUTION_PORT: Final = 25672
ANSWER_MAX: Final = 16 * 1024 * 1024
CAPABILITIES: Final = 0x14_0307_0F94  # the flags that Erlang 23 to 28 demand of a peer
NAME_ME: Final = (
    1 << 33
)  # the node lends a name, so that simultaneous calls neither collide nor fill its table of atoms
_RESULT: Final = re.compile(rb"rexh\x02(?:w\x02|d\x00\x02)okm....(.*)", re.DOTALL)  # {rex, {ok, <<JSON>>}}
_SOURCE: Final = """rabbit_data_coercion:to_binary(rabbit_json:encode(try [true, begin {expression} end]
catch Kind:Reason -> [false, unicode:characters_to_binary(io_lib:format("~p: ~0P", [Kind, Reason, 12]))] end)).
"""


class WrongCookieError(ConnectionError):
    """The node has closed the connection after the lab's proof that it knows the cookie."""


def distribution_ports(address: str, port: int, timeout_s: float) -> dict[str, int]:
    """Return the port of each node that the port mapper of a host knows, by the node's name. Raises OSError."""
    with socket.create_connection((address, port), timeout_s) as connection, connection.makefile("rb") as stream:
        connection.sendall(b"\x00\x01n")
        listing = stream.read(65536)[4:].decode(errors="replace")
    return {name: int(number) for name, number in re.findall(r"^name (\S+) at port (\d+)$", listing, re.MULTILINE)}


def evaluate(address: str, port: int, cookie: str, expression: str, timeout_s: float) -> Any:
    """Return the value of an expression on a node of RabbitMQ, which turns it into JSON. Raises OSError without an
    answer, and RuntimeError if the expression fails."""
    source = _SOURCE.format(expression=expression).encode()
    with socket.create_connection((address, port), timeout_s) as connection, connection.makefile("rb") as stream:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        own_pid = _shake_hands(connection, stream, cookie)
        arguments = b"l\x00\x00\x00\x01m" + _framed(">I", source) + b"j"  # a list of one binary
        call = _tuple(_atom(b"call"), _atom(b"erl_eval"), _atom(b"eval_str"), arguments, _atom(b"user"))
        envelope = _tuple(b"a\x06", own_pid, _atom(b""), _atom(b"rex"))  # a message to the registered name rex
        connection.sendall(_framed(">I", b"p\x83" + envelope + b"\x83" + _tuple(own_pid, call)))
        while b"rex" not in (answer := _receive(stream, ">I")):
            pass  # a tick
    if (found := _RESULT.search(answer)) is None:
        raise RuntimeError(f"the node cannot evaluate the expression: {answer[-200:]!r}")
    has_succeeded, value = json.loads(found[1])
    if not has_succeeded:
        raise RuntimeError(value)
    return value


def binary(text: str) -> str:
    """Return the expression for a text. It consists of numbers, so no part of the text is evaluated."""
    return f"list_to_binary({list(text.encode())})"


def _shake_hands(connection: socket.socket, stream: BinaryIO, cookie: str) -> bytes:
    """Prove that the lab knows the cookie; return the encoded id of a process of the lab's node."""
    greeting = b"N" + struct.pack(">QI", CAPABILITIES | NAME_ME, 0) + _framed(">H", b"brokerlab")
    connection.sendall(_framed(">H", greeting))
    if not (status := _receive(stream, ">H")).startswith(b"snamed:"):
        raise ConnectionError(f"the node does not accept a hidden node: {status[:40]!r}")
    name = status[9:-4]
    creation = status[-4:]
    challenge = int.from_bytes(_receive(stream, ">H")[9:13])
    digest = hashlib.md5(f"{cookie}{challenge}".encode(), usedforsecurity=False).digest()
    connection.sendall(_framed(">H", b"r" + secrets.token_bytes(4) + digest))
    try:
        _receive(stream, ">H")
    except ConnectionError:
        raise WrongCookieError("the node has another Erlang cookie") from None
    return b"X" + _atom(name) + struct.pack(">II", 1, 0) + creation


def _receive(stream: BinaryIO, length_format: str) -> bytes:
    head = stream.read(size := struct.calcsize(length_format))
    length = int.from_bytes(head)
    if len(head) < size or length > ANSWER_MAX or len(packet := stream.read(length)) < length:
        raise ConnectionError("the node has closed the connection, or is not an Erlang node")
    return packet


def _framed(length_format: str, data: bytes) -> bytes:
    return struct.pack(length_format, len(data)) + data


def _atom(name: bytes) -> bytes:
    return b"w" + _framed("B", name)


def _tuple(*elements: bytes) -> bytes:
    return b"h" + bytes([len(elements)]) + b"".join(elements)
