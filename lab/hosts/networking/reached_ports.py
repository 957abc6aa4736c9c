"""Lets a user's application reach local ports, such as its database's (--reach), and cuts them off as a fault.

Implements ``nemesis.injectors.network_injectors.DatabasePorts``. The relay of `machine_ports` carries the connections.
"""

import asyncio
import contextlib
import math
import socket
import time
from collections.abc import Sequence
from dataclasses import dataclass

from lab.hosts.networking.machine_ports import CONNECT_S, LOOPBACK, READY
from lab.hosts.networking.socket_tables import LISTENING, tcp_sockets
from lab.infrastructure import Hosts
from nemesis.world import InjectorError


@dataclass(slots=True)
class _Outage:
    """Times of the machine's monotonic clock."""

    begin_ns: int
    end_ns: float = math.inf
    next_fault_ns: float = math.inf


class ReachedPorts:
    """The ports that programs reach; none before `offer`. Its methods raise InjectorError."""

    def __init__(self, hosts: Hosts) -> None:
        self._hosts = hosts
        self.ports: tuple[int, ...] = ()
        self.hosts: tuple[str, ...] = ()
        self._relay = ""
        self._sockets: list[socket.socket] = []
        self._link: socket.socket | None = None
        self._cuts: set[str] = set()
        self._outages: list[_Outage] = []

    async def offer(self, ports: Sequence[int], on: Sequence[str], relay: str) -> None:
        """Replace the ports by these, ``on`` some hosts. ``relay`` is the result of `machine_ports.relay_for`."""
        await self.close()
        self.ports, self.hosts, self._relay = tuple(ports), tuple(on), relay
        try:
            for host in on:
                for port in ports:
                    self._bind(host, socket.AF_INET, LOOPBACK[0], port)
                    with contextlib.suppress(OSError):  # the kernel may have no IPv6
                        self._bind(host, socket.AF_INET6, LOOPBACK[1], port)
        except OSError as error:
            raise InjectorError(f"the programs' hosts cannot offer the port {port}: {error.strerror}") from None
        await self._forward()

    async def cut(self, fault_id: str) -> int:
        """See `DatabasePorts`."""
        if not self._cuts:
            self._outages.append(_Outage(time.monotonic_ns()))
        self._cuts.add(fault_id)
        return await self._end_forwarding()

    async def restore(self, fault_id: str) -> bool:
        """See `DatabasePorts`."""
        self._cuts.discard(fault_id)
        if not self._cuts and self._link is None:
            await self._forward()
            for outage in self._outages[-1:]:
                outage.end_ns = time.monotonic_ns()
        return not self._cuts

    def listening(self) -> list[bool]:
        """See `DatabasePorts`."""
        sockets = (tcp_sockets(self._hosts, host) for host in self.hosts)
        tables = [{one.local for one in of_host if one.state == LISTENING} for of_host in sockets]
        return [(LOOPBACK[0], port) in table for table in tables for port in self.ports]

    def note_fault(self) -> None:
        """Take note that another fault begins, which may explain later exits."""
        for outage in self._outages:
            if outage.end_ns < outage.next_fault_ns == math.inf:
                outage.next_fault_ns = time.monotonic_ns()

    def explains_exit(self, started_ns: int, exit_ns: int) -> bool:
        """Return whether a process has met an outage, and has exited before the next fault. It may notice a reset
        only when it next uses the connection."""
        return any(started_ns <= one.end_ns and one.begin_ns <= exit_ns < one.next_fault_ns for one in self._outages)

    async def close(self) -> None:
        """Offer no port any more."""
        with contextlib.suppress(InjectorError):
            await self._end_forwarding()
        while self._sockets:
            self._sockets.pop().close()
        self.ports = ()
        self._cuts.clear()
        self._outages.clear()

    def _bind(self, host: str, family: socket.AddressFamily, address: str, port: int) -> None:
        with self._hosts.run_inside(host):
            self._sockets.append(bound := socket.socket(family))
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            bound.bind((address, port))
        except OSError:
            self._sockets.pop().close()
            raise

    async def _forward(self) -> None:
        if not self._sockets:
            return
        link = socket.socket(socket.AF_UNIX)
        try:
            link.connect(self._relay)
            socket.send_fds(link, [b"\n"], [one.fileno() for one in self._sockets])
            link.setblocking(False)
            if await _answer(link) != READY:
                raise ConnectionResetError
        except OSError as error:
            link.close()
            raise InjectorError(f"the relay to this machine's ports does not answer: {error!r}") from None
        self._link = link

    async def _end_forwarding(self) -> int:
        link, self._link = self._link, None
        if link is None:
            return 0
        with link:
            try:
                link.shutdown(socket.SHUT_WR)
                return int(await _answer(link))
            except (OSError, ValueError) as error:
                raise InjectorError(f"the relay to this machine's ports does not answer: {error!r}") from None


async def _answer(link: socket.socket) -> bytes:
    async with asyncio.timeout(2 * CONNECT_S):
        return await asyncio.get_running_loop().sock_recv(link, 64)
