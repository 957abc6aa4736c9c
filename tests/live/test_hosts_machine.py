"""Disks in memory, labs without root, and what the doctor says: on the real machine."""

import asyncio
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from lab.cli import doctor
from lab.errors import SetupError
from lab.hosts.kernel.cgroups import find_root
from lab.hosts.kernel.parent_thread import ParentThread
from lab.hosts.networking.hosts import Hosts
from lab.hosts.privileges import abilities
from lab.hosts.storage.disks import DiskError, Disks, FileSystem
from lab.plan.plan import Plan
from lab.recording.rundir import RunDir
from lab.stages.checking.checked_plan import check_plan
from lab.stages.tested_cluster.testcluster import TestCluster
from tests.live.leftovers import eventually, loop_backings

ROOT = Path(__file__).parents[2]
WAIT_S = 60.0
NOBODY = 65534


@pytest.mark.live
def test_the_doctor_tries_everything_and_leaves_nothing(tmp_path: Path) -> None:
    for feature, lacking in doctor.features():
        assert all(abilities.ability(name).ok for name in feature.abilities) is (lacking == ""), feature.name
    root = find_root()
    assert root is None or not (root / f"brokerlab-doctor-{os.getpid()}").exists()
    eventually(lambda: not [backing for backing in loop_backings() if f"scratch-{os.getpid()}" in backing])
    assert abilities.missing("netns") is None


@pytest.mark.live
def test_the_doctor_names_what_is_missing_and_how_to_get_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shutil, "which", lambda _: None)
    abilities.ability.cache_clear()
    try:
        assert abilities.missing("netns", "iptables") == (
            "iptables: iptables is missing; on Debian: apt install iptables"
        )
        assert abilities.missing("death-signal") is None  # the lab's own launcher takes the place of setpriv
    finally:
        abilities.ability.cache_clear()
    with pytest.raises(KeyError):
        abilities.ability("telepathy")


@pytest.mark.live
@pytest.mark.parametrize("launcher", ["false", "env"], ids=["starts nothing", "sets no death signal"])
def test_the_doctor_notices_that_nodes_do_not_start_properly(launcher, monkeypatch):
    monkeypatch.setattr("lab.hosts.processes.supervisor.with_death_signal", lambda argv: [launcher, *argv])
    assert "no node can start" in abilities.ability.__wrapped__("death-signal").reason


@pytest.mark.live
def test_a_host_with_its_own_processes_starts_with_an_old_setpriv(monkeypatch):
    monkeypatch.setenv("PATH", str(ROOT / "tests/inputs/machines/old-setpriv"), prepend=os.pathsep)
    with_old_setpriv = abilities.ability.__wrapped__("machines")
    monkeypatch.undo()
    assert with_old_setpriv.ok == abilities.ability("machines").ok


