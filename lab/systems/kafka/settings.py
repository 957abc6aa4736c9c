"""Declares the settings of Kafka's servers, topics and clients that the lab interprets, with their defaults."""

from collections.abc import Callable
from typing import Any, Final

from lab.plan.settings.declared import ByVersion, Computed, Declarations, Deviation, Scope, Setting
from lab.plan.settings.resolved import Resolved
from lab.plan.system_names import ENTRIES
from lab.plan.workload_catalogue import workload_named
from lab.systems.interface.versions import version_numbers
from lab.systems.kafka.client_keys import ALIASES, SIDES, keys_of_sides, usual_key

BROKER = "broker"
CONTROLLER = "controller"
KRAFT: Final = "kraft"
ZOOKEEPER: Final = "zookeeper"  # a mode, and the role of its servers
PORTS: Final = {BROKER: 9092, CONTROLLER: 9093}
CONTROLLERS_ON_LOOPBACK: Final = "controllers-on-loopback"
"""In cluster.node_values: a broker with the number 1 looks for the controllers on its own loopback."""
JAVA: Final = "java"

FACTOR: Final = "default.replication.factor"
REPLICAS: Final = "topic.replicas"  # the lab's name for a topic's replication factor, which Kafka has no setting for
PARTITIONS: Final = "num.partitions"
MIN_IN_SYNC: Final = "min.insync.replicas"
UNCLEAN: Final = "unclean.leader.election.enable"
UNCLEAN_INTERVAL: Final = "unclean.leader.election.interval.ms"  # Kafka's manual omits it
FLUSH: Final = "log.flush.interval.messages"
ELIGIBLE_REPLICAS: Final = "eligible.leader.replicas.version"
TRANSACTION_VERSION: Final = "transaction.version"
ZOOKEEPER_SESSION: Final = "zookeeper.session.timeout.ms"
ZOOKEEPER_SERVERS: Final = "zookeeper.servers"  # the audit's name for the size of the ensemble
OFFSETS_MIN_IN_SYNC: Final = "offsets.topic.min.insync.replicas"  # the audit's name for that of __consumer_offsets
COMBINED: Final = "combined.nodes"  # the lab's name for the number of brokers that are controllers too
IN_FLIGHT: Final = "max.in.flight.requests.per.connection"


def number(values: Resolved, key: str) -> int:
    """Return the value in force. Raises ValueError unless it is a whole number above 0."""
    text = values[key]
    if not text.isdecimal() or int(text) < 1:
        raise ValueError(f"{values.key_to_change(key)}={text}: write a whole number above 0")
    return int(text)


def is_on(values: Resolved, key: str) -> bool:
    """Return the value in force of a boolean setting."""
    return values.has(key, "true")


def is_java(values: Resolved) -> bool:
    """Return whether the load uses Kafka's Java client, and not librdkafka."""
    return values.context.library == JAVA


def has_zookeeper(values: Resolved) -> bool:
    """Return whether the cluster is in mode zookeeper."""
    return values.context.mode == ZOOKEEPER


def has_eligible_replicas(values: Resolved) -> bool:
    """Return whether the cluster has the feature "eligible leader replicas" (KIP-966)."""
    return not values.has(ELIGIBLE_REPLICAS, "0")


def caps_min_in_sync(version: tuple[int, ...]) -> bool:
    """Return whether a partition with fewer replicas than min.insync.replicas takes sends with acks=all."""
    return version >= (3, 7)


def _word(**synonyms: tuple[str, ...]) -> Callable[[str], str]:
    """Return the `Setting.meaning` of a setting whose values are words, some of which have these synonyms."""
    usual = {synonym: word for word, others in synonyms.items() for synonym in others}
    return lambda text: usual.get(text.strip().lower(), text.strip().lower())


def _words(text: str) -> set[str]:
    return {word.strip() for word in text.split(",")}


_boolean: Final = _word(true=("t", "1"), false=("f", "0"))


