"""Each entry of an audit is true of all that it names, and what holds for any such deployment is folded."""

import json

import pytest

from checkers.document.markdown import to_markdown
from lab.advice.audit.report import audit_document
from lab.advice.audit.screen.entries import Fold, select_findings
from lab.advice.findings.unjudged_item import UnjudgedKind
from lab.errors import ExitCode
from tests.unit.lab.advice.audit.applications import audit_of, written
from tests.unit.lab.advice.audit.clusters import EXAMPLES, audited, edited
from tests.unit.lab.advice.audit.screens import (
    EVICTS,
    NATS,
    OPERATED_RABBIT,
    POOL,
    REDIS,
    TOPIC,
    entries_in,
    flat,
    screen,
)

LONE_LEADERS = POOL.replace("min.insync.replicas: 2", "min.insync.replicas: 1").replace("4.4.0", "3.6.0")
WITHOUT_STREAM = NATS.rpartition("---")[0]
ONE_KAFKA = "services:\n  k: {image: 'apache/kafka:4.1.0'}\n"


def topic(name, replicas=3, config="{}"):
    return TOPIC.replace("orders", name).replace("replicas: 3", f"replicas: {replicas}, config: {config}")


def test_topics_with_other_figures_get_their_own_sentence(tmp_path):
    minutes = {"a": 2, "b": 4, "c": 2}
    topics = (topic(name, config=f"{{retention.ms: {count * 60_000}}}") for name, count in minutes.items())
    folder = written(tmp_path, {"k.yaml": POOL + "".join(topics)})
    assert [part.first.topics for part in entries_in(folder)["age-limit"].parts] == [("a", "c"), ("b",)]
    text = flat(screen(folder))
    assert "2 topics: a, c = effect: consumers may be away for at most 2 min" in text
    assert "for 1 topic (b): topic.retention.ms=240000 deletes messages after 4 min" in text
    assert to_markdown(audit_document(audit_of(folder))).count("| age-limit ") == 2


def test_a_chosen_retention_is_folded_and_stays_in_the_forecast(tmp_path):
    folder = written(tmp_path, {"k.yaml": POOL + topic("a", config="{retention.ms: 3600000}")})
    assert "age-limit" not in entries_in(folder)
    assert all(words in flat(screen(folder)) for words in ("(by age-limit): consumer-away", "choose (age-limit)"))


@pytest.mark.parametrize(("replicas", "is_per_topic"), [(1, True), (2, True), (3, False)])
def test_a_fix_that_harms_other_topics_is_given_for_each_topic(tmp_path, replicas, is_per_topic):
    audit = audit_of(written(tmp_path, {"k.yaml": LONE_LEADERS + topic("orders") + topic("logs", replicas)}))
    (change,) = (one.change for one in audit.findings if one.kind == "lone-leader" and "orders" in one.topics)
    assert ["KafkaTopic" in change, "(logs)" in change, "spec.kafka" not in change] == [is_per_topic] * 3


@pytest.mark.parametrize(
    ("manifest", "package", "code", "setting"),
    [
        (OPERATED_RABBIT, "rabbitmq/amqp091-go", 'var t = amqp.Table{"x-queue-type": "quorum"}', "x-queue-type=quorum"),
        (WITHOUT_STREAM, "nats-io/nats.go", "var c = StreamConfig{Subjects: []S{a}, Replicas: 3}", "num_replicas=3"),
    ],
    ids=["rabbitmq", "nats"],
)
def test_a_declaration_in_the_source_code_replaces_the_assumed_topic(tmp_path, manifest, package, code, setting):
    def folder_with(name, line):
        files = {"k.yaml": manifest, "go.mod": f"module app\nrequire github.com/{package} v1.10.0\n"}
        program = f'package app\nimport "github.com/{package}"\n{line}\nfunc f() {{ js.Publish(s, m) }}\n'
        program += "func g() { ch.Confirm(false); ch.NotifyPublish(c) }\n"
        return written(tmp_path / name, files | {"app.go": program})

    audit = audit_of(folder := folder_with("code", code))
    (unjudged_item,) = (one for one in audit.unjudged_items if one.kind is UnjudgedKind.TOPIC_OR_CLUSTER)
    assert (audit.exit_code, str(unjudged_item.place)) == (ExitCode.UNKNOWN, "app.go:3")
    assert audited(folder, "--set", f"topic.{setting}")[0] == ExitCode.VALID
    assert audit_of(folder_with("comment", f"// {code}")).exit_code is ExitCode.INVALID


