"""What concerns a cluster and is not judged is named, with its relevance. What does not concern it is not."""

import shutil
import textwrap
from pathlib import Path

import pytest

from lab.advice.config_parsing.configuration import Named
from lab.advice.discovery.reading import read_clusters, read_configuration
from lab.advice.findings.unjudged_item import Relevance, UnjudgedKind
from lab.errors import PlanError

EXAMPLES = Path(__file__).parents[5] / "examples/audit"
DECIDING = Relevance.DECIDING
MINOR = Relevance.MINOR
DEVELOPMENT = Relevance.DEVELOPMENT
CREATE = "kafka-topics.sh --bootstrap-server $HOST --create --topic refunds"
STRIMZI = """apiVersion: kafka.strimzi.io/v1beta2
kind: Kafka
metadata: {name: main}
spec:
  kafka: {version: 4.1.0}
---
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaNodePool
metadata: {name: all, labels: {strimzi.io/cluster: main}}
spec: {replicas: 3, roles: [broker, controller]}
"""
ACKS = "spring:\n  kafka:\n    producer:\n      acks: 0\n"
ADDRESS = "spring:\n  kafka:\n    bootstrap-servers: k:9092\n"


def topic(name="orders", cluster="main", kind="KafkaTopic", replicas=1):
    metadata = f"metadata:\n  name: {name}\n  labels:\n    strimzi.io/cluster: {cluster}\n"
    return f"apiVersion: kafka.strimzi.io/v1beta2\nkind: {kind}\n{metadata}spec:\n  replicas: {replicas}\n"


def pod(container):
    head = "apiVersion: batch/v1\nkind: Job\nmetadata: {name: j}\nspec:\n  template:\n    spec:\n      containers:\n"
    return f"{head}      - name: c\n{textwrap.indent(container, ' ' * 8)}\n"


def config_map(name, text):
    return (
        f"apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: c}}\ndata:\n  {name}: |\n{textwrap.indent(text, '    ')}"
    )


def service(*lines):
    return "services:\n  app:\n" + "".join(f"    {line}\n" for line in lines)


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    (tmp_path / "a/b").mkdir(parents=True)  # the name of a test must not count as that of a user's folder
    monkeypatch.chdir(tmp_path / "a/b")


def inventory(files, system=None):
    """Return the inventory of the only cluster in these files and the example of a system."""
    shutil.rmtree("repo", ignore_errors=True)
    if system:
        shutil.copytree(EXAMPLES / system, "repo")
    for name, text in files.items():
        Path("repo", name).parent.mkdir(parents=True, exist_ok=True)
        Path("repo", name).write_text(text)
    (cluster,) = read_clusters(Named(Path("repo")), None)
    assert cluster.error is None
    return cluster.inventory


def omitted(files, system=None):
    return [
        (unjudged_item.place.name, unjudged_item.relevance) for unjudged_item in inventory(files, system).unjudged_items
    ]


