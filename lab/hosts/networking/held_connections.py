"""Carries out the fault ``hold``: drops the packets of open TCP connections with nftables, while new ones work.

Implements ``nemesis.injectors.network_injectors.HeldConnections``, with one table in the switch for each fault. The
hosts' kernels keep what the switch drops, and retransmit it.
"""

import asyncio
import contextlib
import itertools
import socket
import time
from dataclasses import dataclass, field
from typing import Final

from lab.hosts.networking.hosts import Hosts
from lab.hosts.networking.reachability import PROBE_PORT
from lab.hosts.networking.socket_tables import LISTENING, Address, TcpSocket, tcp_sockets
from nemesis.injectors.network_injectors import Arrivals
from nemesis.network.nft import (
    DESTINATION,
    DESTINATION_PORT,
    SOURCE,
    SOURCE_PORT,
    DropSet,
    add_table,
    delete_table,
)
from nemesis.world import InjectorError, Pair

OPEN: Final = ("01", "08")  # ESTABLISHED and CLOSE_WAIT
CLOSED_BY_OWNER: Final = ("04", "09", "0B")  # FIN_WAIT1, LAST_ACK and CLOSING
ORPHAN_RETRIES: Final = "net.ipv4.tcp_orphan_retries"
ORPHAN_RETRIES_MAX: Final = "255"
"""By default the kernel gives up a closed socket as soon as its pauses have reached their limit, which on the lab's
hosts takes two seconds. With this value it takes four minutes."""
CONNECT_S: Final = 3.5
FAST_PAUSE_S: Final = 1.0
LINUX_PAUSE_S: Final = 120.0
"""The longest pauses between two retransmissions."""
POLL_S: Final = 0.1

Link = tuple[Address, Address]
"""The two ends of a connection, as the switch sees them."""


class SocketProbe:
    """Implements ``nemesis.injectors.network_injectors.HoldProbe``."""

    def __init__(self, hosts: Hosts, pair: Pair) -> None:
        self._listener = hosts.socket_in(pair[1], socket.SOCK_STREAM)
        self._listener.bind((hosts.address(pair[1]), 0))
        self._listener.listen()
        self.address: Address = self._listener.getsockname()
        self._old, self._new = (hosts.socket_in(pair[0], socket.SOCK_STREAM) for _ in range(2))
        self._accepted: list[socket.socket] = []
        self._received = b""
        self._is_new_due = False

    async def open(self) -> None:
        """Open the old connection. Raises OSError."""
        loop = asyncio.get_running_loop()
        async with asyncio.timeout(CONNECT_S):
            await loop.sock_connect(self._old, self.address)
            self._accepted.append((await loop.sock_accept(self._listener))[0])

    def send(self) -> None:
        """See `HoldProbe`."""
        self._old.send(b"o")
        self._old.close()
        self._new.connect_ex(self.address)
        self._is_new_due = True

    def arrivals(self) -> Arrivals:
        """See `HoldProbe`."""
        with contextlib.suppress(OSError):  # it is not connected yet
            self._is_new_due = self._is_new_due and not self._new.send(b"n")
        with contextlib.suppress(OSError):
            self._accepted.append(self._listener.accept()[0])
        for connection in self._accepted:
            with contextlib.suppress(OSError):
                self._received += connection.recv(1, socket.MSG_DONTWAIT)
        return Arrivals(old=b"o" in self._received, new=b"n" in self._received)

    def close(self) -> None:
        """Close all sockets."""
        for one in (self._listener, self._old, self._new, *self._accepted):
            one.close()


@dataclass(slots=True)
class _Hold:
    """What the injector keeps of one fault."""

    probes: list[SocketProbe] = field(default_factory=list)
    hosts: frozenset[str] = frozenset()
    links: frozenset[Link] = frozenset()  # of programs, in both orders
    table: str = ""
    began_s: float = field(default_factory=time.monotonic)
    lasted_s: float = 0.0


