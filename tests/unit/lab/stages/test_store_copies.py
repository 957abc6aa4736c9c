"""The failover of a pair by hand: the order of its steps, and the copy of the promoted slave's store."""

import asyncio
import shutil
from random import Random

import pytest
from msgspec.structs import replace

from lab.plan.plan import COPIED, ClusterTable
from lab.systems.rocketmq.store_copies import copy_store
from nemesis.world import InjectorError, NodeState
from nodes.replication.master_slave.epoch_history import EpochHistory
from nodes.store.disk import RealDisk
from tests.unit.lab.stages.operators import operator_of

OLD = "broker-a-0"
NEW = "broker-a-1"
SPARE = "broker-a-2"
OFFSETS = "config/consumerOffset.json"


class Supervisor:
    """Each node has a store with one file. A node that starts notes what the file holds, and appends to it."""

    def __init__(self, folder, state_of_old):
        self.folder = folder
        self.states = {OLD: state_of_old, NEW: NodeState.RUNNING, SPARE: NodeState.ABSENT}
        self.incarnations = {OLD: 1, NEW: 1, SPARE: 0}
        self.started_with = {}
        self.state, self.incarnation = self.states.get, self.incarnations.get
        for node in (NEW,) if state_of_old is NodeState.DESTROYED else (OLD, NEW):
            (self.store(node) / "config").mkdir(parents=True)
            (self.store(node) / OFFSETS).write_text('{"offsetTable":{"orders@billing":{0:7}}}')
            (self.store(node) / "log").write_text(f"log of {node}")

    def store(self, node):
        return self.folder / node / "store"

    def declare(self, spec):
        pass

    async def terminate(self, node, grace_s):
        self.states[node] = NodeState.DEAD
        return "stopped"

    async def delete_store(self, node):
        assert self.states[node] is NodeState.DEAD
        shutil.rmtree(self.store(node))
        return "deleted"

    async def start(self, node):
        self.states[node] = NodeState.RUNNING
        self.incarnations[node] += 1
        self.started_with[node] = (self.store(node) / "log").read_text()
        (self.store(node) / "log").write_text(f"{self.started_with[node]}, and more")
        return "started"


def pair(folder, state_of_old, returns=COPIED, promote_by="restart", is_lost=False, **keys):
    """Return the promotion of a pair, and its cluster, which notes the nodes' states at each restart of consumers."""
    operator, _, system = operator_of(ClusterTable(returns=returns, promote_by=promote_by, spares=1), state_of_old)
    system.parts[SPARE] = system.parts[NEW]
    cluster = operator._cluster
    cluster.supervisor = Supervisor(folder, state_of_old)
    cluster.system.store_of = cluster.supervisor.store
    gone = (NodeState.ABSENT, NodeState.DESTROYED)
    cluster.members = lambda group: [node for node, state in cluster.supervisor.states.items() if state not in gone]
    cluster.is_lost = lambda node: is_lost
    cluster.restarts = []

    async def restart_consumers():
        cluster.restarts.append([cluster.supervisor.state(node) for node in (OLD, NEW)])

    cluster.restart_consumers = restart_consumers
    promotion = cluster.system.abilities.promotion
    promotion._plan = replace(cluster.plan, cluster=replace(cluster.plan.cluster, **keys))
    return promotion, cluster


@pytest.mark.parametrize("state", [NodeState.DEAD, NodeState.DESTROYED, NodeState.RUNNING, NodeState.PAUSED])
def test_both_brokers_start_from_the_same_files(tmp_path, state):
    promotion, cluster = pair(tmp_path, state)
    asyncio.run(promotion.promote(cluster, NEW, lambda: None))
    if state in (NodeState.DEAD, NodeState.DESTROYED):  # the healing of its fault
        asyncio.run(cluster.supervisor.start(OLD))
    assert cluster.supervisor.started_with == dict.fromkeys((OLD, NEW), f"log of {NEW}")


def test_a_second_slave_is_stopped_and_gets_the_copy_too(tmp_path):
    promotion, cluster = pair(tmp_path, NodeState.DEAD)
    cluster.supervisor.store(SPARE).mkdir(parents=True)
    cluster.supervisor.states[SPARE] = NodeState.RUNNING
    asyncio.run(promotion.promote(cluster, NEW, lambda: None))
    assert cluster.supervisor.started_with == dict.fromkeys((SPARE, NEW), f"log of {NEW}")


def test_the_copy_for_a_master_that_is_lost_goes_to_its_spare(tmp_path):
    promotion, cluster = pair(tmp_path, NodeState.DESTROYED, is_lost=True)
    asyncio.run(promotion.promote(cluster, NEW, lambda: None))
    asyncio.run(cluster.supervisor.start(SPARE))
    assert cluster.supervisor.started_with == dict.fromkeys((SPARE, NEW), f"log of {NEW}")
    assert not cluster.supervisor.store(OLD).exists()


@pytest.mark.parametrize(
    ("keys", "is_done"),
    [({"system": "rocketmq"}, True), ({"system": "rocketmq", "lowers_offsets": False}, False), ({}, False)],
)
def test_consumers_and_both_stores_lose_offsets_beyond_the_slave_while_no_broker_runs(tmp_path, keys, is_done):
    promotion, cluster = pair(tmp_path, NodeState.RUNNING, **keys)
    asyncio.run(promotion.promote(cluster, NEW, lambda: None))
    assert cluster.restarts == ([[NodeState.DEAD, NodeState.DEAD]] if is_done else [])
    for node in (OLD, NEW):
        assert ("{0:0}" if is_done else "{0:7}") in (cluster.supervisor.store(node) / OFFSETS).read_text()


def test_reconfiguring_restarts_only_a_replaced_master_that_still_runs(tmp_path):
    promotion, cluster = pair(tmp_path, NodeState.RUNNING, "as-slave", "reconfigure")
    asyncio.run(promotion.promote(cluster, NEW, lambda: None))
    asyncio.run(promotion.demote_replaced(cluster, [OLD, NEW]))
    assert list(cluster.supervisor.started_with) == [OLD]


def test_a_master_that_returns_before_the_copy_fails_the_promotion(tmp_path):
    promotion, cluster = pair(tmp_path, NodeState.DEAD)
    cluster.supervisor.terminate = lambda node, grace_s: cluster.supervisor.start(OLD)
    with pytest.raises(InjectorError, match="returned before"):
        asyncio.run(promotion.promote(cluster, NEW, lambda: None))


def test_the_copy_of_one_of_our_stores_has_its_epochs_and_another_id(tmp_path):
    def epochs_of(store):
        path = tmp_path / store / "config" / "epochs.json"
        return EpochHistory.open(RealDisk(), str(path), log_begin=0, log_end=100, rng=Random(1))

    (tmp_path / "store" / "config").mkdir(parents=True)
    original = epochs_of("store")
    copy_store(tmp_path / "store", tmp_path / "copy")
    assert epochs_of("copy").table == original.table
    assert epochs_of("copy").store_id != original.store_id


def test_a_copy_has_the_same_bytes_and_keeps_the_holes(tmp_path):
    (tmp_path / "store" / "commitlog").mkdir(parents=True)
    original, copy = (tmp_path / name / "commitlog" / "0" for name in ("store", "copy"))
    with original.open("wb") as file:
        file.write(b"first")
        file.seek(1 << 20)
        file.write(b"second")
        file.truncate(1 << 22)
    copy_store(tmp_path / "store", tmp_path / "copy")
    assert copy.read_bytes() == original.read_bytes()
    assert copy.stat().st_blocks <= original.stat().st_blocks
