"""One rule gives the exit code, and a reader can derive it from the printed findings and forecast."""

import re

import pytest
from click.testing import CliRunner

from lab.cli.main import main
from lab.errors import PlanError
from tests.unit.lab.advice.audit.applications import audit_of, beside_cluster, pom
from tests.unit.lab.advice.audit.clusters import AUDITED, EXAMPLES, SYSTEMS, audited, edited
from tests.unit.lab.advice.audit.drawn import drawn
from tests.unit.lab.advice.audit.folders import written
from tests.unit.lab.advice.audit.screens import exit_code_of_screen, flat, screen
from tests.unit.lab.advice.audit.source_snippets import FRAMES

ROOT = EXAMPLES.parents[1]
INPUTS = ROOT / "tests" / "inputs"
FOLDERS = ("examples/audit", "examples/compose", "examples/frameworks", "examples/libraries", "docs/audited")
STORED = [
    *AUDITED.glob("*.toml"),
    *(path for folder in FOLDERS for path in (ROOT / folder).glob("*/") if path.name not in ("plans", "__pycache__")),
    *(path for folder in ("audit", "dumps", "rabbitmq", "settings") for path in (INPUTS / folder).glob("*/")),
    *(ROOT / "examples" / name for name in ("shop-service", "compose", "audit")),
]


def assert_that_the_screen_gives_the_code(*arguments):
    """The conftest.py of the advice does the same for each deployment that another test writes."""
    result = CliRunner().invoke(main, ["audit", *map(str, arguments), "--all"], catch_exceptions=False)
    assert result.exit_code == exit_code_of_screen(result.stdout), result.output


@pytest.mark.parametrize("source", sorted(STORED), ids=lambda path: str(path.relative_to(ROOT)))
def test_the_examples_and_stored_inputs(source):
    assert_that_the_screen_gives_the_code(source)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
@pytest.mark.parametrize("system", SYSTEMS)
def test_drawn_deployments(system, seed, tmp_path):
    assert_that_the_screen_gives_the_code(tmp_path, *drawn(system, seed, tmp_path).arguments())


@pytest.mark.parametrize("system", ["kafka", "nats", "rabbitmq", "valkey"])
def test_a_recommended_cluster_passes(system):
    accepted = ["--accept", "failover-loses"] if system == "valkey" else []
    assert audited(EXAMPLES / system, *accepted)[0] == 0


@pytest.mark.parametrize("readme", ["README.md", "README.zh-CN.md"])
def test_the_readme_has_every_setting_that_two_pairs_need(readme, tmp_path):
    (advice,) = (line for line in (ROOT / readme).read_text().splitlines() if "rocketmq.md#producers" in line)
    settings = dict(re.findall(r"`(\w+)=(\w+)`", advice))
    for number, (group, node) in enumerate([("a", 0), ("a", 1), ("b", 0), ("b", 1)], 11):
        own = {"brokerName": group, "brokerId": node, "brokerIP1": f"192.0.2.{number}"}
        values = (
            settings
            | own
            | {"namesrvAddr": "192.0.2.1:9876;192.0.2.2:9876"}
            | ({"brokerRole": "SLAVE"} if node else {})
        )
        written(tmp_path, {f"broker-{group}-{node}.conf": "".join(f"{key}={value}\n" for key, value in values.items())})
    assert audited(tmp_path)[0] == 0


def test_a_known_defect_fails_until_its_name_is_accepted():
    arguments = (EXAMPLES / "rocketmq", "--mode", "dledger", "--version", "5.5.1")
    assert audited(*arguments)[0] == 1
    assert audited(*arguments, "--accept", "dledger-early-sends")[0] == 1
    code, result = audited(*arguments, "--accept", "dledger-uncommitted-entries,known-defect-dledger-miscounted-log")
    assert (code, result["notes"]) == (0, [])


def test_accepting_another_error_does_not_excuse_a_loss_that_no_rule_explains(tmp_path):
    folder = edited(tmp_path / "conf", "rocketmq", ("*", "", "transientStorePoolEnable=true"))
    code, result = audited(folder, "--accept", "async-flush")
    (error,) = (one for one in result["findings"] if one["severity"] == "error" and not one["accepted"])
    assert (code, error["id"], bool(error["fixes"])) == (1, "forecast-loss", True)
    assert audited(folder, "--accept", "async-flush,forecast-loss")[0] == 0
    assert audited(EXAMPLES / "rocketmq", "--accept", "async-flush")[0] == 0


