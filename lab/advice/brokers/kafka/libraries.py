"""Lists Kafka's client libraries with their defaults, such as acks, so that `lab audit` can check users' applications.

The defaults are taken from the libraries' sources.
"""

from typing import Final

from lab.advice.brokers.kafka import source_rules as rules
from lab.advice.config_parsing.libraries import ATTEMPTS, CHECKS_RESULT, Library, Option, OwnClient, Side, Since
from lab.advice.config_parsing.mentions import NOTHING
from lab.advice.formats.dependencies import Ecosystem
from lab.systems.kafka.settings import JAVA

_ACKS = "acks"
_IDEMPOTENCE = "enable.idempotence"
_RETRIES = "retries"
_START = "auto.offset.reset"
_EARLY_STORE = "enable.auto.offset.store"
_UNLIMITED: Final = "2147483647"
_IS: Final = r"""["'\]]*\s*(?:[,:=]|=>|\bto\b)\s*["']?"""
"""What stands between a key and its value, in a map or in a call."""
_ACKS_KEY: Final = r"\backs(?:_config)?|RequiredAcks"
_ALL: Final = rf"(?i)\backs(?:_config)?{_IS}(?:all|-1)\b"
_EARLIEST: Final = rf"(?i)auto[._]offset[._]reset(?:_config)?{_IS}[\w.]*(?:earliest|smallest|beginning)"
_IDEMPOTENT: Final = rf"(?i)enable[._]idempotence(?:_config)?{_IS}(?:Boolean\.)?true"


_SHARED: Final = (
    r"\.putAll\(|\.load\(|\bbuild\w*Properties\(|HashMap<[\w, ]*>\([^)]|Properties\([^)]|::put\b"
    r"|(?:Properties|Object>)\s+\w+\s*=\s*(?!new\b)\w|[(,{]\s*\*\*\w|\.\.\.\w|\.update\("
)
"""Code that takes options from elsewhere, in Java, Python and JavaScript."""
_JAVA_PRODUCER: Final = r'\bKEY_SERIALIZER_CLASS_CONFIG|"key\.serializer"'
_JAVA_CONSUMER: Final = r'\bKEY_DESERIALIZER_CLASS_CONFIG|"key\.deserializer"'
_SARAMA_CONFIG: Final = r"\bsarama\.NewConfig\(|\bsarama\.New\w+\(.*,\s*nil\)"
_PYTHON_PRODUCER: Final = r"\bKafkaProducer\("
_LITERAL_MAP: Final = r"""bootstrap\.servers["']\s*:"""


def _own(made_by: str, key: str, unsafe: str) -> tuple[OwnClient, ...]:
    """Return the client that a pattern makes, unless its file gives a key another value than an ``unsafe`` one."""
    return (OwnClient(made_by, rf"(?i)(?:{key})\b(?!\W*+[\w.]*(?:{unsafe})\b)|{_SHARED}"),)


def _set_by(key: str, default: str = NOTHING) -> str:
    """Return the pattern of code that gives a key a value, other than the literal of its ``default``."""
    return rf"(?i)(?:{key}){_IS}(?![\w.]*(?:{default})\b)[\w$-]"


def _acks(default: str | Since | None, fix: str, made_by: str = NOTHING, sign: str = _ALL) -> Option:
    own = _own(made_by, _ACKS_KEY, "[01]|WaitForLocal|NoResponse")
    set_by = _set_by(_ACKS_KEY, "WaitForLocal")
    return Option(Side.PRODUCER, _ACKS, default, fix, signs={sign: "all"}, own_clients=own, set_by=set_by)


def _idempotence(default: str | Since | None, fix: str, made_by: str = NOTHING, sign: str = _IDEMPOTENT) -> Option:
    own = _own(made_by, r"idempoten(?:t|ce)(?:_config)?", "false")
    set_by = _set_by(r"enable[._]idempotence(?:_config)?|\bidempotent", "false")
    return Option(Side.PRODUCER, _IDEMPOTENCE, default, fix, signs={sign: "true"}, own_clients=own, set_by=set_by)


