"""Brokers in manifests of Kubernetes and in compose files: their settings, sizes, storage and places."""

import base64
import json
import textwrap

import pytest
import yaml

from lab.advice.advisors import advisor_of
from lab.advice.audit.audit import audit_cluster
from lab.advice.discovery.choice import NoSingleCluster
from lab.advice.discovery.reading import read_configuration
from lab.advice.discovery.users_cluster import UnappliedFiles
from lab.advice.events.catalogue import EVENTS
from lab.errors import PlanError
from lab.plan.planfile import build_plan
from lab.plan.settings.deployment import Spread, Storage
from lab.systems.registry import driver_of
from tests.unit.lab.advice.audit.clusters import regressions
from tests.unit.lab.advice.discovery.manifests import (
    CLAIM,
    KRAFT,
    apart,
    container,
    operated,
    resource,
    strimzi,
    workload,
)

ROUTED = ["-js", "-sd", "/data", "--cluster", "nats://0.0.0.0:6222"]


def nats(**options):
    return workload(container("nats:2.12.1", *ROUTED, mounts={"/data": "data", "/logs": "other"}), **options)


@pytest.fixture
def read(tmp_path):
    """Reads a folder with a manifest of these resources, and with further files."""

    def read(*resources, files=None, with_server=False, **options):
        manifest = {"all.yaml": yaml.safe_dump_all(json.loads(json.dumps(resources)))} if resources else {}
        for name, text in (manifest | (files or {})).items():
            (tmp_path / name).parent.mkdir(exist_ok=True)
            (tmp_path / name).write_text(textwrap.dedent(text), encoding="utf-8")
        return read_configuration(tmp_path, with_server=with_server, **options)

    return read


def has(configuration, table, values):
    assert {key: configuration.tables.get(table, {}).get(key) for key in values} == values


def line_of(configuration, setting):
    (origin,) = configuration.origins[setting]
    return origin.file.read_text().splitlines()[origin.line - 1].strip()


# --- Kubernetes


@pytest.mark.parametrize(
    "wrap",
    [
        lambda one: yaml.safe_dump({"apiVersion": "v1", "kind": "List", "items": [resource("Service"), one]}),
        lambda one: json.dumps({"apiVersion": "v1", "kind": "List", "items": [one]}, indent=4),
        lambda one: yaml.safe_dump(one) + yaml.safe_dump(resource("Service")),
        lambda one: yaml.safe_dump(
            resource("Template", objects=[nats(replicas="${{N}}")], parameters=[{"name": "N", "value": "5"}])
        ),
    ],
)
def test_a_workload_is_found_in_lists_and_templates(read, wrap):
    has(read(files={"all.yaml": wrap(nats(replicas=5))}), "cluster", {"replicas": 5, "version": "2.12.1"})


def test_pods_of_a_workload_tools_and_stopped_workloads_are_no_nodes(read):
    pod = resource("Pod", "mq-0", spec=nats()["spec"]["template"]["spec"])
    pod["metadata"]["ownerReferences"] = [{"kind": "StatefulSet", "name": "mq"}]
    tool = workload(container("nats:2.12.1", "sleep", "infinity"), name="tool")
    has(read(nats(), pod, tool, nats(name="old", replicas=0)), "cluster", {"replicas": 3})


def test_namespaces_are_not_merged(read):
    other = nats(replicas=5)
    other["metadata"]["namespace"] = "shop"
    with pytest.raises(NoSingleCluster) as refusal:
        read(nats(), other)
    assert len(refusal.value.choices) == 2


@pytest.mark.parametrize(
    ("volume", "storage"),
    [
        (CLAIM, Storage.PERSISTENT),
        ({"hostPath": {"path": "/srv"}}, Storage.ANY_HOST),
        ({"emptyDir": {}}, Storage.POD),
        ({"emptyDir": {}, "persistentVolumeClaim": None}, Storage.POD),
        ({"ephemeral": {"volumeClaimTemplate": {}}}, Storage.POD),
        ({"emptyDir": {"medium": "Memory"}}, Storage.MEMORY),
    ],
)
def test_only_the_volume_under_the_store_decides_what_a_restart_promises(read, volume, storage):
    configuration = read(nats(data=volume))
    assert configuration.deployment.nodes[0].storage.value is storage
    plan = build_plan(configuration.tables, "test")
    assert plan.cluster.ephemeral == ({} if storage.outlives_pod else {"broker": 3})
    (restart,) = (event for event in EVENTS if event.name == "restart")
    product = driver_of(plan)
    assert (
        restart.is_promised(advisor_of(plan).stated_claims(plan, product.resolved_settings(plan)))
        is storage.outlives_pod
    )


