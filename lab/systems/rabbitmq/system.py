"""RabbitMQ 3.10 to 4.2, and untested 4.3: the topic is one quorum or classic queue. The client library is aio-pika.

The plan's table [broker] goes into rabbitmq.conf, [topic] has the queue's x-arguments, and [client] has `confirms`,
`mandatory`, the options of the connection, the properties of a message, and for consumers `auto_ack` and
`prefetch_count`. Reading changes a queue, so messages have no positions, and only consumers read under load.
"""

import asyncio
import contextlib
import inspect
import json
import math
import os
import re
import secrets
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from difflib import get_close_matches
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import aio_pika
from aio_pika.exceptions import PublishError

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
from lab.systems.programs import Habit, ProgramGuide
from lab.systems.rabbitmq import empty_node, erlang, members, programs, upgrades
from lab.systems.rabbitmq.queue_state import CLASSIC_COUNTS, CLASSIC_STATUS, QUORUM_COUNTS, QUORUM_STATUS
from lab.systems.servers import SERVERS, server_folder
from lab.systems.versions import version_numbers

COOKIE = "brokerlab"  # the nodes can be reached only inside the lab's namespaces
ERLANG_FLAGS = f"-setcookie {COOKIE} -start_epmd false +S 1:1 +SDcpu 1:1 +sbwt none +sbwtdcpu none +sbwtdio none"
KEEP_STATISTICS = "-rabbit core_metrics_gc_interval 2000000000"  # also those of closed channels, for TOPICS
PING = b"AMQP\x09\x09\x09\x09"  # a node answers the header of an unknown protocol version with its own
ELECTION_S = 20.0
EVALUATE_S = 5.0
RETURN_LOOKS = 50
PREFETCH_MAX = 65535
SWITCHES = ("confirms", "mandatory")
CONSUMER_SETTINGS = {"auto_ack": "false", "prefetch_count": "10"}  # no prefetch limit holds with auto_ack
CONNECTION_OPTIONS = ("heartbeat", "timeout", "name", "auth")
UNLISTED_ARGUMENTS = ("x-consumer-timeout", "x-quorum-target-group-size")  # no type of queue lists them as its own
USUAL_ARGUMENTS = (
    "x-queue-type x-quorum-initial-group-size x-quorum-target-group-size x-max-length x-max-length-bytes x-overflow "
    "x-message-ttl x-expires x-delivery-limit x-queue-version x-queue-mode x-max-priority x-consumer-timeout "
    "x-dead-letter-exchange x-dead-letter-routing-key x-dead-letter-strategy x-single-active-consumer "
    "x-queue-leader-locator x-queue-master-locator x-max-in-memory-length x-max-in-memory-bytes"
)
PROPERTIES = tuple(inspect.signature(aio_pika.Message).parameters)[1:]
NO_STRINGS = ("delivery_mode", "priority", "expiration", "timestamp", "headers")  # of those properties
# Erlang, as in `queue_state`.
TOPICS = f"""
Taken = [element(2, element(1, Row)) || Row <- ets:tab2list(channel_queue_metrics),
  element(3, Row) + element(5, Row) + element(7, Row) > 0], % gets and deliveries without ack, and acks
Subscribed = [Name || Row <- ets:tab2list(consumer_created), {{Name, _, Tag}} <- [element(1, Row)],
  string:prefix(Tag, "{programs.READER_TAG}") == nomatch],
[[element(4, Name), amqqueue:get_type(Queue) == rabbit_stream_queue, amqqueue:get_exclusive_owner(Queue) =/= none,
  lists:member(Name, Taken ++ Subscribed)]
 || Queue <- rabbit_amqqueue:list(Host), Name <- [amqqueue:get_name(Queue)]]"""
