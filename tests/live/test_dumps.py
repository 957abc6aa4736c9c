"""A cluster with unusual settings is dumped with the commands of the manual, and the dump gives the same claims."""

import msgspec
import pytest

from lab.advice.discovery.reading import read_configuration
from lab.plan.mistakes import ParsedToml
from lab.plan.planfile import tables_text
from lab.stages.checking.checked_plan import check_tables
from lab.systems.registry import driver_of
from tests.live.dumped_clusters import dumped

pytestmark = [pytest.mark.live("private-mounts"), pytest.mark.thorough]

CLUSTERS = {
    "nats": {
        "cluster": {"system": "nats", "version": "2.10.22", "replicas": 5},
        "broker": {"sync_interval": "always", "ping_interval": "7s"},
        "topic": {"num_replicas": 4, "max_age": "36h", "discard": "new"},
    },
    "valkey": {
        "cluster": {"system": "valkey", "version": "9.1.0", "replicas": 4, "roles": {"sentinel": 5}},
        "broker": {
            "appendfsync": "always",
            "save": "77 7",
            "min-replicas-to-write": 2,
            "min-replicas-max-lag": 4,
            "replica-priority": "100,20,0,50",
            "maxmemory": "300mb",
            "maxmemory-policy": "allkeys-lru",
            "quorum": 4,
            "down-after-milliseconds": 3500,
        },
    },
    "rabbitmq": {
        "cluster": {"system": "rabbitmq", "version": "4.2.5", "replicas": 3},
        "broker": {"net_ticktime": 24, "cluster_partition_handling": "autoheal", "consumer_timeout": 420000},
        "topic": {"x-quorum-initial-group-size": 2, "x-max-length": 70000, "x-overflow": "reject-publish"},
    },
    "kafka": {
        "cluster": {"system": "kafka", "version": "4.1.0", "replicas": 2, "roles": {"controller": 1}},
        "broker": {"replica.lag.time.max.ms": 12000, "eligible.leader.replicas.version": 0},
        "role": {
            "broker": {"min.insync.replicas": 2},
            "controller": {"broker.session.timeout.ms": 14000, "unclean.leader.election.enable": "true"},
        },
        "topic": {"replicas": 2, "flush.messages": 1, "retention.ms": 7200000},
    },
    "rocketmq": {
        "cluster": {"system": "rocketmq", "version": "5.3.3", "mode": "controller", "replicas": 2, "namesrvs": 1},
        "broker": {
            "allAckInSyncStateSet": "true",
            "flushDiskType": "SYNC_FLUSH",
            "haMaxTimeSlaveNotCatchup": 9000,
            "fileReservedTime": 5,
            "timerWheelEnable": "false",
        },
        "namesrv": {"enableElectUncleanMaster": "true"},
    },
    "rocketmq-4": {
        "cluster": {"system": "rocketmq", "version": "4.9.7", "mode": "master-slave", "replicas": 2, "namesrvs": 1}
        | {"promote_by": "restart"},
        "broker": {"flushDiskType": "SYNC_FLUSH", "slaveReadEnable": "true", "fileReservedTime": 5},
        "master": {"brokerRole": "SYNC_MASTER"},
    },
}


def claims_of(configuration):
    plan = check_tables(configuration.tables, ParsedToml(configuration.name)).plan
    return msgspec.to_builtins(driver_of(plan).claims(plan))


def assert_same_cluster(folder):
    started = read_configuration(folder / "plan.toml")
    read = read_configuration(folder / "dump")
    cluster = started.tables["cluster"]
    assert {key: read.tables["cluster"].get(key) for key in cluster} == cluster
    assert claims_of(read) == claims_of(started)
    assert claims_of(read) != claims_of(read_configuration(None, system=cluster["system"], version=cluster["version"]))


@pytest.mark.parametrize("name", CLUSTERS)
def test_the_dump_gives_the_claims_of_the_running_cluster(name, tmp_path):
    with dumped(CLUSTERS[name], tmp_path) as operator:
        assert_same_cluster(tmp_path)
    (tmp_path / "read.toml").write_text(tables_text(read_configuration(operator.dump).tables))
    operator.lab("up", str(tmp_path / "read.toml"))  # the servers accept all that was taken from the dump
    operator.lab("down")
