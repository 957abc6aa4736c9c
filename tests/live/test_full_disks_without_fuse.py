"""A full disk without FUSE: what a program meets that writes to a mapped file, and what the lab sees of that."""

import asyncio
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from lab.hosts.failing.disks import FailingDisks
from lab.hosts.kernel.parent_thread import ParentThread
from lab.hosts.processes.log_tails import LogTails
from lab.hosts.storage.disks import Disks
from nemesis.resources.disk import DiskBehaviour
from nemesis.world import DiskFailure, InjectorError

pytestmark = pytest.mark.live("private-mounts", "loop-ext4")

PATIENT_S = 30.0
FULL = DiskFailure.FULL_NO_FUSE
MAPPED_WRITER = """
import mmap, resource, sys
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
with open(sys.argv[1], "r+b") as file:
    mmap.mmap(file.fileno(), 0)[5000:5005] = b"first"
"""


@pytest.fixture
def disk(tmp_path):
    """A disk without FUSE, and its store as this process sees it. Its node logs to `stderr`."""
    parent_thread = ParentThread()
    disks = Disks(parent_thread, tmp_path / "images")
    failing = FailingDisks(parent_thread)

    async def begin():
        below = (await disks.add("scratch", tmp_path / "images" / "scratch")).mountpoint / "store"
        await parent_thread.run(below.mkdir)
        await failing.bind("node", below, tmp_path / "seen", lambda: LogTails(tmp_path, ["stderr"]))

    async def end():
        await failing.close()
        await disks.close()

    asyncio.run(begin())
    yield failing, Path(parent_thread.view(tmp_path / "seen"))
    asyncio.run(end())
    parent_thread.close()


def test_a_mapped_write_is_refused_until_the_healing_and_the_probes_say_so(disk):
    failing, seen = disk
    with (seen / "log").open("wb") as file:
        file.truncate(1 << 20)

    def observed():
        writer = subprocess.run([sys.executable, "-I", "-S", "-c", MAPPED_WRITER, seen / "log"], check=False)
        probe = asyncio.run(failing.look("node", PATIENT_S))
        return writer.returncode, DiskBehaviour(FULL).shows(probe), DiskBehaviour(FULL).is_over(probe)

    asyncio.run(failing.trouble("node", "f1", FULL, 0.0))
    assert observed() == (-signal.SIGBUS, True, False)
    assert os.listdir(seen) == ["log"], "the node sees none of the lab's files"
    asyncio.run(failing.mend("node", "f1"))
    assert observed() == (0, False, True)


def test_the_use_of_the_disk_is_read_from_the_files_and_the_new_log_lines_of_the_node(disk, tmp_path):
    failing, seen = disk
    (tmp_path / "stderr").write_text("yesterday: No space left on device\n")
    asyncio.run(failing.trouble("node", "f1", FULL, 0.0))
    before = asyncio.run(failing.use("node"))
    asyncio.run(failing.look("node", PATIENT_S))
    assert asyncio.run(failing.use("node")) == before == (0, 0, 0)
    with pytest.raises(OSError, match="No space left") as refusal:
        (seen / "log").write_bytes(bytes(4096))
    with (tmp_path / "stderr").open("a") as log:
        log.write(f"a client has left\n{refusal.value}\n")
    assert asyncio.run(failing.use("node")) == (1, 0, 1)


def test_other_failures_are_refused(disk):
    with pytest.raises(InjectorError, match="needs FUSE"):
        asyncio.run(disk[0].trouble("node", "f1", DiskFailure.FAIL_SYNCS, 0.0))