@pytest.mark.live
def test_a_container_that_may_not_set_sysctls_is_told_so(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """And not that some probe did not arrive, or that the lab has a bug."""
    monkeypatch.setattr("lab.hosts.networking.hosts._sysctl", lambda key, value: False)
    with pytest.raises(SetupError, match=r"ip_forward cannot be set to 1.*not privileged"):
        TestCluster(check_plan(Plan()), RunDir(tmp_path))


@pytest.mark.parametrize(
    "file_system",
    [
        pytest.param(FileSystem.EXT4, marks=pytest.mark.live("loop-ext4")),
        pytest.param(FileSystem.XFS, marks=pytest.mark.live("loop-xfs")),
    ],
)
def test_disks_are_real_separate_and_gone_after_closing(tmp_path: Path, file_system: FileSystem) -> None:
    async def story(parent_thread: ParentThread) -> None:
        disks = Disks(parent_thread, tmp_path / "images")
        for name in ("a", "b"):
            disk = await disks.add(name, tmp_path / name, file_system=file_system)
            assert list(parent_thread.view(disk.mountpoint).iterdir()) == []
            (parent_thread.view(disk.mountpoint) / "file").write_text(name)
            assert list((tmp_path / name).iterdir()) == []  # outside it is an empty folder
        assert (parent_thread.view(tmp_path / "a") / "file").read_text() == "a"
        with pytest.raises(DiskError, match="two disks are called a"):
            await disks.add("a", tmp_path / "c")
        await disks.remove("a")
        assert list(parent_thread.view(tmp_path / "a").iterdir()) == []
        await disks.close()
        await disks.close()

    parent_thread = ParentThread()
    try:
        asyncio.run(story(parent_thread))
    finally:
        parent_thread.close()
    eventually(lambda: not [backing for backing in loop_backings() if str(tmp_path) in backing])


@pytest.mark.live("loop-ext4")
def test_a_command_in_a_host_may_see_the_lab_s_disks(hosts: Hosts, tmp_path: Path) -> None:
    def cat(path: Path, mounts_of: int | None) -> str:
        argv = hosts.exec_argv("node-1", ["cat", str(path)], mounts_of=mounts_of)
        return subprocess.run(argv, capture_output=True, text=True, timeout=WAIT_S, check=False).stdout

    parent_thread = ParentThread()
    disks = Disks(parent_thread, tmp_path / "images")
    try:
        disk = asyncio.run(disks.add("a", tmp_path / "a"))
        (parent_thread.view(disk.mountpoint) / "file").write_text("seen")
        assert cat(disk.mountpoint / "file", parent_thread.native_id) == "seen"
        assert cat(disk.mountpoint / "file", None) == ""
        asyncio.run(disks.close())
    finally:
        parent_thread.close()


@pytest.mark.live("loop-ext4")
def test_a_small_disk_is_full_when_it_is_full(tmp_path: Path) -> None:
    async def story(parent_thread: ParentThread) -> None:
        disks = Disks(parent_thread, tmp_path / "images")
        disk = await disks.add("a", tmp_path / "a", size_mb=16)
        with pytest.raises(OSError, match="No space left"):
            (parent_thread.view(disk.mountpoint) / "file").write_bytes(bytes(20 << 20))
        await disks.close()

    parent_thread = ParentThread()
    try:
        asyncio.run(story(parent_thread))
    finally:
        parent_thread.close()


LAB = """
from lab.hosts.privileges import userns
userns.ensure()
import os, asyncio, subprocess
from lab.hosts.networking.hosts import Hosts
from lab.hosts.networking.network import LabNetwork, LeverName
async def story():
    hosts = Hosts.build(["a", "b", "c"])
    network = LabNetwork(hosts, injector=LeverName.NFT)
    await network.open()
    cut = frozenset({("a", "b")})
    await network.cut("f1", cut)
    said = (await network.matrix(cut)).mismatches(cut)
    inside = subprocess.run(hosts.exec_argv("b", ["ip", "-o", "-4", "addr"]), capture_output=True, text=True)
    assert hosts.address("b") in inside.stdout, inside
    network.close()
    hosts.close()
    return said
assert asyncio.run(story()) == ()
os.write(1, b"proven as uid %d" % os.geteuid())
"""


@pytest.mark.live("userns")
def test_a_user_without_rights_gets_a_lab_in_a_user_namespace() -> None:
    import pyroute2

    libraries = Path(pyroute2.__file__).parents[1]
    python = Path(sys.executable).resolve()  # a link may lead through root's home
    become = []
    if os.geteuid() == 0:
        if not readable_by_others(python, ROOT, libraries):
            pytest.skip("this machine lacks a checkout and an interpreter that any user may read")
        become = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", "--"]
    done = subprocess.run(
        [*become, python, "-B", "-c", LAB],
        cwd="/",
        env={"PATH": os.environ["PATH"], "PYTHONPATH": f"{ROOT}:{libraries}"},
        capture_output=True,
        text=True,
        timeout=WAIT_S,
        check=False,
    )
    assert (done.stdout, done.stderr) == ("proven as uid 0", "")


def readable_by_others(*paths: Path) -> bool:
    """Whether any user may reach these paths."""
    return all(bool(part.stat().st_mode & 0o001) for path in paths for part in (path, *path.parents))
