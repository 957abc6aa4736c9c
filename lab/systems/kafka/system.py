"""Apache Kafka with KRaft or ZooKeeper, with the client library confluent-kafka (librdkafka).

In mode kraft every broker is also a controller, unless the plan has `roles = {controller = 3}` or `combined.nodes`.

The tables [broker], [topic] and [client] take the settings of Kafka's servers, of its topics and of librdkafka. With
load.client = "java" the producer and the consumer group use Kafka's Java client, and [client] has its settings.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from lab.plan.aging_table import CHECKPOINT, ROLLED_FILE, AgingSign
from lab.systems.interface.programs import Habit, ProgramGuide
from lab.systems.kafka import client_traffic, programs, reassignment, topics, zookeeper
from lab.systems.kafka.clients import Client as Client
from lab.systems.kafka.clients import Member, client_settings, fixed_options, java_client, load_features, options
from lab.systems.kafka.features import FINALIZED, METADATA_VERSION, feature_levels, raise_all_features
from lab.systems.kafka.group_requests import ask_coordinator, remove_members
from lab.systems.kafka.java.clients import JavaMember, JavaTransactor
from lab.systems.kafka.modes import MODES
from lab.systems.kafka.pending import REQUEST_S, pending_messages
from lab.systems.kafka.promise import promise_of
from lab.systems.kafka.protocol import active_controller, controlling_broker, coordinator, names_by_id, node_id
from lab.systems.kafka.read_back import kafka_version, reported_settings, zookeeper_version
from lab.systems.kafka.servers import server_program
from lab.systems.kafka.setting_checks import check_settings
from lab.systems.kafka.settings import DECLARED, JAVA, PORTS, ZOOKEEPER, has_zookeeper
from lab.systems.kafka.tools import tools
from lab.systems.kafka.topic_changes import LIMIT, alter, offered_changes, reported_value
from lab.systems.kafka.transactions import Transactor
from lab.systems.kafka.voters import voters_of
from lab.systems.system_files.api import Node, NoSuchTopic, Pending, Program, Promise, Role, Settings, Status, Words
from lab.systems.system_files.consumer_promises import inheritable
from nemesis.injectors.topic_admin import TopicChange

SMALL_SEGMENT_BYTES = 1 << 20  # the least that Kafka 4 accepts
FREQUENT_ROLLS = {"log.roll.ms": "3000"}  # small messages fill no segment, nor do the groups' offsets
SHORT_RETENTION = {"topic.retention.bytes": "4000000", "log.retention.check.interval.ms": "1000"}
FIRST_CLEANUP_S = 48  # until one partition exceeds that size by a segment
FREQUENT_SNAPSHOTS = {"metadata.log.max.record.bytes.between.snapshots": "4096"}


class System:
    name = "Kafka"
    words = Words(term="leader epoch", queue="partition", position="offset")
    roles = (Role("broker", after=["controller"]), Role("controller", reports_settings=True))
    modes = MODES
    partitioned = True
    election_s = 30.0  # the controllers elect their own leader, and then wait 9 s for the broker's heartbeat
    start_s = 120.0
    final_step = f"raising {METADATA_VERSION} and the other features"
    topic_limit = LIMIT
    hands_over_at_exit = True  # the controlled shutdown
    consumer_reconnects = True
    other_settings = True
    declared_settings = DECLARED
    settings: Mapping[str, str] = DECLARED.fixed_values()

    def in_mode(self, mode: str) -> System:
        return WithZooKeeper() if mode == ZOOKEEPER else self

    def promise(self, settings: Settings, node_count: int) -> Promise:
        return inheritable(promise_of(settings, node_count))

    def program(self, node: Node) -> Program:
        check_settings(node.settings, node.role)
        return server_program(node)

    def create(self, node: Node, topic: str) -> None:
        topics.create(node, topic)

    def delete_topics(self, node: Node) -> None:
        topics.delete_topics(node)

    def topics(self, node: Node) -> dict[str, str]:
        return {name: "" for name in topics.all_topics(node) if not name.startswith("__")}

    def topic_changes(self, settings: Settings) -> dict[str, str]:
        return offered_changes(settings)

    def alter_topic(self, node: Node, topic: str, change: str, value: int) -> None:
        alter(node, topic, TopicChange(change), value)

    def topic_value(self, node: Node, topic: str, change: str) -> int:
        return reported_value(node, topic, TopicChange(change))

    def pending(self, nodes: Sequence[Node], topic: str) -> list[Pending]:
        return pending_messages(nodes, topic)

    def end_sessions(self, nodes: Sequence[Node], topic: str) -> None:
        for group in pending_messages(nodes, topic):
            ask_coordinator(nodes, group.group, remove_members, REQUEST_S)

    def guide(self, nodes: Sequence[Node]) -> ProgramGuide:
        guide = programs.guide(options(nodes), programs.server_deviations(nodes[0].settings))
        return replace(guide, tools=tools(nodes[0].version))

    def habits(self, settings: Settings, sent: bytes, received: bytes) -> Iterator[Habit]:
        return client_traffic.habits(sent, has_followers=settings.roles["broker"] > 1)

    def status(self, node: Node, topic: str) -> list[Status]:
        return topics.status(node, topic)

    def replica(self, node: Node, topic: str, partition: int) -> list[tuple[int, bytes]]:
        return topics.replica(node, topic, partition)

    def hand_over(self, leader: Node, node: Node, topic: str) -> None:
        reassignment.prefer(leader, topic, node_id(node))

    def add_member(self, leader: Node, node: Node, topic: str) -> None:
        reassignment.add_replicas(leader, topics.all_topics(leader), node_id(node))

    def remove_member(self, leader: Node, node: Node, topic: str) -> None:
        """A broker that is a controller, too, stays a voter of the controllers, whose quorum is static."""
        reassignment.remove_replicas(leader, topics.all_topics(leader), node_id(node))

    def leads(self, node: Node) -> bool:
        if node.role == "broker":  # it would forward the request, and wait if there is no active controller
            if node_id(node) >= voters_of(node.settings.resolved(DECLARED)).combined:
                return False
            node = replace(node, access={"id": node_id(node), "port": PORTS["controller"]})
        return active_controller(node) == node_id(node)

    def coordinates(self, node: Node, topic: str, group: str) -> bool:
        return coordinator(node, group) == node_id(node)

    def load_features(self, settings: Settings) -> list[str]:
        return load_features(settings)

    def client_departures(self, settings: Settings, timeout_s: float) -> dict[str, tuple[object, object]]:
        return fixed_options(settings, timeout_s)

    def aging_signs(self, settings: Settings) -> dict[str, AgingSign]:
        """Return the files that show that a broker's log has rolled to a new segment, or that it has written a
        checkpoint.

        The checkpoint is that of the high watermarks, from which a restarted broker begins. The indexes of a segment
        roll with it, and KRaft's metadata goes on in a new snapshot.
        """
        period_ms = settings.get("replica.high.watermark.checkpoint.interval.ms", "5000")
        small = {"log.segment.bytes": str(SMALL_SEGMENT_BYTES)}
        snapshots = {} if has_zookeeper(settings.resolved(DECLARED)) else FREQUENT_SNAPSHOTS
        rolls = {} if "log.roll.hours" in settings else FREQUENT_ROLLS  # log.roll.ms would override that
        return {
            ROLLED_FILE: AgingSign(
                f"**/{settings.topic}-[0-9]*/*.log",
                small,
                file_bytes=SMALL_SEGMENT_BYTES,
                smaller_files=snapshots | rolls,
                retention=SHORT_RETENTION,
                retention_s=FIRST_CLEANUP_S,
            ),
            CHECKPOINT: AgingSign(
                "**/replication-offset-checkpoint", period_s=int(period_ms) / 1000 if period_ms.isdecimal() else 0.0
            ),
        }

    def version(self, node: Node) -> str:
        return kafka_version(node)

    def features(self, node: Node) -> dict[str, int]:
        return feature_levels(node, FINALIZED)

    def finalize(self, node: Node) -> dict[str, int]:
        return raise_all_features(node)

    def read_settings(self, node: Node, topic: str) -> dict[str, str | None]:
        return reported_settings(node, topic)

    def client(self, nodes: Sequence[Node]) -> Client:
        return Client(nodes)

    def consumer(self, nodes: Sequence[Node], topic: str, group: str, name: str) -> Member | JavaMember:
        if nodes[0].settings.library == JAVA:
            return JavaMember(*java_client(nodes), topic, group, name)
        return Member(nodes, topic, group, name)

    def transactor(self, nodes: Sequence[Node], name: str, timeout_s: float) -> Transactor | JavaTransactor:
        if nodes[0].settings.library == JAVA:
            return JavaTransactor(*java_client(nodes), name, timeout_s)
        return Transactor(options(nodes) | client_settings(nodes[0].settings), name, timeout_s)


class WithZooKeeper(System):
    """A broker exits if it starts before its last session has expired, so it needs a supervisor."""

    roles = (Role("broker", after=[ZOOKEEPER], restarts=True), Role(ZOOKEEPER, reports_settings=True))
    election_s = 40.0
    features = finalize = None  # type: ignore[assignment]  # a roll raises inter.broker.protocol.version

    def program(self, node: Node) -> Program:
        return zookeeper.zookeeper_program(node) if node.role == ZOOKEEPER else super().program(node)

    def status(self, node: Node, topic: str) -> list[Status]:
        try:
            return super().status(node, topic)
        except NoSuchTopic:
            if zookeeper.znode(node, f"/brokers/topics/{topic}") is None:
                raise
            raise LookupError(f"the controller has not told {node.name} of the topic yet") from None

    def hand_over(self, leader: Node, node: Node, topic: str) -> None:
        super().hand_over(_controller(leader), node, topic)

    def add_member(self, leader: Node, node: Node, topic: str) -> None:
        super().add_member(_controller(leader), node, topic)

    def remove_member(self, leader: Node, node: Node, topic: str) -> None:
        super().remove_member(_controller(leader), node, topic)

    def alter_topic(self, node: Node, topic: str, change: str, value: int) -> None:
        super().alter_topic(_controller(node), topic, change, value)

    def leads(self, node: Node) -> bool:
        return zookeeper.is_leader(node) if node.role == ZOOKEEPER else controlling_broker(node) == node_id(node)

    def version(self, node: Node) -> str:
        return zookeeper_version(node) if node.role == ZOOKEEPER else super().version(node)


def _controller(broker: Node) -> Node:
    """Return the broker that takes administrative requests, which only KRaft forwards."""
    if (controller := controlling_broker(broker)) < 0:
        raise ConnectionError(f"{broker.name} knows no controller")
    name = names_by_id(broker)[controller]
    return replace(broker, name=name, address={**broker.peers, **broker.spares}[name])
