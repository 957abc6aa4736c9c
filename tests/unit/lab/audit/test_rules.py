"""Each rule fires after an edit of a recommended cluster and not before; --baseline fails in that direction only."""

from dataclasses import replace

import pytest

from lab.audit.audit import audit_cluster
from lab.audit.catalogue import rules_by_id
from lab.discovery.reading import read_configuration
from lab.settings.deployment import Deployment, Fact, NodeSet, Spread, Storage
from lab.settings.formats.text_files import Place
from tests.unit.lab.audit.clusters import EXAMPLES, audited, consumer, edited, queue, regressions, stream

E = "error"
W = "warning"
N = "note"
WEAKER = [  # the system, the finding if there is one, its level, the line, the edits
    ("kafka", "failover-loses", E, "producer.properties:2", ("prod*", "=all", "=1")),
    ("kafka", "no-acknowledgement", E, "producer.properties:2", ("prod*", "=all", "=0")),
    ("kafka", "failover-loses", E, "controller.properties:8", ("*", "election.enable=false", "election.enable=true")),
    ("kafka", "lone-leader", W, "controller.properties:7", ("*", "replicas=2", "replicas=1")),
    ("kafka", "fragile-quorum", E, "controller.properties:7", ("*", "replicas=2", "replicas=3")),
    ("kafka", "fragile-quorum", E, "topics.txt:1", ("top*", "Factor: 3", "Factor: 2")),
    ("kafka", "single-copy", E, "topics.txt:1", ("top*", "Factor: 3", "Factor: 1")),
    (
        "kafka",
        "fragile-offsets",
        E,
        "broker-2.properties:10",
        ("*-2*", "topic.replication.factor=3", "topic.replication.factor=1"),
    ),
    (
        "kafka",
        "fragile-offsets",
        E,
        "topics.txt:2",
        ("top*", "", "Topic: __consumer_offsets\tPartitionCount: 5\tReplicationFactor: 1"),
    ),
    (
        "kafka",
        "fragile-transaction-state",
        E,
        "broker-1.properties:11",
        ("*", "log.replication.factor=3", "log.replication.factor=1"),
    ),
    ("kafka", "fragile-failover", E, "broker-1.properties:4", ("*", ",13@ctl-3:9093", "")),
    ("kafka", "shared-host", E, "broker-1.properties:4", ("*", "ctl-3:9093", "ctl-2:9094")),
    ("kafka", "shared-zone", E, "broker-3.properties:3", ("*", "zone-3", "zone-2")),
    ("kafka", "temporary-store", E, "broker-3.properties:6", ("*-3*", "/var/lib/kafka", "/data,/tmp/kafka")),
    ("kafka", "age-limit", E, "topics.txt:1", ("top*", "604800000", "60000")),
    ("kafka", "size-limit", N, "topics.txt:1", ("top*", "Configs: ", "Configs: retention.bytes=1000000,")),
    ("kafka", "compaction", N, "topics.txt:1", ("top*", "Configs: ", "Configs: cleanup.policy=compact,delete,")),
    ("kafka", "early-acknowledgement", E, "consumer.properties:3", ("cons*", "commit=false", "offset.store=true")),
    ("kafka", "new-group-skips", W, "consumer.properties:4", ("cons*", "earliest", "latest")),
    ("kafka", "not-audited", W, "", ("top*", "", "Topic: wide\tPartitionCount: 1\tReplicationFactor: 9")),
    ("kafka", "", "", "broker-2.properties:3", ("*-2*", "broker.rack=zone-2\n", "")),
    ("kafka", "", "", "producer.properties:3", ("prod*", "", "enable.idempotence=false")),
    ("nats", "single-copy", E, "orders.json:8", ("ord*", ": 3", ": 1")),
    ("nats", "fragile-quorum", E, "orders.json:8", ("ord*", ": 3", ": 2")),
    ("nats", "not-persistent", E, "orders.json:7", ("ord*", '"file"', '"memory"')),
    ("nats", "temporary-store", E, "nats.conf", ("*.conf", "store_dir: /var/lib/nats", "")),
    ("nats", "shared-host", E, "nats.conf:8", ("*.conf", "bus-3:6222", "bus-2:6223")),
    ("nats", "early-acknowledgement", E, "billing.json:5", ("bill*", "explicit", "none")),
    ("nats", "no-acknowledgement", E, "orders.json:2", stream('"no_ack": true')),
    ("nats", "age-limit", W, "orders.json:2", stream('"max_age": 3600000000000')),
    (
        "nats",
        "idle-limit",
        E,
        "billing.json:4",
        consumer('"inactive_threshold": 3000000000'),
        ("ord*", "limits", "interest"),
    ),
    ("nats", "progress-expires", W, "billing.json:4", consumer('"inactive_threshold": 3000000000')),
    ("nats", "progress-in-memory", W, "billing.json:4", consumer('"mem_storage": true')),
    ("nats", "fragile-offsets", E, "billing.json:4", consumer('"num_replicas": 1')),
    ("nats", "delivery-limit", W, "billing.json:4", consumer('"max_deliver": 5')),
    ("nats", "left-out", W, "billing.json:4", consumer('"headers_only": true')),
    ("nats", "", "", "nats.conf:3", ("*.conf", "store_dir", "sync_interval: 600s\nstore_dir")),
    ("rabbitmq", "single-copy", E, "definitions.json:10", ("def*", "quorum", "classic")),
    ("rabbitmq", "unsynced", W, "definitions.json:10", ("def*", "quorum", "stream")),
    ("rabbitmq", "not-persistent", E, "definitions.json:7", ("def*", "true", "false"), ("def*", "quorum", "classic")),
    ("rabbitmq", "fragile-quorum", E, "definitions.json:10", queue('"x-quorum-initial-group-size": 2')),
    ("rabbitmq", "fragile-quorum", E, "rabbitmq.conf:2", ("*.conf", "cluster_formation.classic_config.nodes.3", "#")),
    ("rabbitmq", "length-limit", W, "definitions.json:10", queue('"x-max-length": 5000')),
    ("rabbitmq", "age-limit", E, "definitions.json:10", queue('"x-message-ttl": 5000')),
    ("rabbitmq", "idle-limit", W, "definitions.json:10", queue('"x-expires": 1800000')),
    ("rabbitmq", "partition-handling", N, "rabbitmq.conf:5", ("*.conf", "pause_minority", "autoheal")),
    ("rabbitmq", "late-disk-alarm", W, "rabbitmq.conf:6", ("*.conf", "4GB", "50MB")),
    ("rabbitmq", "", "", "definitions.json:10", queue('"x-delivery-limit": 3')),
    ("valkey", "eviction", E, "valkey.conf:7", ("val*", "noeviction", "allkeys-lru")),
    ("valkey", "not-persistent", E, "valkey.conf:2", ("val*", "appendonly yes", 'appendonly no\nsave ""')),
    ("valkey", "fragile-quorum", E, "valkey.conf:4", ("val*", "write 1", "write 2")),
    ("valkey", "fragile-failover", E, "sentinel.conf:1", ("sen*", "6379 2", "6379 1")),
    ("valkey", "temporary-store", E, "valkey.conf:1", ("val*", "/var/lib/valkey", "/dev/shm")),
    ("valkey", "", "", "valkey.conf:2", ("val*", "appendonly yes", "appendonly no")),
    ("valkey", "", "", "valkey.conf:3", ("val*", "everysec", "no")),
    ("valkey", "", "", "valkey.conf:4", ("val*", "min-replicas-to-write 1\n", "")),
    ("valkey", "", "", "valkey.conf:5", ("val*", "lag 10", "lag 60")),
    ("rocketmq", "async-master", E, "broker-b-0.conf:5", ("*b-0*", "=SYNC_MASTER", "=ASYNC_MASTER")),
    ("rocketmq", "in-sync-replicas", E, "broker-a-0.conf:8", ("*", "inSyncReplicas=2", "inSyncReplicas=1")),
    ("rocketmq", "slave-refuses-reads", E, "broker-a-1.conf:9", ("*", "Enable=true", "Enable=false")),
    ("rocketmq", "temporary-store", E, "broker-a-0.conf:10", ("*", "/var/lib", "/tmp")),
    ("rocketmq", "age-limit", W, "broker-a-0.conf:11", ("*", "", "fileReservedTime=1")),
    ("rocketmq", "", "", "broker-a-0.conf:11", ("*", "", "transientStorePoolEnable=true")),
]
NO_WEAKER = [  # the system, a finding that the edit must not have, the edits
    ("kafka", "unsynced", ("broker*", "", "log.flush.interval.messages=1")),
    ("kafka", "age-limit", ("top*", "604800000", "-1")),
    ("kafka", "failover-loses", ("prod*", "=all", " : -1"), ("*.properties", "\n", "\r\n# a comment\r\n")),
    ("kafka", "temporary-store", ("*", "/var/lib/kafka", "/tmpdata/tmp")),
    ("kafka", "single-copy", ("top*", "orders", "renamed")),
    ("nats", "unsynced", ("*.conf", "store_dir", "sync_interval: always\nstore_dir")),
    ("nats", "length-limit", stream('"max_msgs": 10, "discard": "new"')),
    ("rabbitmq", "delivery-limit", queue('"x-delivery-limit": -1')),
    ("rabbitmq", "length-limit", queue('"x-max-length": 5, "x-overflow": "reject-publish"')),
    ("rabbitmq", "idle-limit", queue('"x-message-ttl": 5000, "x-dead-letter-exchange": ""')),
    ("valkey", "unsynced", ("val*", "everysec", "always"), ("val*", "replicas-max-lag 10", "slaves-max-lag 2")),
    ("valkey", "eviction", ("val*", "noeviction", "volatile-lru")),
    ("rocketmq", "async-flush", ("*", "ASYNC_FLUSH", "SYNC_FLUSH")),
    ("rocketmq", "disk-cleanup", ("*", "", "cleanFileForciblyEnable=false")),
]
DEPLOYED = [
    ("ephemeral-store", "storage", Storage.PERSISTENT, Storage.POD),
    ("changing-node-name", "has_stable_names", True, False),
    ("shared-host", "hosts", Spread.REQUIRED, Spread.TOGETHER),
    ("shared-zone", "zones", Spread.REQUIRED, Spread.NONE),
]


