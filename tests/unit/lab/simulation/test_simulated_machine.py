"""The parts of a simulation, each alone: processes, TCP and disks behave as those of the real lab do."""

import asyncio
import errno
from pathlib import Path

import pytest

from lab.errors import LabBugError
from lab.simulation.disk import ProcessDisk
from lab.simulation.hosts import SimulatedHosts
from lab.simulation.scheduler import BOOT_S, PAUSED, Scheduler
from nemesis.injectors.impairment import Impairment
from nemesis.world import DiskFailure

PORT = 7


class Recorder(asyncio.Protocol):
    """Notes what arrives and how the connection ends."""

    def __init__(self):
        self.received = b""
        self.endings = []

    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, data):
        self.received += data

    def connection_lost(self, exc):
        self.endings.append(exc)


class Machines:
    """The hosts a and b with one process on each, and a process that runs the test."""

    def __init__(self):
        self.unhandled = []
        self.scheduler = Scheduler(1)
        self.hosts = SimulatedHosts(self.scheduler, ["a", "b"], 1, self.unhandled.append)
        self.network = self.hosts.network
        self.a, self.b, self.test = (self.hosts.new_process(host, self.unhandled.append) for host in ("a", "b", ""))

    def run(self, main):
        return self.scheduler.run(self.test, main)

    def wait(self, seconds):
        self.run(asyncio.sleep(seconds))

    def connect(self):
        """Return the protocols of a connection from a to b."""
        near = Recorder()
        far = Recorder()
        self.b.create_task(self.b.create_server(lambda: far, port=PORT))
        self.a.create_task(self.a.create_connection(lambda: near, self.hosts.address("b"), PORT))
        self.wait(0.01)
        return near, far

    def cut(self, *pairs):
        self.run(self.network.cut("f1", frozenset(pairs)))

    def heal(self):
        self.run(self.network.restore("f1"))

    def disk(self):
        return ProcessDisk(self.hosts.volumes["a"], self.a, self.hosts.kernel, Path("/no/such.conf"))

    def after_power_cut(self):
        volume = self.hosts.volumes["a"]
        volume.root = volume.root.after_power_cut(lambda inode: inode.stable)
        return self.disk()


@pytest.fixture
def machines():
    made = Machines()
    yield made
    made.hosts.close()
    assert not made.unhandled


def test_an_hour_passes_at_once_and_waiting_for_ever_is_an_error(machines):
    machines.wait(3600)
    assert machines.scheduler.now == pytest.approx(BOOT_S + 3600)
    with pytest.raises(LabBugError, match="wait for ever"):
        machines.run(asyncio.Event().wait())


def test_a_program_that_polls_without_a_pause_does_not_stop_the_time(machines):
    async def poll():
        while machines.scheduler.now < BOOT_S + 0.015:  # noqa: ASYNC110 - this mistake is what is tested
            await asyncio.sleep(0)

    machines.run(poll())
    assert machines.scheduler.now < BOOT_S + 0.1


def test_a_killed_process_runs_no_finally_block_and_a_paused_one_goes_on_later(machines):
    done = []

    async def work(name):
        try:
            await asyncio.sleep(1)
        finally:
            done.append(name)

    machines.a.create_task(work("killed"))
    machines.b.create_task(work("paused"))
    machines.wait(0.5)
    machines.a.kill()
    machines.b.suspend(PAUSED)
    machines.wait(5)
    assert done == []
    machines.b.resume(PAUSED)
    machines.wait(0.001)
    assert done == ["paused"]


def test_a_task_that_fails_unnoticed_is_reported_while_its_process_runs(machines):
    async def fail():
        raise ValueError("nobody waits for this")

    machines.a.create_task(fail())
    machines.wait(1)
    assert isinstance(machines.unhandled.pop()["exception"], ValueError)


def test_bytes_keep_their_order_on_a_link_that_loses_and_reorders_packets(machines):
    near, far = machines.connect()
    machines.run(machines.network.worsen("f1", {("a", "b"): Impairment(0.02, 0.02, loss=0.3, reorder=0.3)}))
    for number in range(200):
        near.transport.write(bytes([number]))
        machines.wait(0.001)
    assert len(far.received) < 200
    machines.wait(60)
    assert far.received == bytes(range(200))