@pytest.mark.parametrize(
    ("store", "volume", "kinds"),
    [
        ("data", {"emptyDir": {}}, {"ephemeral-store"}),
        ("data", CLAIM, set()),
        ("/data", {"hostPath": {"path": "/tmp/mq"}}, {"temporary-store", "ephemeral-store"}),
        ("/data", {"hostPath": {"path": "/srv/mq"}}, {"ephemeral-store"}),
    ],
)
def test_relative_stores_and_folders_of_the_host_are_audited(read, store, volume, kinds):
    server = container("nats:2.12.1", *ROUTED, "-sd", store, mounts={"/data": "data"})
    findings = audit_cluster(read(workload(server, data=volume))).findings
    assert {one.kind for one in findings if one.kind.endswith("-store")} == kinds


@pytest.mark.slow
def test_an_ephemeral_store_in_the_baseline_excuses_no_further_one(read):
    empty = {"emptyDir": {}}
    old, new = (audit_cluster(read(nats(name="a", data=empty), nats(name="b", data=data))) for data in (CLAIM, empty))
    assert [one.kind for one in regressions(new, old)] == ["ephemeral-store"]
    assert regressions(old, new) == regressions(new, new) == ()


@pytest.mark.parametrize(
    ("pod", "hosts", "zones"),
    [
        (apart("mq", "kubernetes.io/hostname"), Spread.REQUIRED, Spread.NONE),
        (apart("shop", "kubernetes.io/hostname"), Spread.NONE, Spread.NONE),
        (apart("mq", "topology.kubernetes.io/zone"), Spread.REQUIRED, Spread.REQUIRED),
        ({"nodeSelector": {"topology.kubernetes.io/zone": "a"}}, Spread.NONE, Spread.TOGETHER),
    ],
)
def test_placement(read, pod, hosts, zones):
    (nodes,) = read(nats(**pod)).deployment.nodes
    assert (nodes.hosts.value, nodes.zones.value) == (hosts, zones)


@pytest.mark.parametrize(("hosts", "spread"), [("abc", Spread.REQUIRED), ("aaa", Spread.TOGETHER)])
def test_workloads_that_are_tied_to_hosts(read, hosts, spread):
    workloads = [nats(name=f"mq{at}", replicas=1, nodeName=host) for at, host in enumerate(hosts)]
    assert [nodes.hosts.value for nodes in read(*workloads).deployment.nodes] == [spread] * 3


@pytest.mark.parametrize(
    "server",
    [
        container("nats:2.12.1", "-c", "/conf/nats.conf", mounts={"/conf": "conf"}),
        container("rabbitmq:4.2.5", mounts={"/etc/rabbitmq": "conf"}),
        container("bitnami/redis:7.2", "/scripts/start-node.sh", mounts={"/scripts": "conf"}),
        container("apache/kafka:4.1.0", envFrom=[{"configMapRef": {"name": "mq"}}]),
        container("apache/rocketmq:5.3.3", "sh", "mqbroker", "-c", "/conf/a.conf", mounts={"/conf": "conf"}),
    ],
)
def test_a_missing_config_map_stops_the_reading(read, server):
    with pytest.raises(PlanError, match=r"(?i)configmap/mq"):
        read(workload(server))


def test_a_secret_gives_settings_and_shows_nothing_else(read):
    conf = "cluster_formation.x = k8s\ncluster_partition_handling = autoheal\ndefault_pass = hunter22\nframe_max = $(P)"
    secret = resource(
        "Secret", data={"rabbitmq.conf": base64.b64encode(conf.encode()).decode()}, stringData={"P": "98765"}
    )
    server = container("rabbitmq:4.2.5", mounts={"/etc/rabbitmq": "secret"}, envFrom=[{"secretRef": {"name": "mq"}}])
    configuration = read(secret, workload(server))
    has(configuration, "broker", {"cluster_partition_handling": "autoheal"})
    shown = str([configuration.tables, configuration.assumed, configuration.left_out, configuration.replaced])
    assert "hunter22" not in shown
    assert "98765" not in shown


