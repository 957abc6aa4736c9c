"""Adds a server to a stream's replicas, and removes one from the cluster.

The lab repeats a call that has raised an exception, at whichever node then leads the stream. Each call therefore begins
by finding out which steps are still to do.
"""

import asyncio
from typing import Any, Final

import nats.errors

from lab.systems.nats.connections import request
from lab.systems.nats.servers import SYSTEM_LOGIN
from lab.systems.nats.status import metadata_leader, status_of, stream_and_servers
from lab.systems.system_files.api import Node

ON_ALL_SERVERS: Final = "NATS chooses where a replica goes, so the stream must have one on every server"
REQUEST_S: Final = 5.0
SETTLING_S: Final = 0.5  # until the servers have usually applied a removal, or learnt of a new leader


async def add(leader: Node, node: Node, topic: str) -> None:
    """Raise the number of replicas. NATS chooses the server, so the new one must be the only one without."""
    config, servers = stream_and_servers(leader, topic)
    if servers > config["num_replicas"] + 1:
        raise RuntimeError(ON_ALL_SERVERS)
    if node.name not in status_of(leader, topic).members:
        if servers <= config["num_replicas"]:
            raise RuntimeError(f"{node.name} has not joined the cluster")
        await request(leader, f"STREAM.UPDATE.{topic}", config | {"num_replicas": servers}, REQUEST_S)


async def remove(leader: Node, node: Node, topic: str) -> None:
    """Remove a server from the NATS cluster, and lower the stream's replicas to those that remain.

    Raises RuntimeError if it cannot finish yet. The lab then calls it again, and finished steps are skipped.
    """
    config, servers = stream_and_servers(leader, topic)
    replicas = config["num_replicas"]
    if servers > replicas:
        raise RuntimeError(ON_ALL_SERVERS)
    if not leader.settings.members_change:
        raise RuntimeError("only the system account may remove a server, and only a cluster with spares has one")
    if leader.name == node.name:
        await request(leader, f"STREAM.LEADER.STEPDOWN.{topic}", {}, REQUEST_S)
        raise RuntimeError(f"{node.name} was the leader")
    is_still_in_cluster = servers == replicas
    if is_still_in_cluster:
        await _move_metadata_leader_away(leader, node)
        await request(leader, "SERVER.REMOVE", {"peer": node.name}, REQUEST_S, **SYSTEM_LOGIN)
        await asyncio.sleep(SETTLING_S)
    if status_of(leader, topic).members:  # it names none as soon as a replica is missing
        raise RuntimeError(f"{node.name} is removed from the cluster, but the stream still has a replica on it")
    await _lower_replicas(leader, node, topic, config)


async def _lower_replicas(leader: Node, node: Node, topic: str, config: dict[str, Any]) -> None:
    """Update a stream's ``config`` to one replica less, after ``node`` was removed. Raises RuntimeError."""
    replicas = config["num_replicas"]
    try:
        await request(leader, f"STREAM.UPDATE.{topic}", config | {"num_replicas": replicas - 1}, REQUEST_S)
    except (RuntimeError, OSError, nats.errors.Error) as error:
        raise RuntimeError(
            f"{node.name} is removed from the cluster, but the stream may still want {replicas} replicas: {error}"
        ) from error


async def _move_metadata_leader_away(queried: Node, leaving: Node) -> None:
    """Return once another server than the leaving one leads the metadata. Raises RuntimeError if none does yet.

    A leader that removes itself turns JetStream off, and the stream keeps its replica on that server.
    """
    if metadata_leader(queried) == leaving.name:
        await request(queried, "META.LEADER.STEPDOWN", {}, REQUEST_S, **SYSTEM_LOGIN)
        await asyncio.sleep(SETTLING_S)
    if metadata_leader(queried) in (None, leaving.name):
        raise RuntimeError(f"no server other than {leaving.name} leads the metadata")