def _retries(default: str | Since, made_by: str, sign_of_none: str) -> Option:
    own = _own(made_by, r"retries|Retry\.Max|MaxAttempts", r"[1-9]\d*")
    return Option(Side.PRODUCER, _RETRIES, default, signs={sign_of_none: "0"}, own_clients=own)


def _start(default: str, fix: str, made_by: str = NOTHING, sign: str = _EARLIEST) -> Option:
    key = r"offset[._]reset(?:_config)?|Offsets\.Initial|fromBeginning"
    at_end = "latest|OffsetNewest|false"
    own = _own(made_by, key, at_end)
    set_by = _set_by(key, at_end)
    return Option(Side.CONSUMER, _START, default, fix, signs={sign: "earliest"}, own_clients=own, set_by=set_by)


def _commits_late(fix: str = "") -> Option:
    return Option(Side.CONSUMER, _EARLY_STORE, "false", fix)


_OLD_IDEMPOTENCE: Final = Since({(): "false", (3, 0, 1): None, (3, 1): "false", (3, 1, 1): None})
"""3.0.0 and 3.1.0 declare it as their default, but enable it only if it is set."""

KAFKA_CLIENTS: Final = Library(
    name="kafka-clients",
    ecosystem=Ecosystem.MAVEN,
    packages=r"org\.apache\.kafka:kafka-clients",
    cues=("org.apache.kafka.clients", "KafkaProducer", "KafkaConsumer"),
    produces=r"\bKafkaProducer\b|\bProducerConfig\b",
    consumes=r"\bKafkaConsumer\b|\bConsumerConfig\b",
    options=(
        _acks(Since({(): "1", (3,): "all"}), "acks=all", _JAVA_PRODUCER),
        _idempotence(_OLD_IDEMPOTENCE, "enable.idempotence=true", _JAVA_PRODUCER),
        _start("latest", "auto.offset.reset=earliest", _JAVA_CONSUMER),
    ),
    rules=(rules.JAVA_ACKS_0, rules.JAVA_ACKS_1, rules.JAVA_SEND_IGNORED),
    source="kafka-clients, ProducerConfig.java and ConsumerConfig.java",
    by_boot={(): (2,), (2, 6): (3, 0, 0), (2, 6, 5): (3, 0, 1), (2, 7): (3, 1, 1)},
    load_client=JAVA,
    version_property="kafka.version",
    follows_server=True,
)

_RECOVERS: Final = (
    r"DeadLetterPublishingRecoverer|@RetryableTopic|RetryTopicConfiguration|ConsumerRecordRecoverer"
    r"|CommonContainerStoppingErrorHandler|UNLIMITED_ATTEMPTS|SeekToCurrentErrorHandler\(\s*(?:\(|-1|\w*[rR]ecoverer)"
)

SPRING_KAFKA: Final = Library(
    name="spring-kafka",
    ecosystem=Ecosystem.MAVEN,
    packages=r"org\.springframework\.(?:kafka:spring-kafka|boot:spring-boot-starter-kafka)",
    cues=("org.springframework.kafka", "KafkaTemplate", "KafkaListener"),
    produces=r"KafkaTemplate\b|\bKafkaOperations\b",
    consumes=r"@KafkaListener\b|KafkaMessageListenerContainer|ConcurrentMessageListenerContainer",
    options=(
        _acks(None, "spring.kafka.producer.acks=all", _JAVA_PRODUCER),
        _idempotence(None, "spring.kafka.producer.properties.enable.idempotence=true", _JAVA_PRODUCER),
        _start("latest", "spring.kafka.consumer.auto-offset-reset=earliest", _JAVA_CONSUMER),
        Option(
            Side.CONSUMER,
            ATTEMPTS,
            Since({(): "1", (2, 5): "10"}),
            "an error handler with a DeadLetterPublishingRecoverer",
            signs={_RECOVERS: None, r"\bnew SeekToCurrentErrorHandler\(\s*\)": "10"},
            meaning="the default error handler",
        ),
    ),
    rules=(rules.SPRING_SEND_IGNORED,),
    source="spring-kafka, SeekUtils.java; kafka-clients, ProducerConfig.java",
    by_boot={(): (2,), (2, 3): (2, 5), (2, 6): (2, 8, 0), (2, 6, 5): (2, 8, 4)},
    base=KAFKA_CLIENTS,
    base_versions={(): (2,), (2, 8): (3, 0, 0), (2, 8, 4): (3, 0, 1)},
    load_client=JAVA,
)

