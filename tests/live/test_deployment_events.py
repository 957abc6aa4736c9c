"""The events that follow a deployment: each harms one configuration of real servers, and not another."""

import json
from pathlib import Path

import pytest

from tests.live.assessments import row_of
from tests.stateful_sets import stateful_set

pytestmark = [pytest.mark.live("private-mounts", "loop-ext4"), pytest.mark.thorough]


def assert_survived(row):
    assert (row["verdict"], row["lost"], row["promised"]) == ("valid", 0, True), row


def test_nats_survives_one_of_three_zones(tmp_path):
    row = row_of(tmp_path, "lose-zone", "nats", "2.12.1", "--zones", "a,b,c")
    assert_survived(row)
    assert not row["waited_for_healing"]


def test_nats_loses_what_only_a_zone_with_two_replicas_had(tmp_path):
    row = row_of(tmp_path, "lose-zone", "nats", "2.12.1", "--zones", "a,a,b")
    assert row["lost"]
    assert (row["evidence"]["kind"], row["forecast"]["service"]) == ("no-outside-copy", "stops")


def test_nats_with_fsyncs_keeps_its_messages_in_such_a_zone(tmp_path):
    assert_survived(row_of(tmp_path, "lose-zone", "nats", "2.12.1", "--zones=a,a,b", settings=["sync_interval=always"]))


def test_nats_survives_a_full_restart_on_persistent_volumes(tmp_path):
    files = stateful_set(tmp_path, probe={"tcpSocket": {"port": 4222}})
    assert_survived(row_of(tmp_path, "restart-all", "nats", "2.12.1", files))


def test_nats_loses_its_ephemeral_stores_in_a_full_restart(tmp_path):
    row = row_of(tmp_path, "restart-all", "nats", "2.12.1", stateful_set(tmp_path, is_ephemeral=True))
    assert row["lost"] >= row["evidence"]["acknowledged_before"] > 0


@pytest.mark.parametrize(("policy", "verdict"), [("OrderedReady", "invalid"), ("Parallel", "valid")])
def test_rabbitmq_cannot_start_in_order(tmp_path, policy, verdict):
    files = stateful_set(
        tmp_path, "rabbitmq", probe={"tcpSocket": {"port": 5672}}, spec={"podManagementPolicy": policy}
    )
    row = row_of(tmp_path, "restart-all", "rabbitmq", "4.2.5", files)
    assert (row["verdict"], row["lost"]) == (verdict, 0)
    assert ("deadlocked" in (row["reason"] or "")) == (verdict == "invalid")


def test_a_rollout_of_nats_has_the_grace_period_and_the_probe_of_its_pods(tmp_path):
    probe = {"tcpSocket": {"port": 4222}, "initialDelaySeconds": 3}
    files = stateful_set(tmp_path, probe=probe, pod={"terminationGracePeriodSeconds": 0})
    row = row_of(tmp_path, "restart", "nats", "2.12.1", files)
    assert_survived(row)
    faults = json.loads(Path(row["report"]).with_name("verdict.json").read_text())["faults"]
    steps = [fault["evidence"]["inject"] for fault in faults]
    assert [step["patient"] for step in steps] == [False] * 3
    assert any(step.get("overran") for step in steps)


def test_nats_deletes_waiting_messages_unless_max_age_is_removed(tmp_path):
    settings = ["topic.retention=workqueue", "topic.max_age=1h"]
    row = row_of(tmp_path, "consumer-away", "nats", "2.12.1", "--replicas=1", settings=settings, with_advice=True)
    assert row["lost"]
    assert row["advice"]["confirmed"]
    assert [(one["setting"], one["value"]) for one in row["advice"]["changes"]] == [("topic.max_age", "0")]


@pytest.mark.parametrize(("retention", "verdict"), [("interest", "invalid"), ("limits", "valid")])
def test_an_inactive_consumer_of_nats_costs_only_an_interest_stream_messages(tmp_path, retention, verdict):
    settings = [f"topic.retention={retention}", "client.inactive_threshold=1m"]
    row = row_of(tmp_path, "consumer-away", "nats", "2.12.1", "--replicas=1", settings=settings)
    assert (row["verdict"], bool(row["lost"])) == (verdict, verdict == "invalid")


@pytest.mark.parametrize(
    ("system", "version", "settings"),
    [
        ("valkey", "9.1.0", ["maxmemory=1gb", "maxmemory-policy=allkeys-lru"]),
        ("kafka", "4.1.0", ["log.retention.hours=1"]),
        ("rabbitmq", "4.2.5", ["topic.x-max-length=100000"]),
        ("rocketmq", "4.9.7", ["fileReservedTime=2"]),
    ],
)
def test_a_scaled_limit_deletes_messages(tmp_path, system, version, settings):
    assert row_of(tmp_path, "consumer-away", system, version, "--replicas=1", settings=settings)["lost"]
