"""Reads the TCP sockets of a host from the kernel's tables."""

import contextlib
import ipaddress
import struct
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from lab.infrastructure import Hosts

ESTABLISHED: Final = "01"
LISTENING: Final = "0A"

Address = tuple[str, int]


@dataclass(frozen=True, slots=True)
class TcpSocket:
    """One socket. An IPv4 address is written as such, even if the socket is one of IPv6."""

    local: Address
    remote: Address
    state: str  # as /proc/net/tcp writes it
    unacknowledged: int  # bytes that were written


def tcp_sockets(hosts: Hosts, host: str) -> list[TcpSocket]:
    """Return all TCP sockets of the host, also those that their owners have closed."""
    rows = []
    with hosts.run_inside(host):
        for table in ("tcp", "tcp6"):
            with contextlib.suppress(FileNotFoundError):  # the kernel has no IPv6
                rows += [line.split() for line in Path("/proc/thread-self/net", table).read_text().splitlines()[1:]]
    return [TcpSocket(_address(row[1]), _address(row[2]), row[3], int(row[4].split(":")[0], 16)) for row in rows]


def _address(text: str) -> Address:
    digits, port = text.split(":")
    words = [int(digits[at : at + 8], 16) for at in range(0, len(digits), 8)]  # in the machine's byte order
    address = ipaddress.ip_address(struct.pack(f"={len(words)}I", *words))
    return str(getattr(address, "ipv4_mapped", None) or address), int(port, 16)