def test_a_quorum_queue_on_one_node_still_has_one_copy(tmp_path):
    files = {
        "requirements.txt": "pika",
        "app.py": 'import pika\nARGUMENTS = {"x-queue-type": "quorum"}\nc.confirm_delivery()\n',
    }
    audit = audit_of(written(tmp_path, files | {"k.yaml": OPERATED_RABBIT.replace("replicas: 3", "replicas: 1")}))
    assert {finding.kind for finding in audit.findings if finding.is_error} == {"single-copy"}


@pytest.mark.parametrize(
    ("constraints", "fold"),
    [("", Fold.GENERAL), (", deploy: {placement: {constraints: [node.hostname==a]}}", Fold.NONE)],
)
def test_one_host_is_folded_unless_the_owner_has_chosen_it(tmp_path, constraints, fold):
    command = "-js -sd /data --cluster_name c --cluster nats://0.0.0.0:6222 --routes nats://a:6222,nats://b:6222"
    services = (
        f"  {name}: {{image: 'nats:2.12.1', command: '-n {name} {command}', volumes: ['{name}:/data']{constraints}}}\n"
        for name in "abc"
    )
    entry = entries_in(written(tmp_path, {"compose.yml": "services:\n" + "".join(services)}))["shared-host"]
    assert (entry.level, entry.fold) == ("error", fold)
    assert ("--accept shared-host" in screen(tmp_path)) is (fold is Fold.GENERAL)


@pytest.mark.parametrize(
    ("name", "text", "fold"),
    [("compose.yml", ONE_KAFKA, Fold.GENERAL), ("k.yaml", OPERATED_RABBIT.replace(": 3", ": 1"), Fold.NONE)],
    ids=["compose", "manifest"],
)
def test_a_single_node_is_folded_only_in_a_compose_file(tmp_path, name, text, fold):
    (entry,) = (entry for ids, entry in entries_in(written(tmp_path, {name: text})).items() if "single-copy" in ids)
    assert (entry.level, entry.fold) == ("error", fold)


def test_a_soft_rule_of_placement_is_folded_and_named(tmp_path):
    soft = OPERATED_RABBIT.replace(
        "  labelSelector", "  whenUnsatisfiable: ScheduleAnyway\n              labelSelector"
    )
    folder = written(tmp_path, {"mq.yaml": soft})
    (finding,) = (one for one in select_findings(audit_of(folder)).folded if one.kind == "shared-zone")
    assert "only preferred" in finding.problem
    assert "shared-zone" in screen(folder)


@pytest.mark.parametrize(("role", "sends_ok"), [("SYNC_MASTER", False), ("ASYNC_MASTER", True)])
def test_a_master_that_never_answers_send_ok_is_not_said_to(tmp_path, role, sends_ok):
    audit = audit_of(written(tmp_path, {"m.conf": f"brokerName=a\nbrokerRole={role}\n"}), version="4.9.7")
    assert ["SEND_OK" in one.problem for one in audit.findings if one.kind == "async-flush"] == [sends_ok]


@pytest.mark.parametrize(("version", "was_seen"), [("2.10.22", True), ("2.10.5", False)])
def test_a_known_defect_says_whether_it_was_seen_in_this_version(version, was_seen):
    findings = audit_of(EXAMPLES / "nats", version=version).findings
    (finding,) = (finding for finding in findings if finding.kind == "known-defect-nats-kills")
    assert ("not ruled out" not in finding.problem) is was_seen


def test_scripted_topics_that_do_not_fit_have_one_place(tmp_path):
    script = "".join(f"kafka-topics.sh --create --topic {name} --replication-factor 3\n" for name in "ab")
    audit = audit_of(written(tmp_path, {"compose.yml": ONE_KAFKA, "topics.sh": script}))
    (unjudged_item,) = (one for one in audit.unjudged_items if one.kind is UnjudgedKind.TOPIC_OR_CLUSTER)
    assert (unjudged_item.place.name, "topics.sh" in unjudged_item.what) == ("topics.sh", False)


