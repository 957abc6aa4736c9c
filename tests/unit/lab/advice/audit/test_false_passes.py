"""One cluster or finding does not hide another."""

import subprocess

import pytest

from lab.advice.audit.audit import audit_cluster
from lab.advice.audit.result import Audit
from lab.advice.audit.sources import AuditOptions, audit_source
from lab.advice.discovery.reading import read_configuration
from lab.advice.findings.finding import Finding, Severity
from tests.unit.lab.advice.audit.clusters import EXAMPLES, audited, edited, regressions
from tests.unit.lab.advice.audit.folders import kinds_in, written
from tests.unit.lab.advice.audit.screens import flat, screen


@pytest.mark.parametrize(("acks", "code"), [("0", 1), ("all", 0)])
def test_a_sound_rocketmq_does_not_hide_another_system(tmp_path, acks, code):
    edited(tmp_path / "rocketmq", "rocketmq", ("*", "ASYNC_FLUSH", "SYNC_FLUSH"))
    edited(tmp_path / "kafka", "kafka", ("producer*", "=all", f"={acks}"))
    assert (audited(tmp_path)[0], audited(tmp_path, "--system", "rocketmq")[0]) == (code, 0)


@pytest.mark.parametrize(("quorum", "code"), [(3, 3), (2, 0)])
def test_a_quorum_does_not_prove_further_sentinels(tmp_path, quorum, code):
    folder = edited(tmp_path / "files", "valkey", ("sentinel.conf", "6379 2", f"6379 {quorum}"))
    assert audited(folder, "--accept", "failover-loses")[0] == code


@pytest.mark.parametrize(("host", "code"), [("127.0.0.1", 1), ("0.0.0.0", 0)])
def test_servers_that_share_a_file_must_not_listen_on_the_loopback(tmp_path, host, code):
    folder = edited(tmp_path / "files", "nats", ("nats.conf", "port: 6222", f"listen: {host}:6222"))
    assert audited(folder)[0] == code


def test_a_pair_that_waits_for_three_copies_is_not_told_to_stop_waiting(tmp_path):
    folder = edited(tmp_path / "files", "rocketmq", ("*", "inSyncReplicas=2", "inSyncReplicas=3"))
    text = flat(screen(folder))
    assert ("set inSyncReplicas=2" in text, "ASYNC_MASTER" in text) == (True, False)


def test_an_outage_does_not_turn_the_assumed_consumer_into_an_error(tmp_path):
    environment = """{KAFKA_NODE_ID: %d, KAFKA_PROCESS_ROLES: "broker,controller", KAFKA_DEFAULT_REPLICATION_FACTOR: 3,
        KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://localhost:9092", KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER,
        KAFKA_LISTENERS: "PLAINTEXT://:9092,CONTROLLER://:9093",
        KAFKA_CONTROLLER_QUORUM_VOTERS: "1@k1:9093,2@k2:9093,3@k3:9093"}"""
    services = (f"  k{n}:\n    image: apache/kafka:4.4.0\n    environment: {environment % n}\n" for n in (1, 2, 3))
    kinds = kinds_in(written(tmp_path, {"compose.yml": f"services:\n{''.join(services)}"}))
    assert ("not-admitted" in kinds, "forecast-loss" in kinds) == (True, False)


def test_a_loss_from_memory_has_a_setting_as_its_fix():
    audit = audit_source(EXAMPLES / "valkey", AuditOptions(settings=("wait=2",))).worst
    (finding,) = (one for one in audit.findings if one.kind == "forecast-loss")
    assert [*map(str, finding.fixes)] == ["appendfsync always"]


def test_a_second_setting_that_is_left_out_is_a_regression():
    both = tuple(Finding("left-out", Severity.DOUBT, key, "file", "", "") for key in "ab")
    assert [one.problem for one in regressions(Audit(both), Audit(both[:1]))] == ["b"]
    assert not regressions(Audit(both[:1]), Audit(both))


@pytest.mark.parametrize(("other_name", "clusters"), [("", 1), ("brokerClusterName=other", 2)])
def test_two_rocketmq_clusters_do_not_pass_as_one(tmp_path, other_name, clusters):
    for name, other, line in (("orders", "b", ""), ("billing/mq/files", "a", other_name)):
        for path in edited(tmp_path / name, "rocketmq", ("*", "", line)).glob(f"broker-{other}*"):
            path.unlink()
    assert len(audited(tmp_path)[1]["clusters"]) == clusters


def test_rocketmq_does_not_hide_a_chart(tmp_path):
    edited(tmp_path / "mq", "rocketmq")
    chart = "apiVersion: v2\nname: kafka\ndependencies:\n- name: kafka\n  version: 1.0.0\n"
    assert "not-read" in kinds_in(written(tmp_path, {"kafka/Chart.yaml": chart}))


