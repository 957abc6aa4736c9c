"""Each rule about source code tells an unsafe snippet from a safe one, and the forecast follows from it."""

import pytest

from lab.discovery.applications import calls, finder
from lab.discovery.listing import load_listing
from lab.errors import ExitCode
from lab.findings.finding import Basis
from lab.findings.omission import Omitted
from lab.systems.config_parsing.libraries import Side
from lab.systems.registry import libraries_of, readers
from tests.unit.lab.audit.applications import audit_of, beside_cluster, of_clients, written
from tests.unit.lab.audit.clusters import audited, forecast_in

FRAMES = {  # the snippet is in line 3
    "go": 'package p\nimport "{}"\nfunc f() {{ {} }}\n',
    "java": "import {};\nclass A {{\nvoid f() {{ {} }} }}\n",
    "py": "import {}\n\n{}\n",
    "ts": "import * as q from '{}'\n\n{}\n",
    "js": "const q = require('{}')\n\n{}\n",
}
SARAMA = ("go", "github.com/IBM/sarama")
KAFKA_GO = ("go", "github.com/segmentio/kafka-go")
AMQP_GO = ("go", "github.com/rabbitmq/amqp091-go")
NATS = ("go", "github.com/nats-io/nats.go")
KAFKA = ("java", "org.apache.kafka.clients.producer.*")
ROCKETMQ = ("java", "org.apache.rocketmq.client.producer.*")
FRANZ_GO = ("go", "github.com/twmb/franz-go/pkg/kgo")
FRANZ_START = "kgo.ConsumeStartOffset(kgo.NewOffset().At%s())"
FRANZ_RESET = "kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd())"
PUSHED = "var c = new DefaultMQPushConsumer(g); "
SENDER = "DefaultMQProducer p = make(); "
NONE = "no-acknowledgement"
WEAK = "failover-loses"
EARLY = "early-acknowledgement"
IGNORED = "ignored-send-result"
CASES = {  # the system, the finding, the language with the import, the code, its unsafe and its safe filling
    "java-acks-0": ("kafka", NONE, KAFKA, "p.put(ProducerConfig.ACKS_CONFIG, %s);", '"0"', '"all"'),
    "java-acks-1": ("kafka", WEAK, KAFKA, 'p.setProperty("acks", %s); new KafkaProducer(p);', '"1"', '"-1"'),
    "java-send-ignored": ("kafka", IGNORED, KAFKA, "var p = new KafkaProducer<>(c); p.send(%s);", "r", "r, done"),
    "spring-kafka-send-ignored": (
        "kafka", IGNORED, ("java", "org.springframework.kafka.core.*"), "KafkaTemplate<K, V> t = m(); t.send(m)%s;", "",
        ".get()",
    ),
    "sarama-no-response": (
        "kafka", NONE, SARAMA, "c.Producer.RequiredAcks = sarama.%s; sarama.NewSyncProducer(a, c)", "NoResponse",
        "WaitForAll",
    ),
    "sarama-wait-for-local": (
        "kafka", WEAK, SARAMA, "c.Producer.RequiredAcks = %s; sarama.NewAsyncProducer(a, c)", "sarama.WaitForLocal",
        "-1",
    ),
    "kafka-go-no-acks": ("kafka", NONE, KAFKA_GO, "w := &kafka.Writer{%s}", "Topic: t", "RequiredAcks: -1"),
    "kafka-go-require-none": (
        "kafka", NONE, KAFKA_GO, "w := kafka.NewWriter(c); w.RequiredAcks = kafka.Require%s", "None", "All",
    ),
    "kafka-go-require-one": ("kafka", WEAK, KAFKA_GO, "w := kafka.Writer{RequiredAcks: kafka.Require%s}", "One", "All"),
    "kafka-go-async": ("kafka", IGNORED, KAFKA_GO, "w := kafka.Writer{RequiredAcks: -1, Async: %s}", "true", "false"),
    "kafka-python-send-ignored": (
        "kafka", IGNORED, ("py", "kafka"), "p = kafka.KafkaProducer(); p.send(t)%s", "", ".get()",
    ),
    "amqp-go-unread-confirms": (
        "rabbitmq", IGNORED, AMQP_GO, 'ch.Confirm(false); %s ch.Publish("", q, false, false, amqp.Publishing{})', "",
        "ch.NotifyPublish(c);",
    ),
    "java-unread-confirms": (
        "rabbitmq", IGNORED, ("java", "com.rabbitmq.client.*"), "c.confirmSelect(); c.basicPublish(e, k, p, b); %s", "",
        "c.waitForConfirmsOrDie();",
    ),
    "spring-amqp-unread-confirms": (
        "rabbitmq", IGNORED, ("java", "org.springframework.amqp.core.*"),
        "RabbitTemplate t; f.setPublisherConfirms(true); t.send(m); %s", "", "t.setConfirmCallback(c);",
    ),
    "amqplib-unread-confirms": (
        "rabbitmq", IGNORED, ("js", "amqplib"), "c.createConfirmChannel().sendToQueue(q, b, o%s)", "", ", done",
    ),
    "kafka-go-read-message": ("kafka", EARLY, KAFKA_GO, "kafka.NewReader(c).%sMessage(ctx)", "Read", "Fetch"),
    "franz-go-greedy-commit": (
        "kafka", EARLY, ("go", "github.com/twmb/franz-go/pkg/kgo"), "n(kgo.ConsumerGroup(g), kgo.%s())",
        "GreedyAutoCommit", "AutoCommitMarks",
    ),
    "franz-go-reset-at-end": (
        "kafka", "new-group-skips", FRANZ_GO, f"n([]kgo.Opt{{kgo.ConsumerGroup(g), %s{FRANZ_RESET}}})", "",
        f"{FRANZ_START % 'Start'}, ",
    ),
    "kafkajs-acks-0": ("kafka", NONE, ("js", "kafkajs"), "k.producer().send({topic, acks: %s})", "0", "-1"),
    "kafkajs-acks-1": ("kafka", WEAK, ("ts", "kafkajs"), "k.producer().sendBatch({acks: %s})", "1", "-1"),
    "kafka-python-acks-0": ("kafka", NONE, ("py", "kafka"), "kafka.KafkaProducer(acks=%s)", "0", "'all'"),
    "kafka-python-acks-1": ("kafka", WEAK, ("py", "kafka"), "kafka.KafkaProducer(acks=%s)", "1", "-1"),
    "amqp-go-auto-ack": (
        "rabbitmq", EARLY, AMQP_GO, 'ch.Consume(q, /* a */ "", %s, true, false, true, nil)', "true", "false",
    ),
    "amqp-go-no-confirms": (
        "rabbitmq", NONE, AMQP_GO, '%s ch.Publish("", q, false, false, amqp.Publishing{})', "", "ch.Confirm(false);",
    ),
    "python-auto-ack": ("rabbitmq", EARLY, ("py", "pika"), "c.basic_consume(q, f, auto_ack=%s)", "True", "False"),
    "pika-no-confirms": ("rabbitmq", NONE, ("py", "pika"), "c.basic_publish(e, k, b); %s", "", "c.confirm_delivery()"),
    "amqplib-auto-ack": ("rabbitmq", EARLY, ("ts", "amqplib"), "c.consume(q, f, {noAck: %s})", "true", "false"),
    "java-auto-ack": (
        "rabbitmq", EARLY, ("java", "com.rabbitmq.client.*"), "c.basicConsume(q, %s, f);", "true", "false",
    ),
    "spring-amqp-no-acknowledgement": (
        "rabbitmq", EARLY, ("java", "org.springframework.amqp.core.*"),
        "new SimpleMessageListenerContainer().setAcknowledgeMode(AcknowledgeMode.%s);", "NONE", "AUTO",
    ),
    "rocketmq-status-ignored": ("rocketmq", IGNORED, ROCKETMQ, SENDER + "%sp.send(m);", "", "SendResult r = "),
    "rocketmq-one-way": ("rocketmq", NONE, ROCKETMQ, SENDER + "p.%s;", "sendOneway(m)", "send(m, callback)"),
    "rocketmq-last-offset": (
        "rocketmq", "new-group-skips", ROCKETMQ, PUSHED + "c.setConsumeFromWhere(CONSUME_FROM_%s_OFFSET);", "LAST",
        "FIRST",
    ),
    "rocketmq-broadcasting": (
        "rocketmq", "failed-message-dropped", ROCKETMQ, PUSHED + "c.setMessageModel(MessageModel.%s);", "BROADCASTING",
        "CLUSTERING",
    ),
    "rocketmq-short-consume-timeout": (
        "rocketmq", "little-handling-time", ROCKETMQ, PUSHED + "c.setConsumeTimeout(%s);", "1", "15",
    ),
    "nats-core-publish": ("nats", NONE, NATS, "%s.Publish(subject, data)", "nc", "js"),
    "nats-async-ignored": ("nats", NONE, NATS, "%s, err := js.PublishAsync(s, d)", "_", "future"),
    "celery-redis-lost-worker": (
        "valkey", EARLY, ("py", "celery"), "Celery(broker='redis://r', task_acks_late=True%s)", "",
        ", task_reject_on_worker_lost=True",
    ),
    "celery-amqp-lost-worker": (
        "rabbitmq", EARLY, ("py", "celery"), "Celery(task_acks_late=True%s)", "", ", task_reject_on_worker_lost=True",
    ),
    "nats-ack-none": ("nats", EARLY, NATS, "js.Subscribe(s, f, nats.%s())", "AckNone", "AckExplicit"),
    "nats-deliver-new": (
        "nats", "new-group-skips", NATS, "s.CreateConsumer(ctx, C{DeliverPolicy: jetstream.%s})", "DeliverNewPolicy",
        "DeliverAllPolicy",
    ),
    "ioredis-pop": ("valkey", EARLY, ("js", "ioredis"), "await redis.%s", "brpop(k, 0)", "blmove(k, own, 0)"),
}  # fmt: skip


