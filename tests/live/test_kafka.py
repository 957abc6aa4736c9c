"""Apache Kafka on real hosts: its shipped plans, users' settings, and the topics of an ordinary application."""

import sys

import pytest

import brokerlab
from tests.live.judged import lab
from tests.servers import server_or_skip

pytestmark = [pytest.mark.live, pytest.mark.thorough, pytest.mark.timeout(600)]

APPLICATION = """
import os
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
options = {"bootstrap.servers": os.environ["BROKERS"], "log_level": 0}
admin = AdminClient(options)
admin.create_topics([NewTopic("orders", 3)])["orders"].result()
producer = Producer(options | {"transactional.id": "shop", "compression.type": "zstd"})
producer.init_transactions()
for outcome, end in (("placed", producer.commit_transaction), ("aborted", producer.abort_transaction)):
    producer.begin_transaction()
    for number in range(30):
        producer.produce("orders", None if number % 2 else b"an order", f"{outcome}-{number}", partition=number % 3)
    producer.flush()
    end()
for number in range(30):
    print(f"placed placed-{number}")
print("done", flush=True)
"""
ONE_SEND = """
import os
from confluent_kafka import Producer
producer = Producer({"bootstrap.servers": os.environ["BROKERS"], "acks": 1, "log_level": 0})
producer.produce("orders", b"order-1", on_delivery=lambda error, _: error or print("placed order-1", flush=True))
producer.flush(60)
"""


@pytest.mark.parametrize("plan", [pytest.param("kafka-kill", marks=pytest.mark.headline), "kafka-roles"])
def test_safe_settings_are_valid(plan, tmp_path):
    server_or_skip("kafka", "4.1.0")
    judged = lab(tmp_path, "run", plan)
    assert judged.code == 0, str(judged)


def test_a_leader_that_is_cut_off_loses_messages_unless_the_client_waits_for_all(tmp_path):
    server_or_skip("kafka", "4.1.0")
    judged = lab(tmp_path, "run", "kafka-acks")
    assert judged.code == 1, str(judged)
    assert "--set acks=all" in judged.out, str(judged)
    judged = lab(tmp_path, "run", "kafka-acks", "--set", "acks=-1", "--set", "enable.idempotence=true",
                 "--set", "topic.min.cleanable.dirty.ratio=1", "--set", "log.cleanup.policy=delete")  # fmt: skip
    assert judged.code == 0, str(judged)


@pytest.mark.parametrize(
    ("plan", "setting"),
    [("kafka-consumer-crash", "enable.auto.offset.store=false"), ("kafka-offset-reset", "auto.offset.reset=earliest")],
)
def test_a_group_misses_messages_unless_it_follows_the_advice(plan, setting, tmp_path):
    server_or_skip("kafka", "4.1.0")
    judged = lab(tmp_path, "run", plan)
    assert judged.code == 1, str(judged)
    assert f"--set {setting}" in judged.out, str(judged)
    judged = lab(tmp_path, "run", plan, "--set", setting)
    assert judged.code == 0, str(judged)


def test_all_partitions_of_an_application_are_read_without_its_aborted_messages():
    server_or_skip("kafka", "4.1.0")
    with brokerlab.cluster(system="kafka") as cluster:
        application = cluster.spawn(sys.executable, "-c", APPLICATION, acknowledged=r"placed (\S+)")
        application.wait_for("done", timeout=120)
        assert len(application.acknowledged) == 30
        assert list(cluster.messages("orders").lost([*application.acknowledged, "aborted-1"])) == ["aborted-1"]


def test_a_message_above_the_high_watermark_is_not_lost():
    server_or_skip("kafka", "4.1.0")
    with brokerlab.cluster(system="kafka", topics=["orders"]) as cluster, cluster.fault("kill:broker-a-2"):
        application = cluster.spawn(sys.executable, "-c", ONE_SEND)
        application.wait_for("placed", timeout=120)
        assert not cluster.messages("orders").lost(["order-1"])


@pytest.mark.parametrize("plan", ["kafka-late-commit", "kafka-pipeline"])
def test_a_late_commit_breaks_the_transactions_of_librdkafka_and_not_those_of_java(plan, tmp_path):
    server_or_skip("kafka", "4.1.0")
    runs = (lab(tmp_path, "run", plan, "--seed", str(seed)) for seed in (1, 2, 3))
    broken = next((judged for judged in runs if judged.code == 1), None)
    assert broken is not None, "the late request must arrive within a transaction, as it does in most runs"
    assert "--client java" in " ".join(broken.out.split()), str(broken)
    advised = lab(tmp_path, "run", plan, "--client", "java")
    assert advised.code == 0, str(advised)
