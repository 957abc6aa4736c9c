"""Lists RabbitMQ's client libraries with their defaults, so that `lab audit` can check users' applications.

The defaults are taken from the libraries' sources.
"""

from typing import Final

from lab.advice.brokers.rabbitmq import source_rules as rules
from lab.advice.brokers.rabbitmq.source_rules import AUTO_ACK, CONFIRMS
from lab.advice.config_parsing.celery_brokers import OWN_APP, SHARED_SETTINGS, celery_library
from lab.advice.config_parsing.libraries import ATTEMPTS, CHECKS_RESULT, Library, Option, OwnClient, Side
from lab.advice.config_parsing.mentions import NOTHING
from lab.advice.formats.dependencies import Ecosystem


def _no_confirms(fix: str, made_by: str, sign: str, shared: str = NOTHING) -> Option:
    return Option(Side.PRODUCER, CONFIRMS, "false", fix, signs={sign: None}, own_clients=(OwnClient(made_by, shared),))


def _transient(fix: str, made_by: str, sign: str) -> Option:
    """``made_by`` finds a message whose properties stand in the same file."""
    unread = r"(?i)(?:delivery_?mode|persistent)\b(?!\W*+[\w.]*(?:1|false|transient|not_persistent)\b)|\.\.\.\w|\*\*\w"
    own = (OwnClient(made_by, unread),)
    set_by = r"(?i)(?:delivery_?mode|\bpersistent)\s*[:=(]\s*(?![\w.]*(?:1|false|transient|not_persistent)\b)\w"
    return Option(Side.PRODUCER, "client.delivery_mode", "1", fix, signs={sign: None}, own_clients=own, set_by=set_by)


def _reads_confirms(fix: str, sign: str) -> Option:
    return Option(Side.PRODUCER, CHECKS_RESULT, None, fix, signs={sign: None})


def _acknowledges_late(fix: str) -> Option:
    skipped = r"(?:[^,()]|\([^()]*\))++,\s*+"
    variable = r"(?!true\b|false\b)[!\w.]++\s*+"
    no_callback = r"(?![\w.]*(?:callback|consumer|handler|listener|args|arguments)|this\b)"
    set_by = (
        r"(?i)\b(?:auto|no)_?ack(?:\s*[:=]\s*(?!false\b)\w|\s*[,)}])"
        rf"|\.Consume(?:WithContext\({skipped}|\()(?:{skipped}){{2}}{variable},(?:{skipped}){{3}}"
        rf"|\.basicConsume\({skipped}{no_callback}{variable},|\.basicGet\({skipped}{variable}\)"
        rf"|\.basic_consume\((?:{skipped}){{2}}{variable}[,)]"
        r"|\.setAcknowledgeMode\(\s*+(?![\w.]*\b(?-i:NONE|AUTO|MANUAL)\s*\))"
    )
    return Option(Side.CONSUMER, AUTO_ACK, None, fix, set_by=set_by)


_PERSISTENT_IN_PYTHON: Final = r"(?i)delivery_mode\W{1,6}(?:2|[\w.]*(?<!not_)persistent)"
_WAIT_IN_SPRING: Final = "send with a CorrelationData and wait for its future"
_PIKA_MESSAGE: Final = r"\bBasicProperties\(|\.basic_publish\((?![\s\S]{0,400}prop)"

AMQP_CLIENT: Final = Library(
    name="amqp-client",
    ecosystem=Ecosystem.MAVEN,
    packages=r"com\.rabbitmq:amqp-client",
    cues=("com.rabbitmq.client",),
    produces=r"\.basicPublish\(",
    consumes=r"\.basic(?:Consume|Get)\(",
    options=(
        _no_confirms(
            "channel.confirmSelect(), and waitForConfirmsOrDie", r"\.createChannel\(", r"\.(?:confirm|tx)Select\("
        ),
        _transient(
            "MessageProperties.PERSISTENT_BASIC",
            r"\.basicPublish\([^;]{0,300},\s*null\s*,",
            r"\bPERSISTENT|[dD]eliveryMode\(2",
        ),
        _reads_confirms("waitForConfirmsOrDie after the sends", rules.READS_IN_JAVA),
        _acknowledges_late("autoAck false, and basicAck after the handling"),
    ),
    rules=(rules.JAVA_AUTO_ACK, rules.JAVA_UNREAD_CONFIRMS),
    source="amqp-client, ChannelN.java",
)

SPRING_AMQP: Final = Library(
    name="spring-amqp",
    ecosystem=Ecosystem.MAVEN,
    packages=r"org\.springframework\.(?:amqp:spring-rabbit|boot:spring-boot-starter-amqp)",
    cues=("org.springframework.amqp", "RabbitTemplate", "RabbitListener"),
    produces=r"\b(?:Rabbit|Amqp)(?:Messaging)?Template\b",
    consumes=r"@RabbitListener\b|MessageListenerContainer\b",
    options=(
        Option(
            Side.PRODUCER,
            CONFIRMS,
            "false",
            f"spring.rabbitmq.publisher-confirm-type=correlated, and {_WAIT_IN_SPRING}",
            signs={r"setPublisherConfirm(?:s\(true|Type\((?![\w.]*NONE))|setChannelTransacted\(true": "true"},
        ),
        _reads_confirms(_WAIT_IN_SPRING, rules.READS_IN_JAVA),
        _acknowledges_late("acknowledge-mode=auto, which acknowledges after the listener"),
        Option(Side.CONSUMER, ATTEMPTS, None, signs={r"(?i)dead[-_]?letter[-_]?exchange|MessageRecoverer": None}),
    ),
    rules=(rules.SPRING_NO_ACKNOWLEDGEMENT, rules.SPRING_UNREAD_CONFIRMS),
    source="Spring Boot, RabbitProperties.java",
)