BOMB = "x0: &a0 [x]\n" + "".join(f"x{at + 1}: &a{at + 1} [{f'*a{at}, ' * 9}]\n" for at in range(30))


@pytest.mark.parametrize(
    ("name", "text", "limit"),
    [
        ("all.yaml", f"apiVersion: v1\nkind: ConfigMap\n{BOMB}", "200,000"),
        ("compose.yaml", f"{BOMB}services: {{mq: {{image: nats}}}}", "200,000"),
        ("all.yaml", yaml.safe_dump(nats()) + "x: " + "[" * 500 + "]" * 500, "100"),
        ("all.yaml", yaml.safe_dump(workload(container("nats", "sh", "-c", "A=x;" + "A=$A$A;" * 60))), "4,000,000"),
    ],
    ids=["aliases", "compose", "depth", "script"],
)
def test_a_small_file_that_stands_for_a_huge_one_is_refused(read, name, text, limit):
    with pytest.raises(PlanError, match=limit):
        read(files={name: text})


# --- Kafka


@pytest.mark.parametrize(
    ("image", "prefix", "version", "value"),
    [
        ("apache/kafka:4.1.0", "KAFKA_", "4.1.0", "2"),
        ("confluentinc/cp-kafka:7.9.2", "KAFKA_", "3.9", "2"),
        ("bitnami/kafka:3.9.0-debian-12-r1", "KAFKA_CFG_", "3.9.0", "2"),
        ("bitnami/kafka:3.9.0", "KAFKA_", "3.9.0", None),
    ],
)
def test_each_image_of_kafka_reads_its_own_variables(read, image, prefix, version, value):
    settings = KRAFT | {"DEFAULT_REPLICATION_FACTOR": "3", "MIN_INSYNC_REPLICAS": "2"}
    configuration = read(workload(container(image, env={prefix + key: one for key, one in settings.items()})))
    has(configuration, "broker", {"min.insync.replicas": value, "default.replication.factor": "3"})
    assert configuration.deployment.version.value == version
    assert configuration.origins["default.replication.factor"][0].key == f"{prefix}DEFAULT_REPLICATION_FACTOR"


@pytest.mark.parametrize(("image", "copies"), [("wurstmeister/kafka:2.13-2.8.1", 1), ("apache/kafka:3.9.0", 3)])
def test_an_image_that_edits_the_sample_file_has_one_copy_of_the_offsets(read, image, copies):
    server = container(image, env={"KAFKA_ZOOKEEPER_CONNECT": "a:2181,b:2181,c:2181"})
    kinds = {one.kind for one in audit_cluster(read(workload(server))).findings}
    assert ("fragile-offsets" in kinds) is (copies == 1)


def test_too_many_topics_are_refused(read, monkeypatch):
    monkeypatch.setattr("lab.plan.settings.formats.kubernetes_resources.RESOURCES_MAX", 2)
    with pytest.raises(PlanError, match="3 resources"):
        read(*(strimzi("KafkaTopic", name) for name in "abc"))


def test_strimzi_sums_its_pools_and_takes_its_own_topics(read):
    disks = {"type": "jbod", "volumes": [{"type": "ephemeral"}]}
    configuration = read(
        strimzi("Kafka", kafka={"version": "4.1.0", "config": {"controller.quorum.append.linger.ms": 1}}),
        strimzi("KafkaNodePool", "c", replicas=3, roles=["controller"], storage={"type": "persistent-claim"}),
        *(strimzi("KafkaNodePool", name, replicas=2, roles=["broker"], storage=disks) for name in "ab"),
        strimzi("KafkaTopic", "foreign", cluster="other", replicas=1),
        strimzi("KafkaTopic", "orders", replicas=3, config={"retention.ms": 6.048e8}),
    )
    has(configuration, "cluster", {"replicas": 4, "roles": {"controller": 3}, "ephemeral": {"broker": 4}})
    has(configuration, "topic", {"replicas": "3", "retention.ms": "604800000"})
    assert "linger" not in str(configuration.tables)
    assert line_of(configuration, "topic.replicas") == "replicas: 3"


