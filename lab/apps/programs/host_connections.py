"""Reads from /proc which TCP connections the host of a program has, and which program has opened one."""

import contextlib
import os
import socket
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final, NamedTuple

_ESTABLISHED = "01"
_LISTENING = "0A"
_IPV4_DIGITS: Final = 8  # the last ones of an address, also if it is mapped into IPv6


class Connection(NamedTuple):
    """One line of /proc/net/tcp. Its ends are written as there, in hexadecimal digits."""

    local: str
    remote: str
    is_established: bool
    inode: str

    @property
    def local_port(self) -> int:
        """The port on the program's host."""
        return int(self.local.partition(":")[2], 16)

    @property
    def remote_address(self) -> str:
        """The IPv4 address of the other host."""
        number = int(self.remote.partition(":")[0][-_IPV4_DIGITS:], 16)
        return socket.inet_ntoa(socket.ntohl(number).to_bytes(4))


def connections_of(pid: int) -> list[Connection] | None:
    """Return the TCP connections in the network of a process; None if they cannot be read."""
    tables = []
    for name in ("tcp", "tcp6"):
        with contextlib.suppress(OSError):
            tables.append(Path(f"/proc/{pid}/net/{name}").read_text())
    rows = (line.split() for table in tables for line in table.splitlines()[1:])
    connections = [Connection(row[1], row[2], row[3] == _ESTABLISHED, row[9]) for row in rows if row[3] != _LISTENING]
    return connections if tables else None


def peer_addresses(pid: int) -> set[str]:
    """Return the addresses to which a program is connected now. The lab has connections on the same host."""
    return {connection.remote_address for connection in _own_connections(pid) if connection.is_established}


def local_ports_by_peer(pid: int) -> dict[tuple[str, int], list[int]]:
    """Return the ports from which a program is connected to each address and port now."""
    ports: dict[tuple[str, int], list[int]] = {}
    for one in _own_connections(pid):
        if one.is_established:
            ports.setdefault((one.remote_address, int(one.remote.partition(":")[2], 16)), []).append(one.local_port)
    return ports


def search_domains() -> list[str]:
    """Return the domains that this machine's resolver appends to a name."""
    with contextlib.suppress(OSError):
        rows = [line.split() for line in Path("/etc/resolv.conf").read_text(errors="replace").splitlines()]
        return [domain.rstrip(".") for row in rows if row[:1] in (["search"], ["domain"]) for domain in row[1:]]
    return []


def program_with_port(pids: Mapping[str, int], port: int) -> str:
    """Return the name of the program that has a connection from this port. ``pids`` has the running programs of one
    host. The result is empty if the connection is already closed."""
    for name, pid in pids.items():
        if any(connection.local_port == port for connection in _own_connections(pid)):
            return name
    return ""


def _own_connections(pid: int) -> list[Connection]:
    """Return the connections of a process and its descendants."""
    open_files = set(_open_files(pid))
    return [connection for connection in connections_of(pid) or () if f"socket:[{connection.inode}]" in open_files]


def _open_files(pid: int) -> Iterator[str]:
    """Yield what a process and its descendants have open. Any of them may end meanwhile."""
    with contextlib.suppress(OSError):
        for descriptor in Path(f"/proc/{pid}/fd").iterdir():
            with contextlib.suppress(OSError):
                yield os.readlink(descriptor)
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with contextlib.suppress(OSError):
                for child in (thread / "children").read_text().split():
                    yield from _open_files(int(child))
