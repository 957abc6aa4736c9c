"""A member of a group stops in order, or refuses to start in words, whatever has happened to its disk."""

import errno
from pathlib import Path

import pytest

from nodes.broker.broker import StartRefused
from nodes.remoting.codes import RequestCode
from nodes.replication.dledger.state import GroupFiles
from nodes.replication.raft.persistent import HardState, Snapshot
from nodes.store.disk import RealDisk
from tests.unit.nodes.broker_support import until
from tests.unit.nodes.group_steps import run
from tests.unit.nodes.group_support import group


def test_a_member_whose_store_has_failed_stops_in_order(tmp_path: Path) -> None:
    async def story() -> None:
        async with group(tmp_path) as cluster:
            leader = await cluster.leader()
            await cluster.send_ok(b"x")
            assert (await cluster.nodes[leader].ask(RequestCode.DELETE_TOPIC_IN_BROKER, {"topic": "T"})).code == 0
            await cluster.agree()
            for name in list(cluster.nodes):
                store = cluster.nodes[name].broker.store
                await until(lambda store=store: store.queue_bounds("T", 0) == (1, 1), "the deletion is applied")
                store._fail("sync", OSError(5, "Input/output error"))
                await cluster.stop(name)

    run(story())


class FullDisk(RealDisk):
    """A disk on which no cut of the log can be noted."""

    def replace_atomically(self, path: str, data: bytes) -> None:
        if path.endswith("cut.json"):
            raise OSError(errno.ENOSPC, "No space left on device", path)
        super().replace_atomically(path, data)


def test_a_snapshot_that_cannot_begin_again_on_a_full_disk_refuses_the_start_by_name(tmp_path: Path) -> None:
    async def story() -> None:
        async with group(tmp_path, 1) as cluster:
            await cluster.leader()
            await cluster.send_ok(b"x")
            await cluster.stop("n0")
            config = cluster.config("n0")
            files = GroupFiles(RealDisk(), config.store_path_root_dir, config.dledger_group, "n0")
            files.save_state(HardState(5))
            files.save_head(Snapshot(1 << 20))
            cluster.disks["n0"] = FullDisk()
            with pytest.raises(StartRefused, match="No space left"):
                await cluster.start("n0")

    run(story())
