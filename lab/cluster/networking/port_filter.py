"""Blocks single TCP ports between hosts, with one nftables table in the switch for each fault.

Implements ``nemesis.world.PortFilter``.
"""

from __future__ import annotations

import asyncio
import itertools
import re
import socket
from typing import Final

from lab.cluster.networking.hosts import Hosts
from lab.cluster.networking.nft import Nft
from lab.cluster.networking.port_probe import listening_ports
from nemesis.world import Pair

CONNECT_S: Final = 0.5
"""The kernel of the other host answers within a millisecond, even if its node is paused or dead."""


class LabPortFilter:
    """The blocked ports of one lab. Levers raise LeverError."""

    def __init__(self, hosts: Hosts) -> None:
        self._hosts = hosts
        self._tables: dict[str, str] = {}  # by the id of a fault
        self._numbers = itertools.count(1)

    async def block(self, fault_id: str, pairs: frozenset[Pair], port: int) -> str:
        """See `PortFilter`."""
        table = f"ports{next(self._numbers)}"
        address = self._hosts.address
        elements = ", ".join(f"{address(source)} . {address(destination)}" for source, destination in sorted(pairs))
        self._run(
            f"table ip {table} {{\n chain forward {{\n type filter hook forward priority 0; policy accept;\n"
            f" ip saddr . ip daddr {{ {elements} }} tcp dport {port} drop\n"
            f" ip daddr . ip saddr {{ {elements} }} tcp sport {port} drop\n }}\n}}\n"
        )
        self._tables[fault_id] = table
        return f"nft rules for port {port} and {len(pairs)} ordered pairs in the switch"

    async def unblock(self, fault_id: str) -> str:
        """See `PortFilter`."""
        if fault_id not in self._tables:
            return "no rule to delete"
        self._run(f"delete table ip {self._tables[fault_id]}\n")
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

    def without_active(self, listing: str) -> str:
        """Remove the tables of active faults from a listing of nftables rules, since their own proofs check them."""
        for table in list(self._tables.values()):
            listing = re.sub(rf"table ip {table} \{{\n.*?\n\}}\n?", "", listing, flags=re.DOTALL)
        return listing

    def _run(self, commands: str) -> None:
        nft = Nft(self._hosts.switch_fd)
        try:
            nft.run(commands)
        finally:
            nft.close()