CLOUD_STREAM: Final = Library(
    name="spring-cloud-stream-binder-kafka",
    ecosystem=Ecosystem.MAVEN,
    packages=r"org\.springframework\.cloud:spring-cloud-(?:stream-binder|starter-stream)-kafka",
    cues=(),
    options=(
        _acks(Since({(): "1", (5, 0, 2): "all"}), "spring.cloud.stream.kafka.binder.required-acks=all"),
        _idempotence(None, "spring.cloud.stream.kafka.binder.producer-properties.enable.idempotence=true"),
        _start("earliest", "a group for the binding, and consumer.start-offset=earliest"),
    ),
    source="Spring Cloud Stream, KafkaBinderConfigurationProperties.java and KafkaMessageChannelBinder.java",
    usual_version=(4,),
    by_boot={(): (3,), (2, 6): (3, 2), (3,): (4,), (4,): (5,), (4, 1): (5, 0, 2)},
    base=KAFKA_CLIENTS,
    base_versions={(): (2,), (3, 2): (3, 0, 1)},
    load_client=JAVA,
)

SARAMA: Final = Library(
    name="sarama",
    ecosystem=Ecosystem.GO,
    packages=r"github\.com/(?:IBM|Shopify)/sarama",
    cues=('/sarama"',),
    produces=r"\.New(?:Sync|Async)Producer",
    consumes=r"\.NewConsumerGroup",
    options=(
        _acks(
            "1",
            "config.Producer.RequiredAcks = sarama.WaitForAll",
            _SARAMA_CONFIG,
            r"\bWaitForAll\b|RequiredAcks\s*=\s*-1",
        ),
        _idempotence(
            "false",
            "config.Producer.Idempotent = true, with WaitForAll and config.Net.MaxOpenRequests = 1",
            _SARAMA_CONFIG,
            r"\.Idempotent\s*=\s*true",
        ),
        _retries("3", _SARAMA_CONFIG, r"Producer\.Retry\.Max\s*=\s*0\b"),
        _start("latest", "config.Consumer.Offsets.Initial = sarama.OffsetOldest", _SARAMA_CONFIG, r"\bOffsetOldest\b"),
        _commits_late(),
    ),
    rules=(rules.SARAMA_NO_RESPONSE, rules.SARAMA_WAIT_FOR_LOCAL),
    source="sarama, config.go",
    load_client=JAVA,
)

