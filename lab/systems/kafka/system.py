"""Apache Kafka in KRaft mode, with the client library confluent-kafka (librdkafka).

Every broker is also a controller, unless the plan has `roles = {controller = 3}`. The tables [broker], [topic] and
[client] take the settings of Kafka's servers, of its topics and of librdkafka. With load.client = "java" the producer
and the consumer group use Kafka's Java client, and [client] has its settings.
"""

import contextlib
import difflib
import json
import re
import time
from collections.abc import Generator, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic  # type: ignore[attr-defined,unused-ignore]

from lab.systems.files.api import (
    Delivery,
    NeverComplete,
    Node,
    NoSuchTopic,
    Program,
    Promise,
    Role,
    Settings,
    Status,
    Stored,
    Words,
)
from lab.systems.kafka import programs, reassignment
from lab.systems.kafka.features import FINALIZED, METADATA_VERSION, SUPPORTED, feature_levels, raise_feature
from lab.systems.kafka.java import settings as java_settings
from lab.systems.kafka.java.clients import JavaMember, JavaProducer, JavaTransactor
from lab.systems.kafka.java.process import java_command
from lab.systems.kafka.log_limits import limits_of, why_unreadable
from lab.systems.kafka.protocol import (
    EARLIEST,
    FIRST_IDS,
    LATEST,
    PORTS,
    CommittedMessages,
    active_controller,
    fetch_own,
    log_ends,
    metadata,
    names_by_id,
    node_id,
    own_offsets,
    request,
)
from lab.systems.kafka.setting_names import (
    USUAL_OF_CLIENT,
    consumer_table,
    documented_names,
    java,
    jvm,
    parsed,
    table,
    with_hint,
)
from lab.systems.kafka.transactions import Transactor, is_transactional, to_be_atomic
from lab.systems.programs import Habit, ProgramGuide
from lab.systems.versions import version_numbers

CLUSTER_ID = "YnJva2VybGFiLWthZmthMQ"
SMALL_CLUSTER = {  # where the lab differs from Kafka's defaults, unless the plan says otherwise
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "log.cleaner.enable": "false",
    "num.io.threads": "2",
    "num.network.threads": "2",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
}
RESERVED = {  # the settings that the lab must set itself
    "broker": "process.roles node.id broker.id listeners advertised.listeners listener.security.protocol.map "
    "controller.listener.names inter.broker.listener.name security.inter.broker.protocol controller.quorum.voters "
    "controller.quorum.bootstrap.servers log.dir log.dirs metadata.log.dir zookeeper.connect",
    "topic": "",
    "client": "bootstrap.servers metadata.broker.list security.protocol transactional.id delivery.report.only.error "
    "group.id enable.partition.eof",
}
ACKS = ("client.producer.acks", "client.acks", "client.request.required.acks", "request.required.acks", "acks")
"""The first of these that is set counts."""
MIN_IN_SYNC = ("topic.min.insync.replicas", "min.insync.replicas")
UNCLEAN = ("topic.unclean.leader.election.enable", "unclean.leader.election.enable")
FLUSH = ("topic.flush.messages", "log.flush.interval.messages")
STANDSTILL_S = 20.0  # so long stored() waits for the high watermark; by default a dead follower holds it for 9 s
JAVA = "java"
BATCH = 20  # a consumer takes up to so many waiting messages at once