class LabHeldConnections:
    """The held connections of one lab. Injectors raise InjectorError."""

    def __init__(self, hosts: Hosts) -> None:
        self._hosts = hosts
        self._holds: dict[str, _Hold] = {}  # by the id of a fault
        self._numbers = itertools.count(1)

    async def probe(self, fault_id: str, pair: Pair) -> SocketProbe | None:
        """See `HeldConnections`."""
        probe = SocketProbe(self._hosts, pair)
        try:
            await probe.open()
        except OSError:
            probe.close()
            return None
        self._holds.setdefault(fault_id, _Hold()).probes.append(probe)
        return probe

    async def hold(self, fault_id: str, pairs: frozenset[Pair]) -> int:
        """See `HeldConnections`."""
        hold = self._holds.setdefault(fault_id, _Hold())
        hold.hosts = frozenset(host for pair in pairs for host in pair)
        self._set_orphan_retries(hold.hosts, ORPHAN_RETRIES_MAX)
        links = await asyncio.to_thread(self._open_links, hold.hosts, pairs)
        probes = {probe.address for other in self._holds.values() for probe in other.probes}
        hold.links = frozenset(link for link in links if probes.isdisjoint(link))
        own_probes = {probe.address for probe in hold.probes}
        held = hold.links | {link for link in links if not own_probes.isdisjoint(link)}
        if not held:
            raise InjectorError("not even the probe connections are open")
        table = f"held{next(self._numbers)}"
        keys = [(*source, *destination) for source, destination in held]
        connections = DropSet("held", (SOURCE, SOURCE_PORT, DESTINATION, DESTINATION_PORT), keys)
        add_table(self._hosts.inside_switch, table, connections)
        hold.table = table
        return len(hold.links) // 2

    async def abandoned(self, fault_id: str) -> int:
        """See `HeldConnections`."""
        return await asyncio.to_thread(self._abandoned, self._holds.get(fault_id, _Hold()))

    async def release(self, fault_id: str) -> str:
        """See `HeldConnections`."""
        hold = self._holds.get(fault_id)
        if hold is None or not hold.table:
            return "no rule to delete"
        delete_table(self._hosts.inside_switch, hold.table)
        table = hold.table
        hold.table = ""
        hold.lasted_s = time.monotonic() - hold.began_s
        return f"deleted the nft table {table} in the switch"

    def retransmission_s(self, fault_id: str) -> float:
        """See `HeldConnections`. Linux doubles its pauses, so the last one is about as long as all before it."""
        if self._hosts.fast_heal and not self._hosts.without_effect:
            return FAST_PAUSE_S
        return min(LINUX_PAUSE_S, self._holds.get(fault_id, _Hold()).lasted_s + FAST_PAUSE_S)

    async def end(self, fault_id: str) -> None:
        """See `HeldConnections`."""
        deadline = time.monotonic() + 1.5 * self.retransmission_s(fault_id)
        while await self.abandoned(fault_id) and time.monotonic() < deadline:  # noqa: ASYNC110 - the kernel has no event
            await asyncio.sleep(POLL_S)
        hold = self._holds.pop(fault_id, _Hold())
        for probe in hold.probes:
            probe.close()
        self._set_orphan_retries(hold.hosts.difference(*(other.hosts for other in self._holds.values())), "0")

    def active_tables(self) -> set[str]:
        """Return the names of the nftables tables of the active faults."""
        return {hold.table for hold in list(self._holds.values()) if hold.table}

    def close(self) -> None:
        """Close the probes of faults that were never healed."""
        for hold in self._holds.values():
            for probe in hold.probes:
                probe.close()

    def _open_links(self, hosts: frozenset[str], pairs: frozenset[Pair]) -> set[Link]:
        """Return the open connections between these pairs in both orders, without those that prove partitions."""
        links: set[Link] = set()
        for host in hosts:
            for one in tcp_sockets(self._hosts, host):
                peer = self._hosts.name_at(one.remote[0])
                is_between = (host, peer) in pairs or (peer, host) in pairs
                if is_between and one.state in OPEN and PROBE_PORT not in (one.local[1], one.remote[1]):
                    links |= {(one.local, one.remote), (one.remote, one.local)}
        return links

    def _abandoned(self, hold: _Hold) -> int:
        near_ends = {near for near, _ in hold.links}

        def is_held(host: str, one: TcpSocket) -> bool:
            if self._hosts.name_at(one.remote[0]) is None:  # a published port, which the host redirects
                return (self._hosts.address(host), one.local[1]) in near_ends
            return (one.local, one.remote) in hold.links

        count = 0
        for host in hold.hosts:
            sockets = tcp_sockets(self._hosts, host)
            served = {one.local[1] for one in sockets if one.state == LISTENING}
            closed = (one for one in sockets if one.state in CLOSED_BY_OWNER and one.local[1] not in served)
            count += sum(one.unacknowledged > 1 and is_held(host, one) for one in closed)  # the FIN counts as one
        return count

    def _set_orphan_retries(self, hosts: frozenset[str], value: str) -> None:
        try:
            for host in hosts:
                self._hosts.set_sysctls(host, {ORPHAN_RETRIES: value})
        except OSError as error:
            raise InjectorError(str(error)) from None
