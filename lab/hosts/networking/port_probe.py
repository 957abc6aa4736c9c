"""Finds the ports of a node, and sends a request to one, from inside the node's own host."""

import asyncio
import ipaddress
import socket

from lab.hosts.networking.reachability import PROBE_PORT
from lab.hosts.networking.socket_tables import LISTENING, tcp_sockets
from lab.infrastructure import Hosts
from nemesis.world import PortState


def listening_ports(hosts: Hosts, host: str) -> list[int]:
    """Return the TCP ports at which the host accepts connections from other hosts, in ascending order and without
    that of the lab's own probes."""
    addresses = (one.local for one in tcp_sockets(hosts, host) if one.state == LISTENING)
    ports = {port for address, port in addresses if not ipaddress.ip_address(address).is_loopback}
    return sorted(ports - {PROBE_PORT})


async def probe_port(hosts: Hosts, host: str, port: int, ping: bytes, timeout_s: float) -> PortState:
    """Connect to the port inside the host, send ``ping`` and wait for the first byte of any reply.

    The connection never leaves the host, so partitions between hosts do not affect it. With an empty ``ping`` an open
    connection counts as an answer; but the kernel also accepts connections for a paused program.
    """
    loop = asyncio.get_running_loop()
    connection = hosts.socket_in(host, socket.SOCK_STREAM)
    try:
        async with asyncio.timeout(timeout_s):
            await loop.sock_connect(connection, (hosts.address(host), port))
            if not ping:
                return PortState.ANSWERS
            await loop.sock_sendall(connection, ping)
            return PortState.ANSWERS if await loop.sock_recv(connection, 1) else PortState.REFUSES
    except TimeoutError as error:
        # The kernel's ETIMEDOUT raises the same class as our own time limit, and means the same here.
        del error
        return PortState.SILENT
    except OSError:
        return PortState.REFUSES
    finally:
        connection.close()
