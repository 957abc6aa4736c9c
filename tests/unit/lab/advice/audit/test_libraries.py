"""The audit knows the owner's library and Spring's settings, and judges clients without a cluster."""

import re

import pytest
from click.testing import CliRunner

from lab.advice.advisors import advisor_named, readers
from lab.advice.config_parsing.client_values import Evidence
from lab.advice.config_parsing.libraries import Side
from lab.advice.discovery.applications.source_files import required_words
from lab.advice.discovery.reading import read_configuration
from lab.advice.findings.finding import Basis, Severity
from lab.advice.findings.unjudged_item import UnjudgedKind
from lab.cli.main import main
from lab.errors import ExitCode
from tests.unit.lab.advice.audit.applications import audit_of, beside_cluster, of_clients, pom, written
from tests.unit.lab.advice.audit.clusters import audited, forecast_in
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

STREAM = "org.springframework.cloud:spring-cloud-stream-binder-kafka"
STARTER = "org.apache.rocketmq:rocketmq-spring-boot-starter:2.3.4"
CLIENT = "org.apache.rocketmq:rocketmq-client"
STALLS = "commits-delay-routes"
SARAMA = {"shop/go.mod": "module shop\nrequire github.com/IBM/sarama v1.62.0\n"}
SERVERS = "spring.kafka.bootstrap-servers=a:9092\n"
DROPS = "failed-message-dropped"
BINDINGS = "spring.cloud.stream.bindings.place-out-0.destination=o\nspring.cloud.stream.bindings.bill-in-0.group=b\n"
RETRYING = "spring.rabbitmq.publisher-confirm-type=simple\nspring.rabbitmq.listener.simple.retry.enabled=true\n"
NEW_CLIENT = "<properties><kafka.version>3.2.0</kafka.version></properties>"
POLLING = "auto.offset.reset=earliest\nmax.poll.interval.ms=10000\nmax.poll.records="
DEPLOYMENT = """apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  template:
    spec:
      containers:
        - image: shop
          env:
            - name: %s
              value: "%s"
"""
CASES = {  # the system, the files of its application, and the findings in them
    "sarama": ("kafka", SARAMA, {WEAK, SKIPS, DUPLICATES}),
    "kafka-go": ("kafka", {"go.mod": "require github.com/segmentio/kafka-go v0.4.51"}, {NONE, EARLY}),
    "franz-go": ("kafka", {"go.mod": "require github.com/twmb/franz-go v1.18.0"}, set()),
    "indirect": ("kafka", {"go.mod": "require github.com/IBM/sarama v1.62.0 // indirect"}, set()),
    "kafkajs": ("kafka", {"package.json": '{"dependencies": {"kafkajs": "^2.2.4"}}'}, {SKIPS, DUPLICATES}),
    "kafka-python 2.0": ("kafka", {"requirements.txt": "kafka-python==2.0.2"}, {WEAK, SKIPS}),
    "kafka-python 2.2": ("kafka", {"requirements.txt": "kafka-python>=2,<3"}, {WEAK, SKIPS, DUPLICATES}),
    "kafka-python 3": ("kafka", {"requirements.txt": "kafka-python~=3.0"}, {SKIPS}),
    "Boot 2.5": (
        "kafka", {"shop/pom.xml": pom(SPRING_KAFKA, boot="2.5.15"), PROPERTIES: SERVERS},
        {WEAK, SKIPS, DUPLICATES, DROPS},
    ),
    "Boot 2.5 with acks": (
        "kafka",
        {"shop/pom.xml": pom(SPRING_KAFKA, boot="2.5.15"), PROPERTIES: "spring.kafka.producer.acks=all"},
        {DUPLICATES, SKIPS, DROPS},
    ),
    "Boot 2.5 with a new client": (
        "kafka",
        {"pom.xml": pom(SPRING_KAFKA, boot="2.5.15", more=NEW_CLIENT)},
        {SKIPS, DROPS},
    ),
    "Boot 2.6.3": (
        "kafka", {"shop/pom.xml": pom(SPRING_KAFKA, boot="2.6.3"), PROPERTIES: SERVERS}, {SKIPS, DUPLICATES, DROPS},
    ),
    "Boot 2.6.5": (
        "kafka", {"shop/pom.xml": pom(SPRING_KAFKA, boot="2.6.5"), PROPERTIES: SERVERS}, {SKIPS, DROPS},
    ),
    "Boot 3": ("kafka", {"shop/pom.xml": pom(SPRING_KAFKA, boot="3.5.6"), PROPERTIES: SERVERS}, {SKIPS, DROPS}),
    "Stream": ("kafka", {PROPERTIES: SERVERS + BINDINGS}, {WEAK, DUPLICATES, DROPS}),
    "Stream 5.0.2": ("kafka", {"shop/pom.xml": pom(f"{STREAM}:5.0.2"), PROPERTIES: BINDINGS}, {DROPS}),
    "Stream with safe settings": (
        "kafka",
        {
            PROPERTIES: f"{BINDINGS}spring.cloud.stream.kafka.binder.required-acks=all\n"
            "spring.cloud.stream.kafka.bindings.bill-in-0.consumer.enable-dlq=true"
        },
        set(),
    ),
    "slow handler": ("kafka", {"consumer.properties": f"{POLLING}5000"}, {"little-handling-time"}),
    "few records": ("kafka", {"consumer.properties": f"{POLLING}10"}, set()),
    "retries": ("kafka", {"producer.properties": "acks=all\nenable.idempotence=false\nretries=10"}, {DUPLICATES}),
    "no retries": ("kafka", {"producer.properties": "acks=all\nenable.idempotence=false\nretries=0"}, set()),
    "pika": ("rabbitmq", {"Pipfile": '[packages]\npika = "*"'}, {NONE}),
    "celery": ("rabbitmq", {"pyproject.toml": '[project]\ndependencies = ["celery"]'}, {NONE, EARLY}),
    "celery on Redis": ("valkey", {"requirements.txt": "celery[redis]==5.6.0"}, {EARLY}),
    "celery acknowledges late": (
        "valkey",
        {"requirements.txt": "celery", "settings.py": "CELERY_BROKER_URL = 'redis://a'\nCELERY_TASK_ACKS_LATE = True"},
        set(),
    ),
    "sidekiq": ("valkey", {"Gemfile": "gem 'sidekiq', '~> 7.0'"}, {EARLY}),
    "a cache": ("valkey", {"package.json": '{"dependencies": {"ioredis": "6.2.0"}}'}, set()),
    "rejects": ("rabbitmq", {PROPERTIES: RETRYING}, {DROPS}),
    "recovers": (
        "rabbitmq",
        {PROPERTIES: RETRYING, "shop/A.java": "class A { @RabbitListener RepublishMessageRecoverer r; }"},
        set(),
    ),
    "Rabbit binder": ("rabbitmq", {PROPERTIES: f"{BINDINGS}spring.rabbitmq.publisher-confirm-type=simple"}, {DROPS}),
    "rocketmq-spring": ("rocketmq", {"pom.xml": pom(STARTER)}, {IGNORED, SKIPS, DUPLICATES}),
    "rocketmq-spring 2.3.0": (
        "rocketmq", {"pom.xml": pom(STARTER.replace("2.3.4", "2.3.0"))}, {IGNORED, SKIPS, DUPLICATES, STALLS},
    ),
    "rocketmq-client 4.9.0": (
        "rocketmq", {"pom.xml": pom(f"{CLIENT}:4.9.0")}, {SKIPS, DUPLICATES, STALLS, "silent-namesrv-kept"},
    ),
    "rocketmq-client 4.9.1": ("rocketmq", {"pom.xml": pom(f"{CLIENT}:4.9.1")}, {SKIPS, DUPLICATES, STALLS}),
    "rocketmq-client 5.3.0": ("rocketmq", {"pom.xml": pom(f"{CLIENT}:5.3.0")}, {SKIPS, DUPLICATES}),
}  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize("name", CASES)
def test_the_findings_of_an_application_are_as_severe_as_their_rules(name, tmp_path):
    system, files, expected = CASES[name]
    findings = of_clients(audit_of(beside_cluster(tmp_path, system, files), system=system))
    assert findings.keys() == expected
    assert all(finding.is_error is (finding.severity is Severity.LOSS) for finding in findings.values())


