"""Valkey streams and lists: a master, its replicas and perhaps Sentinels. The client library is redis-py.

A Sentinel runs beside each server, unless the plan has `roles = {sentinel = 3}`. The table [broker] takes the settings
of valkey.conf and those of sentinel.conf for a master; the Sentinels' other settings begin with "sentinel.". The table
[client] takes `wait`, `maxlen` for XADD, the arguments of redis.Redis, and for consumers `noack`, `count` and
`min-idle-time`. With `receive` set to brpop or blmove, the topic is a list.
"""

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import redis

from lab.plan.aging_table import CHECKPOINT, ROLLED_FILE, AgingSign
from lab.plan.settings.resolved import Resolved
from lab.systems.interface.programs import Habit, ProgramGuide
from lab.systems.interface.versions import version_numbers
from lab.systems.system_files.api import (
    Node,
    Pending,
    Program,
    Promise,
    Role,
    Settings,
    Status,
    Words,
)
from lab.systems.system_files.consumer_promises import inheritable
from lab.systems.system_files.kept_connections import kept
from lab.systems.valkey import client_traffic, programs
from lab.systems.valkey.before_redis_7 import REDIS_7
from lab.systems.valkey.clients import Client, Consumer, ListClient, messages
from lab.systems.valkey.connections import (
    PORT,
    SENTINEL_PORT,
    connect,
    fixed_options,
    is_failing_over,
    keys_of_type,
    master_at,
    sentinels_of,
    server_of,
    topic_status,
)
from lab.systems.valkey.download import SERVER
from lab.systems.valkey.handover import begin_failover, fail_over_to
from lab.systems.valkey.lists import SORTED_SET, MovingWorker, PoppingWorker, jobs_of, schedules_of, why_incomplete
from lab.systems.valkey.lock import Lock
from lab.systems.valkey.manual_failover import masters_in, write_role
from lab.systems.valkey.modes import MODES, WITHOUT_SENTINELS
from lab.systems.valkey.node_values import discoverable, login_of
from lab.systems.valkey.options import checked_values, number
from lab.systems.valkey.pending import pending_messages
from lab.systems.valkey.promise import election_s, promise_of
from lab.systems.valkey.read_back import reported_settings
from lab.systems.valkey.servers import node_program, tools, why_unsupported
from lab.systems.valkey.settings import BLMOVE, BRPOP, DECLARED, RECEIVE, uses_list
from nemesis.injectors.topic_admin import TopicChange

__all__ = ["Client", "Consumer", "System"]

SMALL_AOF_BYTES = 1 << 20


