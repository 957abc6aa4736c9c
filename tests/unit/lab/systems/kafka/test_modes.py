"""Kafka with ZooKeeper, and KRaft clusters in which only some brokers are controllers."""

import json

import pytest

from lab.advice.audit.audit import audit_cluster
from lab.advice.brokers.kafka.configuration.ensemble import OLD_PRODUCERS
from lab.advice.brokers.kafka.loss_bounds import AGAINST_EMPTY_LEADER
from lab.advice.discovery.reading import read_configuration
from lab.advice.findings.forecast import Loss
from lab.errors import PlanError
from lab.stages.checking.checked_plan import NOWHERE, plan_of_tables
from lab.stages.checking.options import RunOptions, apply_options
from lab.systems.kafka.voters import Voters, fencing_ms, voters_of
from lab.systems.registry import driver_of
from tests.unit.lab.advice.audit.clusters import audited, edited

BROKER = "broker.id=1\nlog.dirs=/data\ndefault.replication.factor=3\nmin.insync.replicas=2\n"
ENSEMBLE = "tickTime=500\nsyncLimit=4\ndataDir=/zk\n" + "".join(f"server.{n}=z{n}:2888:3888\n" for n in range(5))
STANDALONE = "dataDir=/tmp/zookeeper\nclientPort=2181\n"
QUORUM = "controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093\n"
COMPOSE = """\
services:
  zk:
    image: zookeeper:3.8
    environment: {ZOO_TICK_TIME: 500, ZOO_SERVERS: "server.1=zk:2888:3888;2181 server.2=other:2888:3888;2181"}
  kafka:
    image: confluentinc/cp-kafka:7.9.0
    environment: {KAFKA_ZOOKEEPER_CONNECT: "zk:2181"}
"""


@pytest.fixture(autouse=True)
def without_servers(monkeypatch):
    monkeypatch.setattr("lab.advice.brokers.kafka.configuration.kinds.has_client_library", lambda _: False)


def resource(kind, name, spec, api="kafka.strimzi.io/v1beta2"):
    metadata = {"name": name, "labels": {"strimzi.io/cluster": "k"}}
    return f"---\napiVersion: {api}\nkind: {kind}\nmetadata: {json.dumps(metadata)}\nspec: {json.dumps(spec)}\n"


def pods(name, count, image, **variables):
    container = {"name": name, "image": image, "env": [{"name": key, "value": one} for key, one in variables.items()]}
    return resource(
        "StatefulSet", name, {"replicas": count, "template": {"spec": {"containers": [container]}}}, "apps/v1"
    )


def dump(*nodes):
    sections = ("".join(f"  {line} sensitive=false synonyms={{STATIC}}\n" for line in one.split()) for one in nodes)
    return "".join(f"All configs for broker {number} are:\n{one}" for number, one in enumerate(sections, 1))


def node(roles, more=""):
    return f"process.roles={roles}\n{QUORUM}{more}"


def read(folder, files, **options):
    for name, text in files.items():
        (folder / name).write_text(text)
    return read_configuration(folder, with_server=False, **options)


def values_of(tables):
    plan = plan_of_tables(tables, NOWHERE)
    return driver_of(plan).resolved_settings(plan)


KAFKA_PODS = pods("kafka", 4, "bitnami/kafka:3.9", KAFKA_CFG_ZOOKEEPER_CONNECT="zk-headless")
STRIMZI = {"kafka": {"replicas": 4, "config": {"zookeeper.session.timeout.ms": 7000}}, "zookeeper": {"replicas": 5}}