def program(name: str, *, is_safe: bool = False) -> dict[str, str]:
    _, _, (extension, library), code, unsafe, safe = CASES[name]
    return {f"shop/a.{extension}": FRAMES[extension].format(library, code % (safe if is_safe else unsafe))}


def test_every_rule_has_a_case():
    names = {rule.name for system in readers() for library in libraries_of(system) for rule in library.rules}
    assert names == CASES.keys()


@pytest.mark.slow_after_first
@pytest.mark.parametrize("name", CASES)
def test_a_rule_tells_its_two_snippets_apart(name, tmp_path):
    system, kind, (extension, _), *_ = CASES[name]
    unsafe, safe = (
        audit_of(written(tmp_path / str(is_safe), program(name, is_safe=is_safe))) for is_safe in (False, True)
    )
    finding = of_clients(unsafe)[kind]
    assert (unsafe.system, finding.where, finding.location.line) == (system, f"shop/a.{extension}:3", 3)
    assert finding.basis in (Basis.STATED, Basis.LIBRARY_DEFAULT)
    assert not finding.is_error
    assert kind not in of_clients(safe)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "event"), [("amqp-go-auto-ack", "kill-consumer"), ("rocketmq-status-ignored", "isolate-leader")]
)
def test_the_forecast_follows_and_a_baseline_notices(name, event, tmp_path):
    unsafe, safe = (
        beside_cluster(tmp_path / str(is_safe), CASES[name][0], program(name, is_safe=is_safe))
        for is_safe in (False, True)
    )
    assert forecast_in(safe, event)[0] == "none" != forecast_in(unsafe, event)[0]
    assert audited(unsafe, "--baseline", safe)[1]["answer"] == "less"
    assert audited(safe, "--baseline", unsafe)[1]["answer"] == "no-less"


