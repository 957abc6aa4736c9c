"""Asks one NATS server about its replica of a stream."""

import contextlib
from typing import Any

from lab.systems.nats.connections import PageRefusedError, monitoring, stream_in
from lab.systems.system_files.api import (
    Node,
    NoSuchTopic,
    Status,
)


def status_of(node: Node, topic: str) -> Status:
    """Return what a node's monitoring pages say about a stream. Raises NoSuchTopic."""
    report = monitoring(node, "jsz?streams=true&raft=true&config=true")
    if report.get("disabled") or has_write_error(node):
        return Status(None, gave_up=True)
    if (stream := stream_in(report, topic)) is None:
        if len(node.peers) > 1 and not report.get("meta_cluster", {}).get("leader"):
            return Status(None)  # it may still learn of the stream
        raise NoSuchTopic(topic)
    last = stream["state"]["last_seq"]
    replicas = stream["config"]["num_replicas"]
    consumers = stream["state"].get("consumer_count")
    if replicas == 1:
        return Status(node.name, end=last, members=[node.name], position=last + 1, consumer_groups=consumers)
    term = 0
    if group := stream.get("stream_raft_group"):
        with contextlib.suppress(PageRefusedError):  # version 2.9 has no such page
            account = stream.get("account", "$G")
            term = monitoring(node, f"raftz?acc={account}&group={group}")[account][group]["term"]
    names = {node.name, *(replica["name"] for replica in stream["cluster"].get("replicas") or ())}
    # A server that was not heard yet has no name.
    members = [name for name in {**node.peers, **node.spares} if name in names]
    leader = stream["cluster"].get("leader")
    if names == {leader}:  # a node that has started and not yet joined the Raft group names itself
        leader = None
    members = members if len(members) == replicas else []
    return Status(leader, term, last, members, position=last + 1, consumer_groups=consumers)


def stream_state(node: Node, topic: str) -> Any:
    """Return the range of sequence numbers that a node reports for its replica."""
    if (stream := stream_in(monitoring(node, "jsz?streams=true"), topic)) is None:
        raise LookupError(f"{node.name} does not have the stream {topic}")
    return stream["state"]


def has_write_error(node: Node) -> bool:
    """Return whether a Raft group of the node has stopped after a failed write. Not every version has a monitoring page
    that tells, but each logs it."""
    return b"Critical write error" in (node.folder / "stderr").read_bytes().rpartition(b"Starting nats-server")[2]


def stream_and_servers(node: Node, topic: str) -> tuple[dict[str, Any], int]:
    """Return the configuration of a stream, and how many servers the cluster has."""
    report = monitoring(node, "jsz?streams=true&config=true")
    return stream_in(report, topic)["config"], report.get("meta_cluster", {}).get("cluster_size", 1)


def metadata_leader(node: Node) -> str | None:
    """Return the name of the server that leads the cluster's metadata, as far as a node knows."""
    return monitoring(node, "jsz").get("meta_cluster", {}).get("leader") or None
