"""Mirrored queues on real servers, beside the quorum queues that the lab advises."""

import sys

import pytest

import brokerlab
from tests.live.judged import lab
from tests.live.rabbitmq_publisher import PUBLISHER
from tests.servers import server_or_skip

pytestmark = [pytest.mark.live("private-mounts"), pytest.mark.thorough]


@pytest.fixture(autouse=True)
def _server():
    server_or_skip("rabbitmq", "3.13.7")


def test_autoheal_loses_confirmed_messages_and_the_advised_quorum_queue_none(tmp_path):
    mirrored = lab(tmp_path, "run", "rabbitmq-autoheal")
    causes = mirrored.verdict["causes"]
    assert (mirrored.code, {cause["name"] for cause in causes}) == (1, {"split-brain"}), str(mirrored)
    assert causes[0]["settings"] == {"topic.x-queue-type": "quorum"}
    advised = lab(tmp_path, "run", "rabbitmq-autoheal", "--set", "topic.x-queue-type=quorum")
    assert advised.code == 0, str(advised)


def test_a_mirror_has_the_messages_of_an_ordinary_publisher(tmp_path):
    options = {"system": "rabbitmq", "mode": "mirrored", "replicas": 2, "topics": ["orders"]}
    with brokerlab.cluster(**options, out=tmp_path) as cluster:
        assert cluster.spawn(sys.executable, "-c", PUBLISHER, "classic").wait() == 0
        published = [f"order-{number}" for number in range(20)]
        with cluster.fault("kill:leader"):
            assert cluster.messages("orders").lost(published) == []
        assert cluster.messages("orders").lost([*published, "order-20"]) == ["order-20"]
