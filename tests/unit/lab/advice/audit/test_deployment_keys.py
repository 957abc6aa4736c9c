"""Each key of a compose file, a resource or Spring Cloud Stream is judged, known to be irrelevant, or named."""

import json
import shutil

import pytest
import yaml

from lab.plan.settings.formats.compose_files import services_in
from lab.plan.settings.formats.compose_projects import Projects
from lab.plan.settings.formats.text_files import TextFile
from tests.stateful_sets import stateful_set
from tests.unit.lab.advice.audit.clusters import EXAMPLES, audited, edited
from tests.unit.lab.advice.audit.folders import written
from tests.unit.lab.advice.discovery.manifests import apart, operated, resource, strimzi

OWN_NAMES = {"labels", "matchLabels", "data", "config", "services", "volumes", "networks", "environment", "depends_on"}
"""The keys of these tables are the user's own names, or settings of a broker."""
STORAGE = {"type": "jbod", "volumes": [{"id": 0, "type": "persistent-claim", "size": "9Gi"}]}
RESOURCES = {
    "strimzi": [
        strimzi("Kafka", kafka={"template": {"pod": apart("mq", "kubernetes.io/hostname")}}),
        strimzi("KafkaNodePool", replicas=3, roles=["broker", "controller"], storage=STORAGE),
        strimzi("KafkaTopic", "orders", replicas=3),
    ],
    "rabbitmq": [
        resource(
            "RabbitmqCluster", api="rabbitmq.com/v1beta1", spec={"replicas": 3, "persistence": {"storage": "9Gi"}}
        ),
    ],
    "valkey": [resource("RedisFailover", api="databases.spotahome.com/v1", spec={"redis": {}, "sentinel": {}})],
    "rocketmq": operated("brokerRole=SYNC_MASTER"),
}


def named(folder):
    code, result = audited(folder)
    return code, " ".join(f"{one['where']} {one['what']}" for one in result["not_judged"])


def add_keys(value, keys, owner=""):
    """Give each table a made-up key of its own."""
    for key, inner in [*value.items()] if isinstance(value, dict) else ():
        add_keys(inner, keys, key)
    for inner in value if isinstance(value, list) else ():
        add_keys(inner, keys)
    if isinstance(value, dict) and owner not in OWN_NAMES:
        keys.append(f"zebra{chr(97 + len(keys) // 26)}{chr(97 + len(keys) % 26)}")
        value[keys[-1]] = 7


def assert_each_level_is_named(path):
    assert "no such" not in named(path.parent)[1]
    documents = json.loads(json.dumps([*yaml.safe_load_all(path.read_text())]))  # without shared tables
    for document in documents:
        for key in [key for key in document if key.startswith("x-")]:
            del document[key]
    add_keys(documents, keys := [])
    path.write_text(yaml.safe_dump_all(documents))
    code, text = named(path.parent)
    assert keys
    assert [key for key in keys if key not in text] == []
    return code


@pytest.mark.parametrize("path", sorted(EXAMPLES.parent.rglob("compose.yml")), ids=lambda path: path.parent.name)
def test_a_made_up_key_is_named_at_each_level_of_a_compose_file(tmp_path, path):
    assert assert_each_level_is_named(shutil.copytree(path.parent, tmp_path / "files") / path.name) != 0


def test_a_made_up_key_is_named_at_each_level_of_a_stateful_set(tmp_path):
    folder = stateful_set(tmp_path, probe={"httpGet": {"path": "/healthz"}}, pod=apart("bus", "kubernetes.io/hostname"))
    before = named(folder)[0]
    assert assert_each_level_is_named(folder / "bus.yaml") == before


@pytest.mark.parametrize("operator", RESOURCES)
def test_a_made_up_key_is_named_at_each_level_of_an_operators_resources(tmp_path, operator):
    assert_each_level_is_named(written(tmp_path, {"mq.yaml": yaml.safe_dump_all(RESOURCES[operator])}) / "mq.yaml")


