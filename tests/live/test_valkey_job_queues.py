"""Valkey's lists and its replicas without Sentinels, on real hosts."""

import sys

import pytest

import brokerlab
from lab.errors import UnprovenError
from tests.servers import server_or_skip

pytestmark = [pytest.mark.live, pytest.mark.thorough]

# A script hides the pop from the connection, and a restart makes the server forget that it has counted it.
WORKER = """
import os, redis
server = redis.Redis.from_url(os.environ["REDIS_URL"])
print("billed", server.eval("return redis.call('RPOP', 'jobs')", 0).decode())
"""


def test_a_missing_job_is_lost_only_if_no_worker_can_have_taken_it(tmp_path):
    server_or_skip("valkey")
    settings = {"receive": "brpop", "wait": 1, "appendfsync": "always"}
    shape = {"system": "valkey", "mode": "no-sentinel", "replicas": 2}
    with brokerlab.cluster(**shape, settings=settings, topics=["jobs"], out=tmp_path) as cluster:
        for job in ("first", "second"):
            cluster.producer().send("jobs", job)
        assert cluster.spawn(sys.executable, "-c", WORKER, handled=r"billed (\S+)").wait() == 0
        cluster.fault("kill:all").heal()
        assert cluster.messages("jobs").lost(["first", "second"]) == []
        with pytest.raises(UnprovenError, match="RPOP"):
            cluster.messages("jobs").lost(["second", "never-sent"])

        cluster.reset()
        cluster.producer().send("jobs", "third")
        kill = cluster.fault("kill:leader")
        cluster.fault("promote:follower")
        kill.heal()
        assert cluster.messages("jobs").lost(["third", "never-sent"]) == ["never-sent"]
        assert cluster.nodes() == {"broker-a-0": "slave", "broker-a-1": "master"}