CLOUD_STREAM: Final = Library(
    name="spring-cloud-stream-binder-rabbit",
    ecosystem=Ecosystem.MAVEN,
    packages=r"org\.springframework\.cloud:spring-cloud-(?:stream-binder|starter-stream)-rabbit",
    cues=(),
    source="Spring Cloud Stream, RabbitConsumerProperties.java",
    base=SPRING_AMQP,
)

AMQP091_GO: Final = Library(
    name="amqp091-go",
    ecosystem=Ecosystem.GO,
    packages=r"github\.com/(?:rabbitmq/amqp091-go|streadway/amqp)",
    cues=('rabbitmq/amqp091-go"', 'streadway/amqp"'),
    produces=r"\w\.Publishing\b",
    consumes=r"\.Consume(?:WithContext)?\(",
    options=(
        _no_confirms("channel.Confirm(false), and wait for each confirmation", r"\.Channel\(\)", rules.CONFIRMS_IN_GO),
        _transient("DeliveryMode: amqp.Persistent", r"\.Publishing\{", r"DeliveryMode\s*[:=]\s*(?:2|\w+\.Persistent)"),
        _reads_confirms("PublishWithDeferredConfirm, and Wait for its result", rules.READS_IN_GO),
        _acknowledges_late("autoAck false, and delivery.Ack after the handling"),
    ),
    rules=(rules.GO_AUTO_ACK, rules.GO_NO_CONFIRMS, rules.GO_UNREAD_CONFIRMS),
    source="amqp091-go, channel.go and types.go",
)

PIKA: Final = Library(
    name="pika",
    ecosystem=Ecosystem.PYPI,
    packages="pika",
    cues=("import pika", "from pika"),
    produces=r"\.basic_publish\(",
    consumes=r"\.(?:basic_consume|basic_get|consume)\(",
    options=(
        _no_confirms("channel.confirm_delivery()", r"\.channel\(", rules.CONFIRMS_IN_PIKA),
        _transient("pika.BasicProperties(delivery_mode=2)", _PIKA_MESSAGE, _PERSISTENT_IN_PYTHON),
        _acknowledges_late("auto_ack=False, and basic_ack after the handling"),
    ),
    rules=(rules.PYTHON_AUTO_ACK, rules.PIKA_NO_CONFIRMS),
    source="pika, adapters/blocking_connection.py",
)

AIO_PIKA: Final = Library(
    name="aio-pika",
    ecosystem=Ecosystem.PYPI,
    packages="aio-pika",
    cues=("aio_pika",),
    produces=r"\.publish\(",
    consumes=r"\.(?:consume|iterator)\(",
    options=(
        Option(
            Side.PRODUCER,
            CONFIRMS,
            "true",
            "publisher_confirms=True",
            signs={r"publisher_confirms=False": "false"},
            weakest=("false",),
            set_by=r"publisher_confirms=(?!True)",
        ),
        _transient("Message(…, delivery_mode=DeliveryMode.PERSISTENT)", r"\bMessage\(", _PERSISTENT_IN_PYTHON),
        _acknowledges_late("no_ack=False, and acknowledge after the handling"),
    ),
    rules=(rules.PYTHON_AUTO_ACK,),
    source="aio-pika, connection.py and message.py",
)

_CELERY_CONFIRMS: Final = _no_confirms(
    'broker_transport_options={"confirm_publish": True}', OWN_APP, r"confirm_publish\W{1,6}True", SHARED_SETTINGS
)
CELERY: Final = celery_library("amqp", _CELERY_CONFIRMS, AUTO_ACK, "true", "py-amqp, connection.py")

AMQPLIB: Final = Library(
    name="amqplib",
    ecosystem=Ecosystem.NPM,
    packages="amqplib",
    cues=("amqplib",),
    produces=r"\.(?:publish|sendToQueue)\(",
    consumes=r"\.consume\(",
    options=(
        _no_confirms("createConfirmChannel(), and waitForConfirms", r"\.createChannel\(", rules.CONFIRMS_IN_AMQPLIB),
        _transient(
            "{ persistent: true } in each publish",
            r"\.createChannel\(|\.createConfirmChannel\(",
            r"\b(?:persistent|deliveryMode)\s*:\s*(?:true|2)",
        ),
        _reads_confirms("await waitForConfirms() after the sends", rules.READS_IN_AMQPLIB),
        _acknowledges_late("noAck: false, and channel.ack after the handling"),
    ),
    rules=(rules.AMQPLIB_AUTO_ACK, rules.AMQPLIB_UNREAD_CONFIRMS),
    source="amqplib, lib/api_args.js",
)

LIBRARIES: Final = (AMQP_CLIENT, SPRING_AMQP, CLOUD_STREAM, AMQP091_GO, PIKA, AIO_PIKA, CELERY, AMQPLIB)
