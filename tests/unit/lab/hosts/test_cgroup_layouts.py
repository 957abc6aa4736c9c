"""Where a lab puts its cgroups on machines of each layout. Folders stand in for the kernel's trees."""

from types import SimpleNamespace

import pytest

from lab.hosts.cleanup_process import CleanupProcess
from lab.hosts.kernel import cgroups
from lab.hosts.kernel.cgroups import Tree, find_tree
from lab.hosts.manifest import CGROUP
from lab.hosts.processes import node_cgroups
from lab.hosts.processes.limits import Limits
from lab.hosts.processes.node_cgroups import NodeCgroups

USER = "user.slice/user@1000.service"
TERMINAL = f"{USER}/app.slice/terminal.scope"
SSH = "user.slice/session-3.scope"
PASSED_ON = {"": "cpu io memory", "user.slice": "cpu memory", USER: "cpu memory", f"{USER}/app.slice": "memory"}


@pytest.mark.parametrize(
    ("own", "writable", "expected"),
    [(TERMINAL, USER, USER), (SSH, USER, None), (SSH, "", "user.slice"), ("", "", "")],
    ids=["a user's terminal", "a user over ssh", "root over ssh", "root without systemd"],
)
def test_controllers_count_only_where_this_user_may_use_them(own, writable, expected, tmp_path, monkeypatch):
    top = tmp_path / "cgroup"
    for name in (*PASSED_ON, TERMINAL, SSH):
        (top / name).mkdir(parents=True, exist_ok=True)
        (top / name / "cgroup.procs").touch()
        (top / name / "cgroup.subtree_control").write_text(PASSED_ON.get(name, ""))
    (tmp_path / "process").mkdir()
    (tmp_path / "process" / "mounts").write_text(f"cgroup2 {top} cgroup2 rw 0 0\n")
    (tmp_path / "process" / "cgroup").write_text(f"0::/{own}\n")
    monkeypatch.setattr(cgroups, "may_change", lambda folder: folder.is_relative_to(top / writable))
    assert find_tree(tmp_path / "process") == (None if expected is None else Tree(top / expected, top / expected, 2))


def test_in_version_2_a_limited_node_stays_in_the_cgroup_that_is_frozen(tmp_path, monkeypatch):
    monkeypatch.setattr(node_cgroups, "find_tree", lambda: Tree(tmp_path, tmp_path, 2))
    lab_cgroups = NodeCgroups(None, with_limits=True)
    lab_cgroups.open()
    frozen = lab_cgroups.for_processes("broker")
    frozen.add(42)
    Limits(SimpleNamespace(cgroups=lab_cgroups)).place("broker", 42)
    assert list(tmp_path.rglob("cgroup.procs")) == [frozen.folder / "cgroup.procs"]
    assert frozen.folder.parent == lab_cgroups.folder / "broker"
    assert (lab_cgroups.folder / "cgroup.subtree_control").read_text() == "+cpu +memory"
    assert CGROUP.fullmatch(str(frozen.folder)), "`lab clean` may remove it"


def test_the_cleanup_process_removes_nested_cgroups_and_the_temporary_folder(tmp_path):
    """systemd writes backslashes into the names of cgroups."""
    cgroup = tmp_path / "app\\x2dterminal.scope" / "lab"
    temporary = tmp_path / "with a blank" / "clocks"
    (cgroup / "broker" / "processes").mkdir(parents=True)
    temporary.mkdir(parents=True)
    (temporary / "clock.so").touch()
    cleanup_process = CleanupProcess(cgroup)
    cleanup_process.remove_temporary(temporary)
    cleanup_process.remove_temporary(tmp_path / "with a blank\nand a second line")
    cleanup_process.close()
    assert set(tmp_path.rglob("*")) == {cgroup.parent, temporary.parent}
