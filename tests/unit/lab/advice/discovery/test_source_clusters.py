"""The clusters that an audit finds in one source, and the one that an assessment takes beside other forms."""

from pathlib import Path

import pytest

from lab.advice.config_parsing.configuration import Named
from lab.advice.discovery.choice import Choice, NoSingleCluster
from lab.advice.discovery.reading import edited_configuration, read_clusters, read_configuration
from lab.advice.findings.unjudged_item import Relevance
from lab.errors import PlanError

NATS = "jetstream {\n  sync_interval: always\n}\ncluster {\n  routes = [nats://a:1, nats://b:1, nats://c:1]\n}\n"
CACHE = "services:\n  cache:\n    image: redis:7\n"
CHART = "apiVersion: v2\nname: shop\ndependencies:\n- name: kafka\n"


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    (tmp_path / "a/b").mkdir(parents=True)  # the name of a test must not count as that of a user's folder
    monkeypatch.chdir(tmp_path / "a/b")


def written(files):
    for name, text in files.items():
        Path("repo", name).parent.mkdir(parents=True, exist_ok=True)
        Path("repo", name).write_text(text)
    return Path("repo")


def audited(files, zones=None, **options):
    return read_clusters(Named(written(files), **options), zones)


def broker(group="a", number=0):
    role = "SLAVE" if number else "SYNC_MASTER"
    return f"brokerName={group}\nbrokerId={number}\nbrokerRole={role}\nnamesrvAddr=names:9876\n"


def test_each_deployed_cluster_is_read_as_its_choice_reads_it():
    files = {f"{name}/nats.conf": NATS for name in ("prod", "staging", "test")} | {"redis.conf": "appendonly maybe\n"}
    clusters = audited(files | {"chart/Chart.yaml": CHART.replace("kafka", "nats")})
    choices = {Choice("nats", "prod"), Choice("nats", "staging"), Choice("valkey")}
    assert {cluster.choice for cluster in clusters} == choices
    for cluster in clusters:
        (alone,) = audited({}, system=cluster.choice.system, cluster=cluster.choice.cluster)
        assert (alone.configuration, alone.inventory.unjudged_items) == (
            cluster.configuration,
            cluster.inventory.unjudged_items,
        )
        assert (cluster.error is not None) == (cluster.system == "valkey")
        if cluster.configuration:
            assert edited_configuration(cluster.configuration.named, {}).files == cluster.configuration.files


def test_a_topic_selects_its_clusters_and_other_options_need_one_system():
    streams = {f"{name}/s.json": f'{{"name": "{name}", "num_replicas": 3}}' for name in ("eu", "us")}
    files = streams | {"eu/nats.conf": NATS, "us/nats.conf": NATS, "compose.yaml": CACHE}
    assert [cluster.choice for cluster in audited(files, topic="us", replicas=5)] == [Choice("nats", "us")]
    assert len(audited({}, system="nats", replicas=5)) == 2
    with pytest.raises(NoSingleCluster):
        audited({}, zones="3")
    with pytest.raises(PlanError):
        audited({}, system="nats", topic="asia")


def test_a_chart_beside_rocketmq_keeps_the_audit_from_passing():
    (cluster,) = audited({"mq/broker.conf": broker(), "chart/Chart.yaml": CHART})
    assert [unjudged_item.relevance for unjudged_item in cluster.inventory.unjudged_items] == [Relevance.DECIDING]


def test_the_template_of_another_broker_leaves_rocketmqs_files_a_cluster():
    (cluster,) = audited({"a.conf": broker(), "b.conf.j2": broker("{{ name }}")})
    assert [(one.place.name, one.relevance) for one in cluster.inventory.unjudged_items] == [
        ("b.conf.j2", Relevance.DECIDING)
    ]


@pytest.mark.slow
def test_layouts_side_by_side_are_clusters_and_the_folders_of_hosts_are_one():
    layouts = {"": 1, "2m-2s/": 2, "2m-2s-async/": 2, "2m-2s-sync/": 2, "2m-noslave/": 1, "controller/quick-start/": 2}
    files = {f"{folder}{at}.conf": broker(number=at) for folder, size in layouts.items() for at in range(size)}
    assert sorted(len(cluster.configuration.files) for cluster in audited(files)) == sorted(layouts.values())
    hosts = {f"x/{host}/{group}.conf": broker(group, at) for at, host in enumerate(("ash", "oak")) for group in "bcd"}
    assert len(read_clusters(Named(written(hosts) / "x"), None)) == 1


@pytest.mark.parametrize(
    "beside",
    [
        {"compose.yaml": CACHE},
        {"compose.yaml": "services:\n  bus:\n    image: nats:2.12.1\n    command: -js\n"},
        {"main.tf": 'resource "aws_msk_cluster" "log" {}\n'},
        {"chart/Chart.yaml": CHART},
    ],
)
def test_an_assessment_takes_the_native_files_and_names_what_lies_beside_them(beside):
    configuration = read_configuration(written({"nats.conf": NATS} | beside))
    assert configuration.files == edited_configuration(configuration.named, {}).files == ["nats.conf"]
    assert next(iter(beside)) in configuration.conditions[0]


def test_rocketmqs_file_that_two_compose_files_start_is_two_clusters():
    service = "services:\n  b:\n    image: apache/rocketmq:5.3.3\n    command: sh mqbroker -c /b.conf\n"
    service += "    volumes: [./b.conf:/b.conf]\n"
    assert len(audited({"b.conf": broker(), "compose.yaml": service, "compose-arm.yaml": service})) == 2
    with pytest.raises(NoSingleCluster):
        read_configuration(Path("repo"))
