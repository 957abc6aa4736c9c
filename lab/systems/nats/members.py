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

PARTIAL_PLACEMENT_ERROR: Final = "NATS chooses where a replica goes, so the stream must have one on every server"
REQUEST_TIMEOUT_S: Final = 5.0
SETTLING_S: Final = 0.5  # until the servers have usually applied a removal, or learnt of a new leader


async def add(leader: Node, node: Node, topic: str) -> None:
    """Give a new server a replica of the stream, by raising the number of replicas. Raises RuntimeError.

    NATS chooses where the replica goes, so all other servers must have one already.
    """
    config, server_count = stream_and_servers(leader, topic)
    servers_without_replica = server_count - config["num_replicas"]
    if servers_without_replica > 1:
        raise RuntimeError(PARTIAL_PLACEMENT_ERROR)
    if node.name in status_of(leader, topic).members:  # an earlier call has succeeded
        return
    if servers_without_replica < 1:
        raise RuntimeError(f"{node.name} has not joined the cluster")
    await request(leader, f"STREAM.UPDATE.{topic}", config | {"num_replicas": server_count}, REQUEST_TIMEOUT_S)


async def remove(leader: Node, node: Node, topic: str) -> None:
    """Remove a server from the NATS cluster, and then lower the stream's replica count by one.

    Raises RuntimeError if it cannot finish yet, as when the server first has to step down as leader. The caller
    retries.
    """
    config, server_count = stream_and_servers(leader, topic)
    _refuse_unsupported_removal(leader, server_count, replica_count=config["num_replicas"])
    await _step_down_if_leaving(leader, node, topic)
    # Every server has a replica. With 2 servers and 3 replicas, an earlier attempt has already removed this one.
    is_still_in_cluster = server_count == config["num_replicas"]
    if is_still_in_cluster:
        await _remove_server(leader, node)
    # The status lists members only while the stream still has its full number of replicas.
    is_removal_pending = bool(status_of(leader, topic).members)
    if is_removal_pending:
        raise RuntimeError(f"{node.name} is removed from the cluster, but the stream still has a replica on it")
    await _lower_replicas(leader, node, topic, config)


def _refuse_unsupported_removal(leader: Node, server_count: int, replica_count: int) -> None:
    """Raise RuntimeError if some server has no replica of the stream, or the cluster has no system account."""
    if server_count > replica_count:
        raise RuntimeError(PARTIAL_PLACEMENT_ERROR)
    has_system_account = leader.settings.members_change  # it is set up only for plans that change members
    if not has_system_account:
        raise RuntimeError("only the system account may remove a server, and only a cluster with spares has one")


async def _step_down_if_leaving(leader: Node, leaving: Node, topic: str) -> None:
    """If the leaving server leads the stream, make it step down, and raise RuntimeError for a retry elsewhere."""
    if leader.name == leaving.name:
        await request(leader, f"STREAM.LEADER.STEPDOWN.{topic}", {}, REQUEST_TIMEOUT_S)
        raise RuntimeError(f"{leaving.name} was the leader")


async def _remove_server(leader: Node, leaving: Node) -> None:
    """Remove a server from the JetStream cluster, and give the others a moment to apply that."""
    await _move_metadata_leader_away(leader, leaving)
    await request(leader, "SERVER.REMOVE", {"peer": leaving.name}, REQUEST_TIMEOUT_S, **SYSTEM_LOGIN)
    await asyncio.sleep(SETTLING_S)


async def _lower_replicas(leader: Node, node: Node, topic: str, config: dict[str, Any]) -> None:
    """Update a stream's ``config`` to one replica less, after ``node`` was removed. Raises RuntimeError."""
    replicas = config["num_replicas"]
    try:
        await request(leader, f"STREAM.UPDATE.{topic}", config | {"num_replicas": replicas - 1}, REQUEST_TIMEOUT_S)
    except (RuntimeError, OSError, nats.errors.Error) as error:
        raise RuntimeError(
            f"{node.name} is removed from the cluster, but the stream may still want {replicas} replicas: {error}"
        ) from error


async def _move_metadata_leader_away(queried: Node, leaving: Node) -> None:
    """Return once another server than the leaving one leads the metadata. Raises RuntimeError if none does yet.

    A leader that removes itself turns JetStream off, and the stream keeps its replica on that server.
    """
    if metadata_leader(queried) == leaving.name:
        await request(queried, "META.LEADER.STEPDOWN", {}, REQUEST_TIMEOUT_S, **SYSTEM_LOGIN)
        await asyncio.sleep(SETTLING_S)
    if metadata_leader(queried) in (None, leaving.name):
        raise RuntimeError(f"no server other than {leaving.name} leads the metadata")