@pytest.mark.parametrize("system", ["kafka", "nats", "rabbitmq", "rocketmq", "valkey"])
def test_documents_and_unrelated_files_are_no_omissions(system):
    commands = f"{CREATE}\nnats stream add S\nmqadmin updateTopic -t a\nredis-cli config set appendonly no\n"
    files = {
        "README": commands,
        "notes.txt": commands,
        "check.sh": f"# {CREATE}\nkafka-topics.sh --list\nnats stream ls\nrabbitmqctl list_policies\nredis-cli ping\n",
        f"{system}/dns.tf": 'resource "aws_route53_record" "r" {}\n',
        "web.yaml": pod("image: redpandadata/console:v3\nenv:\n- name: KAFKA_BROKERS\n  value: k:9092"),
    }
    assert omitted(files, system) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("system", "name", "text", "relevance"),
    [
        ("kafka", "init.sh", f"{CREATE} \\\n  --replication-factor $COPIES\n", DECIDING),
        ("kafka", "init.sh", f"{CREATE} --replication-factor 3 $MORE\n", DECIDING),
        ("kafka", "init.sh", f"{CREATE} && kafka-configs --alter --add-config retention.ms=1\n", DECIDING),
        ("rabbitmq", "init.sh", """rabbitmqctl set_policy ha '.*' '{"ha-mode": "all"}'\n""", None),
        ("kafka", "test/init.sh", f"{CREATE} --replication-factor 1\n", DEVELOPMENT),
        ("kafka", "job.yaml", pod("command:\n- kafka-topics.sh\n- --create\n- --topic\n- refunds"), DECIDING),
        ("kafka", "Makefile", "a:\n\tkafka-configs --alter --add-config min.insync.replicas=1\n", DECIDING),
        ("kafka", "quota.sh", "kafka-configs --alter --add-config producer_byte_rate=1\n", MINOR),
        ("kafka", "topics.tf", 'resource "kafka_topic" "a" {\n  replication_factor = 1\n}\n', DECIDING),
        ("kafka", "main.tf", 'resource "aws_msk_cluster" "a" {}\n', DECIDING),
        ("kafka", "c.yaml", config_map("application.yml", ACKS), DECIDING),
        ("kafka", "c.yaml", config_map("application.yml", ADDRESS), MINOR),
        ("kafka", "app.yaml", pod("env:\n- name: SPRING_KAFKA_PRODUCER_ACKS\n  value: $(ACKS)"), DECIDING),
        ("kafka", "compose.yaml", service("image: app", "environment: [KAFKA_ENABLE_AUTO_COMMIT=true]"), DECIDING),
        ("kafka", "compose.dev.yaml", service("image: app", "environment: [KAFKA_ACKS=1]"), DEVELOPMENT),
        ("kafka", "docs/a.topic.properties", "replication.factor=1\n", DEVELOPMENT),
        ("kafka", "more-topics.txt", "", MINOR),
        ("kafka", "ui/values.yaml", "image:\n  repository: provectuslabs/kafka-ui\n", None),
        ("nats", "init.sh", "nats -s $URL stream add S --replicas 1\n", DECIDING),
        ("nats", "kv.yaml", "apiVersion: jetstream.nats.io/v1beta2\nkind: KeyValue\nspec: {bucket: b}\n", DECIDING),
        ("nats", "s.tf", 'resource "jetstream_stream" "a" {}\n', DECIDING),
        ("nats", "examples/nats.conf", "jetstream {\n}\n", DEVELOPMENT),
        ("nats", "chart/Chart.yaml", "apiVersion: v2\nname: shop\ndependencies:\n- name: kafka\n", DECIDING),
        ("rabbitmq", "init.sh", "rabbitmqadmin declare queue name=a durable=false\n", DECIDING),
        ("rabbitmq", "init.sh", """rabbitmqctl set_policy ttl '.*' '{"message-ttl": 1}'\n""", DECIDING),
        ("rabbitmq", "q.yaml", "apiVersion: rabbitmq.com/v1beta1\nkind: Qeue\nspec: {name: a}\n", DECIDING),
        ("rabbitmq", "u.yaml", "apiVersion: rabbitmq.com/v1beta1\nkind: User\nspec: {}\n", None),
        ("rabbitmq", ".env", "SPRING_RABBITMQ_PUBLISHER_CONFIRM_TYPE=none\n", DECIDING),
        ("rocketmq", "init.sh", "sh mqadmin updateTopic -n n:9876 -t a\n", DECIDING),
        ("rocketmq", "init.sh", "sh mqadmin updateBrokerConfig -k flushDiskType -v ASYNC_FLUSH\n", DECIDING),
        ("rocketmq", "application.yml", "rocketmq:\n  producer:\n    send-message-timeout: 300\n", MINOR),
        ("rocketmq", "application.properties", "rocketmq.producer.retry-times-when-send-failed=0\n", None),
        ("valkey", "init.sh", "redis-cli -h a CONFIG SET appendfsync no\n", DECIDING),
        ("valkey", "init.sh", "redis-cli -h a CONFIG SET loglevel debug\n", None),
        ("valkey", "start.sh", "exec valkey-server valkey.conf --appendonly no\n", DECIDING),
        ("valkey", "log.yaml", pod("image: docker.redpanda.com/redpandadata/redpanda:v25.1.1"), MINOR),
        ("kafka", "t.sh", 'KT="kafka-topics.sh --bootstrap-server k"\n$KT --create --topic a\n', DECIDING),
        ("kafka", "t.sh", 'kt() { kafka-topics.sh "$@"; }\nkt --create --topic a\n', DECIDING),
        ("kafka", "t.sh", 'KT="kafka-topics.sh"\n$KT --describe --topic a\n$MDADM --create md0\n', None),
        ("nats", "t.sh", 'CLI="nats -s n"\n"$CLI" stream add S\n', DECIDING),
        ("rabbitmq", "t.sh", "CTL=rabbitmqctl\n${CTL} clear_policy ha\n", DECIDING),
        ("rocketmq", "t.sh", "ADMIN=bin/mqadmin\n$ADMIN updateTopic -t a\n", DECIDING),
        ("valkey", "t.sh", "CLI=redis-cli\n$CLI config set appendonly no\n", DECIDING),
        ("kafka", "clean.sh", "kafka-topics.sh --delete --topic orders\n", MINOR),
        ("nats", "clean.sh", "nats stream rm ORDERS -f\n", MINOR),
        ("rabbitmq", "clean.sh", "rabbitmqctl purge_queue orders\n", MINOR),
        ("rocketmq", "clean.sh", "sh mqadmin deleteTopic -t orders\n", MINOR),
        ("valkey", "clean.sh", "redis-cli -h a FLUSHALL\n", MINOR),
        ("kafka", "start.sh", "echo min.insync.replicas=1 >> $FILE\n", DECIDING),
        ("rocketmq", "start.sh", "sed -i 's|^flushDiskType=.*|flushDiskType=ASYNC_FLUSH|' a.conf\n", DECIDING),
        ("rocketmq", "start.sh", "sed -n /flushDiskType/p a.conf\necho check flushDiskType >&2\n", None),
        ("nats", "nats.service", "ExecStart=/usr/bin/nats-server -c n.conf -sd /tmp/nats\n", DECIDING),
        ("nats", "nats.service", "ExecStart=/usr/bin/nats-server -c n.conf -sd /var/lib/nats\n", MINOR),
        ("kafka", "move.json", '{"partitions": [{"topic": "a", "partition": 0, "replicas": [1]}]}', DECIDING),
        ("kafka", "move.json", '{"partitions": [{"topic": "a", "partition": 0, "replicas": [1, 2, 3]}]}', MINOR),
        ("kafka", "app/application.yml", "kafka:\n  producers:\n    default:\n      acks: 0\n", DECIDING),
        ("kafka", "app/application.yml", "kafka:\n  health:\n    retries: 3\n", None),
        ("kafka", "scripts/smoke.sh", f"{CREATE} --replication-factor 1\n", DEVELOPMENT),
        ("kafka", "a.yaml.disabled", topic(), None),
        ("nats", "up.sh", "docker run -d -p 1:1 \\\n  apachepulsar/pulsar:3.3.0 bin/pulsar standalone\n", MINOR),
        ("nats", "up.sh", "docker run --network redpanda redpandadata/console\n", None),
        ("nats", "p/broker.conf", "brokerServicePort=6650\n", MINOR),
        ("nats", "redpanda.yaml", "redpanda:\n  data_directory: /data\n", MINOR),
        ("valkey", "test/compose.yaml", service("image: apachepulsar/pulsar:4.0.0"), DEVELOPMENT),
    ],
)
def test_a_file_that_no_reader_takes_is_named_with_its_weight(system, name, text, relevance):
    assert omitted({name: text}, system) == ([(name, relevance)] if relevance else [])


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("init.sh", f"{CREATE} \\\n  --replication-factor 1 --config min.insync.replicas=1\n"),
        ("compose.yaml", service("image: apache/kafka:4.1.0", f"command: {CREATE} --replication-factor=1")),
        ("job.yaml", pod('command: [kafka-topics, "--create", "--topic", "refunds", "--replication-factor", "1"]')),
    ],
)
def test_the_topic_of_a_plain_command_is_judged(name, text):
    text = text.replace("[kafka-topics,", '["kafka-topics",')
    read = inventory({name: text}, "kafka")
    (refunds,) = (known for known in read.topics if known.name == "refunds")
    assert {value.key: value.text for value in read.read_topic(refunds, None).assignments}["topic.replicas"] == "1"
    assert read.unjudged_items == []


