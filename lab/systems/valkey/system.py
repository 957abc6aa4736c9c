"""Valkey streams: a master, its replicas and Sentinels. The client library is redis-py.

A Sentinel runs beside each server, unless the plan has `roles = {sentinel = 3}`. The table [broker] takes the settings
of valkey.conf and those of sentinel.conf for a master; the Sentinels' other settings begin with "sentinel.". The table
[client] takes `wait`, `maxlen` for XADD, the arguments of redis.Redis, and for consumers `noack`, `count` and
`min-idle-time`.
"""

import contextlib
import inspect
import json
import re
import shutil
from collections.abc import Iterator, Mapping, Sequence
from difflib import get_close_matches
from pathlib import Path
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from lab.systems.files.api import (
    Delivery,
    Limit,
    NeverComplete,
    Node,
    NotStored,
    Program,
    Promise,
    Role,
    Settings,
    Status,
    Stored,
    Words,
)
from lab.systems.programs import Habit, ProgramGuide
from lab.systems.servers import server_folder
from lab.systems.valkey import programs
from lab.systems.versions import version_numbers

PORT, SENTINEL_PORT, PING = 6379, 26379, b"PING\r\n"
VOTES_S = 23.0  # for a failover, after the Sentinels have given up the master
SENTINEL_SETTINGS = ("quorum", "down-after-milliseconds", "failover-timeout", "parallel-syncs",
                     "master-reboot-down-after-period", "notification-script", "client-reconfig-script")  # fmt: skip
RESERVED = {  # the settings that the lab must set itself, or that would lock it out
    "server": "bind port dir replicaof slaveof daemonize protected-mode include requirepass cluster-enabled",
    "sentinel": "monitor",
    "client": "host port db retry connection_pool unix_socket_path decode_responses protocol",
}
CONSUMER_SETTINGS = {  # with their defaults
    "noack": "false",  # true: a message counts as acknowledged when it is delivered
    "count": "10",  # how many messages a consumer takes at once
    "min-idle-time": "5000",  # milliseconds after which a consumer claims what another has not acknowledged
}
VENDOR_ADVICE = {
    "appendfsync": "Valkey's sample file recommends everysec, and calls always very slow.",
    **dict.fromkeys(
        ("wait", "client.wait"),
        "No file has this setting: producers call WAIT after each XADD. Valkey's manual warns that a failover may lose "
        "a message even then.",
    ),
}
NOT_THE_VENDORS = ("appendonly", "save", "repl-diskless-sync-delay", "down-after-milliseconds", "failover-timeout")
"""The settings for which `System.settings` has another value than the vendor."""
REDIS = "redis-"  # in front of a version, for Redis in place of Valkey
PAUSE_MS = 30_000
UNITS = {"k": 10**3, "kb": 2**10, "m": 10**6, "mb": 2**20, "g": 10**9, "gb": 2**30, "b": 1}


