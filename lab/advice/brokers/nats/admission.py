"""Finds the servers in a user's NATS configuration that cannot join the cluster, because of their name or routes."""

from collections.abc import Iterator, Sequence
from typing import Final
from urllib.parse import unquote

from checkers.text.formatting import many
from lab.advice.brokers.nats.routes import route_mistakes, routes_to_other_hosts
from lab.advice.config_parsing.file_reading import Reading
from lab.advice.config_parsing.identities import (
    files_used_unchanged,
    id_numbers,
    id_text,
    ids_of,
    is_literal,
    of_each_node,
    place_of,
    repeated_ids,
)
from lab.advice.config_parsing.inventory import RefusedLine
from lab.advice.config_parsing.refused_lines import note_refused
from lab.advice.findings.setup_mistakes import MistakeKind, SetupMistake, damage_of_missing
from lab.plan.node_values import ID
from lab.plan.settings.formats.entries import Part
from lab.systems.nats.settings import ROUTE_LOGIN

LOGIN_ENTRY: Final = "cluster.authorization"
"""Its value is USER:PASSWORD, if the block has both."""
OPTIONS: Final = r"nats-server\b.*\s--?(n|name|server_name|routes)\b"
ROUTE_OPTIONS: Final = r"\s--?(routes|cluster|cluster_listen)\b"
NAME_OPTIONS: Final = r"nats-server\b(?:.|\\\n)*\s--?(n|name|server_name|cluster_name)\b"
_OPTION_OF: Final = {"server_name": "--name", "cluster.name": "--cluster_name"}
_NAMED_BY_OPTIONS: Final = (
    "Options give the server_name or cluster.name that a file lacks, or JetStream does not start."
)


def note_missing_names(reading: Reading, servers: Sequence[Part]) -> None:
    """Note the servers that exit at once, since JetStream in a cluster needs their name and its own. Only the command
    line of a container is known; beside a native file, an option is assumed to give the name."""
    named_by_file = files_used_unchanged(reading, servers, NAME_OPTIONS)
    for server in servers:
        listener = server.entries.get("cluster.listen") or server.entries.get("cluster.port")
        if listener is None or server.file not in named_by_file:
            continue
        missing = [key for key in _OPTION_OF if not server.value(key)]
        if "gateway" in server.entries and "cluster.name" in missing:  # the cluster takes the gateway's name
            missing.remove("cluster.name")
        if missing and server.file.origin:
            needed = " and ".join(f"{key} (or the option {_OPTION_OF[key]})" for key in missing)
            note_refused(reading, RefusedLine(place_of(listener), f"JetStream in a cluster needs {needed}"))
        elif missing:
            reading.rely_on(_NAMED_BY_OPTIONS)


def admission_mistakes(reading: Reading, servers: Sequence[Part]) -> Iterator[SetupMistake]:
    """Yield the mistakes among the servers, once the reading has their number."""
    count = reading.tables["cluster"]["replicas"]
    exact = files_used_unchanged(reading, servers, OPTIONS)
    if count == 1 or not servers:
        return
    nodes = of_each_node(servers)[:count]
    names = ids_of(nodes, exact, "server_name")
    repeated = [*repeated_ids(names)]
    damage = damage_of_missing(sum(same.nodes - 1 for same in repeated), count)
    for same in repeated:
        problem = f"{same.nodes} servers have {id_text(same.entry)}"
        yield SetupMistake(MistakeKind.SAME_IDENTITY, damage, problem, same.places, node_values={ID: id_numbers(names)})
    all_nodes = [*nodes, *[nodes[-1]] * (count - len(nodes))]
    if len(exact) == len(servers) and (len(nodes) == count or len(servers) == 1):
        yield from _unreachable_servers(all_nodes)
    are_routes_known = len(nodes) == count or (len(servers) == 1 and routes_to_other_hosts(servers[0]))
    if are_routes_known and len(files_used_unchanged(reading, servers, ROUTE_OPTIONS)) == len(servers):
        yield from route_mistakes(all_nodes)


def _unreachable_servers(nodes: Sequence[Part]) -> Iterator[SetupMistake]:
    """A server is cut off if it admits the routes of no other, and no other admits its routes."""
    is_cut_off = [
        not any(_admits(node, other) or _admits(other, node) for other in (*nodes[:index], *nodes[index + 1 :]))
        for index, node in enumerate(nodes)
    ]
    if not any(is_cut_off) or not any(node.value("cluster.routes") for node in nodes):
        return
    involved = [node for node, is_alone in zip(nodes, is_cut_off, strict=True) if is_alone]
    entries = [node.entries[LOGIN_ENTRY] for node in (*involved, *nodes) if node.value(LOGIN_ENTRY)]
    if not entries:
        return
    yield SetupMistake(
        MistakeKind.NOT_ADMITTED,
        damage_of_missing(len(involved), len(nodes)),
        f"no route from or to {many(len(involved), 'server')} has the user and password of cluster.authorization",
        tuple(dict.fromkeys(map(place_of, entries[: len(involved)]))),
        "give all servers the same, and write them into each route",
        node_values={ROUTE_LOGIN: tuple(2 + index if is_alone else 1 for index, is_alone in enumerate(is_cut_off))},
    )


def _admits(server: Part, caller: Part) -> bool:
    """Return whether a server may admit one of the routes of another. A password with $ may be a variable or a hash."""
    required = server.value(LOGIN_ENTRY)
    routes = caller.value("cluster.routes").split()
    logins = [unquote(route.partition("//")[2].rpartition("@")[0]) for route in routes]
    if not required or not all(map(is_literal, routes)):
        return bool(routes)
    return required in logins or (any(logins) and not is_literal(required))
