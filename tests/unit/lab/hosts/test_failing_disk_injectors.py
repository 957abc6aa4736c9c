"""Which faults the lab sends to a failing disk, and what its probe reports. No file system is mounted."""

import asyncio
import errno
import os
import socket
import threading
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.hosts.failing import disks
from lab.hosts.failing.disk_faults import NO_SYNC, DiskFaults
from lab.hosts.failing.fuse_mount import FuseMount
from lab.hosts.storage.disks import DiskError
from nemesis.resources.disk import DiskBehaviour
from nemesis.world import DiskFailure, DiskProbe, InjectorError

PATIENT_S = 30.0


class Layer:
    """Stands for a FUSE mount, and keeps the faults that it was sent last."""

    def __init__(self, below, front):
        self.below = below
        self.front = front
        self.faults = DiskFaults()

    def mount(self):
        self.below.mkdir(parents=True)
        self.front.mkdir()

    def go_wrong(self, faults):
        self.faults = faults
        return 0


@pytest.fixture
def failing(tmp_path, monkeypatch):
    """The disk of ``node``. Its filler is an empty file, so that no test fills a real disk."""
    monkeypatch.setattr(disks, "FuseMount", Layer)
    monkeypatch.setattr(disks, "_fill", Path.touch)
    failing = disks.FailingDisks(SimpleNamespace(run=asyncio.to_thread, view=lambda path: path))
    asyncio.run(failing.lay("node", tmp_path / "disk" / "store", tmp_path / "seen"))
    return failing


def fail(code):
    def call(*arguments, **options):
        raise OSError(code, os.strerror(code))

    return call


def test_faults_of_one_disk_add_up_and_end_separately(failing):
    async def story():
        layer = failing.layer("node")
        await failing.trouble("node", "f1", DiskFailure.FAIL_SYNCS, 9.0)
        await failing.trouble("node", "f2", DiskFailure.SLOW, 0.5)
        await failing.trouble("node", "f3", DiskFailure.SLOW, 0.2)
        assert layer.faults == DiskFaults(syncs=errno.EIO, sync_delay_s=0.5)
        await failing.mend("node", "f2")
        assert layer.faults == DiskFaults(syncs=errno.EIO, sync_delay_s=0.2)
        await failing.let_go()
        assert layer.faults == DiskFaults()

    asyncio.run(story())


def test_a_fault_returns_after_the_last_kill_that_suspended_it(failing):
    async def story():
        layer = failing.layer("node")
        await failing.trouble("node", "f1", DiskFailure.HUNG, 0.0)
        async with failing.eased("node"):
            async with failing.eased("node"):
                await failing.trouble("node", "f2", DiskFailure.FAIL_WRITES, 0.0)
            assert layer.faults == DiskFaults()
        assert layer.faults == DiskFaults(writes=errno.EIO, hold=True)

    asyncio.run(story())


def test_a_fault_that_ends_or_begins_during_a_power_cut_lets_no_sync_through(failing):
    async def story():
        layer = failing.layer("node")
        await failing.trouble("node", "f1", DiskFailure.SLOW, 0.5)
        layer.go_wrong(NO_SYNC)
        await failing.mend("node", "f1")
        await failing.trouble("node", "f2", DiskFailure.SLOW, 0.2)
        assert layer.faults == NO_SYNC
        async with failing.eased("node"):
            assert layer.faults == DiskFaults()
        assert layer.faults == DiskFaults(sync_delay_s=0.2)
        layer.go_wrong(NO_SYNC)
        await failing.let_go()
        assert layer.faults == DiskFaults()

    asyncio.run(story())


def test_a_slow_disk_with_the_longest_delay_is_not_taken_for_a_power_cut(failing):
    asyncio.run(failing.trouble("node", "f1", DiskFailure.SLOW, NO_SYNC.sync_delay_s))
    asyncio.run(failing.mend("node", "f1"))
    assert failing.layer("node").faults == DiskFaults()


def test_a_disk_stays_full_until_the_last_such_fault_ends(failing, tmp_path):
    async def story():
        for fault in ("f1", "f2"):
            await failing.trouble("node", fault, DiskFailure.FULL, 0.0)
        await failing.mend("node", "f1")
        assert sorted(os.listdir(tmp_path / "disk")) == [disks.FILLER, "store"]
        await failing.mend("node", "f2")
        assert os.listdir(tmp_path / "disk") == ["store"]

    asyncio.run(story())


def test_the_machine_is_not_filled_while_a_power_cut_has_unmounted_the_disk(failing, tmp_path):
    (tmp_path / "disk" / "store").rmdir()  # an empty mount point is left, on the machine's own disk
    with pytest.raises(InjectorError, match="cannot be filled"):
        asyncio.run(failing.trouble("node", "f1", DiskFailure.FULL, 0.0))
    assert os.listdir(tmp_path / "disk") == []


