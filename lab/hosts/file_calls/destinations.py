"""Finds out through /proc where an intercepted write of a user's application goes, and what it writes."""

import contextlib
import ctypes
import os
import re
import select
import socket
import struct
from collections.abc import Collection
from pathlib import Path
from typing import Final

from lab.hosts.file_calls.decoding import DELETED, descriptor_in, read_memory
from lab.hosts.file_calls.listener import Call
from lab.hosts.file_calls.system_calls import Data
from nemesis.timing.write_orders import Destination, Sink
from nodes.pidfd import open_pidfd

PIDFD_GETFD: Final = 438
IOVEC: Final = struct.Struct("QQ")
IOVECS_IN_MESSAGE_AT: Final = 16
IOVECS_MOST: Final = 64
BYTES_MOST: Final = 16_384
_LOG_NAME: Final = re.compile(r"(?i)(?:[/._-]logs?\b[^/]*|/logs?/[^/]+|\.(?:out|err))$")
_FLAGS: Final = re.compile(r"^flags:\s+(\d+)", re.MULTILINE)
_PROCESS: Final = re.compile(r"^Tgid:\s+(\d+)", re.MULTILINE)


class Destinations:
    """Reads the writes of a program for some time. The arguments are those of `WriteGate.add_program`."""

    def __init__(self, output: str, servers: Collection[str], send_pattern: str) -> None:
        self._output = output
        self._servers = servers
        self._sends = re.compile(send_pattern.encode()) if send_pattern else None
        self._peers: dict[str, Destination | None] = {}  # by the kernel's name of the socket
        self._is_in_line = False  # the output does not end with a line feed

    def of(self, call: Call) -> Destination | None:
        """Return where a write goes; None if it cannot be work. So is the rest of a line of output, since some programs
        write each word by itself."""
        try:
            link = os.readlink(f"/proc/{call.thread}/fd/{descriptor_of(call)}")
            if link == self._output or link.startswith("/dev/pts/"):
                is_rest = self._is_in_line
                if data := bytes_of(call):
                    self._is_in_line = len(data) < BYTES_MOST and not data.endswith(b"\n")
                return Destination(Sink.OUTPUT, "its output") if data and not is_rest else None
            if link.startswith("socket:"):
                return self._of_socket(call, link)
            if link.startswith("pipe:"):
                return Destination(Sink.PIPE, link)
            return _file_at(link)
        except OSError, OverflowError:  # the thread was killed, or its call is wrong and will fail
            return None

    def _of_socket(self, call: Call, link: str) -> Destination | None:
        """Return where a write to a socket goes; None for a request to the cluster that stores nothing."""
        if link not in self._peers:
            self._peers[link] = self._peer(call, link)
        if (peer := self._peers[link]) is None or peer.sink is not Sink.CLUSTER:
            return peer
        return peer if self._sends and self._sends.search(bytes_of(call)) else None

    def _peer(self, call: Call, link: str) -> Destination | None:
        """Return the other end of a call's socket. One without a name connects two parts of the program."""
        with socket.socket(fileno=_copy_of_descriptor(call)) as connection:
            if connection.type != socket.SOCK_STREAM:
                return None
            own, peer = connection.getsockname(), connection.getpeername()
        if not peer:
            return Destination(Sink.PIPE, link)
        if not isinstance(peer, tuple):
            return Destination(Sink.PEER, os.fsencode(peer).decode(errors="replace").replace("\0", "@"))
        address = peer[0].removeprefix("::ffff:")
        is_cluster = address in self._servers
        if address.startswith("127.") or address == "::1":
            ends = _tcp_ports(call.thread)
            if (own[1], 0) in ends:  # it answers a request, as a service does
                return None
            is_cluster |= ends.isdisjoint([(peer[1], 0), (peer[1], own[1])])  # the host has redirected it
        return Destination(Sink.CLUSTER if is_cluster else Sink.PEER, f"{address}:{peer[1]}")