def test_a_send_of_another_type_or_in_a_comment_is_no_finding(tmp_path):
    code = SENDER + "check(p.send(m)); mailProducer.send(m); /* p.send(m); */"
    folder = written(tmp_path, {"A.java": FRAMES["java"].format(ROCKETMQ[1], code)})
    assert IGNORED not in of_clients(audit_of(folder))


@pytest.mark.parametrize(
    "name",
    [
        "sarama-no-response",
        "kafka-go-require-none",
        "kafka-go-require-one",
        "kafka-go-read-message",
        "nats-core-publish",
    ],
)
def test_a_safe_call_does_not_excuse_an_unsafe_one(name, tmp_path):
    (unsafe,) = program(name).values()
    (safe,) = program(name, is_safe=True).values()
    files = {"shop/a/a.go": safe, "shop/b/b.go": unsafe + safe.splitlines()[2]}
    assert CASES[name][1] in of_clients(audit_of(written(tmp_path, files)))


@pytest.mark.parametrize(
    ("code", "is_found"),
    [
        ('Map.of(SERVERS, s, ProducerConfig.ACKS_CONFIG, "0");', True),
        ('Map.entry("acks", "0");', True),
        ('Map.of("acks", "all", "retries", "0");', False),
        ('p.getProperty("acks", "0");', False),
    ],
)
def test_acks_are_found_in_a_literal_map(code, is_found, tmp_path):
    folder = written(tmp_path, {"A.java": FRAMES["java"].format(KAFKA[1], f"new KafkaProducer(p); {code}")})
    assert (NONE in of_clients(audit_of(folder))) is is_found


