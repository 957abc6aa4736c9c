"""Adapts the lab's NATS clients and status queries to a user's containers, with their ports, names and passwords."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from lab.systems.compose.drivers.interface import Survey
from lab.systems.compose.services import Service
from lab.systems.nats import system as shipped
from lab.systems.nats.compose.client_port import greeting, login_arguments, request
from lab.systems.nats.compose.configuration import logins
from lab.systems.nats.status import has_write_error
from lab.systems.system_files.api import POSITION_LIMIT, Node, NoSuchTopic, Promise, Settings, Status

STREAM_NOT_FOUND: Final = 10059
HEARD_NS: Final = 3 * 10**9
"""A leader hears from each follower every second, and a follower that hears nothing starts an election after 4 s."""


class NatsInContainers(shipped.System):
    """The system that `NatsComposeDriver.system` returns."""

    message_files = "**/jetstream/*/streams/**/*.blk"
    hands_over_at_exit = False  # a container gets the stop signal that its service names

    def __init__(self, survey: Survey, services: Mapping[str, Service]) -> None:
        self.settings = dict(survey.settings)
        self._server_names = {name: member.facts.get("server_name", name) for name, member in survey.members.items()}
        self._services = {server: name for name, server in self._server_names.items()}
        self._is_monitored = all("http_port" in member.facts for member in survey.members.values())
        self._why_unreadable = max(member.facts.get("why_unreadable", "") for member in survey.members.values())
        self.access_by_node = {
            name: {
                "port": member.port,
                "server_name": self._server_names[name],
                "http_port": member.facts.get("http_port"),
                "login": login_arguments(logins(services[name])[int(member.facts["login"])]),
            }
            for name, member in survey.members.items()
        }

    def promise(self, settings: Settings, node_count: int) -> Promise:
        """Return the shipped promise, and why the files of these servers cannot be read."""
        promise = super().promise(settings, node_count)
        return replace(promise, why_no_replica=promise.why_no_replica or self._why_unreadable)

    def status(self, node: Node, topic: str) -> Status:
        """Ask the monitoring port if all servers have one, since terms can only be compared if all tell them."""
        if self._is_monitored:
            peers = {self._server_names[name]: address for name, address in node.peers.items()}
            status = super().status(replace(node, name=self._server_names[node.name], peers=peers), topic)
        else:
            status = self._status_by_leader(node, topic)
        members = [self._services[server] for server in status.members]
        return replace(status, leader=self._services.get(status.leader or ""), members=members)

    def _status_by_leader(self, node: Node, topic: str) -> Status:
        """Return what the stream's leader says when it is asked through this node, with the names of servers."""
        info = request(node.address, node.access["port"], node.access["login"], f"STREAM.INFO.{topic}", 1)
        if has_write_error(node):
            return Status(None, gave_up=True)
        if info is not None and info.get("error", {}).get("err_code") == STREAM_NOT_FOUND:
            raise NoSuchTopic(topic)
        if info is None or "error" in info:
            return Status(None)
        return status_from(info, self._server_names[node.name], list(self._services))

    def stream_state(self, node: Node, topic: str) -> Any:
        """Without a monitoring port, return the range of sequence numbers that the leader reports. Without a
        leader, all that is in a node's files counts."""
        if self._is_monitored:
            return super().stream_state(node, topic)
        info = request(node.address, node.access["port"], node.access["login"], f"STREAM.INFO.{topic}", 10)
        if info is None or "error" in info or not info.get("cluster", {"leader": node.name}).get("leader"):
            return {"first_seq": 1, "last_seq": POSITION_LIMIT}
        return info["state"]

    def streams_folder(self, node: Node) -> Path:
        """Return the server's store, wherever the container has written it. A copied mount may hold older ones."""
        metas = node.store.glob("**/jetstream/*/streams/*/meta.inf")
        if (newest := max(metas, key=lambda file: file.stat().st_mtime, default=None)) is None:
            raise LookupError(f"the container of {node.name} has written no stream to its disk")
        return newest.parents[3]

    def version(self, node: Node) -> str:
        """Return the version with which the server greets its clients."""
        if not (info := greeting(node.address, node.access["port"])):
            raise ConnectionError(f"{node.name} does not greet")
        return str(info["version"])

    read_settings = None  # type: ignore[assignment]  # the servers' settings are surveyed, and never changed


def status_from(info: Mapping[str, Any], server: str, servers: list[str]) -> Status:
    """Return the status of one server from a stream's STREAM.INFO, which tells no term. A leader that is cut off goes
    on answering for some time, so it counts only while it hears from a majority. Raises NoSuchTopic for a server that
    has no replica."""
    cluster = info.get("cluster") or {}
    last = info["state"]["last_seq"]
    count = info["config"]["num_replicas"]
    leader = cluster.get("leader") if len(servers) > 1 else server
    followers = {one["name"]: one for one in cluster.get("replicas") or ()}
    members = [name for name in servers if name == leader or name in followers]
    if len(members) == count and server not in members:
        raise NoSuchTopic(info["config"]["name"])
    # A follower that was never heard has 0 as `active`.
    heard = {leader, *(name for name, one in followers.items() if 0 < one.get("active", 0) < HEARD_NS)}
    if server not in heard or len(heard) <= count // 2:
        return Status(None)
    end = max(0, last - followers.get(server, {}).get("lag", 0))
    return Status(leader, end=end, members=members if len(members) == count else [])
