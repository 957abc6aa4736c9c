"""The relay through which programs on the lab's hosts reach named ports of this machine's localhost.

Without root, the lab has no way back into the machine's network. So the relay is a process that starts outside. It gets
sockets of the hosts through a Unix socket, and forwards their connections for as long as that link stays open.
"""

import asyncio
import contextlib
import os
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
from collections.abc import Collection, Sequence
from functools import cache
from typing import Final

from lab.errors import PlanError, SetupError
from lab.interpreter import python_command

RELAYS: Final = "BROKERLAB_RELAY_"
"""With the ports behind it, the variable that has a relay's socket. It outlasts the entry into a user namespace."""
LOOPBACK: Final = ("127.0.0.1", "::1")
SOCKETS_MAX: Final = 250
CHUNK_BYTES: Final = 65_536
CONNECT_S: Final = 5.0
READY: Final = b"ready\n"
_RESET_AT_CLOSE: Final = struct.pack("ii", 1, 0)


def relay_for(ports: Collection[int]) -> str:
    """Return the path of the socket of a relay to these ports and no others, which ends with this process. Call it
    before the process leaves the machine's network. Raises PlanError if nothing listens at one, and SetupError."""
    return _relay(tuple(sorted(set(ports))))


@cache
def _relay(ports: tuple[int, ...]) -> str:
    variable = f"{RELAYS}{os.getpid()}_{'_'.join(map(str, ports))}"
    if path := os.environ.get(variable):
        return path
    for port in ports:
        if not any(_listens(address, port) for address in LOOPBACK):
            raise PlanError(f"nothing listens at localhost:{port} of this machine: start that server first")
    lifeline, held = os.pipe()
    os.set_inheritable(held, True)
    started = subprocess.run(
        python_command(__name__, *map(str, ports)),
        stdin=lifeline,
        capture_output=True,
        start_new_session=True,  # Ctrl-C must leave the programs their database until they are stopped
        check=False,
    )
    os.close(lifeline)
    if started.returncode:
        raise SetupError(f"the relay to this machine's ports did not start: {started.stderr.decode(errors='replace')}")
    path = os.environ[variable] = os.fsdecode(started.stdout)
    return path


def _listens(address: str, port: int) -> bool:
    with contextlib.suppress(OSError), socket.create_connection((address, port), CONNECT_S):
        return True
    return False


class Forwarding:
    """The connections that some listening sockets accept, each joined to the same port of this machine."""

    def __init__(self, listeners: Sequence[socket.socket]) -> None:
        self._listeners = listeners
        self._connections: set[asyncio.Task[None]] = set()
        for listener in listeners:
            listener.setblocking(False)
            listener.listen(socket.SOMAXCONN)
        self._accepting = [asyncio.create_task(self._accept(listener)) for listener in listeners]

    async def cut(self) -> int:
        """Refuse new connections, reset the open ones, and return their number. The sockets keep their ports."""
        count = len(self._connections)
        tasks = [*self._accepting, *self._connections]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        for listener in self._listeners:
            with contextlib.suppress(OSError):
                listener.shutdown(socket.SHUT_RD)
        return count

    async def _accept(self, listener: socket.socket) -> None:
        while True:
            try:
                inner, _ = await asyncio.get_running_loop().sock_accept(listener)
            except OSError:  # no descriptor is free until a connection ends
                await asyncio.sleep(0.1)
                continue
            inner.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_AT_CLOSE)
            task = asyncio.create_task(_join(inner, listener.getsockname()[1]))
            self._connections.add(task)
            task.add_done_callback(self._connections.discard)


async def _join(inner: socket.socket, port: int) -> None:
    """Copy both directions. The program sees a reset unless both sides have ended in order."""
    with inner, contextlib.suppress(OSError, ExceptionGroup), await _connect(port) as outer:
        async with asyncio.TaskGroup() as directions:
            directions.create_task(_copy(inner, outer))
            directions.create_task(_copy(outer, inner))
        inner.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 0, 0))


async def _connect(port: int) -> socket.socket:
    for address, family in zip(LOOPBACK, (socket.AF_INET, socket.AF_INET6), strict=True):
        with contextlib.suppress(OSError), contextlib.ExitStack() as unless_connected:
            outer = unless_connected.enter_context(socket.socket(family))
            outer.setblocking(False)
            await asyncio.get_running_loop().sock_connect(outer, (address, port))
            unless_connected.pop_all()
            return outer
    raise ConnectionRefusedError


async def _copy(source: socket.socket, sink: socket.socket) -> None:
    loop = asyncio.get_running_loop()
    sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    while data := await loop.sock_recv(source, CHUNK_BYTES):
        await loop.sock_sendall(sink, data)
        await asyncio.sleep(0)  # neither call yields while data flows
    sink.shutdown(socket.SHUT_WR)


async def _readable(descriptor: int) -> None:
    loop = asyncio.get_running_loop()
    is_readable = asyncio.Event()
    loop.add_reader(descriptor, is_readable.set)
    try:
        await is_readable.wait()
    finally:
        loop.remove_reader(descriptor)


async def _serve_link(link: socket.socket, ports: Collection[int]) -> None:
    """Take bound sockets, forward until the lab ends its side of the link, and answer with the number of resets."""
    with link, contextlib.suppress(OSError), contextlib.ExitStack() as opened:
        await _readable(link.fileno())
        listeners = [opened.enter_context(socket.socket(fileno=fd)) for fd in socket.recv_fds(link, 1, SOCKETS_MAX)[1]]
        forwarding = Forwarding([listener for listener in listeners if listener.getsockname()[1] in ports])
        try:
            link.sendall(READY)
            await _readable(link.fileno())
        finally:
            count = await forwarding.cut()
        link.sendall(b"%d" % count)


async def _serve(server: socket.socket, ports: Collection[int]) -> None:
    """Serve links until standard input ends."""

    async def serve_links() -> None:
        async with asyncio.TaskGroup() as links:
            while True:
                link, _ = await asyncio.get_running_loop().sock_accept(server)
                links.create_task(_serve_link(link, ports))

    serving = asyncio.create_task(serve_links())
    await _readable(sys.stdin.fileno())
    serving.cancel()


def main() -> None:
    """Print the path of a private socket, and relay to the ports of the arguments in a child process."""
    folder = tempfile.mkdtemp(prefix="brokerlab-relay-", dir="/tmp")  # TMPDIR may be too long for a socket
    server = socket.socket(socket.AF_UNIX)
    server.bind(f"{folder}/socket")
    server.listen()
    server.setblocking(False)
    if os.fork():
        sys.stdout.write(server.getsockname())
        server.close()
        return
    with open(os.devnull, "wb") as nowhere:
        os.dup2(nowhere.fileno(), sys.stdout.fileno())
        os.dup2(nowhere.fileno(), sys.stderr.fileno())
    try:
        asyncio.run(_serve(server, {int(port) for port in sys.argv[1:]}))
    finally:
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    main()
