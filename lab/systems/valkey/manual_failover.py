"""Fails Valkey over without Sentinels, as an operator would: promotes a replica and points the other servers at it.

Each server's configuration includes a role file, which lists all masters so far and has the line `replicaof`. A
promotion rewrites the files of all servers, so one that restarts follows the new master. For those that run, this
module is a program beside each, which calls REPLICAOF as soon as its host reaches the new master. It imports only the
standard library, to start quickly.
"""

import contextlib
import socket
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

ROLE_FILE: Final = "role.conf"
HEAD: Final = "# masters:"
POLL_S: Final = 0.1
TIMEOUT_S: Final = 0.5


def write_role(folder: Path, address: str, port: int, masters: Sequence[str]) -> None:
    """Replace the role file of the server with this address. The last of ``masters`` is the present one."""
    lines = [" ".join((HEAD, *masters))]
    if address != masters[-1]:
        lines.append(f"replicaof {masters[-1]} {port}")
    draft = folder / f"{ROLE_FILE}.new"
    draft.write_text("".join(f"{line}\n" for line in lines))
    draft.replace(folder / ROLE_FILE)


def masters_in(folder: Path) -> list[str]:
    """Return the address of the first master, and that of the master after each promotion."""
    return (folder / ROLE_FILE).read_text().splitlines()[0].removeprefix(HEAD).split()


def follower_command(folder: Path, address: str, port: int) -> list[str | Path]:
    """Return the command that runs `follow_promotions`."""
    return [sys.executable, "-I", "-S", __file__, folder, address, str(port)]


def follow_promotions(folder: Path, address: str, port: int) -> None:
    """Give the server its role after each promotion, for ever."""
    applied = masters_in(folder)[:1]
    while True:
        if (masters := masters_in(folder)) != applied:
            with contextlib.suppress(OSError):
                if _apply_role(address, masters[-1], port):
                    applied = masters
        time.sleep(POLL_S)


def _apply_role(address: str, master: str, port: int) -> bool:
    """Return whether the server has taken its role. Raises OSError."""
    if address == master:
        return _answer(address, port, "REPLICAOF NO ONE").startswith(b"+OK")
    is_promoted = b"master" in _answer(master, port, "ROLE")
    return is_promoted and _answer(address, port, f"REPLICAOF {master} {port}").startswith(b"+OK")


def _answer(address: str, port: int, command: str) -> bytes:
    with socket.create_connection((address, port), TIMEOUT_S) as link:
        link.sendall(f"{command}\r\n".encode())
        return link.recv(4096)


if __name__ == "__main__":
    follow_promotions(Path(sys.argv[1]), sys.argv[2], int(sys.argv[3]))
