"""`clean` removes what is on record, only if the lab that wrote the record has certainly ended, and nothing else."""

import asyncio
import json
import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import cast

import pytest

from lab.hosts.clocks.host_clocks import new_folder
from lab.hosts.kernel.parent_thread import ParentThread
from lab.hosts.manifest import Kind, Manifest, Owner, boot_id, clean, registry_folder, start_ticks
from lab.hosts.networking.hosts import Hosts
from lab.hosts.processes import supervisor
from lab.recording.rundir import RunDir


@pytest.fixture
def registry(tmp_path: Path) -> Path:
    return tmp_path / "registry"


def dead_pid() -> int:
    """The id of a process that has just ended."""
    ended = subprocess.Popen([sys.executable, "-I", "-S", "-c", "pass"])
    ended.wait()
    return ended.pid


def disown(manifest: Manifest, **owner: object) -> None:
    """Change the record so that another process wrote it."""
    record = json.loads(manifest.record.read_text())
    record["owner"].update(owner)
    manifest.record.write_text(json.dumps(record))


def abandoned(tmp_path: Path, registry: Path) -> tuple[Manifest, Path]:
    """Return the manifest of a lab that was killed, with the nodes' folder of its run on record."""
    run = RunDir.create(tmp_path / "runs", "plan")
    manifest = Manifest(run.manifest, registry=registry)
    manifest.will_create(Kind.FOLDER, run.nodes)
    (run.nodes / "deep").mkdir()
    (run.nodes / "deep" / "file").write_text("x")
    disown(manifest, pid=dead_pid())
    return manifest, run.nodes


@pytest.mark.slow
def test_a_node_starts_while_another_is_reaped(tmp_path: Path, registry: Path) -> None:
    """The parent thread adds one entry while the event loop's thread deletes another."""
    manifest = Manifest(tmp_path / "run" / "manifest.json", registry=registry)

    def come_and_go(node: str) -> None:
        for incarnation in range(100):
            manifest.will_create(Kind.CGROUP, tmp_path / node / str(incarnation))
            manifest.removed(Kind.CGROUP, tmp_path / node / str(incarnation))
        manifest.will_create(Kind.CGROUP, tmp_path / node)

    with ThreadPoolExecutor() as threads:
        for done in [threads.submit(come_and_go, node) for node in ("a", "b", "c")]:
            done.result()
    remaining = {Path(entry["path"]).name for entry in json.loads(manifest.path.read_text())["created"]}
    assert remaining == {"a", "b", "c"}


def test_the_record_is_on_disk_before_the_thing_is_made(tmp_path: Path, registry: Path) -> None:
    manifest = Manifest(tmp_path / "run" / "manifest.json", registry=registry)
    manifest.will_create(Kind.CGROUP, tmp_path / "cgroup")
    record = json.loads(manifest.path.read_text())
    assert record["created"] == [{"kind": "cgroup", "path": str(tmp_path / "cgroup")}]
    assert record["owner"] == {"pid": os.getpid(), "start_ticks": start_ticks(os.getpid()), "boot_id": boot_id()}
    (private,) = registry.iterdir()
    assert json.loads(private.read_text()) == {"manifest": str(manifest.path), **record}


def test_a_dead_lab_is_cleaned_by_its_manifest_once(tmp_path: Path, registry: Path) -> None:
    _, folder = abandoned(tmp_path, registry)
    bystander = tmp_path / "run-2"
    bystander.mkdir()
    (cleaned,) = clean(registry)
    assert (cleaned.alive, cleaned.removed, cleaned.kept) == (False, (str(folder),), ())
    assert not folder.exists()
    assert bystander.exists()
    assert clean(registry) == []