@pytest.mark.parametrize(
    ("files", "brokers", "servers", "fenced_ms"),
    [
        (
            {"server.properties": f"{BROKER}zookeeper.connect=a:1,b:1/k", "zookeeper.properties": STANDALONE},
            3,
            2,
            21000,
        ),
        ({"server.properties": f"{BROKER}zookeeper.connect=z1:2181", "zoo.cfg": ENSEMBLE}, 3, 5, 10500),
        ({"server.properties": BROKER, "zoo.cfg": f"{ENSEMBLE}server.9=z9:2888:3888:observer"}, 3, 5, 10500),
        ({"compose.yml": COMPOSE}, 1, 2, 10500),
        (
            {"k.yaml": KAFKA_PODS, "z.yaml": pods("zk", 1, "bitnami/zookeeper") + pods("solr", 5, "zookeeper")},
            4,
            1,
            20000,
        ),
        ({"k.yaml": KAFKA_PODS}, 4, 3, 21000),
        ({"k.yaml": resource("Kafka", "k", STRIMZI)}, 4, 5, 9000),
        ({"brokers.txt": dump(*["zookeeper.connect=a:1,b:1,c:1 process.roles="] * 4)}, 4, 3, 21000),
    ],
)
def test_each_form_chooses_zookeeper(tmp_path, files, brokers, servers, fenced_ms):
    values = values_of(read(tmp_path, files).tables)
    assert (values.context.mode, values.version) == ("zookeeper", (3, 9, 1))
    assert (values.context.roles, fencing_ms(values)) == ({"broker": brokers, "zookeeper": servers}, fenced_ms)


POOLS = resource("Kafka", "k", {"kafka": {}}) + "".join(
    resource("KafkaNodePool", roles[-1], {"replicas": count, "roles": roles})
    for count, roles in ((3, ["broker", "controller"]), (2, ["broker"]))
)


@pytest.mark.parametrize(
    ("files", "brokers", "separate", "combined"),
    [
        ({"a.properties": node("broker,controller"), "b.properties": node("broker"), "zoo.cfg": ENSEMBLE}, 4, 0, 3),
        ({"a.properties": node("broker,controller"), "b.properties": node("controller")}, 2, 1, 2),
        ({"k.yaml": POOLS}, 5, 0, 3),
        ({"brokers.txt": dump(*[node("broker,controller")] * 3, node("broker"))}, 4, 0, 3),
    ],
)
def test_each_form_counts_the_brokers_that_are_controllers(tmp_path, files, brokers, separate, combined):
    values = values_of(read(tmp_path, files).tables)
    assert (values.context.roles["broker"], voters_of(values)) == (brokers, Voters("controller", separate, combined))


def test_only_the_files_of_controllers_decide_on_elections(tmp_path):
    key = "unclean.leader.election.enable"
    files = {"a.properties": node("broker", f"{key}=false"), "b.properties": node("broker,controller", f"{key}=true")}
    assert values_of(read(tmp_path, files).tables)[key] == "true"


def test_a_migration_keeps_the_settings_and_replaces_the_ensemble(tmp_path):
    files = {
        "server.properties": f"{BROKER}zookeeper.connect=z\ninter.broker.protocol.version=3.3",
        "zoo.cfg": ENSEMBLE,
    }
    moved = apply_options(read(tmp_path, files).tables, RunOptions(mode="kraft"))
    for values in map(values_of, (moved, read(tmp_path, files, mode="kraft").tables)):
        assert (voters_of(values), values["min.insync.replicas"]) == (Voters("controller", 5, 0), "2")
        assert not values.get("tickTime") + values.get("inter.broker.protocol.version")


def test_the_audit_judges_the_ensemble(tmp_path):
    audit = audit_cluster(read(tmp_path, {"server.properties": f"{BROKER}zookeeper.connect=z", "zoo.cfg": STANDALONE}))
    assert {"fragile-failover", "temporary-store"} <= {one.kind for one in audit.findings}
    assert {"kill-zookeeper", "kill-controller"} <= {one.event for one in audit.groups[0].judged.forecasts}


@pytest.mark.parametrize(
    ("beside", "version", "words"), [({}, "4.1.0", "removed in"), ({"b.properties": node("broker")}, None, "KRaft")]
)
def test_impossible_clusters_are_refused(tmp_path, beside, version, words):
    with pytest.raises(PlanError, match=words):
        read(tmp_path, {"a.properties": f"{BROKER}zookeeper.connect=z", **beside}, version=version)


