"""The lab's network for the nemesis: partitions of several faults at once, reachability, and a check of filter rules.

Implements ``nemesis.world.Network`` with the hosts, one of two ways to cut links, and the probes.

`LabPortFilter` blocks single TCP ports between hosts.
"""

import asyncio
import itertools
import shutil
import socket
import subprocess
from collections.abc import Sequence
from enum import StrEnum
from pathlib import Path
from typing import Final, Protocol

from lab.hosts.kernel.netns import inside
from lab.hosts.networking.held_connections import LabHeldConnections
from lab.hosts.networking.hosts import Hosts
from lab.hosts.networking.links import TABLE as LINES_TABLE
from lab.hosts.networking.links import LabLinks
from lab.hosts.networking.nft_listing import FilterRule, filter_rules
from lab.hosts.networking.port_probe import listening_ports
from lab.hosts.networking.reachability import ReachabilityProber
from lab.hosts.networking.usual_addresses import TABLE as USUAL_ADDRESSES_TABLE
from lab.hosts.privileges import remedies
from nemesis.network.nft import (
    DESTINATION,
    DESTINATION_PORT,
    SOURCE,
    SOURCE_PORT,
    DropSet,
    NftInjector,
    add_table,
    delete_table,
)
from nemesis.network.nft_socket import NftError, NftSocket
from nemesis.world import InjectorError, Matrix, Pair
lazy from nemesis.network.iptables import IptablesInjector


class LeverName(StrEnum):
    """How partitions are made."""

    NFT = "nft"
    IPTABLES = "iptables"


class Injector(Protocol):
    """Cuts links: it drops the packets between given ordered pairs of addresses."""

    name: str

    def apply(self, pairs: Sequence[tuple[str, str]]) -> str:
        """Cut exactly these pairs; return a description of what was done. Blocking. Raises InjectorError."""
        ...

    def close(self) -> None:
        """Free what the injector has opened in this process."""
        ...


class LabNetwork:
    """The network of one lab. Call ``open()`` before the first fault and ``close()`` at the end."""

    def __init__(self, hosts: Hosts, *, injector: LeverName = LeverName.NFT) -> None:
        self._hosts = hosts
        self._injector: Injector = (
            NftInjector(hosts.inside_switch) if injector is LeverName.NFT else _iptables_injector(hosts)
        )
        self.lines = LabLinks(hosts)
        self.ports = LabPortFilter(hosts)
        self.holds = LabHeldConnections(hosts)
        self._prober = ReachabilityProber(hosts)
        self._listings: list[tuple[str, int, NftSocket | None]] = []
        self._at_start: list[tuple[str, FilterRule]] = []
        self._cuts: dict[str, frozenset[Pair]] = {}
        self._injector_lock = asyncio.Lock()
        self._probe_lock = asyncio.Lock()

    async def open(self) -> None:
        """Open the probe sockets and note the present filter rules. Call this while no link is cut, and again after
        hosts were added."""
        async with self._probe_lock:
            await asyncio.to_thread(self._prober.open)
            listed = [name for name, _, _ in self._listings]
            namespaces = [
                ("switch", self._hosts.switch_fd),
                *((name, self._hosts.fd(name)) for name in self._hosts.names()),
            ]
            self._listings += [(name, fd, _try_nft(fd)) for name, fd in namespaces if name not in listed]
            self._at_start = await asyncio.to_thread(self._rules)

    def close(self) -> None:
        """Close sockets and handles; the rules disappear with their namespaces."""
        self._prober.close()
        self._injector.close()
        self.lines.close()
        self.holds.close()
        for _, _, nft in self._listings:
            if nft is not None:
                nft.close()
        self._listings = []

    def hosts(self) -> Sequence[str]:
        """Names of all hosts, in the order of their making."""
        return self._hosts.names()

    async def cut(self, fault_id: str, pairs: frozenset[Pair]) -> str:
        """Cut these ordered pairs, in addition to the cuts of other faults. Raises InjectorError."""
        async with self._injector_lock:
            return await self._change({**self._cuts, fault_id: pairs})

    async def restore(self, fault_id: str) -> str:
        """End this fault's cuts. Raises InjectorError."""
        async with self._injector_lock:
            return await self._change({other: pairs for other, pairs in self._cuts.items() if other != fault_id})

    async def matrix(self, expected_cut: frozenset[Pair]) -> Matrix:
        """Measure all ordered pairs once. This takes < 150 ms for 14 hosts if the result is as expected, 0.3 s if
        not."""
        async with self._probe_lock:
            return await asyncio.to_thread(self._prober.measure, expected_cut)

    async def reachable(self, src: str, dst: str) -> bool:
        """Return whether a datagram of a new flow gets from one host to the other."""
        return (src, dst) in (await self._measure_pair(src, dst)).datagrams

    async def flow(self, src: str, dst: str) -> bool:
        """Return whether a packet of the established connection gets from one host to the other."""
        return (src, dst) in (await self._measure_pair(src, dst)).flows

    async def baseline(self) -> Sequence[str]:
        """Return the filter rules that were added or removed since ``open``, each with its host and a sign; empty if
        nothing changed."""
        now = await asyncio.to_thread(self._rules)
        added = [f"+ {host}: {rule.text}" for host, rule in now if (host, rule) not in self._at_start]
        removed = [f"- {host}: {rule.text}" for host, rule in self._at_start if (host, rule) not in now]
        return added + removed

    async def _measure_pair(self, src: str, dst: str) -> Matrix:
        async with self._probe_lock:
            return await asyncio.to_thread(self._prober.measure, frozenset(), [(src, dst)])

    async def _change(self, cuts: dict[str, frozenset[Pair]]) -> str:
        names = self._hosts.names()
        union = [(a, b) for a in names for b in names if any((a, b) in pairs for pairs in cuts.values())]
        unknown_host = next(
            (host for pairs in cuts.values() for pair in sorted(pairs) for host in pair if host not in names), ""
        )
        if unknown_host:
            raise InjectorError(f"no host is called {unknown_host}")
        addresses = [(self._hosts.address(a), self._hosts.address(b)) for a, b in union]
        done = await asyncio.to_thread(self._injector.apply, addresses)
        self._cuts = cuts
        return done

    def _rules(self) -> list[tuple[str, FilterRule]]:
        """Return the rules of all namespaces, each after the name of its host."""
        return [
            (name, rule)
            for name, fd, nft in self._listings
            for rule in (*self._nft_rules(nft, fd), *map(FilterRule, _legacy_rules(fd)))
        ]

    def _nft_rules(self, nft: NftSocket | None, fd: int) -> list[FilterRule]:
        """Return the nftables rules of a namespace, without those of faults that their own proofs check.

        An error counts as a rule, so that rules which can no longer be read never pass as unchanged.
        """
        at_begin = self._fault_tables()  # a fault may begin or end during the listing

        def is_ignored(table: str) -> bool:
            if fd != self._hosts.switch_fd:
                return table == USUAL_ADDRESSES_TABLE  # it follows the nodes, and drops nothing
            return table in at_begin or table in self._fault_tables()

        try:
            return filter_rules(nft, is_ignored) if nft else []
        except NftError as error:
            return [FilterRule(f"the rules cannot be read ({error})")]

    def _fault_tables(self) -> set[str]:
        return {LINES_TABLE, *self.ports.active_tables(), *self.holds.active_tables()}


