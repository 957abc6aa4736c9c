"""Runs that a server forks end, and report their ends, as runs in new processes do."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing

import psutil
import pytest

from lab.batch import executors, process
from lab.batch.executors import LocalExecutor
from lab.batch.fork_server import ForkServer
from lab.batch.process import RunProcess
from lab.errors import LabBugError, PlanError, SetupError
from lab.plan.plan import Plan

pytestmark = [pytest.mark.slow, pytest.mark.skipif(sys.platform != "linux", reason="the server needs pidfds")]
PLAYED = "tests.unit.lab.played_run"


@pytest.fixture(autouse=True)
def played(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(process, "PROGRAM", PLAYED)


@pytest.fixture(scope="module")
def server() -> Iterator[ForkServer]:
    with closing(ForkServer("nats")) as server:
        yield server


@pytest.mark.parametrize(
    ("plan", "error", "words"),
    [
        ("mistaken", PlanError, "no such fault"),
        ("killed", SetupError, "ended with -9"),
        ("bug", LabBugError, "(?s)ended with 1: .*this cannot be"),
    ],
)
def test_the_end_of_a_run_reaches_its_caller(server, plan, error, words, tmp_path):
    with pytest.raises(error, match=words), RunProcess(plan, tmp_path, server=server) as run:
        run.verdict()


def test_a_run_leads_a_session_and_ends_whatever_a_later_one_does(server, tmp_path):
    """The later one must not keep the connection open through which the end of the first is reported."""
    first, later = (
        server.start(PLAYED, ["endless", str(tmp_path), str(tmp_path / "result")], tmp_path / name) for name in "ab"
    )
    try:
        assert os.getsid(first.pid) == first.pid
        with pytest.raises(subprocess.TimeoutExpired):
            first.wait(0)
        first.send_signal(signal.SIGKILL)
        assert [first.wait(60), first.wait(60)] == [-signal.SIGKILL] * 2
    finally:
        later.send_signal(signal.SIGKILL)
        later.wait()


def test_a_batch_replaces_a_killed_server_and_leaves_none(tmp_path, monkeypatch):
    monkeypatch.setattr(executors, "may_make_hosts", lambda: True)
    before = set(psutil.Process().children())
    with LocalExecutor(1, tmp_path) as executor:
        assert executor.submit(Plan(), "first").result().ran
        (server,) = set(psutil.Process().children()) - before
        server.kill()
        os.waitid(os.P_PID, server.pid, os.WEXITED | os.WNOWAIT)
        assert executor.submit(Plan(), "second").result().ran
    assert set(psutil.Process().children()) == before
