"""Parts of a cluster that need no namespace: rule listings, sampling, cgroup files, the cleanup process, the parent
thread."""

import asyncio
import contextlib
import gc
import json
import mmap
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path
from types import SimpleNamespace
from typing import cast

import pytest

from lab.hosts.cleanup_process import CleanupProcess
from lab.hosts.containers import engines
from lab.hosts.kernel.cgroups import Cgroup
from lab.hosts.kernel.parent_thread import ParentThread
from lab.hosts.networking.hosts import Hosts
from lab.hosts.privileges import userns
from lab.hosts.privileges.userns import ensure
from lab.hosts.processes import limits
from lab.hosts.processes.sampling import Sampler
from lab.hosts.processes.supervisor import Supervisor, is_explained
from lab.hosts.storage import disks
from lab.infrastructure import NodeSpec
from lab.stages.journaling.lab_journal import SAMPLES_KEPT, thinned
from nemesis.world import InjectorError, Share

SLEEPER = [sys.executable, "-I", "-S", "-c", "import time; time.sleep(3600)"]
WAIT_S = 30.0


def test_samples_are_one_json_line_for_each_running_node(tmp_path: Path) -> None:
    path = tmp_path / "metrics.jsonl"

    async def story() -> None:
        running = {"node-1": os.getpid(), "node-2": 2**22 + 1}
        sampler = Sampler(lambda: running, path, interval_s=0.01)
        sampler.start()
        for _ in range(int(WAIT_S / 0.005)):
            if path.exists() and len(path.read_text().splitlines()) >= 3:
                break
            await asyncio.sleep(0.005)
        await sampler.stop()
        await sampler.stop()

    asyncio.run(story())
    rows = [json.loads(line) for line in path.read_text().splitlines()]
    assert {row["node"] for row in rows} == {"node-1"}  # the other does not exist
    assert all(row["rss"] > row["private"] > 1_000_000 and row["cpu_s"] > 0 and row["files"] > 2 for row in rows)
    assert [row["t_ns"] for row in rows] == sorted(row["t_ns"] for row in rows)


@pytest.mark.slow
def test_files_of_a_store_are_told_from_descriptors_that_leak(tmp_path: Path) -> None:
    sampler = Sampler(lambda: {"node-1": os.getpid()}, tmp_path / "metrics.jsonl")

    def opened() -> tuple[int, int]:
        (row,) = sampler.sample()
        return int(str(row["files"])), int(str(row["unstored"]))

    gc.collect()  # what earlier tests left open is not to be closed meanwhile
    with contextlib.ExitStack() as kept:
        files, unstored = opened()
        for name in ("1.log", "2.log"):
            kept.enter_context((tmp_path / name).open("w"))
        assert opened() == (files + 2, unstored)
        kept.enter_context((tmp_path / "1.log").open("a"))
        kept.enter_context(open(os.devnull))
        assert opened() == (files + 4, unstored + 2)
        with socket.socket():
            assert opened() == (files + 5, unstored + 2)
        (tmp_path / "2.log").unlink()
        assert opened() == (files + 4, unstored + 3)


def test_memory_that_could_be_shared_is_the_node_s_own(tmp_path: Path) -> None:
    """An unnamed map; the pages of a mapped file are the file's."""
    sampler = Sampler(lambda: {"node-1": os.getpid()}, tmp_path / "metrics.jsonl")

    def private() -> int:
        (row,) = sampler.sample()
        return int(str(row["private"]))

    size = 16 << 20
    (tmp_path / "log").write_bytes(bytes(size))
    before = private()
    with (tmp_path / "log").open("rb") as file, mmap.mmap(file.fileno(), size, access=mmap.ACCESS_READ) as mapped:
        assert not any(mapped[::4096])
        assert private() < before + size // 2
    with mmap.mmap(-1, size) as unnamed:
        unnamed.write(bytes(size))
        assert private() > before + size // 2


def test_a_cgroup_speaks_the_kernel_s_files(tmp_path: Path) -> None:
    cgroup = Cgroup(tmp_path / "group")
    cgroup.create()
    cgroup.create()
    cgroup.add(42)
    assert cgroup.pids() == [42]
    cgroup.freeze(True)
    assert (cgroup.folder / "cgroup.freeze").read_text() == "1"
    for frozen in (True, False):
        (cgroup.folder / "cgroup.events").write_text(f"populated 1\nfrozen {int(frozen)}\n")
        assert cgroup.frozen() is frozen
    cgroup.kill()
    assert (cgroup.folder / "cgroup.kill").read_text() == "1"
    assert not cgroup.remove(wait_s=0.01)  # not empty
    for file in cgroup.folder.iterdir():
        file.unlink()
    assert cgroup.remove(wait_s=0.01)
    assert cgroup.remove(wait_s=0.01)


