"""Lists RocketMQ's client libraries with their defaults and unsafe calls, so that `lab audit` can check applications.

The defaults are taken from the libraries' sources.
"""

from typing import Final

from lab.advice.config_parsing.libraries import (
    ATTEMPTS,
    CHECKS_RESULT,
    RESENDS,
    Library,
    Option,
    OwnClient,
    Side,
    Since,
    SourceRule,
)
from lab.advice.config_parsing.source_queries import DISCARDED_IN_JAVA, GO, JAVA, argument, call, java_call, node
from lab.advice.formats.dependencies import Ecosystem

START: Final = "client.consumeFromWhere"
CONSUME_TIMEOUT: Final = "client.consumeTimeout"  # in minutes
ONE_WAY: Final = "client.sendOneway"
BLOCKING_COMMITS: Final = "client.blockingCommits"
KEEPS_SILENT_SOCKET: Final = "client.keepsSilentSocket"
"""Only the audit knows these five settings."""
FIRST = "CONSUME_FROM_FIRST_OFFSET"
LAST = "CONSUME_FROM_LAST_OFFSET"
BROADCASTS: Final = "a broadcasting consumer"
TO_CLUSTER: Final = "MessageModel.CLUSTERING, or handle each failure in the listener"
_DISCARDS: Final = "the SendStatus is discarded"
_NO_CALLBACK: Final = {"not": {"any": [{"regex": "(?i)callback"}, {"has": {"field": "arguments", "regex": "->"}}]}}
_NEW_CONSUMER: Final = OwnClient(r"\bnew DefaultMQPushConsumer\(", "setConsumeFromWhere")
_LISTENER: Final = OwnClient(r"@RocketMQMessageListener\b", r"prepareStart|\bextends\b", "RocketMQListenerContainer")

STATUS_IGNORED: Final = SourceRule(
    "rocketmq-status-ignored",
    Side.PRODUCER,
    CHECKS_RESULT,
    "false",
    {JAVA: java_call("^(syncSend(Orderly)?|convertAndSend|send)$", _NO_CALLBACK, DISCARDED_IN_JAVA)},
    cue=r"[sS]end\w*\(",
    receiver="RocketMQTemplate|DefaultMQProducer|TransactionMQProducer",
    meaning=_DISCARDS,
)
SENDS_ONE_WAY: Final = SourceRule(
    "rocketmq-one-way",
    Side.PRODUCER,
    ONE_WAY,
    "true",
    {JAVA: java_call("^sendOne[Ww]ay(Orderly)?$"), GO: call(r"\.SendOneWay$")},
    cue="(?i)sendOneWay",
    fix="a synchronous send, with a check of its status",
)
STARTS_AT_END: Final = SourceRule(
    "rocketmq-last-offset",
    Side.CONSUMER,
    START,
    LAST,
    {
        JAVA: java_call("^setConsumeFromWhere$", argument(1, f"{LAST}$")),
        GO: call(r"\.WithConsumeFromWhere$", argument(1, "ConsumeFromLastOffset$")),
    },
    cue="ConsumeFromWhere",
)
BROADCASTING: Final = SourceRule(
    "rocketmq-broadcasting",
    Side.CONSUMER,
    ATTEMPTS,
    "1",
    {
        JAVA: {
            "any": [
                java_call("^setMessageModel$", argument(1, "BROADCASTING$")),
                node("element_value_pair", r"^messageModel\s*=.*BROADCASTING$"),
            ]
        }
    },
    cue="BROADCASTING",
    unless=r"MessageListenerOrderly|\bORDERLY\b",  # an orderly consumer retries in either model
    own_client="BROADCASTING",
    fix=TO_CLUSTER,
    meaning=BROADCASTS,
)
SHORT_TIMEOUT: Final = SourceRule(
    "rocketmq-short-consume-timeout",
    Side.CONSUMER,
    CONSUME_TIMEOUT,
    "1",
    {
        JAVA: {
            "any": [
                java_call("^setConsumeTimeout$", argument(1, "^1L?$")),
                node("element_value_pair", r"^consumeTimeout\s*=\s*1L?$"),
            ]
        }
    },
    cue="onsumeTimeout",
    fix="a consumeTimeout above your slowest handling, in minutes",
)

