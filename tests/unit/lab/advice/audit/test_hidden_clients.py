"""One safe client hides no other, and a client that the audit cannot judge is named."""

import pytest

from lab.advice.discovery.applications import finder
from lab.advice.findings.unjudged_item import UnjudgedKind
from lab.errors import ExitCode
from tests.unit.lab.advice.audit.applications import audit_of, beside_cluster, of_clients, pom, written
from tests.unit.lab.advice.audit.source_snippets import AMQP_GO, FRAMES, KAFKA, KAFKA_GO, ROCKETMQ, SARAMA
from tests.unit.lab.advice.audit.spring_clients import (
    DUPLICATES,
    EARLY,
    IGNORED,
    NONE,
    PROPERTIES,
    SKIPS,
    SPRING_KAFKA,
    WEAK,
)

CELERY = ("py", "celery")
CASES = {  # the finding, the language with the import, code that makes a client, its safe option, and a use of it
    "sarama": (WEAK, SARAMA, "c := sarama.NewConfig(); %s; sarama.NewSyncProducer(a, c)",
               "c.Producer.RequiredAcks = -1", "sarama.NewSyncProducer(a, shared.Config())"),
    "sarama's start": (SKIPS, SARAMA, "c := sarama.NewConfig(); %s; sarama.NewConsumerGroup(a, g, c)",
                       "c.Consumer.Offsets.Initial = sarama.OffsetOldest",
                       "c := sarama.NewConfig(); c.Consumer.Offsets.Initial = start; sarama.NewConsumerGroup(a, g, c)"),
    "kafka-go": (NONE, KAFKA_GO, "w := &kafka.Writer{}; %s", "w.RequiredAcks = kafka.RequireAll",
                 "var w *kafka.Writer"),
    "kafka-clients": (SKIPS, KAFKA, "p.put(ConsumerConfig.KEY_DESERIALIZER_CLASS_CONFIG, d); %s",
                      'p.put("auto.offset.reset", "earliest");', "new KafkaConsumer<>(Shared.options());"),
    "transaction": (IGNORED, KAFKA, "var p = new KafkaProducer<>(c); p.send(r); %s", "p.commitTransaction();",
                    "KafkaProducer<K, V> p = shared(); p.send(r);"),
    "kafkajs": (DUPLICATES, ("js", "kafkajs"), "k.producer({%s})", "idempotent: true", "k.producer(options)"),
    "kafka-python": (SKIPS, ("py", "kafka"), "kafka.KafkaConsumer(t, %s)", "auto_offset_reset='earliest'",
                     "kafka.KafkaConsumer(t, **options)"),
    "confluent-kafka": (EARLY, ("py", "confluent_kafka"), "Consumer({'bootstrap.servers': s, %s})",
                        "'enable.auto.commit': False", "Consumer(options)"),
    "pika": (NONE, ("py", "pika"), "c = n.channel(); c.basic_publish(e, k, b); %s", "c.confirm_delivery()",
             "shared.basic_publish(e, k, b)"),
    "amqp091-go": (NONE, AMQP_GO, "ch, _ := c.Channel(); %s; ch.Publish(e, q, false, false, amqp.Publishing{})",
                   "ch.Confirm(false)", "ch.Publish(e, q, false, false, amqp.Publishing{})"),
    "amqplib": (NONE, ("ts", "amqplib"), "c.createChannel().publish(e, k, b); %s", "c.createConfirmChannel()",
                "shared.publish(e, k, b)"),
    "amqp-client": (NONE, ("java", "com.rabbitmq.client.*"), "c = n.createChannel(); %s c.basicPublish(e, k, p, b);",
                    "c.confirmSelect();", "c.basicPublish(e, k, p, b);"),
    "Celery's task": (EARLY, CELERY, "@shared_task(%s)\ndef f(): pass", "acks_late=True, reject_on_worker_lost=True",
                      "f.delay()"),
    "Celery's app": (EARLY, CELERY, "app = Celery(%s)\n@app.task\ndef f(): pass",
                     "task_acks_late=True, task_reject_on_worker_lost=True", "@app.task\ndef f(): pass"),
    "rocketmq-client": (SKIPS, ROCKETMQ, "var c = new DefaultMQPushConsumer(g); %s",
                        "c.setConsumeFromWhere(CONSUME_FROM_FIRST_OFFSET);", "DefaultMQPushConsumer c = shared();"),
}  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize("name", CASES)
def test_a_safe_option_reaches_the_users_of_its_client_and_no_other_client(name, tmp_path):
    kind, (extension, library), makes, safe, uses = CASES[name]

    def findings_beside_safe_client(folder, code):
        texts = {f"shop/a/a.{extension}": makes % safe, f"shop/b/b.{extension}": code}
        files = {path: FRAMES[extension].format(library, text) for path, text in texts.items()}
        return of_clients(audit_of(written(tmp_path / folder, files)))

    finding = findings_beside_safe_client("own", makes % "")[kind]
    assert finding.where == f"shop/b/b.{extension}:3"
    assert kind not in findings_beside_safe_client("shared", uses)


