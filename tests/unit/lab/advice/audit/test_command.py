"""`lab audit` with many topics, with git and with its formats, and the audit within an assessment."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from lab.advice.assessment.audited_rows import AuditedRows
from lab.advice.assessment.rendering.first_screen import cautions, split_cautions
from lab.advice.assessment.rendering.opening import opening_text
from lab.advice.assessment.result import Assessment, Candidate
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.discovery.reading import read_configuration
from lab.advice.events.catalogue import EVENTS
from lab.cli.main import main
from lab.plan.plan_from_tables import plan_from_tables
from tests.assessments import made_row
from tests.unit.lab.advice.audit.clusters import EXAMPLES, SYSTEMS, audited, consumer, edited

ALWAYS = ("*.conf", "store_dir", "sync_interval: always\nstore_dir")


def topics(*single):
    lines = (f"Topic: t{n}\tPartitionCount: {n + 1}\tReplicationFactor: {1 if n in single else 3}" for n in range(150))
    return ("topics.txt", "", "\n".join(lines))


def forecast(result, event):
    return next(one for one in result["groups"][0]["forecast"] if one["event"] == event)


@pytest.mark.slow
def test_all_topics_are_grouped_and_the_worst_come_first(tmp_path):
    folder = edited(tmp_path / "new", "kafka", topics(7, 120))
    code, result = audited(folder)
    assert (code, [len(group["topics"]) for group in result["groups"]]) == (1, [2, 149])
    assert audited(folder, "--accept", "single-copy:t7,unsynced")[0] == 1
    assert audited(folder, "--accept", "single-copy:t7,single-copy:t12*,unsynced")[0] == 0
    assert audited(folder, "--topic", "orders")[0] == 0
    text = opening_text(read_configuration(folder, with_server=False))
    assert "forecast: t7, t120" in " ".join(text.split())
    assert max(map(len, text.splitlines())) <= 80


@pytest.mark.slow
def test_a_topic_that_joins_a_weak_group_is_named_with_its_own_line(tmp_path):
    old = edited(tmp_path / "old", "kafka", topics(7))
    new = edited(tmp_path / "new", "kafka", topics(7, 120))
    (regression,) = audited(new, "--baseline", old)[1]["regressions"]
    assert (regression["topics"], regression["line"]) == (["t120"], 122)
    assert audited(old, "--baseline", EXAMPLES / "kafka")[0] == 1
    assert audited(edited(tmp_path / "sound", "kafka", topics()), "--baseline", EXAMPLES / "kafka")[0] == 0


def test_a_policy_is_judged_without_a_queue(tmp_path):
    folder = edited(tmp_path / "conf", "rabbitmq")
    policy = {"name": "ttl", "pattern": "^job", "apply-to": "quorum_queues", "definition": {"message-ttl": 9000}}
    (folder / "definitions.json").write_text(json.dumps({"rabbit_version": "4.2.5", "policies": [policy]}))
    assert [one["id"] for one in audited(folder)[1]["findings"] if one["severity"] == "error"] == ["age-limit"]


@pytest.mark.slow
def test_a_forecast_has_its_bound_and_its_condition():
    bounded = forecast(audited(EXAMPLES / "valkey")[1], "isolate-leader")
    assert (bounded["loss"], bounded["bound_s"], bounded["measured"]) == ("bounded", 10, False)
    assert "wait=0" in bounded["conditions"]
    without = audited(EXAMPLES / "valkey", "--set", "min-replicas-max-lag=0")[1]
    assert forecast(without, "isolate-leader")["loss"] == "unbounded"
    assert forecast(audited(EXAMPLES / "valkey", "--set", "wait=2")[1], "kill-leader")["service"] == "stops"


@pytest.mark.slow
def test_a_revision_is_a_baseline_and_a_removed_line_is_named(tmp_path):
    folder = edited(tmp_path / "conf", "nats", ALWAYS)
    (folder / "orders.json").rename(tmp_path / "orders.json")
    (folder / "orders.json").symlink_to("../orders.json")
    for words in (["init"], ["add", "."], ["-c", "user.name=a", "-c", "user.email=a@b", "commit", "-m", "a"]):
        subprocess.run(["git", *words], cwd=tmp_path, check=True, capture_output=True)
    assert audited(folder, "--baseline", "HEAD")[0] == 0
    (folder / "nats.conf").write_text((EXAMPLES / "nats/nats.conf").read_text())
    code, result = audited(folder, "--baseline", "HEAD", "--accept", "unsynced")
    (regression,) = result["regressions"]
    assert (code, regression["where"]) == (1, "nats.conf:3 in the baseline")
    assert [(fix["setting"], fix["value"]) for fix in regression["fixes"]] == [("sync_interval", "always")]
    assert CliRunner().invoke(main, ["audit", str(folder), "--baseline", "nothing"]).exit_code == 2


def test_sarif_has_relative_places_and_markdown_no_markup_of_the_user(tmp_path, monkeypatch):
    edited(tmp_path / "my conf", "nats", ("ord*", ": 3", ": 1"), ("*.json", "ORDERS", "<b>|x"))
    monkeypatch.chdir(tmp_path)
    arguments = ["audit", "my conf", "--sarif", "out.sarif", "--markdown", "--accept", "unsynced"]
    assert "<b>" not in CliRunner().invoke(main, arguments).stdout
    results = {one["ruleId"]: one for one in json.loads((tmp_path / "out.sarif").read_text())["runs"][0]["results"]}
    place = results["single-copy"]["locations"][0]["physicalLocation"]
    assert place == {"artifactLocation": {"uri": "my%20conf/orders.json"}, "region": {"startLine": 8}}
    assert "unsynced" not in results


@pytest.mark.slow
def test_the_audit_needs_no_server_and_no_client_library(tmp_path):
    program = f"""