def test_the_consumer_that_the_lab_assumes_fails_no_audit(tmp_path):
    folder = beside_cluster(tmp_path, "kafka", {})
    assert audited(folder)[0] == 0
    assert_that_the_screen_gives_the_code(folder)


def test_the_summary_counts_folded_warnings():
    short, full = (re.findall(r"\d+ warnings?", screen(EXAMPLES / "kafka", *option))[-1] for option in ((), ["--all"]))
    assert short == full == "1 warning"


KAFKA_CLIENTS = {"pom.xml": pom("org.apache.kafka:kafka-clients:4.1.0")}
JAVA = "import org.apache.kafka.clients.producer.KafkaProducer;\nclass A { void f() { %s; } }"
KAFKA_GO = FRAMES["go"].format("github.com/segmentio/kafka-go", "%s")
KAFKA_JS = 'const {Kafka} = require("kafkajs");\nkafka.producer();\n%s;'
SPRING_RABBIT = "import org.springframework.amqp.core.*;\nclass A { void f(MessageListenerContainer c) { %s; } }"
RABBIT_GO = FRAMES["go"].format("github.com/rabbitmq/amqp091-go", "%s")
NATS_GO = FRAMES["go"].format("github.com/nats-io/nats.go", "js.Publish(s, m); %s")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("system", "frame", "call", "codes"),
    [
        ("kafka", JAVA, 'p.put("acks", X)', {"level": 3, '"all"': 0, '"1"': 1}),
        ("kafka", JAVA, 'new NewTopic("a", size(6), X)', {"copies": 3, "(short) 3": 0, "(short) 2": 1, "(short) 1": 1}),
        ("kafka", JAVA, 'new NewTopic("a", X)', {"assigned": 3, "Optional.empty(), Optional.empty()": 0}),
        ("kafka", JAVA, 'new NewTopic("a", 6, (short) 3)X', {".configs(unclean)": 3, "": 0}),
        ("kafka", JAVA, 'TopicBuilder.name("a").replicas(X)', {"props.copies()": 3, "3": 0}),
        ("kafka", JAVA, 'p.put("acks", "all"); q.put("acks", X)', {"level": 3, '"all"': 0}),
        ("kafka", KAFKA_GO, "kafka.NewWriter(kafka.WriterConfig{RequiredAcks: X})", {"n": 3, "-1": 0}),
        ("kafka", KAFKA_GO, "f(kafka.Writer{RequiredAcks: kafka.RequireAll, Async: X})", {"fast": 3, "false": 0}),
        ("kafka", KAFKA_JS, "admin.createTopics({topics: [{topic, replicationFactorX}]})", {"": 3, ": 3": 0}),
        ("kafka", KAFKA_JS, "const {name, replicationFactor} X", {"= described": 0}),
        ("kafka", KAFKA_JS, "f({replicationFactor: X})", {"number": 0, "numberOfCopies": 3}),
        ("kafka", JAVA, "log.info(X)", {"text, replicationFactor, name": 0}),
        ("kafka", JAVA, 'p.put("enable.idempotence", X)', {"Boolean.TRUE": 0, "flag": 3}),
        ("kafka", JAVA, "admin.X(changes)", {"incrementalAlterConfigs": 3, "alterPartitionReassignments": 3}),
        ("kafka", KAFKA_GO, "f(kafka.Writer{RequiredAcks: kafka.RequiredAcks(X)})", {"-1": 0, "n": 3}),
        ("kafka", KAFKA_GO, "f(kafka.Writer{RequiredAcks: -1}); switch m { X }", {"case Async: g()": 0}),
        ("rabbitmq", SPRING_RABBIT, "c.setAcknowledgeMode(X)", {"mode": 3, "AcknowledgeMode.MANUAL": 0, "NONE": 1}),
        ("rabbitmq", RABBIT_GO, 'ch.Consume(q, "", X, false, false, false, nil)', {"early": 3, "false": 0, "true": 1}),
        ("nats", NATS_GO, "f(StreamConfig{Replicas: X})", {"n": 3, "3": 0, "2": 1}),
        ("nats", NATS_GO, "f(ConsumerConfig{AckPolicy: X})", {"policy": 3, "jetstream.AckExplicitPolicy": 0}),
    ],
)
def test_a_call_with_a_value_that_cannot_be_read_is_not_judged(system, frame, call, codes, tmp_path):
    for number, (value, code) in enumerate(codes.items()):
        text = frame % call.replace("X", value)
        files = {JAVA: KAFKA_CLIENTS | {"A.java": text}, SPRING_RABBIT: {"A.java": text}, KAFKA_JS: {"a.js": text}}.get(
            frame, {"a.go": text}
        )
        assert (value, audit_of(beside_cluster(tmp_path / str(number), system, files)).exit_code) == (value, code)