def _minor(name: str, default: Computed = None, meaning: Callable[[str], object] = int, **more: Any) -> Setting:
    """Return a setting that results do not list. Its value is a number unless it has another ``meaning``."""
    return Setting(name, default, deciding=False, meaning=meaning, **more)


def _smaller(value: Computed) -> Deviation:
    return Deviation(value, "to fit on one machine", with_files=True)


def _brokers_up_to(most: int) -> Computed:
    return lambda values: str(min(values.context.roles.get(BROKER, most), most))


def _fewer(most: int) -> Deviation:
    return Deviation(_brokers_up_to(most), "so that groups and transactions work with so few brokers", with_files=True)


_OF_KRAFT: Final = (KRAFT, "")  # containers and older system files have no mode

_FEATURES: Final = (  # the defaults are those of a cluster that was created with the version
    Setting(ELIGIBLE_REPLICAS, ByVersion({(): "0", (4, 1): "1"}), feature=True, meaning=int, modes=_OF_KRAFT),
    _minor(TRANSACTION_VERSION, ByVersion({(): "0", (4, 0): "2"}), feature=True, modes=_OF_KRAFT),
    _minor("group.version", ByVersion({(): "0", (4, 0): "1"}), feature=True, modes=_OF_KRAFT),
)
FEATURES: Final = tuple(setting.name for setting in _FEATURES)

_CREATED_TOPICS: Final = "Only a topic that is created automatically gets the brokers' value."
_DURABILITY: Final = (
    Setting(
        FACTOR,
        "1",
        lab=Deviation(_brokers_up_to(3), "to replicate the topic"),
        role=CONTROLLER,
        meaning=int,
        note=_CREATED_TOPICS,
    ),
    Setting(REPLICAS, overrides=FACTOR, meaning=int),
    Setting(
        MIN_IN_SYNC,
        "1",
        role=lambda values: CONTROLLER if has_eligible_replicas(values) else BROKER,
        meaning=int,
        note="With eligible leader replicas, as in clusters created with Kafka 4.1 or later, the controller stores its "
        "own value for the whole cluster at the first start. Only without that feature do the brokers' files count.",
    ),
    Setting(f"topic.{MIN_IN_SYNC}", overrides=MIN_IN_SYNC, meaning=int),
    Setting(UNCLEAN, "false", role=CONTROLLER, meaning=_boolean, note="The controllers elect the leaders."),
    Setting(f"topic.{UNCLEAN}", overrides=UNCLEAN, meaning=_boolean),
    Setting(FLUSH, "9223372036854775807", role=BROKER, meaning=int),
    Setting("topic.flush.messages", overrides=FLUSH, meaning=int),
)

_FAILOVER_TIMERS: Final = (
    Setting("replica.lag.time.max.ms", ByVersion({(): "10000", (2, 5): "30000"}), role=BROKER, meaning=int),
    Setting("broker.session.timeout.ms", "9000", role=CONTROLLER, modes=_OF_KRAFT, meaning=int),
    _minor(
        UNCLEAN_INTERVAL,
        "300000",
        role=CONTROLLER,
        modes=_OF_KRAFT,
        lab=Deviation("2000", "to keep runs short", is_timer=True),
    ),
    _minor("replica.socket.timeout.ms", "30000"),
    _minor("broker.heartbeat.interval.ms", "2000", modes=_OF_KRAFT),
    _minor("controller.socket.timeout.ms", "30000"),
    _minor("controller.quorum.fetch.timeout.ms", "2000", role=CONTROLLER, modes=_OF_KRAFT),
    _minor("controller.quorum.election.timeout.ms", "1000", role=CONTROLLER, modes=_OF_KRAFT),
)
FAILOVER_TIMERS: Final = tuple(setting.name for setting in _FAILOVER_TIMERS)


def _of_ensemble(name: str, default: Callable[[Resolved], object], meaning: Callable[[str], object] = int) -> Setting:
    """Return a setting of zoo.cfg."""

    def with_zookeeper(values: Resolved) -> str | None:
        return str(default(values)) if has_zookeeper(values) else None

    return _minor(name, with_zookeeper, meaning, role=ZOOKEEPER, modes=(ZOOKEEPER,), note="It belongs in zoo.cfg.")


