"""Finds the servers in a user's NATS configuration that no cluster route connects.

They lack routes, or their routes or listeners name the loopback. Servers with ports of their own may share a host, and
pass.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from checkers.text.formatting import many
from lab.advice.config_parsing.identities import is_literal, place_of
from lab.advice.config_parsing.node_addresses import Address
from lab.advice.findings.setup_mistakes import MistakeKind, SetupMistake, damage_of_missing
from lab.plan.settings.formats.entries import Part
from lab.plan.settings.formats.text_files import Place
from lab.systems.nats.settings import NO_ROUTES

ROUTES: Final = "cluster.routes"
_LISTENER_KEYS: Final = ("cluster.listen", "cluster.host", "cluster.net", "cluster.port")


def route_mistakes(nodes: Sequence[Part]) -> Iterator[SetupMistake]:
    """Yield the mistakes among all servers of a cluster, whose settings must be known exactly."""
    if any(node.entries.keys() & {"gateway", "leaf", "leafnodes"} or not _listener(node).port for node in nodes):
        return
    if lacking := [node for node in nodes if not node.value(ROUTES)]:
        yield SetupMistake(
            MistakeKind.NOT_ADMITTED,
            damage_of_missing(len(lacking), len(nodes)),
            f"{many(len(lacking), 'server has', 'servers have')} no routes, without which JetStream does not start",
            _places(lacking, _LISTENER_KEYS),
            "give each server the others in cluster.routes, or in the option --routes",
            node_values={NO_ROUTES: tuple(int(not node.value(ROUTES)) for node in nodes)},
        )
    elif _have_own_loopbacks(nodes) and (cut_off := _cut_off_servers(nodes)):
        closed = [node for node in cut_off if _listener(node).is_loopback]
        cause = "the cluster's listener is on the loopback" if closed else "the routes lead to the loopback"
        yield SetupMistake(
            MistakeKind.NOT_ADMITTED,
            damage_of_missing(len(cut_off), len(nodes)),
            f"{many(len(cut_off), 'server reaches', 'servers reach')} no other host or container, since {cause}",
            _places(closed, _LISTENER_KEYS) or _places(cut_off, (ROUTES, *_LISTENER_KEYS)),
            "use addresses that the other servers reach, in the listener and in the routes",
        )


def routes_to_other_hosts(node: Part) -> bool:
    """Return whether a server has routes, none of which leads to the loopback, so that all may share its file."""
    routes = [*map(_address, node.value(ROUTES).split())]
    return bool(routes) and not any(route.is_loopback for route in routes)


def _places(nodes: Sequence[Part], keys: Sequence[str]) -> tuple[Place, ...]:
    """Return the line of the first of these keys in each server."""
    entries = (next(node.entries[key] for key in keys if key in node.entries) for node in nodes)
    return tuple(dict.fromkeys(map(place_of, entries)))


def _address(text: str) -> Address:
    host, _, port = text.rpartition("@")[2].rpartition("//")[2].rstrip("/").rpartition(":")
    return Address(host, port)


def _listener(node: Part) -> Address:
    if listen := node.value("cluster.listen"):
        return _address(listen)
    return Address(node.value("cluster.host") or node.value("cluster.net"), node.value("cluster.port"))


def _have_own_loopbacks(nodes: Sequence[Part]) -> bool:
    """Return whether the loopback of one server cannot lead to another: by their networks, or by their equal ports."""
    if all(node.file.has_own_loopback for node in nodes):
        return True
    listeners = {_listener(node) for node in nodes}
    ports = {listener.port for listener in listeners}
    varies = any(
        node.entries[key].line in node.entries[key].file.varying_lines
        for node in nodes
        for key in node.entries.keys() & _LISTENER_KEYS
    )
    if varies or len(ports) > 1 or not all(is_literal(part) for listener in listeners for part in listener):
        return False
    return len(listeners) == 1 or not any(listener.is_loopback for listener in listeners)


def _cut_off_servers(nodes: Sequence[Part]) -> list[Part]:
    """Return the servers that neither call another nor are called. A route to another port of the loopback may be that
    of a tunnel, which reaches any listener."""
    calling = set[int]()
    listening = set[int]()
    for index, node in enumerate(nodes):
        listener = _listener(node)
        routes = [*map(_address, node.value(ROUTES).split())]
        local_ports = {route.port for route in routes if route.is_loopback}
        if local_ports - {listener.port} and not node.file.has_own_loopback:
            return []
        if not all(route.is_loopback for route in routes):
            calling.add(index)
        if not listener.is_loopback:
            listening.add(index)

    def has_other(indexes: set[int], index: int) -> bool:
        return len(indexes) > (index in indexes)

    return [
        node
        for index, node in enumerate(nodes)
        if not (index in calling and has_other(listening, index))
        and not (index in listening and has_other(calling, index))
    ]
