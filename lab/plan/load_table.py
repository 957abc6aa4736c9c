"""The type of a test plan's TOML table [load]: how many clients run, what they send and consume, and how fast."""

from typing import Annotated

from msgspec import Meta, Struct

from checkers.declarations.workload_traits import Traits
from lab.plan.duration import Duration
from lab.plan.key_doc import key_doc
from lab.plan.workload_catalogue import DEFAULT_WORKLOAD, FILE_SUFFIX, OVERLAPPING, SHARINGS, Workload, workload_named

GRPC = "grpc"
INVISIBLE_S = 10  # of the messages that gRPC consumers receive; proxies accept no shorter time
NOISE = "noise"
BODIES = ("padded", NOISE)
POP = "pop"
CONSUMES = ("pull", "push", POP)
CLIENTS = ("python", "java", GRPC)
PINNED, LIBRARY, AS_JAVA = ROUTINGS = ("pinned", "library", "as-java")
JAVA_CLIENT = "5.3.3"  # unless the plan sets a version
MIN_ROUTE_POLL = Duration.seconds(0.1)
TIMER = "timer"
DELAY_BYS = ("level", TIMER)

Small = Annotated[int, Meta(ge=1, le=64)]
Share = Annotated[float, Meta(ge=0, le=1)]


class Load(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The clients and their operations. Sends begin at their planned times, and do not wait for earlier answers."""

    workload: Annotated[str, key_doc("[what the clients do](workload-tables.md): a name, or FILE.py", "log")] = (
        DEFAULT_WORKLOAD
    )
    rate: Annotated[int, Meta(ge=1, le=100_000), key_doc("operations a second, of all clients together", 500)] = 200
    clients: Annotated[int, Meta(ge=1, le=256), key_doc("clients that send; 12 without messages", 8)] = 20
    consumers: Annotated[int, Meta(ge=0, le=64), key_doc("clients that consume (not in workload log)", 4)] = 2
    handling: Annotated[
        Duration | None,
        key_doc(
            "how long a consumer works on each message, which is handled only then",
            "50ms",
            least=Duration(0),
            most=Duration.seconds(10),
            without="no time; a system file then has no consumers",
        ),
    ] = None
    consumer_lag: Annotated[
        Duration | None,
        key_doc(
            "consumers finish no message sooner after its send was due, which keeps a backlog of constant size",
            "1s",
            least=Duration(0),
            most=Duration.seconds(10),
            without="no lag",
        ),
    ] = None
    readers: Annotated[
        int,
        Meta(ge=0, le=4),
        key_doc("clients that read each queue without a consumer group", 2, without="0, or 1 with a system file"),
    ] = 0
    consume: Annotated[
        str,
        key_doc(
            "how they consume: pull, push, or pop (they receive and acknowledge single messages)",
            "push",
            words=CONSUMES,
        ),
    ] = "pull"
    reconsume_share: Annotated[
        Share,
        key_doc(
            "the share of messages that consumers reject at first, if they can: the push consumers of RocketMQ, and "
            "those of NATS, RabbitMQ and Valkey's streams",
            0.1,
        ),
    ] = 0.0
    reconsume_times: Annotated[
        int,
        Meta(ge=1, le=3),
        key_doc("consume pop, client grpc: to how many of a message's deliveries reconsume_share applies", 3),
    ] = 1
    poison_share: Annotated[
        Share,
        key_doc("the share of messages that consumers [always reject](../experiments.md#batches-and-bursts)", 0.02),
    ] = 0.0
    invisible_for: Annotated[
        Duration,
        key_doc(
            "consume pop: how long after its delivery a message is redelivered unless it is acknowledged",
            "2s",
            least=Duration.seconds(2),
            most=Duration.seconds(INVISIBLE_S),
        ),
    ] = Duration.seconds(INVISIBLE_S)
    topic: Annotated[str, key_doc("the topic under load", "orders")] = "lab"
    group: Annotated[str, key_doc("the consumer group", "billing")] = "readers"
    filters: Annotated[bool, key_doc("whether the groups of a workload filter by label, where possible", False)] = True
    sharing: Annotated[str, key_doc("how its groups share a topic at most", "none", words=SHARINGS)] = OVERLAPPING
    queues: Annotated[Small, key_doc("partitions of the topic; of RocketMQ its queues in each group of brokers", 8)] = 4
    message_bytes: Annotated[int, Meta(ge=48, le=4_000_000), key_doc("bytes of a message's body", 1024)] = 300
    bodies: Annotated[
        str,
        key_doc(
            "what fills a body: one repeated byte (padded), or printable noise, which does not compress to nothing",
            NOISE,
            words=BODIES,
        ),
    ] = "padded"
    compress: Annotated[bool, key_doc("whether the client library compresses the bodies", True)] = False
    send_batch: Annotated[
        int,
        Meta(ge=1, le=1000),
        key_doc("half of each client's messages are sent in batches of so many; rate still counts messages", 10),
    ] = 1
    burst_every: Annotated[
        Duration | None,
        key_doc(
            "half of the clients send the messages of each such period in its first tenth",
            "4s",
            least=Duration.seconds(1),
            most=Duration.seconds(10),
            without="an even rate",
        ),
    ] = None
    operation_timeout: Annotated[
        Duration,
        key_doc(
            "how long a client waits for an answer; more than 0. "
            "If absent, it grows by 4 round trips from a latency of 250ms",
            "3s",
        ),
    ] = Duration.seconds(1)
    client: Annotated[
        str,
        key_doc(
            "the clients' library: python (ours), java (RocketMQ's or Kafka's) or grpc (RocketMQ 5's Python client)",
            "java",
            words=CLIENTS,
        ),
    ] = "python"
    client_version: Annotated[
        str, key_doc("of client java: a release, or an unpacked one's folder", "4.9.8", without=JAVA_CLIENT)
    ] = ""
    route_poll: Annotated[
        Duration,
        key_doc(
            "how often clients ask for routes (RocketMQ's pollNameServerInterval); the lab's own producers "
            "also ask after each failure, unless routing is as-java",
            "1s",
            least=MIN_ROUTE_POLL,
        ),
    ] = Duration.seconds(30)
    wait_store_msg_ok: Annotated[
        bool, key_doc("false: brokers answer before a message is flushed or replicated (WAIT=false)", False)
    ] = True
    retries: Annotated[
        int,
        Meta(ge=0, le=16),
        key_doc("how often the client library repeats a failed send; each attempt is in the history", 2),
    ] = 0
    routing: Annotated[
        str,
        key_doc(
            "[who chooses the queue of a send](../rocketmq.md#how-the-labs-producers-choose-a-queue)",
            AS_JAVA,
            words=ROUTINGS,
            without="pinned; on Apache's servers as-java, if the clients and the workload allow it",
        ),
    ] = PINNED
    hosts: Annotated[Small, key_doc("client hosts, with one process on each", 4)] = 2
    poll_pause: Annotated[
        Duration,
        key_doc(
            "how long a pull consumer waits after an empty answer",
            "100ms",
            without="20ms; if it reads over four RocketMQ queues, 10ms for each up to 500ms, and a poll_batch to match",
        ),
    ] = Duration.seconds(0.02)
    poll_batch: Annotated[
        int,
        Meta(ge=1, le=10_000),
        key_doc(
            "after fewer messages than this, such a consumer asks again only poll_pause after its last request", 32
        ),
    ] = 1
    commit_every: Annotated[Duration, key_doc("how often consumers commit their offsets", "5s")] = Duration.seconds(0.5)
    transaction_time: Annotated[
        Duration,
        key_doc(
            "how long a transaction stays open: in RocketMQ between half message and commit, with a system file in "
            "pauses after each of its two messages",
            "500ms",
            least=Duration(0),
            most=Duration.seconds(5),
        ),
    ] = Duration(0)
    undecided_share: Annotated[
        Share,
        key_doc("the share of transactions that their producers end late or never", 0.05),
    ] = 0.0
    delay_by: Annotated[
        str,
        key_doc(
            "how a message is delayed: by a level of messageDelayLevel, or by a timer of RocketMQ 5; always by a timer "
            "with consume pop or client grpc",
            TIMER,
            words=DELAY_BYS,
        ),
    ] = "level"
    late_clients: Annotated[
        int, Meta(ge=0, le=8), key_doc("clients that start during the load, without a cached route", 1)
    ] = 0
    late_at: Annotated[Duration, key_doc("when they start, counted from the start of the load", "8s")] = (
        Duration.seconds(5)
    )

    @property
    def declared(self) -> Workload:
        """The declaration of the workload."""
        return workload_named(self.workload)

    @property
    def traits(self) -> Traits:
        """How the workload differs from plain sends."""
        return self.declared.traits

    @property
    def sends_messages(self) -> bool:
        """Whether the clients send messages. Otherwise they call operations that a model judges."""
        return self.traits.sends_messages

    @property
    def has_workload_file(self) -> bool:
        """Whether ``workload`` is the path of a workload file."""
        return self.workload.endswith(FILE_SUFFIX)

    @property
    def consumes(self) -> bool:
        """Whether the plan has a consumer group."""
        return self.declared.has_consumers and self.consumers > 0

    @property
    def handling_s(self) -> float:
        """How long a consumer works on each message."""
        return 0.0 if self.handling is None else self.handling.s

    @property
    def lag_ns(self) -> int:
        """How old a message must be before a consumer may finish handling it; 0 if consumers do not lag."""
        return 0 if self.consumer_lag is None else self.consumer_lag.ns

    @property
    def rejects(self) -> bool:
        """Whether consumers are to reject some messages."""
        return self.reconsume_share > 0 or self.poison_share > 0

    @property
    def only_polls_routes(self) -> bool:
        """Whether RocketMQ's producers learn of a new master only with their next poll."""
        return self.client == "java" or self.routing == AS_JAVA

    @property
    def pops(self) -> bool:
        """Whether consumers receive and acknowledge single messages, and so know no offsets."""
        return self.client == GRPC or self.consume == POP

    @property
    def sets_timers(self) -> bool:
        """Whether the load delays its messages with timers, and not with delay levels."""
        return self.traits.is_delayed and (self.pops or self.delay_by == TIMER)

    @property
    def pushes(self) -> bool:
        """Whether the plan has push consumers."""
        return self.consumes and not self.pops and self.consume == "push"