class System:
    name = "Valkey"
    words = Words(leader="master", follower="replica", term="epoch", topic="stream", queue="stream")
    roles = (Role("broker"), Role("sentinel", after=["broker"]))
    election_s = 2 + VOTES_S  # with the timers below; promise() follows those of the plan
    other_settings = True
    settings: Mapping[str, str] = {
        "appendonly": "yes",
        "appendfsync": "everysec",
        "save": "",
        "min-replicas-to-write": "0",
        "min-replicas-max-lag": "10",
        "repl-diskless-sync-delay": "0",
        "repl-timeout": "60",
        "down-after-milliseconds": "2000",
        "failover-timeout": "5000",
        "wait": "0",  # of the client: after each message, WAIT for so many replicas
    }

    def __init__(self) -> None:
        self._led_in: dict[
            Path, int
        ] = {}  # by the folder of each master: the last epoch in which its Sentinel named it

    def promise(self, settings: Settings, node_count: int) -> Promise:
        server, sentinel, client = tables(settings)
        replicas, sentinels = number(client, "wait"), settings.roles["sentinel"] or node_count
        if replicas >= node_count:
            raise ValueError(f"wait={replicas}: {node_count} nodes have {node_count - 1} replicas to wait for")
        connected = number(server, "min-replicas-to-write") if number(server, "min-replicas-max-lag") else 0
        if connected >= node_count:
            raise ValueError(f"min-replicas-to-write={connected}: {node_count} nodes have {node_count - 1} replicas")
        voters = max(sentinels // 2 + 1, number(sentinel, "quorum") if "quorum" in sentinel else 0)
        if voters > sentinels:
            raise ValueError(f"quorum={voters}: there are only {sentinels} Sentinels")
        stall_s = failover_s(sentinel)
        if replicas or connected:  # after a cut, TCP may wait for half of repl-timeout before it sends again
            stall_s = max(stall_s, number(server, "repl-timeout") / 2) + number(server, "repl-diskless-sync-delay")
        # No single replica is enough, since the Sentinels promote none that was disconnected for long.
        needs = {"replica": max(node_count // 2, replicas, connected) + 1}
        voter_role = "sentinel" if settings.roles["sentinel"] else "replica"
        to_sync = {"appendonly": "yes", "appendfsync": "always", "no-appendfsync-on-rewrite": "no"}
        to_sync = {name: value for name, value in to_sync.items() if server.get(name, value).lower() != value}
        if client["noack"] not in ("true", "false") or not number(client, "count"):
            raise ValueError("write true or false for noack, and at least 1 for count")
        table = "" if "noack" in settings else "client."
        return Promise(
            copies=1 + replicas,
            synced=not to_sync and not replicas,  # WAIT does not wait for a replica's disk
            # With everysec, Valkey postpones writes for up to 2 s while a sync is under way.
            written="appendonly" not in to_sync and server.get("appendfsync", "everysec").lower() != "everysec",
            to_sync=to_sync or {"appendfsync": "always"},
            to_copy={"client.wait" if "client.wait" in settings else "wait": str(node_count - 1)},
            needs=needs | {voter_role: max(voters, needs.get(voter_role, 0))},
            stall_s=stall_s,
            election_s=max(self.election_s or 0.0, number(sentinel, "down-after-milliseconds") / 1000 + VOTES_S),
            successor="any",
            vendor_advice=VENDOR_ADVICE,
            redelivery_s=number(client, "min-idle-time") / 1000 + 1,
            to_acknowledge_late={f"{table}noack": "false"} if client["noack"] == "true" else {},
            limits=[Limit(f"maxlen={client['maxlen']}", number(client, "maxlen"))] if "maxlen" in client else [],
            to_stop_eviction={"maxmemory-policy": "noeviction"} if may_evict(server) else {},
        )

    def program(self, node: Node) -> Program:
        installed = None if node.version else shutil.which("valkey-server") or shutil.which("redis-server")
        name, version = (
            ("redis", node.version.removeprefix(REDIS)) if is_redis(node.version) else ("valkey", node.version)
        )
        binary = Path(installed or server_folder(name, version) / "bin" / f"{name}-server")
        server, sentinel, _ = tables(node.settings)
        for name in server.keys() - self.settings.keys():
            if f"{name}\0".encode() not in binary.read_bytes():  # the program contains the names of its settings
                words = re.findall(r"(?<=\0)[a-z][a-z-]{3,}(?=\0)", binary.read_bytes().decode("latin-1"))
                usual = [*self.settings, *SENTINEL_SETTINGS, *CONSUMER_SETTINGS, "maxmemory", "maxmemory-policy"]
                hint = similar(name, usual, 0.75) or similar(name, words, 0.8)
                raise ValueError(f"Valkey has no setting {name!r}{hint}")
        first, common = next(iter(node.roles["broker"].values())), [f"bind {node.address}", "protected-mode no"]
        server_lines = [*common, f"dir {json.dumps(str(node.store), ensure_ascii=False)}"]
        server_lines += [f"{name} {value or json.dumps('')}" for name, value in server.items()]
        server_lines += [] if node.address == first else [f"replicaof {first} {PORT}"]
        quorum = sentinel.pop("quorum", len(sentinels_of(node)) // 2 + 1)
        sentinel_lines = [*common, f"sentinel monitor lab {first} {PORT} {quorum}"]
        for name, value in sentinel.items():
            sentinel_lines.append(f"sentinel {name} {'lab ' if name in SENTINEL_SETTINGS else ''}{value}")
        if node.role == "sentinel":  # its configuration file is also its data, so it belongs into the store
            first_state, state = written(node.folder / "sentinel.conf", sentinel_lines), node.store / "sentinel.conf"
            copy: list[str | Path] = ["sh", "-c", '[ -s "$1" ] || cp "$0" "$1"', first_state, state]
            return Program([binary, state, "--sentinel"], SENTINEL_PORT, PING, before=[copy])
        argv = [binary, written(node.folder / "valkey.conf", server_lines)]
        # Without an append-only file the store may stay empty, and then nothing would show that it was destroyed.
        mark: list[str | Path] = ["sh", "-c", 'touch "$0" || true', node.store / "started"]
        before = [] if server["appendonly"].lower() == "yes" else [mark]
        if node.roles["sentinel"]:
            return Program(argv, PORT, PING, before=before)
        state = written(node.folder / "sentinel.conf", sentinel_lines)
        return Program(argv, PORT, PING, before=before, beside=[[binary, state, "--sentinel"]])

    def create(self, node: Node, topic: str) -> None:
        """A stream begins with its first message; but no failover works before the Sentinels know all nodes."""
        for address in (sentinels := sentinels_of(node)):
            master = master_at(address)
            if master["num-slaves"] < len(node.peers) - 1 or master["num-other-sentinels"] < len(sentinels) - 1:
                raise RuntimeError(f"the Sentinel at {address} does not know all nodes yet")

    def delete_topics(self, node: Node) -> None:
        """Delete all keys, and wait until the replicas have done so."""
        if tables(node.settings)[0]["appendonly"].lower() != "yes":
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
        changed = {name: System.settings[name] for name in NOT_THE_VENDORS} | {"protected-mode": "no"}
        for key in nodes[0].settings.given:
            changed.pop(name_of(key), None)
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

    def version(self, node: Node) -> str:
        is_sentinel = node.role == "sentinel" and not node.access
        with connect(node.address, SENTINEL_PORT) if is_sentinel else server_of(node) as server:
            info = server.info("server")
        return str(info.get("valkey_version") or f"(Redis {info['redis_version']})")

    def why_unsupported(self, version: str, next_version: str) -> str:
        if is_redis(next_version) and not is_redis(version):
            return "Valkey supports no way back to Redis."
        is_newer = is_redis(version) and version_numbers(version) >= (7, 4)
        return "Valkey reads the data of Redis only up to 7.2." if is_newer and not is_redis(next_version) else ""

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
        """Return what the server and a Sentinel report; a value that only has other units is returned as given."""
        with connect(node.address, PORT) as server:
            reported = master_at(sentinels_of(node)[0]) | server.config_get(*tables(node.settings)[0])
        reported.pop("notify-keyspace-events", None)  # its letters are reported in another order
        values = {key: str(reported[name]) for key in node.settings if (name := name_of(key)) in reported}
        return {key: node.settings[key] if means(node.settings[key], value) else value for key, value in values.items()}

    def client(self, nodes: Sequence[Node]) -> "Client":
        """Connect to the master that a Sentinel names. One beside a server is that of the first node; of Sentinels
        with hosts of their own the next is asked if one does not answer."""
        node, options = nodes[0], tables(nodes[0].settings)[2]
        if not node.roles["sentinel"]:
            return Client(master_at(node.address)["ip"], options)
        sentinels = sentinels_of(node)
        first = list(node.peers).index(node.name) % len(sentinels)
        for address in (*sentinels[first:], *sentinels[:first]):
            try:
                master = master_at(address, timeout_s=0.5)["ip"]
            except redis.RedisError:
                continue
            return Client(master, options)
        raise ConnectionError("no Sentinel answers")

    def consumer(self, nodes: Sequence[Node], topic: str, group: str, name: str) -> "Consumer":
        server = self.client(nodes).server
        try:
            server.xgroup_create(topic, group, id="0", mkstream=True)
        except redis.RedisError as error:
            if "BUSYGROUP" not in str(error):  # that one means that the group exists
                server.close()
                raise
        return Consumer(server, topic, group, name, tables(nodes[0].settings)[2])


class Consumer:
    """A member of a group. The server never delivers a message again by itself, so members claim the idle ones."""

    def __init__(self, server: Any, topic: str, group: str, name: str, options: Mapping[str, str]) -> None:
        self.server, self.topic, self.group, self.name = server, topic, group, name
        self.count, self.idle_ms = number(options, "count"), number(options, "min-idle-time")
        self.noack = options["noack"] == "true"

    def receive(self, timeout_s: float) -> list[Delivery]:
        entries = self.server.xautoclaim(self.topic, self.group, self.name, self.idle_ms, count=self.count)[1]
        if not entries:
            block_ms = max(1, min(int(timeout_s * 1000), 500))  # 0 would mean for ever, and the socket has a timeout
            streams = self.server.xreadgroup(self.group, self.name, {self.topic: ">"}, self.count, block_ms, self.noack)
            entries = streams[0][1] if streams else []
        return [Delivery(body, position=position) for position, body in messages(entries)]

    def acknowledge(self, delivery: Delivery) -> None:
        if not self.noack:
            self.server.xack(self.topic, self.group, f"0-{delivery.position}")

    def close(self) -> None:
        """Only disconnect: XGROUP DELCONSUMER would drop the messages that this member has not acknowledged."""
        self.server.close()


class Client:
    def __init__(self, master: str, options: Mapping[str, str], port: int = PORT, **login: str) -> None:
        arguments = {name: argument(value) for name, value in options.items() if name not in CONSUMER_SETTINGS}
        self.replicas = arguments.pop("wait")
        self.trimming = {"maxlen": arguments.pop("maxlen"), "approximate": False} if "maxlen" in arguments else {}
        self.server = connect(master, port, **(login | arguments))
        if self.server.role()[0] != b"master":
            self.server.close()
            raise RuntimeError(f"{master} is not a master")

    def send(self, topic: str, body: bytes, timeout_s: float) -> int:
        commands = self.server.pipeline(transaction=False)  # WAIT counts what was written on its own connection
        self.add(commands, topic, body)
        return position_of(self.confirmed_id(commands, timeout_s))

    def publish(self, topic: str, body: bytes, keys: Sequence[str], timeout_s: float) -> tuple[int, None]:
        """The keys become further fields, and the server chooses the id."""
        fields = {"body": body} | {f"key-{number}": key for number, key in enumerate(keys, 1)}
        self.confirmed_id(self.server.pipeline(transaction=False).xadd(topic, fields, **self.trimming), timeout_s)
        return 0, None

    def confirmed_id(self, commands: Any, timeout_s: float) -> Any:
        """Execute an XADD, and return the entry's id when enough replicas have it."""
        if self.replicas:
            commands.wait(self.replicas, int(timeout_s * 1000))
        name, *confirmed = commands.execute(raise_on_error=False)
        if isinstance(name, redis.ReadOnlyError) or "NOREPLICAS" in str(name):
            raise NotStored(str(name))
        if isinstance(name, Exception):
            raise name
        if confirmed and not (isinstance(confirmed[0], int) and confirmed[0] >= self.replicas):
            raise TimeoutError(f"WAIT {self.replicas} was answered with {confirmed[0]}")
        return name

    def add(self, commands: Any, topic: str, body: bytes) -> None:
        commands.xadd(topic, {"body": body}, id="0-*", **self.trimming)  # such ids number the messages from 1 on

    def ends(self, topic: str) -> tuple[int, int]:
        last = self.server.xrevrange(topic, count=1)
        return 1, position_of(last[0][0]) + 1 if last else 1

    def read(self, topic: str, position: int, limit: int) -> list[tuple[int, bytes]]:
        return messages(self.server.xrange(topic, min=f"0-{position}", count=limit))

    def stored(self, topic: str) -> Iterator[Stored]:
        """Yield the entries of a stream with any ids and fields. The keys are the id and the values; the body is the
        only field, the field "body", or else a line NAME=VALUE for each field."""
        start, count = b"-", 0
        if (kind := self.server.type(topic)) != b"stream" and (databases := self.server.info("keyspace")):
            other = f"{topic} is a {kind.decode()}" if kind != b"none" else f"db0 has no stream {topic}"
            names = [name.decode(errors="replace") for name in self.server.scan_iter(count=10_000, _type="stream")]
            streams = f"; db0 has the streams {', '.join(sorted(names)[:5])}" if names else ""
            raise NeverComplete(
                f"the lab reads only streams, {other}, and there are other keys in {', '.join(databases)}{streams}"
            )
        while entries := self.server.xrange(topic, min=start, count=1000):
            for name, fields in entries:
                lines = b"\n".join(b"=".join(field) for field in fields.items())
                body = next(iter(fields.values())) if len(fields) == 1 else fields.get(b"body", lines)
                count += 1
                yield Stored(body, [key.decode(errors="replace") for key in (name, *fields.values())], position=count)
            start = b"(" + entries[-1][0]
        stream = stream_info(self.server, topic)
        if removed := stream["entries-added"] - stream["length"]:
            raise NeverComplete(f"a client has trimmed or deleted {removed} entries of {topic}")
        if evicted := evicted_keys(self.server):
            raise NeverComplete(f"the server has evicted {evicted} key(s) by its maxmemory-policy, perhaps {topic}")

    def close(self) -> None:
        self.server.close()


def tables(settings: Settings) -> tuple[dict[str, str], dict[str, str], dict[str, str]]:
    """Return the settings of the server, the Sentinel and the client. Raises ValueError for one that cannot work."""
    parts: dict[str, dict[str, str]] = {"server": {}, "sentinel": {}, "client": dict(CONSUMER_SETTINGS)}
    own = ("wait", "maxlen", *CONSUMER_SETTINGS)  # the settings of the client that redis.Redis does not take
    for key in sorted(settings, key=lambda key: key in settings.given):  # the plan's own spelling comes last, and wins
        name, value = name_of(key), settings[key]
        usual = "client" if name in own else "sentinel" if name in SENTINEL_SETTINGS else "server"
        part = key.partition(".")[0] if key.startswith(("topic.", "client.", "sentinel.")) else usual
        if part == "topic":
            raise ValueError(f"{key}: a stream has no settings; client.maxlen trims it")
        if name in RESERVED[part].split() or not f"{name}{value}".isprintable():
            raise ValueError(f"{key}={value!r}: the lab cannot run Valkey with this setting")
        if part == "client" and name not in (known := (*own, *inspect.signature(redis.Redis.__init__).parameters)):
            raise ValueError(f"{key}: redis.Redis has no such argument{similar(name, known)}")
        if part == "sentinel" and name not in SENTINEL_SETTINGS and (hint := similar(name, SENTINEL_SETTINGS, 0.8)):
            raise ValueError(f"a Sentinel has no setting {name!r}{hint}")
        parts[part][name] = value if part == "client" else {"true": "yes", "false": "no"}.get(value.lower(), value)
    return parts["server"], parts["sentinel"], parts["client"]


def similar(name: str, known: Sequence[str], cutoff: float = 0.6) -> str:
    return "".join(f"; did you mean {one}?" for one in get_close_matches(name, known, 1, cutoff))


def is_redis(version: str) -> bool:
    return version.startswith(REDIS)


def may_evict(server: Mapping[str, str]) -> bool:
    """Return whether a server that lacks memory deletes keys without a time to live, and so whole streams."""
    return server.get("maxmemory-policy", "").lower().startswith("allkeys-")


def evicted_keys(server: Any) -> int:
    """Return how many keys a server has evicted since its start, if streams may be among them."""
    is_at_risk = may_evict({"maxmemory-policy": server.info("memory").get("maxmemory_policy", "")})
    return int(server.info("stats")["evicted_keys"]) if is_at_risk else 0


def failover_s(sentinel: Mapping[str, str]) -> float:
    """Return how long a failover may take. A Sentinel repeats a vote after twice the failover-timeout, and two votes
    may have no winner."""
    return (number(sentinel, "down-after-milliseconds") + 4 * number(sentinel, "failover-timeout")) / 1000 + 3


def name_of(key: str) -> str:
    """Return the name of a setting without its table, and in today's spelling."""
    return re.sub(r"^(client|sentinel)\.", "", key.lower()).replace("min-slaves-", "min-replicas-")


def number(table: Mapping[str, str], name: str) -> int:
    if not table[name].isdecimal():
        raise ValueError(f"{name}={table[name]}: write a whole number")
    return int(table[name])


def argument(value: str) -> Any:
    with contextlib.suppress(ValueError):
        return json.loads(value)
    return value


def means(given: str, reported: str) -> bool:
    """Return whether CONFIG GET reports what was given. It counts in bytes, and adds the other classes of clients to
    the limits of one."""

    def plain(value: str) -> str:
        value = re.sub(r"\b(\d+)([kmg]b?|b)\b", lambda size: str(int(size[1]) * UNITS[size[2]]), value.lower())
        synonyms = {"true": "yes", "false": "no", "slave": "replica"}
        return " ".join(synonyms.get(word, word) for word in value.replace('"', "").split())

    return plain(given) == plain(reported) or (" " in plain(given) and f" {plain(given)} " in f" {plain(reported)} ")


def written(path: Path, lines: Sequence[str]) -> Path:
    """Write a configuration file. Valkey rewrites it at each failover, and it must stay so; therefore an existing one
    only gets the settings that have changed since the last call, as from an operator's editor."""
    given = path.with_name(f"{path.name}.given")
    before = given.read_text().splitlines() if given.exists() else []
    changed = {setting_of(line) for line in set(before) ^ set(lines)}
    if changed:
        kept = [line for line in path.read_text().splitlines() if setting_of(line) not in changed] if before else []
        path.write_text("".join(f"{line}\n" for line in (*kept, *(one for one in lines if setting_of(one) in changed))))
        given.write_text("".join(f"{line}\n" for line in lines))
    return path


def setting_of(line: str) -> tuple[str, ...]:
    """Return the words with which a line of a configuration file names its setting."""
    words = line.split()
    return tuple(words[: 2 if words[:1] == ["sentinel"] else 1])


def sentinels_of(node: Node) -> list[str]:
    return list((node.roles["sentinel"] or node.roles["broker"]).values())


def master_at(address: str, timeout_s: float = 2) -> Any:
    """Return what the Sentinel at an address knows of the master."""
    timeouts = {"socket_timeout": timeout_s, "socket_connect_timeout": min(timeout_s, 1)}
    with connect(address, SENTINEL_PORT, **timeouts) as sentinel:
        return sentinel.sentinel_master("lab")


def is_failing_over(master: Mapping[str, Any]) -> bool:
    """Return whether a Sentinel carries out a failover. It then reports the new epoch with the old master's address."""
    return "failover_in_progress" in master.get("flags", "")


def server_of(node: Node, **arguments: Any) -> Any:
    return connect(node.address, node.access.get("port", PORT), **node.access.get("login", {}), **arguments)


def connect(address: str, port: int, **arguments: Any) -> Any:
    """Return a client without the library's own retries, which could send a message twice."""
    arguments = {"socket_timeout": 2, "socket_connect_timeout": 1} | arguments
    return redis.Redis(address, port, retry=Retry(NoBackoff(), 0), protocol=2, **arguments)


def stream_info(server: Any, topic: str) -> Any:
    try:
        info = server.xinfo_stream(topic) if server.exists(topic) else {"length": 0}
    except redis.ResponseError as error:
        if "WRONGTYPE" not in str(error):  # that one means that a program keeps something else under this name
            raise
        info = {"length": 0}
    return {"entries-added": info["length"]} | info  # before Redis 7.0 there is no such count


def messages(entries: Any) -> list[tuple[int, bytes]]:
    return [(position_of(name), fields[b"body"]) for name, fields in entries]


def position_of(name: bytes) -> int:
    return int(name.partition(b"-")[2])
