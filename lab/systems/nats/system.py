"""NATS JetStream: a stream with file storage and a replica on every node. The client library is nats-py.

The table [broker] takes the settings of the server's configuration file, such as `max_payload`, "jetstream.max_mem" or
"cluster.pool_size". [topic] takes those of a stream as the JetStream API spells them, and [client] the arguments of
nats.connect, those in SEND_SETTINGS, and for the durable pull consumer those in CONSUMER_SETTINGS.
"""

import asyncio
import contextlib
import hashlib
import inspect
import json
import re
import struct
import subprocess
import urllib.error
import urllib.request
from collections.abc import Iterable, Iterator, Mapping, Sequence
from difflib import get_close_matches
from pathlib import Path
from typing import Any

import nats
import nats.js.errors
from nats.aio.client import Client as Connection

from lab.systems.files.api import (
    Delivery,
    Limit,
    NeverComplete,
    Node,
    NoSuchTopic,
    NotStored,
    Program,
    Promise,
    Settings,
    Status,
    Stored,
    Words,
)
from lab.systems.nats import programs
from lab.systems.programs import Habit, ProgramGuide
from lab.systems.servers import server_folder
from lab.systems.versions import version_numbers

JETSTREAM_SETTINGS = ("sync_interval", "max_file_store", "max_memory_store", "max_outstanding_catchup")
"""These may be written without "jetstream." in front."""
RESERVED = (  # the settings that the lab must set itself
    "server_name listen host port http http_port jetstream cluster jetstream.store_dir cluster.name cluster.listen "
    "cluster.routes topic.name client.servers"
)
USUAL_OF_SERVER = (
    "max_payload max_pending max_connections max_control_line max_subscriptions ping_interval ping_max write_deadline "
    "lame_duck_duration cluster.pool_size cluster.compression cluster.connect_retries debug trace"
)
USUAL_OF_STREAM = (
    "num_replicas storage retention discard discard_new_per_subject duplicate_window compression persist_mode subjects "
    "max_consumers max_msgs max_bytes max_age max_msgs_per_subject max_msg_size deny_delete deny_purge description "
    "allow_direct allow_rollup_hdrs allow_msg_ttl allow_msg_counter allow_msg_schedules allow_atomic mirror_direct"
)
NANOSECONDS = {"ms": 10**6, "s": 10**9, "m": 60 * 10**9, "h": 3600 * 10**9}
BYTES = {"K": 10**3, "KB": 2**10, "M": 10**6, "MB": 2**20, "G": 10**9, "GB": 2**30}
FILE_STORE = "2GB"
ON_ALL_SERVERS = "NATS chooses where a replica goes, so the stream must have one on every server"
BATCH = 256
STEP_DOWNS = 12
DELETIONS = 20  # attempts to delete the streams while leaders are elected
REMOVAL_S = 0.5  # until the servers have usually applied a removal
SYSTEM_LOGIN = {"user": "operator", "password": "brokerlab"}  # of the system account, which alone may remove a server
RECORD_HEAD = struct.Struct("<IQQH")  # of a stored message: length, sequence number, time, length of the subject
CHECKSUM_BYTES = 8
MESSAGE_ID_BYTES = 95  # of the headers of a stored message with the lab's Nats-Msg-Id, and of their length
HAS_HEADERS, TOMBSTONE, ERASED = 1 << 31, 1 << 62, 1 << 63  # flags in the length and in the sequence number
SEND_SETTINGS = {
    "retries": 0,  # further attempts of a send; all attempts share the plan's operation_timeout
    "message_ids": False,  # the header Nats-Msg-Id, by which a stream knows a message within its duplicate_window
}
CONSUMER_SETTINGS = {  # with NATS' defaults; `batch` is how many messages a member fetches at once
    "ack_policy": "explicit", "ack_wait": 30 * 10**9, "max_deliver": -1, "max_ack_pending": 0, "deliver_policy": "all",
    "batch": 10,
}  # fmt: skip