def _try_nft(fd: int) -> NftSocket | None:
    """Return None if the kernel has no nftables, as it may with the old iptables."""
    try:
        return NftSocket(lambda: inside(fd))
    except NftError:
        return None


def _legacy_rules(fd: int) -> list[str]:
    """Return the rules of the old iptables in a namespace. Its tool is started only if the kernel reports such
    tables."""
    with inside(fd):
        try:
            tables = Path("/proc/thread-self/net/ip_tables_names").read_text().split()
        except OSError:
            return []
        if not tables or shutil.which("iptables-legacy-save") is None:
            return []
        listing = subprocess.run(["iptables-legacy-save"], capture_output=True, text=True, timeout=10, check=False)
    return [line for line in listing.stdout.splitlines() if line.startswith("-A")]


# --- Blocks single TCP ports between hosts, with one nftables table in the switch for each fault.
#
# Implements ``nemesis.world.PortFilter``.

CONNECT_S: Final = 0.5
"""The kernel of the other host answers within a millisecond, even if its node is paused or dead."""


class LabPortFilter:
    """The blocked ports of one lab. Injectors raise InjectorError."""

    def __init__(self, hosts: Hosts) -> None:
        self._hosts = hosts
        self._tables: dict[str, str] = {}  # by the id of a fault
        self._numbers = itertools.count(1)

    async def block(self, fault_id: str, pairs: frozenset[Pair], port: int) -> str:
        """See `PortFilter`."""
        table = f"ports{next(self._numbers)}"
        address = self._hosts.address
        keys = [(address(source), address(destination), port) for source, destination in pairs]
        requests = DropSet("requests", (SOURCE, DESTINATION, DESTINATION_PORT), keys)
        replies = DropSet("replies", (DESTINATION, SOURCE, SOURCE_PORT), keys)
        add_table(self._hosts.inside_switch, table, requests, replies)
        self._tables[fault_id] = table
        return f"nft rules for port {port} and {len(pairs)} ordered pairs in the switch"

    async def unblock(self, fault_id: str) -> str:
        """See `PortFilter`."""
        if fault_id not in self._tables:
            return "no rule to delete"
        delete_table(self._hosts.inside_switch, self._tables[fault_id])
        return f"deleted the nft table {self._tables.pop(fault_id)} in the switch"

    def listens(self, host: str, port: int) -> bool:
        """See `PortFilter`."""
        return port in listening_ports(self._hosts, host)

    async def is_answered(self, source: str, destination: str, port: int) -> bool:
        """See `PortFilter`."""
        with self._hosts.socket_in(source, socket.SOCK_STREAM) as connection:
            try:
                async with asyncio.timeout(CONNECT_S):
                    await asyncio.get_running_loop().sock_connect(connection, (self._hosts.address(destination), port))
            except ConnectionRefusedError:
                return True
            except OSError:
                return False
            return True

    def active_tables(self) -> set[str]:
        """Return the names of the nftables tables of the active faults."""
        return set(self._tables.values())


def _iptables_injector(hosts: Hosts) -> Injector:
    """Return what cuts links with iptables. Raises InjectorError if that program is missing."""
    if shutil.which("iptables") is None:
        raise InjectorError(f"iptables is missing; {remedies.install('iptables')}")
    return IptablesInjector(hosts)
