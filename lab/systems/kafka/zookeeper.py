"""Runs a server of ZooKeeper from Kafka's jars, and asks it for its state, its settings and single znodes."""

import contextlib
import socket
import struct
from typing import Final

from lab.systems.kafka.java_command import class_archive, java
from lab.systems.kafka.settings import DECLARED, ENSEMBLE_SETTINGS, ZOOKEEPER
from lab.systems.system_files.api import Node, Program

CLIENT_PORT = 2181
QUORUM_PORT = 2888
ELECTION_PORT = 3888
PING: Final = b"srvr"  # the one command that is always allowed
GET_DATA = 4
CLOSE_SESSION = -11
NO_NODE: Final = -101
WRITE_ID: Final = 'test -s "$0/myid" || { mkdir -p "$0" && echo "$1" > "$0/myid" && sync "$0/myid" "$0" "$0/.."; }'


def zookeeper_program(node: Node) -> Program:
    """Write the node's zoo.cfg, and return the program that gives an empty store its id and runs the server."""
    values = node.settings.resolved(DECLARED)
    data = node.store / "zookeeper"
    lines = [f"{name}={values[name]}" for name in ENSEMBLE_SETTINGS]
    lines += [f"dataDir={data}", f"clientPort={CLIENT_PORT}", "4lw.commands.whitelist=srvr,conf"]
    lines += ["admin.enableServer=false", "preAllocSize=1024"]  # the jars lack Jetty, and the lab's disks are small
    if len(node.peers) > 1:
        servers = enumerate(node.peers.values(), 1)
        lines += [f"server.{number}={address}:{QUORUM_PORT}:{ELECTION_PORT}" for number, address in servers]
    (node.folder / "zoo.cfg").write_text("".join(f"{line}\n" for line in lines))
    command = [*java(node.version), *class_archive(node.version).options()]
    command += ["org.apache.zookeeper.server.quorum.QuorumPeerMain", "./zoo.cfg"]
    own_id = str([*node.peers].index(node.name) + 1)
    return Program(command, CLIENT_PORT, PING, before=[["sh", "-c", WRITE_ID, data, own_id]])


def connect_string(node: Node) -> str:
    """Return the zookeeper.connect of a broker."""
    return ",".join(f"{address}:{CLIENT_PORT}" for address in node.roles[ZOOKEEPER].values())


def is_leader(node: Node) -> bool:
    """Return whether a server leads the ensemble, or runs alone. Raises ConnectionError while it has no quorum."""
    answer = _command(node, PING)
    if "Mode: " not in answer:
        raise ConnectionError(f"{node.name} is not part of a quorum")
    return "Mode: leader" in answer or "Mode: standalone" in answer


def ensemble_settings(node: Node) -> dict[str, str | None]:
    """Return the timers with which a server runs. Raises ConnectionError while it has no quorum."""
    pairs = (line.partition("=") for line in _command(node, b"conf").splitlines())
    told: dict[str, str | None] = {name: value for name, _, value in pairs if name in ENSEMBLE_SETTINGS}
    if not told:
        raise ConnectionError(f"{node.name} is not part of a quorum")
    return told


def znode(node: Node, path: str) -> bytes | None:
    """Return the data at a path in the ensemble of this node's cluster; None if there is no such znode. Only a quorum
    can open the session, so the answer is not stale. Raises ConnectionError."""
    for address in node.roles[ZOOKEEPER].values():
        with contextlib.suppress(OSError):
            return _read(address, path.encode())
    raise ConnectionError("no server of ZooKeeper has a quorum")


def _read(address: str, path: bytes) -> bytes | None:
    with socket.create_connection((address, CLIENT_PORT), timeout=1) as link, link.makefile("rb") as stream:

        def exchange(request: bytes) -> bytes:
            link.sendall(len(request).to_bytes(4) + request)
            if len(answer := stream.read(int.from_bytes(stream.read(4)))) < 16:
                raise ConnectionError("ZooKeeper closed the connection")
            return answer

        exchange(struct.pack(">iqiqi16x?", 0, 0, 0, 0, 16, False))  # a new session with the shortest timeout
        answer = exchange(struct.pack(">iii", 1, GET_DATA, len(path)) + path + b"\0")
        exchange(struct.pack(">ii", 2, CLOSE_SESSION))
    (error,) = struct.unpack_from(">12xi", answer)
    if error == NO_NODE:
        return None
    if error:
        raise ConnectionError(f"ZooKeeper answers with the error {error}")
    return answer[20 : 20 + int.from_bytes(answer[16:20], signed=True)]


def _command(node: Node, word: bytes) -> str:
    with socket.create_connection((node.address, CLIENT_PORT), timeout=2) as link, link.makefile("rb") as stream:
        link.sendall(word)
        return stream.read().decode(errors="replace")
