"""Valkey streams: a master, its replicas and Sentinels. The client library is redis-py.

A Sentinel runs beside each server, unless the plan has `roles = {sentinel = 3}`. The table [broker] takes the settings
of valkey.conf and those of sentinel.conf for a master; the Sentinels' other settings begin with "sentinel.". The table
[client] takes `wait`, `maxlen` for XADD, the arguments of redis.Redis, and for consumers `noack`, `count` and
`min-idle-time`.
"""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import redis

from lab.settings.resolved import Resolved
from lab.systems.files.api import (
    Node,
    Program,
    Promise,
    Role,
    Settings,
    Status,
    Words,
)
from lab.systems.programs import Habit, ProgramGuide
from lab.systems.valkey import programs
from lab.systems.valkey.clients import Client, Consumer, messages
from lab.systems.valkey.connections import (
    PORT,
    SENTINEL_PORT,
    connect,
    evicted_keys,
    is_failing_over,
    master_at,
    sentinels_of,
    server_of,
    stream_info,
)
from lab.systems.valkey.options import checked_values
from lab.systems.valkey.promise import election_s, promise_of
from lab.systems.valkey.read_back import reported_settings
from lab.systems.valkey.servers import node_program, why_unsupported
from lab.systems.valkey.settings import DECLARED

__all__ = ["Client", "Consumer", "System"]

PAUSE_MS = 30_000