def test_a_key_at_the_wrong_level_is_named_with_its_line(tmp_path):
    folder = stateful_set(tmp_path, pod={"readinessProbe": {"httpGet": {"path": "/healthz"}}})
    line = 1 + (folder / "bus.yaml").read_text().splitlines().index("      readinessProbe:")
    assert f"bus.yaml:{line} the lab leaves out readinessProbe" in named(folder)[1]


@pytest.mark.parametrize(("key", "is_named"), [("x-owner: shop", False), ("mem_limit: 1g", False), ("volume: a", True)])
def test_compose_allows_only_its_own_keys_and_extensions(tmp_path, key, is_named):
    text = f"services:\n  mq:\n    image: nats:2.12.1\n    command: -js\n    {key}\n"
    assert ("compose.yml:5" in named(written(tmp_path, {"compose.yml": text}))[1]) == is_named


def test_a_service_has_the_volumes_and_the_hooks_that_compose_gives_it():
    text = """services:
      store: {image: busybox, volumes: ["data:/data"]}
      mq: {image: valkey/valkey, volumes_from: [store], post_start: [{command: valkey-cli config set appendonly no}]}
    """
    (container,) = [*services_in(Projects([TextFile("compose.yml", text)]))][1].containers
    assert (container.durable_source_of("/data"), len(container.hooks)) == ("data", 1)


@pytest.mark.parametrize("name", ["Chart.yaml", "charts/shop/Chart.yaml", "values.yaml", "kustomization.yaml"])
def test_a_chart_that_names_no_broker_is_not_judged(tmp_path, name):
    code, text = named(written(tmp_path, {name: "name: shop\nversion: 1.0.0\n"}))
    assert (code, name in text) == (3, True)


@pytest.mark.parametrize(
    ("system", "binder", "own"),
    [
        ("kafka", "kafka", "poll-timeout"),
        ("rabbitmq", "rabbit", "prefetch"),
        ("rocketmq", "rocketmq", "pull-batch-size"),
    ],
)
def test_a_made_up_key_is_named_at_each_level_of_spring_cloud_stream(tmp_path, system, binder, own):
    folder = edited(tmp_path / "files", system)
    known = ["bindings.bill-in-0.group", "bindings.bill-in-0.consumer.back-off-max-interval", "function.definition"]
    known += ["rocketmq.default.producer.retry-times-when-send-failed"]
    known += [f"{binder}.bindings.bill-in-0.consumer.{own}"]
    levels = ["", "default.", "binders.main.", "bindings.bill-in-0.", "bindings.bill-in-0.consumer."]
    levels += [f"{binder}.{level}" for level in ("", "binder.", "default.producer.", "bindings.bill-in-0.consumer.")]

    def named_with(keys):
        text = "".join(f"spring.cloud.stream.{key}=7\n" for key in keys)
        return named(written(folder, {"application.properties": text}))

    code, text = named_with(known)
    assert "spring.cloud" not in text
    made_up = [f"{level}zebracrossing" for level in levels]
    later_code, text = named_with([*known, *made_up])
    assert (later_code, [key for key in made_up if f"stream.{key}" not in text]) == (code, [])


@pytest.mark.parametrize(("replicas", "is_named"), [(1, True), (3, False)])
def test_a_binder_that_creates_topics_with_one_replica_is_not_judged(tmp_path, replicas, is_named):
    text = f"spring.cloud.stream.kafka.binder.replication-factor={replicas}\n"
    folder = written(edited(tmp_path / "files", "kafka"), {"application.properties": text})
    assert ("replication-factor (it may decide a loss)" in named(folder)[1]) == is_named


def test_a_made_up_key_of_rocketmq_spring_is_named(tmp_path):
    keys = ("retry-times-when-send-failed", "send-message-timeout", "zebracrossing")
    text = "".join(f"rocketmq.producer.{key}=7\n" for key in keys)
    folder = written(edited(tmp_path / "files", "rocketmq"), {"application.properties": text})
    assert [key for key in keys if key in named(folder)[1]] == ["zebracrossing"]