def test_a_hung_disk_is_released_although_the_file_system_below_is_shut_down(failing, monkeypatch):
    asyncio.run(failing.trouble("node", "f1", DiskFailure.HUNG, 0.0))
    with monkeypatch.context() as patch:
        patch.setattr(Path, "unlink", fail(errno.EIO))
        asyncio.run(failing.mend("node", "f1"))
    assert failing.layer("node").faults == DiskFaults()


def test_a_filler_that_cannot_be_removed_is_a_refused_healing(failing, monkeypatch):
    asyncio.run(failing.trouble("node", "f1", DiskFailure.FULL, 0.0))
    with monkeypatch.context() as patch:
        patch.setattr(Path, "unlink", fail(errno.EIO))
        with pytest.raises(InjectorError, match="stays full"):
            asyncio.run(failing.mend("node", "f1"))


@pytest.mark.parametrize(
    ("call", "code", "proven"),
    [
        (None, 0, []),
        ("write", errno.EIO, [DiskFailure.FAIL_WRITES]),
        ("fdatasync", errno.EIO, [DiskFailure.FAIL_SYNCS]),
        ("write", errno.ENOSPC, [DiskFailure.FULL, DiskFailure.FULL_NO_FUSE]),
        ("write", errno.EROFS, [DiskFailure.READ_ONLY]),
        ("write", errno.ENOTCONN, []),  # the FUSE process has ended
    ],
)
def test_a_probe_proves_only_the_failure_that_it_met(call, code, proven, failing, tmp_path, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(os, "fdatasync", lambda fd: None)
        if call:
            patch.setattr(os, call, fail(code))
        probe = asyncio.run(failing.look("node", PATIENT_S))
    assert [failure for failure in DiskFailure if DiskBehaviour(failure, PATIENT_S).shows(probe)] == proven
    assert (probe.well, os.listdir(tmp_path / "seen")) == (call is None, [])


def test_a_disk_with_fuse_is_not_filled_as_one_without(failing, tmp_path):
    with pytest.raises(InjectorError, match="mounted with FUSE"):
        asyncio.run(failing.trouble("node", "f1", DiskFailure.FULL_NO_FUSE, 0.0))
    assert os.listdir(tmp_path / "disk") == ["store"]


def test_without_fuse_both_proofs_need_the_mapped_write():
    behaviour = DiskBehaviour(DiskFailure.FULL_NO_FUSE)
    assert not behaviour.shows(DiskProbe(True, "ENOSPC", "write", refuses_mapped_write=False))
    assert not behaviour.is_over(DiskProbe(True, refuses_mapped_write=True))


def test_a_probe_that_does_not_return_proves_a_hung_disk_only(failing, monkeypatch):
    released = threading.Event()
    monkeypatch.setattr(disks, "_look", lambda path: released.wait(PATIENT_S))
    probe = asyncio.run(failing.look("node", 0))
    released.set()
    assert [failure for failure in DiskFailure if DiskBehaviour(failure).shows(probe)] == [DiskFailure.HUNG]


def test_the_filler_takes_the_last_block_although_less_is_free_than_reported(tmp_path, monkeypatch):
    ends = []

    def allocate(fd, offset, length):
        if offset + length > 93 * 4096:
            raise OSError(errno.ENOSPC, "full")
        ends.append(offset + length)

    monkeypatch.setattr(os, "fstatvfs", lambda fd: SimpleNamespace(f_bfree=100, f_frsize=4096))
    monkeypatch.setattr(os, "posix_fallocate", allocate)
    disks._fill(tmp_path / "filler")
    assert ends[-1] == 93 * 4096


@pytest.fixture
def mount(tmp_path):
    """A mount that does not wait for answers, and the server's end of its connection."""
    mount = FuseMount(tmp_path, tmp_path)
    mount._control, server = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    mount._control.setblocking(False)
    with mount._control, server:
        yield mount, server


def test_a_late_answer_does_not_confirm_the_next_command(mount):
    mount, server = mount
    with pytest.raises(DiskError):
        mount.go_wrong(DiskFaults(hold=True))
    server.send(b"1")
    with pytest.raises(DiskError):
        mount.go_wrong(DiskFaults())
    server.send(b"2")
    server.send(b"3")
    assert mount.hits() == 3


def test_a_server_that_ends_without_an_answer_has_not_applied_the_faults(mount):
    mount, server = mount
    server.shutdown(socket.SHUT_WR)
    with pytest.raises(DiskError):
        mount.go_wrong(DiskFaults(hold=True))
