"""Talks to the kernel's nf_tables over netlink, which needs no system package.

pyroute2 encodes and decodes the messages. Its own socket class is not used: it does not read the kernel's answer to a
transaction, and it runs an event loop and opens a new socket in each thread, outside of the chosen namespace.
"""

import errno
import os
import socket
import struct
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from enum import IntEnum
from typing import Any, Final, NamedTuple

lazy from pyroute2.netlink.nfnetlink import nftsocket

from nemesis.world import InjectorError

Namespace = Callable[[], AbstractContextManager[None]]
"""Returns a context in which this thread is inside one network namespace."""

_NETLINK_NETFILTER: Final = 12
_NFTABLES: Final = 10  # the subsystem of netfilter
_SO_SNDBUFFORCE: Final = 32
_SOL_NETLINK, _NETLINK_CAP_ACK = 270, 10
_SEND_BYTES: Final = 2**21  # enough for all pairs of the largest lab, unless the kernel grants less
_RECEIVE_BYTES: Final = 2**17

_HEADER: Final = struct.Struct("=IHH8x")  # length, type, flags
_ERROR_NUMBER: Final = struct.Struct("=i")
_ERROR, _DONE, _BATCH_BEGIN, _BATCH_END = 0x2, 0x3, 0x10, 0x11
_REQUEST, _ACKNOWLEDGE, _INTERRUPTED, _DUMP, _CREATE_AT_END = 0x1, 0x4, 0x10, 0x300, 0xC00


class NftError(InjectorError):
    """nftables refused a request."""


class InterruptedDumpError(NftError):
    """The rules changed while they were being read."""


class Entity(IntEnum):
    """A kind of object in nf_tables. Its value is the type of the message that adds one; the next two types read and
    delete."""

    TABLE = 0
    CHAIN = 3
    RULE = 6
    SET = 9
    ELEMENTS = 12


class Change(NamedTuple):
    """Adds or deletes an IPv4 object. The `attributes` have the kernel's names without their prefix, in lower case."""

    entity: Entity
    attributes: Mapping[str, object]
    deletes: bool = False


class NftSocket:
    """A connection to nf_tables in one network namespace. Any thread may use it. All methods raise NftError."""

    def __init__(self, namespace: Namespace) -> None:
        try:
            with namespace():
                self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER)
        except OSError as error:
            raise NftError(f"nf_tables: {error.strerror}") from None
        self._socket.setblocking(False)  # the kernel queues each answer within the preceding send or receive
        self._socket.setsockopt(_SOL_NETLINK, _NETLINK_CAP_ACK, 1)  # errors that quote requests could fill the buffer
        try:
            self._socket.setsockopt(socket.SOL_SOCKET, _SO_SNDBUFFORCE, _SEND_BYTES)
        except PermissionError:  # in a user namespace, net.core.wmem_max is the limit
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _SEND_BYTES)
        self._lock = threading.Lock()

    def commit(self, changes: Sequence[Change]) -> None:
        """Make the changes in one transaction. They are in force on return; after an error, none of them is."""
        batch = [_batch_mark(_BATCH_BEGIN), *map(_encoded_change, changes), _batch_mark(_BATCH_END)]
        acknowledgements = self._answers(b"".join(batch))
        if len(acknowledgements) != len(changes):
            raise NftError(f"nf_tables acknowledged {len(acknowledgements)} of {len(changes)} changes")

    def dump(self, entity: Entity, family: int = socket.AF_UNSPEC, **attributes: object) -> list[Any]:
        """Return pyroute2's messages for all objects of a kind, or for those that the arguments select."""
        *answers, _done = self._answers(_encoded(entity, entity + 1, _DUMP, family, attributes))
        messages = [_message_class(entity)(answer) for answer in answers]
        for message in messages:
            message.decode()
        return messages

    def close(self) -> None:
        """Close the socket; the rules stay as long as their namespace exists."""
        with self._lock:
            self._socket.close()

    def _answers(self, request: bytes) -> list[bytes]:
        """Send a request, and return all messages of the answer unless one reports an error."""
        with self._lock:
            try:
                self._socket.send(request)
                answers = list(self._queued_messages())
            except OSError as error:
                advice = f"; so many links need `sysctl net.core.wmem_max={_SEND_BYTES}`, or root"
                raise NftError(f"nf_tables: {error.strerror}{advice * (error.errno == errno.EMSGSIZE)}") from None
        for answer in answers:
            _, kind, flags = _HEADER.unpack_from(answer)
            number = -_ERROR_NUMBER.unpack_from(answer, _HEADER.size)[0] if kind in (_ERROR, _DONE) else 0
            if flags & _INTERRUPTED:
                raise InterruptedDumpError("nf_tables: the rules changed while they were read")
            if number:
                raise NftError(f"nf_tables: {os.strerror(number)}")
        return answers

    def _queued_messages(self) -> Iterator[bytes]:
        while True:
            try:
                datagram = self._socket.recv(_RECEIVE_BYTES)
            except BlockingIOError:
                return
            while datagram:
                length = _HEADER.unpack_from(datagram)[0]
                yield datagram[:length]
                datagram = datagram[length + -length % 4 :]


def _encoded_change(change: Change) -> bytes:
    kind, flags = (change.entity + 2, 0) if change.deletes else (change.entity, _CREATE_AT_END)
    return _encoded(change.entity, kind, flags | _ACKNOWLEDGE, socket.AF_INET, change.attributes)


def _encoded(entity: Entity, kind: int, flags: int, family: int, attributes: Mapping[str, object]) -> bytes:
    message = _message_class(entity)()
    message["header"].update(type=_NFTABLES << 8 | kind, flags=_REQUEST | flags)
    message["nfgen_family"] = family
    message["attrs"] = [(message.prefix + name.upper(), value) for name, value in attributes.items()]
    message.encode()
    return bytes(message.data)


def _batch_mark(kind: int) -> bytes:
    subsystem = struct.pack("!2xH", _NFTABLES)
    return _HEADER.pack(_HEADER.size + len(subsystem), kind, _REQUEST) + subsystem


def _message_class(entity: Entity) -> Any:
    return {
        Entity.TABLE: nftsocket.nft_table_msg,
        Entity.CHAIN: nftsocket.nft_chain_msg,
        Entity.RULE: nftsocket.nft_rule_msg,
        Entity.SET: nftsocket.nft_set_msg,
        Entity.ELEMENTS: nftsocket.nft_set_elem_list_msg,
    }[entity]