@pytest.mark.parametrize("folder", ["topics/docs", "ci", "demo"])
def test_a_topic_that_names_the_cluster_is_judged_in_any_folder(folder):
    read = inventory({"kafka.yaml": STRIMZI, f"{folder}/a.yaml": f"{topic('a')}---\n{topic('b', 'other')}"})
    assert [known.name for known in read.topics] == ["a"]
    assert [(unjudged_item.place.line, unjudged_item.relevance) for unjudged_item in read.unjudged_items] == [
        (10, DEVELOPMENT)
    ]


@pytest.mark.parametrize("text", [topic(cluster="mian"), topic(kind="KafkaTopics")])
def test_a_resource_with_a_misspelt_kind_or_cluster_is_named(text):
    assert omitted({"kafka.yaml": f"{STRIMZI}---\n{topic('a')}", "b.yaml": text}) == [("b.yaml", DECIDING)]


def test_the_values_of_an_operator_are_no_second_cluster():
    assert omitted({"kafka/a.yaml": STRIMZI, "kafka/operator-values.yaml": "replicas: 1"}) == []
    assert read_configuration(Path("repo")).files == ["kafka/a.yaml"]


def test_a_digest_follows_the_unjudged_text_and_not_its_place():
    def digests(folder, copies, more=""):
        chart = {"Chart.yaml": "name: shop\n", "values.yaml": f"copies: {copies}\n"}
        chart["templates/t.yaml"] = topic(replicas="{{ .Values.copies }}")
        files = {f"{folder}/{name}": text for name, text in chart.items()}
        files[f"{folder}.yaml"] = pod(f"image: app{more}\nenv:\n- name: KAFKA_ACKS\n  value: '{copies}'")
        return {unjudged_item.digest for unjudged_item in inventory(files | {"kafka.yaml": STRIMZI}).unjudged_items}

    assert len(digests("shop", 1)) == 2
    assert digests("shop", 1) == digests("store", 1, ":2")
    assert digests("shop", 1).isdisjoint(digests("shop", 0))