ROCKETMQ_CLIENT: Final = Library(
    name="rocketmq-client",
    ecosystem=Ecosystem.MAVEN,
    packages=r"org\.apache\.rocketmq:rocketmq-client",
    cues=("org.apache.rocketmq.client.producer", "MQPushConsumer", "MQProducer(", "DefaultLitePullConsumer"),
    produces=r"\b(?:Default|Transaction)MQProducer\b",
    consumes=r"\bDefault(?:MQPush|LitePull)Consumer\b",
    options=(
        Option(Side.PRODUCER, CHECKS_RESULT, None, "count a message as sent only if getSendStatus() is SEND_OK"),
        Option(
            Side.PRODUCER,
            RESENDS,
            "2",
            signs={r"setRetryTimesWhenSendFailed\(0\)": "0"},
            own_clients=(OwnClient(r"\bnew DefaultMQProducer\(", r"setRetryTimesWhenSendFailed\(\D"),),
            meaning="retryTimesWhenSendFailed=2",
        ),
        Option(
            Side.CONSUMER,
            START,
            LAST,
            f"consumer.setConsumeFromWhere({FIRST})",
            signs={FIRST: FIRST},
            own_clients=(_NEW_CONSUMER,),
            set_by=r"setConsumeFromWhere\((?![\w.]*CONSUME_FROM)",
        ),
        Option(
            Side.CONSUMER,
            BLOCKING_COMMITS,
            Since({(): "true", (5, 3): None}),
            "rocketmq-client 5.3.3 or newer",
            meaning="rocketmq-client before 5.3.0",
        ),
        Option(
            Side.PRODUCER,
            KEEPS_SILENT_SOCKET,
            Since({(): "true", (4, 9, 1): None}),
            "rocketmq-client 4.9.7 or newer",
            meaning="rocketmq-client before 4.9.1",
        ),
    ),
    rules=(STATUS_IGNORED, SENDS_ONE_WAY, STARTS_AT_END, BROADCASTING, SHORT_TIMEOUT),
    source="RocketMQ, DefaultMQProducer.java and DefaultMQPushConsumer.java",
)

ROCKETMQ_SPRING: Final = Library(
    name="rocketmq-spring",
    ecosystem=Ecosystem.MAVEN,
    packages=r"org\.apache\.rocketmq:rocketmq-spring-boot(?:-starter)?",
    cues=("org.apache.rocketmq.spring", "RocketMQTemplate", "RocketMQMessageListener"),
    produces=r"\bRocketMQTemplate\b",
    consumes=r"@RocketMQMessageListener\b",
    options=(
        Option(
            Side.PRODUCER,
            CHECKS_RESULT,
            "false",
            "syncSend, and count a message as sent only if getSendStatus() is SEND_OK",
            signs={r"\bSEND_OK\b|\.(?:a?syncSend|sendMessageInTransaction)\w*\(|\bnew RocketMQTemplate\(": None},
            meaning="send and convertAndSend discard the SendStatus",
        ),
        Option(
            Side.CONSUMER,
            START,
            LAST,
            f"setConsumeFromWhere({FIRST}) in prepareStart of a RocketMQPushConsumerLifecycleListener",
            signs={FIRST: FIRST},
            own_clients=(_NEW_CONSUMER, _LISTENER),
        ),
    ),
    source="rocketmq-spring, RocketMQTemplate.java and RocketMQProperties.java",
    base=ROCKETMQ_CLIENT,
    base_versions={(2,): (4, 3, 2), (2, 2, 1): (4, 9, 1), (2, 3, 1): (5, 3, 0)},
)

CLOUD_STREAM: Final = Library(
    name="spring-cloud-starter-stream-rocketmq",
    ecosystem=Ecosystem.MAVEN,
    packages=r"com\.alibaba\.cloud:spring-cloud-(?:stream-binder|starter-stream)-rocketmq",
    cues=(),
    options=(Option(Side.CONSUMER, START, LAST, f"consumer.consume-from-where={FIRST} for the binding"),),
    source="Spring Cloud Alibaba, RocketMQProducerProperties.java and RocketMQConsumerProperties.java",
    base=ROCKETMQ_CLIENT,
)

CLIENT_GO: Final = Library(
    name="rocketmq-client-go",
    ecosystem=Ecosystem.GO,
    packages=r"github\.com/apache/rocketmq-client-go(?:/v\d+)?",
    cues=("apache/rocketmq-client-go",),
    produces=r"\.New(?:Default|Transaction)?Producer\(",
    consumes=r"\.New(?:Push|Pull)Consumer\(",
    options=(
        Option(Side.PRODUCER, CHECKS_RESULT, None, "SendSync, and check that the Status is primitive.SendOK"),
        Option(
            Side.PRODUCER,
            RESENDS,
            "3",
            signs={r"\.WithRetry\(0\)": "0"},
            own_clients=(OwnClient(r"\.NewProducer\(", r"WithRetry\(\D|\w\.\.\."),),
            meaning="RetryTimes=3",
        ),
        Option(
            Side.CONSUMER,
            START,
            LAST,
            "consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset)",
            signs={r"\bConsumeFromFirstOffset\b": FIRST},
            own_clients=(OwnClient(r"\.NewPushConsumer\(", r"WithConsumeFromWhere|\w\.\.\."),),
        ),
    ),
    rules=(SENDS_ONE_WAY, STARTS_AT_END),
    source="rocketmq-client-go, internal/client.go and consumer/consumer.go",
)

LIBRARIES: Final = (ROCKETMQ_CLIENT, ROCKETMQ_SPRING, CLOUD_STREAM, CLIENT_GO)
