"""RabbitMQ 3.10 to 4.2, and untested 4.3: the topic is one quorum, classic or mirrored queue, used through aio-pika.

The plan's table [broker] goes into rabbitmq.conf, [topic] has the queue's x-arguments and `policies`, and [client] has
`confirms`, `mandatory`, the options of the connection, the properties of a message, and for consumers `auto_ack` and
`prefetch_count`. Reading changes a queue, so messages have no positions, and only consumers read under load.
"""

import asyncio
import contextlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any
from urllib.parse import urlencode

import aio_pika

from lab.plan.aging_table import ROLLED_FILE, AgingSign
from lab.plan.settings.declared import Scope
from lab.plan.settings.resolved import Resolved
from lab.systems.interface.programs import Habit, ProgramGuide
from lab.systems.rabbitmq import (
    checks,
    client_traffic,
    conf_schema,
    empty_node,
    erlang,
    members,
    mirrors,
    programs,
    queue_setup,
    read_back,
    server,
    split_cluster,
)
from lab.systems.rabbitmq.application_queues import DELETE_ALL, TOPICS, WHY_INCOMPLETE
from lab.systems.rabbitmq.checks import check
from lab.systems.rabbitmq.clients import CONNECTION_OPTIONS, LABEL_EXCHANGE, PREFETCH_MAX, Client, Consumer
from lab.systems.rabbitmq.modes import MODES
from lab.systems.rabbitmq.pending import pending_messages
from lab.systems.rabbitmq.policies import Policy, is_quorum
from lab.systems.rabbitmq.promise import ELECTION_S, promise_of, stays_split_after
from lab.systems.rabbitmq.queue_state import CLASSIC_STATUS, MIRRORED_STATUS, QUORUM_STATUS
from lab.systems.rabbitmq.server import COOKIE, PING
from lab.systems.rabbitmq.settings import DECLARED
from lab.systems.rabbitmq.topic_changes import LIMIT, limit_expression, offered_changes
from lab.systems.servers import server_folder
from lab.systems.system_files.api import Node, NoSuchTopic, Pending, Program, Promise, Role, Settings, Status, Words
from lab.systems.system_files.consumer_promises import inheritable
from nemesis.injectors.topic_admin import TopicChange

EVALUATE_S = 5.0
RETURN_LOOKS = 50  # how often replica() asks whether an earlier reader has given its messages back
SMALL_WAL_BYTES = 2 << 20
SMALL_SEGMENTS = {"raft.segment_max_entries": "128"}
CONNECT_S = 3


