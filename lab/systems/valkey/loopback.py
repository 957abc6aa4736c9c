"""Finds the replicas and Sentinels that look for their master on the loopback, although it runs on another host."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from checkers.text.formatting import many
from lab.findings.setup_mistakes import Damage, MistakeKind, SetupMistake
from lab.settings.formats.entries import Part
from lab.systems.reading.file_reading import Reading
from lab.systems.reading.identities import exact_files, is_literal, of_each_node
from lab.systems.valkey.settings import SENTINEL
from lab.systems.valkey.stated_nodes import StatedNodes, damage_without_sentinels, places_of

LOOPBACK: Final = re.compile(r"-?(127\.[\d.]+|::1|localhost)")
OPTIONS: Final = r"--(port|tls-port|bind|replicaof|slaveof)\b|(?i:sentinel\s+monitor)"
CHANGE: Final = "name the master by an address that all hosts reach"
_MONITORED: Final = re.compile(r"""(?i)monitor\s+\S+\s+["']?([^\s"']+)""")


def loopback_mistakes(
    reading: Reading, nodes: StatedNodes, servers: Sequence[Part], sentinels: Sequence[Part]
) -> Iterator[SetupMistake]:
    """Yield the mistakes of replicas and of Sentinels. Nodes with ports of their own may share a host, and pass."""
    exact = exact_files(reading, [*servers, *sentinels], OPTIONS)
    if replicas := [part for part in of_each_node(servers) if part.file in exact and _misses_master(part)]:
        damage = Damage.NO_CLUSTER if len(replicas) >= len(nodes.servers) - 1 else Damage.FEWER_NODES
        problem = f"{many(len(replicas), 'replica follows', 'replicas follow')} the loopback, where the master is not"
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places_of(replicas, "replicaof"), CHANGE)
    known = [part for part in of_each_node(sentinels)[: len(nodes.sentinels)] if part.file in exact]
    listeners = Counter(map(_listener, known))
    apart = [
        part for part in known if part.file.has_own_loopback or (_listener(part) and listeners[_listener(part)] > 1)
    ]
    if watching := [part for part in apart if _monitors_loopback(part)]:
        problem = f"the Sentinels run on several hosts, and {many(len(watching), 'monitors', 'monitor')} the loopback"
        damage, places = damage_without_sentinels(nodes, len(watching)), places_of(watching, "quorum")
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places, CHANGE, SENTINEL)


def _misses_master(server: Part) -> bool:
    """Return whether a replica finds itself or nobody at its master's address. Another port may be that of a tunnel."""
    host, _, port = server.value("replicaof").partition(" ")
    if not LOOPBACK.fullmatch(host):
        return False
    addresses = server.value("bind", host).split()
    listens_there = not {host, "127.0.0.1" if host == "localhost" else host, "0.0.0.0", "*"}.isdisjoint(addresses)
    return server.file.has_own_loopback or (listens_there and port == server.value("port", "6379"))


def _listener(sentinel: Part) -> tuple[str, ...]:
    """Return what no two Sentinels on one host can have in common; empty if it is unknown."""
    listener = (sentinel.value("port", "26379"), sentinel.value("tls-port"), sentinel.value("bind"))
    return listener if all(map(is_literal, listener)) else ()


def _monitors_loopback(sentinel: Part) -> bool:
    entry = sentinel.entries.get("quorum")
    address = _MONITORED.search(entry.file.lines[entry.line - 1]) if entry else None
    return address is not None and LOOPBACK.fullmatch(address[1]) is not None