def in_go(library, **codes):
    return {f"{name.replace('_', '/')}.go": FRAMES["go"].format(library, code) for name, code in codes.items()}


@pytest.mark.slow
def test_a_client_may_be_made_and_used_in_two_files_of_a_folder(tmp_path, monkeypatch):
    monkeypatch.setattr(finder, "has_parser", lambda: False)
    _, _, makes, safe, uses = CASES["sarama"]
    files = in_go(SARAMA[1], a_main=makes % safe, b_config="return sarama.NewConfig()", b_main=uses) | {"go.mod": ""}
    assert of_clients(audit_of(written(tmp_path / "own", files)))[WEAK].where == "b/config.go:3"
    files |= in_go(SARAMA[1], b_config="sarama.NewConsumerGroup(a, g, sarama.NewConfig())")
    assert WEAK not in of_clients(audit_of(written(tmp_path / "shared", files)))


@pytest.mark.slow
def test_the_weakest_sign_of_all_files_counts(tmp_path):
    code = "n(kgo.RequiredAcks(kgo.%s())).Produce(r)"
    files = in_go("github.com/twmb/franz-go/pkg/kgo", a_main=code % "AllISRAcks", b_main=code % "LeaderAck")
    assert of_clients(audit_of(written(tmp_path, files)))[WEAK].where == "b/main.go:3"


@pytest.mark.parametrize(("more", "is_found"), [("", True), ("p.putAll(boot.buildConsumerProperties());", False)])
def test_springs_file_does_not_reach_a_factory_with_its_own_options(more, is_found, tmp_path):
    files = {
        "shop/pom.xml": pom(SPRING_KAFKA, boot="3.5.6"),
        PROPERTIES: "spring.kafka.consumer.auto-offset-reset=earliest",
        "shop/A.java": FRAMES["java"].format(KAFKA[1], CASES["kafka-clients"][2] % more),
    }
    findings = of_clients(audit_of(beside_cluster(tmp_path, "kafka", files)))
    assert (SKIPS in findings) == is_found
    assert not is_found or (findings[SKIPS].where, "spring." in findings[SKIPS].change) == ("shop/A.java:3", False)