def _tcp_ports(thread: int) -> set[tuple[int, int]]:
    """Return the local and the remote port of each TCP socket on a thread's host; 0 for a listener. Raises OSError."""
    tables = [table for name in ("tcp", "tcp6") if (table := Path(f"/proc/{thread}/net", name)).exists()]
    rows = (line.split() for table in tables for line in table.read_text().splitlines()[1:])
    return {(int(row[1][-4:], 16), int(row[2][-4:], 16)) for row in rows}


def files_open_for_writing(thread: int) -> list[Destination]:
    """Return the files that a process has opened only to write or to append to them, apart from its output."""
    files = []
    with contextlib.suppress(OSError):
        for link in Path(f"/proc/{thread}/fd").iterdir():
            with contextlib.suppress(OSError):
                is_written = int(link.name) > 2 and _flags(thread, int(link.name)) & (os.O_WRONLY | os.O_APPEND)
                if is_written and link.is_file() and (file := _file_at(os.readlink(link))):
                    files.append(file)
    return files


def _file_at(link: str) -> Destination | None:
    """Return the file to which a link in /proc leads; None if it keeps nothing."""
    if not link.startswith("/") or link.endswith(DELETED) or link.startswith(("/dev/null", "/proc/")):
        return None
    name = os.fsencode(link).decode(errors="replace")
    return Destination(Sink.LOG_FILE if _LOG_NAME.search(name) else Sink.FILE, name)


def descriptor_of(call: Call) -> int:
    """Return the descriptor to which a call writes."""
    return descriptor_in(call.arguments[call.kind.place])


def bytes_of(call: Call) -> bytes:
    """Return the first bytes that a call is about to write; none if they cannot be read."""
    process = f"/proc/{call.thread}"
    address, length = call.arguments[1:3]
    with contextlib.suppress(OSError, OverflowError, struct.error):
        if call.kind.data is Data.BUFFER:
            return read_memory(process, address, min(length, BYTES_MOST))
        if call.kind.data is Data.MESSAGE:
            address, length = IOVEC.unpack(read_memory(process, address + IOVECS_IN_MESSAGE_AT, IOVEC.size))
        if call.kind.data is not Data.NONE:
            data = b""
            for start, size in IOVEC.iter_unpack(read_memory(process, address, IOVEC.size * min(length, IOVECS_MOST))):
                data += read_memory(process, start, min(size, BYTES_MOST - len(data)))
            return data
    return b""


def is_of_event_loop(call: Call) -> bool:
    """Return whether a call's socket belongs to an event loop that tries a write again for as long as the socket is
    writable: it does not block, and epoll(7) watches it without the edge trigger."""
    process = Path(f"/proc/{call.thread}")
    watched = re.compile(rf"^tfd:\s+{descriptor_of(call)}\s+events:\s+([0-9a-f]+)", re.MULTILINE)
    with contextlib.suppress(OSError):
        for link in (process / "fd").iterdir() if _flags(call.thread, descriptor_of(call)) & os.O_NONBLOCK else ():
            with contextlib.suppress(OSError):
                is_epoll = os.readlink(link) == "anon_inode:[eventpoll]"
                if is_epoll and (match := watched.search((process / "fdinfo" / link.name).read_text())):
                    return not int(match[1], 16) & select.EPOLLET
    return False


def _flags(thread: int, descriptor: int) -> int:
    """Return the flags with which a file is open. Raises OSError."""
    match = _FLAGS.search(Path(f"/proc/{thread}/fdinfo/{descriptor}").read_text())
    return int(match[1], 8) if match else 0


def _copy_of_descriptor(call: Call) -> int:
    """Return a descriptor of this process for the file to which a call writes. Raises OSError."""
    match = _PROCESS.search(Path(f"/proc/{call.thread}/status").read_text(errors="replace"))
    process = open_pidfd(int(match[1]) if match else call.thread)
    try:
        numbers = map(ctypes.c_long, (PIDFD_GETFD, process, descriptor_of(call), 0))
        if (copy := ctypes.CDLL(None, use_errno=True).syscall(*numbers)) < 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        return int(copy)
    finally:
        os.close(process)