@pytest.mark.parametrize(
    ("service", "volume", "kind"),
    [
        ("volumes: [logs:/logs]", "", None),
        ("volumes: !override [logs:/logs]", "", "ephemeral-store"),
        ("volumes: !reset [data:/var/lib/rabbitmq]", "", "ephemeral-store"),
        ("volumes: !override [data:/var/lib]", "", "ephemeral-store"),
        ("volumes: !override [data:/var/lib/rabbitmq/mnesia]", "", None),
        ("user: a", "driver_opts: {type: tmpfs, device: tmpfs}", "ephemeral-store"),
        ("user: a", "driver_opts: {type: none, o: bind, device: /tmp/q}", "temporary-store"),
        ("user: a", "driver_opts: {type: nfs, device: ':/tmp'}", None),
    ],
)
def test_a_store_of_compose_is_durable_only_in_a_durable_volume(tmp_path, service, volume, kind):
    main = "services:\n  q:\n    image: rabbitmq:4.1\n    volumes: [data:/var/lib/rabbitmq]\n"
    override = f"services:\n  q:\n    {service}\nvolumes:\n  data: {{{volume}}}\n"
    written(tmp_path, {"compose.yaml": main, "compose.override.yaml": override})
    assert kinds_in(tmp_path) & {"ephemeral-store", "temporary-store"} == {kind} - {None}


@pytest.mark.slow
def test_a_second_temporary_store_is_a_regression(tmp_path):
    one, two = (
        audit_source(
            edited(tmp_path / ids, "kafka", (f"broker-[{ids}].*", "", "log.dirs=/tmp/k")), AuditOptions()
        ).worst
        for ids in ("1", "12")
    )
    assert [each.location.file.name for each in regressions(two, one)] == ["broker-2.properties"]
    assert not regressions(one, two)


@pytest.mark.parametrize(("name", "counts"), [("docs-indexer", True), ("docs", False), ("orders-dev", False)])
def test_the_name_of_an_application_is_no_environment(tmp_path, name, counts):
    folder = written(edited(tmp_path / "c", "nats"), {f"{name}/s.json": '{"name": "S", "num_replicas": 1}'})
    assert ("single-copy" in kinds_in(folder)) is counts


@pytest.mark.slow
def test_topics_in_a_linked_folder_count_also_in_the_baseline(tmp_path):
    folder = edited(tmp_path / "conf", "nats")
    written(tmp_path, {"streams/s.json": '{"name": "S", "num_replicas": 3}'})
    (folder / "streams").symlink_to("../streams")
    (tmp_path / "streams/back").symlink_to("../conf")
    for words in (["init"], ["add", "."], ["write-tree"]):
        tree = subprocess.check_output(["git", "-C", tmp_path, *words], text=True).strip()
    written(tmp_path, {"streams/s.json": '{"name": "S", "num_replicas": 3, "max_msgs": 5}'})
    assert [one["topics"] for one in audited(folder, "--baseline", tree)[1]["regressions"]] == [["S"]]


@pytest.mark.parametrize(("image", "topics"), [("wurstmeister/kafka", {"a", "b"}), ("apache/kafka", set())])
def test_topics_that_an_image_creates_are_judged(tmp_path, image, topics):
    text = f"services:\n  k:\n    image: {image}\n    environment:\n      KAFKA_CREATE_TOPICS: a:1:1,b:3:1:compact\n"
    audit = audit_source(written(tmp_path, {"compose.yaml": text}), AuditOptions()).worst
    assert {topic for one in audit.findings if one.kind == "single-copy" for topic in one.topics} == topics


def test_topics_that_kustomize_patches_must_be_rendered(tmp_path):
    stream = "apiVersion: jetstream.nats.io/v1beta2\nkind: Stream\nspec: {name: s, replicas: 3, storage: file}\n"
    patch = "resources: [s.yaml]\npatches:\n- patch: '[{op: replace, path: /spec/replicas, value: 1}]'\n  target: "
    folder = written(edited(tmp_path / "c", "nats"), {"app/s.yaml": stream})
    assert "single-copy" not in kinds_in(written(folder, {"app/kustomization.yaml": patch + "{kind: Deployment}"}))
    assert audited(written(folder, {"app/kustomization.yaml": patch + "{kind: Stream}"}))[0] == 3


@pytest.mark.parametrize(
    ("system", "mode", "event", "loss", "service"),
    [
        ("rocketmq", "controller", "isolate-leader", "bounded", "continues"),
        ("rocketmq", "controller", "disk-full", "bounded", "stops"),
        ("rocketmq", "controller", "kill-leader", "none", "continues"),
        ("rocketmq", "dledger", "kill-leader", "bounded", "continues"),
        ("rocketmq", "dledger", "isolate-leader", "none", "continues"),
        ("python", "dledger", "kill-leader", "none", "continues"),
        ("python", "dledger", "disk-full", "none", "continues"),
    ],
)
def test_the_forecast_allows_for_a_known_defect_in_its_events_only(tmp_path, system, mode, event, loss, service):
    version = 'version = "5.5.1"\n' if system == "rocketmq" else ""
    settings = "[broker]\nallAckInSyncStateSet = true\n" if mode == "controller" else ""
    plan = tmp_path / "plan.toml"
    plan.write_text(f'[cluster]\nsystem = "{system}"\nmode = "{mode}"\nreplicas = 3\n{version}{settings}')
    (group,) = audit_cluster(read_configuration(plan, with_server=False)).groups
    forecast = next(one.to_json() for one in group.judged.forecasts if one.event == event)
    assert (forecast["loss"], forecast["service"]) == (loss, service)
