"""Finds the addresses in a user's Valkey configuration at which replicas and Sentinels reach nobody.

These are announced ones that name the loopback or repeat, a master's TLS port without TLS, and a master's host name
that Sentinels do not resolve.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from checkers.text.formatting import many
from lab.advice.brokers.valkey.stated_nodes import (
    StatedNodes,
    damage_without_replicas,
    damage_without_sentinels,
    places_of,
)
from lab.advice.config_parsing.file_reading import Reading
from lab.advice.config_parsing.identities import files_used_unchanged, ids_of, is_literal, of_each_node
from lab.advice.config_parsing.node_addresses import is_loopback
from lab.advice.findings.setup_mistakes import Damage, MistakeKind, SetupMistake
from lab.plan.settings.deployment import BROKER
from lab.plan.settings.formats.entries import Part
from lab.systems.valkey.settings import SENTINEL

OPTIONS: Final = r"--(port|tls-\w+|replicaof|slaveof)\b|announce-|resolve-hostnames|(?i:sentinel\s+monitor)|\bsed\b"
RESOLVES_ON_REQUEST_SINCE: Final = (6, 2)
HOST_NAME: Final = re.compile(r"(?!localhost$|(.*[-_])?ip([-_].*)?$)[a-z][a-z\d_.-]*")
"""Without the names that rather stand for an address which is filled in later."""
_MONITORED: Final = re.compile(r"""(?i)monitor\s+\S+\s+["']?([^\s"']+)["']?\s+["']?(\d+)""")
_OWN_ADDRESS: Final = "announce for each node an address of its own that the others reach, or delete the line"


def address_mistakes(
    reading: Reading, nodes: StatedNodes, servers: Sequence[Part], sentinels: Sequence[Part]
) -> Iterator[SetupMistake]:
    """Yield the mistakes of a cluster. The addresses in one native file for all nodes of a role pass as samples."""
    exact = files_used_unchanged(reading, [*servers, *sentinels], OPTIONS)
    master_first = [part if part and part.file in exact else None for part in nodes.scripted_servers]
    yield from _plain_replicas(nodes, master_first)
    if not nodes.sentinels:
        return
    known_servers = [part for part in of_each_node(servers) if part.file in exact]
    known_sentinels = [part for part in of_each_node(sentinels)[: len(nodes.sentinels)] if part.file in exact]
    if len(known_servers) > 1:
        yield from _announced_replicas(nodes, known_servers)
    if len(known_sentinels) > 1:
        yield from _announced_sentinels(nodes, known_sentinels)
        yield from _plain_sentinels(nodes, known_servers, known_sentinels)
        is_current = any(part.file.origin or "valkey" in part.file.name.lower() for part in (*servers, *sentinels))
        if nodes.version >= RESOLVES_ON_REQUEST_SINCE and (reading.has_version or is_current):
            yield from _unresolved_masters(nodes, known_sentinels)


def _fixed_value(node: Part, *names: str, default: str = "") -> str:
    """Return the first of these settings that a node has; empty if it may differ among the replicas of a workload."""
    if node.entries.keys().isdisjoint(names):
        return default
    (entry,) = ids_of([node], {node.file}, *names)
    return entry.value if entry else ""


def _announced(node: Part, prefix: str, usual_port: str) -> tuple[str, str] | None:
    """Return the host and port that a node announces; None if it announces no host, or one of them is unknown."""
    listener = "tls-port" if node.value("tls-replication") == "yes" else "port"
    host = _fixed_value(node, f"{prefix}announce-ip")
    port = _fixed_value(node, f"{prefix}announce-port", listener, default=usual_port)
    return (host, port) if host and port and port != "0" else None


def _announced_replicas(nodes: StatedNodes, servers: Sequence[Part]) -> Iterator[SetupMistake]:
    """The Sentinels know a replica only by what it announces. Of those with one address, they can promote one."""
    lost = list[Part]()
    repeating = list[Part]()
    seen = set[tuple[str, str]]()
    for replica in (server for server in servers if "replicaof" in server.entries):
        if (address := _announced(replica, "replica-", "6379")) is None:
            continue
        master_host, _, master_port = replica.value("replicaof").partition(" ")
        is_remote = address[1] == master_port and not is_loopback(master_host)
        if is_loopback(address[0]) and (replica.file.has_own_loopback or is_remote):
            lost.append(replica)
        elif address in seen or address == (master_host, master_port):
            repeating.append(replica)
        seen.add(address)
    damage = Damage.NO_FAILOVER if len(lost) + len(repeating) >= len(nodes.servers) - 1 else Damage.FEWER_NODES
    for parts, what in ((lost, "the loopback"), (repeating, "the address of another server")):
        if parts:
            problem = f"{many(len(parts), 'replica announces', 'replicas announce')} {what} to the Sentinels"
            places = places_of(parts, "replica-announce-ip")
            yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places, _OWN_ADDRESS, BROKER)