PROJECT = {"pyproject.toml": '[project]\ndependencies = ["kafka-python>=2"]'}
IN_TOML = '[[package]]\nname = "kafka_python"\nversion = "%s"\n'
OF_GRADLE = "org.apache.kafka:kafka-clients:%s=compileClasspath,runtimeClasspath\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("build", "lock", "text"),
    [
        (PROJECT, "poetry.lock", IN_TOML),
        ({"shop/pyproject.toml": PROJECT["pyproject.toml"]}, "uv.lock", IN_TOML.replace("\n", "\r\n")),
        ({"Pipfile": '[packages]\nkafka-python = "*"'}, "Pipfile.lock", '{"kafka-python": {"version": "==%s"}}'),
        ({"build.gradle": "implementation 'org.apache.kafka:kafka-clients:+'"}, "gradle.lockfile", OF_GRADLE),
    ],
)
@pytest.mark.parametrize(("version", "is_weak"), [("2.0.2", True), ("3.2.0", False)])
def test_a_lock_file_gives_the_version(build, lock, text, version, is_weak, tmp_path):
    assert (WEAK in of_clients(audit_of(written(tmp_path, {**build, lock: text % version})))) == is_weak


IN_NPM = '{\n  "packages": {\n    "node_modules/kafkajs": {\n      "version": "2.2.4"}}}'


@pytest.mark.slow
@pytest.mark.parametrize(
    ("system", "name", "text", "line"),
    [
        ("kafka", "package-lock.json", IN_NPM, 3),
        ("kafka", "yarn.lock", '\nkafkajs@^2.2.0:\n  version "2.2.4"\n', 2),
        ("kafka", "pnpm-lock.yaml", "packages:\n  kafkajs@2.2.4:\n    resolution: {}\n", 2),
        ("kafka", "go.mod", "require (\n\tgithub.com/IBM/sarama v1.62.0 // indirect\n)", 2),
        ("valkey", "Gemfile.lock", "GEM\n  specs:\n    sidekiq (7.3.9)\n", 3),
        ("kafka", "requirements.txt", "flask\naiokafka==0.12.0", 2),
        ("rabbitmq", "Gemfile", "gem 'bunny'", 1),
        ("valkey", "requirements.txt", "rq", 1),
        ("rocketmq", "pom.xml", pom("org.apache.rocketmq:rocketmq-client-java:5.0.8"), 3),
        ("kafka", "A.kt", "import org.apache.kafka.clients.consumer.KafkaConsumer", 0),
        ("nats", "A.kt", "package a\nimport io.nats.client.Nats", 2),
        ("kafka", "a.rb", "require 'rdkafka'", 1),
        ("valkey", "a.rb", "class A\n  include Sidekiq::Job\nend", 0),
        ("kafka", "A.cs", "using Confluent.Kafka;", 1),
        ("nats", "a.ts", "import { connect } from '@nats-io/transport-node'", 1),
    ],
)
def test_a_client_that_is_not_judged_is_named(system, name, text, line, tmp_path):
    audit = audit_of(beside_cluster(tmp_path / "with", system, {f"shop/{name}": text}))
    named = [(one.place.name, one.place.line) for one in audit.unjudged_items if one.kind is UnjudgedKind.SOURCE]
    assert named == [(f"shop/{name}", line)]
    assert audit.exit_code is audit_of(beside_cluster(tmp_path / "without", system, {})).exit_code


@pytest.mark.parametrize(
    "files",
    [
        {"package.json": '{"dependencies": {"kafkajs": "^2", "@types/kafkajs": "1"}}', "package-lock.json": IN_NPM},
        {"a/package.json": '{"dependencies": {"kafkajs": "^2"}}', "b/package.json": "{}", "package-lock.json": IN_NPM},
        {"requirements.txt": "opentelemetry-instrumentation-kafka-python"},
        {
            "A.kt": "import com.shop.kafka.Topics",
            "a.py": "from shop.kafka import TOPIC",
            "a.ts": "import kafka from './k'",
        },
        {"tests/A.cs": "using Confluent.Kafka;", "A.cs": "// using Confluent.Kafka;"},
    ],
)
def test_judged_libraries_companions_and_own_modules_are_not_named(files, tmp_path):
    audit = audit_of(beside_cluster(tmp_path, "kafka", files))
    assert (audit.unjudged_items, audit.exit_code) == ((), ExitCode.VALID)