@pytest.mark.parametrize(
    ("profile", "text", "relevance"), [("prod", ACKS, DECIDING), ("eu", ADDRESS, MINOR), ("local", ACKS, DEVELOPMENT)]
)
def test_a_profile_that_is_not_active_is_named(profile, text, relevance):
    files = {"application.yml": ADDRESS.replace("k:9092", "${KAFKA_ACKS:x}"), f"application-{profile}.yml": text}
    assert omitted(files, "kafka") == [(f"application-{profile}.yml", relevance)]


@pytest.mark.parametrize(
    "files",
    [
        {"application.yml": "spring:\n  cloud:\n    stream:\n      kafka:\n        streams: {binder: {brokers: k}}\n"},
        {"application.yml": f"{ADDRESS}  broken: [\n"},
        {"application-eu.yml": ADDRESS, "application-us.yml": ADDRESS},
    ],
)
def test_a_client_file_that_cannot_be_judged_stops_only_an_assessment(files):
    assert (next(iter(files)), DECIDING) in omitted(files, "kafka")
    with pytest.raises(PlanError):
        read_configuration(Path("repo"))


def test_an_unknown_broker_is_named_also_where_it_is_alone():
    files = {"compose.yaml": service("image: eqalpha/keydb")}
    assert [unjudged_item.kind for unjudged_item in inventory(files, "nats").unjudged_items] == [UnjudgedKind.BROKER]
    with pytest.raises(PlanError, match="KeyDB"):
        inventory(files)