WHY_INCOMPLETE = (  # for each of the three answers about a queue
    "the lab does not read RabbitMQ's streams",
    "the queue is exclusive to one connection",
    programs.CONSUMED,
)
CHANGED_SETTINGS = {"loopback_users": "none", "collect_statistics": "fine"}
LIMITS = """
Policy = rabbit_policy:effective_definition(Queue),
Given = [{Key, Value} || {<<"x-", Key/binary>>, _, Value} <- amqqueue:get_arguments(Queue)]
  ++ [Pair || is_list(Policy), Pair <- Policy],
Counters = [Row || Rows <- element(1, rpc:multicall(rabbit_global_counters, overview, [], 2000)), is_map(Rows),
  Row <- maps:values(Rows)],
Dropped = fun(Name) -> lists:sum([maps:get(Name, Row, 0) || Row <- Counters]) end,
maps:from_list(lists:reverse(lists:sort([Pair || {Key, _} = Pair <- Given, % of two values, the lower one counts
    lists:member(Key, [<<"max-length">>, <<"max-length-bytes">>, <<"message-ttl">>, <<"overflow">>])]))
  ++ [{<<"maxlen">>, Dropped(messages_dead_lettered_maxlen_total)},
      {<<"expired">>, Dropped(messages_dead_lettered_expired_total)},
      {<<"rejected">>, Dropped(messages_dead_lettered_rejected_total)},
      {<<"uptime">>, element(1, statistics(wall_clock))}])"""
LOADED = time.monotonic()  # no queue of a cluster that this process has started is older
DELETE_ALL = """
User = <<"brokerlab">>,
[{ok, _} = rabbit_amqqueue:delete(Queue, false, false, User) || Queue <- rabbit_amqqueue:list()],
[ok = rabbit_exchange:delete(Name, false, User) || {resource, _, _, Text} = Name <- rabbit_exchange:list_names(),
  Text =/= <<>>, string:prefix(Text, "amq.") == nomatch],
{_, []} = rpc:multicall(ets, delete_all_objects, [channel_queue_metrics], 2000), true"""
ARGUMENTS = """
Type = amqqueue:get_type(Queue),
[maps:get(queue_arguments, Type:capabilities()),
 maps:from_list([{Key, Value} || {Key, _, Value} <- amqqueue:get_arguments(Queue)])]"""
ENVIRONMENT = """
maps:from_list([{iolist_to_binary([Prefix, atom_to_list(Key)]), Value}
  || {Prefix, Application} <- [{"", rabbit}, {"raft.", ra}, {"", kernel}],
     {Key, Value} <- application:get_all_env(Application), is_atom(Value) orelse is_integer(Value)])"""

RESET_NODE = "RabbitMQ demands forget_cluster_node before a node without data joins again"
AS_OPERATOR = (
    "An empty node needs an operator, whom the lab played: any other nodes must forget it before it starts, and then "
    "it needs its replicas back, or a queue that was only there must be declared again."
)