def test_a_cgroup_tells_how_long_nothing_in_it_had_a_cpu(tmp_path: Path) -> None:
    """The value comes from the kernel's file; without the file it is unknown."""
    cgroup = Cgroup(tmp_path)
    assert cgroup.starved_ns() is None
    file = tmp_path / "cpu.pressure"
    some_line = "some avg10=98.40 avg60=90.73 avg300=40.86 total=155773126\n"
    file.write_text(some_line)
    assert cgroup.starved_ns() is None
    file.write_text(some_line + "full avg10=92.33 avg60=85.23 avg300=38.43 total=146553766\n")
    assert cgroup.starved_ns() == 146_553_766_000


@pytest.mark.parametrize("share", [0.01, 0.03, 0.1, 1.0])
def test_a_starved_node_gets_the_share_that_was_asked_for(share, tmp_path):
    """The kernel gives nobody less than a millisecond in a period."""
    (tmp_path / "broker").mkdir()
    node_limits = limits.Limits(SimpleNamespace(cgroups=SimpleNamespace(folder=tmp_path, has_limits=True)))
    asyncio.run(node_limits.limit("broker", Share(cpu=share)))
    quota, period = map(int, next(tmp_path.glob("*/cpu.max")).read_text().split())
    assert quota >= 1_000
    assert quota / period == pytest.approx(share, rel=0.01)


def test_the_cpu_probe_leaves_out_what_its_loop_used_before_it_was_limited(tmp_path, monkeypatch):
    """Moving a process into a cgroup takes the kernel tens of milliseconds, in which the loop has a whole CPU."""
    folder = tmp_path / "broker"
    folder.mkdir()
    (folder / "cpu.stat").write_text("usage_usec 0\n")
    monkeypatch.setattr(Cgroup, "add", lambda _cgroup, _pid: (folder / "cpu.stat").write_text("usage_usec 50000\n"))
    monkeypatch.setattr(limits, "LOOK_S", 0.001)
    node_limits = limits.Limits(SimpleNamespace(cgroups=SimpleNamespace(folder=tmp_path, has_limits=True)))
    asyncio.run(node_limits.limit("broker", Share(cpu=0.1)))
    assert asyncio.run(node_limits.look("broker")).cpu == 0


def test_the_cleanup_process_waits_for_nodes_that_die_slowly(tmp_path: Path) -> None:
    """The lab was killed. A folder stands in for a cgroup: it can be removed once nothing is in it any more."""
    cleanup_process = CleanupProcess(None)
    cgroup = tmp_path / "node"
    dying = cgroup / "process"
    dying.mkdir(parents=True)
    cleanup_process.add_folder(cgroup)
    assert cleanup_process._shell.stdin is not None
    cleanup_process._shell.stdin.close()
    with pytest.raises(subprocess.TimeoutExpired):
        cleanup_process._shell.wait(1.0)
    dying.rmdir()
    cleanup_process._shell.wait(WAIT_S)
    assert not cgroup.exists()


def test_the_cleanup_process_kills_what_it_was_told_of_and_not_told_to_forget() -> None:
    cleanup_process = CleanupProcess(None)
    kept, dropped = (subprocess.Popen(SLEEPER, start_new_session=True) for _ in range(2))
    try:
        cleanup_process.add(kept.pid)
        cleanup_process.add(dropped.pid)
        cleanup_process.drop(dropped.pid)
        assert kept.poll() is None
        cleanup_process.close()
        cleanup_process.close()
        assert kept.wait(WAIT_S) == -signal.SIGKILL
        assert dropped.poll() is None
    finally:
        dropped.kill()
        dropped.wait()


