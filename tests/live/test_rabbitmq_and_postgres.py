"""The shipped plans of RabbitMQ, an ordinary publisher on it, and the example of PostgreSQL, on real servers."""

import sys

import psutil
import pytest

import brokerlab
from tests.live.judged import lab
from tests.live.rabbitmq_publisher import PUBLISHER
from tests.servers import server_or_skip

pytestmark = [pytest.mark.live("private-mounts", "loop-ext4"), pytest.mark.thorough]


@pytest.fixture
def rabbitmq():
    server_or_skip("rabbitmq")


@pytest.mark.parametrize("fault", [pytest.param("kill", marks=pytest.mark.headline), "partition", "power"])
def test_a_quorum_queue_keeps_what_it_confirms(fault, rabbitmq, tmp_path):
    judged = lab(tmp_path, "run", f"rabbitmq-{fault}")
    assert (judged.code, "Traceback" in judged.out + judged.err) == (0, False), str(judged)


def test_no_start_script_stays_between_the_lab_and_the_server(rabbitmq, tmp_path):
    """A kill would orphan the server, whose CPU time would then count as the load of other processes."""
    with brokerlab.cluster(system="rabbitmq", replicas=1, out=tmp_path):
        names = {process.name() for process in psutil.Process().children(recursive=True)}
    assert names & {"beam.smp", "rabbitmq-server"} == {"beam.smp"}


@pytest.mark.parametrize(("queue_type", "code"), [("quorum", 0), ("classic", 1)])
def test_a_leader_that_has_lost_its_disk_joins_again(queue_type, code, rabbitmq, tmp_path):
    options = ("--system", "rabbitmq", "--set", f"topic.x-queue-type={queue_type}", "--only", "destroy-leader")
    judged = lab(tmp_path, "assess", *options, "--no-advice")
    assert judged.code == code, judged.out
    assert "An empty node needs an operator" in (tmp_path / "assess-rabbitmq/assessment.html").read_text()


def test_a_classic_queue_keeps_only_persistent_messages(tmp_path):
    server_or_skip("rabbitmq", "3.10.8")
    judged = lab(tmp_path, "run", "rabbitmq-transient")
    assert (judged.code, "--set client.delivery_mode=2" in judged.out) == (1, True), str(judged)
    judged = lab(tmp_path, "run", "rabbitmq-transient", "--set", "client.delivery_mode=2")
    assert judged.code == 0, str(judged)


@pytest.mark.parametrize(("version", "queue_type"), [("3.10.8", "quorum"), ("4.2.5", "classic")])
def test_the_messages_of_an_ordinary_publisher_are_found_and_stay(version, queue_type, tmp_path):
    server_or_skip("rabbitmq", version)
    with brokerlab.cluster(system="rabbitmq", version=version, replicas=1, out=tmp_path) as cluster:
        assert cluster.spawn(sys.executable, "-c", PUBLISHER, queue_type).wait() == 0
        keys = [f"order-{number}" for number in range(21)]
        assert [cluster.messages("orders").lost(keys) for _ in range(2)] == [["order-20"]] * 2
        assert cluster.spawn(sys.executable, "-c", PUBLISHER, queue_type, "consume").wait() == 0
        cluster.fault("kill:leader,signal=TERM").heal()  # the node forgets what it has counted
        with pytest.raises(brokerlab.LabError, match="need not be lost: the queue has had consumers"):
            cluster.messages("orders").lost(keys)


def test_postgres_keeps_what_it_commits_if_it_waits_for_its_standby(postgres, tmp_path):
    judged = lab(tmp_path, "run", "examples/postgres/waiting-standby.toml")
    assert judged.code == 0, str(judged)
