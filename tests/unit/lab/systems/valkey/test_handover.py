"""A transfer has the Sentinels promote its target, never by the plain command alone, and restores the priority."""

from unittest import mock

import pytest
import redis

from lab.systems.valkey.handover import PRIORITY, fail_over_to

ADDRESS = ("10.0.0.2", 6379)
PLAIN = ("SENTINEL", "FAILOVER", "lab")


def servers(priority="100", refusals=()):
    """Return a Sentinel, a master and a replica as the attributes of one mock, which keeps the order of all calls."""
    cluster = mock.Mock()
    cluster.replica.config_get.return_value = {PRIORITY: priority}
    cluster.replica.info.return_value = {"role": "master"}
    seen = ([{"ip": ADDRESS[0], "port": ADDRESS[1], "slave-priority": value}] for value in (100, 1))
    cluster.sentinel.sentinel_slaves.side_effect = seen
    cluster.sentinel.execute_command.side_effect = [*map(redis.ResponseError, refusals), "OK"]
    return cluster


def transfer(cluster):
    fail_over_to(cluster.sentinel, "lab", cluster.master, cluster.replica, ADDRESS)


def test_the_failover_begins_when_the_sentinel_has_seen_the_priority():
    transfer(cluster := servers())
    asked = [mock.call.sentinel_slaves("lab")] * 2
    assert cluster.sentinel.mock_calls == [*asked, mock.call.execute_command(*PLAIN, "COORDINATED")]
    assert cluster.replica.config_set.mock_calls == [mock.call(PRIORITY, "1"), mock.call(PRIORITY, "100")]
    assert cluster.master.mock_calls == []


def test_an_older_master_is_paused_until_it_is_a_replica():
    transfer(cluster := servers(refusals=["wrong number of arguments"]))
    steps = [name for name, arguments, _ in cluster.mock_calls if name.startswith("master") or arguments == PLAIN]
    assert steps == [
        "master.client_pause",
        "sentinel.execute_command",
        "master.execute_command",
        "master.client_unpause",
    ]


def test_a_refused_failover_restores_the_priority():
    with pytest.raises(redis.ResponseError):
        transfer(cluster := servers(refusals=["NOGOODSLAVE"]))
    cluster.replica.config_set.assert_called_with(PRIORITY, "100")


def test_a_replica_that_must_not_be_promoted_is_not():
    with pytest.raises(RuntimeError, match="promote no replica"):
        transfer(servers(priority="0"))
