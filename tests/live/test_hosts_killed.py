"""A lab that is killed leaves no process, namespace, mount, loop device or rule, and its manifest removes the rest."""

import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from lab.hosts.manifest import clean
from tests.live.fixed_roles import in_sessions
from tests.live.leftovers import ROOT, WAIT_S, eventually, loop_backings

pytestmark = pytest.mark.live


@dataclass
class Child:
    """A lab in another process."""

    process: subprocess.Popen[str]
    folder: Path
    report: dict[str, Any]


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Callable[..., Child]]:
    started: list[subprocess.Popen[str]] = []

    def begin(*options: str) -> Child:
        argv = [sys.executable, "-m", "tests.live.lab_child", str(tmp_path), *options]
        process = subprocess.Popen(argv, cwd=ROOT, stdout=subprocess.PIPE, text=True)
        started.append(process)
        assert process.stdout is not None
        return Child(process, tmp_path, json.loads(process.stdout.readline()))

    yield begin
    for process in started:
        process.kill()
        process.communicate()


@pytest.mark.parametrize(
    "options",
    [
        (),
        pytest.param(("cgroups",), marks=pytest.mark.live("cgroup2")),
        pytest.param(("cgroups", "disk"), marks=[pytest.mark.live("cgroup2", "loop-ext4"), pytest.mark.thorough]),
        pytest.param(
            ("cgroups", "disk", "faults"),
            marks=pytest.mark.live("cgroup2", "loop-ext4", "fuse", "limits", "preload"),
            id="cgroups-and-faults",
        ),
    ],
)
def test_a_killed_lab_leaves_nothing_but_what_its_manifest_removes(
    start: Callable[..., Child], options: tuple[str, ...]
) -> None:
    child = start(*options)
    assert len(in_sessions(child.report["sessions"])) == 6
    holding = holders(child.report["namespaces"])
    assert holding
    registry = child.folder / "registry"
    image = f"disk-of-{child.process.pid}.img"
    assert any(image in backing for backing in loop_backings()) is ("disk" in options)
    assert [cleaned.alive for cleaned in clean(registry)] == [True]  # a running lab is never touched
    assert len(in_sessions(child.report["sessions"])) == 6

    child.process.kill()
    child.process.wait(WAIT_S)

    eventually(lambda: not in_sessions(child.report["sessions"]))
    eventually(lambda: not holders(child.report["namespaces"]) & holding)
    assert str(child.folder) not in Path("/proc/self/mountinfo").read_text()
    eventually(lambda: not [backing for backing in loop_backings() if image in backing])
    manifest = json.loads(Path(child.report["manifest"]).read_text())
    folders = [Path(entry["path"]) for entry in manifest["created"]]
    cgroups = [folder for folder in folders if folder.is_relative_to("/sys/fs/cgroup")]
    eventually(lambda: not [folder for folder in cgroups if folder.exists()])
    limits = [folder for folder in cgroups if "-node-" in folder.name or folder.name == "processes"]  # version 1, 2
    assert bool(limits) is ("faults" in options)
    assert len(folders) - len(limits) == (5 if "cgroups" in options else 1)

    (cleaned,) = clean(registry)
    assert (cleaned.alive, cleaned.kept) == (False, ())
    assert [folder for folder in folders if folder.exists()] == []
    assert list(registry.iterdir()) == []
    assert clean(registry) == []


@pytest.mark.live("loop-ext4")
def test_a_disk_is_seen_by_the_lab_and_its_nodes_only(start: Callable[..., Child]) -> None:
    child = start("disk")
    assert child.report["stored"] == True  # noqa: E712 - read from JSON
    assert child.report["stored_outside"] == False  # noqa: E712


def holders(namespaces: list[int]) -> set[int]:
    """Processes that run in one of these network namespaces, or hold a descriptor of one.

    The number of a namespace that is gone is soon another's: labs that run beside this one may hold it by now.
    """
    return {
        int(process.name)
        for process in Path("/proc").glob("[0-9]*")
        if not (_inodes(process / "ns" / "net") | _inodes(process / "fd")).isdisjoint(namespaces)
    }


def _inodes(path: Path) -> set[int]:
    try:
        links = [path] if path.name == "net" else list(path.iterdir())
        return {link.stat().st_ino for link in links if os.readlink(link).startswith("net:[")}
    except OSError:
        return set()  # the process ended while we looked