class System:
    name = "RabbitMQ"
    words = Words(topic="queue")
    roles = (Role("broker", first_alone=True),)  # of two that create the default user at once, one fails to boot
    election_s = ELECTION_S
    start_s = 180.0  # after all nodes were down, each waits for the tables of the others in steps of 30 s
    final_step = "enabling all feature flags"
    topic_limit = LIMIT
    positions = False
    other_settings = True
    virtual_host = "/"
    modes = MODES
    declared_settings = DECLARED
    settings: Mapping[str, str] = DECLARED.fixed_values()

    def promise(self, settings: Settings, node_count: int) -> Promise:
        values = self.values(settings)
        check(values, node_count)
        return inheritable(promise_of(values, node_count, has_consumers=bool(settings.group)))

    def program(self, node: Node) -> Program:
        libraries = server_folder("rabbitmq", node.version) / "lib"
        values = self.values(node.settings)
        configuration = values.table(Scope.SERVER, node.role)
        conf_schema.check_keys(configuration, libraries)
        server.write_files(node, configuration)
        operator = [split_cluster.command(node.address, COOKIE)] if stays_split_after(values) else []
        joins_sides = mirrors.is_mirrored(values) and not operator
        before, beside = empty_node.commands(
            node, COOKIE, self.queue_arguments(node), self.policies_expression(node), joins_sides=joins_sides
        )
        return Program(
            [libraries / "rabbitmq/sbin/rabbitmq-server"],
            5672,
            PING,
            server.environment(node, libraries),
            before=[*server.first_start_commands(node), members.reset_command(node), before],
            beside=[[libraries / "erlang/bin/epmd"], beside, *operator],
        )

    async def create(self, node: Node, topic: str) -> None:
        joined = self.ask(node, "length(rabbit_nodes:all_running())")
        if joined < len(node.peers):
            raise RuntimeError(f"only {joined} of {len(node.peers)} nodes have joined the cluster")
        self.ask(node, self.policies_expression(node))
        await self.declare(node, topic)

    async def declare(self, node: Node, topic: str) -> None:
        """Declare a queue with the plan's arguments, and a binding for each of its labels."""
        await self._declare_bound(node, topic, node.settings.labels.get(topic, ()))

    async def _declare_bound(self, node: Node, topic: str, labels: Sequence[str]) -> None:
        arguments = self.queue_arguments(node)
        async with await self.connect(node) as connection:
            channel = await connection.channel()
            queue = await channel.declare_queue(topic, durable=True, arguments=arguments, timeout=15)
            for label in labels:
                await queue.bind(LABEL_EXCHANGE, label, timeout=15)

    def queue_arguments(self, node: Node) -> dict[str, Any]:
        """Return the arguments with which a queue is declared."""
        return queue_setup.arguments_of(self.values(node.settings))

    def new_policies(self, values: Resolved) -> list[Policy]:
        """Return the policies that the servers do not have when they first start."""
        return mirrors.all_policies(values)

    def policies_expression(self, node: Node) -> str:
        """Return the Erlang expression that sets them."""
        values = self.values(node.settings)
        return queue_setup.policies_expression(self.new_policies(values), values, self.virtual_host)

    def delete_topics(self, node: Node) -> None:
        """Delete the queues, the exchanges of applications, and the counts of consumed messages."""
        self.ask(node, DELETE_ALL)

    def topics(self, node: Node) -> dict[str, str]:
        """A node counts only what its own channels have consumed, and only since its start."""
        queues = self.ask(node, f"Host = {erlang.binary(self.virtual_host)}, {TOPICS}")
        reason_by_queue = {}
        for name, *applies in queues:  # a flag for each reason in WHY_INCOMPLETE
            reason_by_queue[name] = WHY_INCOMPLETE[applies.index(True)] if any(applies) else ""
        return reason_by_queue

    def topic_changes(self, settings: Settings) -> dict[str, str]:
        return offered_changes(self.values(settings), has_labels=bool(settings.labels.get(settings.topic)))

    async def alter_topic(self, node: Node, topic: str, change: str, value: int) -> None:
        if change == TopicChange.LIMIT:
            self.ask(node, limit_expression(self.virtual_host, topic, value))
        elif change == TopicChange.REPLICAS:
            for name, address in node.peers.items():
                members.add(node, replace(node, name=name, address=address), COOKIE)
        elif change == TopicChange.CREATE_TOPIC:
            await self.declare(node, topic)
        elif change == TopicChange.CREATE_GROUP:
            await self._declare_bound(node, topic, node.settings.labels[node.settings.topic])
        else:
            async with await self.connect(node) as connection:
                channel = await connection.channel()
                await channel.queue_delete(topic, timeout=15)

    def topic_value(self, node: Node, topic: str, change: str) -> int:
        """The limit comes from the state of the running queue. A member counts once it knows the leader."""
        if change == TopicChange.LIMIT:
            queue = self.about_queue(node, topic, read_back.QUORUM_QUEUE, read_back.CLASSIC_QUEUE)
            return int(read_back.running_limits(queue).get(LIMIT, 0))
        if change == TopicChange.REPLICAS:
            status = self.status(node, topic)
            return len(status.members) if status.leader else 0
        try:
            return int(self.about_queue(node, topic, "1", "1"))
        except NoSuchTopic:
            return 0

    def pending(self, nodes: Sequence[Node], topic: str) -> list[Pending]:
        return [pending_messages(self, nodes[0], self.virtual_host, topic)]

    def guide(self, nodes: Sequence[Node]) -> ProgramGuide:
        deviations = self.values(nodes[0].settings).deviations()
        changed = {key: value.text for key, value in deviations.items() if DECLARED.scope_of(key) is not Scope.CLIENT}
        return replace(programs.guide([self.url(node) for node in nodes], changed), tools=server.tools(nodes[0]))

    def habits(self, settings: Settings, sent: bytes, received: bytes) -> Iterator[Habit]:
        return client_traffic.habits(sent, received, is_classic=not is_quorum(self.values(settings)))

    def status(self, node: Node, topic: str) -> Status:
        if server.has_stopped_raft(node):
            return Status(None, gave_up=True)
        if_classic = MIRRORED_STATUS if mirrors.is_mirrored(self.values(node.settings)) else CLASSIC_STATUS
        leader, term, voters, applied = self.about_queue(node, topic, QUORUM_STATUS, if_classic)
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

    def load_features(self, settings: Settings) -> list[str]:
        """A requeued message comes again at once, so poison messages would keep the consumers from all others."""
        return ["send_batch"]

    def client_departures(self, settings: Settings, timeout_s: float) -> dict[str, tuple[object, object]]:
        """Unlike most libraries, aio-pika asks for confirms and sets mandatory by default."""
        values = self.values(settings)
        confirms = values.has("client.confirms", "true")
        return {
            "confirms": (confirms, True),
            "mandatory": (values.has("client.mandatory", "true"), True),
            "on_return_raises": (confirms, False),
            "timeout of a connect": (CONNECT_S, None),
            "timeout of a publish": (timeout_s, None),
        }

    def aging_signs(self, settings: Settings) -> dict[str, AgingSign]:
        """Return the files that show that a node's store has rolled over; none for classic queues.

        When the write-ahead log of the quorum queues rolls, its entries move to the queues' segment files.
        """
        if not is_quorum(self.values(settings)):
            return {}
        small = {"raft.wal_max_size_bytes": str(SMALL_WAL_BYTES)}
        return {
            ROLLED_FILE: AgingSign("**/quorum/*/*.wal", small, file_bytes=SMALL_WAL_BYTES, smaller_files=SMALL_SEGMENTS)
        }

    def hand_over(self, leader: Node, node: Node, topic: str) -> None:
        successor = erlang.binary(str(self.ask(node, "atom_to_binary(node(), utf8)")))
        if_quorum = f"Node = binary_to_atom({successor}, utf8), {members.HAND_OVER}"
        self.about_queue(leader, topic, if_quorum, "error(a_classic_queue_cannot_move_to_another_node)")

    def version(self, node: Node) -> str:
        return str(self.ask(node, "list_to_binary(rabbit_misc:version())"))

    def why_unsupported(self, version: str, next_version: str) -> str:
        return checks.why_unsupported(version, next_version)

    def step_down(self, node: Node, topic: str) -> None:
        """Do what `rabbitmq-upgrade drain` does. The node leaves that mode when it starts. A classic queue stays."""
        if not is_quorum(self.values(node.settings)):
            raise RuntimeError("a classic queue cannot move to another node")
        self.ask(node, checks.DRAIN)

    def add_member(self, leader: Node, node: Node, topic: str) -> None:
        members.add(leader, node, COOKIE)

    def remove_member(self, leader: Node, node: Node, topic: str) -> None:
        others = [address for address in self.status(leader, topic).members if address != node.address]
        remaining_member = others[0] if leader.name == node.name else leader.address
        members.remove(remaining_member, node, COOKIE)

    def features(self, node: Node) -> Any:
        return self.ask(node, checks.FEATURE_FLAGS)

    def finalize(self, node: Node) -> dict[str, str]:
        return dict.fromkeys(self.ask(node, checks.ENABLE_ALL), "enabled")

    def read_settings(self, node: Node, topic: str) -> dict[str, str | None]:
        queue = self.about_queue(node, topic, read_back.QUORUM_QUEUE, read_back.CLASSIC_QUEUE)
        of_node = read_back.node_settings(self.ask(node, read_back.NODE))
        return {**of_node, **read_back.queue_settings(queue, self.values(node.settings))}

    async def client(self, nodes: Sequence[Node]) -> Client:
        confirms = self.values(nodes[0].settings).has("client.confirms", "true")
        connection = await self.connect(nodes[0])
        channel = await connection.channel(publisher_confirms=confirms, on_return_raises=confirms)
        return Client(self, nodes[0], connection, channel)

    async def consumer(self, nodes: Sequence[Node], topic: str, group: str, name: str) -> Consumer:
        """Subscribe to the queue; all its consumers are one group."""
        values = self.values(nodes[0].settings)
        consumer = Consumer(await self.connect(nodes[0]), auto_ack=values.has("client.auto_ack", "true"))
        try:
            await consumer.subscribe(topic, int(values["client.prefetch_count"]))
        except BaseException:
            await consumer.close()
            raise
        return consumer

    async def filtered_consumer(
        self, nodes: Sequence[Node], topic: str, group: str, name: str, labels: Sequence[str]
    ) -> Consumer:
        """Each group has a queue of its own, whose bindings are the filter."""
        return await self.consumer(nodes, topic, group, name)

    async def rebind(self, nodes: Sequence[Node], topic: str, labels: Sequence[str]) -> None:
        """AMQP cannot list a queue's bindings, and removing one that does not exist is no error."""
        all_labels = set[str]().union(*nodes[0].settings.labels.values())
        async with await self.connect(nodes[0]) as connection:
            channel = await connection.channel()
            queue = await channel.get_queue(topic)
            for label in labels:
                await queue.bind(LABEL_EXCHANGE, label, timeout=3)
            for label in sorted(all_labels.difference(labels)):
                await queue.unbind(LABEL_EXCHANGE, label, timeout=3)

    def values(self, settings: Settings) -> Resolved:
        """Return the settings in force."""
        return settings.resolved(self.declared_settings)

    def node_named(self, erlang_name: str) -> str:
        """Return the lab's name or the address of the node that has this name in Erlang."""
        return erlang_name.removeprefix("rabbit@")

    def url(self, node: Node) -> str:
        """Return where and as whom clients connect to a node."""
        return f"amqp://guest:guest@{node.address}/"

    def evaluate(self, node: Node, expression: str) -> Any:
        """Return the value of an Erlang expression on a node."""
        return erlang.evaluate(node.address, erlang.DISTRIBUTION_PORT, COOKIE, expression, EVALUATE_S)

    async def connect(self, node: Node) -> Any:
        client = self.values(node.settings).table(Scope.CLIENT)
        options = {key: value for key, value in client.items() if key in CONNECTION_OPTIONS}
        return await aio_pika.connect(f"{self.url(node)}?{urlencode(options)}", timeout=CONNECT_S)

    def ask(self, node: Node, expression: str) -> Any:
        """Return the value of an Erlang expression on a node whose broker runs."""
        return self.evaluate(node, f"rabbit:is_running() orelse error(broker_is_not_running), {expression}")

    def about_queue(self, node: Node, topic: str, if_quorum: str, if_classic: str) -> Any:
        """Return the value of the expression for the type of the topic's queue. Raises NoSuchTopic."""
        answer = self.ask(
            node,
            f"""Host = {erlang.binary(self.virtual_host)},
            Resource = rabbit_misc:r(Host, queue, {erlang.binary(topic)}),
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