class System:
    name = "Valkey"
    words = Words(leader="master", follower="replica", term="epoch", topic="stream", queue="stream")
    roles = (Role("broker"), Role("sentinel", after=["broker"], reports_settings=True))
    election_s = election_s(Resolved(DECLARED))  # with the lab's timers; promise() follows those of the plan
    other_settings = True
    declared_settings = DECLARED
    settings: Mapping[str, str] = DECLARED.fixed_values()

    def __init__(self) -> None:
        self._led_in: dict[Path, int] = {}  # by each master's folder: the last epoch in which its Sentinel named it

    def promise(self, settings: Settings, node_count: int) -> Promise:
        return promise_of(checked_values(settings), node_count, self.election_s or 0.0)

    def program(self, node: Node) -> Program:
        return node_program(node)

    def create(self, node: Node, topic: str) -> None:
        """A stream begins with its first message; but no failover works before the Sentinels know all nodes."""
        for address in (sentinels := sentinels_of(node)):
            master = master_at(address)
            if master["num-slaves"] < len(node.peers) - 1 or master["num-other-sentinels"] < len(sentinels) - 1:
                raise RuntimeError(f"the Sentinel at {address} does not know all nodes yet")

    def delete_topics(self, node: Node) -> None:
        """Delete all keys, and wait until the replicas have done so."""
        if not node.settings.resolved(DECLARED).has("appendonly", "yes"):
            raise RuntimeError("a node that is started again would load the old keys from its snapshot")
        with server_of(node, socket_timeout=15) as server:
            replicas = len(node.peers) - 1
            if server.pipeline(transaction=False).flushall().wait(replicas, 10_000).execute()[1] < replicas:
                raise TimeoutError("not all replicas have deleted their keys")
            if evicted_keys(server):
                server.config_resetstat()  # the next test has lost nothing by those evictions

    def topics(self, node: Node) -> dict[str, str]:
        with server_of(node) as server:
            return {name.decode(errors="replace"): "" for name in server.scan_iter(count=10_000, _type="stream")}

    def guide(self, nodes: Sequence[Node]) -> ProgramGuide:
        changed = {name: value.text for name, value in nodes[0].settings.resolved(DECLARED).deviations().items()}
        sentinels = [f"{address}:{SENTINEL_PORT}" for address in sentinels_of(nodes[0])]
        return programs.guide(f"{nodes[0].address}:{PORT}", {}, sentinels, "lab", changed)

    def habits(self, settings: Settings, sent: bytes, received: bytes) -> Iterator[Habit]:
        return programs.habits(sent, has_replicas=settings.roles["broker"] > 1)

    def status(self, node: Node, topic: str) -> Status:
        with connect(node.address, PORT) as server:
            replication, stream = server.info("replication"), stream_info(server, topic)
            evictions = evicted_keys(server)
        leader: str | None = node.address
        if replication["role"] != "master":
            leader = replication["master_host"] if replication["master_link_status"] == "up" else None
        epoch = 0  # only Sentinels know it
        if not node.roles["sentinel"]:
            master = master_at(node.address)
            epoch = int(master["config-epoch"])
            if leader != node.address:
                self._led_in.pop(node.folder, None)
                leader = leader if leader == master["ip"] else None
            elif leader == master["ip"] and not is_failing_over(master):
                self._led_in[node.folder] = epoch
            elif node.folder in self._led_in:  # a replaced master takes messages until a Sentinel makes it a replica
                epoch = self._led_in[node.folder]
            else:
                leader = None
        return Status(leader, epoch, stream["length"], position=stream["entries-added"] + 1, evictions=evictions)

    def replica(self, node: Node, topic: str) -> list[tuple[int, bytes]]:
        with server_of(node, socket_timeout=60) as server:
            return messages(server.xrange(topic))

    def begin_checkpoint(self, node: Node) -> str:
        """Without an append-only file, a server uses its disk only for snapshots."""
        values = node.settings.resolved(DECLARED)
        if values.has("appendonly", "yes") or values.has("save", ""):
            return ""
        with server_of(node) as server:
            server.bgsave()
        return "a snapshot"

    def version(self, node: Node) -> str:
        is_sentinel = node.role == "sentinel" and not node.access
        with connect(node.address, SENTINEL_PORT) if is_sentinel else server_of(node) as server:
            info = server.info("server")
        return str(info.get("valkey_version") or f"(Redis {info['redis_version']})")

    def why_unsupported(self, version: str, next_version: str) -> str:
        return why_unsupported(version, next_version)

    def step_down(self, node: Node, topic: str) -> None:
        """Have a Sentinel promote a replica that has everything. Before Valkey 9 it does not stop the master's writes
        for that, so they are paused here."""
        link, master_name = self.sentinel_link(node)
        with link, server_of(node) as server:
            try:
                link.execute_command("SENTINEL", "FAILOVER", master_name, "COORDINATED")
            except redis.ResponseError as error:
                if "wrong number of arguments" not in str(error):
                    raise
                server.client_pause(PAUSE_MS, all=False)
                link.execute_command("SENTINEL", "FAILOVER", master_name)

    def sentinel_link(self, node: Node) -> tuple[Any, str]:
        """Return a client of a Sentinel that does not end with this node, and its name for the master."""
        return connect(next(address for address in sentinels_of(node) if address != node.address), SENTINEL_PORT), "lab"

    def read_settings(self, node: Node, topic: str) -> dict[str, str]:
        return reported_settings(node)

    def client(self, nodes: Sequence[Node]) -> Client:
        """Connect to the master that a Sentinel names. One beside a server is that of the first node; of Sentinels
        with hosts of their own the next is asked if one does not answer."""
        node, values = nodes[0], nodes[0].settings.resolved(DECLARED)
        if not node.roles["sentinel"]:
            return Client(master_at(node.address)["ip"], values)
        sentinels = sentinels_of(node)
        first = list(node.peers).index(node.name) % len(sentinels)
        for address in (*sentinels[first:], *sentinels[:first]):
            try:
                master = master_at(address, timeout_s=0.5)["ip"]
            except redis.RedisError:
                continue
            return Client(master, values)
        raise ConnectionError("no Sentinel answers")

    def consumer(self, nodes: Sequence[Node], topic: str, group: str, name: str) -> Consumer:
        server = self.client(nodes).server
        try:
            server.xgroup_create(topic, group, id="0", mkstream=True)
        except redis.RedisError as error:
            if "BUSYGROUP" not in str(error):  # that one means that the group exists
                server.close()
                raise
        return Consumer(server, topic, group, name, nodes[0].settings.resolved(DECLARED))