def _ticks(count: int) -> Callable[[Resolved], int]:
    """`number` refuses a wrong tickTime later, so that this default raises nothing."""
    return lambda values: count * int(values["tickTime"]) if values["tickTime"].isdecimal() else count


_ENSEMBLE: Final = (
    _of_ensemble("tickTime", lambda _: 3000),
    _of_ensemble("initLimit", lambda _: 10),  # an ensemble must set both limits; these are those of zoo_sample.cfg
    _of_ensemble("syncLimit", lambda _: 5),
    _of_ensemble("minSessionTimeout", _ticks(2)),
    _of_ensemble("maxSessionTimeout", _ticks(20)),
    _of_ensemble("forceSync", lambda _: "yes", str),
)
ENSEMBLE_SETTINGS: Final = tuple(setting.name for setting in _ENSEMBLE)

_LOGS: Final = (
    _minor("log.cleanup.policy", "delete", _words),
    _minor("topic.cleanup.policy", meaning=_words, overrides="log.cleanup.policy"),
    _minor("log.retention.hours", "168"),
    _minor("log.retention.minutes", overrides="log.retention.hours"),
    _minor("log.retention.ms", overrides="log.retention.minutes"),
    _minor("topic.retention.ms", overrides="log.retention.ms"),
    _minor("log.retention.bytes", "-1"),
    _minor("topic.retention.bytes", overrides="log.retention.bytes"),
    _minor("compression.type", "producer", _word()),
    _minor("topic.compression.type", meaning=_word(), overrides="compression.type"),
)

_SERVERS: Final = (
    _minor(PARTITIONS, "1", role=CONTROLLER, note=_CREATED_TOPICS),
    _minor(ZOOKEEPER_SESSION, ByVersion({(): "6000", (2, 5): "18000", (4, 0): None}), modes=(ZOOKEEPER, "")),
    _minor(COMBINED, modes=_OF_KRAFT, note="The lab's name for how many brokers are controllers too."),
    _minor("group.consumer.session.timeout.ms", "45000"),
    _minor("group.consumer.heartbeat.interval.ms", "5000"),
    _minor(
        "auto.create.topics.enable",
        "true",
        _boolean,
        lab=Deviation("false", "so that a lost topic is not created again", with_files=True),
    ),
    _minor(
        "auto.leader.rebalance.enable",
        "true",
        _boolean,
        role=CONTROLLER,
        lab=Deviation("false", "so that only faults move a leader"),
    ),
    _minor("log.cleaner.enable", "true", _boolean, lab=_smaller("false")),
    _minor("num.io.threads", "8", lab=_smaller("2")),
    _minor("num.network.threads", "3", lab=_smaller("2")),
    _minor("offsets.topic.num.partitions", "50", lab=_smaller("1")),
    _minor("transaction.state.log.num.partitions", "50", lab=_smaller("1")),
    _minor("offsets.topic.replication.factor", "3", lab=_fewer(3)),
    _minor("transaction.state.log.replication.factor", "3", lab=_fewer(3)),
    _minor("transaction.state.log.min.isr", "2", lab=_fewer(2)),
)


def _client(side: str, name: str, default: Computed, meaning: Callable[[str], object] = int, **more: Any) -> Setting:
    """Return a setting that only the "producer" or the "consumer" has, and no server."""
    aliases = [alias for alias, usual in ALIASES.items() if usual == name]
    spellings = (f"client.{side}.{name}", *(f"client.{one}" for one in (name, *aliases)), *aliases)
    return Setting(name, default, spellings=spellings, scope=Scope.CLIENT, meaning=meaning, **more)


def _by_library(*, librdkafka: str | None = None, java: str | None = None) -> Computed:
    return lambda values: java if is_java(values) else librdkafka