KAFKA_GO: Final = Library(
    name="kafka-go",
    ecosystem=Ecosystem.GO,
    packages=r"github\.com/segmentio/kafka-go",
    cues=('segmentio/kafka-go"',),
    produces=r"\bkafka\.(?:Writer\b|NewWriter\()",
    consumes=r"\bkafka\.NewReader\(",
    options=(
        Option(
            Side.PRODUCER,
            _ACKS,
            "0",
            "RequiredAcks: kafka.RequireAll",
            signs={r"\bRequireAll\b|RequiredAcks\s*[:=(]\s*-1|\bkafka\.NewWriter\(": "all", r"\bRequireOne\b": "1"},
            weakest=("1",),
            set_by=_set_by("RequiredAcks"),
            own_clients=(OwnClient(r"\bkafka\.Writer\{|\bnew\(kafka\.Writer\)", "RequiredAcks"),),
        ),
        Option(Side.PRODUCER, _IDEMPOTENCE, "false", "kafka-go has no idempotence, so let consumers drop duplicates"),
        Option(
            Side.PRODUCER, CHECKS_RESULT, None, set_by=r"(?<!case )\bAsync\s*(?::|=(?!=))\s*+(?!true\b|false\b)[!\w]"
        ),
        _retries("9", r"\bkafka\.Writer(?:Config)?\{", r"MaxAttempts\s*[:=]\s*1\b"),
        Option(
            Side.CONSUMER,
            _START,
            "earliest",
            "StartOffset: kafka.FirstOffset",
            signs={r"StartOffset\s*[:=]\s*kafka\.LastOffset": "latest"},
        ),
        Option(
            Side.CONSUMER,
            _EARLY_STORE,
            "true",
            "FetchMessage, and CommitMessages after the handling",
            signs={r"\.FetchMessage\b": "false"},
            own_clients=(OwnClient(r"\.ReadMessage\("),),
            meaning="ReadMessage commits before it returns",
        ),
    ),
    rules=(
        rules.KAFKA_GO_REQUIRE_NONE,
        rules.KAFKA_GO_NO_ACKS,
        rules.KAFKA_GO_REQUIRE_ONE,
        rules.KAFKA_GO_ASYNC,
        rules.KAFKA_GO_READ_MESSAGE,
    ),
    source="kafka-go, writer.go and reader.go",
    load_client=JAVA,
)

FRANZ_GO: Final = Library(
    name="franz-go",
    ecosystem=Ecosystem.GO,
    packages=r"github\.com/twmb/franz-go",
    cues=("franz-go/pkg/kgo",),
    produces=r"\.(?:Try)?Produce(?:Sync)?\(",
    consumes=r"\bkgo\.ConsumerGroup\(",
    options=(
        Option(
            Side.PRODUCER,
            _ACKS,
            "all",
            "kgo.RequiredAcks(kgo.AllISRAcks())",
            signs={r"kgo\.AllISRAcks\(": "all", r"kgo\.NoAck\(": "0", r"kgo\.LeaderAck\(": "1"},
            weakest=("0", "1"),
            set_by=r"kgo\.RequiredAcks\(",
        ),
        Option(
            Side.PRODUCER,
            _IDEMPOTENCE,
            "true",
            "leave out kgo.DisableIdempotentWrite()",
            signs={r"kgo\.DisableIdempotentWrite\(": "false"},
        ),
        Option(
            Side.CONSUMER,
            _START,
            "earliest",
            "kgo.NewOffset().AtStart() in kgo.ConsumeStartOffset, or without that option in kgo.ConsumeResetOffset",
            signs={r"\.ConsumeStartOffset\(\s*[\w.]*NewOffset\(\)\.AtEnd\(": "latest"},
            weakest=("latest",),
            set_by=r"\.Consume(?:Reset|Start)Offset\((?!\s*[\w.]*NewOffset\(\)\.At(?:Start|End)\()",
        ),
        _commits_late("leave out kgo.GreedyAutoCommit()"),
    ),
    rules=(rules.FRANZ_GREEDY_COMMIT, rules.FRANZ_RESET_AT_END),
    source="franz-go, pkg/kgo/config.go",
    load_client=JAVA,
)

KAFKAJS: Final = Library(
    name="kafkajs",
    ecosystem=Ecosystem.NPM,
    packages="kafkajs",
    cues=("kafkajs'", 'kafkajs"'),
    produces=r"\.producer\(",
    consumes=r"\.consumer\(",
    options=(
        Option(Side.PRODUCER, _ACKS, "all", "acks: -1 in each send", set_by=r"\backs\s*(?::(?!\s*-1)|[,}])"),
        _idempotence(
            "false", "kafka.producer({ idempotent: true })", r"\.producer\(\s*[){]", r"\bidempotent\s*:\s*true"
        ),
        _retries("5", r"\bnew Kafka\(\s*\{", r"\bretries\s*:\s*0\b"),
        _start("latest", "fromBeginning: true in subscribe", r"\.subscribe\(\s*\{", r"\bfromBeginning\s*:\s*true"),
        _commits_late(),
    ),
    rules=(rules.KAFKAJS_ACKS_0, rules.KAFKAJS_ACKS_1),
    source="kafkajs, src/producer and src/consumer/index.js",
    load_client=JAVA,
)

