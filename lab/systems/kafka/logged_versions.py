"""Reads a server's version from its log, since no request returns it. The log has all starts of the node."""

import re
import time
from typing import Final

from lab.systems.system_files.api import Node

START: Final = "Registered signal handlers"
"""Kafka logs this at each start, before it opens a port. It logs its version after the ports are open."""
WAIT_S: Final = 15.0
POLL_S: Final = 0.1


def kafka_version(node: Node) -> str:
    """Wait until a broker or controller has logged its version since its latest start, and return that version."""
    deadline = time.monotonic() + WAIT_S
    while not (found := re.search(r"Kafka version: (\S+)\s", _log(node).rpartition(START)[2])):
        if time.monotonic() >= deadline:
            raise TimeoutError(f"{node.name} has logged no version since its start")
        time.sleep(POLL_S)
    return found[1]


def zookeeper_version(node: Node) -> str:
    """Return the release of Kafka in the class path, which ZooKeeper logs before it answers requests."""
    return str(re.findall(r"/kafka_2\.\d+-(\d+(?:\.\d+)+)", _log(node))[-1])


def _log(node: Node) -> str:
    return (node.folder / "stderr").read_text(errors="replace")