PRODUCER = "from kafka import KafkaProducer\nKafkaProducer(%s)"
BOOT_PLUGIN = "plugins { id 'org.springframework.boot' version '3.5.6' }\n"
IN_MAP = "ext.versions = [kafka: '2.8.2']\ndependencies {\n  implementation %s\n}\n"
WITH_BOOT = BOOT_PLUGIN + IN_MAP % f"'{SPRING_KAFKA}'"
BY_EXPRESSION = '"org.apache.kafka:kafka-clients:${versions.kafka}"'


@pytest.mark.slow
@pytest.mark.parametrize(
    ("files", "is_known"),
    [
        ({"requirements.txt": "kafka-python-ng==2.2.3", "app.py": PRODUCER % ""}, False),
        ({"setup.py": "setup(install_requires=['kafka-python==2.0.2'])", "app.py": PRODUCER % ""}, False),
        ({"requirements.txt": "-c constraints.txt\nkafka-python", "app.py": PRODUCER % ""}, False),
        ({"build.gradle": IN_MAP % BY_EXPRESSION}, False),
        ({"build.gradle": BOOT_PLUGIN + IN_MAP % BY_EXPRESSION}, False),
        ({"build.gradle": BOOT_PLUGIN + IN_MAP % "'org.apache.kafka:kafka-clients:' + versions.kafka"}, False),
        ({"build.gradle": BOOT_PLUGIN + IN_MAP % f"{BY_EXPRESSION}\n  implementation '{SPRING_KAFKA}'"}, False),
        ({"build.gradle": BOOT_PLUGIN + IN_MAP % "'org.apache.kafka:kafka-clients'"}, True),
        ({"build.gradle": WITH_BOOT}, True),
        ({"build.gradle": f"{WITH_BOOT}ext['kafka.version'] = '2.8.2'"}, False),
        ({"build.gradle.kts": f'{WITH_BOOT}extra.set("kafka.version", chosen)'}, False),
        ({"shop/build.gradle": WITH_BOOT, "gradle.properties": "kafka.version=2.8.2"}, False),
        ({"pom.xml": pom(SPRING_KAFKA, boot="3.5.6", more=NEW_CLIENT.replace("3.2.0", "${chosen}"))}, False),
        ({"requirements.txt": "kafka-python==3.0.0", "app.py": PRODUCER % ""}, True),
        ({"app.py": PRODUCER % "acks='all', enable_idempotence=True"}, True),
    ],
)
def test_an_unknown_version_does_not_get_the_safe_default(files, is_known, tmp_path):
    audit = audit_of(beside_cluster(tmp_path, "kafka", files))
    assert ("client.acks=all" in audit.assumed_values) is is_known
    assert any(unjudged_item.kind is UnjudgedKind.SOURCE for unjudged_item in audit.unjudged_items) is not is_known