class System:
    name = "RabbitMQ"
    words = Words(topic="queue")
    election_s = ELECTION_S
    start_s = 180.0  # after all nodes were down, each waits for the tables of the others in steps of 30 s
    final_step = "enabling all feature flags"
    positions = False
    other_settings = True
    virtual_host = "/"
    settings: Mapping[str, str] = {
        "net_ticktime": "60",
        "cluster_partition_handling": "ignore",
        "topic.x-queue-type": "quorum",
        "client.confirms": "true",
        "client.mandatory": "true",  # without it, a node confirms a message that it cannot route
        "client.delivery_mode": "2",  # persistent
    }

    def promise(self, settings: Settings, node_count: int) -> Promise:
        check(settings, node_count)
        queue, client = settings.below("topic"), settings.below("client")
        is_quorum, is_confirmed = queue["x-queue-type"] == "quorum", client["confirms"] == "true"
        replicas = group_size(settings, node_count) if is_quorum else 1
        safe = {"client.confirms": "true"}
        if not is_quorum:
            safe |= {"client.mandatory": "true", "client.delivery_mode": "2"}
        to_write = {key: value for key, value in safe.items() if settings[key] != value}
        release, to_sync = self.release(settings), dict(to_write)
        version = queue.get("x-queue-version", settings.get("classic_queue.default_version", "1"))
        if not is_quorum and (release >= (3, 13) or version != "1"):
            to_sync["topic.x-queue-type"] = "quorum"  # these classic queues confirm what they have written, unsynced
        to_copy = {"client.confirms": "true", "topic.x-queue-type": "quorum"} if node_count > 1 else {}
        if group_size(settings, node_count) < min(3, node_count):
            to_copy["topic.x-quorum-initial-group-size"] = str(node_count)
        needs = {"replica": replicas // 2 + 1}
        if release >= (4, 2) or settings["cluster_partition_handling"] == "pause_minority":  # 4.2 has Khepri
            needs["broker"] = node_count // 2 + 1
        # A silent node is given up after up to 1.25 times net_ticktime; until then, changes of metadata wait for it.
        stall_s = 1.25 * int(settings["net_ticktime"]) + ELECTION_S
        # A node gives up a silent consumer after up to three heartbeats, and without them at its consumer_timeout.
        silence_s = 3 * int(client.get("heartbeat", 60)) or int(settings.get("consumer_timeout", 1_800_000)) / 1000 + 60
        return Promise(
            copies=replicas // 2 + 1 if is_confirmed else 1, synced=not to_sync, to_sync=to_sync, needs=needs,
            to_copy={key: value for key, value in to_copy.items() if settings.get(key) != value},
            stall_s=stall_s, successor="majority", redelivery_s=max(silence_s, stall_s if node_count > 1 else 0),
            to_acknowledge_late={"client.auto_ack": "false"} if client.get("auto_ack") == "true" else {},
            consuming_removes=True, written=not to_write, why_no_replica=why_unreadable(settings), replicas=replicas,
            untried_faults={"destroy": RESET_NODE} if node_count > 1 else {}, limits=limits_of(settings),
            operated_faults={"destroy": AS_OPERATOR},
        )  # fmt: skip

    def program(self, node: Node) -> Program:
        libraries = server_folder("rabbitmq", node.version) / "lib"
        configuration = {
            **CHANGED_SETTINGS,
            "log.console": "true",
            "log.console.use_colors": "off",
            "log.file": "false",
            "cluster_formation.peer_discovery_backend": "classic_config",
        }
        for number, address in enumerate(node.peers.values(), 1):
            configuration[f"cluster_formation.classic_config.nodes.{number}"] = f"rabbit@{address}"
        given = {key: value for key, value in node.settings.items() if not key.startswith(("topic.", "client."))}
        check_keys(given, libraries)
        configuration |= given
        (node.folder / "rabbitmq.conf").write_text(
            "".join(f"{key} = {value}\n" for key, value in configuration.items())
        )
        (node.folder / "enabled_plugins").write_text("[].\n")
        env = {
            "PATH": f"{libraries}/erlang/bin:{os.environ.get('PATH', os.defpath)}",
            "HOME": str(node.folder),
            "ERL_ROOTDIR": f"{libraries}/erlang",
            "RABBITMQ_NODENAME": f"rabbit@{node.address}",
            "RABBITMQ_USE_LONGNAME": "true",
            "RABBITMQ_CONF_ENV_FILE": f"{node.folder}/rabbitmq-env.conf",  # not the files in /etc/rabbitmq
            "RABBITMQ_ADVANCED_CONFIG_FILE": f"{node.folder}/advanced.config",
            "RABBITMQ_CONFIG_FILES": f"{node.folder}/conf.d",
            "RABBITMQ_CONFIG_FILE": f"{node.folder}/rabbitmq.conf",
            "RABBITMQ_ENABLED_PLUGINS_FILE": f"{node.folder}/enabled_plugins",
            "RABBITMQ_MNESIA_BASE": str(node.store),
            "RABBITMQ_LOG_BASE": str(node.folder),
            "RABBITMQ_SCHEDULER_BIND_TYPE": "u",
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": f"{ERLANG_FLAGS} {KEEP_STATISTICS}",
        }
        server, port_mapper = libraries / "rabbitmq/sbin/rabbitmq-server", libraries / "erlang/bin/epmd"
        before, beside = empty_node.commands(node, COOKIE, self.queue_arguments(node))
        return Program(
            [server], 5672, PING, env, before=[members.reset_command(node), before], beside=[[port_mapper], beside]
        )

    async def create(self, node: Node, topic: str) -> None:
        if (joined := self.ask(node, "length(rabbit_nodes:all_running())")) < len(node.peers):
            raise RuntimeError(f"only {joined} of {len(node.peers)} nodes have joined the cluster")
        arguments = self.queue_arguments(node)
        async with await self.connect(node) as connection:
            await (await connection.channel()).declare_queue(topic, durable=True, arguments=arguments, timeout=15)

    def queue_arguments(self, node: Node) -> dict[str, Any]:
        """Return the arguments with which a queue is declared."""
        arguments = {key: typed(value) for key, value in node.settings.below("topic").items()}
        if arguments["x-queue-type"] == "quorum":
            arguments["x-quorum-initial-group-size"] = group_size(node.settings, len(node.peers))
            if self.release(node.settings) >= (4, 0):  # these drop a message that was read 20 times
                arguments.setdefault("x-delivery-limit", -1)
        return arguments

    def delete_topics(self, node: Node) -> None:
        """Delete the queues, the exchanges of applications, and the counts of consumed messages."""
        self.ask(node, DELETE_ALL)

    def topics(self, node: Node) -> dict[str, str]:
        """A node counts only what its own channels have consumed, and only since its start."""
        queues = self.ask(node, f"Host = list_to_binary({list(self.virtual_host.encode())}), {TOPICS}")
        return {name: WHY_INCOMPLETE[facts.index(True)] if any(facts) else "" for name, *facts in queues}

    def guide(self, nodes: Sequence[Node]) -> ProgramGuide:
        of_queue = {f"topic.{key}": str(value) for key, value in self.queue_arguments(nodes[0]).items()}
        return programs.guide([self.url(node) for node in nodes], CHANGED_SETTINGS | of_queue)

    def habits(self, settings: Settings, sent: bytes, received: bytes) -> Iterator[Habit]:
        return programs.habits(sent, received, is_classic=settings["topic.x-queue-type"] == "classic")

    def status(self, node: Node, topic: str) -> Status:
        if has_stopped_raft(node):
            return Status(None, gave_up=True)
        leader, term, voters, applied = self.about_queue(node, topic, QUORUM_STATUS, CLASSIC_STATUS)
        return Status(leader and self.node_named(leader), term, applied, sorted(map(self.node_named, voters)))

    async def replica(self, node: Node, topic: str) -> list[tuple[int, bytes]]:
        """Read the queue through this node: a member of a quorum queue delivers to its own consumers from its own log.
        The reader before this one may not have given its messages back yet."""
        client = await self.client([node])
        try:
            for _ in range(RETURN_LOOKS):
                with contextlib.suppress(RuntimeError):
                    client.ends(topic)
                    break
                await asyncio.sleep(0.2)
            _, end = client.ends(topic)
            messages: list[tuple[int, bytes]] = []
            while len(messages) < end:
                messages += await client.read(topic, len(messages), PREFETCH_MAX)
            return messages
        finally:
            await client.close()

    def version(self, node: Node) -> str:
        return str(self.ask(node, "list_to_binary(rabbit_misc:version())"))

    def why_unsupported(self, version: str, next_version: str) -> str:
        return upgrades.why_unsupported(version, next_version)

    def step_down(self, node: Node, topic: str) -> None:
        """Do what `rabbitmq-upgrade drain` does. The node leaves that mode when it starts. A classic queue stays."""
        if node.settings["topic.x-queue-type"] != "quorum":
            raise RuntimeError("a classic queue cannot move to another node")
        self.ask(node, upgrades.DRAIN)

    def add_member(self, leader: Node, node: Node, topic: str) -> None:
        members.add(leader, node, COOKIE)

    def remove_member(self, leader: Node, node: Node, topic: str) -> None:
        others = [address for address in self.status(leader, topic).members if address != node.address]
        members.remove(others[0] if leader.name == node.name else leader.address, node, COOKIE)

    def features(self, node: Node) -> Any:
        return self.ask(node, upgrades.FEATURE_FLAGS)

    def finalize(self, node: Node) -> dict[str, str]:
        return dict.fromkeys(self.ask(node, upgrades.ENABLE_ALL), "enabled")

    def read_settings(self, node: Node, topic: str) -> dict[str, str | None]:
        """Return the node's simple values and the queue's arguments. A queue takes an argument that its type does not
        have, and ignores it."""
        known, arguments = self.about_queue(node, topic, ARGUMENTS, ARGUMENTS)
        values = self.ask(node, ENVIRONMENT) | {f"topic.{key}": value for key, value in arguments.items()}
        unknown = [f"topic.{key}" for key in arguments if key not in (*known, *UNLISTED_ARGUMENTS)]
        return {key: None if key in unknown else str(value) for key, value in values.items()}

    async def client(self, nodes: Sequence[Node]) -> "Client":
        confirms = nodes[0].settings["client.confirms"] == "true"
        connection = await self.connect(nodes[0])
        channel = await connection.channel(publisher_confirms=confirms, on_return_raises=confirms)
        return Client(self, nodes[0], connection, channel)

    async def consumer(self, nodes: Sequence[Node], topic: str, group: str, name: str) -> "Consumer":
        """Subscribe to the queue; all its consumers are one group."""
        client = CONSUMER_SETTINGS | nodes[0].settings.below("client")
        consumer = Consumer(await self.connect(nodes[0]), auto_ack=client["auto_ack"] == "true")
        try:
            await consumer.subscribe(topic, int(client["prefetch_count"]))
        except BaseException:
            await consumer.close()
            raise
        return consumer

    def release(self, settings: Settings) -> tuple[int, ...]:
        """Return the numbers of the server's version."""
        return version_numbers(settings.version or SERVERS["rabbitmq"].default_version)

    def node_named(self, erlang_name: str) -> str:
        """Return the lab's name or the address of the node that has this name in Erlang."""
        return erlang_name.removeprefix("rabbit@")

    def url(self, node: Node) -> str:
        """Return where and as whom clients connect to a node."""
        return f"amqp://guest:guest@{node.address}/"

    def evaluate(self, node: Node, expression: str) -> Any:
        """Return the value of an Erlang expression on a node."""
        return erlang.evaluate(node.address, 25672, COOKIE, expression, EVALUATE_S)

    async def connect(self, node: Node) -> Any:
        options = {key: value for key, value in node.settings.below("client").items() if key in CONNECTION_OPTIONS}
        return await aio_pika.connect(f"{self.url(node)}?{urlencode(options)}", timeout=3)

    def ask(self, node: Node, expression: str) -> Any:
        """Return the value of an Erlang expression on a node whose broker runs."""
        return self.evaluate(node, f"rabbit:is_running() orelse error(broker_is_not_running), {expression}")

    def about_queue(self, node: Node, topic: str, if_quorum: str, if_classic: str) -> Any:
        """Return the value of the expression for the type of the topic's queue. Raises NoSuchTopic."""
        answer = self.ask(
            node,
            f"""Host = list_to_binary({list(self.virtual_host.encode())}),
            Resource = rabbit_misc:r(Host, queue, list_to_binary({list(topic.encode())})),
            Found = case rabbit_amqqueue:lookup(Resource) of
              {{ok, Running}} -> [Running];
              _ -> [Down || Down <- rabbit_amqqueue:list_down(Host), amqqueue:get_name(Down) == Resource] end,
            [case amqqueue:get_type(Queue) of
               rabbit_quorum_queue -> {if_quorum};
               rabbit_classic_queue -> {if_classic} end || Queue <- Found]""",
        )
        if not answer:
            raise NoSuchTopic(topic)
        return answer[0]


class Consumer:
    """The node pushes messages, and requeues those that are not acknowledged when the connection ends."""

    def __init__(self, connection: Any, *, auto_ack: bool) -> None:
        self.connection, self.auto_ack = connection, auto_ack
        self.delivered: asyncio.Queue[Any] = asyncio.Queue()

    async def subscribe(self, topic: str, prefetch_count: int) -> None:
        self.channel = await self.connection.channel(publisher_confirms=False)
        await self.channel.set_qos(prefetch_count=prefetch_count)
        self.queue = await self.channel.get_queue(topic)
        self.tag = await self.queue.consume(self.delivered.put, no_ack=self.auto_ack)

    async def receive(self, timeout_s: float) -> list[Delivery]:
        """A dead connection is silent, too, so the queue must confirm that it has consumers and nothing for them."""
        while True:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    messages = [await self.delivered.get()]
                messages += [self.delivered.get_nowait() for _ in range(self.delivered.qsize())]
                return [Delivery(message.body, receipt=message) for message in messages]
            counts = await self.queue.declare(timeout=3)  # passive; a queue without a leader reports two zeros
            if not counts.consumer_count or self.tag not in (await self.channel.get_underlay_channel()).consumers:
                raise ConnectionError("the queue does not serve this consumer any more")
            if not counts.message_count and self.delivered.empty():
                return []

    async def acknowledge(self, delivery: Delivery) -> None:
        if not self.auto_ack:
            await delivery.receipt.ack()

    async def close(self) -> None:
        async with asyncio.timeout(3):
            await self.connection.close()


class Client:
    """A reader takes messages without acknowledging them, so they return to the queue when it is closed."""

    def __init__(self, system: System, node: Node, connection: Any, channel: Any) -> None:
        self.system, self.node, self.connection, self.channel = system, node, connection, channel
        self.properties, self.is_mandatory = properties(node.settings), node.settings["client.mandatory"] == "true"
        self.end = 0

    async def send(self, topic: str, body: bytes, timeout_s: float) -> None:
        await self.publish(topic, body, (), timeout_s)

    async def publish(self, topic: str, body: bytes, keys: Sequence[str], timeout_s: float) -> tuple[int, None]:
        """The keys become headers."""
        message = aio_pika.Message(body, **self.properties)
        message.headers = {**message.headers, **{f"key-{number}": key for number, key in enumerate(keys, 1)}}
        try:
            await self.channel.default_exchange.publish(message, topic, mandatory=self.is_mandatory, timeout=timeout_s)
        except PublishError as error:  # after a basic.nack, in contrast, the queue may have the message
            raise NotStored("the node has returned the message, since it has no route to the queue") from error
        return 0, None

    def ends(self, topic: str) -> tuple[int, int]:
        counts = self.system.about_queue(self.node, topic, QUORUM_COUNTS, CLASSIC_COUNTS)
        self.end, out, consumers, is_at_limit = counts
        if out or consumers:
            raise RuntimeError(f"the queue has {consumers} consumer(s), and {out} message(s) are delivered to them")
        if is_at_limit:
            raise NeverComplete("reading counts as a delivery, and the queue would drop messages at its delivery limit")
        return 0, self.end

    async def read(self, topic: str, position: int, limit: int) -> list[tuple[int, bytes]]:
        messages = await self.take(topic, min(limit, self.end - position))
        return [(position + number, message.body) for number, message in enumerate(messages)]

    async def stored(self, topic: str) -> list[Stored]:
        """Return what waits in the queue. Messages that a limit has dropped would be taken for lost; of those that were
        consumed, `System.topics` tells."""
        messages: list[Any] = []
        _, end = self.ends(topic)
        while len(messages) < end:
            messages += await self.take(topic, min(PREFETCH_MAX, end - len(messages)))
        limits = self.system.about_queue(self.node, topic, LIMITS, LIMITS)
        if limit := reached_limit(limits, [message.body for message in messages]):
            raise NeverComplete(f"{limit} may have removed messages from the queue")
        return [Stored(message.body, keys_of(message), position=number) for number, message in enumerate(messages)]

    async def take(self, topic: str, count: int) -> list[Any]:
        """Return the next messages through a new consumer, whose prefetch limit then keeps it from getting more."""
        delivered: asyncio.Queue[Any] = asyncio.Queue()
        tag = f"{programs.READER_TAG}{secrets.token_hex(8)}"
        await self.channel.set_qos(prefetch_count=count)
        await (await self.channel.get_queue(topic, ensure=False)).consume(delivered.put, consumer_tag=tag)
        messages = []
        for _ in range(count):
            async with asyncio.timeout(10):
                messages.append(await delivered.get())
        return messages

    async def close(self) -> None:
        async with asyncio.timeout(3):
            await self.connection.close()


def check(settings: Settings, node_count: int) -> None:
    """Raise ValueError for a setting that would be ignored, or that this file cannot test."""
    queue, client = settings.below("topic"), settings.below("client")
    known = (*SWITCHES, *CONSUMER_SETTINGS, *CONNECTION_OPTIONS, *PROPERTIES)
    if unknown := sorted(client.keys() - known):
        similar = "".join(f"; did you mean {name}?" for name in get_close_matches(unknown[0], known, 1))
        raise ValueError(f"the client has no setting {unknown[0]!r}{similar or '; it has ' + ', '.join(known)}")
    for key in sorted(queue.keys() - set(USUAL_ARGUMENTS.split())):  # whether it knows others, the node will tell
        for name in get_close_matches(key, USUAL_ARGUMENTS.split(), 1, 0.88):
            raise ValueError(f"a queue has no argument {key!r}; did you mean {name}?")
    allowed: dict[str, Sequence[str]] = {f"client.{switch}": ("true", "false") for switch in SWITCHES}
    allowed |= {"client.delivery_mode": ("1", "2"), "topic.x-queue-type": ("quorum", "classic")}
    if "x-quorum-initial-group-size" in queue:
        allowed["topic.x-quorum-initial-group-size"] = tuple(str(count + 1) for count in range(node_count))
    if "auto_ack" in client:
        allowed["client.auto_ack"] = ("true", "false")
    for name in client.keys() & {"prefetch_count", "heartbeat"}:
        if not client[name].isdecimal() or int(client[name]) > PREFETCH_MAX:
            raise ValueError(f"client.{name}={client[name]}: write a whole number from 0 to {PREFETCH_MAX}")
    for key, values in allowed.items():
        if settings[key] not in values:
            raise ValueError(f"{key}={settings[key]}: write {' or '.join(values)}")
    try:
        aio_pika.Message(b"", **properties(settings)).properties.marshal()
    except (ValueError, TypeError) as error:
        raise ValueError(f"{properties(settings)} are not properties of a message: {error}") from None
    if not settings["net_ticktime"].isdecimal():
        raise ValueError(f"net_ticktime={settings['net_ticktime']}: write a number of seconds")
    for key, value in settings.items():
        if re.search(r"[\r\n]", key + value):
            raise ValueError(f"{key!r}: a setting cannot have a line break")


def check_keys(keys: Iterable[str], libraries: Path) -> None:
    """Raise ValueError for a key that the server's schema of rabbitmq.conf does not have."""
    for schema in libraries.glob("rabbitmq/plugins/rabbit-*/priv/schema/rabbit.schema"):
        known = re.findall(r'^\s*\{mapping,\s*"([^"]+)"', schema.read_text(encoding="utf-8"), re.MULTILINE)
        for key in keys:
            if not any(fnmatchcase(key, re.sub(r"\$\w+", "*", name)) for name in known):
                similar = "".join(f"; did you mean {name}?" for name in get_close_matches(key, known, 1))
                raise ValueError(f"rabbitmq.conf has no setting {key!r}{similar}")


def has_stopped_raft(node: Node) -> bool:
    """Return whether the top supervisor of the node's Raft logs has given up since the last start, as it does after
    failed writes. The node runs on, and serves no quorum queue until it is started again."""
    log = node.folder / "stderr"
    since_start = log.read_bytes().rpartition(b"Starting RabbitMQ")[2] if log.exists() else b""
    return re.search(rb"\{local,ra_systems_sup\}.*\n.*\n.*reached_max_restart_intensity", since_start) is not None


def why_unreadable(settings: Settings) -> str:
    """Return why the replicas cannot be read one by one; empty if they can."""
    if settings["topic.x-queue-type"] != "quorum":
        return "a classic queue has only one replica"
    if settings.get("topic.x-delivery-limit", "-1") != "-1":
        return "reading a replica would count towards x-delivery-limit"
    return "consumers take the messages out of the queue" if settings.group else ""


def limits_of(settings: Settings) -> list[Limit]:
    """Return the limits by which the queue drops old messages. With another x-overflow, a full one refuses new ones."""
    given = {key: (f"{key}={value}", typed(value)) for key, value in settings.items()}
    drops_head = settings.get("topic.x-overflow", "drop-head") == "drop-head"
    limits = []
    for key, (setting, amount) in given.items():
        if type(amount) not in (int, float) or amount < 0:
            continue
        if key == "topic.x-max-length" and drops_head:
            limits.append(Limit(setting, messages=int(amount)))
        elif key == "topic.x-max-length-bytes" and drops_head:
            limits.append(Limit(setting, size=int(amount)))
        elif key in ("topic.x-message-ttl", "client.expiration"):  # aio-pika takes the second one in seconds
            limits.append(Limit(setting, age_s=amount / 1000 if key.startswith("topic.") else amount))
    return limits


def reached_limit(limits: Mapping[str, Any], bodies: Sequence[bytes]) -> str:
    """Return the limit that may have dropped messages from a queue which has these and was never consumed from; empty
    if there is none. ``limits`` is the value of LIMITS. The nodes' counts of dropped messages end at a restart, and are
    not by queue."""
    drops_head = limits.get("overflow", "drop-head") == "drop-head"
    if drops_head and len(bodies) >= limits.get("max-length", math.inf):
        return f"max-length={limits['max-length']}"
    sizes, room = list(map(len, bodies)), limits.get("max-length-bytes")
    if drops_head and room is not None and (limits["maxlen"] or sum(sizes) + max(sizes, default=0) > room):
        return f"max-length-bytes={room}"
    if max(time.monotonic() - LOADED, limits["uptime"] / 1000) >= limits.get("message-ttl", math.inf) / 1000:
        return f"message-ttl={limits['message-ttl']}"
    if limits.get("rejected"):
        return "a consumer's rejection"
    return "the expiration of messages" if limits["expired"] else ""


def group_size(settings: Settings, node_count: int) -> int:
    """Return the number of replicas of a new quorum queue: all nodes, unless the queue or the server has a setting."""
    by_server = settings.get("quorum_queue.initial_cluster_size", node_count)
    return min(node_count, int(settings.get("topic.x-quorum-initial-group-size", by_server)))


def typed(text: str) -> Any:
    """Return a setting as a number, a boolean or a table if it is spelled like one in JSON, and else as it is."""
    with contextlib.suppress(ValueError):
        return json.loads(text)
    return text


def properties(settings: Settings) -> dict[str, Any]:
    """Return the arguments of `aio_pika.Message` that are among the client's settings."""
    given = {key: value for key, value in settings.below("client").items() if key in PROPERTIES}
    return {key: typed(value) if key in NO_STRINGS else value for key, value in given.items()}


def keys_of(message: Any) -> list[str]:
    """Return the strings besides the body by which an application may know a message."""
    headers = [value for key, value in message.headers.items() if not key.startswith("x-")]
    keys = (message.message_id, message.correlation_id, *headers)
    return [key.decode(errors="replace") if isinstance(key, bytes | bytearray) else str(key) for key in keys if key]