KAFKA_PYTHON: Final = Library(
    name="kafka-python",
    ecosystem=Ecosystem.PYPI,
    packages="kafka-python",
    cues=("from kafka ", "from kafka.", "import kafka"),
    produces=r"\bKafkaProducer\(",
    consumes=r"\bKafkaConsumer\(",
    options=(
        _acks(
            Since({(): "1", (3,): "all"}),
            'KafkaProducer(acks="all")',
            _PYTHON_PRODUCER,
            f"{_ALL}|enable_idempotence{_IS}true",
        ),
        _idempotence(
            Since({(): "false", (3,): None}), "KafkaProducer(enable_idempotence=True), from 2.2 on", _PYTHON_PRODUCER
        ),
        _retries(Since({(): "0", (2, 2): _UNLIMITED}), _PYTHON_PRODUCER, r"\bretries\s*=\s*0\b"),
        _start("latest", 'KafkaConsumer(auto_offset_reset="earliest")', r"\bKafkaConsumer\("),
        _commits_late(),
    ),
    rules=(rules.PYTHON_ACKS_0, rules.PYTHON_ACKS_1, rules.PYTHON_SEND_IGNORED),
    source="kafka-python, producer/kafka.py and consumer/group.py",
    load_client=JAVA,
)

_OF_LIBRDKAFKA: Final = (
    Option(
        Side.PRODUCER,
        _ACKS,
        "all",
        "acks=all",
        signs={rf"\backs{_IS}0\b": "0", rf"\backs{_IS}1\b": "1"},
        weakest=("0", "1"),
        set_by=_set_by(_ACKS_KEY, "all|-1"),
    ),
    _idempotence("false", "enable.idempotence=true", _LITERAL_MAP),
    _retries(_UNLIMITED, _LITERAL_MAP, rf"\bretries{_IS}0\b"),
    _start("latest", "auto.offset.reset=earliest", _LITERAL_MAP),
    Option(
        Side.CONSUMER,
        _EARLY_STORE,
        "true",
        "enable.auto.offset.store=false, and store each offset after the handling",
        signs={rf"(?i)enable\.auto\.(?:offset\.store|commit){_IS}false": "false"},
        set_by=_set_by(r"enable\.auto\.(?:offset\.store|commit)", "true"),
        own_clients=_own(_LITERAL_MAP, r"enable\.auto\.(?:offset\.store|commit)", "true"),
    ),
)

CONFLUENT_PYTHON: Final = Library(
    name="confluent-kafka",
    ecosystem=Ecosystem.PYPI,
    packages="confluent-kafka",
    cues=("confluent_kafka",),
    produces=r"Producer\(",
    consumes=r"Consumer\(",
    options=_OF_LIBRDKAFKA,
    source="librdkafka, CONFIGURATION.md",
)

CONFLUENT_GO: Final = Library(
    name="confluent-kafka-go",
    ecosystem=Ecosystem.GO,
    packages=r"github\.com/confluentinc/confluent-kafka-go(?:/v\d+)?",
    cues=("confluent-kafka-go",),
    produces=r"\.NewProducer\(",
    consumes=r"\.NewConsumer\(",
    options=_OF_LIBRDKAFKA,
    source="librdkafka, CONFIGURATION.md",
)

LIBRDKAFKA: Final = Library(
    name="librdkafka",
    ecosystem=Ecosystem.PYPI,
    packages=NOTHING,
    cues=(),
    options=_OF_LIBRDKAFKA,
    source="librdkafka, CONFIGURATION.md",
)
"""The reader of a file with librdkafka's own keys, in whatever language. It is no package that applications name."""

LIBRARIES: Final = (
    KAFKA_CLIENTS, SPRING_KAFKA, CLOUD_STREAM, SARAMA, KAFKA_GO, FRANZ_GO, CONFLUENT_GO, KAFKAJS, KAFKA_PYTHON,
    CONFLUENT_PYTHON,
)  # fmt: skip