@pytest.mark.slow
def test_a_version_that_becomes_unknown_is_not_compared(tmp_path):
    before, after = (
        beside_cluster(tmp_path / name, "kafka", {"build.gradle": IN_MAP % f'"org.apache.kafka:kafka-clients:{text}"'})
        for name, text in (("before", "3.9.1"), ("after", "${elsewhere}"))
    )
    assert CliRunner().invoke(main, ["audit", str(after), "--baseline", str(before)]).exit_code == ExitCode.UNKNOWN


@pytest.mark.parametrize(("argument", "attempts"), [("", "10"), ("-1", ""), ("recoverer", "")])
def test_the_seeking_error_handler_gives_up_without_a_recoverer(argument, attempts, tmp_path):
    code = f"class A {{ @KafkaListener Object h = new SeekToCurrentErrorHandler({argument}); }}"
    files = {"shop/pom.xml": pom(f"{SPRING_KAFKA}:2.3.13"), "shop/A.java": code}
    subject = audit_of(beside_cluster(tmp_path, "kafka", files)).groups[0].judged.subject
    assert subject.values.get("client.attempts") == attempts


@pytest.mark.parametrize(("offset", "is_known"), [("kgo.NewOffset().AtStart()", True), ("chosen", False)])
def test_franz_gos_first_offset_is_known_only_as_a_literal(offset, is_known, tmp_path):
    code = f'import "franz-go/pkg/kgo"\nvar a = n(kgo.ConsumerGroup(g), kgo.ConsumeResetOffset({offset}))'
    (use,) = audit_of(beside_cluster(tmp_path, "kafka", {"a.go": code})).configuration.inventory.libraries
    assert any(value.evidence is Evidence.UNKNOWN for value in use.values[Side.CONSUMER]) is not is_known


@pytest.mark.parametrize("is_orderly", [True, False])
def test_a_broadcasting_binding_retries_only_if_it_is_orderly(is_orderly, tmp_path):
    consumer = "spring.cloud.stream.rocketmq.bindings.bill-in-0.consumer"
    text = f"{BINDINGS}{consumer}.message-model=BROADCASTING\n{consumer}.push.orderly={str(is_orderly).lower()}\n"
    findings = of_clients(audit_of(beside_cluster(tmp_path, "rocketmq", {PROPERTIES: text}), system="rocketmq"))
    assert (DROPS in findings) is not is_orderly


def test_every_pattern_of_the_libraries_compiles():
    for library in (library for system in readers() for library in advisor_named(system).libraries):
        patterns = [pattern for option in library.options for pattern in option.signs]
        patterns += [pattern for rule in library.rules for pattern in (rule.cue, rule.unless)]
        for pattern in (library.packages, library.produces, library.consumes, *patterns):
            assert not re.search(pattern, ""), (library.name, pattern)