def _announced_sentinels(nodes: StatedNodes, sentinels: Sequence[Part]) -> Iterator[SetupMistake]:
    """Nobody can ask such a Sentinel for its vote, but it can still ask the others."""
    addresses = [_announced(part, "", "26379") for part in sentinels]
    counts = Counter(addresses)
    unreachable = [
        part
        for part, address in zip(sentinels, addresses, strict=True)
        if address and (counts[address] > 1 or (part.file.has_own_loopback and is_loopback(address[0])))
    ]
    if unreachable:
        are_local = all(is_loopback(part.value("announce-ip")) for part in unreachable)
        what = "the loopback" if are_local else "the same address"
        problem = f"{many(len(unreachable), 'Sentinel announces', 'Sentinels announce')} {what} to the others"
        damage = damage_without_sentinels(nodes, len(unreachable) - 1)
        places = places_of(unreachable, "announce-ip")
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places, _OWN_ADDRESS, SENTINEL)


def _monitored(sentinel: Part) -> tuple[str, str]:
    """Return the host and port of a Sentinel's master; both empty if they are unknown."""
    entry = sentinel.entries.get("quorum")
    found = _MONITORED.search(entry.file.lines[entry.line - 1]) if entry else None
    return (found[1], found[2]) if found and is_literal(found[1]) else ("", "")


def _plain_replicas(nodes: StatedNodes, servers: Sequence[Part | None]) -> Iterator[SetupMistake]:
    """A replica speaks TLS to its master only with tls-replication. ``servers`` begin with the master.

    This mistake has not been tried on real servers.
    """
    master = next(filter(None, servers), None)
    if master is None or master.value("tls-port", "0") in ("0", master.value("port", "6379")):
        return
    tls_port = master.value("tls-port")
    usual_port = tls_port if master.value("port") == "0" else ""
    plain = [
        index
        for index, server in enumerate(servers)
        if server
        and server.value("tls-replication", "no").lower() == "no"
        and (server.value("replicaof").partition(" ")[2] or usual_port) == tls_port
    ]
    replicas = [index for index in plain if index]
    if replicas or (plain and nodes.sentinels):
        who = many(len(replicas), "replica connects", "replicas connect") if replicas else "a replaced master connects"
        damage = damage_without_replicas(nodes, replicas, Damage.NO_CLUSTER) if replicas else Damage.NO_RETURN
        places = places_of([servers[index] for index in plain], "tls-replication", "tls-port", "replicaof")
        problem = f"{who} without TLS to the master's tls-port"
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places, "tls-replication yes on all servers")


def _plain_sentinels(nodes: StatedNodes, servers: Sequence[Part], sentinels: Sequence[Part]) -> Iterator[SetupMistake]:
    """A Sentinel speaks TLS to the servers only with tls-replication."""
    tls_ports = {server.value("tls-port") for server in servers} - {""}
    tls_ports -= {server.value("port", "6379") for server in servers}
    plain = [
        part for part in sentinels if part.value("tls-replication", "no") == "no" and _monitored(part)[1] in tls_ports
    ]
    if plain:
        problem = f"{many(len(plain), 'Sentinel connects', 'Sentinels connect')} without TLS to the master's tls-port"
        change = "give the Sentinels tls-replication yes, a tls-port and certificates"
        damage = damage_without_sentinels(nodes, len(plain))
        places = places_of(plain, "tls-replication", "quorum")
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places, change, SENTINEL)


def _unresolved_masters(nodes: StatedNodes, sentinels: Sequence[Part]) -> Iterator[SetupMistake]:
    exiting = [
        part
        for part in sentinels
        if part.value("resolve-hostnames", "no") == "no" and HOST_NAME.fullmatch(_monitored(part)[0])
    ]
    if exiting:
        problem = (
            f"{many(len(exiting), 'Sentinel exits', 'Sentinels exit')} at once, "
            "since the master has a host name and resolve-hostnames is off"
        )
        change = "add `sentinel resolve-hostnames yes`, or monitor an IP address"
        damage = damage_without_sentinels(nodes, len(exiting))
        places = places_of(exiting, "quorum")
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places, change, SENTINEL)
