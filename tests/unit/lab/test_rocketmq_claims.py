"""A recording of RocketMQ is explained in the same way with its claims and, as earlier releases wrote it, without."""

from types import SimpleNamespace

import msgspec
import pytest

from checkers.explanation.responsible_settings import responsible_settings
from checkers.history.meta import parse_meta
from lab.plans.planfile import build_plan
from lab.plans.topology import topology_of
from lab.systems.rocketmq.claims import claims_of
from lab.systems.rocketmq.description import description

NODES = SimpleNamespace(not_applicable={}, patience=SimpleNamespace(start_s=60.0))
CLUSTERS = [
    *({"mode": mode} for mode in ("master-slave", "dledger")),
    {"replicas": 3, "promote_as": "same"},
    {"replicas": 1, "promote_as": "SYNC_MASTER"},
    {"system": "rocketmq", "version": "4.9.7"},
    *({"system": "rocketmq", "version": "5.3.3", "mode": mode} for mode in ("master-slave", "dledger", "controller")),
]
SETTINGS = [
    {},
    {"master": {"brokerRole": "SYNC_MASTER"}},
    {"broker": {"flushDiskType": "SYNC_FLUSH", "inSyncReplicas": 2}},
    {"broker": {"transientStorePoolEnable": True, "flushDiskType": "ASYNC_FLUSH"}},
    {"broker": {"allAckInSyncStateSet": True}},
    {"namesrv": {"enableElectUncleanMaster": True}},
    {"load": {"wait_store_msg_ok": False}},
    {"master": {"brokerRole": "SYNC_MASTER", "enableAutoInSyncReplicas": True, "enableSlaveActingMaster": True}},
]


@pytest.mark.parametrize("cluster", CLUSTERS, ids=str)
def test_the_claims_agree_with_the_translation_of_older_recordings(cluster):
    for tables in SETTINGS:
        plan = build_plan({"cluster": cluster, **tables}, "test")
        system = f"{plan.cluster.system} {plan.cluster.version}".strip()
        fields = description(plan, topology_of(plan), NODES) | {"system": system}
        older, newer = parse_meta(fields), parse_meta(fields | {"claims": msgspec.to_builtins(claims_of(plan))})
        assert newer.abilities == older.abilities
        assert newer.elects("broker-a") == older.elects("broker-a")
        for is_promoted in (False, True):
            told = [responsible_settings(m, m.groups["broker-a"], is_promoted=is_promoted) for m in (newer, older)]
            assert told[0] == told[1], tables