@pytest.mark.parametrize(
    ("pattern", "words"),
    [(r"(?i)\backs(?:_config)?[=|:]all|\.Wait\(", ["acks", "wait"]), (r"amqps?://\w{2,9}", ["amqp"]), ("(a|b)", [""])],
)
def test_each_match_of_a_pattern_has_one_of_its_required_words(pattern, words):
    assert required_words(pattern) == words


@pytest.mark.slow
def test_a_default_has_its_line_its_basis_and_the_librarys_own_fix(tmp_path):
    folder = beside_cluster(tmp_path, "kafka", SARAMA)
    audit = audit_of(folder)
    finding = of_clients(audit)[WEAK]
    assert (finding.where, finding.basis, finding.command) == ("shop/go.mod:2", Basis.LIBRARY_DEFAULT, "")
    assert "config.Producer.RequiredAcks = sarama.WaitForAll" in finding.change
    assert (audit.exit_code, forecast_in(folder, "isolate-leader")[0] != "none") == (ExitCode.INVALID, True)
    assert "client.acks=1" in audit.assumed_values
    assert WEAK not in of_clients(audit_of(folder, settings=["acks=all"]))


@pytest.mark.slow
def test_a_weak_library_hides_no_error_of_the_cluster(tmp_path):
    audit = audit_of(beside_cluster(tmp_path, "kafka", SARAMA), settings=["unclean.leader.election.enable=true"])
    levels = {finding.basis: finding.level for finding in audit.findings if finding.kind == WEAK}
    assert levels == {Basis.STATED: "error", Basis.LIBRARY_DEFAULT: "error"}


@pytest.mark.slow
def test_a_patch_edits_springs_file_and_no_build_file(tmp_path):
    folder = beside_cluster(tmp_path / "in", "kafka", {"other/go.mod": SARAMA["shop/go.mod"], **CASES["Boot 2.5"][1]})
    audited(folder, "--patch", tmp_path / "fixes.patch")
    patch = (tmp_path / "fixes.patch").read_text()
    assert "\n+spring.kafka.producer.acks=all" in patch
    assert "For other/go.mod:2: config.Producer.RequiredAcks = sarama.WaitForAll." in patch
    assert not re.search(r"\+\+\+ .*(go\.mod|pom\.xml)", patch)


def test_an_assessment_names_the_defaults_that_its_clients_lack(tmp_path):
    configuration = read_configuration(beside_cluster(tmp_path, "kafka", SARAMA))
    assert any("sarama 1.62.0" in sentence and "acks=1" in sentence for sentence in configuration.conditions)


@pytest.mark.slow
def test_a_properties_file_has_the_client_of_the_servers_version(tmp_path):
    servers = "zookeeper.connect=a:1,b:1,c:1\ndefault.replication.factor=3\nmin.insync.replicas=2"
    folder = written(tmp_path, {"cluster/server.properties": servers, "producer.properties": "linger.ms=5"})
    assert WEAK in of_clients(audit_of(folder, version="2.8.2"))
    assert WEAK not in of_clients(audit_of(folder, version="3.9.1"))


@pytest.mark.slow
def test_a_dead_letter_exchange_keeps_what_spring_rejects(tmp_path):
    settings = ["topic.x-dead-letter-exchange=failed"]
    assert DROPS not in of_clients(
        audit_of(beside_cluster(tmp_path, "rabbitmq", CASES["rejects"][1]), settings=settings)
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("system", "setting", "kind"),
    [
        ("nats", "client.ack_wait=2s", "little-handling-time"),
        ("nats", "client.retries=2", DUPLICATES),
        ("rabbitmq", "consumer_timeout=30000", "little-handling-time"),
        ("valkey", "min-idle-time=500", "little-handling-time"),
    ],
)
def test_timers_and_retries_of_the_other_brokers(system, setting, kind, tmp_path):
    folder = beside_cluster(tmp_path, system, {})
    assert kind in {finding.kind for finding in audit_of(folder, settings=[setting]).findings}
    assert kind not in {finding.kind for finding in audit_of(folder).findings}


@pytest.mark.parametrize(("in_file", "in_variable", "is_error"), [("all", "0", True), ("0", "all", False)])
def test_a_variable_overrules_springs_file(in_file, in_variable, is_error, tmp_path):
    files = {
        PROPERTIES: f"spring.kafka.producer.acks={in_file}",
        "k8s/shop.yaml": DEPLOYMENT % ("SPRING_KAFKA_PRODUCER_ACKS", in_variable),
    }
    audit = audit_of(beside_cluster(tmp_path, "kafka", files))
    assert [one.where for one in audit.findings if one.kind == NONE] == ["k8s/shop.yaml:10"] * is_error
    assert (audit.exit_code, audit.unjudged_items) == (ExitCode.INVALID if is_error else ExitCode.VALID, ())


