"""Finds the replicas and Sentinels that look for their master on the loopback, although it runs on another host.

If one sentinel.conf stands for all and no file shows the hosts, the question is listed as not judged.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from checkers.text.formatting import many
from lab.advice.brokers.valkey.stated_nodes import StatedNodes, damage_without_sentinels, places_of
from lab.advice.config_parsing.file_reading import Reading
from lab.advice.config_parsing.identities import files_used_unchanged, is_literal, of_each_node
from lab.advice.config_parsing.node_addresses import is_loopback
from lab.advice.findings.setup_mistakes import Damage, MistakeKind, SetupMistake
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.plan.settings.deployment import BROKER
from lab.plan.settings.formats.entries import Part
from lab.systems.valkey.modes import WITHOUT_SENTINELS
from lab.systems.valkey.settings import SENTINEL

OPTIONS: Final = r"--(port|tls-port|bind|replicaof|slaveof)\b|(?i:sentinel\s+monitor)|\bsed\b.*127\W+0\W"
CHANGE: Final = "name the master by an address that all hosts reach"
_MONITORED: Final = re.compile(r"""(?i)monitor\s+\S+\s+["']?([^\s"']+)""")


def loopback_mistakes(
    reading: Reading, nodes: StatedNodes, servers: Sequence[Part], sentinels: Sequence[Part]
) -> Iterator[SetupMistake]:
    """Yield the mistakes of replicas and of Sentinels. Nodes with ports of their own may share a host, and pass."""
    exact = files_used_unchanged(reading, [*servers, *sentinels], OPTIONS)
    if replicas := [part for part in of_each_node(servers) if part.file in exact and _misses_master(part)]:
        damage = Damage.NO_CLUSTER if len(replicas) >= len(nodes.servers) - 1 else Damage.FEWER_NODES
        problem = f"{many(len(replicas), 'replica follows', 'replicas follow')} the loopback, where the master is not"
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places_of(replicas, "replicaof"), CHANGE)
    known = [part for part in of_each_node(sentinels)[: len(nodes.sentinels)] if part.file in exact]
    listeners = Counter(map(_listener, known))
    apart = [
        part for part in known if part.file.has_own_loopback or (_listener(part) and listeners[_listener(part)] > 1)
    ]
    if _is_sample(sentinels) and _shows_several_hosts(reading, servers):
        apart = known * len(nodes.sentinels)
    if watching := [part for part in apart if _monitors_loopback(part)]:
        problem = f"the Sentinels run on several hosts, and {many(len(watching), 'monitors', 'monitor')} the loopback"
        damage = damage_without_sentinels(nodes, len(watching))
        places = places_of(watching, "quorum")
        yield SetupMistake(MistakeKind.NOT_ADMITTED, damage, problem, places, CHANGE, SENTINEL)


def unjudged_loopback(reading: Reading, servers: Sequence[Part], sentinels: Sequence[Part]) -> Iterator[UnjudgedItem]:
    """Yield an unjudged item if the one file of all Sentinels monitors the loopback, and nothing shows whether the
    nodes share a host."""
    has_failover = reading.mode != WITHOUT_SENTINELS and reading.tables["cluster"].get("replicas", 1) > 1
    if not (has_failover and _is_sample(sentinels) and _monitors_loopback(sentinels[0])):
        return
    hosts = [server.value("replicaof").partition(" ")[0] for server in servers]
    hosts += [address.value.rpartition(":")[0] for address in reading.inventory.addresses.get(BROKER, ())[1:]]
    is_exact = sentinels[0].file in files_used_unchanged(reading, sentinels, OPTIONS)
    if not any(map(is_loopback, hosts)) and not (is_exact and _shows_several_hosts(reading, servers)):
        what = "the only file of the Sentinels monitors the loopback, so on several hosts they would not fail over"
        step = f"{CHANGE}, or add the files of all nodes"
        relevance = Relevance.DECIDING if is_exact else Relevance.MINOR
        yield UnjudgedItem(
            UnjudgedKind.NODE, places_of(sentinels, "quorum")[0], what, relevance, step, digest=digest_of(what)
        )


def _is_sample(sentinels: Sequence[Part]) -> bool:
    """Return whether one native file stands for all Sentinels."""
    return len(sentinels) == 1 and sentinels[0].file.origin is None


def _shows_several_hosts(reading: Reading, servers: Sequence[Part]) -> bool:
    """Return whether two servers have the same port, which they cannot have on one host: by their own files, by the
    address of their master, or by the replicas that a Sentinel has listed."""
    listeners = Counter(_listener(server, "6379") for server in servers)
    if any(listener and count > 1 for listener, count in listeners.items()):
        return True
    for server in servers:
        host, _, port = server.value("replicaof").partition(" ")
        if port == server.value("port", "6379") and not is_loopback(host):
            return True
    addresses = {address.value for address in reading.inventory.addresses.get(BROKER, ())}
    ports = Counter(address.rpartition(":")[2] for address in addresses)
    remote = (address.rpartition(":") for address in addresses)
    return any(ports[port] > 1 and not is_loopback(host) for host, _, port in remote)


def _misses_master(server: Part) -> bool:
    """Return whether a replica finds itself or nobody at its master's address. Another port may be that of a tunnel."""
    host, _, port = server.value("replicaof").partition(" ")
    if not is_loopback(host):
        return False
    addresses = server.value("bind", host).split()
    listens_there = not {host, "127.0.0.1" if host == "localhost" else host, "0.0.0.0", "*"}.isdisjoint(addresses)
    return server.file.has_own_loopback or (listens_there and port == server.value("port", "6379"))


def _listener(node: Part, usual_port: str = "26379") -> tuple[str, ...]:
    """Return what no two nodes on one host can have in common; empty if it is unknown."""
    listener = (node.value("port", usual_port), node.value("tls-port"), node.value("bind"))
    return listener if all(map(is_literal, listener)) else ()


def _monitors_loopback(sentinel: Part) -> bool:
    entry = sentinel.entries.get("quorum")
    address = _MONITORED.search(entry.file.lines[entry.line - 1]) if entry else None
    return address is not None and is_loopback(address[1])