def test_services_with_the_same_unset_image_are_the_same_program():
    commands = {
        "a": "command: rabbitmq-server",
        "b": "command: [bash, /join.sh]",
        "c": "environment: [RABBITMQ_ERLANG_COOKIE=c]",
    }
    text = "".join(
        f"  {name}:\n    image: ${{IMAGE}}\n    volumes: [./join.sh:/join.sh]\n    {command}\n"
        for name, command in commands.items()
    )
    inventory(
        {"compose.yaml": f"services:\n{text}", "join.sh": "rabbitmq-server &\nrabbitmqctl join_cluster rabbit@a\n"}
    )
    assert read_configuration(Path("repo"), with_server=False).tables["cluster"]["replicas"] == 3


@pytest.mark.parametrize(("value", "expected"), [("all", []), ("0", [("app.yaml", DECIDING)])])
def test_a_variable_that_overrules_a_placeholder_is_named(value, expected):
    variable = pod(f"env:\n- name: ACKS\n  value: '{value}'")
    assert omitted({"application.yml": ACKS.replace("0", "${ACKS:all}"), "app.yaml": variable}, "kafka") == expected


@pytest.mark.parametrize(("profile", "is_named"), [("prod", False), ("dev", True)])
def test_a_variable_that_activates_a_deciding_profile_is_named(profile, is_named):
    files = {"application.yml": ADDRESS, "application-dev.yml": ACKS, "app.env": f"SPRING_PROFILES_ACTIVE={profile}\n"}
    assert (("app.env", DECIDING) in omitted(files, "kafka")) == is_named


@pytest.mark.parametrize(("listed", "expected"), [("k.yaml, t.yaml", []), ("k.yaml", [("t.yaml", MINOR)])])
def test_a_manifest_that_its_kustomization_omits_is_named(listed, expected):
    assert omitted({"k.yaml": STRIMZI, "t.yaml": topic(), "kustomization.yaml": f"resources: [{listed}]\n"}) == expected


@pytest.mark.parametrize("name", ["vars.sh", "topics.csv", "lists/a.list"])
def test_the_digest_of_a_script_covers_the_files_that_it_names(name):
    script = f'. "$HERE/lib.sh"\ncat topics.csv lists/*\n{CREATE} --replication-factor $RF\n'
    files = {"t.sh": script, "lib.sh": ". ./vars.sh\n", name: "RF=3\n"}
    before, unrelated, changed = (
        inventory(files | change, "kafka").unjudged_items[0].digest for change in ({}, {"b.csv": "1"}, {name: "RF=1\n"})
    )
    assert before == unrelated != changed


def test_servers_are_judged_without_a_scripted_topic_that_needs_more_of_them():
    files = {"compose.yml": service("image: apache/kafka:3.9.0"), "t.sh": f"{CREATE} --replication-factor 3\n"}
    read = inventory(files)
    assert not read.topics
    assert [(unjudged_item.kind, unjudged_item.relevance) for unjudged_item in read.unjudged_items] == [
        (UnjudgedKind.TOPIC_OR_CLUSTER, DECIDING)
    ]


def test_no_dump_is_offered_for_the_topics_of_rocketmq():
    (unjudged_item,) = inventory({"t.sh": "sh mqadmin updateTopic -c C -t a\n"}, "rocketmq").unjudged_items
    assert (unjudged_item.relevance, unjudged_item.command) == (DECIDING, "")


def test_what_a_refused_compose_file_mounts_is_no_second_cluster():
    server = "{image: 'nats:2.11', volumes: ['./config:/etc/nats'], command: -js -c /etc/nats/nats.conf}"
    Path("repo/config").mkdir(parents=True)
    Path("repo/config/nats.conf").write_text("jetstream {\n}\ninclude missing.conf\n")
    Path("repo/compose.yml").write_text(f"services:\n  a: {server}\n  b: {server}\n")
    (cluster,) = read_clusters(Named(Path("repo")), None)
    assert len(cluster.error.mistakes) == 1
    assert "nats.conf" in [path.name for path in cluster.paths]
