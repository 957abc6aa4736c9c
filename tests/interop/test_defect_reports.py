"""Each program of examples/rocketmq-reports shows its loss on 5.5.1, and leaves nothing behind."""

import os
import subprocess
from pathlib import Path

import pytest

from tests.interop.conftest import release_or_skip
from tests.live.judged import with_others

RUN = Path(__file__).resolve().parents[2] / "examples" / "rocketmq-reports" / "run.sh"
KEPT = 0
LOST = 1

pytestmark = [pytest.mark.interop, pytest.mark.thorough]


@pytest.mark.parametrize(
    ("program", "version", "options", "exit_code", "evidence"),
    [
        ("LoneMaster", "5.5.1", [], LOST, "misses 16 of 36 acknowledged"),
        ("LoneMaster", "5.3.3", [], KEPT, "acknowledged nothing without its slave"),
        ("UncommittedEntries", "5.5.1", [], LOST, "of 120 acknowledged (successor-"),
        ("UncommittedEntries", "5.5.1", ["--workaround"], KEPT, "misses 0 of 120 acknowledged"),
        ("SlaveAhead", "5.5.1", [], LOST, "misses 20 of 40 acknowledged"),
        ("ProgressAhead", "5.5.1", [], LOST, "misses 20 of 32 acknowledged"),
        ("FullDisk", "5.5.1", [], LOST, "of 1064 acknowledged (while-full-0000"),
    ],
)
def test_the_program_shows_the_loss_and_its_absence(program, version, options, exit_code, evidence, tmp_path):
    if os.geteuid() != 0 and program == "FullDisk":
        pytest.skip("this machine lacks root")
    command = ["sh", RUN, program, release_or_skip(version, "server").lib, *options]
    with with_others():
        done = subprocess.run(
            command, env=os.environ | {"TMPDIR": str(tmp_path)}, capture_output=True, text=True, check=False
        )
    assert (done.returncode, evidence in done.stdout) == (exit_code, True), done.stdout + done.stderr
    assert [*tmp_path.iterdir()] == []