def test_strimzi_without_pools_is_refused(read):
    with pytest.raises(PlanError, match="KafkaNodePool"):
        read(strimzi("Kafka", kafka={"replicas": 3}), with_server=True)


# --- NATS and RabbitMQ


def test_nats_reads_includes_and_variables_and_nack_has_its_own_defaults(read):
    files = """\
        apiVersion: v1
        kind: ConfigMap
        metadata: {name: mq}
        data:
          nats.conf: '{"cluster": {"routes": ["nats://mq:6222"]}, include ./store.conf }'
          store.conf: |
            jetstream {
              sync_interval: $SYNC
            }
        """
    configuration = read(
        workload(
            container("nats:2.12.1", "--config=/conf/nats.conf", env={"SYNC": "always"}, mounts={"/conf": "conf"})
        ),
        resource("Stream", api="jetstream.nats.io/v1beta2", spec={"name": "S", "maxAge": "1h"}),
        resource("Consumer", api="jetstream.nats.io/v1beta2", spec={"streamName": "S"}),
        files={"map.yaml": files},
    )
    has(configuration, "broker", {"sync_interval": "always"})
    has(configuration, "topic", {"storage": "memory", "num_replicas": "1", "max_age": "3600000000000"})
    has(configuration, "client", {"ack_policy": "none"})
    assert line_of(configuration, "sync_interval") == "sync_interval: $SYNC"


def test_the_operators_of_rabbitmq(read):
    def of(kind, **spec):
        return resource(kind, api="rabbitmq.com/v1beta1", spec={"rabbitmqClusterReference": {"name": "mq"}, **spec})

    configuration = read(
        of("RabbitmqCluster", replicas=3, image="rabbitmq:4.2.5-management", persistence={"storage": "0Gi"}),
        of("Queue", name="orders", type="quorum", durable=True),
        of("Policy", name="p", pattern="^ord", applyTo="queues", definition={"max-length": 10}),
    )
    has(configuration, "cluster", {"replicas": 3, "version": "4.2.5", "ephemeral": {"broker": 3}})
    has(configuration, "broker", {"cluster_partition_handling": "pause_minority"})
    has(configuration, "topic", {"x-queue-type": "quorum", "policy.p.max-length": "10"})


# --- Valkey


def test_start_scripts_are_followed_and_not_executed(read, tmp_path):
    prepare = f"""
        touch {tmp_path}/executed; QUORUM=3; FILE=/data/server.conf
        cp /conf/server.conf "$FILE"
        if [ "$(hostname)" = mq-9 ]; then echo "replica-priority 0" >> $FILE; fi
        cat > /data/sentinel.conf <<EOF
        sentinel monitor m mq-0 6379 $QUORUM
        EOF
        """
    start = 'ARGS=(--include /data/server.conf)\nARGS+=("--appendfsync always")\nexec valkey-server "${ARGS[@]}"'
    mounts = {"/conf": "conf", "/data": "data"}
    configuration = read(
        resource("ConfigMap", data={"server.conf": "appendonly yes\nappendfsync no", "start.sh": start}),
        workload(
            container("valkey/valkey:9.1.0", "bash", "/conf/start.sh", mounts=mounts),
            container("valkey/valkey:9.1.0", "valkey-sentinel", "/x/sentinel.conf", mounts={"/x": "data"}, name="s"),
            initContainers=[container("busybox", "sh", "-ec", prepare, mounts=mounts)],
        ),
    )
    has(
        configuration, "broker", {"appendonly": "yes", "appendfsync": "always", "quorum": "3", "replica-priority": None}
    )
    (nodes,) = configuration.deployment.nodes
    assert (nodes.roles, bool(nodes.start_scripts)) == (("broker", "sentinel"), True)
    assert not (tmp_path / "executed").exists()