def test_a_cleanup_process_that_was_killed_harms_nobody() -> None:
    cleanup_process = CleanupProcess(None)
    os.kill(cleanup_process.pid, signal.SIGKILL)
    deadline = time.monotonic() + WAIT_S
    while Path(f"/proc/{cleanup_process.pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z":
        assert time.monotonic() < deadline
    cleanup_process.add(2**22 + 1)
    cleanup_process.close()


def test_the_parent_thread_runs_everything_in_one_thread_that_stays() -> None:
    parent_thread = ParentThread()
    try:
        first = parent_thread.call(threading.get_native_id)
        assert first == asyncio.run(parent_thread.run(threading.get_native_id)) == parent_thread.native_id
        assert first != threading.get_native_id()
        with pytest.raises(ZeroDivisionError):
            parent_thread.call(lambda: 1 // 0)
        assert parent_thread.view(Path("/etc")).name == "etc"
    finally:
        parent_thread.close()


def test_a_disk_that_somebody_still_looks_at_is_unmounted_a_moment_later(tmp_path, monkeypatch):
    """The same holds for the tmpfs with its image, which the kernel's loop device may still use."""
    commands = []

    def command(*argv):
        if argv[0] == "umount" and commands.count(argv) < 2:
            commands.append(argv)
            raise disks.DiskError("target is busy")
        if argv[0] == "cp":
            Path(argv[-1]).touch()

    async def here(act, *given):
        return act(*given)

    async def story():
        lab_disks = disks.Disks(SimpleNamespace(private_mounts=True, run=here), tmp_path / "images")
        await lab_disks.add("a", tmp_path / "a")
        await lab_disks.close()

    monkeypatch.setattr(disks, "run_tool", command)
    asyncio.run(story())
    assert commands == [("umount", str(tmp_path / "a"))] * 2 + [("umount", str(tmp_path / "images"))] * 2


def test_a_refusal_says_what_an_administrator_would_change(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(userns, "may_make_hosts", lambda: False)
    monkeypatch.setattr(userns, "refusal", lambda: "unshare failed; run it as root")
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    with pytest.raises(userns.NoPrivilegeError, match="neither: unshare failed; run it as root"):
        ensure()
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    with pytest.raises(userns.NoPrivilegeError, match="this root may not make network namespaces"):
        ensure()


def test_who_may_make_hosts_goes_on_as_he_is(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(userns, "may_make_hosts", lambda: True)
    ensure(["/nonexistent"])


def test_who_may_not_starts_again_inside_a_user_namespace(monkeypatch: pytest.MonkeyPatch) -> None:
    executed: list[list[str]] = []
    monkeypatch.setattr(userns, "may_make_hosts", lambda: False)
    monkeypatch.setattr(userns, "refusal", lambda: None)
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(os, "execvp", lambda _, argv: executed.append(argv))
    monkeypatch.setattr(engines, "leave_relay_outside", lambda: executed.append(["relay"]))
    ensure(["lab", "run"])
    assert executed == [["relay"], ["unshare", "--user", "--map-root-user", "--net", "--mount", "--", "lab", "run"]]


@pytest.mark.parametrize(
    ("by", "status", "expected"),
    [
        (signal.SIGKILL, -signal.SIGKILL, True),
        (signal.SIGKILL, -signal.SIGABRT, False),
        (signal.SIGKILL, 1, False),
        (signal.SIGKILL, 0, False),
        (signal.SIGTERM, 0, True),
        (signal.SIGTERM, 143, True),
        (signal.SIGTERM, -signal.SIGTERM, True),
        (signal.SIGTERM, -signal.SIGKILL, True),
        (signal.SIGTERM, -signal.SIGSEGV, False),
        (None, -signal.SIGKILL, False),
        (None, 0, False),
    ],
)
def test_a_fault_explains_the_end_that_it_brings_and_no_other(
    by: signal.Signals | None, status: int, expected: bool
) -> None:
    """A node that crashed just before it was to be killed crashed all the same."""
    assert is_explained(by, status) is expected


def test_what_is_not_there_cannot_be_destroyed(tmp_path: Path) -> None:
    """Otherwise the destruction of a store with a wrong path would count as proven at once."""
    nodes = Supervisor(cast(Hosts, None), ParentThread(), use_cgroups=False)
    nodes.declare(NodeSpec("n", "n", ("true",), 1, tmp_path, store=tmp_path / "store"))

    async def destroy() -> None:
        try:
            with pytest.raises(InjectorError, match=r"n has no store at .*store that could be destroyed"):
                await nodes.destroy("n", "f1")
            (tmp_path / "store").mkdir()
            (tmp_path / "store" / "commitlog").write_text("records")
            assert await nodes.destroy("n", "f1") == f"deleted {tmp_path / 'store'}"
            assert await nodes.store_gone("n")
        finally:
            await nodes.stop()
            nodes.parent_thread.close()

    asyncio.run(destroy())


def test_samples_are_thinned_for_the_history_by_the_lives_of_the_nodes(tmp_path: Path) -> None:
    """Values that a sample lacks are null, and the newest sample is always kept."""
    path = tmp_path / "metrics.jsonl"
    rows = [
        {"t_ns": 1000 + t, "node": "n", "pid": 7 + (t >= 500), "incarnation": 1 + (t >= 500), "files": t}
        | ({"requests": 1} if t > 2 else {})
        for t in range(503)
    ]
    path.write_text("".join(json.dumps(row) + "\n" for row in rows))
    first, second = thinned(path, 1000)
    assert len(first["t"]) <= SAMPLES_KEPT
    assert first["t"][-1] == first["files"][-1] == 499
    assert second == {
        "node": "n",
        "incarnation": 2,
        "pid": 8,
        "t": [500, 501, 502],
        "files": [500, 501, 502],
        "requests": [1, 1, 1],
    }
    assert list(thinned(tmp_path / "none", 0)) == []