class System:
    name = "Kafka"
    words = Words(term="leader epoch", queue="partition", position="offset")
    roles = (Role("broker", after=["controller"]), Role("controller"))
    partitioned = True
    election_s = 30.0  # the controllers elect their own leader, and then wait 9 s for the broker's heartbeat
    start_s = 120.0
    final_step = f"raising {METADATA_VERSION}"
    hands_over_at_exit = True  # the controlled shutdown
    consumer_reconnects = True
    other_settings = True
    settings: Mapping[str, str] = {  # those from which the promise follows
        "acks": "all",
        "default.replication.factor": "3",
        "min.insync.replicas": "1",
        "unclean.leader.election.enable": "false",
        "unclean.leader.election.interval.ms": "2000",  # Kafka's default is five minutes
        "log.flush.interval.messages": "9223372036854775807",
        "replica.lag.time.max.ms": "30000",
        "replica.socket.timeout.ms": "30000",
        "broker.session.timeout.ms": "9000",
        "broker.heartbeat.interval.ms": "2000",
        "controller.socket.timeout.ms": "30000",
        "controller.quorum.fetch.timeout.ms": "2000",
        "controller.quorum.election.timeout.ms": "1000",
    }

    def promise(self, settings: Settings, node_count: int) -> Promise:
        acks, min_in_sync, unclean, flush = (in_force(settings, names) for names in (ACKS, MIN_IN_SYNC, UNCLEAN, FLUSH))
        if settings[acks].lower() not in ("1", "all", "-1"):
            raise ValueError(f"{acks}={settings[acks]}: write 1, all or -1; with 0 nothing is acknowledged")
        if settings[acks] == "1" and is_transactional(settings):
            raise ValueError(f"{acks}=1: transactions need all")
        replicas, in_sync = replica_count(settings), number(settings, min_in_sync)
        if in_sync > replicas:
            raise ValueError(f"{min_in_sync}={in_sync}: a partition has only {replicas} replica(s)")
        waits, is_unclean = settings[acks] != "1", settings[unclean].strip().lower() == "true"
        safe = {acks: settings[acks] if waits else "all", min_in_sync: str(max(in_sync, min(node_count, 2)))}
        if replicas == 1 < node_count:
            safe["default.replication.factor"] = str(min(node_count, 3))
        # A clean election needs a replica from the in-sync set, which may have shrunk to the leader alone. From 4.1 on,
        # min.insync.replicas of them stay eligible (KIP-966), but one that was killed loses that when it returns.
        has_eligible = version_numbers(settings.version or "4.1") >= (4, 1)
        candidates = replicas if is_unclean else in_sync if has_eligible else 1
        voter_role = "controller" if settings.roles["controller"] else "broker"
        is_java, client = settings.library == JAVA, table(settings, "client")
        stores_early = is_on(settings, "enable.auto.commit", True) and is_on(settings, "enable.auto.offset.store", True)
        stores_early = stores_early and not is_java  # that client commits only what an earlier poll has returned
        rewinds = consumer_table(settings).get("auto.offset.reset", "").lower() in (
            "earliest",
            "smallest",
            "beginning",
        )
        return Promise(
            copies=in_sync if waits else 1,
            synced=number(settings, flush) == 1,
            to_sync={flush: "1"},
            to_copy=safe | {unclean: "false"},
            needs={"replica": max(in_sync, replicas - candidates + 1), voter_role: settings.roles[voter_role] // 2 + 1},
            stall_s=longest_stall_s(settings, is_unclean),
            successor="any" if is_unclean else "in-sync",
            replicas=replicas,
            all_in_sync=waits,
            lag_s=1.5 * number(settings, "replica.lag.time.max.ms") / 1000,
            replication_port=None if settings.roles["controller"] else PORTS["broker"],
            vendor_advice={flush: "Kafka's manual advises against this setting, and relies on replication instead."},
            restarted_need_leader=not is_unclean and candidates > 1,
            reads_committed=not is_unclean,
            redelivery_s=longest_takeover_s(settings),
            to_acknowledge_late={client_name(settings, "enable.auto.offset.store"): "false"} if stores_early else {},
            to_keep_progress={} if rewinds else {client_name(settings, "auto.offset.reset"): "earliest"},
            # Even with retries=0 librdkafka sends again after NOT_LEADER_OR_FOLLOWER, and the old leader may have
            # stored the message. So only idempotence rules out a second copy.
            resends=java_settings.resends(client, settings[acks])
            if is_java
            else not is_on(settings, "enable.idempotence", is_transactional(settings)),
            to_be_atomic=to_be_atomic(settings),
            why_no_replica=why_unreadable(settings),
            limits=limits_of(settings),
        )

    def program(self, node: Node) -> Program:
        check_settings(node.settings)
        voter_role = "controller" if node.roles["controller"] else "broker"
        addresses = [address for name, address in node.roles[voter_role].items() if name not in node.spares]
        voters = enumerate(addresses, FIRST_IDS[voter_role])
        roles = [node.role, "controller"] if voter_role == "broker" and node.name not in node.spares else [node.role]
        listeners = {"broker": "PLAINTEXT", "controller": "CONTROLLER"}
        brokers = node.settings.roles["broker"]
        properties = {
            "process.roles": ",".join(roles),
            "node.id": node_id(node),
            "controller.quorum.voters": ",".join(f"{n}@{address}:{PORTS['controller']}" for n, address in voters),
            "listeners": ",".join(f"{listeners[role]}://{node.address}:{PORTS[role]}" for role in roles),
            "controller.listener.names": "CONTROLLER",
            "log.dirs": node.store / "kafka",
            "offsets.topic.replication.factor": min(brokers, 3),
            "transaction.state.log.replication.factor": min(brokers, 3),
            "transaction.state.log.min.isr": min(brokers, 2),
            **SMALL_CLUSTER,
            **table(node.settings, "broker"),
        }
        if "default.replication.factor" not in node.settings.given:
            properties["default.replication.factor"] = replica_count(node.settings)
        lines = (f"{key}={json.dumps(str(value))[1:-1]}\n" for key, value in properties.items())  # escaped as for Java
        (node.folder / "server.properties").write_text("".join(lines))
        command = java(node.version)
        formatting = [*command, "kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", "server.properties"]
        if_empty = ["sh", "-c", 'test -e "$0" || exec "$@"', f"{node.store}/kafka/meta.properties"]
        server, api_versions = [*command, "kafka.Kafka", "server.properties"], request(18, 0, b"")
        return Program(server, PORTS[node.role], api_versions, before=[if_empty + formatting])

    def create(self, node: Node, topic: str) -> None:
        """Put partition N on broker N, which leads it at first, and on the brokers that follow it."""
        replicas, brokers = range(replica_count(node.settings)), len(node.peers)
        placement = [[(partition + n) % brokers for n in replicas] for partition in range(node.partitions)]
        new = NewTopic(topic, node.partitions, replica_assignment=placement, config=table(node.settings, "topic"))
        admin = AdminClient(options([node]))
        try:
            admin.create_topics([new], request_timeout=10)[topic].result()
        except KafkaException as error:
            if error.args[0].code() != KafkaError.TOPIC_ALREADY_EXISTS:
                raise

    def delete_topics(self, node: Node) -> None:
        """A group in which a killed program still has a session cannot be deleted, and would delay the next test."""
        admin = AdminClient(options([node]))
        listing = admin.list_consumer_groups(request_timeout=10).result()
        if listing.errors:
            raise KafkaException(listing.errors[0])
        groups = [group.group_id for group in listing.valid]
        for deletion in admin.delete_consumer_groups(groups, request_timeout=10).values() if groups else ():
            deletion.result()
        topics = [topic for topic in admin.list_topics(timeout=10).topics if not topic.startswith("__")]
        for deletion in admin.delete_topics(topics, operation_timeout=10).values() if topics else ():
            deletion.result()
        for name, address in node.peers.items():  # a broker that still names the old leaders would look ready
            broker, deadline = replace(node, name=name, address=address), time.monotonic() + 10
            while any(has_topic(broker, topic) for topic in topics):
                if time.monotonic() > deadline:
                    raise TimeoutError(f"{name} still has a deleted topic")
                time.sleep(0.05)

    def topics(self, node: Node) -> dict[str, str]:
        return {name: "" for name in all_topics(node) if not name.startswith("__")}

    def guide(self, nodes: Sequence[Node]) -> ProgramGuide:
        return programs.guide(options(nodes), SMALL_CLUSTER | programs.changed_by_size(nodes[0].settings))

    def habits(self, settings: Settings, sent: bytes, received: bytes) -> Iterator[Habit]:
        return programs.habits(sent, has_followers=settings.roles["broker"] > 1)

    def status(self, node: Node, topic: str) -> list[Status]:
        names, statuses = node.access.get("names") or names_by_id(node), []  # by node id
        partitions = metadata(node, topic)
        for partition, end in zip(partitions, own_offsets(node, topic, range(len(partitions)), LATEST), strict=True):
            is_behind = node_id(node) in set(partition.replicas) - set(partition.in_sync)
            leader = None if partition.leader < 0 or is_behind else names[partition.leader]
            statuses.append(Status(leader, partition.epoch, end, [names[n] for n in partition.replicas]))
        return statuses

    def replica(self, node: Node, topic: str, partition: int) -> list[tuple[int, bytes]]:
        """Fetch from this broker's own log, up to the high watermark that it knows."""
        (position,) = own_offsets(node, topic, [partition], EARLIEST)
        log = CommittedMessages(position)
        while True:
            high_watermark, batches = fetch_own(node, topic, partition, position)
            if position >= high_watermark:
                return log.messages()
            if (end := log.add(batches)) <= position:
                raise LookupError(f"{node.name} returns nothing at {position}, below its high watermark")
            position = end

    def hand_over(self, leader: Node, node: Node, topic: str) -> None:
        reassignment.prefer(leader, topic, node_id(node))

    def add_member(self, leader: Node, node: Node, topic: str) -> None:
        reassignment.add_replicas(leader, all_topics(leader), node_id(node))

    def remove_member(self, leader: Node, node: Node, topic: str) -> None:
        """A broker that is a controller, too, stays a voter of the controllers, whose quorum is static."""
        reassignment.remove_replicas(leader, all_topics(leader), node_id(node))

    def leads(self, node: Node) -> bool:
        return active_controller(node) == node_id(node)

    def version(self, node: Node) -> str:
        return str(re.findall(r"Kafka version: (\S+)", (node.folder / "stderr").read_text(errors="replace"))[-1])

    def features(self, node: Node) -> dict[str, int]:
        return feature_levels(node, FINALIZED)

    def finalize(self, node: Node) -> dict[str, int]:
        newest = feature_levels(node, SUPPORTED)[METADATA_VERSION]
        raise_feature(node, METADATA_VERSION, newest)
        return {METADATA_VERSION: newest}

    def read_settings(self, node: Node, topic: str) -> dict[str, str | None]:
        admin, reported = AdminClient(options([node])), dict[str, str | None]()
        for kind, resource, prefix in (("broker", str(node_id(node)), ""), ("topic", topic, "topic.")):
            (answer,) = admin.describe_configs([ConfigResource(kind, resource)], request_timeout=9).values()
            entries = answer.result()
            for key, given in table(node.settings, kind).items():
                if key not in entries:
                    reported[prefix + key] = None
                elif not entries[key].is_sensitive:  # Kafka does not tell passwords
                    value = entries[key].value or ""
                    reported[prefix + key] = given if parsed(value) == parsed(given) else value
        return reported

    def client(self, nodes: Sequence[Node]) -> "Client":
        return Client(nodes)

    def consumer(self, nodes: Sequence[Node], topic: str, group: str, name: str) -> "Member | JavaMember":
        if nodes[0].settings.library == JAVA:
            return JavaMember(*java_client(nodes), topic, group, name)
        return Member(nodes, topic, group, name)

    def transactor(self, nodes: Sequence[Node], name: str, timeout_s: float) -> Transactor | JavaTransactor:
        if nodes[0].settings.library == JAVA:
            return JavaTransactor(*java_client(nodes), name, timeout_s)
        return Transactor(options(nodes) | client_settings(nodes[0].settings), name, timeout_s)


class Client:
    def __init__(self, nodes: Sequence[Node]) -> None:
        self.nodes = nodes
        self.options = options(nodes) | client_settings(nodes[0].settings)
        self.producer: Any = None
        self.consumer: Any = None
        # Only the load has a Java producer. It is made here, since a JVM needs more time to start than a send may take.
        settings = nodes[0].settings
        self.java = JavaProducer(*java_client(nodes), settings.topic) if settings.library == JAVA else None

    def send(self, topic: str, body: bytes, timeout_s: float, partition: int) -> int:
        if self.java is not None:
            return self.java.send(topic, body, timeout_s, partition)
        return int(self.produce(topic, body, timeout_s, partition=partition).offset())

    def publish(self, topic: str, body: bytes, keys: Sequence[str], timeout_s: float) -> tuple[int, int | None]:
        """The first key is the message's key and chooses its partition; the others become headers."""
        headers = [("key", key) for key in keys[1:]]
        message = self.produce(topic, body, timeout_s, key=next(iter(keys), None), headers=headers)
        return message.partition(), message.offset()

    def produce(self, topic: str, body: bytes, timeout_s: float, **fields: Any) -> Any:
        if self.producer is None:
            self.producer = Producer({"message.timeout.ms": int(timeout_s * 1000)} | self.options)
        reports = []
        self.producer.produce(topic, body, on_delivery=lambda *report: reports.append(report), **fields)
        self.producer.flush(timeout_s)
        if not reports:
            raise TimeoutError("no answer")
        error, message = reports[0]
        if error is not None:
            raise KafkaException(error)
        return message

    def ends(self, topic: str, partition: int) -> tuple[int, int]:
        first, end = self.reader().get_watermark_offsets(TopicPartition(topic, partition), timeout=10)
        return first, end

    def read(self, topic: str, position: int, limit: int, partition: int) -> Iterator[tuple[int, bytes]]:
        with contextlib.closing(self.fetch(topic, partition, position, 5.0)) as messages:
            for _, message in zip(range(limit), messages, strict=False):
                if message.error():
                    return
                yield message.offset(), message.value() or b""

    def stored(self, topic: str) -> Iterator[Stored]:
        """Read each partition up to the end of its leader's log. The high watermark is not enough: it may lie below
        messages that were acknowledged."""
        self.options["isolation.level"] = "read_committed"  # an aborted transaction has stored nothing
        for partition, end in enumerate(log_ends(self.nodes, topic)):
            if position := self.ends(topic, partition)[0]:
                raise NeverComplete(f"retention or a client has deleted the first {position} messages of a partition")
            with contextlib.closing(self.fetch(topic, partition, 0, STANDSTILL_S)) as messages:
                while position < end and (message := next(messages, None)) is not None:
                    position = message.offset() + (not message.error())
                    if not message.error():
                        fields = [message.key(), *(value for _, value in message.headers() or ())]
                        keys = [field.decode(errors="replace") for field in fields if field]
                        yield Stored(message.value() or b"", keys, partition, message.offset())
            if position < end:
                raise TimeoutError(
                    f"partition {partition} can be read up to offset {position}, and its log ends at {end}: the "
                    "leader waits for a follower, or a transaction is open"
                )

    def fetch(self, topic: str, partition: int, position: int, wait_s: float) -> Generator[Any, None, None]:
        """Yield the messages from an offset on, until nothing comes for so long. One with an error() marks that the
        offset up to which consumers may read at present is reached."""
        consumer = self.reader()
        consumer.assign([TopicPartition(topic, partition, position)])
        try:
            while (message := consumer.poll(wait_s)) is not None:
                if message.error() and message.error().code() != KafkaError._PARTITION_EOF:
                    raise KafkaException(message.error())
                yield message
        finally:
            consumer.unassign()

    def reader(self) -> Any:
        if self.consumer is None:
            unmanaged = {"group.id": "brokerlab", "enable.auto.commit": False, "auto.offset.reset": "error"}
            self.consumer = Consumer({"fetch.wait.max.ms": 10, "enable.partition.eof": True} | self.options | unmanaged)
        return self.consumer

    def close(self) -> None:
        if self.producer is not None:
            self.producer.purge()
            self.producer = None
        if self.consumer is not None:
            self.consumer.close()


class Member:
    """A member of a consumer group. It commits and resets offsets as librdkafka does by default, unless the plan says
    otherwise."""

    def __init__(self, nodes: Sequence[Node], topic: str, group: str, name: str) -> None:
        self.topic, settings = topic, nodes[0].settings
        self.commits = not is_on(settings, "enable.auto.commit", True)
        self.stores = not is_on(settings, "enable.auto.offset.store", True)
        self.has_joined = False
        self.reached: dict[int, int] = {}  # the next offset of each partition, since it was assigned
        given = {"client.id": name, "fetch.wait.max.ms": 100} | options(nodes) | client_settings(settings)
        self.consumer: Any = Consumer(given | {"group.id": group, "enable.partition.eof": True})
        self.consumer.subscribe([topic], on_assign=self.assigned, on_revoke=self.revoked)

    def assigned(self, consumer: Any, partitions: Sequence[TopicPartition]) -> None:
        self.has_joined = True

    def revoked(self, consumer: Any, partitions: Sequence[TopicPartition]) -> None:
        self.has_joined = False
        for revoked in partitions:
            self.reached.pop(revoked.partition, None)

    def receive(self, timeout_s: float) -> list[Delivery]:
        if deliveries := self.poll(timeout_s):
            return deliveries
        # The library is also silent during a rebalance and without a connection, so the brokers have to confirm it.
        partitions = self.consumer.assignment()
        if not partitions:
            if not self.has_joined:
                raise TimeoutError("the group has not assigned its partitions yet")
            self.consumer.list_topics(self.topic, timeout=2)
        ends = {one.partition: self.consumer.get_watermark_offsets(one, timeout=2)[1] for one in partitions}
        if not self.has_reached(ends) and not (deliveries := self.poll(timeout_s)) and not self.has_reached(ends):
            raise TimeoutError(f"nothing was fetched, and the partitions end at {ends}")
        return deliveries

    def has_reached(self, ends: Mapping[int, int]) -> bool:
        return all(self.reached.get(partition, -1) >= end for partition, end in ends.items())

    def poll(self, wait_s: float) -> list[Delivery]:
        deliveries: list[Delivery] = []
        while len(deliveries) < BATCH and (message := self.consumer.poll(0 if deliveries else wait_s)) is not None:
            if not message.error():
                deliveries.append(Delivery(message.value() or b"", message.partition(), message.offset(), message))
            elif message.error().code() != KafkaError._PARTITION_EOF:
                if deliveries:  # the library does not hand these over again
                    break
                raise KafkaException(message.error())
            self.reached[message.partition()] = message.offset() + (not message.error())
        return deliveries

    def acknowledge(self, delivery: Delivery) -> None:
        if self.commits:
            self.consumer.commit(message=delivery.receipt, asynchronous=False)
        elif self.stores:
            self.consumer.store_offsets(message=delivery.receipt)

    def close(self) -> None:
        self.consumer.close()


def all_topics(node: Node) -> list[str]:
    admin = AdminClient(options([node]))
    return list(admin.list_topics(timeout=4).topics)


def has_topic(node: Node, topic: str) -> bool:
    try:
        return bool(metadata(node, topic))
    except NoSuchTopic:
        return False


# --- settings


def client_settings(settings: Settings) -> dict[str, Any]:
    """Return the options of the lab's clients. They send once, unless the plan asks for retries or idempotence."""
    if settings.library == JAVA:  # librdkafka only reads then
        return {}
    given = table(settings, "client")
    is_idempotent = is_on(settings, "enable.idempotence", is_transactional(settings))
    once = {"enable.idempotence": True} if is_idempotent else {"retries": 0}
    others = {key: value for key, value in given.items() if key not in ACKS}
    return {"linger.ms": 0, **once, **others, "acks": settings[in_force(settings, ACKS)]}


def is_on(settings: Settings, name: str, default: bool) -> bool:
    """Return the value of a boolean setting of librdkafka."""
    return table(settings, "client").get(name, str(default)).lower() in ("true", "t", "1")


def client_name(settings: Settings, name: str) -> str:
    """Return the spelling with which --set changes a setting of the consumer."""
    if settings.library == JAVA:
        return java_settings.spelling(table(settings, "client"), "consumer", name)
    return f"client.{name}" if f"client.{name}" in settings else name


def check_settings(settings: Settings) -> None:
    """Raise ValueError for a setting that the lab must set itself, or that this version of Kafka does not have."""
    for kind, reserved in RESERVED.items():
        for key in table(settings, kind):
            if key in reserved.split():
                raise ValueError(f"the lab must set {key} itself")
            if kind == "client" or (kind == "broker" and key in (*System.settings, *SMALL_CLUSTER)):
                continue
            names = documented_names(settings.version, kind)
            if key not in names and not re.fullmatch(r"listener\.name\.[\w.-]+", key):
                others = [f"topic.{name}" for name in documented_names(settings.version, "topic")]
                spelling = f"topic.{key}" if kind == "topic" else key
                others += USUAL_OF_CLIENT.split()
                near = difflib.get_close_matches(spelling, [*documented_names(settings.version, "broker"), *others], 1)
                raise ValueError(f"Kafka has no setting {spelling!r}" + "".join(f"; did you mean {n}?" for n in near))
    if settings.library == JAVA:
        command = java_command(jvm(), settings.version)
        if refusal := java_settings.refusal(tuple(command), tuple(java_table(settings).items())):
            raise ValueError(refusal)
    try:
        Producer({"log_level": 0} | client_settings(settings))  # without an address it connects to nothing
    except KafkaException as error:
        raise ValueError(f"librdkafka refuses the client's settings: {with_hint(error.args[0].str())}") from None


def in_force(settings: Settings, names: Sequence[str]) -> str:
    return next(name for name in names if name in settings)


def number(settings: Settings, name: str) -> int:
    if not settings[name].isdecimal() or int(settings[name]) < 1:
        raise ValueError(f"{name}={settings[name]}: write a whole number above 0")
    return int(settings[name])


def replica_count(settings: Settings) -> int:
    return min(settings.roles["broker"], number(settings, "default.replication.factor"))


def longest_stall_s(settings: Settings, is_unclean: bool) -> float:
    """Add up the timers that may run one after the other: the controllers elect their leader, a dead broker or a silent
    follower leaves the in-sync set, and a request on a connection that was cut times out. A group's consumer may fetch
    from a deposed leader until it refreshes its metadata."""
    ms = {name.removesuffix(".ms"): number(settings, name) for name in System.settings if name.endswith(".ms")}
    election = 1.5 * ms["controller.quorum.fetch.timeout"] + 2 * ms["controller.quorum.election.timeout"]
    fencing = ms["broker.session.timeout"] + ms["broker.heartbeat.interval"]
    shrinking = 1.5 * ms["replica.lag.time.max"]  # the leader looks for lagging followers twice in that time
    hanging_request = max(ms["replica.socket.timeout"], ms["controller.socket.timeout"])
    unclean_election = ms["unclean.leader.election.interval"] if is_unclean else 0
    refresh_ms = table(settings, "client").get("topic.metadata.refresh.interval.ms", "300000")
    stale_leader = int(refresh_ms) if settings.group and replica_count(settings) > 1 and refresh_ms.isdecimal() else 0
    if settings.library == JAVA:
        stale_leader = java_settings.longest_detour_ms(table(settings, "client"), has_consumers=bool(settings.group))
    return (election + max(fencing, shrinking) + hanging_request + unclean_election + stale_leader) / 1000


def longest_takeover_s(settings: Settings) -> float:
    """Add up the time until a dead member's session ends, and two heartbeats, by which the others learn of it. With
    group.protocol=consumer (KIP-848) the brokers set these timers."""
    kind, prefix, heartbeat = "client", "", "3000"
    if consumer_table(settings).get("group.protocol", "").lower() == "consumer":
        kind, prefix, heartbeat = "broker", "group.consumer.", "5000"
    session_ms, heartbeat_ms = f"{prefix}session.timeout.ms", f"{prefix}heartbeat.interval.ms"
    given = consumer_table(settings) if kind == "client" else table(settings, kind)
    timers = Settings({session_ms: "45000", heartbeat_ms: heartbeat} | given)
    return (number(timers, session_ms) + 2 * number(timers, heartbeat_ms)) / 1000


def java_table(settings: Settings) -> dict[str, str]:
    """Return the settings of the Java client, with the value of acks that is in force."""
    others = {key: value for key, value in table(settings, "client").items() if key not in ACKS}
    return others | {"producer.acks": settings[in_force(settings, ACKS)]}


def java_client(nodes: Sequence[Node]) -> tuple[list[str], list[str], dict[str, str]]:
    """Return the command of the Java client, the brokers' addresses, and its settings."""
    settings, servers = nodes[0].settings, options(nodes)["bootstrap.servers"].split(",")
    return java_command(jvm(), settings.version), servers, java_table(settings)


def options(nodes: Sequence[Node]) -> dict[str, Any]:
    servers = ",".join(node.access.get("server") or f"{node.address}:{PORTS['broker']}" for node in nodes)
    return {"bootstrap.servers": servers, "log_level": 0, **nodes[0].access.get("login", {})}