class System:
    name = "NATS"
    words = Words(topic="stream", queue="stream", position="sequence number")
    election_s = 15.0  # followers wait for 4 to 9 s, and a vote may fail once
    other_settings = True
    settings: Mapping[str, str] = {"sync_interval": "2m"}
    message_files = "jetstream/*/streams/**/*.blk"  # the Raft log has the messages, too

    def promise(self, settings: Settings, node_count: int) -> Promise:
        stream, interval = stream_settings(settings, node_count), spelled(settings)["jetstream.sync_interval"]
        replicas = stream["num_replicas"]
        if replicas not in range(1, min(node_count, 5) + 1):
            raise ValueError(f"topic.num_replicas={replicas}: a stream has 1 to {min(node_count, 5)} replicas here")
        version = version_numbers(settings.version) or (2, 12)
        # Up to 2.10.22 the Raft log is not synced, whatever sync_interval says.
        can_sync = version > (2, 10, 22) or (replicas == 1 and version >= (2, 10))
        on_disk = {"storage": "file", "persist_mode": "default"}
        to_disk = {f"topic.{name}": value for name, value in on_disk.items() if stream.get(name, value) != value}
        sync_key = "jetstream.sync_interval" if "jetstream.sync_interval" in settings else "sync_interval"
        client = client_settings(settings)
        late = {name: CONSUMER_SETTINGS[name] for name in ("ack_policy", "max_deliver")}
        to_acknowledge_late = {f"client.{name}": str(value) for name, value in late.items() if client[name] != value}
        if stream.get("retention") == "workqueue" and (client["ack_policy"], client["deliver_policy"]) != (
            "explicit",
            "all",
        ):
            raise ValueError("a work queue needs client.ack_policy=explicit and client.deliver_policy=all")
        return Promise(
            replicas=replicas,
            copies=replicas // 2 + 1,
            synced=can_sync and interval == "always" and not to_disk,
            written=not to_disk,
            to_sync={sync_key: "always", **to_disk} if can_sync else {},
            vendor_advice={sync_key: "NATS' manual calls this the safest and the slowest setting."},
            to_copy={"topic.num_replicas": "3"} if replicas < 3 <= node_count else {},
            needs={"broker": node_count // 2 + 1} if replicas < node_count else {},  # for the metadata's Raft group
            reads_committed=True,  # the leader answers, from what a majority has
            redelivery_s=client["ack_wait"] / 10**9 + 1,
            to_acknowledge_late=to_acknowledge_late,
            to_keep_progress={} if client["deliver_policy"] == "all" else {"client.deliver_policy": "all"},
            consuming_removes=stream.get("retention", "limits") != "limits",
            resends=client["retries"] > 0 and not client["message_ids"],
            why_no_replica=why_unreadable(settings, stream),
            limits=limits_of(settings, stream),
        )

    def program(self, node: Node) -> Program:
        own = {"server_name": node.name, "listen": f"{node.address}:4222", "http": f"{node.address}:8222"}
        own["jetstream.store_dir"] = str(node.store)
        if len(node.peers) > 1:
            routes = json.dumps([f"nats://{peer}:6222" for peer in node.peers.values()])
            own |= {"cluster.name": "lab", "cluster.listen": f"{node.address}:6222", "cluster.routes": routes}
        if node.settings.members_change:
            own["accounts.$SYS.users"] = json.dumps([SYSTEM_LOGIN])
        settings = {"jetstream.max_file_store": FILE_STORE} | spelled(node.settings) | own
        if settings["jetstream.sync_interval"] == "2m":  # the default; version 2.9 has no such key
            del settings["jetstream.sync_interval"]
        servers = {key: value for key, value in settings.items() if not key.startswith(("topic.", "client."))}
        (node.folder / "nats.conf").write_text(configuration(servers))
        argv = [str(server_folder("nats", node.version) / "nats-server"), "-c", "nats.conf"]
        if node.settings.given:
            tested = subprocess.run([*argv, "-t"], cwd=node.folder, capture_output=True, text=True, timeout=30)
            if tested.returncode:
                unknown = re.findall(r'unknown field "([^"]+)"', tested.stderr)[:1]
                hint = "".join(similar(name, [*JETSTREAM_SETTINGS, *USUAL_OF_SERVER.split()]) for name in unknown)
                raise ValueError(f"NATS refuses the settings: {tested.stderr.strip()}{hint}")
        return Program(argv, 4222, b"PING\r\n")

    async def create(self, node: Node, topic: str) -> None:
        stream = {"name": topic, "subjects": [topic]} | stream_settings(node.settings, len(node.peers))
        await request(node, f"STREAM.CREATE.{topic}", stream, timeout_s=2)

    async def delete_topics(self, node: Node) -> None:
        """A stream's consumers are deleted with it. Buckets of keys and of objects are streams, too. After a failover,
        a stream without a leader may not confirm its deletion, and is in STREAM.NAMES but not in STREAM.LIST."""
        for _ in range(DELETIONS):
            try:
                if not (names := (await request(node, "STREAM.NAMES", {}, timeout_s=2))["streams"]):
                    return
                for name in names:
                    await request(node, f"STREAM.DELETE.{name}", None, timeout_s=2)
            except (TimeoutError, RuntimeError, nats.errors.NoRespondersError):
                await asyncio.sleep(1)
        raise TimeoutError("the cluster did not confirm that its streams are deleted")

    async def topics(self, node: Node) -> dict[str, str]:
        async with await connect(node) as connection:
            names = [str(stream.config.name) for stream in await connection.jetstream(timeout=3).streams_info()]
        return {name: "" for name in names if not name.startswith(("KV_", "OBJ_"))}  # those are buckets

    def guide(self, nodes: Sequence[Node]) -> ProgramGuide:
        addresses = [f"{node.address}:{node.access.get('port', 4222)}" for node in nodes]
        changed = {} if "max_file_store" in nodes[0].settings else {"jetstream.max_file_store": FILE_STORE}
        changed |= {"topic.num_replicas": str(min(len(nodes), 5))} if len(nodes) > 1 else {}
        return programs.guide(addresses, nodes[0].access.get("login", {}), changed)

    def habits(self, settings: Settings, sent: bytes, received: bytes) -> Iterator[Habit]:
        return programs.habits(sent, received, settings.topic, has_subjects="topic.subjects" in settings)

    def status(self, node: Node, topic: str) -> Status:
        report = monitoring(node, "jsz?streams=true&raft=true&config=true")
        if report.get("disabled") or has_write_error(node):
            return Status(None, gave_up=True)
        if (stream := stream_in(report, topic)) is None:
            if len(node.peers) > 1 and not report.get("meta_cluster", {}).get("leader"):
                return Status(None)  # it may still learn of the stream
            raise NoSuchTopic(topic)
        last, replicas = stream["state"]["last_seq"], stream["config"]["num_replicas"]
        if replicas == 1:
            return Status(node.name, end=last, members=[node.name], position=last + 1)
        term = 0
        if group := stream.get("stream_raft_group"):
            with contextlib.suppress(urllib.error.HTTPError):  # version 2.9 has no such page
                account = stream.get("account", "$G")
                term = monitoring(node, f"raftz?acc={account}&group={group}")[account][group]["term"]
        names = {node.name, *(replica["name"] for replica in stream["cluster"].get("replicas") or ())}
        # A server that was not heard yet has no name.
        members = [name for name in {**node.peers, **node.spares} if name in names]
        leader = stream["cluster"].get("leader")
        if names == {leader}:  # a node that has started and not yet joined the Raft group names itself
            leader = None
        return Status(leader, term, last, members if len(members) == replicas else [], position=last + 1)

    def replica(self, node: Node, topic: str) -> list[tuple[int, bytes]]:
        """Read the stream's files, since no request is certain to be answered by one chosen follower. They may still
        have messages outside of the range that the node reports."""
        state = self.stream_state(node, topic)
        folders = [account / "streams" / topic / "msgs" for account in self.streams_folder(node).iterdir()]
        (folder,) = [folder for folder in folders if folder.is_dir()]
        messages: dict[int, bytes] = {}
        for file in sorted(folder.glob("*.blk"), key=lambda file: int(file.stem)):
            for number, body in records(file.read_bytes()):
                if number & (TOMBSTONE | ERASED):
                    messages.pop(number & ~(TOMBSTONE | ERASED), None)
                else:
                    messages[number] = body
        held = range(max(1, state["first_seq"]), state["last_seq"] + 1)
        return sorted((number, body) for number, body in messages.items() if number in held)

    def stream_state(self, node: Node, topic: str) -> Any:
        """Return the range of sequence numbers that a node reports for its replica."""
        if (stream := stream_in(monitoring(node, "jsz?streams=true"), topic)) is None:
            raise LookupError(f"{node.name} does not have the stream {topic}")
        return stream["state"]

    def streams_folder(self, node: Node) -> Path:
        """Return the folder that has a folder for each account."""
        return node.store / "jetstream"

    def version(self, node: Node) -> str:
        return str(monitoring(node, "varz")["version"])

    def why_unsupported(self, version: str, next_version: str) -> str:
        present, following = version_numbers(version), version_numbers(next_version)
        is_too_old = present >= (2, 10) and following < (2, 9, 22)
        return "NATS supports going back from 2.10 only to 2.9.22 or later." if is_too_old else ""

    def read_settings(self, node: Node, topic: str) -> dict[str, object]:
        """Return what the monitoring pages tell; a value that only has other units is returned as given."""
        server = monitoring(node, "varz")
        jetstream = server["jetstream"]["config"]
        reported = {name: server[name] for name in ("max_payload", "max_connections", "max_pending", "ping_max")}
        reported |= {name: server[name] for name in ("max_control_line", "write_deadline", "ping_interval")}
        reported["jetstream.max_file_store"] = jetstream["max_storage"]
        reported["jetstream.max_memory_store"] = jetstream["max_memory"]
        if "pool_size" in server.get("cluster", {}):
            reported["cluster.pool_size"] = server["cluster"]["pool_size"]
        if "sync_interval" in jetstream:
            is_always = jetstream.get("sync_always")
            reported["jetstream.sync_interval"] = "always" if is_always else jetstream["sync_interval"]
        if stream := stream_in(monitoring(node, "jsz?streams=true&config=true"), topic):
            for name, value in stream_settings(node.settings, len(node.peers)).items():
                actual = stream["config"].get(name)
                is_default = not value or (actual is None and value in ("none", "default"))  # those are left out
                has_all = isinstance(value, dict) and isinstance(actual, dict) and value.items() <= actual.items()
                reported[f"topic.{name}"] = value if is_default or has_all else actual
        values = {key: reported[name] for key in node.settings if (name := full_name(key)) in reported}
        return {key: node.settings[key] if means(node.settings[key], one) else one for key, one in values.items()}

    async def hand_over(self, leader: Node, node: Node, topic: str) -> None:
        """Before version 2.11 no successor can be named, so leaders step down until this node is chosen."""
        subject = f"STREAM.LEADER.STEPDOWN.{topic}"
        try:
            await request(
                leader, subject, {"placement": {"preferred": node.access.get("server_name", node.name)}}, timeout_s=5
            )
        except RuntimeError as error:
            if str(error) != "bad request":
                raise
            for _ in range(STEP_DOWNS):
                if self.status(node, topic).leader == node.name:
                    break
                await request(leader, subject, {}, timeout_s=5)
                await asyncio.sleep(1)

    async def add_member(self, leader: Node, node: Node, topic: str) -> None:
        """Raise the number of replicas. NATS chooses the server, so the new one must be the only one without."""
        config, servers = stream_and_servers(leader, topic)
        if servers > config["num_replicas"] + 1:
            raise RuntimeError(ON_ALL_SERVERS)
        if node.name not in self.status(leader, topic).members:
            if servers <= config["num_replicas"]:
                raise RuntimeError(f"{node.name} has not joined the cluster")
            await request(leader, f"STREAM.UPDATE.{topic}", config | {"num_replicas": servers}, timeout_s=5)

    async def remove_member(self, leader: Node, node: Node, topic: str) -> None:
        """Remove the server from the cluster, and lower the number of replicas to those that remain."""
        config, servers = stream_and_servers(leader, topic)
        if servers > config["num_replicas"]:
            raise RuntimeError(ON_ALL_SERVERS)
        if not leader.settings.members_change:
            raise RuntimeError("only the system account may remove a server, and only a cluster with spares has one")
        if leader.name == node.name:
            await request(leader, f"STREAM.LEADER.STEPDOWN.{topic}", {}, timeout_s=5)
            raise RuntimeError(f"{node.name} was the leader")  # the lab asks the next one
        if servers == config["num_replicas"]:
            await request(leader, "SERVER.REMOVE", {"peer": node.name}, timeout_s=5, **SYSTEM_LOGIN)
            await asyncio.sleep(REMOVAL_S)
        if self.status(leader, topic).members:  # it names none as soon as a replica is missing
            raise RuntimeError(f"the stream still has a replica on {node.name}")
        await request(
            leader, f"STREAM.UPDATE.{topic}", config | {"num_replicas": config["num_replicas"] - 1}, timeout_s=5
        )

    async def client(self, nodes: Sequence[Node]) -> "Client":
        client = client_settings(nodes[0].settings)
        return Client(await connect_client(nodes[0]), client["retries"], client["message_ids"])

    async def consumer(self, nodes: Sequence[Node], topic: str, group: str, name: str) -> "Consumer":
        """Join a group, which is one durable consumer. The request to create it changes nothing if it exists."""
        client = client_settings(nodes[0].settings)
        config = {key: client[key] for key in CONSUMER_SETTINGS if key != "batch"} | {"durable_name": group}
        body = {"stream_name": topic, "config": config}
        await request(nodes[0], f"CONSUMER.DURABLE.CREATE.{topic}.{group}", body, timeout_s=3)
        connection = await connect_client(nodes[0])
        subscription = await connection.jetstream(timeout=2).pull_subscribe_bind(group, topic)
        return Consumer(connection, subscription, client["batch"], acknowledges=client["ack_policy"] != "none")


class Consumer:
    def __init__(self, connection: Connection, subscription: Any, batch: int, *, acknowledges: bool) -> None:
        self.connection, self.subscription = connection, subscription
        self.batch, self.acknowledges = batch, acknowledges

    async def receive(self, timeout_s: float) -> list[Delivery]:
        """A fetch also times out if no server answers, so the consumer's leader must confirm that nothing waits."""
        while True:
            with contextlib.suppress(TimeoutError):
                if messages := await self.subscription.fetch(self.batch, timeout_s):
                    return [Delivery(one.data, position=one.metadata.sequence.stream, receipt=one) for one in messages]
            if not (await self.subscription.consumer_info()).num_pending:
                return []

    async def acknowledge(self, delivery: Delivery) -> None:
        if self.acknowledges:
            await delivery.receipt.ack_sync(timeout=2)

    async def close(self) -> None:
        await self.connection.close()


class Client:
    def __init__(self, connection: Connection, retries: int = 0, message_ids: bool = False) -> None:
        self.connection, self.retries, self.message_ids = connection, retries, message_ids
        self.jetstream = connection.jetstream(timeout=5)

    async def send(self, topic: str, body: bytes, timeout_s: float) -> int:
        headers = {"Nats-Msg-Id": hashlib.sha256(body).hexdigest()} if self.message_ids else None
        attempt_s, failure = timeout_s / (self.retries + 1), None
        for retries_left in range(self.retries, -1, -1):
            try:
                return (await self.jetstream.publish(topic, body, timeout=attempt_s, headers=headers)).seq
            except TimeoutError as error:
                failure = error
            except nats.js.errors.NoStreamResponseError:
                await asyncio.sleep(attempt_s if retries_left else 0)
        raise failure or NotStored("no server listens for the stream")  # an attempt that timed out may be stored

    async def publish(self, topic: str, body: bytes, keys: Sequence[str], timeout_s: float) -> tuple[int, int]:
        """The keys become headers. None is Nats-Msg-Id, since the stream would drop a second message with that key."""
        headers = {f"Key-{number}": key for number, key in enumerate(keys, 1)}
        try:
            return 0, (await self.jetstream.publish(topic, body, timeout=timeout_s, headers=headers or None)).seq
        except nats.js.errors.NoStreamResponseError:
            raise NotStored("no server listens for the stream") from None

    async def ends(self, topic: str) -> tuple[int, int]:
        state = (await self.jetstream.stream_info(topic)).state
        return max(1, state.first_seq), state.last_seq + 1

    async def read(self, topic: str, position: int, limit: int) -> list[tuple[int, bytes]]:
        _, end = await self.ends(topic)
        for first in range(position, end, limit):
            if messages := await self.messages(topic, range(first, min(first + limit, end))):
                return [(message.seq, message.data or b"") for message in messages]
        return []

    async def stored(self, topic: str) -> list[Stored]:
        """Return the messages of all subjects of a stream. The keys are the subject and the values of the headers."""
        _, end = await self.ends(topic)
        stored = []
        for first in range(1, end, BATCH):
            for message in await self.messages(topic, range(first, min(first + BATCH, end))):
                keys = [message.subject, *(message.headers or {}).values()]
                stored.append(Stored(message.data or b"", keys, position=message.seq))
            if len(stored) < min(first + BATCH, end) - 1:
                raise NeverComplete("a consumer, a limit, a client or a repair has removed messages from the stream")
        return stored

    async def messages(self, topic: str, numbers: range) -> list[Any]:
        """Return the messages with these numbers. A gap counts only if it is still there after a leader has confirmed
        the end, since a new leader may not have applied its whole log yet."""
        messages = await asyncio.gather(*(self.message(topic, number) for number in numbers))
        if None in messages:
            if (await self.ends(topic))[1] < numbers.stop:
                raise LookupError(f"the end of {topic} has moved back")
            messages = await asyncio.gather(*(self.message(topic, number) for number in numbers))
        return [message for message in messages if message is not None]

    async def message(self, topic: str, number: int) -> Any:
        """Ask the stream's leader for one message; None if it answers that there is none."""
        try:
            return await self.jetstream.get_msg(topic, seq=number)
        except nats.js.errors.NotFoundError as error:
            if error.err_code != 10037:  # "no message found"; the stream itself may be missing, too
                raise
            return None

    async def close(self) -> None:
        await self.connection.close()


def full_name(key: str) -> str:
    """Return the name of a setting as the configuration file has it, whose keys the server reads in any case."""
    name = key if key.startswith(("topic.", "client.")) else key.lower()
    return f"jetstream.{name}" if name in JETSTREAM_SETTINGS else name


def similar(name: str, known: Iterable[str], cutoff: float = 0.6) -> str:
    return "".join(f"; did you mean {one}?" for one in get_close_matches(name, list(known), 1, cutoff))


def spelled(settings: Settings) -> dict[str, str]:
    """Return all settings by their full names. Raises ValueError for one that cannot work."""
    for key in settings.given:
        if key.lower() in RESERVED.split() or not re.fullmatch(r"[\w.-]+", key):
            raise ValueError(f"{key}: the lab cannot run NATS with this setting")
        if key == "jetstream.sync":
            raise ValueError(f"{key}: write sync_interval")
    known = {*inspect.signature(Connection.connect).parameters, *SEND_SETTINGS, *CONSUMER_SETTINGS}
    for name in settings.below("client").keys() - known:
        raise ValueError(f"client.{name}: nats.connect has no such argument{similar(name, known)}")
    for name in settings.below("topic").keys() - set(USUAL_OF_STREAM.split()):  # the server knows further ones
        if hint := similar(name, USUAL_OF_STREAM.split(), 0.8):
            raise ValueError(f"a stream has no setting {name!r}{hint}")
    full = {full_name(key): settings[key] for key in sorted(settings, key=lambda key: key in settings.given)}
    if full.get("jetstream.sync_interval", "").lower() == "always":
        full["jetstream.sync_interval"] = "always"
    return full


def stream_settings(settings: Settings, node_count: int) -> dict[str, Any]:
    given = {name: plain(value) for name, value in settings.below("topic").items()}
    return {"num_replicas": min(node_count, 5), "storage": "file"} | given


def limits_of(settings: Settings, stream: Mapping[str, Any]) -> list[Limit]:
    """Return the limits by which the stream removes old messages. With discard=new, a full stream refuses new ones."""
    overhead = RECORD_HEAD.size + len(settings.topic) + CHECKSUM_BYTES
    overhead += MESSAGE_ID_BYTES if client_settings(settings)["message_ids"] else 0
    discards_old = stream.get("discard") != "new"
    limits = []
    for name, amount in stream.items():
        if type(amount) is not int or amount <= 0:
            continue
        setting = f"topic.{name}={settings.get(f'topic.{name}')}"
        if name == "max_age":
            limits.append(Limit(setting, age_s=amount / 10**9))
        elif name == "max_bytes" and discards_old:
            limits.append(Limit(setting, size=amount, overhead=overhead))
        elif (name == "max_msgs" and discards_old) or (
            name == "max_msgs_per_subject" and not stream.get("discard_new_per_subject")
        ):
            limits.append(Limit(setting, messages=amount))
    return limits


def client_settings(settings: Settings) -> dict[str, Any]:
    """Return the settings of sends and consumers. Raises ValueError for a value that cannot work."""
    client: dict[str, Any] = SEND_SETTINGS | CONSUMER_SETTINGS
    choices = {"ack_policy": ("explicit", "all", "none"), "deliver_policy": ("all", "last", "new")}
    least = {"retries": 0, "ack_wait": 10**6, "max_deliver": -1, "max_ack_pending": -1, "batch": 1}
    for name, text in settings.below("client").items():
        value = plain(text)
        if name in least and (type(value) is not int or value < least[name]):
            expected = "a duration such as 5s" if name == "ack_wait" else f"a whole number from {least[name]} on"
            raise ValueError(f"client.{name}={text}: write {expected}")
        if text not in (allowed := (choices | {"message_ids": ("true", "false")}).get(name, (text,))):
            raise ValueError(f"client.{name}={text}: write {' or '.join(allowed)}")
        if name in client:
            client[name] = value
    return client


def plain(value: str) -> Any:
    """Return a setting as NATS' API takes it: JSON as it is, a duration in nanoseconds, and a size in bytes."""
    if amount := re.fullmatch(r"(\d+)(ms|[smh]|[KMG]B?)", value):
        return int(amount[1]) * (NANOSECONDS | BYTES)[amount[2]]
    with contextlib.suppress(ValueError):
        return json.loads(value)
    return value


def means(given: str, reported: object) -> bool:
    """Return whether a server reports what was given. A number beside a duration means seconds, and a size or a
    duration in a spelling that `plain` does not know is not compared."""
    value = plain(given)
    if isinstance(reported, int) and isinstance(value, str):
        return given[:1].isdigit()
    return reported in (value, given.lower()) or (isinstance(value, int) and reported == value * 10**9)


def configuration(settings: Mapping[str, str]) -> str:
    """Return settings as the text of a configuration file, in which each part of a dotted name is a block."""
    blocks: dict[str, dict[str, str]] = {}
    lines = []
    for key, value in settings.items():
        name, _, rest = key.partition(".")
        if rest:
            blocks.setdefault(name, {})[rest] = value
        else:
            is_bare = re.fullmatch(r"true|false|-?[\d.]+|\d+([KMGTkgt][Ii]?[Bb]?|[Mm][Ii]?[Bb])|\[.*]|\{.*}", value)
            lines.append(f"{name}: {value if is_bare else json.dumps(value, ensure_ascii=False)}\n")
    return "".join([*lines, *(f"{name} {{\n{configuration(block)}}}\n" for name, block in blocks.items())])


def why_unreadable(settings: Settings, stream: Mapping[str, Any]) -> str:
    """Return why a replica's messages cannot be read from its files; empty if they can."""
    for name, readable in (("storage", "file"), ("compression", "none"), ("retention", "limits")):
        if stream.get(name, readable) != readable:
            return f"the lab cannot read a replica from its files with topic.{name}={stream[name]}"
    is_encrypted = any(re.match(r"jetstream\.(key|ek|encryption_key|tpm)\b", key.lower()) for key in settings)
    return "the lab cannot read a replica from encrypted files" if is_encrypted else ""


def records(block: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the sequence number, with its flags, and the body of each record in one file of a stream. Like the server,
    this gives up the rest of a file after a record that is not whole."""
    at = 0
    while at + RECORD_HEAD.size <= len(block):
        length, number, _, subject_length = RECORD_HEAD.unpack_from(block, at)
        begin, end = at + RECORD_HEAD.size + subject_length, at + (length & ~HAS_HEADERS)
        if length & HAS_HEADERS:
            begin += 4 + int.from_bytes(block[begin : begin + 4], "little")
        if not begin + CHECKSUM_BYTES <= end <= len(block):
            return
        yield number, block[begin : end - CHECKSUM_BYTES]
        at = end


def has_write_error(node: Node) -> bool:
    """Return whether a Raft group of the node has stopped after a failed write. Not every version has a monitoring page
    that tells, but each logs it."""
    return b"Critical write error" in (node.folder / "stderr").read_bytes().rpartition(b"Starting nats-server")[2]


def stream_in(report: Any, topic: str) -> Any:
    """Return what the page jsz says about a stream, with the name of its account; None if the node lacks the stream."""
    for account in report.get("account_details", []):
        for stream in account.get("stream_detail", []):
            if stream["name"] == topic:
                return stream | {"account": account.get("id", "$G")}
    return None


def stream_and_servers(node: Node, topic: str) -> tuple[dict[str, Any], int]:
    """Return the configuration of a stream, and how many servers the cluster has."""
    report = monitoring(node, "jsz?streams=true&config=true")
    return stream_in(report, topic)["config"], report.get("meta_cluster", {}).get("cluster_size", 1)


async def request(node: Node, subject: str, body: Mapping[str, Any] | None, timeout_s: float, **login: str) -> Any:
    """Call the JetStream API through one node, and return its answer."""
    payload = b"" if body is None else json.dumps(body).encode()
    async with await connect(node, **login) as connection:
        answer = json.loads((await connection.request(f"$JS.API.{subject}", payload, timeout=timeout_s)).data)
    if error := answer.get("error"):
        raise RuntimeError(error["description"])
    return answer


async def connect_client(node: Node) -> Connection:
    """Connect with those settings of [client] that are arguments of nats.connect."""
    given, own = node.settings.below("client"), SEND_SETTINGS | CONSUMER_SETTINGS
    return await connect(node, **{name: plain(value) for name, value in given.items() if name not in own})


async def connect(node: Node, **arguments: Any) -> Connection:
    """Connect without the library's own retries and reconnects, which could send a message twice."""

    async def ignore(error: Exception) -> None:
        """Keep the library from logging what the failed call raises, too."""

    once = {"allow_reconnect": False, "max_reconnect_attempts": 1, "reconnect_time_wait": 0, "connect_timeout": 1}
    url = f"nats://{node.address}:{node.access.get('port', 4222)}"
    return await nats.connect(url, error_cb=ignore, **(once | node.access.get("login", {}) | arguments))


def monitoring(node: Node, path: str) -> Any:
    """Return the JSON of one of the node's monitoring pages."""
    without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with without_proxy.open(f"http://{node.address}:{node.access.get('http_port', 8222)}/{path}", timeout=2) as answer:
        return json.load(answer)
