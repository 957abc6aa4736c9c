"""Lets the consumers of `lab try` connect before the producer starts, since a topic may keep nothing for a consumer
that it does not know yet. A program does not say when it is ready, so its host's connections stand for that."""

import contextlib
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from lab.background.program import Program

CONNECT_S: Final = 10.0
SUBSCRIBE_S: Final = 1.0
"""So long a consumer gets to subscribe after it has connected."""
POLL_S: Final = 0.05
_ESTABLISHED, _LISTENING = "01", "0A"


def await_connections(consumers: Sequence[Program]) -> None:
    """Wait until the host of these programs, which have just started, has had a connection for each of them. The wait
    ends after `CONNECT_S`, or when one of them has ended."""
    if not consumers or (first := _connections(consumers[0].pid)) is None:
        return
    earlier, seen = {ends for ends, state in first.items() if state != _ESTABLISHED}, set(first)
    deadline = time.monotonic() + CONNECT_S
    while len(seen - earlier) < len(consumers):
        if time.monotonic() >= deadline or any(consumer.ended for consumer in consumers):
            return
        time.sleep(POLL_S)
        seen.update(_connections(consumers[0].pid) or ())
    time.sleep(SUBSCRIBE_S)


def _connections(pid: int) -> dict[tuple[str, str], str] | None:
    """Return the state of each TCP connection in the network of a process, by its ends; None if that cannot be read."""
    tables = []
    for name in ("tcp", "tcp6"):
        with contextlib.suppress(OSError):
            tables.append(Path(f"/proc/{pid}/net/{name}").read_text())
    rows = (line.split()[1:4] for table in tables for line in table.splitlines()[1:])
    return {(local, remote): state for local, remote, state in rows if state != _LISTENING} if tables else None
