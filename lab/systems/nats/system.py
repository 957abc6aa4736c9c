"""NATS JetStream: a stream with file storage and a replica on every node. The client library is nats-py.

The table [broker] takes the settings of the server's configuration file, such as `max_payload`, "jetstream.max_mem" or
"cluster.pool_size". [topic] takes those of a stream as the JetStream API spells them, and [client] the arguments of
nats.connect and the settings of producers and consumers that `lab.systems.nats.settings` declares.
"""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import nats.errors

from lab.interpreter import python_command
from lab.plan.aging_table import CHECKPOINT, ROLLED_FILE, AgingSign
from lab.systems.interface.programs import Habit, ProgramGuide
from lab.systems.nats import client_traffic, members, programs
from lab.systems.nats.clients import Client, Consumer, join_group, open_client, subject_of
from lab.systems.nats.connections import CLIENT_PORT, connect, fixed_options, monitoring, request
from lab.systems.nats.options import checked_values, stream_config
from lab.systems.nats.pending import pending_messages
from lab.systems.nats.promise import promise_of
from lab.systems.nats.read_back import reported_settings
from lab.systems.nats.register import Register
from lab.systems.nats.servers import server_program, why_unsupported
from lab.systems.nats.settings import DECLARED
from lab.systems.nats.status import status_of, stream_state
from lab.systems.nats.store import stored_messages
from lab.systems.nats.topic_changes import LIMIT, alter, offered_changes, reported_value
from lab.systems.system_files.api import (
    Node,
    Pending,
    Program,
    Promise,
    Settings,
    Status,
    Words,
)
from lab.systems.system_files.consumer_promises import inheritable
from nemesis.injectors.topic_admin import TopicChange

__all__ = ["Client", "Consumer", "System"]

STEP_DOWNS = 12
TAKEOVER_POLLS = 40
TAKEOVER_POLL_S = 0.05
DELETIONS = 20  # attempts to delete the streams while leaders are elected
SHORT_RETENTION = {"topic.max_msgs": "750"}
FIRST_CLEANUP_S = 44  # until that limit has removed all messages of the first block
BLOCK_BYTES = 8 << 20  # the largest file of a stream
INDEX_PERIOD_S = 150.0  # two minutes, and up to 30 s at random