@pytest.mark.parametrize(
    ("kind", "language", "code"),
    [
        (WEAK, KAFKA_GO, "kafka.NewWriter(kafka.WriterConfig{RequiredAcks: 1})"),
        (EARLY, ("py", "pika"), "c.basic_consume(q, f, True)"),
        (NONE, NATS, "js.PublishAsync(s, d)"),
        ("new-group-skips", FRANZ_GO, f"n(kgo.ConsumerGroup(g), {FRANZ_START % 'End'})"),
        ("new-group-skips", FRANZ_GO, f"n(kgo.ConsumerGroup(g), {FRANZ_RESET}); n({FRANZ_START % 'Start'})"),
        (IGNORED, KAFKA, "var p = new KafkaProducer<>(c); all.forEach(r -> p.send(r));"),
        (EARLY, ("py", "celery"), "Celery(task_acks_late=True)\n@app.task(acks_late=False)\ndef f(): pass"),
    ],
)
def test_other_forms_of_an_unsafe_literal_are_found(kind, language, code, tmp_path):
    files = {f"a.{language[0]}": FRAMES[language[0]].format(language[1], code)}
    assert kind in of_clients(audit_of(written(tmp_path, files)))


def test_a_broadcasting_consumer_that_is_orderly_retries(tmp_path):
    (code,) = program("rocketmq-broadcasting").values()
    folder = written(
        tmp_path, {"A.java": code.replace("c.setMessageModel", "MessageListenerOrderly l; c.setMessageModel")}
    )
    assert "failed-message-dropped" not in of_clients(audit_of(folder))


def test_a_method_of_the_application_is_not_taken_for_confirms(tmp_path):
    code = CASES["amqp-go-no-confirms"][3] % "order.Confirm(ctx); db.Tx(ctx);"
    assert NONE in of_clients(audit_of(written(tmp_path, {"a.go": FRAMES["go"].format(AMQP_GO[1], code)})))


@pytest.mark.parametrize(("mode", "values"), [("NOT_PERSISTENT", ["1"]), ("PERSISTENT", [""])])
def test_the_transient_mode_is_not_taken_for_the_persistent_one(mode, values, tmp_path):
    written(tmp_path, {"a.py": FRAMES["py"].format("aio_pika", f"e.publish(M(delivery_mode=DeliveryMode.{mode}))")})
    (use,) = finder.Applications(load_listing(tmp_path), parses=False).system_uses("rabbitmq").uses
    assert [value.text for value in use.values[Side.PRODUCER] if value.setting == "client.delivery_mode"] == values


def test_a_safe_option_in_a_comment_does_not_count(tmp_path):
    (name, text), *_ = program("pika-no-confirms").items()
    assert NONE in of_clients(audit_of(written(tmp_path, {name: f"{text}# c.confirm_delivery()\n"})))


@pytest.mark.parametrize(
    ("name", "head", "is_read"),
    [
        ("vendor/x/a.go", "", False),
        ("internal/testdata/a.go", "", False),
        ("examples/a.go", "", False),
        ("a_test.go", "", False),
        ("a.go", "// Code generated by a tool. DO NOT EDIT.\n", False),
        ("internal/latest/a.go", "", True),
        ("src/main/java/com/example/test/a.go", "", True),
    ],
)
def test_vendored_generated_and_test_code_is_skipped(name, head, is_read, tmp_path):
    (text,) = program("amqp-go-auto-ack").values()
    assert (EARLY in of_clients(audit_of(beside_cluster(tmp_path, "rabbitmq", {name: head + text})))) is is_read


@pytest.mark.parametrize("lack", [(finder, "has_parser", lambda: False), (calls, "PARSED_MAX", 0)])
def test_code_that_is_not_parsed_is_named_and_keeps_the_exit_code(lack, tmp_path, monkeypatch):
    monkeypatch.setattr(*lack)
    folder = beside_cluster(tmp_path / "new", "rabbitmq", program("amqp-go-auto-ack"))
    audit = audit_of(folder)
    assert [(omission.kind, omission.place.name) for omission in audit.omissions] == [(Omitted.SOURCE, "shop/a.go")]
    assert audit.exit_code is ExitCode.VALID
    assert "client.auto_ack=false" in audit.assumed_values
    assert audited(folder, "--baseline", beside_cluster(tmp_path / "old", "rabbitmq", {}))[0] == 3


def test_a_safe_option_in_the_code_remains_an_assumption(tmp_path):
    audit = audit_of(beside_cluster(tmp_path, "kafka", program("sarama-no-response", is_safe=True)))
    assert "client.acks=all" in audit.assumed_values
    assert not audit.omissions
