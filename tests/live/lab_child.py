"""A small but complete lab in a process of its own, for tests that kill it: hosts, cuts, nodes with children, a disk, a
manifest.

It prints one JSON line when everything has started, then waits to be killed.
"""

import asyncio
import json
import os
import sys
from pathlib import Path

from lab.hosts.clocks.host_clocks import Clocks
from lab.hosts.failing.disks import FailingDisks
from lab.hosts.kernel.parent_thread import ParentThread
from lab.hosts.manifest import Kind, Manifest
from lab.hosts.networking.hosts import Hosts
from lab.hosts.networking.network import LabNetwork, LeverName
from lab.hosts.processes.limits import Limits
from lab.hosts.processes.supervisor import Supervisor
from lab.hosts.storage.disks import Disks
from lab.recording.rundir import RunDir
from nemesis.world import DiskFailure
from tests.live.conftest import NAMES, READY_S, Cluster


async def main(folder: Path, with_disk: bool, use_cgroups: bool, with_faults: bool) -> None:
    """Build it all, say so, and wait."""
    run = RunDir.create(folder, "run")
    manifest = Manifest(run.manifest, registry=folder / "registry")
    manifest.will_create(Kind.FOLDER, run.nodes)
    hosts = Hosts.build(NAMES)
    parent_thread = ParentThread()
    network = LabNetwork(hosts, injector=LeverName.NFT)
    await network.open()
    supervisor = Supervisor(hosts, parent_thread, manifest=manifest, use_cgroups=use_cgroups, with_limits=with_faults)
    cluster = Cluster(hosts, parent_thread, network, supervisor, run.nodes)
    disks = Disks(parent_thread, run.nodes / "disks")
    failing = FailingDisks(parent_thread)
    if with_faults:
        store = cluster.spec("node-1").store or folder
        disk = await disks.add(f"disk-of-{os.getpid()}", run.nodes / "disks" / "node-1")
        await failing.lay("node-1", disk.mountpoint, store)
        supervisor.place = Limits(supervisor, manifest).place
        supervisor.environment = Clocks(supervisor, run.nodes / "clocks").environment
    elif with_disk:
        await disks.add(f"disk-of-{os.getpid()}", cluster.spec("node-1").store or folder)
    for name in NAMES[:3]:
        await supervisor.spawn(cluster.spec(name, "--fork"))
    for name in NAMES[:3]:
        await supervisor.ready(name, READY_S)
    await network.cut("f1", frozenset({("node-1", "node-2")}))
    await supervisor.pause("node-2")
    if with_faults:
        await failing.trouble("node-1", "f2", DiskFailure.HUNG, 0.0)
        assert not (await failing.look("node-1", 0.2)).answered  # somebody of ours waits for it now
    report = {
        "sessions": list(supervisor.running_pids().values()),
        "namespaces": [os.fstat(fd).st_ino for fd in (hosts.switch_fd, *(hosts.fd(name) for name in NAMES))],
        "manifest": str(run.manifest),
        "stored": with_faults or (parent_thread.view(run.nodes / "node-1" / "store") / "file").exists(),
        "stored_outside": (run.nodes / "node-1" / "store" / "file").exists(),
    }
    sys.stdout.write(json.dumps(report) + "\n")
    sys.stdout.flush()
    await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main(Path(sys.argv[1]), "disk" in sys.argv[2:], "cgroups" in sys.argv[2:], "faults" in sys.argv[2:]))
