"""Tells which of Kafka's containers have a loopback of their own, and which cannot write their store."""

import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from lab.findings.setup_mistakes import MistakeKind, SetupMistake, damage_of_missing
from lab.settings.formats.text_files import Place
from lab.systems.kafka.settings import BROKER
from lab.systems.reading.container_servers import Server

SHARED_LOOPBACK: Final = re.compile(
    r"network_mode[\"']?:\s*[\"']?(service:|container:|\$)|hostNetwork\W+true|localhost[:=]\s?(host-gateway|\d+\.|\$)"
)
"""With such a line, localhost in one container may lead to another."""


def complete_cluster(cluster: Sequence[Server]) -> None:
    """Note what only all containers of a cluster together show."""
    _mark_own_loopbacks(cluster)
    _note_read_only_stores(cluster)


def _mark_own_loopbacks(cluster: Sequence[Server]) -> None:
    workloads = {server.start.workload for server in cluster}
    if len(workloads) < max(len(cluster), 2) or not all(server.start.container.own_network for server in cluster):
        return
    sources = {name for workload in workloads for name in (workload.place.name, *workload.sources)}
    if not any(SHARED_LOOPBACK.search(file.text) for file in cluster[0].user_files if file.name in sources):
        for server in cluster:
            server.files = [replace(file, has_own_loopback=True) for file in server.files]


def _note_read_only_stores(cluster: Sequence[Server]) -> None:
    """Brokers and separate controllers are counted apart, since each kind needs enough nodes of its own."""
    for is_broker in (True, False):
        servers = [server for server in cluster if (BROKER in server.roles) == is_broker]
        stopped = {server: places for server in servers if (places := _read_only_mounts(server))}
        damage = damage_of_missing(_node_count([*stopped]), _node_count(servers))
        problem = f"{'brokers' if is_broker else 'controllers'} do not start, since their store is mounted read-only"
        for server, places in stopped.items():
            mistake = SetupMistake(MistakeKind.READ_ONLY_FILE, damage, problem, places, "mount the volume writable")
            server.mistakes.append(mistake)


def _read_only_mounts(server: Server) -> tuple[Place, ...]:
    """Return the places of the mounts of a server's stores; none if it can write one of them."""
    container, places = server.start.container, []
    for store in server.stores:
        mount, storage = container.mount_of(store), container.storage_at(store, server.image_volumes)
        if not (server.is_exact and mount and mount.is_read_only and mount.storage == storage):
            return ()
        places.append(storage.place)
    return tuple(places)


def _node_count(servers: Sequence[Server]) -> int:
    return sum(server.count.value if server.count else 1 for server in servers)