def audit(folder, **options):
    return audit_cluster(read_configuration(folder, with_server=False, **options))


def kinds(result):
    return {finding.kind for finding in result.findings}


@pytest.fixture(scope="module")
def recommended():
    return {folder.name: audit(folder) for folder in EXAMPLES.iterdir() if folder.is_dir()}


@pytest.mark.slow_after_first
@pytest.mark.parametrize("case", WEAKER, ids=lambda case: "-".join(case[:4]))
def test_a_weaker_setting_is_found_with_its_line(case, recommended, tmp_path):
    system, kind, level, line, *edits = case
    old = recommended[system]
    new = audit(edited(tmp_path / "new", system, *edits))
    if kind:
        found = next(one for one in new.findings if (one.kind, one.level) == (kind, level))
        assert line in found.where
        assert found.source or not rules_by_id()[kind].about
        assert (kind, level) not in {(one.kind, one.level) for one in old.findings}
    if edits[0][2] == "6379 1":  # the audit guesses one Sentinel from this quorum, and a baseline the same three
        assert regressions(new, old) == ()
    else:
        assert any(line in one.where for one in regressions(new, old))
    if edits[0][2] not in ("replicas=3", "stream"):  # these also promise more: a third copy, and no delivery limit
        assert [one.kind for one in regressions(old, new)] == ([kind] if kind == "left-out" else [])


