"""The canary files that prove a power cut, and the state of a disk after a cut that failed. No disk is mounted."""

import asyncio
import contextlib
import errno
from types import SimpleNamespace

import pytest

from lab.hosts.failing.disk_faults import NO_SYNC, DiskFaults
from lab.hosts.failing.fuse_mount import FuseMount
from lab.hosts.storage import power_cuts
from lab.hosts.storage.power_cuts import PowerCuts
from nemesis.injectors.disk_injectors import SYNCED, UNSYNCED
from nemesis.world import InjectorError, Tail


class Node:
    """Stands for the supervisor and the FUSE mount of one node."""

    def __init__(self):
        self.runs = True
        self.faults = DiskFaults()

    def pid(self, node):
        return 7

    def running_pids(self):
        return {"node": 7} if self.runs else {}

    def go_wrong(self, faults):
        self.faults = faults

    @contextlib.asynccontextmanager
    async def eased(self, node):
        self.faults = DiskFaults()
        yield

    async def kill_between(self, node, fault_id, before, after):
        before()
        self.runs = False
        after()


@pytest.fixture
def node():
    return Node()


@pytest.fixture
def power(node, tmp_path, monkeypatch):
    monkeypatch.setattr(power_cuts.os, "fsync", lambda fd: None)
    disk = SimpleNamespace(mountpoint=tmp_path, image=tmp_path / "image")
    disks = SimpleNamespace(disk={"node": disk}.__getitem__)
    power = PowerCuts(SimpleNamespace(run=asyncio.to_thread), disks, node, lambda name: node)
    asyncio.run(power.plug_in("node"))
    return power


def kept(power):
    canaries = asyncio.run(power.canaries("node"))
    return canaries.synced, canaries.unsynced


def fail(*arguments):
    raise OSError(errno.ENOSPC, "No space left on device")


@pytest.mark.parametrize(
    ("left", "canaries"),
    [
        pytest.param({}, (True, True), id="the cut did nothing"),
        pytest.param({UNSYNCED: None}, (True, False), id="the unsynced name is lost"),
        pytest.param({UNSYNCED: b""}, (True, False), id="the unsynced content is lost"),
        pytest.param({UNSYNCED: None, SYNCED: None}, (False, False), id="the disk is not mounted"),
        pytest.param({UNSYNCED: None, SYNCED: bytes(13)}, (False, False), id="synced content is lost"),
    ],
)
def test_canaries_are_judged_by_their_content(left, canaries, power, tmp_path):
    asyncio.run(power.arm("node"))
    for name, content in left.items():
        (tmp_path / name).unlink()
        if content is not None:
            (tmp_path / name).write_bytes(content)
    assert kept(power) == canaries


def test_an_unsynced_canary_that_cannot_be_read_is_not_taken_for_lost(power, monkeypatch):
    def read_file(path):
        if path.name == UNSYNCED:
            raise OSError(errno.EMFILE, "Too many open files")
        return path.read_text()

    asyncio.run(power.arm("node"))
    monkeypatch.setattr(power_cuts, "read_file", read_file)
    assert kept(power) == (True, True)


def test_a_cut_that_was_never_armed_is_not_proven(power):
    assert kept(power) != (True, False)


def test_a_second_cut_of_a_dead_node_keeps_the_proof_of_the_first(power, node, tmp_path):
    asyncio.run(power.arm("node"))
    (tmp_path / UNSYNCED).unlink()
    node.runs = False
    asyncio.run(power.arm("node", Tail.TORN))
    assert (kept(power), node.faults) == ((True, False), DiskFaults())


def test_syncs_are_held_back_from_the_arming_on_only_for_a_damaged_tail(power, node):
    asyncio.run(power.arm("node"))
    assert node.faults == DiskFaults()
    asyncio.run(power.arm("node", Tail.TORN))
    assert node.faults == NO_SYNC


def test_syncs_return_again_if_the_canary_cannot_be_written(power, node, monkeypatch):
    """That happens on a full disk. Nothing else would end the delay, and the node would be blamed for its stall."""
    monkeypatch.setattr(power_cuts, "_arm", fail)
    with pytest.raises(InjectorError, match="No space left"):
        asyncio.run(power.arm("node", Tail.TORN))
    assert node.faults == DiskFaults()


def test_no_sync_returns_during_the_shutdown_and_a_failed_shutdown_is_refused(power, node, monkeypatch):
    during = []
    monkeypatch.setattr(power_cuts, "_shut_down", lambda folder: fail(during.append(node.faults)))
    with pytest.raises(InjectorError, match="cannot be cut"):
        asyncio.run(power.lose_power("node", "f1"))
    assert (during, node.faults, node.runs) == ([NO_SYNC], DiskFaults(), True)


@pytest.mark.parametrize("step", [PowerCuts.arm, PowerCuts.hold_syncs])
@pytest.mark.parametrize(
    ("passes_syncfs", "caller", "is_refused"), [(False, "node", True), (False, "other", False), (True, "node", False)]
)
def test_a_cut_is_refused_if_the_nodes_syncfs_had_no_effect(power, node, step, passes_syncfs, caller, is_refused):
    mount = FuseMount(power.place("node"), power.place("node"))
    mount.passes_syncfs = passes_syncfs
    power._layer = {"node": mount}.get
    node.file_gate = SimpleNamespace(syncfs_callers={caller})
    with pytest.raises(InjectorError, match="syncfs") if is_refused else contextlib.nullcontext():
        asyncio.run(step(power, "node"))


@pytest.mark.parametrize("may_call_syncfs", [True, False])
def test_without_a_filter_a_cut_is_refused_for_servers_that_may_call_syncfs(power, node, may_call_syncfs):
    mount = FuseMount(power.place("node"), power.place("node"))
    power._layer = {"node": mount}.get
    power.may_call_syncfs = may_call_syncfs
    node.file_gate = None
    with pytest.raises(InjectorError, match="file-filter") if may_call_syncfs else contextlib.nullcontext():
        asyncio.run(power.arm("node"))
