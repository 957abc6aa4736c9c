"""Lists resources that labs create on the machine, so that a list from before a run can be compared with one after it.

Other labs may run at the same time. Resources are therefore attributed by the folder of their runs, or by the process
id in their names. Labs make no named namespaces, and no rules or mounts outside their own namespaces, so any counts.
"""

import os
import re
import shutil
import subprocess
from dataclasses import dataclass, fields
from pathlib import Path

from lab.hosts.kernel.cgroups import find_root
from lab.hosts.manifest import owner_of, start_ticks
from lab.hosts.storage.disks import IMAGE_PREFIX

COMMAND_S = 20.0
SOURCE = "brokerlab"
"""Source of the lab's tmpfs and FUSE file systems in the list of mounts."""


@dataclass(frozen=True, slots=True)
class MachineResources:
    """Resources that labs create outside of their run folders, as sets of lines."""

    namespaces: frozenset[str]  # named network namespaces; the lab's own have no names
    processes: frozenset[str]  # nodes and hosts whose command line contains the folder of runs
    rules: frozenset[str]
    mounts: frozenset[str]
    loops: frozenset[str]
    cgroups: frozenset[str]

    def added_since(self, before: MachineResources) -> list[str]:
        """Return a line for each resource that `before` does not have."""
        return [
            f"{field.name}: {line}"
            for field in fields(self)
            for line in sorted(getattr(self, field.name) - getattr(before, field.name))
        ]


def list_resources(runs: Path) -> MachineResources:
    """List the resources that exist now. `runs` is the folder of the runs that they belong to."""
    folder = str(runs.resolve())
    labs = _labs(runs)
    return MachineResources(
        namespaces=frozenset(os.listdir("/run/netns")) if Path("/run/netns").is_dir() else frozenset(),
        processes=_processes(folder),
        rules=_rules(),
        mounts=_mounts(folder),
        loops=_loops(folder, labs),
        cgroups=_cgroups(labs),
    )


def _labs(runs: Path) -> set[int]:
    """Return the process ids of the labs that wrote the manifests of these runs, unless another process has one now."""
    owners = filter(None, map(owner_of, runs.rglob("manifest.json")))
    return {owner.pid for owner in owners if start_ticks(owner.pid) in (None, owner.start_ticks)}


def _processes(needle: str) -> frozenset[str]:
    processes = []
    for path in Path("/proc").iterdir():
        if not path.name.isdigit() or path.name == str(os.getpid()):
            continue
        try:
            command_line = (path / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
        except OSError:
            continue
        if needle in command_line and ("nodes" in command_line or "/hosts/" in command_line):
            processes.append(f"{path.name} {command_line[:160]}")
    return frozenset(processes)


def _rules() -> frozenset[str]:
    nft = shutil.which("nft") or shutil.which("nft", path="/usr/sbin:/sbin")
    if nft is None:
        return frozenset()
    result = subprocess.run([nft, "list", "ruleset"], capture_output=True, text=True, timeout=COMMAND_S, check=False)
    return frozenset(line.strip() for line in result.stdout.splitlines() if line.strip())


def _mounts(folder: str) -> frozenset[str]:
    """Return mounts of the lab in this process's own namespace, where there should never be any."""
    mounts = set()
    for line in Path("/proc/self/mountinfo").read_text().splitlines():
        head, _, tail = line.partition(" - ")
        mount_point = re.sub(r"\\([0-7]{3})", lambda octal: chr(int(octal[1], 8)), head.split()[4])
        if mount_point.startswith(folder) or tail.split()[1] == SOURCE:
            mounts.add(mount_point)
    return frozenset(mounts)


def _loops(folder: str, labs: set[int]) -> frozenset[str]:
    """Return loop devices whose image is in the folder, or is one of these labs' on a file system that is no longer
    mounted."""
    unmounted = tuple(f"/{IMAGE_PREFIX}{pid}-" for pid in labs)
    devices = set()
    for path in Path("/sys/block").glob("loop*/loop/backing_file"):
        try:
            image = path.read_text().strip()
        except OSError:  # the device was removed in the meantime
            continue
        if image.startswith((folder, *unmounted)):
            devices.add(f"{path.parts[3]} {image}")
    return frozenset(devices)


def _cgroups(labs: set[int]) -> frozenset[str]:
    """Return the control groups of these labs: at the top of every hierarchy, and in or above this process's own."""
    top = Path("/sys/fs/cgroup")
    own = find_root()
    places = {top, *top.glob("*/"), *(() if own is None else (own, *own.parents))}
    prefixes = tuple(f"brokerlab-{pid}-" for pid in labs)
    groups = [path for place in places for path in place.glob("brokerlab-*") if path.name.startswith(prefixes)]
    return frozenset(os.fspath(folder) for group in groups for folder, _, _ in os.walk(group))