@pytest.mark.parametrize(("combined", "loss"), [(1, Loss.UNBOUNDED), (3, Loss.NONE)])
def test_the_only_controller_takes_the_metadata_with_its_disk(combined, loss):
    audit = audit_cluster(read_configuration(None, system="kafka", replicas=4, settings=[f"combined.nodes={combined}"]))
    assert {one.event: one.loss for one in audit.groups[0].judged.forecasts}["destroy-leader"] is loss


@pytest.mark.parametrize(("platform", "kafka"), [("5.5.3", "2.5"), ("6.2.0", "2.8"), ("7.0.1", "3.0")])
def test_an_old_confluent_platform_has_its_own_kafka_and_producers(tmp_path, platform, kafka):
    configuration = read(tmp_path, {"compose.yml": COMPOSE.replace("7.9.0", platform)})
    assert configuration.deployment.version.value == kafka
    assert (OLD_PRODUCERS in audited(tmp_path)[1]["conditions"]) == (kafka < "3")


def test_the_disk_of_the_only_in_sync_replica_may_cost_replicated_messages_too(tmp_path):
    (tmp_path / "server.properties").write_text(BROKER.replace("replicas=2", "replicas=1") + "zookeeper.connect=a:1")
    extents = {one["event"]: one["extent"] for one in audited(tmp_path)[1]["groups"][0]["forecast"]}
    assert extents["lag-then-lose-leader"].startswith("all messages")


@pytest.mark.parametrize(
    ("version", "settings", "loss"),
    [
        ("3.9.1", [], Loss.UNBOUNDED),
        ("4.1.0", ["eligible.leader.replicas.version=0"], Loss.UNBOUNDED),
        ("4.1.0", [], Loss.NONE),
    ],
)
def test_two_replicas_in_sync_survive_a_lag_and_a_lost_disk_only_with_eligible_leaders(version, settings, loss):
    settings = [*settings, "default.replication.factor=3", "min.insync.replicas=2"]
    audit = audit_cluster(read_configuration(None, system="kafka", version=version, settings=settings))
    assert {one.event: one.loss for one in audit.groups[0].judged.forecasts}["lag-then-lose-leader"] is loss
    advice = [finding.change for finding in audit.groups[0].judged.findings if finding.kind == "lone-leader"]
    assert advice == ([] if loss is Loss.NONE else [AGAINST_EMPTY_LEADER])


@pytest.mark.parametrize("controller_has_it", [False, True])
def test_the_advice_to_turn_on_eligible_leaders_keeps_two_replicas_in_sync(controller_has_it, tmp_path):
    edits = () if controller_has_it else [("controller*", "min.insync.replicas=2\n", "")]
    folder = edited(tmp_path / "conf", "kafka", *edits)
    findings = audited(folder, "--set", "eligible.leader.replicas.version=0")[1]["findings"]
    (change,) = (finding["change"] for finding in findings if finding["id"] == "lone-leader")
    assert (change.startswith("first set min.insync.replicas=2"), "4.3 or newer" in change) == (
        not controller_has_it,
        True,
    )


@pytest.mark.parametrize(("version", "is_named"), [("4.1.0", True), ("4.2.2", True), ("4.3.0", False)])
def test_the_audit_warns_of_the_cleared_eligibility_before_its_fix(version, is_named, tmp_path):
    code, result = audited(edited(tmp_path / "conf", "kafka"), "--version", version)
    warnings = {finding["id"] for finding in result["findings"] if finding["severity"] == "warning"}
    assert (code, "known-defect-kafka-cleared-eligibility" in warnings) == (0, is_named)


@pytest.mark.parametrize(("force_sync", "losing"), [("yes", set()), ("no", {"power-all"})])
def test_synced_brokers_survive_a_power_cut_only_with_a_synced_zookeeper(force_sync, losing, tmp_path):
    (tmp_path / "server.properties").write_text(f"{BROKER}zookeeper.connect=z0:2181\nlog.flush.interval.messages=1\n")
    (tmp_path / "zoo.cfg").write_text(f"{ENSEMBLE}forceSync={force_sync}\n")
    forecasts = audit_cluster(read_configuration(tmp_path, with_server=False)).judge_topic(None).forecasts
    assert {one.event for one in forecasts if one.loss} & {"power-all", "power-leader", "restart-all"} == losing
