"""A former master returns with a copy of the store that the promoted slave had when it was stopped."""

import asyncio
import shutil
from random import Random
from types import SimpleNamespace

import pytest

from lab.plans.plan import COPIED, ClusterTable
from lab.systems.rocketmq.store_copies import copy_store
from nemesis.world import LeverError, NodeState
from nodes.replication.master_slave.epoch_history import EpochHistory
from nodes.store.disk import RealDisk
from tests.unit.lab.run.operators import operator_of

OLD = "broker-a-0"
NEW = "broker-a-1"


class Supervisor:
    """Each node has a store with one file. A node that starts notes what the file holds, and appends to it."""

    def __init__(self, folder, state_of_old):
        self.folder = folder
        self.states = {OLD: state_of_old, NEW: NodeState.RUNNING}
        self.incarnations = {OLD: 1, NEW: 1}
        self.started_with = {}
        self.state, self.incarnation = self.states.get, self.incarnations.get
        for node in self.states:
            self.store(node).mkdir(parents=True)
            (self.store(node) / "log").write_text(f"log of {node}")

    def store(self, node):
        return self.folder / node / "store"

    def spec(self, node):
        return SimpleNamespace(folder=self.folder / node)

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


def pair(folder, state_of_old, returns=COPIED, promote_by="restart"):
    """Return the promotion of a pair, and its cluster."""
    operator, _, _ = operator_of(ClusterTable(returns=returns, promote_by=promote_by), state_of_old)
    cluster = operator._cluster
    cluster.supervisor = Supervisor(folder, state_of_old)
    cluster.system.store_of = cluster.supervisor.store
    return cluster.system.abilities.promotion, cluster


@pytest.mark.parametrize("state", [NodeState.DEAD, NodeState.RUNNING])
def test_both_brokers_start_from_the_same_files(tmp_path, state):
    promotion, cluster = pair(tmp_path, state)
    asyncio.run(promotion.promote(cluster, NEW, lambda: None))
    asyncio.run(cluster.supervisor.start(OLD) if state is NodeState.DEAD else promotion.demote_replaced(cluster, [OLD]))
    assert cluster.supervisor.started_with == dict.fromkeys((OLD, NEW), f"log of {NEW}")
    assert [path.name for path in (tmp_path / OLD).iterdir()] == ["store"]


def test_reconfiguring_restarts_only_a_replaced_master_that_still_runs(tmp_path):
    promotion, cluster = pair(tmp_path, NodeState.RUNNING, "as-slave", "reconfigure")
    asyncio.run(promotion.promote(cluster, NEW, lambda: None))
    asyncio.run(promotion.demote_replaced(cluster, [OLD, NEW]))
    assert list(cluster.supervisor.started_with) == [OLD]


def test_a_master_that_returns_before_the_copy_fails_the_promotion(tmp_path):
    promotion, cluster = pair(tmp_path, NodeState.DEAD)
    cluster.supervisor.terminate = lambda node, grace_s: cluster.supervisor.start(OLD)
    with pytest.raises(LeverError, match="returned before"):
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