def test_what_a_cut_held_back_arrives_within_a_second_after_it(machines):
    near, far = machines.connect()
    machines.cut(("a", "b"))
    near.transport.write(b"late")
    machines.wait(30)
    machines.heal()
    assert far.received == b""
    machines.wait(1.01)
    assert far.received == b"late"


def test_a_connection_whose_acknowledgements_are_lost_stalls(machines):
    near, far = machines.connect()
    machines.cut(("b", "a"))
    for data in (b"first", b"second"):
        near.transport.write(data)
        machines.wait(1)
    assert far.received == b"first"


@pytest.mark.parametrize(("cut_s", "received"), [(0.5, b"last"), (5, b"")])
def test_the_kernel_sends_for_a_killed_process_only_for_a_while(machines, cut_s, received):
    near, far = machines.connect()
    machines.cut(("a", "b"), ("b", "a"))
    near.transport.write(b"last")
    machines.a.kill()
    machines.wait(cut_s)
    machines.heal()
    machines.wait(2)
    assert (far.received, far.endings) == (received, [None] if received else [])


def test_whoever_writes_to_a_connection_that_is_gone_gets_a_reset(machines):
    _, far = machines.connect()
    machines.cut(("a", "b"), ("b", "a"))
    machines.a.kill()
    machines.wait(5)
    machines.heal()
    far.transport.write(b"anybody?")
    machines.wait(0.01)
    assert [type(error) for error in far.endings] == [ConnectionResetError]


def test_a_power_cut_keeps_exactly_what_was_synced(machines):
    disk = machines.disk()
    kept = disk.open("/kept", create=True)
    disk.fsync_dir("/")
    disk.open("/nameless", create=True).fsync()
    kept.pwrite(0, b"before")
    machines.a.create_task(disk.sync_async([kept], []))
    machines.wait(0.0001)
    kept.pwrite(6, b" during")
    machines.wait(1)
    disk = machines.after_power_cut()
    assert (disk.listdir("/"), disk.read_bytes("/kept")) == (["kept"], b"before")


def test_a_power_cut_removes_the_folders_that_were_not_synced(machines):
    disk = machines.disk()
    disk.makedirs("/kept/below")
    disk.makedirs("/kept/below/lost", durable=False)
    disk.makedirs("/lost", durable=False)
    disk = machines.after_power_cut()
    assert [disk.listdir(path) for path in ("/", "/kept", "/kept/below")] == [["kept"], ["below"], []]


@pytest.mark.parametrize(
    ("failure", "code"),
    [
        (DiskFailure.FAIL_WRITES, errno.EIO),
        (DiskFailure.FAIL_SYNCS, errno.EIO),
        (DiskFailure.FULL, errno.ENOSPC),
        (DiskFailure.READ_ONLY, errno.EROFS),
    ],
)
def test_a_failing_disk_refuses_and_keeps_the_old_content(machines, failure, code):
    disk = machines.disk()
    disk.replace_atomically("/table", b"old")
    disk.volume.failures["f1"] = (failure, 0.0)
    with pytest.raises(OSError, match="table") as raised:
        disk.replace_atomically("/table", b"new")
    assert raised.value.errno == code
    assert machines.after_power_cut().read_bytes("/table") == b"old"


def test_nothing_leaves_a_process_after_a_write_to_a_hung_disk(machines):
    near, far = machines.connect()
    disk = machines.disk()
    file = disk.open("/log", create=True)
    disk.volume.failures["f1"] = (DiskFailure.HUNG, 0.0)
    machines.a.call_soon(lambda: (file.pwrite(0, b"x"), near.transport.write(b"stored")))
    machines.wait(10)
    assert far.received == b""
    disk.volume.failures.clear()
    disk.volume.changed()
    machines.wait(0.01)
    assert far.received == b"stored"