def test_spotahomes_operator(read):
    spec = {"redis": {"replicas": 2, "command": ["redis-server", "/redis/redis.conf", "--appendonly", "yes"]}}
    configuration = read(resource("RedisFailover", api="databases.spotahome.com/v1", spec=spec))
    has(configuration, "cluster", {"replicas": 2, "roles": {"sentinel": 3}, "ephemeral": {"broker": 2}})
    has(configuration, "broker", {"appendonly": "yes", "down-after-milliseconds": "5000", "quorum": "2"})


COMPOSED = {
    ".env": "FSYNC=always",
    "compose.yaml": """\
        services:
          first: &server
            image: valkey/valkey:${TAG:-9.1.0}
            command: --appendonly yes --appendfsync ${FSYNC}
          copy:
            <<: *server
            command: sh -c 'valkey-server --appendonly yes --appendfsync $$F --replicaof first 6379'
            environment: [F=always]
          cache: {image: "redis:7"}
          watch: {build: watch, scale: 5}
        """,
    "compose.override.yaml": "services: {watch: {scale: 3, environment: {DOWN: 4000}}}",
    "watch/Dockerfile": 'FROM valkey/valkey:9\nCOPY w.conf go.sh /etc/\nENV DOWN 9\nENTRYPOINT ["/etc/go.sh"]',
    "watch/go.sh": 'sed -i "s/\\$DOWN/$DOWN/g" /etc/w.conf\nexec valkey-server /etc/w.conf --sentinel',
    "watch/w.conf": "sentinel monitor m first 6379 2\nsentinel down-after-milliseconds m $DOWN",
}


def test_a_compose_file_is_read_with_the_files_around_it(read):
    configuration = read(files=COMPOSED, cluster="first")
    has(configuration, "cluster", {"version": "9.1.0", "replicas": 2, "roles": {"sentinel": 3}, "ephemeral": None})
    has(configuration, "broker", {"appendfsync": "always", "down-after-milliseconds": "4000"})
    assert set(configuration.files) == set(COMPOSED)


def test_the_services_of_redis_cluster_are_not_offered_as_single_servers(read):
    services = {name: {"image": "redis:7", "command": "--cluster-enabled yes"} for name in "abc"}
    with pytest.raises(UnappliedFiles):
        read(files={"compose.yaml": yaml.safe_dump({"services": services})})


# --- RocketMQ


def test_rocketmqs_operator_makes_slaves_only_of_a_file_with_a_role(read):
    configuration = read(*operated("brokerName=x\nbrokerRole=SYNC_MASTER", storageMode="EmptyDir"))
    has(configuration, "cluster", {"groups": 2, "replicas": 2, "namesrvs": 2, "ephemeral": {"broker": 2}})
    has(configuration, "master", {"brokerRole": "SYNC_MASTER"})
    assert len(configuration.inventory.nodes.name_server) == 2
    has(read(*operated("", clusterMode="CONTROLLER")), "cluster", {"mode": "controller", "replicas": 2})
    with pytest.raises(PlanError, match="brokerRole"):
        read(*operated("flushDiskType=SYNC_FLUSH"))


def test_the_replicas_of_rocketmqs_chart_are_groups_and_only_its_slaves_may_be_ephemeral(read):
    def brokers(role, number, data):
        env = {"ROCKETMQ_PROCESS_ROLE": "broker", "ROCKETMQ_CONF_brokerRole": role, "ROCKETMQ_CONF_brokerId": number}
        mounts = {"/conf": "conf", "/home/rocketmq/store": "data"}
        server = container("apache/rocketmq:5.3.3", "/conf/start.sh", env=env, mounts=mounts)
        return workload(server, name=f"mq-{number}", replicas=2, data=data)

    files = resource(
        "ConfigMap", data={"base.conf": "flushDiskType=SYNC_FLUSH", "start.sh": "mqbroker -c /conf/base.conf"}
    )
    configuration = read(files, brokers("SLAVE", "1", {"emptyDir": {}}), brokers("SYNC_MASTER", "0", CLAIM))
    has(configuration, "cluster", {"groups": 2, "replicas": 2, "ephemeral": {"broker": 1}})
    has(configuration, "broker", {"flushDiskType": "SYNC_FLUSH"})