@pytest.mark.slow_after_first
@pytest.mark.parametrize("case", NO_WEAKER, ids=lambda case: "-".join(case[:2]))
def test_a_stronger_or_equal_setting_passes(case, recommended, tmp_path):
    system, kind, *edits = case
    new = audit(edited(tmp_path / "new", system, *edits))
    assert kind not in kinds(new)
    assert regressions(new, recommended[system]) == ()


@pytest.mark.parametrize(("kind", "fact", "good", "bad"), DEPLOYED)
def test_the_deployment_is_judged(kind, fact, good, bad, tmp_path):
    configuration = read_configuration(EXAMPLES / "rabbitmq", with_server=False)
    place = Place("pods.yaml", tmp_path, 7)
    sound, unsound = (
        audit_cluster(
            replace(configuration, deployment=Deployment(nodes=(NodeSet("mq", **{fact: Fact(value, place)}),)))
        )
        for value in (good, bad)
    )
    assert kinds(unsound) - kinds(sound) == {kind}
    assert {one.where for one in regressions(unsound, sound)} == {"pods.yaml:7"}
    assert regressions(sound, unsound) == ()


def test_a_defect_is_found_in_its_versions_only():
    old, new = (audit(EXAMPLES / "nats", version=version) for version in ("2.12.1", "2.15.3"))
    assert [one.kind for one in regressions(new, old)] == ["known-defect-nats-catch-up"]
    assert regressions(old, new) == ()


def test_only_master_and_slave_need_an_operator(recommended):
    assert {"manual-failover", "disk-cleanup"} <= kinds(recommended["rocketmq"])
    assert "manual-failover" not in kinds(audit(EXAMPLES.parents[1] / "docs/audited/three-rooms"))


@pytest.mark.slow_after_first
@pytest.mark.parametrize(
    ("system", "remains"),
    [("kafka", ""), ("nats", ""), ("rabbitmq", ""), ("valkey", "failover-loses"), ("rocketmq", "async-flush")],
)
def test_a_recommended_cluster_passes_once_what_remains_is_accepted(system, remains):
    assert audited(EXAMPLES / system)[0] == bool(remains)
    assert audited(EXAMPLES / system, "--accept", remains)[0] == 0