@pytest.mark.parametrize(
    "more",
    [
        {"k8s/other.yaml": DEPLOYMENT % ("SPRING_KAFKA_PRODUCER_ACKS", "1")},
        {"k8s/shop.yaml": DEPLOYMENT % ("SPRING_KAFKA_PRODUCER_ACKS", "$(ACKS)")},
        {"apps/src/main/resources/application.properties": "spring.kafka.producer.acks=all"},
    ],
)
def test_an_unclear_variable_is_named_and_hides_nothing(more, tmp_path):
    files = {
        PROPERTIES: "spring.kafka.producer.acks=0",
        "k8s/shop.yaml": DEPLOYMENT % ("SPRING_KAFKA_PRODUCER_ACKS", "all"),
    }
    audit = audit_of(beside_cluster(tmp_path, "kafka", files | more))
    assert of_clients(audit)[NONE].is_error
    assert "k8s/shop.yaml" in {unjudged_item.place.name for unjudged_item in audit.unjudged_items}


@pytest.mark.slow
def test_rocketmq_springs_retries_reach_the_lab(tmp_path):
    text = "rocketmq:\n  producer:\n    retry-times-when-send-failed: 0\n    retry-next-server: true\n"
    folder = beside_cluster(tmp_path, "rocketmq", {"application.yml": text})
    configuration = read_configuration(folder)
    audit = audit_of(folder)
    assert configuration.tables["load"]["retries"] == 0
    assert configuration.tables["client"] == {"retryAnotherBrokerWhenNotStoreOK": "true"}
    assert "application.yml" in {*configuration.files} & {*audit.files}
    assert (audit.unjudged_items, DUPLICATES in of_clients(audit)) == ((), False)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("files", "code", "kinds"),
    [
        ({"application.properties": "spring.kafka.producer.acks=all"}, 0, {SKIPS}),
        ({"application.properties": "spring.kafka.producer.acks=1"}, 1, {WEAK, DUPLICATES, SKIPS}),
        (SARAMA, 1, {WEAK, SKIPS, DUPLICATES}),
        (CASES["rocketmq-spring"][1], 1, {IGNORED, SKIPS, DUPLICATES}),
        (CASES["sidekiq"][1], 1, {EARLY}),
        (CASES["pika"][1], 1, {NONE}),
        ({"go.mod": "require github.com/nats-io/nats.go v1.56.0"}, 1, {NONE}),
    ],
)
def test_an_application_without_a_cluster_gets_only_its_own_findings(files, code, kinds, tmp_path):
    folder = written(tmp_path / "shop", files)
    audit = audit_of(folder)
    assert (audit.exit_code, {finding.kind for finding in audit.findings}) == (
        code,
        {*kinds, UnjudgedKind.TOPIC_OR_CLUSTER},
    )
    assert not any(group.judged.forecasts for group in audit.groups)
    assert audited(folder, "--baseline", folder)[0] == 0
    assert audited(folder, "--patch", tmp_path / "fixes.patch")[0] == code


@pytest.mark.slow
def test_the_library_of_another_system_decides_too(tmp_path):
    folder = beside_cluster(tmp_path, "nats", SARAMA)
    code, result = audited(folder)
    assert (code, [(one["system"], one["exit_code"]) for one in result["clusters"]]) == (1, [("nats", 0), ("kafka", 1)])
    assert audited(folder, "--system", "nats")[0] == 0
    assert audited(folder, "--patch", tmp_path / "fixes.patch")[1]["patch"]
    assert audited(folder, "--system", "kafka")[1]["system"] == "kafka"
    assert audited(folder, "--set", "sync_interval=always")[0] == 0
    assert read_configuration(folder).tables["cluster"]["system"] == "nats"


def test_the_settings_of_an_application_reach_the_modules_that_it_needs(tmp_path):
    amqp = "org.springframework.amqp:spring-rabbit"
    files = {
        "support/pom.xml": pom(amqp, more="<artifactId>support</artifactId>"),
        "support/src/main/java/A.java": "class A { RabbitTemplate template; }",
        "tool/pom.xml": pom("x:support"),
        "shop/pom.xml": pom("x:support"),
        PROPERTIES: "spring.rabbitmq.publisher-confirm-type=correlated",
    }
    assert not of_clients(audit_of(beside_cluster(tmp_path, "rabbitmq", files)))