def test_an_option_states_the_value_that_cannot_be_read(tmp_path):
    folder = beside_cluster(tmp_path, "kafka", KAFKA_CLIENTS | {"A.java": JAVA % 'p.put("acks", level)'})
    assert [audited(folder, "--set", f"acks={acks}")[0] for acks in ("all", "0")] == [0, 1]


@pytest.mark.parametrize(("value", "code"), [("(short) 3", 3), ("(short) 1", 1)])
def test_a_declared_topic_replaces_one_with_the_default(value, code, tmp_path):
    server = "process.roles=broker,controller\ncontroller.quorum.voters=1@a:1,2@b:1,3@c:1\nlog.dirs=/data\n"
    files = KAFKA_CLIENTS | {"server.properties": server, "A.java": JAVA % f'new NewTopic("a", 6, {value})'}
    assert audit_of(written(tmp_path, files)).exit_code == code


@pytest.mark.parametrize(
    ("system", "name", "call", "is_undecided"),
    [
        ("valkey", "a.js", 'r.xadd(m); r.config("SET", "appendonly", "no")', True),
        ("valkey", "a.js", 'r.xadd(m); r.config("SET", "notify-keyspace-events", "Ex")', False),
        ("rocketmq", "a.java", "DefaultMQProducer p = make(); admin.updateBrokerConfig(address, changes);", True),
        ("rocketmq", "a.java", "DefaultMQProducer p = make(); admin.getBrokerConfig(address);", False),
    ],
)
def test_code_that_changes_a_running_server_is_not_judged(system, name, call, is_undecided, tmp_path):
    library = {"valkey": "ioredis", "rocketmq": "org.apache.rocketmq.client.producer.*"}[system]
    audit = audit_of(beside_cluster(tmp_path, system, {name: FRAMES[name[2:]].format(library, call)}))
    assert any(finding.is_undecided for finding in audit.findings) is is_undecided


def test_a_client_in_c_is_named(tmp_path):
    audit = audit_of(beside_cluster(tmp_path, "kafka", {"send.cpp": "#include <librdkafka/rdkafkacpp.h>\n"}))
    assert ([str(unjudged_item.place) for unjudged_item in audit.unjudged_items], audit.exit_code) == (
        ["send.cpp:1"],
        0,
    )


def test_a_setting_of_topics_in_a_producers_file_is_named(tmp_path):
    folder = edited(tmp_path / "conf", "kafka", ("producer.properties", "", "min.insync.replicas=2"))
    sentence = "min.insync.replicas has no effect in a client's settings (producer.properties:3)"
    assert [sentence in flat(screen(source)) for source in (folder, EXAMPLES / "kafka")] == [True, False]


@pytest.mark.parametrize(
    ("then", "what"), [("join_cluster rabbit@a", "before it joins"), ("start_app", "deletes data")]
)
def test_a_reset_before_a_join_is_told_from_a_deletion(then, what, tmp_path):
    audit = audit_of(beside_cluster(tmp_path, "rabbitmq", {"node.sh": f"rabbitmqctl reset\nrabbitmqctl {then}\n"}))
    assert ([what in unjudged_item.what for unjudged_item in audit.unjudged_items], audit.exit_code) == ([True], 0)


def test_a_refusal_begins_with_the_line_that_has_caused_it(tmp_path):
    folder = edited(tmp_path / "conf", "kafka", ("broker-*", "roles=broker", "roles=broker\N{FULLWIDTH COMMA}"))
    with pytest.raises(PlanError, match=r"(?s)broker-1.properties:1: .*plain comma.*quorum has 3 voters"):
        audit_of(folder)
