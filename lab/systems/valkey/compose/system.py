"""Adapts the lab's Valkey clients and status queries to a user's containers, with their ports, hosts and passwords."""

import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

import redis

from lab.plan.settings.assignments import assignments_in
from lab.plan.settings.resolved import Resolved
from lab.systems.compose.drivers.interface import Survey
from lab.systems.compose.services import Service
from lab.systems.interface.programs import ProgramGuide
from lab.systems.interface.versions import version_numbers
from lab.systems.system_files.api import REPLICA, Node, Promise, Settings, Status
from lab.systems.valkey import programs
from lab.systems.valkey import system as shipped
from lab.systems.valkey.clients import ListClient
from lab.systems.valkey.compose.passwords import login_arguments, logins
from lab.systems.valkey.connections import connect, is_failing_over
from lab.systems.valkey.promise import failover_s, stall_without_sentinels_s
from lab.systems.valkey.settings import DECLARED, uses_list

SENTINEL_S: Final = 0.4  # for one Sentinel's answer
SENTINELS_S: Final = 1.3  # for those of all, within the time that status() has


class ValkeyInContainers(shipped.System):
    """The system that `ValkeyComposeDriver.system` returns."""

    message_files = "**/*.aof"
    hand_over = None  # type: ignore[assignment]  # Sentinels may know the containers by other addresses

    def __init__(self, survey: Survey, services: Mapping[str, Service]) -> None:
        super().__init__()
        self.name, _, self._version = survey.product.partition(" ")
        self.settings = dict(survey.settings)
        self._services = services
        self.access_by_node: dict[str, dict[str, Any]] = {}
        self._sentinels: dict[str, tuple[int, dict[str, str], str]] = {}  # port, login, and its name for the master
        for name, member in survey.members.items():
            facts = member.facts
            known = logins(services[name])
            if member.role == "broker":
                self.access_by_node[name] = {"port": member.port, "login": login_arguments(known[int(facts["login"])])}
            if "sentinel_port" in facts:
                login = login_arguments(known[int(facts["sentinel_login"])])
                self._sentinels[name] = int(facts["sentinel_port"]), login, facts["master_name"]
        self._master = ""  # the last server that has called itself so
        if not self._sentinels:
            self.step_down = None  # type: ignore[assignment]
        self._epochs: dict[str, int] = {}  # the last in which a Sentinel has named each server as the master
        timers = Resolved(DECLARED, assignments_in({"broker": survey.settings}))
        self.election_s = failover_s(timers) if self._sentinels else None

    def promise(self, settings: Settings, node_count: int) -> Promise:
        """Return the shipped promise. Without Sentinels any node may be the master, and none replaces it."""
        values = settings.resolved(DECLARED)
        promise = super().promise(settings, node_count)
        if self._sentinels:
            return promise
        return replace(promise, needs={REPLICA: node_count}, stall_s=stall_without_sentinels_s(values), election_s=None)

    def release(self, settings: Settings) -> tuple[int, ...]:
        """Return the numbers of the version that the survey has found."""
        return version_numbers(self._version)

    def peers_of(self, node: Node) -> list[Node]:
        """Return all servers, each with its own port and login."""
        return [replace(peer, access=self.access_by_node[peer.name]) for peer in super().peers_of(node)]

    def check_sentinels(self, node: Node) -> None:
        """Raise RuntimeError until the Sentinels know all nodes."""
        for name in self._sentinels:
            view = self._view(node, name)
            if view["num-slaves"] < len(node.peers) - 1 or view["num-other-sentinels"] < len(self._sentinels) - 1:
                raise RuntimeError(f"the Sentinel {name} does not know all nodes yet")

    def status(self, node: Node, topic: str) -> Status:
        """Return the master that a server follows, unless the Sentinels that it reaches name another."""
        replication, held = self.server_state(node, topic)
        leader: str | None = node.name
        if replication["role"] != "master":
            followed = self._server_at(node, replication["master_host"], replication["master_port"])
            leader = followed if replication["master_link_status"] == "up" else None
        else:
            self._master = node.name
        if views := list(self._views(node)):
            newest = max(views, key=lambda view: int(view["config-epoch"]))
            named = self._server_at(node, newest["ip"], newest["port"])
            if named is not None and not is_failing_over(newest):
                self._epochs[named] = int(newest["config-epoch"])
            leader = leader if leader == named else None
        epoch = self._epochs.get(leader or "", 0)
        return replace(held, leader=leader, term=epoch)

    read_settings = None  # type: ignore[assignment]  # the servers' settings are surveyed, and never changed

    def guide(self, nodes: Sequence[Node]) -> ProgramGuide:
        """Return the first master and the Sentinels, with their logins."""
        master = next((node for node in nodes if node.name == self._master), nodes[0])
        addresses = {**master.peers, **master.roles.get("sentinel", {})}
        sentinels = [f"{addresses[name]}:{port}" for name, (port, _, _) in self._sentinels.items()]
        _, login, name = next(iter(self._sentinels.values()), (0, dict[str, str](), ""))
        guide = programs.guide(f"{master.address}:{master.access['port']}", master.access["login"], sentinels, name, {})
        names = ("SENTINEL_PASSWORD", "SPRING_DATA_REDIS_SENTINEL_PASSWORD")
        passwords = dict.fromkeys(names, login.get("password", ""))
        return replace(guide, environment={**guide.environment, **passwords})

    def client(self, nodes: Sequence[Node]) -> shipped.Client | ListClient:
        """Connect to the master that the first Sentinel names which answers; without Sentinels, to the only master."""
        node = nodes[0]
        masters = [one.name for one in nodes]
        if self._sentinels:
            if (view := next(self._views(node), None)) is None:
                raise ConnectionError("no Sentinel answers")
            masters = [self._server_at(node, view["ip"], view["port"]) or ""]
        values = node.settings.resolved(DECLARED)
        kind = ListClient if uses_list(values) else shipped.Client
        failure: Exception = ConnectionError("the Sentinel names a master that is not a service of the file")
        for master in filter(None, masters):
            access = self.access_by_node[master]
            try:
                return kind(node.peers[master], values, access["port"], **access["login"])
            except (redis.RedisError, RuntimeError) as error:
                failure = error
        raise failure

    def sentinel_link(self, node: Node) -> tuple[Any, str]:
        """Return a client of a Sentinel, if possible of another service than this node, and its name for the master."""
        sentinel = min(self._sentinels, key=lambda name: name == node.name)
        port, login, master_name = self._sentinels[sentinel]
        return connect((node.roles.get("sentinel") or node.peers)[sentinel], port, **login), master_name

    def _view(self, node: Node, sentinel: str) -> Any:
        port, login, master_name = self._sentinels[sentinel]
        address = (node.roles.get("sentinel") or node.peers)[sentinel]
        timeouts = {"socket_timeout": SENTINEL_S, "socket_connect_timeout": SENTINEL_S}
        with connect(address, port, **timeouts, **login) as link:
            return link.sentinel_master(master_name)

    def _views(self, node: Node) -> Iterator[Any]:
        """Yield what each Sentinel that answers knows about the master. Each server begins with another Sentinel."""
        names = list(self._sentinels)
        deadline = time.monotonic() + SENTINELS_S
        first = list(node.peers).index(node.name) % max(1, len(names))
        for name in (*names[first:], *names[:first]):
            if time.monotonic() > deadline:
                return
            try:
                yield self._view(node, name)
            except redis.RedisError:
                continue

    def _server_at(self, node: Node, host: object, port: int) -> str | None:
        """Return the server behind an address that a replica or a Sentinel names, which may be a published port."""
        servers = {name: self._services[name] for name in node.peers}
        named = [name for name, one in servers.items() if str(host) in (name, node.peers[name], *one.names)]
        return next(iter(named or [name for name, one in servers.items() if port in one.published]), None)