def test_a_script_that_writes_a_file_of_grafana_is_no_manifest(tmp_path):
    script = "redis-server --appendonly yes\ncat > source.yml <<END\napiVersion: 1\nEND\n"
    compose = REDIS.replace("NAME", "queue").replace("OPTIONS", "")
    assert "manifest" not in screen(written(tmp_path, {"compose.yml": compose, "install.sh": script}))


def test_a_policy_is_not_called_a_queue(tmp_path):
    folder = edited(tmp_path / "conf", "rabbitmq")
    policy = {"name": "short", "vhost": "/", "pattern": ".*", "definition": {"max-length": 1000}}
    (folder / "definitions.json").write_text(json.dumps({"rabbit_version": "4.1.0", "policies": [policy]}))
    text = flat(screen(folder))
    assert ("for the queues that the policy short applies to" in text, "1 queue" in text) == (True, False)


def test_the_errors_of_a_cache_are_counted_as_errors(tmp_path):
    folder = written(tmp_path, {"compose.yml": REDIS.replace("NAME", "redis").replace("OPTIONS", EVICTS)})
    errors = {finding.kind for finding in audit_of(folder).findings if finding.is_error}
    assert f"{len(errors)} errors (only if this cache holds messages)" in flat(screen(folder))


@pytest.mark.slow
def test_the_default_flush_is_folded_even_if_it_is_the_only_error():
    entry = entries_in(EXAMPLES / "rocketmq")["async-flush"]
    assert (entry.level, entry.fold) == ("error", Fold.GENERAL)
    assert "--accept async-flush" in screen(EXAMPLES / "rocketmq")


@pytest.mark.slow
def test_one_host_is_described_once_with_an_option_that_excuses_all_its_errors(tmp_path):
    variables = "KAFKA_ZOOKEEPER_CONNECT: 'zk:2181', KAFKA_DEFAULT_REPLICATION_FACTOR: 3, KAFKA_MIN_INSYNC_REPLICAS: 2"
    services = "".join(
        f"  k{number}: {{image: 'confluentinc/cp-kafka:7.5.0', volumes: ['k{number}:/var/lib/kafka/data'], "
        f"environment: {{KAFKA_BROKER_ID: {number}, {variables}}}}}\n"
        for number in range(3)
    )
    zookeeper = "  zk: {image: 'zookeeper:3.8', volumes: ['z:/data', 'l:/datalog']}\n"
    folder = written(tmp_path, {"compose.yml": f"services:\n{services}{zookeeper}"})
    entry, warning = entries_in(folder).values()
    assert warning.ids == "lone-leader"  # this release has no eligible leader replicas, on any number of hosts
    assert (entry.describes_deployment, entry.ids) == (True, "shared-host,fragile-failover")
    assert all(words in flat(screen(folder)) for words in ("a single host", f"--accept {entry.ids}"))
    assert [audited(folder, *options)[0] for options in ([], ["--accept", entry.ids])] == [1, 0]


@pytest.mark.parametrize(("version", "is_shown"), [("2.10.5", True), ("2.9.3", True), ("2.3.3", False)])
def test_a_defect_that_was_seen_only_in_later_series_is_folded(tmp_path, version, is_shown):
    folder = written(tmp_path, {"k.yaml": NATS.replace("2.12.1", version)})
    assert ("known-defect-nats-kills" in entries_in(folder)) is is_shown
    assert "nats-kills (fixed in 2.10.23)" in flat(screen(folder))


@pytest.mark.parametrize(
    ("name", "label", "is_idle"), [("mq-pdb", "other", True), ("mq-pdb", "mq", False), ("mq-exporter", "other", False)]
)
def test_a_budget_that_is_named_after_the_nodes_must_select_them(tmp_path, name, label, is_idle):
    budget = f"---\napiVersion: policy/v1\nkind: PodDisruptionBudget\nmetadata: {{name: {name}}}\n"
    budget += f"spec: {{maxUnavailable: 1, selector: {{matchLabels: {{app.kubernetes.io/name: {label}}}}}}}\n"
    assert ("idle-selector" in entries_in(written(tmp_path, {"mq.yaml": OPERATED_RABBIT + budget}))) is is_idle