class System:
    name = "Valkey"
    words = Words(leader="master", follower="replica", term="epoch", topic="stream", queue="stream")
    roles = (Role("broker"), Role("sentinel", after=["broker"], reports_settings=True))
    modes = MODES
    workloads: Mapping[str, type] = {"lock": Lock}
    election_s: float | None = election_s(Resolved(DECLARED))  # promise() follows the timers of the plan
    other_settings = True
    declared_settings = DECLARED
    settings: Mapping[str, str] = DECLARED.fixed_values()

    def __init__(self) -> None:
        self._led_in: dict[Path, int] = {}  # by each master's folder: the last epoch in which its Sentinel named it
        self._topics: set[str] = set()  # those that the lab was told to create

    def in_mode(self, mode: str) -> System:
        return WithoutSentinels() if mode == WITHOUT_SENTINELS else self

    def promise(self, settings: Settings, node_count: int) -> Promise:
        return inheritable(promise_of(checked_values(settings), node_count, self.election_s or 0.0))

    def program(self, node: Node) -> Program:
        return node_program(node)

    def create(self, node: Node, topic: str) -> None:
        """A stream or a list begins with its first message."""
        self._topics.add(topic)
        self.check_sentinels(node)

    def check_sentinels(self, node: Node) -> None:
        """Raise RuntimeError until the Sentinels know all nodes, since no failover works before that."""
        sentinels = sentinels_of(node)
        for index, address in enumerate(sentinels):
            master = master_at(address)
            replicas, others = discoverable(node, index, len(sentinels))
            if master["num-slaves"] < replicas or master["num-other-sentinels"] < others:
                raise RuntimeError(f"the Sentinel at {address} does not know all nodes yet")

    def delete_topics(self, node: Node) -> None:
        """Delete all keys, and wait until the replicas have done so."""
        if not node.settings.resolved(DECLARED).has("appendonly", "yes"):
            raise RuntimeError("a node that is started again would load the old keys from its snapshot")
        with server_of(node, socket_timeout=15) as server:
            replicas = len(node.peers) - 1
            commands = server.pipeline(transaction=False)  # WAIT counts what was written on its own connection
            commands.flushall()
            commands.wait(replicas, 10_000)
            _, confirmed = commands.execute()
            if confirmed < replicas:
                raise TimeoutError("not all replicas have deleted their keys")
        self._topics.clear()
        for peer in self.peers_of(node):
            with server_of(peer) as server:
                if why_incomplete(server) or why_incomplete(server, SORTED_SET):
                    server.config_resetstat()  # the next test has lost nothing by those pops and evictions

    def peers_of(self, node: Node) -> list[Node]:
        """Return all servers, as far as `server_of` needs them."""
        return [replace(node, name=name, address=address) for name, address in node.peers.items()]

    def topics(self, node: Node) -> dict[str, str]:
        """A topic without a key may be a list that workers have emptied."""
        with server_of(node) as server:
            streams = keys_of_type(server, "stream")
            lists = keys_of_type(server, "list")
            reason = why_incomplete(server)
            schedules = dict.fromkeys(schedules_of(server), why_incomplete(server, SORTED_SET))
        perhaps_emptied = self._topics if reason else ()
        queues = dict.fromkeys([*lists, *perhaps_emptied], reason)
        return queues | schedules | dict.fromkeys(streams, "")

    def topic_changes(self, settings: Settings) -> dict[str, str]:
        """A key has no settings, and is on every replica."""
        values = settings.resolved(DECLARED)
        is_list = values.has(RECEIVE, BRPOP) or values.has(RECEIVE, BLMOVE)
        reason = "a list has no consumer groups" if is_list else ""
        of_groups = {change.value: reason for change in TopicChange if change.is_of_group}
        return {TopicChange.CREATE_TOPIC.value: "", TopicChange.DELETE_TOPIC.value: ""} | of_groups

    def alter_topic(self, node: Node, topic: str, change: str, value: int) -> None:
        """Another topic is an empty stream with a consumer group."""
        with server_of(node) as server:
            if change == TopicChange.DELETE_TOPIC:
                server.delete(topic)
            elif change == TopicChange.DELETE_GROUP:
                server.xgroup_destroy(node.settings.topic, topic)
            elif change == TopicChange.CREATE_GROUP:
                if not self.topic_value(node, topic, change):
                    server.xgroup_create(node.settings.topic, topic, id="0", mkstream=True)
            elif not server.exists(topic):
                server.xgroup_create(topic, "brokerlab", mkstream=True)

    def topic_value(self, node: Node, topic: str, change: str) -> int:
        with server_of(node) as server:
            if TopicChange(change).is_of_group and server.exists(node.settings.topic):
                groups = server.xinfo_groups(node.settings.topic)
                return sum(group["name"] in (topic, topic.encode()) for group in groups)
            return int(server.exists(topic))

    def pending(self, nodes: Sequence[Node], topic: str) -> list[Pending]:
        with contextlib.closing(self.client(nodes)) as client:
            return pending_messages(client.server, topic)

    def guide(self, nodes: Sequence[Node]) -> ProgramGuide:
        changed = {name: value.text for name, value in nodes[0].settings.resolved(DECLARED).deviations().items()}
        sentinels = [f"{address}:{SENTINEL_PORT}" for address in sentinels_of(nodes[0])]
        master = nodes[0].address if sentinels else self.master_for(nodes[0])
        guide = programs.guide(f"{master}:{PORT}", {}, sentinels, "lab", changed)
        return replace(guide, tools=tools(nodes[0].version))

    def habits(self, settings: Settings, sent: bytes, received: bytes) -> Iterator[Habit]:
        return client_traffic.habits(sent, has_replicas=settings.roles["broker"] > 1)

    def status(self, node: Node, topic: str) -> Status:
        replication, held = self.server_state(node, topic)
        leader = _followed(node, replication)
        if node.roles["sentinel"]:  # only Sentinels know the epoch, and none runs beside this server
            return replace(held, leader=leader, term=0)
        leader, epoch = self._confirmed_by_sentinel(node, leader)
        return replace(held, leader=leader, term=epoch)

    def _confirmed_by_sentinel(self, node: Node, followed: str | None) -> tuple[str | None, int]:
        """Return the master that a server follows, or None if the Sentinel beside it disagrees, and the epoch."""
        master = master_at(node.address)
        epoch = int(master["config-epoch"])
        is_named = followed == master["ip"]
        if followed != node.address:
            self._led_in.pop(node.folder, None)
            return (followed if is_named else None), epoch
        if is_named and not is_failing_over(master):
            self._led_in[node.folder] = epoch
        if node.folder not in self._led_in:
            return None, epoch
        # A replaced master takes messages until a Sentinel makes it a replica, so it keeps its old epoch.
        return followed, self._led_in[node.folder]

    def server_state(self, node: Node, topic: str) -> tuple[Any, Status]:
        """Return a server's answer to INFO REPLICATION, and how much of the topic it holds."""
        with kept(node.name, lambda: server_of(node)) as server:
            return server.info("replication"), topic_status(server, topic, is_list=_has_list(node))

    def replica(self, node: Node, topic: str) -> list[tuple[int, bytes]]:
        with server_of(node, socket_timeout=60) as server:
            if _has_list(node):
                return list(enumerate(jobs_of(server, topic)))
            return messages(server.xrange(topic))

    def begin_checkpoint(self, node: Node) -> str:
        """Without an append-only file, a server uses its disk only for snapshots."""
        values = node.settings.resolved(DECLARED)
        if values.has("appendonly", "yes") or values.has("save", ""):
            return ""
        with server_of(node) as server:
            server.bgsave()
        return "a snapshot"

    def load_features(self, settings: Settings) -> list[str]:
        return [] if uses_list(settings.resolved(DECLARED)) else ["send_batch", "poison_share"]

    def client_departures(self, settings: Settings, timeout_s: float) -> dict[str, tuple[object, object]]:
        values = settings.resolved(DECLARED)
        options = fixed_options()
        if settings.group and not uses_list(values):
            options["count"] = (values["client.count"], "no limit")
        return options

    def aging_signs(self, settings: Settings) -> dict[str, AgingSign]:
        """Return the file that shows the age of a server's store: a rewritten append-only file, or else a snapshot.

        A rewrite of the append-only file goes on in a new one, which before Redis 7 replaces it. Snapshots come by
        `begin_checkpoint`.
        """
        values = settings.resolved(DECLARED)
        if values.has("appendonly", "yes"):
            small = {"auto-aof-rewrite-min-size": str(SMALL_AOF_BYTES)}
            has_one_file = self.release(settings) < REDIS_7
            files = "**/appendonly.aof" if has_one_file else "**/appendonly*.incr.aof"
            return {ROLLED_FILE: AgingSign(files, small, file_bytes=SMALL_AOF_BYTES, is_replaced=has_one_file)}
        return {} if values.has("save", "") else {CHECKPOINT: AgingSign("**/dump.rdb")}

    def release(self, settings: Settings) -> tuple[int, ...]:
        """Return the numbers of the version with which the servers begin."""
        return version_numbers(settings.version or SERVER.default_version)

    def version(self, node: Node) -> str:
        is_sentinel = node.role == "sentinel" and not node.access
        connection = connect(node.address, SENTINEL_PORT) if is_sentinel else server_of(node)
        with connection as server:
            info = server.info("server")
        return str(info.get("valkey_version") or f"(Redis {info['redis_version']})")

    def why_unsupported(self, version: str, next_version: str) -> str:
        return why_unsupported(version, next_version)

    def step_down(self, node: Node, topic: str) -> None:
        link, master_name = self.sentinel_link(node)
        with link, server_of(node) as server:
            begin_failover(link, master_name, server)

    def hand_over(self, leader: Node, node: Node, topic: str) -> None:
        link, master_name = self.sentinel_link(leader)
        with link, server_of(leader) as master, server_of(node) as replica:
            fail_over_to(link, master_name, master, replica, (node.address, PORT))

    def sentinel_link(self, node: Node) -> tuple[Any, str]:
        """Return a client of a Sentinel that does not end with this node, and its name for the master."""
        other_sentinel = next(address for address in sentinels_of(node) if address != node.address)
        return connect(other_sentinel, SENTINEL_PORT), "lab"

    def read_settings(self, node: Node, topic: str) -> dict[str, str]:
        return reported_settings(node)

    def client(self, nodes: Sequence[Node]) -> Client | ListClient:
        kind = ListClient if _has_list(nodes[0]) else Client
        master = self.master_for(nodes[0])
        return kind(master, nodes[0].settings.resolved(DECLARED), PORT, **login_of(nodes[0], master))

    def master_for(self, node: Node) -> str:
        """Return the address of the master that a Sentinel names. One beside a server is that of this node; of
        Sentinels with hosts of their own the next is asked if one does not answer."""
        if not node.roles["sentinel"]:
            return str(master_at(node.address)["ip"])
        sentinels = sentinels_of(node)
        first = list(node.peers).index(node.name) % len(sentinels)
        for address in (*sentinels[first:], *sentinels[:first]):
            with contextlib.suppress(redis.RedisError):
                return str(master_at(address, timeout_s=0.5)["ip"])
        raise ConnectionError("no Sentinel answers")

    def consumer(
        self, nodes: Sequence[Node], topic: str, group: str, name: str
    ) -> Consumer | PoppingWorker | MovingWorker:
        server = self.client(nodes).server
        values = nodes[0].settings.resolved(DECLARED)
        if values.has(RECEIVE, BRPOP):
            return PoppingWorker(server, topic)
        if values.has(RECEIVE, BLMOVE):
            return MovingWorker(server, topic, name, number(values, "min-idle-time"))
        consumer = Consumer(server, topic, group, name, values)
        try:
            server.xgroup_create(topic, group, id="0", mkstream=True)
            consumer.has_created_group = True
        except redis.RedisError as error:
            if "BUSYGROUP" not in str(error):  # that one means that the group exists
                server.close()
                raise
        return consumer