def test_labs_that_clean_at_once_leave_nothing(tmp_path: Path, registry: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Parts of the folder disappear between the listing and the removal."""
    _, folder = abandoned(tmp_path, registry)
    remove = shutil.rmtree

    def beside_another(name: str, *, dir_fd: int) -> None:
        monkeypatch.setattr(shutil, "rmtree", remove)
        (folder / name / "file").unlink()
        raise FileNotFoundError(folder / name / "file")

    monkeypatch.setattr(shutil, "rmtree", beside_another)
    (cleaned,) = clean(registry)
    assert (cleaned.removed, cleaned.kept) == ((str(folder),), ())
    assert not folder.exists()


def test_a_running_lab_is_left_alone(tmp_path: Path, registry: Path) -> None:
    manifest, folder = abandoned(tmp_path, registry)
    disown(manifest, pid=os.getpid())
    assert [cleaned.alive for cleaned in clean(registry)] == [True]
    assert folder.exists()


@pytest.mark.parametrize("owner", [{"start_ticks": 1}, {"boot_id": "another"}])
def test_a_reused_process_id_does_not_count_as_the_lab(
    tmp_path: Path, registry: Path, owner: dict[str, object]
) -> None:
    manifest, folder = abandoned(tmp_path, registry)
    disown(manifest, pid=os.getpid(), **owner)
    assert [cleaned.removed for cleaned in clean(registry)] == [(str(folder),)]


def test_a_lab_that_ended_in_order_keeps_its_results(tmp_path: Path, registry: Path) -> None:
    manifest, folder = abandoned(tmp_path, registry)
    manifest.finish()
    assert clean(registry) == []
    assert folder.exists()
    assert json.loads(manifest.path.read_text())["finished"] is True


def test_what_was_removed_in_order_is_off_the_record(tmp_path: Path, registry: Path) -> None:
    manifest = Manifest(tmp_path / "run" / "manifest.json", registry=registry)
    manifest.will_create(Kind.CGROUP, tmp_path / "a")
    manifest.will_create(Kind.CGROUP, tmp_path / "a")
    manifest.removed(Kind.CGROUP, tmp_path / "a")
    assert json.loads(manifest.path.read_text())["created"] == []


@pytest.mark.parametrize("text", ["", "{}", '{"manifest": "", "owner": {}, "created": []}', '{"owner": 3}'])
def test_an_unreadable_record_is_reported_and_nothing_is_removed(tmp_path: Path, registry: Path, text: str) -> None:
    manifest, folder = abandoned(tmp_path, registry)
    manifest.record.write_text(text)
    (cleaned,) = clean(registry)
    assert "not readable" in cleaned.kept[0]
    assert folder.exists()


def test_what_cannot_be_removed_is_named_and_tried_again(tmp_path: Path, registry: Path) -> None:
    _, folder = abandoned(tmp_path, registry)
    shutil.rmtree(folder)
    folder.write_text("a file")
    assert str(folder) in clean(registry)[0].kept[0]
    folder.unlink()
    assert clean(registry)[0].removed == (str(folder),)
    assert clean(registry) == []


def test_the_copy_in_the_runs_folder_is_not_obeyed(tmp_path: Path, registry: Path) -> None:
    """Whoever owns the folder of the runs can exchange it."""
    manifest, folder = abandoned(tmp_path, registry)
    (home := tmp_path / "home").mkdir()
    record = json.loads(manifest.path.read_text())
    manifest.path.write_text(json.dumps({**record, "created": [{"kind": "folder", "path": str(home)}]}))
    assert clean(registry)[0].removed == (str(folder),)
    assert home.exists()


def test_only_what_labs_create_is_removed(tmp_path: Path, registry: Path) -> None:
    home, tree, clock_folder = (tmp_path / name for name in ("home", "tree", new_folder().name))
    manifest, _ = abandoned(tmp_path, registry)
    for folder in (home, tree, clock_folder):
        folder.mkdir()
        manifest.will_create(Kind.FOLDER if folder is not tree else Kind.CGROUP, folder)
    disown(manifest, pid=dead_pid())
    (cleaned,) = clean(registry)
    assert str(clock_folder) in cleaned.removed
    assert sorted(reason.partition(":")[0] for reason in cleaned.kept) == [str(home), str(tree)]
    assert (home.exists(), tree.exists(), clock_folder.exists()) == (True, True, False)


def test_a_folder_that_was_exchanged_for_a_link_is_kept(tmp_path: Path, registry: Path) -> None:
    """A link in any part of the path may lead to somebody else's folder."""
    _, folder = abandoned(tmp_path, registry)
    run = folder.parent
    elsewhere = tmp_path / "elsewhere"
    run.rename(elsewhere)
    run.symlink_to(elsewhere)
    (cleaned,) = clean(registry)
    assert "link" in cleaned.kept[0]
    assert (elsewhere / "nodes" / "deep" / "file").exists()


def test_a_run_in_which_others_may_write_is_kept(tmp_path: Path, registry: Path) -> None:
    _, folder = abandoned(tmp_path, registry)
    folder.parent.chmod(0o777)
    assert "other users may write" in clean(registry)[0].kept[0]
    assert folder.exists()


def older(registry: Path, manifest: Path, created: list[Path], pid: int) -> None:
    """What a killed lab of release 7bb13e2 left: its record lies in the run's folder, and the registry names it."""
    registry.mkdir(mode=0o700, exist_ok=True)
    (registry / f"{pid}-1-00112233.json").write_text(json.dumps({"manifest": str(manifest)}))
    owner = {"pid": pid, "start_ticks": 1, "boot_id": boot_id()}
    entries = [{"kind": "folder", "path": str(path)} for path in created]
    manifest.write_text(json.dumps({"owner": owner, "finished": False, "created": entries}))


def test_what_an_older_lab_left_is_removed(tmp_path: Path, registry: Path) -> None:
    run = RunDir.create(tmp_path / "runs", "plan")
    pid = dead_pid()
    (clocks := tmp_path / f"brokerlab-clocks-{pid}-00112233").mkdir()
    older(registry, run.manifest, [run.nodes, clocks], pid)
    (cleaned,) = clean(registry)
    assert (cleaned.removed, cleaned.kept) == ((str(clocks), str(run.nodes)), ())
    assert clean(registry) == []


def test_an_older_record_that_names_what_its_lab_did_not_create_is_refused(tmp_path: Path, registry: Path) -> None:
    run = RunDir.create(tmp_path / "runs", "plan")
    other = RunDir.create(tmp_path / "runs", "plan")
    older(registry, run.manifest, [run.nodes, other.nodes], dead_pid())
    (cleaned,) = clean(registry)
    assert str(other.nodes) in cleaned.kept[0]
    assert cleaned.removed == ()
    assert run.nodes.exists()
    run.manifest.unlink()
    os.mkfifo(run.manifest)  # to open it would take for ever
    assert "not a regular file" in clean(registry)[0].kept[0]


def test_an_older_record_that_was_deleted_with_its_run_is_forgotten(tmp_path: Path, registry: Path) -> None:
    run = RunDir.create(tmp_path / "runs", "plan")
    older(registry, run.manifest, [run.nodes], dead_pid())
    run.manifest.unlink()
    assert clean(registry)[0].kept == ()
    assert list(registry.iterdir()) == []


def take(registry: Path, how: str) -> None:
    """Let another user create the registry's folder first."""
    if how == "link":
        registry.with_name("elsewhere").mkdir(mode=0o700)
        registry.symlink_to(registry.with_name("elsewhere"))
        return
    registry.mkdir()
    registry.chmod(0o777 if how == "open" else 0o700)
    if how == "foreign":
        os.chown(registry, 54321, 54321)


@pytest.mark.parametrize(
    "how",
    ["link", "open", pytest.param("foreign", marks=pytest.mark.skipif(os.geteuid() != 0, reason="needs root"))],
)
def test_a_registry_that_somebody_else_prepared_is_not_used(tmp_path: Path, registry: Path, how: str) -> None:
    """Labs start all the same, and what they leave is found."""
    take(registry, how)
    run = RunDir.create(tmp_path / "runs", "other")
    (registry / "1-1-00.json").write_text(
        json.dumps({"manifest": "", "owner": {"pid": 1, "start_ticks": 1, "boot_id": ""},
                    "created": [{"kind": "folder", "path": str(run.nodes)}]})
    )  # fmt: skip
    assert clean(registry) == []
    _, folder = abandoned(tmp_path, registry)
    _, another = abandoned(tmp_path, registry)
    assert sorted(cleaned.removed for cleaned in clean(registry)) == sorted([(str(folder),), (str(another),)])
    assert run.nodes.exists()
    (own,) = tmp_path.glob("registry.registry-*")
    assert own.stat().st_mode & 0o777 == 0o700


def test_a_cgroup_that_the_machine_refused_is_not_on_record(
    tmp_path: Path, registry: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Without root there is none; the record of a lab that ended in order would be "cleaned" by the next one."""
    (tmp_path / "file").touch()
    monkeypatch.setattr("lab.hosts.processes.node_cgroups.find_root", lambda: tmp_path / "file")
    manifest = Manifest(tmp_path / "run" / "manifest.json", registry=registry)
    nodes = supervisor.Supervisor(cast(Hosts, None), cast(ParentThread, None), manifest=manifest)
    asyncio.run(nodes.stop())
    manifest.finish()
    assert list(registry.iterdir()) == []


def test_an_owner_is_told_from_a_zombie(tmp_path: Path) -> None:
    ended = subprocess.Popen([sys.executable, "-I", "-S", "-c", "pass"])
    os.waitid(os.P_PID, ended.pid, os.WEXITED | os.WNOWAIT)
    assert start_ticks(ended.pid) is None
    ended.wait()
    assert Owner.this_process().alive()


def test_the_registry_is_one_folder_for_each_user() -> None:
    assert registry_folder() == registry_folder()
    assert registry_folder().name.startswith("brokerlab")


def test_nothing_is_cleaned_on_a_system_that_cannot_tell_whether_a_lab_runs(tmp_path, monkeypatch):
    running = Manifest(tmp_path / "manifest.json", registry=tmp_path / "registry")
    monkeypatch.setattr("lab.hosts.manifest.is_linux", lambda: False)
    clean(tmp_path / "registry")
    assert running.record.exists()