class System:
    name = "NATS"
    words = Words(topic="stream", queue="stream", position="sequence number")
    election_s = 15.0  # followers wait for 4 to 9 s, and a vote may fail once
    other_settings = True
    declared_settings = DECLARED
    settings: Mapping[str, str] = DECLARED.fixed_values()
    message_files = "jetstream/*/streams/**/*.blk"  # the Raft log has the messages, too
    hands_over_at_exit = True  # in lame duck mode
    topic_limit = LIMIT
    workloads: Mapping[str, type] = {"register": Register}
    _clients_never_block = True  # this does not count in a subclass, whose clients may

    def promise(self, settings: Settings, node_count: int) -> Promise:
        longest_topic = max(settings.labels, key=len, default=settings.topic)
        return inheritable(promise_of(checked_values(settings), node_count, longest_topic))

    def program(self, node: Node) -> Program:
        return server_program(node)

    async def create(self, node: Node, topic: str) -> None:
        stream = {"name": topic, "subjects": [topic]} | stream_config(node.settings.resolved(DECLARED))
        if topic != node.settings.topic and topic in node.settings.labels:
            stream["subjects"] = [topic]  # those of the plan belong to the first stream
        if labels := node.settings.labels.get(topic):
            stream["subjects"] = [topic, *(subject_of(topic, label) for label in labels)]
        await request(node, f"STREAM.CREATE.{topic}", stream, timeout_s=2)

    async def delete_topics(self, node: Node) -> None:
        """A stream's consumers are deleted with it. Buckets of keys and of objects are streams, too. After a failover,
        a stream without a leader may not confirm its deletion, and is in STREAM.NAMES but not in STREAM.LIST."""
        for _ in range(DELETIONS):
            try:
                answer = await request(node, "STREAM.NAMES", {}, timeout_s=2)
                names = answer["streams"]
                if not names:
                    return
                for name in names:
                    await request(node, f"STREAM.DELETE.{name}", None, timeout_s=2)
            except TimeoutError, RuntimeError, nats.errors.NoRespondersError:
                await asyncio.sleep(1)
        raise TimeoutError("the cluster did not confirm that its streams are deleted")

    async def topics(self, node: Node) -> dict[str, str]:
        async with await connect(node) as connection:
            streams = await connection.jetstream(timeout=3).streams_info()
        names = [str(stream.config.name) for stream in streams]
        return {name: "" for name in names if not name.startswith(("KV_", "OBJ_"))}  # those are buckets

    def topic_changes(self, settings: Settings) -> dict[str, str]:
        has_labels = bool(settings.labels.get(settings.topic))
        return offered_changes(settings.resolved(DECLARED), settings.roles["broker"], has_labels=has_labels)

    async def alter_topic(self, node: Node, topic: str, change: str, value: int) -> None:
        await alter(node, topic, TopicChange(change), value)

    def topic_value(self, node: Node, topic: str, change: str) -> int | None:
        return reported_value(node, topic, TopicChange(change))

    async def pending(self, nodes: Sequence[Node], topic: str) -> list[Pending]:
        return await pending_messages(nodes[0], topic)

    def guide(self, nodes: Sequence[Node]) -> ProgramGuide:
        addresses = [f"{node.address}:{node.access.get('port', CLIENT_PORT)}" for node in nodes]
        changed = {name: value.text for name, value in nodes[0].settings.resolved(DECLARED).deviations().items()}
        guide = programs.guide(addresses, nodes[0].access.get("login", {}), changed)
        return replace(guide, tools={"nats-request": python_command("lab.systems.nats.request_tool")})

    def habits(self, settings: Settings, sent: bytes, received: bytes) -> Iterator[Habit]:
        return client_traffic.habits(sent, received, settings.topic, has_subjects="topic.subjects" in settings)

    def status(self, node: Node, topic: str) -> Status:
        return status_of(node, topic)

    def replica(self, node: Node, topic: str) -> list[tuple[int, bytes]]:
        """Read the stream's files, since no request is certain to be answered by one chosen follower. They may still
        have messages outside of the range that the node reports."""
        state = self.stream_state(node, topic)
        messages = stored_messages(self.streams_folder(node), topic)
        held = range(max(1, state["first_seq"]), state["last_seq"] + 1)
        return sorted((number, body) for number, body in messages.items() if number in held)

    def stream_state(self, node: Node, topic: str) -> Any:
        """Return the range of sequence numbers that a node reports for its replica."""
        return stream_state(node, topic)

    def streams_folder(self, node: Node) -> Path:
        """Return the folder that has a folder for each account."""
        return node.store / "jetstream"

    async def coordinates(self, node: Node, topic: str, group: str) -> bool:
        """A durable consumer has a Raft group of its own, whose leader delivers the messages."""
        info = await request(node, f"CONSUMER.INFO.{topic}.{group}", None, timeout_s=2)
        return bool(info.get("cluster", {}).get("leader") == _server_name(node))

    def load_features(self, settings: Settings) -> list[str]:
        """Poison messages count towards max_ack_pending. The library has neither batches nor compression."""
        return ["poison_share"] if settings.resolved(DECLARED)["client.max_ack_pending"] in ("0", "-1") else []

    def client_departures(self, settings: Settings, timeout_s: float) -> dict[str, tuple[object, object]]:
        options = fixed_options() | {"timeout of a request": (timeout_s, 5)}
        if settings.group:
            options["batch"] = (settings.resolved(DECLARED)["client.batch"], 1)
            options["timeout of ack_sync"] = (2, 1)
        return options

    def aging_signs(self, settings: Settings) -> dict[str, AgingSign]:
        """Return the files that show that a stream has rolled to a new block, or that its index was written as a
        checkpoint."""
        folder = f"**/streams/{settings.topic}/msgs"
        return {
            ROLLED_FILE: AgingSign(
                f"{folder}/*.blk", file_bytes=BLOCK_BYTES, retention=SHORT_RETENTION, retention_s=FIRST_CLEANUP_S
            ),
            CHECKPOINT: AgingSign(f"{folder}/index.db", period_s=INDEX_PERIOD_S),
        }

    def version(self, node: Node) -> str:
        return str(monitoring(node, "varz")["version"])

    def why_unsupported(self, version: str, next_version: str) -> str:
        return why_unsupported(version, next_version)

    def read_settings(self, node: Node, topic: str) -> dict[str, object]:
        return reported_settings(node, topic)

    async def hand_over(self, leader: Node, node: Node, topic: str) -> None:
        """Before version 2.11 no successor can be named, so leaders step down until this node is chosen."""
        subject = f"STREAM.LEADER.STEPDOWN.{topic}"
        try:
            await request(leader, subject, {"placement": {"preferred": _server_name(node)}}, timeout_s=5)
        except RuntimeError as error:
            if str(error) != "bad request":
                raise
            for _ in range(STEP_DOWNS):
                if self.status(node, topic).leader == node.name:
                    break
                await request(leader, subject, {}, timeout_s=5)
                await asyncio.sleep(1)
        else:
            await self._await_takeover(node, topic)

    async def _await_takeover(self, node: Node, topic: str) -> None:
        """A preferred successor can still lose the election. Then raise RuntimeError, so that the lab asks again."""
        for _ in range(TAKEOVER_POLLS):
            if self.status(node, topic).leader == node.name:
                return
            await asyncio.sleep(TAKEOVER_POLL_S)
        raise RuntimeError(f"{node.name} was not elected")

    async def add_member(self, leader: Node, node: Node, topic: str) -> None:
        await members.add(leader, node, topic)

    async def remove_member(self, leader: Node, node: Node, topic: str) -> None:
        await members.remove(leader, node, topic)

    async def client(self, nodes: Sequence[Node]) -> Client:
        return await open_client(nodes)

    async def consumer(self, nodes: Sequence[Node], topic: str, group: str, name: str) -> Consumer:
        return await join_group(nodes, topic, group)

    async def filtered_consumer(
        self, nodes: Sequence[Node], topic: str, group: str, name: str, labels: Sequence[str]
    ) -> Consumer:
        return await join_group(nodes, topic, group, labels)


def _server_name(node: Node) -> str:
    """Return the name by which the other servers know a node."""
    return str(node.access.get("server_name", node.name))