class WithoutSentinels(System):
    """The lab promotes a replica as an operator would. New connections then go to that one, as after a change of DNS,
    and open ones stay where they are."""

    election_s = None
    step_down = None  # type: ignore[assignment]
    hand_over = None  # type: ignore[assignment]

    def promote(self, node: Node, topic: str) -> None:
        masters = [*masters_in(node.folder), node.address]
        for name, address in node.peers.items():
            write_role(node.folder.with_name(name), address, PORT, masters)
        with server_of(node) as server:
            server.execute_command("REPLICAOF", "NO", "ONE")

    def status(self, node: Node, topic: str) -> Status:
        """The epoch of a master is the number of its last promotion."""
        replication, held = self.server_state(node, topic)
        epochs = {master: epoch for epoch, master in enumerate(masters_in(node.folder))}
        named = replication.get("master_host", node.address)
        return replace(held, leader=_followed(node, replication), term=epochs.get(named, 0))

    def master_for(self, node: Node) -> str:
        """Return the address of the server that was promoted last."""
        return masters_in(node.folder)[-1]


def _followed(node: Node, replication: Mapping[str, str]) -> str | None:
    """Return the address of a server's master, which may be itself; None while its link is down."""
    if replication["role"] == "master":
        return node.address
    return replication["master_host"] if replication["master_link_status"] == "up" else None


def _has_list(node: Node) -> bool:
    return uses_list(node.settings.resolved(DECLARED))