import sys, pathlib
sys.modules.update(dict.fromkeys(["confluent_kafka", "nats", "redis", "aio_pika", "grpc"]))
from lab.advice.audit.sources import AuditOptions, audit_source
for system in {SYSTEMS}:
    assert audit_source(pathlib.Path({str(EXAMPLES)!r}, system), AuditOptions()).worst.groups
"""
    subprocess.run([sys.executable, "-c", program], check=True, env={"HOME": str(tmp_path), "PATH": ""})


def row_of(folder, name, **measured):
    configuration = read_configuration(folder, with_server=False)
    rows = AuditedRows(configuration, plan_from_tables(configuration.tables)[0])
    event = next(event for event in EVENTS if event.name == name)
    return rows.add_forecast(made_row(name, event.title, "valid", is_promised=True, **measured), event, {})


@pytest.mark.slow
@pytest.mark.parametrize(
    ("event", "kind", "edits"),
    [
        ("power-all", "temporary-store", [("*.conf", "/var/lib", "/tmp")]),
        ("kill-consumer", "idle-limit", [consumer('"inactive_threshold": 3000000000'), ("ord*", "limits", "interest")]),
        ("kill-consumer", "left-out", [consumer('"headers_only": true')]),
        ("kill-leader", "fragile-offsets", [consumer('"num_replicas": 1')]),
    ],
)
def test_a_finding_takes_the_promise_from_its_rows_only(event, kind, edits, tmp_path):
    folder = edited(tmp_path / "conf", "nats", ALWAYS, *edits)
    row = row_of(folder, event)
    assert (row.judgement.is_promised, [one.kind for one in row.judgement.contradicted_by]) == (False, [kind])
    assert row_of(folder, "late-requests").judgement.is_promised
    candidate = Candidate(
        configuration=Configuration("conf", {}),
        name="conf",
        system="nats",
        title="NATS",
        version="",
        shape="",
        rows=(row,),
    )
    assert row.judgement.contradicted_by[0].sentence in cautions(Assessment((candidate,)))[0]
    assert row.judgement.contradicted_by[0].problem in split_cautions(Assessment((candidate,)))[0][0]
    assert row_of(edited(tmp_path / "sound", "nats", ALWAYS), event).judgement.is_promised


@pytest.mark.slow
def test_a_consumer_that_the_lab_leaves_out_takes_the_promise_too(tmp_path):
    folder = edited(tmp_path / "conf", "nats")
    (folder / "mail.json").write_text('{"durable_name": "mail", "ack_policy": "none"}')
    assert [one.kind for one in row_of(folder, "kill-consumer").judgement.contradicted_by] == ["early-acknowledgement"]


@pytest.mark.parametrize(
    ("event", "measured", "contradicts"),
    [
        ("kill-leader", {"lost": 0}, False),
        ("kill-leader", {"lost": 1}, True),
        ("kill-leader", {"stalls": True}, True),
        ("power-all", {"lost": 9, "lost_age_s": (100.0, 101.0)}, False),
        ("power-all", {"lost": 9, "lost_age_s": (300.0, 301.0)}, True),
    ],
)
def test_a_run_that_is_worse_than_its_forecast_is_pointed_out(event, measured, contradicts):
    assert bool(row_of(EXAMPLES / "nats", event, **measured).judgement.against_forecast) is contradicts


def errors_in(source):
    return {one["id"]: one for one in audited(source)[1]["findings"] if one["severity"] == "error"}


@pytest.mark.slow
def test_clusters_that_only_run_as_containers_are_judged_too(tmp_path):
    (tmp_path / "replica.conf").write_text("replicaof 192.0.2.1 6379\nappendonly yes\n")
    assert errors_in(tmp_path / "replica.conf").keys() == {"failover-loses", "manual-failover"}
    for ensemble, kinds in (("a:2181", {"fragile-failover"}), ("a:2181,b:2181,c:2181", set())):
        text = f"broker.id=1\nlog.dirs=/data\ndefault.replication.factor=3\nzookeeper.connect={ensemble}\n"
        (tmp_path / "server.properties").write_text(text)
        assert errors_in(tmp_path / "server.properties").keys() == kinds


def test_a_dump_of_rocketmq_is_not_taken_for_the_file_of_one_broker():
    errors = errors_in(EXAMPLES.parents[1] / "tests/inputs/dumps/rocketmq")
    assert "no-master" not in errors
    assert "inSyncReplicas" in Path(errors["in-sync-replicas"]["file"]).read_text()


@pytest.mark.parametrize(("in_sync", "service"), [(1, "stops"), (2, "degraded")])
def test_nobody_follows_a_leader_that_was_alone_in_sync(in_sync, service):
    _, result = audited(EXAMPLES / "kafka", "--set", f"min.insync.replicas={in_sync}")
    assert forecast(result, "lag-then-lose-leader")["service"] == service


def test_rocketmq_is_not_audited_in_place_of_the_named_system():
    assert CliRunner().invoke(main, ["audit", str(EXAMPLES / "rocketmq"), "--system", "kafka"]).exit_code == 2


@pytest.mark.slow
def test_a_topic_that_cannot_be_judged_fails_in_a_folder_that_the_revision_lacks(tmp_path):
    folder = edited(tmp_path / "conf", "nats")
    subprocess.run(["git", "init"], cwd=tmp_path, check=True, capture_output=True)
    assert audited(folder, "--baseline", "HEAD")[0] == 0
    (folder / "wide.json").write_text('{"name": "WIDE", "subjects": ["w"], "storage": "file", "num_replicas": "many"}')
    code, result = audited(folder, "--baseline", "HEAD")
    assert (code, [one["id"] for one in result["not_compared"]]) == (3, ["not-audited"])
