"""Users who share a machine: none can have another's lab, not even root's, remove, execute or obey what is not its own.

Numbers of users that no account has are enough: processes of this test take them.
"""

import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from lab.apps.background.cluster import cluster
from lab.apps.control.cluster_requests import LocateHost
from lab.apps.control.control_socket import ask, newest_cluster, wait_for_end
from lab.hosts.manifest import Kind, Manifest, boot_id, clean
from lab.recording.rundir import RunDir
from tests.live.judged import ROOT
from tests.live.leftovers import assert_nothing_left
from tools.campaigns.leaks import list_resources

USER = 61001
OTHER = 61002
REGISTRY = Path(f"/tmp/brokerlab-{USER}")
PATIENCE_S = 120.0

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(
        os.geteuid() != 0 or Path("/proc/self/uid_map").read_text().split()[2] == "1",
        reason="only root can act as other users",
    ),
]


def act_as(uid: int, act: Callable[[], object]) -> None:
    """Carry something out in a process of this user, which dies like a killed lab."""
    pid = os.fork()
    if pid == 0:
        try:
            os.setgroups([])
            os.setresgid(uid, uid, uid)
            os.setresuid(uid, uid, uid)
            os.environ.pop("XDG_RUNTIME_DIR", None)
            act()
        except BaseException:
            traceback.print_exc()
            os._exit(1)
        os._exit(0)
    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 0


@pytest.fixture
def shared() -> Iterator[Path]:
    """A folder that all users reach, with one for each of them and one of root's."""
    folder = Path(tempfile.mkdtemp(prefix="other-users-"))
    folder.chmod(0o755)
    for name, uid in (("user", USER), ("other", OTHER), ("root", 0)):
        (folder / name).mkdir()
        os.chown(folder / name, uid, uid)
    yield folder
    shutil.rmtree(folder)


def private(folder: Path) -> Path:
    """A folder with something in it, closed to all others."""
    folder.mkdir(mode=0o700)
    (folder / "file").write_text("dear")
    return folder


def record_of_a_dead_lab(path: Path) -> dict[str, object]:
    """As labs write it; no process has this number."""
    owner = {"pid": 2**22 + 1, "start_ticks": 1, "boot_id": boot_id()}
    return {"owner": owner, "finished": False, "created": [{"kind": "folder", "path": str(path)}]}


@pytest.fixture
def taken(shared: Path) -> Iterator[Path]:
    """The registry's name is taken by another user, whose records name a folder in the home of this one."""
    home = shared / "user" / "home"
    act_as(USER, lambda: private(home))

    def prepare() -> None:
        manifest = shared / "other" / "manifest.json"
        manifest.write_text(json.dumps(record_of_a_dead_lab(home)))
        REGISTRY.mkdir()
        (REGISTRY / "4194305-1-00000000.json").write_text(json.dumps({"manifest": str(manifest)}))
        both = {"manifest": str(manifest), **record_of_a_dead_lab(home)}
        (REGISTRY / "4194305-1-00000001.json").write_text(json.dumps(both))

    act_as(OTHER, prepare)
    yield home
    for folder in REGISTRY.parent.glob(f"{REGISTRY.name}*"):
        shutil.rmtree(folder)


def test_a_registry_that_another_user_made_is_not_believed(taken: Path) -> None:
    act_as(OTHER, lambda: REGISTRY.chmod(0o777))
    act_as(USER, clean)
    assert (taken / "file").exists()


def test_a_registry_that_another_user_made_keeps_nobody_from_starting(shared: Path, taken: Path) -> None:
    """What such a lab leaves is found again, too."""
    runs = shared / "user" / "runs"

    def start() -> None:
        run = RunDir.create(runs, "plan")
        Manifest(run.manifest).will_create(Kind.FOLDER, run.nodes)

    act_as(USER, start)
    (nodes,) = runs.glob("plan/*/nodes")
    act_as(USER, clean)
    assert not nodes.exists()


def lab(command: str, out: Path, *arguments: str) -> str:
    """A command of root's with an umask that closes nothing to anybody."""
    argv = [sys.executable, "-m", "lab", command, *(("--out", str(out)) if command != "clean" else ()), *arguments]
    done = subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, timeout=PATIENCE_S, check=False, umask=0)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture
def roots(shared: Path) -> Iterator[RunDir]:
    """A cluster that root started in the folder of a user; in the end its process is killed."""
    runs = shared / "user" / "runs"
    act_as(USER, runs.mkdir)
    before = list_resources(runs)
    lab("up", runs, "--groups", "1", "--replicas", "1", "--namesrvs", "1")
    folder = newest_cluster(runs)
    yield folder
    if folder.nodes.exists():
        kill(folder)
    lab("clean", runs)
    assert not folder.nodes.exists()
    assert_nothing_left(runs, before)


def process_of(folder: RunDir) -> int:
    return ask(folder, LocateHost("client-1")).pid


def kill(folder: RunDir) -> None:
    """End the process that holds the cluster, as the kernel does when memory is short."""
    os.kill(pid := process_of(folder), signal.SIGKILL)
    wait_for_end(pid)


def refused(act: Callable[[], object]) -> None:
    """Another user may not do this."""

    def attempt() -> None:
        with pytest.raises(PermissionError):
            act()

    act_as(OTHER, attempt)


@pytest.mark.live("preload")
def test_nobody_commands_or_changes_what_root_runs(roots: RunDir) -> None:
    """Whatever the umask was: programs that the cluster is told to start are root's, and so are its nodes."""
    refused(lambda: socket.socket(socket.AF_UNIX).connect(str(roots.socket)))
    (clocks,) = Path(tempfile.gettempdir()).glob(f"brokerlab-clocks-{process_of(roots)}-*")
    assert (clocks / "clock.so").exists()
    refused((clocks / "clock.so").open)
    below = [path for path in (roots.path, *roots.path.rglob("*")) if not path.is_symlink()]
    assert [path for path in below if path.stat().st_mode & 0o022] == []
    assert roots.socket in below
    act_as(OTHER, roots.plan.read_text)  # runs are handed on


def test_a_cluster_starts_with_its_plan_whatever_lies_in_the_folder(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Whoever owns the folder around the run's may exchange that one as soon as it is there; plans name programs."""
    monkeypatch.setattr(RunDir, "write_plan", lambda folder, text: folder.plan.write_text("another = 1\n"))
    with cluster(settings={"brokerRole": "ASYNC_MASTER"}, replicas=1, namesrvs=1, out=tmp_path) as running_cluster:
        assert running_cluster.nodes() == {"namesrv-1": "namesrv", "broker-a-0": "master"}


def test_root_removes_nothing_for_the_user_in_whose_folder_it_ran(shared: Path, roots: RunDir) -> None:
    """The user exchanges the folder in which root's killed lab left its things."""
    dear = private(shared / "root" / "home")
    runs = roots.path.parent
    aside = roots.path.parents[1] / "aside"
    kill(roots)

    def exchange() -> None:
        runs.rename(aside)
        roots.path.mkdir(parents=True)
        roots.manifest.write_text(json.dumps(record_of_a_dead_lab(dear)))
        roots.nodes.symlink_to(dear)

    def put_back() -> None:
        shutil.rmtree(runs)
        aside.rename(runs)

    act_as(USER, exchange)
    lab("clean", runs)
    assert (dear / "file").exists()
    act_as(USER, put_back)
    lab("clean", runs)  # unless another lab of root has started meanwhile, which cleans as well
    assert not roots.nodes.exists()