def _default_idempotence(values: Resolved) -> str:
    """The Java producer is idempotent unless its other settings rule that out."""
    if not is_java(values):
        return "false"
    has_many_in_flight = values[IN_FLIGHT].isdecimal() and int(values[IN_FLIGHT]) > 5
    return "false" if has_many_in_flight or values.has("retries", "0") or not values.has("acks", "all") else "true"


def _idempotence_of_transactions(values: Resolved) -> str | None:
    has_transactions = workload_named(values.context.workload).traits.in_transactions
    return "true" if has_transactions and not is_java(values) else None


def _no_retries(values: Resolved) -> str | None:
    return None if is_java(values) or is_on(values, "enable.idempotence") else "0"


def _default_linger(values: Resolved) -> str:
    return "0" if is_java(values) and values.version < (4, 0) else "5"


def _linger_of_load(values: Resolved) -> str | None:
    """librdkafka must wait for the rest of a batch. The flush after its last message ends that wait."""
    if is_java(values):
        return None
    return "50" if values.context.sends_batches else "0"


def _single_sends(value: Computed) -> Deviation:
    return Deviation(value, "to send each message once and without delay", with_files=True)


_PRODUCER, _CONSUMER = SIDES
_CLIENTS: Final = (
    _client(_PRODUCER, "acks", "all", _word(all=("-1",))),
    _client(
        _PRODUCER,
        "enable.idempotence",
        _default_idempotence,
        _boolean,
        lab=Deviation(_idempotence_of_transactions, "for transactions", with_files=True),
    ),
    _client(_PRODUCER, "retries", "2147483647", lab=_single_sends(_no_retries)),
    _client(_PRODUCER, "linger.ms", _default_linger, float, lab=_single_sends(_linger_of_load), deciding=False),
    _client(_PRODUCER, IN_FLIGHT, _by_library(librdkafka="1000000", java="5"), deciding=False),
    _minor(
        "client.compression.type",
        "none",
        _word(),
        spellings=("client.producer.compression.type", "client.compression.type", "client.compression.codec"),
        lab=Deviation(
            lambda values: "gzip" if values.context.compresses else None, "for load.compress", with_files=True
        ),
    ),
    _client(_CONSUMER, "enable.auto.commit", "true", _boolean),
    _client(_CONSUMER, "enable.auto.offset.store", _by_library(librdkafka="true"), _boolean),
    _client(
        _CONSUMER, "auto.offset.reset", "latest", _word(earliest=("smallest", "beginning"), latest=("largest", "end"))
    ),
    _client(_CONSUMER, "group.protocol", "classic", _word(), deciding=False),
    _client(_CONSUMER, "session.timeout.ms", "45000"),
    _client(_CONSUMER, "heartbeat.interval.ms", "3000", deciding=False),
    _minor("client.topic.metadata.refresh.interval.ms", _by_library(librdkafka="300000")),
    _minor("client.request.timeout.ms", "30000"),
    _minor("client.socket.connection.setup.timeout.max.ms", _by_library(java="30000")),
    _minor("client.metadata.max.age.ms", _by_library(librdkafka="900000", java="300000")),
)

_SECRETS: Final = (
    "ssl.key.password", "ssl.keystore.key", "ssl.keystore.password", "ssl.truststore.password", "sasl.jaas.config",
    "delegation.token.secret.key", "client.sasl.password", "client.sasl.oauthbearer.client.secret",
    "client.ssl.key.password", "client.ssl.key.pem", "client.ssl.keystore.password",
)  # fmt: skip

DECLARED: Final = Declarations(
    *_DURABILITY,
    *_FEATURES,
    *_FAILOVER_TIMERS,
    *_ENSEMBLE,
    *_LOGS,
    *_SERVERS,
    *_CLIENTS,
    Setting("client.quota.callback.class", scope=Scope.SERVER, deciding=False),  # despite its name
    *(Setting(name, secret=True, deciding=False) for name in _SECRETS),
    version=version_numbers(ENTRIES["kafka"].default_release),
    usual_key=usual_key,
    narrower_keys=keys_of_sides,
)


POLL_RECORDS = "client.max.poll.records"
USUAL_RECORDS = 500
